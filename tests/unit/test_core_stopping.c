/* Nodes that their hosts are about to stop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "controller/core/status.h"
#include "tests/unit/core_world.h"

static void set_stopping(struct world *w, nodeset nodes)
{
    feed(w, &(struct event){.kind = EVENT_STOPPING, .nodes = nodes});
}

static nodeset listed(const struct world *w)
{
    return rule_members(record_newest_rule(&w->core.record));
}

static struct world *new_world_without_pg3(void)
{
    struct world *w = new_world();
    w->servers[PG3].alive = false;
    pass(w, 10000);
    assert_int_equal(listed(w), NODE_BIT(PG2));
    return w;
}

static void test_standby_leaves_at_once_and_returns(void **state)
{
    (void)state;
    struct world *w = new_world();
    assert_false(core_has_left(&w->core, PG3));
    set_stopping(w, NODE_BIT(PG3));
    assert_int_equal(listed(w), NODE_BIT(PG2));
    expect_readable(w, NODE_BIT(PG2));
    assert_true(core_has_left(&w->core, PG3));
    set_stopping(w, 0);
    assert_int_equal(listed(w), NODE_BIT(PG2) | NODE_BIT(PG3));
    expect_readable(w, NODE_BIT(PG2) | NODE_BIT(PG3));
}

static void test_standby_has_not_left_before_the_rule_is_proven(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->failing = COMMAND_PROVE;
    set_stopping(w, NODE_BIT(PG3));
    pass(w, 500);
    assert_false(core_has_left(&w->core, PG3));
    w->failing = COMMAND_NONE;
    pass(w, 1000);
    assert_true(core_has_left(&w->core, PG3));
}

static void test_standby_waits_for_one_run_of_the_replicas_hooks(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->slow = HOOK_REPLICAS;
    set_stopping(w, NODE_BIT(PG3));
    pass(w, 500);
    assert_false(core_has_left(&w->core, PG3));

    w = new_world();
    w->refused = HOOK_REPLICAS;
    set_stopping(w, NODE_BIT(PG3));
    assert_true(core_has_left(&w->core, PG3));
}

static void test_standby_that_commits_need_stays_listed_and_may_go(void **state)
{
    (void)state;
    struct world *w = new_world();
    set_stopping(w, NODE_BIT(PG2) | NODE_BIT(PG3));
    pass(w, 60000);
    assert_int_equal(record_newest_rule(&w->core.record)->acks, 1);
    assert_int_equal(nodeset_count(listed(w)), 1);
    assert_true(core_has_left(&w->core, PG2));
    assert_true(core_has_left(&w->core, PG3));
}

static void test_last_standby_leaves_before_it_stops_unless_commits_block(void **state)
{
    (void)state;
    struct world *w = new_world_without_pg3();
    set_stopping(w, NODE_BIT(PG2));
    pass(w, 500);
    assert_int_equal(listed(w), NODE_BIT(PG2));
    assert_false(core_has_left(&w->core, PG2));
    pass(w, 1500);
    assert_string_equal(w->servers[PG1].list, "");
    assert_true(core_has_left(&w->core, PG2));
    pass(w, 10000); /* It still streams. */
    assert_int_equal(listed(w), 0);
    set_stopping(w, 0);
    assert_int_equal(listed(w), NODE_BIT(PG2));

    w = new_world_without_pg3();
    w->core.record.settings.on_shortage = ON_SHORTAGE_BLOCK;
    set_stopping(w, NODE_BIT(PG2));
    assert_true(core_has_left(&w->core, PG2));
    pass(w, 60000);
    assert_int_equal(listed(w), NODE_BIT(PG2));
}

static void test_last_standby_stays_listed_if_the_primary_stops_too(void **state)
{
    (void)state;
    struct world *w = new_world_without_pg3();
    set_stopping(w, NODE_BIT(PG2));
    pass(w, 500);
    set_stopping(w, NODE_BIT(PG1) | NODE_BIT(PG2));
    pass(w, 10000);
    assert_int_equal(listed(w), NODE_BIT(PG2));
}

static void test_standby_that_has_just_gone_stands_in_for_no_other(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].alive = false;
    pass(w, 500);
    set_stopping(w, NODE_BIT(PG3));
    assert_true((listed(w) & NODE_BIT(PG3)) != 0);
}

static void test_standby_waits_for_a_recovery_and_for_nothing_that_cannot_happen(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_PROMOTE;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 500);
    set_stopping(w, NODE_BIT(PG3));
    assert_false(core_has_left(&w->core, PG3));

    w = new_world();
    ask(w, REQUEST_PAUSE, "", false);
    set_stopping(w, NODE_BIT(PG1) | NODE_BIT(PG3));
    assert_true(core_has_left(&w->core, PG3));
    assert_false(core_has_left(&w->core, PG1)); /* It is no standby. */

    w = new_world();
    w->core.record.settings.failover_mode = FAILOVER_MANUAL;
    w->servers[PG1].alive = false;
    pass(w, 3000);
    set_stopping(w, NODE_BIT(PG3));
    assert_true(core_has_left(&w->core, PG3));
}

static void test_new_leader_has_to_be_told_again(void **state)
{
    (void)state;
    struct world *w = new_world();
    set_stopping(w, NODE_BIT(PG3));
    lead(w, 7);
    assert_int_equal(w->core.stopping, 0);
}

static void test_switchover_avoids_a_stopping_standby(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.nodes[PG2].spec.promote = PROMOTE_PREFER;
    set_stopping(w, NODE_BIT(PG1) | NODE_BIT(PG2));
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    expect_refusal(w, "pg2 is being stopped by its host");
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 1000);
    assert_int_equal(w->core.record.primary, PG3);
}

static void test_switchover_changes_a_target_that_begins_to_stop(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->failing = COMMAND_FREEZE;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    set_stopping(w, NODE_BIT(PG2));
    w->failing = COMMAND_NONE;
    pass(w, 1000);
    assert_int_equal(w->core.record.primary, PG3);
}

static void test_switchover_is_refused_when_all_hosts_stop(void **state)
{
    (void)state;
    struct world *w = new_world();
    set_stopping(w, NODE_BIT(PG1) | NODE_BIT(PG2) | NODE_BIT(PG3));
    ask(w, REQUEST_SWITCHOVER, "", false);
    expect_refusal(w, "every candidate is being stopped");
    assert_int_equal(w->ran[COMMAND_CHECKPOINT], 0);
}

static void test_stopping_standby_is_the_last_choice_of_a_failover(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.nodes[PG2].spec.promote = PROMOTE_PREFER;
    set_stopping(w, NODE_BIT(PG2));
    w->servers[PG1].alive = false;
    pass(w, 3000);
    assert_int_equal(w->core.record.primary, PG3);

    w = new_world_without_pg3();
    set_stopping(w, NODE_BIT(PG2));
    w->servers[PG1].alive = false;
    pass(w, 3000);
    assert_int_equal(w->core.record.primary, PG2);
}

/* The old primary will not return, so clients must not be held for durability.degrade_after. */
static void test_switchover_from_a_stopping_primary_to_the_last_standby_settles(void **state)
{
    (void)state;
    struct world *w = new_world_without_pg3();
    w->counts_holders = true;
    w->stuck = COMMAND_REJOIN;
    set_stopping(w, NODE_BIT(PG1));
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 2000);
    assert_int_equal(w->core.record.primary, PG2);
    assert_int_equal(w->core.record.recovery.attempts, 1);
}

static void test_switchover_while_a_standby_is_joining_the_synchronous_set(void **state)
{
    (void)state;
    struct world *w = new_world_without_pg3();
    w->failing = COMMAND_PROVE;
    w->servers[PG3].alive = true;
    pass(w, 200);
    assert_int_equal(w->core.record.n_rules, 2);
    set_stopping(w, NODE_BIT(PG1));
    ask(w, REQUEST_SWITCHOVER, "", false);
    assert_int_equal(w->reply_code, ERR_OK);
    w->failing = COMMAND_NONE;
    pass(w, 1000);
    assert_int_not_equal(w->core.record.primary, PG1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_standby_leaves_at_once_and_returns),
        cmocka_unit_test(test_standby_has_not_left_before_the_rule_is_proven),
        cmocka_unit_test(test_standby_waits_for_one_run_of_the_replicas_hooks),
        cmocka_unit_test(test_standby_that_commits_need_stays_listed_and_may_go),
        cmocka_unit_test(test_last_standby_leaves_before_it_stops_unless_commits_block),
        cmocka_unit_test(test_last_standby_stays_listed_if_the_primary_stops_too),
        cmocka_unit_test(test_standby_that_has_just_gone_stands_in_for_no_other),
        cmocka_unit_test(test_standby_waits_for_a_recovery_and_for_nothing_that_cannot_happen),
        cmocka_unit_test(test_new_leader_has_to_be_told_again),
        cmocka_unit_test(test_switchover_avoids_a_stopping_standby),
        cmocka_unit_test(test_switchover_changes_a_target_that_begins_to_stop),
        cmocka_unit_test(test_switchover_is_refused_when_all_hosts_stop),
        cmocka_unit_test(test_stopping_standby_is_the_last_choice_of_a_failover),
        cmocka_unit_test(test_switchover_from_a_stopping_primary_to_the_last_standby_settles),
        cmocka_unit_test(test_switchover_while_a_standby_is_joining_the_synchronous_set),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
