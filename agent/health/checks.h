/* The answers to Patroni's health checks: the agent's decision, narrowed by the limits and tags of a request. No I/O and no
 * clock. The rules are in docs/reference/integrations.md. */
#ifndef AGENT_CHECKS_H
#define AGENT_CHECKS_H

#include "agent/routing/decision.h"

/* The HTTP status for @target, such as "/replica?lag=16MB". */
int checks_answer(const struct balancer_checks *passing, const struct routing *routing, const char *target,
                  uint64_t now_ms);

/* Whether the first part of @target's path is @name. */
bool checks_has_path(const char *target, const char *name);
/* A tag's value as Patroni compares it: booleans in lower case. */
const char *checks_tag_value(const char *value);

#endif
