/* Whom a forced failover takes, and at what price (R14), by the same means as test_core_choice.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/core_world.h"

static void test_r14_only_force_promotes_who_may_not_lead_and_at_the_stated_price(void **state)
{
    (void)state;
    static const struct {
        bool is_forced;
        uint64_t kept_lsn;
        uint32_t chosen;
    } cases[] = {{false, 0, PG3}, {true, 0x100, PG2}, {true, 0x200, PG3}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_failover(3, 1);
        COMMIT(.kind = ENTRY_AGAIN, .node = PG2,
               .recovery = {.accept_loss = cases[i].is_forced, .kept_lsn = cases[i].kept_lsn});
        w->core.record.nodes[PG2].drained = true;
        is_standby(w, PG2, 1, 0x100);
        is_standby(w, PG3, 1, 0x200);
        assert_int_equal(chosen(w), cases[i].chosen);
    }
}

static void test_r14_who_is_forced_and_may_lead_still_fetches_the_rest(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    force(PG2, 0);
    is_standby(w, PG2, 1, 0x100);
    is_standby(w, PG3, 1, 0x200);
    assert_int_equal(chosen(w), PG2);
    assert_int_equal(w->core.record.nodes[PG2].frozen.lsn, 0x200);
}

static void test_r14_a_candidate_that_was_changed_is_taken_as_it_is_only_by_force(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    force(PG2, 0);
    freeze_all(1, 0x100);
    choose(PG2);
    is_standby(w, PG2, 1, 0x180);
    w->stuck = COMMAND_PROVE;
    take_over(w);
    assert_int_equal(w->core.record.recovery.step, STEP_PROMOTED);
    assert_int_equal(w->core.record.nodes[PG3].duty, DUTY_RECLONE);
}

static void test_r14_force_goes_back_to_nobody_but_whom_it_names(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    force(PG2, 0);
    is_serving(w, PG1, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);

    w = new_failover(3, 1);
    force(PG1, 0);
    is_serving(w, PG1, 1, 0x100);
    is_standby(w, PG2, 1, 0x100);
    assert_int_equal(chosen_within(w, 1000), NO_NODE);
    expect_reason(w, "pg1 is already out of recovery and will become the primary");
    assert_int_equal(chosen(w), PG1);
}

static void test_r14_nobody_takes_the_place_of_a_former_candidate_that_was_named(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    force(PG2, 0x100);
    is_standby(w, PG3, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);
    force(NO_NODE, 0x100);
    assert_int_equal(chosen(w), PG3);
}

/* pg2 made timeline 2. Each is in quarantine and out of recovery, and is named at a price. */
static void test_r14_only_a_candidate_on_its_own_timeline_keeps_a_price_in_quarantine(void **state)
{
    (void)state;
    static const struct {
        uint32_t node, timeline;
        bool is_chosen;
    } cases[] = {{PG2, 2, true}, {PG1, 1, false}, {PG1, 2, false}, {PG3, 1, false}, {PG3, 2, false}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_failover(3, 1);
        freeze(PG2, 1, 0x100);
        promote(PG2, 1, 2, 0x100);
        force(cases[i].node, 0x100);
        COMMIT(.kind = ENTRY_DUTY, .node = cases[i].node, .duty = DUTY_RECLONE);
        is_serving(w, cases[i].node, cases[i].timeline, 0x200);
        assert_int_equal(chosen(w), cases[i].is_chosen ? cases[i].node : NO_NODE);
    }
}

static void expect_price_end(struct world *w, uint32_t wanted, const char *end)
{
    char loss[TEXT_SIZE];
    (void)core_loss_bound(&w->core, wanted, loss, sizeof loss);
    assert_in_range(strlen(end), 0, strlen(loss));
    assert_string_equal(loss + strlen(loss) - strlen(end), end);
}

static void test_r14_the_price_names_lost_candidates_and_who_was_not_heard(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 1);
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    w->servers[PG1] = (struct server){.position = {1, 0x100}, .follows = NO_NODE};
    (void)chosen_within(w, 100);
    expect_price_end(w, NO_NODE, "everything: no standby is up that could be promoted");
    is_standby(w, PG3, 1, 0x100);
    pass(w, 100);
    expect_price_end(
        w, NO_NODE,
        "answered, and anything written after the promotion of pg2; unavailable standbys: pg2, pg4");
    is_serving(w, PG2, 2, 0x200); /* Its stamp is not one that a promotion of ours leaves. */
    pass(w, 100);
    expect_price_end(w, PG2,
                     "the WAL on pg2 cannot be compared with the primary's; unavailable standbys: pg4");
    stamp_format("group", &w->core.record, PG2, 2, w->core.record.recovery.rule_number, w->servers[PG2].stamp,
                 STAMP_SIZE);
    pass(w, 100);
    expect_price_end(w, PG2, "since it last answered; unavailable standbys: pg4");
}

/* pg2 lacks timeline 2, was forced all the same, and lost. pg3 is a new copy, of less than pg2 held. */
static void test_r14_what_a_forced_candidate_held_is_kept_even_on_an_earlier_timeline(void **state)
{
    (void)state;
    struct world *w = new_failover_on_timeline_2();
    force(PG2, 0);
    freeze(PG2, 1, 0x80);
    choose(PG2);
    COMMIT(.kind = ENTRY_PROMOTING);
    again();
    COMMIT(.kind = ENTRY_DUTY, .node = PG3, .duty = DUTY_NONE);
    is_standby(w, PG3, 1, 0x40);
    assert_int_equal(chosen(w), NO_NODE);
    is_standby(w, PG3, 1, 0x80);
    pass(w, 100);
    again();
    assert_int_equal(chosen(w), PG3);
}

static void test_r14_who_was_left_behind_is_chosen_where_an_operator_names_it(void **state)
{
    (void)state;
    struct world *w = new_failover_on_timeline_2();
    COMMIT(.kind = ENTRY_AGAIN, .node = PG2, .recovery.accept_loss = true);
    is_standby(w, PG2, 1, 0x900);
    is_standby(w, PG3, 2, 0x200);
    assert_int_equal(chosen(w), PG2);
}

static void test_r14_force_without_a_name_takes_no_server_that_people_have_promoted(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    force(NO_NODE, 0);
    is_serving(w, PG2, 2, 0x200);
    assert_int_equal(chosen(w), NO_NODE);
}

static void test_r14_a_drained_standby_is_not_forced_before_it_is_frozen(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    force(PG2, 0);
    w->core.record.nodes[PG2].drained = true;
    is_standby(w, PG3, 1, 0x100);
    assert_int_equal(chosen(w), PG3);
}

static void test_r14_only_force_insists_on_a_former_candidate_and_takes_it_as_a_standby_too(void **state)
{
    (void)state;
    struct world *w = new_failover_after_a_promotion(true);
    COMMIT(.kind = ENTRY_AGAIN, .node = PG2);
    is_standby(w, PG3, 2, 0x200);
    assert_int_equal(chosen(w), PG3);

    w = new_failover_after_a_promotion(true);
    force(PG2, 0);
    is_standby(w, PG2, 2, 0x200);
    assert_int_equal(chosen(w), PG2);
}

/* The timeline 2 that is on record left the primary's at 0x200, the one that pg3 is on at 0x100. */
static void test_r14_no_price_is_read_from_the_number_of_an_unrecorded_promotion(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    freeze(PG2, 1, 0x200);
    promote(PG2, 1, 2, 0x200);
    force(PG3, 0);
    freeze(PG3, 1, 0x100);
    choose(PG3);
    COMMIT(.kind = ENTRY_PROMOTING);
    force(PG3, 0x200);
    w->servers[PG1] = (struct server){.position = {1, 0x200}, .follows = NO_NODE};
    is_serving(w, PG3, 2, 0x300);
    stamp_format("group", &w->core.record, PG3, 3, w->core.record.recovery.rule_number, w->servers[PG3].stamp,
                 STAMP_SIZE);
    assert_int_equal(chosen(w), NO_NODE);
    char loss[TEXT_SIZE];
    assert_int_equal(core_loss_bound(&w->core, PG3, loss, sizeof loss), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_r14_only_force_promotes_who_may_not_lead_and_at_the_stated_price),
        cmocka_unit_test(test_r14_who_is_forced_and_may_lead_still_fetches_the_rest),
        cmocka_unit_test(test_r14_a_candidate_that_was_changed_is_taken_as_it_is_only_by_force),
        cmocka_unit_test(test_r14_force_goes_back_to_nobody_but_whom_it_names),
        cmocka_unit_test(test_r14_nobody_takes_the_place_of_a_former_candidate_that_was_named),
        cmocka_unit_test(test_r14_only_a_candidate_on_its_own_timeline_keeps_a_price_in_quarantine),
        cmocka_unit_test(test_r14_the_price_names_lost_candidates_and_who_was_not_heard),
        cmocka_unit_test(test_r14_what_a_forced_candidate_held_is_kept_even_on_an_earlier_timeline),
        cmocka_unit_test(test_r14_who_was_left_behind_is_chosen_where_an_operator_names_it),
        cmocka_unit_test(test_r14_force_without_a_name_takes_no_server_that_people_have_promoted),
        cmocka_unit_test(test_r14_a_drained_standby_is_not_forced_before_it_is_frozen),
        cmocka_unit_test(test_r14_only_force_insists_on_a_former_candidate_and_takes_it_as_a_standby_too),
        cmocka_unit_test(test_r14_no_price_is_read_from_the_number_of_an_unrecorded_promotion),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
