/* The leader's work for `pgregent stop` and `pgregent start` (docs/maintenance.md). Every step may be repeated, so a new
 * leader begins the stored phase anew. */
#ifndef RESTART_SHUTDOWN_H
#define RESTART_SHUTDOWN_H

#include "controller/reconcilers/restart/shutdown_state.h"
#include "controller/reconcilers/runner/runner.h"

struct shutdown {
    struct runner order, runner;
    bool is_asking; /* The request that is being made is our own. */
    /* Progress in one term with one command. */
    uint32_t node;         /* Of the job; NO_NODE: it is a request. */
    bool was_silent;       /* That node's host, when the job began. */
    nodeset handled;       /* Stopped or started, or tried in vain. */
    nodeset failed;        /* The latter. */
    char error[TEXT_SIZE]; /* About the first node that failed. */
};

/* Takes REQUEST_STOP and REQUEST_START, and refuses to pause or resume during a stop. False: @request is for the core. */
bool shutdown_take(struct shutdown *shutdown, const struct core *core, const struct request *request,
                   reconciler_reply_cb done, void *ctx);

extern const struct operation shutdown_order, shutdown_operation;

#endif
