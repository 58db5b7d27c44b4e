/* An operator's request to plan, begin or cancel a rolling restart. */
#ifndef RESTART_ORDER_H
#define RESTART_ORDER_H

#include "controller/reconcilers/restart/job.h"

struct order {
    struct runner runner;
    struct restart_notes notes;
    bool is_dry_run, pending_only, cancels;
    char node[NAME_SIZE], operator_name[OPERATOR_SIZE];
    char confirmed[TEXT_SIZE]; /* The plan that the operator has seen; empty: any. */
};

/* Calls @done once: with a JSON object (docs/reference/api.md), or with the reason for a refusal. */
void order_take(struct order *order, const struct core *core, const struct request *request,
                reconciler_reply_cb done, void *ctx);

extern const struct operation order_operation;

#endif
