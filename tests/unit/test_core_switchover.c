/* What a planned move adds to a recovery: clients are held, writes are stopped, and there is a way back (rows 310 – 314, 380). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

static void test_row_312_stops_no_write_before_clients_are_held(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->slow = HOOK_PAUSE;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 1000);
    expect_reason(w, "waiting for the pause hooks");
    assert_int_equal(w->ran[COMMAND_HALT], 0);
}

static void test_row_312_goes_back_when_clients_cannot_be_held(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->refused = HOOK_PAUSE;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 1000);
    assert_non_null(strstr(w->core.record.recovery.again, "a pause hook failed"));
    assert_int_equal(w->core.record.recovery.step, STEP_CLOSED);
    assert_int_equal(w->core.record.primary, PG1);
    assert_int_equal(w->hooks[HOOK_RESUME], 1);
}

static void test_row_314_detaches_no_standby_before_the_writes_have_stopped(void **state)
{
    (void)state;
    struct world *w = new_world();
    ask(w, REQUEST_SWITCHOVER, "pg2", false); /* The last halt of pg1 says nothing about the next. */
    pass(w, 5000);
    ask(w, REQUEST_SWITCHOVER, "pg1", false);
    pass(w, 5000);
    w->ran[COMMAND_FREEZE] = 0;
    w->slow = HOOK_PAUSE;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 1000);
    assert_int_equal(w->ran[COMMAND_FREEZE], 0);

    w = new_world();
    w->stuck = COMMAND_HALT;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 1000);
    expect_reason(w, "halting pg1");
    assert_int_equal(w->ran[COMMAND_FREEZE], 0);
}

static void test_a_failover_neither_holds_clients_nor_lets_them_go(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].alive = false;
    pass(w, 1000);
    assert_int_equal(w->hooks[HOOK_SWITCH], 1);
    assert_int_equal(w->hooks[HOOK_PAUSE] + w->hooks[HOOK_RESUME], 0);
    assert_int_equal(w->last[COMMAND_PROMOTE].deadline_ms, w->core.record.settings.promote_deadline_ms);
}

static void test_row_380_lets_clients_go_only_to_the_new_primary(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->slow = HOOK_SWITCH;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 1000);
    assert_int_equal(w->core.record.recovery.step, STEP_COMMITTED);
    assert_int_equal(w->hooks[HOOK_RESUME], 0);
}

/* Two runs would race at the frontend, and the older one might win. */
static void test_row_380_begins_no_switch_hooks_while_those_of_the_move_before_still_run(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->slow = HOOK_SWITCH;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 1000);
    const uint64_t first = w->core.hooks[HOOK_SWITCH].id;
    w->slow = HOOK_NONE;
    w->servers[PG2].alive = false;
    pass(w, 40000);
    assert_int_equal(w->core.record.committed_epoch, 3);
    assert_int_equal(w->hooks[HOOK_SWITCH], 0);
    feed(w, &(struct event){.kind = EVENT_DONE, .id = first, .code = ERR_OK});
    assert_int_equal(w->hooks[HOOK_SWITCH], 1);
}

static void test_row_380_leads_no_client_back_to_a_primary_that_is_still_fenced(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->refused = HOOK_PAUSE;
    w->stuck = COMMAND_LIFT;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 1000);
    expect_reason(w, "pg1 is the primary; clients are not let in yet");
    assert_int_equal(w->hooks[HOOK_SWITCH], 0);
}

static void test_row_350_a_planned_move_goes_back_only_until_the_promotion(void **state)
{
    (void)state;
    static const enum command_kind died_in[] = {COMMAND_INSTALL, COMMAND_PROMOTE};
    for (size_t i = 0; i < sizeof died_in / sizeof died_in[0]; i++) {
        struct world *w = new_world();
        w->stuck = died_in[i];
        ask(w, REQUEST_SWITCHOVER, "pg2", false);
        w->stuck = COMMAND_NONE;
        w->servers[PG2].alive = false;
        pass(w, 10000);
        assert_int_equal(w->core.record.primary, died_in[i] == COMMAND_INSTALL ? PG1 : PG3);
    }
}

static void test_row_350_a_rollback_that_ends_on_another_node_is_none(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->refused = HOOK_PAUSE;
    w->stuck = COMMAND_INSTALL;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 1000);
    w->servers[PG1].alive = false;
    pass(w, 1000);
    assert_int_equal(w->core.record.recovery.attempts, 3);
    assert_true(w->core.record.recovery
                    .rolled_back); /* Until it is settled, each epoch tries the old primary first. */

    w = new_world();
    w->refused = HOOK_PAUSE;
    w->stuck = COMMAND_INSTALL;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 1000);
    w->stuck = COMMAND_NONE;
    w->servers[PG1].alive = false;
    pass(w, 20000);
    assert_int_equal(w->core.record.primary, PG2);
    assert_false(w->core.record.recovery.rolled_back);
    assert_false(w->core.record.history[0].rolled_back);
}

static void test_row_330_a_switchover_waits_for_its_goal_even_after_a_failure(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].is_deaf = true;
    w->core.record.nodes[PG3].spec.sync = false; /* No rule needs it. */
    pass(w, 100);
    ask(w, REQUEST_SWITCHOVER, "pg3", false);
    pass(w, 1000);
    w->servers[PG3].is_deaf = false;
    pass(w, 3000);
    assert_int_equal(w->core.record.primary, PG3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_row_312_stops_no_write_before_clients_are_held),
        cmocka_unit_test(test_row_312_goes_back_when_clients_cannot_be_held),
        cmocka_unit_test(test_row_314_detaches_no_standby_before_the_writes_have_stopped),
        cmocka_unit_test(test_a_failover_neither_holds_clients_nor_lets_them_go),
        cmocka_unit_test(test_row_380_lets_clients_go_only_to_the_new_primary),
        cmocka_unit_test(test_row_380_leads_no_client_back_to_a_primary_that_is_still_fenced),
        cmocka_unit_test(test_row_350_a_planned_move_goes_back_only_until_the_promotion),
        cmocka_unit_test(test_row_350_a_rollback_that_ends_on_another_node_is_none),
        cmocka_unit_test(test_row_330_a_switchover_waits_for_its_goal_even_after_a_failure),
        cmocka_unit_test(test_row_380_begins_no_switch_hooks_while_those_of_the_move_before_still_run),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
