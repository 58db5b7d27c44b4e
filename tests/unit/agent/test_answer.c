/* What the agent tells a controller about a problem. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "agent/answer.h"
#include "base/json_stream.h"
#include "base/problem_json.h"

static void test_a_failure_is_sent_in_parts_and_as_one_line(void **state)
{
    (void)state;
    json_t *answer = answer_encode_failure("pg2", AGENT_REFUSED,
                                           PROBLEM(.code = "wrong_server", .message = "/data is not pg2's",
                                                   .detail = "Nothing was changed.", .hint = "Check it."));
    struct problem sent = problem_decode(json_object_get(answer, "problem"));
    assert_int_equal(json_count_at(answer, "code"), AGENT_REFUSED);
    assert_string_equal(json_text_at(answer, "output"),
                        "pg2: /data is not pg2's. Nothing was changed. Check it");
    assert_string_equal(sent.code, "wrong_server");
    assert_string_equal(sent.subject, "pg2");
    assert_string_equal(sent.message, "pg2: /data is not pg2's");
    assert_string_equal(sent.detail, "Nothing was changed.");
    assert_string_equal(sent.hint, "Check it.");
    json_decref(answer);
}

static void test_the_output_of_another_program_becomes_one_printable_line(void **state)
{
    (void)state;
    char line[PHRASE_SIZE];
    const struct problem problem = {.message = "FATAL: \033[2J\xe4\nno room.\n", .hint = "Free some."};
    json_t *json = answer_encode_problem("pg2", problem);
    assert_string_equal(problem_decode(json).message, "pg2: FATAL:  [2J  no room.");
    assert_string_equal(answer_format_line(problem, line, sizeof line),
                        "FATAL: \033[2J\xe4\nno room. Free some");
    assert_string_equal(answer_format_line(problem, line, sizeof "FATAL"), "FATAL");
    json_decref(json);
}

static void test_a_request_without_a_problem_sends_none(void **state)
{
    (void)state;
    assert_null(answer_encode_problem("pg2", problem_borrow(&(struct kept_problem){0})));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_failure_is_sent_in_parts_and_as_one_line),
        cmocka_unit_test(test_the_output_of_another_program_becomes_one_printable_line),
        cmocka_unit_test(test_a_request_without_a_problem_sends_none),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
