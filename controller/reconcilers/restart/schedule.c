#include "controller/reconcilers/restart/schedule.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"

enum {
    RETRY_MS = 1000,
    SETTLE_MS = 3000, /* A new leader hears from the servers first, or it would refuse for want of news. */
};

static void give_up(struct scheduler *scheduler, const struct core *core, const char *why)
{
    (void)snprintf(scheduler->failure, sizeof scheduler->failure, "%.255s", why);
    log_warning("schedule.failed",
                "cluster=%s reason_code=switchover_dropped msg=\"the scheduled switchover was not run: %s\"",
                core->cluster, scheduler->failure);
}

static uint64_t find_mark(const void *self, const struct core *core)
{
    const struct scheduled_switchover *schedule = &core->record.schedule;
    (void)self;
    return schedule_is_pending(schedule) && core->wall_ms >= schedule->at_ms ? (uint64_t)schedule->at_ms : 0;
}

static void reset(void *self, bool is_continued)
{
    (void)is_continued;
    ((struct scheduler *)self)->failure[0] = '\0';
}

static void step(void *self, const struct core *core)
{
    const struct scheduled_switchover *schedule = &core->record.schedule;
    struct scheduler *scheduler = self;
    struct job *job = &scheduler->runner.job;
    if (core->now_ms - core->role_since_ms < SETTLE_MS) {
        return;
    }
    if (scheduler->runner.has_result && job_may_repeat(job)) {
        runner_retry_after(&scheduler->runner, RETRY_MS);
        return;
    }
    if (scheduler->runner.has_result) {
        give_up(scheduler, core, DESCRIBE(&job->problem));
    }
    if (scheduler->failure[0] == '\0' && core->wall_ms - schedule->at_ms > SCHEDULE_LATE_MS) {
        give_up(scheduler, core, "no leader could start it within a minute of its time");
    }
    bool runs = scheduler->failure[0] == '\0';
    struct request *request =
        job_new_request(job, runs ? REQUEST_SWITCHOVER : REQUEST_SCHEDULE, schedule->operator_name);
    request->schedule = *schedule;
    if (runs) {
        (void)memcpy(request->node, schedule->node, sizeof request->node);
        (void)memcpy(request->skip_hooks, schedule->skip_hooks, sizeof request->skip_hooks);
        request->duration_ms = schedule->deadline_ms;
    } else {
        (void)memcpy(request->schedule.failure, scheduler->failure, sizeof request->schedule.failure);
    }
    (runs ? job_request : job_store)(job, request);
}

const struct operation schedule_operation = {.mark = find_mark, .reset = reset, .step = step};
