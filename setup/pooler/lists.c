/* The step that lets the agent keep the users and databases of a PgBouncer that pgregent has configured.
 *
 * Release 0.2.0 had an auth_query and the entry `*` instead. Only a restart gets rid of them: a reload keeps both, and
 * PgBouncer 1.18 dies when a role that it has looked up logs in by the auth_file. The primary's agent then drops the
 * query's function (agent/process/old_lookup.c). */
#include "cluster/pool_lists.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cluster/old_lookup.h"
#include "cluster/pooler_trial.h"
#include "cluster/privileged_roles.h"
#include "setup/files/pooler_ini.h"
#include "setup/pooler/pooler.h"
#include "setup/pooler/user.h"
#include "setup/postgres/server.h"

#define TRIAL_FILE     "/run/pgregent-pgbouncer-trial.ini"
#define POOLER_SECTION "\npooler:\n"
#define OLD_USER       "\nauth_user = " LOOKUP_ROLE "\n"
#define OLD_QUERY      "\nauth_query = SELECT usename, passwd FROM " LOOKUP_FUNCTION "($1)\n"

enum { WAIT_MS = 30000, GRACE_MS = 2000, POLL_US = 50000 };

/* Those that only `*` can serve: see database_is_listable() in the agent. */
static const char *find_unlistable(const struct setup *setup)
{
    return server_ask(setup, "SELECT string_agg(to_json(datname)::text, ', ') FROM pg_database"
                             " WHERE datallowconn AND NOT datistemplate"
                             " AND datname COLLATE \"C\" !~ '^[A-Za-z0-9_.-]+$'");
}

static const char *find_privileged_members(const struct setup *setup)
{
    return server_ask(setup, "SELECT string_agg(to_json(rolname)::text, ', ') FROM pg_authid"
                             " WHERE rolcanlogin AND rolpassword IS NOT NULL AND NOT rolsuper"
                             " AND NOT rolreplication AND oid IN (" PRIVILEGED_ROLES_SQL ")");
}

static bool plan_lists(struct setup *setup)
{
    if (setup->host.pooler != POOLER_NEW) {
        return false;
    }
    if (!pooler_is_guarded(setup) ||
        (setup_has_done(setup, STEP_UNITS) && strstr(file_text(AGENT_FILE), POOLER_SECTION) == NULL)) {
        plan_warn(setup,
                  PROBLEM(.code = "pooler_unguarded",
                          .message = "The agent does not guard PgBouncer, so it cannot "
                                     "keep its users and databases, and the schema " LOOKUP_SCHEMA " stays.",
                          .hint = "See docs/reference/pgbouncer.md."));
        return false;
    }
    bool converts = pooler_is_of_old_release(setup);
    const char *unlistable = find_unlistable(setup),
               *members = converts ? find_privileged_members(setup) : "";
    plan_add(
        setup,
        "Let the agent keep PgBouncer's users and databases equal to the server's. Each database NAME gets "
        "a read pool NAME" READ_SUFFIX ", which leads to the standbys.%s",
        converts
            ? " RESTART PgBouncer without auth_query and the entry *: transactions get 2 s to end, and its "
              "clients have to connect again. After the last host, the schema " LOOKUP_SCHEMA
              " is dropped from all databases."
            : "");
    if (*unlistable != '\0') {
        plan_warn(setup, PROBLEM(.code = "pool_name_unsupported",
                                 .message = text_printf("PgBouncer cannot list these databases: %.300s.",
                                                        unlistable),
                                 .detail = "They get no read pool, and the entry * serves "
                                           "them, as it does templates and mistyped names."));
    }
    if (*members != '\0') {
        plan_warn(setup, PROBLEM(.code = "clients_locked_out",
                                 .message = text_printf("These members of superuser or replication "
                                                        "roles will no longer pass PgBouncer: %.300s.",
                                                        members),
                                 .detail = "They can connect to PostgreSQL's own port."));
    }
    return true;
}

/* --- The agent */

static int await_lists(const struct setup *setup, struct error *err)
{
    struct account user = account_choosing(POOLER_INI, &setup->postgres);
    const char *path = pooler_auth_file(), *users;
    for (uint64_t start_ms = clock_now_ms();; (void)usleep(POLL_US)) {
        int rv = file_get_as(&user, path, &users, err);
        if (rv != ERR_OK || strstr(users, USERS_END) != NULL) {
            return rv;
        }
        if (clock_now_ms() - start_ms > WAIT_MS) {
            return error_report(
                err, ERR_TIMEOUT,
                PROBLEM(.code = "pool_lists_stale",
                        .message = text_printf("the agent has not written the roles to %.100s", path),
                        .detail =
                            "See \"journalctl -u pgregent-agent\". If this server is a standby that lags, "
                            "run \"pgregent init\" or \"pgregent join\" on the primary's host first."));
        }
    }
}

static int configure_agent(const struct setup *setup, struct error *err)
{
    const char *login = text_printf(
        "user=" REPLICATION_ROLE " passfile=" REPLICATION_PASSFILE " channel_binding=require sslmode=%s",
        setup->bundle.verifies ? "verify-full sslrootcert=" SERVER_CA_FILE : "require");
    const char *keys =
        text_printf(POOLER_SECTION "  users: %s\n  settings: " POOLER_INI "\n  primary_dsn: %s\n",
                    quote_yaml(pooler_auth_file()), login);
    int rv = strstr(file_text(AGENT_FILE), "\n  users: ") != NULL
                 ? ERR_OK
                 : file_edit(AGENT_FILE, text_replace(file_text(AGENT_FILE), POOLER_SECTION, keys), err);
    return rv == ERR_OK ? SYSTEMCTL(err, "restart", "pgregent-agent") : rv;
}

/* --- PgBouncer */

/* The agent takes over the entries that look like its own. */
static const char *mark_entries(const char *routes)
{
    return strstr(routes, DATABASES_BEGIN) != NULL
               ? routes
               : text_printf(DATABASES_BEGIN "\n%s\n" DATABASES_END "\n", text_trim(routes));
}

static const char *remove_wildcard(const char *routes)
{
    return text_replace(routes, NO_WILDCARD, "");
}

static int remove_lookup(const struct setup *setup, struct error *err)
{
    struct account user = account_choosing(POOLER_INI, &setup->postgres);
    const char *ini = text_replace(text_replace(file_text(POOLER_INI), OLD_USER, "\n"), OLD_QUERY, "\n"),
               *users;
    int rv = pooler_edit_routes(setup, remove_wildcard, err);
    rv = rv == ERR_OK ? file_edit(POOLER_INI, ini, err) : rv;
    rv = rv == ERR_OK ? file_get_as(&user, pooler_auth_file(), &users, err) : rv;
    if (rv != ERR_OK || strstr(ini, LOOKUP_ROLE) != NULL) { /* The operator has edited those lines. */
        return rv;
    }
    struct text text;
    text_begin(&text);
    for (char **line = text_split(users, '\n'); *line != NULL; line++) {
        if (!starts_with(*line, "\"" LOOKUP_ROLE "\" ")) {
            text_add(&text, "%s\n", *line);
        }
    }
    return file_edit_as(&user, pooler_auth_file(), text_end(&text), err);
}

/* The running PgBouncer may be older than a mistake in its file. Its messages can quote a password. */
static int test_settings(const struct setup *setup, struct error *err)
{
    const char *output = "";
    int rv = file_put(TRIAL_FILE, text_printf(TRIAL_FORMAT, POOLER_INI), 0, 0, 0644, err);
    if (rv != ERR_OK) {
        return rv;
    }
    (void)account_run(&setup->postgres, ARGUMENTS("pgbouncer", TRIAL_FILE), &output, NULL);
    (void)unlink(TRIAL_FILE);
    return strstr(output, TRIAL_PASSED) != NULL
               ? ERR_OK
               : error_report(
                     err, ERR_REFUSED,
                     PROBLEM(.code = "pooler_config_invalid",
                             .message = "PgBouncer could not start again, because of an error in " POOLER_INI,
                             .detail = "PgBouncer's log names the line."));
}

static pid_t find_process(void)
{
    return (pid_t)strtol(unit_property("pgbouncer", "MainPID"), NULL, 10);
}

/* A PgBouncer that is told to stop holds all clients until the last transaction has ended. One that is down stays so. */
static int restart_pooler(struct error *err)
{
    pid_t old = find_process();
    int rv = old > 0 ? SYSTEMCTL(err, "restart", "--no-block", "pgbouncer") : ERR_OK;
    if (rv != ERR_OK || old <= 0) {
        return rv;
    }
    for (uint64_t start_ms = clock_now_ms(); find_process() == old; (void)usleep(POLL_US)) {
        if (clock_now_ms() - start_ms > GRACE_MS) {
            (void)kill(old, SIGKILL);
            break;
        }
    }
    return SYSTEMCTL(err, "start", "pgbouncer");
}

static int run_lists(struct setup *setup, struct error *err)
{
    int rv = test_settings(setup, err);
    rv = rv == ERR_OK ? pooler_edit_routes(setup, mark_entries, err) : rv;
    rv = rv == ERR_OK ? configure_agent(setup, err) : rv;
    rv = rv == ERR_OK ? await_lists(setup, err) : rv;
    rv = rv == ERR_OK && pooler_is_of_old_release(setup) ? remove_lookup(setup, err) : rv;
    return rv == ERR_OK ? restart_pooler(err) : rv;
}

const struct step lists_step = {"lists", plan_lists, run_lists, false};
