/* How the set-up commands edit files and specifications. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "controller/service/config/specification.h"
#include "setup/credentials/verifier.h"
#include "setup/files/pooler_ini.h"
#include "setup/files/spec_edit.h"
#include "setup/host/network.h"
#include "setup/host/system.h"
#include "setup/host/text.h"
#include "setup/pooler/console.h"
#include "setup/pooler/pooler.h"
#include "setup/services/units.h"

static void test_block_is_removed_only_with_both_of_its_lines(void **state)
{
    (void)state;
    assert_string_equal(block_remove(text_printf("a\n%s\nb", block_format("x", "ours\n")), "x"), "a\n\nb\n");
    assert_string_equal(block_remove("# BEGIN pgregent x\ntheirs\n", "x"), "# BEGIN pgregent x\ntheirs\n");
    assert_string_equal(
        block_remove(text_printf("# BEGIN pgregent x\ntheirs\n%s", block_format("x", "")), "x"),
        "# BEGIN pgregent x\ntheirs\n");
    assert_string_equal(block_remove(block_format("y", ""), "x"), block_format("y", ""));
    assert_string_equal(block_remove(block_format("xx", ""), "x"), block_format("xx", ""));
    assert_string_equal(block_remove("a\n# BEGIN pgregent x\n# END pgregent x", "x"), "a\n");

    const char *text = text_printf("a\n%sb\n", block_format("x", "aa\na\n"));
    assert_string_equal(block_replace(text, "x", "a\n", "c\n"),
                        text_printf("a\n%sb\n", block_format("x", "aa\nc\n")));
    assert_string_equal(block_replace(text, "x", "", "c\n"),
                        text_printf("a\n%sb\n", block_format("x", "c\naa\na\n")));
    assert_ptr_equal(block_replace(text, "x", "b\n", ""), text);
    assert_ptr_equal(block_replace(text, "y", "a\n", ""), text);
}

static void test_values_stay_on_their_line(void **state)
{
    (void)state;
    assert_string_equal(quote_setting("it's\\\nfsync = off"), "'it\\'s\\\\\\nfsync = off'");
    assert_string_equal(quote_yaml("a\"b"), "\"a\\\"b\"");
}

static void test_subnets(void **state)
{
    static const char *const bad[] = {
        "",    "10.0.0.0",         "10.0.0.0/",       "10.0.0.0/33", "10.0.0.0/8/",
        "all", "10.0.0.0/8 trust", "10.0.0.0/8,,::/0"};
    (void)state;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_false(network_is_list(bad[i]));
    }
    assert_true(network_is_list("10.0.0.0/23,fd00::/64"));
    assert_string_equal(network_tidy_list(" 10.0.0.0/23, 10.0.3.7 fd00::7,"),
                        "10.0.0.0/23,10.0.3.7/32,fd00::7/128");
    assert_false(network_is_list(network_tidy_list("10.0.3.0")));
    assert_true(network_covers("10.0.0.0/23,fd00::/64", "10.0.1.255"));
    assert_true(network_covers("10.0.0.0/23,fd00::/64", "fd00::12"));
    assert_false(network_covers("10.0.0.0/23,::/0", "10.0.2.0"));
    assert_true(network_is_private("172.31.0.0/16") && network_is_private("fd00::11/64"));
    assert_false(network_is_private("203.0.113.0/24") || network_is_private("10.0.0.0/7"));
    assert_false(network_is_private("2001:db8::/64") || network_is_private("0.0.0.0/0"));
    assert_string_equal(network_of("127.0.0.1"), "127.0.0.0/8");
}

static void test_edit_keeps_mode_link_and_first_version(void **state)
{
    char directory[] = "/tmp/pgregent-test-XXXXXX";
    const char *text;
    struct stat status;
    (void)state;
    assert_non_null(mkdtemp(directory));
    const char *target = text_printf("%s/target", directory), *link = text_printf("%s/link", directory);
    const char *backup = text_printf("%s.before-pgregent", link);
    assert_int_equal(file_put(target, "# caf\xe9\n", getuid(), getgid(), 0640, NULL), ERR_OK);
    assert_int_equal(symlink(target, link), 0);
    assert_int_equal(file_edit(link, "second", NULL), ERR_OK);
    assert_int_equal(file_edit(link, "third", NULL), ERR_OK);
    assert_int_equal(file_get(target, &text, NULL), ERR_OK);
    assert_string_equal(text, "third");
    assert_int_equal(file_get(backup, &text, NULL), ERR_OK);
    assert_string_equal(text, "# caf\xe9\n");
    assert_int_equal(stat(target, &status), 0);
    assert_int_equal(status.st_mode & 0777, 0640);
    assert_int_equal(unlink(target) | unlink(link) | unlink(backup) | rmdir(directory), 0);
}

#define ROUTES "# BEGIN pgregent pools\n[databases]\n%include /routes\n# END pgregent pools\n"

static void test_routes_advance_unless_entries_follow_them(void **state)
{
    static const char extended[] = "[pgbouncer]\na = 1\n" ROUTES "other = host=far\n";
    (void)state;
    assert_string_equal(ini_advance_routes("[users]\n[pgbouncer]\na = 1\n" ROUTES, "/routes"),
                        "[users]\n" ROUTES "[pgbouncer]\na = 1\n");
    assert_string_equal(ini_advance_routes(ROUTES "[pgbouncer]\n", "/routes"), ROUTES "[pgbouncer]\n");
    assert_string_equal(ini_advance_routes(extended, "/routes"), extended);
}

static void test_ini_edit_comments_out_what_it_replaces(void **state)
{
    static const char ini[] =
        "[databases]\napp = port=5432\nother = host=far\n[pgbouncer]\nadmin_users = me\napp = 1\n";
    (void)state;
    const char *edited = ini_edit(ini, keep_json(json_pack("{s:s}", "admin_users", "me, pgregent")),
                                  keep_json(json_pack("{s:s}", "app", "")), "/routes");
    assert_string_equal(edited,
                        "[databases]\n;pgregent: app = port=5432\nother = host=far\n" ROUTES "[pgbouncer]\n"
                        "# BEGIN pgregent settings\nadmin_users = me, pgregent\n# END pgregent settings\n"
                        ";pgregent: admin_users = me\napp = 1\n");
    assert_string_equal(ini_restore(edited), ini);
    assert_null(ini_edit("[databases]\n", NULL, NULL, "/routes"));
}

static void test_one_more_setting_is_undone_with_the_others(void **state)
{
    const char *old = "[users]\nauth_type = x\n[pgbouncer]\nauth_type = md5\n";
    const char *set = ini_set(ini_set(ini_set(old, "auth_type", "trust"), "a", "1"), "auth_type", "hba");
    (void)state;
    assert_string_equal(set,
                        "[users]\nauth_type = x\n[pgbouncer]\n# BEGIN pgregent settings\nauth_type = hba\n"
                        "a = 1\n# END pgregent settings\n;pgregent: auth_type = md5\n");
    assert_string_equal(ini_restore(set), old);
}

static void test_user_is_set_outside_the_block_of_the_agent(void **state)
{
    const char *block = "; BEGIN pgregent roles\n\"a\" \"0\"\n; END pgregent roles\n";
    const char *added = user_list_set(block, "a", "1");
    (void)state;
    assert_null(user_list_find(block, "a"));
    assert_string_equal(added, text_printf("%s\"a\" \"1\"\n", block));
    assert_string_equal(user_list_set("\"a\" \"1\"\n\"ab\" \"2\"", "a", "3"), "\"a\" \"3\"\n\"ab\" \"2\"\n");
    assert_string_equal(user_list_find(added, "a"), "1");
}

static void test_rerouting_keeps_other_options(void **state)
{
    (void)state;
    assert_string_equal(entry_reroute("password='a'' host=x' port = 1 pool_size=5 host=old", "new", 2),
                        "host=new port=2 password='a'' host=x' pool_size=5");
    assert_string_equal(entry_option("password='host=x' host='/run/p g'", "host"), "/run/p g");
    assert_null(entry_option("password='host=x'", "host"));
}

#define SETTINGS(lines) "[pgbouncer]\n# BEGIN pgregent settings\n" lines "# END pgregent settings\n"
#define SIZES(pool, share)                                                                                   \
    "default_pool_size = " #pool "\nmax_db_connections = " #share "\nmax_user_connections = " #share "\n"
#define LIMITS "%include " POOLER_LIMITS "\n"

static void test_only_unedited_limits_pass_to_the_agent(void **state)
{
    (void)state;
    assert_string_equal(
        pooler_include_limits(SETTINGS("max_client_conn = 800\n" SIZES(14, 29) "server_idle_timeout = 3\n"),
                              497),
        SETTINGS(LIMITS));
    assert_string_equal(pooler_include_limits(SETTINGS(SIZES(20, 162)), 497), SETTINGS(LIMITS));
    const char *edited = pooler_include_limits(SETTINGS("max_client_conn = 8000\n" SIZES(25, 29)), 97);
    assert_string_equal(edited, SETTINGS(LIMITS "max_client_conn = 8000\n" SIZES(25, 29)));
    assert_string_equal(pooler_include_limits(edited, 97), edited);
}

static void test_pools_take_no_name_that_is_in_use(void **state)
{
    static const char *const databases[] = {"app", "shop", "shop_ro", "odd name", "pgbouncer", "far", NULL};
    (void)state;
    json_t *entries = ini_section("* = host=p\napp = host=p dbname=real\n", "databases");
    json_t *reserved = ini_section("far = host=elsewhere\n", "databases");
    json_t *missing = pools_missing(entries, databases, reserved);
    assert_string_equal(pools_format(missing),
                        "shop = host=p\nshop_ro = host=p\napp_ro = host=p dbname=real\n"
                        "shop_ro_ro = host=p dbname=shop_ro\n");
    assert_int_equal(json_object_update(entries, missing), 0);
    assert_int_equal(json_object_size(pools_missing(entries, databases, reserved)), 0);
}

/* As the controllers would print it. */
static const char *normalize(const char *text)
{
    static struct spec spec;
    struct error err = {0};
    (void)spec_parse(text, strlen(text), "test", &spec, &err);
    assert_string_equal(err.message, "");
    return keep_memory(spec_write(&spec));
}

static void test_spec_edits_fit_what_the_controllers_print(void **state)
{
    (void)state;
    const char *one =
        normalize("cluster: main\nnodes: [{name: db1, host: 10.0.0.11}]\ndurability: {acks: 2}");
    const char *two =
        spec_add(spec_add(one, "nodes", "_db", "host: 10.0.0.12"), "frontends", "db1", "dsn: port=1");
    two = normalize(two);
    assert_int_equal(spec_count(two, "nodes"), 2);
    assert_true(spec_has(two, "nodes", "_db") && spec_has(two, "frontends", "db1"));
    assert_false(spec_has(two, "nodes", "db") || spec_has(two, "frontends", "_db"));
    assert_string_equal(spec_remove(two, "frontends", "_db"), two);
    assert_string_equal(spec_remove(spec_remove(two, "nodes", "_db"), "frontends", "db1"), one);
}

/* Computed with Python's hashlib. */
static void test_verifier_depends_only_on_the_password(void **state)
{
    (void)state;
    assert_string_equal(verifier_format("0123456789abcdef"), "SCRAM-SHA-256$1:MVKw9561AcsnuqsnCqNVWg=="
                                                             "$VF7gmi13baDqKfsa7RV9tHnrJ/6wS6+IMwnPZLX+E1w="
                                                             ":MJlkPNZVU6wRvooxpC9ru2nFstJSem84TN05nmmXLAQ=");
}

static void test_drop_in_repeats_the_stop_commands_in_force(void **state)
{
    const char *unit =
        "# /lib/systemd/system/pg.service\n[Service]\n#ExecStop=/old\nExecStop=/stop %i\nExecStopPost=/x\n";
    const char *ours =
        "# /etc/systemd/system/pg.service.d/pgregent.conf\n[Service]\nExecStop=\nExecStop=-/ours\n";
    const char *theirs =
        "# /etc/systemd/system/pg.service.d/local.conf\n[Service]\nExecStop=\nExecStop = +-/a \\\n b\n";
    (void)state;
    assert_string_equal(unit_stop_commands(unit), "ExecStop=-/stop %i\n");
    assert_string_equal(unit_stop_commands(text_printf("%s%s", unit, ours)), "ExecStop=-/stop %i\n");
    assert_string_equal(unit_stop_commands(text_printf("%s%s%s", unit, theirs, ours)),
                        "ExecStop=+-/a \\\n b\n");
    assert_string_equal(unit_stop_commands("[Service]\nKillSignal=SIGINT\n"), "");
}

/* Hosts with different releases must derive the same one. Computed with Python's hashlib. */
static void test_derived_password_never_changes(void **state)
{
    (void)state;
    assert_string_equal(password_derive("0123456789abcdef", "pgregent_probe"),
                        "4ibbgkGvI5kTtqN4Z8bSEXP9iYy2/qWc");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_block_is_removed_only_with_both_of_its_lines),
        cmocka_unit_test(test_values_stay_on_their_line),
        cmocka_unit_test(test_subnets),
        cmocka_unit_test(test_drop_in_repeats_the_stop_commands_in_force),
        cmocka_unit_test(test_verifier_depends_only_on_the_password),
        cmocka_unit_test(test_derived_password_never_changes),
        cmocka_unit_test(test_edit_keeps_mode_link_and_first_version),
        cmocka_unit_test(test_routes_advance_unless_entries_follow_them),
        cmocka_unit_test(test_ini_edit_comments_out_what_it_replaces),
        cmocka_unit_test(test_one_more_setting_is_undone_with_the_others),
        cmocka_unit_test(test_user_is_set_outside_the_block_of_the_agent),
        cmocka_unit_test(test_rerouting_keeps_other_options),
        cmocka_unit_test(test_only_unedited_limits_pass_to_the_agent),
        cmocka_unit_test(test_pools_take_no_name_that_is_in_use),
        cmocka_unit_test(test_spec_edits_fit_what_the_controllers_print),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
