/* The verdicts of R18. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cluster/held_slots.h"

static void test_r18_a_standby_that_is_ahead_keeps_the_others_out(void **state)
{
    enum slot_state slots[] = {SLOT_OPEN, SLOT_OPEN};
    (void)state;
    held_slots_start(slots, 2);
    held_slots_decide(slots, (enum comparison[]){WAL_SAME, WAL_DIFFERS}, 2);
    held_slots_start(slots, 2);
    held_slots_decide(slots, (enum comparison[]){WAL_SAME, WAL_NOT_COMPARED}, 2);
    assert_int_equal(slots[0], SLOT_HELD);
    assert_int_equal(slots[1], SLOT_AHEAD);
}

static void test_r18_a_primary_that_has_served_is_kept_after_another_start(void **state)
{
    enum slot_state slots[] = {SLOT_OPEN, SLOT_OPEN};
    (void)state;
    held_slots_start(slots, 2);
    held_slots_decide(slots, (enum comparison[]){WAL_SAME, WAL_NOT_COMPARED}, 2);
    held_slots_start(slots, 2);
    held_slots_decide(slots, (enum comparison[]){WAL_SAME, WAL_DIFFERS}, 2);
    assert_int_equal(slots[0], SLOT_OPEN);
    assert_int_equal(slots[1], SLOT_DIVERGED);
}

static void test_r18_a_name_tells_the_state_and_the_node(void **state)
{
    const char *node;
    (void)state;
    assert_int_equal(slot_state_parse("pgregent__late_held_1", &node), SLOT_LATE);
    assert_string_equal(node, "held_1");
    assert_int_equal(slot_state_parse("pgregent_held_1", &node), SLOT_OPEN);
    assert_string_equal(node, "held_1");
    assert_int_equal(slot_state_parse("pgregentcascade_db4", &node), SLOT_MISSING);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_r18_a_standby_that_is_ahead_keeps_the_others_out),
        cmocka_unit_test(test_r18_a_primary_that_has_served_is_kept_after_another_start),
        cmocka_unit_test(test_r18_a_name_tells_the_state_and_the_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
