/* The guard of this host's PgBouncer. */
#ifndef AGENT_POOLER_H
#define AGENT_POOLER_H

#include <jansson.h>

#include "agent/agent.h"

enum pooler_service {
    POOLER_UNAVAILABLE,
    POOLER_UNWATCHED, /* The agent does not guard it, and takes it to work. */
    POOLER_REROUTING, /* It admits clients, but may be holding them. */
    POOLER_SERVING,
};

/* At the start, and after each reload. */
void pooler_configure(struct agent *agent);
enum pooler_service pooler_find_service(void);

/* For the answer to `status`; NULL if there is nothing to tell. */
json_t *pooler_describe(void);

#endif
