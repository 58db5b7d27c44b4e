/* The answer to "can fail over now?": the core's view of the nodes, the latest prerequisite checks and the
 * controller quorum, combined. It is only reported; no failover waits for it. See docs/checks.md. */
#ifndef CHECK_READINESS_H
#define CHECK_READINESS_H

#include <stdbool.h>

struct core;
struct finding;
struct raftlog_status;

enum { READINESS_TEXT_SIZE = 768, READINESS_WARNINGS_MAX = 8 };

#define HOOK_FAILURE_PREFIX "a failover might not move the clients: "

struct readiness {
    bool is_ready;
    /* Not ready: the node, the cause and the fix. Ready: which further failures would block a failover. */
    char reason[READINESS_TEXT_SIZE];
    /* Problems besides @reason that `status` should show, one line each. */
    unsigned n_warnings;
    char warnings[READINESS_WARNINGS_MAX][READINESS_TEXT_SIZE];
};

/* The problems that one check found. */
struct problems {
    unsigned n;
    struct finding *list;
};

/* What another controller found that concerns it alone. */
struct peer_problem {
    bool blocks;
    char text[READINESS_TEXT_SIZE];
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

/* Pure. */
void readiness_judge(const struct readiness_input *input, struct readiness *ret_readiness);

#endif
