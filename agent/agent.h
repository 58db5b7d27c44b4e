/* pgregent-agent: what its parts share. One libuv loop serves controllers (control.c) and health checks
 * (health.c). Everything that changes the node happens in worker processes (job.h). */
#ifndef AGENT_AGENT_H
#define AGENT_AGENT_H

#include <jansson.h>

#include "agent/config.h"
#include "base/tls.h"

struct agent {
    uv_loop_t *loop;
    struct agent_config config;
    struct tls_context *tls; /* Mutual. */
};

/* Listens for controllers and for the cluster's other agents. */
int control_open(struct agent *agent, struct error *err);

/* The certificates have changed: every peer has to show its own again. */
void control_disconnect_all(void);

#endif
