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

void scheduler_tick(struct scheduler *scheduler, const struct reconciler_host *host, const struct core *core)
{
    const struct scheduled_switchover *schedule = &core->record.schedule;
    struct job *job = &scheduler->job;
    if (job->state == JOB_RUNNING) {
        return;
    }
    bool is_due = core->leads && schedule_is_pending(schedule) && core->wall_ms >= schedule->at_ms;
    if (!is_due || scheduler->term != core->term || scheduler->at_ms != schedule->at_ms) {
        scheduler->term = core->term;
        scheduler->at_ms = schedule->at_ms;
        scheduler->failure[0] = '\0';
        job->state = JOB_IDLE;
    }
    if (job->state == JOB_DONE) {
        job->state = JOB_IDLE;
        scheduler->retry_ms = core->now_ms + RETRY_MS;
        if (scheduler->failure[0] == '\0' && !job_may_repeat(job)) {
            give_up(scheduler, core, DESCRIBE(&job->problem));
            scheduler->retry_ms = 0;
        }
    }
    if (!is_due || core->now_ms < scheduler->retry_ms || core->now_ms - core->role_since_ms < SETTLE_MS) {
        return;
    }
    if (scheduler->failure[0] == '\0' && core->wall_ms - schedule->at_ms > SCHEDULE_LATE_MS) {
        give_up(scheduler, core, "no leader could start it within a minute of its time");
    }
    bool runs = scheduler->failure[0] == '\0';
    struct request *request =
        job_new_request(core, runs ? REQUEST_SWITCHOVER : REQUEST_SCHEDULE, schedule->operator_name);
    request->schedule = *schedule;
    if (runs) {
        (void)memcpy(request->node, schedule->node, sizeof request->node);
        (void)memcpy(request->skip_hooks, schedule->skip_hooks, sizeof request->skip_hooks);
        request->duration_ms = schedule->deadline_ms;
    } else {
        (void)memcpy(request->schedule.failure, scheduler->failure, sizeof request->schedule.failure);
    }
    job_request(job, host, request);
}
