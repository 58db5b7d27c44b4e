/* `replica?min_lsn=` and `?lag=`, and when clients are held. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "base/problem_json.h"
#include "controller/reconcilers/reads/early_pause.h"
#include "controller/reconcilers/reads/reconciler.h"
#include "tests/unit/api_world.h"

static void on_answer(void *ctx, int status, const char *body)
{
    (void)body;
    *(int *)ctx = status;
}

/* @query: one argument per line. */
static int ask_replica(struct world *world, const char *query)
{
    int status = 0;
    struct api_call call = {.method = "GET", .path = "/v1/clusters/main/nodes/pg2/replica"};
    (void)snprintf(call.query, sizeof call.query, "%s", query);
    api_handle(world->api, &call, on_answer, &status);
    return status;
}

/* pg2 streams, and has replayed up to 0/5000000. */
static struct observation *see_standby(struct world *world)
{
    world_see(world, PG2, VERDICT_UP, 0x5000000);
    struct observation *seen = &world->core.seen[PG2].observation;
    seen->system_identifier = world->core.record.system_identifier;
    seen->receiver_streaming = true;
    (void)snprintf(seen->stamp, sizeof seen->stamp, "g/main/pg2/e7/r9");
    return seen;
}

static void test_min_lsn_passes_once_it_is_replayed(void **state)
{
    struct world *world = *state;
    (void)see_standby(world);
    assert_int_equal(ask_replica(world, "min_lsn=0/5000000\n"), 200);
    assert_int_equal(ask_replica(world, "min_lsn=0/5000001\n"), 503); /* Received, but not replayed. */
    assert_int_equal(ask_replica(world, "min_lsn=5000000\n"), 400);
    assert_int_equal(ask_replica(world, "min_lsn=\n"), 400);
}

static void test_min_lsn_needs_the_current_history(void **state)
{
    struct world *world = *state;
    const char *query = "min_lsn=0/1\n";
    see_standby(world)->position.timeline = 2;
    assert_int_equal(ask_replica(world, query), 503);
    see_standby(world)->receiver_streaming = false;
    assert_int_equal(ask_replica(world, query), 503);
    see_standby(world)->system_identifier++;
    assert_int_equal(ask_replica(world, query), 503);
    see_standby(world)->answer_age_ms = 5000;
    assert_int_equal(ask_replica(world, query), 503);
    (void)strcpy(see_standby(world)->stamp, "g/main/pg3/e7/r9");
    assert_int_equal(ask_replica(world, query), 503);

    (void)see_standby(world);
    world->core.record.recovery = (struct recovery){.id = 1, .step = STEP_BEGUN};
    assert_int_equal(ask_replica(world, query), 503);
    assert_int_equal(ask_replica(world, ""), 200);

    world->core.record.recovery = (struct recovery){0};
    assert_int_equal(ask_replica(world, query), 200);
    world->raft.is_leader = false;
    world->raft.leader_id = 0;
    uv_sleep(2); /* The milliseconds without a leader count. */
    assert_int_equal(ask_replica(world, query), 503);
    assert_int_equal(ask_replica(world, ""), 200);
}

static void test_lag_may_be_a_duration(void **state)
{
    struct world *world = *state;
    struct observation *seen = see_standby(world);
    assert_int_equal(ask_replica(world, "lag=10s\n"), 503);
    seen->replay_lag_known = true;
    seen->replay_lag_ms = 10000;
    assert_int_equal(ask_replica(world, "lag=10s\n"), 200);
    assert_int_equal(ask_replica(world, "lag=9s\n"), 503);
}

static void test_clients_are_held_only_when_nobody_reaches_the_primary(void **state)
{
    struct world *world = *state;
    struct core *core = &world->core;
    core->opinions[0][PG1].verdict = VERDICT_DOWN;
    assert_int_equal(early_pause_find_outage(core), OUTAGE_NONE);
    world_see(world, PG1, VERDICT_SUSPECT, 0);
    assert_int_equal(early_pause_find_outage(core), OUTAGE_SUSPECTED);
    core->record.paused = true;
    assert_int_equal(early_pause_find_outage(core), OUTAGE_NONE);
    core->record.recovery = (struct recovery){.id = 1, .kind = RECOVERY_SWITCHOVER, .step = STEP_BEGUN};
    assert_int_equal(early_pause_find_outage(core), OUTAGE_NONE);
    core->record.recovery.kind = RECOVERY_FAILOVER;
    assert_int_equal(early_pause_find_outage(core), OUTAGE_FAILOVER);
    core->leads = false;
    core->awake_since_ms = core->now_ms; /* It may only be replaying its log. */
    assert_int_equal(early_pause_find_outage(core), OUTAGE_NONE);
    core->awake_since_ms -= 3000;
    assert_int_equal(early_pause_find_outage(core), OUTAGE_FAILOVER);
}

static void test_hold_goes_to_hooks_that_list_it_and_to_the_shipped_one(void **state)
{
    struct core *core = &((struct world *)*state)->core;
    struct hook_config hook = {.command = "/usr/lib/pgregent/hooks/pgbouncer",
                               .events = 1U << HOOK_PAUSE | 1U << HOOK_SWITCH};
    core->leads = false;
    assert_false(early_pause_applies(&hook, core));
    hook.run_on = RUN_ON_EVERY;
    assert_true(early_pause_applies(&hook, core));
    (void)strcpy(hook.command, "/etc/pgregent/hooks/my-pgbouncer");
    assert_false(early_pause_applies(&hook, core));
    hook.events = 1U << HOOK_HOLD;
    assert_true(early_pause_applies(&hook, core));
}

/* "CODE: MESSAGE. DETAIL" of the only problem, or "". */
static const char *find_problem(const struct world *world)
{
    static char text[2 * PHRASE_SIZE];
    struct reconciler_report report;
    report_init(&report);
    reads_reconciler.report(&(struct early_pauses){0}, &world->core, &report);
    assert_in_range(json_array_size(report.problems), 0, 1);
    const struct problem problem = problem_decode(json_array_get(report.problems, 0));
    (void)snprintf(text, sizeof text, "%s: %s. %s", problem.code, problem.message, problem.detail);
    const bool is_empty = json_array_size(report.problems) == 0;
    report_release(&report);
    return is_empty ? "" : text;
}

static void test_a_late_standby_is_told_the_limit_that_it_has_exceeded(void **state)
{
    struct world *world = *state;
    struct core *core = &world->core;
    core->record.settings.reads_max_lag_bytes = 1 << 20;
    core->record.settings.reads_max_lag_ms = 5000;
    core->record.settings.reads_hysteresis_ms = 2000;
    world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
    core->seen[PG3].observation.replay_lag_known = true;
    assert_string_equal(find_problem(world), "");
    core->byte_lags[PG3].is_late = true;
    assert_string_equal(
        find_problem(world),
        "replay_lags: pg3 is out of the read pools because it is too far behind the primary. It has "
        "exceeded reads.max_lag (1MB), and has to get below half of that.");
    core->time_lags[PG3].is_late = true;
    assert_string_equal(find_problem(world),
                        "replay_lags: pg3 is out of the read pools because its replay lags. It has exceeded "
                        "reads.max_lag_time (5s), and has to get below half of that.");
    core->byte_lags[PG3].turning_since_ms = core->time_lags[PG3].turning_since_ms = core->now_ms;
    assert_string_equal(
        find_problem(world),
        "readers_returning: pg3 has caught up, and gets readers again within 2s (reads.hysteresis). ");
}

static void test_a_standby_that_is_down_is_not_said_to_lag(void **state)
{
    struct world *world = *state;
    world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
    world->core.byte_lags[PG3].is_late = true;
    assert_string_not_equal(find_problem(world), "");
    for (unsigned c = 0; c < world->core.n_controllers; c++) {
        world->core.opinions[c][PG3].verdict = VERDICT_DOWN;
    }
    assert_string_equal(find_problem(world), "");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, world_open, world_close)
    const struct CMUnitTest tests[] = {
        TEST(test_min_lsn_passes_once_it_is_replayed),
        TEST(test_min_lsn_needs_the_current_history),
        TEST(test_lag_may_be_a_duration),
        TEST(test_a_late_standby_is_told_the_limit_that_it_has_exceeded),
        TEST(test_a_standby_that_is_down_is_not_said_to_lag),
        TEST(test_clients_are_held_only_when_nobody_reaches_the_primary),
        TEST(test_hold_goes_to_hooks_that_list_it_and_to_the_shipped_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
