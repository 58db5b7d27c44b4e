/* The agent's decision on pg1, in a cluster with pg2 and pg3, and the files that it reads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "agent/barrier/sockets.h"
#include "agent/files.h"
#include "agent/pooler/routes.h"
#include "tests/unit/agent/hearing.h"

#define PEERS                                                                                                \
    "'peers': [{'name': 'pg1', 'address': 'a:1', 'server': 'a 5432'}, {'name': 'pg2', 'address': 'b:1', 'server': 'b 5432'}, {'name': 'pg3', 'address': 'c:1', 'server': 'c 5432'}]"
#define LEADER(primary, epoch)                                                                               \
    "{'settled': true, 'primary_up': true, 'primary': '" primary "', 'epoch': " #epoch "}"
#define PRIMARY(epoch)                                                                                       \
    "{'writable': true, 'primary': true, 'standbys': {'pg1': 'quorum'}, 'epoch': " #epoch "}"
#define STANDBY(epoch) "{'epoch': " #epoch "}"

static struct agent_config config = {.cluster = "main", .node = "pg1"};
static struct routing routing;
static struct decision decision;
static struct host_facts facts;
static uint64_t now_ms;
/* What each repeats every second; NULL: it is silent. */
static const char *leader, *pg2, *pg3;

/* JSON with single quotes. */
static json_t *parse(const char *text)
{
    char *copy = TEXT("%s", text);
    for (char *quote = copy; (quote = strchr(quote, '\'')) != NULL;) {
        *quote = '"';
    }
    json_t *json = json_loads(copy, 0, NULL);
    assert_non_null(json);
    return json;
}

static void hear(const char *peer, const char *text)
{
    json_t *message = text == NULL ? NULL : parse(text);
    if (message != NULL) {
        hear_message(&routing, peer, message, now_ms);
    }
    json_decref(message);
}

static enum port_state after(uint64_t ms)
{
    for (uint64_t end_ms = now_ms + ms; now_ms < end_ms;) {
        now_ms += 100;
        hear(NULL, leader);
        hear("pg2", pg2);
        hear("pg3", pg3);
        decide(&decision, &routing, &facts, now_ms);
    }
    return decision.pooler.state;
}

/* pg1 is the primary of epoch 5. */
static int as_primary(void **state)
{
    (void)state;
    routing = (struct routing){
        .config = &config,
        .local = {.is_running = true, .epoch = 5, .acks = 1, .n_heard = 2, .n_heard_sync = 2}};
    decision = (struct decision){.pooler.state = PORT_OPEN};
    facts = (struct host_facts){.pooler = {.is_guarded = true, .route = "a 5432"}};
    routing.awake_ms = now_ms = 1000;
    hear(NULL, "{" PEERS "}");
    leader = LEADER("pg1", 5);
    pg2 = pg3 = STANDBY(5);
    return after(5000) != PORT_OPEN;
}

/* pg2 is the primary of epoch 6. */
static int as_standby(void **state)
{
    (void)as_primary(state);
    routing.local = (struct sample){.is_running = true, .is_standby = true, .is_streaming = true, .epoch = 6};
    facts.pooler.route = "b 5432";
    leader = LEADER("pg2", 6);
    pg2 = PRIMARY(6);
    pg3 = STANDBY(6);
    return after(5000) != PORT_OPEN;
}

static void lose_standbys(void)
{
    routing.local.n_heard = routing.local.n_heard_sync = 0;
}

static void test_a_route_to_the_old_primary_closes_until_it_is_corrected(void **state)
{
    (void)state;
    lose_standbys();
    leader = LEADER("pg2", 6);
    assert_int_equal(after(1900), PORT_OPEN);
    assert_int_equal(after(300), PORT_MISROUTED);
    assert_string_equal(decision.pooler.reason, "it leads to pg1, but the primary is pg2");
    facts.pooler.route = "b 5432";
    assert_int_equal(after(100), PORT_OPEN);
}

static void test_a_host_that_loses_packets_needs_no_leader_to_close(void **state)
{
    (void)as_standby(state);
    routing.loses_packets = true;
    assert_int_equal(after(5000), PORT_OPEN); /* The leader knows better. */
    leader = NULL;
    assert_int_equal(after(3800), PORT_OPEN);
    assert_int_equal(after(400), PORT_CUT_OFF);
    routing.loses_packets = false;
    assert_int_equal(after(100), PORT_OPEN);
}

static void test_a_host_that_loses_packets_stays_closed_while_its_server_is_repaired(void **state)
{
    (void)state;
    routing.local.is_running = false;
    assert_int_equal(after(5000), PORT_OPEN);
    routing.loses_packets = true;
    assert_int_equal(after(1300), PORT_CUT_OFF);
    routing.loses_packets = false;
    assert_int_equal(after(100), PORT_OPEN);
}

static void test_a_primary_that_loses_packets_stays_open_while_it_commits(void **state)
{
    (void)state;
    routing.loses_packets = true;
    leader = NULL;
    assert_int_equal(after(10000), PORT_OPEN);
    assert_int_equal(decision.server.state, PORT_OPEN);
    lose_standbys();
    pg2 = pg3 = STANDBY(6); /* Frozen. */
    assert_int_equal(after(1200), PORT_CUT_OFF);
    assert_int_equal(decision.server.state, PORT_CUT_OFF);
}

static void test_a_pooler_that_holds_no_client_waits_only_for_the_hook_to_start(void **state)
{
    (void)state;
    lose_standbys();
    facts.pooler.holds_no_client = true;
    leader = LEADER("pg2", 6);
    assert_int_equal(after(900), PORT_OPEN);
    assert_int_equal(after(300), PORT_MISROUTED);
}

static void test_no_hook_is_awaited_from_a_dead_controller(void **state)
{
    (void)state;
    facts.pooler.holds_no_client = facts.pooler.has_lost_controller = true;
    assert_int_equal(after(3000), PORT_OPEN);
    lose_standbys();
    leader = LEADER("pg2", 6);
    assert_int_equal(after(200), PORT_MISROUTED);
}

static const char *find_replaced(const char *route, uint64_t ms)
{
    facts.pooler.route = route;
    (void)after(ms);
    return decision.replaced;
}

static void test_a_replaced_primary_is_left_without_a_word_from_its_host(void **state)
{
    (void)state;
    pg2 = NULL;
    assert_null(find_replaced("b 5432", 100));
    assert_null(find_replaced("c 5432", 20000)); /* The route alone proves nothing. */
    leader = LEADER("pg3", 7);
    assert_string_equal(find_replaced("c 5432", 100), "pg2");
    assert_null(find_replaced("c 5432", 11000));
}

static void test_a_replaced_primary_keeps_its_readers_as_a_standby(void **state)
{
    (void)state;
    assert_null(find_replaced("a 5432", 100));
    leader = LEADER("pg2", 6);
    assert_string_equal(find_replaced("b 5432", 100), "pg1");
    routing.local.is_standby = true;
    assert_null(find_replaced("b 5432", 100));
}

static void test_a_takeover_closes_it_whatever_the_former_leader_says(void **state)
{
    (void)state;
    assert_int_equal(after(1000), PORT_OPEN);
    routing.local.is_taken_over = true;
    assert_int_equal(after(100), PORT_MISROUTED);
    assert_int_equal(after(5000), PORT_MISROUTED);
}

static void test_a_takeover_that_only_the_former_leader_has_seen_closes_it(void **state)
{
    (void)state;
    assert_int_equal(after(1000), PORT_OPEN);
    leader = "{'settled': true, 'primary': 'pg1', 'epoch': 3, 'taken_over': true}";
    assert_int_equal(after(1100), PORT_MISROUTED);

    json_t *saved = save_memory(&routing);
    (void)as_primary(state); /* The agent has restarted, and so has the leader. */
    load_memory(&routing, saved);
    assert_int_equal(after(5000), PORT_MISROUTED);
    assert_int_equal(decision.server.state, PORT_MISROUTED);
    leader = "{'settled': true, 'primary': 'pg1', 'epoch': 5, 'no_takeover': true}";
    assert_int_equal(after(100), PORT_OPEN);

    routing.config = &(struct agent_config){.node = "pg1", .group = "successor"};
    load_memory(&routing, saved);
    assert_false(routing_is_taken_over(&routing));
    json_decref(saved);
}

static void test_the_new_primarys_agent_is_evidence_enough(void **state)
{
    (void)state;
    lose_standbys();
    leader = NULL;
    pg2 = PRIMARY(6);
    pg3 = STANDBY(6);
    assert_int_equal(after(2200), PORT_MISROUTED);
}

static void test_the_hook_gets_its_turn_however_long_the_new_primary_takes_to_settle(void **state)
{
    (void)state;
    lose_standbys();
    leader = "{'settled': false}";
    pg2 = PRIMARY(6);
    pg3 = STANDBY(6);
    assert_int_equal(after(20000), PORT_OPEN);
    leader = LEADER("pg2", 6);
    assert_int_equal(after(900), PORT_OPEN);
    assert_int_equal(after(200), PORT_MISROUTED);
}

static void test_a_running_hook_gets_more_time(void **state)
{
    (void)state;
    leader = LEADER("pg3", 7);
    pg2 = NULL;
    facts.pooler.is_hook_running = true;
    assert_int_equal(after(9000), PORT_OPEN);
    assert_int_equal(after(1200), PORT_MISROUTED);
}

static void test_an_isolated_primary_closes_within_five_seconds_and_opens_again(void **state)
{
    (void)state;
    leader = pg2 = pg3 = NULL;
    assert_int_equal(after(3000), PORT_OPEN);
    lose_standbys();
    assert_int_equal(after(1500), PORT_CUT_OFF);
    leader = LEADER("pg1", 5);
    assert_int_equal(after(100), PORT_OPEN);
}

static void test_a_primary_that_commits_stays_open_without_controllers_and_agents(void **state)
{
    (void)state;
    leader = pg2 = pg3 = NULL;
    assert_int_equal(after(60000), PORT_OPEN);
}

static void test_a_standby_that_streams_stays_open_without_controllers_and_agents(void **state)
{
    (void)state;
    leader = pg2 = pg3 = NULL;
    facts.pooler.is_unreachable = true; /* From before it streamed. */
    assert_int_equal(after(60000), PORT_OPEN);
}

static void test_reads_go_on_while_the_primary_is_down_for_everybody(void **state)
{
    static const char *const reports[] = {"{'settled': true, 'primary': 'pg2', 'epoch': 6}",
                                          "{'settled': false}", NULL};
    (void)state;
    routing.local.is_streaming = false;
    facts.pooler.is_unreachable = true;
    pg2 = NULL;
    for (size_t i = 0; i < sizeof reports / sizeof reports[0]; i++) {
        leader = reports[i];
        assert_int_equal(after(60000), PORT_OPEN);
    }
}

static void test_a_host_that_alone_cannot_reach_the_primary_closes(void **state)
{
    (void)state;
    routing.local.is_streaming = false;
    facts.pooler.is_unreachable = true;
    assert_int_equal(after(1900), PORT_OPEN);
    assert_int_equal(after(300), PORT_CUT_OFF);
    facts.pooler.is_unreachable = false;
    assert_int_equal(after(100), PORT_OPEN);
}

static void test_after_a_boot_the_route_has_to_be_confirmed(void **state)
{
    (void)state;
    json_t *saved = save_memory(&routing);
    routing = (struct routing){.config = &config};
    load_memory(&routing, saved);
    json_decref(saved);
    decision = (struct decision){0};
    routing.awake_ms = now_ms;
    leader = pg2 = pg3 = NULL;
    assert_int_equal(after(60000), PORT_UNCONFIRMED);
    leader = LEADER("pg3", 7);
    assert_int_equal(after(100), PORT_MISROUTED);
    facts.pooler.route = "c 5432";
    assert_int_equal(after(100), PORT_OPEN);
}

static void test_an_agent_that_has_just_started_closes_nothing(void **state)
{
    (void)state;
    routing.local = (struct sample){0};
    leader = pg2 = pg3 = NULL;
    now_ms += 60000;
    routing.awake_ms = now_ms;
    assert_int_equal(after(4000), PORT_OPEN);
    assert_int_equal(after(1200), PORT_CUT_OFF);
}

static void test_a_route_that_an_operator_has_set_stays_open(void **state)
{
    (void)state;
    facts.pooler.route = "127.0.0.1 5000";
    assert_int_equal(after(60000), PORT_OPEN);
    facts.pooler.route = "c 5432";
    pg3 = "{'promoted': true, 'epoch': 6}";
    assert_int_equal(after(60000), PORT_OPEN);

    leader = pg2 = pg3 = NULL;
    routing.local.is_streaming = false;
    facts.pooler.is_unreachable = true;
    assert_int_equal(after(5000), PORT_CUT_OFF);
    routing.local.is_standby = false; /* The last host is promoted by hand. */
    facts.pooler.route = "a 5432";
    assert_int_equal(after(100), PORT_OPEN);
}

static void expect_route(const char *text, const char *wanted, const char *database, const char *server)
{
    struct route route;
    assert_int_equal(routes_find(text, wanted, &route), *database != '\0');
    assert_string_equal(route.database, database);
    assert_string_equal(route.server, server);
}

static void test_a_server_is_found_in_any_list_of_hosts(void **state)
{
    const char *text = "a = host=db1\n; b = host=db4\na_ro = host=db2,db33 port=5433 dbname=a";
    (void)state;
    assert_true(routes_lead_to(text, "db1 5432"));
    assert_true(routes_lead_to(text, "db2 5433"));
    assert_true(routes_lead_to(text, "db33 5433"));
    assert_false(routes_lead_to(text, "db2 5432"));
    assert_false(routes_lead_to(text, "db3 5433"));
    assert_false(routes_lead_to(text, "db4 5432"));
}

static void test_the_first_write_pool_gives_the_route(void **state)
{
    static const char file[] =
        "pgregent_reload_test = host=/nonexistent\n; old = host=x\n[databases]\r\n"
        "* = host=a port=1\n app_ro = host=b,c port=2 dbname=app\n"
        "'my app' = password='it''s host=z' host = 'a' port=1\r\n[users]\nlate = host=u";
    (void)state;
    expect_route(file, "", "my app", "a 1");
    expect_route(file, "app_ro", "app_ro", "b,c 2");
    expect_route(file, "late", "", "");
    expect_route("* = host=fd00::1", "", "*", "fd00::1 5432");
    expect_route("app = dbname=app\n\n=\n", "", "", "");
}

/* @wanted NULL: the file is left to the script. */
static void expect_plan(const char *text, const char *more_variables, const char *wanted)
{
    struct route_plan plan;
    json_t *variables = parse(TEXT(
        "{'PGREGENT_PRIMARY_HOST': 'p', 'PGREGENT_PRIMARY_PORT': '1', 'PGBOUNCER_READONLY_SUFFIX': '_ro'%s}",
        more_variables));
    assert_int_equal(route_plan_make(text, variables, &plan), wanted != NULL);
    assert_true(wanted == NULL || strcmp(plan.text, wanted) == 0);
    route_plan_release(&plan);
    json_decref(variables);
}

static void test_only_plain_entries_are_rerouted(void **state)
{
#define STANDBYS                                                                                             \
    ", 'PGREGENT_REPLICAS': 'b=[fd00::2]:2 c=c:3 d=d:2', 'PGREGENT_REPLICA_SITES': 'c=west d=east'"
#define FILE_(writer, reader)                                                                                \
    "# note\n\na = host=" writer " pool_size=5\na_ro = host=" reader " dbname=a\nb_ro = host=" writer        \
    " dbname=b_ro\n* = no_such_database=1\n"
    static const char old[] = FILE_("x port=9", "y,z port=9");
    static const char *const unusual[] = {"* = host=x port=9",
                                          "'a b' = host=x port=9",
                                          "b=host=x port=9",
                                          "b = dbname=a",
                                          "b = host=x port=9 host=y",
                                          "b = host=x port=9 password='c'",
                                          "pgregent_reload_test = host=x port=9",
                                          "[users]",
                                          "%include other"};
    (void)state;
    expect_plan(old, "", FILE_("p port=1", "p port=1"));
    expect_plan(old, STANDBYS, FILE_("p port=1", "fd00::2,d port=2"));
    expect_plan(old, STANDBYS ", 'PGBOUNCER_SITE': 'west'", FILE_("p port=1", "c port=3"));
    expect_plan(old, STANDBYS ", 'PGBOUNCER_SITE': 'north'", FILE_("p port=1", "fd00::2,d port=2"));
    expect_plan(old, ", 'PGBOUNCER_READONLY': 'missing'", NULL);
    expect_plan(old, ", 'PGBOUNCER_DATABASES': 'a'", NULL);
    expect_plan("a_ro = host=x port=9 dbname=a\n", "", NULL);
    for (size_t i = 0; i < sizeof unusual / sizeof unusual[0]; i++) {
        expect_plan(TEXT("%s%s\n", old, unusual[i]), "", NULL);
    }
}

static void test_pgbouncers_error_is_shown_without_a_password(void **state)
{
    char text[200];
    const char *log =
        "2027-01-31 02:30:00.000 UTC [7] ERROR invalid value \"host=a password=secret\" for app\n"
        "2027-01-31 02:30:00.000 UTC [7] FATAL cannot load config file\n";
    (void)state;
    assert_string_equal(pooler_log_find_error("syntax error\ncannot load config file\n", text, sizeof text),
                        "syntax error; cannot load config file");
    assert_string_equal(pooler_log_find_error(log, text, sizeof text),
                        "ERROR invalid value \"host=a ; FATAL cannot load config file");
    assert_string_equal(
        pooler_log_find_error(TEXT("%s[8] LOG process up: PgBouncer", log), text, sizeof text), "");
}

/* --- The server */

static enum port_state server_after(uint64_t ms)
{
    (void)after(ms);
    return decision.server.state;
}

static void test_an_isolated_server_closes_only_while_it_cannot_commit(void **state)
{
    (void)state;
    leader = pg2 = pg3 = NULL;
    assert_int_equal(server_after(60000), PORT_OPEN);
    lose_standbys();
    assert_int_equal(server_after(900), PORT_OPEN);
    assert_int_equal(server_after(300), PORT_CUT_OFF);
    routing.local.n_heard_sync = 1;
    assert_int_equal(server_after(100), PORT_OPEN);
}

static void test_a_hung_server_closes_once_it_is_replaced_and_opens_as_a_standby(void **state)
{
    (void)state;
    routing.local = (struct sample){.epoch = 5};
    assert_int_equal(server_after(20000), PORT_OPEN);
    leader = "{'settled': false}";
    assert_int_equal(server_after(20000), PORT_OPEN);
    pg2 = PRIMARY(6);
    assert_int_equal(server_after(100), PORT_MISROUTED);
    assert_string_equal(decision.server.reason, "the primary is pg2");
    routing.local = (struct sample){.is_running = true, .is_standby = true, .epoch = 6};
    assert_int_equal(server_after(100), PORT_OPEN);
    leader = pg2 = pg3 = NULL;
    assert_int_equal(server_after(20000), PORT_OPEN);
}

/* The fence fails a login with an error, after which libpq tries no other host. */
static void test_a_fenced_server_closes(void **state)
{
    (void)state;
    routing.local = (struct sample){.is_running = true, .is_fenced = true, .epoch = 6};
    leader = LEADER("pg2", 6);
    assert_int_equal(server_after(100), PORT_MISROUTED);
}

static void test_a_server_that_may_be_the_successor_stays_open(void **state)
{
    const struct sample samples[] = {
        {.is_running = true, .epoch = 7},
        {.epoch = 7},
        {.is_running = true, .is_unlisted = true, .epoch = 6}, /* An operator has promoted it. */
        {.is_running = true, .is_taken_over = true, .epoch = 1},
    };
    for (size_t i = 0; i < sizeof samples / sizeof samples[0]; i++) {
        assert_int_equal(as_standby(state), 0);
        routing.local = samples[i];
        assert_int_equal(server_after(20000), PORT_OPEN);
    }
}

static enum barrier_action barrier_after(uint64_t ms)
{
    (void)after(ms);
    return decision.barrier.action;
}

static void test_a_full_standby_refuses_only_while_another_host_does_better(void **state)
{
    (void)state;
    routing.local.is_full = true;
    assert_int_equal(barrier_after(100), BARRIER_REFUSE);
    assert_false(decision.barrier.is_final);
    assert_true(decision.checks.is_replica); /* A balancer might end its sessions otherwise. */
    routing.local.is_full = false;
    assert_int_equal(barrier_after(1900), BARRIER_REFUSE);
    assert_int_equal(barrier_after(100), BARRIER_ADMIT);

    routing.local.is_full = true;
    leader = "{'settled': true, 'primary': 'pg2', 'epoch': 6}"; /* It is down. */
    pg2 = STANDBY(6);
    routing.local.is_streaming = false;
    assert_int_equal(barrier_after(100), BARRIER_ADMIT);
}

static void test_a_full_standby_opens_when_it_is_promoted(void **state)
{
    (void)state;
    routing.local.is_full = true;
    assert_int_equal(barrier_after(100), BARRIER_REFUSE);
    routing.local = (struct sample){.is_running = true, .epoch = 7, .acks = 1};
    assert_int_equal(barrier_after(100), BARRIER_ADMIT);
}

static void test_only_ordinary_sessions_over_tcp_are_reset(void **state)
{
    static const struct {
        const char *title;
        uint16_t port;
    } rows[] = {
        {"postgres: 18/main: app app 10.0.3.1(40001) COMMIT waiting for 0/3000148", 40001},
        {"postgres: postgres pgregent fd00::1(40002) ", 40002},
        {"postgres: pgregent: pgregent_app a(1) host.example(40003) idle", 40003},
        {"postgres: app app 10.0.3.1(40004) idle in transaction (aborted)", 40004},
        {"postgres: 18/main: postgres postgres [local] idle", 0},
        {"postgres: 18/main: walsender cdc app 10.0.3.1(40001) START_REPLICATION", 0},
        {"postgres: 18/main: pgregent postgres 10.0.0.12(40001) idle", 0},
        {"postgres: regent postgres 10.0.0.12(40001) idle", 0},
        {"postgres: checkpointer ", 0},
        {"postgres: app app 10.0.3.1(400", 0},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(sockets_parse_client(rows[i].title, "regent"), rows[i].port);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_a_full_standby_refuses_only_while_another_host_does_better, as_standby),
        cmocka_unit_test_setup(test_a_full_standby_opens_when_it_is_promoted, as_standby),
        cmocka_unit_test_setup(test_a_host_that_loses_packets_needs_no_leader_to_close, as_primary),
        cmocka_unit_test_setup(test_a_host_that_loses_packets_stays_closed_while_its_server_is_repaired,
                               as_standby),
        cmocka_unit_test_setup(test_a_primary_that_loses_packets_stays_open_while_it_commits, as_primary),
        cmocka_unit_test_setup(test_a_pooler_that_holds_no_client_waits_only_for_the_hook_to_start,
                               as_primary),
        cmocka_unit_test_setup(test_a_route_to_the_old_primary_closes_until_it_is_corrected, as_primary),
        cmocka_unit_test_setup(test_a_takeover_closes_it_whatever_the_former_leader_says, as_primary),
        cmocka_unit_test_setup(test_a_takeover_that_only_the_former_leader_has_seen_closes_it, as_primary),
        cmocka_unit_test_setup(test_the_new_primarys_agent_is_evidence_enough, as_primary),
        cmocka_unit_test_setup(test_the_hook_gets_its_turn_however_long_the_new_primary_takes_to_settle,
                               as_primary),
        cmocka_unit_test_setup(test_no_hook_is_awaited_from_a_dead_controller, as_primary),
        cmocka_unit_test_setup(test_a_running_hook_gets_more_time, as_standby),
        cmocka_unit_test_setup(test_an_isolated_primary_closes_within_five_seconds_and_opens_again,
                               as_primary),
        cmocka_unit_test_setup(test_a_primary_that_commits_stays_open_without_controllers_and_agents,
                               as_primary),
        cmocka_unit_test_setup(test_a_standby_that_streams_stays_open_without_controllers_and_agents,
                               as_standby),
        cmocka_unit_test_setup(test_reads_go_on_while_the_primary_is_down_for_everybody, as_standby),
        cmocka_unit_test_setup(test_a_host_that_alone_cannot_reach_the_primary_closes, as_standby),
        cmocka_unit_test_setup(test_after_a_boot_the_route_has_to_be_confirmed, as_standby),
        cmocka_unit_test_setup(test_an_agent_that_has_just_started_closes_nothing, as_primary),
        cmocka_unit_test_setup(test_a_route_that_an_operator_has_set_stays_open, as_standby),
        cmocka_unit_test(test_a_server_is_found_in_any_list_of_hosts),
        cmocka_unit_test(test_the_first_write_pool_gives_the_route),
        cmocka_unit_test(test_only_plain_entries_are_rerouted),
        cmocka_unit_test(test_pgbouncers_error_is_shown_without_a_password),
        cmocka_unit_test_setup(test_an_isolated_server_closes_only_while_it_cannot_commit, as_primary),
        cmocka_unit_test_setup(test_a_hung_server_closes_once_it_is_replaced_and_opens_as_a_standby,
                               as_primary),
        cmocka_unit_test_setup(test_a_replaced_primary_is_left_without_a_word_from_its_host, as_standby),
        cmocka_unit_test_setup(test_a_replaced_primary_keeps_its_readers_as_a_standby, as_primary),
        cmocka_unit_test_setup(test_a_fenced_server_closes, as_primary),
        cmocka_unit_test_setup(test_a_server_that_may_be_the_successor_stays_open, as_primary),
        cmocka_unit_test_setup(test_only_ordinary_sessions_over_tcp_are_reset, as_primary),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
