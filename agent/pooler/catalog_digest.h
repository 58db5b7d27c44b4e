/* Tells whether roles, databases, memberships or their settings have changed, without reading them.
 *
 * A poll shows the server's activity. Only if there was any does a second statement hash the xmin of those rows. That
 * one has a later snapshot, so it sees every commit that the poll has counted. Both name their session, because the
 * same transaction ids can stand for other changes on another server. None uses md5(), which fails in FIPS mode. */
#ifndef AGENT_CATALOG_DIGEST_H
#define AGENT_CATALOG_DIGEST_H

#include <libpq-fe.h>
#include <stdbool.h>

#define THIS_SESSION_SQL "pg_backend_pid(), extract(epoch FROM pg_postmaster_start_time())"

/* A column for the poll. A commit becomes visible some time after its WAL, and a standby's snapshot lists no
 * transactions, so it takes both. */
#define ACTIVITY_SQL                                                                                         \
    "hashtextextended(concat_ws(' ', " THIS_SESSION_SQL                                                      \
    ", pg_current_snapshot(), CASE WHEN pg_is_in_recovery()"                                                 \
    " THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END), 0) AS activity"

#define XMINS_SQL(rows) "hash_array_extended(ARRAY(SELECT xmin FROM " rows "), 0)"

/* For the session's greeting. A password expires, and DROP DATABASE marks its row, without a new xmin. */
// clang-format off
#define PREPARE_DIGEST_SQL \
    "PREPARE digest AS SELECT hashtextextended(concat_ws(' ', " THIS_SESSION_SQL "," \
    " hash_array_extended(array_agg(xmin), 0)," \
    " count(*) FILTER (WHERE rolvaliduntil > now()), " XMINS_SQL("pg_database WHERE datconnlimit <> -2") "," \
    XMINS_SQL("pg_auth_members") "," XMINS_SQL("pg_db_role_setting") "), 0) AS digest," \
    " bool_or(isfinite(rolvaliduntil)) AS may_expire FROM pg_authid"
// clang-format on
#define DIGEST_SQL "EXECUTE digest"

enum { DIGEST_SIZE = sizeof "-9223372036854775808" };

/* All zeroes knows nothing. */
struct catalog_digest {
    char value[DIGEST_SIZE];
    /* Private. */
    char activity[DIGEST_SIZE];
    bool lasts; /* The value holds for as long as that activity does. */
};

/* Takes the result of a poll. False: run DIGEST_SQL in the same session, and pass its result to the next function. */
bool catalog_digest_holds(struct catalog_digest *digest, const PGresult *poll);
void catalog_digest_read(struct catalog_digest *digest, const PGresult *result);

#endif
