#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controller/diagnosis/check/hba.h"

static bool refuses(const char *text, struct hba_login login)
{
    struct access_rules rules = {0};
    rules_read(&rules, FILE_HBA, text);
    login.role = "replicator";
    const bool does = hba_refuses(&rules, login);
    rules_release(&rules);
    return does;
}
#define REFUSES(text, ...) refuses(text, (struct hba_login){__VA_ARGS__})

static void test_the_first_matching_rule_decides(void **state)
{
    (void)state;
    const char *rules = "host replication all 10.0.1.3/32 reject\n"
                        "host replication all 10.0.0.0 255.255.254.0 md5";
    assert_false(REFUSES(rules, .address = "10.0.1.2"));
    assert_true(REFUSES(rules, .address = "10.0.1.3"));
    assert_true(REFUSES(rules, .address = "10.0.2.2"));
    assert_true(REFUSES(rules, .address = "10.0.1.2", .database = "postgres"));
    assert_true(REFUSES("host all all all md5\nlocal replication all peer", .address = "10.0.1.2"));
}

static void test_address_families_do_not_mix(void **state)
{
    (void)state;
    assert_true(REFUSES("host replication all 0.0.0.0/0 md5", .address = "fd00::2"));
    assert_false(REFUSES("host replication all fd00::/32 md5", .address = "fd00::2"));
}

static void test_hostssl_needs_a_server_with_tls(void **state)
{
    (void)state;
    const char *rules = "hostnossl replication all all reject\nhostssl replication all all md5";
    assert_false(REFUSES(rules, .address = "10.0.1.2", .has_tls = true));
    assert_true(REFUSES(rules, .address = "10.0.1.2"));
}

static void test_a_role_is_named_by_its_groups_and_by_patterns(void **state)
{
    (void)state;
    json_t *groups = json_pack("[s, s]", "replicator", "standbys");
    assert_false(REFUSES("host replication +standbys all md5", .address = "10.0.1.2", .groups = groups));
    assert_true(REFUSES("host replication +staff all md5", .address = "10.0.1.2", .groups = groups));
    assert_false(REFUSES("host replication /^repl all md5", .address = "10.0.1.2"));
    assert_true(REFUSES("host replication /^app all md5", .address = "10.0.1.2"));
    json_decref(groups);
}

static void test_what_is_uncertain_is_not_a_refusal(void **state)
{
    (void)state;
    assert_false(REFUSES("", .address = ""));
    assert_false(REFUSES("host replication all other.example.com reject\n"
                         "hostnogssenc replication all all reject\n"
                         "host replication all samehost md5",
                         .address = "10.0.1.2"));
    assert_false(REFUSES("host replication /(?i)x all reject\nhost replication /(?i)y all md5",
                         .address = "10.0.1.2"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_first_matching_rule_decides),
        cmocka_unit_test(test_address_families_do_not_mix),
        cmocka_unit_test(test_hostssl_needs_a_server_with_tls),
        cmocka_unit_test(test_a_role_is_named_by_its_groups_and_by_patterns),
        cmocka_unit_test(test_what_is_uncertain_is_not_a_refusal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
