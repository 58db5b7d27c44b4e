#include <jansson.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "api_world.h"
#include "base/clock.h"

#define CLUSTER   "/v1/clusters/main"
#define LONG_NAME "0123456789012345678901234567890123456789" /* No name is longer. */

struct reply {
    int status; /* 0: not answered yet. */
    char *body;
    json_t *json; /* NULL: it is text. */
};

static void on_answer(void *ctx, int status, const char *body)
{
    struct reply *reply = ctx;
    assert_int_equal(reply->status, 0);
    reply->status = status;
    reply->body = strdup(body);
    reply->json = json_loads(body, 0, NULL);
}

static void start_call(struct world *world, const char *role, const char *request, const char *body,
                       struct reply *reply)
{
    struct api_call call = {.caller = "alice", .body = body, .length = body == NULL ? 0 : strlen(body)};
    char path[256], query[256] = "";
    /* "GET /path?a=b" */
    assert_true(sscanf(request, "%7s %255[^?]?%255[^\t]", call.method, path, query) >= 2);
    (void)snprintf(call.role, sizeof call.role, "%s", role);
    (void)snprintf(call.path, sizeof call.path, "%s", path);
    for (char *c = query; *c != '\0'; c++) {
        *c = *c == '&' ? '\n' : *c;
    }
    (void)snprintf(call.query, sizeof call.query, "%s", query);
    *reply = (struct reply){0};
    api_handle(world->api, &call, on_answer, reply);
}

static void forget(struct reply *reply)
{
    free(reply->body);
    json_decref(reply->json);
}

/* One answer that must come at once. @expected is a status and, behind it, text that must be in the body. */
static void expect(struct world *world, const char *role, const char *request, const char *body, int status,
                   const char *text)
{
    struct reply reply;
    start_call(world, role, request, body, &reply);
    if (reply.status != status || strstr(reply.body, text) == NULL) {
        fail_msg("%s %s: %d %s", role, request, reply.status, reply.body);
    }
    forget(&reply);
}

/* Value of a member such as "nodes/1/role", as text. */
static void expect_member(struct world *world, const char *request, const char *path, const char *expected)
{
    struct reply reply;
    char name[64];
    start_call(world, "viewer", request, NULL, &reply);
    json_t *at = reply.json;
    for (const char *c = path; *c != '\0'; c += strspn(c, "/")) {
        size_t length = strcspn(c, "/");
        (void)snprintf(name, sizeof name, "%.*s", (int)length, c);
        at = json_is_array(at) ? json_array_get(at, strtoul(name, NULL, 10)) : json_object_get(at, name);
        c += length;
    }
    char *text =
        json_is_string(at) ? strdup(json_string_value(at)) : json_dumps(at, JSON_ENCODE_ANY | JSON_COMPACT);
    if (text == NULL || strcmp(text, expected) != 0) {
        fail_msg("%s: %s is %s, not %s", request, path, text == NULL ? "missing" : text, expected);
    }
    free(text);
    forget(&reply);
}

/* --- Who may call what */

static void test_calls_that_are_not_understood_are_refused(void **state)
{
    struct world *world = *state;
    expect(world, "operator", "GET /v1/nothing", NULL, 404, "there is nothing at /v1/nothing");
    expect(world, "operator", "GET /v1/clusters/main/", NULL, 404, "there is nothing at");
    expect(world, "operator", "GET " CLUSTER "/switchover", NULL, 400, "does not take this method");
    expect(world, "operator", "POST " CLUSTER "/switchover?too=pg2", NULL, 400, "takes to deadline dry_run");
    expect(world, "operator", "GET /v1/clusters/other", NULL, 404, "there is no cluster other");
    expect(world, "viewer", "GET " CLUSTER "/history/9", NULL, 404, "there is no recovery 9");
    expect(world, "operator", "POST " CLUSTER "/nodes/" LONG_NAME "1/fence", NULL, 404,
           "there is nothing at");
    expect(world, "operator", "GET /v1/clusters/\xff", NULL, 400, "must be UTF-8");
    expect(world, "operator", "POST " CLUSTER "/pause?reason=\xfc", NULL, 400, "must be UTF-8");
    assert_int_equal(world->request.kind, REQUEST_NONE);
}

static void test_what_is_asked_takes_the_role_for_it(void **state)
{
    struct world *world = *state;
    expect(world, "", "GET " CLUSTER, NULL, 403, "this requires a client certificate");
    expect(world, "viewer", "GET " CLUSTER, NULL, 200, "");
    expect(world, "viewer", "POST " CLUSTER "/switchover", NULL, 403, "alice has the role viewer");
    expect(world, "controller", "POST /v1/apply", "", 403, "operator");
    expect(world, "", "GET /livez", NULL, 200, "ok");
    expect(world, "", "GET /metrics", NULL, 200, "pgregent_node_up{cluster=\"main\",node=\"pg1\"} 1\n");
    expect(world, "", "GET " CLUSTER "/nodes/pg1/primary", NULL, 200, "");
    assert_int_equal(world->request.kind, REQUEST_NONE);
}

/* --- What is shown */

static void test_status_shows_the_cluster(void **state)
{
    struct world *world = *state;
    expect_member(world, "GET " CLUSTER, "phase", "steady");
    expect_member(world, "GET " CLUSTER, "primary", "pg1");
    expect_member(world, "GET " CLUSTER, "leader", "c1");
    expect_member(world, "GET " CLUSTER, "term", "4");
    expect_member(world, "GET " CLUSTER, "rule/names", "[\"pg2\",\"pg3\"]");
    expect_member(world, "GET " CLUSTER, "failover_ready/ready", "true");
    expect_member(world, "GET " CLUSTER, "nodes/0/role", "primary");
    expect_member(world, "GET " CLUSTER, "nodes/2/replay_lsn", "0/4000000");
    expect_member(world, "GET " CLUSTER, "nodes/2/receive_lsn", "0/4000010");
    expect_member(world, "GET " CLUSTER, "nodes/2/lag_bytes", "16777216");
    expect_member(world, "GET " CLUSTER, "recovery", "null");
    expect_member(world, "GET /v1/clusters", "0/cluster", "main");
    expect_member(world, "GET /v1/controllers", "controllers/1/name", "c2");
}

static void test_status_names_what_is_not_as_it_should_be(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    world_see(world, PG2, VERDICT_DOWN, 0x5000000);
    record->nodes[PG3].duty = DUTY_RECLONE;
    expect_member(world, "GET " CLUSTER, "nodes/1/role", "down");
    expect_member(world, "GET " CLUSTER, "nodes/2/role", "quarantined");
    expect_member(world, "GET " CLUSTER, "failover_ready/ready", "false");
    expect_member(world, "GET " CLUSTER, "phase", "not-ready");
    record->nodes[PG2].fenced = true;
    expect_member(world, "GET " CLUSTER, "nodes/1/role", "fenced");
    record->rules[0].acks = 0;
    expect_member(world, "GET " CLUSTER, "phase", "degraded");
    record->paused = true;
    (void)strcpy(record->pause_reason, "new disks");
    expect_member(world, "GET " CLUSTER, "phase", "paused");
    expect_member(world, "GET " CLUSTER, "warnings", "[\"paused: new disks\"]");
    world->core.seen[PG3].observation.settings_damaged = true;
    expect(world, "viewer", "GET " CLUSTER, NULL, 200,
           "\"pg3: there is an error in PostgreSQL's configuration");
    world->core.leads = true;
    (void)strcpy(world->raft.group, "8bbf");
    (void)strcpy(world->core.seen[PG3].observation.stamp, "8bbf/main/pg3/e900/r1");
    expect(world, "viewer", "GET " CLUSTER, NULL, 200,
           "\"pg3 obeys decisions that the controllers have lost");
    world->raft.n_peers = 1;
    world->raft.peers[0] = (struct raftlog_peer_status){.member = {.id = 2, .name = "c2"},
                                                        .voter = true,
                                                        .connected = true,
                                                        .certificate_expiry_ms = clock_wall_ms() + 90000000};
    expect(world, "viewer", "GET " CLUSTER, NULL, 200, "the certificate of c2 expires in 1 day");
    expect(world, "viewer", "GET " CLUSTER, NULL, 200,
           "\"warnings\":[\"2 controllers have no quorum if either fails");
    expect_member(world, "GET " CLUSTER "/explain", "evidence/1/message", "connection refused");
}

static void test_status_names_the_setting_after_two_clones_that_lacked_wal(void **state)
{
    struct world *world = *state;
    struct node *node = &world->core.record.nodes[PG3];
    node->duty = DUTY_RECLONE;
    node->duty_epoch = world->core.record.epoch;
    (void)strcpy(node->duty_why, "after two clones, pg1 has already removed WAL that this standby needs");
    expect(world, "viewer", "GET " CLUSTER, NULL, 200, "raise max_slot_wal_keep_size");
}

static void test_writes_are_judged_by_the_setting_in_force(void **state)
{
    struct world *world = *state;
    static const struct {
        const char *reported, *shown, *acks, *accepted;
    } cases[] = {
        {"ANY 1 (a, b)", "ANY 1 (a, b)", "1", "true"},
        {"", "", "0", "true"},
        {", but ANY 1 (a) in the file", "", "0", "true"},
        {"first 3 (a, b, c)", "first 3 (a, b, c)", "3", "false"},
        {"2(a, b)", "2(a, b)", "2", "true"},
        {"3, anyone", "3, anyone", "1", "true"},
    };
    world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        (void)snprintf(world->core.seen[PG1].observation.sync_names, LIST_SIZE, "%s", cases[i].reported);
        expect_member(world, "GET " CLUSTER, "writes/synchronous_standby_names", cases[i].shown);
        expect_member(world, "GET " CLUSTER, "writes/acks", cases[i].acks);
        expect_member(world, "GET " CLUSTER, "writes/accepted", cases[i].accepted);
        expect(world, "viewer", "GET " CLUSTER, NULL, 200, "was changed outside pgregent");
    }
    world_see(world, PG2, VERDICT_DOWN, 0); /* Their walsenders have not noticed yet. */
    world_see(world, PG3, VERDICT_DOWN, 0);
    expect_member(world, "GET " CLUSTER, "writes/accepted", "null");
    world->core.now_ms += 60000;
    expect_member(world, "GET " CLUSTER, "writes/synchronous_standby_names", "null");
}

static void test_readiness_is_the_same_everywhere(void **state)
{
    struct world *world = *state;
    static const char metric[] = "pgregent_failover_ready{cluster=\"main\"} 0\n";
    world->readiness = (struct readiness){
        .reason = "pg2 lacks a grant", .n_warnings = 1, .warnings = {{.problem.message = "fsync is off"}}};
    expect_member(world, "GET " CLUSTER, "failover_ready/reason", "pg2 lacks a grant");
    expect_member(world, "GET " CLUSTER, "warnings", "[\"fsync is off\"]");
    expect_member(world, "GET " CLUSTER "/explain", "failover_ready/ready", "false");
    expect(world, "", "GET /metrics", NULL, 200, metric);
    world->readiness = (struct readiness){0};
    world->raft.is_leader = false;
    world->raft.leader_id = 0;
    expect_member(world, "GET " CLUSTER, "failover_ready/ready", "false");
    expect(world, "", "GET /metrics", NULL, 200, metric);
}

static void report_slots(struct reconciler_report *report)
{
    report_member(report, "slots", json_pack("[s]", "cdc"));
    report_member(report, "primary", json_string("pg9"));
    report_node_member(report, "pg2", "lag_seconds", json_real(0.5));
    report_node_member(report, "gone", "lag_seconds", json_real(1));
    problem_list_add(report->problems, REPORT_NOTICE, NULL, PROBLEM(.message = "a notice"));
    problem_list_add(report->problems, REPORT_ERROR, "pg2", PROBLEM(.message = "an error"));
    report_gauge(report, "pgregent_a", "First.", json_pack("{s:s}", "slot", "x\"\\\n"), 1);
    report_gauge(report, "pgregent_b", "Second.", NULL, 0.25);
    report_gauge(report, "pgregent_a", "First.", json_pack("{s:s}", "slot", "y"), 2);
}

static void test_reconcilers_add_to_status_and_metrics(void **state)
{
    struct world *world = *state;
    world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
    world->raft.peers[1].connected = false;
    world->report = report_slots;
    expect_member(world, "GET " CLUSTER, "slots/0", "cdc");
    expect_member(world, "GET " CLUSTER, "primary", "pg1");
    expect_member(world, "GET " CLUSTER, "nodes/1/lag_seconds", "0.5");
    expect_member(world, "GET " CLUSTER, "problems/0/message", "an error");
    expect_member(world, "GET " CLUSTER, "problems/1/message", "controller c3 is down");
    expect_member(world, "GET " CLUSTER, "problems/2/message", "a notice");
    expect(world, "", "GET /metrics", NULL, 200, "pgregent_problems{cluster=\"main\",level=\"error\"} 1\n");
    expect(world, "", "GET /metrics", NULL, 200,
           "# HELP pgregent_a First.\n# TYPE pgregent_a gauge\n"
           "pgregent_a{cluster=\"main\",slot=\"x\\\"\\\\\\n\"} 1\n"
           "pgregent_a{cluster=\"main\",slot=\"y\"} 2\n"
           "# HELP pgregent_b Second.\n# TYPE pgregent_b gauge\n"
           "pgregent_b{cluster=\"main\"} 0.25\n");
}

static void test_poolers_show_the_redirection_of_this_epoch(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    world->config.hooks[world->config.n_hooks++] =
        (struct hook_config){.name = "pool", .events = 1U << HOOK_SWITCH, .run_on = RUN_ON_EVERY};
    record->settings.frontends[record->settings.n_frontends++] = (struct frontend_spec){.name = "app"};
    const struct hook_result runs[] = {
        {.name = "pool@c1", .event = HOOK_SWITCH, .epoch = 7, .done = true},
        {.name = "pool@c2", .event = HOOK_RESUME, .epoch = 7, .output = "timeout"},
        {.name = "pool@c2", .event = HOOK_SWITCH, .epoch = 7, .done = true},
        {.name = "pool@c3", .event = HOOK_SWITCH, .epoch = 6, .done = true},
        {.name = "frontend:app", .event = HOOK_SWITCH, .epoch = 7, .done = true}};
    (void)memcpy(record->ledger, runs, sizeof runs);
    record->n_ledger = sizeof runs / sizeof runs[0];
    expect_member(world, "GET " CLUSTER, "poolers/0/state", "done");
    expect_member(world, "GET " CLUSTER, "poolers/1/state", "retrying");
    expect_member(world, "GET " CLUSTER, "poolers/1/error", "timeout");
    expect_member(world, "GET " CLUSTER, "poolers/2/state", "none");
    expect_member(world, "GET " CLUSTER, "poolers/3/name", "app");
    expect_member(world, "GET " CLUSTER, "poolers/3/state", "done");
}

static void test_a_frozen_controller_counts_as_down(void **state)
{
    struct world *world = *state;
    world->raft.peers[1].last_contact_ms = 10000;
    expect_member(world, "GET /v1/controllers", "controllers/2/connected", "true");
    expect_member(world, "GET /v1/controllers", "controllers/2/up", "false");
    expect(world, "viewer", "GET " CLUSTER, NULL, 200, "controller c3 is down");
}

static void test_history_shows_each_step(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    record->n_history = 1;
    record->history[0] = (struct recovery){.id = 3,
                                           .step = STEP_CLOSED,
                                           .epoch = 7,
                                           .attempts = 2, /* It was rolled back. */
                                           .cause = "pg3 is down",
                                           .began_ms = 1000,
                                           .n_frozen = 1,
                                           .frozen = {{"pg1", 7, {3, 0x4000000}}},
                                           .step_time_ms = {[STEP_BEGUN] = 1000, [STEP_REVOKED] = 1120}};
    record->n_ledger = 3;
    record->ledger[0] =
        (struct hook_result){.name = "vip", .event = HOOK_SWITCH, .epoch = 5, .done = true, .time_ms = 5};
    record->ledger[1] =
        (struct hook_result){.name = "pooler", .event = HOOK_PAUSE, .epoch = 6, .final = true, .time_ms = 6};
    record->ledger[2] = (struct hook_result){
        .name = "vip", .event = HOOK_SWITCH, .epoch = 7, .output = "no\xe9", .time_ms = 7};
    expect_member(world, "GET " CLUSTER "/history", "0/id", "3");
    expect_member(world, "GET " CLUSTER "/history/3", "steps/1",
                  "{\"step\":\"revoked\",\"time\":\"1970-01-01T00:00:01.120Z\",\"after_ms\":120}");
    expect_member(world, "GET " CLUSTER "/history/3", "positions/0/lsn", "0/4000000");
    expect_member(world, "GET " CLUSTER "/history/3", "hooks/0/event", "pause");
    expect_member(world, "GET " CLUSTER "/history/3", "hooks/1/output", "no?");
    expect_member(world, "GET " CLUSTER "/hooks", "0/state", "done");
    expect_member(world, "GET " CLUSTER, "hooks/1",
                  "{\"name\":\"vip\",\"event\":\"switch\",\"epoch\":7,\"state\":\"retrying\"}");
}

/* --- Balancers */

static void expect_checks(struct world *world, const char *node, const char *expected)
{
    static const char *const checks[] = {"primary", "replica", "read-only", "sync", "async", "health"};
    char passed[64] = "", path[96];
    for (size_t i = 0; i < sizeof(checks) / sizeof(checks[0]); i++) {
        struct reply reply;
        (void)snprintf(path, sizeof path, "GET " CLUSTER "/nodes/%s/%s", node, checks[i]);
        start_call(world, "", path, NULL, &reply);
        assert_true(reply.status == 200 || reply.status == 503);
        if (reply.status == 200) {
            (void)strcat(strcat(passed, " "), checks[i]);
        }
        forget(&reply);
    }
    assert_string_equal(passed, expected);
}

static void test_balancers_are_sent_where_they_should_go(void **state)
{
    struct world *world = *state;
    world->core.record.rules[0].n_names = 1; /* pg3 is asynchronous. */
    expect_checks(world, "pg1", " primary read-only health");
    expect_checks(world, "pg2", " replica read-only sync health");
    expect_checks(world, "pg3", " replica read-only async health");
    expect(world, "", "GET " CLUSTER "/nodes/pg3/replica?lag=16MB", NULL, 200, "");
    expect(world, "", "GET " CLUSTER "/nodes/pg3/replica?lag=1MB", NULL, 503, "");
    expect(world, "", "GET " CLUSTER "/nodes/pg3/replica?lag=much", NULL, 400, "expected a size");
    expect(world, "", "GET " CLUSTER "/nodes/pg9/replica", NULL, 404, "main has no node pg9");

    world_see(world, PG1, VERDICT_DOWN, 0x5000000);
    expect_checks(world, "pg1", "");
    /* Promoted, but not committed: no writes yet. */
    world->core.record.recovery = (struct recovery){.id = 1, .step = STEP_PROMOTED, .candidate = PG2};
    world->core.attached = 0;
    expect_checks(world, "pg2", " health");
}

static void test_without_a_leader_balancers_get_the_last_answer(void **state)
{
    struct world *world = *state;
    world->raft.is_leader = false;
    world->raft.leader_id = 0;
    uv_sleep(2); /* The milliseconds without one count. */
    for (uint32_t node = PG1; node < NODES; node++) {
        world_see(world, node, VERDICT_DOWN, 0); /* This controller is cut off from everything. */
    }
    expect_checks(world, "pg1", " primary read-only health");
    expect_checks(world, "pg2", " replica read-only sync health");
    expect(world, "", "GET /readyz", NULL, 503, "no leader");
    expect(world, "", "GET /leader", NULL, 503, "follower");
}

/* --- Changes */

static void test_requests_reach_the_core_in_its_words(void **state)
{
    struct world *world = *state;
    static const struct {
        const char *call;
        enum request_kind kind;
        const char *node, *text;
        uint64_t duration_ms;
        bool flag;
    } cases[] = {
        {"POST " CLUSTER "/switchover?to=pg2&deadline=20s", REQUEST_SWITCHOVER, "pg2", "", 20000, false},
        {"POST " CLUSTER "/switchover?dry_run=true", REQUEST_SWITCHOVER, "", "", 0, true},
        {"POST " CLUSTER "/failover?accept_data_loss=true", REQUEST_FAILOVER, "", "", 0, true},
        {"POST " CLUSTER "/pause?reason=new disks&for=10min", REQUEST_PAUSE, "", "new disks", 600000, false},
        {"POST " CLUSTER "/switchover?to=&deadline=", REQUEST_SWITCHOVER, "", "", 0, false},
        {"POST " CLUSTER "/pause?reason=x&for=0s", REQUEST_PAUSE, "", "x", 0, false},
        {"POST " CLUSTER "/resume", REQUEST_RESUME, "", "", 0, false},
        {"POST " CLUSTER "/forget?release=true", REQUEST_FORGET, "", "", 0, true},
        {"POST " CLUSTER "/nodes/pg3/rejoin", REQUEST_REJOIN, "pg3", "", 0, false},
        {"POST " CLUSTER "/nodes/pg3/drain", REQUEST_DRAIN, "pg3", "", 0, true},
        {"POST " CLUSTER "/nodes/pg3/drain?undo=true", REQUEST_DRAIN, "pg3", "", 0, false},
        {"POST " CLUSTER "/hooks/vip/retry", REQUEST_RETRY_HOOK, "", "vip", 0, false},
        {"POST " CLUSTER "/hooks/" LONG_NAME "@" LONG_NAME "/retry", REQUEST_RETRY_HOOK, "",
         LONG_NAME "@" LONG_NAME, 0, false},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        expect(world, "operator", cases[i].call, NULL, 200, "version 8");
        assert_int_equal(world->request.kind, cases[i].kind);
        assert_string_equal(world->request.cluster, "main");
        assert_string_equal(world->request.operator_name, "alice");
        assert_string_equal(world->request.node, cases[i].node);
        assert_string_equal(world->request.text, cases[i].text);
        assert_int_equal(world->request.duration_ms, cases[i].duration_ms);
        assert_int_equal(world->request.flag, cases[i].flag);
    }
    expect(world, "operator", "POST " CLUSTER "/hooks/vip/run?event=switch", NULL, 200, "");
    assert_int_equal(world->request.event, HOOK_SWITCH);
    expect(world, "operator", "POST " CLUSTER "/hooks/vip/run?event=veto", NULL, 400,
           "expected one of switch, resume, replicas, notify");
    expect(world, "operator", "POST " CLUSTER "/hooks/vip/run?event=fence", NULL, 400,
           "The other events run only as part of a failover");
    expect(world, "operator", "POST " CLUSTER "/hooks/vap/run?event=switch", NULL, 404,
           "has no hook vap for switch of main");
    world->core.record.recovery.id = 5;
    expect(world, "operator", "POST " CLUSTER "/switchover", NULL, 200, "\"recovery\":5");
}

static void test_a_refusal_says_why_and_where(void **state)
{
    struct world *world = *state;
    expect(world, "operator", "POST " CLUSTER "/pause", NULL, 400, "a pause needs a reason");
    expect(world, "operator", "POST " CLUSTER "/switchover?deadline=5", NULL, 400, "expected a duration");
    assert_int_equal(world->request.kind, REQUEST_NONE);
    world->code = ERR_REFUSED;
    world->text = "it is the primary already";
    expect(world, "operator", "POST " CLUSTER "/switchover?to=pg1", NULL, 409,
           "{\"code\":\"REFUSED\",\"message\":\"it is the primary already\",\"node\":\"pg1\",");
    world->code = ERR_UNKNOWN;
    expect(world, "operator", "POST " CLUSTER "/switchover", NULL, 504, "\"code\":\"UNKNOWN\"");
}

/* --- Arguments */

static void test_arguments_in_a_body_are_honoured(void **state)
{
    struct world *world = *state;
    static const char *const dry_runs[] = {
        "{\"to\": \"pg3\", \"dry_run\": true}",
        "\xef\xbb\xbf {\"dry_run\": true, \"to\": \"pg3\", \"deadline\": null, \"skip_hooks\": []}\r\n",
        "to=pg%33&&dry_run=True\n",
    };
    for (size_t i = 0; i < sizeof dry_runs / sizeof dry_runs[0]; i++) {
        world->request = (struct request){0};
        expect(world, "operator", "POST " CLUSTER "/switchover", dry_runs[i], 200, "\"recovery\":null");
        assert_true(world->request.flag);
        assert_string_equal(world->request.node, "pg3");
    }
    expect(world, "operator", "POST " CLUSTER "/pause?for=60s", "{\"reason\": \"a & b\", \"for\": \"1min\"}",
           200, "");
    assert_string_equal(world->request.text, "a & b");
    assert_int_equal(world->request.duration_ms, 60000);
    expect(world, "operator", "POST " CLUSTER "/failover", "{\"committed_epoch\": 7}", 200, "");
    assert_int_equal(world->request.committed_epoch, 7);
    expect(world, "operator", "POST " CLUSTER "/nodes/pg3/drain", "{\"undo\": true}", 200, "");
    assert_false(world->request.flag);
    expect(world, "operator", "POST " CLUSTER "/resume", "{}", 200, "");
    expect(world, "operator", "POST " CLUSTER "/resume", "null", 200, "");
    expect(world, "", "GET " CLUSTER "/nodes/pg3/replica", "{\"lag\": \"1MB\"}", 503, "no");
}

static void test_unclear_arguments_are_refused(void **state)
{
    struct world *world = *state;
    static const struct {
        const char *call, *body, *message;
    } cases[] = {
        {"switchover", "{\"dryrun\": true}", "unknown argument \\\"dryrun"},
        {"switchover", "{\"dry_run\": \"true\"}", "dry_run has the wrong JSON type"},
        {"switchover", "{\"dry_run\": 1}", "dry_run has the wrong JSON type"},
        {"switchover", "{\"dry_run\": null}", "dry_run has the wrong JSON type"},
        {"switchover", "{\"deadline\": 30}", "deadline has the wrong JSON type"},
        {"switchover", "{\"skip_hooks\": [1]}", "skip_hooks has the wrong JSON type"},
        {"switchover", "{\"dry_run\": true, \"dry_run\": false}", "duplicate"},
        {"switchover", "{\"dry_run\": true", "not valid JSON"},
        {"switchover", "{} {\"dry_run\": true}", "not valid JSON"},
        {"switchover", "[{\"dry_run\": true}]", "must be a JSON object"},
        {"switchover", "dry_run: true", "neither a JSON object nor"},
        {"switchover", "to=pg2%00", "neither a JSON object nor"},
        {"switchover", "to=pg%2", "neither a JSON object nor"},
        {"switchover", "to=%ff", "to must be UTF-8"},
        {"switchover", "--x\r\nContent-Disposition: form-data; name=\"dry_run\"\r\n\r\ntrue",
         "unknown argument"},
        {"switchover?dry_run=false", "{\"dry_run\": true}", "different values"},
        {"switchover?dry_run=false&dry_run=true", "", "more than once"},
        {"switchover?dry_run=1", "", "expected true or false"},
        {"switchover?dry_run", "", "expected true or false"},
        {"switchover?dry_run=", "", "expected true or false"},
        {"switchover?to=" LONG_NAME "1", "", "the limit is 40"},
        {"switchover?skip_hooks=vip,", "", "separated by commas"},
        {"failover?committed_epoch=4294967303", "", "expected a number"},
        {"failover", "{\"committed_epoch\": -1}", "expected a number"},
        {"failover", "{\"dry_run\": true}", "unknown argument"},
        {"pause?reason=x&for=soon", "", "expected a duration"},
        {"pause", "{\"reason\": \"x\\nfor=1s\"}", "a single line"},
        {"pause", "reason=" LONG_NAME LONG_NAME LONG_NAME LONG_NAME LONG_NAME LONG_NAME LONG_NAME,
         "the limit is 255"},
        {"resume", "{\"reason\": \"x\"}", "takes none"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char call[160];
        (void)snprintf(call, sizeof call, "POST " CLUSTER "/%s", cases[i].call);
        expect(world, "operator", call, cases[i].body, 400, cases[i].message);
    }
    assert_int_equal(world->request.kind, REQUEST_NONE);
}

static void test_the_parts_of_an_answer_stay_apart(void **state)
{
    struct world *world = *state;
    struct reply reply;
    world->delays = true;
    start_call(world, "operator", "POST " CLUSTER "/switchover?to=pg2", NULL, &reply);
    world->done(world->ctx, ERR_REFUSED,
                PROBLEM("node_down", "pg3", "pg3 is down", "It is needed.", "Start it."));
    world->done = NULL;
    json_t *expected = json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:s}", "code", "REFUSED", "node", "pg2",
                                 "reason_code", "node_down", "subject", "pg3", "message", "pg3 is down",
                                 "detail", "It is needed.", "hint", "Start it.");
    assert_int_equal(reply.status, 409);
    assert_true(json_equal(reply.json, expected));
    json_decref(expected);
    forget(&reply);

    start_call(world, "operator", "POST " CLUSTER "/resume", NULL, &reply);
    world->done(world->ctx, ERR_OK,
                PROBLEM("failed_recently", "pg2", "version 7; warning: pg2 failed", "pg2 failed", NULL));
    world->done = NULL;
    const json_t *warning = json_object_get(reply.json, "warning");
    assert_string_equal(json_string_value(json_object_get(warning, "reason_code")), "failed_recently");
    assert_string_equal(json_string_value(json_object_get(warning, "message")), "pg2 failed");
    forget(&reply);
}

static void test_draining_the_last_standby_warns(void **state)
{
    struct world *world = *state;
    world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
    world->core.record.nodes[PG3].drained = true;
    expect(world, "operator", "POST " CLUSTER "/nodes/pg3/drain", NULL, 200, "\"warning\":null");
    world->core.record.nodes[PG2].drained = true;
    expect(world, "operator", "POST " CLUSTER "/nodes/pg2/drain", NULL, 200,
           "without pg2, 0 of the 1 required");
}

static void test_a_specification_may_come_with_arguments(void **state)
{
    struct world *world = *state;
#define IN_JSON "\"specification\": \"cluster: main\\nnodes: [{name: pg1, host: a}, {name: pg2, host: b}]\""
    expect(world, "operator", "POST /v1/apply", "{" IN_JSON ", \"dry_run\": true}", 200, "\"applied\":false");
    expect(world, "operator", "POST /v1/apply", "{" IN_JSON ", \"dry\": true}", 400,
           "\"reason_code\":\"unknown_argument\"");
    expect(world, "operator", "POST /v1/apply", "{\"cluster\": \"main\", \"dry_run\": true}", 400, "dry_run");
    assert_int_equal(world->request.kind, REQUEST_NONE);
    expect(world, "operator", "POST /v1/apply", "{" IN_JSON "}", 200, "\"applied\":true");
}

/* Release 0.1.0 ignores the body, and takes any flag that is not exactly "true" for false. */
static void test_a_follower_forwards_arguments_in_the_query(void **state)
{
    struct world *world = *state;
    world->raft.is_leader = false;
    world->raft.leader_id = 2;
    world->leader_status = 200;
    world->leader_body = "{}";
    expect(world, "operator", "POST " CLUSTER "/switchover?dry_run=TRUE",
           "{\"to\": \"pg3\", \"deadline\": \"1min\", \"skip_hooks\": [\"a\", \"b\"]}", 200, "");
    assert_string_equal(world->forwarded.query, "dry_run=true\nto=pg3\ndeadline=60000ms\nskip_hooks=a,b");
    assert_int_equal(world->forwarded.length, 0);
}

static void test_only_existing_hooks_and_frontends_are_skipped(void **state)
{
    struct world *world = *state;
    world->core.record.settings.n_frontends = 1;
    (void)strcpy(world->core.record.settings.frontends[0].name, "pool");
    expect(world, "operator", "POST " CLUSTER "/switchover?skip_hooks=vip,poll", NULL, 404, "cannot skip");
    assert_int_equal(world->request.kind, REQUEST_NONE);
    expect(world, "operator", "POST " CLUSTER "/switchover?skip_hooks=vip,pool", NULL, 200, "");
    assert_string_equal(world->request.skip_hooks, "vip,pool");
}

#define SPEC                                                                                                 \
    "cluster: main\n"                                                                                        \
    "nodes: [{name: pg1, host: 10.0.1.1}, {name: pg2, host: 10.0.1.2}, {name: pg3, host: 10.0.1.3}]\n"

static void test_apply_says_what_changes_and_needs_what_is_missing(void **state)
{
    struct world *world = *state;
    expect(world, "operator", "POST /v1/apply?file=main.yaml", "cluster: Main\n", 400,
           "main.yaml:1: cluster: expected");
    expect(world, "operator", "POST /v1/apply", "cluster: main\nnodes: [{name: pg1, host: a}]\n", 409,
           "could never fail over");
    expect(world, "operator", "POST /v1/apply?dry_run=true", SPEC "durability: {acks: 2}\n", 200,
           "{\"key\":\"durability.acks\",\"before\":\"1\",\"after\":\"2\",\"default\":null}");
    assert_int_equal(world->request.kind, REQUEST_NONE);

    world->n_findings = 1;
    world->findings[0] =
        (struct finding){.node = "pg4", .level = FINDING_ERROR, .what = "pg_monitor is not granted"};
    expect(world, "operator", "POST /v1/apply", SPEC, 409, "pg_monitor is not granted");
    assert_int_equal(world->request.kind, REQUEST_NONE);
    world->n_findings = 0;
    expect(world, "operator", "POST /v1/apply", SPEC, 200, "\"applied\":true");
    assert_int_equal(world->request.kind, REQUEST_APPLY);
    assert_int_equal(world->request.spec.n_nodes, 3);
    assert_false(world->request.flag);
    expect(world, "operator", "POST /v1/apply?force=true", "cluster: main\nnodes: [{name: pg1, host: a}]\n",
           200, "");
    assert_non_null(strstr(world->request.spec.settings.forced, "could never fail over"));
}

/* pg3 is in the cluster, and not as it should be. */
static void test_apply_refuses_errors_that_it_may_cause(void **state)
{
    struct world *world = *state;
    static const struct {
        const char *changes;
        int status, status_when_silent;
    } cases[] = {
        {"", 200, 200},
        {"failover: {cooldown: 1min}\n", 200, 200},
        {"durability: {acks: 0}\n", 200, 200},
        {"durability: {acks: 2}\n", 409, 200},
        {"login: {user: pgergent}\n", 409, 200},
        {"login: {dbname: postgers}\n", 409, 200},
        {"replication: {user: replicater}\n", 409, 200},
        {"  - {name: pg4, host: 10.0.1.4}\n", 409, 200},
        {"  - {name: pg3, host: 10.0.1.4}\n", 409, 409}, /* It moves. */
    };
    world->n_findings = 1;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        bool is_moved = strstr(cases[i].changes, "pg3") != NULL;
        char spec[512];
        (void)snprintf(
            spec, sizeof spec,
            "cluster: main\nnodes:\n  - {name: pg1, host: 10.0.1.1}\n  - {name: pg2, host: 10.0.1.2}\n%s%s",
            is_moved ? "" : "  - {name: pg3, host: 10.0.1.3}\n", cases[i].changes);
        for (unsigned is_silent = 0; is_silent < 2; is_silent++) {
            int status = is_silent ? cases[i].status_when_silent : cases[i].status;
            world->request.kind = REQUEST_NONE;
            world->findings[0] = (struct finding){.node = "pg3",
                                                  .level = FINDING_ERROR,
                                                  .is_silent = is_silent,
                                                  .what = "it is not as it should be"};
            expect(world, "operator", "POST /v1/apply", spec, status,
                   status == 200 ? "\"applied\":true" : "it is not as it should be");
            assert_int_equal(world->request.kind, status == 200 ? REQUEST_APPLY : REQUEST_NONE);
        }
    }
}

static void test_a_conditional_apply_loses_no_other(void **state)
{
    static const char text[] = "cluster: main\nnodes: [{name: pg1, host: a}, {name: pg2, host: b}]\n";
    static const char other[] = "cluster: other\nnodes: [{name: pg1, host: a}, {name: pg2, host: b}]\n";
    struct world *world = *state;
    struct reply reply;
    char request[64];
    start_call(world, "viewer", "GET " CLUSTER "/spec", NULL, &reply);
    (void)snprintf(request, sizeof request, "POST /v1/apply?if_revision=%s",
                   json_string_value(json_object_get(reply.json, "revision")));
    forget(&reply);
    expect(world, "operator", "POST /v1/apply?if_revision=none", text, 409, "has changed since it was read");
    expect(world, "operator", "POST /v1/apply?if_revision=none", other, 200, "");
    world->core.record.version++;
    expect(world, "operator", request, text, 200, "");

    world->delays = true;
    start_call(world, "operator", request, text, &reply);
    expect(world, "operator", "POST /v1/apply", text, 409, "\"reason_code\":\"request_running\"");
    world_reply(world);
    assert_int_equal(reply.status, 200);
    forget(&reply);

    world->core.record.nodes[PG2].spec.port++;
    expect(world, "operator", request, text, 409, "\"reason_code\":\"specification_changed\"");
}

static void test_planned_work_reaches_the_core_in_its_words(void **state)
{
    struct world *world = *state;
    const struct request *request = &world->request;
    expect(world, "operator", "POST " CLUSTER "/switchover?at=tomorrow", NULL, 400, "at: expected a time");
    expect(world, "operator", "POST " CLUSTER "/switchover?at=1970-01-01T00:00:00Z", NULL, 400, "at: expected");
    expect(world, "operator", "POST " CLUSTER "/switchover?at=2030-01-01T00:00:00Z&dry_run=true", NULL, 400,
           "cannot be combined");
    assert_int_equal(request->kind, REQUEST_NONE);
    expect(world, "operator", "POST " CLUSTER "/switchover?at=2030-01-01T01:00:00+01:00&to=pg3&deadline=5s", NULL,
           200, "\"recovery\":null");
    assert_int_equal(request->kind, REQUEST_SCHEDULE);
    assert_int_equal(request->schedule.at_ms, 1893456000000);
    assert_int_equal(request->schedule.deadline_ms, 5000);
    assert_string_equal(request->schedule.node, "pg3");
    expect(world, "operator", "POST " CLUSTER "/switchover/cancel", NULL, 200, "");
    assert_true(request->kind == REQUEST_SCHEDULE && request->schedule.at_ms == 0);
    expect(world, "operator", "POST " CLUSTER "/archive/acknowledge", NULL, 200, "");
    assert_int_equal(request->kind, REQUEST_ACKNOWLEDGE_GAP);
    expect(world, "operator", "POST " CLUSTER "/passwords/rotate", NULL, 200, "\"generation\":");
    expect(world, "viewer", "POST " CLUSTER "/passwords/rotate", NULL, 403, "");

    world->text = "{\"message\":\"planned\"}";
    expect(world, "operator", "POST " CLUSTER "/restart?node=pg2&pending=true&plan=abc", NULL, 200, world->text);
    assert_true(request->kind == REQUEST_RESTART && request->pending_only && !request->flag && !request->cancels);
    assert_string_equal(request->node, "pg2");
    assert_string_equal(request->text, "abc");
    assert_string_equal(request->operator_name, "alice");
    expect(world, "operator", "POST " CLUSTER "/restart/cancel", NULL, 200, "");
    assert_true(request->kind == REQUEST_RESTART && request->cancels);
}

static void test_check_shows_what_was_found(void **state)
{
    struct world *world = *state;
    world->n_findings = 1;
    world->findings[0] = (struct finding){.node = "pg2",
                                          .level = FINDING_WARNING,
                                          .what = "old minor version",
                                          .mend = "apt-get upgrade",
                                          .code = "minor_release_outdated",
                                          .subject = "pg2"};
    expect(
        world, "operator", "POST " CLUSTER "/check", NULL, 200,
        "{\"reason_code\":\"minor_release_outdated\",\"subject\":\"pg2\",\"message\":\"old minor version\","
        "\"detail\":null,\"hint\":\"apt-get upgrade\","
        "\"level\":\"warning\",\"node\":\"pg2\",\"what\":\"old minor version\","
        "\"mend\":\"apt-get upgrade\",\"cause\":null}");
    assert_int_equal(world->checked.n_nodes, 3);
    /* What `apply` would refuse is an error here too. */
    expect(world, "operator", "POST /v1/check", "cluster: new\nnodes: [{name: a, host: b}]\n", 200,
           "\"level\":\"error\",\"node\":null,\"what\":\"new could never fail over");
    assert_string_equal(world->checked.settings.cluster, "new");
}

static void test_controllers_are_added_and_removed(void **state)
{
    struct world *world = *state;
    expect(world, "operator", "POST /v1/controllers/c4/add?peer=10.0.0.14", NULL, 400,
           "peer: expected host:port");
    expect(world, "operator", "POST /v1/controllers/c4/add?peer=10.0.0.14:1&api=10.0.0.14:2", NULL, 200, "");
    assert_int_equal(world->change, API_MEMBER_ADD);
    assert_string_equal(world->member.name, "c4");
    assert_string_equal(world->member.api, "10.0.0.14:2");
    expect(world, "operator", "POST /v1/controllers/transfer", NULL, 200, "");
    assert_int_equal(world->change, API_MEMBER_TRANSFER);
    assert_string_equal(world->member.name, "");
}

/* --- Followers */

static void test_only_a_name_that_is_not_in_use_is_revoked(void **state)
{
    struct world *world = *state;
    expect(world, "operator", "POST /v1/revocations/pg2/add", NULL, 409, "pg2 is still a node of main");
    expect(world, "operator", "POST /v1/revocations/c2/add", NULL, 409, "c2 is still a controller");
    expect(world, "operator", "POST /v1/revocations/A.B/add", NULL, 400, "expected a host's name");
    expect(world, "viewer", "POST /v1/revocations/pg9/add", NULL, 403, "");
    expect(world, "operator", "POST /v1/revocations/pg9/restore?issued_since=100", NULL, 200, "[]");
    expect(world, "operator", "POST /v1/revocations/pg9/add", NULL, 200, "pg9");
    expect(world, "operator", "POST /v1/revocations/pg9/restore", NULL, 400, "issued_since");
    expect(world, "operator", "POST /v1/revocations/pg9/restore?issued_since=100", NULL, 200, "");
    expect(world, "viewer", "GET /v1/revocations", NULL, 200, "{\"name\":\"pg9\",\"issued_until\":99}");
}

static void test_only_one_address_is_admitted_and_only_at_format_3(void **state)
{
    struct world *world = *state;
    expect(world, "viewer", "GET /v1/clusters/main/hosts", NULL, 200, "{\"hosts\":[]}");
    expect(world, "viewer", "POST /v1/clusters/main/hosts/pg9/admit?address=10.2.0.1", NULL, 403, "");
    expect(world, "operator", "POST /v1/clusters/main/hosts/pg9/admit?address=10.2.0.0/16", NULL, 400,
           "one IP address");
    expect(world, "operator", "POST /v1/clusters/main/hosts/A.B/admit?address=10.2.0.1", NULL, 400,
           "a host's name");
    world->raft.group_format = 2;
    expect(world, "operator", "POST /v1/clusters/main/hosts/pg9/admit?address=10.2.0.1", NULL, 409,
           "upgrade_incomplete");
}

static void test_only_a_witness_passes_certificates_on_and_only_for_an_operator(void **state)
{
    struct world *world = *state;
    expect(world, "viewer", "POST /v1/certificates", "{}", 403, "");
    expect(world, "operator", "POST /v1/certificates", "{\"rotation\": \"1\"}", 409, "no witness");
}

static void test_a_follower_asks_the_leader(void **state)
{
    struct world *world = *state;
    world->raft.is_leader = false;
    world->raft.leader_id = 2;
    world->leader_status = 409;
    world->leader_body = "{\"code\":\"REFUSED\"}";
    expect(world, "operator", "POST " CLUSTER "/switchover?to=pg2", NULL, 409, "REFUSED");
    assert_string_equal(world->forwarded.path, CLUSTER "/switchover");
    assert_string_equal(world->forwarded.query, "to=pg2");
    assert_string_equal(world->forwarded.role, "operator");
    assert_string_equal(world->forwarded.caller, "alice");
    expect(world, "", "GET " CLUSTER "/nodes/pg1/primary", NULL, 200, "yes"); /* Not that. */
    /* It is told in words that it would understand. */
    world->forwarded = (struct api_call){0};
    expect(world, "operator", "POST /v1/apply?file=main.yaml", "cluster: main\n# M\xfcller\n", 400,
           "main.yaml:2: is not UTF-8");
    assert_string_equal(world->forwarded.path, "");
    /* It fell silent: reading goes on here, changing may have happened there. */
    world->leader_body = NULL;
    expect(world, "viewer", "GET " CLUSTER, NULL, 200, "\"leader\":\"c2\"");
    expect(world, "operator", "POST " CLUSTER "/switchover", NULL, 504,
           "it may have done what you asked for");
    assert_int_equal(world->request.kind, REQUEST_NONE);
}

static void test_without_a_leader_reading_goes_on(void **state)
{
    struct world *world = *state;
    world->raft.is_leader = false;
    world->raft.leader_id = 0;
    expect(world, "operator", "POST " CLUSTER "/switchover", NULL, 503, "there is no leader");
    expect_member(world, "GET " CLUSTER, "leader", "null");
    expect(world, "operator", "GET /v1/clusters/other", NULL, 503,
           "this controller does not know other"); /* Yet. */
    *world->core.cluster = '\0';                   /* As after a first start. */
    expect(world, "operator", "GET /v1/clusters", NULL, 503, "this controller does not know of any cluster");
    assert_int_equal(world->request.kind, REQUEST_NONE);
}

static void test_the_description_has_every_path(void **state)
{
    struct world *world = *state;
    struct reply reply;
    start_call(world, "viewer", "GET /v1/openapi.json", NULL, &reply);
    const json_t *paths = json_object_get(reply.json, "paths");
    const json_t *add = json_object_get(json_object_get(paths, "/v1/controllers/{controller}/add"), "post");
    assert_non_null(json_object_get(paths, "/v1/clusters/{cluster}"));
    assert_int_equal(json_array_size(json_object_get(add, "parameters")), 3);
    forget(&reply);
}

/* A core may take its time, and the daemon may be told to stop meanwhile. */
static void test_an_answer_after_the_end_harms_nobody(void **state)
{
    struct world *world = *state;
    struct reply reply;
    world->delays = true;
    start_call(world, "operator", "POST " CLUSTER "/resume", NULL, &reply);
    assert_int_equal(reply.status, 0);
    assert_int_equal(world_close(state), 0);
    assert_int_equal(reply.status, 504);
    forget(&reply);
    assert_int_equal(world_open(state), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_open, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_calls_that_are_not_understood_are_refused),
        TEST(test_what_is_asked_takes_the_role_for_it),
        TEST(test_status_shows_the_cluster),
        TEST(test_status_names_what_is_not_as_it_should_be),
        TEST(test_status_names_the_setting_after_two_clones_that_lacked_wal),
        TEST(test_writes_are_judged_by_the_setting_in_force),
        TEST(test_readiness_is_the_same_everywhere),
        TEST(test_reconcilers_add_to_status_and_metrics),
        TEST(test_poolers_show_the_redirection_of_this_epoch),
        TEST(test_a_frozen_controller_counts_as_down),
        TEST(test_history_shows_each_step),
        TEST(test_balancers_are_sent_where_they_should_go),
        TEST(test_without_a_leader_balancers_get_the_last_answer),
        TEST(test_requests_reach_the_core_in_its_words),
        TEST(test_a_refusal_says_why_and_where),
        TEST(test_arguments_in_a_body_are_honoured),
        TEST(test_unclear_arguments_are_refused),
        TEST(test_the_parts_of_an_answer_stay_apart),
        TEST(test_draining_the_last_standby_warns),
        TEST(test_a_specification_may_come_with_arguments),
        TEST(test_a_follower_forwards_arguments_in_the_query),
        TEST(test_only_existing_hooks_and_frontends_are_skipped),
        TEST(test_apply_says_what_changes_and_needs_what_is_missing),
        TEST(test_apply_refuses_errors_that_it_may_cause),
        TEST(test_a_conditional_apply_loses_no_other),
        TEST(test_planned_work_reaches_the_core_in_its_words),
        TEST(test_check_shows_what_was_found),
        TEST(test_controllers_are_added_and_removed),
        TEST(test_only_a_name_that_is_not_in_use_is_revoked),
        TEST(test_only_one_address_is_admitted_and_only_at_format_3),
        TEST(test_only_a_witness_passes_certificates_on_and_only_for_an_operator),
        TEST(test_a_follower_asks_the_leader),
        TEST(test_without_a_leader_reading_goes_on),
        TEST(test_the_description_has_every_path),
        TEST(test_an_answer_after_the_end_harms_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
