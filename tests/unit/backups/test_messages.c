/* What an operator sees of pgBackRest's output. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "agent/backup/pgbackrest.h"

static char text[PHRASE_SIZE];

static const char *find_error(const char *output)
{
    json_t *definition = json_pack("{s:{s:s}, s:{s:s}}", "options", "repo1-cipher-pass", "hunter2", "more",
                                   "restore:repo1-s3-key", "AKIAREADER");
    (void)store_find_error(definition, output, text);
    json_decref(definition);
    return text;
}

static void test_an_error_has_its_cause(void **state)
{
    static const char *const cases[][2] = {
        {"ERROR: [103]: unable to find a valid repository:\n       repo1: [FileOpenError] no\n",
         "unable to find a valid repository: repo1: [FileOpenError] no"},
        {"P00   INFO: begin\n2027-01-04 17:36:36.782 P00 ASSERT: [025]: a\n    b\nP00   INFO: end\n  c",
         "a b"},
        {"P00   WARN: repo1: why\nP00  ERROR: [075]: no backup set found",
         "no backup set found WARN: repo1: why"},
        {"ERROR: [039]: HTTP request failed with 403 (Forbidden):\n *** Path/Query ***:\n GET /b\n"
         " *** Response Content ***:\n <Error><Message>Denied</Message><X>token</X>\n token\n [RETRY DETAIL OMITTED]",
         "HTTP request failed with 403 (Forbidden): Denied"},
        {"ERROR: [032]: 'hunter2' and AKIAREADER", "'*******' and **********"},
        {"one\ntwo\nSegmentation fault", "two Segmentation fault"},
        {"", ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_string_equal(find_error(cases[i][0]), cases[i][1]);
    }
    assert_true(
        ends_with(find_error(TEXT("ERROR: [001]: %0900d", 0)), "0... (the agent's log has the rest)"));
}

static void test_warnings(void **state)
{
    (void)state;
    assert_string_equal(store_find_warnings(NULL, "WARN: a\n  HINT: b\nP01 DETAIL: c\nP00   WARN: d", text),
                        "a HINT: b d");
    assert_string_equal(store_find_warnings(NULL, "P00   INFO: /x/WARN: y\nother", text), "");
}

static void test_the_hint_fits_the_cause(void **state)
{
    static const char *const cases[][2] = {
        {"HTTP request failed with 403 (Forbidden): Denied", "keys"},
        {"[CryptoError] unable to verify certificate presented by 's3:443'", "repo1-storage-ca-file"},
        {"unable to load info file: CryptoError: unable to flush", "repo1-cipher-pass"},
        {"unable to connect to 's3:443': [111] Connection refused", "reaches"},
        {"unable to write '/repo/x': [28] No space left on device", "room"},
        {"unable to connect to 'dbname='postgres' port=5432': no such role", "otherwise"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_non_null(strstr(pgbackrest_hint(cases[i][0], "otherwise"), cases[i][1]));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_an_error_has_its_cause),
                                       cmocka_unit_test(test_warnings),
                                       cmocka_unit_test(test_the_hint_fits_the_cause)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
