/* Keeps PgBouncer in step with PostgreSQL. Each round looks at the catalogs and then at the primary's policy
 * (primary_view.h), updates the files (pool_files.h), and has PgBouncer load them or renew its server connections if that
 * is due. Each of these reads only what has changed.
 *
 * The catalogs are the local server's, or the primary's while that one is down or behind. If neither answers, the files
 * stay as they are: an older state would bring back roles and passwords that are gone. */
#include "agent/pooler/pools.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "agent/asker.h"
#include "agent/configure/role_rules.h"
#include "agent/files.h"
#include "agent/health/health.h"
#include "agent/local_pooler.h"
#include "agent/pooler/catalog_digest.h"
#include "agent/pooler/console.h"
#include "agent/pooler/eviction.h"
#include "agent/pooler/pool_files.h"
#include "agent/pooler/pool_lists.h"
#include "agent/pooler/pool_sizer.h"
#include "agent/pooler/stale_keys.h"
#include "base/clock.h"
#include "base/pg_blocking.h"
#include "base/problem_json.h"
#include "cluster/privileged_roles.h"

enum {
    TIMEOUT_MS = 2500,
    LOGINS_PATIENCE_MS = 2500, /* For a large pool to fill. A login to a host that is gone takes longer. */
    RETEST_MS = 5000,          /* A test that fails writes to PgBouncer's log. */
    STALE_MS = 15000,          /* Longer than a failover interrupts the rounds. */
    CONSOLE_MS = 5000,         /* Later, the verifier in the auth_file is the operator's again. */
};

/* A standby is "current" if it has replayed all that its source has, or a commit of the last two seconds.
 *
 * Names are bytes: the shared catalogs have no encoding. `postgres` is the first database, because the guard watches that
 * entry. A role without a valid password is listed too, to be barred: a `trust` rule would admit it. */
static const char greeting[] =
    "SET search_path = pg_catalog, pg_temp; SET client_encoding = SQL_ASCII; SET statement_timeout = 2500;"
    " SET jit = off; " PREPARE_DIGEST_SQL ";"
    " PREPARE poll AS SELECT " ACTIVITY_SQL ", CASE WHEN NOT pg_is_in_recovery() THEN 'primary'"
    "  WHEN status = 'streaming' AND (pg_last_wal_replay_lsn() >= latest_end_lsn"
    "   OR pg_last_xact_replay_timestamp() > now() - interval '2 s') THEN 'current' END AS state"
    "  FROM pg_stat_get_wal_receiver();"
    " PREPARE catalogs AS SELECT * FROM ("
    " SELECT 1 AS kind, rolname AS name, CASE WHEN NOT is_privileged"
    "  AND (rolvaliduntil > now()) IS NOT false THEN rolpassword END, is_privileged"
    "  FROM (SELECT *, oid IN (" PRIVILEGED_ROLES_SQL ") AS is_privileged FROM pg_authid) AS role"
    "  WHERE rolcanlogin"
    " UNION ALL SELECT 2, datname, oid || ' ' || datdba, false FROM pg_database"
    "  WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2"
    ") AS item ORDER BY kind, name <> 'postgres', name";

enum column { KIND, NAME, VALUE, IS_PRIVILEGED };
#define KIND_ROLE '1'

static struct {
    const struct agent *agent;
    bool is_busy, is_reload_due, is_renewal_due;
    bool is_asked;   /* A worker waits for this round (REFRESH_TAKEN_FILE). */
    bool is_current; /* This round has put the present state into the files. */
    json_t *findings, *declared;
    struct names privileged; /* Roles. */
    bool is_stopped; /* PgBouncer was, at the last attempt to reload it. It reads the files when it starts. */
    bool is_rejected;      /* PgBouncer has answered the last reload with an error. */
    uint64_t confirmed_ms; /* When a round last left PgBouncer with the present state. */
    struct asker local, primary;
    struct asker *source; /* This round's: one of those. */
    struct catalog_digest digest;
    char listed[DIGEST_SIZE]; /* The digest when the update got its roles and databases. */
    struct error refusal;     /* Of this round's servers. */
    char complaint[sizeof((struct error *)0)->message];
    unsigned n_skipped;
    uint64_t retest_ms;
    struct console_change order; /* That a controller waits for, */
    uint64_t order_until_ms;     /* until then. */
    uv_work_t work;
    struct pool_update update; /* This and the next are the thread's, while it runs. */
    struct error err;
} pools;

static void complain(const char *message)
{
    if (strcmp(message, pools.complaint) != 0) {
        log_warning("pools.failed",
                    "reason_code=pool_lists_stale message=\"%s\" "
                    "msg=\"changes of roles, databases and rules do not reach PgBouncer\"",
                    message);
    }
    (void)text_format(pools.complaint, sizeof pools.complaint, "%s", message);
}

const char *pools_change_console(const struct agent *agent, const char *verifier)
{
    if (*agent->config.pooler_users == '\0' || !scram_is_verifier(verifier)) {
        return "unmanaged";
    }
    if (strcmp(verifier, pools.order.verifier) != 0 || clock_now_ms() >= pools.order_until_ms) {
        pools.order = (struct console_change){0};
        (void)text_format(pools.order.verifier, sizeof pools.order.verifier, "%s", verifier);
    }
    pools.order_until_ms = clock_now_ms() + CONSOLE_MS;
    return pools.order.state == CONSOLE_LISTED    ? "loaded"
           : pools.order.state == CONSOLE_MISSING ? "unmanaged"
                                                  : "pending";
}

/* --- The reload */

static void answer_worker(bool is_confirmed)
{
    const char *path = TEXT("%s/" REFRESH_TAKEN_FILE, pools.agent->config.run_dir);
    if (is_confirmed) {
        (void)unlink(path);
        pools.is_asked = false;
    } else {
        (void)file_replace(path, pools.complaint, false);
    }
}

static void hear_worker(void)
{
    char wish[sizeof REFRESH_RENEWS];
    const char *run_dir = pools.agent->config.run_dir, *taken = TEXT("%s/" REFRESH_TAKEN_FILE, run_dir);
    if (rename(TEXT("%s/" REFRESH_ASKED_FILE, run_dir), taken) == 0) {
        pools.is_renewal_due |= *file_head(taken, wish, sizeof wish) != '\0';
        pools.retest_ms = 0;
    }
    pools.is_asked = path_exists(taken);
}

static void end_round(void)
{
    /* Only a round that gets as far as the console notices that PgBouncer has started. */
    pools.is_stopped = pools.is_stopped && pooler_find_process(&pools.agent->config) == 0;
    const bool is_behind = pools.is_reload_due || pools.is_renewal_due || pools.is_rejected;
    const bool is_confirmed = pools.is_current && (pools.is_stopped || !is_behind);
    if (is_confirmed) {
        pools.confirmed_ms = clock_now_ms();
        *pools.complaint = '\0';
    }
    if (pools.is_asked) {
        answer_worker(is_confirmed);
    }
    if (!pools.is_reload_due || pools.is_stopped) {
        eviction_tick(pools.agent);
    }
    pools.is_busy = false;
}

static void look_at_logins(void);

static void on_renewed(const PGresult *result, const struct error *err)
{
    (void)result;
    if (err == NULL) {
        log_info("pools.renewed", "msg=\"PgBouncer replaces its server connections\"");
    }
    pools.is_renewal_due = err != NULL;
    end_round();
}

static void on_reloaded(const PGresult *result, const struct error *err)
{
    (void)result;
    if (err == NULL) {
        log_info("pools.reloaded", "msg=\"PgBouncer has reloaded its users and databases\"");
    } else {
        complain(err->message);
    }
    if (err == NULL || err->code == ERR_REJECTED) { /* It may have loaded the lists, so evictions go on. */
        pools.is_rejected = err != NULL;
        pools.retest_ms = pools.is_rejected ? clock_now_ms() + RETEST_MS : 0;
        (void)unlink(TEXT("%s/" RELOAD_DUE_FILE, pools.agent->config.run_dir));
        pools.is_reload_due = false;
    }
    pools.is_current &= err == NULL;
    if (err == NULL && pools.is_renewal_due) {
        look_at_logins();
    } else {
        end_round();
    }
}

static void on_pools(const PGresult *result, const struct error *err)
{
    pools.is_stopped =
        err != NULL && (err->code == ERR_NOT_LISTENING || !path_exists(pools.agent->config.pooler_socket));
    pools.is_renewal_due &= !pools.is_stopped;
    if (err != NULL && err->code == ERR_REJECTED && *err->sqlstate != '\0') {
        complain(err->message);
    }
    if (err != NULL || pool_files_are_hooks(&pools.agent->config)) {
        end_round();
    } else if (!pools.is_reload_due) {
        console_ask("RECONNECT", on_renewed);
    } else {
        pools.is_renewal_due &= PQfnumber(result, "load_balance_hosts") >= 0; /* A column of 1.24. */
        console_ask("RELOAD", on_reloaded);
    }
}

static void look_at_logins(void)
{
    console_await_no_login(NULL, clock_now_ms() + LOGINS_PATIENCE_MS, on_pools);
}

static void test_files(uv_work_t *work)
{
    (void)work;
    (void)pool_files_test(&pools.update.config, &pools.err);
}

static void on_tested(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
    if (pools.err.code != ERR_OK) {
        complain(pools.err.message);
        pools.retest_ms = clock_now_ms() + RETEST_MS;
        end_round();
    } else {
        look_at_logins();
    }
}

static void reload_if_due(void)
{
    pools.is_reload_due |= path_exists(TEXT("%s/" RELOAD_DUE_FILE, pools.agent->config.run_dir));
    if ((pools.is_reload_due || pools.is_rejected) && clock_now_ms() >= pools.retest_ms) {
        pools.is_reload_due = true;
        pools.update.config = pools.agent->config;
        pools.err.code = ERR_OK;
        (void)uv_queue_work(pools.agent->loop, &pools.work, test_files, on_tested);
    } else if (pools.is_renewal_due && pools.is_current && !pools.is_reload_due) {
        look_at_logins();
    } else {
        end_round();
    }
}

/* --- The files. In a thread: the guard must go on while a disk hangs. */

static void update_files(uv_work_t *work)
{
    (void)work;
    (void)pool_files_update(&pools.update, &pools.err);
}

static json_t *list_findings(const struct pool_update *update)
{
    if (update->keeps_rules || update->entries == NULL || *update->config.pooler_settings == '\0') {
        return json_deep_copy(update->findings);
    }
    return json_pack(
        "[o]",
        problem_encode(PROBLEM(.code = "rule_not_pooled",
                               .message = PHRASE("PgBouncer on %s does not apply pg_hba.conf to its clients",
                                                 update->config.node),
                               .hint = "Run \"pgregent init\" or \"pgregent join\" there again.")));
}

static bool is_stale(void)
{
    return pools.confirmed_ms != 0 && clock_now_ms() - pools.confirmed_ms >= STALE_MS;
}

json_t *pools_describe_findings(void)
{
    json_t *findings = pools.findings != NULL ? json_copy(pools.findings) : json_array();
    if (is_stale()) {
        (void)json_array_insert_new(
            findings, 0,
            problem_encode(PROBLEM(
                    .code = "pool_lists_stale",
                    .message = PHRASE("changes of roles, databases and rules do not reach PgBouncer on %s",
                                      pools.agent->config.node),
                    .detail = pools.complaint,
                    .hint =
                        "Access that was revoked may still be open there. Remove the cause, or stop that PgBouncer.")));
    }
    const char *role = eviction_last_role();
    if (names_have(&pools.privileged, role)) {
        (void)json_array_insert_new(
            findings, 0,
            problem_encode(PROBLEM(
                    .code = "role_not_pooled",
                    .message = PHRASE("PgBouncer has disconnected the clients of role %s", role),
                    .detail =
                        "It admits no role that has SUPERUSER, REPLICATION or access to the server's files.",
                    .hint = "Revoke that right, or connect directly to PostgreSQL.")));
    }
    return findings;
}

/* A server that is down, stops or starts is no news. */
static bool is_refusal(const struct error *err)
{
    return err != NULL &&
           (err->code == ERR_REFUSED || (err->code == ERR_REJECTED && !starts_with(err->sqlstate, "57P")));
}

static void on_updated(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
    const struct primary_view *primary = pools.update.primary;
    pools.is_current = pools.update.is_written && (primary->is_fresh || !pools.update.needs_primary);
    if (pools.update.is_written) {
        eviction_note(pools.update.first_roles, pools.update.roles, pools.update.entries);
    }
    pool_sizer_follow(pools.agent, &pools.update);
    json_decref(pools.findings);
    pools.findings = list_findings(&pools.update);
    stale_keys_note_roles(pools.update.roles);
    pools.is_reload_due |= pools.update.is_reload_due;
    if (pools.err.code != ERR_OK) {
        complain(pools.err.message);
    } else if (pools.update.needs_primary && is_refusal(&primary->failure)) {
        complain(primary->failure.message);
    } else if (pools.is_current && pools.update.keeps_rules &&
               json_object_get(primary->policy, "rules") == NULL) {
        pools.is_current = false;
        complain("the primary's rules are unknown until its pg_hba.conf is corrected and reloaded");
    }
    if (pools.update.console.state != CONSOLE_PENDING &&
        strcmp(pools.update.console.verifier, pools.order.verifier) == 0 &&
        (pools.is_stopped || !path_exists(TEXT("%s/" RELOAD_DUE_FILE, pools.agent->config.run_dir)))) {
        pools.order.state = pools.update.console.state;
    }
    reload_if_due();
}

static void on_view(const struct primary_view *view, bool is_outdated)
{
    pools.is_renewal_due |= is_outdated;
    pools.update.primary = view;
    json_decref(pools.declared);
    pools.update.declared = pools.declared = json_incref(role_rules_declared());
    pools.err.code = ERR_OK;
    (void)uv_queue_work(pools.agent->loop, &pools.work, update_files, on_updated);
}

static void begin_update(void)
{
    pools.update.config = pools.agent->config;
    pools.update.console = clock_now_ms() < pools.order_until_ms ? pools.order : (struct console_change){0};
    pools.update.console.state = CONSOLE_PENDING;
    primary_view_look(pools.agent->loop, &pools.agent->config, on_view);
}

/* --- The catalogs */

static void read_lists(const PGresult *result)
{
    const char *skipped = "";
    unsigned n_skipped = 0;
    names_release(&pools.privileged);
    json_decref(pools.update.roles);
    json_decref(pools.update.databases);
    (void)memset(&pools.update, 0, sizeof pools.update);
    pools.update.roles = json_object();
    pools.update.databases = json_object();
    for (int row = 0; row < PQntuples(result); row++) {
        const char *name = PQgetvalue(result, row, NAME);
        bool is_role = *PQgetvalue(result, row, KIND) == KIND_ROLE;
        (void)json_object_set_new_nocheck(is_role ? pools.update.roles : pools.update.databases, name,
                                          json_string_nocheck(PQgetvalue(result, row, VALUE)));
        if (*PQgetvalue(result, row, IS_PRIVILEGED) == 't') {
            names_add(&pools.privileged, name);
        }
        if (!(is_role ? role_is_listable(name) : database_is_listable(name))) {
            skipped = name;
            n_skipped++;
        }
    }
    if (n_skipped > pools.n_skipped) {
        log_warning(
            "pools.skipped",
            "count=%u name=%s reason_code=pool_name_unsupported hint=\"See docs/reference/pgbouncer.md.\" "
            "msg=\"PgBouncer cannot list the name of this role or database\"",
            n_skipped, skipped);
    }
    pools.n_skipped = n_skipped;
}

static void on_poll(const PGresult *result, const struct error *err);

/* @err is NULL if it has answered, but is not up to date. */
static void give_up_source(const struct error *err)
{
    if (is_refusal(err)) {
        pools.refusal = *err;
    }
    if (pools.source == &pools.local) {
        pools.source = &pools.primary;
        primary_view_ask(pools.source, &pools.agent->config, "EXECUTE poll", on_poll);
        return;
    }
    if (pools.refusal.code != ERR_OK) {
        complain(pools.refusal.message);
    }
    reload_if_due();
}

static void accept_source(void)
{
    if (pools.source == &pools.local) {
        asker_hang_up(&pools.primary);
    }
    begin_update();
}

static void on_catalogs(const PGresult *result, const struct error *err)
{
    if (err != NULL) {
        give_up_source(err);
        return;
    }
    read_lists(result);
    (void)memcpy(pools.listed, pools.digest.value, sizeof pools.listed);
    accept_source();
}

static void read_catalogs_if_changed(void)
{
    if (strcmp(pools.listed, pools.digest.value) == 0) {
        accept_source();
    } else {
        asker_ask_more(pools.source, "EXECUTE catalogs", on_catalogs);
    }
}

static void on_digest(const PGresult *result, const struct error *err)
{
    if (err != NULL) {
        give_up_source(err);
        return;
    }
    catalog_digest_read(&pools.digest, result);
    read_catalogs_if_changed();
}

static bool is_up_to_date(const char *state)
{
    const char *primary = health_routing()->primary;
    const bool is_local = pools.source == &pools.local;
    const bool is_deposed = is_local && *primary != '\0' && strcmp(primary, pools.agent->config.node) != 0;
    return (strcmp(state, "primary") == 0 && !is_deposed) || (strcmp(state, "current") == 0 && is_local);
}

static void on_poll(const PGresult *result, const struct error *err)
{
    if (err != NULL || !is_up_to_date(pg_cell(result, 0, "state"))) {
        give_up_source(err);
    } else if (catalog_digest_holds(&pools.digest, result)) {
        read_catalogs_if_changed();
    } else {
        asker_ask_more(pools.source, DIGEST_SQL, on_digest);
    }
}

void pools_tick(const struct agent *agent)
{
    if (pools.agent == NULL) {
        pools.agent = agent;
        pools.local = (struct asker){
            .loop = agent->loop, .timeout_ms = TIMEOUT_MS, .greeting = greeting, .is_probe = true};
        pools.primary = pools.local;
    }
    if (pools.confirmed_ms == 0 || *agent->config.pooler_users == '\0') {
        pools.confirmed_ms = clock_now_ms();
    }
    if (is_stale() && *pools.complaint == '\0') {
        complain("the agent is waiting for the primary, for PgBouncer or for its files");
    }
    if (pools.is_busy) {
        return;
    }
    if (*agent->config.pooler_users == '\0') {
        asker_hang_up(&pools.local);
        asker_hang_up(&pools.primary);
        primary_view_hang_up();
        return;
    }
    if (!pools.is_reload_due) {
        stale_keys_tick(agent);
    }
    hear_worker();
    pools.is_busy = true;
    pools.is_current = false;
    pools.refusal.code = ERR_OK;
    pools.source = &pools.local;
    asker_ask_local(pools.source, &agent->config, NULL, "EXECUTE poll", on_poll);
}
