/* What a node runs with, and what it would run with after a restart. */
#ifndef RESTART_FACTS_H
#define RESTART_FACTS_H

#include <stdbool.h>
#include <stdint.h>

#include "cluster/spec.h"
#include "controller/reconcilers/restart/activity.h"

/* The limits: a hot standby needs each at least as high as the primary that wrote the WAL. Otherwise it refuses to
 * start, or stops replaying. */
#define LIMIT_MAP(X)                                                                                         \
    X(CONNECTIONS, "max_connections")                                                                        \
    X(PREPARED_TRANSACTIONS, "max_prepared_transactions")                                                    \
    X(LOCKS, "max_locks_per_transaction")                                                                    \
    X(WAL_SENDERS, "max_wal_senders")                                                                        \
    X(WORKERS, "max_worker_processes")
#define X(name, text) LIMIT_##name,
enum limit { LIMIT_MAP(X) LIMIT_NR };
#undef X

struct limit_value {
    long running, configured;
    bool is_in_auto_conf; /* @configured comes from postgresql.auto.conf. */
    bool may_alter;       /* The controllers' role may use ALTER SYSTEM on it. */
};

struct restart_facts {
    bool is_read;
    uint64_t started_us;  /* Of its postmaster, by its own clock. */
    uint64_t replayed_us; /* A standby's last replayed commit, by the primary's clock; 0: none. */
    struct limit_value limits[LIMIT_NR];
    char pending[2 * TEXT_SIZE]; /* The settings that a restart would change, comma-separated. */
    char fault[TEXT_SIZE];       /* Why it would not come back, or why it was not read; empty: nothing. */
    struct activity activities[ACTIVITY_NR]; /* Read apart, by activities_read(). */
};

struct action;

/* Reads the files of the action's node as they are now, reloaded or not, over action->look. action->data is the
 * struct restart_facts. */
void run_read_restart_facts(struct action *action, int step);

#define STARTED_US_SQL "(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint"

#endif
