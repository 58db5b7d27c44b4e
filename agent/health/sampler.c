#include "agent/health/sampler.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "agent/postmaster.h"
#include "agent/settings.h"
#include "base/clock.h"
#include "base/position.h"
#include "cluster/nocancel.h"
#include "cluster/unverified.h"

enum { FEW_CONNECTIONS = 5 };

#define AS_UTC_TEXT " AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US+00:00'"

/* One row for each streaming standby, or one without. The views would read catalogs, and wait for their locks. */
static const char question[] =
    "SET search_path = pg_catalog; SET statement_timeout = 2500; SET plan_cache_mode = force_generic_plan;"
    " PREPARE sample(bigint) AS"
    " SELECT standby, current_setting('pgregent.stamp', true), current_setting('synchronous_standby_names'),"
    " current_setting('server_version_num'),"
    " CASE WHEN standby THEN receiver.received_tli"
    "  ELSE ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int END,"
    " CASE WHEN standby THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END,"
    " receiver.status = 'streaming', CASE WHEN standby THEN pg_is_wal_replay_paused() END,"
    " pg_last_wal_receive_lsn(), receiver.latest_end_lsn, current_setting('restore_command') <> '',"
    /* Listing the settings costs more than all the rest, so it is done only after a reload. */
    " reloaded, CASE WHEN reloaded <> $1 THEN"
    "  EXISTS (SELECT FROM pg_show_all_settings() WHERE pending_restart) END,"
    " to_char(pg_postmaster_start_time()" AS_UTC_TEXT "),"
    " to_char(pg_last_xact_replay_timestamp()" AS_UTC_TEXT "),"
    " CASE WHEN standby THEN current_setting('max_connections')::int"
    "  - current_setting('superuser_reserved_connections')::int"
    "  - coalesce(current_setting('reserved_connections', true)::int, 0)"
    "  - (SELECT count(*) FROM pg_stat_get_activity(NULL) WHERE backend_type = 'client backend') END,"
    " current_setting('" NOCANCEL_ENABLED
    "', true) <> '', (SELECT sum(pid) FROM pg_stat_get_subscription(NULL)),"
    " current_setting('" UNVERIFIED_SETTING "', true), sender.*"
    " FROM (SELECT pg_is_in_recovery() AS standby,"
    "  (extract(epoch FROM pg_conf_load_time()) * 1000000)::bigint AS reloaded) AS state"
    " CROSS JOIN pg_stat_get_wal_receiver() AS receiver"
    " LEFT JOIN (SELECT walsender.pid, activity.application_name, host(activity.client_addr), sync_priority,"
    "   sync_state, reply_time,"
    "   abs(extract(epoch FROM clock_timestamp() - reply_time) * 1000)::bigint"
    "  FROM pg_stat_get_wal_senders() AS walsender, pg_stat_get_activity(walsender.pid) AS activity"
    "  WHERE walsender.state = 'streaming' AND activity.datid IS NULL ORDER BY sync_priority = 0 LIMIT 32)"
    " AS sender ON true; EXECUTE sample(0)";
static_assert(STANDBYS_MAX == 32, "the LIMIT above");

enum column {
    STANDBY,
    STAMP,
    NAMES,
    VERSION,
    TIMELINE,
    LSN,
    STREAMING,
    PAUSED,
    RECEIVED_LSN,
    UPSTREAM_LSN,
    RESTORES,
    RELOADED,
    PENDING_RESTART,
    START_TIME,
    REPLAY_TIME,
    FREE_CONNECTIONS,
    WANTS_NOCANCEL,
    APPLY_WORKERS,
    UNVERIFIED,
    SENDER_PID,
    SENDER_NAME,
    SENDER_ADDRESS,
    SENDER_PRIORITY,
    SENDER_SYNC,
    SENDER_REPLY_TIME,
    SENDER_REPLY_AGE_MS,
    COLUMN_NR
};

static uint64_t read_lsn(const PGresult *result, enum column column)
{
    uint64_t lsn;
    return lsn_parse(PQgetvalue(result, 0, (int)column), &lsn) ? lsn : 0;
}

/* A walsender keeps streaming into a cut cable until wal_sender_timeout, a minute by default. A reply that differs
 * from the last sample's arrived after that was asked for. Without such a sample, only the clocks can tell. */
static struct reply read_reply(const struct sampler *sampler, const PGresult *result, int row)
{
    struct reply reply = {.pid = (int)strtol(PQgetvalue(result, row, SENDER_PID), NULL, 10)};
    (void)text_format(reply.time, sizeof reply.time, "%s", PQgetvalue(result, row, SENDER_REPLY_TIME));
    for (const struct reply *last = sampler->replies; last < sampler->replies + sampler->n_replies; last++) {
        if (last->pid == reply.pid && strcmp(last->time, reply.time) == 0) {
            return *last;
        }
    }
    bool has_recent_sample =
        sampler->previous_ms != 0 && sampler->asked_ms - sampler->previous_ms < EVIDENCE_MS;
    uint64_t age_ms = strtoull(PQgetvalue(result, row, SENDER_REPLY_AGE_MS), NULL, 10);
    if (*reply.time != '\0' && (has_recent_sample || age_ms < EVIDENCE_MS)) {
        reply.heard_ms = sampler->asked_ms;
    }
    return reply;
}

static void read_standbys(struct sampler *sampler, const PGresult *result)
{
    struct sample *sample = sampler->sample;
    struct reply replies[STANDBYS_MAX] = {0};
    for (int row = 0; row < PQntuples(result) && row < STANDBYS_MAX && !PQgetisnull(result, row, SENDER_PID);
         row++) {
        const char *sync = PQgetvalue(result, row, SENDER_SYNC);
        replies[row] = read_reply(sampler, result, row);
        bool is_heard = replies[row].heard_ms != 0 && sampler->asked_ms - replies[row].heard_ms < EVIDENCE_MS;
        sample->n_heard += is_heard;
        sample->n_heard_sync += is_heard && strcmp(sync, "async") != 0;
        (void)text_format(sample->standbys[row].name, sizeof sample->standbys[row].name, "%s",
                          PQgetvalue(result, row, SENDER_NAME));
        (void)text_format(sample->standbys[row].address, sizeof sample->standbys[row].address, "%s",
                          PQgetvalue(result, row, SENDER_ADDRESS));
        (void)text_format(sample->standbys[row].sync_state, sizeof sample->standbys[row].sync_state, "%s",
                          sync);
        sample->standbys[row].priority = (int)strtol(PQgetvalue(result, row, SENDER_PRIORITY), NULL, 10);
        sample->standbys[row].sync = sync_state_parse(sync);
        sample->n_standbys++;
    }
    (void)memcpy(sampler->replies, replies, sizeof replies);
    sampler->n_replies = sample->n_standbys;
    sampler->previous_ms = sampler->asked_ms;
}

bool sampler_read(struct sampler *sampler, const PGresult *result)
{
    struct stamp stamp;
    if (PQntuples(result) < 1 || PQnfields(result) != COLUMN_NR) {
        return false;
    }
    const char *names = PQgetvalue(result, 0, NAMES);
    bool has_pending_restart = PQgetisnull(result, 0, PENDING_RESTART)
                                   ? sampler->sample->has_pending_restart
                                   : *PQgetvalue(result, 0, PENDING_RESTART) == 't';
    const long n_free = PQgetisnull(result, 0, FREE_CONNECTIONS)
                            ? LONG_MAX
                            : strtol(PQgetvalue(result, 0, FREE_CONNECTIONS), NULL, 10);
    *sampler->sample = (struct sample){
        .is_running = true,
        .is_failing = sampler->has_failed_login,
        .is_full = n_free <= 0,
        .is_nearly_full = n_free <= FEW_CONNECTIONS,
        .is_standby = *PQgetvalue(result, 0, STANDBY) == 't',
        .is_fenced = strstr(names, "pgregent_fenced") != NULL,
        .is_unverified = *PQgetvalue(result, 0, UNVERIFIED) != '\0',
        .awaits_verification = starts_with(PQgetvalue(result, 0, UNVERIFIED), UNVERIFIED_PENDING),
        .is_unlisted = strstr(names, "pgregent_none") != NULL,
        .epoch = stamp_parse(PQgetvalue(result, 0, STAMP), &stamp) ? stamp.epoch : 0,
        .timeline = (uint32_t)strtoul(PQgetvalue(result, 0, TIMELINE), NULL, 10),
        .version = (uint32_t)strtoul(PQgetvalue(result, 0, VERSION), NULL, 10),
        .lsn = read_lsn(result, LSN),
        .is_streaming = *PQgetvalue(result, 0, STREAMING) == 't',
        .is_paused = *PQgetvalue(result, 0, PAUSED) == 't',
        .received_lsn = read_lsn(result, RECEIVED_LSN),
        .upstream_lsn = read_lsn(result, UPSTREAM_LSN),
        .acks = settings_count_acks(names),
        .has_restore_command = *PQgetvalue(result, 0, RESTORES) == 't',
        .reloaded_us = strtoull(PQgetvalue(result, 0, RELOADED), NULL, 10),
        .has_pending_restart = has_pending_restart,
        .wants_nocancel = *PQgetvalue(result, 0, WANTS_NOCANCEL) == 't',
        .apply_workers = strtoull(PQgetvalue(result, 0, APPLY_WORKERS), NULL, 10),
    };
    sampler->sample->is_taken_over = group_succeeds(stamp.group, sampler->config->group);
    (void)text_format(sampler->sample->start_time, TIME_SIZE, "%s", PQgetvalue(result, 0, START_TIME));
    (void)text_format(sampler->sample->replay_time, TIME_SIZE, "%s", PQgetvalue(result, 0, REPLAY_TIME));
    read_standbys(sampler, result);
    return true;
}

static void close_session(struct sampler *sampler)
{
    if (sampler->session != NULL) {
        pg_session_close(sampler->session);
        sampler->session = NULL;
    }
}

/* Would any client fare as badly? An error in the agent's own login says nothing about that. */
static bool is_servers_fault(const struct error *err)
{
    return err->code == ERR_TIMEOUT || starts_with(err->sqlstate, "53") || starts_with(err->sqlstate, "58") ||
           starts_with(err->sqlstate, "XX");
}

/* @err may be NULL. A server that stops or starts is not worth a warning; one that refuses the login is. */
static void fail(struct sampler *sampler, const struct error *err)
{
    if (err != NULL && err->code == ERR_REJECTED && !starts_with(err->sqlstate, "57") &&
        !sampler->has_complained) {
        sampler->has_complained = true;
        log_warning(
            "health.failed",
            "reason_code=local_query_failed message=\"%s\" hint=\"Check health.dsn and pg_hba.conf.\" "
            "msg=\"health checks fail because the agent cannot query its server\"",
            err->message);
    }
    close_session(sampler);
    const struct stamp stamp = settings_read_stamp(sampler->config->data_dir);
    *sampler->sample = (struct sample){.epoch = stamp.epoch,
                                       .is_failing = err != NULL && is_servers_fault(err),
                                       .is_taken_over = group_succeeds(stamp.group, sampler->config->group)};
    sampler->is_busy = false;
    sampler->on_sample();
}

static void on_answer(struct pg_query *query, const struct error *err)
{
    struct sampler *sampler = query->data;
    if (err != NULL || !sampler_read(sampler, query->result)) {
        fail(sampler, err);
        return;
    }
    sampler->is_prepared = true;
    sampler->is_busy = sampler->has_complained = false;
    sampler->on_sample();
}

static void send_question(struct sampler *sampler)
{
    const char *again = TEXT("EXECUTE sample(%" PRIu64 ")", sampler->sample->reloaded_us);
    const char *sql = sampler->is_prepared ? again : question;
    char renaming[sizeof question + 2 * sizeof sampler->name];
    if (strcmp(sampler->name, sampler->session_name) != 0) {
        sql = text_format(renaming, sizeof renaming, "SET application_name = '%s'; %s", sampler->name, sql);
        (void)memcpy(sampler->session_name, sampler->name, sizeof sampler->name);
    }
    sampler->query = (struct pg_query){.data = sampler, .is_probe = true};
    sampler->asked_ms = clock_now_ms();
    if (pg_session_query(sampler->session, &sampler->query, sql, SAMPLE_TIMEOUT_MS, on_answer) != ERR_OK) {
        fail(sampler, NULL);
    }
}

static void on_end(struct pg_session *session, void *data, const struct error *err)
{
    (void)session;
    (void)err;
    close_session(data); /* The next sample opens another. */
}

static void on_open(struct pg_session *session, void *data, const struct error *err)
{
    if (err != NULL) {
        fail(data, err);
        return;
    }
    pg_session_on_end(session, on_end, data);
    send_question(data);
}

static void on_test(struct pg_session *session, void *data, const struct error *err)
{
    struct sampler *sampler = data;
    sampler->is_testing = false;
    sampler->has_failed_login = err != NULL && is_servers_fault(err);
    pg_session_close(session);
}

static bool log_in(struct sampler *sampler, const char *name, pg_session_cb on_done,
                   struct pg_session **ret_session)
{
    struct postmaster postmaster;
    char host[PATH_MAX];
    if (!postmaster_read(sampler->config->data_dir, &postmaster) || strcmp(postmaster.status, "ready") != 0) {
        return false;
    }
    /* A fence leaves sessions with this name's prefix alone. */
    const struct pg_target target = {.host = postmaster_host(&postmaster, sampler->config->data_dir, host),
                                     .port = postmaster.port,
                                     .dbname = "postgres",
                                     .application_name = name,
                                     .dsn = *sampler->config->health_dsn != '\0' ? sampler->config->health_dsn
                                                                                 : NULL};
    return pg_session_open(sampler->loop, &target, SAMPLE_TIMEOUT_MS, on_done, sampler, ret_session) ==
           ERR_OK;
}

void sampler_ask(struct sampler *sampler)
{
    struct pg_session *test;
    if (sampler->is_busy) {
        return;
    }
    sampler->is_busy = true;
    sampler->has_failed_login &= sampler->tests_logins && sampler->session != NULL;
    if (sampler->session == NULL) {
        sampler->is_prepared = false;
        (void)memcpy(sampler->session_name, sampler->name, sizeof sampler->name);
        if (!log_in(sampler, sampler->name, on_open, &sampler->session)) {
            sampler->session = NULL;
            fail(sampler, NULL);
        }
        return;
    }
    if (sampler->tests_logins && !sampler->is_testing &&
        clock_now_ms() - sampler->tested_ms >= LOGIN_EVERY_MS) {
        sampler->tested_ms = clock_now_ms();
        sampler->is_testing = log_in(sampler, sampler->session_name, on_test, &test);
    }
    send_question(sampler);
}
