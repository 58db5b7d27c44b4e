/* Checks the nodes before a switchover, or its dry run, reaches the core. Failovers never pass through here. */
#ifndef DAEMON_GATE_H
#define DAEMON_GATE_H

#include "controller/daemon/daemon.h"

/* Like daemon_request(). Refuses an unfit candidate; if the request names none, prefers a fit one. */
void gate_switchover(struct daemon *daemon, const struct request *request, daemon_reply_cb done, void *ctx);

#endif
