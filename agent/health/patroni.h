/* The bodies of the answers on the health port, in the JSON of Patroni's REST API. No I/O and no clock.
 * docs/reference/patroni.md lists the differences. */
#ifndef AGENT_PATRONI_H
#define AGENT_PATRONI_H

#include "agent/routing/evidence.h"

/* The cluster for "/cluster", and this node for any other @target. @wall_ms is the same moment as @now_ms. */
json_t *patroni_show(const struct routing *routing, const char *target, uint64_t now_ms, int64_t wall_ms);

#endif
