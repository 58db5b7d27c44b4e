/* "Can fail over now": what blocks a failover, what only limits it, and what is merely a warning. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "cluster/reasons.h"
#include "controller/diagnosis/check/check.h"
#include "controller/diagnosis/check/readiness.h"
#include "tests/unit/api_world.h"

static struct readiness_input input;
static struct readiness readiness;

static int set_up(void **state)
{
    int rv = world_open(state);
    struct world *world = *state;
    world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
    input = (struct readiness_input){
        .core = &world->core, .raft = &world->raft, .own_peer_address = "10.0.0.11:7431", .is_checked = true};
    return rv;
}

static void expect(enum readiness_state state, bool is_ready, const char *code, const char *subject)
{
    readiness_judge(&input, &readiness);
    assert_string_equal(readiness.obstacle.code, code);
    assert_string_equal(readiness.obstacle.subject, subject);
    assert_int_equal(readiness.state, state);
    assert_int_equal(readiness.is_ready, is_ready);
}

static void test_a_quorum_that_needs_the_primarys_host_is_no_plain_yes(void **state)
{
    struct world *world = *state;
    input.own_peer_address = "10.0.1.1:7431";
    expect(READINESS_READY, true, "", "");
    world->raft.peers[1].connected = false;
    expect(READINESS_LIMITED, true, REASON_QUORUM_BESIDE_PRIMARY, "pg1");
    assert_non_null(strstr(readiness.reason, "but not if the whole host of pg1 fails"));
    assert_non_null(strstr(readiness.obstacle.hint, "start those that are down"));
    world->raft.peers[0].connected = false;
    expect(READINESS_BLOCKED, false, REASON_NO_QUORUM, "");
}

static void test_a_failing_hook_blocks_no_failover(void **state)
{
    struct world *world = *state;
    static struct finding down = {.level = FINDING_ERROR,
                                  .what = "hook pooler: no console",
                                  .code = REASON_HOOK_CHECK_FAILED,
                                  .subject = "pooler"};
    input.hooks = (struct problems){.n = 1, .list = &down};
    expect(READINESS_LIMITED, false, REASON_HOOK_CHECK_FAILED, "pooler");
    world->core.record.paused = true;
    expect(READINESS_BLOCKED, false, REASON_CLUSTER_PAUSED, "");
    assert_int_equal(readiness.n_warnings, 1);
}

static void test_a_hooks_warning_does_not_send_the_reader_to_check(void **state)
{
    (void)state;
    static struct finding warning = {.level = FINDING_WARNING, .what = "hook pooler: session pooling"};
    input.hooks = (struct problems){.n = 1, .list = &warning};
    expect(READINESS_READY, true, "", "");
    assert_int_equal(readiness.n_warnings, 1);
    assert_string_equal(readiness.warnings[0].problem.message, warning.what);
    assert_string_equal(readiness.warnings[0].problem.hint, "");
}

static void test_what_blocks_comes_before_what_limits(void **state)
{
    (void)state;
    static struct finding findings[] = {{.node = "pg2",
                                         .subject = "pg2",
                                         .code = "candidate_read_only",
                                         .effects = EFFECT_UNFIT,
                                         .what = "read-only"},
                                        {.node = "pg3",
                                         .subject = "pg3",
                                         .code = "missing_privilege",
                                         .effects = EFFECT_UNUSABLE,
                                         .what = "no grant",
                                         .mend = "GRANT;"}};
    input.nodes = (struct problems){.n = 1, .list = findings};
    expect(READINESS_LIMITED, false, "candidate_read_only", "pg2");
    input.nodes.n = 2;
    expect(READINESS_BLOCKED, false, "missing_privilege", "pg3");
    assert_string_equal(readiness.reason, "pg3: no grant. Fix: GRANT;");
    assert_string_equal(readiness.obstacle.hint, "GRANT;");
    assert_int_equal(readiness.n_warnings, 1);
    assert_string_equal(readiness.warnings[0].node, "pg2");
}

static void test_a_fault_that_the_probes_see_is_not_repeated(void **state)
{
    struct world *world = *state;
    static struct finding paused = {
        .node = "pg2", .code = REASON_REPLAY_PAUSED, .effects = EFFECT_SHOWN, .what = "paused"};
    input.nodes = (struct problems){.n = 1, .list = &paused};
    readiness_judge(&input, &readiness);
    assert_int_equal(readiness.n_warnings, 1);
    world->core.seen[PG2].observation.replay_paused = true;
    readiness_judge(&input, &readiness);
    assert_int_equal(readiness.n_warnings, 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, world_close)
    const struct CMUnitTest tests[] = {
        TEST(test_a_quorum_that_needs_the_primarys_host_is_no_plain_yes),
        TEST(test_a_failing_hook_blocks_no_failover),
        TEST(test_a_hooks_warning_does_not_send_the_reader_to_check),
        TEST(test_what_blocks_comes_before_what_limits),
        TEST(test_a_fault_that_the_probes_see_is_not_repeated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
