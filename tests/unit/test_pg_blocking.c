/* Blocking statements, against a real server. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "base/pg_blocking.h"
#include "tests/unit/pg_server.h"

static struct pg_server server;

static bool has_patience(void *data)
{
    return *(bool *)data;
}

/* The first value of the answer, or the error. */
static void expect(const char *login, const char *sql, pg_patience_cb cb, bool is_patient,
                   const char *expected)
{
    struct error err;
    PGconn *connection = PQconnectdb(TEXT("host=127.0.0.1 port=%u user=postgres %s", server.port, login));
    PGresult *result = pg_blocking_run(connection, sql, cb, &is_patient, &err);
    assert_string_equal(result != NULL ? PQgetvalue(result, 0, 0) : err.message, expected);
    PQclear(result);
    PQfinish(connection);
}

static void test_the_last_result_or_the_first_error_counts(void **state)
{
    (void)state;
    const pg_patience_cb ways[] = {NULL, has_patience};
    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++) {
        expect("", "SELECT 1; SET work_mem = '1MB'; SELECT 2", ways[i], true, "2");
        expect("", "SELECT 1; SELECT 'secret', absent; SELECT 2", ways[i], true,
               "column \"absent\" does not exist");
        expect("replication=true", "SHOW wal_level", ways[i], true, "replica");
    }
}

static void test_a_failed_login_is_told_without_its_address(void **state)
{
    (void)state;
    expect("dbname=absent", "SELECT 1", NULL, true, "FATAL:  database \"absent\" does not exist");
}

static void test_the_caller_may_stop_waiting(void **state)
{
    (void)state;
    expect("", "SELECT pg_sleep(600)", has_patience, false, "no answer");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_last_result_or_the_first_error_counts),
        cmocka_unit_test(test_a_failed_login_is_told_without_its_address),
        cmocka_unit_test(test_the_caller_may_stop_waiting),
    };
    if (!pg_server_start(&server, "lc_messages = 'C'")) {
        return 77;
    }
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    pg_server_stop(&server);
    return failed;
}
