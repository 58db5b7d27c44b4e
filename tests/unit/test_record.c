/* What entries do to the record. No core decides here: the tests make the entries. */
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

static void expect_rule(unsigned at, uint32_t primary, uint32_t acks, nodeset members)
{
    assert_in_range(at, 0, record.n_rules - 1);
    assert_int_equal(record.rules[at].primary, primary);
    assert_int_equal(record.rules[at].acks, acks);
    assert_int_equal(rule_members(&record.rules[at]), members);
}

/* --- Entries that do not fit. */

static void test_r1_only_the_next_step_of_a_recovery_takes_effect(void **state)
{
    static const struct {
        enum entry_kind kind;
        enum step first, last; /* At which it is in order. */
    } entries[] = {
        {ENTRY_AGAIN, STEP_BEGUN, STEP_PROMOTED},      {ENTRY_FROZEN, STEP_BEGUN, STEP_REVOKED},
        {ENTRY_REVOKED, STEP_BEGUN, STEP_BEGUN},       {ENTRY_CHOSEN, STEP_BEGUN, STEP_REVOKED},
        {ENTRY_PROMOTING, STEP_CHOSEN, STEP_CHOSEN},   {ENTRY_PROMOTED, STEP_PROMOTING, STEP_PROMOTING},
        {ENTRY_CLOSED, STEP_COMMITTED, STEP_COMMITTED}};
    static const enum entry_kind leaves[STEP_NR] = {ENTRY_BEGIN,     ENTRY_REVOKED,  ENTRY_CHOSEN,
                                                    ENTRY_PROMOTING, ENTRY_PROMOTED, ENTRY_PROVEN,
                                                    ENTRY_CLOSED,    ENTRY_BEGIN};
    (void)state;
    for (enum step step = STEP_NONE; step < STEP_NR; step++) {
        struct rule rule = next_rule(PG2, 1, NODE_BIT(PG3));
        assert_int_equal(record.recovery.step, step);
        for (size_t i = 0; i < sizeof entries / sizeof entries[0]; i++) {
            if (step < entries[i].first || step > entries[i].last) {
                EXPECT_PASSED_OVER(.kind = entries[i].kind, .node = PG2, .rule = rule);
            }
        }
        if (record_is_unsettled(&record)) {
            EXPECT_PASSED_OVER(.kind = ENTRY_BEGIN);
        }
        rule.number -= leaves[step] == ENTRY_PROVEN;
        COMMIT(.kind = leaves[step], .node = PG2, .rule = rule, .position = {2, 0x100}, .parent = 1);
    }
}

static void test_entries_about_nobody_or_out_of_turn_are_passed_over(void **state)
{
    (void)state;
    struct rule next = next_rule(PG1, 1, NODE_BIT(PG2)), later = next;
    later.number++;
    EXPECT_PASSED_OVER(.kind = ENTRY_RULE, .rule = later);
    EXPECT_PASSED_OVER(.kind = ENTRY_RULE,
                       .rule = {.number = next.number, .n_names = 2, .names = {PG2, PG2}});
    EXPECT_PASSED_OVER(.kind = ENTRY_PROVEN, .rule = next);
    EXPECT_PASSED_OVER(.kind = ENTRY_CHASED, .rule = next);
    EXPECT_PASSED_OVER(.kind = ENTRY_ADOPT, .node = PG2, .epoch = 9);
    EXPECT_PASSED_OVER(.kind = ENTRY_DRAIN, .node = PG5);
    EXPECT_PASSED_OVER(.kind = ENTRY_DUTY, .node = NO_NODE);
    begin_failover();
    EXPECT_PASSED_OVER(.kind = ENTRY_FROZEN, .node = PG5);
    EXPECT_PASSED_OVER(.kind = ENTRY_CHOSEN, .node = PG5, .rule = next_rule(PG5, 1, 0));
    EXPECT_PASSED_OVER(.kind = ENTRY_CHOSEN, .node = PG2,
                       .rule = next); /* The epoch has taken that number. */
}

static void test_r15_nothing_begins_before_an_adoption_above_all_epochs(void **state)
{
    (void)state;
    record_init(&record);
    record.epoch = 7; /* It was let go before. */
    specify(NODE_BIT(PG1) | NODE_BIT(PG2), 1);
    EXPECT_PASSED_OVER(.kind = ENTRY_BEGIN);
    EXPECT_PASSED_OVER(.kind = ENTRY_PROVEN);
    EXPECT_PASSED_OVER(.kind = ENTRY_TIMELINE, .position = {2, 0});
    EXPECT_PASSED_OVER(.kind = ENTRY_ADOPT, .node = PG1, .epoch = 7);
    EXPECT_PASSED_OVER(.kind = ENTRY_ADOPT, .node = PG3, .epoch = 8);
    COMMIT(.kind = ENTRY_ADOPT, .node = PG1, .epoch = 8);
}

/* --- Slots. */

static void test_a_node_keeps_its_slot_while_commits_or_a_recovery_may_need_it(void **state)
{
    (void)state;
    specify(NODE_BIT(PG1) | NODE_BIT(PG2) | NODE_BIT(PG3), 1);
    assert_int_equal(record_find(&record, "pg4"), PG4);
    begin_failover();
    promote(PG2, 1, 2, 0x100);
    prove();
    assert_int_equal(record_find(&record, "pg4"), PG4);
    COMMIT(.kind = ENTRY_CLOSED);
    assert_int_equal(record_find(&record, "pg4"), NO_NODE);
}

static void test_r10_who_comes_back_to_the_specification_is_still_in_quarantine(void **state)
{
    (void)state;
    const nodeset others = NODE_BIT(PG1) | NODE_BIT(PG2) | NODE_BIT(PG4);
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 1, NODE_BIT(PG2)));
    prove();
    COMMIT(.kind = ENTRY_DUTY, .node = PG3, .duty = DUTY_RECLONE);
    specify(others, 1);
    specify(others | NODE_BIT(PG5), 1); /* There are slots that nobody had. */
    assert_int_equal(record_find(&record, "pg5"), PG5);
    specify(others | NODE_BIT(PG3) | NODE_BIT(PG5), 1);
    assert_int_equal(record_find(&record, "pg3"), PG3);
    assert_int_equal(quarantined(), NODE_BIT(PG3));
}

static void test_who_takes_the_last_slot_inherits_no_quarantine(void **state)
{
    (void)state;
    const nodeset all = NODE_BIT(NODES_MAX) - 1;
    specify(all, 1);
    COMMIT(.kind = ENTRY_DUTY, .node = PG5, .duty = DUTY_RECLONE);
    specify(all & ~NODE_BIT(PG5), 1);
    specify((all & ~NODE_BIT(PG5)) | NODE_BIT(NODES_MAX), 1);
    assert_string_not_equal(record.nodes[PG5].spec.name, "");
    assert_int_equal(quarantined(), 0);
}

/* --- Rules in force. */

static void test_r2_what_a_primary_was_told_before_counts_as_one_rule(void **state)
{
    (void)state;
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 2, NODE_BIT(PG2) | NODE_BIT(PG3)));
    prove();
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 2, NODE_BIT(PG3) | NODE_BIT(PG4)));
    expect_rule(0, PG1, 2, STANDBYS);
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 1, NODE_BIT(PG4)));
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 2, NODE_BIT(PG2) | NODE_BIT(PG4)));
    assert_int_equal(record.n_rules, 2);
    expect_rule(0, PG1, 1, STANDBYS);
    expect_rule(1, PG1, 2, NODE_BIT(PG2) | NODE_BIT(PG4));
}

static void test_r9_standbys_that_are_released_may_count_twice(void **state)
{
    (void)state;
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 2, STANDBYS));
    prove();
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 2, STANDBYS), .flag = true);
    expect_rule(0, PG1, 1, STANDBYS);
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 0, 0));
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 2, STANDBYS), .flag = true);
    expect_rule(0, PG1, 0, STANDBYS);
}

static void test_r7_each_candidate_that_was_promoted_leaves_a_rule_of_its_own(void **state)
{
    (void)state;
    begin_failover();
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    freeze(PG3, 1, 0x100);
    freeze(PG4, 1, 0x100);
    promote(PG3, 1, 2, 0x100);
    assert_int_equal(record.n_rules, 3);
    expect_rule(0, PG1, 1, STANDBYS);
    expect_rule(1, PG2, 1, NODE_BIT(PG3) | NODE_BIT(PG4));
    expect_rule(2, PG3, 1, NODE_BIT(PG4));
}

static void test_r9_the_list_of_a_candidate_that_was_never_promoted_bars_nothing(void **state)
{
    for (enum step lost_at = STEP_CHOSEN; lost_at <= STEP_PROMOTING; lost_at++) {
        for (uint32_t acks = 0; acks <= 1; acks++) { /* One that waits for nobody needs no names. */
            (void)adopt_four(state);
            begin_failover();
            COMMIT(.kind = ENTRY_CHOSEN, .node = PG2,
                   .rule = next_rule(PG2, acks, acks == 0 ? 0 : NODE_BIT(PG3)));
            if (lost_at == STEP_PROMOTING) {
                COMMIT(.kind = ENTRY_PROMOTING);
            }
            again();
            choose(PG3);
            assert_int_equal(record.n_rules, acks == 0 ? 3 : 2);
        }
    }
}

static void test_r6_a_primary_that_goes_on_mixes_its_lists_only_where_two_acknowledge(void **state)
{
    for (uint32_t before = 1; before <= 2; before++) {
        for (uint32_t after = 1; after <= 2; after++) {
            entries_adopt(&record, 4, before);
            begin_failover();
            COMMIT(.kind = ENTRY_CHOSEN, .node = PG1, .rule = next_rule(PG1, after, STANDBYS));
            COMMIT(.kind = ENTRY_PROMOTING);
            COMMIT(.kind = ENTRY_PROMOTED, .position = {1, 0x100});
            /* Freezes since epoch 1 count against it only as long as it is of that epoch. */
            assert_int_equal(record.rules[0].epoch, before == 1 && after == 1 ? 1 : 2);
        }
    }
    (void)adopt_four(state);
    begin_failover();
    promote(PG1, 0, 1, 0x100);
    for (uint32_t standby = PG2; standby <= PG4; standby++) {
        COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 1, NODE_BIT(standby)));
    }
    assert_int_equal(record.n_rules, 3); /* Its lists of the new epoch are one, too. */
    expect_rule(1, PG1, 1, STANDBYS);
}

static void test_r9_all_standbys_prove_the_first_rule_that_needs_slots(void **state)
{
    (void)state;
    const struct rule two = next_rule(PG1, 2, STANDBYS), one = next_rule(PG1, 1, STANDBYS),
                      too_few = next_rule(PG1, 2, NODE_BIT(PG2)), of_another = next_rule(PG2, 2, STANDBYS);
    struct rule later = two;
    later.epoch++;
    assert_int_equal(record_proof_size(&record, &two), 3);
    assert_int_equal(record_proof_size(&record, &one), 1);
    assert_int_equal(record_proof_size(&record, &too_few), 2);
    assert_int_equal(record_proof_size(&record, &of_another), 2); /* Those follow anew, with slots. */
    assert_int_equal(record_proof_size(&record, &later), 2);
    COMMIT(.kind = ENTRY_RULE, .rule = two);
    prove();
    assert_int_equal(record_proof_size(&record, &two), 2);
}

static void test_r13_a_shortage_counts_from_its_first_rule(void **state)
{
    (void)state;
    COMMIT(.kind = ENTRY_RESUME, .time_ms = 1000);
    assert_int_equal(record.short_since_ms, 0);
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 0, 0), .time_ms = 2000);
    COMMIT(.kind = ENTRY_RESUME, .time_ms = 3000);
    assert_int_equal(record.short_since_ms, 2000);
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 1, STANDBYS), .time_ms = 4000);
    assert_int_equal(record.short_since_ms, 0);
}

static void test_r14_only_rules_that_were_not_blocked_are_followed_up(void **state)
{
    (void)state;
    begin_failover();
    force(NO_NODE, 0);
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    assert_int_equal(record.n_unrevoked, 0);
    force(NO_NODE, 0);
    freeze(PG3, 1, 0x100);
    promote(PG3, 1, 2, 0x100);
    assert_int_equal(record.n_unrevoked, 1);
    assert_int_equal(record.unrevoked[0].primary, PG2);
}

/* There is room for one rule of each primary, however often an operator forces a failover. */
static void test_r14_what_is_followed_up_of_one_primary_counts_as_one_rule(void **state)
{
    (void)state;
    for (uint32_t timeline = 1; timeline <= 2 * RULES_MAX; timeline++) {
        const uint32_t next = record.primary == PG1 ? PG2 : PG1;
        COMMIT(.kind = ENTRY_RULE, .rule = next_rule(record.primary, 1, NODE_BIT(PG4)));
        begin_failover();
        force(next, 0);
        freeze(next, timeline, timeline);
        promote(next, timeline, timeline + 1, timeline);
        prove();
        assert_int_equal(record.n_unrevoked, timeline == 1 ? 1 : 2);
    }
}

/* Without acknowledgements none of their rules is dropped as empty, and a record has room for only so many. */
static void test_r2_candidates_that_are_chosen_in_vain_leave_one_rule_each(void **state)
{
    (void)state;
    entries_adopt(&record, 3, 0);
    begin_failover();
    for (uint32_t i = 0; i < 2 * RULES_MAX; i++) {
        freeze_all(1, 0x100);
        choose(PG2 + i % 2);
        again();
        assert_in_range(record.n_rules, 2, 4);
    }
}

static void test_r14_a_price_ends_with_its_epoch_and_max_lag_does_not(void **state)
{
    (void)state;
    COMMIT(.kind = ENTRY_BEGIN, .recovery = {.wanted = NO_NODE, .kept_lsn = 0x80});
    again();
    assert_int_equal(record.recovery.kept_lsn, 0x80);
    force(NO_NODE, 0x40);
    assert_int_equal(record.recovery.kept_lsn, 0x40);
    again();
    assert_int_equal(record.recovery.kept_lsn, 0);
}

/* --- What is kept for people. */

static void note(const char *name, enum hook_event event, uint32_t epoch, const char *node)
{
    struct entry entry = {.kind = ENTRY_HOOKS, .n_hooks = 1, .hooks = {{.event = event, .epoch = epoch}}};
    (void)snprintf(entry.hooks[0].name, sizeof entry.hooks[0].name, "%s", name);
    (void)snprintf(entry.hooks[0].node, sizeof entry.hooks[0].node, "%s", node);
    commit(entry);
}

static void test_the_ledger_has_one_line_for_each_hook_event_epoch_and_node(void **state)
{
    (void)state;
    for (unsigned attempts = 1; attempts <= 2; attempts++) {
        note("ssh", HOOK_REJOIN, 1, "pg2");
        note("other", HOOK_REJOIN, 1, "pg2");
        note("ssh", HOOK_FENCE, 1, "pg2");
        note("ssh", HOOK_REJOIN, 2, "pg2");
        note("ssh", HOOK_REJOIN, 1, "pg3");
        assert_int_equal(record.n_ledger, 5);
        assert_int_equal(record.ledger[0].attempts, attempts);
    }
    COMMIT(.kind = ENTRY_DUTY, .node = PG2, .duty = DUTY_NONE);
    assert_int_equal(record.n_ledger, 5);
    COMMIT(.kind = ENTRY_DUTY, .node = PG2,
           .duty = DUTY_REJOIN); /* Earlier repairs say nothing of this one. */
    assert_int_equal(record.n_ledger, 2);
    assert_int_equal(record.ledger[0].event, HOOK_FENCE);
    assert_string_equal(record.ledger[1].node, "pg3");
}

static void test_the_ledger_is_larger_only_with_more_than_four_frontends(void **state)
{
    (void)state;
    record.settings.n_frontends = 5;
    for (uint32_t epoch = 1; epoch <= LEDGER_MAX + 1; epoch++) {
        note("hook", HOOK_SWITCH, epoch, "");
    }
    assert_int_equal(record.n_ledger, LEDGER_MAX);
    assert_int_equal(record.ledger[0].epoch, 2);

    record.settings.n_frontends = 4;
    note("hook", HOOK_SWITCH, LEDGER_MAX + 1, "");
    assert_int_equal(record.ledger[LEDGER_MAX - 1].attempts, 2);
    note("hook", HOOK_SWITCH, LEDGER_MAX + 2, "");
    assert_int_equal(record.n_ledger, 48);
    assert_int_equal(record.ledger[0].epoch, LEDGER_MAX + 2 - 47);
    assert_int_equal(record.ledger[47].epoch, LEDGER_MAX + 2);
}

static void test_the_oldest_make_room_after_many_failovers(void **state)
{
    enum { FAILOVERS = 2 * TIMELINES_MAX + 1 };
    (void)state;
    for (uint32_t timeline = 1; timeline <= FAILOVERS; timeline++) {
        uint32_t next = record.primary == PG1 ? PG2 : PG1;
        begin_failover();
        freeze(next, timeline, timeline);
        freeze(PG3, timeline, timeline);
        again();
        freeze(next, timeline, timeline);
        assert_int_equal(record.recovery.n_frozen, 2);
        promote(next, timeline, timeline + 1, timeline);
        prove();
        note("hook", HOOK_SWITCH, record.epoch, "");
        if (timeline % 2 == 1) { /* Else the next one begins while hooks are still tried. */
            COMMIT(.kind = ENTRY_CLOSED);
        }
    }
    assert_int_equal(record.n_history, HISTORY_MAX);
    assert_int_equal(record.history[0].id, FAILOVERS - HISTORY_MAX + 1);
    assert_int_equal(record.n_timelines, TIMELINES_MAX);
    assert_int_equal(record.timelines[TIMELINES_MAX - 1].number, FAILOVERS + 1);
    assert_int_equal(record.n_ledger, LEDGER_MAX_FORMAT_2);
    assert_int_equal(record.ledger[LEDGER_MAX_FORMAT_2 - 1].epoch, record.epoch);
    assert_int_equal(record.n_notices, NOTICES_MAX);
    assert_string_equal(record.notices[NOTICES_MAX - 1].text, "failover finished: pg2 is the primary");
}

#define TEST(name) cmocka_unit_test_setup(name, adopt_four)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_r1_only_the_next_step_of_a_recovery_takes_effect),
        TEST(test_entries_about_nobody_or_out_of_turn_are_passed_over),
        TEST(test_r15_nothing_begins_before_an_adoption_above_all_epochs),
        TEST(test_a_node_keeps_its_slot_while_commits_or_a_recovery_may_need_it),
        TEST(test_r10_who_comes_back_to_the_specification_is_still_in_quarantine),
        TEST(test_who_takes_the_last_slot_inherits_no_quarantine),
        TEST(test_r2_what_a_primary_was_told_before_counts_as_one_rule),
        TEST(test_r9_standbys_that_are_released_may_count_twice),
        TEST(test_r7_each_candidate_that_was_promoted_leaves_a_rule_of_its_own),
        TEST(test_r9_the_list_of_a_candidate_that_was_never_promoted_bars_nothing),
        TEST(test_r6_a_primary_that_goes_on_mixes_its_lists_only_where_two_acknowledge),
        TEST(test_r9_all_standbys_prove_the_first_rule_that_needs_slots),
        TEST(test_r13_a_shortage_counts_from_its_first_rule),
        TEST(test_r14_only_rules_that_were_not_blocked_are_followed_up),
        TEST(test_r14_what_is_followed_up_of_one_primary_counts_as_one_rule),
        TEST(test_r14_a_price_ends_with_its_epoch_and_max_lag_does_not),
        TEST(test_the_ledger_has_one_line_for_each_hook_event_epoch_and_node),
        TEST(test_the_ledger_is_larger_only_with_more_than_four_frontends),
        TEST(test_the_oldest_make_room_after_many_failovers),
        TEST(test_r2_candidates_that_are_chosen_in_vain_leave_one_rule_each),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
