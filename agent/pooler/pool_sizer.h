/* Puts the sizes of pool_sizes.h into effect, with SET at PgBouncer's console. A reload undoes that, so it is repeated. */
#ifndef AGENT_POOL_SIZER_H
#define AGENT_POOL_SIZER_H

#include "agent/agent.h"
#include "agent/pooler/pool_files.h"

/* After each round of pools.c. It goes on by itself from then on. */
void pool_sizer_follow(const struct agent *agent, const struct pool_update *update);

void pool_sizer_hear_peer(const char *name, json_t *pools);

#endif
