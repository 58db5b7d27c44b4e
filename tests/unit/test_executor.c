/* The parts of the executor that need no server; the rest: tests/integration/executor. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/pg_conninfo.h"
#include "controller/act/action/queue.h"
#include "controller/act/executor/executor.h"
#include "controller/act/steps/conninfo.h"
#include "controller/act/steps/lineage.h"
#include "controller/act/steps/settings.h"

static void test_history_parse_tells_where_each_timeline_began(void **state)
{
    (void)state;
    struct record record;
    record_init(&record);
    record.n_timelines =
        history_parse("1\t0/3000108\tno recovery target specified\n\n2\t1/5000000\tbefore 2000\n", 5,
                      record.timelines, TIMELINES_MAX);
    assert_int_equal(record.n_timelines, 2);
    assert_true(record_contains(&record, 5, (struct position){1, 0x3000108}));
    assert_false(record_contains(&record, 5, (struct position){1, 0x3000109}));
    assert_true(record_contains(&record, 5, (struct position){2, 0x105000000}));
    assert_false(record_contains(&record, 5, (struct position){3, 1}));
}

static void test_history_parse_keeps_the_newest_of_too_many(void **state)
{
    (void)state;
    struct timeline timelines[2];
    assert_int_equal(history_parse("1\t0/1\t\n2\t0/2\t\n3\t0/3\t\n", 4, timelines, 2), 2);
    assert_int_equal(timelines[0].parent, 2);
    assert_int_equal(timelines[0].number, 3);
    assert_int_equal(timelines[1].parent, 3);
    assert_int_equal(timelines[1].number, 4);
}

static void test_stamp_parse_reads_what_stamp_format_writes(void **state)
{
    (void)state;
    struct record record;
    struct stamp stamp;
    char text[STAMP_SIZE];
    record_init(&record);
    (void)strcpy(record.settings.cluster, "main");
    (void)strcpy(record.nodes[3].spec.name, "pg-4");
    assert_true(stamp_parse(stamp_format("group", &record, 3, 7, 1ULL << 40, text, sizeof text), &stamp));
    assert_string_equal(stamp.group, "group");
    assert_string_equal(stamp.cluster, "main");
    assert_string_equal(stamp.node, "pg-4");
    assert_int_equal(stamp.epoch, 7);
    assert_int_equal(stamp.rule_number, 1ULL << 40);
    assert_true(stamp_parse("none", &stamp));
    assert_int_equal(stamp.epoch, 0);
    assert_false(stamp_parse("group/main/pg-4/e7", &stamp));
}

static void test_conninfo_format_quotes_for_libpq(void **state)
{
    (void)state;
    struct record record;
    char text[CONNINFO_SIZE];
    record_init(&record);
    record.nodes[1].spec = (struct node_spec){.name = "pg2", .host = "fd00::2", .port = 5433};
    (void)strcpy(record.settings.replication_user, "o'neil\\");
    assert_string_equal(conninfo_format(&record, 1, "pg3_e8", text, sizeof text),
                        "host='fd00::2' port='5433' user='o\\'neil\\\\' application_name='pg3_e8'");
}

static void test_conninfo_lost_names_what_an_adoption_drops(void **state)
{
    (void)state;
    char text[CONNINFO_SIZE];
    const char *new = "host=10.0.0.11 user=replicator application_name=pg2_e1";
    /* As pg_basebackup --write-recovery-conf leaves it. */
    assert_string_equal(
        conninfo_lost("user=postgres channel_binding=prefer host=10.0.0.11 port=5432 sslmode=prefer"
                      " sslcompression=0 ssl_min_protocol_version=TLSv1.2 krbsrvname=postgres"
                      " target_session_attrs=any",
                      new, text, sizeof text),
        "");
    const char *old = "host=pg1 user=postgres password='a secret' sslcert=/etc/ssl/pg2.crt";
    assert_string_equal(conninfo_lost(old, new, text, sizeof text), "password, sslcert");
    assert_string_equal(conninfo_show(old, text, sizeof text),
                        "user='postgres' password='***' host='pg1' sslcert='/etc/ssl/pg2.crt'");
    /* A later release of PostgreSQL has written it. */
    const char *newer = " host = pg1 invented='it\\'s new' password='a \\' secret' another=a\\ b ";
    assert_string_equal(conninfo_lost(newer, new, text, sizeof text), "password");
    assert_string_equal(conninfo_show(newer, text, sizeof text), "password='***' host='pg1'");
    assert_string_equal(conninfo_show("nonsense", text, sizeof text), "");
}

/* Quotes make it longer than it is in the server's file. */
static void test_conninfo_show_cuts_what_does_not_fit(void **state)
{
    (void)state;
    const char *whole = "user='o\\'neil' host='pg1' port='5432'";
    for (size_t size = 1; size <= strlen(whole) + 1; size++) {
        char text[128];
        (void)memset(text, '#', sizeof text);
        (void)conninfo_show("user=o\\'neil host=pg1 port=5432", text, size);
        assert_memory_equal(text, whole, size - 1);
        assert_int_equal(text[size - 1], '\0');
        assert_null(memchr(text + size, '\0', sizeof text - size));
    }
}

static void test_pg_conninfo_keeps_options_of_a_newer_libpq(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {" host = a invented='it\\'s' host=b\\ c empty=''", "host='b c' invented='it\\'s' empty=''"},
        {"postgresql://me:p%40s?s@[::1]:5433?invented=a%26b&ssl=true",
         "user='me' password='p@s?s' host='::1' port='5433' invented='a&b' sslmode='require'"},
    };
    struct pg_conninfo conninfo;
    char text[CONNINFO_SIZE];
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_true(pg_conninfo_parse(cases[i][0], &conninfo));
        assert_true(pg_conninfo_format(&conninfo, text, sizeof text));
        assert_string_equal(text, cases[i][1]);
    }
    assert_false(pg_conninfo_parse("host='open", &conninfo));
    assert_false(pg_conninfo_parse("postgres://h?a=%0", &conninfo));
    assert_string_equal(pg_conninfo_application_name("options=-c x application_name=pg2_e3 sslnegotiation=postgres"
                                                     " fallback_application_name=pg2",
                                                     text, sizeof text),
                        "pg2_e3");
}

static void test_pg_conninfo_drops_only_defaults(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"user=a sslmode=verify-full sslnegotiation=postgres sslcertmode=allow gssdelegation=0"
         " load_balance_hosts=disable",
         "user='a' sslmode='verify-full'"},
        {"sslnegotiation=direct require_auth=scram-sha-256", "sslnegotiation='direct' require_auth='scram-sha-256'"},
        {"service=s sslmode=prefer", "service='s' sslmode='prefer'"},
    };
    struct pg_conninfo conninfo;
    char text[CONNINFO_SIZE];
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_true(pg_conninfo_parse(cases[i][0], &conninfo));
        pg_conninfo_drop_defaults(&conninfo);
        assert_true(pg_conninfo_format(&conninfo, text, sizeof text));
        assert_string_equal(text, cases[i][1]);
    }
}

static void init_with_defaults(struct record *record)
{
    record_init(record);
    record->nodes[0].spec =
        (struct node_spec){.name = "pg1", .host = "db1", .port = 5432, .replication_host = "wal1"};
    (void)strcpy(record->settings.replication_user, "replicator");
    (void)strcpy(record->settings.replication_passfile, "/var/lib/postgresql/.pgpass");
    (void)strcpy(record->settings.replication_sslmode, "prefer");
}

static void test_a_login_survives_a_freeze(void **state)
{
    (void)state;
    struct record record;
    char parked[CONNINFO_SIZE], text[CONNINFO_SIZE];
    init_with_defaults(&record);
    (void)conninfo_park(&record, NULL,
                        "host=old hostaddr=10.0.0.9 user=rep password=x sslmode=verify-full invented=1"
                        " application_name=pg2_e1",
                        PARK_DETACHED, parked, sizeof parked);
    assert_true(conninfo_is_parked(parked, PARK_DETACHED));
    assert_false(conninfo_is_parked(parked, PARK_ASKING));
    assert_null(strstr(parked, "pg2_e1"));
    assert_true(conninfo_compose(&record, NULL, parked, 0, "pg2_e2", text, sizeof text));
    assert_string_equal(text, "host='wal1' port='5432' user='rep' password='x' sslmode='verify-full' invented='1'"
                              " application_name='pg2_e2'");
    /* What the specification can restore is not kept. */
    assert_string_equal(conninfo_park(&record, NULL,
                                      "user=replicator passfile=/var/lib/postgresql/.pgpass host=old sslsni=1",
                                      PARK_DETACHED, parked, sizeof parked),
                        "");
    /* The service's own hostaddr must not attach it again. */
    assert_string_equal(conninfo_park(&record, NULL, "service=wal", PARK_DETACHED, parked, sizeof parked),
                        "host='" HOST_DETACHED "' hostaddr='' service='wal'");
}

static void test_the_specification_overrides_what_it_sets(void **state)
{
    (void)state;
    struct record record;
    char text[CONNINFO_SIZE];
    const char *own = "host=old user=rep password=x sslmode=require";
    init_with_defaults(&record);
    struct settings before = record.settings;
    (void)strcpy(before.replication_sslmode, "require");
    (void)strcpy(record.settings.replication_user, "other");
    assert_true(conninfo_compose(&record, NULL, own, 0, "", text, sizeof text));
    assert_string_equal(text, "host='wal1' port='5432' user='other' sslmode='require'");
    assert_true(conninfo_compose(&record, &before, own, 0, "", text, sizeof text));
    assert_string_equal(text, "host='wal1' port='5432' user='other' sslmode='prefer'");
    assert_string_equal(conninfo_route(&record, 0, "pg2", text, sizeof text),
                        "host='wal1' port='5432' hostaddr='' user='other' application_name='pg2'");
}

static void test_a_primary_inherits_a_working_login(void **state)
{
    (void)state;
    char text[CONNINFO_SIZE];
    const char *working = "user=rep password=new sslcert=pg2.crt";
    assert_string_equal(conninfo_inherit("", working, text, sizeof text),
                        "user='rep' password='new' sslcert='pg2.crt'");
    assert_string_equal(conninfo_inherit("user=rep password=old sslcert=pg1.crt", working, text, sizeof text),
                        "user='rep' password='new' sslcert='pg1.crt'");
    assert_string_equal(conninfo_inherit("user=own password=old", working, text, sizeof text),
                        "user='own' password='old'");
}

static void test_a_trial_that_was_cut_off_reads_as_the_old_value(void **state)
{
    (void)state;
    struct record record;
    struct pg_conninfo as_libpq;
    char trial[CONNINFO_SIZE], text[CONNINFO_SIZE];
    const char *old = "host=db1 user=rep password=x application_name=pg2", *new = "host=wal1 user=wrong";
    init_with_defaults(&record);
    assert_true(conninfo_trial(old, new, trial, sizeof trial));
    assert_true(pg_conninfo_parse(trial, &as_libpq));
    assert_string_equal(pg_conninfo_get(&as_libpq, "user"), "wrong");
    assert_string_equal(pg_conninfo_get(&as_libpq, "password"), "");
    assert_string_equal(pg_conninfo_get(&as_libpq, "application_name"), "pg2");
    assert_string_equal(conninfo_park(&record, NULL, trial, PARK_DETACHED, text, sizeof text),
                        "host='" HOST_DETACHED "' user='rep' password='x'");
    assert_string_equal(conninfo_changes(new, old, text, sizeof text), "host='db1' user='rep' password='***'");
}

/* --- Hooks. */

static struct result ledger;
static int codes[3]; /* By the command's id. */

static void on_done(void *data, const char *cluster, uint64_t id, int code, const struct result *result)
{
    (void)data;
    (void)cluster;
    codes[id] = code;
    ledger = *result;
}

static void on_closed(void *data)
{
    *(bool *)data = true;
}

/* The longest that there may be. */
#define CONTROLLER "a-controller-with-quite-a-long-name-c001"

static struct executor *open_executor(uv_loop_t *loop, bool *ret_closed, const struct hook_config *hooks,
                                      unsigned n_hooks)
{
    struct executor *executor;
    *ret_closed = false;
    assert_int_equal(uv_loop_init(loop), 0);
    const struct executor_options options = {.loop = loop,
                                             .controller = CONTROLLER,
                                             .passfile = "",
                                             .hooks = hooks,
                                             .n_hooks = n_hooks,
                                             .data = ret_closed,
                                             .done = on_done};
    assert_int_equal(executor_new(&options, &executor), ERR_OK);
    return executor;
}

static void close_executor(struct executor *executor, uv_loop_t *loop, const bool *is_closed)
{
    executor_close(executor, on_closed);
    assert_int_equal(uv_run(loop, UV_RUN_DEFAULT), 0);
    assert_true(*is_closed);
    assert_int_equal(uv_loop_close(loop), 0);
}

static void test_hooks_with_long_names_are_told_apart(void **state)
{
    (void)state;
    static const struct hook_config hooks[] = {{.name = "a-hook-with-quite-a-long-name-pgbouncer1",
                                                .command = "/bin/true",
                                                .events = 1U << HOOK_SWITCH,
                                                .run_on = RUN_ON_EVERY,
                                                .timeout_ms = 60000},
                                               {.name = "a-hook-with-quite-a-long-name-pgbouncer2",
                                                .command = "/bin/true",
                                                .events = 1U << HOOK_SWITCH,
                                                .run_on = RUN_ON_EVERY,
                                                .timeout_ms = 60000}};
    static struct core core;
    bool is_closed;
    uv_loop_t loop;
    struct executor *executor = open_executor(&loop, &is_closed, hooks, 2);
    core_init(&core, "main");
    executor_run(
        executor, &core,
        &(struct command){.kind = COMMAND_HOOKS, .hook = HOOK_SWITCH, .node = NO_NODE, .deadline_ms = 60000});
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(ledger.n_hooks, 2);
    for (unsigned i = 0; i < 2; i++) {
        const char *name = ledger.hooks[i].name, *at = strchr(name, '@');
        assert_non_null(at);
        assert_string_equal(at + 1, CONTROLLER);
    }
    assert_string_not_equal(ledger.hooks[0].name, ledger.hooks[1].name);
    close_executor(executor, &loop, &is_closed);
}

/* Or the frontends would be led to the last primary as late as to the one before. */
static void test_hooks_of_an_earlier_epoch_are_ended(void **state)
{
    (void)state;
    static const char text[] = "#!/bin/sh\n[ $PGREGENT_EPOCH = 2 ] || sleep 60\n";
    static struct hook_config hook = {.name = "pooler",
                                      .command = "/tmp/executor-test-XXXXXX",
                                      .events = 1U << HOOK_SWITCH,
                                      .run_on = RUN_ON_EVERY,
                                      .timeout_ms = 1000};
    static struct core core;
    int fd = mkstemp(hook.command);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    assert_int_equal(fchmod(fd, 0700), 0);
    (void)close(fd);
    bool is_closed;
    uv_loop_t loop;
    struct executor *executor = open_executor(&loop, &is_closed, &hook, 1);
    core_init(&core, "main");
    for (uint32_t epoch = 1; epoch <= 2; epoch++) {
        executor_run(executor, &core,
                     &(struct command){.id = epoch,
                                       .kind = COMMAND_HOOKS,
                                       .hook = HOOK_SWITCH,
                                       .node = NO_NODE,
                                       .epoch = epoch,
                                       .deadline_ms = 60000});
    }
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(codes[1], ERR_CANCELED);
    assert_int_equal(codes[2], ERR_OK);
    close_executor(executor, &loop, &is_closed);
    (void)unlink(hook.command);
}

/* A pooler that answers nobody until all frontends have called, and then hangs up. */
static struct {
    uv_tcp_t listener, callers[FRONTENDS_MAX];
    unsigned n_callers;
    struct executor *executor;
    const struct core *core; /* Not NULL: a newer epoch begins first. */
} pooler;

static void run_switch(const struct core *core, uint32_t epoch, const char *skipped)
{
    struct command command = {.id = epoch,
                              .kind = COMMAND_HOOKS,
                              .hook = HOOK_SWITCH,
                              .node = NO_NODE,
                              .epoch = epoch,
                              .deadline_ms = 60000};
    (void)snprintf(command.skip_hooks, sizeof command.skip_hooks, "%s", skipped);
    executor_run(pooler.executor, core, &command);
}

static void on_caller(uv_stream_t *listener, int status)
{
    uv_tcp_t *caller = &pooler.callers[pooler.n_callers++];
    assert_int_equal(status, 0);
    assert_int_equal(uv_tcp_init(listener->loop, caller), 0);
    assert_int_equal(uv_accept(listener, (uv_stream_t *)caller), 0);
    if (pooler.n_callers < FRONTENDS_MAX) {
        return;
    }
    if (pooler.core != NULL) {
        run_switch(pooler.core, 2, "a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p");
    }
    uv_close((uv_handle_t *)listener, NULL);
    for (unsigned i = 0; i < FRONTENDS_MAX; i++) {
        uv_close((uv_handle_t *)&pooler.callers[i], NULL);
    }
}

static void check_silent_frontends(bool is_superseded)
{
    static struct core core;
    struct sockaddr_in address;
    int length = sizeof address;
    bool is_closed;
    uv_loop_t loop;
    pooler.executor = open_executor(&loop, &is_closed, NULL, 0);
    pooler.n_callers = 0;
    pooler.core = is_superseded ? &core : NULL;
    assert_int_equal(uv_ip4_addr("127.0.0.1", 0, &address), 0);
    assert_int_equal(uv_tcp_init(&loop, &pooler.listener), 0);
    assert_int_equal(uv_tcp_bind(&pooler.listener, (struct sockaddr *)&address, 0), 0);
    assert_int_equal(uv_listen((uv_stream_t *)&pooler.listener, FRONTENDS_MAX, on_caller), 0);
    assert_int_equal(uv_tcp_getsockname(&pooler.listener, (struct sockaddr *)&address, &length), 0);
    core_init(&core, "main");
    core.leads = true;
    core.record.settings.n_frontends = FRONTENDS_MAX;
    for (unsigned i = 0; i < FRONTENDS_MAX; i++) {
        struct frontend_spec *frontend = &core.record.settings.frontends[i];
        frontend->name[0] = (char)('a' + i);
        (void)snprintf(frontend->dsn, sizeof frontend->dsn, "host=127.0.0.1 port=%u user=app sslmode=disable",
                       ntohs(address.sin_port));
    }
    run_switch(&core, 1, "");
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    close_executor(pooler.executor, &loop, &is_closed);
}

static void test_a_silent_frontend_does_not_delay_the_check_of_the_others(void **state)
{
    (void)state;
    check_silent_frontends(false);
    assert_int_equal(codes[1], ERR_REJECTED);
    assert_int_equal(ledger.n_hooks, FRONTENDS_MAX);
    for (unsigned i = 0; i < FRONTENDS_MAX; i++) {
        assert_string_equal(ledger.hooks[i].name, PHRASE("frontend:%c", 'a' + i));
        assert_false(ledger.hooks[i].done || ledger.hooks[i].final);
        assert_string_equal(ledger.hooks[i].output, ledger.hooks[FRONTENDS_MAX - 1].output);
    }
}

static void test_a_newer_epoch_ends_the_checks_of_the_frontends(void **state)
{
    (void)state;
    check_silent_frontends(true);
    assert_int_equal(codes[1], ERR_CANCELED);
    assert_int_equal(codes[2], ERR_OK);
    assert_int_equal(ledger.n_hooks, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_history_parse_tells_where_each_timeline_began),
        cmocka_unit_test(test_history_parse_keeps_the_newest_of_too_many),
        cmocka_unit_test(test_stamp_parse_reads_what_stamp_format_writes),
        cmocka_unit_test(test_conninfo_format_quotes_for_libpq),
        cmocka_unit_test(test_conninfo_lost_names_what_an_adoption_drops),
        cmocka_unit_test(test_conninfo_show_cuts_what_does_not_fit),
        cmocka_unit_test(test_pg_conninfo_keeps_options_of_a_newer_libpq),
        cmocka_unit_test(test_pg_conninfo_drops_only_defaults),
        cmocka_unit_test(test_a_primary_inherits_a_working_login),
        cmocka_unit_test(test_a_login_survives_a_freeze),
        cmocka_unit_test(test_the_specification_overrides_what_it_sets),
        cmocka_unit_test(test_a_trial_that_was_cut_off_reads_as_the_old_value),
        cmocka_unit_test(test_hooks_with_long_names_are_told_apart),
        cmocka_unit_test(test_hooks_of_an_earlier_epoch_are_ended),
        cmocka_unit_test(test_a_silent_frontend_does_not_delay_the_check_of_the_others),
        cmocka_unit_test(test_a_newer_epoch_ends_the_checks_of_the_frontends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
