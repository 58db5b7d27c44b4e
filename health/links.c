#include "health/links.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/pg_limits.h"
#include "health/pace.h"
#include "health/report.h"

enum {
    /* A server with hundreds of databases is tested less often, so that it costs no more. */
    TEST_MS_PER_DIRECTORY = 10,
    TEST_REST_MIN_MS = FAULT_CONFIRMED_MS,
    TEST_REST_MAX_MS = 20000,
    /* With write_probe: on_demand. The WAL writer flushes asynchronous commits within 600 ms by default. */
    UNFLUSHED_PATIENCE_MS = 1000,
    /* A full server gets its WAL senders back only then. Its first free connections may be meant for pg_rewind. */
    SENDER_KEPT_MS = 60000,
};

/* The prefix keeps it apart from markers (R7). The write is to test this disk, not the standbys, nor locks on the catalog,
 * such as those of VACUUM FULL. */
#define WRITE_SQL                                                                                            \
    "SET LOCAL lock_timeout = 1000; SET LOCAL synchronous_commit = local; "                                  \
    "SELECT pg_logical_emit_message(true, 'pgregent-probe', '')"

/* From PostgreSQL 17 on, a flush needs no transaction id. */
#define FLUSH_SQL                                                                                            \
    "SET LOCAL lock_timeout = 1000; SELECT pg_logical_emit_message(false, 'pgregent-probe', '', true)"

/* As many as `pgregent check` demands for commands and clones. */
static const char spare_senders_sql[] =
    "SELECT current_setting('max_wal_senders')::int - count(*) >= 6 FROM pg_stat_get_wal_senders()";

static void on_dialled(struct pg_session *session, void *data, const struct error *err);

static void dial(struct link *link)
{
    const struct watched *node = link->node;
    const struct settings *settings = &node->cluster->settings;
    const struct health *health = node->cluster->health;
    const struct pg_target target = {.host = node->host,
                                     .port = node->port,
                                     .user = settings->login_user,
                                     .dbname = settings->login_dbname,
                                     .passfile = health->passfile,
                                     .sslmode = health->sslmode,
                                     .requires_binding = health->requires_binding,
                                     .allows_for_distance = true,
                                     .replication = link->is_sender,
                                     .application_name = health->application_name};
    if (pg_session_open(health->loop, &target, settings->probe_timeout_ms, on_dialled, link,
                        &link->session) != 0) {
        abort();
    }
}

static void on_senders_counted(struct pg_query *query, const struct error *err)
{
    struct link *link = query->data;
    const bool may_stay =
        err == NULL && PQntuples(query->result) == 1 && *PQgetvalue(query->result, 0, 0) == 't';
    const struct error refusal = link->refusal; /* The callback may free the link. */
    link->on_open(link->session, link, may_stay ? NULL : &refusal);
}

/* Clients can take all connections, but no WAL sender. So a node that is full can still be watched. */
static void on_dialled(struct pg_session *session, void *data, const struct error *err)
{
    struct link *link = data;
    struct watched *node = link->node;
    if (node != NULL && link->is_sender) {
        const struct error refusal = link->refusal;
        if (err != NULL ||
            pg_session_query(session, &link->query, spare_senders_sql,
                             node->cluster->settings.probe_timeout_ms, on_senders_counted) != ERR_OK) {
            link->on_open(session, link, &refusal);
        }
        return;
    }
    if (node != NULL && pg_lacks_connections(err)) {
        node->full_ms = loop_ms(node);
        link->is_sender = link == node->writer || node->kept == NULL;
    }
    if (node != NULL && link->is_sender) {
        link->refusal = *err;
        pg_session_close(session);
        dial(link);
    } else {
        link->on_open(session, link, err);
    }
}

static void open_link(struct watched *node, struct link **slot, pg_session_cb on_open)
{
    struct link *link = *slot = allocate(sizeof *link);
    link->node = node;
    link->query = (struct pg_query){.data = link, .is_probe = true};
    link->waiting = true;
    link->on_open = on_open;
    dial(link);
}

void links_drop(struct link **slot)
{
    struct link *link = *slot;
    *slot = NULL;
    if (link != NULL) {
        link->node = NULL;
        pg_session_close(link->session);
        if (!link->waiting) {
            free(link);
        }
    }
}

/* First in every callback: whether anybody still cares. */
static struct watched *take_callback(struct link *link)
{
    struct watched *node = link->node;
    link->waiting = false;
    if (node == NULL) {
        free(link);
    }
    return node;
}

static void ask(struct link *link, const char *sql, pg_query_cb cb)
{
    link->asked_ms = loop_ms(link->node);
    link->asked_clock_ms = clock_now_ms();
    link->waiting = pg_session_query(link->session, &link->query, sql, 0, cb) == 0;
}

void links_watch_transport(struct watched *node, struct link *link)
{
    const uint64_t timeout_ms = node->cluster->settings.probe_timeout_ms;
    const bool is_failing =
        pg_session_heard(link->session)
            ? transport_is_failing(&link->transport, pg_session_socket(link->session), timeout_ms / 2)
            : node->kept == NULL && !pg_session_reached(link->session) &&
                  loop_ms(node) - node->logins.own_ms >= timeout_ms / 3;
    if (is_failing) {
        detector_lost_packets(&node->detector, loop_ms(node));
    }
}

/* --- QUESTION_READ, on the kept connection */

static void measure_lag(struct watched *node, const struct link *link)
{
    struct observation *seen = &node->observation;
    struct lag_history *history = &node->cluster->history;
    const struct settings *settings = &node->cluster->settings;
    struct lag_sample sample = {.system_identifier = seen->system_identifier,
                                .position = seen->position,
                                .clock_ms = link->memory.clock_ms,
                                .at_ms = seen->in_recovery ? link->asked_ms : loop_ms(node)};
    uint64_t stale_after_ms = 2 * settings->probe_interval_ms + settings->probe_timeout_ms;
    seen->replay_lag_ms = 0;
    seen->replay_lag_known =
        seen->in_recovery && lag_measure(history, &sample, stale_after_ms, &seen->replay_lag_ms);
    if (!seen->in_recovery) {
        /* The insert position can lie beyond a page header, where no standby ever stands. */
        sample.position.lsn = link->memory.flush_lsn;
        lag_record(history, &sample, stale_after_ms);
    }
}

static void on_read(struct pg_query *query, const struct error *err)
{
    struct link *link = query->data;
    struct watched *node = take_callback(link);
    struct error unknown;
    if (node == NULL) {
        return;
    }
    bool was_standby = node->observation.in_recovery;
    if (err == NULL && link->wants_pulse &&
        !probe_read_pulse(&link->memory, query->result, &node->observation)) {
        detector_answered(&node->detector, &node->cluster->settings, QUESTION_READ, NULL, true,
                          loop_ms(node));
        node->cluster->moved_ms = loop_ms(node);
        links_ask_read(node);
        return;
    }
    if (err == NULL && !link->wants_pulse &&
        probe_read(&link->memory, query->result, &node->observation) != 0) {
        (void)error_set(&unknown, ERR_REJECTED, "an answer that PostgreSQL would not give");
        err = &unknown;
    }
    report_if_slow(node, QUESTION_READ, 0);
    links_watch_transport(node, link);
    detector_answered(&node->detector, &node->cluster->settings, QUESTION_READ, err, true, loop_ms(node));
    if (err == NULL) {
        if (was_standby && !node->observation.in_recovery) { /* Standbys and clients log in first. */
            node->logins.own_ms = node->writes.own_ms = loop_ms(node);
        }
        if (link->memory.flush_lsn != node->detector.flush_lsn ||
            !probe_has_unflushed(&link->memory, &node->observation)) {
            node->flushing_ms = loop_ms(node);
        }
        detector_storage(&node->detector, node->observation.in_recovery, link->memory.flush_lsn,
                         link->memory.is_loaded, loop_ms(node));
        detector_disks(&node->detector, link->memory.is_wal_busy || link->memory.is_wal_uncounted,
                       link->memory.is_data_busy || link->memory.is_data_uncounted, loop_ms(node));
        node->answered_clock_ms = clock_now_ms();
        node->observation.answer_took_ms = node->answered_clock_ms - link->asked_clock_ms;
        measure_lag(node, link);
        (void)memcpy(node->unverified, link->memory.unverified, sizeof node->unverified);
        if (strcmp(link->memory.state, node->state) != 0) {
            (void)memcpy(node->state, link->memory.state, sizeof node->state);
            pace_note_change(node->cluster);
        }
    } else {
        link->memory = (struct probe_memory){.prepared = false};
    }
    /* Otherwise the session has ended, and would count as an idle one until on_kept_end(). */
    if (err == NULL || err->code == ERR_REJECTED) {
        report_judge(node, err == NULL);
    }
}

void links_reread_files(struct watched *node, bool is_login)
{
    if (node->kept != NULL && ((is_login && node->cluster->changed_ms >= node->reread_ms) ||
                               loop_ms(node) - node->reread_ms >= node->cluster->health->login_every_ms)) {
        node->reread_ms = loop_ms(node);
        node->kept->memory.loaded[0] = '\0';
    }
}

void links_ask_read(struct watched *node)
{
    links_reread_files(node, false);
    struct link *kept = node->kept;
    char sql[PROBE_SQL_SIZE];
    const char *pulse =
        pace_allows_pulse(node, loop_ms(node)) ? probe_pulse_sql(&kept->memory, &node->observation) : NULL;
    kept->wants_pulse = pulse != NULL;
    if (pulse == NULL) {
        probe_format(&kept->memory, node->cluster->settings.probe_timeout_ms, sql, sizeof sql);
        kept->whole_ms = loop_ms(node);
    }
    detector_asked(&node->detector, QUESTION_READ, loop_ms(node));
    ask(kept, pulse != NULL ? pulse : sql, on_read);
}

static void drop_writer(struct watched *node)
{
    links_drop(&node->writer);
    detector_withdraw(&node->detector, QUESTION_DATA);
}

static void on_kept_end(struct pg_session *session, void *data, const struct error *err)
{
    struct watched *node = ((struct link *)data)->node;
    (void)session;
    log_debug("node.disconnected", "cluster=%s node=%s message=\"%s\"", node->observation.cluster,
              node->observation.node, err->message);
    links_drop(&node->kept);
    detector_connected(&node->detector, false);
    if (node->is_stop_expected) {
        node->stopped_ms = loop_ms(node);
    } else if (node->fresh == NULL) {
        links_log_in(node);
    }
    if (node->observation.verdict != VERDICT_DOWN) {
        pace_raise_alert(node->cluster);
    }
    report_judge(node, false);
}

/* --- QUESTION_LOGIN, on a fresh one */

static bool is_silent(const struct watched *node)
{
    const struct link *kept = node->kept;
    return kept->waiting && loop_ms(node) - kept->asked_ms >= node->cluster->settings.probe_timeout_ms;
}

static bool leads_elsewhere(const struct link *link, const struct pg_session *fresh)
{
    return strcmp(pg_session_address(link->session), pg_session_address(fresh)) != 0;
}

static bool may_return_sender(const struct link *link)
{
    return link->is_sender && !link->waiting && loop_ms(link->node) - link->node->full_ms >= SENDER_KEPT_MS;
}

static void on_login(struct pg_session *session, void *data, const struct error *err)
{
    struct link *link = data;
    struct watched *node = take_callback(link);
    if (node == NULL) {
        return;
    }
    node->stopped_ms = 0;
    if (err != NULL) {
        pace_note_change(node->cluster);
    }
    links_watch_transport(node, link);
    if (pg_session_heard(session)) {
        report_if_slow(node, QUESTION_LOGIN, 0);
    }
    detector_answered(&node->detector, &node->cluster->settings, QUESTION_LOGIN, err,
                      pg_session_heard(session), loop_ms(node));
    if (err != NULL && strcmp(err->sqlstate, "57P03") == 0 && node->kept != NULL) {
        /* Told to stop when its clients have gone, it would wait for us. */
        links_drop(&node->kept);
        drop_writer(node);
        detector_withdraw(&node->detector, QUESTION_WRITE);
        detector_connected(&node->detector, false);
    }
    if (err == NULL && node->writer != NULL && pg_session_reached(node->writer->session) &&
        (leads_elsewhere(node->writer, session) || may_return_sender(node->writer))) {
        drop_writer(node);
    }
    if (err == NULL && (node->kept == NULL || is_silent(node) || leads_elsewhere(node->kept, session) ||
                        may_return_sender(node->kept))) {
        links_drop(&node->kept);
        node->kept = link;
        node->fresh = NULL;
        node->is_local = transport_is_local(pg_session_socket(session));
        pg_session_on_end(session, on_kept_end, link);
        detector_connected(&node->detector, true);
        links_ask_read(node);
    } else {
        links_drop(&node->fresh);
    }
    report_judge(node, false);
    if (err == NULL && !node->is_local) {
        report_turn(node, TURN_LOGIN, &node->logins);
    }
}

void links_log_in(struct watched *node)
{
    node->logins.own_ms = loop_ms(node);
    links_reread_files(node, true);
    detector_asked(&node->detector, QUESTION_LOGIN, loop_ms(node));
    open_link(node, &node->fresh, on_login);
}

/* --- QUESTION_WRITE and QUESTION_DATA, on the writer */

static void on_writer_end(struct pg_session *session, void *data, const struct error *err)
{
    (void)session;
    (void)err;
    drop_writer(((struct link *)data)->node);
}

static void ask_data(struct watched *node);

static void on_tested(struct pg_query *query, const struct error *err)
{
    struct watched *node = take_callback(query->data);
    if (node == NULL) {
        return;
    }
    uint64_t now = loop_ms(node);
    enum storage_outcome outcome = storage_read(&node->round, query->result, err, now);
    report_if_slow(node, QUESTION_DATA, node->round.stalled_ms);
    detector_tested(&node->detector, &node->round, outcome, now);
    if (node->detector.waiting_ms[QUESTION_WRITE] != 0) { /* It was never sent. */
        detector_withdraw(&node->detector, QUESTION_WRITE);
    }
    if (outcome == STORAGE_CONTINUES) {
        ask_data(node);
        return;
    }
    uint64_t rest_ms = (uint64_t)node->round.n_directories * TEST_MS_PER_DIRECTORY;
    rest_ms = rest_ms < TEST_REST_MIN_MS ? TEST_REST_MIN_MS : rest_ms;
    node->test_rest_ms = rest_ms < TEST_REST_MAX_MS ? rest_ms : TEST_REST_MAX_MS;
    node->next_test_ms = now + node->test_rest_ms;
    report_judge(node, false);
    if (outcome == STORAGE_JUDGED) {
        report_turn(node, TURN_STORAGE, &node->writes);
    }
}

static void ask_data(struct watched *node)
{
    char sql[STORAGE_SQL_SIZE];
    storage_format(&node->round, sql, sizeof sql);
    detector_testing(&node->detector, &node->round, loop_ms(node));
    ask(node->writer, sql, on_tested);
}

static void test_data(struct watched *node)
{
    if (loop_ms(node) >= node->next_test_ms) {
        storage_begin(&node->round, loop_ms(node));
        ask_data(node);
    }
}

static void on_written(struct pg_query *query, const struct error *err)
{
    struct link *link = query->data;
    struct watched *node = take_callback(link);
    if (node != NULL) {
        report_if_slow(node, QUESTION_WRITE, 0);
        detector_answered(&node->detector, &node->cluster->settings, QUESTION_WRITE, err, true,
                          loop_ms(node));
        if (err == NULL || err->code == ERR_REJECTED) {
            test_data(node);
        }
        report_judge(node, false);
    }
}

/* Any write makes archive_timeout switch the segment. On demand, the probe only joins a flush that is overdue.
 * Its connection is opened beforehand, because a login may hang with the storage. */
static bool is_write_wanted(const struct watched *node)
{
    const struct settings *settings = &node->cluster->settings;
    return !node->observation.in_recovery &&
           (settings->write_probe == WRITE_PROBE_ALWAYS ||
            loop_ms(node) - node->flushing_ms >= settings->probe_interval_ms + UNFLUSHED_PATIENCE_MS);
}

/* The data is tested after the WAL, which has the shorter limit. */
static void ask_write(struct watched *node)
{
    if (!is_write_wanted(node)) {
        test_data(node);
        return;
    }
    detector_asked(&node->detector, QUESTION_WRITE, loop_ms(node));
    const bool only_flushes = node->cluster->settings.write_probe == WRITE_PROBE_ON_DEMAND &&
                              node->observation.server_version >= 170000;
    ask(node->writer, only_flushes ? FLUSH_SQL : WRITE_SQL, on_written);
}

static void on_writer_open(struct pg_session *session, void *data, const struct error *err)
{
    struct link *link = data;
    struct watched *node = take_callback(link);
    if (node == NULL) {
        return;
    }
    if (err != NULL) { /* Why, the other connections find out. */
        links_drop(&node->writer);
        return;
    }
    pg_session_on_end(session, on_writer_end, link);
    node->round.is_prepared = false;
    ask_write(node);
}

void links_look_after_writer(struct watched *node, uint64_t now)
{
    const bool awaits_flush =
        node->cluster->settings.write_probe == WRITE_PROBE_ON_DEMAND && is_write_wanted(node);
    const bool is_due = pace_wants_test(node, awaits_flush, now);
    if (node->observation.in_recovery) { /* It may have been asked before we knew. */
        detector_withdraw(&node->detector, QUESTION_WRITE);
    }
    if (node->writer == NULL) {
        if (is_due && node->observation.answered && (node->kept != NULL || !node->observation.in_recovery)) {
            node->writes.own_ms = now;
            open_link(node, &node->writer, on_writer_open);
        }
        return;
    }
    if (node->writer->waiting) {
        /* On demand no write precedes the test, which must not hide that the WAL hangs too. */
        if (node->detector.waiting_ms[QUESTION_DATA] != 0 && awaits_flush) {
            detector_asked(&node->detector, QUESTION_WRITE, now);
        }
    } else if (is_due) {
        node->writes.own_ms = now;
        ask_write(node);
    } else if (detector_wants_retest(&node->detector)) {
        test_data(node);
    }
}
