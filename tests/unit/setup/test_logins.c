/* Which rule of pg_hba.conf applies to PgBouncer, and whether it can log in under it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "base/json_stream.h"
#include "cluster/hba.h"
#include "setup/credentials/verifier.h"
#include "setup/files/hba.h"
#include "setup/files/login.h"
#include "setup/host/text.h"

/* JSON with single quotes. */
static json_t *parse(const char *text)
{
    char *copy = text_printf("%s", text);
    for (char *quote = copy; (quote = strchr(quote, '\'')) != NULL;) {
        *quote = '"';
    }
    json_t *json = keep_json(json_loads(copy, 0, NULL));
    assert_non_null(json);
    return json;
}

#define RULE(line, type, database, role, rest)                                                               \
    "{'line_number': " #line ", 'type': '" type "', 'database': ['" database "'], 'user_name': ['" role      \
    "']" rest "}"

static int find_line(struct hba_client client, const char *database, const char *role)
{
    static const char *const rules[] = {
        RULE(1, "local", "sameuser", "all", ""),
        RULE(2, "host", "all", "all", ", 'address': '127.0.0.0', 'netmask': '255.0.0.0'"),
        RULE(3, "host", "all", "app", ", 'address': 'samehost'"),
        RULE(4, "hostnossl", "all", "all", ", 'address': '::', 'netmask': '::'"),
        RULE(5, "hostssl", "/^shop_[0-9]+$", "+staff", ", 'address': '.example.com'"),
        RULE(6, "hostgssenc", "all", "all", ", 'address': 'all'"),
        RULE(7, "hostssl", "samerole", "all", ", 'address': 'samenet'"),
    };
    json_t *all = keep_json(json_array());
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        (void)json_array_append(all, parse(rules[i]));
    }
    const json_t *rule =
        hba_find(keep_json(hba_filter(all, &client)), database, role, parse("['app', 'staff']"));
    return (int)json_count_at(rule, "line_number");
}

static void test_the_first_rule_that_matches_applies(void **state)
{
    (void)state;
    const struct hba_client remote = {
        .address = "10.0.0.11", .host_name = "db1.Example.com", .has_tls = true};
    assert_int_equal(find_line((struct hba_client){0}, "app", "app"), 1);
    assert_int_equal(find_line((struct hba_client){0}, "shop", "app"), 0);
    assert_int_equal(find_line((struct hba_client){.address = "127.0.1.1"}, "shop", "app"), 2);
    assert_int_equal(find_line((struct hba_client){.address = "10.0.0.11", .is_same_host = true}, "a", "app"),
                     3);
    assert_int_equal(find_line((struct hba_client){.address = "10.0.0.11"}, "shop", "app"), 0);
    assert_int_equal(find_line((struct hba_client){.address = "fd00::1"}, "shop", "app"), 4);
    assert_int_equal(find_line(remote, "shop_1", "app"), 5);
    assert_int_equal(find_line(remote, "shop_x", "app"), 0);
    assert_int_equal(find_line(remote, "staff", "app"), 7);
}

static void test_a_missing_rule_is_found_whatever_the_spacing(void **state)
{
    (void)state;
    const char *ours = "local\tall all  peer # Debian\n";
    assert_null(
        hba_find_missing(text_printf("%s\nlocal all all peer\n", block_format("roles", "host x\n")), ours));
    assert_string_equal(hba_find_missing("local all all peer\n local  all all\n", ours), "local all all");
}

static void test_a_secret_counts_only_if_it_is_the_roles(void **state)
{
    (void)state;
    /* From PgBouncer's manual, and from RFC 7677. */
    const char *md5 = "md545f2603610af569b6155c45067268c6b";
    const char *scram =
        "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:"
        "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=";
    assert_int_equal(login_classify("admin", "1234", md5), SECRET_PLAIN);
    assert_int_equal(login_classify("other", "1234", md5), SECRET_NONE);
    assert_int_equal(login_classify("admin", md5, md5), SECRET_MD5);
    assert_int_equal(login_classify("user", "pencil", scram), SECRET_PLAIN);
    assert_int_equal(login_classify("user", "pen", scram), SECRET_NONE);
    assert_int_equal(login_classify("user", scram, scram), SECRET_SCRAM);
    assert_int_equal(login_classify("user", verifier_format("pencil"), scram), SECRET_NONE);
    assert_int_equal(login_classify("user", "", ""), SECRET_NONE);
    json_t *users =
        login_read_users(";\"off\" \"x\"\n \"a\"\"b\"\t\"c d\" \"e\"\n\"none\" \"\"\n\"cut\" \"x\n");
    assert_int_equal(json_object_size(users), 2);
    assert_string_equal(json_text_at(users, "a\"b"), "c d");
}

static json_t *method(const char *name)
{
    return parse(text_printf("{'auth_method': '%s'}", name));
}

static void test_a_login_survives_if_pgbouncer_can_answer_the_new_method(void **state)
{
    (void)state;
    static const struct {
        struct login login;
        const char *before, *after;
        bool survives;
    } cases[] = {
        {{SECRET_NONE, SECRET_NONE, "", true}, "peer", "scram-sha-256", false},
        {{SECRET_NONE, SECRET_NONE, "", true}, "peer", "trust", true},
        {{SECRET_PLAIN, SECRET_SCRAM, "", true}, "peer", "scram-sha-256", true},
        {{SECRET_SCRAM, SECRET_SCRAM, "", false}, "trust", "scram-sha-256", false},
        {{SECRET_SCRAM, SECRET_SCRAM, "md5", false}, "trust", "md5", true},
        {{SECRET_SCRAM, SECRET_SCRAM, "md5", false}, "md5", "password", false},
        {{SECRET_SCRAM, SECRET_SCRAM, "trust", false}, "trust", "md5", false},
        {{SECRET_SCRAM, SECRET_SCRAM, "hba", false}, "trust", "md5", false},
        {{SECRET_SCRAM, SECRET_SCRAM, "hba", false}, "scram-sha-256", "md5", true},
        {{SECRET_PLAIN, SECRET_MD5, "md5", false}, "md5", "scram-sha-256", false},
        {{SECRET_MD5, SECRET_MD5, "", false}, "trust", "md5", true},
        {{SECRET_PLAIN, SECRET_SCRAM, "md5", false}, "md5", "reject", false},
        {{SECRET_PLAIN, SECRET_SCRAM, "md5", false}, "md5", "ldap", false},
        {{SECRET_NONE, SECRET_NONE, "pam", false}, "ldap", "ldap", true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_true(login_may_work(&cases[i].login, method(cases[i].before)));
        if (login_survives(&cases[i].login, method(cases[i].before), method(cases[i].after)) !=
            cases[i].survives) {
            fail_msg("case %zu", i);
        }
    }
    const struct login app = {SECRET_PLAIN, SECRET_SCRAM, "md5", false};
    assert_false(login_may_work(&app, method("peer")));
    assert_false(login_may_work(&app, NULL));
    assert_false(login_survives(&app, method("md5"),
                                parse("{'auth_method': 'md5', 'options': ['clientcert=verify-ca']}")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_first_rule_that_matches_applies),
        cmocka_unit_test(test_a_missing_rule_is_found_whatever_the_spacing),
        cmocka_unit_test(test_a_secret_counts_only_if_it_is_the_roles),
        cmocka_unit_test(test_a_login_survives_if_pgbouncer_can_answer_the_new_method),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
