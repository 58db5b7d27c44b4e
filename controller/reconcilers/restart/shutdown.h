/* The leader's work for `pgregent stop` and `pgregent start` (docs/maintenance.md). Every step may be repeated, so a new
 * leader begins the stored phase anew. */
#ifndef RESTART_SHUTDOWN_H
#define RESTART_SHUTDOWN_H

#include "controller/reconcilers/restart/job.h"
#include "controller/reconcilers/restart/shutdown_state.h"

struct shutdown {
    struct job job;
    bool is_storing; /* An operator's command, which is then answered by this: */
    reconciler_reply_cb done;
    void *ctx;
    bool is_asking; /* The request that is being made is our own. */
    /* Progress in one term with one command. */
    uint64_t term, serial;
    uint32_t node;     /* Of the job; NO_NODE: it is a request. */
    nodeset handled;   /* Stopped or started, or tried in vain. */
    nodeset failed;    /* The latter. */
    uint64_t since_ms; /* Of the last progress. */
    uint64_t retry_ms;
    char error[TEXT_SIZE]; /* About the first node that failed. */
    char waits_for[TEXT_SIZE];
};

/* Takes REQUEST_STOP and REQUEST_START, and refuses to pause or resume during a stop. False: @request is for the core. */
bool shutdown_take(struct shutdown *shutdown, const struct reconciler_host *host, const struct core *core,
                   const struct request *request, reconciler_reply_cb done, void *ctx);

void shutdown_tick(struct shutdown *shutdown, const struct reconciler_host *host, const struct core *core);

#endif
