/* Upgrades PostgreSQL to another major release. The agents do the work (cluster/upgrade.h). */
#ifndef UPGRADE_RECONCILER_H
#define UPGRADE_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler upgrade_reconciler;

/* @order has "order" (upgrade, confirm, cancel, revert or finish), "operator", and the arguments of its route. */
void upgrade_take_order(void *self, const struct core *core, json_t *order, reconciler_reply_cb done,
                        void *ctx);

#endif
