#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "controller/reconcilers/restart/impact.h"

static int set_up(void **state)
{
    *state = json_array();
    return 0;
}

static int tear_down(void **state)
{
    json_decref(*state);
    return 0;
}

static const char *member(const json_t *problems, size_t index, const char *key)
{
    return json_string_value(json_object_get(json_array_get(problems, index), key));
}

static void test_what_is_interrupted_depends_on_the_fate_of_the_node(void **state)
{
    static const bool is_told[][ACTIVITY_NR] = {[FATE_DEMOTED] = {true, true, true, true, true},
                                                [FATE_PROMOTED] = {true, true, true, false, false},
                                                [FATE_FROZEN] = {false, false, true, false, false},
                                                [FATE_RESTARTED] = {true, true, true, true, false}};
    for (enum fate fate = FATE_DEMOTED; fate <= FATE_RESTARTED; fate++) {
        for (unsigned kind = 0; kind < ACTIVITY_NR; kind++) {
            struct activity activities[ACTIVITY_NR] = {0};
            activities[kind] = (struct activity){.count = 2, .age_s = 9, .oldest = "pid 7"};
            (void)json_array_clear(*state);
            impact_of_activities(*state, "pg1", fate, activities);
            assert_int_equal(json_array_size(*state), is_told[fate][kind]);
            if (is_told[fate][kind]) {
                assert_string_equal(member(*state, 0, "detail"), "The oldest of 2 began 9 s ago: pid 7.");
            }
        }
    }
}

static void test_a_slot_needs_a_lasting_copy_of_its_type(void **state)
{
    struct slot originals[] = {{.name = "a_copied", .kind = SLOT_FAILOVER},
                               {.name = "b_not_persistent", .kind = SLOT_FAILOVER},
                               {.name = "c_other_type", .kind = SLOT_LOGICAL},
                               {.name = "d_invalid_copy"},
                               {.name = "e_temporary", .is_temporary = true},
                               {.name = "f_invalid", .is_invalid = true},
                               {.name = "pgregent_pg2"}};
    struct slot copies[] = {{.name = "a_copied", .kind = SLOT_FAILOVER},
                            {.name = "b_not_persistent", .kind = SLOT_FAILOVER, .is_temporary = true},
                            {.name = "c_other_type"},
                            {.name = "d_invalid_copy", .is_invalid = true}};
    impact_of_slots(*state, "pg1", &(struct slot_view){.n_slots = 7, .slots = originals}, "pg2",
                    &(struct slot_view){.n_slots = 4, .slots = copies});
    assert_int_equal(json_array_size(*state), 3);
    assert_non_null(strstr(member(*state, 0, "message"), "logical replication slot \"b_not_persistent\""));
    assert_non_null(strstr(member(*state, 1, "message"), "logical replication slot \"c_other_type\""));
    assert_non_null(strstr(member(*state, 2, "message"), "physical replication slot \"d_invalid_copy\""));
}

static void test_only_the_warnings_of_a_hook_are_passed_on(void **state)
{
    impact_of_hook(*state, "pg1", "agent",
                   "fine\nwarning: pg1: no library\n\nwarning: pg10: \xff\nwarning: ");
    assert_int_equal(json_array_size(*state), 3);
    assert_string_equal(member(*state, 0, "message"), "hook agent: pg1: no library");
    assert_string_equal(member(*state, 0, "node"), "pg1");
    assert_non_null(member(*state, 1, "message"));
    assert_null(member(*state, 1, "node"));
}

static void test_findings_are_those_that_status_shows_about_the_node(void **state)
{
    static const struct finding findings[] = {
        {.node = "pg2", .level = FINDING_WARNING, .what = "only for check"},
        {.node = "pg3", .level = FINDING_ERROR, .what = "of another node"},
        {.node = "pg2", .level = FINDING_WARNING, .effects = EFFECT_SHOWN, .what = "it would not archive"}};
    impact_of_findings(*state, "main", "pg2", findings, 3);
    assert_int_equal(json_array_size(*state), 1);
    assert_string_equal(member(*state, 0, "message"), "pg2: it would not archive");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_what_is_interrupted_depends_on_the_fate_of_the_node),
        TEST(test_a_slot_needs_a_lasting_copy_of_its_type),
        TEST(test_only_the_warnings_of_a_hook_are_passed_on),
        TEST(test_findings_are_those_that_status_shows_about_the_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
