/* When this host's certificates expire. The files are read at the start and at a reload, as their users do. */
#ifndef AGENT_EXPIRY_H
#define AGENT_EXPIRY_H

#include <jansson.h>

#include "agent/config.h"

/* Reads the agent's own certificate and CA, and those that `init` and `join` put beside that certificate. */
void expiry_load(const struct agent_config *config);

/* For the answer to `status`: seconds since 1970 by "agent", "server", "operator", "ca" and "server-ca".
 * "ours" says for each whether a CA of pgregent issued it. "failure" is the problem of a renewal that does not get on. */
json_t *expiry_describe(void);

#endif
