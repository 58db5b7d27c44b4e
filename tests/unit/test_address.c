#include "base/address.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

static void test_host_and_port_are_taken_apart(void **state)
{
    (void)state;
    static const struct {
        const char *text, *host;
        uint16_t port;
    } cases[] = {{"10.0.0.11:7431", "10.0.0.11", 7431},
                 {"db-1.example.org:5432", "db-1.example.org", 5432},
                 {"[::1]:1", "::1", 1},
                 {"[fe80::1%eth0]:65535", "fe80::1%eth0", 65535}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char host[32];
        uint16_t port;
        assert_true(address_parse(cases[i].text, host, sizeof host, &port));
        assert_string_equal(host, cases[i].host);
        assert_int_equal(port, cases[i].port);
    }
}

static void test_everything_else_is_refused(void **state)
{
    (void)state;
    static const char *const cases[] = {
        "",        "host",        ":1",
        "host:",   "host:0",      "host:65536",
        "host:+1", "host:1 ",     "::1:5432",
        "[::1]",   "[host]:1",    "a b:1",
        "-rf:1",   "h'ost:1",     "h,ost:1",
        "[]:1",    "https://h:1", "a-name-that-does-not-fit-into-its-buffer:1"};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char host[32];
        uint16_t port;
        assert_false(address_parse(cases[i], host, sizeof host, &port));
    }
}

static void test_a_host_has_no_port(void **state)
{
    (void)state;
    assert_true(address_is_host("::ffff:10.0.0.12"));
    assert_true(address_is_host("fe80::1%eth0"));
    assert_false(address_is_host("10.0.0.12:5432"));
    assert_false(address_is_host("db1:5432"));
    assert_false(address_is_host("db1:5432:5433x"));
    assert_false(address_is_host("fe80::1%"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_host_and_port_are_taken_apart),
        cmocka_unit_test(test_everything_else_is_refused),
        cmocka_unit_test(test_a_host_has_no_port),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
