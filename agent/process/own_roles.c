/* Puts the passwords of pgregent's roles back after a restore has replaced them.
 *
 * Every cluster from `pgregent init` has the same roles, so the output of another one's pg_dumpall sets their passwords.
 * Controllers and standbys would be locked out at their next login. Only `init` makes verifiers of one iteration, which
 * tells such a restore from an operator's change. That is only reported, if it leaves the passfile behind. */
#include <string.h>

#include "agent/files.h"
#include "agent/process/agent.h"
#include "agent/process/asker.h"
#include "base/clock.h"
#include "base/scram.h"
#include "cluster/probe_role.h"

#define PASSFILE "/etc/pgregent/replication.pgpass"

enum { TIMEOUT_MS = 2500, SQL_SIZE = 1024, PASSFILE_SIZE = 4096 };

/* No standby may be able to log in and confirm the commit. */
static const char greeting[] = "SET search_path = pg_catalog, pg_temp; SET synchronous_commit = local;"
                               " SET lock_timeout = 1000";
static const char state_sql[] =
    "SELECT max(rolpassword) FILTER (WHERE rolname = '" INIT_REPLICATION_ROLE "'),"
    " string_agg(format('ALTER ROLE %I %sSUPERUSER PASSWORD %L', rolname,"
    "  CASE WHEN NOT rolsuper THEN 'NO' END, rolpassword), '; ' ORDER BY rolname)"
    " FROM pg_authid WHERE rolname IN ('pgregent', '" INIT_REPLICATION_ROLE "', '" PROBE_ROLE "')";

struct state {
    char verifier[SQL_SIZE]; /* Of the replication role, the only one whose password the agent knows. */
    char sql[SQL_SIZE];      /* Sets all roles as they are. */
};

static struct {
    struct asker asker;
    const struct agent *agent;
    bool is_busy, has_complained;
    bool is_locked_out; /* The replication role has another password than the passfile. */
    struct state last, good;
} roles;

/* Remembers its last answer: an operator's verifier has thousands of iterations, and this is asked every second. */
static bool accepts(const char *verifier, const char *password)
{
    static struct {
        char verifier[SQL_SIZE], password[PASSFILE_SIZE];
        bool accepts;
    } last;
    if (strcmp(last.verifier, verifier) != 0 || strcmp(last.password, password) != 0) {
        (void)text_format(last.verifier, sizeof last.verifier, "%s", verifier);
        (void)text_format(last.password, sizeof last.password, "%s", password);
        last.accepts = scram_accepts(verifier, password);
    }
    return last.accepts;
}

enum match { MATCH_UNKNOWN, MATCH_FITS, MATCH_DIFFERS };

static enum match compare_with_passfile(const char *verifier)
{
    static const char user[] = ":" INIT_REPLICATION_ROLE ":";
    char text[PASSFILE_SIZE], *rest = strstr(file_head(PASSFILE, text, sizeof text), user);
    if (rest == NULL || !starts_with(verifier, SCRAM_PREFIX)) {
        return MATCH_UNKNOWN;
    }
    rest += strlen(user);
    const char *password = strsep(&rest, "\n");
    if (accepts(verifier, password)) {
        return MATCH_FITS;
    }
    /* libpq unescapes and normalizes other passwords first, and may take another line. */
    bool is_plain = rest == NULL || strstr(rest, user) == NULL;
    for (const char *at = password; *at != '\0'; at++) {
        is_plain &= *at > ' ' && *at < 0x7f && *at != '\\' && *at != ':';
    }
    return is_plain ? MATCH_DIFFERS : MATCH_UNKNOWN;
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

static void on_state(const PGresult *result, const struct error *err)
{
    struct state now = {0};
    roles.is_busy = false;
    if (err != NULL || PQntuples(result) != 1 || PQnfields(result) != 2 ||
        PQgetlength(result, 0, 1) >= SQL_SIZE) {
        return;
    }
    (void)text_format(now.verifier, sizeof now.verifier, "%s", PQgetvalue(result, 0, 0));
    (void)text_format(now.sql, sizeof now.sql, "%s", PQgetvalue(result, 0, 1));
    bool is_steady = strcmp(now.sql, roles.last.sql) == 0; /* A restore changes one role after another. */
    roles.last = now;
    const enum match match = compare_with_passfile(now.verifier);
    roles.is_locked_out = match == MATCH_DIFFERS && is_steady;
    if (strcmp(now.sql, roles.good.sql) == 0) {
        return;
    }
    if (match == MATCH_FITS) {
        roles.good = is_steady ? now : roles.good;
    } else if (starts_with(now.verifier, SCRAM_PREFIX "1:") &&
               compare_with_passfile(roles.good.verifier) == MATCH_FITS) {
        roles.is_busy = true;
        asker_ask_local(&roles.asker, &roles.agent->config, NULL, roles.good.sql, on_restored);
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
    if (!routing_is_primary(health_routing(), clock_now_ms()) || !path_exists(PASSFILE)) {
        asker_hang_up(&roles.asker);
        roles.is_locked_out = false;
        roles.good = (struct state){0}; /* It would miss what an operator changes on another primary. */
        return;
    }
    roles.is_busy = true;
    asker_ask_local(&roles.asker, &agent->config, NULL, state_sql, on_state);
}

bool own_roles_are_locked_out(void)
{
    return roles.is_locked_out;
}
