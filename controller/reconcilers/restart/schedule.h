/* Starts the switchover of record.schedule when it is due, at the leader. The core clears the schedule in the entry that
 * begins the switchover, so it runs at most once. */
#ifndef RESTART_SCHEDULE_H
#define RESTART_SCHEDULE_H

#include "controller/reconcilers/runner/runner.h"

/* Enough for an election. Any later, the maintenance window may be over. */
enum { SCHEDULE_LATE_MS = 60000 };

struct scheduler {
    struct runner runner;
    char failure[TEXT_SIZE]; /* Not empty: it will not run, and that has yet to be recorded. */
};

extern const struct operation schedule_operation;

#endif
