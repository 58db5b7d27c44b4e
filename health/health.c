#include "health/health.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/pg_limits.h"
#include "base/pg_session.h"
#include "cluster/reasons.h"
#include "health/detector.h"
#include "health/lag.h"
#include "health/pace.h"
#include "health/probe.h"
#include "health/watched.h"

/* One timer looks after all nodes; everything else follows from answers. A node's connections:
 *
 *   kept    asked QUESTION_READ every interval. When it ends, or is silent while a fresh login succeeds,
 *           the fresh connection takes its place. So it does where the name of the host leads elsewhere now.
 *   fresh   a login under way; closed when it succeeds and nobody needs it.
 *   writer  tests the data of every node, and writes to the WAL of a primary. It may hang for as long as the
 *           storage does, and is then left alone: another one would only hang beside it.
 *
 * Time: silence is measured on the loop's clock, which does not go on while one of our own callbacks runs;
 * the age of an answer on the clock that also counts a suspended machine. */

enum {
    CALM_TICK_MS = 100,
    LOGIN_EVERY_MS = 30000,
    /* A server with hundreds of databases is tested less often, so that it costs no more. */
    TEST_MS_PER_DIRECTORY = 10,
    TEST_REST_MIN_MS = FAULT_CONFIRMED_MS,
    TEST_REST_MAX_MS = 20000,
    /* With write_probe: on_demand. The WAL writer flushes asynchronous commits within 600 ms by default. */
    UNFLUSHED_PATIENCE_MS = 1000,
    SLOW_ANSWER_MS = 100,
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

/* --- The verdict */

static void on_tick(uv_timer_t *timer);

static void stir(struct cluster *cluster)
{
    cluster->stirred_ms = uv_now(cluster->health->loop);
}

static void raise_alert(struct cluster *cluster)
{
    struct health *health = cluster->health;
    bool was_calm = uv_now(health->loop) >= cluster->alert_until_ms;
    cluster->alert_until_ms = uv_now(health->loop) + ALERT_MS;
    if (was_calm) {
        health->due_clock_ms = clock_now_ms();
        (void)uv_timer_start(&health->timer, on_tick, 0, 0);
    }
}

static bool finds_fault(const struct observation *seen)
{
    return seen->verdict != VERDICT_UP || seen->obstacle != OBSTACLE_NONE || *seen->message != '\0' ||
           *seen->missing_data != '\0';
}

/* After judge(). */
static void end_turn(const struct watched *node, enum turn_kind kind, const struct turns *turns)
{
    const struct health *health = node->cluster->health;
    if (pace_is_calm(node->cluster)) {
        health->probed(health->data, &(struct turn){node->observation.cluster, node->observation.node, kind,
                                                    loop_ms(node) - turns->own_ms});
    }
}

/* An observation holds for two intervals and a timeout. So the others can do without every second one, if it is the same
 * and that leaves an interval to spare. */
static void tell(struct watched *node)
{
    const struct health *health = node->cluster->health;
    const struct settings *settings = &node->cluster->settings;
    node->was_repeat = !node->was_repeat && pace_is_resting(node->cluster) && node->kept != NULL &&
                       node->kept->wants_pulse && !node->kept->waiting &&
                       settings->probe_timeout_ms >= 2 * settings->probe_interval_ms;
    node->told_ms = loop_ms(node);
    node->observation.answer_age_ms =
        node->observation.answered ? clock_now_ms() - node->answered_clock_ms : 0;
    health->observed(health->data, &node->observation, node->was_repeat);
}

/* A fault that every candidate has too is no reason for a failover. */
static void compare_with_candidates(struct watched *node)
{
    const struct settings *settings = &node->cluster->settings;
    unsigned n_alive = 0, n_stalled = 0, n_better = 0;
    bool is_loss_common = false;
    for (const struct watched *other = node->cluster->nodes; other != NULL; other = other->next) {
        is_loss_common |= other != node && node->observation.obstacle == OBSTACLE_NETWORK &&
                          other->detector.lost[OBSTACLE_NETWORK].outage.lost_ms > settings->probe_timeout_ms;
    }
    for (const struct watched *other = node->cluster->nodes; other != NULL; other = other->next) {
        enum verdict verdict = other->observation.verdict;
        if (other != node && !other->dropped && other->may_lead &&
            (verdict == VERDICT_UP || verdict == VERDICT_SUSPECT)) {
            n_alive++;
            n_stalled += detector_is_stalled(&other->detector, settings);
            /* The way to a node on this host says nothing about its network. */
            n_better += other->kept != NULL && !(is_loss_common && other->is_local) &&
                        detector_does_better(&other->detector, &node->detector, settings);
        }
    }
    if (n_better == 0) {
        node->detector.unmatched_ms = loop_ms(node);
    }
    if (n_alive > 0 && n_stalled == n_alive) {
        node->detector.all_stalled_ms = loop_ms(node);
    }
}

/* Returns whether that is news. */
static bool judge_data(struct watched *node)
{
    struct observation *observation = &node->observation;
    bool lacked = observation->missing_data[0] != '\0';
    bool lacks = detector_lacks_data(&node->detector, &node->cluster->settings, observation->missing_data,
                                     sizeof observation->missing_data);
    if (!observation->in_recovery) {
        compare_with_candidates(node);
    }
    if (lacks != lacked) {
        log_line(lacks ? LOG_LEVEL_WARNING : LOG_LEVEL_INFO, "node.data",
                 "cluster=%s node=%s message=\"%s\" msg=\"%s %s\"", observation->cluster, observation->node,
                 observation->missing_data, observation->node,
                 lacks ? "lacks data or cannot use it" : "can use its data again");
    }
    return lacks != lacked;
}

/* After everything that happened to the node. @answered: there is something new to tell in any case. */
static void judge(struct watched *node, bool answered)
{
    struct observation *observation = &node->observation;
    const struct settings *settings = &node->cluster->settings;
    uint64_t now = loop_ms(node);
    answered |= judge_data(node);
    const char *code = observation->reason_code;
    enum verdict verdict = detector_judge(&node->detector, settings, now, observation);
    if (verdict == VERDICT_UP && node->stopped_ms != 0) {
        verdict = VERDICT_SUSPECT;
        (void)snprintf(observation->reason_code, sizeof observation->reason_code, REASON_SERVER_STARTING);
        (void)snprintf(observation->message, sizeof observation->message, "it is being stopped");
    }
    if (verdict == VERDICT_DOWN && node->detector.waiting_ms[QUESTION_DATA] != 0) {
        detector_testing(&node->detector, &node->round, now); /* That wait says nothing about its disks. */
    }
    observation->starting_ms = node->detector.starting_ms == 0 ? 0 : now - node->detector.starting_ms;
    if (verdict != observation->verdict) {
        /* Most suspicions end within seconds, in one verdict or the other. */
        bool is_passing = (verdict == VERDICT_SUSPECT && observation->verdict != VERDICT_UNKNOWN) ||
                          (verdict == VERDICT_UP && observation->verdict == VERDICT_SUSPECT &&
                           observation->obstacle != OBSTACLE_NONE);
        log_line(
            is_passing              ? LOG_LEVEL_DEBUG
            : verdict == VERDICT_UP ? LOG_LEVEL_INFO
                                    : LOG_LEVEL_WARNING,
            "node.verdict",
            "cluster=%s node=%s verdict=%s reason_code=%s message=\"%s\" msg=\"this controller sees %s as %s\"",
            observation->cluster, observation->node, verdict_names[verdict], *code == '\0' ? "-" : code,
            observation->message, observation->node, verdict_names[verdict]);
        observation->verdict = verdict;
        stir(node->cluster);
        raise_alert(node->cluster);
        answered = true;
    }
    if (finds_fault(observation) || node->worried || detector_has_doubts(&node->detector, settings, now)) {
        node->cluster->doubted_ms = now;
    }
    /* A tick more than the interval: the answer to the question that is just being asked tells it as well. */
    if (answered || now - node->told_ms > settings->probe_interval_ms + CALM_TICK_MS) {
        tell(node);
    }
}

/* Before the detector learns of an answer. It shows how close a busy server comes to the limits. */
static void log_if_slow(const struct watched *node, enum question question, uint64_t least_ms)
{
    static const char *const names[QUESTION_NR] = {"read", "login", "write", "data"};
    uint64_t asked_ms = node->detector.waiting_ms[question];
    uint64_t took_ms = asked_ms != 0 ? loop_ms(node) - asked_ms : 0;
    took_ms = took_ms > least_ms ? took_ms : least_ms;
    if (took_ms >= SLOW_ANSWER_MS) {
        log_debug("node.slow", "cluster=%s node=%s question=%s took_ms=%" PRIu64, node->observation.cluster,
                  node->observation.node, names[question], took_ms);
    }
}

/* --- Connections */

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
    link->query.data = link;
    link->waiting = true;
    link->on_open = on_open;
    dial(link);
}

static void drop_link(struct link **slot)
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

/* Lost packets before a login's first answer may come from a full backlog, so they count only without other evidence. */
static void watch_transport(struct watched *node, struct link *link)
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

static void ask_read(struct watched *node);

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
        ask_read(node);
        return;
    }
    if (err == NULL && !link->wants_pulse &&
        probe_read(&link->memory, query->result, &node->observation) != 0) {
        (void)error_set(&unknown, ERR_REJECTED, "an answer that PostgreSQL would not give");
        err = &unknown;
    }
    log_if_slow(node, QUESTION_READ, 0);
    watch_transport(node, link);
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
        detector_disks(&node->detector, link->memory.is_wal_busy, link->memory.is_data_busy, loop_ms(node));
        node->answered_clock_ms = clock_now_ms();
        node->observation.answer_took_ms = node->answered_clock_ms - link->asked_clock_ms;
        measure_lag(node, link);
        if (strcmp(link->memory.state, node->state) != 0) {
            (void)memcpy(node->state, link->memory.state, sizeof node->state);
            stir(node->cluster);
        }
    } else {
        link->memory = (struct probe_memory){.prepared = false};
    }
    /* Otherwise the session has ended, and would count as an idle one until on_kept_end(). */
    if (err == NULL || err->code == ERR_REJECTED) {
        judge(node, err == NULL);
    }
}

/* The server's files are read again with each login, unless the cluster has rested since. */
static void reread_files(struct watched *node, bool is_login)
{
    if (node->kept != NULL && ((is_login && node->cluster->stirred_ms >= node->reread_ms) ||
                               loop_ms(node) - node->reread_ms >= node->cluster->health->login_every_ms)) {
        node->reread_ms = loop_ms(node);
        node->kept->memory.loaded[0] = '\0';
    }
}

static void ask_read(struct watched *node)
{
    reread_files(node, false);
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

static void log_in(struct watched *node);

static void drop_writer(struct watched *node)
{
    drop_link(&node->writer);
    detector_withdraw(&node->detector, QUESTION_DATA);
}

static void on_kept_end(struct pg_session *session, void *data, const struct error *err)
{
    struct watched *node = ((struct link *)data)->node;
    (void)session;
    log_debug("node.disconnected", "cluster=%s node=%s message=\"%s\"", node->observation.cluster,
              node->observation.node, err->message);
    drop_link(&node->kept);
    detector_connected(&node->detector, false);
    if (node->is_stop_expected) {
        node->stopped_ms = loop_ms(node);
    } else if (node->fresh == NULL) {
        log_in(node);
    }
    if (node->observation.verdict != VERDICT_DOWN) {
        raise_alert(node->cluster);
    }
    judge(node, false);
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
        stir(node->cluster);
    }
    watch_transport(node, link);
    if (pg_session_heard(session)) {
        log_if_slow(node, QUESTION_LOGIN, 0);
    }
    detector_answered(&node->detector, &node->cluster->settings, QUESTION_LOGIN, err,
                      pg_session_heard(session), loop_ms(node));
    if (err != NULL && strcmp(err->sqlstate, "57P03") == 0 && node->kept != NULL) {
        /* Told to stop when its clients have gone, it would wait for us. */
        drop_link(&node->kept);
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
        drop_link(&node->kept);
        node->kept = link;
        node->fresh = NULL;
        node->is_local = transport_is_local(pg_session_socket(session));
        pg_session_on_end(session, on_kept_end, link);
        detector_connected(&node->detector, true);
        ask_read(node);
    } else {
        drop_link(&node->fresh);
    }
    judge(node, false);
    if (err == NULL && !node->is_local) {
        end_turn(node, TURN_LOGIN, &node->logins);
    }
}

static void log_in(struct watched *node)
{
    node->logins.own_ms = loop_ms(node);
    reread_files(node, true);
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
    log_if_slow(node, QUESTION_DATA, node->round.stalled_ms);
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
    judge(node, false);
    if (outcome == STORAGE_JUDGED) {
        end_turn(node, TURN_STORAGE, &node->writes);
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
        log_if_slow(node, QUESTION_WRITE, 0);
        detector_answered(&node->detector, &node->cluster->settings, QUESTION_WRITE, err, true,
                          loop_ms(node));
        if (err == NULL || err->code == ERR_REJECTED) {
            test_data(node);
        }
        judge(node, false);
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
        drop_link(&node->writer);
        return;
    }
    pg_session_on_end(session, on_writer_end, link);
    node->round.is_prepared = false;
    ask_write(node);
}

static void look_after_writer(struct watched *node, uint64_t now)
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

/* --- The timer */

/* Long before anything can be said, it is time to look closely: here, and at the others of the cluster. */
static bool has_worry(const struct watched *node, uint64_t now)
{
    const struct detector *detector = &node->detector;
    const struct link *kept = node->kept;
    return kept == NULL || detector->refused || detector->given_up ||
           (kept->waiting && now - kept->asked_ms >= node->cluster->settings.probe_interval_ms / 2);
}

/* @stalled: we did not run, and what was answered meanwhile has not been read yet. Until it
 * is, this says nothing about the node; and to look more closely would only take more of a
 * machine that is too busy as it is. */
static void look_after(struct watched *node, uint64_t now, bool stalled)
{
    struct cluster *cluster = node->cluster;
    bool worried = !stalled && has_worry(node, now);
    if (worried && !node->worried) {
        raise_alert(cluster);
    }
    node->worried = worried;
    if (node->kept != NULL && node->kept->waiting) {
        watch_transport(node, node->kept);
    }
    if (node->fresh != NULL) {
        watch_transport(node, node->fresh);
    }
    if (node->kept != NULL && !node->kept->waiting && now - node->kept->asked_ms >= pace_read_ms(node)) {
        ask_read(node);
    }
    if (!pace_leaves_to_stop(node, now)) {
        if (node->fresh == NULL && pace_wants_login(node, now)) {
            log_in(node);
        }
        look_after_writer(node, now);
    }
    if (!stalled) {
        judge(node, false);
    }
}

static void free_nodes(struct watched **nodes, bool all)
{
    while (*nodes != NULL) {
        struct watched *node = *nodes;
        if (all || node->dropped) {
            *nodes = node->next;
            free(node);
        } else {
            nodes = &node->next;
        }
    }
}

static void free_clusters(struct health *health, bool all)
{
    struct cluster **clusters = &health->clusters;
    while (*clusters != NULL) {
        struct cluster *cluster = *clusters;
        free_nodes(&cluster->nodes, all || cluster->dropped);
        if (all || cluster->dropped) {
            *clusters = cluster->next;
            free(cluster);
        } else {
            clusters = &cluster->next;
        }
    }
}

static void on_tick(uv_timer_t *timer)
{
    struct health *health = timer->data;
    uint64_t now = uv_now(health->loop);
    uint64_t clock_ms = clock_now_ms();
    uint64_t late_ms = clock_ms > health->due_clock_ms ? clock_ms - health->due_clock_ms : 0;
    uint64_t tick_ms = health_is_resting(health) ? TURN_LEAD_MS : CALM_TICK_MS;
    free_clusters(health, false);
    health->n_alerts = 0;
    for (struct cluster *cluster = health->clusters; cluster != NULL; cluster = cluster->next) {
        health->n_alerts += cluster->alert_until_ms > now;
    }
    for (struct cluster *cluster = health->clusters; cluster != NULL; cluster = cluster->next) {
        tick_ms = pace_tick_ms(cluster) < tick_ms ? pace_tick_ms(cluster) : tick_ms;
        /* A longer tick must not stretch the interval. */
        if (tick_ms > CALM_TICK_MS && cluster->settings.probe_interval_ms % (2 * TURN_LEAD_MS) != 0) {
            tick_ms = CALM_TICK_MS;
        }
    }
    health->due_clock_ms = clock_ms + tick_ms;
    (void)uv_timer_start(timer, on_tick, tick_ms, 0); /* Now, because an alert below brings it forward. */
    for (struct cluster *cluster = health->clusters; cluster != NULL; cluster = cluster->next) {
        /* Less than this makes no verdict. */
        bool stalled = late_ms >= cluster->settings.down_after_ms / 3;
        for (struct watched *node = cluster->nodes; node != NULL; node = node->next) {
            if (stalled) {
                detector_forgive(&node->detector, now);
            }
            if (!node->dropped) {
                look_after(node, now, stalled);
            }
        }
    }
}

/* --- What to watch */

static void drop_node(struct watched *node)
{
    node->dropped = true;
    drop_link(&node->kept);
    drop_link(&node->fresh);
    drop_link(&node->writer);
}

static void drop_cluster(struct cluster *cluster)
{
    cluster->dropped = true;
    for (struct watched *node = cluster->nodes; node != NULL; node = node->next) {
        drop_node(node);
    }
}

static struct cluster *find_cluster(const struct health *health, const char *name)
{
    struct cluster *cluster = health->clusters;
    while (cluster != NULL && (cluster->dropped || strcmp(cluster->settings.cluster, name) != 0)) {
        cluster = cluster->next;
    }
    return cluster;
}

static bool is_at(const struct watched *node, const struct node_spec *spec)
{
    return !node->dropped && strcmp(node->observation.node, spec->name) == 0 &&
           strcmp(node->host, spec->host) == 0 && node->port == spec->port;
}

static void add_node(struct cluster *cluster, const struct node_spec *spec)
{
    struct watched *node = allocate(sizeof *node);
    node->cluster = cluster;
    node->port = spec->port;
    node->may_lead = spec->promote != PROMOTE_NEVER;
    (void)snprintf(node->host, sizeof node->host, "%s", spec->host);
    (void)snprintf(node->observation.node, sizeof node->observation.node, "%s", spec->name);
    (void)snprintf(node->observation.cluster, sizeof node->observation.cluster, "%s",
                   cluster->settings.cluster);
    detector_start(&node->detector, uv_now(cluster->health->loop));
    node->next = cluster->nodes;
    cluster->nodes = node;
}

void health_watch(struct health *health, const struct settings *settings, const struct node_spec *nodes,
                  unsigned n_nodes)
{
    struct cluster *cluster = find_cluster(health, settings->cluster);
    if (cluster == NULL) {
        cluster = allocate(sizeof *cluster);
        cluster->health = health;
        cluster->next = health->clusters;
        health->clusters = cluster;
    }
    bool same_login = strcmp(cluster->settings.login_user, settings->login_user) == 0 &&
                      strcmp(cluster->settings.login_dbname, settings->login_dbname) == 0;
    cluster->settings = *settings;
    uint32_t known = 0;
    for (struct watched *node = cluster->nodes; node != NULL; node = node->next) {
        unsigned i = 0;
        while (i < n_nodes && !is_at(node, &nodes[i])) {
            i++;
        }
        if (i < n_nodes && same_login) {
            known |= (1U << i);
            node->may_lead = nodes[i].promote != PROMOTE_NEVER;
        } else if (!node->dropped) {
            drop_node(node);
        }
    }
    for (unsigned i = 0; i < n_nodes; i++) {
        if ((known & (1U << i)) == 0) {
            add_node(cluster, &nodes[i]);
            stir(cluster);
            raise_alert(cluster);
        }
    }
}

static struct watched *find_node(const struct health *health, const char *cluster_name, const char *name)
{
    const struct cluster *cluster = find_cluster(health, cluster_name);
    struct watched *node = cluster != NULL ? cluster->nodes : NULL;
    while (node != NULL && (node->dropped || strcmp(node->observation.node, name) != 0)) {
        node = node->next;
    }
    return node;
}

void health_heed(struct health *health, const struct observation *report, bool leads)
{
    struct watched *node = finds_fault(report) ? find_node(health, report->cluster, report->node) : NULL;
    if (node == NULL) {
        return;
    }
    node->cluster->doubted_ms = loop_ms(node);
    if (!leads || (report->verdict != VERDICT_DOWN && report->obstacle == OBSTACLE_NONE)) {
        return;
    }
    /* A controller that stays cut off from the node must not keep the alert up. */
    bool is_news = node->reported_ms == 0 || loop_ms(node) - node->reported_ms >= ALERT_MS;
    node->reported_ms = loop_ms(node);
    if (is_news && node->observation.verdict == VERDICT_UP) {
        node->logins.own_ms =
            node->fresh == NULL && report->verdict != VERDICT_DOWN ? 0 : node->logins.own_ms;
        raise_alert(node->cluster);
    }
}

void health_hear_turn(struct health *health, uint32_t self_id, uint32_t from_id, const struct turn *turn)
{
    struct watched *node = find_node(health, turn->cluster, turn->node);
    if (node == NULL || turn->age_ms >= loop_ms(node)) {
        return;
    }
    health->self_id = self_id;
    const uint64_t began_ms = loop_ms(node) - turn->age_ms;
    turns_hear(turn->kind == TURN_LOGIN ? &node->logins : &node->writes, from_id, began_ms);
    if (turn->kind == TURN_LOGIN) {
        reread_files(node, !node->observation.in_recovery);
    } else if (node->test_rest_ms > TEST_EVERY_MS && pace_is_calm(node->cluster)) {
        node->next_test_ms =
            began_ms + node->test_rest_ms - TEST_EVERY_MS; /* Its next round is within the rest. */
    }
}

void health_expect_stop(struct health *health, const char *cluster_name, const char *node_name)
{
    struct cluster *cluster = find_cluster(health, cluster_name);
    for (struct watched *node = cluster != NULL ? cluster->nodes : NULL; node != NULL; node = node->next) {
        node->is_stop_expected = strcmp(node->observation.node, node_name) == 0;
    }
}

void health_set_follower(struct health *health, bool is_follower)
{
    health->is_follower = is_follower;
    for (struct cluster *cluster = health->clusters; cluster != NULL; cluster = cluster->next) {
        stir(cluster);
    }
}

uint64_t health_quiet_ms(const struct health *health, const char *cluster_name)
{
    const struct cluster *cluster = find_cluster(health, cluster_name);
    return cluster == NULL ? 0 : uv_now(health->loop) - cluster->stirred_ms;
}

void health_stir(struct health *health, const char *cluster_name)
{
    struct cluster *cluster = find_cluster(health, cluster_name);
    if (cluster != NULL) {
        stir(cluster);
    }
}

bool health_is_resting(const struct health *health)
{
    const struct cluster *cluster = health->clusters;
    while (cluster != NULL && (cluster->dropped || pace_is_resting(cluster))) {
        cluster = cluster->next;
    }
    return cluster == NULL;
}

void health_forget(struct health *health, const char *name)
{
    struct cluster *cluster = find_cluster(health, name);
    if (cluster != NULL) {
        drop_cluster(cluster);
    }
}

int health_new(const struct health_options *options, struct health **ret_health)
{
    struct health *health = calloc(1, sizeof *health);
    if (health == NULL) {
        return ERR_NOMEM;
    }
    health->loop = options->loop;
    health->observed = options->observed;
    health->probed = options->probed;
    health->data = options->data;
    health->timer.data = health;
    health->login_every_ms = options->login_every_ms != 0 ? options->login_every_ms : LOGIN_EVERY_MS;
    (void)snprintf(health->application_name, sizeof health->application_name, "pgregent-probe/%s",
                   options->controller);
    (void)snprintf(health->passfile, sizeof health->passfile, "%s", options->passfile);
    (void)snprintf(health->sslmode, sizeof health->sslmode, "%s", options->sslmode);
    health->requires_binding = options->requires_binding;
    (void)uv_timer_init(health->loop, &health->timer);
    *ret_health = health;
    return 0;
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct health *health = handle->data;
    free_clusters(health, true);
    if (health->closed != NULL) {
        health->closed(health->data);
    }
    free(health);
}

void health_close(struct health *health, void (*closed)(void *data))
{
    for (struct cluster *cluster = health->clusters; cluster != NULL; cluster = cluster->next) {
        drop_cluster(cluster);
    }
    health->closed = closed;
    uv_close((uv_handle_t *)&health->timer, on_timer_closed);
}
