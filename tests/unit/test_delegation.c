/* A leader and its delegate in one process, against a real server. The test carries their messages and sets their
 * clock. Its step is PROMOTE, which finds the server promoted already. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "cluster/stamp.h"
#include "controller/act/executor/delegate.h"
#include "controller/act/executor/delegation.h"
#include "controller/act/executor/executor.h"
#include "tests/unit/pg_server.h"

enum { LEADER = 1, DELEGATE, TERM = 5, RUNNING = -1, STANDBY = 1 };

static struct pg_server server;
static PGconn *admin;
static uv_loop_t loop;
static struct core core;
static uint64_t now_ms = 1000000;

static struct pair {
    struct executor *leader, *follower;
    struct delegation delegation;
    struct delegate delegate;
    json_t *under_way;
    unsigned held_types; /* A bit for each type of message that does not arrive for now. */
    unsigned n_arrived[GRANT_TYPE_NR];
    uint32_t reported_code;
    int codes[3]; /* By the id of the command. */
    struct result result;
} pair;

uint64_t __wrap_uv_now(const uv_loop_t *unused);
uint64_t __wrap_uv_now(const uv_loop_t *unused)
{
    (void)unused;
    return now_ms;
}

uint64_t __wrap_clock_now_ms(void);
uint64_t __wrap_clock_now_ms(void)
{
    return now_ms;
}

static int send_message(void *data, uint32_t to_id, json_t *json)
{
    (void)data;
    assert_int_equal(json_array_append_new(pair.under_way, json_pack("[i, o]", (int)to_id, json)), 0);
    return ERR_OK;
}

static void deliver(void)
{
    for (size_t i = 0; i < json_array_size(pair.under_way);) {
        const json_t *item = json_array_get(pair.under_way, i);
        const bool is_for_leader = json_integer_value(json_array_get(item, 0)) == LEADER;
        struct grant_message message;
        struct error err;
        assert_int_equal(grant_decode(json_array_get(item, 1), &message, &err), ERR_OK);
        if ((pair.held_types & 1U << message.header.type) != 0) {
            i++;
        } else {
            (void)json_array_remove(pair.under_way, i);
            pair.n_arrived[message.header.type]++;
            pair.reported_code =
                message.header.type == GRANT_REPORT ? message.header.code : pair.reported_code;
            if (is_for_leader) {
                delegation_take(&pair.delegation, DELEGATE, &message);
            } else {
                delegate_take(&pair.delegate, &core, LEADER, &message);
            }
        }
        grant_release(&message);
    }
}

static void turn(void)
{
    delegate_tick(&pair.delegate);
    deliver();
    (void)uv_run(&loop, UV_RUN_NOWAIT);
    (void)usleep(1000);
}

#define RUN_UNTIL(condition)                                                                                 \
    for (unsigned turns = 0; !(condition); turns++) {                                                        \
        assert_true(turns < 30000);                                                                          \
        turn();                                                                                              \
    }

static long ask(const char *sql)
{
    PGresult *result = PQexec(admin, sql);
    assert_int_equal(PQresultStatus(result), PGRES_TUPLES_OK);
    const long value = strtol(PQgetvalue(result, 0, 0), NULL, 10);
    PQclear(result);
    return value;
}

static long count_acting(void)
{
    return ask("SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'pgregent/%'");
}

static const struct server *node_at(const struct executor *executor)
{
    return executor_find_server(executor, "main", "pg2");
}

static void on_done(void *data, const char *cluster, uint64_t id, int code, const struct result *result)
{
    (void)data, (void)cluster;
    assert_int_equal(pair.codes[id], RUNNING);
    pair.codes[id] = code;
    pair.result = *result;
}

static void give(uint64_t id)
{
    pair.codes[id] = RUNNING;
    executor_run(pair.leader, &core,
                 &(struct command){
                     .kind = COMMAND_PROMOTE, .id = id, .node = STANDBY, .epoch = 2, .deadline_ms = 600000});
}

static void observe(uint32_t controller_id, enum verdict verdict, uint64_t took_ms)
{
    delegation_observe(&pair.delegation, &core, controller_id,
                       &(struct observation){
                           .node = "pg2", .verdict = verdict, .answered = true, .answer_took_ms = took_ms});
}

static void probe(unsigned times, uint64_t own_ms, uint64_t other_ms)
{
    for (unsigned i = 0; i < times; i++) {
        now_ms += 500;
        observe(DISTANCE_OWN, VERDICT_UP, own_ms);
        observe(DELEGATE, VERDICT_UP, other_ms);
    }
    delegation_tick(&pair.delegation, &core);
}

static void appoint(void)
{
    const unsigned before = pair.n_arrived[GRANT_OFFER];
    probe(DISTANCE_SAMPLES, 21, 1);
    RUN_UNTIL(pair.n_arrived[GRANT_OFFER] > before);
}

static void on_closed(void *data)
{
    *(struct executor **)data = NULL;
}

static void open_executor(const char *name, struct executor **ret_executor)
{
    const struct executor_options options = {.loop = &loop,
                                             .controller = name,
                                             .group = "g",
                                             .passfile = "",
                                             .sslmode = "disable",
                                             .data = ret_executor,
                                             .done = on_done};
    assert_int_equal(executor_new(&options, ret_executor), ERR_OK);
}

static int set_up(void **state)
{
    (void)state;
    core_init(&core, "main");
    core.leads = true;
    core.term = TERM;
    core.format = 3;
    struct record *record = &core.record;
    record->settings = (struct settings){
        .cluster = "main", .login_user = "postgres", .login_dbname = "postgres", .probe_interval_ms = 500};
    record->nodes[0].spec = (struct node_spec){.name = "pg1"};
    record->nodes[STANDBY].spec = (struct node_spec){.name = "pg2", .host = "127.0.0.1", .port = server.port};
    record->adopted = true;
    record->primary = 0;
    record->n_rules = 1;
    record->recovery = (struct recovery){.step = STEP_PROMOTING, .candidate = STANDBY};

    const struct grant_link link = {.send = send_message};
    pair = (struct pair){.under_way = json_array()};
    open_executor("c1", &pair.leader);
    open_executor("c2", &pair.follower);
    delegation_start(&pair.delegation, pair.leader, link);
    pair.delegate = (struct delegate){.executor = pair.follower, .link = link};
    delegate_note_leader(&pair.delegate, LEADER, TERM);
    executor_enter_term(pair.leader, TERM);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    executor_close(pair.leader, on_closed);
    executor_close(pair.follower, on_closed);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    delegation_forget(&pair.delegation, "main");
    json_decref(pair.under_way);
    (void)ask("SELECT pg_advisory_unlock_all()");
    while (count_acting() > 0) {
        (void)usleep(1000);
    }
    return 0;
}

static void expect_done_by(const struct executor *executor, uint64_t id)
{
    RUN_UNTIL(pair.codes[id] != RUNNING);
    assert_int_equal(pair.codes[id], ERR_OK);
    assert_int_equal(pair.result.position.timeline, 1);
    assert_true(node_at(executor)->is_claimed);
    assert_int_equal(count_acting(), 1);
}

/* The leader's loop runs once after @ms, and receives nothing. */
static void look_after(uint64_t ms)
{
    now_ms += ms;
    action_wake(pair.leader->actions);
    (void)uv_run(&loop, UV_RUN_NOWAIT);
}

static void pass_until_taken_back(void)
{
    for (unsigned ticks = 0; ticks < 5; ticks++) {
        assert_non_null(pair.leader->actions->delegated);
        look_after(TICK_MS);
    }
    assert_null(pair.leader->actions->delegated);
}

/* No claim succeeds meanwhile, so the step lasts. */
static void take_lock(void)
{
    assert_int_equal(ask("SELECT pg_try_advisory_lock(" CLAIM_LOCK_KEY ")::int"), 1);
}

static void test_only_a_lasting_and_clear_gain_counts(void **state)
{
    (void)state;
    probe(DISTANCE_SAMPLES - 1, 21, 1); /* Too few. */
    probe(1, 1, 1);
    probe(DISTANCE_SAMPLES - 1, 80, 1); /* A busy leader. */
    probe(DISTANCE_SAMPLES, 4, 0);
    probe(DISTANCE_SAMPLES, 30, 20);
    assert_int_equal(json_array_size(pair.under_way), 0);
    probe(1, 30, 1);
    assert_int_equal(json_array_size(pair.under_way), 1);
}

static void test_nothing_is_delegated_before_format_3_or_outside_a_recovery(void **state)
{
    (void)state;
    core.format = 2;
    probe(DISTANCE_SAMPLES, 21, 1);
    assert_int_equal(json_array_size(pair.under_way), 0);
    core.format = 3;
    appoint();
    core.record.recovery.step = STEP_CLOSED;
    give(1);
    expect_done_by(pair.leader, 1);
    assert_int_equal(pair.n_arrived[GRANT_RUN], 0);
}

static void test_the_delegate_takes_the_claim_and_runs_one_step_after_another(void **state)
{
    (void)state;
    give(0);
    expect_done_by(pair.leader, 0);
    appoint();
    for (uint64_t id = 1; id <= 2; id++) {
        give(id);
        expect_done_by(pair.follower, id);
    }
    assert_null(node_at(pair.leader)->session);
}

static void test_r8_a_late_grant_neither_acts_nor_ends_the_leaders_session(void **state)
{
    (void)state;
    give(0);
    expect_done_by(pair.leader, 0);
    appoint();
    pair.held_types = 1U << GRANT_RUN | 1U << GRANT_CANCEL;
    give(1);
    pass_until_taken_back();
    expect_done_by(pair.leader, 1);

    pair.held_types = 1U << GRANT_CANCEL;
    RUN_UNTIL(pair.n_arrived[GRANT_REPORT] == 1);
    assert_int_not_equal(pair.reported_code, ERR_OK);
    assert_false(node_at(pair.follower)->is_claimed);
    expect_done_by(pair.leader, 1);
}

static void test_r8_each_grant_ends_the_session_of_another_delegate(void **state)
{
    (void)state;
    appoint();
    give(1);
    expect_done_by(pair.follower, 1);
    PGconn *other = PQconnectdb(
        PHRASE("host=127.0.0.1 port=%u user=postgres application_name=pgregent/g/%d", server.port, TERM));
    assert_int_equal(count_acting(), 2);
    give(2);
    expect_done_by(pair.follower, 2);
    PQfinish(other);
}

static void test_the_leader_repeats_a_step_whose_report_is_lost(void **state)
{
    (void)state;
    appoint();
    pair.held_types = 1U << GRANT_REPORT;
    give(1);
    RUN_UNTIL(pair.n_arrived[GRANT_RUN] == 1 && pair.follower->actions == NULL);
    deliver();
    pass_until_taken_back();
    expect_done_by(pair.leader, 1);
    pair.held_types = 0;
    deliver(); /* on_done() fails if it is called twice. */
}

static void test_a_long_step_stays_with_a_delegate_that_is_alive(void **state)
{
    (void)state;
    appoint();
    take_lock();
    give(1);
    for (unsigned i = 0; i < 1200; i++) { /* Two minutes. */
        now_ms += 100;
        observe(DELEGATE, VERDICT_UP, 1);
        delegation_tick(&pair.delegation, &core);
        turn();
    }
    (void)ask("SELECT pg_advisory_unlock_all()");
    expect_done_by(pair.follower, 1);
}

static void test_a_stall_of_the_leader_is_not_the_delegates_silence(void **state)
{
    (void)state;
    appoint();
    take_lock();
    give(1);
    RUN_UNTIL(pair.n_arrived[GRANT_PROGRESS] > 0);
    look_after(1000);
    (void)ask("SELECT pg_advisory_unlock_all()");
    expect_done_by(pair.follower, 1);
}

static void test_the_leader_takes_over_when_only_the_delegate_loses_the_server(void **state)
{
    (void)state;
    appoint();
    take_lock();
    give(1);
    RUN_UNTIL(pair.n_arrived[GRANT_PROGRESS] > 0);
    observe(DELEGATE, VERDICT_SUSPECT, 1);
    RUN_UNTIL(pair.n_arrived[GRANT_CANCEL] == 1);
    (void)ask("SELECT pg_advisory_unlock_all()");
    expect_done_by(pair.leader, 1);
}

static void test_a_delegate_that_has_failed_is_avoided_for_a_while(void **state)
{
    (void)state;
    appoint();
    (void)ask("SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity"
              " WHERE application_name LIKE 'pgregent/%'");
    give(1);
    expect_done_by(pair.leader, 1);
    assert_int_equal(pair.n_arrived[GRANT_REPORT], 1);
    probe(DISTANCE_SAMPLES, 21, 1);
    assert_int_equal(json_array_size(pair.under_way), 0);
    now_ms += 30000;
    appoint();
}

static void test_a_superseded_step_ends_at_the_delegate_although_its_cancel_is_lost(void **state)
{
    (void)state;
    appoint();
    take_lock();
    pair.held_types = 1U << GRANT_CANCEL;
    give(1);
    RUN_UNTIL(pair.n_arrived[GRANT_PROGRESS] > 0);
    give(2);
    RUN_UNTIL(pair.n_arrived[GRANT_REPORT] > 0);
    assert_int_equal(pair.codes[1], ERR_CANCELED);
    (void)ask("SELECT pg_advisory_unlock_all()");
    RUN_UNTIL(pair.codes[2] != RUNNING);
    assert_int_equal(pair.codes[2], ERR_OK);
}

static void test_a_new_term_ends_the_delegates_step_and_session(void **state)
{
    (void)state;
    appoint();
    take_lock();
    give(1);
    RUN_UNTIL(pair.n_arrived[GRANT_PROGRESS] > 0);
    delegate_note_leader(&pair.delegate, LEADER, TERM + 1);
    RUN_UNTIL(pair.follower->actions == NULL && count_acting() == 0);
    deliver();
    assert_int_equal(pair.n_arrived[GRANT_REPORT], 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_only_a_lasting_and_clear_gain_counts),
        TEST(test_nothing_is_delegated_before_format_3_or_outside_a_recovery),
        TEST(test_the_delegate_takes_the_claim_and_runs_one_step_after_another),
        TEST(test_r8_a_late_grant_neither_acts_nor_ends_the_leaders_session),
        TEST(test_r8_each_grant_ends_the_session_of_another_delegate),
        TEST(test_the_leader_repeats_a_step_whose_report_is_lost),
        TEST(test_a_long_step_stays_with_a_delegate_that_is_alive),
        TEST(test_a_stall_of_the_leader_is_not_the_delegates_silence),
        TEST(test_the_leader_takes_over_when_only_the_delegate_loses_the_server),
        TEST(test_a_delegate_that_has_failed_is_avoided_for_a_while),
        TEST(test_a_superseded_step_ends_at_the_delegate_although_its_cancel_is_lost),
        TEST(test_a_new_term_ends_the_delegates_step_and_session),
    };
    if (!pg_server_start(&server, "pgregent.stamp = 'none'")) {
        return 77;
    }
    admin = PQconnectdb(PHRASE("host=127.0.0.1 port=%u user=postgres dbname=postgres", server.port));
    (void)uv_loop_init(&loop);
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    (void)uv_loop_close(&loop);
    PQfinish(admin);
    pg_server_stop(&server);
    return failed;
}
