/* How long a standby's replication connection outlives a silence.
 *
 * PostgreSQL starts a WAL receiver only when replay has caught up, so a standby with a backlog must not lose its
 * connection. Any other should, soon: it reconnects at no cost, and its WAL sender holds its slot and delays a shutdown.
 * wal_receiver_timeout can be changed with a reload. A running WAL sender's timeout cannot, so that is long for all, and the
 * leader ends the WAL sender. */
#ifndef FITNESS_TIMEOUTS_H
#define FITNESS_TIMEOUTS_H

#include "controller/core/core.h"
#include "controller/reconcilers/fitness/replay.h"

struct executor;

/* Embedded by the caller, who keeps it while @is_running. Begins all zero. */
struct timeouts {
    struct replay_meter meter;
    struct replay_outlook replay;
    bool has_backlog;
    bool is_set; /* The standby's wal_receiver_timeout is known to suit @has_backlog. */
    bool is_running, sets_long;
    uint64_t due_ms;
    struct sender silent; /* The one that is being ended. */
};

/* On every controller, for every node. Only the leader acts. */
void timeouts_tick(struct timeouts *timeouts, struct executor *executor, const struct core *core,
                   uint32_t node, const struct node_status *status);

#endif
