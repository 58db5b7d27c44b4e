/* Files as people type them: each spelling means what its plain form means, and each mistake is explained. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "controller/service/config/specification.h"
#include "yaml/document.h"

#define HEAD       "cluster: main\nnodes:\n  - {name: pg1, host: 10.0.0.11}\n"
#define NODE(keys) HEAD "  - {name: pg2, " keys "}\n"
#define OPS(first, second)                                                                                   \
    "cluster: main\nnodes:\n  - {name: pg1, host: db1, host_ops: " first "}\n"                               \
    "  - {name: pg2, host: db2, host_ops: " second "}\n"

/* The specification with all defaults written out. The caller frees it. */
static char *normalize(const char *text)
{
    static struct spec spec;
    struct error err = {0};
    if (spec_parse(text, strlen(text), "main.yaml", &spec, &err) != ERR_OK) {
        fail_msg("%s\n%s", text, err.message);
    }
    return spec_write(&spec);
}

static void expect_refusal(const char *text, const char *message)
{
    static struct spec spec;
    struct error err = {0};
    if (spec_parse(text, strlen(text), "main.yaml", &spec, &err) != ERR_INVALID ||
        strstr(err.message, message) == NULL) {
        fail_msg("%.200s\nexpected \"%s\" in \"%s\"", text, message, err.message);
    }
}

static void test_spellings_mean_the_same_as_their_plain_form(void **state)
{
    (void)state;
    static const struct {
        const char *typed, *plain;
    } cases[] = {
        {HEAD "failover: {cooldown: 7m, max_lag: 32mib}", HEAD "failover: {cooldown: 7min, max_lag: 32MB}"},
        {HEAD "failover: {cooldown: 0, max_lag: 1048576}", HEAD "failover: {cooldown: 0s, max_lag: 1MB}"},
        {NODE("host: a, sync: yes"), NODE("host: a, sync: true")},
        {NODE("host: a, sync: False"), NODE("host: a, sync: false")},
        {NODE("host: a, sync: OFF"), NODE("host: a, sync: false")},
        {NODE("host: a, promote: Prefer_Not"), NODE("host: a, promote: prefer-not")},
        {NODE("host: \"[fd00::12]\""), NODE("host: \"fd00::12\"")},
        {HEAD "durability: {method: FIRST}", HEAD "durability: {method: first}"},
        {HEAD "replication: {sslmode: Verify_Full}", HEAD "replication: {sslmode: verify-full}"},
        {HEAD "Durability: {On-Shortage: block}", HEAD "durability: {on_shortage: block}"},
        {HEAD "rewind: {user: null, passfile: ~}\nlogin: {user: NULL, dbname: }", HEAD},
        {HEAD "rewind: {user: \"\"}", HEAD},
        {HEAD "failover:\n  # cooldown: 1min\nfrontends:\n", HEAD},
        {HEAD "frontends:\n- name: p\n  dsn: >\n    host=a\n    port=1\n",
         HEAD "frontends: [{name: p, dsn: host=a port=1}]"},
        {"\xef\xbb\xbf" HEAD, HEAD},
        {"cluster: main\r\nnodes:\r\n  - name: pg1\r\n    host: 10.0.0.11\r\n", HEAD},
        {"cluster:\tmain\t\n\t\n\t# Servers\nnodes: [{name: pg1,\thost: 10.0.0.11}]\n\t", HEAD},
        {"---\n# Generated\n---\n" HEAD "---\n", HEAD},
        {OPS("&ops {data_dir: /d, ssh: a}", "{<<: *ops, ssh: b}"),
         OPS("{data_dir: /d, ssh: a}", "{data_dir: /d, ssh: b}")},
        {OPS("&ops {data_dir: /d, ssh: a}", "{ssh: ~, <<: *ops}"),
         OPS("{data_dir: /d, ssh: a}", "{data_dir: /d}")},
        {OPS("&ops {data_dir: /d}", "*ops"), OPS("{data_dir: /d}", "{data_dir: /d}")},
        {"x-a: &a {port: 1, site: s}\nx-b: &b {<<: *a, port: 2}\nx-c: &c {port: 3, priority: 4}\n" NODE(
             "host: a, <<: [*b, *c]"),
         NODE("host: a, port: 2, site: s, priority: 4")},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *typed = normalize(cases[i].typed);
        char *plain = normalize(cases[i].plain);
        assert_string_equal(typed, plain);
        free(typed);
        free(plain);
    }
}

static void test_values_survive_being_written_and_read(void **state)
{
    (void)state;
    char *once = normalize(NODE(
        "host: a, site: no, replication_host: b, replication_port: 5433") "rewind: {user: 'null', passfile: .pgpass}");
    char *twice = normalize(once);
    assert_non_null(strstr(twice, "rewind: {user: \"null\", passfile: \".pgpass\"}"));
    assert_non_null(strstr(twice, "host: a, port: 5432, replication_host: b, replication_port: 5433,"));
    assert_non_null(strstr(twice, "host: 10.0.0.11, port: 5432, priority"));
    assert_non_null(strstr(twice, "site: no"));
    free(once);
    free(twice);
}

static void test_mistakes_are_explained(void **state)
{
    (void)state;
    static const struct {
        const char *text, *message;
    } cases[] = {
        {HEAD "failover: {coldown: 1s}", ":4: failover: unknown key \"coldown\"; did you mean \"cooldown\"?"},
        {NODE("host: a, prot: 1"), "did you mean \"port\"?"},
        {NODE("hostname: a"), "did you mean \"host\"?"},
        {NODE("host: a, data_dir: /d"), "it belongs under \"host_ops\""},
        {NODE("host: a, x-note: b"), "unknown key \"x-note\""},
        {NODE("host: a, port=1"), "write \"port: \", with a space after the colon"},
        {HEAD "failover.cooldown: 1s", "write \"failover:\" and indent the rest below it"},
        {HEAD "failover: {mode: auto}", "did you mean \"automatic\"?"},
        {HEAD "failover: {mode: manual, Mode: automatic}", "\"Mode\" is given twice"},
        {HEAD "failover: {cooldown: 300}", "add a unit"},
        {HEAD "failover: {cooldown: 30\xc2\xa0s}", "no-break space"},
        {"cluster:\u00a0main\nnodes: []\n", ":1: not YAML; replace the no-break space"},
        {NODE("host: \u201cdb2\u201d"), "curly quotes"},
        {"```yaml\n" HEAD, "remove the Markdown fence"},
        {HEAD "failover: {<<: 5}", "takes a mapping"},
        {HEAD "x-a: &a {colour: red}\nfailover: {<<: *a}", ":4: failover: unknown key \"colour\""},
        {HEAD "login: {user: \"a\\e[2J\"}", "not \"a?[2J\""},
        {HEAD "login: {user: m\xfcller}",
         ":4: not YAML: invalid leading UTF-8 octet; save the file as UTF-8"},
        {"cluster: main\nnodes:\n\t- {name: pg1, host: a}\n",
         ":3: not YAML: the line is indented with a tab"},
        {"cluster: main\nnodes:\n  name: pg1\n", "begin each element with \"- \""},
        {NODE("host: null"), ":4: nodes.host: missing"},
        {NODE("host: 10.0.0.12:5432"), "the port goes into its own key"},
        {NODE("host: [fd00::12]"), "needs quotes"},
        {HEAD "replication: {passfile: ~/.pgpass}",
         "replication.passfile: expected one line of 1 to 191 bytes, not \"~/.pgpass\"; write the absolute path"},
        {HEAD "rewind: {passfile: $HOME/.pgpass}", "write the absolute path"},
        {NODE("host: a, host_ops: {data_dir: ~postgres/data}"), "write the absolute path"},
        {HEAD "frontends: [{name: p, dsn: host=a prot=6432}]",
         "dsn of p: invalid connection option \"prot\""},
        {HEAD "frontends: [{name: p, dsn: port=64x2}]", "dsn of p: invalid port \"64x2\""},
        {HEAD "frontends: [{name: p, dsn: \"postgresql://a/b?pass%77ord=x\"}]", "the password belongs"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        expect_refusal(cases[i].text, cases[i].message);
    }
}

static void test_two_nodes_cannot_be_one_server(void **state)
{
    (void)state;
    expect_refusal(OPS("&ops {data_dir: /d, ssh: root@db1}", "*ops"),
                   "pg1 and pg2 have the same ssh target (db1) and data_dir (/d)");
    expect_refusal(OPS("{data_dir: /srv/d}", "{data_dir: /srv//./d/, ssh: postgres@DB1}"), "same ssh target");
    expect_refusal(OPS("{data_dir: /a, service: pg}", "{data_dir: /b, service: pg, ssh: db1}"),
                   "and service (pg)");
    expect_refusal(NODE("host: \"::ffff:10.0.0.11\""), "the same address");
    expect_refusal(NODE("host: db2") "  - {name: pg3, host: DB2.}", "the same address");
    expect_refusal(NODE("host: \"fd00::1\"") "  - {name: pg3, host: \"FD00:0::01\"}", "the same address");
    expect_refusal(NODE("host: a, replication_host: 10.0.0.11"), "the same replication address");
    free(normalize(OPS("{data_dir: /d}", "{data_dir: /d2, ssh: db1}")));
    free(normalize(OPS("{data_dir: /d, ssh: \"ssh://a:22\"}", "{data_dir: /d, ssh: \"ssh://a:23\"}")));
    free(normalize(NODE("host: 10.0.0.11, port: 5433")));
}

/* In @format, # stands for the number of the repetition and ^ for the one before. */
static void expect_repeated_refusal(const char *head, const char *format, int times, const char *tail,
                                    const char *message)
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    assert_non_null(out);
    (void)fputs(head, out);
    for (int i = 1; i <= times; i++) {
        for (const char *c = format; *c != '\0'; c++) {
            (void)(*c == '#' || *c == '^' ? fprintf(out, "%d", i - (*c == '^')) : fputc(*c, out));
        }
    }
    (void)fputs(tail, out);
    assert_int_equal(fclose(out), 0);
    expect_refusal(text, message);
    free(text);
}

static void test_limits_are_named(void **state)
{
    (void)state;
    expect_repeated_refusal("cluster: ", "[", 200000, "", ":1: nested too deeply: the depth limit is 16");
    expect_repeated_refusal("", "{a: ", 50000, "", "nested too deeply");
    expect_repeated_refusal("", "- ", 100000, "", "nested too deeply");
    expect_repeated_refusal("x-a: [", "&a# b, ", 20000, "]", "the limit is 10000 YAML tokens");
    expect_repeated_refusal("cluster: ", "a", DOCUMENT_SCALAR_MAX + 1, "", "the limit of 4096 bytes");
    expect_repeated_refusal(HEAD "login: {user: ", "a", 64, "}", "it has 64 bytes, and the limit is 63");
    expect_repeated_refusal(HEAD, "  - {name: n#, host: h#}\n", NODES_MAX, "",
                            "expected 1 to 16 elements, not 17");
    expect_repeated_refusal(HEAD, "x-#: a\n", DOCUMENT_ENTRIES_MAX, "", "the limit is 128");
    expect_repeated_refusal(HEAD "x-0: &a0 {}\n",
                            "x-#: &a# {<<: [*a^, *a^, *a^, *a^, *a^, *a^, *a^, *a^, *a^]}\n", 7,
                            "failover: *a7", "the limit is 128, merged ones included");
    expect_refusal(HEAD "failover: &a {<<: *a}", "circular");
    expect_refusal(HEAD "failover: {<<: &a [*a]}", "circular");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_spellings_mean_the_same_as_their_plain_form),
        cmocka_unit_test(test_values_survive_being_written_and_read),
        cmocka_unit_test(test_mistakes_are_explained),
        cmocka_unit_test(test_two_nodes_cannot_be_one_server),
        cmocka_unit_test(test_limits_are_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
