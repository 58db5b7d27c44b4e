/* Starts the switchover of record.schedule when it is due, at the leader. The core clears the schedule in the entry that
 * begins the switchover, so it runs at most once. */
#ifndef RESTART_SCHEDULE_H
#define RESTART_SCHEDULE_H

#include "controller/reconcilers/restart/job.h"

/* Enough for an election. Any later, the maintenance window may be over. */
enum { SCHEDULE_LATE_MS = 60000 };

/* Zeroed at first. */
struct scheduler {
    struct job job;
    uint64_t term;
    int64_t at_ms; /* Of the schedule that the rest is about. */
    uint64_t retry_ms;
    char failure[TEXT_SIZE]; /* Not empty: it will not run, and that has yet to be recorded. */
};

void scheduler_tick(struct scheduler *scheduler, const struct reconciler_host *host, const struct core *core);

#endif
