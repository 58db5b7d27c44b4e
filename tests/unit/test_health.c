/* The table of faults (health/detector.h) on a real primary, and what is read from it and a standby. */
#define _GNU_SOURCE /* unshare() */
#include "health/health.h"

#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <cmocka.h>

#include "base/clock.h"
#include "base/pg_session.h"
#include "base/text.h"
#include "health/probe.h"
#include "tests/unit/pg_server.h"

enum { PRIMARY, STANDBY, SERVERS };

static struct pg_server servers[SERVERS];
static uv_loop_t loop;
static struct health *health;
static struct observation last[SERVERS];
static unsigned told[SERVERS], repeats[SERVERS];
static unsigned tests_of_storage; /* That the primary has passed. */
static unsigned verdicts_seen;    /* Of the primary: one bit each. */
static uint64_t told_ms;          /* Of the primary, last. */

static struct settings settings = {
    .cluster = "main",
    .login_user = "pgregent",
    .login_dbname = "postgres",
    .probe_interval_ms = 500,
    .probe_timeout_ms = 1000,
    .down_after_ms = 1500,
    .crash_restart_grace_ms = 20000, /* A busy machine may take its time. */
    .storage_hung_after_ms = 3000,
    .postmaster_hung_after_ms = 3000,
};

static void on_observed(void *data, const struct observation *observation, bool is_repeat)
{
    assert_ptr_equal(data, &last);
    assert_string_equal(observation->cluster, "main");
    int node = strcmp(observation->node, "pg1") == 0 ? PRIMARY : STANDBY;
    last[node] = *observation;
    told[node]++;
    repeats[node] += is_repeat;
    if (node == PRIMARY) {
        verdicts_seen |= 1U << observation->verdict;
        told_ms = clock_now_ms();
    }
}

static void on_probed(void *data, const struct turn *turn)
{
    (void)data;
    assert_int_equal(turn->kind, TURN_STORAGE); /* A login from the server's own host stands for no other. */
    tests_of_storage += strcmp(turn->node, "pg1") == 0;
}

/* The test program's time limit ends a wait that is never over. */
#define AWAIT(condition)                                                                                     \
    do {                                                                                                     \
        while (!(condition)) {                                                                               \
            (void)uv_run(&loop, UV_RUN_ONCE);                                                                \
        }                                                                                                    \
    } while (0)

static bool was_seen(enum verdict verdict)
{
    return (verdicts_seen & 1U << verdict) != 0;
}

/* Returns the milliseconds it took. */
static uint64_t await_verdict(enum verdict verdict)
{
    uint64_t start_ms = clock_now_ms();
    AWAIT(last[PRIMARY].verdict == verdict);
    uint64_t took_ms = clock_now_ms() - start_ms;
    print_message("# %s after %u ms: %s\n", verdict_names[verdict], (unsigned)took_ms, last[PRIMARY].message);
    return took_ms;
}

/* Every test begins with a node that is well, and its connections open. */
static int begin(void **state)
{
    (void)state;
    AWAIT(last[PRIMARY].verdict == VERDICT_UP && last[PRIMARY].message[0] == '\0');
    unsigned before = told[PRIMARY];
    AWAIT(told[PRIMARY] > before);
    verdicts_seen = 0;
    return 0;
}

static void signal_all(int signal)
{
    char command[128];
    (void)snprintf(command, sizeof command, "kill -%d %d $(pgrep -P %d)", signal,
                   (int)servers[PRIMARY].postmaster, (int)servers[PRIMARY].postmaster);
    assert_int_equal(system(command), 0);
}

static void test_r2_what_the_servers_say(void **state)
{
    (void)state;
    AWAIT(last[PRIMARY].n_senders == 1 && last[PRIMARY].senders[0].streaming &&
          last[STANDBY].receiver_streaming);
    const struct observation *primary = &last[PRIMARY], *standby = &last[STANDBY];
    assert_false(primary->in_recovery);
    assert_true(standby->in_recovery);
    assert_true(primary->system_identifier != 0);
    assert_true(primary->system_identifier == standby->system_identifier);
    assert_true(primary->server_version >= 150000);
    assert_int_equal(primary->position.timeline, 1);
    assert_int_equal(standby->position.timeline, 1);
    assert_string_equal(primary->sync_names, "ANY 1 (pgregent_none)");
    assert_string_equal(primary->stamp, "g/main/pg1/e7/r9");
    assert_string_equal(primary->senders[0].name, "pg2_e7");
    assert_string_equal(standby->receiver_name, "pg2_e7");
    assert_string_equal(standby->address, "127.0.0.1");
    assert_string_equal(primary->senders[0].address, "127.0.0.1");
    assert_false(primary->settings_damaged);
    assert_false(standby->replay_paused);

    pg_server_run(&servers[PRIMARY], "psql -c \"SELECT pg_switch_wal()\"");
    AWAIT(primary->position.lsn > 0x4000000 && standby->position.lsn == primary->position.lsn &&
          standby->receive_lsn == primary->position.lsn &&
          primary->senders[0].flush_lsn == primary->position.lsn &&
          primary->senders[0].replay_lsn == primary->position.lsn);

    assert_false(standby->receiver_has_slot);
    pg_server_run(&servers[PRIMARY], "psql replication=1 -c \"CREATE_REPLICATION_SLOT pg2 PHYSICAL\"");
    pg_server_run(&servers[STANDBY],
                  "psql -c \"ALTER SYSTEM SET primary_slot_name = pg2\" -c \"SELECT pg_reload_conf()\"");
    AWAIT(standby->receiver_has_slot);
}

static void test_r2_a_list_changed_by_hand_is_seen(void **state)
{
    (void)state;
    const struct observation *primary = &last[PRIMARY];
    /* A setting of the role does not hide the file's stamp. */
    pg_server_run(&servers[PRIMARY],
                  "psql -c \"ALTER ROLE pgregent SET pgregent.stamp = forged\" "
                  "-c \"ALTER SYSTEM SET synchronous_standby_names = other\" -c \"SELECT pg_reload_conf()\"");
    AWAIT(strcmp(primary->sync_names, "other") == 0);
    assert_string_equal(primary->stamp, "g/main/pg1/e7/r9");

    /* Written, but not in force before the next restart. */
    pg_server_run(&servers[PRIMARY], "psql -c \"ALTER SYSTEM RESET synchronous_standby_names\"");
    AWAIT(strcmp(primary->sync_names, "other, but ANY 1 (pgregent_none) in the file") == 0);
    pg_server_run(&servers[PRIMARY], "psql -c \"SELECT pg_reload_conf()\"");
    AWAIT(strcmp(primary->sync_names, "ANY 1 (pgregent_none)") == 0);

    pg_server_run(
        &servers[PRIMARY],
        "echo no_such_parameter = 1 >>data/postgresql.auto.conf; psql -c \"SELECT pg_reload_conf()\"");
    AWAIT(primary->settings_damaged);
    pg_server_run(&servers[PRIMARY],
                  "sed -i /no_such/d data/postgresql.auto.conf; psql -c \"SELECT pg_reload_conf()\"");
    AWAIT(!primary->settings_damaged);
}

static void test_a_syntax_error_is_no_change_of_the_list(void **state)
{
    (void)state;
    const struct observation *primary = &last[PRIMARY];
    pg_server_run(&servers[PRIMARY], "psql -c \"ALTER SYSTEM SET synchronous_standby_names = other\" "
                                     "-c \"SELECT pg_reload_conf()\"");
    AWAIT(strcmp(primary->sync_names, "other") == 0);
    pg_server_run(&servers[PRIMARY], "echo work_mem = 64 MB >>data/postgresql.conf");
    AWAIT(primary->settings_damaged);
    for (int i = 0; i < 3; i++) { /* A difference counts from the second answer on. */
        const uint64_t before = primary->position.lsn;
        pg_server_run(&servers[PRIMARY],
                      "psql -c \"SELECT pg_logical_emit_message(false, user::text, user::text)\"");
        AWAIT(primary->position.lsn > before);
        assert_string_equal(primary->sync_names, "other");
    }
    pg_server_run(&servers[PRIMARY],
                  "sed -i /64.MB/d data/postgresql.conf; "
                  "psql -c \"ALTER SYSTEM RESET synchronous_standby_names\" -c \"SELECT pg_reload_conf()\"");
    AWAIT(!primary->settings_damaged && strcmp(primary->sync_names, "ANY 1 (pgregent_none)") == 0);
}

static void test_lag_grows_while_replay_is_paused(void **state)
{
    (void)state;
    const struct observation *standby = &last[STANDBY];
    pg_server_run(&servers[STANDBY], "psql -c \"SELECT pg_wal_replay_pause()\"");
    AWAIT(standby->replay_lag_known && standby->replay_lag_ms >= 1000);
    pg_server_run(&servers[STANDBY], "psql -c \"SELECT pg_wal_replay_resume()\"");
    AWAIT(standby->replay_lag_known && standby->replay_lag_ms == 0);
    assert_false(last[PRIMARY].replay_lag_known);
}

static void test_settings_that_wait_for_a_restart_are_named(void **state)
{
    (void)state;
    assert_string_equal(last[STANDBY].pending_restart, "");
    pg_server_run(&servers[STANDBY],
                  "psql -c \"ALTER SYSTEM SET max_connections = 99\" "
                  "-c \"ALTER SYSTEM SET cluster_name = other\" -c \"SELECT pg_reload_conf()\"");
    AWAIT(strcmp(last[STANDBY].pending_restart, "cluster_name,max_connections") == 0);
    pg_server_run(&servers[STANDBY], "psql -c \"ALTER SYSTEM RESET max_connections\" "
                                     "-c \"ALTER SYSTEM RESET cluster_name\" -c \"SELECT pg_reload_conf()\"");
    AWAIT(strstr(last[STANDBY].pending_restart, "max_connections") == NULL);
}

/* To this session it is an hour earlier: what the standby heard just now comes from the future. */
static void test_r12_standby_whose_clock_was_set_back_was_not_silent_for_ages(void **state)
{
    (void)state;
    const uint64_t hour_ms = 3600000;
    char target[256], sql[PROBE_SQL_SIZE];
    (void)snprintf(
        target, sizeof target,
        "host=127.0.0.1 port=%u user=pgregent dbname=postgres options='-c search_path=past,pg_catalog'",
        servers[STANDBY].port);
    AWAIT(last[STANDBY].receiver_streaming);
    struct probe_memory memory = {0};
    struct observation standby = {0};
    probe_format(&memory, 0, sql, sizeof sql);
    PGconn *connection = PQconnectdb(target);
    PGresult *result = PQexec(connection, sql);
    assert_int_equal(probe_read(&memory, result, &standby), 0);
    assert_in_range(standby.receiver_silent_ms, hour_ms / 2, 2 * hour_ms);
    PQclear(result);
    PQfinish(connection);
}

static bool is_taken_for_load(const char *user, const char *name)
{
    char sql[PROBE_SQL_SIZE];
    struct probe_memory memory = {0};
    struct observation seen = {0};
    const char *server = PHRASE("host=127.0.0.1 port=%u dbname=postgres", servers[PRIMARY].port);
    PGconn *named = PQconnectdb(PHRASE("%s user=%s application_name='%s'", server, user, name));
    PGconn *probe = PQconnectdb(PHRASE("%s user=pgregent", server));
    assert_int_equal(PQstatus(named), CONNECTION_OK);
    probe_format(&memory, 0, sql, sizeof sql);
    PGresult *result = PQexec(probe, sql);
    assert_int_equal(probe_read(&memory, result, &seen), 0);
    PQclear(result);
    PQclear(PQexec(named, "SET application_name = ''")); /* Its process outlives the connection. */
    PQfinish(named);
    PQfinish(probe);
    return memory.is_loaded || memory.is_wal_busy;
}

static void test_r12_name_of_an_ordinary_session_excuses_no_wait(void **state)
{
    (void)state;
    pg_server_run(&servers[PRIMARY],
                  "psql -c \"SET synchronous_commit = local; CREATE ROLE ordinary LOGIN\"");
    assert_false(is_taken_for_load("ordinary", "pg_rewind"));
    assert_false(is_taken_for_load("ordinary", "pgregent-agent wal-busy"));
    assert_true(is_taken_for_load("postgres", "pg_rewind"));
    assert_true(is_taken_for_load("postgres", "pgregent-agent wal-busy"));
}

static void test_r12_postmaster_killed(void **state)
{
    (void)state;
    pg_server_kill(&servers[PRIMARY]);
    (void)await_verdict(VERDICT_DOWN);
    assert_non_null(strstr(last[PRIMARY].message, "connection refused"));
    AWAIT(!last[STANDBY].receiver_streaming);
    pg_server_restart(&servers[PRIMARY]);
    (void)await_verdict(VERDICT_UP);
}

static void test_r12_expected_stop_delays_the_verdict_only(void **state)
{
    (void)state;
    health_expect_stop(health, "main", "pg1");
    pg_server_kill(&servers[PRIMARY]);
    (void)await_verdict(VERDICT_DOWN);
    assert_string_equal(last[PRIMARY].reason_code, "connection_refused");
    pg_server_restart(&servers[PRIMARY]);
    (void)await_verdict(VERDICT_UP);
    health_expect_stop(health, "main", "");
}

static void test_r12_one_backend_crashed(void **state)
{
    (void)state;
    pg_server_run(&servers[PRIMARY], "kill -9 $(psql -XAt -c \"SELECT pid FROM pg_stat_activity "
                                     "WHERE backend_type = \\$\\$walwriter\\$\\$\")");
    (void)await_verdict(VERDICT_SUSPECT);
    (void)await_verdict(VERDICT_UP);
    assert_false(was_seen(VERDICT_DOWN));
}

static void test_r12_everything_stopped(void **state)
{
    (void)state;
    signal_all(SIGSTOP);
    uint64_t took_ms = await_verdict(VERDICT_DOWN);
    assert_true(took_ms + settings.probe_interval_ms >= settings.down_after_ms);
    signal_all(SIGCONT);
    (void)await_verdict(VERDICT_UP);
    assert_false(was_seen(VERDICT_HUNG));
}

/* Packets vanish, in both directions. */
static void test_r12_black_hole_delays_nobody(void **state)
{
    (void)state;
    char command[256];
    if (geteuid() != 0) {
        skip();
    }
    (void)snprintf(command, sizeof command,
                   "nft 'add table inet cut; add chain inet cut in { type filter hook input priority 0; };"
                   "add rule inet cut in tcp sport %u drop; add rule inet cut in tcp dport %u drop'",
                   servers[PRIMARY].port, servers[PRIMARY].port);
    assert_int_equal(system(command), 0);
    unsigned before = told[STANDBY];
    uint64_t took_ms = await_verdict(VERDICT_DOWN);
    assert_true(told[STANDBY] - before >= took_ms / settings.probe_interval_ms);
    AWAIT(!last[STANDBY].receiver_streaming);
    assert_int_equal(system("nft delete table inet cut"), 0);
    (void)await_verdict(VERDICT_UP);
}

static void test_r12_postmaster_stopped(void **state)
{
    (void)state;
    assert_int_equal(kill(servers[PRIMARY].postmaster, SIGSTOP), 0);
    (void)await_verdict(VERDICT_HUNG);
    assert_non_null(strstr(last[PRIMARY].message, "postmaster"));
    assert_int_equal(kill(servers[PRIMARY].postmaster, SIGCONT), 0);
    (void)await_verdict(VERDICT_UP);
    assert_false(was_seen(VERDICT_DOWN));
}

static void test_r12_storage_hangs(void **state)
{
    (void)state;
    /* What it looks like from outside: one connection's writes are not answered, and nothing else is wrong. There
     * may be none at the moment, or an earlier one may be about to end: so it is looked for again and again. */
    while (last[PRIMARY].verdict != VERDICT_HUNG) {
        pg_server_run(
            &servers[PRIMARY],
            "psql -XAt -c \"SELECT pid FROM pg_stat_activity WHERE query ~ \\$\\$^SET LOCAL\\$\\$\" "
            ">>writers; xargs -r kill -STOP <writers || true");
        unsigned before = told[PRIMARY];
        AWAIT(told[PRIMARY] > before);
    }
    assert_non_null(strstr(last[PRIMARY].message, "storage"));
    pg_server_run(&servers[PRIMARY], "xargs kill -CONT <writers || true");
    (void)await_verdict(VERDICT_UP);
    assert_false(was_seen(VERDICT_DOWN));
}

/* --- Faults that are none */

enum { MAX_CONNECTIONS = 20 };

struct guest {
    struct pg_session *session;
    struct pg_query query;
    const char *sql;
    bool ready;
    struct error err;
};

static void on_guest_answered(struct pg_query *query, const struct error *err)
{
    struct guest *guest = query->data;
    assert_null(err);
    guest->ready = true;
}

static void on_guest_open(struct pg_session *session, void *data, const struct error *err)
{
    struct guest *guest = data;
    if (err != NULL) {
        guest->err = *err;
        guest->ready = true;
        return;
    }
    guest->query.data = guest;
    assert_int_equal(pg_session_query(session, &guest->query, guest->sql, 0, on_guest_answered), 0);
}

static void invite(struct guest *guest, const char *user, const char *sql)
{
    const struct pg_target target = {
        .host = "127.0.0.1", .port = servers[PRIMARY].port, .user = user, .dbname = "postgres"};
    *guest = (struct guest){.sql = sql};
    assert_int_equal(pg_session_open(&loop, &target, 0, on_guest_open, guest, &guest->session), 0);
    AWAIT(guest->ready);
}

/* Alive, and says what is wrong; then nothing is any more. */
static void await_complaint(struct guest *guests, size_t n, const char *complaint)
{
    AWAIT(last[PRIMARY].message[0] != '\0');
    print_message("# %s\n", last[PRIMARY].message);
    assert_non_null(strstr(last[PRIMARY].message, complaint));
    for (size_t i = 0; i < n; i++) {
        pg_session_close(guests[i].session);
    }
    AWAIT(last[PRIMARY].message[0] == '\0');
    assert_int_equal(verdicts_seen, 1U << VERDICT_UP);
}

static void test_r12_locked_catalog_is_alive(void **state)
{
    (void)state;
    struct guest guest;
    invite(&guest, "postgres", "BEGIN; LOCK TABLE pg_authid");
    await_complaint(&guest, 1, "no answer in time");
}

static void test_r12_no_connection_slot_left_is_alive(void **state)
{
    (void)state;
    struct guest guests[MAX_CONNECTIONS];
    size_t n = 0;
    do {
        invite(&guests[n], "pgregent", "SELECT 1");
    } while (guests[n++].err.code == 0);
    assert_string_equal(guests[n - 1].err.sqlstate, "53300");
    await_complaint(guests, n, "connection slots");
}

static void test_r12_own_stall_is_not_the_nodes_silence(void **state)
{
    (void)state;
    signal_all(SIGSTOP); /* So that all questions are open when our loop stands still. */
    uint64_t until_ms = clock_now_ms() + settings.probe_interval_ms;
    AWAIT(clock_now_ms() >= until_ms);
    signal_all(SIGCONT);
    (void)usleep(2000 * (unsigned)settings.down_after_ms);
    unsigned before = told[PRIMARY];
    AWAIT(last[PRIMARY].verdict == VERDICT_UP && told[PRIMARY] > before);
    assert_false(was_seen(VERDICT_DOWN));
}

/* --- */

static void watch(void)
{
    struct node_spec nodes[SERVERS] = {{.name = "pg1", .host = "127.0.0.1", .port = servers[PRIMARY].port},
                                       {.name = "pg2", .host = "127.0.0.1", .port = servers[STANDBY].port}};
    health_watch(health, &settings, nodes, SERVERS);
}

enum { STALL_MS = 100 };

static void let_answers_arrive(uv_prepare_t *prepare)
{
    (void)prepare;
    (void)usleep(STALL_MS * 1000 / 5);
}

static void stall(uv_poll_t *poll, int status, int events)
{
    (void)poll;
    (void)status;
    (void)events;
    (void)usleep(STALL_MS * 1000);
}

/* Otherwise an answer from before a promotion could pass for one from after it. */
static void test_r12_answer_that_waited_in_a_stalled_turn_is_that_old(void **state)
{
    static uv_prepare_t prepare;
    static uv_poll_t poll;
    int ready = eventfd(1, 0); /* Always, and so before any answer. */
    (void)state;
    assert_int_equal(uv_prepare_init(&loop, &prepare), 0);
    assert_int_equal(uv_prepare_start(&prepare, let_answers_arrive), 0);
    assert_int_equal(uv_poll_init(&loop, &poll, ready), 0);
    assert_int_equal(uv_poll_start(&poll, UV_READABLE, stall), 0);
    uint64_t asked_after_ms = clock_now_ms() + 2 * STALL_MS;
    const struct observation *seen = &last[PRIMARY];
    unsigned before;
    do {
        before = told[PRIMARY];
        AWAIT(told[PRIMARY] > before);
    } while (told_ms - seen->answer_age_ms - seen->answer_took_ms < asked_after_ms);
    uv_close((uv_handle_t *)&prepare, NULL);
    uv_close((uv_handle_t *)&poll, NULL);
    (void)close(ready);
    assert_true(seen->answer_took_ms >= STALL_MS);
}

/* After the next pulse, @command runs on @server. The first answer that was asked for afterwards is in @last. */
static void change_at_rest(int server, const char *command)
{
    const unsigned before = repeats[server];
    AWAIT(repeats[server] > before);
    pg_server_run(&servers[server], command);
    const unsigned n_told = told[server];
    AWAIT(told[server] > n_told && last[server].answer_age_ms < settings.probe_interval_ms / 2);
}

static void test_r12_pulse_hides_no_change(void **state)
{
    (void)state;
    settings.write_probe = WRITE_PROBE_ON_DEMAND;
    watch();
    change_at_rest(STANDBY, "psql -c \"SELECT pg_wal_replay_pause()\"");
    assert_true(last[STANDBY].replay_paused);
    pg_server_run(&servers[STANDBY], "psql -c \"SELECT pg_wal_replay_resume()\"");

    const uint64_t lsn = last[PRIMARY].position.lsn;
    change_at_rest(
        PRIMARY,
        "psql -c \"SELECT pg_logical_emit_message(false, current_user, repeat(current_user, 9999))\"");
    assert_true(last[PRIMARY].position.lsn > lsn + 9999);
    settings.write_probe = WRITE_PROBE_ALWAYS;
    watch();
}

static void await_tells(unsigned n, bool is_relieved)
{
    for (unsigned i = 0; i < n; i++) {
        if (is_relieved) {
            health_hear_turn(health, 1, 2, &(struct turn){"main", "pg1", TURN_STORAGE, 0});
        }
        const unsigned before = told[PRIMARY];
        AWAIT(told[PRIMARY] > before);
    }
}

static void test_r12_test_of_another_controller_stands_in_while_it_is_told(void **state)
{
    (void)state;
    unsigned before = tests_of_storage;
    AWAIT(tests_of_storage > before);
    before = tests_of_storage;
    await_tells(10, true);
    assert_int_equal(tests_of_storage, before);
    await_tells(6, false);
    assert_true(tests_of_storage > before);
}

static void test_watching_again_keeps_connections(void **state)
{
    (void)state;
    const char *list = "psql -XAt -c \"SELECT pid FROM pg_stat_activity WHERE query ~ \\$\\$EXECUTE probe\\$\\$ "
                       "AND application_name = \\$\\$pgregent-probe/c1\\$\\$\"";
    char command[512];
    (void)snprintf(command, sizeof command, "%s >before; [ -s before ]", list);
    pg_server_run(&servers[PRIMARY], command);
    watch();
    unsigned before = told[PRIMARY];
    AWAIT(told[PRIMARY] >= before + 3);
    (void)snprintf(command, sizeof command, "%s | cmp - before", list);
    pg_server_run(&servers[PRIMARY], command);
}

/* Its control file has the earlier one for minutes, until a restart point. This comes last: the primary stays down. */
static void test_r14_standby_tells_its_timeline_when_it_receives_no_more(void **state)
{
    (void)state;
    const struct observation *standby = &last[STANDBY];
    pg_server_run(&servers[PRIMARY], "touch data/standby.signal");
    pg_server_kill(&servers[PRIMARY]);
    pg_server_restart(&servers[PRIMARY]);
    pg_server_run(&servers[PRIMARY], "psql -c \"SELECT pg_promote()\" -c \"CREATE TABLE later ()\"");
    AWAIT(last[PRIMARY].position.timeline == 2);
    const uint64_t promoted_lsn = last[PRIMARY].position.lsn;
    AWAIT(standby->position.timeline == 2 && standby->position.lsn >= promoted_lsn);

    pg_server_kill(&servers[PRIMARY]);
    AWAIT(standby->receiver_name[0] == '\0');
    assert_int_equal(standby->position.timeline, 2);
}

/* The rights that the manual asks for, and no more. */
#define ROLE                                                                                                 \
    "psql -c \"CREATE ROLE pgregent LOGIN\" -c \"GRANT pg_monitor TO pgregent\" "                            \
    "-c \"GRANT SELECT ON pg_file_settings TO pgregent\" "                                                   \
    "-c \"GRANT EXECUTE ON FUNCTION pg_show_all_file_settings() TO pgregent\""

/* For who looks there first, it is an hour earlier. */
#define PAST                                                                                                 \
    "psql -c \"CREATE SCHEMA past\" -c \"GRANT USAGE ON SCHEMA past TO pgregent\" "                          \
    "-c \"CREATE FUNCTION past.clock_timestamp() RETURNS timestamptz LANGUAGE sql "                          \
    "RETURN pg_catalog.clock_timestamp() - make_interval(hours => 1)\""

static void on_closed(void *data)
{
    assert_ptr_equal(data, &last);
    health = NULL;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup(name, begin)
    const struct CMUnitTest tests[] = {
        TEST(test_r2_what_the_servers_say),
        TEST(test_r2_a_list_changed_by_hand_is_seen),
        TEST(test_a_syntax_error_is_no_change_of_the_list),
        TEST(test_lag_grows_while_replay_is_paused),
        TEST(test_settings_that_wait_for_a_restart_are_named),
        TEST(test_r12_standby_whose_clock_was_set_back_was_not_silent_for_ages),
        TEST(test_r12_name_of_an_ordinary_session_excuses_no_wait),
        TEST(test_r12_postmaster_killed),
        TEST(test_r12_expected_stop_delays_the_verdict_only),
        TEST(test_r12_one_backend_crashed),
        TEST(test_r12_everything_stopped),
        TEST(test_r12_black_hole_delays_nobody),
        TEST(test_r12_postmaster_stopped),
        TEST(test_r12_storage_hangs),
        TEST(test_r12_locked_catalog_is_alive),
        TEST(test_r12_no_connection_slot_left_is_alive),
        TEST(test_r12_own_stall_is_not_the_nodes_silence),
        TEST(test_r12_answer_that_waited_in_a_stalled_turn_is_that_old),
        TEST(test_r12_pulse_hides_no_change),
        TEST(test_r12_test_of_another_controller_stands_in_while_it_is_told),
        TEST(test_watching_again_keeps_connections),
        TEST(test_r14_standby_tells_its_timeline_when_it_receives_no_more),
    };
    const struct health_options options = {.loop = &loop,
                                           .controller = "c1",
                                           .passfile = "",
                                           .sslmode = "prefer",
                                           .login_every_ms = 1000,
                                           .observed = on_observed,
                                           .probed = on_probed,
                                           .data = &last};
    if (!pg_server_start(
            &servers[PRIMARY],
            "max_connections = 12\nsynchronous_standby_names = 'ANY 1 (pgregent_none)'\n"
            "synchronous_commit = local\nwal_receiver_timeout = 2s\npgregent.stamp = 'g/main/pg1/e7/r9'")) {
        return 77;
    }
    pg_server_run(&servers[PRIMARY], ROLE);
    pg_server_run(&servers[PRIMARY], PAST);
    pg_server_start_standby(&servers[STANDBY], &servers[PRIMARY], "pg2_e7");
    if (uv_loop_init(&loop) != 0 || health_new(&options, &health) != 0) {
        return 1;
    }
    watch();
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    health_close(health, on_closed);
    bool clean = uv_run(&loop, UV_RUN_DEFAULT) == 0 && health == NULL && uv_loop_close(&loop) == 0;
    pg_server_stop(&servers[STANDBY]);
    pg_server_stop(&servers[PRIMARY]);
    return failed + !clean;
}
