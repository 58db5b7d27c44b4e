/* What to do next about the declared settings. Pure.
 *
 *     trying ─► restart_pending, scheduled ─► restarting ─► applied
 *        └──────────────┴─────────────────────────┴─► rolling_back ─► rolled_back
 *
 * How far a version has come is not stored. It follows from what the agents say that their files hold, so a new leader
 * continues anywhere, and a node that returns is noticed like any other that lacks the version. */
#ifndef SETTINGS_DECIDE_H
#define SETTINGS_DECIDE_H

#include <stdbool.h>
#include <stdint.h>

#include "controller/core/rule.h"

#define VERSION_STATE_MAP(X)                                                                                 \
    X(TRYING, "trying")                                                                                      \
    X(RESTART_PENDING, "restart_pending")                                                                    \
    X(SCHEDULED, "scheduled")                                                                                \
    X(RESTARTING, "restarting")                                                                              \
    X(ROLLING_BACK, "rolling_back")                                                                          \
    X(APPLIED, "applied")                                                                                    \
    X(ROLLED_BACK, "rolled_back")                                                                            \
    X(SUPERSEDED, "superseded")
#define X(name, text) VERSION_##name,
enum version_state { VERSION_STATE_MAP(X) VERSION_STATE_NR };
#undef X

struct settings_node {
    bool is_in_service;
    bool serves;      /* It is up, and streams if it has to. */
    bool is_needed;   /* Commits would wait without it. */
    bool is_repaired; /* It has to be rewound or re-cloned. */
    bool is_delayed;

    bool is_heard;   /* The next group is its agent's present word. */
    bool is_awaited; /* It is not, but will be soon. */
    int64_t version; /* In its files. */
    bool is_unconfirmed;
    bool has_gone_back; /* Since its last try, */
    bool is_blaming;    /* because the version on trial failed there, */
    bool has_expired;   /* or because nobody confirmed that in time. */

    bool needs_refresh; /* Its PgBouncer may lack the version on trial. */

    bool is_resting;  /* The last call failed, and the next is not due. */
    bool is_refusing; /* And will hardly go better. */

    /* From the survey. */
    bool needs_restart;  /* For the version on trial, or to leave it. */
    bool lowers, raises; /* A limit (restart/facts.h), when it restarts. */
    bool is_too_low;     /* It has the good version, but cannot replay until it restarts. */
    bool can_release;    /* Its agent is about to release a limit that the primary no longer needs. */
};

enum restart_wish { WISH_NONE, WISH_LATER, WISH_NOW };

struct settings_world {
    int64_t trial; /* 0: no version is on trial. */
    enum version_state state;
    int64_t fallback; /* The version to go back to; without a trial, the good one. 0: nothing is declared. */
    enum restart_wish wish;

    uint32_t primary;
    bool is_suspended;    /* By a failover, a switchover or a pause. */
    bool is_restarting;   /* A rolling restart runs, */
    bool spreads_failure; /* which began before the trial failed, and has not been cancelled. */
    bool shows_failure;   /* The restart at which the trial failed is still reported. */
    bool has_restarts;    /* Not all attempts are used up. */
    bool is_overdue;      /* There has been no progress for too long. */
    bool is_surveyed;     /* Or needs no survey. */
    struct settings_node nodes[NODES_MAX];
};

enum move_kind {
    MOVE_NONE,
    MOVE_WAIT,    /* For the node. */
    MOVE_TRY,     /* The version, on the node. */
    MOVE_PROVE,   /* That the node works with the version on trial, then confirm it. */
    MOVE_CONFIRM, /* A version that has had its trial. */
    MOVE_REVERT,  /* From the version, on the node. */
    MOVE_REFRESH, /* The node's PgBouncer, once all servers have the version. */
    MOVE_SURVEY,
    MOVE_RESTART, /* The node; NO_NODE: all that need it, in the order of restart/plan.h. */
    MOVE_CANCEL_RESTART,
    MOVE_ENTER, /* The state. */
    MOVE_FAIL,  /* The trial, because of the node; NO_NODE: because it is overdue. */
};

struct settings_move {
    enum move_kind kind;
    uint32_t node;
    int64_t version;
    enum version_state state;
    const char *why; /* Of MOVE_WAIT: what follows the node's name. */
};

struct settings_move settings_decide(const struct settings_world *world);

#endif
