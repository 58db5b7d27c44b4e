/* Which differences between servers are drift, how they are told, and what an adoption declares. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/json_stream.h"
#include "controller/reconcilers/drift/adoption.h"
#include "controller/reconcilers/drift/compare.h"
#include "controller/reconcilers/drift/status.h"
#include "controller/diagnosis/snapshot/value.h"

#define CONF "/etc/postgresql/postgresql.conf"
#define AUTO "/data/postgresql.auto.conf"

enum { DB1, DB2, DB3, NODE_NR };

static struct record record;
static struct cluster_snapshot cluster;
static json_t *declaration, *drift;

static int set_up(void **state)
{
    (void)state;
    record = (struct record){.primary = DB1,
                             .settings = {.login_user = "pgregent", .replication_user = "replicator"}};
    cluster = (struct cluster_snapshot){.record = &record};
    for (unsigned i = 0; i < NODE_NR; i++) {
        (void)text_format(record.nodes[i].spec.name, NAME_SIZE, "db%u", i + 1);
        (void)text_format(record.nodes[i].spec.host, HOST_SIZE, "10.0.0.%u", i + 11);
        cluster.is_read[i] = i != DB3;
    }
    declaration = drift = NULL;
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    for (unsigned i = 0; i < NODE_NR; i++) {
        snapshot_clear(&cluster.nodes[i]);
    }
    json_decref(declaration);
    json_decref(drift);
    return 0;
}

/* Single quotes stand for double ones. */
static json_t *parse(const char *text)
{
    char *copy = TEXT("%s", text);
    for (char *c = copy; (c = strchr(c, '\'')) != NULL;) {
        *c = '"';
    }
    json_t *json = json_loads(copy, 0, NULL);
    assert_non_null(json);
    return json;
}

static void declare(const char *text)
{
    cluster.declaration = declaration = parse(text);
}

/* A row of pg_settings, with the line that sets it. */
struct row {
    const char *name, *type, *unit, *context, *boot_value, *setting, *source, *file_value, *file;
};

static void add_row(unsigned node, struct row row)
{
    const char **columns[] = {&row.type,       &row.unit,    &row.context,
                              &row.boot_value, &row.setting, &row.file_value};
    for (size_t i = 0; i < sizeof columns / sizeof columns[0]; i++) {
        *columns[i] = *columns[i] != NULL ? *columns[i] : "";
    }
    row.source = row.source != NULL ? row.source : "configuration file";
    row.file = row.file != NULL ? row.file : CONF;
    if (*row.file != '\0') {
        snapshot_add_line(&cluster.nodes[node],
                          (struct file_line){row.name, row.file_value, row.file, "1", "", true});
    }
    snapshot_add_parameter(&cluster.nodes[node],
                           (struct parameter_row){row.name, row.type, row.unit, row.context, row.boot_value,
                                                  row.setting, row.source, false, false, NULL});
}
#define ROW(node, ...) add_row(node, (struct row){__VA_ARGS__})
#define WORK_MEM       .name = "work_mem", .type = "integer", .unit = "kB", .boot_value = "4096"
#define BUFFERS        .name = "shared_buffers", .type = "integer", .unit = "8kB", .context = "postmaster"
#define TIMEOUT                                                                                              \
    .name = "statement_timeout", .type = "integer", .unit = "ms", .boot_value = "0", .source = "client"

static void set_text(unsigned node, const char *name, const char *value)
{
    ROW(node, .name = name, .type = "string", .setting = value, .file_value = value);
}

static void set_hba(unsigned node, const char *text)
{
    rules_release(&cluster.nodes[node].rules[FILE_HBA]);
    rules_read(&cluster.nodes[node].rules[FILE_HBA], FILE_HBA, text);
}

static void compare(void)
{
    json_decref(drift);
    drift = drift_compare(&cluster);
}

/* The @key of each element, a line each. */
static void expect_lines(const json_t *list, const char *key, const char *expected)
{
    char lines[PATH_MAX] = "";
    for (size_t i = 0; i < json_array_size(list); i++) {
        (void)text_format(lines + strlen(lines), sizeof lines - strlen(lines), "%s%s", i == 0 ? "" : "\n",
                          json_text_at(json_array_get(list, i), key));
    }
    assert_string_equal(lines, expected);
}

static void expect_drift(const char *key, const char *expected)
{
    compare();
    expect_lines(json_object_get(drift, "differences"), key, expected);
}

static void expect_problems(const char *candidate, const char *expected)
{
    json_t *problems = json_array();
    compare();
    drift_list_problems(drift, "main", candidate, problems);
    expect_lines(problems, "message", expected);
    json_decref(problems);
}

static void expect_adoption(const char *expected, const char *key, const char *left_out)
{
    compare();
    json_t *adoption = drift_adopt(&cluster, json_object_get(drift, "differences")),
           *wanted = parse(expected);
    char *texts[] = {json_dumps(json_object_get(adoption, "declaration"), JSON_SORT_KEYS),
                     json_dumps(wanted, JSON_SORT_KEYS)};
    assert_string_equal(texts[0], texts[1]);
    expect_lines(json_object_get(adoption, "left_out"), key, left_out);
    free(texts[0]);
    free(texts[1]);
    json_decref(wanted);
    json_decref(adoption);
}

static void test_a_value_has_one_spelling(void **state)
{
    static const char *const cases[][4] = {{"integer", "kB", "65536", "64MB"},
                                           {"integer", "8kB", "0.5 GB", "512MB"},
                                           {"integer", "8kB", "3", "24kB"},
                                           {"integer", "ms", "60s", "1min"},
                                           {"integer", "ms", "1e3", "1s"},
                                           {"integer", "s", "0min", "0"},
                                           {"integer", "MB", "-1", "-1"},
                                           {"integer", "", "0x10", "16"},
                                           {"integer", "", "0640", "416"},
                                           {"integer", "", "99.6", "100"},
                                           {"integer", "ms", "5MB", "5MB"},
                                           {"integer", "kB", "MB", "MB"},
                                           {"real", "", "1.10", "1.1"},
                                           {"real", "ms", "0.5", "500us"},
                                           {"bool", "", "Y", "on"},
                                           {"bool", "", "of", "off"},
                                           {"enum", "", "FALSE", "off"},
                                           {"enum", "", "None", "none"},
                                           {"string", "", "Yes", "Yes"},
                                           {"", "", "1024kB", "1024kB"}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *value = value_normalize(cases[i][0], cases[i][1], cases[i][2]);
        assert_string_equal(value, cases[i][3]);
        free(value);
    }
}

static void test_values_of_alter_system_and_those_that_wait_are_named(void **state)
{
    (void)state;
    ROW(DB1, WORK_MEM, .setting = "65536", .file_value = "64MB", .file = AUTO);
    ROW(DB1, BUFFERS, .setting = "16384", .file_value = "1GB");
    ROW(DB2, BUFFERS, .setting = "16384", .file_value = "131072kB");
    expect_drift("text",
                 "shared_buffers is 128MB on db1 (1GB after a restart, postgresql.conf), but 128MB on db2 "
                 "(postgresql.conf)\n"
                 "work_mem is 64MB on db1 (ALTER SYSTEM), but 4MB on db2 (default)");
    expect_adoption("{'parameters': {'work_mem': '64MB', 'shared_buffers': '1GB'}}", "name", "");
    ROW(DB2, BUFFERS, .setting = "131072", .file_value = "1GB");
    expect_adoption("{'parameters': {'work_mem': '64MB'}}", "reason",
                    "The files agree already, and wait for a restart.");
}

static void test_an_adoption_overrides_no_value_that_a_node_keeps(void **state)
{
    (void)state;
    ROW(DB1, WORK_MEM, .setting = "65536", .file_value = "64MB");
    ROW(DB3, .name = "pgregent.ignore_drift", .file_value = "work_mem");
    cluster.is_read[DB3] = true;
    expect_adoption("{}", "name", "work_mem");
    declare("{'nodes': {'db3': {'parameters': {'work_mem': '1MB'}}}}");
    expect_adoption(
        "{'nodes': {'db3': {'parameters': {'work_mem': '1MB'}}}, 'parameters': {'work_mem': '64MB'}}", "name",
        "");
}

static void test_the_rule_for_a_backup_job_on_a_node_is_compared(void **state)
{
    (void)state;
    set_hba(DB1, "host replication barman 10.0.0.13/32 md5");
    expect_drift("name", "pg_hba.conf");
}

static void test_the_session_of_the_controllers_hides_nothing(void **state)
{
    (void)state;
    ROW(DB1, TIMEOUT, .setting = "0", .file_value = "1min");
    expect_drift("name", "statement_timeout");
    ROW(DB2, TIMEOUT, .setting = "2000", .file_value = "60s");
    expect_drift("name", "");
}

static void test_what_is_a_nodes_own_is_no_drift(void **state)
{
    (void)state;
    for (const char *const *name =
             ARGUMENTS("cluster_name", "ssl_cert_file", "unix_socket_directories", "pgregent.stamp",
                       "synchronized_standby_slots", "recovery_target_lsn", "max_slot_wal_keep_size",
                       "primary_conninfo");
         *name != NULL; name++) {
        set_text(DB1, *name, "own");
    }
    ROW(DB2, .name = "wal_buffers", .type = "integer", .unit = "8kB", .boot_value = "-1", .setting = "512",
        .source = "override", .file_value = "-1");
    ROW(DB2, .name = "datestyle", .type = "string", .boot_value = "ISO, MDY", .setting = "ISO, MDY",
        .file_value = "iso,mdy");
    set_hba(DB1, "hostssl all pgregent,replicator 10.0.0.0/24 scram-sha-256\n"
                 "host replication all 10.0.0.12/32 md5\nhost all app 10.0.0.11/24 md5 # Ours");
    set_hba(DB2, "host \"all\" app 10.0.0.12 255.255.255.0 \\\nmd5\nhost replication all 10.0.0.11/32 md5\n"
                 "host all app 10.0.0.0/24 md5");
    expect_drift("text", "");
}

static void test_a_difference_can_be_accepted(void **state)
{
    (void)state;
    ROW(DB2, WORK_MEM, .setting = "8192", .file_value = "8MB");
    set_text(DB2, "search_path", "reports");
    set_hba(DB2, "host all a,b all cert clientcert=verify-full");
    rules_read(&cluster.nodes[DB2].rules[FILE_IDENT], FILE_IDENT, "map root app");
    expect_drift("name", "search_path\nwork_mem\npg_hba.conf\npg_ident.conf");
    declare("{'nodes': {'db2': {'parameters': {'work_mem': '8192'}, 'hba': ['host  all a, b all cert']}}}");
    ROW(DB2, .name = "pgregent.ignore_drift", .file_value = "Search_Path, pg_ident.conf");
    expect_drift("name", "");
    record.primary = DB2;
    expect_drift("name", "");
}

static void test_only_candidates_that_were_read_are_compared(void **state)
{
    (void)state;
    set_text(DB1, "search_path", "app");
    set_hba(DB1, "local all all peer");
    (void)text_format(cluster.nodes[DB2].unread[FILE_HBA], PHRASE_SIZE, "it has an error");
    expect_drift("name", "search_path");
    expect_lines(json_object_get(drift, "not_compared"), "file", "pg_hba.conf");
    record.nodes[DB2].spec.promote = PROMOTE_NEVER;
    expect_drift("name", "");
}

static void test_one_problem_names_all_but_what_the_checks_report(void **state)
{
    (void)state;
    cluster.is_read[DB3] = true;
    set_text(DB1, "shared_preload_libraries", "pg_stat_statements");
    set_text(DB1, "archive_mode", "on");
    set_text(DB1, "archive_command", "true");
    expect_problems(NULL, "");
    set_text(DB1, "timezone", "Europe/Berlin");
    set_hba(DB3, "local all all peer");
    expect_problems(NULL, "db2 and db3 differ from primary db1 in timezone and pg_hba.conf");
    expect_problems("db2", "db2 differs from primary db1 in timezone");
}

static void test_a_declared_value_that_is_overridden(void **state)
{
    (void)state;
    declare("{'parameters': {'work_mem': '32768kB'}}");
    ROW(DB1, WORK_MEM, .setting = "32768", .file_value = "32768kB", .file = "/etc/pgregent.conf");
    ROW(DB2, WORK_MEM, .setting = "1024", .source = "command line", .file_value = "32768kB");
    expect_drift("text", "work_mem is declared as '32768kB', but is 1MB on db2 (command line)");
    expect_problems(NULL, "db2 does not have the declared work_mem");
    expect_adoption("{'parameters': {'work_mem': '32768kB'}}", "name", "work_mem");
    ROW(DB1, WORK_MEM, .setting = "65536", .file_value = "64MB", .file = AUTO);
    ROW(DB2, WORK_MEM, .setting = "32768", .file_value = "32768kB", .file = "/etc/pgregent.conf");
    expect_adoption("{'parameters': {'work_mem': '64MB'}}", "name", "");
}

static void test_pgregents_own_overrides_are_no_drift(void **state)
{
    (void)state;
    declare("{'parameters': {'wal_receiver_timeout': '1min', 'max_connections': '50'}}");
    for (unsigned node = DB1; node <= DB2; node++) {
        ROW(node, .name = "wal_receiver_timeout", .type = "integer", .unit = "ms", .file_value = "2s",
            .file = AUTO);
        ROW(node, .name = "max_connections", .type = "integer", .setting = "100", .file_value = "100",
            .file = "/etc/pgregent.conf");
    }
    expect_drift("name", "");
}

static void test_the_order_of_rules_counts_where_it_can_matter(void **state)
{
    (void)state;
    set_hba(DB1,
            "local all all peer\nhost all a all md5\nhost all b all md5\nhost replication all all reject");
    set_hba(DB2,
            "host replication all all reject\nhost all b all md5\nhost all a all md5\nlocal all all ident");
    expect_drift("text", "");
    set_hba(DB1, "host all former all reject\nhost all all all md5");
    set_hba(DB2, "host all all all md5\nhost all former all reject");
    expect_drift("text",
                 "pg_hba.conf has this rule further down on db2 than on db1: host all former all reject");
    expect_adoption("{'hba': ['host all former all reject']}", "rule", "");
}

static void test_an_adopted_rule_overtakes_no_other(void **state)
{
    (void)state;
    set_hba(
        DB1,
        "local all all peer\nhost all former all reject\nhost all all ::0/0 md5\nhost all x all password");
    set_hba(DB2, "local all all peer\nhost all former all reject\nhost all x all password\nlocal all y md5");
    expect_adoption("{'hba': ['host all former all reject', 'host all all ::/0 md5']}", "rule",
                    "local all y md5");
    set_hba(DB1, "host all staff all ldap ldapserver=ldap\nhost all all all md5");
    set_hba(DB2, "host all staff all ldap ldapserver=ldap");
    expect_adoption("{}", "rule", "host all all all md5");
}

static void test_declared_lines_stay_as_they_are_written(void **state)
{
    (void)state;
    declare("{'hba': ['# Ours', 'host  all  a  all  md5'], 'ident': ['map root a']}");
    set_hba(DB1, "host all b all reject\nhost all a all md5\nhost all c all reject");
    set_hba(DB2, "host all a all md5");
    rules_read(&cluster.nodes[DB1].rules[FILE_IDENT], FILE_IDENT, "map root a\nmap \"a b\" c");
    expect_adoption(
        "{'hba': ['# Ours', 'host all b all reject', 'host  all  a  all  md5', 'host all c all reject'],"
        " 'ident': ['map root a', 'map \\'a b\\' c']}",
        "rule", "");
}

static void test_no_secret_is_shown_or_declared(void **state)
{
    (void)state;
    set_text(DB1, "archive_command", "upload -p hunter2 %p");
    set_text(DB2, "archive_command", "upload -p hunter3 %p");
    set_text(DB1, "extension.login", "hunter2");
    set_text(DB1, "application_name", "password=hunter2");
    ROW(DB1, .name = "app.pin", .file_value = "hunter2", .source = "");
    set_hba(DB1, "host all all all ldap \"ldapbindpasswd=hunter2\"");
    set_hba(DB2, "host all all all ldap \"ldapbindpasswd=hunter3\"");
    expect_drift("name",
                 "app.pin\napplication_name\narchive_command\nextension.login\npg_hba.conf\npg_hba.conf");
    struct reconciler_report report;
    report_init(&report);
    drift_report(drift, "main", &report);
    json_t *all = json_pack("[O, O, O, o]", drift, report.problems, report.findings,
                            drift_adopt(&cluster, json_object_get(drift, "differences")));
    char *text = json_dumps(all, 0);
    assert_non_null(strstr(text, "left_out"));
    assert_null(strstr(text, "hunter"));
    free(text);
    json_decref(all);
    report_release(&report);
}

static void test_what_cannot_be_declared_is_left_out(void **state)
{
    (void)state;
    ROW(DB1, .name = "fsync", .type = "bool", .boot_value = "on", .setting = "off", .file_value = "off");
    set_text(DB1, "search_path", "caf\xe9");
    ROW(DB2, .name = "app.mode", .file_value = "test", .source = "");
    ROW(DB2, WORK_MEM, .setting = "8192", .file_value = "8MB");
    expect_adoption("{'parameters': {'work_mem': '4MB'}}", "name", "app.mode\nfsync\nsearch_path");
}

static void test_rules_for_a_role_are_no_drift_and_those_for_a_node_concern_a_switchover(void **state)
{
    (void)state;
    declare(
        "{'primary': {'hba': ['host all a all reject']}, 'standbys': {'hba': ['host all b all reject']},"
        " 'nodes': {'db1': {'hba': ['host all c all reject']}, 'db2': {'hba': ['host  all c all reject']}}}");
    set_hba(DB1, "host all c all reject\nhost all a all reject");
    set_hba(DB2, "host all c all reject\nhost all a all reject");
    set_hba(DB3, "host all b all reject");
    expect_problems(NULL, "db2 does not have the declared pg_hba.conf");
    set_hba(DB2, "host all c all reject\nhost all b all reject");
    expect_problems("db2", "");
    json_object_del(json_object_get(declaration, "nodes"), "db1");
    expect_problems(NULL, "");
    expect_problems("db3", "");
    expect_problems("db2", "db2 may admit or refuse other clients than primary db1");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_a_value_has_one_spelling),
        TEST(test_values_of_alter_system_and_those_that_wait_are_named),
        TEST(test_an_adoption_overrides_no_value_that_a_node_keeps),
        TEST(test_the_rule_for_a_backup_job_on_a_node_is_compared),
        TEST(test_the_session_of_the_controllers_hides_nothing),
        TEST(test_what_is_a_nodes_own_is_no_drift),
        TEST(test_a_difference_can_be_accepted),
        TEST(test_only_candidates_that_were_read_are_compared),
        TEST(test_one_problem_names_all_but_what_the_checks_report),
        TEST(test_a_declared_value_that_is_overridden),
        TEST(test_pgregents_own_overrides_are_no_drift),
        TEST(test_the_order_of_rules_counts_where_it_can_matter),
        TEST(test_an_adopted_rule_overtakes_no_other),
        TEST(test_rules_for_a_role_are_no_drift_and_those_for_a_node_concern_a_switchover),
        TEST(test_declared_lines_stay_as_they_are_written),
        TEST(test_no_secret_is_shown_or_declared),
        TEST(test_what_cannot_be_declared_is_left_out),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
