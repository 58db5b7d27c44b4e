/* The answer to "can fail over now?": the core's view of the nodes, the latest prerequisite checks and the
 * controller quorum, combined. It is only reported; no failover waits for it. See docs/reference/checks.md. */
#ifndef CHECK_READINESS_H
#define CHECK_READINESS_H

#include <stdbool.h>

#include "base/problem.h"
#include "cluster/spec.h"

struct core;
struct finding;
struct raftlog_status;

enum { READINESS_TEXT_SIZE = 768, READINESS_WARNINGS_MAX = 8 };

/* Would a failed primary be replaced? The worst last. */
enum readiness_state {
    READINESS_READY,
    READINESS_LIMITED, /* Yes, but not in every case, or the failover might not go well. */
    READINESS_BLOCKED,
};
extern const char *const readiness_state_names[];

struct readiness_warning {
    char node[NAME_SIZE]; /* That it concerns; may be empty. */
    uint64_t measured_ms; /* By a check; 0: it comes from the probes. */
    struct kept_problem problem;
};

struct readiness {
    bool is_ready; /* Not blocked, and limited only by the primary's whole host or by access rules. */
    enum readiness_state state;
    struct kept_problem obstacle; /* What blocks or limits it. */
    /* Not ready: @obstacle in one line. Ready: which further failures would block a failover. */
    char reason[READINESS_TEXT_SIZE];
    /* Problems besides @reason that `status` should show. */
    unsigned n_warnings;
    struct readiness_warning warnings[READINESS_WARNINGS_MAX];
};

/* The problems that one check found. */
struct problems {
    unsigned n;
    struct finding *list;
    uint64_t measured_ms;
};

/* What another controller found that concerns it alone. */
struct peer_problem {
    bool blocks;
    char node[NAME_SIZE];
    struct kept_problem problem;
};

struct readiness_input {
    const struct core *core;
    const struct raftlog_status *raft;
    const char *own_peer_address;
    bool is_checked; /* The nodes were checked recently. */
    struct problems nodes, hooks;
    unsigned n_peer_problems;
    const struct peer_problem *const *peer_problems;
};

/* What a hook's finding means for a failover. */
void readiness_explain_hook(const struct finding *finding, struct kept_problem *ret_problem);

/* By the core's view of the nodes alone. */
void readiness_ask_core(const struct core *core, struct readiness *ret_readiness);

/* Makes it not ready, because of @problem. */
void readiness_set_obstacle(struct readiness *readiness, enum readiness_state state, struct problem problem);

/* Pure. */
void readiness_judge(const struct readiness_input *input, struct readiness *ret_readiness);

#endif
