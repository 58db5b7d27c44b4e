/* From attempts to a frontend's verdict, and from those verdicts to the cluster's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "controller/reconcilers/path/status.h"

enum { PATIENCE_MS = 2000, FRONTENDS = 3 };

/* One attempt a second, each of which ends at once. */
struct series {
    struct path_verdict verdict;
    uint64_t now_ms;
};

static enum path_state attempt(struct series *series, enum path_state state, unsigned times)
{
    while (times-- > 0) {
        series->now_ms += 1000;
        verdict_take(&series->verdict, &(struct path_outcome){.state = state}, series->now_ms, series->now_ms,
                     PATIENCE_MS);
    }
    return series->verdict.outcome.state;
}

static void test_a_failure_needs_three_attempts_and_a_success_one(void **state)
{
    (void)state;
    struct series series = {0};
    assert_false(verdict_is_settled(&series.verdict));
    assert_int_equal(attempt(&series, PATH_WORKING, 1), PATH_WORKING);
    assert_int_equal(attempt(&series, PATH_HUNG, 2), PATH_WORKING);
    assert_false(verdict_is_settled(&series.verdict));
    assert_int_equal(attempt(&series, PATH_WORKING, 1), PATH_WORKING);
    assert_int_equal(attempt(&series, PATH_HUNG, 2), PATH_WORKING);
    assert_int_equal(attempt(&series, PATH_HUNG, 1), PATH_HUNG);
    assert_true(verdict_is_settled(&series.verdict));
    assert_int_equal(attempt(&series, PATH_WORKING, 1), PATH_WORKING);
}

/* As when `pgregent check` is run several times in a row. */
static void test_many_failures_in_a_moment_are_not_enough(void **state)
{
    (void)state;
    struct path_verdict verdict = {0};
    for (uint64_t now_ms = 100; now_ms <= 100 + PATIENCE_MS; now_ms += 100) {
        assert_int_equal(verdict.outcome.state, PATH_PENDING);
        verdict_take(&verdict, &(struct path_outcome){.state = PATH_REFUSING}, now_ms, now_ms, PATIENCE_MS);
    }
    assert_int_equal(verdict.outcome.state, PATH_REFUSING);
}

static void test_a_pooler_that_starts_slowly_is_no_error(void **state)
{
    (void)state;
    struct series series = {0};
    assert_int_equal(attempt(&series, PATH_CLOSED, 10), PATH_CLOSED);
    assert_int_equal(attempt(&series, PATH_REFUSING, 2), PATH_CLOSED);
    assert_int_equal(attempt(&series, PATH_REFUSING, 1), PATH_REFUSING);
    assert_int_equal(attempt(&series, PATH_CLOSED, 1), PATH_CLOSED);
}

static void test_failures_of_changing_kinds_add_up(void **state)
{
    (void)state;
    struct series series = {0};
    (void)attempt(&series, PATH_WORKING, 1);
    (void)attempt(&series, PATH_CLOSED, 1);
    (void)attempt(&series, PATH_HUNG, 1);
    assert_int_equal(attempt(&series, PATH_CLOSED, 1), PATH_CLOSED);
    (void)attempt(&series, PATH_HUNG, 1);
    (void)attempt(&series, PATH_REFUSING, 1);
    assert_int_equal(attempt(&series, PATH_HUNG, 1), PATH_HUNG);
}

static void test_only_unconfirmed_failures_are_forgiven(void **state)
{
    (void)state;
    struct series series = {0};
    (void)attempt(&series, PATH_MISROUTED, 2);
    verdict_forgive(&series.verdict);
    assert_int_equal(attempt(&series, PATH_MISROUTED, 2), PATH_PENDING);
    assert_int_equal(attempt(&series, PATH_MISROUTED, 1), PATH_MISROUTED);
    verdict_forgive(&series.verdict);
    assert_int_equal(series.verdict.outcome.state, PATH_MISROUTED);
}

static void test_errors_are_classified_by_what_a_client_meets(void **state)
{
    (void)state;
    static const struct {
        struct error err;
        bool was_reached;
        enum path_state expected;
    } rows[] = {
        {{.code = ERR_NOT_LISTENING, .sqlstate = "", .message = "connection refused"}, false, PATH_CLOSED},
        {{.code = ERR_TIMEOUT, .sqlstate = "", .message = "no answer in time"}, false, PATH_CLOSED},
        {{.code = ERR_UNREACHABLE, .sqlstate = "", .message = "connection timed out"}, true, PATH_CLOSED},
        {{.code = ERR_TIMEOUT, .sqlstate = "", .message = "no answer in time"}, true, PATH_HUNG},
        {{.code = ERR_CLOSED, .sqlstate = "", .message = "connection closed by the server"},
         true,
         PATH_REFUSING},
        {{.code = ERR_REJECTED, .sqlstate = "08P01", .message = "SASL authentication failed"},
         true,
         PATH_REFUSING},
        {{.code = ERR_REJECTED,
          .sqlstate = "08P01",
          .message = "no more connections allowed (max_client_conn)"},
         true,
         PATH_FULL},
        {{.code = ERR_REJECTED,
          .sqlstate = "08P01",
          .message = "client connections exceeded (max_db_client_connections)"},
         true,
         PATH_FULL},
        {{.code = ERR_REJECTED, .sqlstate = "53300", .message = "tut mir leid, schon zu viele Verbindungen"},
         true,
         PATH_FULL},
        {{.code = ERR_REJECTED, .sqlstate = "", .message = "fe_sendauth: no password supplied"},
         true,
         PATH_UNTESTABLE},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(path_classify(&rows[i].err, rows[i].was_reached), rows[i].expected);
    }
}

static struct core core;

/* @levels: the first letter of each problem's level. */
static void expect(const struct path_verdict *verdicts, const char *state, const char *levels)
{
    struct reconciler_report report;
    char found[FRONTENDS + 1] = "";
    core.record.settings.n_frontends = FRONTENDS;
    report_init(&report);
    path_report(&core, verdicts, false, &report);
    const json_t *path = json_object_get(report.members, "path");
    for (size_t i = 0; i < json_array_size(report.problems); i++) {
        found[i] = *json_string_value(json_object_get(json_array_get(report.problems, i), "level"));
    }
    assert_string_equal(json_string_value(json_object_get(path, "state")), state);
    assert_int_equal(json_is_null(json_object_get(path, "reason")),
                     strcmp(state, "working") == 0 || strcmp(state, "pending") == 0);
    assert_string_equal(found, levels);
    report_release(&report);
}

#define IS(name)                                                                                             \
    {                                                                                                        \
        .outcome.state = PATH_##name, .last = PATH_##name                                                    \
    }
#define FIRST(name)                                                                                          \
    {                                                                                                        \
        .last = PATH_##name                                                                                  \
    } /* One attempt, and no verdict yet. */
#define VERDICTS(...) ((const struct path_verdict[FRONTENDS]){__VA_ARGS__})

static void test_the_cluster_is_judged_by_its_worst_frontend(void **state)
{
    (void)state;
    core = (struct core){.leads = true};
    expect(VERDICTS(IS(WORKING), IS(WORKING), IS(WORKING)), "working", "");
    expect(VERDICTS(IS(CLOSED), IS(CLOSED), IS(WORKING)), "working", "ww");
    expect(VERDICTS(IS(CLOSED), IS(CLOSED), IS(CLOSED)), "broken", "eee");
    expect(VERDICTS(IS(CLOSED), IS(HUNG), IS(REFUSING)), "broken", "eee");
    expect(VERDICTS(IS(WORKING), IS(MISROUTED), IS(CLOSED)), "partial", "ew");
    expect(VERDICTS(IS(WORKING), IS(READ_ONLY), IS(FULL)), "partial", "ew");
    expect(VERDICTS(IS(WORKING), IS(WORKING), IS(FULL)), "unknown", "w");
    expect(VERDICTS(IS(CLOSED), IS(CLOSED), IS(UNTESTABLE)), "unknown", "www");
}

static void test_a_new_leader_or_primary_claims_nothing_against_its_first_results(void **state)
{
    (void)state;
    core = (struct core){.leads = true};
    expect(VERDICTS(IS(PENDING), IS(PENDING), IS(PENDING)), "pending", "");
    expect(VERDICTS(FIRST(CLOSED), IS(WORKING), IS(PENDING)), "working", "");
    expect(VERDICTS(FIRST(REFUSING), IS(WORKING), IS(WORKING)), "unknown", "");
    expect(VERDICTS(FIRST(CLOSED), FIRST(CLOSED), FIRST(CLOSED)), "unknown", "");
    core.record.recovery.step = STEP_COMMITTED;
    expect(VERDICTS(IS(PENDING), IS(PENDING), IS(PENDING)), "unknown", "");
    expect(VERDICTS(IS(CLOSED), IS(WORKING), IS(WORKING)), "working", "w");
}

static void test_a_controller_without_a_leader_only_doubts(void **state)
{
    (void)state;
    core = (struct core){.leads = false};
    expect(VERDICTS(IS(WORKING), IS(WORKING), IS(CLOSED)), "working", "w");
    expect(VERDICTS(IS(WORKING), IS(MISROUTED), IS(WORKING)), "unknown", "w");
    expect(VERDICTS(IS(CLOSED), IS(CLOSED), IS(CLOSED)), "unknown", "www");
}

static void test_the_reason_stays_short_with_the_most_frontends(void **state)
{
    (void)state;
    struct reconciler_report report;
    struct path_verdict verdicts[FRONTENDS_MAX] = {IS(WORKING)};
    core = (struct core){.leads = true, .record.settings.n_frontends = FRONTENDS_MAX};
    for (unsigned i = 1; i < FRONTENDS_MAX; i++) {
        core.record.settings.frontends[i].name[0] = (char)('a' + i);
        verdicts[i] = (struct path_verdict)IS(REFUSING);
    }
    report_init(&report);
    path_report(&core, verdicts, false, &report);
    const json_t *path = json_object_get(report.members, "path");
    assert_string_equal(json_string_value(json_object_get(path, "reason")),
                        "pooler b refuses clients; c refuses clients; d refuses clients; e refuses clients;"
                        " and 11 more");
    assert_int_equal(json_array_size(json_object_get(path, "frontends")), FRONTENDS_MAX);
    assert_int_equal(json_array_size(report.problems), FRONTENDS_MAX - 1);
    report_release(&report);
}

static void test_the_direct_route_raises_no_alarm_for_a_role_that_is_not_admitted(void **state)
{
    (void)state;
    assert_true(path_is_role_denied(&(struct error){.sqlstate = "28000"}));
    assert_true(path_is_role_denied(&(struct error){.sqlstate = "28P01"}));
    assert_false(path_is_role_denied(&(struct error){.sqlstate = "53300"}));
    assert_false(path_is_role_denied(&(struct error){.code = ERR_TIMEOUT}));
    for (enum path_state found = PATH_PENDING; found <= PATH_READ_ONLY; found++) {
        struct reconciler_report report;
        bool is_known = found != PATH_PENDING && found != PATH_UNTESTABLE;
        report_init(&report);
        path_report_direct(&core, &(struct path_outcome){.state = found}, &report);
        assert_int_equal(json_array_size(report.gauges), is_known);
        assert_int_equal(json_array_size(report.problems), is_known && found != PATH_WORKING);
        report_release(&report);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_failure_needs_three_attempts_and_a_success_one),
        cmocka_unit_test(test_many_failures_in_a_moment_are_not_enough),
        cmocka_unit_test(test_a_pooler_that_starts_slowly_is_no_error),
        cmocka_unit_test(test_failures_of_changing_kinds_add_up),
        cmocka_unit_test(test_only_unconfirmed_failures_are_forgiven),
        cmocka_unit_test(test_errors_are_classified_by_what_a_client_meets),
        cmocka_unit_test(test_the_cluster_is_judged_by_its_worst_frontend),
        cmocka_unit_test(test_a_new_leader_or_primary_claims_nothing_against_its_first_results),
        cmocka_unit_test(test_a_controller_without_a_leader_only_doubts),
        cmocka_unit_test(test_the_reason_stays_short_with_the_most_frontends),
        cmocka_unit_test(test_the_direct_route_raises_no_alarm_for_a_role_that_is_not_admitted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
