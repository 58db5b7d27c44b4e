/* Keeps PgBouncer's users and databases equal to the catalogs. Each round reads those, updates the files
 * (pool_files.h), and has PgBouncer load them if that is due.
 *
 * The catalogs are the local server's, or the primary's while that one is down or behind. If neither answers, the files
 * stay as they are: an older state would bring back roles and passwords that are gone. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/files.h"
#include "agent/process/agent.h"
#include "agent/process/asker.h"
#include "agent/process/passwords.h"
#include "agent/process/pool_files.h"
#include "agent/process/pool_lists.h"
#include "agent/process/routes.h"
#include "agent/process/stranded.h"
#include "base/clock.h"
#include "cluster/privileged_roles.h"

enum {
    TIMEOUT_MS = 2500,
    LOGINS_PATIENCE_MS = 1000, /* A login to a host that is gone takes longer. */
    LOGINS_POLL_MS = 10,
    RETEST_MS = 5000, /* A test that fails writes to PgBouncer's log. */
    ROUTES_SIZE = 64 * 1024,
};

/* Names are bytes: the shared catalogs have no encoding. The first row is about the server, and is "current" on a standby
 * that has replayed all that its source has, or a commit of the last two seconds. `postgres` is the first database,
 * because the guard watches that entry. */
static const char greeting[] =
    "SET search_path = pg_catalog, pg_temp; SET client_encoding = SQL_ASCII; SET statement_timeout = 2500;"
    " SET jit = off; PREPARE catalogs AS SELECT * FROM ("
    " SELECT 0 AS kind, ''::name AS name, CASE WHEN NOT pg_is_in_recovery() THEN 'primary'"
    "  WHEN status = 'streaming' AND (pg_last_wal_replay_lsn() >= latest_end_lsn"
    "   OR pg_last_xact_replay_timestamp() > now() - interval '2 s') THEN 'current' END"
    "  FROM pg_stat_get_wal_receiver()"
    " UNION ALL SELECT 1, rolname, CASE WHEN oid NOT IN (" PRIVILEGED_ROLES_SQL ") THEN rolpassword END"
    "  FROM pg_authid WHERE rolcanlogin AND rolpassword IS NOT NULL AND (rolvaliduntil > now()) IS NOT false"
    " UNION ALL SELECT 2, datname, NULL FROM pg_database"
    "  WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2"
    ") AS item ORDER BY kind, name <> 'postgres', name";

enum column { KIND, NAME, VALUE, COLUMN_NR };
#define KIND_ROLE '1'

static struct {
    const struct agent *agent;
    bool is_busy, is_reload_due;
    bool is_stopped; /* PgBouncer was, at the last attempt to reload it. It reads the files when it starts. */
    struct asker local, primary, console;
    char primary_server[PEER_ADDRESS_SIZE]; /* Of that session. */
    struct error refusal;                   /* Of this round's servers. */
    char complaint[sizeof((struct error *)0)->message];
    unsigned n_skipped;
    uv_timer_t timer;
    uint64_t patient_until_ms, retest_ms;
    struct { /* The thread's, while it runs. */
        uv_work_t work;
        struct agent_config config;
        json_t *roles, *databases;
        struct console_change console;
        bool is_reload_due;
        struct error err;
    } update;
} pools;

static void complain(const char *message)
{
    if (strcmp(message, pools.complaint) != 0) {
        log_warning("pools.failed",
                    "reason_code=pool_lists_stale message=\"%s\" "
                    "msg=\"changes of roles and databases do not reach PgBouncer\"",
                    message);
    }
    (void)text_format(pools.complaint, sizeof pools.complaint, "%s", message);
}

/* --- The reload */

static void end_round(void)
{
    asker_hang_up(&pools.console);
    pools.is_busy = false;
}

static void ask_console(const char *command, asker_cb cb)
{
    asker_ask_console(&pools.console, &pools.agent->config, command, cb);
}

static void on_reloaded(const PGresult *result, const struct error *err)
{
    (void)result;
    if (err == NULL) {
        log_info("pools.reloaded", "msg=\"PgBouncer has reloaded its users and databases\"");
    } else {
        complain(err->message);
    }
    if (err == NULL || err->code == ERR_REJECTED) { /* Whoever corrects pgbouncer.ini reloads it. */
        (void)unlink(TEXT("%s/" RELOAD_DUE_FILE, pools.agent->config.run_dir));
        pools.is_reload_due = false;
    }
    end_round();
}

static bool has_logins(const PGresult *result)
{
    int column = PQfnumber(result, "sv_login");
    for (int row = 0; column >= 0 && row < PQntuples(result); row++) {
        if (strcmp(PQgetvalue(result, row, column), "0") != 0) {
            return true;
        }
    }
    return false;
}

static void look_at_logins(uv_timer_t *timer);

/* Before 1.24, a RELOAD with TLS closes the server connections. PgBouncer takes that for a failure of one that is
 * logging in, and then disconnects the pool's clients. So it comes at a moment without such a login. */
static void on_pools(const PGresult *result, const struct error *err)
{
    pools.is_stopped =
        err != NULL && (err->code == ERR_NOT_LISTENING || !path_exists(pools.agent->config.pooler_socket));
    if (err != NULL && err->code == ERR_REJECTED && *err->sqlstate != '\0') {
        complain(err->message);
    }
    if (err != NULL || pool_files_are_hooks(&pools.agent->config)) {
        end_round();
    } else if (has_logins(result) && clock_now_ms() < pools.patient_until_ms) {
        (void)uv_timer_start(&pools.timer, look_at_logins, LOGINS_POLL_MS, 0);
    } else {
        ask_console("RELOAD", on_reloaded);
    }
}

static void look_at_logins(uv_timer_t *timer)
{
    (void)timer;
    ask_console("SHOW POOLS", on_pools);
}

static void test_files(uv_work_t *work)
{
    (void)work;
    (void)pool_files_test(&pools.update.config, &pools.update.err);
}

static void on_tested(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
    if (pools.update.err.code != ERR_OK) {
        complain(pools.update.err.message);
        pools.retest_ms = clock_now_ms() + RETEST_MS;
        end_round();
    } else {
        pools.patient_until_ms = clock_now_ms() + LOGINS_PATIENCE_MS;
        look_at_logins(NULL);
    }
}

static void reload_if_due(void)
{
    pools.is_reload_due |= path_exists(TEXT("%s/" RELOAD_DUE_FILE, pools.agent->config.run_dir));
    if (pools.is_reload_due && clock_now_ms() >= pools.retest_ms) {
        pools.update.config = pools.agent->config;
        pools.update.err.code = ERR_OK;
        (void)uv_queue_work(pools.agent->loop, &pools.update.work, test_files, on_tested);
    } else {
        end_round();
    }
}

/* --- The files. In a thread: the guard must go on while a disk hangs. */

static void update_files(uv_work_t *work)
{
    (void)work;
    (void)pool_files_update(&pools.update.config, pools.update.roles, pools.update.databases,
                            &pools.update.console, &pools.update.is_reload_due, &pools.update.err);
}

static void on_updated(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
    stranded_note_roles(pools.update.roles);
    json_decref(pools.update.roles);
    json_decref(pools.update.databases);
    pools.is_reload_due |= pools.update.is_reload_due;
    if (pools.update.err.code != ERR_OK) {
        complain(pools.update.err.message);
    } else if (!pools.is_reload_due) {
        *pools.complaint = '\0';
    }
    if (pools.update.console.state != CONSOLE_PENDING &&
        (pools.is_stopped || !path_exists(TEXT("%s/" RELOAD_DUE_FILE, pools.agent->config.run_dir)))) {
        passwords_note_console(&pools.update.console);
    }
    reload_if_due();
}

static void begin_update(const PGresult *result)
{
    const char *skipped = "";
    unsigned n_skipped = 0;
    (void)memset(&pools.update, 0, sizeof pools.update);
    pools.update.config = pools.agent->config;
    passwords_ask_console(&pools.update.console);
    pools.update.roles = json_object();
    pools.update.databases = json_object();
    for (int row = 1; row < PQntuples(result); row++) {
        const char *name = PQgetvalue(result, row, NAME);
        bool is_role = *PQgetvalue(result, row, KIND) == KIND_ROLE;
        (void)json_object_set_new_nocheck(is_role ? pools.update.roles : pools.update.databases, name,
                                          json_string_nocheck(PQgetvalue(result, row, VALUE)));
        if (!(is_role ? role_is_listable(name) : database_is_listable(name))) {
            skipped = name;
            n_skipped++;
        }
    }
    if (n_skipped > pools.n_skipped) {
        log_warning("pools.skipped",
                    "count=%u name=%s reason_code=pool_name_unsupported hint=\"See docs/pgbouncer.md.\" "
                    "msg=\"PgBouncer cannot list the name of this role or database\"",
                    n_skipped, skipped);
    }
    pools.n_skipped = n_skipped;
    (void)uv_queue_work(pools.agent->loop, &pools.update.work, update_files, on_updated);
}

/* --- The catalogs */

static bool server_is(const PGresult *result, const char *state)
{
    return PQntuples(result) > 0 && PQnfields(result) == COLUMN_NR &&
           strcmp(PQgetvalue(result, 0, VALUE), state) == 0;
}

/* A server that is down, stops or starts is no news. */
static void note_refusal(const struct error *err)
{
    if (err != NULL && err->code == ERR_REJECTED && !starts_with(err->sqlstate, "57P")) {
        pools.refusal = *err;
    }
}

static void on_primary(const PGresult *result, const struct error *err)
{
    if (server_is(result, "primary")) {
        begin_update(result);
        return;
    }
    note_refusal(err);
    if (pools.refusal.code != ERR_OK) {
        complain(pools.refusal.message);
    }
    reload_if_due();
}

/* The server that PgBouncer leads to. */
static void ask_primary(void)
{
    static char text[ROUTES_SIZE];
    const struct agent_config *config = &pools.agent->config;
    struct route route;
    if (*config->pooler_primary_dsn == '\0' ||
        !routes_find(file_head(config->pooler_routes, text, sizeof text), config->pooler_database, &route)) {
        on_primary(NULL, NULL);
        return;
    }
    if (strcmp(route.server, pools.primary_server) != 0) {
        asker_hang_up(&pools.primary);
        (void)text_format(pools.primary_server, sizeof pools.primary_server, "%s", route.server);
    }
    char *port = route.server, *host = strsep(&port, " ");
    const struct pg_target target = {.host = host,
                                     .port = port != NULL ? (uint32_t)strtoul(port, NULL, 10) : 0,
                                     .dbname = "postgres",
                                     .application_name = ASKER_SESSION_NAME,
                                     .dsn = config->pooler_primary_dsn};
    asker_ask(&pools.primary, &target, "EXECUTE catalogs", on_primary);
}

static void on_local(const PGresult *result, const struct error *err)
{
    const char *primary = health_routing()->primary;
    bool is_deposed = *primary != '\0' && strcmp(primary, pools.agent->config.node) != 0;
    if (server_is(result, "current") || (server_is(result, "primary") && !is_deposed)) {
        asker_hang_up(&pools.primary);
        begin_update(result);
    } else {
        note_refusal(err);
        ask_primary();
    }
}

void pools_tick(const struct agent *agent)
{
    if (pools.agent == NULL) {
        pools.agent = agent;
        pools.console = (struct asker){.loop = agent->loop, .timeout_ms = TIMEOUT_MS};
        pools.local = (struct asker){.loop = agent->loop, .timeout_ms = TIMEOUT_MS, .greeting = greeting};
        pools.primary = pools.local;
        (void)uv_timer_init(agent->loop, &pools.timer);
    }
    if (pools.is_busy) {
        return;
    }
    if (*agent->config.pooler_users == '\0') {
        asker_hang_up(&pools.local);
        asker_hang_up(&pools.primary);
        return;
    }
    if (!pools.is_reload_due) {
        stranded_tick(agent);
    }
    pools.is_busy = true;
    pools.refusal.code = ERR_OK;
    asker_ask_local(&pools.local, &agent->config, NULL, "EXECUTE catalogs", on_local);
}
