/* The answer to "can fail over now?": the core's view of the nodes, the latest prerequisite checks and the
 * controller quorum, combined. It is only reported; no failover waits for it. See docs/checks.md. */
#ifndef CHECK_READINESS_H
#define CHECK_READINESS_H

#include <stdbool.h>

enum { READINESS_TEXT_SIZE = 768, READINESS_WARNINGS_MAX = 8 };

struct readiness {
    bool is_ready;
    /* Not ready: the node, the cause and the fix. Ready: which further failures would block a failover. */
    char reason[READINESS_TEXT_SIZE];
    /* Problems besides @reason that `status` should show, one line each. */
    unsigned n_warnings;
    char warnings[READINESS_WARNINGS_MAX][READINESS_TEXT_SIZE];
};

#endif
