#include "controller/reconcilers/runner/call.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "cluster/reasons.h"
#include "hooks/agent_call.h"

void job_prepare_call(struct job *job, const char *verb, json_t *arguments)
{
    json_decref(job->arguments);
    job->verb = verb;
    job->arguments = arguments;
}

static const char *last_line(char *output)
{
    for (size_t length = strlen(output); length > 0 && output[length - 1] == '\n';) {
        output[--length] = '\0';
    }
    const char *newline = strrchr(output, '\n');
    return newline == NULL ? output : newline + 1;
}

static void on_answer(struct agent_call *call)
{
    struct job *job = call->data; /* NULL: it has ended. */
    if (job != NULL) {
        const char *node = job->action->spec->name;
        job->call = NULL;
        job->result = json_incref(call->result);
        job->code = call->code == AGENT_DONE      ? ERR_OK
                    : call->code == AGENT_REFUSED ? ERR_REFUSED
                                                  : ERR_UNKNOWN;
        problem_keep(
            &job->problem,
            call->problem.code[0] != '\0'
                ? problem_borrow(&call->problem)
                : PROBLEM(.code = call->error == ERR_OK ? "configure_failed" : REASON_AGENT_UNREACHABLE,
                          .subject = node,
                          .message = PHRASE("the agent of %s: %s", node, last_line(call->output))));
    }
    free(call);
}

static void call_agent(struct action *action, struct job *job)
{
    const struct executor_options *options = &action->executor->options;
    const struct command *command = &action->command;
    const uint64_t remaining_ms = action_remaining_ms(action);
    char stamp[STAMP_SIZE];
    const bool is_configure =
        strcmp(job->verb, AGENT_CONFIGURE) == 0; /* A restore may change the identifier. */
    const struct agent_order order = {
        .verb = job->verb,
        .cluster = action->record.settings.cluster,
        .node = action->spec,
        .epoch = command->epoch,
        .stamp = stamp_format(options->group, &action->record, command->node, command->epoch,
                              command->rule_number, stamp, sizeof stamp),
        .system_identifier = is_configure ? action->record.system_identifier : 0,
        .arguments = json_incref(job->arguments),
        .timeout_ms = remaining_ms > 0 ? remaining_ms : 1};
    job->call = allocate(sizeof *job->call);
    job->call->data = job;
    agent_call_start(job->call, options->loop, &order, on_answer);
}

/* The action does not wait for the call itself, so that a cancelled job ends at once. */
void run_agent_call(struct action *action, int step)
{
    enum { START, LOOK };
    struct job *job = action->data;
    if (step == START) {
        call_agent(action, job);
    }
    if (job->call != NULL) {
        action_wait(action, POLL_MS, LOOK, "its agent has not answered");
    } else if (job->code == ERR_OK) {
        action_return(action);
    } else {
        action_report(action, job->code, problem_borrow(&job->problem));
    }
}
