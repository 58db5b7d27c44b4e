/* Gathers the facts for routing/decision.h, and has its orders carried out at every port of the host. */
#ifndef AGENT_PORTS_H
#define AGENT_PORTS_H

#include "agent/agent.h"
#include "agent/routing/decision.h"

/* At the start, and after each reload. */
void ports_configure(struct agent *agent);

/* Decides at once. The orders are carried out at the next tick. */
const struct decision *ports_decide(void);

#endif
