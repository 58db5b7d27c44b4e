/* Keeps PgBouncer's users, databases, rules and limits. */
#ifndef AGENT_POOLS_H
#define AGENT_POOLS_H

#include <jansson.h>

#include "agent/agent.h"

/* Every second. */
void pools_tick(const struct agent *agent);

/* Gives the console's user this @verifier, for as long as a controller repeats the call. Returns "pending", "loaded"
 * or "unmanaged". */
const char *pools_change_console(const struct agent *agent, const char *verifier);

/* A new array of problems. */
json_t *pools_describe_findings(void);

#endif
