/* What `pgregent leave` makes of the configuration files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "cluster/declared_files.h"
#include "setup/files/pooler_ini.h"
#include "setup/files/undo.h"
#include "setup/host/text.h"

static void test_settings_keep_edits_and_what_needs_a_restart(void **state)
{
    static const char block[] = "pgregent.stamp = 'none'\nlisten_addresses = '*'\nwal_keep_size = '2GB'\n"
                                "max_slot_wal_keep_size = 50GB # more\nwal_sender_timeout = '5s'\n# Mine\n";
    const json_t *written =
        keep_json(json_pack("{s:s, s:s, s:s, s:s}", "listen_addresses", "*", "wal_keep_size", "2GB",
                            "max_slot_wal_keep_size", "10GB", "wal_sender_timeout", "5s"));
    const char *text = text_printf("%swal_keep_size = '2GB'\n", block_format("settings", block));
    (void)state;
    assert_string_equal(undo_settings(text, written, false),
                        "listen_addresses = '*'\nmax_slot_wal_keep_size = 50GB # more\n# Mine\n"
                        "wal_keep_size = '2GB'\n");
    assert_string_equal(
        undo_settings(text, written, true),
        "listen_addresses = '*'\nwal_keep_size = '2GB'\nmax_slot_wal_keep_size = 50GB # more\n"
        "# Mine\nwal_keep_size = '2GB'\n");
}

static void test_settings_keep_a_certificate_of_the_operator(void **state)
{
    static const char ours[] = "ssl = 'on'\nssl_cert_file = '/etc/pgregent/tls/server.crt'\n";
    static const char theirs[] = "ssl = 'on'\nssl_cert_file = '/etc/ssl/db.crt'\n";
    (void)state;
    assert_string_equal(undo_settings(block_format("settings", ours), NULL, true), "");
    assert_string_equal(undo_settings(block_format("settings", theirs), NULL, true), theirs);
}

static void test_settings_are_read_as_postgresql_reads_them(void **state)
{
    static const char ours[] = "ssl = 'on'\nssl_cert_file = '/etc/pgregent/tls/server.crt'\n";
    static const char theirs[] = "SSL_Cert_File = '/etc/ssl/db.crt'\n";
    const json_t *written = keep_json(json_pack("{s:s}", "wal_keep_size", "2GB"));
    (void)state;
    assert_string_equal(
        undo_settings(text_printf("%s%s", block_format("settings", ours), theirs), NULL, true),
        text_printf("%s%s", ours, theirs));
    assert_string_equal(
        undo_settings(block_format("settings", "wal_keep_size = '2GB' # pgregent's\n"), written, false), "");
    /* As ALTER SYSTEM writes the fence under quote_all_identifiers. */
    assert_string_equal(undo_auto_settings("pgregent.stamp = 'g/main/db1/e1/r1'\n"
                                           "session_preload_libraries = '\"pgregent_fenced\"'\n",
                                           false, false),
                        "");
}

static void test_auto_settings_lose_the_fence_only_if_a_controller_wrote_them(void **state)
{
    static const char unmanaged[] = "default_transaction_read_only = 'on'\nrecovery_min_apply_delay = '1h'\n"
                                    "primary_conninfo = 'host=''a'''\nsynchronous_standby_names = 'mine'\n";
    (void)state;
    assert_string_equal(undo_auto_settings(unmanaged, false, false), unmanaged);
    assert_string_equal(
        undo_auto_settings(text_printf("%spgregent.stamp = 'g/main/db1/e1/r1'\nrestore_command = ''\n"
                                       "session_preload_libraries = 'pgregent_fenced'\n"
                                       "synchronized_standby_slots = 'pgregent_db2'\n",
                                       unmanaged),
                           true, true),
        "recovery_min_apply_delay = '1h'\n");
    assert_string_equal(setting_find(unmanaged, "primary_conninfo"), "host='a'");
}

static void test_rules_keep_lines_of_the_operator_in_their_place(void **state)
{
    const char *text = text_printf(
        "%shost all all 127.0.0.1/32 md5\n%s",
        block_format("roles", "hostssl all pgregent,pgregent_replicator 10.1.0.0/16 scram-sha-256\n"
                              "hostssl replication pgregent_replicator,barman 10.0.0.0/24 scram-sha-256\n"),
        block_format("clients",
                     "hostssl all all 10.0.0.0/24 scram-sha-256\nhostssl all all 10.9.0.0/24 md5\n"));
    (void)state;
    assert_string_equal(undo_rules(text, "10.0.0.0/24"),
                        "hostssl replication pgregent_replicator,barman 10.0.0.0/24 scram-sha-256\n"
                        "host all all 127.0.0.1/32 md5\nhostssl all all 10.9.0.0/24 md5\n");
    assert_true(rules_admit(text, "127.0.0.1/32"));
    assert_false(rules_admit("host all all 127.0.0.1/32 ident\n", "127.0.0.1/32"));
}

static void test_pooler_gets_its_lines_back_and_keeps_edits(void **state)
{
    static const char original[] =
        "[databases]\napp = host=/tmp\n[pgbouncer]\nadmin_users = dba\npool_mode=session\n";
    json_t *ours = keep_json(json_pack("{s:s, s:s, s:s}", "admin_users", "dba, pgregent",
                                       "server_login_retry", "1", "tcp_user_timeout", "2000"));
    (void)state;
    const char *ini = ini_edit(original, ours, ini_section(original, "databases"), "/routes");
    assert_string_equal(ini_assign(ini_restore(ini), "pgbouncer", undo_pooler_settings(ini, true)), original);

    (void)json_object_set_new(ours, "admin_users", json_string("dba, pgregent_console, ann"));
    (void)json_object_set_new(ours, "server_login_retry", json_string("3"));
    ini = ini_edit(original, ours, NULL, "/routes");
    assert_string_equal(
        ini_assign(ini_restore(ini), "pgbouncer", undo_pooler_settings(ini, true)),
        "[databases]\napp = host=/tmp\n[pgbouncer]\nserver_login_retry = 3\nadmin_users = dba, ann\n"
        "pool_mode=session\n");
}

static void test_users_lose_those_of_pgregent(void **state)
{
    static const char users[] =
        "\"pgregent_fan\" \"a\"\n\"pgregent\" \"b\"\n; BEGIN pgregent roles\n\"app\" \"c\"\n"
        "\"pgregent_probe\" \"d\"\n; END pgregent roles\n";
    (void)state;
    assert_string_equal(undo_users(users, false), "\"pgregent_fan\" \"a\"\n");
    assert_string_equal(
        undo_users(users, true),
        "\"pgregent_fan\" \"a\"\n; BEGIN pgregent roles\n\"app\" \"c\"\n; END pgregent roles\n");
}

static void test_declared_settings_stay_in_force(void **state)
{
    const char *text = text_printf("a = 1\n%sb = 3\n", block_format(DECLARED_BLOCK, DECLARED_INCLUDE));
    (void)state;
    text = undo_declared_settings(text, "# pgregent overwrites this file.\na = '2'\nb = '#'\n");
    assert_string_equal(text, "a = 1\na = '2'\nb = '#'\nb = 3\n");
    assert_string_equal(undo_declared_settings(text, ""), text);
    assert_string_equal(undo_rules(block_format(DECLARED_BLOCK, "host all former all reject\n"), ""),
                        "host all former all reject\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_settings_keep_edits_and_what_needs_a_restart),
        cmocka_unit_test(test_settings_keep_a_certificate_of_the_operator),
        cmocka_unit_test(test_settings_are_read_as_postgresql_reads_them),
        cmocka_unit_test(test_auto_settings_lose_the_fence_only_if_a_controller_wrote_them),
        cmocka_unit_test(test_rules_keep_lines_of_the_operator_in_their_place),
        cmocka_unit_test(test_pooler_gets_its_lines_back_and_keeps_edits),
        cmocka_unit_test(test_declared_settings_stay_in_force),
        cmocka_unit_test(test_users_lose_those_of_pgregent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
