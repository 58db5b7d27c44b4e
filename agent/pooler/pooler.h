/* This host's PgBouncer: what the agent's decision needs to know of it, and how that is carried out. */
#ifndef AGENT_POOLER_H
#define AGENT_POOLER_H

#include "agent/agent.h"
#include "agent/routing/decision.h"

/* At the start, and after each reload. It takes @port from the gate when it begins to guard, and keeps the pointer. */
void pooler_configure(struct agent *agent, struct port *port);

/* The routes are borrowed until the loop runs again. */
struct pooler_facts pooler_look(const struct decision *last);
void pooler_obey(const struct decision *decision, const struct pooler_facts *facts);

/* The caller owns the findings. */
void pooler_describe(struct pooler_status *ret_status);

#endif
