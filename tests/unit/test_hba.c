#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controller/diagnosis/check/hba.h"

static void test_the_first_matching_rule_decides(void **state)
{
    (void)state;
    struct hba hba = {.is_known = true};
    hba_add(&hba, HBA_STANDBY, "host", "10.0.1.3", "255.255.255.255", true);
    hba_add(&hba, HBA_STANDBY, "host", "10.0.0.0", "255.255.254.0", false);
    assert_false(hba_refuses(&hba, HBA_STANDBY, "10.0.1.2", false));
    assert_true(hba_refuses(&hba, HBA_STANDBY, "10.0.1.3", false));
    assert_true(hba_refuses(&hba, HBA_STANDBY, "10.0.2.2", false));
    assert_true(hba_refuses(&hba, HBA_REWIND, "10.0.1.2", false));
}

static void test_address_families_do_not_mix(void **state)
{
    (void)state;
    struct hba hba = {.is_known = true};
    hba_add(&hba, HBA_STANDBY, "host", "0.0.0.0", "0.0.0.0", false);
    assert_true(hba_refuses(&hba, HBA_STANDBY, "fd00::2", false));
    hba_add(&hba, HBA_STANDBY, "host", "fd00::", "ffff:ffff::", false);
    assert_false(hba_refuses(&hba, HBA_STANDBY, "fd00::2", false));
}

static void test_hostssl_needs_a_server_with_tls(void **state)
{
    (void)state;
    struct hba hba = {.is_known = true};
    hba_add(&hba, HBA_STANDBY, "hostnossl", "all", "", true);
    hba_add(&hba, HBA_STANDBY, "hostssl", "all", "", false);
    assert_false(hba_refuses(&hba, HBA_STANDBY, "10.0.1.2", true));
    assert_true(hba_refuses(&hba, HBA_STANDBY, "10.0.1.2", false));
}

static void test_what_is_uncertain_is_not_a_refusal(void **state)
{
    (void)state;
    struct hba hba = {.is_known = true};
    assert_false(hba_refuses(&hba, HBA_STANDBY, "", false));
    hba_add(&hba, HBA_STANDBY, "host", "other.example.com", "", true);
    hba_add(&hba, HBA_STANDBY, "host", "samenet", "", false);
    assert_false(hba_refuses(&hba, HBA_STANDBY, "10.0.1.2", false));
    for (unsigned i = 0; i < HBA_RULES_MAX; i++) {
        hba_add(&hba, HBA_REWIND, "host", "all", "", true);
    }
    assert_false(hba_refuses(&hba, HBA_REWIND, "10.0.1.2", false));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_first_matching_rule_decides),
        cmocka_unit_test(test_address_families_do_not_mix),
        cmocka_unit_test(test_hostssl_needs_a_server_with_tls),
        cmocka_unit_test(test_what_is_uncertain_is_not_a_refusal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
