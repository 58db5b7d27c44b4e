/* Questions that the prerequisite checks put to the core. Pure, like the rest of it. */
#ifndef CORE_STATUS_H
#define CORE_STATUS_H

#include "controller/core/core.h"

/* The standbys that are up and may be promoted. A failover may choose any of them. */
nodeset core_candidates(const struct core *core);

/* Like core_failover_ready(), if the standbys in @unusable could not take part. */
bool core_failover_ready_without(const struct core *core, nodeset unusable, char *ret_why, size_t size);

#endif
