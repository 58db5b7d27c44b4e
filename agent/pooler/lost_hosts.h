/* Aborts PgBouncer's connections to a node whose host has gone silent or hangs, those to a replaced primary, and
 * single ones that the network drops.
 *
 * The kernel would retransmit to it for a quarter of an hour, and waits for ever if the other kernel still acknowledges.
 * Meanwhile each such connection keeps a client waiting and takes a place in its pool. PgBouncer's tcp_user_timeout
 * ends those to a silent host too, but also every transfer whose receiver pauses. */
#ifndef AGENT_LOST_HOSTS_H
#define AGENT_LOST_HOSTS_H

#include <sys/types.h>
#include <uv.h>

#include "agent/routing/decision.h"

/* Call it several times a second. @find_pooler returns PgBouncer's process, or 0. */
void lost_hosts_tick(uv_loop_t *loop, const struct routing *routing, const struct decision *decision,
                     pid_t (*find_pooler)(void));

#endif
