/* Compares the WAL of the standbys whose slots are held with the primary's, and opens those slots (R18).
 *
 * It needs no controller and no other agent. The standbys are asked while the primary is still starting, so that they
 * can stream as soon as it is ready. */
#include <stdlib.h>
#include <string.h>

#include "agent/asker.h"
#include "agent/health/health.h"
#include "agent/postmaster.h"
#include "agent/process/parts.h"
#include "agent/settings.h"
#include "agent/wal/slot_files.h"
#include "base/clock.h"
#include "base/pg_conninfo.h"
#include "base/position.h"

enum {
    TICK_MS = 25,
    ASK_EVERY_MS = 200,
    EAGER_MS = 60000, /* After that a standby is asked less often: */
    ASK_RARELY_MS = 1000,
    ANSWER_MS = 300, /* For so long, a standby that is being asked holds up the others. */
    FRESH_MS = 2000,
    TIMEOUT_MS = 5000,
    CALL_MS = 4000, /* For so long the other agents hear that slots were opened. */
    SQL_SIZE = 1024 * NODES_MAX,
};

#define DIGEST_SQL(name, start, length)                                                                      \
    "encode(sha256(pg_read_binary_file('pg_wal/' || " name ", " start ", " length ", true)), 'hex')"

/* The end of a standby's WAL, and a digest of its last two pages. Each record has a checksum and the position of the one
 * before, so those pages stand for all. After a segment switch the last pages are padding, and lack their address. A
 * receive LSN shows that replay has reached the end of the files, if only once. */
// clang-format off
static const char standby_sql[] =
    "SET search_path = pg_catalog; SET jit = off;"
    " SELECT pg_last_wal_receive_lsn() IS NOT NULL, lsn, name, start, length, " DIGEST_SQL("name", "start", "length")
    " FROM (SELECT greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) AS lsn,"
    "  pg_size_bytes(current_setting('wal_segment_size')) AS size, current_setting('wal_block_size')::int AS page"
    "  OFFSET 0) AS standby CROSS JOIN LATERAL (SELECT (lsn - '0/0' - 1)::bigint AS last) AS byte"
    " CROSS JOIN LATERAL (SELECT max(name) AS name FROM pg_ls_dir('pg_wal', false, false) AS name WHERE substr(name, 9)"
    "  = upper(lpad(to_hex(last >> 32), 8, '0') || lpad(to_hex(last % 4294967296 / size), 8, '0'))) AS segment"
    " LEFT JOIN LATERAL (SELECT greatest(at - page, 0) AS start,"
    "  least(at + page, last % size + 1) - greatest(at - page, 0) AS length"
    "  FROM generate_series(last % size / page * page, 0, -page) AS at,"
    "  lpad(to_hex(last - last % size + at), 16, '0') AS address"
    "  WHERE encode(pg_read_binary_file('pg_wal/' || name, at + 8, 8, true), 'hex')"
    "  IN (address, regexp_replace(reverse(address), '(.)(.)', '\\2\\1', 'g')) LIMIT 1) AS pages ON true"
    " WHERE pg_is_in_recovery()";
// clang-format on
enum column { IS_AT_END, END, SEGMENT, START, LENGTH, DIGEST };

struct standby {
    char name[NAME_SIZE];
    struct pg_session *session;
    struct pg_query query;
    bool is_busy, is_at_end;
    uint64_t asked_ms, answered_ms;
    char test
        [768]; /* An expression for the primary: true if it has the same WAL, NULL if that does not tell. */
    char end[LSN_TEXT_SIZE];
};

static struct {
    struct agent *agent;
    uv_timer_t timer;
    struct asker asker;
    bool is_busy, has_complained;
    uint64_t eager_until_ms, compared_ms;
    struct standby standbys[NODES_MAX];
    unsigned n;
    enum slot_state before[NODES_MAX], after[NODES_MAX];
    char sql[SQL_SIZE];
} comparison;

/* --- The standbys */

static void hang_up(struct standby *standby)
{
    if (standby->session != NULL) {
        pg_session_close(standby->session);
    }
    standby->session = NULL;
}

/* A standby that is down, starting or full is waited for. One that will never answer must not stop the cluster. */
static void give_up(struct standby *standby, const struct error *err)
{
    hang_up(standby);
    standby->is_busy = false;
    standby->answered_ms = 0;
    if (err->code == ERR_INVALID || starts_with(err->sqlstate, "28") || starts_with(err->sqlstate, "3D") ||
        starts_with(err->sqlstate, "42") || (err->code == ERR_REJECTED && *err->sqlstate == '\0')) {
        log_warning("slots.uncompared",
                    "node=%s reason_code=login_refused message=\"%s\" hint=\"Run pgregent check.\" "
                    "msg=\"admitting %s without comparing its WAL\"",
                    standby->name, err->message, standby->name);
        (void)text_format(standby->test, sizeof standby->test, "true");
        standby->is_at_end = true;
        standby->answered_ms = clock_now_ms();
    }
}

static bool has_only(const PGresult *result, enum column column, const char *characters, size_t most)
{
    const char *text = PQgetvalue(result, 0, (int)column);
    return text[strspn(text, characters)] == '\0' && strlen(text) <= most;
}

/* PostgreSQL and R9 deal with a standby on another timeline. WAL that the primary has removed is older than its start. */
static void on_answer(struct pg_query *query, const struct error *err)
{
    struct standby *standby = query->data;
    const PGresult *result = query->result;
    if (err != NULL) {
        give_up(standby, err);
        return;
    }
    standby->is_busy = false;
    standby->answered_ms = 0;
    if (PQntuples(result) != 1 || PQnfields(result) != DIGEST + 1 ||
        !has_only(result, END, "0123456789ABCDEF/", LSN_TEXT_SIZE - 1) ||
        !has_only(result, SEGMENT, "0123456789ABCDEF", 24) ||
        !has_only(result, DIGEST, "0123456789abcdef", 64)) {
        return;
    }
    standby->answered_ms = clock_now_ms();
    standby->is_at_end = *PQgetvalue(result, 0, IS_AT_END) == 't';
    (void)text_format(standby->end, sizeof standby->end, "%s", PQgetvalue(result, 0, END));
    (void)text_format(
        standby->test, sizeof standby->test,
        "CASE WHEN left('%1$s', 8) < timeline THEN true WHEN left('%1$s', 8) > timeline THEN NULL"
        " ELSE '%2$s' <= lsn AND coalesce(" DIGEST_SQL("'%1$s'", "%3$ld",
                                                       "%4$ld") " = nullif('%5$s', ''), true) END",
        PQgetvalue(result, 0, SEGMENT), standby->end, strtol(PQgetvalue(result, 0, START), NULL, 10),
        strtol(PQgetvalue(result, 0, LENGTH), NULL, 10) & 0xFFFFF, PQgetvalue(result, 0, DIGEST));
}

static void on_open(struct pg_session *session, void *data, const struct error *err)
{
    struct standby *standby = data;
    standby->query.data = standby;
    standby->query.is_probe = true;
    if (err != NULL ||
        pg_session_query(session, &standby->query, standby_sql, TIMEOUT_MS, on_answer) != ERR_OK) {
        give_up(standby, err != NULL ? err : &(struct error){.code = ERR_CLOSED});
    }
}

/* With the login that this server has for when it is a standby, and as a WAL sender, which a full server admits. */
static void ask(struct standby *standby, const struct peer *peer)
{
    static const char *const replaced[] = {"host",   "hostaddr",         "port",
                                           "dbname", "application_name", "replication"};
    char text[SETTING_VALUE_SIZE];
    struct pg_conninfo login;
    standby->is_busy = true;
    standby->asked_ms = clock_now_ms();
    if (standby->session != NULL) {
        on_open(standby->session, standby, NULL);
        return;
    }
    (void)pg_conninfo_parse(
        settings_find(TEXT("%s/" AUTO_CONF, comparison.agent->config.data_dir), "primary_conninfo", text),
        &login);
    for (size_t i = 0; i < sizeof replaced / sizeof replaced[0]; i++) {
        pg_conninfo_remove(&login, replaced[i]);
    }
    pg_conninfo_drop_defaults(&login);
    (void)pg_conninfo_format(&login, text, sizeof text);
    const size_t length = strcspn(peer->server, " ");
    const struct pg_target target = {.host = TEXT("%.*s", (int)length, peer->server),
                                     .port = (uint32_t)strtoul(peer->server + length, NULL, 10),
                                     .dbname = "postgres",
                                     .application_name = ASKER_SESSION_NAME,
                                     .replication = true,
                                     .dsn = text};
    if (pg_session_open(comparison.agent->loop, &target, TIMEOUT_MS, on_open, standby, &standby->session) !=
        ERR_OK) {
        standby->session = NULL;
        give_up(standby, &(struct error){.code = ERR_INVALID, .message = "primary_conninfo cannot be used"});
    }
}

/* --- The primary */

static void finish(const struct error *err)
{
    if (err != NULL && !comparison.has_complained) {
        log_warning("slots.failed",
                    "reason_code=local_query_failed message=\"%s\" "
                    "msg=\"could not compare the WAL of the standbys, so they cannot stream\"",
                    err->message);
    }
    comparison.has_complained = err != NULL;
    comparison.is_busy = false;
}

static void on_renamed(const PGresult *result, const struct error *err)
{
    (void)result;
    for (unsigned i = 0; err == NULL && i < comparison.n; i++) {
        const struct standby *standby = &comparison.standbys[i];
        const enum slot_state state = comparison.after[i];
        if (state != comparison.before[i] && state == SLOT_OPEN) {
            log_info("slots.opened", "node=%s msg=\"%s may stream\"", standby->name, standby->name);
            health_share_opening(clock_now_ms() + CALL_MS);
        } else if (state != comparison.before[i] && state >= SLOT_AHEAD) {
            log_error("slots.refused",
                      "node=%s lsn=%s reason_code=%s msg=\"%s has WAL that this primary lacks, so %s\"",
                      standby->name, standby->end,
                      state == SLOT_AHEAD ? "primary_lost_wal" : "standby_diverged", standby->name,
                      state == SLOT_AHEAD ? "no standby may stream" : "it needs a clone");
        }
    }
    finish(err);
}

/* The verdicts go first, so that an agent that dies in between has opened no slot too early. */
static void on_compared(const PGresult *result, const struct error *err)
{
    enum comparison found[NODES_MAX];
    if (err != NULL || PQntuples(result) != 1) {
        finish(err);
        return;
    }
    for (unsigned i = 0; i < comparison.n; i++) {
        const char is_same = *PQgetvalue(result, 0, (int)i);
        found[i] = is_same == 'f' ? WAL_DIFFERS : is_same == 't' ? WAL_SAME : WAL_NOT_COMPARED;
        comparison.before[i] = comparison.after[i] =
            slot_files_read(comparison.agent->config.data_dir, comparison.standbys[i].name);
    }
    held_slots_decide(comparison.after, found, comparison.n);
    *comparison.sql = '\0';
    for (enum slot_state state = SLOT_DIVERGED; state != SLOT_MISSING; state--) {
        for (unsigned i = 0; i < comparison.n; i++) {
            char node[NAME_SIZE];
            if (comparison.after[i] == state && comparison.before[i] != state) {
                (void)slot_node_format(comparison.standbys[i].name, node);
                text_append(comparison.sql, SQL_SIZE, HELD_SLOT_RENAME_SQL, node,
                            PHRASE("%s%s", slot_prefixes[state], node));
            }
        }
    }
    if (*comparison.sql == '\0') {
        finish(NULL);
    } else {
        comparison.asker.is_probe = false;
        asker_ask_more(&comparison.asker, comparison.sql, on_renamed);
    }
}

/* Other WAL counts at once, and the same WAL only at the end of the standby's files. */
static void compare(uint64_t now)
{
    bool has_news = false;
    (void)text_format(comparison.sql, SQL_SIZE, "SELECT");
    for (const struct standby *it = comparison.standbys; it < comparison.standbys + comparison.n; it++) {
        const bool is_fresh = it->answered_ms != 0 && now - it->answered_ms < FRESH_MS;
        if (it->is_busy && !is_fresh && now - it->asked_ms < ANSWER_MS) {
            return;
        }
        has_news |= is_fresh && it->answered_ms >= comparison.compared_ms;
        text_append(comparison.sql, SQL_SIZE, " (%s) AND %s,", is_fresh ? it->test : "NULL::bool",
                    it->is_at_end ? "true" : "NULL");
    }
    if (has_news) {
        text_append(comparison.sql, SQL_SIZE,
                    " 0 FROM (SELECT lsn, left(pg_walfile_name(lsn), 8) COLLATE \"C\" AS timeline"
                    " FROM pg_current_wal_flush_lsn() AS lsn) AS own");
        comparison.is_busy = comparison.asker.is_probe = true;
        comparison.compared_ms = now;
        asker_ask_local(&comparison.asker, &comparison.agent->config, "postgres", comparison.sql,
                        on_compared);
    }
}

static void on_tick(uv_timer_t *timer)
{
    const struct routing *routing = health_routing();
    const char *data = comparison.agent->config.data_dir;
    const uint64_t now = clock_now_ms();
    struct postmaster postmaster;
    if (comparison.is_busy) {
        return;
    }
    const bool runs = postmaster_read(data, &postmaster),
               is_standby = path_exists(TEXT("%s/standby.signal", data));
    const bool is_ready = runs && strcmp(postmaster.status, "ready") == 0;
    bool is_needed = false;
    comparison.eager_until_ms = runs && !is_ready ? now + EAGER_MS : comparison.eager_until_ms;
    const bool is_eager = now < comparison.eager_until_ms;
    comparison.n = routing->n_peers;
    for (unsigned i = 0; i < NODES_MAX; i++) {
        struct standby *standby = &comparison.standbys[i];
        const struct peer *peer = &routing->peers[i];
        const bool is_held =
            !is_standby && i < comparison.n && slot_state_is_held(slot_files_read(data, peer->name));
        is_needed |= is_held || standby->is_busy;
        if (!is_held || strcmp(standby->name, peer->name) != 0) {
            hang_up(standby);
            standby->answered_ms = 0;
            (void)memcpy(standby->name, peer->name, NAME_SIZE);
        }
        if (is_held && runs && !standby->is_busy &&
            now - standby->asked_ms >= (is_eager ? ASK_EVERY_MS : ASK_RARELY_MS)) {
            ask(standby, peer);
        }
    }
    uv_timer_set_repeat(timer, is_eager ? TICK_MS : ASK_EVERY_MS);
    if (!is_needed) {
        asker_hang_up(&comparison.asker);
        (void)uv_timer_stop(timer);
    } else if (is_ready && !is_standby) {
        compare(now);
    }
}

void comparison_begin(struct agent *agent)
{
    if (comparison.agent == NULL) {
        comparison.agent = agent;
        comparison.asker =
            (struct asker){.loop = agent->loop, .timeout_ms = TIMEOUT_MS, .loads_no_library = true};
        (void)uv_timer_init(agent->loop, &comparison.timer);
    }
    comparison.eager_until_ms = clock_now_ms() + EAGER_MS;
    (void)uv_timer_start(&comparison.timer, on_tick, 0, TICK_MS);
}

/* A standby that was turned away would try again only after wal_retrieve_retry_interval. A reload ends that wait. */
void comparison_hear_peer(const struct peer_report *report)
{
    struct postmaster postmaster;
    const char *data = comparison.agent->config.data_dir;
    if (report->has_opened_slots && !health_routing()->local.is_streaming &&
        postmaster_read(data, &postmaster) && strcmp(postmaster.status, "ready") == 0 &&
        path_exists(TEXT("%s/standby.signal", data))) {
        (void)kill(postmaster.pid, SIGHUP);
    }
}
