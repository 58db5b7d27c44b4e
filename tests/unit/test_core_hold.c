/* rejoin.on_loss: hold (row 630). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controller/core/hold.h"
#include "tests/unit/core_world.h"

static void set_policy(struct world *w, enum on_loss on_loss)
{
    struct spec spec = the_spec();
    spec.settings.on_loss = on_loss;
    apply(w, spec);
    pass(w, 1000);
}

/* pg1 was the primary. */
static struct world *new_hold(void)
{
    struct world *w = new_world();
    set_policy(w, ON_LOSS_HOLD);
    w->has_lost_commits = true;
    w->servers[PG1].alive = false;
    pass(w, 10000);
    w->servers[PG1].alive = true;
    pass(w, 30000);
    assert_int_not_equal(w->core.record.primary, PG1);
    assert_non_null(record_find_hold(&w->core.record, PG1));
    return w;
}

static void test_a_held_node_is_left_alone_by_any_leader(void **state)
{
    (void)state;
    struct world *w = new_hold();
    const unsigned attempts = w->ran[COMMAND_REJOIN];
    take_over(w);
    pass(w, 30000);
    assert_int_equal(w->ran[COMMAND_REJOIN], attempts);
    assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_REJOIN);
    expect_reason(w, "then run \"pgregent node rejoin main pg1\"");
}

static void test_a_release_lasts_for_one_repair(void **state)
{
    (void)state;
    struct world *w = new_hold();
    w->stuck = COMMAND_REJOIN;
    ask(w, REQUEST_REJOIN, "pg1", false);
    pass(w, 1000);
    assert_false(record_may_hold(&w->core.record, PG1));
    w->stuck = COMMAND_NONE;
    w->refused = HOOK_REJOIN; /* It needs a clone after all. */
    take_over(w);
    pass(w, 10000);
    assert_int_equal(w->repaired, HOOK_RECLONE);
    assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_NONE);
    assert_true(record_may_hold(&w->core.record, PG1));
}

static void test_a_node_can_be_released_before_the_new_primary_has_settled(void **state)
{
    (void)state;
    struct world *w = new_world();
    set_policy(w, ON_LOSS_HOLD);
    w->has_lost_commits = true;
    w->stuck = COMMAND_PROVE;
    w->servers[PG1].alive = false;
    pass(w, 10000);
    assert_int_equal(w->core.record.recovery.step, STEP_PROMOTED);
    assert_non_null(record_find_hold(&w->core.record, PG1));
    ask(w, REQUEST_REJOIN, "pg1", false);
    pass(w, 3000);
    assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_NONE);
}

static void test_without_the_policy_a_held_node_is_rewound(void **state)
{
    (void)state;
    struct world *w = new_hold();
    set_policy(w, ON_LOSS_REPAIR);
    pass(w, 10000);
    assert_int_equal(w->repaired, HOOK_REJOIN);
    assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_NONE);
}

/* Controllers of format 2 have to compute the same record. */
static void test_without_the_policy_no_release_is_recorded(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_REJOIN;
    ask(w, REQUEST_RECLONE, "pg2", false);
    pass(w, 1000);
    assert_int_equal(w->core.record.nodes[PG2].duty, DUTY_RECLONE);
    assert_false(w->core.record.nodes[PG2].may_discard);
}

static void test_a_node_without_room_for_a_second_copy_is_held_until_it_is_released(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.format = 6;
    w->has_lost_commits = w->lacks_room = true;
    w->servers[PG1].alive = false;
    pass(w, 10000);
    w->servers[PG1].alive = true;
    pass(w, 30000);
    assert_non_null(record_find_hold(&w->core.record, PG1));
    assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_REJOIN);
    ask(w, REQUEST_REJOIN, "pg1", false);
    pass(w, 10000);
    assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_NONE);
}

static void test_only_timelines_of_synchronous_failovers_began_without_loss(void **state)
{
    (void)state;
    static struct record record = {
        .settings.on_loss = ON_LOSS_HOLD,
        .n_history = 6,
        .history = {{.timeline = 2, .attempts = 1, .candidate = 1},
                    {.timeline = 3, .attempts = 1, .candidate = 1, .is_asynchronous = true},
                    {.timeline = 3, .attempts = 2}, /* A rollback. */
                    {.timeline = 4, .attempts = 1, .candidate = 1, .accept_loss = true},
                    {.timeline = 6, .attempts = 1, .candidate = 1},  /* An operator began 5. */
                    {.timeline = 8, .attempts = 3, .candidate = 1}}, /* Its first candidate began 7. */
        .recovery = {.timeline = 8, .step = STEP_CLOSED}};
    uint32_t timelines[TIMELINES_MAX];
    assert_int_equal(record_list_lossless(&record, timelines), 4);
    assert_memory_equal(timelines, ((uint32_t[]){8, 7, 6, 2}), 4 * sizeof timelines[0]);
    assert_ptr_equal(record_find_origin(&record, 3), &record.history[1]);
    assert_null(record_find_origin(&record, 0));

    /* By default, what `acks: 0` has lost by itself is not set aside. */
    record.settings.on_loss = ON_LOSS_REPAIR;
    assert_true(record_may_discard_before(&record, 3));
    assert_false(record_may_discard_before(&record, 4));
    assert_false(record_may_discard_before(&record, 5));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_held_node_is_left_alone_by_any_leader),
        cmocka_unit_test(test_a_release_lasts_for_one_repair),
        cmocka_unit_test(test_a_node_can_be_released_before_the_new_primary_has_settled),
        cmocka_unit_test(test_without_the_policy_a_held_node_is_rewound),
        cmocka_unit_test(test_without_the_policy_no_release_is_recorded),
        cmocka_unit_test(test_a_node_without_room_for_a_second_copy_is_held_until_it_is_released),
        cmocka_unit_test(test_only_timelines_of_synchronous_failovers_began_without_loss),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
