#ifndef SETTINGS_RECONCILER_H
#define SETTINGS_RECONCILER_H

#include "controller/reconcilers/reconciler.h"
#include "controller/reconcilers/settings/proposal.h"

extern const struct reconciler settings_reconciler;

/* @self is that reconciler's state. Calls @done once. */
void settings_propose(void *self, const struct core *core, const struct settings_proposal *proposal,
                      reconciler_reply_cb done, void *ctx);

#endif
