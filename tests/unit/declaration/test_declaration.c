/* What may be declared, and how it gets there from YAML, from the command line and from Patroni. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "cli/config.h"
#include "cluster/declaration.h"
#include "setup/files/spec_edit.h"
#include "setup/host/text.h"
#include "setup/patroni/settings.h"
#include "yaml/tree.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

static struct error err;

/* NULL: refused, with @err. */
static json_t *declare(const char *yaml)
{
    json_t *json = NULL, *declaration = NULL;
    err = (struct error){0};
    if (tree_read(yaml, strlen(yaml), "file", NULL, &json, &err) == ERR_OK) {
        (void)declaration_read(keep_json(json), &declaration, &err);
    }
    return keep_json(declaration);
}

static void expect_json(const json_t *json, const char *expected)
{
    if (!json_equal(json, keep_json(json_loads(expected, 0, NULL)))) {
        fail_msg("%s is not %s; %s", json == NULL ? "nothing" : json_dumps(json, 0), expected, err.message);
    }
}

static const char *value_of(const json_t *declaration, const char *name)
{
    const char *value = json_string_value(json_object_get(json_object_get(declaration, "parameters"), name));
    return value == NULL ? "(none)" : value;
}

static void test_a_value_is_the_text_that_was_written(void **state)
{
    static const char *const cases[][2] = {
        {"off", "off"},
        {"No", "No"},
        {"0700", "0700"},
        {"010", "010"},
        {"1e3", "1e3"},
        {"1.10", "1.10"},
        {"-1", "-1"},
        {"64 MB", "64 MB"},
        {"''", ""},
        {"[]", ""},
        {"'null'", "null"},
        {"'%m [%p] '", "%m [%p] "},
        {"'it''s # so'", "it's # so"},
        {"a\\b", "a\\b"},
        {"[a, b]", "a, b"},
        {"|\n    text\n", "text"},
        {"'\"$user\", public'", "\"$user\", public"},
        {"\"\\t'\\\\\\u2028\\u00e9\"", "\t'\\\u2028\u00e9"},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        json_t *declaration = declare(text_printf("parameters:\n  My_Ext.Name: %s\n", cases[i][0]));
        assert_string_equal(value_of(declaration, "my_ext.name"), cases[i][1]);
        assert_true(json_equal(declare(keep_memory(tree_write(declaration))), declaration));
    }
}

static void test_what_other_yaml_readers_would_reinterpret_is_quoted(void **state)
{
    (void)state;
    assert_string_equal(
        keep_memory(tree_write(declare("parameters: {a: off, b: 0700, c: 1e3, d: 64MB, e: 200, f: 1:30}"))),
        "parameters:\n  a: 'off'\n  b: '0700'\n  c: '1e3'\n  d: 64MB\n  e: 200\n  f: '1:30'\n");
}

static void test_empty_parts_declare_nothing(void **state)
{
    (void)state;
    expect_json(declare("parameters:\nhba: []\nnodes:\n  db1:\n  db2: {ident: }\n"), "{}");
}

static void test_refusals_have_a_code_and_repeat_no_secret(void **state)
{
    static const char *const cases[][3] = {
        {"parameters: {Primary_Conninfo: password=hush}", "setting_reserved", "primary_conninfo"},
        {"parameters: {pgregent.stamp: x}", "setting_reserved", "pgregent.stamp"},
        {"parameters: {recovery_target_time: x}", "setting_reserved", "recovery_target_time"},
        {"parameters: {include_dir: x}", "setting_reserved", "include_dir"},
        {"parameters: {fsync: of}", "setting_reserved", "fsync"},
        {"parameters: {fsync: 0}", "setting_reserved", "fsync"},
        {"nodes: {db2: {parameters: {synchronous_commit: LOCAL}}}", "setting_reserved", "synchronous_commit"},
        {"parameters: {default_transaction_isolation: Serializable}", "setting_reserved", "Serializable"},
        {"parameters: {listen_addresses: '*'}", "setting_reserved", "all nodes"},
        {"parameters: {app.jwt_secret: hush}", "setting_secret", "app.jwt_secret"},
        {"parameters: {citus.node_conninfo: 'PASSWORD = hush'}", "setting_secret", "citus.node_conninfo"},
        {"parameters: {a.url: 'postgres://u:hush@h/d'}", "setting_secret", "a.url"},
        {"hba: ['host all all all ldap ldapbind\"passwd\"=hush']", "setting_secret", "pg_hba.conf"},
        {"hba: ['host radius radiussecrets=hush']", "setting_secret", "pg_hba.conf"},
        {"parameters: {'password=hush': x}", "setting_invalid", "name"},
        {"parameters: {a.b.c: x}", "setting_invalid", "name"},
        {"parameters: {work_mem: }", "setting_invalid", "missing"},
        {"parameters: {work_mem: \"1\\nfsync = off\"}", "setting_invalid", "line break"},
        {"parameters: {work_mem: 1, WORK_MEM: 2}", "setting_invalid", "twice"},
        {"parameters: {work_mem: 1, work_mem: 2}", "", "twice"},
        {"hba: ['include /etc/other']", "setting_invalid", "invalid rule"},
        {"hba: ['host all all reject']", "setting_invalid", "invalid rule"},
        {"hba: ['host all all all reject \\']", "setting_invalid", "invalid rule"},
        {"hba: ['host \"all all all reject']", "setting_invalid", "invalid rule"},
        {"hba: ['# END pgregent declared']", "setting_invalid", "invalid rule"},
        {"ident: ['include other']", "setting_invalid", "invalid rule"},
        {"pg_hba: []", "setting_invalid", "unknown key"},
        {"nodes: {db1: {nodes: {}}}", "setting_invalid", "unknown key"},
        {"&a {nodes: *a}", "", "circular"},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        if (declare(cases[i][0]) != NULL || strcmp(err.reason_code, cases[i][1]) != 0 ||
            strstr(err.message, cases[i][2]) == NULL || strstr(err.message, "hush") != NULL) {
            fail_msg("%s: %s: %s", cases[i][0], err.reason_code, err.message);
        }
    }
    assert_non_null(
        declare("{parameters: {fsync: ON, synchronous_commit: remote_apply, password_encryption: md5},"
                " hba: ['# why', 'host all all ::1/128 password'],"
                " nodes: {db2: {parameters: {listen_addresses: '*'}}}}"));
}

static void test_the_size_is_limited(void **state)
{
    json_t *rules = json_array(), *whole = keep_json(json_pack("{s:o}", "hba", rules)), *declaration;
    (void)state;
    while (json_array_size(rules) < DECLARATION_ENTRIES_MAX) {
        (void)json_array_append_new(rules, json_string("local all all peer"));
    }
    assert_true(json_equal(declare(keep_memory(tree_write(whole))), whole));
    (void)json_array_append_new(rules, json_string("local all all peer"));
    assert_int_equal(declaration_read(whole, &declaration, &err), ERR_INVALID);
}

static void test_a_node_overrides_parameters_and_its_rules_come_first(void **state)
{
    json_t *declaration = declare("{parameters: {a: 1, b: 2}, ident: [m all all],"
                                  " nodes: {db2: {parameters: {a: 3}, ident: [m own own]}}}");
    (void)state;
    expect_json(
        keep_json(declaration_for_node(declaration, "db2")),
        "{\"parameters\": {\"a\": \"3\", \"b\": \"2\"}, \"hba\": [], \"ident\": [\"m own own\", \"m all all\"]}");
    assert_string_equal(value_of(keep_json(declaration_for_node(declaration, "db1")), "a"), "1");
}

static void test_a_rule_that_moves_is_a_difference(void **state)
{
    (void)state;
    expect_json(
        keep_json(declaration_differences(declare("ident: [m a a, m b b, m c c]"),
                                          declare("ident: [m b b, m c c, m a a]"))),
        "[{\"node\": null, \"section\": \"ident\", \"name\": null, \"from\": \"m a a\", \"to\": null},"
        " {\"node\": null, \"section\": \"ident\", \"name\": null, \"from\": null, \"to\": \"m a a\"}]");
}

static void test_an_assignment_is_read_as_in_postgresql_conf(void **state)
{
    static const char *const cases[][2] = {
        {"A.b=64MB", "64MB"},
        {"a.b = 64MB", "64MB"},
        {"a.b=", ""},
        {"a.b=''", ""},
        {"a.b=%m ", "%m "},
        {"a.b='%m '", "%m "},
        {"a.b='it''s'", "it's"},
        {"a.b='\\'\\\\\\101'", "'\\A"},
        {"a.b=x=y", "x=y"},
        {"a.b='a', 'b'", "'a', 'b'"},
        {"a.b='", "'"},
        {"a.b=\"x\"", "\"x\""},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        const json_t *assignment = keep_json(config_parse_assignment(cases[i][0]));
        assert_true(json_equal(json_object_get(assignment, "a.b"), keep_json(json_string(cases[i][1]))));
    }
    assert_null(config_parse_assignment("work_mem"));
    assert_null(config_parse_assignment("=1"));
    assert_null(config_parse_assignment("a b=1"));
}

static void test_a_rule_is_found_whatever_its_spacing(void **state)
{
    const json_t *rules = json_object_get(declare("ident: ['m \"a b\" c', 'm   x y']"), "ident");
    (void)state;
    assert_int_equal(config_find_rule(rules, " m\tx  y "), 1);
    assert_int_equal(config_find_rule(rules, "m xy"), 2);
    assert_int_equal(config_find_rule(rules, "m \"a  b\" c"), 2);
}

static void test_an_edit_keeps_what_another_operator_has_changed(void **state)
{
    json_t *base = declare("parameters: {a: 1, b: 1}"), *theirs = declare("parameters: {a: 1, b: 1, c: 1}");
    (void)state;
    assert_true(config_merge(base, declare("nodes: {db2: {parameters: {a: 2}}}"), theirs));
    assert_true(json_equal(theirs, declare("{parameters: {c: 1}, nodes: {db2: {parameters: {a: 2}}}}")));
    assert_false(
        config_merge(base, declare("parameters: {a: 2, b: 1}"), declare("parameters: {a: 3, b: 1}")));
    assert_false(config_merge(base, declare("parameters: {a: 2, b: 1}"), declare("{}")));
    assert_false(config_merge(declare("{}"), declare("ident: [m a a]"), declare("ident: [m b b]")));
}

static void test_a_change_of_nodes_leaves_the_settings_out(void **state)
{
    (void)state;
    assert_string_equal(spec_without_settings("cluster: main\npostgresql:\n  hba:\n    - x\n"),
                        "cluster: main\n");
    assert_string_equal(spec_without_settings("cluster: postgresql\n"), "cluster: postgresql\n");
}

static void test_only_what_the_server_uses_is_imported_from_patroni(void **state)
{
    const struct patroni_source source = {
        .dynamic = keep_json(json_loads(
            "{\"ttl\": 30, \"postgresql\": {\"parameters\": {\"Max_Connections\": 200, \"jit\": false,"
            " \"random_page_cost\": 1.1, \"max_wal_senders\": 10, \"synchronous_commit\": \"off\"},"
            " \"pg_hba\": [\"local all all peer\", \"host all all all ldap ldapbindpasswd=hush\","
            " \"host all all all md5\"], \"pg_ident\": [\"m a b\"]}}",
            0, NULL)),
        .hba =
            "# Do not edit\nlocal all all peer\nhost all all all ldap ldapbindpasswd=hush\nhost all all all md5\n",
        .ident = "m local other\n",
        .settings = keep_json(json_pack("{s:s, s:s, s:s, s:s, s:s}", "max_connections", "200", "jit", "False",
                                        "random_page_cost", "1.1", "max_wal_senders", "24",
                                        "synchronous_commit", "off"))};
    json_t *left_out = keep_json(json_array());
    (void)state;
    expect_json(
        patroni_select(&source, left_out),
        "{\"parameters\": {\"max_connections\": \"200\", \"jit\": \"off\", \"random_page_cost\": \"1.1\"},"
        " \"hba\": [\"local all all peer\"]}");
    expect_json(left_out,
                "[\"max_wal_senders (the server has another value)\","
                " \"synchronous_commit (cannot be declared)\", \"pg_hba from rule 2 on (contains a secret)\","
                " \"pg_ident from rule 1 on (the server has other rules)\"]");
}

static void test_rules_that_an_agent_would_refuse_are_not_imported(void **state)
{
    const struct patroni_source source = {
        .dynamic = keep_json(json_loads(
            "{\"postgresql\": {\"parameters\": {\"jit\": false},"
            " \"pg_hba\": [\"local all all peer\", \"host all all 127.0.0.1/32 trust\", \"host all all all md5\"],"
            " \"pg_ident\": [\"m alice app\", \"m root postgres\"]}}",
            0, NULL)),
        .hba = "local all all peer\nhost all all 127.0.0.1/32 trust\nhost all all all md5\n",
        .ident = "m alice app\nm root postgres\n",
        .settings = keep_json(json_pack("{s:s}", "jit", "off")),
        .guarded_roles = (const char *const[]){"postgres", NULL}};
    json_t *left_out = keep_json(json_array());
    (void)state;
    expect_json(
        patroni_select(&source, left_out),
        "{\"parameters\": {\"jit\": \"off\"}, \"hba\": [\"local all all peer\"], \"ident\": [\"m alice app\"]}");
    expect_json(left_out, "[\"pg_hba from rule 2 on (needs settings.allow in agent.yaml)\","
                          " \"pg_ident from rule 2 on (needs settings.allow in agent.yaml)\"]");
}

static void test_rules_for_a_role_stand_between_the_nodes_and_the_clusters(void **state)
{
    (void)state;
    json_t *declaration =
        declare("hba: [local all c peer]\nprimary: {hba: [local all p peer]}\n"
                "standbys: {hba: [local all s peer]}\nnodes: {primary: {hba: [local all n peer]}}");
    expect_json(
        json_object_get(keep_json(declaration_for_node(declaration, "primary")), "hba"),
        "[\"local all n peer\", \"primary: local all p peer\", \"standbys: local all s peer\", \"local all c peer\"]");
    expect_json(
        keep_json(declaration_differences(NULL, declare("standbys: {hba: [local all s peer]}"))),
        "[{\"node\": null, \"on\": \"standbys\", \"section\": \"hba\", \"name\": null, \"from\": null,"
        " \"to\": \"local all s peer\"}]");
    assert_false(
        declaration_has_roles(declare("primary: {hba: []}\nnodes: {primary: {hba: [local all n peer]}}")));
    assert_null(declare("primary: {parameters: {jit: off}}"));
    assert_null(declare("standbys: {ident: [map a b]}"));
    assert_null(declare("hba: ['primary: local all p peer']"));
    assert_null(declare("hba: ['#host all all all trust" RULE_ROLE_MARK "primary']"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_value_is_the_text_that_was_written),
        cmocka_unit_test(test_what_other_yaml_readers_would_reinterpret_is_quoted),
        cmocka_unit_test(test_empty_parts_declare_nothing),
        cmocka_unit_test(test_refusals_have_a_code_and_repeat_no_secret),
        cmocka_unit_test(test_the_size_is_limited),
        cmocka_unit_test(test_a_node_overrides_parameters_and_its_rules_come_first),
        cmocka_unit_test(test_a_rule_that_moves_is_a_difference),
        cmocka_unit_test(test_an_assignment_is_read_as_in_postgresql_conf),
        cmocka_unit_test(test_a_rule_is_found_whatever_its_spacing),
        cmocka_unit_test(test_an_edit_keeps_what_another_operator_has_changed),
        cmocka_unit_test(test_a_change_of_nodes_leaves_the_settings_out),
        cmocka_unit_test(test_only_what_the_server_uses_is_imported_from_patroni),
        cmocka_unit_test(test_rules_that_an_agent_would_refuse_are_not_imported),
        cmocka_unit_test(test_rules_for_a_role_stand_between_the_nodes_and_the_clusters),
    };
    int n_failed = cmocka_run_group_tests(tests, NULL, NULL);
    keep_nothing();
    return n_failed;
}
