/* The lines of pg_hba.conf for hosts outside the network of `init`. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/revoked.h"
#include "cluster/admission.h"
#include "setup/files/hba.h"
#include "setup/files/undo.h"
#include "setup/host/text.h"

#define ROLES                                                                                                \
    "hostssl all pgregent,pgregent_replicator 10.1.0.0/24 scram-sha-256\n"                                   \
    "hostssl all pgregent,pgregent_replicator 10.5.0.0/24 scram-sha-256\n"                                   \
    "hostssl replication pgregent_replicator 10.1.0.0/24 scram-sha-256\n"                                    \
    "hostssl replication pgregent_replicator 10.5.0.0/24 scram-sha-256\n"
#define DB3_ROLES                                                                                            \
    "hostssl all pgregent,pgregent_replicator 10.2.0.11/32 scram-sha-256 # pgregent host db3\n"              \
    "hostssl replication pgregent_replicator 10.2.0.11/32 scram-sha-256 # pgregent host db3\n"
#define OPERATORS   "local all all peer\nhost all former all reject\nhost all all 10.1.0.0/24 md5\n"
#define CLIENTS     "hostssl all all 10.1.0.0/24 scram-sha-256\nhostssl all all 10.5.0.0/24 scram-sha-256\n"
#define DB3_CLIENTS "hostssl all all 10.2.0.11/32 scram-sha-256 # pgregent host db3\n"

static const char *compose(const char *roles, const char *clients)
{
    return text_printf("%s" OPERATORS "%s", block_format("roles", roles),
                       clients == NULL ? "" : block_format("clients", clients));
}

static const char *apply(const char *rules, const char *name, const char *address, bool is_witness,
                         bool is_admitted)
{
    const json_t *list = keep_json(json_pack("[{s:s, s:s, s:b, s:b}]", "name", name, "address", address,
                                             "witness", is_witness, "admitted", is_admitted));
    return keep_memory(admission_apply(rules, list));
}

static const char *admit_db3(const char *rules)
{
    return apply(rules, "db3", "10.2.0.11", false, true);
}

static void test_a_node_gets_the_lines_of_the_first_network_until_it_is_withdrawn(void **state)
{
    (void)state;
    const char *plain = compose(ROLES, CLIENTS), *admitted = admit_db3(plain);
    assert_string_equal(admitted, compose(ROLES DB3_ROLES, CLIENTS DB3_CLIENTS));
    assert_string_equal(admit_db3(admitted), admitted);
    assert_string_equal(apply(admitted, "db", "10.2.0.11", false, false), admitted);
    assert_string_equal(apply(admitted, "db3", "10.2.0.11", false, false), plain);
    assert_string_equal(admit_db3(compose(ROLES, NULL)), compose(ROLES DB3_ROLES, NULL));
    assert_null(hba_find_missing(admitted, plain));
    assert_string_equal(undo_rules(admitted, "10.1.0.0/24,10.5.0.0/24"), OPERATORS);
}

static void test_a_witness_gets_only_what_a_controller_needs(void **state)
{
    (void)state;
    assert_string_equal(
        apply(compose(ROLES, CLIENTS), "w", "fd00::7", true, true),
        compose(ROLES "hostssl all pgregent fd00::7/128 scram-sha-256 # pgregent host w\n",
                CLIENTS "hostssl postgres pgregent_probe fd00::7/128 scram-sha-256 # pgregent host w\n"));
}

static void test_a_name_that_returns_as_another_host_loses_its_old_lines(void **state)
{
    (void)state;
    const char *plain = compose(ROLES, CLIENTS);
    assert_string_equal(admit_db3(apply(plain, "db3", "10.3.0.1", false, true)), admit_db3(plain));
    assert_string_equal(admit_db3(apply(plain, "db3", "10.2.0.11", true, true)), admit_db3(plain));
}

static void test_edits_are_copied_and_kept(void **state)
{
    (void)state;
    const char *narrow = "hostssl all former 10.1.0.0/24 reject\nhostssl app app 10.1.0.0/24 md5 # ours\n";
    assert_string_equal(
        admit_db3(compose(ROLES, narrow)),
        compose(ROLES DB3_ROLES, text_printf("%shostssl all former 10.2.0.11/32 reject # pgregent host db3\n"
                                             "hostssl app app 10.2.0.11/32 md5 # pgregent host db3\n",
                                             narrow)));
    assert_string_equal(admit_db3(compose(ROLES DB3_ROLES, CLIENTS)), compose(ROLES DB3_ROLES, CLIENTS));
}

static void test_a_controller_gets_no_other_rule(void **state)
{
    (void)state;
    const char *trust = "host all all 10.1.0.0/24 trust\n", *plain = compose(ROLES, CLIENTS);
    assert_string_equal(admit_db3(compose(ROLES, trust)), compose(ROLES DB3_ROLES, trust));
    assert_string_equal(apply(plain, "db3", "0.0.0.0/0 trust #", false, true), plain);
    assert_string_equal(apply(plain, "a\nhost all all all trust", "10.2.0.11", false, true), plain);
    assert_string_equal(admit_db3(OPERATORS), OPERATORS);
}

static bool is_first_admitted(const json_t *memo)
{
    return json_is_true(json_object_get(json_array_get(keep_json(admission_list(memo)), 0), "admitted"));
}

static void test_revocation_withdraws_a_host_until_it_joins_again(void **state)
{
    (void)state;
    const json_t *memo = keep_json(admission_add(NULL, "db3", "10.2.0.11", false, 100));
    assert_true(is_first_admitted(memo));
    (void)revoked_replace(keep_json(json_pack("{s:i}", "db3", 200)));
    assert_false(is_first_admitted(memo));
    assert_true(is_first_admitted(keep_json(admission_add(memo, "db3", "10.2.0.11", false, 150))));

    for (int i = 0; i < ADMISSION_HOSTS_MAX; i++) { /* The last takes the place of db3. */
        memo = keep_json(admission_add(memo, text_printf("h%d", i), "10.3.0.1", false, 300));
        assert_non_null(memo);
    }
    assert_null(admission_add(memo, "more", "10.3.0.2", false, 300));
    (void)revoked_replace(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_node_gets_the_lines_of_the_first_network_until_it_is_withdrawn),
        cmocka_unit_test(test_a_witness_gets_only_what_a_controller_needs),
        cmocka_unit_test(test_a_name_that_returns_as_another_host_loses_its_old_lines),
        cmocka_unit_test(test_edits_are_copied_and_kept),
        cmocka_unit_test(test_a_controller_gets_no_other_rule),
        cmocka_unit_test(test_revocation_withdraws_a_host_until_it_joins_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
