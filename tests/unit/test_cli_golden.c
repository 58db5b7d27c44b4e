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
#include "cli_run.h"

#define NOW_MS INT64_C(1769829165000) /* 2026-01-31 03:12:45 UTC */
#define LSN    UINT64_C(0x5000000)

enum { MINUTE_MS = 60000 };

static int set_up(void **state)
{
    (void)world_open(state);
    struct world *world = *state;
    struct core *core = &world->core;
    (void)snprintf(world->raft.group, sizeof world->raft.group, "8bbf");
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

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_healthy),   TEST(test_one_standby_down), TEST(test_commits_waiting),
        TEST(test_degraded),  TEST(test_failover_blocked), TEST(test_one_controller_down),
        TEST(test_no_quorum), TEST(test_paused),           TEST(test_recloning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
