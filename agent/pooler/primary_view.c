#include "agent/pooler/primary_view.h"

#include <stdlib.h>
#include <string.h>

#include "agent/files.h"
#include "agent/health/health.h"
#include "agent/pooler/catalog_digest.h"
#include "agent/pooler/routes.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/pg_blocking.h"
#include "cluster/nocancel.h"
#include "cluster/policy.h"

enum { TIMEOUT_MS = 2500, GRANT_EVERY_MS = 60000, ROUTES_SIZE = 64 * 1024, MARK_SIZE = 128 };

/* In run_dir. PostgreSQL cannot show the rules that it has loaded, so they have to outlast the agent. */
#define RULES_FILE "loaded-rules"

#define SETTING(name) ", current_setting('" name "', true) AS \"" name "\""

/* PgBouncer remembers the "reported" parameters from a pool's first login, and sets them for every client.
 * Its server connections also lack a library that was preloaded after they began. */
// clang-format off
static const char greeting[] =
    "SET search_path = pg_catalog, pg_temp; SET client_encoding = SQL_ASCII; SET statement_timeout = 2500;"
    " SET jit = off; " PREPARE_DIGEST_SQL ";"
    " PREPARE pulse AS WITH sessions AS (SELECT datid, usesysid, state, query, backend_type, application_name,"
    "  backend_start FROM pg_stat_get_activity(NULL) WHERE backend_type = 'client backend')"
    " SELECT NOT pg_is_in_recovery() AS is_primary, has_table_privilege('pg_authid', 'SELECT')"
    "  AND has_function_privilege('pg_hba_file_rules()', 'EXECUTE') AS is_permitted,"
    " to_char(pg_conf_load_time() AT TIME ZONE 'UTC', 'YYYYMMDDHH24MISSUS') AS loaded, pg_backend_pid() AS pid,"
    " extract(epoch FROM pg_postmaster_start_time()) AS started, host(inet_client_addr()) AS address, " ACTIVITY_SQL ","
    " hashtextextended(concat(current_setting('TimeZone'), current_setting('DateStyle'),"
    "  current_setting('IntervalStyle'), current_setting('standard_conforming_strings')), 0) AS reported,"
    " EXISTS (SELECT FROM sessions WHERE " IS_APPLICATION_SQL " AND backend_start < to_timestamp(substring("
    "  current_setting('" NOCANCEL_SINCE "', true), '^[0-9]{1,11}[.][0-9]+$')::float8)) AS lacks_library,"
    POOL_CONNECTIONS_SQL " AS connections, (SELECT count(*) FROM sessions) AS n_sessions,"
    " EXISTS (SELECT FROM sessions WHERE state = 'active' AND query ~* '(drop|create|alter)[[:space:]]+database')"
    "  AS needs_database, (SELECT min(most) FROM ("
    "  SELECT (SELECT rolconnlimit FROM pg_roles WHERE oid = usesysid), count(*) FROM sessions GROUP BY usesysid"
    "  UNION ALL SELECT (SELECT datconnlimit FROM pg_database WHERE oid = datid), count(*) FROM sessions"
    "   GROUP BY datid) AS limits (most, used) WHERE most > 0 AND used >= most) AS reached_limit"
    SETTING(POOL_ACCESS) SETTING(POOL_CLIENTS) SETTING(POOL_SIZE_MOST) SETTING(POOL_RESERVED)
    SETTING(NOCANCEL_SINCE);
// clang-format on

struct marks {
    char started[MARK_SIZE], pid[MARK_SIZE], loaded[MARK_SIZE], digest[MARK_SIZE], reported[MARK_SIZE];
    char server[MARK_SIZE], preloaded[MARK_SIZE];
};

static struct {
    const struct agent_config *config;
    struct asker asker, granter;
    uint64_t grant_due_ms;
    primary_view_cb cb;
    struct primary_view view;
    struct pool_settings settings; /* They count together with the rules of the same reload. */
    struct marks known, seen;
    bool lacks_library; /* Some application's session does. */
    struct catalog_digest digest;
} look;

void primary_view_ask(struct asker *asker, const struct agent_config *config, const char *sql, asker_cb cb)
{
    static char text[ROUTES_SIZE];
    struct route route;
    if (*config->pooler_primary_dsn == '\0' ||
        !routes_find(file_head(config->pooler_routes, text, sizeof text), config->pooler_database, &route)) {
        cb(NULL, &(struct error){.code = ERR_NOT_FOUND, .message = "there is no route to the primary"});
        return;
    }
    if (strcmp(route.server, asker->server) != 0) {
        asker_hang_up(asker);
        (void)text_format(asker->server, sizeof asker->server, "%s", route.server);
    }
    char *port = route.server, *host = strsep(&port, " ");
    const struct pg_target target = {.host = host,
                                     .port = port != NULL ? (uint32_t)strtoul(port, NULL, 10) : 0,
                                     .dbname = "postgres",
                                     .application_name = ASKER_SESSION_NAME,
                                     .dsn = config->pooler_primary_dsn};
    asker->is_probe = true;
    asker_ask(asker, &target, sql, cb);
}

static void finish(const struct error *err, bool is_outdated)
{
    look.view.is_fresh = err == NULL;
    look.view.failure = err != NULL ? *err : (struct error){0};
    if (err == NULL) {
        look.view.n_servers += strcmp(look.seen.started, look.known.started) != 0;
        look.known = look.seen;
        look.view.settings = look.settings;
    }
    look.cb(&look.view, is_outdated);
}

static void save_rules(void)
{
    json_t *saved = json_pack("{s:s, s:s, s:O*}", "started", look.seen.started, "loaded", look.seen.loaded,
                              "rules", json_object_get(look.view.policy, "rules"));
    char *text = json_dumps(saved, JSON_COMPACT); /* Fails for a name that is not UTF-8. */
    (void)file_replace(TEXT("%s/" RULES_FILE, look.config->run_dir), text != NULL ? text : "", false);
    free(text);
    json_decref(saved);
}

/* A policy with only its rules, or NULL. */
static json_t *restore_rules(void)
{
    json_t *saved = json_load_file(TEXT("%s/" RULES_FILE, look.config->run_dir), 0, NULL);
    (void)text_format(look.known.started, MARK_SIZE, "%s", json_text_at(saved, "started"));
    (void)text_format(look.known.loaded, MARK_SIZE, "%s", json_text_at(saved, "loaded"));
    return saved;
}

/* A new session has the postmaster's time of the last reload, which is a little before that of an older session. */
static bool has_reloaded(void)
{
    const int order = strcmp(look.seen.loaded, look.known.loaded);
    return strcmp(look.seen.started, look.known.started) != 0 || order > 0 ||
           (order < 0 && strcmp(look.seen.pid, look.known.pid) == 0);
}

/* Each server has preloaded the library at a time of its own, and a new route has already replaced the connections. To
 * replace them again while the pools fill would abort a login, and so disconnect clients (console.h). */
static bool has_preloaded(void)
{
    return strcmp(look.seen.preloaded, look.known.preloaded) != 0 &&
           (strcmp(look.seen.server, look.known.server) == 0 || look.lacks_library);
}

/* pg_hba_file_rules shows the file, whose rules count only from a reload on, and only if it has no error. */
static void on_policy(const PGresult *result, const struct error *err)
{
    if (err != NULL) {
        finish(err, false);
        return;
    }
    json_t *old = look.view.policy != NULL ? look.view.policy : restore_rules();
    json_t *policy = look.view.policy = policy_read(result);
    if (!has_reloaded() || json_object_get(policy, "rules") == NULL) {
        (void)json_object_set(policy, "rules", json_object_get(old, "rules"));
    }
    save_rules();
    const bool is_outdated = policy_outdates_sessions(old, policy) || has_preloaded() ||
                             strcmp(look.seen.reported, look.known.reported) != 0;
    json_decref(old);
    finish(NULL, is_outdated);
}

/* `pgregent config` refuses an invalid value. One that was set by hand changes nothing, and never opens PgBouncer. */
static void read_settings(const PGresult *result)
{
    char fault[PHRASE_SIZE];
    look.settings.access = look.settings.connections == 0 ? ACCESS_RULES : look.settings.access;
    look.settings.connections = strtol(pg_cell(result, 0, "connections"), NULL, 10);
    for (size_t i = 0; i < POOL_PARAMETERS_NR; i++) {
        if (!pool_settings_set(&look.settings, pool_parameters[i], pg_cell(result, 0, pool_parameters[i]),
                               fault)) {
            log_warning(
                "pools.failed",
                "reason_code=setting_invalid message=\"%s\" msg=\"ignoring a parameter of the primary\"",
                fault);
        }
    }
}

static void on_granted(const PGresult *result, const struct error *err)
{
    (void)result;
    (void)err; /* The next look tells. */
    asker_hang_up(&look.granter);
}

/* A cluster of an earlier release lacks the grants, and no set-up runs in a container while it is the primary. */
static void grant_if_primary(void)
{
    if (routing_is_primary(health_routing(), clock_now_ms()) && clock_now_ms() >= look.grant_due_ms) {
        look.grant_due_ms = clock_now_ms() + GRANT_EVERY_MS;
        look.granter = (struct asker){.loop = look.asker.loop, .timeout_ms = TIMEOUT_MS};
        asker_ask_local(&look.granter, look.config, "postgres", POLICY_GRANTS_SQL, on_granted);
    }
}

static void read_policy_if_changed(void)
{
    (void)text_format(look.seen.digest, MARK_SIZE, "%s", look.digest.value);
    if (memcmp(&look.seen, &look.known, sizeof look.seen) == 0) {
        finish(NULL, false);
    } else {
        asker_ask_more(&look.asker, policy_sql, on_policy);
    }
}

static void on_digest(const PGresult *result, const struct error *err)
{
    if (err != NULL) {
        finish(err, false);
        return;
    }
    catalog_digest_read(&look.digest, result);
    read_policy_if_changed();
}

static void on_pulse(const PGresult *result, const struct error *err)
{
    static const struct error standby = {.code = ERR_NOT_FOUND, .message = "PgBouncer leads to a standby"};
    static const struct error denied = {
        .code = ERR_REFUSED,
        .message =
            "the agent may not read the primary's rules until \"pgregent init\" or \"pgregent join\" has run "
            "again on the primary's host"};
    err = err != NULL                                  ? err
          : *pg_cell(result, 0, "is_primary") != 't'   ? &standby
          : *pg_cell(result, 0, "is_permitted") != 't' ? &denied
                                                       : NULL;
    if (err == &denied) {
        grant_if_primary();
    }
    if (err != NULL) {
        finish(err, false);
        return;
    }
    look.view.n_sessions = strtol(pg_cell(result, 0, "n_sessions"), NULL, 10);
    look.view.needs_database = *pg_cell(result, 0, "needs_database") == 't';
    look.view.reached_limit = strtol(pg_cell(result, 0, "reached_limit"), NULL, 10);
    (void)text_format(look.view.address, sizeof look.view.address, "%s", pg_cell(result, 0, "address"));
    look.lacks_library = *pg_cell(result, 0, "lacks_library") == 't';
    look.seen = (struct marks){0};
    (void)text_format(look.seen.server, MARK_SIZE, "%s", look.asker.server);
    (void)text_format(look.seen.preloaded, MARK_SIZE, "%s", pg_cell(result, 0, NOCANCEL_SINCE));
    (void)text_format(look.seen.started, MARK_SIZE, "%s", pg_cell(result, 0, "started"));
    (void)text_format(look.seen.pid, MARK_SIZE, "%s", pg_cell(result, 0, "pid"));
    (void)text_format(look.seen.loaded, MARK_SIZE, "%s", pg_cell(result, 0, "loaded"));
    (void)text_format(look.seen.reported, MARK_SIZE, "%s", pg_cell(result, 0, "reported"));
    if (strcmp(look.seen.started, look.known.started) != 0 || strcmp(look.seen.pid, look.known.pid) != 0 ||
        strcmp(look.seen.loaded, look.known.loaded) != 0) { /* Nothing else changes a session's settings. */
        read_settings(result);
    }
    if (catalog_digest_holds(&look.digest, result)) {
        read_policy_if_changed();
    } else {
        asker_ask_more(&look.asker, DIGEST_SQL, on_digest);
    }
}

void primary_view_look(uv_loop_t *loop, const struct agent_config *config, primary_view_cb cb)
{
    if (look.config == NULL) {
        look.asker = (struct asker){.loop = loop, .timeout_ms = TIMEOUT_MS, .greeting = greeting};
    }
    look.config = config;
    look.cb = cb;
    primary_view_ask(&look.asker, config, "EXECUTE pulse", on_pulse);
}

void primary_view_hang_up(void)
{
    asker_hang_up(&look.asker);
}
