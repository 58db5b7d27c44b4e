#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "agent/pooler/pool_lists.h"
#include "agent/pooler/pool_rules.h"
#include "cluster/hba.h"
#include "cluster/lockout.h"

#define HOSTS "hostssl all all 10.0.0.0/24 scram-sha-256"
#define ANYWHERE(who, method)                                                                                \
    "host " who " 0.0.0.0/0 " method "\nlocal " who " " method "\nhost " who " ::/0 " method "\n"

static json_t *make_policy(const char *lines)
{
    json_t *policy = json_pack("{s:[], s:{s:{s:[s, s], s:b}, s:{s:[s], s:b}}, s:{s:{}, s:{}}}", "rules",
                               "roles", "app", "groups", "app", "staff", "is_pooled", true, "b\"7", "groups",
                               "b\"7", "is_pooled", true, "databases", "app", "staff");
    for (char *rest = TEXT("%s", lines); rest != NULL;) {
        (void)json_array_append_new(json_object_get(policy, "rules"), hba_parse(strsep(&rest, "\n")));
    }
    return policy;
}

static void check_lines(const char *rules, enum pool_access access, const char *wanted)
{
    json_t *policy = make_policy(rules),
           *entries = database_list_read("app_ro = host=a port=1 dbname=app\n", "");
    char *lines = pool_rules_format(policy, NULL, access, entries);
    assert_true(starts_with(lines, "local pgbouncer "));
    assert_string_equal(strstr(lines, "::/0 md5\n") + strlen("::/0 md5\n"), wanted);
    free(lines);
    json_decref(policy);
    json_decref(entries);
}

static void test_names_are_expanded(void **state)
{
    (void)state;
    check_lines("hostssl app +staff 10.1.2.3/16 trust", ACCESS_RULES,
                "hostssl \"app\",\"app_ro\" \"app\" 10.1.0.0/16 scram-sha-256\n");
    check_lines("host samerole all 10.0.0.0 255.0.0.0 md5", ACCESS_RULES,
                "host \"app\",\"staff\",\"app_ro\" \"app\" 10.0.0.0/8 md5\n");
    check_lines("host all /\\d$ all reject", ACCESS_RULES, ANYWHERE("all \"b\"\"7\"", "reject"));
    check_lines("local all all peer\nhost replication all all md5\nhost all nobody all md5", ACCESS_RULES,
                "");
}

static void test_what_cannot_be_carried_over_never_opens(void **state)
{
    (void)state;
    check_lines("hostssl all all 10.0.0.0/8 md5 clientcert=verify-full", ACCESS_RULES,
                "hostssl all all 10.0.0.0/8 reject\n");
    check_lines("host all all .example.com md5\nhost all /(?i)APP all md5", ACCESS_RULES, "");
    check_lines("host all app .example.com reject", ACCESS_RULES, ANYWHERE("all \"app\"", "reject"));
    check_lines("host all /(?i)APP all reject", ACCESS_RULES, ANYWHERE("all all", "reject"));
    check_lines("host all all ::/0 ldap", ACCESS_OPEN,
                "host all all ::/0 reject\n" ANYWHERE("all all", "scram-sha-256"));
}

static void test_an_upgraded_host_keeps_all_but_the_rejected(void **state)
{
    (void)state;
    check_lines("host all all fd00::/8 reject\nhost all all ::/0 ldap\nhost all all a.example.com reject",
                ACCESS_REJECTS,
                "host all all fd00::/8 reject\nhost all all ::/0 scram-sha-256\n" ANYWHERE("all all",
                                                                                           "scram-sha-256"));
}

static bool hides_pooler(const char *rules)
{
    struct kept_problem why;
    json_t *policy = make_policy(rules);
    const json_t *list = json_object_get(policy, "rules");
    bool does = lockout_finds_pooler(policy, NULL, list, "10.0.0.11", &why);
    assert_false(lockout_finds_pooler(policy, list, list, "10.0.0.11", &why));
    json_decref(policy);
    return does;
}

static void test_rules_that_hide_the_pooler_are_found(void **state)
{
    (void)state;
    assert_true(hides_pooler("host all all all reject\n" HOSTS));
    assert_true(hides_pooler("host all all 10.0.0.0/8 password\n" HOSTS));
    assert_true(hides_pooler("host sameuser all 10.0.3.0/24 md5\nhost all +staff all reject\n" HOSTS));
    assert_false(hides_pooler("host all all 127.0.0.1/32 md5\nhost all app all reject\n" HOSTS));
    assert_false(hides_pooler("hostnossl all all all reject\n" HOSTS "\nhost all all all reject"));
}

static void test_a_read_pool_has_the_rules_of_the_servers_that_it_leads_to(void **state)
{
    (void)state;
    json_t *policy = make_policy("host all app 10.1.0.0 255.255.0.0 reject\nhost all app 10.0.0.0/8 md5"),
           *declared = json_pack("[s, s]", "primary: host all app 10.1.0.0/16 reject",
                                 "standbys: host all app 10.2.0.0/16 reject"),
           *entries = json_pack("{s:{s:s, s:b}, s:{s:s, s:b}}", "app_ro", "database", "app", "is_on_primary",
                                false, "staff_ro", "database", "staff", "is_on_primary", true);
    char *lines = pool_rules_format(policy, declared, ACCESS_RULES, entries);
    assert_string_equal(
        strstr(lines, "::/0 md5\n") + strlen("::/0 md5\n"),
        "host \"app_ro\" \"app\" 10.2.0.0/16 reject\nhost \"app_ro\" \"app\" 10.0.0.0/8 md5\n" ANYWHERE(
            "\"app_ro\" all",
            "reject") "host all \"app\" 10.1.0.0/16 reject\nhost all \"app\" 10.0.0.0/8 md5\n");
    free(lines);
    json_decref(policy);
    json_decref(declared);
    json_decref(entries);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_names_are_expanded),
        cmocka_unit_test(test_what_cannot_be_carried_over_never_opens),
        cmocka_unit_test(test_an_upgraded_host_keeps_all_but_the_rejected),
        cmocka_unit_test(test_rules_that_hide_the_pooler_are_found),
        cmocka_unit_test(test_a_read_pool_has_the_rules_of_the_servers_that_it_leads_to),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
