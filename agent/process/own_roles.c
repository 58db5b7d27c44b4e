/* Puts the passwords of pgregent's roles back after a restore has replaced them.
 *
 * Every cluster from `pgregent init` has the same roles, so the output of another one's pg_dumpall sets their passwords.
 * Controllers and standbys would be locked out at their next login. Only `init` makes verifiers of one iteration, which
 * tells such a restore from an operator's change. */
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
    struct state last, good;
} roles;

static bool fits_passfile(const char *verifier)
{
    static const char user[] = ":" INIT_REPLICATION_ROLE ":";
    char text[PASSFILE_SIZE], *password = strstr(file_head(PASSFILE, text, sizeof text), user);
    if (password == NULL) {
        return false;
    }
    password += strlen(user);
    return scram_accepts(verifier, strsep(&password, "\n"));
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
    if (strcmp(now.sql, roles.good.sql) == 0) {
        return;
    }
    if (fits_passfile(now.verifier)) {
        roles.good = is_steady ? now : roles.good;
    } else if (starts_with(now.verifier, SCRAM_PREFIX "1:") && fits_passfile(roles.good.verifier)) {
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
        roles.good = (struct state){0}; /* It would miss what an operator changes on another primary. */
        return;
    }
    roles.is_busy = true;
    asker_ask_local(&roles.asker, &agent->config, NULL, state_sql, on_state);
}
