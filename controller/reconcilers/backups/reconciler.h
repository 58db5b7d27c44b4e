/* Decides where and when pgBackRest runs: scheduled backups, test restores, and restores of the cluster. The agents do
 * the work (cluster/repository.h), and the leader keeps its state in two memos (internal.h). */
#ifndef BACKUPS_RECONCILER_H
#define BACKUPS_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler backups_reconciler;

/* @order has the last word of its route as "order", the "operator", and the route's arguments; durations are in
 * milliseconds, and `at` is "at_ms". The answer is JSON. */
void backups_take_order(void *self, const struct core *core, json_t *order, reconciler_reply_cb done,
                        void *ctx);

#endif
