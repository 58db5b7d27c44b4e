/* What pgregent's statements leave in a server's log (docs/reference/security.md#auditing).
 *
 * Every statement is logged as the server's settings say, unless its caller marks it as a probe. A session turns logging
 * off before a probe, and on again before any other statement, so only a change between the two costs a round trip.
 * Startup options cannot do that: they fail the login of a role that lacks the privilege, and cannot be undone. */
#ifndef BASE_PG_AUDIT_H
#define BASE_PG_AUDIT_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

#define PG_QUIET_SETTINGS_SQL                                                                                \
    "(VALUES ('log_statement', 'none'), ('log_min_duration_statement', '-1'), ('log_duration', 'off'),"      \
    " ('pgaudit.log', 'none')) AS quiet (name, value)"

/* For a superuser, ahead of a statement with a verifier, even one that fails. pgaudit removes the verifier itself, but
 * only from a CREATE ROLE or ALTER ROLE that is sent alone. */
#define PG_HIDE_STATEMENTS_SQL                                                                               \
    "SET log_statement = none; SET log_min_error_statement = panic; SET log_min_duration_statement = -1;"    \
    " SET log_min_duration_sample = -1; SET log_transaction_sample_rate = 0; SET debug_print_parse = off;"   \
    " SET debug_print_rewritten = off; SET debug_print_plan = off; SET track_activities = off;"              \
    " SET pg_stat_statements.track_utility = off;"

/* Writes a line to the log in place of a hidden statement. */
#define PG_LOG_SQL(text) "DO $$BEGIN RAISE LOG 'pgregent: " text "'; END$$;"
/* With "CREATE" or "ALTER", and a role's name that needs no escapes. */
#define PG_LOG_PASSWORD_FORMAT PG_LOG_SQL("%s ROLE %s PASSWORD <REDACTED>")

/* Of one session. All zero at first. */
struct pg_audit {
    bool is_used, is_quiet;
    uint64_t due_ms; /* Until then a probe goes ahead without a switch. */
};

/* The statement to run before the session's next one; NULL: none is needed. */
const char *pg_audit_switch_sql(struct pg_audit *audit, const PGconn *conn, bool is_probe, uint64_t now_ms);

/* Takes that statement's result. If it has failed, the next one runs all the same. */
void pg_audit_note_switch(struct pg_audit *audit, const PGresult *result, bool is_probe, uint64_t now_ms);

#endif
