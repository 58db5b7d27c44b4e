#include "controller/reconcilers/restart/job.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "cluster/reasons.h"
#include "controller/act/action/queue.h"
#include "hooks/agent_call.h"

void job_release(struct job *job)
{
    json_decref(job->arguments);
    json_decref(job->result);
    job->arguments = job->result = NULL;
}

void job_end(void *data, int code, struct problem answer)
{
    struct job *job = data;
    job->state = JOB_DONE;
    job->action = NULL;
    job->code = code;
    problem_keep(&job->problem, code == ERR_OK ? PROBLEM(.message = "") : answer);
}

static void conclude(struct action *action, int code)
{
    struct job *job = action->data;
    if (job->call != NULL) { /* Its callback frees it. */
        job->call->data = NULL;
        agent_call_cancel(job->call);
        job->call = NULL;
    }
    job_end(job, code, error_problem(&action->error));
    executor_leave(action);
}

void job_equip(struct action *action, const struct core *core)
{
    const struct executor_options *options = &action->executor->options;
    action->is_leading = true;
    action->description = options->describe == NULL ? NULL : options->describe(options->data, core);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node_status status;
        core_node_status(core, i, &status);
        action->replicas |= status.readable ? NODE_BIT(i) : 0;
    }
}

void job_run(struct job *job, const struct reconciler_host *host, const struct core *core, routine run,
             uint32_t node, uint64_t deadline_ms, bool claims)
{
    const struct record *record = &core->record;
    const struct command command = {
        .node = node, .epoch = record->epoch, .rule_number = record->rule_number, .deadline_ms = deadline_ms};
    executor_enter_term(host->executor, core->term);
    struct action *action = action_new(host->executor, record, &command, run);
    action->data = job;
    action->conclude = conclude;
    action->server = claims ? executor_server(host->executor, core->cluster, action->spec) : NULL;
    job_equip(action, core);
    job->state = JOB_RUNNING;
    job->action = action;
    executor_enter(action);
}

void job_cancel(struct job *job)
{
    if (job->action != NULL) {
        action_cancel(job->action, ERR_CANCELED, "the rolling restart was interrupted");
    }
}

struct request *job_new_request(const struct core *core, enum request_kind kind, const char *operator_name)
{
    struct request *request = allocate(sizeof *request);
    request->kind = kind;
    (void)snprintf(request->cluster, sizeof request->cluster, "%s", core->cluster);
    (void)snprintf(request->operator_name, sizeof request->operator_name, "%s", operator_name);
    return request;
}

void job_request(struct job *job, const struct reconciler_host *host, struct request *request)
{
    job->state = JOB_RUNNING;
    host->request(host->data, request, job_end, job);
    free(request);
}

char *job_describe(const struct kept_problem *problem, char *ret_text, size_t size)
{
    return text_format(ret_text, size, "%s%s%s", problem->message, problem->detail[0] == '\0' ? "" : ". ",
                       problem->detail);
}

char *job_explain(const struct job *job, char *ret_text, size_t size)
{
    const char *cause = DESCRIBE(&job->problem), *hint = job->problem.hint;
    return text_format(ret_text, size, "%s%s%s", cause,
                       *hint == '\0'           ? ""
                       : ends_with(cause, ".") ? " "
                                               : ". ",
                       hint);
}

bool job_may_repeat(const struct job *job)
{
    return job->code != ERR_REFUSED || strcmp(job->problem.code, REASON_REQUEST_RUNNING) == 0;
}
