/* When a primary or a candidate that was lost may go on after all (R6), by the same means as test_core_choice.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/core_world.h"

static void test_r6_the_old_primary_goes_on_after_a_while_and_no_other_server_does(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    is_serving(w, PG1, 1, 0x100);
    assert_int_equal(chosen_within(w, 2900), NO_NODE);
    assert_int_equal(chosen_within(w, 3200), PG1);

    w = new_failover(3, 2);
    freeze(PG3, 1, 0x100);
    COMMIT(.kind = ENTRY_AGAIN, .node = PG2);
    is_serving(w, PG2, 1, 0x100); /* By hand. */
    assert_int_equal(chosen(w), NO_NODE);
}

static void test_r6_who_is_out_of_reach_or_a_standby_by_now_is_no_way_back(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    is_serving(w, PG1, 1, 0x100);
    w->servers[PG1].is_cut = true;
    assert_int_equal(chosen(w), NO_NODE);
    w = new_failover(3, 1);
    is_standby(w, PG1, 1, 0x100);
    w->servers[PG1].is_deaf = true;
    assert_int_equal(chosen(w), NO_NODE);
}

/* pg2 was frozen further on than pg1 is now, and has died. */
static void test_r6_only_a_freeze_on_its_own_timeline_shows_that_a_primary_has_lost_some(void **state)
{
    (void)state;
    static const struct {
        uint32_t timeline;
        enum duty duty;
        bool is_forced;
        uint32_t chosen;
    } cases[] = {{1, DUTY_NONE, false, NO_NODE},
                 {2, DUTY_NONE, false, PG1},
                 {1, DUTY_RECLONE, false, PG1},
                 {1, DUTY_NONE, true, PG1}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_failover(3, 1);
        freeze(PG2, cases[i].timeline, 0x200);
        COMMIT(.kind = ENTRY_DUTY, .node = PG2, .duty = cases[i].duty);
        COMMIT(.kind = ENTRY_AGAIN, .node = NO_NODE, .recovery.accept_loss = cases[i].is_forced);
        is_serving(w, PG1, 1, 0x100);
        assert_int_equal(chosen(w), cases[i].chosen);
        assert_int_equal(w->core.record.nodes[PG1].duty,
                         DUTY_NONE); /* Its answer may be older than that freeze. */
    }
}

/* pg2 was promoted at 0x100 and lost, and pg3 with it. */
static void test_r6_the_old_primary_goes_on_only_where_its_successor_acknowledged_nothing(void **state)
{
    (void)state;
    static const struct {
        struct position heard; /* From pg3; timeline 0: nothing. */
        uint32_t chosen;
    } cases[] = {{{1, 0x100}, PG1}, {{2, 0x200}, NO_NODE}, {{0, 0}, NO_NODE}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_failover(3, 1);
        freeze_all(1, 0x100);
        promote(PG2, 1, 2, 0x100);
        again();
        if (cases[i].heard.timeline != 0) {
            freeze(PG3, cases[i].heard.timeline, cases[i].heard.lsn);
        }
        is_serving(w, PG1, 1, 0x180);
        assert_int_equal(chosen(w), cases[i].chosen);
    }
}

static void test_r6_a_candidate_that_comes_back_goes_on(void **state)
{
    (void)state;
    for (int is_recorded = 0; is_recorded <= 1; is_recorded++) {
        struct world *w = new_failover_after_a_promotion(is_recorded);
        is_serving(w, PG2, 2, 0x200);
        assert_int_equal(chosen(w), PG2);
    }
}

/* pg3 has acknowledged commits of pg2, and both were lost. What answers as pg2 now shows more than either was frozen with. */
static void test_r6_an_old_backup_of_a_candidate_goes_on_only_by_force(void **state)
{
    (void)state;
    for (uint32_t timeline = 1; timeline <= 2; timeline++) { /* Started as it is, or promoted by hand. */
        struct world *w = new_failover_after_a_promotion(true);
        freeze(PG3, 2, 0x180);
        is_serving(w, PG2, timeline, 0x200);
        stamp_format("group", &w->core.record, PG2, 1, 2, w->servers[PG2].stamp, STAMP_SIZE);
        assert_int_equal(chosen(w), NO_NODE);
        force(PG2, 0);
        assert_int_equal(chosen(w), PG2);
    }
}

/* pg2 and pg3 were both promoted from 0x100 to a timeline 2, and lost. pg4 followed pg3; pg2 is back. */
static void test_r10_a_candidate_does_not_go_on_by_a_number_that_means_another_timeline(void **state)
{
    (void)state;
    for (int followed = 0; followed <= 1; followed++) {
        struct world *w = new_failover(4, 1);
        freeze_all(1, 0x100);
        promote(PG2, 1, 2, 0x100);
        again();
        freeze(PG3, 1, 0x100);
        freeze(PG4, 1, 0x100);
        promote(PG3, 1, 2, 0x100);
        again();
        freeze(PG4, followed ? 2 : 1, followed ? 0x180 : 0x100);
        is_serving(w, PG2, 2, 0x900);
        assert_int_equal(chosen(w), followed ? NO_NODE : PG2);
    }
}

static void test_row_335_starts_only_a_primary_that_a_hook_may_have_stopped(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    (void)chosen(w);
    assert_int_equal(w->ran[COMMAND_LIFT], 0);

    w = new_failover(3, 1);
    w->slow = HOOK_FENCE; /* Not while that still runs. */
    take_over(w);
    feed(w, &(struct event){.kind = EVENT_CONFIGURED, .hook_time_ms = {[HOOK_FENCE] = 60000}});
    pass(w, 5000);
    assert_int_equal(w->ran[COMMAND_LIFT], 0);
}

static void test_row_335_starts_a_primary_again_that_does_not_show_and_none_that_does(void **state)
{
    (void)state;
    for (int is_cut = 0; is_cut <= 1; is_cut++) {
        struct world *w = new_failover(3, 1);
        freeze(PG2, 1, 0x200); /* So it cannot go on. */
        is_serving(w, PG1, 1, 0x100);
        w->servers[PG1].is_cut = is_cut;
        take_over(w);
        feed(w, &(struct event){.kind = EVENT_CONFIGURED, .hook_time_ms = {[HOOK_FENCE] = 60000}});
        pass(w, 10000);
        assert_int_equal(w->ran[COMMAND_LIFT], is_cut ? 3 : 0);
    }
}

static void test_r6_the_old_primary_goes_on_after_two_candidates_that_began_in_its_history(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 1);
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    freeze(PG3, 1, 0x100);
    freeze(PG4, 1, 0x100);
    promote(PG3, 1, 3, 0x100);
    again();
    freeze(PG4, 1, 0x100);
    is_serving(w, PG1, 1, 0x180);
    assert_int_equal(chosen(w), PG1);
}

/* pg2 was promoted and lost; then pg1 was to go on. Since then pg3 has got what pg2 wrote when nobody acknowledged it. */
static void test_r6_who_was_to_go_on_held_all_there_was_whatever_others_have_fetched_since(void **state)
{
    (void)state;
    struct world *w = new_failover_after_a_promotion(true);
    freeze(PG3, 1, 0x100);
    choose(PG1);
    COMMIT(.kind = ENTRY_PROMOTING);
    again();
    freeze(PG3, 2, 0x200);
    is_serving(w, PG1, 1, 0x180);
    assert_int_equal(chosen(w), PG1);
}

/* pg2, pg1 and pg2 again were the primary, and lost. Now pg2 is a standby, and pg3 in quarantine. */
static void test_r6_who_went_on_holds_what_others_wrote_also_as_a_standby(void **state)
{
    (void)state;
    struct world *w = new_failover_after_a_promotion(true);
    freeze(PG3, 1, 0x100);
    promote(PG1, 0, 1, 0);
    again();
    freeze(PG3, 1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    COMMIT(.kind = ENTRY_DUTY, .node = PG3, .duty = DUTY_RECLONE);
    freeze(PG3, 0, 0x200);
    freeze(PG2, 2, 0x200);
    is_standby(w, PG2, 2, 0x200);
    assert_int_equal(chosen(w), PG2);
}

/* pg3 was the only witness of pg1's commits, and was lost after pg2 had been chosen. Its promotion never came to pass. */
static void test_r5_who_was_to_be_promoted_still_holds_what_others_wrote(void **state)
{
    (void)state;
    for (uint64_t lsn = 0xFF; lsn <= 0x100; lsn++) { /* Less: somebody has restored it. */
        struct world *w = new_failover_after_a_promotion(false);
        COMMIT(.kind = ENTRY_DUTY, .node = PG3, .duty = DUTY_RECLONE);
        freeze(PG3, 0, 0x200);
        is_standby(w, PG2, 1, lsn);
        assert_int_equal(chosen(w), lsn == 0x100 ? PG2 : NO_NODE);
    }
}

/* pg1 was promoted as a standby, lost, and was to go on. Then somebody restored it, to less than pg3 has acknowledged. */
static void test_r6_the_old_primary_does_not_vouch_as_a_standby_for_what_it_wrote(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    freeze(PG1, 1, 0x100);
    freeze_all(1, 0x100);
    promote(PG1, 1, 2, 0x100);
    again();
    freeze(PG2, 2, 0x140);
    choose(PG1);
    COMMIT(.kind = ENTRY_PROMOTING);
    again();
    freeze(PG1, 2, 0x180);
    freeze(PG2, 2, 0x140);
    freeze(PG3, 2, 0x200);
    is_standby(w, PG1, 2, 0x180);
    assert_int_equal(chosen(w), NO_NODE);
}

static void test_r6_a_candidate_that_somebody_had_changed_does_not_vouch_for_itself(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    freeze_all(1, 0x100);
    choose(PG2);
    COMMIT(.kind = ENTRY_PROMOTING);
    COMMIT(.kind = ENTRY_AGAIN, .node = NO_NODE, .duty = DUTY_RECLONE);
    is_serving(w, PG2, 2, 0x200);
    assert_int_equal(chosen(w), NO_NODE);
}

/* pg1 was rewound, and then somebody started it as a primary. */
static void test_r6_a_repaired_primary_does_not_vouch_for_what_its_successor_acknowledged(void **state)
{
    (void)state;
    struct world *w = new_failover_after_a_promotion(true);
    COMMIT(.kind = ENTRY_DUTY, .node = PG1, .duty = DUTY_NONE);
    freeze(PG3, 2, 0x200);
    is_serving(w, PG1, 1, 0x180);
    assert_int_equal(chosen(w), NO_NODE);
}

/* pg2 has acknowledged its commits, and has died. Nothing shows whether pg1 had them when it left timeline 1. */
static void test_r6_an_old_primary_on_a_timeline_that_nobody_recorded_is_quarantined(void **state)
{
    (void)state;
    for (int is_rolled_back = 0; is_rolled_back <= 1; is_rolled_back++) {
        struct world *w = new_failover(3, 1);
        freeze(PG2, 1, 0x200);
        COMMIT(.kind = ENTRY_AGAIN, .node = NO_NODE, .flag = is_rolled_back);
        is_serving(w, PG1, 2, 0x300);
        assert_int_equal(chosen(w), NO_NODE);
        assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_RECLONE);
    }
}

/* pg3 has acknowledged commits of pg2, and both were lost. Somebody has restarted pg1 as a standby and promoted it: its timeline
 * has the number of pg2's, and by now it shows more than pg3 did. */
static void test_r6_an_old_primary_that_was_promoted_by_hand_goes_on_only_by_force(void **state)
{
    (void)state;
    for (int is_rolled_back = 0; is_rolled_back <= 1; is_rolled_back++) {
        struct world *w = new_failover_after_a_promotion(true);
        freeze(PG3, 2, 0x200);
        COMMIT(.kind = ENTRY_AGAIN, .node = NO_NODE, .flag = is_rolled_back);
        is_serving(w, PG1, 2, 0x300);
        assert_int_equal(chosen(w), NO_NODE);
        assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_RECLONE);
        force(PG1, 0);
        assert_int_equal(chosen(w), PG1);
    }
}

static void test_r4_a_primary_that_has_lost_some_of_its_wal_does_not_go_on(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    COMMIT(.kind = ENTRY_DUTY, .node = PG1, .duty = DUTY_RECLONE);
    is_serving(w, PG1, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);
}

/* pg2 was frozen further on, and an operator had pg1 go on all the same. That is settled. */
static void test_r6_a_freeze_from_before_the_last_settled_epoch_is_not_held_against_a_primary(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    freeze(PG2, 1, 0x900);
    promote(PG1, 0, 1, 0);
    prove();
    begin_failover();
    is_serving(w, PG1, 1, 0x100);
    assert_int_equal(chosen(w), PG1);
}

/* pg2 made timeline 2 and was lost; pg1 went on and was settled. What pg3 has acknowledged since is on another timeline 2, which people
 * began on pg1. */
static void test_r6_a_candidate_of_an_earlier_recovery_goes_on_only_by_force(void **state)
{
    (void)state;
    struct world *w = new_failover_after_a_promotion(true);
    freeze(PG3, 1, 0x100);
    promote(PG1, 0, 1, 0);
    prove();
    begin_failover();
    freeze(PG3, 2, 0x200);
    is_serving(w, PG2, 2, 0x300);
    assert_int_equal(chosen(w), NO_NODE);
    force(PG2, 0);
    assert_int_equal(chosen(w), PG2);
}

/* Its history may have the number of pg2's timeline, whichever it shows. */
static void test_r6_no_planned_move_leads_back_to_a_timeline_by_hand_after_a_promotion(void **state)
{
    (void)state;
    struct world *w = new_failover_after_a_promotion(false);
    COMMIT(.kind = ENTRY_AGAIN, .node = NO_NODE, .flag = true);
    is_serving(w, PG1, 3, 0x300);
    assert_int_equal(chosen(w), NO_NODE);
    assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_RECLONE);
}

/* pg1 was to go on, and was lost again. pg2 was forced from timeline 1, so that what pg3 has acknowledged is on another timeline 2. */
static void test_r10_the_old_primary_does_not_go_on_by_a_number_that_was_given_again(void **state)
{
    (void)state;
    struct world *w = new_failover_on_timeline_2();
    choose(PG1);
    COMMIT(.kind = ENTRY_PROMOTING);
    force(PG2, 0);
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    COMMIT(.kind = ENTRY_DUTY, .node = PG3, .duty = DUTY_NONE);
    again();
    freeze(PG3, 2, 0x200);
    is_serving(w, PG1, 2, 0x300);
    assert_int_equal(chosen(w), NO_NODE);
}

/* pg1 was rewound, and had got what pg3 has acknowledged for pg2. Then somebody started an old backup of it. */
static void test_r6_a_freeze_says_nothing_of_a_server_that_left_recovery_without_a_promotion(void **state)
{
    (void)state;
    struct world *w = new_failover_after_a_promotion(true);
    COMMIT(.kind = ENTRY_DUTY, .node = PG1, .duty = DUTY_NONE);
    freeze(PG1, 2, 0x200);
    freeze(PG3, 2, 0x200);
    is_serving(w, PG1, 1, 0x180);
    assert_int_equal(chosen(w), NO_NODE);
}

/* pg2 is in quarantine since its promotion, so only its timeline can show that it still has the commits of pg1. */
static void test_r6_a_candidate_in_quarantine_goes_on_only_on_the_timeline_that_it_made(void **state)
{
    (void)state;
    static const struct {
        uint32_t timeline;
        bool had_other_files;
        uint32_t chosen;
    } cases[] = {{2, false, PG2}, {3, false, NO_NODE}, {2, true, NO_NODE}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_failover_after_a_promotion(true);
        choose(PG2);
        COMMIT(.kind = ENTRY_AGAIN, .node = NO_NODE, .duty = DUTY_RECLONE);
        if (cases[i].had_other_files) {
            freeze(PG2, 0, 0x80);
        }
        is_serving(w, PG2, cases[i].timeline, 0x200);
        assert_int_equal(chosen(w), cases[i].chosen);
    }
}

/* It was fenced as the primary, and that lasts through its restart as a standby (R11). */
static void test_row_380_lets_clients_in_on_an_old_primary_that_was_promoted_as_a_standby(void **state)
{
    (void)state;
    for (uint32_t best = PG1; best <= PG2; best++) {
        struct world *w = new_failover(3, 1);
        for (uint32_t i = PG1; i <= PG3; i++) {
            is_standby(w, i, 1, i == best ? 0x200 : 0x100);
        }
        take_over(w);
        pass(w, 1000);
        assert_int_equal(w->core.record.primary, best);
        assert_int_equal(w->ran[COMMAND_LIFT], best == PG1);
    }
}

/* pg3 has acknowledged commits on top of more than pg2 had, and an operator kept of them what pg4 holds. Then pg3 went on, and was lost. */
static void test_r14_who_was_forced_stands_for_what_was_kept_also_after_its_writer_has_gone_on(void **state)
{
    (void)state;
    for (uint64_t kept = 0x100; kept <= 0x200; kept += 0x100) {
        struct world *w = new_failover(4, 1);
        freeze_all(1, 0x100);
        promote(PG2, 1, 2, 0x100);
        again();
        freeze(PG3, 1, 0x200);
        freeze(PG4, 1, kept);
        promote(PG3, 1, 3, 0x200);
        COMMIT(.kind = ENTRY_AGAIN, .node = PG4, .recovery = {.accept_loss = true, .loss = "some"});
        freeze(PG4, 1, kept);
        choose(PG4);
        COMMIT(.kind = ENTRY_PROMOTING);
        again();
        promote(PG3, 1, 3, 0x200);
        again();
        freeze(PG4, 1, kept);
        is_serving(w, PG2, 2, 0x300);
        assert_int_equal(chosen(w), kept == 0x100 ? PG2 : NO_NODE);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_r6_the_old_primary_goes_on_after_a_while_and_no_other_server_does),
        cmocka_unit_test(test_r6_who_is_out_of_reach_or_a_standby_by_now_is_no_way_back),
        cmocka_unit_test(test_r6_only_a_freeze_on_its_own_timeline_shows_that_a_primary_has_lost_some),
        cmocka_unit_test(test_r6_the_old_primary_goes_on_only_where_its_successor_acknowledged_nothing),
        cmocka_unit_test(test_r6_a_candidate_that_comes_back_goes_on),
        cmocka_unit_test(test_r6_an_old_backup_of_a_candidate_goes_on_only_by_force),
        cmocka_unit_test(test_r10_a_candidate_does_not_go_on_by_a_number_that_means_another_timeline),
        cmocka_unit_test(test_row_335_starts_only_a_primary_that_a_hook_may_have_stopped),
        cmocka_unit_test(test_row_335_starts_a_primary_again_that_does_not_show_and_none_that_does),
        cmocka_unit_test(test_r6_the_old_primary_goes_on_after_two_candidates_that_began_in_its_history),
        cmocka_unit_test(test_r6_who_was_to_go_on_held_all_there_was_whatever_others_have_fetched_since),
        cmocka_unit_test(test_r6_who_went_on_holds_what_others_wrote_also_as_a_standby),
        cmocka_unit_test(test_r5_who_was_to_be_promoted_still_holds_what_others_wrote),
        cmocka_unit_test(test_r6_the_old_primary_does_not_vouch_as_a_standby_for_what_it_wrote),
        cmocka_unit_test(test_r6_a_candidate_that_somebody_had_changed_does_not_vouch_for_itself),
        cmocka_unit_test(test_r6_a_repaired_primary_does_not_vouch_for_what_its_successor_acknowledged),
        cmocka_unit_test(test_r6_an_old_primary_on_a_timeline_that_nobody_recorded_is_quarantined),
        cmocka_unit_test(test_r6_an_old_primary_that_was_promoted_by_hand_goes_on_only_by_force),
        cmocka_unit_test(test_r4_a_primary_that_has_lost_some_of_its_wal_does_not_go_on),
        cmocka_unit_test(test_r6_a_freeze_from_before_the_last_settled_epoch_is_not_held_against_a_primary),
        cmocka_unit_test(test_r6_a_candidate_of_an_earlier_recovery_goes_on_only_by_force),
        cmocka_unit_test(test_r6_no_planned_move_leads_back_to_a_timeline_by_hand_after_a_promotion),
        cmocka_unit_test(test_r10_the_old_primary_does_not_go_on_by_a_number_that_was_given_again),
        cmocka_unit_test(test_r6_a_freeze_says_nothing_of_a_server_that_left_recovery_without_a_promotion),
        cmocka_unit_test(test_r6_a_candidate_in_quarantine_goes_on_only_on_the_timeline_that_it_made),
        cmocka_unit_test(test_row_380_lets_clients_in_on_an_old_primary_that_was_promoted_as_a_standby),
        cmocka_unit_test(test_r14_who_was_forced_stands_for_what_was_kept_also_after_its_writer_has_gone_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
