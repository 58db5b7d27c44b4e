/* What the core has to tell an agent. No I/O, so the simulator runs it too. */
#ifndef AGENTS_ORDERS_H
#define AGENTS_ORDERS_H

#include "cluster/agent_messages.h"
#include "controller/core/core.h"

/* May the agent start a crashed server while it hears no leader? */
bool orders_allow_start(const struct core *core, uint32_t node);

/* The members that depend on more than the core are zero. */
void orders_compose(const struct core *core, uint32_t node, struct leader_orders *ret_orders);

#endif
