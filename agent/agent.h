/* What the parts of the agent's event loop share. */
#ifndef AGENT_AGENT_H
#define AGENT_AGENT_H

#include "agent/config.h"
#include "base/tls.h"

enum { AGENT_TICK_MS = 1000 };

struct agent {
    uv_loop_t *loop;
    struct agent_config config;
    struct tls_context *tls;        /* Mutual. */
    struct tls_context *public_tls; /* For health checks; NULL unless they use TLS. */
};

#endif
