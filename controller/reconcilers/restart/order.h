/* An operator's request to plan, begin or cancel a rolling restart. */
#ifndef RESTART_ORDER_H
#define RESTART_ORDER_H

#include "controller/reconcilers/restart/job.h"

/* Zeroed at first. One at a time for each cluster. */
struct order {
    struct job job;
    reconciler_reply_cb done; /* NULL: there is no order. */
    void *ctx;
    bool is_dry_run, pending_only, cancels;
    char node[NAME_SIZE], operator_name[OPERATOR_SIZE];
    char confirmed[TEXT_SIZE]; /* The plan that the operator has seen; empty: any. */
    uint64_t since_ms;
    char *answer; /* Owned. Sent once the job has stored the change. */
};

/* Calls @done once: with a JSON object (docs/api.md), or with the reason for a refusal. */
void order_take(struct order *order, const struct reconciler_host *host, const struct core *core,
                const struct request *request, reconciler_reply_cb done, void *ctx);
void order_tick(struct order *order, const struct reconciler_host *host, const struct core *core);
/* Answers the order, if there is one. */
void order_abandon(struct order *order, struct problem why);

#endif
