#include "controller/reconcilers/runner/job.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "cluster/reasons.h"
#include "controller/act/action/action.h"
#include "controller/act/action/queue.h"
#include "controller/core/status.h"
#include "controller/diagnosis/nodes.h"
#include "hooks/agent_call.h"

void job_release(struct job *job)
{
    json_decref(job->arguments);
    json_decref(job->result);
    job->arguments = job->result = NULL;
}

void job_begin(struct job *job)
{
    job->state = JOB_RUNNING;
    job->is_store = false;
    json_decref(job->result);
    job->result = NULL;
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
        action->replicas |= node_status_of(core, i).readable ? NODE_BIT(i) : 0;
        action->silent |= core_host_is_silent(core, i) ? NODE_BIT(i) : 0;
    }
}

void job_run(struct job *job, routine run, uint32_t node, uint64_t deadline_ms, bool claims)
{
    const struct reconciler_host *host = job->host;
    const struct core *core = job->core;
    const struct record *record = &core->record;
    const struct command command = {
        .node = node, .epoch = record->epoch, .rule_number = record->rule_number, .deadline_ms = deadline_ms};
    executor_enter_term(host->executor, core->term);
    struct action *action = action_new(host->executor, record, &command, run);
    action->data = job;
    action->conclude = conclude;
    action->server = claims ? executor_server(host->executor, core->cluster, action->spec) : NULL;
    job_equip(action, core);
    job_begin(job);
    job->action = action;
    executor_enter(action);
}

void job_cancel(struct job *job, const char *why)
{
    if (job->action != NULL) {
        action_cancel(job->action, ERR_CANCELED, why);
    }
}

void *job_notes(const struct action *action)
{
    return ((const struct job *)action->data)->notes;
}

struct request *job_new_request(const struct job *job, enum request_kind kind, const char *operator_name)
{
    struct request *request = allocate(sizeof *request);
    request->kind = kind;
    (void)snprintf(request->cluster, sizeof request->cluster, "%s", job->core->cluster);
    (void)snprintf(request->operator_name, sizeof request->operator_name, "%s", operator_name);
    return request;
}

static void on_answer(void *data, int code, struct problem answer)
{
    ((struct job *)data)->result = code == ERR_OK ? json_loads(answer.message, 0, NULL) : NULL;
    job_end(data, code, answer);
}

void job_request(struct job *job, struct request *request)
{
    job_begin(job);
    job->host->request(job->host->data, request, on_answer, job);
    free(request);
}

void job_store(struct job *job, struct request *request)
{
    job_request(job, request);
    job->is_store = true;
}

void job_save(struct job *job, const char *name, json_t *value)
{
    job_begin(job);
    job->is_store = true;
    job->host->save_memo(job->host->data, job->core->cluster, name, value, job_end, job);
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
