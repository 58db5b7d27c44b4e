#include "agent/wal/last_wal.h"

#include <signal.h>
#include <uv.h>

#include "agent/anchor.h"
#include "agent/postmaster.h"
#include "agent/worker/local.h"
#include "base/clock.h"
#include "base/pg_blocking.h"

enum {
    ANSWER_MS = 1000,
    LOOK_EVERY_MS = 2,
    SLOW_STANDBY_MS = 1000, /* As long as it gets after a shutdown checkpoint. */
};

/* What only a clean shutdown would preserve; NULL: nothing. A checkpoint that is already running can still write WAL
 * that no standby gets, so a rewind has to be possible. */
static const char obstacle_sql[] =
    "SELECT CASE WHEN NOT current_setting('is_superuser')::bool THEN 'the agent does not log in as a superuser'"
    " WHEN EXISTS (SELECT FROM pg_replication_slots WHERE slot_type = 'logical')"
    "  THEN 'it has logical replication slots'"
    " WHEN current_setting('max_prepared_transactions') <> '0' AND current_setting('server_version_num')::int >= 170000"
    "  THEN 'crash recovery could forget a prepared transaction'"
    " WHEN current_setting('wal_log_hints') = 'off' AND current_setting('data_checksums') = 'off'"
    "  THEN 'it could not be rewound' END";

/* Of the walsenders, those that do not stream can run SQL. PostgreSQL would end them next, too. The WAL writer counts
 * as well, and so shows that the postmaster has begun to shut down. */
#define QUIET_SQL                                                                                            \
    "SELECT count(CASE WHEN backend_type = 'walsender' THEN pg_terminate_backend(pid) ELSE true END) = 0"    \
    " FROM pg_stat_activity WHERE pid NOT IN (pg_backend_pid(), %d)"                                         \
    " AND backend_type NOT IN ('checkpointer', 'archiver', 'io worker')"                                     \
    " AND pid NOT IN (SELECT pid FROM pg_stat_replication WHERE state IN ('streaming', 'catchup'))"

/* The WAL writer exits without flushing asynchronous commits. This commit flushes all before it, and tells the time. */
static const char flush_sql[] =
    "SET synchronous_commit = local;"
    " SELECT extract(epoch FROM now()) FROM pg_logical_emit_message(true, 'pgregent', 'shutdown')";

/* One synchronous standby must have all WAL, and the others get some time. pg_receivewal and others
 * without a name of ours report less than they have. */
#define SENT_SQL                                                                                             \
    "SELECT CASE WHEN %s THEN bool_and(has_all) ELSE bool_or(has_all AND sync_priority > 0) END"             \
    " AND (bool_and(has_all) OR now() > to_timestamp(%s) + '%dms') FROM (SELECT sync_priority,"              \
    " coalesce(CASE WHEN application_name ~ '_e[0-9]+$' THEN flush_lsn ELSE sent_lsn END"                    \
    " >= pg_current_wal_flush_lsn(), false) AS has_all"                                                      \
    " FROM pg_stat_replication WHERE state IN ('streaming', 'catchup')) AS standby"

static bool decline(struct job *job, const char *why)
{
    job_say(job, "needs its shutdown checkpoint: %s", why);
    return false;
}

/* The first cell of the answer. NULL after a failure, which the job has then told. */
static const char *ask(struct job *job, const struct last_wal *last, const char *sql, uint64_t end_ms,
                       char ret_text[PHRASE_SIZE])
{
    struct error err;
    PGresult *result = pg_blocking_run(last->walsender, sql, pg_until, &end_ms, &err);
    if (result == NULL) {
        (void)decline(job, err.message);
        return NULL;
    }
    (void)text_format(ret_text, PHRASE_SIZE, "%s", PQgetvalue(result, 0, 0));
    PQclear(result);
    return ret_text;
}

static bool has_no_obstacle(struct job *job, const struct last_wal *last)
{
    char text[PHRASE_SIZE];
    if (PQstatus(last->anchor) != CONNECTION_OK) {
        return decline(job, pg_skip_address(PQerrorMessage(last->anchor)));
    }
    if (!process_runs_in(PQbackendPID(last->anchor), job->data)) {
        return decline(job, "the agent's session is not a process of this server");
    }
    const char *obstacle = ask(job, last, obstacle_sql, clock_now_ms() + ANSWER_MS, text);
    return obstacle != NULL && (*obstacle == '\0' || decline(job, obstacle));
}

bool last_wal_open(struct job *job, struct last_wal *ret_last)
{
    *ret_last = (struct last_wal){.anchor = local_connect(job, false), .walsender = local_connect(job, true)};
    if (has_no_obstacle(job, ret_last)) {
        return true;
    }
    PQfinish(ret_last->anchor);
    PQfinish(ret_last->walsender);
    return false;
}

/* An idle backend holds no lock. */
void last_wal_hold_shutdown(const struct job *job, const struct last_wal *last, pid_t postmaster)
{
    anchor_suspend(job->config, PQbackendPID(last->anchor));
    (void)kill(postmaster, SIGINT);
}

/* Asks until the answer is true. */
static bool await_true(struct job *job, const struct last_wal *last, const char *sql, uint64_t end_ms,
                       const char *otherwise)
{
    char text[PHRASE_SIZE];
    for (; ask(job, last, sql, end_ms, text) != NULL; uv_sleep(LOOK_EVERY_MS)) {
        if (*text == 't') {
            return true;
        }
        if (clock_now_ms() >= end_ms) {
            return decline(job, otherwise);
        }
    }
    return false;
}

bool last_wal_send(struct job *job, const struct last_wal *last, bool is_asynchronous, uint64_t end_ms)
{
    char flushed[PHRASE_SIZE];
    return await_true(job, last, TEXT(QUIET_SQL, PQbackendPID(last->anchor)), end_ms,
                      "a session or worker has not exited") &&
           ask(job, last, flush_sql, end_ms, flushed) != NULL &&
           await_true(job, last, TEXT(SENT_SQL, is_asynchronous ? "true" : "false", flushed, SLOW_STANDBY_MS),
                      end_ms,
                      is_asynchronous ? "a standby has not received all WAL"
                                      : "no synchronous standby has received all WAL");
}

void last_wal_close(struct last_wal *last)
{
    (void)kill(PQbackendPID(last->anchor), SIGCONT);
    PQfinish(last->anchor);
    PQfinish(last->walsender);
}

void verb_can_skip_checkpoint(struct job *job)
{
    struct last_wal last;
    bool is_possible = last_wal_open(job, &last);
    if (is_possible) {
        last_wal_close(&last);
    }
    job->result = json_pack("{s:b}", "possible", is_possible);
}
