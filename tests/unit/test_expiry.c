/* From the files on a host to the leader's warnings and gauges. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "agent/process/expiry.h"
#include "base/certificates.h"
#include "controller/reconcilers/agents/watch.h"

enum { DAY_S = 86400 };

static const char *const kinds[] = {"agent", "server", "operator", "ca", "server-ca"};

/* Takes over @certificates. */
static struct reconciler_report report_of(json_t *certificates)
{
    static struct contact contact = {.name = "db2"};
    struct reconciler_report report;
    json_t *result = json_pack("{s:o*}", "certificates", certificates);
    contact_read_status(&contact, result, 0);
    json_decref(result);
    report_init(&report);
    expiry_report(&contact, &report);
    return report;
}

static void test_agent_tells_of_the_files_that_its_host_has(void **state)
{
    static struct agent_config config;
    char directory[] = "/tmp/pgregent-expiry-XXXXXX";
    (void)state;
    assert_non_null(mkdtemp(directory));
    assert_int_equal(certificates_make_ca(directory, NULL, NULL), ERR_OK);
    assert_int_equal(certificates_issue(directory, "agent", NULL, TLS_ROLE_NONE, NULL), ERR_OK);
    assert_int_equal(certificates_issue(directory, "server", NULL, TLS_ROLE_NONE, NULL), ERR_OK);
    (void)text_format(config.tls_cert, sizeof config.tls_cert, "%s/agent.crt", directory);
    (void)text_format(config.tls_ca, sizeof config.tls_ca, "%s/ca.crt", directory);
    expiry_load(&config);

    json_t *times = expiry_describe();
    assert_in_range((json_count_at(times, "server") - (uint64_t)time(NULL)) / DAY_S, 3649, 3650);
    assert_in_range((json_count_at(times, "ca") - (uint64_t)time(NULL)) / DAY_S, 7299, 7300);
    assert_true(json_is_true(json_object_get(json_object_get(times, "ours"), "server")));
    struct reconciler_report report = report_of(times);
    assert_int_equal(json_array_size(report.gauges), 3);
    assert_string_equal(
        json_text_at(json_array_get(report.gauges, 0), "name"),
        "pgregent_node_certificate_expiry_timestamp_seconds"); /* As in monitoring/alerts.yaml. */
    assert_int_equal(json_array_size(report.problems), 0);
    report_release(&report);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        (void)unlink(TEXT("%s/%s.crt", directory, kinds[i]));
        (void)unlink(TEXT("%s/%s.key", directory, kinds[i]));
    }
    assert_int_equal(rmdir(directory), 0);
}

/* @code NULL: there is no problem. */
static void expect(const char *kind, int days, const char *code)
{
    struct reconciler_report report =
        report_of(json_pack("{s:I}", kind, (json_int_t)time(NULL) + days * DAY_S));
    const json_t *problem = json_array_get(report.problems, 0);
    assert_string_equal(
        json_text_at(json_object_get(json_array_get(report.gauges, 0), "labels"), "certificate"), kind);
    assert_int_equal(json_array_size(report.problems), code != NULL);
    if (code != NULL) {
        assert_string_equal(json_text_at(problem, "reason_code"), code);
        assert_string_equal(json_text_at(problem, "subject"), "db2");
        assert_true(ends_with(json_text_at(problem, "message"), kind));
        assert_non_null(strstr(json_text_at(problem, "hint"), "pgregent rotate certificates"));
    }
    report_release(&report);
}

static void test_each_kind_is_reported_a_month_ahead(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        expect(kinds[i], 31, NULL);
        expect(kinds[i], 29, "certificate_expiring");
        expect(kinds[i], -1, "certificate_expired");
    }
}

static void test_renewal_that_has_not_come_is_reported_a_year_ahead(void **state)
{
    struct reconciler_report report = report_of(json_pack(
        "{s:I, s:I, s:{s:b}, s:{s:s}}", "agent", (json_int_t)time(NULL) + 360L * DAY_S, "server",
        (json_int_t)time(NULL) + 60L * DAY_S, "ours", "agent", true, "failure", "message", "db3: no route"));
    (void)state;
    assert_int_equal(json_array_size(report.problems), 2);
    assert_string_equal(json_text_at(json_array_get(report.problems, 0), "reason_code"), "renewal_failing");
    assert_string_equal(json_text_at(json_array_get(report.problems, 0), "detail"), "db3: no route");
    assert_true(ends_with(json_text_at(json_array_get(report.problems, 1), "message"), " days: agent"));
    report_release(&report);
}

static void test_older_agent_causes_no_warning(void **state)
{
    struct reconciler_report report = report_of(NULL);
    (void)state;
    assert_int_equal(json_array_size(report.problems) + json_array_size(report.gauges), 0);
    report_release(&report);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_agent_tells_of_the_files_that_its_host_has),
        cmocka_unit_test(test_each_kind_is_reported_a_month_ahead),
        cmocka_unit_test(test_renewal_that_has_not_come_is_reported_a_year_ahead),
        cmocka_unit_test(test_older_agent_causes_no_warning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
