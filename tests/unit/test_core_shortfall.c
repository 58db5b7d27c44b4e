/* Clusters with standbys that cannot help: dead ones and delayed ones. What the core waits for, and what it says. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

enum { HOUR_MS = 3600000 };

static uint32_t acks_of(const struct world *w)
{
    return record_newest_rule(&w->core.record)->acks;
}

/* pg3 is neither synchronous nor a candidate, and no repair ever ends. */
static struct world *new_pair_with_bystander(uint64_t apply_delay_ms)
{
    struct world *w = new_world();
    struct spec spec = the_spec();
    spec.nodes[PG3].sync = false;
    spec.nodes[PG3].promote = PROMOTE_NEVER;
    w->servers[PG3].apply_delay_ms = apply_delay_ms;
    apply(w, spec);
    pass(w, 3000);
    w->stuck = COMMAND_REJOIN;
    w->counts_holders = true;
    return w;
}

static void test_new_primary_does_not_wait_for_its_dead_predecessor(void **state)
{
    (void)state;
    struct world *w = new_pair_with_bystander(0);
    w->servers[PG1].alive = false;
    pass(w, 2000);
    assert_int_equal(w->core.record.primary, PG2);
    assert_int_equal(acks_of(w), 0);
    assert_non_null(strstr(w->told, "commits on pg2 are now asynchronous"));
    uint64_t rule_number = w->core.record.rule_number;
    pass(w, 60000);
    assert_int_equal(w->core.record.rule_number, rule_number);
}

static void test_new_primary_keeps_as_many_acknowledgements_as_it_has_live_standbys(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct spec spec = the_spec();
    spec.settings.acks = 2;
    apply(w, spec);
    pass(w, 5000);
    w->stuck = COMMAND_REJOIN;
    w->counts_holders = true;
    w->servers[PG3].is_catching_up = true;
    w->servers[PG1].alive = false;
    pass(w, 10000);
    assert_int_equal(acks_of(w), 2); /* pg3 is alive, so degrade_after applies. */
    w->servers[PG3].is_catching_up = false;
    pass(w, 1000);
    assert_int_equal(acks_of(w), 1);
}

static void test_early_degrading_respects_the_policy(void **state)
{
    (void)state;
    struct world *w = new_pair_with_bystander(0);
    w->core.record.settings.on_shortage = ON_SHORTAGE_BLOCK;
    w->servers[PG1].alive = false;
    pass(w, 60000);
    assert_int_equal(acks_of(w), 1);
}

static void test_switchover_waits_for_the_old_primary_to_return(void **state)
{
    (void)state;
    struct world *w = new_pair_with_bystander(0);
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 25000);
    assert_int_equal(w->core.record.recovery.step, STEP_PROMOTED);
    assert_int_equal(acks_of(w), 1);
}

static void test_next_shortage_waits_for_degrade_after_again(void **state)
{
    (void)state;
    struct world *w = new_pair_with_bystander(0);
    w->stuck = COMMAND_NONE;
    w->failing = COMMAND_REJOIN;
    w->servers[PG1].alive = false;
    pass(w, 3000);
    assert_int_equal(acks_of(w), 0);
    w->failing = COMMAND_NONE;
    pass(w, 10000);
    assert_int_equal(acks_of(w), 1);
    w->servers[PG1].alive = false;
    pass(w, 30000);
    assert_int_equal(acks_of(w), 1);
}

static void test_explain_names_missing_standbys(void **state)
{
    (void)state;
    struct world *w = new_world();
    assert_string_equal(w->core.reason, "");
    w->servers[PG3].alive = false;
    pass(w, 10000);
    expect_reason(w, "standby pg3 is down: connection refused. HINT: Start it");
    assert_false(core_is_waiting(&w->core));
    w->servers[PG2].alive = false;
    pass(w, 10000);
    expect_reason(w, "commits on pg1 are waiting for 1 synchronous standby: pg2, pg3 are not streaming");
    pass(w, 60000);
    expect_reason(
        w, "commits on pg1 are asynchronous and automatic failover is off: pg2, pg3 are not streaming");
}

static void test_explain_names_a_running_clone(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_REJOIN;
    w->servers[PG3].alive = false;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 5000);
    expect_reason(w, "pg3 is being re-cloned");
}

static void test_delayed_bystander_is_neither_frozen_nor_awaited(void **state)
{
    (void)state;
    for (int is_planned = 0; is_planned <= 1; is_planned++) {
        struct world *w = new_pair_with_bystander(HOUR_MS);
        w->servers[PG3].replay_paused = true; /* An operator is copying rows out of it. */
        w->servers[PG3].position.lsn += 0x100;
        w->servers[PG1].alive = is_planned;
        pass(w, TICK_MS);
        if (is_planned) {
            ask(w, REQUEST_SWITCHOVER, "", false);
        }
        assert_int_equal(w->core.record.recovery.step, STEP_PROMOTED);
        assert_int_equal(w->ran[COMMAND_FREEZE], 1);
        assert_int_equal(w->ran[COMMAND_FORWARD], 0);
        assert_int_equal(w->servers[PG3].follows, PG2);
    }
}

static void test_bystander_without_a_delay_is_frozen_and_needs_no_rewind(void **state)
{
    (void)state;
    struct world *w = new_pair_with_bystander(0);
    w->servers[PG3].position.lsn += 0x100;
    w->servers[PG1].alive = false;
    pass(w, 500);
    assert_int_equal(w->last[COMMAND_FORWARD].upstream, PG3);
}

static void test_delayed_standby_is_frozen_while_a_rule_names_it(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].apply_delay_ms = HOUR_MS;
    w->servers[PG1].alive = false;
    w->core.record.nodes[PG3].spec.sync = false;
    w->core.record.nodes[PG3].spec.promote = PROMOTE_NEVER;
    pass(w, 1000);
    assert_int_equal(w->core.record.nodes[PG3].frozen_epoch, 2);
}

static void test_delayed_standby_is_forced_only_by_name(void **state)
{
    (void)state;
    struct world *w = new_pair_with_bystander(HOUR_MS);
    w->servers[PG1].alive = w->servers[PG2].alive = false;
    pass(w, 3000);
    ask(w, REQUEST_FAILOVER, "", true);
    expect_refusal(w, "--to NODE");
    ask(w, REQUEST_FAILOVER, "pg3", true);
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG3);
}

static void test_delayed_standby_streams_under_its_old_name(void **state)
{
    (void)state;
    struct world *w = new_pair_with_bystander(HOUR_MS);
    w->stuck = COMMAND_FOLLOW;
    w->ran[COMMAND_FOLLOW] = 0;
    (void)snprintf(w->servers[PG3].name, sizeof w->servers[PG3].name, "reports");
    pass(w, 11000);
    struct node_status status;
    core_node_status(&w->core, PG3, &status);
    assert_true(status.streaming);
    assert_int_equal(w->ran[COMMAND_FOLLOW], 1);

    /* That name does not show which server it hears from. */
    w->servers[PG1].is_cut = true;
    w->servers[PG2].follows = NO_NODE;
    pass(w, 2000);
    assert_int_equal(w->core.record.recovery.id, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_new_primary_does_not_wait_for_its_dead_predecessor),
        cmocka_unit_test(test_new_primary_keeps_as_many_acknowledgements_as_it_has_live_standbys),
        cmocka_unit_test(test_early_degrading_respects_the_policy),
        cmocka_unit_test(test_switchover_waits_for_the_old_primary_to_return),
        cmocka_unit_test(test_next_shortage_waits_for_degrade_after_again),
        cmocka_unit_test(test_explain_names_missing_standbys),
        cmocka_unit_test(test_explain_names_a_running_clone),
        cmocka_unit_test(test_delayed_bystander_is_neither_frozen_nor_awaited),
        cmocka_unit_test(test_bystander_without_a_delay_is_frozen_and_needs_no_rewind),
        cmocka_unit_test(test_delayed_standby_is_frozen_while_a_rule_names_it),
        cmocka_unit_test(test_delayed_standby_is_forced_only_by_name),
        cmocka_unit_test(test_delayed_standby_streams_under_its_old_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
