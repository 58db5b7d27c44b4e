/* Brings back the database postgres of a cluster from `pgregent init`, with the privileges of pgregent's roles in it.
 * Controllers and agents log in there, so nothing can fail over without it. */
#include <string.h>

#include "agent/asker.h"
#include "agent/health/health.h"
#include "agent/process/parts.h"
#include "base/clock.h"
#include "cluster/grants.h"
#include "cluster/policy.h"
#include "cluster/repository.h"

enum {
    TIMEOUT_MS = 30000, /* Before PostgreSQL 15, CREATE DATABASE waits for two checkpoints. */
    PATIENCE_MS = 5000, /* A script that has dropped the database may be about to create it. */
};

/* The standbys may be detached by a failover that is stuck for want of this database. */
static const char greeting[] =
    "SET search_path = pg_catalog, pg_temp; SET synchronous_commit = local; SET lock_timeout = 1000;"
    " SET default_transaction_read_only = off";

static struct {
    struct asker asker;
    bool is_busy, has_complained;
    const char *asked, *completed; /* The queries of complete_grants(). */
    uint64_t due_ms, grant_due_ms;
    char sql[PATH_MAX];
} database;

static void ask(const struct agent *agent, const char *name, const char *sql, asker_cb cb)
{
    database.is_busy = true;
    database.asker = (struct asker){.loop = agent->loop, .timeout_ms = TIMEOUT_MS, .greeting = greeting};
    asker_ask_local(&database.asker, &agent->config, name, sql, cb);
}

static void finish(void)
{
    asker_hang_up(&database.asker);
    database.is_busy = false;
    database.due_ms = clock_now_ms() + PATIENCE_MS;
}

static void report(const char *done, const struct error *err)
{
    if (err == NULL) {
        log_warning("database.restored", "msg=\"%s\"", done);
    } else if (!database.has_complained) {
        log_warning("database.failed",
                    "reason_code=local_query_failed message=\"%s\" "
                    "msg=\"could not set up the database postgres again\"",
                    err->message);
    }
    database.has_complained = err != NULL;
    finish();
}

static void on_granted(const PGresult *result, const struct error *err)
{
    (void)result;
    database.completed = NULL; /* The roles' settings went with the old database. */
    report("granted pgregent's roles their privileges in the new database postgres", err);
}

/* The privilege for restore_command belongs to no database, so it is still there. */
void own_database_grant(const struct agent *agent, bool has_policy)
{
    const unsigned version = health_routing()->local.version / 10000;
    if (!database.is_busy && version != 0) {
        (void)text_format(database.sql, sizeof database.sql, GRANTS_SQL "; %s; %s",
                          has_policy ? POLICY_GRANTS_SQL : "", GRANTS_FOR_VERSION(version, false));
        ask(agent, "postgres", database.sql, on_granted);
    }
}

static void on_created(const PGresult *result, const struct error *err)
{
    (void)result;
    report("created the database postgres again, because pgregent needs it", err);
}

static void on_missing(const PGresult *result, const struct error *err)
{
    if (err == NULL && PQntuples(result) == 1) {
        asker_ask_more(&database.asker, "CREATE DATABASE postgres TEMPLATE template0", on_created);
    } else {
        finish();
    }
}

static void on_completed(const PGresult *result, const struct error *err)
{
    (void)result;
    database.completed = err == NULL ? database.asked : NULL;
    finish();
}

/* They run outside a DO, where log_statement = ddl would miss them. */
static void on_grants_listed(const PGresult *result, const struct error *err)
{
    if (err == NULL && PQntuples(result) == 1 && *PQgetvalue(result, 0, 0) != '\0') {
        asker_ask_more(&database.asker, PQgetvalue(result, 0, 0), on_completed);
    } else {
        on_completed(result, err);
    }
}

/* An earlier release has not exempted the probes. And standbys read the archive of pgregent's backups through a
 * restore_command, which the controllers set and clear. */
static void complete_grants(const struct agent *agent, const struct routing *routing)
{
    static const char plain_sql[] = MISSING_EXEMPTIONS_SQL;
    static const char archive_sql[] =
        "SELECT concat((" MISSING_EXEMPTIONS_SQL "), (SELECT '" GRANT_FOR_ARCHIVE_SQL
        "' WHERE NOT has_parameter_privilege('" INIT_CONTROLLER_ROLE
        "', 'restore_command', 'ALTER SYSTEM')))";
    if (!routing_is_primary(routing, clock_now_ms())) {
        database.completed = NULL;
    } else if (database.completed != archive_sql && !database.is_busy &&
               clock_now_ms() >= database.grant_due_ms) {
        const bool has_archive = routing->local.version >= 150000 &&
                                 path_exists(TEXT("%s/" BACKUP_ID_IN_USE, agent->config.state_dir));
        database.asked = has_archive ? archive_sql : plain_sql;
        if (database.asked != database.completed && path_exists(INIT_REPLICATION_PASSFILE)) {
            database.grant_due_ms = clock_now_ms() + PATIENCE_MS;
            ask(agent, "postgres", database.asked, on_grants_listed);
        }
    }
}

void own_database_tick(const struct agent *agent)
{
    const struct routing *routing = health_routing();
    complete_grants(agent, routing);
    if (database.due_ms == 0 || routing->local.is_running || routing->local.epoch == 0 ||
        routing->notes.is_paused || strcmp(routing->primary, agent->config.node) != 0) {
        database.due_ms = clock_now_ms() + PATIENCE_MS;
    } else if (!database.is_busy && clock_now_ms() >= database.due_ms &&
               path_exists(INIT_REPLICATION_PASSFILE)) {
        ask(agent, "template1",
            "SELECT WHERE NOT pg_is_in_recovery() AND 'postgres' NOT IN (SELECT datname FROM pg_database)",
            on_missing);
    }
}
