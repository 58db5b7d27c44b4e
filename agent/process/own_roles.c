/* Sets the passwords of pgregent's roles on the primary: new ones for a rotation, and their own again after a restore.
 *
 * The comment on the replication role names the generation of the passwords. It changes in the same transaction, so it
 * tells whether a rotation has survived a failover, and an operator's later change is left alone.
 *
 * Every cluster from `pgregent init` has the same roles, so the output of another one's pg_dumpall sets their passwords.
 * Controllers and standbys would be locked out at their next login. An operator's change must never be taken for that,
 * so a restore needs all of its signs within RESTORE_MS: both roles get a verifier of one iteration, as pgregent makes
 * them, each gets only one, and the settings of the controllers' role are written again. Any other change is final, and
 * is only reported, if it leaves the passfile behind. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "agent/asker.h"
#include "agent/health/health.h"
#include "agent/process/parts.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/passfile.h"
#include "base/pg_audit.h"
#include "base/scram.h"
#include "cluster/passwords.h"

enum { TIMEOUT_MS = 2500, SQL_SIZE = 2048, ORDER_MS = 3000, RESTORE_MS = 15000 };

enum role { CONTROLLER, REPLICATOR, PROBE, ROLE_NR };
static const char *const role_names[ROLE_NR] = {INIT_CONTROLLER_ROLE, INIT_REPLICATION_ROLE, PROBE_ROLE};

/* No standby may be able to log in and confirm the commit. No log or statistics view gets a verifier. */
static const char greeting[] =
    "SET search_path = pg_catalog, pg_temp; SET synchronous_commit = local; SET lock_timeout = 1000;"
    " SET default_transaction_read_only = off; SET pgaudit.log = none; SET log_duration = off;" PG_HIDE_STATEMENTS_SQL
    " PREPARE roles AS SELECT rolname, rolpassword, format('ALTER ROLE %I %sSUPERUSER PASSWORD %L;', rolname,"
    "  CASE WHEN NOT rolsuper THEN 'NO' END, rolpassword),"
    " substring(shobj_description(oid, 'pg_authid') FROM '^" PASSWORDS_COMMENT "([0-9]{1,15})$'),"
    " CASE WHEN rolvaliduntil < 'infinity' THEN greatest(extract(epoch FROM rolvaliduntil), 1)::int8 END,"
    " (SELECT s.xmin FROM pg_db_role_setting s WHERE setrole = pg_authid.oid AND setdatabase = 0),"
    /* Only a database that initdb has not made has such an OID. A membership outlasts a database. */
    " (SELECT d.oid >= 16384 FROM pg_database d WHERE datname = 'postgres' AND datname = current_database())"
    "  AND NOT has_function_privilege(oid, 'pg_read_binary_file(text)', 'EXECUTE'),"
    " pg_has_role(oid, 'pg_read_all_stats', 'MEMBER')"
    " FROM pg_authid WHERE rolname IN ('" INIT_CONTROLLER_ROLE "', '" INIT_REPLICATION_ROLE "', '" PROBE_ROLE
    "') ORDER BY rolname";
enum column { NAME, VERIFIER, ALTER, REMARK, EXPIRES, SETTINGS, LOST_GRANTS, HAS_POLICY, COLUMN_NR };

struct state {
    bool exists[ROLE_NR];
    bool has_lost_grants, has_policy; /* For own_database_grant(). */
    char verifiers[ROLE_NR][SCRAM_TEXT_SIZE];
    int64_t generation;
    int64_t expires_s; /* The first VALID UNTIL; 0: none. */
    enum role expiring;
    uint64_t settings_xid; /* Which last wrote the settings of the controllers' role. */
    char sql[SQL_SIZE];    /* Sets all passwords as they are. Empty: the state is unknown. */
};

static struct {
    struct asker asker;
    const struct agent *agent;
    bool is_busy, has_complained;
    bool is_locked_out; /* The replication role has another password than the passfile. */
    struct state last;
    struct state good;   /* To go back to after a restore. All zeroes: none. */
    uint64_t changed_ms; /* Since when the roles differ from that; 0: they do not. */
    int64_t commented;   /* The generation that the comment last named. */
    struct {
        int64_t generation;
        char verifiers[ROLE_NR][SCRAM_TEXT_SIZE];
        uint64_t until_ms; /* The leader repeats it for as long as it holds. */
        char sql[SQL_SIZE];
        char trouble[sizeof((struct error *)0)->message];
    } order;
} roles;

static void append(char sql[SQL_SIZE], const char *statement)
{
    size_t used = strlen(sql);
    (void)text_format(sql + used, SQL_SIZE - used, "%s", statement);
}

static void append_comment(char sql[SQL_SIZE], int64_t generation)
{
    append(sql, TEXT("COMMENT ON ROLE " INIT_REPLICATION_ROLE " IS '" PASSWORDS_COMMENT "%" PRId64 "';",
                     generation));
    append(sql, PG_LOG_SQL("COMMENT ON ROLE " INIT_REPLICATION_ROLE));
}

/* --- A rotation */

static void on_rotated(const PGresult *result, const struct error *err)
{
    (void)result;
    if (err == NULL) {
        log_info("roles.rotated", "generation=%" PRId64 " msg=\"pgregent's roles have new passwords\"",
                 roles.order.generation);
    }
    (void)text_format(roles.order.trouble, sizeof roles.order.trouble, "%s", err == NULL ? "" : err->message);
    roles.is_busy = false;
}

static void rotate(const struct state *now)
{
    *roles.order.sql = '\0';
    for (enum role role = 0; role < ROLE_NR; role++) {
        if (now->exists[role]) {
            append(roles.order.sql, TEXT("ALTER ROLE %s PASSWORD '%s' VALID UNTIL 'infinity';",
                                         role_names[role], roles.order.verifiers[role]));
            append(roles.order.sql, TEXT(PG_LOG_PASSWORD_FORMAT, "ALTER", role_names[role]));
        }
    }
    append_comment(roles.order.sql, roles.order.generation);
    roles.is_busy = true;
    asker_ask_local(&roles.asker, &roles.agent->config, NULL, roles.order.sql, on_rotated);
}

void own_roles_rotate(int64_t generation, const json_t *verifiers)
{
    for (enum role role = 0; role < ROLE_NR; role++) {
        if (!scram_is_verifier(json_text_at(verifiers, role_names[role]))) {
            return;
        }
    }
    for (enum role role = 0; role < ROLE_NR; role++) {
        (void)text_format(roles.order.verifiers[role], SCRAM_TEXT_SIZE, "%s",
                          json_text_at(verifiers, role_names[role]));
    }
    roles.order.generation = generation;
    roles.order.until_ms = clock_now_ms() + ORDER_MS;
}

static void on_commented(const PGresult *result, const struct error *err)
{
    (void)result;
    (void)err; /* The next tick tries again. */
    roles.is_busy = false;
}

/* An operator has replaced the comment, or the whole role. Rotating again would replace the operator's passwords. */
static void restore_comment(void)
{
    *roles.order.sql = '\0';
    append_comment(roles.order.sql, roles.commented);
    roles.is_busy = true;
    asker_ask_local(&roles.asker, &roles.agent->config, NULL, roles.order.sql, on_commented);
}

/* --- A restore */

/* Remembers its last answer: an operator's verifier has thousands of iterations, and this is asked every second. */
static enum fit compare(const struct passfile *passfile, const char *verifier)
{
    static struct {
        struct passfile passfile;
        char verifier[SCRAM_TEXT_SIZE];
        enum fit fit;
    } last;
    if (strcmp(last.verifier, verifier) != 0 || strcmp(last.passfile.password, passfile->password) != 0 ||
        last.passfile.has_more_lines != passfile->has_more_lines) {
        (void)text_format(last.verifier, sizeof last.verifier, "%s", verifier);
        last.passfile = *passfile;
        last.fit = passfile_fit(passfile, verifier);
    }
    return last.fit;
}

static void on_restored(const PGresult *result, const struct error *err)
{
    (void)result;
    if (err == NULL) {
        log_warning("roles.restored", "msg=\"pgregent's roles had the passwords of another cluster, as after "
                                      "a restore from pg_dumpall; they have their own again\"");
    } else if (!roles.has_complained) {
        log_warning("roles.failed",
                    "reason_code=local_query_failed message=\"%s\" "
                    "msg=\"could not give pgregent's roles their passwords back\"",
                    err->message);
    }
    roles.has_complained = err != NULL;
    roles.is_busy = false;
}

static bool has_changed(const struct state *from, const struct state *to, enum role role)
{
    return strcmp(from->verifiers[role], to->verifiers[role]) != 0;
}

static bool has_foreign_verifier(const struct state *now, enum role role)
{
    return has_changed(&roles.good, now, role) && starts_with(now->verifiers[role], SCRAM_PREFIX "1:");
}

/* Before @now becomes roles.last. Once a change cannot be a restore, no later one brings the former passwords back. */
static void follow_change(const struct state *now)
{
    if (strcmp(now->sql, roles.good.sql) == 0) {
        roles.good = *now;
        roles.changed_ms = 0;
        return;
    }
    roles.changed_ms = roles.changed_ms != 0 ? roles.changed_ms : clock_now_ms();
    bool is_final = clock_now_ms() - roles.changed_ms > RESTORE_MS;
    for (enum role role = 0; role < ROLE_NR; role++) {
        is_final |= has_changed(&roles.good, now, role) && has_changed(&roles.last, now, role) &&
                    (has_changed(&roles.good, &roles.last, role) || !has_foreign_verifier(now, role));
    }
    if (is_final) {
        roles.good = (struct state){0};
    }
}

static void undo_restore(const struct state *now, bool is_steady)
{
    struct passfile passfile;
    (void)passfile_load(INIT_REPLICATION_PASSFILE, INIT_REPLICATION_ROLE, &passfile, NULL);
    const enum fit fit = compare(&passfile, now->verifiers[REPLICATOR]);
    const bool is_restore = fit != FIT_YES && has_foreign_verifier(now, CONTROLLER) &&
                            has_foreign_verifier(now, REPLICATOR) &&
                            now->settings_xid != roles.good.settings_xid &&
                            compare(&passfile, roles.good.verifiers[REPLICATOR]) == FIT_YES;
    /* Until the roles have caught up with a rotation, the standbys use a spare. The report bars a switchover, so it must
     * not lapse while the password is still wrong. */
    roles.is_locked_out = fit == FIT_NO && now->generation >= passfile.generation &&
                          (roles.is_locked_out || (is_steady && (!is_restore || roles.has_complained)));
    if (fit == FIT_YES && is_steady) {
        roles.good = *now;
        roles.changed_ms = 0;
    } else if (is_restore) {
        roles.is_busy = true;
        asker_ask_local(&roles.asker, &roles.agent->config, NULL, roles.good.sql, on_restored);
    }
}

/* --- Watching */

static void read_role(const PGresult *result, int row, enum role role, struct state *state)
{
    int64_t expires_s = strtoll(PQgetvalue(result, row, EXPIRES), NULL, 10);
    state->exists[role] = true;
    (void)text_format(state->verifiers[role], SCRAM_TEXT_SIZE, "%s", PQgetvalue(result, row, VERIFIER));
    append(state->sql, PQgetvalue(result, row, ALTER));
    append(state->sql, TEXT(PG_LOG_PASSWORD_FORMAT, "ALTER", role_names[role]));
    if (role == CONTROLLER) {
        state->settings_xid = strtoull(PQgetvalue(result, row, SETTINGS), NULL, 10);
    }
    if (role == REPLICATOR) {
        state->generation = strtoll(PQgetvalue(result, row, REMARK), NULL, 10);
        state->has_lost_grants = *PQgetvalue(result, row, LOST_GRANTS) == 't';
        state->has_policy = *PQgetvalue(result, row, HAS_POLICY) == 't';
    }
    if (expires_s > 0 && (state->expires_s == 0 || expires_s < state->expires_s)) {
        state->expires_s = expires_s;
        state->expiring = role;
    }
}

static bool read_state(const PGresult *result, struct state *ret_state)
{
    *ret_state = (struct state){0};
    for (int row = 0; PQnfields(result) == COLUMN_NR && row < PQntuples(result); row++) {
        for (enum role role = 0; role < ROLE_NR; role++) {
            if (strcmp(PQgetvalue(result, row, NAME), role_names[role]) == 0) {
                read_role(result, row, role, ret_state);
            }
        }
    }
    if (ret_state->generation > 0) {
        append_comment(ret_state->sql, ret_state->generation);
    }
    return ret_state->exists[REPLICATOR] && strlen(ret_state->sql) < SQL_SIZE - 1;
}

static void on_state(const PGresult *result, const struct error *err)
{
    struct state now;
    roles.is_busy = false;
    if (err != NULL || !read_state(result, &now)) {
        return;
    }
    if (now.has_lost_grants) {
        own_database_grant(roles.agent, now.has_policy);
    }
    bool is_steady = strcmp(now.sql, roles.last.sql) == 0; /* A restore changes one role after another. */
    follow_change(&now);
    roles.last = now;
    roles.commented = now.generation != 0 ? now.generation : roles.commented;
    if (now.generation < roles.commented && roles.order.generation <= roles.commented) {
        restore_comment();
    } else if (now.generation < roles.order.generation && clock_now_ms() < roles.order.until_ms) {
        rotate(&now);
    } else {
        *roles.order.trouble = '\0';
        undo_restore(&now, is_steady);
    }
}

void own_roles_tick(const struct agent *agent)
{
    if (roles.agent == NULL) {
        roles.agent = agent;
        roles.asker = (struct asker){.loop = agent->loop, .timeout_ms = TIMEOUT_MS, .greeting = greeting};
    }
    if (roles.is_busy) {
        return;
    }
    if (!routing_is_primary(health_routing(), clock_now_ms()) || !path_exists(INIT_REPLICATION_PASSFILE)) {
        asker_hang_up(&roles.asker);
        roles.is_locked_out = false;
        roles.commented = 0;
        roles.last = (struct state){0};
        roles.good = (struct state){0}; /* It would miss what an operator changes on another primary. */
        return;
    }
    roles.is_busy = true;
    asker_ask_local(&roles.asker, &agent->config, NULL, "EXECUTE roles", on_state);
}

bool own_roles_are_locked_out(void)
{
    return roles.is_locked_out;
}

void own_roles_describe(json_t *result)
{
    const struct state *state = &roles.last;
    if (*state->sql == '\0') {
        return;
    }
    json_t *verifiers = json_object();
    for (enum role role = 0; role < ROLE_NR; role++) {
        if (scram_is_verifier(state->verifiers[role])) {
            (void)json_object_set_new(verifiers, role_names[role], json_string(state->verifiers[role]));
        }
    }
    (void)json_object_set_new(result, "roles",
                              json_pack("{s:I, s:o, s:s, s:I}", "generation", (json_int_t)state->generation,
                                        "verifiers", verifiers, "expiring", role_names[state->expiring],
                                        "expires", (json_int_t)state->expires_s));
    if (*roles.order.trouble != '\0') {
        (void)json_object_set_new(result, "trouble", json_printable(roles.order.trouble));
    }
}
