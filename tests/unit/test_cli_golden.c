/* What `status` and `explain` print in each state that an operator meets, compared with tests/unit/golden/.
 * The real core, API and command line produce the text; only the observations are made up.
 *
 * After rewording a message, regenerate the files and read their diff:
 *
 *     PGREGENT_UPDATE_GOLDEN=1 meson test -C build cli_golden
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "base/file.h"
#include "base/problem_json.h"
#include "cli_run.h"
#include "cluster/reasons.h"
#include "controller/reconcilers/agents/watch.h"
#include "controller/reconcilers/fitness/status.h"
#include "controller/reconcilers/path/status.h"
#include "controller/reconcilers/reads/reconciler.h"
#include "controller/reconcilers/restart/view.h"
#include "controller/reconcilers/return/status.h"

#define NOW_MS INT64_C(1769829165000) /* 2026-01-31 03:12:45 UTC */
#define LSN    UINT64_C(0x5000000)

enum { MINUTE_MS = 60000 };

static const struct core *reported;

static void report(struct reconciler_report *ret_report)
{
    restart_report(reported, "its readers finish their transactions", ret_report);
}

static int set_up(void **state)
{
    (void)world_open(state);
    struct world *world = *state;
    struct core *core = &world->core;
    (void)snprintf(world->raft.group, sizeof world->raft.group, "8bbf");
    reported = core;
    world->report = report;
    core->leads = true;
    core->self = 1;
    core->last_tick_ms = core->now_ms;
    core->wall_ms = NOW_MS;
    core->record.rule_number = core->record.rules[0].number;
    core->record.settings.degrade_after_ms = 30000;
    core->record.settings.max_lag_bytes = 16 << 20;
    world_see(world, PG3, VERDICT_UP, LSN);
    world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
    return 0;
}

/* Lets the core decide, so that it has a reason for what it does. Commands succeed at once, except for a clone. */
static void tick(struct core *core)
{
    static struct commands commands;
    core_step(core, &(struct event){.kind = EVENT_TICK, .time_ms = NOW_MS}, core->now_ms, &commands);
    for (unsigned i = 0; i < commands.n; i++) {
        const struct command *command = &commands.list[i];
        assert_int_not_equal(command->kind, COMMAND_PROPOSE); /* The state is meant to be a lasting one. */
        if (command->kind != COMMAND_REJOIN && command->node < NODES_MAX) {
            core->tasks[command->kind][command->node].state = TASK_DONE;
        }
    }
}

static void expect_golden(struct world *world, const char *name, int status_exit_code)
{
    static char printed[3 * sizeof run.out.text];
    char path[512], *expected;
    size_t length;
    struct error err = {0};
    tick(&world->core);
    pgregent(world, status_exit_code, "status");
    assert_string_equal(run.err.text, "");
    size_t used = (size_t)snprintf(printed, sizeof printed, "$ pgregent status\n%s", run.out.text);
    pgregent(world, EXIT_DONE, "explain main");
    (void)snprintf(printed + used, sizeof printed - used, "\n$ pgregent explain main\n%s", run.out.text);

    (void)snprintf(path, sizeof path, "%s/%s.txt", GOLDEN_DIRECTORY, name);
    if (getenv("PGREGENT_UPDATE_GOLDEN") != NULL) {
        FILE *file = fopen(path, "w");
        assert_non_null(file);
        assert_true(fputs(printed, file) >= 0);
        assert_int_equal(fclose(file), 0);
    }
    assert_int_equal(file_read(path, &expected, &length, &err), ERR_OK);
    bool is_same = strcmp(printed, expected) == 0;
    free(expected);
    if (!is_same) {
        (void)fputs(printed, stderr);
        fail_msg("this differs from %s; if that is intended, run the test with PGREGENT_UPDATE_GOLDEN=1",
                 path);
    }
}

/* The synchronous set that pgregent settles on when only these standbys stream. */
static void keep_standbys(struct world *world, nodeset standbys)
{
    struct rule *rule = &world->core.record.rules[0];
    rule->n_names = 0;
    for (uint32_t node = 0; node < NODES; node++) {
        if ((standbys & NODE_BIT(node)) != 0) {
            rule->names[rule->n_names++] = node;
        }
    }
    rule->acks = rule->n_names > 0;
    world_stream(world, standbys);
}

static void test_healthy(void **state)
{
    expect_golden(*state, "healthy", EXIT_DONE);
}

static void test_one_standby_down(void **state)
{
    world_see(*state, PG3, VERDICT_DOWN, LSN);
    keep_standbys(*state, NODE_BIT(PG2));
    expect_golden(*state, "one-standby-down", EXIT_DONE);
}

static void test_commits_waiting(void **state)
{
    struct world *world = *state;
    world->core.record.settings.on_shortage = ON_SHORTAGE_BLOCK;
    world_see(world, PG2, VERDICT_DOWN, LSN);
    world_see(world, PG3, VERDICT_DOWN, LSN);
    world_stream(world, 0);
    expect_golden(world, "commits-waiting", EXIT_DONE);
}

static void test_degraded(void **state)
{
    struct world *world = *state;
    world_see(world, PG2, VERDICT_DOWN, LSN);
    world_see(world, PG3, VERDICT_DOWN, LSN);
    keep_standbys(world, 0);
    world->core.record.short_since_ms = NOW_MS - MINUTE_MS;
    expect_golden(world, "degraded", EXIT_DONE);
}

static void test_failover_blocked(void **state)
{
    struct world *world = *state;
    world_see(world, PG1, VERDICT_DOWN, LSN);
    world_see(world, PG3, VERDICT_DOWN, LSN);
    world_stream(world, 0);
    expect_golden(world, "failover-blocked", EXIT_DONE);

    world->core.record.nodes[PG3].duty = DUTY_REJOIN;
    tick(&world->core);
    pgregent(world, EXIT_DONE, "status");
    assert_non_null(strstr(run.out.text, "synchronous standby pg3 is in need of repair"));
}

static void test_one_controller_down(void **state)
{
    struct world *world = *state;
    world->raft.peers[1].connected = false;
    (void)memset(world->core.opinions[2], 0, sizeof world->core.opinions[2]);
    expect_golden(world, "one-controller-down", EXIT_DONE);
}

static void test_no_quorum(void **state)
{
    struct world *world = *state;
    world->core.leads = world->raft.is_leader = false;
    world->raft.leader_id = 0;
    for (unsigned i = 0; i < world->raft.n_peers; i++) {
        world->raft.peers[i].connected = false;
        (void)memset(world->core.opinions[i + 1], 0, sizeof world->core.opinions[i + 1]);
    }
    expect_golden(world, "no-quorum", EXIT_UNKNOWN);
}

static void test_paused(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    record->paused = true;
    record->pause_for_ms = 30 * (uint64_t)MINUTE_MS;
    record->pause_time_ms = NOW_MS - MINUTE_MS;
    world->core.pause_since_ms = world->core.now_ms - MINUTE_MS;
    (void)snprintf(record->pause_reason, sizeof record->pause_reason, "new disks");
    (void)snprintf(record->pause_operator, sizeof record->pause_operator, "alice");
    expect_golden(world, "paused", EXIT_DONE);
}

static void test_recloning(void **state)
{
    struct world *world = *state;
    world_see(world, PG3, VERDICT_DOWN, LSN);
    keep_standbys(world, NODE_BIT(PG2));
    world->core.record.nodes[PG3].duty = DUTY_RECLONE;
    expect_golden(world, "re-cloning", EXIT_DONE);
}

static void test_planned_work(void **state)
{
    struct world *world = *state;
    for (uint32_t node = PG1; node <= PG2; node++) {
        (void)snprintf(world->core.seen[node].observation.pending_restart, TEXT_SIZE, "max_connections%s",
                       node == PG1 ? "" : ",shared_buffers");
    }
    world->core.record.schedule = (struct scheduled_switchover){
        .at_ms = NOW_MS + 90 * (int64_t)MINUTE_MS, .node = "pg2", .operator_name = "alice"};
    expect_golden(world, "planned-work", EXIT_DONE);
}

static const struct restart restart_of_all = {.id = 1,
                                              .n_steps = 3,
                                              .steps = {{.node = "pg2"}, {.node = "pg3"}, {.node = "pg1"}},
                                              .n_done = 1,
                                              .primary = "pg1",
                                              .operator_name = "alice",
                                              .time_ms = NOW_MS};

static void test_restarting(void **state)
{
    struct world *world = *state;
    world->core.record.restart = restart_of_all;
    world->core.record.restart.phase = RESTART_LEAVING;
    keep_standbys(world, NODE_BIT(PG2));
    world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
    expect_golden(world, "restarting", EXIT_DONE);
}

static void test_restart_failed(void **state)
{
    struct world *world = *state;
    struct restart *restart = &world->core.record.restart;
    *restart = restart_of_all;
    (void)snprintf(restart->failure, sizeof restart->failure,
                   "pg3 is down and did not start: agent: FATAL: could not access file \"pg_cron\"");
    (void)snprintf(restart->held_node, sizeof restart->held_node, "pg3");
    (void)snprintf(restart->held, sizeof restart->held, "max_connections=50 max_wal_senders=");
    world_see(world, PG3, VERDICT_DOWN, LSN);
    keep_standbys(world, NODE_BIT(PG2));
    expect_golden(world, "restart-failed", EXIT_DONE);
}

static void report_clone(struct reconciler_report *ret_report)
{
    report_node_member(ret_report, "pg2", "lag_seconds", json_real(12.4));
    report_node_member(ret_report, "pg3", "progress",
                       json_pack("{s:s, s:s, s:I, s:I, s:i, s:i}", "operation", "clone", "phase", "copying",
                                 "bytes", (json_int_t)1200 << 20, "total_bytes", (json_int_t)4000 << 20,
                                 "bytes_per_second", 50 << 20, "remaining_seconds", 56));
}

static void test_clone_progress(void **state)
{
    struct world *world = *state;
    world->report = report_clone;
    world_see(world, PG3, VERDICT_DOWN, LSN);
    keep_standbys(world, NODE_BIT(PG2));
    world->core.record.nodes[PG3].duty = DUTY_RECLONE;
    expect_golden(world, "clone-progress", EXIT_DONE);
}

static struct path_verdict verdicts[NODES];

static void report_path(struct reconciler_report *ret_report)
{
    path_report(reported, verdicts, false, ret_report);
}

static void see_pooler(struct world *world, uint32_t node, enum path_state state, const char *detail)
{
    struct settings *settings = &world->core.record.settings;
    settings->n_frontends = NODES;
    (void)snprintf(settings->frontends[node].name, NAME_SIZE, "db%u", node + 1);
    verdicts[node] =
        (struct path_verdict){.outcome = {.state = state, .user = "pgregent_probe"}, .last = state};
    (void)snprintf(verdicts[node].outcome.detail, sizeof verdicts[node].outcome.detail, "%s", detail);
    world->report = report_path;
}

static void test_pooler_misrouted(void **state)
{
    see_pooler(*state, PG1, PATH_WORKING, "");
    see_pooler(*state, PG2, PATH_MISROUTED, "it leads to standby pg2");
    see_pooler(*state, PG3, PATH_CLOSED, "connecting to 10.0.0.13:6432: connection refused");
    expect_golden(*state, "pooler-misrouted", EXIT_DONE);
}

static void test_poolers_refuse(void **state)
{
    for (uint32_t node = 0; node < NODES; node++) {
        see_pooler(*state, node, PATH_REFUSING, "SASL authentication failed");
    }
    expect_golden(*state, "poolers-refuse", EXIT_DONE);
}

/* --- Hosts as `init` makes them: each has a node, its agent, a controller and a pooler. c2 leads. */

static struct watch agents;
static struct reconciler_host agents_host;

static void report_installation(struct reconciler_report *ret_report)
{
    reads_reconciler.report(NULL, reported, ret_report);
    watch_report(&agents, reported, ret_report);
    path_report(reported, verdicts, false, ret_report);
    fitness_report(reported, ret_report);
}

static int set_up_installation(void **state)
{
    (void)set_up(state);
    struct world *world = *state;
    struct record *record = &world->core.record;
    world->raft.self_id = world->raft.leader_id = world->core.self = 2;
    world->raft.peers[0].member = (struct raftlog_member){.id = 1, .name = "c1", .peer = "10.0.0.11:7431"};
    agents_host = (struct reconciler_host){.loop = &world->loop};
    agents = (struct watch){.host = &agents_host};
    for (uint32_t node = 0; node < NODES; node++) {
        struct node_spec *spec = &record->nodes[node].spec;
        struct frontend_spec *frontend = &record->settings.frontends[node];
        see_pooler(world, node, PATH_WORKING, "");
        (void)snprintf(spec->host, sizeof spec->host, "10.0.0.1%u", node + 1);
        (void)snprintf(frontend->name, sizeof frontend->name, "pg%u", node + 1);
        (void)snprintf(frontend->dsn, sizeof frontend->dsn, "host=10.0.0.1%u port=6432", node + 1);
        agents.contacts[node] =
            (struct contact){.watch = &agents,
                             .has_answered = true,
                             .status = {.pooler.state = POOLER_OPEN, .server.unit = "postgresql@18-main"}};
        (void)memcpy(agents.contacts[node].name, spec->name, NAME_SIZE);
    }
    world->report = report_installation;
    return 0;
}

static void fail_pooler(uint32_t node, enum path_state state, const char *detail)
{
    verdicts[node].outcome.state = verdicts[node].last = state;
    (void)snprintf(verdicts[node].outcome.detail, sizeof verdicts[node].outcome.detail, "%s", detail);
}

/* @node is PG1 or PG3. */
static void power_off(struct world *world, uint32_t node)
{
    world_silence(world, node);
    world->raft.peers[node == PG3].connected = false;
    /* Its controller's last word was that all is well. */
    for (uint32_t i = 0; i < NODES; i++) {
        world->core.opinions[node][i] =
            (struct opinion){.at_ms = world->core.now_ms - 9000, .verdict = VERDICT_UP};
    }
    agents.contacts[node].has_answered = false;
    fail_pooler(node, PATH_CLOSED, PHRASE("connecting to 10.0.0.1%u:6432: timeout expired", node + 1));
}

/* @hooks: what the check hooks have found. */
static void expect_cause(struct world *world, const char *name, struct problems hooks, const char *code,
                         const char *subject)
{
    tick(&world->core);
    readiness_judge(&(struct readiness_input){.core = &world->core,
                                              .raft = &world->raft,
                                              .own_peer_address = "10.0.0.12:7431",
                                              .is_checked = true,
                                              .hooks = hooks},
                    &world->readiness);
    expect_golden(world, name, EXIT_DONE);
    pgregent(world, EXIT_DONE, "status main --output json");
    json_t *status = json_loads(run.out.text, 0, NULL);
    const struct problem first = problem_decode(json_array_get(json_object_get(status, "problems"), 0));
    assert_string_equal(first.code, code);
    assert_string_equal(first.subject, subject);
    json_decref(status);
}

/* After the failover from pg3. The core keeps trying to repair it. */
static void test_lost_host(void **state)
{
    struct world *world = *state;
    struct node *former = &world->core.record.nodes[PG3];
    power_off(world, PG3);
    keep_standbys(world, NODE_BIT(PG2));
    former->duty = DUTY_REJOIN;
    (void)snprintf(former->duty_why, sizeof former->duty_why, "it was the primary before");
    expect_cause(world, "lost-host", (struct problems){0}, REASON_HOST_DOWN, "pg3");
    assert_int_equal(world->core.tasks[COMMAND_REJOIN][PG3].state, TASK_RUNNING);
}

static void test_lost_pooler(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    struct finding failed_check = {.level = FINDING_ERROR,
                                   .code = REASON_HOOK_CHECK_FAILED,
                                   .subject = "pgbouncer@c3",
                                   .what = "hook pgbouncer@c3: cannot log in to PgBouncer's console"};
    agents.contacts[PG3].status.pooler.state = POOLER_DOWN;
    fail_pooler(PG3, PATH_CLOSED, "connecting to 10.0.0.13:6432: connection refused");
    record->ledger[record->n_ledger++] =
        (struct hook_result){.name = "pgbouncer@c3",
                             .event = HOOK_REPLICAS,
                             .epoch = record->epoch,
                             .attempts = 3,
                             .exit_code = 1,
                             .output = "cannot log in to PgBouncer's console"};
    expect_cause(world, "lost-pooler", (struct problems){.n = 1, .list = &failed_check}, REASON_POOLER_DOWN,
                 "pg3");
}

static void test_pooler_that_missed_a_switch(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    record->ledger[record->n_ledger++] = (struct hook_result){.name = "pgbouncer@c3",
                                                              .event = HOOK_SWITCH,
                                                              .epoch = record->epoch,
                                                              .exit_code = 1,
                                                              .time_ms = NOW_MS};
    struct hook_result *replicas = &record->ledger[record->n_ledger++];
    *replicas = (struct hook_result){.name = "pgbouncer@c3",
                                     .event = HOOK_REPLICAS,
                                     .epoch = record->epoch,
                                     .done = true,
                                     .time_ms = NOW_MS - 1};
    world->core.hooks[HOOK_SWITCH].state = TASK_DONE;
    pgregent(world, EXIT_DONE, "status");
    assert_non_null(strstr(run.out.text, "may reach the wrong server"));

    replicas->time_ms = NOW_MS + 1;
    pgregent(world, EXIT_DONE, "status");
    assert_null(strstr(run.out.text, "may reach the wrong server"));
}

static void test_impaired_standby(void **state)
{
    struct world *world = *state;
    struct core *core = &world->core;
    struct observation *seen = &core->seen[PG3].observation;
    world_see(world, PG3, VERDICT_UP, LSN - (32 << 20));
    keep_standbys(world, NODE_BIT(PG2));
    world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
    seen->receive_lsn = LSN;
    seen->replay_paused = seen->replay_lag_known = true;
    seen->replay_lag_ms = 42000;
    core->byte_lags[PG3] = core->time_lags[PG3] = (struct lag){.is_judged = true, .is_late = true};
    core->fitness[PG3] =
        (struct fitness){.is_impaired = true, .replay_ms = 5000, .obstacle = "its replay is paused"};
    expect_cause(world, "impaired-standby", (struct problems){0}, REASON_REPLAY_PAUSED, "pg3");
}

/* The primary's host is lost while the server of a synchronous standby is stopped. */
static void test_blocked_by_stopped_standby(void **state)
{
    struct world *world = *state;
    world_see(world, PG3, VERDICT_DOWN, LSN);
    agents.contacts[PG3].status.server.state = SERVER_STOPPED;
    power_off(world, PG1);
    world_stream(world, 0);
    for (uint32_t node = 0; node < NODES; node++) { /* They are not tested while the primary is down. */
        fail_pooler(node, PATH_PENDING, "");
    }
    expect_cause(world, "blocked-by-stopped-standby", (struct problems){0}, REASON_FAILOVER_BLOCKED, "pg1");
}

static void test_old_primary_returns_before_the_freeze(void **state)
{
    struct world *world = *state;
    world->core.record.recovery = (struct recovery){.kind = RECOVERY_FAILOVER,
                                                    .step = STEP_BEGUN,
                                                    .old_primary = PG1,
                                                    .old_primary_name = "pg1",
                                                    .candidate = NO_NODE,
                                                    .wanted = NO_NODE};
    pgregent(world, EXIT_DONE, "status");
    assert_non_null(strstr(run.out.text, "may not be accepting writes: the failover from pg1"));

    world_see(world, PG1, VERDICT_DOWN, LSN);
    pgregent(world, EXIT_DONE, "status");
    assert_non_null(strstr(run.out.text, "NOT accepting writes: the failover from pg1"));
}

/* --- Sites */

static void test_sites_commit_anywhere(void **state)
{
    world_place(*state, "east east west", "east west north");
    expect_golden(*state, "sites-commit-anywhere", EXIT_DONE);
}

static void test_sites_commit_elsewhere(void **state)
{
    struct world *world = *state;
    world_place(world, "east east west", "east west");
    world->core.record.settings.commit_site = COMMIT_SITE_OTHER;
    keep_standbys(world, NODE_BIT(PG3));
    world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
    expect_golden(world, "sites-commit-elsewhere", EXIT_DONE);
}

static void test_lost_site(void **state)
{
    struct world *world = *state;
    (void)strcpy(world->core.record.nodes[PG2].spec.host, "10.0.0.22");
    world_place(world, "east west west", "east north west");
    power_off(world, PG3);
    world_silence(world, PG2);
    agents.contacts[PG2].has_answered = false;
    keep_standbys(world, 0);
    world->core.record.short_since_ms = NOW_MS - MINUTE_MS;
    expect_cause(world, "lost-site", (struct problems){0}, REASON_SITE_DOWN, "west");
}

/* Only c2 is left. */
static void test_lost_site_with_quorum(void **state)
{
    struct world *world = *state;
    world_place(world, "east west east", "");
    world->core.leads = world->raft.is_leader = false;
    world->raft.leader_id = 0;
    power_off(world, PG1);
    power_off(world, PG3);
    world_stream(world, 0);
    for (uint32_t lost = PG1; lost <= PG3; lost += PG3 - PG1) {
        (void)memset(world->core.opinions[lost], 0, sizeof world->core.opinions[lost]);
        world->core.seen[lost].at_ms -= 9000;
    }
    readiness_judge(&(struct readiness_input){.core = &world->core,
                                              .raft = &world->raft,
                                              .own_peer_address = "10.0.0.12:7431"},
                    &world->readiness);
    expect_golden(world, "lost-site-with-quorum", EXIT_UNKNOWN);
}

/* --- The return to west, where pg3 is */

static struct return_past past;
static struct return_progress progress;

static void report_return(struct reconciler_report *ret_report)
{
    return_report(reported, &past, &progress, ret_report);
}

static int set_up_return(void **state)
{
    (void)set_up(state);
    struct world *world = *state;
    world_place(world, "east north west", "east north west");
    (void)strcpy(world->core.record.settings.preferred_site, "west");
    past = (struct return_past){.site = "west"};
    progress = (struct return_progress){.healthy_since_ms = world->core.now_ms - 4 * (uint64_t)MINUTE_MS};
    world->report = report_return;
    return 0;
}

static void test_return_due(void **state)
{
    past.n_setbacks = 1;
    (void)strcpy(past.setback, "was rolled back: a pause hook failed: transactions are still open");
    expect_golden(*state, "return-due", EXIT_DONE);
}

static void test_return_waiting(void **state)
{
    struct world *world = *state;
    world_see(world, PG3, VERDICT_DOWN, LSN);
    keep_standbys(world, NODE_BIT(PG2));
    progress.healthy_since_ms = 0;
    assert_int_equal(return_judge_health(&world->core, "", &progress.obstacle), HEALTH_BAD);
    expect_golden(world, "return-waiting", EXIT_DONE);
}

static void test_return_postponed(void **state)
{
    const struct world *world = *state;
    progress = (struct return_progress){
        .healthy_since_ms = world->core.now_ms - 11 * (uint64_t)MINUTE_MS,
        .refusal = {.message = "a base backup of pg1 would be aborted by its shutdown",
                    .detail = "It began 95 s ago: pg_basebackup from 10.0.3.1."},
        .refused_node = "pg3",
        .retry_ms = world->core.now_ms + 20000};
    expect_golden(*state, "return-postponed", EXIT_DONE);
}

static void test_return_suspended(void **state)
{
    (void)strcpy(past.moved_by, "alice");
    expect_golden(*state, "return-suspended", EXIT_DONE);
}

static void test_return_abandoned(void **state)
{
    past.n_setbacks = RETURN_SETBACKS_MAX;
    (void)strcpy(past.setback,
                 "was undone by a failover: pg3 is down: connection refused (3 of 3 controllers)");
    expect_golden(*state, "return-abandoned", EXIT_DONE);
}

#define RETURNING(name) cmocka_unit_test_setup_teardown(name, set_up_return, world_close)
#define INSTALLED(name) cmocka_unit_test_setup_teardown(name, set_up_installation, world_close)
#define TEST(name)      cmocka_unit_test_setup_teardown(name, set_up, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_healthy),        TEST(test_one_standby_down), TEST(test_commits_waiting),
        TEST(test_degraded),       TEST(test_failover_blocked), TEST(test_one_controller_down),
        TEST(test_no_quorum),      TEST(test_paused),           TEST(test_recloning),
        TEST(test_planned_work),   TEST(test_restarting),       TEST(test_restart_failed),
        TEST(test_clone_progress), TEST(test_pooler_misrouted), TEST(test_poolers_refuse),
    };
    const struct CMUnitTest causes[] = {INSTALLED(test_lost_host),
                                        INSTALLED(test_lost_pooler),
                                        INSTALLED(test_old_primary_returns_before_the_freeze),
                                        INSTALLED(test_pooler_that_missed_a_switch),
                                        INSTALLED(test_impaired_standby),
                                        INSTALLED(test_blocked_by_stopped_standby)};
    const struct CMUnitTest sites[] = {
        TEST(test_sites_commit_anywhere), TEST(test_sites_commit_elsewhere),
        INSTALLED(test_lost_site),        INSTALLED(test_lost_site_with_quorum),
        RETURNING(test_return_due),       RETURNING(test_return_waiting),
        RETURNING(test_return_postponed), RETURNING(test_return_suspended),
        RETURNING(test_return_abandoned)};
    return cmocka_run_group_tests(tests, NULL, NULL) + cmocka_run_group_tests(causes, NULL, NULL) +
           cmocka_run_group_tests(sites, NULL, NULL);
}
