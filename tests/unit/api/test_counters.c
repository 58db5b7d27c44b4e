#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "tests/unit/api/feeding.h"

#define FAILOVER "{cluster=\"main\",kind=\"failover\""
#define HOOK     "{cluster=\"main\",hook=\"vip\",event=\"switch\""

static void on_answer(void *ctx, int status, const char *body)
{
    char line[256];
    (void)snprintf(line, sizeof line, "\npgregent_%s\n", *(const char **)ctx);
    if (status != 200 || strstr(body, line) == NULL) {
        fail_msg("no line %s", line);
    }
}

static void expect(struct world *world, const char *line)
{
    api_handle(world->api, &(struct api_call){.method = "GET", .path = "/metrics", .body = ""}, on_answer,
               (void *)&line);
}

static void test_a_failover_is_counted_once_when_it_commits(void **state)
{
    struct world *world = *state;
    expect(world, "recoveries_total" FAILOVER ",outcome=\"completed\"} 0");
    feed_step(world, STEP_BEGUN, 1000);
    feed_step(world, STEP_REVOKED, 1100);
    feed_step(world, STEP_CHOSEN, 1050); /* The next leader's clock is behind. */
    feed_step(world, STEP_PROMOTING, 1200);
    feed_step(world, STEP_PROMOTED, 1300);
    expect(world, "recoveries_total" FAILOVER ",outcome=\"completed\"} 0");
    feed_step(world, STEP_COMMITTED, 1400);
    feed_notice(world, "paused");
    feed_step(world, STEP_CLOSED, 9000);
    expect(world, "recoveries_total" FAILOVER ",outcome=\"completed\"} 1");
    expect(world, "recovery_duration_seconds_sum" FAILOVER "} 0.400");
    expect(world, "recovery_phase_duration_seconds_bucket" FAILOVER ",phase=\"freeze\",le=\"0.025\"} 0");
    expect(world, "recovery_phase_duration_seconds_bucket" FAILOVER ",phase=\"freeze\",le=\"0.1\"} 1");
    expect(world, "recovery_phase_duration_seconds_bucket" FAILOVER ",phase=\"freeze\",le=\"+Inf\"} 1");
    expect(world, "recovery_phase_duration_seconds_sum" FAILOVER ",phase=\"choose\"} 0.000");
    expect(world, "recovery_phase_duration_seconds_sum" FAILOVER ",phase=\"redirect\"} 7.600");
    expect(world, "last_failover_timestamp_seconds{cluster=\"main\"} 1");
}

static void test_outcomes_are_told_apart(void **state)
{
    struct world *world = *state;
    feed_step(world, STEP_BEGUN, 1000);
    world->core.record.recovery.accept_loss = true;
    feed_step(world, STEP_COMMITTED, 2000);
    feed_step(world, STEP_BEGUN, 3000);
    world->core.record.recovery.kind = RECOVERY_SWITCHOVER;
    world->core.record.recovery.rolled_back = true;
    feed_step(world, STEP_COMMITTED, 4000);
    expect(world, "recoveries_total" FAILOVER ",outcome=\"forced\"} 1");
    expect(world, "recoveries_total" FAILOVER ",outcome=\"completed\"} 0");
    expect(world, "recoveries_total{cluster=\"main\",kind=\"switchover\",outcome=\"rolled_back\"} 1");
}

static void test_only_the_leader_counts(void **state)
{
    struct world *world = *state;
    const struct hook_result failed = {.name = "vip", .event = HOOK_SWITCH, .attempts = 1, .took_ms = 1500};
    world->raft.is_leader = false;
    world->config.hooks[world->config.n_hooks++] =
        (struct hook_config){.name = "vip", .events = 1U << HOOK_SWITCH};
    feed_step(world, STEP_BEGUN, 1000);
    feed_step(world, STEP_COMMITTED, 2000);
    feed_hook(world, &failed);
    expect(world, "recoveries_total" FAILOVER ",outcome=\"completed\"} 0");
    expect(world, "hook_failures_total" HOOK "} 0");
    world->raft.is_leader = true;
    feed_hook(world, &failed);
    expect(world, "hook_failures_total" HOOK "} 1");
    expect(world, "hook_duration_seconds_sum" HOOK "} 1.500");
}

static void test_controllers_are_counted(void **state)
{
    struct world *world = *state;
    world->raft.peers[0].connected = false;
    expect(world, "controllers 3");
    expect(world, "controllers_connected 2");
    expect(world, "build_info{format=\"2\",version=\"0.2.0\"} 1");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, feeding_open, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_failover_is_counted_once_when_it_commits),
        TEST(test_outcomes_are_told_apart),
        TEST(test_only_the_leader_counts),
        TEST(test_controllers_are_counted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
