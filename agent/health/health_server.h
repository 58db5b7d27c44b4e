/* The port for health checks: HTTP or HTTPS, without authentication. A request waits until it is answered. */
#ifndef AGENT_HEALTH_SERVER_H
#define AGENT_HEALTH_SERVER_H

#include "agent/agent.h"
#include "agent/health/checks.h"

/* Listens on health.listen, unless it already does. A port that is in use is logged once: call this again.
 * @on_request runs whenever a request is complete. */
void health_server_open(struct agent *agent, void (*on_request)(void));

/* Answers all requests that are complete. */
void health_server_answer(const struct balancer_checks *passing, const struct routing *routing);

#endif
