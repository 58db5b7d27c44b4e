/* Reports drift: parameters and rules in which a candidate differs from the primary, or a node from what is declared. */
#ifndef DRIFT_RECONCILER_H
#define DRIFT_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler drift_reconciler;

/* @drift is borrowed for the call: the result of drift_compare(), with "version" and "adoption". NULL: this controller
 * does not lead, or the cluster has no settled primary. */
typedef void (*drift_cb)(void *ctx, const json_t *drift);

/* Looks at the nodes anew. @self is the reconciler's state. @done is called once, within a few seconds, perhaps before
 * this returns. */
void drift_ask(void *self, const struct core *core, drift_cb done, void *ctx);

#endif
