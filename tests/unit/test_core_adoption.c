/* Stamps from before an adoption (R15). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

static struct survey_node node(uint32_t epoch, uint64_t rule_number, const char *name)
{
    struct survey_node it = {.stamp = {.epoch = epoch, .rule_number = rule_number}};
    (void)snprintf(it.application_name, sizeof it.application_name, "%s", name);
    return it;
}

static void test_r15_a_standby_with_a_stamp_from_before_the_primary_bars_the_adoption(void **state)
{
    (void)state;
    const struct {
        struct survey_node primary, standby;
        uint64_t first_rule_number;
        bool is_trusted;
    } cases[] = {
        {node(0, 0, ""), node(0, 0, ""), 0, true},        /* Never managed, or released. */
        {node(0, 0, ""), node(2, 4, "pg2_e2"), 0, false}, /* Restored after a release. */
        {node(3, 9, ""), node(3, 7, "pg2_e3"), 7, true},  /* Only forgotten. */
        {node(3, 9, ""), node(3, 7, "pg2_e3_cascade"), 7, true},
        {node(3, 9, ""), node(3, 9, "walreceiver"), 9, true}, /* A copy of the primary. */
        {node(3, 9, ""), node(0, 0, ""), 9, true},            /* An operator vouches for it. */
        {node(3, 9, ""), node(2, 4, "pg2_e2"), 9, false},     /* Restored after that. */
        {node(3, 9, ""), node(2, 4, "pg2_e3"), 9, false},     /* And configured by hand. */
        {node(3, 9, ""), node(3, 4, ""), 9, false},           /* Frozen, and never verified. */
    };
    const struct record *record = &new_world_of(3, 1)->core.record;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct survey_node nodes[NODES_MAX] = {cases[i].primary, cases[i].standby};
        struct survey survey = {.node = PG1};
        assert_int_equal(survey_judge(record, nodes, &survey), cases[i].is_trusted ? 0 : NODE_BIT(PG2));
        assert_int_equal(survey.first_rule_number, cases[i].first_rule_number);
    }
}

static void test_r15_an_adoption_starts_above_every_stamp(void **state)
{
    (void)state;
    const struct survey_node nodes[NODES_MAX] = {node(3, 9, ""), node(4, 9, ""), node(3, 11, "pg3_e3")};
    struct survey survey = {.node = PG1};
    assert_int_equal(survey_judge(&new_world_of(3, 1)->core.record, nodes, &survey), 0);
    assert_int_equal(survey.epoch, 4);
    assert_int_equal(survey.rule_number, 11);
}

/* The cluster was forgotten at rule 9, and is on timeline 2. */
static struct world *adopt_again(struct survey survey)
{
    struct world *w = new_world();
    record_init(&w->core.record);
    w->core.record.epoch = 3;
    w->core.record.rule_number = 9;
    w->survey = survey;
    for (unsigned i = 0; i < NODES; i++) {
        w->servers[i].position.timeline = 2;
    }
    restart(w);
    apply(w, the_spec());
    pass(w, 3000);
    assert_true(w->core.record.adopted);
    return w;
}

static void test_r10_a_backup_that_is_restored_after_the_adoption_is_not_trusted(void **state)
{
    (void)state;
    const struct record *record = &adopt_again((struct survey){.first_rule_number = 7})->core.record;
    for (uint32_t timeline = 1; timeline <= 3; timeline++) {
        assert_false(record_trusts_stamp(record, 6, timeline));
        assert_true(record_trusts_stamp(record, 7, timeline));
        assert_int_equal(record_trusts_stamp(record, 0, timeline), timeline <= 2);
    }
}

static void test_r10_after_a_release_no_earlier_stamp_counts(void **state)
{
    (void)state;
    struct world *w = adopt_again((struct survey){0});
    const struct record *record = &w->core.record;
    assert_false(record_trusts_stamp(record, 9, 2));
    assert_true(record_trusts_stamp(record, 10, 2));
    assert_true(record_trusts_stamp(record, 0, 2));
    for (unsigned i = 0; i < NODES; i++) { /* An operator restarts the primary through a recovery. */
        w->servers[i].position.timeline = 3;
    }
    pass(w, 1000);
    assert_int_equal(record->timeline, 3);
    assert_false(record_trusts_stamp(record, 9, 3));
}

static void test_r15_the_first_adoption_trusts_every_node(void **state)
{
    (void)state;
    assert_int_equal(record_first_rule(&new_world()->core.record, 1), 0);
}

static void test_r15_a_release_keeps_the_stamp_of_a_restored_backup(void **state)
{
    (void)state;
    struct world *w = new_world();
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 5000);
    struct record *record = &w->core.record;
    const struct stamp none = {.epoch = 0}, old = {.epoch = 1, .rule_number = 2},
                       present = {.epoch = 2, .rule_number = record->rule_number};
    assert_false(release_trusts_stamp(record, &none));
    assert_false(release_trusts_stamp(record, &old));
    assert_true(release_trusts_stamp(record, &present));
    record->released = true;
    assert_true(release_trusts_stamp(record, &none));
    assert_false(release_trusts_stamp(record, &old));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_r15_a_standby_with_a_stamp_from_before_the_primary_bars_the_adoption),
        cmocka_unit_test(test_r15_an_adoption_starts_above_every_stamp),
        cmocka_unit_test(test_r10_a_backup_that_is_restored_after_the_adoption_is_not_trusted),
        cmocka_unit_test(test_r10_after_a_release_no_earlier_stamp_counts),
        cmocka_unit_test(test_r15_the_first_adoption_trusts_every_node),
        cmocka_unit_test(test_r15_a_release_keeps_the_stamp_of_a_restored_backup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
