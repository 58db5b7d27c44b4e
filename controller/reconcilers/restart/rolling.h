/* Carries out the rolling restart in record.restart, at the leader. For each step of its plan:
 *
 *     standby:  WAITING ─► LEAVING ─► STOPPING ─┬─────────────┬► RETURNING
 *                                               └► STARTING ──┘
 *     primary:  WAITING ────────────► STOPPING ────────────────► RETURNING
 *
 * Each phase is in the Raft log before its first action, so the next leader continues it. The primary is restarted by
 * the core, as a switchover that turns back: that holds and releases the clients, and suspends failure detection.
 *
 * A node's files are on trial: it must admit new logins after a reload, and after its start. If it does not, the failure
 * is stored while the phase stays, its agent is asked for the last good files, and the restart ends. */
#ifndef RESTART_ROLLING_H
#define RESTART_ROLLING_H

#include "controller/reconcilers/restart/job.h"

/* What the leader remembers of the present phase. */
struct rolling {
    struct runner runner;
    struct restart_notes notes;
    uint64_t returned_ms;    /* uv_now() by which the node's start was over. */
    int64_t guarded_version; /* Of the declared settings with which it stopped; 0: none, or unknown. */
    uint64_t position;       /* Changes whenever the present node has received or replayed WAL. */
    char error[TEXT_SIZE];   /* Of stopping or starting the present node. */
};

extern const struct operation rolling_operation;

#endif
