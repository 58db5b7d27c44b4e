/* When a leader that is far from the servers hands leadership on, and to whom. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "controller/service/daemon/leadership.h"

enum { DB1 = 1, DB2, WITNESS, STEP_MS = 500, HOUR_MS = 3600000 };

static struct core core;
static struct raftlog_status raft;
static struct members members;
static struct leadership leadership;
static struct leadership_input input;
static nodeset reached[WITNESS + 1]; /* By the id of a controller. */

static void elect(uint32_t id)
{
    raft = (struct raftlog_status){.self_id = id, .is_leader = true, .term = raft.term + 1};
    for (unsigned i = 0; i < members.n; i++) {
        if (members.list[i].id != id) {
            raft.peers[raft.n_peers++] =
                (struct raftlog_peer_status){.member = members.list[i], .voter = true, .connected = true};
        }
    }
}

/* db1 is the primary, in east. db2 is in west. The witness leads, from north. */
static int start(void **state)
{
    static const char *const names[] = {"db1", "db2", "witness"}, *const sites[] = {"east", "west", "north"};
    static const struct core *const cores[] = {&core};
    (void)state;
    core_init(&core, "main");
    core.record.adopted = true;
    core.record.primary = 0;
    core.record.settings.probe_interval_ms = STEP_MS;
    core.n_controllers = members.n = WITNESS;
    for (unsigned i = 0; i < WITNESS; i++) {
        core.controllers[i] = members.list[i].id = i + 1;
        reached[i + 1] = NODE_BIT(0) | NODE_BIT(1);
        members.placements[i].is_witness = i + 1 == WITNESS;
        (void)snprintf(members.list[i].name, sizeof members.list[i].name, "%s", names[i]);
        (void)snprintf(members.placements[i].site, NAME_SIZE, "%s", sites[i]);
        (void)snprintf(core.record.nodes[i].spec.name, NAME_SIZE, "%s", i + 1 == WITNESS ? "" : names[i]);
        (void)snprintf(core.record.nodes[i].spec.site, NAME_SIZE, "%s", sites[i]);
    }
    leadership = (struct leadership){0};
    input = (struct leadership_input){
        .raft = &raft, .members = &members, .cores = cores, .n_cores = 1, .now_ms = HOUR_MS};
    elect(WITNESS);
    return 0;
}

/* Returns the first heir within @limit_ms, or 0. */
static uint32_t run(uint64_t limit_ms)
{
    uint32_t heir_id = 0;
    for (uint64_t end_ms = input.now_ms + limit_ms; heir_id == 0 && input.now_ms < end_ms;) {
        core.now_ms = input.now_ms += STEP_MS;
        for (unsigned c = 0; c < core.n_controllers; c++) {
            for (uint32_t i = 0; i < 2; i++) {
                core.opinions[c][i].at_ms = core.now_ms;
                core.opinions[c][i].verdict = (reached[c + 1] & NODE_BIT(i)) != 0 ? VERDICT_UP : VERDICT_DOWN;
            }
        }
        heir_id = leadership_decide(&leadership, &input);
    }
    return heir_id;
}

static void expect_after_settling(uint32_t heir_id)
{
    assert_int_equal(run(LEADERSHIP_SETTLE_MS), 0);
    assert_int_equal(run(STEP_MS), heir_id);
}

static void test_a_witness_hands_on_to_the_standbys_host(void **state)
{
    (void)state;
    expect_after_settling(DB2);
}

static void test_a_leader_beside_any_server_stays(void **state)
{
    (void)state;
    elect(DB1);
    assert_int_equal(run(HOUR_MS), 0);
    elect(DB2);
    reached[DB1] = reached[DB2] = NODE_BIT(0); /* Even while that server is down. */
    assert_int_equal(run(HOUR_MS), 0);
}

static void test_without_sites_only_a_witness_hands_on(void **state)
{
    (void)state;
    for (unsigned i = 0; i < members.n; i++) {
        members.placements[i].site[0] = core.record.nodes[i].spec.site[0] = '\0';
    }
    expect_after_settling(DB2);
    members.placements[WITNESS - 1].is_witness = false;
    assert_int_equal(run(HOUR_MS), 0);
}

static void test_any_controller_in_a_site_without_servers_hands_on(void **state)
{
    (void)state;
    members.placements[WITNESS - 1].is_witness = false;
    expect_after_settling(DB2);
}

static void test_nothing_moves_during_a_recovery_or_a_restart(void **state)
{
    (void)state;
    core.record.recovery.id = 1;
    core.record.recovery.step = STEP_COMMITTED;
    assert_int_equal(run(HOUR_MS), 0);
    core.record.recovery.step = STEP_CLOSED;
    core.record.restart.phase = RESTART_STARTING;
    assert_int_equal(run(HOUR_MS), 0);
    core.record.restart.phase = RESTART_NONE;
    expect_after_settling(DB2);
}

static void test_a_leader_that_is_locked_out_hands_on_at_any_time_to_one_that_is_not(void **state)
{
    (void)state;
    elect(DB1);
    input.locked_out = 7;
    assert_int_equal(run(HOUR_MS), 0);
    input.locked_out = 3;
    input.has_requests = true;
    core.record.restart.phase = RESTART_NONE + 1;
    assert_int_equal(run(LEADERSHIP_LOCKED_OUT_MS + STEP_MS), WITNESS);

    elect(WITNESS);
    input.has_requests = false;
    core.record.restart.phase = RESTART_NONE;
    assert_int_equal(run(HOUR_MS), 0);
    input.locked_out = 2;
    expect_after_settling(DB1);
}

static void test_a_request_or_a_repair_delays_it(void **state)
{
    (void)state;
    input.has_requests = true;
    assert_int_equal(run(HOUR_MS), 0);
    input.has_requests = false;
    core.tasks[COMMAND_REJOIN][1].state = TASK_RUNNING;
    assert_int_equal(run(HOUR_MS), 0);
    core.tasks[COMMAND_REJOIN][1].state = TASK_DONE;
    assert_int_equal(run(STEP_MS), DB2);
}

static void test_it_waits_until_commits_have_degraded(void **state)
{
    (void)state;
    core.record.n_rules = core.record.settings.acks = core.record.rules[0].acks = 1;
    core.shortage_since_ms = input.now_ms;
    assert_int_equal(run(HOUR_MS), 0);
    core.record.rules[0].acks = 0;
    assert_int_equal(run(STEP_MS), DB2);
}

static void test_a_node_that_stops_answering_starts_the_wait_again(void **state)
{
    (void)state;
    assert_int_equal(run(LEADERSHIP_SETTLE_MS), 0);
    reached[WITNESS] = NODE_BIT(1);
    expect_after_settling(DB2);
}

static void test_the_heir_is_up_and_reaches_what_the_leader_does(void **state)
{
    (void)state;
    reached[DB2] = NODE_BIT(1);
    raft.peers[0].connected = false;
    assert_int_equal(run(HOUR_MS), 0);
    raft.peers[0].connected = true;
    expect_after_settling(DB1);
}

static void test_leadership_that_keeps_coming_back_is_offered_ever_more_seldom(void **state)
{
    (void)state;
    unsigned n_transfers = 0;
    uint32_t last_id = 0;
    for (uint64_t end_ms = input.now_ms + HOUR_MS; input.now_ms < end_ms; n_transfers++) {
        uint32_t heir_id = run(HOUR_MS);
        assert_true(heir_id != 0 && heir_id != last_id);
        last_id = heir_id;
        elect(WITNESS);
    }
    assert_in_range(n_transfers, 6, 12);

    input.now_ms += HOUR_MS; /* This time the heir has kept it. */
    elect(WITNESS);
    assert_int_equal(run(LEADERSHIP_SETTLE_MS + 2 * STEP_MS), DB2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_a_witness_hands_on_to_the_standbys_host, start),
        cmocka_unit_test_setup(test_a_leader_beside_any_server_stays, start),
        cmocka_unit_test_setup(test_without_sites_only_a_witness_hands_on, start),
        cmocka_unit_test_setup(test_any_controller_in_a_site_without_servers_hands_on, start),
        cmocka_unit_test_setup(test_nothing_moves_during_a_recovery_or_a_restart, start),
        cmocka_unit_test_setup(test_a_leader_that_is_locked_out_hands_on_at_any_time_to_one_that_is_not,
                               start),
        cmocka_unit_test_setup(test_a_request_or_a_repair_delays_it, start),
        cmocka_unit_test_setup(test_it_waits_until_commits_have_degraded, start),
        cmocka_unit_test_setup(test_a_node_that_stops_answering_starts_the_wait_again, start),
        cmocka_unit_test_setup(test_the_heir_is_up_and_reaches_what_the_leader_does, start),
        cmocka_unit_test_setup(test_leadership_that_keeps_coming_back_is_offered_ever_more_seldom, start),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
