/* What a planned move adds to a recovery: clients are held, writes are stopped, and there is a way back (rows 310 – 314, 380). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "cluster/hook_config.h"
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
    expect_reason(w, "waiting for the old primary pg1 to stop");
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
    expect_reason(w, "pg1 is the primary but is still fenced");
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

static void test_rollback_gives_its_reason(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_HALT;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 10000);
    assert_true(w->core.record.recovery.rolled_back);
    assert_string_equal(
        w->core.record.recovery.again,
        "the switchover deadline passed: waiting for the old primary pg1 to stop accepting writes");
    assert_non_null(strstr(w->told, "switchover rolled back: pg1 is the primary"));
}

static void test_row_310_keeps_no_time_for_a_rollback_after_a_slow_shutdown(void **state)
{
    (void)state;
    const struct {
        uint64_t stopped_ms; /* 0: never. */
        bool is_alive, is_off;
        uint64_t rollback_ms;
    } cases[] = {{1000, .rollback_ms = 6000},
                 {5000, .rollback_ms = 10000},
                 {0, .rollback_ms = 10000},
                 {0, .is_alive = true, .rollback_ms = 6000},
                 {0, .is_off = true, .rollback_ms = 6000}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct world *w = new_world();
        w->stuck = COMMAND_HALT;
        ask(w, REQUEST_SWITCHOVER, "", false);
        pass(w, 500);
        const uint64_t begun_ms = w->core.epoch_since_ms;
        w->servers[PG1].alive = cases[i].is_alive;
        w->servers[PG1].is_off = cases[i].is_off;
        if (cases[i].stopped_ms != 0) {
            pass(w, begun_ms + cases[i].stopped_ms - w->now_ms);
            w->stuck = COMMAND_INSTALL;
            feed(w, &(struct event){.kind = EVENT_DONE, .id = w->last[COMMAND_HALT].id});
        }
        pass(w, begun_ms + cases[i].rollback_ms - 500 - w->now_ms);
        assert_null(strstr(w->told, "the switchover deadline passed"));
        pass(w, 1000);
        assert_non_null(strstr(w->told, "the switchover deadline passed"));
    }
}

static void test_dry_run_meets_the_refusals_of_the_real_switchover(void **state)
{
    (void)state;
    for (int is_dry_run = 0; is_dry_run <= 1; is_dry_run++) {
        struct world *w = new_world();
        w->refused = HOOK_VETO;
        ask(w, REQUEST_SWITCHOVER, "", is_dry_run);
        pass(w, TICK_MS);
        expect_refusal(w, "a veto hook refused");
        for (uint32_t node = PG1; node <= PG3; node++) {
            w = new_world();
            w->servers[node].settings_damaged = true;
            pass(w, TICK_MS);
            ask(w, REQUEST_SWITCHOVER, "pg2", is_dry_run);
            expect_refusal(w, "has an error in its configuration files");
            assert_memory_equal(w->reply, w->core.record.nodes[node].spec.name, strlen("pg1"));
        }
        w = new_world();
        w->servers[PG3].closed_ms = w->now_ms;
        pass(w, 3000);
        ask(w, REQUEST_SWITCHOVER, "pg2", is_dry_run);
        expect_refusal(w, "pg3 refuses the controllers' connections");
    }
}

static void test_skipped_hooks_need_format_2_and_last_for_one_switchover(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct request request = {.id = 1, .kind = REQUEST_SWITCHOVER, .skip_hooks = "pooler,dns"};
    const struct event asked = {.kind = EVENT_REQUEST, .request = &request};
    feed(w, &asked);
    expect_refusal(w, "--skip-hook is not supported by every controller");

    /* The upgrade keeps what the controllers have reported, or the request would find no standby. */
    feed(w,
         &(struct event){.kind = EVENT_MEMBERS, .n_controllers = 3, .controllers = {1, 2, 3}, .format = 2});
    w->slow = HOOK_SWITCH;
    feed(w, &asked);
    assert_string_equal(w->last[COMMAND_CHECKPOINT].skip_hooks, "pooler,dns");
    pass(w, 1000);
    w->last[COMMAND_HOOKS].skip_hooks[0] = '\0';
    take_over(w);
    pass(w, 1000);
    assert_string_equal(w->last[COMMAND_HOOKS].skip_hooks, "pooler,dns");

    w->slow = HOOK_NONE;
    w->refused = HOOK_SWITCH;
    take_over(w);
    pass(w, 10000);
    unsigned announced = w->hooks[HOOK_REPLICAS];
    w->refused = HOOK_NONE;
    pass(w, 10000);
    assert_int_equal(w->hooks[HOOK_REPLICAS], announced + 1); /* This time to the skipped hooks, too. */
    w->servers[w->core.record.primary].alive = false;
    pass(w, 1000);
    assert_int_equal(w->core.record.recovery.id, 2);
    assert_string_equal(w->last[COMMAND_PROMOTE].skip_hooks, "");
}

static void test_switchover_supersedes_a_failover_whose_hooks_never_succeed(void **state)
{
    (void)state;
    struct world *w = new_world();
    feed(w,
         &(struct event){.kind = EVENT_MEMBERS, .n_controllers = 3, .controllers = {1, 2, 3}, .format = 2});
    w->refused = HOOK_SWITCH;
    w->servers[PG1].alive = false;
    pass(w, 20000);
    expect_reason(w, "pg2 is the primary; waiting for the hooks that redirect clients");
    struct request request = {.id = 1, .kind = REQUEST_SWITCHOVER, .node = "pg3", .skip_hooks = "hook"};
    w->refused = HOOK_NONE;
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    assert_int_equal(w->core.record.primary, PG3);
    assert_int_equal(w->core.record.recovery.step, STEP_CLOSED);
    assert_string_equal(w->core.record.recovery.skip_hooks, "hook");
}

static struct world *new_dirty_world(uint32_t format)
{
    struct world *w = new_world();
    feed(w, &(struct event){
                .kind = EVENT_MEMBERS, .n_controllers = 3, .controllers = {1, 2, 3}, .format = format});
    w->dirty_bytes = (UINT64_C(700) << 20) - 1;
    return w;
}

static void expect_checkpoint(struct world *w, enum request_kind kind)
{
    ask(w, kind, "", false);
    assert_int_equal(w->core.record.recovery.id, 1);
    assert_false(w->last[COMMAND_CHECKPOINT].may_skip);
    assert_false(w->core.record.recovery.skips_checkpoint);
}

static void test_a_skipped_checkpoint_is_recorded_for_one_switchover(void **state)
{
    (void)state;
    struct world *w = new_dirty_world(3);
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    assert_true(w->core.record.recovery.skips_checkpoint);
    assert_non_null(strstr(w->core.record.recovery.cause, "; pg1 skips a checkpoint of up to 700 MB"));
    pass(w, 10000);
    w->dirty_bytes = 0;
    submit(w, (struct request){.kind = REQUEST_SWITCHOVER, .node = "pg1"});
    assert_int_equal(w->core.record.recovery.id, 2);
    assert_false(w->core.record.recovery.skips_checkpoint);
}

static void test_no_checkpoint_is_skipped_if_crash_recovery_would_be_in_the_way(void **state)
{
    (void)state;
    expect_checkpoint(new_dirty_world(2), REQUEST_SWITCHOVER);
    expect_checkpoint(new_dirty_world(3), REQUEST_RESTART_PRIMARY);

    struct world *w = new_dirty_world(3);
    w->servers[PG3].alive = false;
    pass(w, 10000);
    expect_checkpoint(w, REQUEST_SWITCHOVER);

    w = new_dirty_world(3);
    feed(w, &(struct event){.kind = EVENT_STOPPING, .nodes = NODE_BIT(PG1)});
    expect_checkpoint(w, REQUEST_SWITCHOVER);

    w = new_dirty_world(3);
    struct spec spec = the_spec();
    spec.settings.acks = 0;
    apply(w, spec);
    pass(w, 1000);
    expect_checkpoint(w, REQUEST_SWITCHOVER);
}

static void test_the_checkpoint_is_made_after_all_if_a_standby_leaves_meanwhile(void **state)
{
    (void)state;
    struct world *w = new_dirty_world(3);
    w->slow = HOOK_CHECK;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    assert_true(w->last[COMMAND_CHECKPOINT].may_skip);
    feed(w, &(struct event){.kind = EVENT_STOPPING, .nodes = NODE_BIT(PG3)});
    assert_int_equal(w->ran[COMMAND_CHECKPOINT], 2);
    assert_false(w->last[COMMAND_CHECKPOINT].may_skip);
}

static void test_a_switchover_for_a_stop_outlasts_a_failed_pause_and_a_slow_host(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->refused = HOOK_PAUSE;
    w->stuck = COMMAND_HALT;
    feed(w,
         &(struct event){.kind = EVENT_MEMBERS, .n_controllers = 3, .controllers = {1, 2, 3}, .format = 2});
    submit(w, (struct request){.kind = REQUEST_SWITCHOVER, .skip_hooks = SKIP_OPEN_TRANSACTIONS});
    pass(w, 12000);
    w->servers[PG1].alive = false;
    feed(w, &(struct event){.kind = EVENT_DONE, .id = w->last[COMMAND_HALT].id});
    pass(w, 1000);
    assert_int_equal(w->core.record.primary, PG2);
    assert_int_equal(w->core.record.recovery.attempts, 1);
    assert_int_equal(w->hooks[HOOK_PAUSE], 1);
}

static void test_a_switchover_for_a_stop_still_has_a_deadline(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_HALT;
    feed(w,
         &(struct event){.kind = EVENT_MEMBERS, .n_controllers = 3, .controllers = {1, 2, 3}, .format = 2});
    submit(w, (struct request){.kind = REQUEST_SWITCHOVER, .skip_hooks = SKIP_OPEN_TRANSACTIONS});
    pass(w, 14000);
    assert_true(w->core.record.recovery.rolled_back);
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
        cmocka_unit_test(test_rollback_gives_its_reason),
        cmocka_unit_test(test_row_310_keeps_no_time_for_a_rollback_after_a_slow_shutdown),
        cmocka_unit_test(test_a_skipped_checkpoint_is_recorded_for_one_switchover),
        cmocka_unit_test(test_no_checkpoint_is_skipped_if_crash_recovery_would_be_in_the_way),
        cmocka_unit_test(test_the_checkpoint_is_made_after_all_if_a_standby_leaves_meanwhile),
        cmocka_unit_test(test_dry_run_meets_the_refusals_of_the_real_switchover),
        cmocka_unit_test(test_skipped_hooks_need_format_2_and_last_for_one_switchover),
        cmocka_unit_test(test_switchover_supersedes_a_failover_whose_hooks_never_succeed),
        cmocka_unit_test(test_a_switchover_for_a_stop_outlasts_a_failed_pause_and_a_slow_host),
        cmocka_unit_test(test_a_switchover_for_a_stop_still_has_a_deadline),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
