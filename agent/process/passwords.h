/* This host's part in the rotation of passwords: the verb of cluster/passwords.h. */
#ifndef AGENT_PASSWORDS_H
#define AGENT_PASSWORDS_H

#include <jansson.h>

#include "agent/agent.h"

/* The result of the verb. */
json_t *passwords_answer(const struct agent *agent, const json_t *arguments);

/* Every second. */
void passwords_tick(const struct agent *agent);

#endif
