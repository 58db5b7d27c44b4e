/* The health checks of pg1, in a cluster with pg2 and pg3. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "agent/files.h"
#include "agent/health/http.h"
#include "agent/health/patroni.h"
#include "tests/unit/agent/hearing.h"

#define PEERS                                                                                                \
    "'peers': [{'name': 'pg1', 'address': 'a:1'}, {'name': 'pg2', 'address': 'b:1'}, {'name': 'pg3', 'address': 'c:1'}]"

static struct agent_config config;
static struct routing routing;
static uint64_t now_ms;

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

static void controller_says(const char *text)
{
    json_t *view = parse(text);
    hear_message(&routing, NULL, view, now_ms);
    json_decref(view);
}

static void peer_says(const char *name, const char *text)
{
    json_t *state = parse(text);
    hear_message(&routing, name, state, now_ms);
    json_decref(state);
}

static void let_evidence_expire(void)
{
    now_ms += EVIDENCE_MS + 1;
}

static void restart_agent(void)
{
    json_t *saved = save_memory(&routing);
    routing = (struct routing){.config = &config, .local = routing.local};
    load_memory(&routing, saved);
    json_decref(saved);
}

#define EXPECT(target, status) assert_int_equal(answer_check(&routing, target, now_ms), status)

/* pg1 is the primary of epoch 5, and the controllers have since gone down. */
static int set_up(void **state)
{
    (void)state;
    config = (struct agent_config){.cluster = "main", .node = "pg1"};
    routing = (struct routing){
        .config = &config,
        .local = {.is_running = true, .epoch = 5, .acks = 1, .n_heard = 2, .n_heard_sync = 2}};
    now_ms = 1000;
    controller_says("{'settled': true, 'primary': 'pg1', 'epoch': 5, " PEERS "}");
    let_evidence_expire();
    return 0;
}

static void test_a_primary_needs_its_standbys_the_leader_or_all_peers(void **state)
{
    (void)state;
    EXPECT("/primary", 200);
    routing.local.n_heard = routing.local.n_heard_sync = 0;
    EXPECT("/primary", 503);
    EXPECT("/read-only", 503);
    EXPECT("/health", 200);
    controller_says("{'settled': true, 'primary': 'pg1', 'epoch': 5}");
    EXPECT("/primary", 200);
    controller_says("{'settled': false}");
    EXPECT("/primary", 503);
    peer_says("pg2", "{'epoch': 5}");
    EXPECT("/primary", 503);
    peer_says("pg3", "{'epoch': 0}"); /* It cannot read its stamp. */
    EXPECT("/primary", 503);
    peer_says("pg3", "{'epoch': 5}");
    EXPECT("/primary", 200);
    peer_says("pg3", "{'epoch': 6}"); /* It is frozen. */
    EXPECT("/primary", 503);
}

static void test_a_fenced_or_hand_promoted_server_is_no_primary(void **state)
{
    (void)state;
    controller_says("{'settled': true, 'primary': 'pg1', 'epoch': 5}");
    routing.local.is_fenced = true;
    EXPECT("/primary", 503);
    routing.local.is_fenced = false;
    routing.local.is_unlisted = true;
    EXPECT("/primary", 503);
}

static void test_a_successor_is_remembered_until_the_node_is_promoted_again(void **state)
{
    (void)state;
    peer_says("pg2", "{'epoch': 6, 'writable': true, 'primary': true}");
    EXPECT("/primary", 503); /* Although a standby still replies. */
    restart_agent();
    EXPECT("/primary", 503);
    routing.local.epoch = 7;
    EXPECT("/primary", 200);
    peer_says("pg2", "{'epoch': 6, 'writable': true, 'primary': true}");
    EXPECT("/primary", 200);
    /* A switchover that did not stop it has left it the new epoch. */
    controller_says("{'settled': true, 'primary': 'pg3', 'epoch': 7}");
    let_evidence_expire();
    EXPECT("/primary", 503);
    routing.local.epoch = 0; /* forget --release */
    EXPECT("/primary", 200);
}

static void test_an_isolated_primary_without_standbys_passes_only_if_it_is_degraded(void **state)
{
    (void)state;
    routing.local = (struct sample){.is_running = true, .epoch = 5};
    EXPECT("/primary", 200);
    controller_says("{'settled': true, 'primary': 'pg1', 'epoch': 5, 'asynchronous': true}");
    restart_agent();
    EXPECT("/primary", 503);
    routing.local.n_heard = 1;
    EXPECT("/primary", 200);
    peer_says("pg3", "{'epoch': 6}");
    let_evidence_expire();
    EXPECT("/primary", 503);
}

static void test_a_standby_is_judged_by_what_its_primary_last_said(void **state)
{
    (void)state;
    routing.local = (struct sample){
        .is_running = true, .is_standby = true, .is_streaming = true, .epoch = 6, .lsn = 1000};
    EXPECT("/replica", 200);
    peer_says("pg2",
              "{'epoch': 6, 'writable': true, 'primary': true, 'lsn': 3048, 'standbys': {'pg1_e6': 'sync'}}");
    let_evidence_expire();
    EXPECT("/sync", 200);
    EXPECT("/quorum", 503);
    EXPECT("/async", 503);
    EXPECT("/replica?lag=2kB", 200);
    EXPECT("/replica?x&lag=1%20kB", 503);
    EXPECT("/read-only?lag=2047", 503);
    EXPECT("/replica?lag=nonsense", 200);
    EXPECT("/replica?lag=", 200);
    EXPECT("/replica?lag=10s", 503);
    EXPECT("/replica?min_lsn=0/1", 503); /* No leader vouches for its history. */
    controller_says("{'settled': true, 'primary': 'pg2', 'epoch': 6, 'streaming': true}");
    EXPECT("/replica?min_lsn=", 503);
    EXPECT("/replica?min_lsn=0%2F3E8", 200);
    EXPECT("/replica?min_lsn=0/3E9", 503);
    peer_says(
        "pg2",
        "{'epoch': 6, 'writable': true, 'primary': true, 'standbys': {'pg1_e6': 'async', 'pg1_e5': 'sync'}}");
    EXPECT("/sync", 503);
    EXPECT("/async", 200);
    peer_says("pg3", "{'epoch': 7, 'writable': true, 'primary': true}");
    EXPECT("/replica", 503); /* It has missed that failover. */
    routing.local.epoch = 7;
    EXPECT("/replica", 200);
    routing.lacks_data = true;
    EXPECT("/replica", 503);
    EXPECT("/read-only", 503);
    routing.lacks_data = false;
    routing.is_host_unfit = true;
    EXPECT("/replica", 503);
    routing.is_host_unfit = false;
    controller_says("{'settled': true, 'primary': 'pg3', 'epoch': 7, 'no_reads': true}");
    EXPECT("/replica", 503);
}

static void test_tags_apply_as_in_patroni(void **state)
{
    (void)state;
    config = (struct agent_config){.node = "pg1", .n_tags = 2, .tags = {"site=east", "noloadbalance=false"}};
    EXPECT("/primary?tag_site=west", 200);
    EXPECT("/read-only?tag_site=west", 503);
    routing.local.is_standby = true;
    EXPECT("/replica?tag_site=east", 200);
    EXPECT("/replica?tag_site=east&tag_rack=1", 503);
    (void)strcpy(config.tags[1], "noloadbalance=True");
    EXPECT("/replica", 503);
    EXPECT("/health", 200);
    EXPECT("/replicas", 404);
}

static void test_readiness_and_replication_state_need_a_stream(void **state)
{
    (void)state;
    EXPECT("/readiness", 200);
    routing.local.is_fenced = true;
    EXPECT("/readiness", 503);
    routing.local =
        (struct sample){.is_running = true, .is_standby = true, .lsn = 1000, .received_lsn = 3000};
    EXPECT("/readiness", 503);
    EXPECT("/replica?replication_state=", 200);
    EXPECT("/replica?replication_state=streaming", 503);
    EXPECT("/read-only?replication_state=streaming", 503);
    EXPECT("/replica?replication_state=in+archive+recovery", 503);
    routing.local.has_restore_command = true;
    EXPECT("/replica?replication_state=in+archive+recovery", 200);
    routing.local.is_streaming = true;
    EXPECT("/replica?replication_state=streaming", 200);
    EXPECT("/readiness", 200);
    controller_says("{'settled': true, 'primary': 'pg2', 'epoch': 6, 'no_reads': true, 'primary_lsn': 3000,"
                    " 'notes': {'max_lag': 1999}}");
    EXPECT("/readiness", 503);
    EXPECT("/readiness?lag=nonsense", 503);
    EXPECT("/readiness?lag=2000", 200);
    EXPECT("/readiness?mode=write&lag=0", 200);
}

static void expect_json(const char *target, const char *text)
{
    json_t *shown = patroni_show(&routing, target, now_ms, 1700000000000), *expected = parse(text);
    if (!json_equal(shown, expected)) {
        fail_msg("%s", json_dumps(shown, 0));
    }
    json_decref(shown);
    json_decref(expected);
}

static void test_a_node_is_shown_as_by_patroni(void **state)
{
    (void)state;
    config =
        (struct agent_config){.cluster = "main", .node = "pg1", .n_tags = 2, .tags = {"a=b=c", "d=True"}};
    routing.local =
        (struct sample){.is_running = true, .is_standby = true, .lsn = 7, .has_pending_restart = true};
    controller_says("{'settled': true, 'primary': 'pg2', 'epoch': 6, 'synchronous': true, 'quorum': true,"
                    " 'notes': {'paused': true, 'timeline': 3, 'system_identifier': '42'}}");
    now_ms += 2000;
    expect_json("/patroni",
                "{'state': 'running', 'role': 'replica', 'timeline': 3, 'sync_standby': true,"
                " 'quorum_standby': true, 'pending_restart': true, 'pause': true, 'cluster_unlocked': true,"
                " 'xlog': {'received_location': 7, 'replayed_location': 7, 'replayed_timestamp': null,"
                " 'paused': false}, 'dcs_last_seen': 1699999998, 'tags': {'a': 'b=c', 'd': true},"
                " 'database_system_identifier': '42',"
                " 'patroni': {'version': '4.1.4', 'scope': 'main', 'name': 'pg1'}}");
}

#define LEADER "{'name': 'pg1', 'role': 'leader', 'state': 'running', 'timeline': 0}"
#define NO_POSITION                                                                                          \
    "'receive_lsn': 'unknown', 'receive_lag': 'unknown', 'replay_lsn': 'unknown', 'replay_lag': 'unknown',"  \
    " 'lsn': 'unknown', 'lag': 'unknown'"

static void test_the_cluster_lists_the_agents_that_report(void **state)
{
    (void)state;
    controller_says("{'peers': [{'name': 'pg0', 'address': 'b:1', 'server': 'fd00::2 5433'}]}");
    expect_json("/cluster", "{'scope': 'main', 'members': [" LEADER "]}");
    peer_says("pg0",
              "{'epoch': 5, 'member': {'state': 'streaming', 'sync': 'quorum', 'timeline': 2,"
              " 'received': 48, 'replayed': 16, 'primary_lsn': 50, 'port': 8008, 'tags': ['a=b', 'c']}}");
    expect_json(
        "/cluster?x",
        "{'scope': 'main', 'members': [{'name': 'pg0', 'role': 'quorum_standby', 'state': 'streaming',"
        " 'api_url': 'http://[fd00::2]:8008/patroni', 'host': 'fd00::2', 'port': 5433, 'timeline': 2,"
        " 'tags': {'a': 'b'}, 'receive_lsn': '0/30', 'receive_lag': 2, 'replay_lsn': '0/10',"
        " 'replay_lag': 34, 'lsn': '0/30', 'lag': 2}, " LEADER "]}");
    controller_says("{'peers': [{'name': 'pg0', 'address': 'b:1'}]}");
    peer_says("pg0", "{'epoch': 5, 'lsn': 1}"); /* Release 0.2.0. */
    expect_json("/cluster", "{'scope': 'main', 'members': [{'name': 'pg0', 'role': 'replica',"
                            " 'state': 'running', 'timeline': 0, " NO_POSITION "}, " LEADER "]}");
    let_evidence_expire();
    expect_json("/cluster", "{'scope': 'main', 'members': [{'name': 'pg0', 'role': 'replica',"
                            " 'state': 'unknown', 'timeline': 0, " NO_POSITION "}, " LEADER "]}");
    now_ms += 30000;
    routing.local.is_fenced = true;
    controller_says("{'settled': false, 'notes': {'paused': true, 'switchover_at': 1000}}");
    expect_json("/cluster", "{'scope': 'main', 'pause': true, 'members': [{'name': 'pg1', 'role': 'replica',"
                            " 'state': 'running', 'timeline': 0, " NO_POSITION "}],"
                            " 'scheduled_switchover': {'at': '1970-01-01T00:00:01.000Z', 'from': 'pg1'}}");
}

static void test_requests_are_read_in_any_pieces(void **state)
{
    (void)state;
    static const struct {
        const char *text, *target;
        int error;
    } cases[] = {
        {"OPTIONS / HTTP/1.0\r\n\r\n", "/", 0},
        {"\r\nGET http://db:8008/replica?lag=1 HTTP/1.1\nHost: db\n\n", "/replica?lag=1", 0},
        {"POST /primary HTTP/1.1\r\n\r\n", "/primary", 501},
        {"GET /primary\r\n\r\n", NULL, 400},
        {"\x16", NULL, 400}, /* TLS on a plain port. */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct http_request request = {0};
        for (const char *at = cases[i].text; *at != '\0'; at++) {
            assert_int_equal(http_request_feed(&request, at, 1), at[1] == '\0');
        }
        assert_int_equal(request.error, cases[i].error);
        if (cases[i].target != NULL) {
            assert_string_equal(request.target, cases[i].target);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_a_primary_needs_its_standbys_the_leader_or_all_peers, set_up),
        cmocka_unit_test_setup(test_a_fenced_or_hand_promoted_server_is_no_primary, set_up),
        cmocka_unit_test_setup(test_a_successor_is_remembered_until_the_node_is_promoted_again, set_up),
        cmocka_unit_test_setup(test_an_isolated_primary_without_standbys_passes_only_if_it_is_degraded,
                               set_up),
        cmocka_unit_test_setup(test_a_standby_is_judged_by_what_its_primary_last_said, set_up),
        cmocka_unit_test_setup(test_tags_apply_as_in_patroni, set_up),
        cmocka_unit_test_setup(test_readiness_and_replication_state_need_a_stream, set_up),
        cmocka_unit_test_setup(test_a_node_is_shown_as_by_patroni, set_up),
        cmocka_unit_test_setup(test_the_cluster_lists_the_agents_that_report, set_up),
        cmocka_unit_test(test_requests_are_read_in_any_pieces),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
