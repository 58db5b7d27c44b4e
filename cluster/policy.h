/* A server's access policy: its rules (cluster/hba.h), and the roles and databases that those can name.
 *
 *     {"rules": [RULE],
 *      "roles": {"app": {"groups": ["app", "staff"], "is_pooled": true, "has_md5": false, "terms": "…"}},
 *      "databases": {"app": {"terms": "…"}}}
 *
 * "rules" is missing while pg_hba.conf has an error. "terms" is a digest of what PostgreSQL applies only at a login,
 * such as CONNECT or ALTER ROLE … SET. Names are bytes in any encoding. */
#ifndef CLUSTER_POLICY_H
#define CLUSTER_POLICY_H

#include <jansson.h>
#include <libpq-fe.h>
#include <stdbool.h>

#include "cluster/probe_role.h"

extern const char policy_sql[];

/* The agents read the primary's roles, rules and sessions for PgBouncer. This role can read all its data anyway. */
#define POLICY_GRANTS_SQL                                                                                    \
    "GRANT SELECT ON pg_catalog.pg_authid TO " INIT_REPLICATION_ROLE                                         \
    "; GRANT pg_read_all_stats TO " INIT_REPLICATION_ROLE                                                    \
    "; GRANT EXECUTE ON FUNCTION pg_catalog.pg_hba_file_rules() TO " INIT_REPLICATION_ROLE

/* A new policy from the result of policy_sql. */
json_t *policy_read(const PGresult *result);

/* NULL for a role that it lacks. */
const json_t *policy_groups(const json_t *policy, const char *role);

/* Whether a session that began under @old could be refused, or get other settings, under @new. */
bool policy_outdates_sessions(const json_t *old, const json_t *new);

#endif
