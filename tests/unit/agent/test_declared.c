/* The declared settings in a node's files: what the agent permits, writes, reports and restores. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cmocka.h>

#include "agent/configure/effect.h"
#include "agent/configure/role_rules.h"
#include "agent/configure/snapshot.h"
#include "agent/server/own_files.h"
#include "agent/settings.h"
#include "agent/trial.h"
#include "base/json_stream.h"
#include "cluster/permission.h"

#define BEGIN "# BEGIN pgregent declared\n"
#define END   "# END pgregent declared\n"
#define OWN   "# BEGIN pgregent roles\nown\n# END pgregent roles\n"

static struct agent_config config;
static struct declared_paths paths;
static json_t *settings;

static void put(const char *name, const char *text)
{
    assert_true(file_replace(TEXT("%s/%s", config.data_dir, name), text, false));
}

static void assert_file(const char *name, const char *expected)
{
    char text[1024];
    assert_string_equal(file_head(TEXT("%s/%s", config.data_dir, name), text, sizeof text), expected);
}

static void write_all_files(const json_t *wanted)
{
    for (enum declared_file file = 0; file < DECLARED_NR; file++) {
        assert_true(declared_write(&paths, wanted, file, ON_PRIMARY));
    }
}

static int set_up(void **state)
{
    static const char *const names[DECLARED_NR] = {"postgresql.conf", "pg_hba.conf", "pg_ident.conf"};
    (void)state;
    config = (struct agent_config){.data_dir = "/tmp/pgregent-declared-XXXXXX"};
    assert_non_null(mkdtemp(config.data_dir));
    (void)text_format(config.state_dir, sizeof config.state_dir, "%s", config.data_dir);
    for (enum declared_file file = 0; file < DECLARED_NR; file++) {
        (void)text_format(paths.of[file], PATH_MAX, "%s/%s", config.data_dir, names[file]);
    }
    put("postgresql.conf", "work_mem = 1MB # caf\xe9\n");
    put("pg_hba.conf", OWN "theirs\n");
    settings = json_pack("{s:{s:s, s:s}, s:[s], s:[s]}", "parameters", "work_mem", "64MB", "log_line_prefix",
                         "it's \\ # ", "hba", "host all former all reject", "ident", "map alice app");
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    json_decref(settings);
    return !tree_remove(config.data_dir);
}

static void test_controller_chooses_no_program_or_path(void **state)
{
    static const char *const refused[][2] = {{"archive_command", "true"},
                                             {"archive_cleanup_command", "true"},
                                             {"recovery_end_command", "true"},
                                             {"ssl_passphrase_command", "true"},
                                             {"archive_library", "mine"},
                                             {"oauth_validator_libraries", "mine"},
                                             {"dynamic_library_path", "/tmp"},
                                             {"extension_control_path", "/tmp"},
                                             {"extension_destdir", "/tmp"},
                                             {"jit_provider", "mine"},
                                             {"log_directory", "/tmp"},
                                             {"log_filename", "x"},
                                             {"ssl_ca_file", "x"},
                                             {"ssl_crl_dir", "x"},
                                             {"krb_server_keyfile", "x"},
                                             {"shared_preload_libraries", "/tmp/x"},
                                             {"session_preload_libraries", ".."},
                                             {"local_preload_libraries", "$libdir/../x"},
                                             {"plperl.on_init", "true"},
                                             {"pltcl.start_proc", "x"},
                                             {"basebackup_to_shell.command", "x"},
                                             {"basic_archive.archive_directory", "x"},
                                             {"unknown.place", "/tmp/x"}};
    static const char *const permitted[][2] = {
        {"work_mem", "64MB"},
        {"search_path", "\"$user\", public"},
        {"log_temp_files", "0"},
        {"log_line_prefix", "%m/ "},
        {"log_replication_commands", "on"},
        {"pg_stat_statements.track", "all"},
        {"shared_preload_libraries", "pg_stat_statements, auto_explain"}};
    (void)state;
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        config.allowed.n = 0;
        assert_false(permits_parameter(&config.allowed, refused[i][0], refused[i][1]));
        (void)text_format(config.allowed.words[config.allowed.n++], sizeof *config.allowed.words, "%s",
                          refused[i][0]);
        assert_true(permits_parameter(&config.allowed, refused[i][0], refused[i][1]));
    }
    for (size_t i = 0; i < sizeof permitted / sizeof permitted[0]; i++) {
        assert_true(permits_parameter(&config.allowed, permitted[i][0], permitted[i][1]));
    }
}

static void test_rules_that_ask_for_no_secret_need_permission(void **state)
{
    static const char *const rules[][2] = {{"host all all all trust", "trust"},
                                           {"local all all \"trust\"", "trust"},
                                           {"host a, b all 10.0.0.0 255.0.0.0 ldap ldapserver=x", "ldap"},
                                           {"host \"#\" all all ident", "ident"},
                                           {"host all a,@admins all md5", ALLOW_FILES},
                                           {"host trust all all scram-sha-256 # not trust", NULL},
                                           {"local all all peer map=staff", NULL}};
    static const char *const open_maps[] = {"m /(.*) \\1", "m alice all", "m alice +staff", "m alice /.*"};
    struct names roles = {0};
    const char *word;
    (void)state;
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        assert_int_equal(permits_hba_rule(&config.allowed, rules[i][0], &word), rules[i][1] == NULL);
        assert_string_equal(word != NULL ? word : "", rules[i][1] != NULL ? rules[i][1] : "");
    }
    assert_true(permits_ident_rule(&config.allowed, "m /^a.*$ \"the app\"", &roles, &word));
    assert_true(roles.n == 1 && names_have(&roles, "the app"));
    for (size_t i = 0; i < sizeof open_maps / sizeof open_maps[0]; i++) {
        assert_false(permits_ident_rule(&config.allowed, open_maps[i], &roles, &word));
    }
    names_release(&roles);
}

static void test_files_take_the_settings_and_give_them_up(void **state)
{
    struct names own;
    json_t *nothing = json_pack("{s:{}, s:[], s:[]}", "parameters", "hba", "ident");
    (void)state;
    put("postgresql.conf.new", "the operator's");
    write_all_files(settings);
    write_all_files(settings);
    assert_true(declared_is_written(&paths, settings));
    assert_file("postgresql.conf", "work_mem = 1MB # caf\xe9\n" BEGIN DECLARED_INCLUDE END);
    assert_file("pg_hba.conf", OWN BEGIN "host all former all reject\n" END "theirs\n");
    own_files_list(config.data_dir, NULL, &own); /* What a rewind or a clone leaves alone. */
    assert_true(names_have(&own, DECLARED_FILE) && names_have(&own, "pg_ident.conf"));
    names_release(&own);

    write_all_files(nothing);
    assert_file("postgresql.conf", "work_mem = 1MB # caf\xe9\n");
    assert_file("pg_hba.conf", OWN "theirs\n");
    assert_file("postgresql.conf.new", "the operator's");
    assert_false(path_exists(TEXT("%s/" DECLARED_FILE, config.data_dir)));
    json_decref(nothing);
}

static void test_writing_keeps_links_modes_and_the_lines_after_a_lone_mark(void **state)
{
    struct stat status;
    (void)state;
    put("elsewhere", BEGIN "theirs");
    assert_int_equal(chmod(TEXT("%s/elsewhere", config.data_dir), 0640), 0);
    assert_true(unlink(paths.of[DECLARED_CONFIG]) == 0 &&
                symlink("elsewhere", paths.of[DECLARED_CONFIG]) == 0);
    write_all_files(settings);
    write_all_files(settings);
    assert_file("elsewhere", BEGIN "theirs\n" BEGIN DECLARED_INCLUDE END);
    assert_true(stat(paths.of[DECLARED_CONFIG], &status) == 0 && (status.st_mode & 0777) == 0640);
}

static uint64_t reported_version(void)
{
    json_t *status = trial_describe(&config);
    uint64_t version = json_count_at(status, "version");
    json_decref(status);
    return version;
}

static void test_status_has_no_version_for_files_that_were_replaced(void **state)
{
    json_t *trial =
        json_pack("{s:{s:i, s:O}, s:{s:s, s:s, s:s}}", "current", "version", 3, "settings", settings, "paths",
                  "parameters", paths.of[0], "hba", paths.of[1], "ident", paths.of[2]);
    (void)state;
    assert_int_equal(reported_version(), 0);
    write_all_files(settings);
    assert_true(trial_save(&config, trial));
    assert_int_equal(reported_version(), 3);
    put("pg_hba.conf", "theirs\n");
    assert_int_equal(reported_version(), 0);
    json_decref(trial);
}

static void test_deadline_has_passed_after_a_reboot(void **state)
{
    json_t *moment = moment_in(3600000);
    (void)state;
    assert_false(moment_has_passed(moment) || moment_has_passed(NULL));
    assert_int_equal(json_object_set_new(moment, "boot", json_string("an earlier one")), 0);
    assert_true(moment_has_passed(moment));
    json_decref(moment);
}

static void test_restore_keeps_the_edits_and_what_pgregent_wrote(void **state)
{
    char path[PATH_MAX];
    json_t *altered, *expected = json_pack("{s:s, s:n}", "work_mem", "2MB", "shared_buffers");
    (void)state;
    put(AUTO_CONF, "work_mem = '2MB'\npgregent.stamp = 'old'\n");
    assert_null(snapshot_take(&config, 0));
    json_t *snapshot = snapshot_take(&config, UINT64_MAX);
    put("postgresql.conf", "include 'more.conf'\n");
    put("more.conf", "nonsense\n");
    put(AUTO_CONF,
        "shared_buffers = '1TB'\npgregent.stamp = 'new'\nsession_preload_libraries = 'pgregent_fenced'\n");
    write_all_files(settings);
    assert_int_equal(unlink(paths.of[DECLARED_IDENT]), 0);

    json_t *kept = snapshot_compare(&config, snapshot, &altered);
    assert_int_equal(json_array_size(kept), 3);
    assert_true(json_equal(altered, expected));
    assert_null(snapshot_restore(&config, snapshot, path));
    assert_null(snapshot_restore(&config, snapshot, path));
    assert_file("postgresql.conf", "work_mem = 1MB # caf\xe9\n" BEGIN DECLARED_INCLUDE END);
    assert_file("postgresql.conf.rejected", "include 'more.conf'\n" BEGIN DECLARED_INCLUDE END);
    assert_file("more.conf.rejected", "nonsense\n");
    assert_file("pg_hba.conf", OWN BEGIN "host all former all reject\n" END "theirs\n");
    json_decref(json_pack("[o, o, o, o]", snapshot, kept, altered, expected));
}

static void test_values_are_shown_and_split_as_by_postgresql(void **state)
{
    static const char *const cases[][3] = {{"16384", "8kB", "128MB"}, {"1500", "kB", "1500kB"},
                                           {"-1", "ms", "-1"},        {"120000", "ms", "2min"},
                                           {"0.5", "ms", "0.5"},      {"100", "", "100"}};
    char text[PHRASE_SIZE];
    struct names items = {0};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_string_equal(effect_format_value(cases[i][0], cases[i][1], text), cases[i][2]);
    }
    setting_split_list("\"$user\" , public,\"a, \"\"b\"\" \"", &items);
    assert_int_equal(items.n, 3);
    assert_true(names_have(&items, "$user") && names_have(&items, "public") &&
                names_have(&items, "a, \"b\" "));
    names_release(&items);
}

static void test_only_the_rules_for_the_servers_role_are_in_force(void **state)
{
    (void)state;
    json_object_set_new(settings, "hba", json_pack("[s, s, s]", "primary: p # why", "standbys: s", "both"));
    write_all_files(settings);
    assert_file("pg_hba.conf", OWN BEGIN " p # why" RULE_ROLE_MARK "primary\n#s" RULE_ROLE_MARK
                                         "standbys\nboth\n" END "theirs\n");
    put("standby.signal", "");
    json_t *trial = json_pack("{s:{s:s}}", "paths", "hba", paths.of[DECLARED_HBA]);
    assert_true(trial_save(&config, trial));
    json_decref(trial);
    role_rules_prepare(&config);
    assert_file("pg_hba.conf", OWN BEGIN "#p # why" RULE_ROLE_MARK "primary\n s" RULE_ROLE_MARK
                                         "standbys\nboth\n" END "theirs\n");
    assert_true(declared_is_written(&paths, settings));
    assert_false(declared_select(TEXT("#s" RULE_ROLE_MARK "standbys\n" BEGIN "#\n" END), ON_STANDBYS));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_controller_chooses_no_program_or_path),
        TEST(test_rules_that_ask_for_no_secret_need_permission),
        TEST(test_files_take_the_settings_and_give_them_up),
        TEST(test_writing_keeps_links_modes_and_the_lines_after_a_lone_mark),
        TEST(test_status_has_no_version_for_files_that_were_replaced),
        TEST(test_deadline_has_passed_after_a_reboot),
        TEST(test_restore_keeps_the_edits_and_what_pgregent_wrote),
        TEST(test_values_are_shown_and_split_as_by_postgresql),
        TEST(test_only_the_rules_for_the_servers_role_are_in_force),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
