/* Whom a new leader chooses, from a record in the middle of a failover and from what the servers show (rows 305 – 350).
 * The simulator comes to such states by long chains of accidents; here the entries lead straight there. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/core_world.h"

/* --- Who counts as frozen (R3, R4, R10). */

static void test_row_320_freezes_no_server_that_is_out_of_recovery(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    is_serving(w, PG2, 2, 0x200);
    is_standby(w, PG3, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);
    assert_int_equal(w->ran[COMMAND_FREEZE], 1);
    expect_reason(w, "failover is blocked: acknowledged commits may be only on pg2, which cannot take part");
}

static void test_row_320_who_came_by_another_promotion_is_cloned_and_not_waited_for(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 2);
    is_standby(w, PG2, 1, 0x100);
    is_standby(w, PG3, 1, 0x100);
    is_standby(w, PG4, 2, 0x900);
    w->servers[PG4].diverged = COMMAND_FREEZE;
    assert_int_equal(chosen_within(w, 2 * TICK_MS), PG2);
    assert_int_equal(w->core.record.nodes[PG4].duty, DUTY_RECLONE);
}

static void test_r10_a_promotion_that_nobody_recorded_compares_with_nothing(void **state)
{
    (void)state;
    for (int is_recorded = 0; is_recorded <= 1; is_recorded++) {
        struct world *w = new_failover_after_a_promotion(is_recorded);
        is_standby(w, PG2, 2, 0x200);
        (void)chosen(w);
        assert_int_equal(w->core.record.nodes[PG2].duty, is_recorded ? DUTY_NONE : DUTY_RECLONE);
        assert_int_equal(w->core.record.nodes[PG2].frozen.timeline, is_recorded ? 2 : 0);
    }
}

/* pg2 made timeline 2 and was lost. Choosing pg3 removes that timeline, and pg3's promotion may make the number again
 * without being recorded. pg4 may be on either. */
static void test_r10_a_standby_on_a_removed_timeline_is_quarantined(void **state)
{
    (void)state;
    for (int is_chosen = 0; is_chosen <= 1; is_chosen++) {
        struct world *w = new_failover(4, 1);
        freeze_all(1, 0x100);
        promote(PG2, 1, 2, 0x100);
        again();
        freeze(PG3, 1, 0x100);
        if (is_chosen) {
            choose(PG3);
        }
        again();
        is_standby(w, PG4, 2, 0x200);
        (void)chosen(w);
        assert_int_equal(w->core.record.nodes[PG4].duty, is_chosen ? DUTY_RECLONE : DUTY_NONE);
        assert_int_equal(w->core.record.nodes[PG4].frozen.timeline, is_chosen ? 0 : 2);
    }
}

/* pg3 was found a standby after its promotion had begun, and that may still finish. Then pg2 made timeline 2, and was lost.
 * Nobody fetches from pg3 any more, and who did before has a stamp that a freeze on timeline 2 refuses. */
static void test_r10_a_late_promotion_gives_no_standby_a_stamp_for_the_recorded_timeline(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 1);
    const struct record *record = &w->core.record;
    freeze_all(1, 0x100);
    choose(PG3);
    const uint64_t its_stamp = record->rule_number;
    COMMIT(.kind = ENTRY_PROMOTING);
    again();
    freeze_all(1, 0x100);
    const uint64_t fetched_stamp = record_first_rule(record, record->nodes[PG3].frozen.timeline);
    again();
    freeze(PG2, 1, 0x100);
    freeze(PG4, 1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    assert_false(record_trusts_stamp(record, its_stamp, 2));
    assert_false(record_trusts_stamp(record, fetched_stamp, 2));
    is_standby(w, PG3, 2, 0x900);
    is_standby(w, PG4, 2, 0x200);
    assert_int_equal(chosen(w), PG4);
    assert_int_equal(w->ran[COMMAND_FORWARD], 0);
    assert_int_equal(record->nodes[PG3].frozen.timeline, 0);
}

/* pg2 made timeline 2, was lost, went on, and was lost again. Only then had pg3 followed it. */
static void test_r10_a_candidate_that_goes_on_does_not_make_its_number_once_more(void **state)
{
    (void)state;
    struct world *w = new_failover_after_a_promotion(true);
    freeze(PG3, 1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    is_standby(w, PG3, 2, 0x200);
    assert_int_equal(chosen(w), PG3);
}

/* --- How long standbys are waited for (row 330). */

/* Two of three suffice. pg4 answers, and its freeze fails. */
static struct world *new_failover_with_a_straggler(uint32_t acks)
{
    struct world *w = new_failover(4, acks);
    is_standby(w, PG2, 1, 0x1000);
    is_standby(w, PG3, 1, 0x1000);
    is_standby(w, PG4, 1, 0x9000);
    w->servers[PG4].is_deaf = true;
    return w;
}

static void test_row_330_gives_a_standby_that_no_rule_needs_a_moment(void **state)
{
    (void)state;
    assert_int_equal(chosen_within(new_failover_with_a_straggler(2), 200), NO_NODE);
    assert_int_equal(chosen_within(new_failover_with_a_straggler(2), 400), PG2);
}

static void test_row_330_without_acknowledgements_waits_for_who_holds_too_much_to_lose(void **state)
{
    (void)state;
    struct world *w = new_failover_with_a_straggler(0);
    assert_int_equal(chosen(w), NO_NODE);
    expect_reason(w, "pg4 could not be detached from the old primary yet: it refuses");
    w = new_failover_with_a_straggler(0);
    w->servers[PG4].position.lsn = 0x1000 + w->core.record.settings.max_lag_bytes;
    assert_int_equal(chosen(w), PG2);
    w = new_failover_with_a_straggler(0);
    COMMIT(.kind = ENTRY_DUTY, .node = PG4, .duty = DUTY_REJOIN); /* What it has more was given up before. */
    assert_int_equal(chosen(w), PG2);
}

static void test_row_330_accepts_a_loss_only_after_all_standbys_were_tried(void **state)
{
    (void)state;
    for (uint64_t ms = 2900; ms <= 3200; ms += 300) {
        struct world *w = new_failover_with_a_straggler(1);
        force(NO_NODE, 0);
        assert_int_equal(chosen_within(w, ms), ms < 3000 ? NO_NODE : PG2);
    }
}

static void test_row_330_a_failover_does_not_wait_for_a_goal_that_cannot_be_frozen(void **state)
{
    (void)state;
    struct world *w = new_failover_with_a_straggler(2);
    COMMIT(.kind = ENTRY_AGAIN, .node = PG4);
    assert_int_equal(chosen_within(w, 400), PG2);
}

static void test_row_330_waits_for_a_goal_whose_freeze_is_still_under_way(void **state)
{
    (void)state;
    for (uint32_t wanted = PG3; wanted <= PG4; wanted++) {
        struct world *w = new_failover_with_a_straggler(2);
        COMMIT(.kind = ENTRY_AGAIN, .node = wanted);
        freeze(PG2, 1, 0x1000);
        freeze(PG3, 1, 0x1000);
        w->stuck = COMMAND_FREEZE;
        take_over(w);
        pass(w, 1000);
        assert_int_equal(w->core.record.recovery.candidate, wanted == PG3 ? PG3 : NO_NODE);
    }
}

static void test_r11_a_primary_that_answers_is_fenced_when_somebody_can_take_its_place(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    is_serving(w, PG1, 1, 0x100);
    is_standby(w, PG2, 1, 0x100);
    assert_int_equal(chosen_within(w, 1000), NO_NODE);
    assert_int_equal(w->ran[COMMAND_FENCE] + w->hooks[HOOK_FENCE], 0);
    is_standby(w, PG3, 1, 0x100);
    pass(w, 100);
    assert_string_equal(w->servers[PG1].list, RULE_FENCED);
    assert_int_equal(w->hooks[HOOK_FENCE], 1);
}

static void test_r11_a_primary_that_is_silent_or_has_lost_its_wal_is_fenced_at_once(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    (void)chosen_within(w, 100);
    assert_int_equal(w->hooks[HOOK_FENCE], 1);
    w = new_failover(3, 1);
    COMMIT(.kind = ENTRY_DUTY, .node = PG1, .duty = DUTY_RECLONE);
    is_serving(w, PG1, 1, 0x100);
    (void)chosen_within(w, 100);
    assert_string_equal(w->servers[PG1].list, RULE_FENCED);
}

static void test_row_330_waits_for_no_fence_hook_that_is_not_required(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    w->slow = HOOK_FENCE;
    is_standby(w, PG2, 1, 0x100);
    is_standby(w, PG3, 1, 0x100);
    assert_int_equal(chosen_within(w, 100), PG2);
}

/* --- Who holds all that was acknowledged (R5). */

static void test_r5_the_list_of_a_candidate_has_who_can_follow_at_once(void **state)
{
    (void)state;
    struct world *w = new_failover(5, 1);
    for (uint32_t i = PG2; i <= PG5; i++) {
        is_standby(w, i, 1, 0x100);
    }
    w->core.record.nodes[PG5].drained = true;
    w->core.record.nodes[PG4].promoted_epoch = 1; /* In vain: it will be cloned. */
    assert_int_equal(chosen(w), PG2);
    assert_int_equal(rule_members(record_newest_rule(&w->core.record)), NODE_BIT(PG3));
}

static void test_r5_who_never_got_onto_the_timeline_has_acknowledged_nothing_there(void **state)
{
    (void)state;
    struct world *w = new_failover_on_timeline_2();
    freeze(PG2, 1, 0x900); /* And has died since. */
    is_standby(w, PG3, 2, 0x200);
    assert_int_equal(chosen(w), PG3);

    w = new_failover_on_timeline_2();
    freeze(PG2, 0, 0x900); /* Nobody can tell where that is. */
    is_standby(w, PG3, 2, 0x200);
    assert_int_equal(chosen(w), NO_NODE);
    expect_reason(w, "the last acknowledged commits may be only on pg2,");
}

static void test_r5_a_lost_candidate_has_acknowledged_nothing_by_who_never_followed_it(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 1);
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    freeze(PG3, 1, 0x900);
    is_standby(w, PG4, 2, 0x200);
    assert_int_equal(chosen(w), PG4);
}

static void test_r5_the_best_is_who_holds_most_wherever_it_stands(void **state)
{
    (void)state;
    for (uint32_t best = PG2; best <= PG4; best++) {
        struct world *w = new_failover(4, 2); /* Any two vouch for all that was acknowledged. */
        for (uint32_t i = PG2; i <= PG4; i++) {
            is_standby(w, i, 1, i == best ? 0x200 : 0x100);
        }
        assert_int_equal(chosen(w), best);
    }
}

static void test_r10_nobody_fetches_from_a_server_in_quarantine(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 2);
    is_standby(w, PG2, 1, 0x100);
    is_standby(w, PG3, 1, 0x100);
    is_standby(w, PG4, 1, 0x200);
    COMMIT(.kind = ENTRY_DUTY, .node = PG4, .duty = DUTY_RECLONE);
    freeze(PG4, 1, 0x200);
    assert_int_equal(chosen(w), PG2);
    assert_int_equal(w->ran[COMMAND_FORWARD], 0);
}

/* pg3 holds more than pg2, which is to lead and cannot fetch it. */
static void test_r5_a_candidate_goes_without_the_rest_only_where_none_of_that_is_promised(void **state)
{
    (void)state;
    static const struct {
        uint32_t acks;
        uint64_t best_lsn;
        bool is_forced;
        uint32_t chosen;
    } cases[] = {{1, 0x1001, false, NO_NODE},
                 {2, 0x9000, false, PG2},
                 {0, 0x3000, false, PG2},
                 {0, 0x3001, false, NO_NODE},
                 {2, 0x1001, true, NO_NODE}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_failover(3, cases[i].acks);
        COMMIT(.kind = ENTRY_AGAIN, .node = PG2, .recovery.accept_loss = cases[i].is_forced);
        is_standby(w, PG2, 1, 0x1000);
        is_standby(w, PG3, 1, cases[i].best_lsn);
        w->failing = COMMAND_FORWARD;
        assert_int_equal(chosen(w), cases[i].chosen);
    }
}

static void test_r5_who_is_still_fetching_is_not_in_the_first_list(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 1);
    is_standby(w, PG2, 1, 0x100);
    is_standby(w, PG3, 1, 0x200);
    is_standby(w, PG4, 1, 0x100);
    w->core.record.nodes[PG3].spec.promote = PROMOTE_NEVER;
    w->stuck = COMMAND_FORWARD;
    take_over(w);
    pass(w, 1000);
    expect_reason(w, "pg2 is fetching the WAL that it lacks from pg3");
    w->core.record.nodes[PG4].spec.promote = PROMOTE_PREFER;
    w->stuck = COMMAND_INSTALL;
    pass(w, 100);
    assert_int_equal(w->core.record.recovery.candidate, PG4);
    assert_int_equal(rule_members(record_newest_rule(&w->core.record)), NODE_BIT(PG3));
}

/* It may have got some of the rest, and is no longer where it was frozen. */
static void test_r5_nor_is_who_has_failed_to_fetch(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 1);
    COMMIT(.kind = ENTRY_AGAIN, .node = PG2);
    is_standby(w, PG2, 1, 0x100);
    is_standby(w, PG3, 1, 0x200);
    is_standby(w, PG4, 1, 0x100);
    w->failing = COMMAND_FORWARD;
    assert_int_equal(chosen(w), NO_NODE);
    w->servers[PG2].alive = false;
    pass(w, 100);
    assert_int_equal(w->core.record.recovery.candidate, PG3);
    assert_int_equal(rule_members(record_newest_rule(&w->core.record)), NODE_BIT(PG4));
}

/* pg2 was promoted, and is a standby by now, with files that compare with nothing. pg3 was to acknowledge its commits. */
static void test_row_340_asks_people_to_bring_back_no_server_that_answers(void **state)
{
    (void)state;
    struct world *w = new_failover_after_a_promotion(true);
    for (uint32_t i = PG2; i <= PG3; i++) {
        COMMIT(.kind = ENTRY_DUTY, .node = i, .duty = DUTY_RECLONE);
        freeze(i, 0, 0x200);
        is_standby(w, i, 2, 0x200);
    }
    assert_int_equal(chosen(w), NO_NODE);
    expect_reason(w, "no reachable node is known to have all acknowledged commits");
}

static void test_row_340_says_why_the_only_standby_cannot_be_promoted(void **state)
{
    (void)state;
    struct world *w = new_failover(2, 1);
    is_standby(w, PG2, 1, 0x100);
    w->servers[PG2].is_unfit = true;
    w->servers[PG2].diverged = COMMAND_INSTALL;
    take_over(w);
    pass(w, 1000);
    assert_string_equal(w->core.reason, "failover is blocked: pg2 cannot be promoted: it has diverged");
}

static void test_row_350_a_candidate_that_holds_more_than_was_frozen_begins_a_new_epoch(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    is_standby(w, PG2, 1, 0x100);
    is_standby(w, PG3, 1, 0x100);
    w->servers[PG2].diverged = COMMAND_INSTALL;
    take_over(w);
    pass(w, 1000);
    assert_string_equal(w->core.record.recovery.again, "pg2: it has diverged");
    assert_int_equal(w->core.record.primary, PG3);
}

static void
test_r3_a_lost_candidate_that_is_frozen_blocks_its_own_rule_and_the_old_primary_does_not(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    is_standby(w, PG2, 2, 0x200);
    assert_int_equal(chosen(w), PG2);

    w = new_failover(3, 1); /* It may be a copy of pg2 now. */
    is_standby(w, PG1, 1, 0x100);
    is_standby(w, PG2, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);
    expect_reason(w, "which cannot take part");
    freeze(PG3, 1, 0x200);
    assert_int_equal(chosen(w), NO_NODE);
    expect_reason(w, "may be only on pg3,");
}

static void test_r13_a_policy_without_acknowledgements_gives_up_none_from_before(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    w->core.record.settings.acks = 0;
    is_standby(w, PG2, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);
}

/* pg2 was promoted at 0x200, and lost. pg3 never had that much, and a witness shows no more than pg3 now. */
static void test_r5_a_later_candidate_or_a_server_in_quarantine_vouches_for_nobody(void **state)
{
    (void)state;
    static const struct {
        uint32_t witness;
        enum duty duty;
        uint32_t chosen;
    } cases[] = {{PG4, DUTY_NONE, PG3}, {PG4, DUTY_RECLONE, NO_NODE}, {PG2, DUTY_NONE, NO_NODE}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_failover(4, 2);
        freeze(PG2, 1, 0x200);
        freeze(PG3, 1, 0x100);
        promote(PG2, 1, 2, 0x200);
        again();
        COMMIT(.kind = ENTRY_DUTY, .node = cases[i].witness, .duty = cases[i].duty);
        is_standby(w, cases[i].witness, 1, 0x100);
        is_standby(w, PG3, 1, 0x100);
        assert_int_equal(chosen(w), cases[i].chosen);
    }
}

static void test_r5_who_was_left_behind_is_not_chosen_however_much_it_holds(void **state)
{
    (void)state;
    for (uint32_t behind = PG2; behind <= PG3; behind++) {
        for (int is_forced = 0; is_forced <= 1; is_forced++) {
            struct world *w = new_failover_on_timeline_2();
            const uint32_t other = PG2 + PG3 - behind;
            COMMIT(.kind = ENTRY_AGAIN, .node = is_forced ? NO_NODE : behind,
                   .recovery.accept_loss = is_forced);
            is_standby(w, behind, 1, 0x900);
            is_standby(w, other, 2, 0x200);
            assert_int_equal(chosen(w), other);
        }
    }
}

/* --- After several candidates (R5). */

/* pg2 and then pg3 were promoted, and lost. pg4 has got more from pg2 than pg3 ever had, and has died since. */
static void test_r5_who_stayed_with_the_candidate_before_has_acknowledged_nothing_for_the_next(void **state)
{
    (void)state;
    struct world *w = new_failover(5, 1);
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    for (uint32_t i = PG3; i <= PG5; i++) {
        freeze(i, 2, 0x200);
    }
    promote(PG3, 2, 3, 0x200);
    again();
    freeze(PG4, 2, 0x900);
    is_standby(w, PG5, 3, 0x300);
    assert_int_equal(chosen(w), PG5);
}

/* pg2 was the settled primary of timeline 2, long ago. Now it was promoted from timeline 3, and lost. */
static void test_r5_a_timeline_from_an_earlier_term_of_office_counts_for_no_candidate(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 1);
    for (uint32_t timeline = 1; timeline <= 3; timeline++) {
        const uint32_t next = timeline == 2 ? PG1 : PG2;
        COMMIT(.kind = ENTRY_DUTY, .node = next, .duty = DUTY_NONE);
        freeze_all(timeline, 0x100ULL * timeline);
        promote(next, timeline, timeline + 1, 0x100ULL * timeline);
        if (timeline < 3) {
            prove();
            begin_failover();
        }
    }
    again();
    freeze(PG3, 3, 0x900);
    is_standby(w, PG4, 4, 0x400);
    assert_int_equal(chosen(w), PG4);
}

/* pg2 was promoted twice, and lost. pg3 has acknowledged commits on its first timeline, and has died. */
static void test_r5_who_got_onto_the_first_timeline_of_a_candidate_was_not_left_behind(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 1);
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    freeze(PG2, 2, 0x180);
    freeze(PG3, 2, 0x180);
    freeze(PG4, 2, 0x140);
    promote(PG2, 2, 3, 0x180);
    again();
    freeze(PG3, 2, 0x180);
    is_standby(w, PG4, 2, 0x140);
    assert_int_equal(chosen(w), NO_NODE);
}

/* pg2 made timeline 3, and from other files timeline 2, where pg3 has acknowledged commits. Both are lost. */
static void test_r5_nor_was_who_got_onto_its_later_timeline_with_a_lower_number(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 1);
    for (uint32_t timeline = 3; timeline >= 2; timeline--) {
        freeze_all(1, 0x100);
        promote(PG2, 1, timeline, 0x100);
        COMMIT(.kind = ENTRY_DUTY, .node = PG4, .duty = DUTY_NONE);
        again();
    }
    freeze(PG3, 2, 0x200);
    is_standby(w, PG4, 2, 0x140);
    assert_int_equal(chosen(w), NO_NODE);
    expect_reason(w, "may be only on pg2, pg3,");
}

/* pg2 has other files by now. pg4 may have acknowledged its commits, and is out of reach. */
static void test_r5_a_candidate_is_not_left_behind_by_its_own_timeline(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 1);
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    again();
    freeze(PG2, 1, 0x900);
    is_standby(w, PG3, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);
}

/* --- Who leads meanwhile (R12). */

static void test_row_305_hands_over_after_a_while_to_who_reaches_all_that_the_leader_does(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    is_standby(w, PG2, 1, 0x100);
    is_standby(w, PG3, 1, 0x100);
    w->servers[PG2].cut_from = 1U << 2;
    w->servers[PG3].cut_from = 1U << 1;
    w->servers[PG3].is_deaf = true;
    (void)chosen_within(w, 1900);
    assert_int_equal(w->ran[COMMAND_TRANSFER], 0);
    pass(w, 200);
    assert_int_equal(w->last[COMMAND_TRANSFER].controller, 3);
}

/* pg3 may have acknowledged commits of pg2, and is out of reach. pg2 is back as a standby: restarted, or restored from a backup and
 * the archive of timeline 1. */
static void test_r4_a_candidate_that_is_back_before_its_promotion_was_restored(void **state)
{
    (void)state;
    for (uint32_t timeline = 1; timeline <= 2; timeline++) {
        struct world *w = new_failover_after_a_promotion(true);
        is_standby(w, PG2, timeline, 0x100 * timeline);
        assert_int_equal(chosen(w), timeline == 2 ? PG2 : NO_NODE);
    }
}

/* Timeline 2 may be that of pg2, or one that people began on pg1. */
static void test_r10_who_is_on_a_timeline_that_nobody_recorded_is_quarantined(void **state)
{
    (void)state;
    for (int is_promoted = 0; is_promoted <= 1; is_promoted++) {
        struct world *w = new_failover(3, 1);
        freeze(PG2, 1, 0x100);
        choose(PG2);
        if (is_promoted) {
            COMMIT(.kind = ENTRY_PROMOTING);
        }
        again();
        is_standby(w, PG3, 2, 0x200);
        (void)chosen(w);
        assert_int_equal(w->core.record.nodes[PG3].duty, DUTY_RECLONE);
        assert_int_equal(w->core.record.nodes[PG3].frozen.timeline, 0);
    }
}

/* pg2 made timeline 3 and pg3 timeline 2, and both are lost. pg4 is a clone of pg3, which may have been promoted once more. */
static void test_r10_so_is_who_shows_a_number_that_was_free_again(void **state)
{
    (void)state;
    for (uint32_t last_on = 1; last_on <= 3; last_on += 2) {
        for (uint32_t shown_on = 2; shown_on <= 3; shown_on++) {
            struct world *w = new_failover(4, 1);
            freeze_all(1, 0x100);
            promote(PG2, 1, 3, 0x100);
            again();
            freeze(PG3, 1, 0x100);
            freeze(PG4, last_on, 0x100);
            promote(PG3, 1, 2, 0x100);
            COMMIT(.kind = ENTRY_DUTY, .node = PG4, .duty = DUTY_NONE);
            again();
            is_standby(w, PG4, shown_on, 0x200);
            (void)chosen(w);
            assert_int_equal(w->core.record.nodes[PG4].frozen.timeline, shown_on == 3 ? 0 : 2);
        }
    }
}

static void test_r10_what_compared_with_nothing_does_so_until_the_server_is_cloned(void **state)
{
    (void)state;
    for (int is_cloned = 0; is_cloned <= 1; is_cloned++) {
        struct world *w = new_failover(3, 1);
        freeze(PG3, 0, 0x200);
        COMMIT(.kind = ENTRY_DUTY, .node = PG3, .duty = is_cloned ? DUTY_NONE : DUTY_RECLONE);
        again();
        is_standby(w, PG3, 1, 0x200);
        (void)chosen(w);
        assert_int_equal(w->core.record.nodes[PG3].frozen.timeline, is_cloned ? 1 : 0);
    }
}

/* pg2 was promoted from timeline 2, and pg3 after it, from timeline 1: the number 2 is free. A clone of pg2 has come to its end, of which
 * nothing is on record yet, and people had made its source a standby of a server that is on another timeline 2. */
static void test_r10_who_awaits_a_repair_has_not_stayed_where_it_was(void **state)
{
    (void)state;
    struct world *w = new_failover(4, 1);
    freeze(PG2, 2, 0x100);
    promote(PG2, 2, 3, 0x100);
    again();
    freeze(PG3, 1, 0x100);
    promote(PG3, 1, 4, 0x100);
    again();
    is_standby(w, PG2, 2, 0x200);
    (void)chosen(w);
    assert_int_equal(w->core.record.nodes[PG2].frozen_epoch, w->core.record.epoch);
    assert_int_equal(w->core.record.nodes[PG2].frozen.timeline, 0);
}

/* pg3 is in quarantine and pg1 is lost. Only an earlier choice can show that pg2 has all that pg3 acknowledged. */
static void test_r5_a_standby_in_quarantine_vouches_only_by_the_seal(void **state)
{
    (void)state;
    for (int was_chosen = 0; was_chosen <= 1; was_chosen++) {
        struct world *w = new_failover(3, 1);
        if (was_chosen) {
            freeze_all(1, 0x200);
            choose(PG2);
            again();
        }
        COMMIT(.kind = ENTRY_DUTY, .node = PG3, .duty = DUTY_RECLONE);
        is_standby(w, PG2, 1, 0x200);
        is_standby(w, PG3, 1, 0x200);
        assert_int_equal(chosen(w), was_chosen ? PG2 : NO_NODE);
    }
}

/* pg2 was promoted and lost. Forcing pg3 removed its timeline, and then pg3 was given up before its promotion. */
static void test_r14_only_force_follows_a_forced_choice_that_removed_a_timeline(void **state)
{
    (void)state;
    struct world *w = new_failover_after_a_promotion(true);
    force(PG3, 0);
    freeze(PG3, 1, 0x100);
    choose(PG3);
    again();
    is_standby(w, PG3, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);
    force(PG3, 0);
    assert_int_equal(chosen(w), PG3);
    COMMIT(.kind = ENTRY_PROMOTING);
    assert_false(w->core.record.needs_force);
}

/* pg3 has more than pg2. Forcing pg2 gives that up only when pg2 is being promoted. */
static void test_r14_a_forced_choice_seals_at_its_promotion(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    freeze(PG3, 1, 0x200);
    force(PG2, 0);
    freeze(PG2, 1, 0x100);
    choose(PG2);
    again();
    is_standby(w, PG2, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);
    force(PG2, 0);
    assert_int_equal(chosen(w), PG2);
    COMMIT(.kind = ENTRY_PROMOTING);
    assert_true(w->core.record.rules[0].is_sealed);
    assert_int_equal(w->core.record.rules[0].seal.lsn, 0x100);
}

static void test_row_350_settles_nobody_on_another_timeline_than_its_promotion_made(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    is_serving(w, PG2, 3, 0x200);
    is_standby(w, PG3, 1, 0x100);
    take_over(w);
    pass(w, 1000);
    assert_string_equal(w->core.record.recovery.again,
                        "pg2 was restarted as a standby and promoted again outside pgregent");
    assert_int_not_equal(w->core.record.committed_epoch, 2);
}

static void test_row_350_a_failover_does_not_go_back_when_its_candidate_dies(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 1);
    freeze_all(1, 0x100);
    choose(PG2);
    is_standby(w, PG3, 1, 0x100);
    assert_int_equal(chosen_within(w, 1000), PG3);
    assert_false(w->core.record.recovery.rolled_back);
}

/* pg2 was frozen at 0x100, and forced although its timeline began at 0x200. It was lost, and is back with a timeline of
 * that number which began at @switch_lsn. */
static struct world *return_forced_candidate(uint64_t switch_lsn)
{
    struct world *w = new_failover(3, 1);
    force(PG2, 0);
    freeze(PG2, 1, 0x100);
    choose(PG2);
    COMMIT(.kind = ENTRY_PROMOTING);
    COMMIT(.kind = ENTRY_PROMOTED, .position = {2, 0x200}, .parent = 1, .flag = true);
    again();
    is_serving(w, PG2, 2, switch_lsn);
    take_over(w);
    for (unsigned i = 0; i < 20; i++) {
        pass(w, 1000);
        /* As each choice leaves it. */
        stamp_format("group", &w->core.record, PG2, w->core.record.nodes[PG2].promoted_epoch, 0,
                     w->servers[PG2].stamp, STAMP_SIZE);
    }
    return w;
}

static void test_r14_a_promotion_that_was_accepted_is_not_rejected_later(void **state)
{
    (void)state;
    struct world *w = return_forced_candidate(0x200);
    assert_int_equal(w->ran[COMMAND_PROMOTE], 1);
    assert_int_equal(w->core.record.primary, PG2);
}

static void test_r10_a_rejected_candidate_is_chosen_again_only_by_force(void **state)
{
    (void)state;
    struct world *w = return_forced_candidate(0x300);
    assert_int_equal(w->ran[COMMAND_PROMOTE], 1);
    expect_reason(w, "--accept-data-loss");
    ask(w, REQUEST_FAILOVER, "pg2", true);
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_row_320_freezes_no_server_that_is_out_of_recovery),
        cmocka_unit_test(test_row_320_who_came_by_another_promotion_is_cloned_and_not_waited_for),
        cmocka_unit_test(test_r10_a_promotion_that_nobody_recorded_compares_with_nothing),
        cmocka_unit_test(test_r10_a_standby_on_a_removed_timeline_is_quarantined),
        cmocka_unit_test(test_row_330_gives_a_standby_that_no_rule_needs_a_moment),
        cmocka_unit_test(test_row_330_without_acknowledgements_waits_for_who_holds_too_much_to_lose),
        cmocka_unit_test(test_row_330_accepts_a_loss_only_after_all_standbys_were_tried),
        cmocka_unit_test(test_row_330_a_failover_does_not_wait_for_a_goal_that_cannot_be_frozen),
        cmocka_unit_test(test_r11_a_primary_that_answers_is_fenced_when_somebody_can_take_its_place),
        cmocka_unit_test(test_r11_a_primary_that_is_silent_or_has_lost_its_wal_is_fenced_at_once),
        cmocka_unit_test(test_row_330_waits_for_no_fence_hook_that_is_not_required),
        cmocka_unit_test(test_r5_the_list_of_a_candidate_has_who_can_follow_at_once),
        cmocka_unit_test(test_r5_who_never_got_onto_the_timeline_has_acknowledged_nothing_there),
        cmocka_unit_test(test_r5_a_lost_candidate_has_acknowledged_nothing_by_who_never_followed_it),
        cmocka_unit_test(test_r5_the_best_is_who_holds_most_wherever_it_stands),
        cmocka_unit_test(test_r10_nobody_fetches_from_a_server_in_quarantine),
        cmocka_unit_test(test_r5_a_candidate_goes_without_the_rest_only_where_none_of_that_is_promised),
        cmocka_unit_test(test_r5_who_is_still_fetching_is_not_in_the_first_list),
        cmocka_unit_test(test_row_340_asks_people_to_bring_back_no_server_that_answers),
        cmocka_unit_test(test_row_340_says_why_the_only_standby_cannot_be_promoted),
        cmocka_unit_test(test_row_350_a_candidate_that_holds_more_than_was_frozen_begins_a_new_epoch),
        cmocka_unit_test(
            test_r3_a_lost_candidate_that_is_frozen_blocks_its_own_rule_and_the_old_primary_does_not),
        cmocka_unit_test(test_r13_a_policy_without_acknowledgements_gives_up_none_from_before),
        cmocka_unit_test(test_r5_a_later_candidate_or_a_server_in_quarantine_vouches_for_nobody),
        cmocka_unit_test(test_r5_who_was_left_behind_is_not_chosen_however_much_it_holds),
        cmocka_unit_test(test_r5_who_stayed_with_the_candidate_before_has_acknowledged_nothing_for_the_next),
        cmocka_unit_test(test_r5_a_timeline_from_an_earlier_term_of_office_counts_for_no_candidate),
        cmocka_unit_test(test_r5_who_got_onto_the_first_timeline_of_a_candidate_was_not_left_behind),
        cmocka_unit_test(test_row_305_hands_over_after_a_while_to_who_reaches_all_that_the_leader_does),
        cmocka_unit_test(test_r4_a_candidate_that_is_back_before_its_promotion_was_restored),
        cmocka_unit_test(test_r10_who_is_on_a_timeline_that_nobody_recorded_is_quarantined),
        cmocka_unit_test(test_r10_so_is_who_shows_a_number_that_was_free_again),
        cmocka_unit_test(test_r10_what_compared_with_nothing_does_so_until_the_server_is_cloned),
        cmocka_unit_test(test_r5_nor_was_who_got_onto_its_later_timeline_with_a_lower_number),
        cmocka_unit_test(test_r5_a_standby_in_quarantine_vouches_only_by_the_seal),
        cmocka_unit_test(test_r14_only_force_follows_a_forced_choice_that_removed_a_timeline),
        cmocka_unit_test(test_r14_a_forced_choice_seals_at_its_promotion),
        cmocka_unit_test(test_row_350_settles_nobody_on_another_timeline_than_its_promotion_made),
        cmocka_unit_test(test_row_350_a_failover_does_not_go_back_when_its_candidate_dies),
        cmocka_unit_test(test_r5_nor_is_who_has_failed_to_fetch),
        cmocka_unit_test(test_row_330_waits_for_a_goal_whose_freeze_is_still_under_way),
        cmocka_unit_test(test_r10_a_candidate_that_goes_on_does_not_make_its_number_once_more),
        cmocka_unit_test(test_r10_a_late_promotion_gives_no_standby_a_stamp_for_the_recorded_timeline),
        cmocka_unit_test(test_r5_a_candidate_is_not_left_behind_by_its_own_timeline),
        cmocka_unit_test(test_r10_who_awaits_a_repair_has_not_stayed_where_it_was),
        cmocka_unit_test(test_r14_a_promotion_that_was_accepted_is_not_rejected_later),
        cmocka_unit_test(test_r10_a_rejected_candidate_is_chosen_again_only_by_force),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
