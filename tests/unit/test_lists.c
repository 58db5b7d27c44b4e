/* Looping over a JSON array, and joining texts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/json_each.h"
#include "base/text.h"

static void test_break_and_continue_act_on_the_innermost_array(void **state)
{
    json_t *rows = json_loads("[[1, 2, 3], null, [4, 0, 5], {\"a\": 9}, [6], \"end\", [7]]", 0, NULL);
    char seen[16] = "";
    (void)state;
    JSON_EACH (row, rows) {
        if (json_is_string(row)) {
            break;
        }
        JSON_EACH (cell, row) {
            if (json_integer_value(cell) == 2) {
                continue;
            }
            if (json_integer_value(cell) == 0) {
                break;
            }
            text_append(seen, sizeof seen, "%d", (int)json_integer_value(cell));
        }
    }
    assert_string_equal(seen, "1346");
    json_decref(rows);
}

static void test_a_list_is_cut_at_the_end_of_its_buffer(void **state)
{
    char list[8] = "";
    (void)state;
    text_join(list, sizeof list, ", ", "db1");
    assert_string_equal(list, "db1");
    text_join(list, sizeof list, ", ", "db2");
    text_join(list, sizeof list, ", ", "db3");
    assert_string_equal(list, "db1, db");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_break_and_continue_act_on_the_innermost_array),
        cmocka_unit_test(test_a_list_is_cut_at_the_end_of_its_buffer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
