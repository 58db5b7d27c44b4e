/* The files that the agent reads and writes: its own configuration, and PostgreSQL's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "agent/config.h"
#include "agent/postmaster.h"
#include "agent/repair/copy.h"
#include "agent/server/unit.h"
#include "agent/settings.h"
#include "agent/upgrade/bundle.h"
#include "agent/wal/wal.h"
#include "agent/worker/program.h"
#include "base/file.h"

static char directory[] = "/tmp/pgregent-agent-XXXXXX";

static int set_up(void **state)
{
    (void)state;
    return mkdtemp(directory) == NULL || !file_replace(TEXT("%s/pem", directory), "", false);
}

static int tear_down(void **state)
{
    (void)state;
    return !tree_remove(directory);
}

static void test_mistakes_in_agent_yaml_are_named(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"clone: {max_rate: 50MB, command: [tool, --to=%d, 100%%]}", NULL},
        {"clone: {command: pgbackrest restore --pg1-path=%d}", "list of arguments"},
        {"clone: {command: [pgbackrest, restore]}", "%d for the directory"},
        {"clone: {command: [tool, '%d', '5%']}", "percent sign"},
        {"clone: {max_rate: 1kB}", "from 32kB to 1GB"},
        {"listen: db1:7433", "expected an IP address"},
        {"health: {listen: 0.0.0.0:7433}", "another port"},
        {"health: {dsn: password=secret}", "without a password"},
        {"state_dir: /data/agent", "contains state_dir"},
    };
    const char *path = TEXT("%s/agent.yaml", directory);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct agent_config config;
        struct error err = {0};
        assert_true(file_replace(path,
                                 TEXT("cluster: main\nnode: pg1\npostgres: {data_dir: /data/}\n"
                                      "tls: {ca: pem, cert: pem, key: pem}\n%s\n",
                                      cases[i][0]),
                                 false));
        assert_int_equal(agent_config_load(path, &config, &err), cases[i][1] == NULL ? ERR_OK : ERR_INVALID);
        if (cases[i][1] != NULL && strstr(err.message, cases[i][1]) == NULL) {
            fail_msg("%s", err.message);
        }
    }
}

static void expect_documented(const char *page, const struct key *keys, const char *prefix)
{
    for (const struct key *key = keys; key->name != NULL; key++) {
        const char *row = TEXT("\n| `%s%s` | %s |", prefix, key->name, key_default(key));
        if (key->shape == KEY_MAP) {
            expect_documented(page, key->keys, TEXT("%s.", key->name));
        } else if (strstr(page, row) == NULL) {
            fail_msg("docs/reference/agent.md lacks %s", row);
        }
    }
}

static void test_every_key_is_documented_with_its_default(void **state)
{
    (void)state;
    char *page;
    size_t length;
    assert_int_equal(file_read(SOURCE_DIRECTORY "/docs/reference/agent.md", &page, &length, NULL), ERR_OK);
    expect_documented(page, agent_config_keys, "");
    free(page);
}

static void test_an_edit_keeps_all_other_settings(void **state)
{
    (void)state;
    static const char hard[] = "password='it\\'s' a\nb";
    const struct setting_edit edits[] = {{.name = "primary_conninfo", .value = hard},
                                         {.name = "delay", .only_if = "0"},
                                         {.name = "gone"},
                                         {0}};
    char text[SETTING_VALUE_SIZE];
    const char *path = TEXT("%s/" AUTO_CONF, directory);
    assert_true(file_replace(
        path, "# gone = 1\n  GONE 'x'\ndelay = '0'\ndelay=1h\nprimary_conninfo = ''\ngone_not = 2", false));
    assert_true(settings_edit(path, path, edits));
    assert_true(starts_with(file_head(path, text, sizeof text),
                            "# gone = 1\ndelay=1h\ngone_not = 2\nprimary_conninfo"));
    assert_string_equal(settings_find(path, "primary_conninfo", text), hard);
}

static void test_acks_are_read_in_each_syntax(void **state)
{
    (void)state;
    assert_int_equal(settings_count_acks(""), 0);
    assert_int_equal(settings_count_acks("ANY 2 (\"a\", \"b\")"), 2);
    assert_int_equal(settings_count_acks("first 3(a,b,c)"), 3);
    assert_int_equal(settings_count_acks("2 (a, b)"), 2);
    assert_int_equal(settings_count_acks("any2, 3rd"), 1);
}

static void test_a_server_gets_its_last_options_again(void **state)
{
    (void)state;
    struct names options = {0};
    options_parse(
        "/bin/postgres \"-D\" \"/old\" \"-c\" \"config_file=/etc/a b.conf\" \"-c\" \"" DIAGNOSIS_OPTION
        "\" \"-c\" \"lc_messages=C\"\n",
        &options);
    assert_int_equal(options.n, 2);
    assert_string_equal(options_config_file(&options), "/etc/a b.conf");
    names_release(&options);
}

static void test_what_other_programs_print_is_understood(void **state)
{
    (void)state;
    char text[PATH_MAX];
    uint64_t bytes, total_bytes;
    struct backup_label label;
    assert_true(unit_find_directory(
        "ExecStart={ path=/usr/bin/pg_ctlcluster ; argv[]=/usr/bin/pg_ctlcluster --skip-systemctl-redirect 15-my-db start ; }",
        text));
    assert_string_equal(text, "/etc/postgresql/15/my-db");
    assert_false(unit_find_directory("Environment=PGDATA=/a\nEnvironmentFiles=/etc/sysconfig/pgsql", text));
    assert_true(progress_parse("  12/3456 kB (0%), 0/1 tablespace", &bytes, &total_bytes));
    assert_int_equal(total_bytes, 3456 * 1024);
    assert_false(progress_parse("12/3456 files", &bytes, &total_bytes));
    assert_true(backup_label_parse(
        "START WAL LOCATION: 1/2000028 (file 0000000A0000000100000002)\nCHECKPOINT LOCATION: 1/2000060\n",
        &label));
    assert_int_equal(label.start.timeline, 10);
    assert_int_equal(label.checkpoint_lsn, 0x102000060);
    assert_int_equal(history_find_end("1\t0/30\tno target\n\n3\t0/50\tno target\n", 3), 0x50);
    assert_int_equal(history_find_end("1\t0/30\tno target\n\n3\t0/50\tno target\n", 2), 0);
    const char *history = "1\t0/30\tno target\n";
    const struct position now = {3, 0x80};
    assert_true(history_contains(history, now, (struct position){1, 0x30}) &&
                history_contains(history, now, now));
    assert_false(history_contains(history, now, (struct position){1, 0x38}));
    assert_false(history_contains(history, now, (struct position){2, 0}));
    assert_false(history_contains(history, now, (struct position){3, 0x88}));
    assert_string_equal(copy_expand("--to=%d/%%d", "/x", text), "--to=/x/%d");
    assert_string_equal(path_normalize(TEXT("//a/./b/../../..//c/")), "/c");
}

static void test_a_bundle_names_only_files_in_the_data_directory(void **state)
{
    struct bundle_entry entry;
    (void)state;
    assert_true(bundle_parse_entry("f base/5/1259 8192 12\n", &entry) && entry.size == 8192 &&
                entry.length == 12);
    assert_true(bundle_parse_entry("l base/7/8_fsm base/9/10_fsm\n", &entry));
    assert_string_equal(entry.path, "base/7/8_fsm");
    assert_string_equal(entry.old, "base/9/10_fsm");
    for (const char *const *line =
             ARGUMENTS("d /etc\n", "d base/../..\n", "l base/1 ../old\n", "f base/1 1 2\n", "f base/1 1\n",
                       "d base", "d a b\n", "x\n", "");
         *line != NULL; line++) {
        assert_false(bundle_parse_entry(*line, &entry));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_mistakes_in_agent_yaml_are_named),
        cmocka_unit_test(test_every_key_is_documented_with_its_default),
        cmocka_unit_test(test_an_edit_keeps_all_other_settings),
        cmocka_unit_test(test_acks_are_read_in_each_syntax),
        cmocka_unit_test(test_a_server_gets_its_last_options_again),
        cmocka_unit_test(test_what_other_programs_print_is_understood),
        cmocka_unit_test(test_a_bundle_names_only_files_in_the_data_directory),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
