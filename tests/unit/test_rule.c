/* The arithmetic of acknowledgements against brute force: every rule with up to
 * seven names, every frozen set. And how rules are written on a node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controller/core/core.h"

enum { NAMES_MOST = 7, PRIMARY = 9 };

static struct rule make_rule(unsigned n_names, uint32_t acks, enum method method)
{
    struct rule rule = {
        .number = 1, .epoch = 1, .primary = PRIMARY, .method = method, .acks = acks, .n_names = n_names};
    for (unsigned i = 0; i < n_names; i++) {
        rule.names[i] = n_names - 1 - i; /* The order does not count. */
    }
    return rule;
}

/* Is there a set of standbys that could acknowledge a commit without any frozen one? */
static bool somebody_may_acknowledge(unsigned n_names, uint32_t acks, nodeset frozen)
{
    for (nodeset group = 0; group < NODE_BIT(n_names); group++) {
        if (nodeset_count(group) == acks && (group & frozen) == 0) {
            return true;
        }
    }
    return false;
}

static void test_rule_is_blocked_when_nobody_may_acknowledge(void **state)
{
    (void)state;
    for (unsigned n = 1; n <= NAMES_MOST; n++) {
        for (uint32_t acks = 0; acks <= n; acks++) {
            for (nodeset frozen = 0; frozen < NODE_BIT(n); frozen++) {
                for (int method = METHOD_ANY; method <= METHOD_FIRST; method++) {
                    struct rule rule = make_rule(n, acks, (enum method)method);
                    bool expected = !somebody_may_acknowledge(n, acks, frozen);
                    assert_int_equal(rule_is_blocked(&rule, frozen), expected);
                    /* Who is not listed does not count. */
                    assert_int_equal(rule_is_blocked(&rule, frozen | NODE_BIT(PRIMARY)), expected);
                }
            }
        }
    }
}

static void test_rules_are_equal_when_they_demand_the_same(void **state)
{
    (void)state;
    struct rule any = make_rule(3, 1, METHOD_ANY), other = any;
    other.number = 2;
    other.names[0] = any.names[2];
    other.names[2] = any.names[0];
    assert_true(rule_equals(&any, &other));
    any.method = other.method = METHOD_FIRST;
    assert_false(rule_equals(&any, &other));
    any.acks = other.acks = 0;
    assert_true(rule_equals(&any, &other));
    other.primary++;
    assert_false(rule_equals(&any, &other));
    other = any;
    other.epoch++;
    assert_false(rule_equals(&any, &other));
}

static const struct record record = {.settings.cluster = "main",
                                     .nodes = {{.spec.name = "pg1"}, {.spec.name = "pg10"}}};

static void test_r9_a_name_is_that_of_one_node_in_one_epoch(void **state)
{
    (void)state;
    static const char *const others[] = {
        "pg1",     "pg1_e",    "pg1_e1", "pg1_e121", "pg1_e12 ", "pg1-e12",
        "pg1_x12", "pg10_e12", "pg_e12", "_e12",     "pg1_e<",   "pg1_e18446744073709551628" /* 2^64 + 12 */};
    assert_true(standby_name_matches(&record, 0, 12, "pg1_e12"));
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        assert_false(standby_name_matches(&record, 0, 12, others[i]));
    }
}

static void test_r13_a_list_is_empty_only_where_nobody_is_to_be_waited_for(void **state)
{
    (void)state;
    char text[LIST_SIZE];
    struct rule rule = make_rule(2, 1, METHOD_FIRST);
    assert_string_equal(rule_format(&record, &rule, text, sizeof text), "FIRST 1 (\"pg10_e1\", \"pg1_e1\")");
    assert_string_equal(rule_format(&record, &rule, text, sizeof "FIRST"), "FIRST");
    rule.acks = 0;
    assert_string_equal(rule_format(&record, &rule, text, sizeof text), "");
    rule = make_rule(0, 1, METHOD_ANY);
    assert_string_equal(rule_format(&record, &rule, text, sizeof text), RULE_NOBODY_YET);
}

static void test_r8_a_stamp_is_read_as_it_was_written(void **state)
{
    (void)state;
    char text[STAMP_SIZE];
    struct stamp stamp;
    assert_true(stamp_parse(stamp_format("group", &record, 1, 7, 12, text, sizeof text), &stamp));
    assert_string_equal(stamp.node, "pg10");
    assert_int_equal(stamp.epoch, 7);
    assert_int_equal(stamp.rule_number, 12);
    assert_true(stamp_parse("none", &stamp));
    assert_int_equal(stamp.epoch, 0);
    assert_false(stamp_parse("group/main/pg1/e7", &stamp));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rule_is_blocked_when_nobody_may_acknowledge),
        cmocka_unit_test(test_rules_are_equal_when_they_demand_the_same),
        cmocka_unit_test(test_r9_a_name_is_that_of_one_node_in_one_epoch),
        cmocka_unit_test(test_r13_a_list_is_empty_only_where_nobody_is_to_be_waited_for),
        cmocka_unit_test(test_r8_a_stamp_is_read_as_it_was_written),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
