/* Guards the direct route: asks guard.h whether the local server must turn clients away, and has barrier.h do that. */
#ifndef AGENT_DIRECT_H
#define AGENT_DIRECT_H

#include <jansson.h>

#include "agent/agent.h"

void direct_start(const struct agent *agent);

/* Does this host have a barrier? The guard then needs samples, and the reports of the other agents. */
bool direct_is_guarded(void);

/* For `status`: {"failure": "…"}, which is empty if the barrier works. NULL unless the agent's unit expects one. */
json_t *direct_describe(void);

/* The arguments of a `status` request. */
void direct_hear_controller(const json_t *view);

/* @host belongs to the cluster, so its connections are never refused. Only an IP address counts. */
void direct_admit_host(const char *host);

#endif
