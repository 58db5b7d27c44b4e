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
    struct tls_context *tls;        /* Mutual. */
    struct tls_context *public_tls; /* For health checks; NULL unless they use TLS. */
};

/* Listens for controllers and for the cluster's other agents. */
int control_open(struct agent *agent, struct error *err);

/* The certificates have changed: every peer has to show its own again. */
void control_disconnect_all(void);

/* The other agents that are connected to this one. */
bool control_has_peers(void);
void control_tell_peers(const json_t *report);

void health_open(struct agent *agent);

/* The arguments of a `status` request. */
void health_hear_controller(const json_t *view);

#endif
