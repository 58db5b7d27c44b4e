/* What record_convert() keeps of a record, by the same means as test_record.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controller/core/convert.h"
#include "tests/unit/entries.h"

static struct record record;
static uint64_t settled; /* The rule with which pg2 was chosen. */

/* pg2 is settled on timeline 2. */
static int fail_over(void **state)
{
    (void)state;
    entries_adopt(&record, 5, 1);
    begin_failover();
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    settled = record.rule_number;
    prove();
    return 0;
}

static void test_only_the_settled_timeline_is_kept(void **state)
{
    (void)state;
    struct entry decided_before = {.kind = ENTRY_RESUME, .version = record.version};
    record_convert(&record, settled, settled);
    assert_int_equal(record.n_timelines, 1);
    assert_true(record_is_its_own(&record, PG2, 2));
    for (uint32_t timeline = 1; timeline <= 3; timeline++) {
        assert_int_equal(record_first_rule(&record, timeline), settled);
    }
    assert_int_equal(quarantined(), 0);
    assert_int_equal(record.nodes[PG1].duty, DUTY_REJOIN);
    assert_false(record_apply(&record, &decided_before));
}

static void test_a_cluster_that_is_not_adopted_gets_no_history(void **state)
{
    (void)state;
    record_init(&record);
    record_convert(&record, 0, 0);
    assert_int_equal(record.n_timelines, 0);
}

/* pg3 was lost on timeline 3, where pg4 had followed it. */
static void test_freezes_on_an_unsettled_timeline_become_unknown(void **state)
{
    (void)state;
    begin_failover();
    freeze_all(2, 0x200);
    promote(PG3, 2, 3, 0x200);
    again();
    freeze(PG4, 3, 0x300);
    record_convert(&record, settled, settled);
    assert_null(record_timeline(&record, 3));
    assert_int_equal(record.nodes[PG4].frozen.timeline, 0);
    assert_int_equal(record.nodes[PG5].frozen.timeline, 2);
    assert_int_equal(quarantined(), NODE_BIT(PG4));
    assert_true(record_was_restored(&record, PG4, (struct position){2, 0x900}));
}

static void test_a_promoted_candidate_keeps_its_timeline(void **state)
{
    (void)state;
    begin_failover();
    freeze_all(2, 0x200);
    promote(PG3, 2, 3, 0x200);
    record_convert(&record, settled, settled);
    assert_true(record_is_its_own(&record, PG3, 3));
    assert_true(record_contains(&record, 3, (struct position){2, 0x200}));
    assert_false(record_trusts_stamp(&record, settled, 3));
    assert_int_equal(quarantined(), 0);
    prove();
    assert_int_equal(record.timeline, 3);
}

static void test_the_settled_timeline_goes_where_its_number_may_have_a_second_meaning(void **state)
{
    enum { PLAIN, VOIDED, FORCED, BEHIND, DOUBTED };
    for (int why = PLAIN; why <= DOUBTED; why++) {
        (void)fail_over(state);
        begin_failover();
        freeze_all(2, 0x200);
        choose(PG3);
        record.recovery.loss[0] = why == FORCED ? 'x' : '\0';
        record.nodes[PG3].frozen.timeline = why == BEHIND ? 1 : 2;
        record.nodes[PG2].duty = why == DOUBTED ? DUTY_RECLONE : DUTY_NONE;
        record_convert(&record, settled, why == VOIDED ? settled + 1 : settled);
        assert_int_equal(record.n_timelines, why == PLAIN);
        assert_int_equal(record_trusts_stamp(&record, settled, 2), why == PLAIN);
        assert_int_equal(record.nodes[PG4].frozen.timeline, why == PLAIN ? 2 : 0);
        assert_int_equal(record.recovery.candidate, PG3);
    }
}

#define TEST(name) cmocka_unit_test_setup(name, fail_over)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_only_the_settled_timeline_is_kept),
        TEST(test_a_cluster_that_is_not_adopted_gets_no_history),
        TEST(test_freezes_on_an_unsettled_timeline_become_unknown),
        TEST(test_a_promoted_candidate_keeps_its_timeline),
        TEST(test_the_settled_timeline_goes_where_its_number_may_have_a_second_meaning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
