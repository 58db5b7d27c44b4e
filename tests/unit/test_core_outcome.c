/* What the core does about a primary, standby or link that half works (R12, R13). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "controller/core/status.h"
#include "tests/unit/core_world.h"

enum { OTHERS = 1U << 2 | 1U << 3, ALL = 1U << 1 | OTHERS }; /* The first controller leads. */

static void obstruct(struct world *w, uint32_t node, enum obstacle_kind obstacle, unsigned controllers)
{
    w->servers[node].obstacle = obstacle;
    w->servers[node].obstructed_for = controllers;
}

static void set_streaming(struct world *w, bool is_streaming)
{
    w->failing = is_streaming ? COMMAND_NONE : COMMAND_FOLLOW;
    w->servers[PG2].follows = w->servers[PG3].follows = is_streaming ? PG1 : NO_NODE;
}

static void test_a_primary_without_standbys_is_replaced_although_they_return_for_moments(void **state)
{
    (void)state;
    struct world *w = new_world();
    pass(w, 60000);
    set_streaming(w, false);
    pass(w, 4000);
    set_streaming(w, true);
    pass(w, 200);
    assert_int_equal(w->core.record.recovery.id, 0);
    set_streaming(w, false);
    pass(w, 2000);
    assert_int_equal(w->core.record.recovery.id, 1);
}

static void test_standbys_that_can_follow_no_primary_cost_only_degrade_after(void **state)
{
    (void)state;
    for (int is_known = 0; is_known <= 1; is_known++) {
        struct world *w = new_world();
        pass(w, 60000);
        w->counts_holders = true;
        feed(w, &(struct event){.kind = EVENT_LOCKED_OUT,
                                .nodes = is_known ? NODE_BIT(PG2) | NODE_BIT(PG3) : 0});
        set_streaming(w, false);
        for (uint32_t i = 0; i < NODES; i++) {
            w->servers[i].is_catching_up = true;
        }
        pass(w, 29000);
        assert_int_equal(record_newest_rule(&w->core.record)->acks, 1);
        pass(w, 2000);
        assert_int_equal(record_newest_rule(&w->core.record)->acks, 0);
        assert_int_equal(w->core.record.recovery.id, !is_known);
    }
}

static void test_a_standby_that_vanishes_before_its_rule_is_proven_costs_only_degrade_after(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.settings.degrade_after_ms = 10000;
    w->servers[PG2].alive = w->servers[PG3].alive = false;
    pass(w, 60000);
    assert_string_equal(w->servers[PG1].list, "");
    w->counts_holders = true;
    w->failing = COMMAND_PROVE;
    w->servers[PG2].alive = true;
    pass(w, 2000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
    assert_int_equal(w->core.record.n_rules, 2);
    w->servers[PG2].alive = false;
    pass(w, 9000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
    pass(w, 2000);
    assert_string_equal(w->servers[PG1].list, "");
}

static void test_a_stalled_disk_causes_neither_an_early_failover_nor_asynchronous_commits(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.settings.degrade_after_ms = 10000;
    w->core.record.settings.storage_hung_after_ms = 5000;
    obstruct(w, PG1, OBSTACLE_WAL, ALL);
    set_streaming(w, false);
    pass(w, 50000);
    assert_int_equal(w->core.record.recovery.id, 0);
    assert_int_equal(record_newest_rule(&w->core.record)->acks, 1);
    pass(w, 20000);
    assert_int_equal(w->core.record.recovery.id, 1);
}

static void test_a_leader_behind_the_fault_hands_on(void **state)
{
    (void)state;
    for (int is_common = 0; is_common <= 1; is_common++) {
        struct world *w = new_world();
        obstruct(w, PG1, OBSTACLE_NETWORK, is_common ? ALL : OTHERS);
        pass(w, 3000);
        assert_int_equal(w->ran[COMMAND_TRANSFER], !is_common);
    }
}

static void test_a_failover_returns_late_to_a_primary_whose_fault_persists(void **state)
{
    (void)state;
    struct world *w = new_world();
    pass(w, 60000);
    w->stuck = COMMAND_FREEZE;
    obstruct(w, PG1, OBSTACLE_ERRORS, ALL);
    w->servers[PG1].is_hung = true;
    pass(w, 500);
    w->servers[PG1].is_hung = false;
    pass(w, 10000);
    assert_int_equal(w->core.record.recovery.step, STEP_BEGUN);
    pass(w, 6000);
    assert_int_equal(w->core.record.recovery.candidate, PG1);
}

static void test_a_standby_that_loses_packets_is_not_waited_for(void **state)
{
    (void)state;
    struct world *w = new_world();
    obstruct(w, PG2, OBSTACLE_NETWORK, ALL);
    pass(w, 2000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg3_e1\")");
    expect_readable(w, NODE_BIT(PG3));
    assert_true(core_is_to_be_avoided(&w->core, PG2));
    obstruct(w, PG1, OBSTACLE_NETWORK, ALL); /* No other pooler is better then. */
    pass(w, 500);
    assert_false(core_is_to_be_avoided(&w->core, PG2));
}

static void test_commits_prefer_a_lossy_standby_to_none_until_it_has_stalled_them(void **state)
{
    (void)state;
    struct world *w = new_world();
    obstruct(w, PG2, OBSTACLE_NETWORK, ALL);
    pass(w, 2000);
    w->servers[PG3].alive = false;
    pass(w, 60000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
    w->servers[PG2].is_catching_up = true;
    pass(w, 40000);
    w->servers[PG2].is_catching_up = false;
    pass(w, 10000);
    assert_string_equal(w->servers[PG1].list, "");
    obstruct(w, PG2, OBSTACLE_NONE, 0);
    pass(w, 2000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_primary_without_standbys_is_replaced_although_they_return_for_moments),
        cmocka_unit_test(test_standbys_that_can_follow_no_primary_cost_only_degrade_after),
        cmocka_unit_test(test_a_standby_that_vanishes_before_its_rule_is_proven_costs_only_degrade_after),
        cmocka_unit_test(test_a_stalled_disk_causes_neither_an_early_failover_nor_asynchronous_commits),
        cmocka_unit_test(test_a_leader_behind_the_fault_hands_on),
        cmocka_unit_test(test_a_failover_returns_late_to_a_primary_whose_fault_persists),
        cmocka_unit_test(test_a_standby_that_loses_packets_is_not_waited_for),
        cmocka_unit_test(test_commits_prefer_a_lossy_standby_to_none_until_it_has_stalled_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
