/* The leader's standing connection to each node's agent. It tells the agent where the primary and the other agents
 * are, for its health checks, and brings the progress of a rewind or clone into the cluster's status. */
#ifndef AGENTS_RECONCILER_H
#define AGENTS_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler agents_reconciler;

/* For reconciler_host.agent_settings(). @self is that reconciler's state. */
const json_t *agents_find_settings(const void *self, uint32_t node, uint64_t *ret_asked_ms);
const json_t *agents_find_backup(const void *self, uint32_t node);
const struct agent_status *agents_find_status(const void *self, uint32_t node);

#endif
