/* From the times of a source's looks to the verdicts of `status`. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/json_stream.h"
#include "cluster/verdicts.h"
#include "controller/reconcilers/report.h"

enum { TICK_MS = 200, EVERY_MS = 10000, REST_MS = 120000 };

static uint64_t now_ms = 1000000;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses the name. */
uint64_t __wrap_clock_now_ms(void);
uint64_t __wrap_clock_now_ms(void)
{
    return now_ms;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Returns how many looks were made. */
static unsigned run(struct measurement *it, uint64_t for_ms, uint64_t period_ms, bool succeeds)
{
    unsigned n = 0;
    for (const uint64_t end_ms = now_ms + for_ms; now_ms < end_ms; now_ms += TICK_MS) {
        if (measurement_is_due(it, period_ms)) {
            measurement_begin(it);
            measurement_end(it, succeeds);
            n++;
        }
    }
    return n;
}

static const char sound[] =
    "{\"primary\": \"db1\", \"leader\": \"db2\", \"phase\": \"steady\", \"writes\": {\"accepted\": true, \"acks\": 1},"
    " \"failover_ready\": {\"ready\": true, \"state\": \"ready\", \"reason\": \"yes, unless\"},"
    " \"path\": {\"state\": \"working\"}, \"direct_route\": {\"state\": \"working\"}}";

/* Of a sound cluster but for @changes, which it takes over: the states of the three verdicts. */
static void expect_verdicts(json_t *changes, const char *expected)
{
    json_t *cluster = json_loads(sound, 0, NULL);
    assert_int_equal(json_object_update_new(cluster, changes), 0);
    json_t *verdicts = verdicts_judge(cluster);
    char states[PHRASE_SIZE] = "";
    for (const char *const *subject = verdict_subjects; *subject != NULL; subject++) {
        text_join(states, sizeof states, " ", json_text_at(json_object_get(verdicts, *subject), "state"));
    }
    assert_string_equal(states, expected);
    json_decref(verdicts);
    json_decref(cluster);
}

/* Returns whether a caller who wants a result of the last 7 s would wait. */
static bool expect_report(struct measurement *it, bool asks, const char *code, const char *verdicts)
{
    struct reconciler_report report;
    report_init(&report);
    report.since_ms = asks ? now_ms - 7000 : 0;
    report.patience_ms = 1500;
    (void)report_measurement(
        &report, (struct source){.name = "check", .what = "the check", .verdict = "failover"}, it);
    assert_string_equal(json_text_at(json_array_get(report.problems, 0), "reason_code"), code);
    expect_verdicts(json_pack("{s:O}", "measurements", report.measurements), verdicts);
    report_release(&report);
    return report.is_awaited;
}

static void test_result_is_unknown_before_the_first_look_and_after_its_expiry(void **state)
{
    (void)state;
    struct measurement it = {0};
    expect_report(&it, false, "", "yes unknown unknown");
    assert_int_equal(run(&it, 25000, EVERY_MS, true), 3);
    expect_report(&it, false, "", "yes yes yes");
    assert_int_equal(run(&it, 24000, EVERY_MS, false), 2);
    expect_report(&it, false, "", "yes yes yes");
    (void)run(&it, 2000, EVERY_MS, false);
    expect_report(&it, false, "not_measured", "yes unknown unknown");
    (void)run(&it, EVERY_MS, EVERY_MS, true);
    expect_report(&it, false, "", "yes yes yes");
}

static void test_end_of_a_rest_brings_a_look_and_no_expiry(void **state)
{
    (void)state;
    struct measurement it = {0};
    assert_int_equal(run(&it, REST_MS - 1000, REST_MS, true), 1);
    assert_true(measurement_is_due(&it, EVERY_MS));
    expect_report(&it, false, "", "yes yes yes");
}

static void test_source_that_could_not_look_is_unknown_but_not_late(void **state)
{
    (void)state;
    struct measurement it = {0};
    (void)run(&it, 1000, EVERY_MS, true);
    now_ms += REST_MS;
    assert_false(expect_report(&it, true, "", "yes unknown unknown"));
    assert_true(measurement_is_due(&it, EVERY_MS));
    expect_report(&it, false, "", "yes unknown unknown");
}

static void test_caller_gets_one_look_and_waits_once_for_a_source_that_fails(void **state)
{
    (void)state;
    struct measurement it = {0};
    (void)run(&it, 5000, REST_MS, true);
    assert_false(expect_report(&it, true, "", "yes yes yes"));
    assert_int_equal(run(&it, 100000, REST_MS, true), 0);
    assert_true(expect_report(&it, true, "measurement_running", "yes yes yes"));
    assert_int_equal(run(&it, 2000, REST_MS, false), 1);
    assert_false(expect_report(&it, true, "measurement_running", "yes yes yes"));
    assert_int_equal(run(&it, 6000, REST_MS, true), 0);
    (void)expect_report(&it, true, "measurement_running", "yes yes yes");
    assert_int_equal(run(&it, 1000, REST_MS, true), 1);
    assert_false(expect_report(&it, true, "", "yes yes yes"));
}

#define PROBLEM_OF(code) "\"problems\": [{\"reason_code\": \"" code "\", \"message\": \"m\"}]"
#define DIRECT(state)    "\"direct_route\": {\"state\": \"" state "\"}"
#define POOLED(state)    "\"path\": {\"state\": \"" state "\"}"

static void test_verdicts_follow_the_worse_route_and_what_weakens_commits(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"", "yes yes yes"},
        {POOLED("pending"), "unknown yes yes"},
        {DIRECT("pending"), "unknown yes yes"},
        {DIRECT("untestable"), "unknown yes yes"},
        {POOLED("broken"), "partly yes yes"},
        {POOLED("partial") "," DIRECT("pending"), "partly yes yes"},
        {DIRECT("refusing") "," PROBLEM_OF("direct_route_failed"), "partly yes yes"},
        {DIRECT("refusing") "," PROBLEM_OF("direct_route_failed") ", \"leader\": null", "unknown yes yes"},
        {DIRECT("full") "," POOLED("unknown") "," PROBLEM_OF("direct_route_failed"), "partly yes yes"},
        {DIRECT("hung") "," POOLED("broken") "," PROBLEM_OF("direct_route_failed"), "no yes yes"},
        {PROBLEM_OF("clients_refused"), "no yes yes"},
        {PROBLEM_OF("weak_durability"), "yes partly yes"},
        {"\"writes\": {\"accepted\": true, \"acks\": 0}", "yes no yes"},
        {"\"writes\": {\"accepted\": null, \"acks\": null}", "unknown unknown yes"},
        {"\"failover_ready\": {\"ready\": false, \"state\": \"limited\"}", "yes partly partly"},
        {"\"failover_ready\": {\"ready\": false, \"state\": \"blocked\"}", "yes no no"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        expect_verdicts(json_loads(PHRASE("{%s}", cases[i][0]), 0, NULL), cases[i][1]);
    }
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_result_is_unknown_before_the_first_look_and_after_its_expiry),
        cmocka_unit_test(test_end_of_a_rest_brings_a_look_and_no_expiry),
        cmocka_unit_test(test_source_that_could_not_look_is_unknown_but_not_late),
        cmocka_unit_test(test_caller_gets_one_look_and_waits_once_for_a_source_that_fails),
        cmocka_unit_test(test_verdicts_follow_the_worse_route_and_what_weakens_commits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
