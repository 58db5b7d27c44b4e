/* Scheduled switchovers and rolling restarts, as far as the core takes part. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

static struct scheduled_switchover schedule(struct world *w, const char *node)
{
    struct request request = {.kind = REQUEST_SCHEDULE, .schedule.at_ms = (int64_t)w->now_ms + 60000};
    (void)snprintf(request.schedule.node, NAME_SIZE, "%s", node);
    submit(w, request);
    return request.schedule;
}

static void run_scheduled(struct world *w, struct scheduled_switchover due)
{
    submit(w, (struct request){.kind = REQUEST_SWITCHOVER, .schedule = due});
    pass(w, 5000);
}

static void test_r1_a_scheduled_switchover_survives_its_leader_and_runs_once(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct scheduled_switchover due = schedule(w, "pg2");
    expect_news(w, "ann scheduled a switchover to pg2 to start in 60 s");
    take_over(w);
    pass(w, 1000);
    assert_true(schedule_is_pending(&w->core.record.schedule));
    assert_string_equal(w->core.record.schedule.operator_name, "ann");
    w->refused = HOOK_PAUSE; /* It is rolled back, so the primary stays. */
    run_scheduled(w, due);
    assert_int_equal(w->core.record.recovery.id, 1);
    run_scheduled(w, due);
    expect_refusal(w, "has been run or cancelled");
}

static void test_a_cancelled_switchover_is_not_run_in_place_of_the_next(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct scheduled_switchover due = schedule(w, "");
    submit(w, (struct request){.kind = REQUEST_SCHEDULE});
    expect_news(w, "the scheduled switchover was cancelled by ann");
    pass(w, 100);
    (void)schedule(w, ""); /* Another one. */
    run_scheduled(w, due);
    expect_refusal(w, "has been run or cancelled");
    assert_int_equal(w->core.record.recovery.id, 0);
}

static void test_cancelling_says_that_a_switchover_has_begun(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->slow = HOOK_PAUSE;
    submit(w, (struct request){.kind = REQUEST_SWITCHOVER});
    pass(w, 500);
    submit(w, (struct request){.kind = REQUEST_SCHEDULE});
    expect_refusal(w, "has begun cannot be cancelled");
}

static void test_a_schedule_is_refused_with_its_reason(void **state)
{
    (void)state;
    struct world *w = new_world();
    submit(w, (struct request){.kind = REQUEST_SCHEDULE});
    expect_refusal(w, "no switchover is scheduled");
    submit(w, (struct request){.kind = REQUEST_SCHEDULE, .schedule.at_ms = 1});
    expect_refusal(w, "that time has passed");
    (void)schedule(w, "pg9");
    expect_refusal(w, "pg9 is not a node");
    (void)schedule(w, "pg1");
    expect_refusal(w, "pg1 is already the primary");
    ask(w, REQUEST_DRAIN, "pg3", true);
    (void)schedule(w, "pg3");
    expect_refusal(w, "pg3 may not be promoted: it is drained");
    (void)schedule(w, "pg2");
    assert_int_equal(w->reply_code, ERR_OK);
    (void)schedule(w, "pg2");
    expect_refusal(w, "ann has already scheduled a switchover");
}

static void test_a_schedule_ends_with_its_failure_or_with_another_primary(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct request failed = {.kind = REQUEST_SCHEDULE, .schedule = schedule(w, "")};
    (void)snprintf(failed.schedule.failure, TEXT_SIZE, "pg2 is down");
    submit(w, failed);
    expect_news(w, "the scheduled switchover was not run: pg2 is down");
    submit(w, failed);
    expect_refusal(w, "has been run or cancelled");
    (void)schedule(w, "");
    w->servers[PG1].alive = false;
    pass(w, 3000);
    assert_string_equal(w->core.record.schedule.failure, "pg2 became the primary in the meantime");
}

static void step(struct world *w, const char *node, enum restart_phase phase)
{
    struct request request = {
        .kind = REQUEST_RESTART_STEP,
        .restart = {.version = w->core.record.restart.version, .phase = phase, .n_steps = 1}};
    (void)snprintf(request.restart.steps[0].node, NAME_SIZE, "%s", node);
    submit(w, request);
    assert_int_equal(w->reply_code, ERR_OK);
    pass(w, 1500);
}

static void test_a_standby_is_out_of_service_while_it_restarts(void **state)
{
    (void)state;
    struct world *w = new_world();
    for (enum restart_phase phase = RESTART_WAITING; phase < RESTART_PHASE_NR; phase++) {
        bool serves = phase == RESTART_WAITING || phase == RESTART_RETURNING;
        step(w, "pg2", phase);
        assert_int_equal(status_of(w, PG2).synchronous, serves);
        assert_int_equal(status_of(w, PG2).readable, serves);
    }
    step(w, "pg1", RESTART_STOPPING);
    assert_int_equal(record_restarting(&w->core.record), NO_NODE);
}

static void test_a_slow_start_is_no_reason_for_a_rewind(void **state)
{
    (void)state;
    struct world *w = new_world();
    step(w, "pg2", RESTART_STARTING);
    w->servers[PG2].alive = false;
    w->servers[PG2].starting_ms = 600000;
    pass(w, 3000);
    assert_int_equal(w->core.record.nodes[PG2].duty_epoch, 0);
}

static void test_a_rolling_restart_bars_outdated_steps_and_switchovers_but_no_failover(void **state)
{
    (void)state;
    struct world *w = new_world();
    step(w, "pg3", RESTART_LEAVING);
    submit(w, (struct request){.kind = REQUEST_RESTART_STEP});
    expect_refusal(w, "has changed in the meantime");
    ask(w, REQUEST_SWITCHOVER, "", false);
    expect_refusal(w, "pgregent restart main --cancel");
    ask(w, REQUEST_FORGET, "", false);
    expect_refusal(w, "a rolling restart is in progress");
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG2);
}

static void restart_primary(struct world *w, uint64_t ms)
{
    submit(w, (struct request){.kind = REQUEST_RESTART_PRIMARY, .duration_ms = 60000});
    pass(w, ms);
}

static void test_r6_the_primary_restarts_while_clients_are_held(void **state)
{
    (void)state;
    struct world *w = new_world();
    restart_primary(w, 3000);
    const struct record *record = &w->core.record;
    assert_int_equal(record->recovery.step, STEP_CLOSED);
    assert_true(record->recovery.restarts);
    assert_int_equal(record->primary, PG1);
    assert_int_equal(record->timeline, 1);
    assert_int_equal(w->ran[COMMAND_HALT], 1);
    assert_int_equal(w->hooks[HOOK_PAUSE], 1);
    assert_int_equal(w->hooks[HOOK_RESUME], 1);
    expect_news(w, "restart finished: pg1 is the primary");
    assert_null(strstr(w->told, "roll"));
}

static void end_task(struct world *w, enum command_kind kind, int code)
{
    feed(w, &(struct event){.kind = EVENT_DONE, .id = w->core.tasks[kind][PG1].id, .code = code});
}

static void test_r6_a_restarting_primary_is_replaced_only_when_its_start_stalls(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_LIFT;
    restart_primary(w, 90000);
    assert_int_equal(w->core.record.recovery.step, STEP_BEGUN);
    feed(w, &(struct event){.kind = EVENT_REPLAYING, .nodes = NODE_BIT(PG1)});
    end_task(w, COMMAND_LIFT, ERR_TIMEOUT); /* As with an older agent. */
    pass(w, 10000);
    assert_int_equal(w->core.record.recovery.step, STEP_BEGUN);
    feed(w, &(struct event){.kind = EVENT_REPLAYING});
    pass(w, 3000);
    assert_int_equal(w->core.record.primary, PG2);
}

static void test_a_restart_waits_for_its_shutdown(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_HALT;
    restart_primary(w, 90000);
    assert_false(w->core.record.recovery.rolled_back);
    end_task(w, COMMAND_HALT, ERR_TIMEOUT);
    pass(w, 3000);
    assert_true(w->core.record.recovery.rolled_back);
}

static void test_a_pause_or_cancellation_ends_the_wait_for_a_checkpoint(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_CHECKPOINT;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 3000);
    assert_string_equal(core_reason(&w->core).code, "checkpoint_running");
    ask(w, REQUEST_DRAIN, "pg3", true);
    expect_refusal(w, "is still running");
    submit(w, (struct request){.kind = REQUEST_SCHEDULE});
    assert_int_equal(w->reply_code, ERR_OK);
    assert_int_equal(w->core.waiting.id, 0);
    restart_primary(w, 3000);
    ask(w, REQUEST_PAUSE, "", false);
    assert_true(w->core.record.paused);
    assert_int_equal(w->ran[COMMAND_HALT], 0);
}

static void test_a_restart_that_fails_before_the_stop_is_a_rollback(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->refused = HOOK_PAUSE;
    restart_primary(w, 3000);
    assert_int_equal(w->ran[COMMAND_HALT], 0);
    assert_false(w->core.record.recovery.restarts);
    assert_true(w->core.record.recovery.rolled_back);
}

static void test_a_restart_needs_the_primary_but_no_candidate(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].settings_damaged = true;
    w->servers[PG3].alive = false;
    pass(w, 100);
    restart_primary(w, 100);
    expect_refusal(w, "the primary pg1 has an error in its configuration files");
    w->servers[PG1].settings_damaged = false;
    pass(w, 100);
    restart_primary(w, 3000);
    assert_int_equal(w->reply_code, ERR_OK);
    assert_int_equal(w->core.record.recovery.step, STEP_CLOSED);
    assert_int_equal(w->core.record.primary, PG1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_r1_a_scheduled_switchover_survives_its_leader_and_runs_once),
        cmocka_unit_test(test_a_cancelled_switchover_is_not_run_in_place_of_the_next),
        cmocka_unit_test(test_cancelling_says_that_a_switchover_has_begun),
        cmocka_unit_test(test_a_schedule_is_refused_with_its_reason),
        cmocka_unit_test(test_a_schedule_ends_with_its_failure_or_with_another_primary),
        cmocka_unit_test(test_a_standby_is_out_of_service_while_it_restarts),
        cmocka_unit_test(test_a_slow_start_is_no_reason_for_a_rewind),
        cmocka_unit_test(test_a_rolling_restart_bars_outdated_steps_and_switchovers_but_no_failover),
        cmocka_unit_test(test_r6_the_primary_restarts_while_clients_are_held),
        cmocka_unit_test(test_r6_a_restarting_primary_is_replaced_only_when_its_start_stalls),
        cmocka_unit_test(test_a_restart_waits_for_its_shutdown),
        cmocka_unit_test(test_a_pause_or_cancellation_ends_the_wait_for_a_checkpoint),
        cmocka_unit_test(test_a_restart_that_fails_before_the_stop_is_a_rollback),
        cmocka_unit_test(test_a_restart_needs_the_primary_but_no_candidate),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
