/* Which sessions of a server are pgregent's.
 *
 * Any role can choose its application_name and take any advisory lock, so these count only for a session that no
 * ordinary role can open. Roles are known by their privileges: a set-up by hand has its own names.
 *
 * The conditions are for a row of pg_stat_activity or pg_stat_get_activity(). They are never NULL, and have no "%". */
#ifndef CLUSTER_OWN_SESSIONS_H
#define CLUSTER_OWN_SESSIONS_H

#include "cluster/stamp.h"

/* A WAL sender, as is every session in which a controller acts, whichever role it has. Or a superuser, a member of the
 * role that asks, or a role that may read the server's files, as pg_rewind does. */
#define TRUSTED_SESSION_SQL                                                                                  \
    "((backend_type = 'walsender' OR pg_has_role(usesysid, session_user, 'MEMBER')"                          \
    " OR has_function_privilege(usesysid, 'pg_read_binary_file(text)', 'EXECUTE')) IS TRUE)"

/* The name is tested first, because looking a role up can wait for a locked catalog. */
#define TRUSTED_SESSION_WITH(name_condition)                                                                 \
    "(CASE WHEN " name_condition " THEN " TRUSTED_SESSION_SQL " ELSE false END)"

#define OWN_SESSION_SQL TRUSTED_SESSION_WITH("starts_with(application_name, 'pgregent')")

/* To test usesysid against. A join with pg_roles would miss the sessions of a role that was dropped. */
#define SUPERUSERS_SQL "SELECT oid FROM pg_roles WHERE rolsuper"

/* Tries to take the lock of a session that may write the stamp (R8), and is true if it has.
 *
 * An ordinary role may hold CLAIM_LOCK_KEY, also in a prepared transaction, but not all keys with the same upper half.
 * So a session takes one of those, and then gives it up if a trusted session has one too. Of two that try at once, at
 * least one sees the other. A holder that has logged in since the snapshot of the sessions counts as trusted. Earlier
 * releases know only CLAIM_LOCK_KEY, which is therefore preferred. */
#define CLAIM_LOCK_SQL                                                                                       \
    "CASE WHEN NOT (pg_try_advisory_lock(" CLAIM_LOCK_KEY ")"                                                \
    " OR pg_try_advisory_lock(((" CLAIM_LOCK_KEY " >> 32) << 32) + (random() * 4e9)::bigint)) THEN false"    \
    " WHEN NOT EXISTS (SELECT FROM pg_lock_status() AS held WHERE locktype = 'advisory' AND granted"         \
    " AND classid::bigint = " CLAIM_LOCK_KEY " >> 32 AND held.pid <> pg_backend_pid()"                       \
    " AND held.pid NOT IN (SELECT pid FROM pg_stat_get_activity(NULL)"                                       \
    " WHERE usesysid IS NOT NULL AND NOT " TRUSTED_SESSION_SQL ")) THEN true"                                \
    " ELSE pg_advisory_unlock_all() IS NULL END"

#endif
