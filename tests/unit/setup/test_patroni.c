/* What becomes of each key of Patroni's configuration, and how its files are found. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cmocka.h>

#include "base/json_stream.h"
#include "controller/service/config/specification.h"
#include "setup/files/spec_edit.h"
#include "setup/patroni/keys.h"
#include "setup/patroni/local.h"
#include "setup/patroni/parse.h"
#include "setup/patroni/patroni.h"
#include "setup/patroni/settings.h"

static json_t *parse(const char *yaml)
{
    size_t line;
    json_t *json = patroni_parse(yaml, &line);
    assert_non_null(json);
    return json;
}

static struct patroni_account translate(const char *local, const char *dynamic, bool is_founder)
{
    return patroni_translate(&(struct patroni_facts){.local = parse(local),
                                                     .dynamic = parse(dynamic),
                                                     .is_founder = is_founder,
                                                     .failover_slots = parse("safe: true"),
                                                     .nodes = parse("{db2: db2, 10.0.0.12: db2}"),
                                                     .declared = parse("hba: [host all all all md5]")});
}

static bool lists(const struct patroni_account *account, enum patroni_fate fate, const char *key)
{
    const char *outcome;
    json_t *keys;
    json_object_foreach(account->keys[fate], outcome, keys)
    {
        if (json_object_get(keys, key) != NULL) {
            return true;
        }
    }
    return false;
}

static struct setup set_up(const struct patroni_account *account)
{
    struct setup setup;
    setup_init(&setup);
    setup.bundle = (struct bundle){.cluster = "main", .name = "db1", .address = "10.0.0.11"};
    setup.host.port = 5432;
    setup.host.patroni = keep_json(json_pack("{s:O}", "sections", account->sections));
    return setup;
}

/* As the controllers would print it. */
static const char *normalize(const char *text)
{
    static struct spec spec;
    struct error err = {0};
    if (spec_parse(text, strlen(text), "spec", &spec, &err) != ERR_OK) {
        fail_msg("%s: %s", err.message, text);
    }
    return keep_memory(spec_write(&spec));
}

static void expect_in_spec(const char *local, const char *dynamic, const char *parts)
{
    const struct patroni_account account = translate(local, dynamic, true);
    const struct setup setup = set_up(&account);
    const char *spec = normalize(first_specification(&setup));
    for (char **part = text_split(parts, ';'); *part != NULL; part++) {
        if (strstr(spec, *part) == NULL) {
            fail_msg("%s with %s lacks %s: %s", local, dynamic, *part, spec);
        }
    }
}

static void test_the_policy_reaches_the_specification(void **state)
{
    (void)state;
    expect_in_spec("", "{synchronous_mode: true, synchronous_mode_strict: 'On'}",
                   "method: first;on_shortage: block;priority: 1");
    expect_in_spec("", "{synchronous_mode: Quorum, synchronous_mode_strict: 1}",
                   "method: any;on_shortage: block");
    expect_in_spec("", "synchronous_mode_strict: true", "on_shortage: degrade;acks: 1");
    expect_in_spec("", "postgresql: {parameters: {synchronous_standby_names: 'ANY 2 (*)'}}",
                   "on_shortage: block");
    expect_in_spec("", "maximum_lag_on_failover: 1048576", "automatic, max_lag: 1MB;reads: {max_lag: 16MB");
    expect_in_spec("", "maximum_lag_on_failover: '1000'", "max_lag: 1000");
    expect_in_spec("", "maximum_lag_on_failover: 0", "automatic, max_lag: 0");
    expect_in_spec("", "{member_slots_ttl: 2h, ignore_slots: [{name: a}, {type: logical}, {name: 'null'}]}",
                   "idle_timeout: 2h;ignore: [a, \"null\"]");
    expect_in_spec("", "postgresql: {use_slots: false, use_pg_rewind: true}", "mode: off");
    expect_in_spec("postgresql: {use_pg_rewind: false}", "postgresql: {use_pg_rewind: true}",
                   "on_loss: hold");
    expect_in_spec("tags: {nofailover: true}", "", "promote: never;on_loss: hold");
}

static void test_tags_mean_what_they_meant_to_patroni(void **state)
{
    static const char *const cases[][2] = {
        {"nofailover: yes, nosync: True, noloadbalance: on", ", promote: never, sync: false, no_reads: true"},
        {"nofailover: 'false'", ", promote: never"},
        {"nofailover: false, nosync: false, noloadbalance: false", ""},
        {"failover_priority: 0", ", promote: never"},
        {"failover_priority: '-1', sync_priority: 0", ", promote: never, sync: false"},
        {"failover_priority: 0, nofailover: false", ""},
        {"failover_priority: 7, nofailover: true", ", promote: never"},
        {"failover_priority: 7, sync_priority: 3", ", priority: 7"},
        {"nosync: true", ", sync: false, promote: prefer-not"},
        {"nofailover: false, nofailover: true", ", promote: never"},
        {"<<: [{nofailover: true, nosync: true}], nosync: false", ", promote: never"},
        {"replicatefrom: 10.0.0.12, nofailover: true",
         ", sync: false, replicate_from: \"db2\", promote: never"},
        {"replicatefrom: db9, nofailover: true", ", sync: false, promote: never"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct patroni_account account =
            translate(text_printf("tags: {%s}", cases[i][0]), "synchronous_mode: quorum", false);
        const struct setup setup = set_up(&account);
        assert_string_equal(patroni_members(&setup.host, "node"), cases[i][1]);
    }
    const struct patroni_account account =
        translate("tags: {zone: 'a\"b', n: 1, api_token: x, l: [1]}", "", false);
    const struct setup setup = set_up(&account);
    assert_string_equal(patroni_members(&setup.host, "health"),
                        ", tags: {\"zone\": \"a\\\"b\", \"n\": \"1\"}");
}

static void test_a_protection_without_a_counterpart_is_at_risk(void **state)
{
    static const char *const cases[][3] = {
        {"postgresql: {pre_promote: /fence}", "", "postgresql.pre_promote"},
        {"", "postgresql: {pre_promote: /fence}", "postgresql.pre_promote"},
        {"watchdog: {mode: required, device: /dev/watchdog}", "", "watchdog.mode"},
        {"citus: {group: 1}", "", "citus"},
        {"", "standby_cluster: {host: a}", "standby_cluster"},
        {"", "slots: {cdc: {database: a, plugin: b}}", "slots.cdc"},
        {"", "permanent_slots: {cdc: {type: logical}}", "permanent_slots.cdc"},
        {"", "postgresql: {pg_hba_replica: [host all all all reject]}", "postgresql.pg_hba_replica"},
        {"postgresql: {pg_hba: [host all all all reject]}", "", "postgresql.pg_hba"},
        {"", "{synchronous_mode: on, synchronous_node_count: two}", "synchronous_node_count"},
        {"postgresql: {parameters: {synchronous_standby_names: far}}", "",
         "postgresql.parameters.synchronous_standby_names"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct patroni_account account = translate(cases[i][0], cases[i][1], true);
        if (!lists(&account, PATRONI_AT_RISK, cases[i][2])) {
            fail_msg("%s is not at risk", cases[i][2]);
        }
    }
    const struct patroni_account account =
        translate("{watchdog: {mode: automatic}, postgresql: {pre_promote: ''}}",
                  "{standby_cluster: null, slots: {barman: null, safe: {type: logical}}}", true);
    assert_int_equal(json_object_size(account.keys[PATRONI_AT_RISK]), 0);
}

static void test_each_key_is_listed_and_no_value(void **state)
{
    const struct patroni_account account = translate(
        "{etcd3: {password: hush}, restapi: {authentication: {password: hush}}, novel: {a: {b: hush}, c: []},"
        " synchronous_mode: true, watchdog: {device: hush}, bootstrap: {users: {admin: {password: hush}}},"
        " ctl: {password:hush}, tags: {password: hush}, postgresql: {novel: hush, wal_g: {command: hush},"
        " callbacks: {on_start: hush}, recovery_conf: {restore_command: hush}}}",
        "{pg_cluster: hush, tags: {nosync: hush}, postgresql: {later: {key: hush}}, ignore_slots: hush}",
        true);
    (void)state;
    for (char **key =
             text_split("etcd3.password restapi.authentication.password novel.a.b novel.c synchronous_mode "
                        "watchdog.device bootstrap.users ctl.password? tags.password postgresql.novel "
                        "postgresql.wal_g.command postgresql.callbacks.on_start pg_cluster tags.nosync "
                        "postgresql.recovery_conf.restore_command postgresql.later.key ignore_slots",
                        ' ');
         *key != NULL; key++) {
        if (!lists(&account, PATRONI_LEFT_OUT, *key)) {
            fail_msg("%s is not listed", *key);
        }
    }
    json_t *all = keep_json(
        json_pack("[O, O, O, O]", account.keys[0], account.keys[1], account.keys[2], account.sections));
    assert_null(strstr(keep_memory(json_dumps(all, 0)), "hush"));
}

static void test_acks_rise_with_the_synchronous_standbys(void **state)
{
    static const char *const joins[][2] = {
        {"", "acks: 1"}, {", sync: false", "acks: 1"}, {"", "acks: 2"}, {"", "acks: 2"}};
    const struct patroni_account account =
        translate("", "{synchronous_mode: on, synchronous_node_count: 2}", true);
    const struct setup setup = set_up(&account);
    const char *spec = first_specification(&setup);
    (void)state;
    for (size_t i = 0; i < sizeof joins / sizeof joins[0]; i++) {
        spec = spec_add(spec, "nodes", text_printf("s%zu", i), text_printf("host: s%zu%s", i, joins[i][0]));
        spec = normalize(spec_raise_acks(spec, account.acks));
        assert_non_null(strstr(spec, joins[i][1]));
    }
    const char *lowered = text_replace(spec, "acks: 2", "acks: 1");
    assert_non_null(strstr(spec_raise_acks(spec_add(lowered, "nodes", "x", "host: x"), 2), "acks: 1"));
    assert_non_null(
        strstr(spec_raise_acks(spec_add(lowered, "nodes", "x", "host: x, sync: false"), 2), "acks: 1"));
}

static void test_parameters_beyond_the_limit_are_named_and_a_standby_keeps_its_own(void **state)
{
    struct patroni_source source = {
        .dynamic = parse("postgresql: {parameters: {archive_command: x, work_mem: 4MB}}"),
        .hba = "",
        .ident = "",
        .settings = parse("{archive_command: x, work_mem: 4MB}")};
    json_t *left_out = keep_json(json_array());
    (void)state;
    for (int i = 0; i < 128; i++) {
        (void)json_object_set_new(patroni_get(source.dynamic, "postgresql.parameters"),
                                  text_printf("a.p%d", i), json_integer(i));
        (void)json_object_set_new(source.settings, text_printf("a.p%d", i), json_sprintf("%d", i));
    }
    json_t *declared = patroni_select(&source, left_out);
    assert_int_equal(json_object_size(json_object_get(declared, "parameters")), 128);
    assert_string_equal(
        keep_memory(json_dumps(left_out, 0)),
        "[\"archive_command (a command may contain a secret)\", \"a.p127 (too many are declared)\"]");
    (void)json_object_set_new(source.settings, "work_mem", json_string("1MB"));
    assert_true(json_equal(patroni_select_overrides(&source, declared, left_out), parse("work_mem: 1MB")));
}

/* --- Finding the files */

static char root[] = "/tmp/pgregent-patroni-XXXXXX";
static struct error err;

static void put(const char *path, const char *text)
{
    char *whole = text_printf("%s%s", root, path);
    for (char *slash = strchr(whole + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        (void)mkdir(text_printf("%.*s", (int)(slash - whole), whole), 0700);
    }
    FILE *file = fopen(whole, "we");
    assert_non_null(file);
    (void)fputs(text, file);
    assert_int_equal(fclose(file), 0);
}

/* Its name, or the reason code. */
static const char *find(const char *data_dir)
{
    struct patroni_local local;
    int rv = patroni_find_local(root, NULL, data_dir, &local, &err);
    return rv == ERR_OK ? json_text_at(local.config, "name") : rv == ERR_NOT_FOUND ? "" : err.reason_code;
}

static void test_the_file_is_found_by_its_data_directory(void **state)
{
    (void)state;
    put("/run/postgres.yml", "{name: spilo, postgresql: {data_dir: /spilo}}");
    put("/etc/patroni/dcs.yml", "# Nothing yet.\n");
    put("/etc/patroni/old.yml", "{name: old, postgresql: {data_dir: /unit}}");
    assert_string_equal(find("/spilo"), "spilo");
    assert_string_equal(find("/other"), "");

    put("/lib/systemd/system/ha.service", "[Service]\nExecStart=/usr/bin/patroni /nowhere.yml\n");
    put("/etc/systemd/system/ha.service.d/b.conf",
        "[Service]\nEnvironment=\"A=b c\" DIR=/opt/ha\nExecStart=\nExecStart=/bin/sh -c \\\n 'exec patroni ${DIR}'\n");
    put("/etc/systemd/system/ha.service.d/a.conf", "[Service]\nEnvironment=DIR=/wrong\n");
    assert_int_equal(symlink("/dev/null", text_printf("%s/etc/systemd/system/ha.service", root)), 0);
    put("/opt/ha/1.yml", "{name: first, postgresql: {data_dir: /unit}}");
    put("/opt/ha/2.yaml", "{name: second, postgresql: {listen: x}}");
    put("/opt/ha/3.yml.bak", "name: third");
    assert_string_equal(find("/unit"), "second");

    put("/lib/systemd/system/p@.service",
        "EnvironmentFile=-/env\nExecStart=python3 /opt/patroni.py /srv/%i.yml\n");
    put("/env", "# It's a comment.\nPATRONI_POSTGRESQL_DATA_DIR=\"/variable\"\n");
    put("/srv/a.yml", "name: instance");
    assert_string_equal(find("/variable"), "instance");
    put("/srv/b.yml", "name: rival");
    assert_string_equal(find("/variable"), "patroni_config_ambiguous");

    put("/etc/systemd/system/whole.service", "EnvironmentFile=/whole\nExecStart=/usr/bin/patroni\n");
    put("/whole", "PATRONI_CONFIGURATION='name: inline\npostgresql:\n  data_dir: /whole'\n");
    assert_string_equal(find("/whole"), "inline");

    put("/opt/ha/2.yaml", "name: a\npassword: hush: x\n");
    assert_string_equal(find("/unit"), "patroni_config_unreadable");
    assert_string_equal(err.detail, "It has an error near line 2.");
}

/* NOLINTNEXTLINE(misc-no-recursion): as deep as the paths above. */
static void remove_all(const char *path)
{
    for (char **name = list_directory(path); name != NULL && *name != NULL; name++) {
        remove_all(text_printf("%s/%s", path, *name));
    }
    (void)remove(path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_policy_reaches_the_specification),
        cmocka_unit_test(test_tags_mean_what_they_meant_to_patroni),
        cmocka_unit_test(test_a_protection_without_a_counterpart_is_at_risk),
        cmocka_unit_test(test_each_key_is_listed_and_no_value),
        cmocka_unit_test(test_acks_rise_with_the_synchronous_standbys),
        cmocka_unit_test(test_parameters_beyond_the_limit_are_named_and_a_standby_keeps_its_own),
        cmocka_unit_test(test_the_file_is_found_by_its_data_directory),
    };
    if (mkdtemp(root) == NULL) {
        return 1;
    }
    int n_failed = cmocka_run_group_tests(tests, NULL, NULL);
    remove_all(root);
    keep_nothing();
    return n_failed;
}
