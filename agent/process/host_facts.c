/* Collects the facts of cluster/host_facts.h, which takes a visit to each database.
 *
 * All are visited when the server starts, when a package changes its directories, and when the leader asks. Otherwise
 * only a primary that writes WAL looks, at a few changed databases at a time. If its facts change, the leader asks all. */
#include "cluster/host_facts.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/asker.h"
#include "agent/health/health.h"
#include "agent/process/parts.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/validity.h"

enum {
    TIMEOUT_MS = 10000,
    LOOK_EVERY_MS = 4000,
    VISITS_PER_LOOK = 6,
    REVISIT_MS = 12000,    /* For a database that keeps changing, or that could not be visited. */
    STATISTICS_MS = 15000, /* A session reports its writes within this time. */
    REPLAY_MS = 1500,      /* How long a survey waits for the WAL that has caused it. */
};

/* The name of each database, and a mark that changes with its rows or settings. The first stands for shared catalogs. */
static const char list_sql[] =
    "SELECT datname, concat_ws(' ', d.xmin, pg_stat_get_db_tuples_inserted(d.oid), pg_stat_get_db_tuples_updated(d.oid),"
    " pg_stat_get_db_tuples_deleted(d.oid), (SELECT hash_array(ARRAY(SELECT xmin FROM pg_db_role_setting"
    " WHERE setdatabase = d.oid OR datname = 'postgres'))), CASE WHEN datname = 'postgres'"
    " THEN concat(pg_conf_load_time(), hash_array(ARRAY(SELECT xmin FROM pg_database))) END),"
    " (SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'), (SELECT setting FROM pg_config WHERE name = 'SHAREDIR'),"
    " CASE WHEN current_setting('ssl')::bool AND current_setting('ssl_passphrase_command') = ''"
    " THEN current_setting('ssl_cert_file') END, current_setting('ssl_key_file')"
    " FROM pg_database AS d WHERE datallowconn AND datconnlimit <> -2 ORDER BY datname <> 'postgres', d.oid";

static struct {
    const struct agent_config *config;
    struct asker asker;
    struct host_status status;
    struct host_orders orders;
    json_t *
        databases; /* By name, or "" if they cannot be listed: "facts", "mark", the mark when it was "seen", "at_ms", and whether it is "due". */
    char database[64], sql[16384], libraries[PATH_MAX], shared[PATH_MAX], start_time[TIME_SIZE];
    char cert[PATH_MAX], key[PATH_MAX]; /* Empty: there is no TLS, or the key has a passphrase. */
    uint64_t packages, tls_files, lsn, written_ms, looked_ms, asked_ms, asked_lsn;
    uint64_t round_server, round_survey, reloaded_us;
    bool is_busy, wants_all, is_behind;
} host;

#define FAILED "-" /* In place of a mark. */

/* Lets an agent that restarts know that the running server may have readers. */
#define CLEARED_PATH TEXT("%s/compared", host.config->run_dir)

/* The last facts. After a start, readers wait only for the databases that those name, since the others need no more. */
#define SAVED_PATH TEXT("%s/host_facts.json", host.config->state_dir)

static bool names_database(json_t *facts, const char *name)
{
    const char *key;
    json_t *fact;
    json_object_foreach(facts, key, fact)
    {
        if (json_text_is(fact, "database", name)) {
            return true;
        }
    }
    return false;
}

static void withhold_readers(bool withholds)
{
    if (withholds != health_routing()->is_host_unfit) {
        (void)file_replace(CLEARED_PATH, TEXT("%" PRIu64, withholds ? 0 : host.status.server), false);
        health_note_host(withholds);
    }
}

static bool has_fault(json_t *facts)
{
    const char *key;
    json_t *fact;
    json_object_foreach(facts, key, fact)
    {
        if (host_fact_is_faulty(fact) && strcmp(key, UNREAD_FACT) != 0) {
            return true;
        }
    }
    return false;
}

static void finish(void)
{
    const char *name;
    json_t *database, *facts = json_object();
    asker_hang_up(&host.asker);
    host.is_busy = false;
    json_object_foreach(host.databases, name, database)
    {
        host_facts_merge(facts, json_object_get(database, "facts"));
    }
    if (!json_equal(facts, host.status.facts) && json_object_get(facts, UNREAD_FACT) == NULL) {
        (void)json_dump_file(facts, SAVED_PATH, JSON_COMPACT);
    }
    json_decref(host.status.facts);
    host.status.facts = facts;
    if (host.round_server == host.status.server) {
        char *text = json_dumps(facts, JSON_COMPACT | JSON_SORT_KEYS);
        if (host.status.digest == 0 && !has_fault(facts) && !host.orders.is_unfit) {
            withhold_readers(false);
        }
        host.status.digest = text_hash(host.status.server, text) >> 12 | 1;
        host.status.survey = host.round_survey;
        free(text);
    }
}

static void visit_next(void);

/* What was known stands. A session is ended now and then, so one failure is no news, except after a start. */
static json_t *read_failure(const json_t *known, const char *name, const struct error *err)
{
    const bool is_news = host.status.digest == 0 || json_text_is(known, "seen", FAILED);
    json_t *facts = host_facts_read(is_news ? NULL : "[]", name, err->message);
    host_facts_merge(facts, json_object_get(known, "facts"));
    host.is_behind = true;
    return json_pack("{s:o, s:s}", "facts", facts, "seen", FAILED);
}

static void on_visited(const PGresult *result, const struct error *err)
{
    json_t *database = json_object_get(host.databases, host.database);
    if (err != NULL && err->code == ERR_NOT_LISTENING) {
        finish();
        return;
    }
    /* A database that is gone, or whose locale is missing, needs no more words. */
    if (err != NULL && strcmp(err->sqlstate, "3D000") != 0 && strcmp(err->sqlstate, "22023") != 0) {
        (void)json_object_update_new(database, read_failure(database, host.database, err));
    } else {
        const char *answer = err == NULL ? PQgetvalue(result, 0, 0) : "[]";
        (void)json_object_set_new(database, "facts", host_facts_read(answer, host.database, NULL));
        (void)json_object_set(database, "seen", json_object_get(database, "mark"));
    }
    (void)json_object_set_new(database, "at_ms", json_integer((json_int_t)clock_now_ms()));
    (void)json_object_del(database, "due");
    visit_next();
}

static void visit_next(void)
{
    const char *name;
    json_t *database;
    json_object_foreach(host.databases, name, database)
    {
        if (json_object_get(database, "due") != NULL) {
            const bool is_first = strcmp(name, "postgres") == 0;
            if (!is_first) {
                asker_hang_up(&host.asker);
            }
            (void)text_format(host.database, sizeof host.database, "%s", name);
            (void)text_format(host.sql, sizeof host.sql, HOST_FACTS_SCOPE("%s %s") "%s",
                              is_first ? "shared" : "", health_routing()->notes.is_paused ? "" : "record",
                              host_facts_sql);
            asker_ask_local(&host.asker, host.config, host.database, host.sql, on_visited);
            return;
        }
    }
    finish();
}

/* Among those that are not due yet. NULL: none has waited for its next visit. */
static json_t *find_oldest_changed(json_t *databases)
{
    const char *name;
    json_t *it, *oldest = NULL;
    json_object_foreach(databases, name, it)
    {
        const uint64_t at_ms = json_count_at(it, "at_ms");
        if (json_object_get(it, "due") == NULL && !json_text_is(it, "seen", json_text_at(it, "mark")) &&
            clock_now_ms() - at_ms >= REVISIT_MS &&
            (oldest == NULL || at_ms < json_count_at(oldest, "at_ms"))) {
            oldest = it;
        }
    }
    return oldest;
}

static void on_listed(const PGresult *result, const struct error *err)
{
    json_t *databases = json_object();
    json_t *saved = host.status.digest == 0 ? json_load_file(SAVED_PATH, 0, NULL) : NULL;
    host.is_behind = false;
    if (err != NULL) {
        (void)json_object_update(databases, host.databases);
        (void)json_object_set_new(databases, "",
                                  read_failure(json_object_get(databases, ""), "postgres", err));
    }
    for (int row = 0; err == NULL && row < PQntuples(result); row++) {
        const char *name = PQgetvalue(result, row, 0), *mark = PQgetvalue(result, row, 1);
        if (saved != NULL && row > 0 && !names_database(saved, name)) { /* It is new to the next round. */
            host.is_behind = true;
            host.looked_ms = 0;
            continue;
        }
        json_t *known = json_object_get(host.databases, name),
               *it = known != NULL ? json_incref(known) : json_object();
        const bool has_changed = !json_text_is(it, "seen", mark);
        const bool is_urgent = has_changed && !json_text_is(it, "seen", FAILED) &&
                               (row == 0 || has_fault(json_object_get(it, "facts")));
        (void)json_object_set_new(it, "mark", json_string(mark));
        if (host.wants_all || known == NULL || is_urgent) {
            (void)json_object_set_new(it, "due", json_true());
        } else if (has_changed) {
            host.is_behind = true;
        }
        (void)json_object_set_new_nocheck(databases, name, it);
        (void)text_format(host.libraries, PATH_MAX, "%s", PQgetvalue(result, row, 2));
        (void)text_format(host.shared, PATH_MAX, "%s", PQgetvalue(result, row, 3));
        (void)text_format(host.cert, PATH_MAX, "%s", PQgetvalue(result, row, 4));
        (void)text_format(host.key, PATH_MAX, "%s", PQgetvalue(result, row, 5));
    }
    for (unsigned n = 0; err == NULL && n < VISITS_PER_LOOK; n++) {
        (void)json_object_set_new(find_oldest_changed(databases), "due", json_true());
    }
    host.wants_all &= err != NULL;
    json_decref(saved);
    json_decref(host.databases);
    host.databases = databases;
    visit_next();
}

static uint64_t mark_files(const char *const *paths)
{
    uint64_t mark = 1;
    for (const char *const *path = paths; *path != NULL; path++) {
        struct stat status = {0};
        (void)stat(**path == '/' ? *path : TEXT("%s/%s", host.config->data_dir, *path), &status);
        mark = mark * 31 + status.st_ino + (uint64_t)status.st_ctim.tv_sec + (uint64_t)status.st_ctim.tv_nsec;
    }
    return mark;
}

/* A package manager renames each file into place, which changes its directory. */
static uint64_t mark_packages(void)
{
    return mark_files(ARGUMENTS(host.libraries, TEXT("%s/plugins", host.libraries),
                                TEXT("%s/extension", host.shared), TEXT("%s/tsearch_data", host.shared),
                                "/usr/lib/locale", "/usr/share/zoneinfo", "/etc/ld.so.cache"));
}

/* A server that refuses new files at a reload goes on with the old ones, and only its next start fails. */
static void look_at_tls_files(void)
{
    const uint64_t mark = *host.cert != '\0' ? mark_files(ARGUMENTS(host.cert, host.key)) : 0;
    if (mark == 0) {
        *host.status.tls_flaw = '\0';
    } else if (mark != host.tls_files) {
        (void)validity_find_pair_flaw(host.config->data_dir, host.cert, host.key, host.status.tls_flaw,
                                      sizeof host.status.tls_flaw);
    }
    host.tls_files = mark;
}

static void note_server(const struct postmaster *postmaster)
{
    const uint64_t server = postmaster == NULL ? 0 : postmaster->started_s << 20 ^ (uint64_t)postmaster->pid;
    char cleared[32];
    if (server != host.status.server || server == 0) {
        host.status.server = server;
        host.status.digest = 0;
        host.wants_all = true;
        host.looked_ms = 0;
        health_note_host(server == 0 ||
                         strtoull(file_head(CLEARED_PATH, cleared, sizeof cleared), NULL, 10) != server);
    }
}

static void look(void)
{
    const struct sample *local = &health_routing()->local;
    const uint64_t now = clock_now_ms();
    const bool is_due = now >= host.looked_ms + LOOK_EVERY_MS;
    const bool has_replayed = !local->is_standby || local->lsn >= host.asked_lsn;
    /* A standby that lags answers at once, and again when it has caught up. */
    const bool is_asked = host.orders.survey != host.round_survey
                              ? has_replayed || now >= host.asked_ms + REPLAY_MS
                              : has_replayed && host.asked_lsn != 0;
    host.written_ms =
        local->is_running && !local->is_standby && local->lsn != host.lsn ? now : host.written_ms;
    host.lsn = local->lsn;
    if (host.is_busy || !(is_due || is_asked)) {
        return;
    }
    const uint64_t packages = *host.libraries != '\0' ? mark_packages() : 0;
    host.wants_all |= is_asked || (host.packages != 0 && packages != host.packages);
    host.asked_lsn = has_replayed ? 0 : host.asked_lsn;
    host.packages = packages;
    host.looked_ms = now;
    look_at_tls_files();
    if (host.wants_all || host.is_behind || now < host.written_ms + STATISTICS_MS ||
        local->reloaded_us != host.reloaded_us) {
        host.is_busy = true;
        host.reloaded_us = local->reloaded_us;
        host.round_server = host.status.server;
        host.round_survey = is_asked ? host.orders.survey : host.round_survey;
        asker_ask_local(&host.asker, host.config, "postgres", list_sql, on_listed);
    }
}

void host_facts_tick(const struct agent *agent)
{
    const struct sample *local = &health_routing()->local;
    struct postmaster postmaster;
    host.config = &agent->config;
    host.asker.loop = agent->loop;
    host.asker.timeout_ms = TIMEOUT_MS;
    host.asker.loads_no_library = host.asker.is_probe = true;
    if (!local->is_running || strcmp(local->start_time, host.start_time) != 0) {
        const bool runs = postmaster_read(agent->config.data_dir, &postmaster);
        note_server(runs ? &postmaster : NULL);
        if (!runs || strcmp(postmaster.status, "ready") != 0) {
            return;
        }
        (void)memcpy(host.start_time, local->start_time, TIME_SIZE);
    }
    look();
}

void host_facts_note_start(const struct agent_config *config)
{
    struct postmaster postmaster;
    note_server(postmaster_read(config->data_dir, &postmaster) ? &postmaster : NULL);
}

void host_facts_hear_leader(const struct leader_orders *orders)
{
    if (orders->host.survey != host.orders.survey) {
        host.asked_ms = clock_now_ms();
        host.asked_lsn = orders->primary_lsn;
    }
    host.orders = orders->host;
    /* A leader that compares nothing names no survey. */
    if (host.status.digest != 0 && (host.orders.digest == host.status.digest || host.orders.survey == 0)) {
        withhold_readers(host.orders.is_unfit);
    }
}

void host_facts_describe(const struct postmaster *postmaster, struct host_status *ret_status)
{
    note_server(postmaster);
    if (postmaster != NULL && strcmp(postmaster->status, "ready") == 0) {
        look();
    }
    *ret_status = host.status;
    ret_status->facts = host.status.digest != host.orders.digest ? json_incref(host.status.facts) : NULL;
}
