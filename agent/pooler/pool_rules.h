/* The agent's part of PgBouncer's auth_hba_file. No I/O. */
#ifndef AGENT_POOL_RULES_H
#define AGENT_POOL_RULES_H

#include <jansson.h>

#include "cluster/pool_settings.h"

/* Its lines, which the caller frees. PgBouncer matches the names of @entries (database_list_read()) and knows neither
 * groups nor patterns, so each rule lists those of @policy that it has now. With @declared (role_rules_declared()),
 * the read pools that do not lead to the primary get the rules for the standbys in place of those for the primary. */
char *pool_rules_format(const json_t *policy, const json_t *declared, enum pool_access access,
                        json_t *entries);

/* A new array of problems (base/problem_json.h): where the PgBouncer at @address and PostgreSQL disagree. */
json_t *pool_rules_review(const json_t *policy, enum pool_access access, json_t *entries,
                          const char *address);

#endif
