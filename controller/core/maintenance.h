/* Planned work that must survive a change of leader. The record stores it, and controller/reconcilers/restart/ carries it out. */
#ifndef CORE_MAINTENANCE_H
#define CORE_MAINTENANCE_H

#include <stdbool.h>
#include <stdint.h>

#include "cluster/spec.h"

enum { OPERATOR_SIZE = 64 };

#define RESTART_PHASE_MAP(X)                                                                                 \
    X(NONE, "none")                                                                                          \
    X(WAITING, "waiting")                                                                                    \
    X(LEAVING, "leaving")                                                                                    \
    X(STOPPING, "stopping")                                                                                  \
    X(STARTING, "starting")                                                                                  \
    X(RETURNING, "returning")
#define X(name, text) RESTART_##name,
enum restart_phase { RESTART_PHASE_MAP(X) RESTART_PHASE_NR };
#undef X
extern const char *const restart_phase_names[];

struct restart_step {
    char node[NAME_SIZE];
    bool holds; /* Keeps the limits that the primary has yet to lower. */
};

/* A rolling restart. */
struct restart {
    uint64_t id;              /* 0: there never was one. */
    uint64_t version;         /* Counts its changes. */
    enum restart_phase phase; /* Of steps[n_done]; NONE: it is over. */
    unsigned n_steps;
    struct restart_step steps[2 * NODES_MAX];
    uint32_t n_done;
    char primary[NAME_SIZE]; /* For which it was planned. */
    char operator_name[OPERATOR_SIZE];
    uint64_t recovery_id; /* The last one before this step. */
    uint64_t started_us;  /* Of the node's postmaster before this step. */
    char held_node[NAME_SIZE];
    char held[TEXT_SIZE]; /* What its postgresql.auto.conf has to get back. */
    bool is_cancelled;
    char failure[TEXT_SIZE];
    int64_t time_ms; /* Wall clock: of the last change. */
};

struct scheduled_switchover {
    int64_t at_ms;        /* Wall clock; 0: there is none. */
    char node[NAME_SIZE]; /* Empty: the best candidate at that time. */
    char operator_name[OPERATOR_SIZE];
    uint64_t deadline_ms; /* These two as in a recovery. */
    char skip_hooks[TEXT_SIZE];
    char failure[TEXT_SIZE]; /* Why it was not run. It is then only shown. */
};

static inline bool schedule_is_pending(const struct scheduled_switchover *schedule)
{
    return schedule->at_ms != 0 && schedule->failure[0] == '\0';
}

#endif
