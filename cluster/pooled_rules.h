/* The rules of pg_hba.conf as PgBouncer applies them to its clients. It knows only subnets and passwords, so any other
 * rule closes the pooled route for the clients that it may match. */
#ifndef CLUSTER_POOLED_RULES_H
#define CLUSTER_POOLED_RULES_H

#include <jansson.h>

#include "base/problem.h"
#include "cluster/pool_settings.h"

/* A new array. Each of its rules has a subnet, and scram-sha-256, md5 or reject. Its member "source" is the rule that it
 * comes from, if any. */
json_t *pooled_rules(const json_t *rules, enum pool_access access);

/* Whether @rule matters to PgBouncer's clients and cannot be carried over. @ret_why then names it. */
bool pooled_rule_is_lost(const json_t *rule, enum pool_access access, struct kept_problem *ret_why);

bool pooled_rule_is_loopback(const json_t *rule);

#endif
