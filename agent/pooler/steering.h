/* Handles the events of the pgbouncer hook for this host's controller (cluster/pooler_protocol.h), so that nothing is
 * forked while clients wait.
 *
 * It takes only the plain case. Whatever is unusual or wrong, an outdated event included, it leaves to the script, which
 * has the words for it. Events can be repeated, so it may do that at any point. */
#ifndef AGENT_STEERING_H
#define AGENT_STEERING_H

#include "agent/agent.h"

/* Several times a second. It listens while pooler.routes is set. */
void steering_tick(const struct agent *agent);

/* Whether it is changing the routes. */
bool steering_is_busy(void);

/* Whether the controller that sent the last event has just ended. */
bool steering_has_lost_controller(void);

#endif
