/* How `problems` are grouped, and what they may not claim. The four main cases are in tests/unit/golden/. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "base/json_stream.h"
#include "cluster/reasons.h"
#include "tests/unit/api_world.h"

/* What the reconcilers report. */
static json_t *reported_problems, *reported_nodes;

static void report(struct reconciler_report *ret_report)
{
    json_t *problems = json_deep_copy(reported_problems);
    assert_int_equal(json_array_extend(ret_report->problems, problems), 0);
    assert_int_equal(json_object_update(ret_report->nodes, reported_nodes), 0);
    json_decref(problems);
}

static void add(enum report_level level, const char *node, const char *code, const char *subject)
{
    problem_list_add(reported_problems, level, node, PROBLEM(code, subject, .message = "something"));
}

static void set_node(const char *name, const char *json)
{
    assert_int_equal(json_object_set_new(reported_nodes, name, json_loads(json, 0, NULL)), 0);
}

/* pgN, cN and the pooler dbN share a host. c1 leads. */
static int set_up(void **state)
{
    (void)world_open(state);
    struct world *world = *state;
    struct record *record = &world->core.record;
    world->core.leads = true;
    world->report = report;
    record->settings.n_frontends = NODES;
    for (unsigned i = 0; i < NODES; i++) {
        struct frontend_spec *frontend = &record->settings.frontends[i];
        (void)snprintf(record->nodes[i].spec.host, HOST_SIZE, "10.0.0.1%u", i + 1);
        (void)snprintf(frontend->name, sizeof frontend->name, "db%u", i + 1);
        (void)snprintf(frontend->dsn, sizeof frontend->dsn, "postgresql://10.0.0.1%u:6432/app", i + 1);
    }
    world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
    reported_problems = json_array();
    reported_nodes = json_object();
    return 0;
}

static int tear_down(void **state)
{
    json_decref(reported_problems);
    json_decref(reported_nodes);
    return world_close(state);
}

static json_t *read_status(struct world *world)
{
    char *text = api_describe(world->api, &world->core);
    json_t *status = json_loads(text, 0, NULL);
    free(text);
    assert_non_null(status);
    return status;
}

/* @expected: "cause(subject) >consequence(subject) other_cause()" */
static void expect_problems(struct world *world, const char *expected)
{
    json_t *status = read_status(world), *problems = json_object_get(status, "problems");
    const json_t *last_cause = NULL;
    char outline[1024] = "";
    for (size_t i = 0; i < json_array_size(problems); i++) {
        const json_t *problem = json_array_get(problems, i), *cause = json_object_get(problem, "cause");
        size_t used = strlen(outline);
        (void)snprintf(outline + used, sizeof outline - used, "%s%s%s(%s)", i == 0 ? "" : " ",
                       json_is_null(cause) ? "" : ">", json_text_at(problem, "reason_code"),
                       json_text_at(problem, "subject"));
        if (json_is_null(cause)) {
            last_cause = problem;
        } else {
            assert_string_equal(json_text_at(cause, "reason_code"), json_text_at(last_cause, "reason_code"));
            assert_string_equal(json_text_at(cause, "subject"), json_text_at(last_cause, "subject"));
        }
    }
    json_decref(status);
    assert_string_equal(outline, expected);
}

static void expect_member(struct world *world, const char *array, size_t index, const char *key,
                          const char *expected)
{
    json_t *status = read_status(world);
    assert_string_equal(json_text_at(json_array_get(json_object_get(status, array), index), key), expected);
    json_decref(status);
}

static void test_a_host_is_down_only_if_all_its_parts_are_silent(void **state)
{
    struct world *world = *state;
    world_silence(world, PG3);
    expect_problems(world, "standby_down(pg3)");
    world->raft.peers[1].connected = false;
    expect_problems(world, "host_down(pg3) >standby_down(pg3) >controller_down(c3)");
    set_node("pg3", "{\"agent\": {\"reachable\": true}}");
    expect_problems(world, "standby_down(pg3) controller_down(c3)");
    set_node("pg3", "{\"agent\": {\"reachable\": false}}");
    expect_member(world, "problems", 0, "detail",
                  "Nothing answers at 10.0.0.13: PostgreSQL, the agent of pg3, controller c3.");
    struct opinion *newest = &world->core.opinions[1][PG3];
    newest->at_ms = ++world->core.now_ms;
    (void)strcpy(newest->reason_code, REASON_CONNECTION_REFUSED);
    expect_problems(world, "standby_down(pg3) controller_down(c3)");
    newest->reason_code[0] = '\0'; /* As from release 0.2.0. */
    expect_problems(world, "host_down(pg3) >standby_down(pg3) >controller_down(c3)");
}

static void test_a_silent_server_alone_is_no_lost_host(void **state)
{
    struct world *world = *state;
    (void)strcpy(world->core.record.nodes[PG3].spec.host, "10.0.1.3");
    world->raft.peers[1].connected = false;
    world_silence(world, PG3);
    expect_problems(world, "standby_down(pg3) controller_down(c3)");
}

static void test_the_host_that_answers_is_never_down(void **state)
{
    struct world *world = *state;
    world_silence(world, PG1);
    set_node("pg1", "{\"agent\": {\"reachable\": false}}");
    expect_problems(world, "primary_down(pg1) >failover_pending(pg1)");
}

static void test_a_chain_ends_under_its_first_cause_and_other_problems_stay_apart(void **state)
{
    struct world *world = *state;
    add(REPORT_WARNING, NULL, REASON_FRONTEND_UNREACHABLE, "db2");
    add(REPORT_WARNING, NULL, REASON_QUORUM_BESIDE_PRIMARY, "pg1");
    add(REPORT_WARNING, NULL, REASON_HOOK_CHECK_FAILED, "pool@c3");
    add(REPORT_WARNING, NULL, REASON_FRONTEND_UNREACHABLE, "db3");
    add(REPORT_WARNING, "pg3", REASON_POOLER_CLOSED, "pg3");
    add(REPORT_ERROR, "pg2", REASON_DATA_MISSING, "pg2");
    world->raft.peers[1].connected = false;
    expect_problems(world, "data_missing(pg2) controller_down(c3) >quorum_beside_primary(pg1) "
                           ">hook_check_failed(pool@c3) >frontend_unreachable(db3) >pooler_closed(pg3) "
                           "frontend_unreachable(db2)");
}

static void test_a_missing_quorum_comes_first(void **state)
{
    struct world *world = *state;
    world->core.leads = world->raft.is_leader = false;
    world->raft.leader_id = 0;
    world->raft.peers[0].connected = world->raft.peers[1].connected = false;
    add(REPORT_WARNING, NULL, REASON_FRONTEND_UNREACHABLE, "db1");
    add(REPORT_WARNING, "pg1", REASON_POOLER_CLOSED, "pg1");
    world_silence(world, PG2);
    expect_problems(
        world,
        "no_quorum() >frontend_unreachable(db1) >pooler_closed(pg1) host_down(pg2) >standby_down(pg2)");
    assert_int_equal(json_array_remove(reported_problems, 1), 0); /* No agent is asked without a leader. */
    expect_problems(world, "no_quorum() >frontend_unreachable(db1) host_down(pg2) >standby_down(pg2)");
}

static void test_only_a_lost_host_takes_the_level_of_its_consequences(void **state)
{
    struct world *world = *state;
    world_silence(world, PG2);
    world_silence(world, PG3);
    world_stream(world, 0);
    expect_problems(world, "standby_down(pg2) >commits_waiting(pg1) standby_down(pg3)");
    expect_member(world, "problems", 0, "level", "warning");
    world->raft.peers[0].connected = false;
    expect_member(world, "problems", 0, "reason_code", REASON_HOST_DOWN);
    expect_member(world, "problems", 0, "level", "error");
}

static void test_an_asynchronous_standby_explains_no_shortage(void **state)
{
    struct world *world = *state;
    add(REPORT_WARNING, NULL, REASON_NO_SPARE_STANDBY, NULL);
    world_see(world, PG3, VERDICT_DOWN, 0);
    expect_problems(world, "standby_down(pg3) >no_spare_standby()");
    world->core.record.nodes[PG3].spec.sync = false;
    expect_problems(world, "standby_down(pg3) no_spare_standby()");
}

static void test_a_node_is_being_rewound_only_while_it_is(void **state)
{
    struct world *world = *state;
    world_see(world, PG3, VERDICT_DOWN, 0);
    world->core.record.nodes[PG3].duty = DUTY_REJOIN;
    world->core.tasks[COMMAND_REJOIN][PG3].state = TASK_RUNNING;
    expect_member(world, "problems", 0, "message", "pg3 is rejoining as a standby of pg1");
    set_node("pg3", "{\"progress\": {\"phase\": \"starting\"}}");
    expect_member(world, "problems", 0, "message", "pg3 is rejoining as a standby of pg1");
    set_node("pg3", "{\"progress\": {\"phase\": \"rewinding\"}}");
    expect_member(world, "problems", 0, "message", "pg3 is being rewound from pg1");
    expect_member(world, "nodes", PG3, "repair", "running");
    world_silence(world, PG3);
    expect_problems(world, "node_not_answering(pg3) >repair_needed(pg3)");
    expect_member(world, "nodes", PG3, "repair", "waiting");
}

static void test_a_hook_is_not_retried_for_what_was_removed(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    static const struct {
        const char *name, *node, *problems;
    } cases[] = {
        {"pool@c3", "", "hook_failed(pool@c3)"},
        {"pool@c4", "", ""},
        {"frontend:db3", "", "hook_failed(frontend:db3)"},
        {"frontend:db4", "", ""},
        {"vip", "pg3", "hook_failed(vip)"},
        {"vip", "pg4", ""},
    };
    record->n_ledger = 1;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        record->ledger[0] = (struct hook_result){
            .event = HOOK_REPLICAS, .epoch = record->epoch, .attempts = 1, .exit_code = 1};
        (void)snprintf(record->ledger[0].name, NAME_SIZE, "%s", cases[i].name);
        (void)snprintf(record->ledger[0].node, NAME_SIZE, "%s", cases[i].node);
        expect_problems(world, cases[i].problems);
        expect_member(world, "hooks", 0, "state", *cases[i].problems == '\0' ? "failed" : "retrying");
    }
    record->ledger[0].node[0] = '\0';
    world->core.hooks[HOOK_REPLICAS].state = TASK_DONE;
    expect_member(world, "problems", 0, "hint", "Fix the cause, then run \"pgregent hooks main retry vip\".");
    record->ledger[0].exit_code = 0; /* An operator has asked for another run. */
    expect_problems(world, "");

    record->ledger[0].event = HOOK_CHECK;
    expect_member(world, "hooks", 0, "state", "failed");
}

static void test_a_primary_that_a_switchover_has_stopped_is_no_problem(void **state)
{
    struct world *world = *state;
    struct recovery *recovery = &world->core.record.recovery;
    *recovery = (struct recovery){.id = 1,
                                  .kind = RECOVERY_SWITCHOVER,
                                  .step = STEP_BEGUN,
                                  .attempts = 1,
                                  .old_primary = PG1,
                                  .old_primary_name = "pg1"};
    world->core.step_since_ms = world->core.now_ms;
    world_see(world, PG1, VERDICT_DOWN, 0);
    expect_problems(world, "recovery_running(pg1)");

    recovery->attempts = 2; /* It is being rolled back, and needs that server. */
    expect_problems(world, "primary_down(pg1) recovery_running(pg1)");
    recovery->restarts = true;
    expect_problems(world, "recovery_running(pg1)");
    world_silence(world, PG1);
    expect_problems(world, "primary_down(pg1) recovery_running(pg1)");
}

static void test_what_keeps_the_controllers_from_a_server_is_the_cause(void **state)
{
    struct world *world = *state;
    add(REPORT_WARNING, "pg2", REASON_STANDBY_IMPAIRED, "pg2");
    add(REPORT_WARNING, "pg2", REASON_CANNOT_MANAGE, "c3");
    add(REPORT_WARNING, "pg2", REASON_LOGIN_REFUSED, "pg2");
    add(REPORT_WARNING, "pg3", REASON_STANDBY_IMPAIRED, "pg3");
    add(REPORT_WARNING, "pg3", REASON_SETTINGS_DAMAGED, "pg3");
    expect_problems(world, "login_refused(pg2) >standby_impaired(pg2) >controller_cannot_manage(c3) "
                           "settings_damaged(pg3) >standby_impaired(pg3)");
}

static void test_a_rolling_restart_explains_the_missing_standby(void **state)
{
    add(REPORT_WARNING, NULL, REASON_NO_SPARE_STANDBY, NULL);
    add(REPORT_NOTICE, "pg3", REASON_RESTART_RUNNING, "pg3");
    expect_problems(*state, "restart_running(pg3) >no_spare_standby()");
}

static void test_a_drained_standby_is_synchronous_until_it_has_left(void **state)
{
    struct world *world = *state;
    world->core.record.nodes[PG3].drained = true;
    expect_member(world, "problems", 0, "message",
                  "pg3 is drained and is not promoted, but is still synchronous");
}

static void test_a_restore_explains_what_it_has_stopped(void **state)
{
    struct world *world = *state;
    problem_list_add(reported_problems, REPORT_WARNING, NULL,
                     PROBLEM(.code = "restore_running", .message = "something", .hint = "Wait."));
    add(REPORT_WARNING, "pg3", REASON_SERVER_STOPPED, "pg3");
    expect_problems(world, "restore_running() server_stopped(pg3)");
    world->core.record.paused = true;
    expect_problems(world, "cluster_paused() restore_running() server_stopped(pg3)");
    (void)snprintf(world->core.record.pause_reason, sizeof world->core.record.pause_reason,
                   RESTORE_PAUSE_REASON);
    expect_problems(world, "restore_running() >cluster_paused() >server_stopped(pg3)");
    expect_member(world, "problems", 1, "hint", "Wait.");
}

static void test_a_leader_that_reaches_no_majority_is_none(void **state)
{
    struct world *world = *state;
    world->raft.is_leader = true;
    world->raft.peers[0].last_contact_ms = world->raft.peers[1].last_contact_ms = 20000;
    expect_problems(world, "no_quorum()");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_leader_that_reaches_no_majority_is_none),
        TEST(test_a_restore_explains_what_it_has_stopped),
        TEST(test_a_host_is_down_only_if_all_its_parts_are_silent),
        TEST(test_a_silent_server_alone_is_no_lost_host),
        TEST(test_the_host_that_answers_is_never_down),
        TEST(test_a_chain_ends_under_its_first_cause_and_other_problems_stay_apart),
        TEST(test_a_missing_quorum_comes_first),
        TEST(test_only_a_lost_host_takes_the_level_of_its_consequences),
        TEST(test_an_asynchronous_standby_explains_no_shortage),
        TEST(test_a_node_is_being_rewound_only_while_it_is),
        TEST(test_a_hook_is_not_retried_for_what_was_removed),
        TEST(test_a_primary_that_a_switchover_has_stopped_is_no_problem),
        TEST(test_what_keeps_the_controllers_from_a_server_is_the_cause),
        TEST(test_a_rolling_restart_explains_the_missing_standby),
        TEST(test_a_drained_standby_is_synchronous_until_it_has_left),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
