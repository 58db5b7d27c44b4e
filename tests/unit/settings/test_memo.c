#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "base/json_stream.h"
#include "cluster/declaration.h"
#include "controller/reconcilers/settings/memo.h"

static json_t *memo;

static int tear_down(void **state)
{
    (void)state;
    json_decref(memo);
    memo = NULL;
    return 0;
}

static void replace(json_t *next)
{
    json_decref(memo);
    memo = next;
}

static void propose(const char *value, int64_t at_ms)
{
    json_t *declaration = json_pack("{s:{s:s}}", "parameters", "search_path", value), *none = json_object();
    const struct settings_proposal proposal = {
        .declaration = declaration, .operator_name = "ann", .at_ms = at_ms};
    replace(memo_begin(memo, &(struct new_trial){.proposal = &proposal,
                                                 .version = (int64_t)json_count_at(memo, "last") + 1,
                                                 .parameters = none,
                                                 .probed = none}));
    json_decref(declaration);
    json_decref(none);
}

static void enter(enum version_state state)
{
    replace(memo_enter(memo, &(struct transition){.state = state,
                                                  .reason = state == VERSION_ROLLING_BACK ? "FATAL" : NULL}));
}

static const char *declared(void)
{
    return json_text_at(json_object_get(settings_declaration(memo), "parameters"), "search_path");
}

static enum version_state state_of(int64_t version)
{
    return memo_state(memo_find_entry(memo, version));
}

static void test_a_failed_version_is_no_longer_declared(void **state)
{
    (void)state;
    assert_null(settings_declaration(memo));
    propose("a", 0);
    enter(VERSION_APPLIED);
    propose("b", 0);
    assert_string_equal(declared(), "b");
    enter(VERSION_ROLLING_BACK);
    assert_string_equal(declared(), "a");
    enter(VERSION_ROLLED_BACK);
    assert_int_equal(settings_version(memo), 1);
    assert_null(memo_trial(memo));
    assert_string_equal(json_text_at(memo_find_entry(memo, 2), "reason"), "FATAL");
}

static void test_a_pending_version_survives_the_failure_of_the_next(void **state)
{
    (void)state;
    propose("a", 0);
    enter(VERSION_RESTART_PENDING);
    propose("b", 0);
    enter(VERSION_ROLLING_BACK);
    enter(VERSION_ROLLED_BACK);
    assert_string_equal(declared(), "a");
    assert_int_equal(memo_state(memo_trial(memo)), VERSION_RESTART_PENDING);
    assert_int_equal(state_of(2), VERSION_ROLLED_BACK);
}

static void declare(const char *text, const char *restart_parameter)
{
    json_t *declaration = json_loads(text, 0, NULL), *none = json_object();
    json_t *parameters =
        restart_parameter == NULL ? json_object() : json_pack("{s:b}", restart_parameter, true);
    const struct settings_proposal proposal = {.declaration = declaration, .operator_name = "ann"};
    replace(memo_begin(memo, &(struct new_trial){.proposal = &proposal,
                                                 .version = (int64_t)json_count_at(memo, "last") + 1,
                                                 .parameters = parameters,
                                                 .probed = none}));
    json_decref(declaration);
    json_decref(parameters);
    json_decref(none);
}

static void expect_declared(const char *text)
{
    json_t *expected = json_loads(text, 0, NULL);
    assert_true(json_equal(settings_declaration(memo), expected));
    json_decref(expected);
}

static void test_another_change_keeps_the_time_of_the_restart(void **state)
{
    (void)state;
    propose("a", 5000);
    enter(VERSION_SCHEDULED);
    propose("b", 0);
    assert_int_equal(json_count_at(memo_trial(memo), "at_ms"), 5000);
    enter(VERSION_RESTARTING);
    assert_int_equal(state_of(1), VERSION_SUPERSEDED);
}

static void test_a_version_that_fails_at_once_is_given_up_whole(void **state)
{
    (void)state;
    declare("{\"parameters\": {\"huge_pages\": \"on\", \"jit\": \"off\"}}", "huge_pages");
    enter(VERSION_RESTARTING);
    enter(VERSION_ROLLING_BACK);
    assert_true(json_is_true(json_object_get(memo_trial(memo), "restarts")));
    expect_declared("{}");
    assert_int_equal(settings_version(memo), 2);
}

static void test_a_later_start_that_fails_gives_up_only_what_waited_for_it(void **state)
{
    (void)state;
    declare("{\"nodes\": {\"db2\": {\"parameters\": {\"huge_pages\": \"off\"}}}}", "huge_pages");
    enter(VERSION_APPLIED);
    declare("{\"parameters\": {\"huge_pages\": \"on\", \"jit\": \"off\"}}", "huge_pages");
    enter(VERSION_RESTART_PENDING);
    declare(
        "{\"parameters\": {\"huge_pages\": \"on\", \"jit\": \"off\"}, \"hba\": [\"host all former all reject\"]}",
        NULL);
    enter(VERSION_RESTART_PENDING);
    enter(VERSION_ROLLING_BACK);
    assert_true(json_is_false(json_object_get(memo_trial(memo), "restarts"))); /* Nobody asked for one. */
    enter(VERSION_ROLLED_BACK);
    expect_declared("{\"parameters\": {\"jit\": \"off\"}, \"hba\": [\"host all former all reject\"],"
                    " \"nodes\": {\"db2\": {\"parameters\": {\"huge_pages\": \"off\"}}}}");
    assert_int_equal(settings_version(memo), 4);
}

static void test_a_failed_restart_leaves_the_rules_and_tls_as_they_are(void **state)
{
    (void)state;
    declare("{\"hba\": [\"host all all 10.5.0.0/16 md5\"], \"ident\": [\"staff bob app\"]}", NULL);
    enter(VERSION_APPLIED);
    declare(
        "{\"parameters\": {\"huge_pages\": \"on\", \"jit\": \"off\", \"ssl_min_protocol_version\": \"TLSv1.3\"},"
        " \"nodes\": {\"db2\": {\"hba\": [\"host all all 10.6.0.0/16 reject\"]}}}",
        "huge_pages");
    enter(VERSION_RESTARTING);
    enter(VERSION_ROLLING_BACK);
    expect_declared("{\"parameters\": {\"ssl_min_protocol_version\": \"TLSv1.3\"},"
                    " \"nodes\": {\"db2\": {\"hba\": [\"host all all 10.6.0.0/16 reject\"]}}}");
    assert_int_equal(settings_version(memo), 3);
}

#define ALLOW(role)  "\"host all " role " 10.0.0.0/8 md5\""
#define REJECT(role) "\"host all " role " all reject\""

static void test_rules_that_fail_their_trial_leave_what_only_shuts_other_roles_out(void **state)
{
    static const struct {
        const char *good, *failed, *left;
    } cases[] = {
        {ALLOW("app"), REJECT("former") "," REJECT("all"), REJECT("former")},
        {ALLOW("app"), REJECT("pgregent_probe") "," REJECT("+staff") "," ALLOW("app"), ALLOW("app")},
        {ALLOW("app") "," ALLOW("former"), ALLOW("app") "," ALLOW("new"), ALLOW("app")},
        /* None of these may lock app out, which both lists admit. */
        {ALLOW("app"), ALLOW("all") "," REJECT("app"), ALLOW("app")},
        {ALLOW("app"), ALLOW("app") "," REJECT("app"), ALLOW("app")},
        {ALLOW("app"), ALLOW("app,new"), ALLOW("app")},
        {ALLOW("app") "," REJECT("app"), ALLOW("new"), ALLOW("app") "," REJECT("app")},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        declare(PHRASE("{\"hba\": [%s]}", cases[i].good), NULL);
        enter(VERSION_APPLIED);
        declare(PHRASE("{\"hba\": [%s]}", cases[i].failed), NULL);
        enter(VERSION_ROLLING_BACK);
        expect_declared(PHRASE("{\"hba\": [%s]}", cases[i].left));
        assert_int_equal(settings_version(memo), strcmp(cases[i].good, cases[i].left) == 0 ? 1 : 3);
        (void)tear_down(state);

        declare(PHRASE("{\"standbys\": {\"hba\": [%s]}}", cases[i].good), NULL);
        enter(VERSION_APPLIED);
        declare(PHRASE("{\"standbys\": {\"hba\": [%s]}}", cases[i].failed), NULL);
        enter(VERSION_ROLLING_BACK);
        expect_declared(PHRASE("{\"standbys\": {\"hba\": [%s]}}", cases[i].left));
        (void)tear_down(state);
    }
}

static void test_a_pending_version_gets_the_reject_of_a_failed_one(void **state)
{
    (void)state;
    declare("{\"parameters\": {\"huge_pages\": \"on\"}}", "huge_pages");
    enter(VERSION_RESTART_PENDING);
    declare("{\"parameters\": {\"huge_pages\": \"on\", \"jit\": \"off\"}, \"hba\": [" REJECT("former") "]}",
            NULL);
    enter(VERSION_ROLLING_BACK);
    enter(VERSION_ROLLED_BACK);
    expect_declared("{\"parameters\": {\"huge_pages\": \"on\"}, \"hba\": [" REJECT("former") "]}");
    assert_int_equal(memo_version(memo_trial(memo)), 3);
    assert_int_equal(state_of(1), VERSION_SUPERSEDED);
    assert_int_equal(state_of(3), VERSION_RESTART_PENDING);
}

static void test_the_history_is_bounded(void **state)
{
    char value[DECLARATION_VALUE_MAX] = "";
    (void)state;
    for (int i = 0; i < 120; i++) {
        (void)memset(value, 'a' + i % 2, i < 60 ? 1 : sizeof value - 1);
        propose(value, 0);
        enter(VERSION_APPLIED);
        assert_in_range(json_array_size(json_object_get(memo, "history")), 1, 50);
    }
    assert_in_range(json_dumpb(memo, NULL, 0, JSON_COMPACT), 1, 140000);
    assert_non_null(memo_find_entry(memo, 120));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_a_failed_version_is_no_longer_declared, tear_down),
        cmocka_unit_test_teardown(test_a_pending_version_survives_the_failure_of_the_next, tear_down),
        cmocka_unit_test_teardown(test_another_change_keeps_the_time_of_the_restart, tear_down),
        cmocka_unit_test_teardown(test_a_version_that_fails_at_once_is_given_up_whole, tear_down),
        cmocka_unit_test_teardown(test_a_later_start_that_fails_gives_up_only_what_waited_for_it, tear_down),
        cmocka_unit_test_teardown(test_a_failed_restart_leaves_the_rules_and_tls_as_they_are, tear_down),
        cmocka_unit_test_teardown(test_rules_that_fail_their_trial_leave_what_only_shuts_other_roles_out,
                                  tear_down),
        cmocka_unit_test_teardown(test_a_pending_version_gets_the_reject_of_a_failed_one, tear_down),
        cmocka_unit_test_teardown(test_the_history_is_bounded, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
