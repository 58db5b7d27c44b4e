#include "controller/reconcilers/runner/runner.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "cluster/reasons.h"

enum { STORE_RETRY_MS = 500 };

void runner_open(struct runner *runner, const struct reconciler_scope *scope,
                 const struct operation *operation, void *self)
{
    struct runner **link = scope->runners;
    while (*link != NULL) {
        link = &(*link)->next;
    }
    *link = runner;
    runner->operation = operation;
    runner->self = self;
    runner->job.host = scope->host;
}

static void reset(struct runner *runner, bool is_continued)
{
    runner->retry_ms = runner->stage = runner->failures = 0;
    runner->waits_for[0] = '\0';
    if (runner->operation->reset != NULL) {
        runner->operation->reset(runner->self, is_continued);
    }
}

/* --- Waiting */

void runner_say(struct runner *runner, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(runner->waits_for, sizeof runner->waits_for, format, args);
    va_end(args);
}

bool runner_await(struct runner *runner, uint64_t patience_ms, const char *why)
{
    runner_say(runner, "%s", why);
    return runner->job.core->now_ms - runner->since_ms > patience_ms;
}

void runner_retry_after(struct runner *runner, uint64_t pause_ms)
{
    runner->retry_ms = runner->job.core->now_ms + pause_ms;
}

bool runner_is_current(const struct runner *runner, const struct core *core)
{
    return core->leads && runner->term == core->term &&
           runner->mark == runner->operation->mark(runner->self, core);
}

const char *runner_waits_for(const struct runner *runner, const struct core *core)
{
    return runner_is_current(runner, core) ? runner->waits_for : "";
}

/* --- Orders */

bool runner_take(struct runner *runner, const struct core *core, const char *busy, reconciler_reply_cb done,
                 void *ctx)
{
    if (runner->done != NULL || runner->job.state == JOB_RUNNING) {
        done(ctx, ERR_REFUSED,
             PROBLEM(.code = REASON_REQUEST_RUNNING, .message = busy, .hint = "Try again in a moment."));
        return false;
    }
    runner->done = done;
    runner->ctx = ctx;
    runner->since_ms = core->now_ms;
    runner->job.core = core;
    runner->job.state = JOB_IDLE;
    runner->job.is_store = false;
    return true;
}

void runner_reply(struct runner *runner, int code, struct problem problem)
{
    runner->done(runner->ctx, code, problem);
    runner->done = NULL;
    json_decref(runner->answer);
    runner->answer = NULL;
    reset(runner, false);
}

bool runner_refuse(struct runner *runner, struct problem problem)
{
    runner_reply(runner, ERR_REFUSED, problem);
    return false;
}

void runner_answer(struct runner *runner)
{
    const struct job *job = &runner->job;
    if (job->is_store && job->code != ERR_OK) {
        runner_reply(runner, job->code, problem_borrow(&job->problem));
        return;
    }
    char *text = json_dumps(runner->answer, JSON_COMPACT);
    if (text == NULL) {
        abort();
    }
    runner_reply(runner, ERR_OK, PROBLEM(.message = text));
    free(text);
}

/* A refusal promises that nothing has changed. */
static void abandon(struct runner *runner, struct problem why)
{
    if (runner->done != NULL) {
        runner_reply(runner, runner->job.is_store ? ERR_UNKNOWN : ERR_REFUSED, why);
    }
}

/* --- The tick */

/* Returns whether the operation has work at this controller. */
static bool attend_operation(struct runner *runner, const struct core *core)
{
    struct job *job = &runner->job;
    const uint64_t mark = core->leads ? runner->operation->mark(runner->self, core) : 0;
    const uint64_t term = mark == 0 ? 0 : core->term;
    if (job->state != JOB_RUNNING && (runner->term != term || runner->mark != mark)) {
        reset(runner, runner->term == term);
        runner->term = term;
        runner->mark = mark;
        runner->since_ms = core->now_ms;
        job->state = JOB_IDLE;
    }
    if (job->state == JOB_DONE && job->is_store) {
        job->state = JOB_IDLE;
        if (job->code == ERR_OK) {
            runner->since_ms = core->now_ms;
        } else {
            runner_say(runner, "%s", DESCRIBE(&job->problem));
            runner_retry_after(runner, STORE_RETRY_MS);
        }
    }
    if (mark != 0 && runner->operation->watch != NULL) {
        runner->operation->watch(runner->self, core);
    }
    return mark != 0;
}

static bool attend_order(struct runner *runner, const struct core *core)
{
    if (!core->leads && runner->job.state != JOB_RUNNING && !runner->job.is_store) {
        abandon(runner, PROBLEM(.code = "not_leader", .message = "this controller is no longer the leader",
                                .hint = "Run the command again."));
    }
    return runner->done != NULL;
}

/* Operations read each other's stored state. A step would decide on one that is about to be outdated. */
static bool is_any_storing(const struct runner *runner)
{
    while (runner != NULL && !(runner->job.state == JOB_RUNNING && runner->job.is_store)) {
        runner = runner->next;
    }
    return runner != NULL;
}

void runners_tick(struct runner *first, const struct core *core)
{
    for (struct runner *runner = first; runner != NULL; runner = runner->next) {
        runner->job.core = core;
        const bool has_work =
            (runner->operation->mark != NULL ? attend_operation : attend_order)(runner, core);
        if (has_work && runner->job.state != JOB_RUNNING && core->now_ms >= runner->retry_ms &&
            !is_any_storing(first)) {
            runner->has_result = runner->job.state == JOB_DONE;
            runner->job.state = JOB_IDLE;
            runner->operation->step(runner->self, core);
        }
    }
}

void runners_forget(struct runner *first)
{
    for (struct runner *runner = first; runner != NULL; runner = runner->next) {
        abandon(runner, PROBLEM(.code = "state_changed", .message = "the cluster is no longer managed"));
    }
}

bool runners_are_busy(const struct runner *first)
{
    while (first != NULL && first->job.state != JOB_RUNNING) {
        first = first->next;
    }
    return first != NULL;
}

void runners_close(struct runner *first)
{
    for (struct runner *runner = first; runner != NULL; runner = runner->next) {
        abandon(runner, PROBLEM(.code = "controller_stopping", .message = "this controller is shutting down",
                                .hint = "Check the outcome with \"pgregent status\"."));
        reset(runner, false);
        job_release(&runner->job);
    }
}
