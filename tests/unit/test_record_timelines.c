/* What the record answers about timelines, and whom it quarantines (R4, R10), by the same means as test_record.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/entries.h"

static struct record record;

static int adopt_four(void **state)
{
    (void)state;
    entries_adopt(&record, 4, 1);
    return 0;
}

/* --- Timelines. */

/*   1 ───100          The settled primary is on 4, and a candidate has begun 5.
 *         └─2───200
 *                └─4───400
 *                       └─5 */
static void branch(void)
{
    static const struct timeline timelines[] = {{1, 0, 0, 0, PG1, 1, false},
                                                {2, 1, 0x100, 3, PG2, 2, false},
                                                {4, 2, 0x200, 5, PG3, 3, false},
                                                {5, 4, 0x400, 7, PG4, 4, false}};
    (void)memcpy(record.timelines, timelines, sizeof timelines);
    record.n_timelines = sizeof timelines / sizeof timelines[0];
    record.timeline = 4;
    record.chosen_rule_number = 7;
}

static void test_r14_a_log_is_shared_up_to_where_the_histories_part(void **state)
{
    static const struct {
        struct position position;
        uint64_t shared;
    } cases[] = {{{4, 0x900}, 0x900}, {{2, 0x180}, 0x180}, {{2, 0x900}, 0x200}, {{5, 0x900}, 0x400},
                 {{1, 0x900}, 0x100}, {{3, 0x900}, 0},     {{9, 0x900}, 0},     {{0, 0x900}, 0}};
    (void)state;
    branch();
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(record_shared_lsn(&record, cases[i].position), cases[i].shared);
    }
    assert_false(record_contains(&record, 0, (struct position){0, 0}));
}

static void test_r4_who_holds_less_than_it_did_was_restored(void **state)
{
    static const struct {
        struct position floor, now;
        bool was_restored;
    } cases[] = {
        {{4, 0x500}, {4, 0x500}, false}, {{4, 0x500}, {4, 0x4FF}, true}, {{4, 0x500}, {2, 0x180}, true},
        {{4, 0x500}, {2, 0x900}, true},  {{4, 0x500}, {3, 0x900}, true}, {{2, 0x180}, {4, 0x500}, false},
        {{2, 0x500}, {4, 0x300}, false}, /* It was rewound. */
        {{0, 0}, {1, 0x10}, false},
    };
    (void)state;
    branch();
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        record.nodes[PG2].floor = cases[i].floor;
        assert_int_equal(record_was_restored(&record, PG2, cases[i].now), cases[i].was_restored);
    }
}

static void test_r10_a_timeline_belongs_to_its_primary_until_that_is_frozen(void **state)
{
    (void)state;
    begin_failover();
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    assert_true(record_is_its_own(&record, PG2, 2));
    assert_false(record_is_its_own(&record, PG3, 2));
    again();
    freeze(PG2, 2, 0x200);
    assert_false(record_is_its_own(&record, PG2, 2));
    choose(PG2);
    COMMIT(.kind = ENTRY_AGAIN, .node = NO_NODE, .duty = DUTY_RECLONE); /* It was not what was frozen. */
    assert_false(record_is_its_own(&record, PG2, 2));
    assert_int_equal(record.nodes[PG2].frozen.timeline, 0);
}

/* pg2 was lost on timeline 2, where pg4 had followed it. */
static void test_r10_a_choice_removes_the_later_timelines_and_what_was_known_of_them(void **state)
{
    (void)state;
    begin_failover();
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    const uint64_t its_stamp = record.rule_number;
    again();
    freeze(PG3, 1, 0x100);
    freeze(PG4, 2, 0x200);
    choose(PG3);
    assert_null(record_timeline(&record, 2));
    assert_false(record_trusts_stamp(&record, its_stamp, 2));
    assert_int_equal(quarantined(), NODE_BIT(PG2) | NODE_BIT(PG4));
    assert_int_equal(record.nodes[PG4].frozen.timeline, 0);
    assert_false(record_was_restored(&record, PG4, (struct position){1, 0x100}));
    assert_true(record_was_restored(&record, PG4, (struct position){1, 0xFF}));
    COMMIT(.kind = ENTRY_PROMOTING);
    COMMIT(.kind = ENTRY_PROMOTED, .position = {2, 0x100}, .parent = 1);
    assert_false(record_trusts_stamp(&record, its_stamp, 2));
    assert_true(record_trusts_stamp(&record, record.rule_number, 2));
}

static void test_r5_a_choice_seals_the_earlier_rules_unless_they_have_a_lower_seal(void **state)
{
    static const struct {
        uint64_t chosen_at, seal;
    } choices[] = {{0x200, 0x200}, {0x300, 0x200}, {0x100, 0x100}};
    (void)state;
    begin_failover();
    for (uint32_t i = 0; i < sizeof choices / sizeof choices[0]; i++) {
        freeze(PG2 + i, 1, choices[i].chosen_at);
        choose(PG2 + i);
        assert_true(record.rules[0].is_sealed);
        assert_int_equal(record.rules[0].seal.lsn, choices[i].seal);
        assert_false(record_newest_rule(&record)->is_sealed);
        again();
    }
}

/* pg2 goes on, and commits are acknowledged under its merged rule again. */
static void test_r5_a_rule_that_is_widened_loses_its_seal(void **state)
{
    (void)state;
    begin_failover();
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    freeze(PG3, 2, 0x200);
    choose(PG2);
    assert_int_equal(record.rules[1].primary, PG2);
    assert_true(record.rules[1].is_sealed);
    COMMIT(.kind = ENTRY_PROMOTING);
    COMMIT(.kind = ENTRY_PROMOTED, .position = {2, 0x100}, .parent = 1);
    assert_false(record.rules[1].is_sealed);
    assert_true(record.rules[0].is_sealed);
}

/* --- Quarantine. Each of these begins when pg2 was promoted to timeline 2, and lost. */

static int lose_a_candidate(void **state)
{
    entries_adopt(&record, 5, 1);
    (void)state;
    begin_failover();
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    return 0;
}

static void test_r10_who_followed_a_candidate_that_is_given_up_is_cloned(void **state)
{
    (void)state;
    freeze(PG3, 1, 0x100);
    freeze(PG4, 2, 0x200);
    freeze(PG5, 1, 0x180); /* A rewind will do. */
    promote(PG3, 1, 2, 0x100);
    assert_int_equal(quarantined(), NODE_BIT(PG2) | NODE_BIT(PG4));
}

static void test_r10_so_it_is_where_the_old_primary_goes_on(void **state)
{
    (void)state;
    freeze(PG3, 2, 0x200);
    freeze(PG4, 1, 0x100);
    promote(PG1, 0, 1, 0);
    assert_int_equal(quarantined(), NODE_BIT(PG2) | NODE_BIT(PG3));
}

/* Before it is settled, the old primary may be restarted as a standby, and promoted to that number. */
static void test_r10_who_was_out_of_reach_then_is_told_by_its_stamp(void **state)
{
    (void)state;
    const uint64_t its_stamp = record_first_rule(&record, 2);
    freeze(PG4, 1, 0x100);
    promote(PG1, 0, 1, 0);
    assert_true(its_stamp < record_first_rule(&record, 2));
    assert_int_equal(record_first_rule(&record, 1), 0);
}

/* Somebody restarts it as a standby, twice: its first promotion made the number of pg2's timeline once more, and only the second
 * one is recorded. A standby of pg2 that is out of reach would seem to be in its history. */
static void test_r10_the_old_primary_has_no_part_in_the_timeline_of_a_lost_candidate(void **state)
{
    (void)state;
    const uint64_t its_stamp = record_first_rule(&record, 2);
    promote(PG1, 2, 3, 0x200);
    assert_int_equal(quarantined(), NODE_BIT(PG2) | NODE_BIT(PG3) | NODE_BIT(PG4) | NODE_BIT(PG5));
    assert_true(its_stamp < record_first_rule(&record, 2));
    assert_false(record_contains(&record, 3, (struct position){2, 0x200}));
}

static void test_r10_the_old_primary_may_go_on_from_a_timeline_that_is_recorded_as_its_own(void **state)
{
    (void)state;
    begin_failover();
    promote(PG1, 1, 2, 0x100);
    again();
    promote(PG1, 2, 3, 0x200);
    assert_int_equal(quarantined(), 0);
}

static void test_r10_an_old_primary_that_goes_on_takes_its_number_back(void **state)
{
    (void)state;
    begin_failover();
    promote(PG1, 1, 2, 0x100);
    prove();
    begin_failover();
    freeze(PG2, 1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    promote(PG1, 1, 2, 0x100);
    assert_true(record_is_its_own(&record, PG1, 2));
    assert_false(record_is_its_own(&record, PG2, 2));
}

static void test_r10_the_settled_number_is_free_once_a_candidate_has_got_a_lower_one(void **state)
{
    (void)state;
    COMMIT(.kind = ENTRY_TIMELINE, .position = {3, 0});
    begin_failover();
    assert_true(record_knows(&record, 3));
    freeze(PG2, 1, 0x100);
    promote(PG2, 1, 2, 0x100);
    assert_true(record_knows(&record, 2));
    assert_false(record_knows(&record, 3));
    prove();
    COMMIT(.kind = ENTRY_TIMELINE, .position = {3, 0});
    assert_true(record_knows(&record, 3));
}

static void test_r10_no_timeline_belongs_to_a_candidate_of_an_earlier_recovery(void **state)
{
    (void)state;
    freeze(PG3, 2, 0x200);
    promote(PG3, 2, 3, 0x200);
    assert_true(record_is_its_own(&record, PG2, 2));
    prove();
    assert_false(record_is_its_own(&record, PG2, 2));
    assert_true(record_is_its_own(&record, PG3, 3));
}

/* pg3 followed pg2, and was lost before its own promotion was recorded. Meanwhile pg4 has made another timeline 2. */
static void test_r10_a_parent_whose_number_was_given_again_compares_with_nothing(void **state)
{
    (void)state;
    freeze(PG3, 2, 0x200);
    choose(PG3);
    COMMIT(.kind = ENTRY_PROMOTING);
    again();
    freeze(PG4, 1, 0x180);
    promote(PG4, 1, 2, 0x180);
    again();
    promote(PG3, 2, 3, 0x200);
    assert_false(record_contains(&record, 3, (struct position){1, 0x180}));
}

/* pg3 was settled on another timeline 2. Then pg2 is forced, which has gone on from its own, and is lost for a while. */
static void test_r10_a_history_of_its_own_stays_one_when_the_promotion_takes_two_epochs(void **state)
{
    (void)state;
    freeze(PG3, 1, 0x100);
    promote(PG3, 1, 2, 0x100);
    prove();
    begin_failover();
    force(PG2, 0);
    choose(PG2);
    COMMIT(.kind = ENTRY_PROMOTING);
    again();
    promote(PG2, 2, 3, 0x900);
    assert_false(record_contains(&record, 3, (struct position){2, 0x200}));
}

static void test_r10_who_is_in_the_history_of_the_next_candidate_just_follows(void **state)
{
    (void)state;
    freeze(PG3, 2, 0x200);
    freeze(PG4, 1, 0x100);
    promote(PG3, 2, 3, 0x200);
    assert_int_equal(quarantined(), NODE_BIT(PG2));
    assert_int_equal(record.timelines[2].parent, 2);
}

static void test_r6_a_candidate_that_comes_back_keeps_its_timeline_and_its_standbys(void **state)
{
    (void)state;
    freeze(PG3, 2, 0x200);
    promote(PG2, 0, 2, 0x300);
    assert_int_equal(quarantined(), 0);
    assert_int_equal(record.n_timelines, 2);
}

static void test_r10_after_two_lost_candidates_the_stamp_tells_whom_a_standby_followed(void **state)
{
    (void)state;
    const uint64_t first_stamp = record_first_rule(&record, 2);
    freeze(PG3, 1, 0x100);
    promote(PG3, 1, 2, 0x100);
    const uint64_t second_stamp = record.rule_number;
    again();
    freeze(PG4, 2, 0x200);
    promote(PG3, 0, 2, 0x300);
    assert_false(record_trusts_stamp(&record, first_stamp, 2));
    assert_true(record_trusts_stamp(&record, second_stamp, 2));
    assert_int_equal(quarantined(), NODE_BIT(PG2));
}

static void test_r10_all_are_cloned_from_a_candidate_whose_number_a_later_one_got(void **state)
{
    (void)state;
    freeze(PG3, 1, 0x100);
    promote(PG3, 1, 2, 0x100);
    again();
    promote(PG2, 0, 2, 0x300);
    assert_int_equal(quarantined(), NODE_BIT(PG1) | NODE_BIT(PG3) | NODE_BIT(PG4) | NODE_BIT(PG5));
    assert_int_equal(record_first_rule(&record, 2), record.recovery.rule_number);
}

static void test_r10_a_candidate_that_was_passed_over_may_go_on_with_its_own_timeline(void **state)
{
    (void)state;
    freeze(PG3, 2, 0x200);
    promote(PG3, 2, 3, 0x200);
    again();
    promote(PG2, 0, 2, 0x300);
    assert_true(record_is_its_own(&record, PG2, 2));
    assert_null(record_timeline(&record, 3));
}

static void test_r10_all_are_cloned_from_a_candidate_that_compares_with_nobody(void **state)
{
    const nodeset others = NODE_BIT(PG1) | NODE_BIT(PG3) | NODE_BIT(PG4) | NODE_BIT(PG5);
    COMMIT(.kind = ENTRY_DUTY, .node = PG2, .duty = DUTY_RECLONE);
    freeze(PG2, 0, 0x200);
    again();
    promote(PG2, 0, 2, 0x300);
    assert_int_equal(quarantined(), others);

    (void)lose_a_candidate(state);
    freeze(PG2, 2, 0x200);
    choose(PG2);
    COMMIT(.kind = ENTRY_PROMOTING);
    COMMIT(.kind = ENTRY_AGAIN, .node = NO_NODE, .duty = DUTY_RECLONE); /* It was not what was frozen. */
    promote(PG2, 0, 2, 0x300);
    assert_int_equal(quarantined(), others);

    (void)lose_a_candidate(state);
    choose(PG2);
    COMMIT(.kind = ENTRY_PROMOTING);
    COMMIT(.kind = ENTRY_PROMOTED, .position = {2, 0x300}, .flag = true);
    assert_int_equal(quarantined(), others);
}

static void test_r10_so_they_are_where_its_promotion_was_never_recorded(void **state)
{
    (void)state;
    begin_failover();
    freeze_all(1, 0x100);
    choose(PG2);
    COMMIT(.kind = ENTRY_PROMOTING);
    again();
    COMMIT(.kind = ENTRY_DUTY, .node = PG2, .duty = DUTY_RECLONE);
    freeze(PG2, 0, 0x200);
    again();
    promote(PG2, 1, 2, 0x100);
    assert_int_equal(quarantined(), NODE_BIT(PG1) | NODE_BIT(PG3) | NODE_BIT(PG4));
}

/* pg2 is settled on timeline 2. The next candidate stands on timeline 1, and makes that number again. */
static void test_r10_a_candidate_that_lacks_the_settled_timeline_removes_it(void **state)
{
    (void)state;
    begin_failover();
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    const uint64_t its_stamp = record.rule_number;
    prove();
    begin_failover();
    freeze(PG3, 1, 0x80);
    freeze(PG4, 2, 0x200);
    promote(PG3, 1, 2, 0x80);
    assert_int_equal(record.timeline, 0);
    assert_int_equal(quarantined(), NODE_BIT(PG2) | NODE_BIT(PG4));
    assert_false(record_trusts_stamp(&record, its_stamp, 2));
    assert_int_equal(record.n_timelines, 2);
}

static void test_r10_who_was_cloned_from_such_a_candidate_is_not_cloned_again_when_it_goes_on(void **state)
{
    (void)state;
    begin_failover();
    freeze(PG2, 2, 0x100); /* Nobody has recorded that timeline. */
    promote(PG2, 2, 3, 0x100);
    COMMIT(.kind = ENTRY_DUTY, .node = PG3, .duty = DUTY_NONE);
    again();
    promote(PG2, 2, 3, 0x100);
    assert_int_equal(quarantined(), NODE_BIT(PG1) | NODE_BIT(PG4));
}

/* It may have been copied from any timeline, and has the stamp of its new rule since. */
static void test_r10_a_clone_counts_for_nothing_once_the_server_was_chosen_in_vain(void **state)
{
    (void)state;
    COMMIT(.kind = ENTRY_DUTY, .node = PG4, .duty = DUTY_RECLONE);
    COMMIT(.kind = ENTRY_HOOKS, .n_hooks = 1,
           .hooks = {{.event = HOOK_RECLONE, .epoch = 1, .node = "pg4", .done = true}});
    begin_failover();
    force(PG4, 0);
    freeze(PG4, 0, 0x100);
    choose(PG4);
    again();
    assert_int_equal(record.nodes[PG4].duty, DUTY_RECLONE);
    assert_int_equal(record.n_ledger, 0);
    assert_true(record.nodes[PG4].duty_epoch > 1); /* Nor does one that is reported later. */
}

/* A backup has that stamp, and a timeline that nobody has looked at. */
static void test_r10_forcing_an_unknown_server_removes_the_whole_history(void **state)
{
    (void)state;
    begin_failover();
    force(PG4, 0);
    choose(PG4);
    const uint64_t its_stamp = record.rule_number;
    assert_int_equal(record.n_timelines, 0);
    assert_int_equal(quarantined(), NODE_BIT(PG1) | STANDBYS);
    force(PG3, 0);
    promote(PG3, 1, 2, 0x100);
    for (uint32_t timeline = 1; timeline <= 3; timeline++) {
        assert_false(record_trusts_stamp(&record, its_stamp, timeline));
    }
}

static void test_r4_only_the_last_promotion_is_held_against_a_server(void **state)
{
    (void)state;
    const struct position before = {1, 0x100};
    begin_failover();
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    assert_true(record_was_restored(&record, PG2, before));
    again();
    choose(PG3);
    COMMIT(.kind = ENTRY_PROMOTING);
    assert_false(record_was_restored(&record, PG2, before)); /* A hook may have cloned it. */
    assert_false(record_was_restored(&record, PG3, before));
    again();
    freeze(PG2, 1, 0x100);
    choose(PG2);
    COMMIT(.kind = ENTRY_PROMOTING);
    assert_false(record_was_restored(&record, PG2, before));
}

/* pg2 may have begun timeline 2, and people may begin another one on pg1. */
static void test_r10_beyond_the_settled_timeline_no_stamp_from_before_counts(void **state)
{
    (void)state;
    begin_failover();
    freeze_all(1, 0x100);
    choose(PG2);
    const uint64_t lost = record.rule_number;
    COMMIT(.kind = ENTRY_PROMOTING);
    again();
    promote(PG1, 0, 1, 0);
    const uint64_t settled = record.rule_number;
    prove();
    begin_failover();
    assert_true(record_trusts_stamp(&record, lost, 1));
    assert_false(record_trusts_stamp(&record, lost, 2));
    assert_true(record_trusts_stamp(&record, settled, 2));
}

static void expect_told(const char *expected)
{
    struct timeline list[FIRST_RULES_MAX];
    char told[64] = "";
    for (unsigned i = 0, n = record_list_first_rules(&record, list); i < n; i++) {
        (void)sprintf(told + strlen(told), " %u=%u", list[i].number, (unsigned)list[i].rule_number);
    }
    assert_string_equal(told, expected);
}

static void test_r10_hooks_are_told_of_every_stamp_that_does_not_count(void **state)
{
    (void)state;
    branch();
    expect_told(" 1=0 2=3 3=5 5=7");
    record.chosen_rule_number = 9;
    expect_told(" 1=0 2=3 3=5 5=7 6=9");
    record.n_timelines = 0;
    expect_told(" 1=9");
}

static void test_r10_a_standby_that_was_frozen_and_chosen_in_vain_keeps_its_stamp(void **state)
{
    (void)state;
    begin_failover();
    force(PG4, 0);
    freeze(PG4, 1, 0x100);
    choose(PG4);
    const uint64_t its_stamp = record.rule_number;
    again();
    assert_true(record_trusts_stamp(&record, its_stamp, 1));
}

static void test_r10_the_timelines_of_lost_candidates_stay_where_the_next_one_descends_from_them(void **state)
{
    (void)state;
    freeze(PG3, 2, 0x200);
    promote(PG3, 2, 3, 0x200);
    const uint64_t its_stamp = record.recovery.rule_number;
    again();
    freeze(PG4, 3, 0x300);
    promote(PG4, 3, 4, 0x300);
    assert_true(record_trusts_stamp(&record, its_stamp, 3));
    assert_false(record_trusts_stamp(&record, its_stamp, 4));
    assert_int_equal(quarantined(), NODE_BIT(PG2) | NODE_BIT(PG3));
}

static void test_r10_an_old_primary_that_follows_a_candidate_is_chosen_like_any_standby(void **state)
{
    (void)state;
    freeze(PG1, 2, 0x200);
    freeze(PG3, 2, 0x200);
    promote(PG1, 2, 3, 0x200);
    assert_int_equal(quarantined(), NODE_BIT(PG2));
}

static void test_r6_the_old_primary_goes_on_without_a_new_timeline(void **state)
{
    (void)state;
    begin_failover();
    promote(PG1, 0, 1, 0x100);
    assert_int_equal(quarantined(), 0);
    assert_int_equal(record.n_timelines, 1);
}

static void test_r10_a_number_outside_the_history_goes_by_the_next_higher_one_or_the_last_choice(void **state)
{
    (void)state;
    branch();
    record.chosen_rule_number = 9;
    assert_int_equal(record_first_rule(&record, 2), 3);
    assert_int_equal(record_first_rule(&record, 3), 5);
    assert_int_equal(record_first_rule(&record, 6), 9);
}

static void test_r15_no_stamp_from_before_the_last_recovery_counts_where_people_began_a_timeline(void **state)
{
    (void)state;
    EXPECT_PASSED_OVER(.kind = ENTRY_TIMELINE, .position = {1, 0});
    begin_failover();
    EXPECT_PASSED_OVER(.kind = ENTRY_TIMELINE, .position = {2, 0});
    promote(PG1, 0, 1, 0x100);
    prove();
    assert_int_equal(record_first_rule(&record, 1), 0);
    COMMIT(.kind = ENTRY_TIMELINE, .position = {3, 0});
    assert_int_equal(record.timeline, 3);
    for (uint32_t timeline = 2; timeline <= 4; timeline++) {
        assert_int_equal(record_first_rule(&record, timeline), record.recovery.rule_number);
    }
}

/* Or it would pass for one that was left behind, and has acknowledged nothing (R5). */
static void test_r4_who_had_followed_onto_an_adopted_timeline_and_is_before_it_was_restored(void **state)
{
    (void)state;
    record.nodes[PG2].floor = (struct position){1, 0x100};
    COMMIT(.kind = ENTRY_TIMELINE, .position = {2, 0});
    for (uint32_t i = PG2; i <= PG3; i++) {
        assert_true(record_was_restored(&record, i, (struct position){1, 0x100}));
        assert_false(record_was_restored(&record, i, (struct position){2, 0x180}));
    }
}

static void test_r4_what_a_server_held_is_forgotten_where_it_needed_repair(void **state)
{
    (void)state;
    COMMIT(.kind = ENTRY_DUTY, .node = PG5, .duty = DUTY_REJOIN);
    COMMIT(.kind = ENTRY_DUTY, .node = PG5, .duty = DUTY_NONE);
    freeze(PG3, 1, 0x100);
    promote(PG3, 1, 3, 0x100);
    prove();
    assert_int_equal(record.nodes[PG2].floor.timeline, 0);
    assert_int_equal(record.nodes[PG3].floor.lsn, 0x100);
    assert_int_equal(record.nodes[PG4].floor.lsn, 0x100);
    assert_int_equal(record.nodes[PG5].floor.timeline, 0);
    /* R10: the number of the timeline that was given up is free again. */
    assert_int_equal(record_first_rule(&record, 2), record.recovery.rule_number);
}

static void test_r4_so_it_is_where_it_waits_for_one_or_held_more_than_the_new_primary(void **state)
{
    (void)state;
    COMMIT(.kind = ENTRY_DUTY, .node = PG3, .duty = DUTY_REJOIN);
    begin_failover();
    freeze_all(1, 0x100);
    freeze(PG4, 1, 0x180);
    promote(PG2, 1, 2, 0x100);
    prove();
    assert_int_equal(record.nodes[PG3].floor.timeline, 0);
    assert_int_equal(record.nodes[PG4].floor.timeline, 0);
}

#define TEST(name)            cmocka_unit_test_setup(name, adopt_four)
#define TEST_AFTER_LOSS(name) cmocka_unit_test_setup(name, lose_a_candidate)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_r14_a_log_is_shared_up_to_where_the_histories_part),
        TEST(test_r4_who_holds_less_than_it_did_was_restored),
        TEST(test_r10_a_timeline_belongs_to_its_primary_until_that_is_frozen),
        TEST(test_r10_a_choice_removes_the_later_timelines_and_what_was_known_of_them),
        TEST(test_r5_a_choice_seals_the_earlier_rules_unless_they_have_a_lower_seal),
        TEST(test_r5_a_rule_that_is_widened_loses_its_seal),
        TEST_AFTER_LOSS(test_r10_who_followed_a_candidate_that_is_given_up_is_cloned),
        TEST_AFTER_LOSS(test_r10_so_it_is_where_the_old_primary_goes_on),
        TEST_AFTER_LOSS(test_r10_who_was_out_of_reach_then_is_told_by_its_stamp),
        TEST_AFTER_LOSS(test_r10_the_old_primary_has_no_part_in_the_timeline_of_a_lost_candidate),
        TEST(test_r10_the_old_primary_may_go_on_from_a_timeline_that_is_recorded_as_its_own),
        TEST(test_r10_an_old_primary_that_goes_on_takes_its_number_back),
        TEST(test_r10_the_settled_number_is_free_once_a_candidate_has_got_a_lower_one),
        TEST_AFTER_LOSS(test_r10_no_timeline_belongs_to_a_candidate_of_an_earlier_recovery),
        TEST_AFTER_LOSS(test_r10_a_parent_whose_number_was_given_again_compares_with_nothing),
        TEST_AFTER_LOSS(test_r10_who_is_in_the_history_of_the_next_candidate_just_follows),
        TEST_AFTER_LOSS(test_r6_a_candidate_that_comes_back_keeps_its_timeline_and_its_standbys),
        TEST_AFTER_LOSS(test_r10_after_two_lost_candidates_the_stamp_tells_whom_a_standby_followed),
        TEST_AFTER_LOSS(test_r10_all_are_cloned_from_a_candidate_whose_number_a_later_one_got),
        TEST_AFTER_LOSS(test_r10_a_candidate_that_was_passed_over_may_go_on_with_its_own_timeline),
        TEST_AFTER_LOSS(test_r10_all_are_cloned_from_a_candidate_that_compares_with_nobody),
        TEST(test_r10_so_they_are_where_its_promotion_was_never_recorded),
        TEST(test_r10_a_candidate_that_lacks_the_settled_timeline_removes_it),
        TEST(test_r10_who_was_cloned_from_such_a_candidate_is_not_cloned_again_when_it_goes_on),
        TEST(test_r10_a_clone_counts_for_nothing_once_the_server_was_chosen_in_vain),
        TEST(test_r10_forcing_an_unknown_server_removes_the_whole_history),
        TEST(test_r4_only_the_last_promotion_is_held_against_a_server),
        TEST(test_r10_beyond_the_settled_timeline_no_stamp_from_before_counts),
        TEST(test_r10_hooks_are_told_of_every_stamp_that_does_not_count),
        TEST(test_r10_a_standby_that_was_frozen_and_chosen_in_vain_keeps_its_stamp),
        TEST_AFTER_LOSS(test_r10_the_timelines_of_lost_candidates_stay_where_the_next_one_descends_from_them),
        TEST_AFTER_LOSS(test_r10_an_old_primary_that_follows_a_candidate_is_chosen_like_any_standby),
        TEST(test_r6_the_old_primary_goes_on_without_a_new_timeline),
        TEST(test_r10_a_number_outside_the_history_goes_by_the_next_higher_one_or_the_last_choice),
        TEST(test_r15_no_stamp_from_before_the_last_recovery_counts_where_people_began_a_timeline),
        TEST(test_r4_who_had_followed_onto_an_adopted_timeline_and_is_before_it_was_restored),
        TEST_AFTER_LOSS(test_r4_what_a_server_held_is_forgotten_where_it_needed_repair),
        TEST(test_r4_so_it_is_where_it_waits_for_one_or_held_more_than_the_new_primary),
        TEST_AFTER_LOSS(test_r10_a_history_of_its_own_stays_one_when_the_promotion_takes_two_epochs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
