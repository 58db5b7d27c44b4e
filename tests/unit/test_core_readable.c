/* Which standbys get readers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

#define BOTH (NODE_BIT(PG2) | NODE_BIT(PG3))

static void test_a_short_burst_changes_nothing(void **state)
{
    (void)state;
    struct world *w = new_world();
    unsigned announced = w->hooks[HOOK_REPLICAS];
    for (int burst = 0; burst < 3; burst++) {
        w->servers[PG3].position.lsn = w->servers[PG1].position.lsn += 0x10000;
        pass(w, 2500);
        w->servers[PG2].position = w->servers[PG1].position;
        pass(w, 100);
    }
    expect_readable(w, BOTH);
    assert_int_equal(w->hooks[HOOK_REPLICAS], announced);
}

static void test_lag_in_time_counts_with_hysteresis_in_both_directions(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].replay_lag_ms = 30000;
    pass(w, 5000);
    w->servers[PG2].replay_lag_ms = 30001;
    pass(w, 2900);
    expect_readable(w, BOTH);
    pass(w, 200);
    expect_readable(w, NODE_BIT(PG3));
    assert_true(status_of(w, PG2).late);
    w->servers[PG2].replay_lag_ms = 15001;
    pass(w, 5000);
    w->servers[PG2].replay_lag_ms = 0; /* Not known. */
    pass(w, 5000);
    w->servers[PG2].replay_lag_ms = 15000;
    pass(w, 2900);
    expect_readable(w, NODE_BIT(PG3));
    pass(w, 200);
    expect_readable(w, BOTH);
    assert_false(status_of(w, PG2).late);
}

static void test_only_a_standby_that_is_late_in_bytes_is_the_last_resort(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct spec spec = the_spec();
    spec.settings.reads_max_lag_bytes = 0x100;
    spec.settings.reads_max_lag_ms = 1000;
    spec.settings.reads_hysteresis_ms = 100;
    apply(w, spec);
    w->servers[PG1].position.lsn += 0x101;
    pass(w, 200);
    assert_true(status_of(w, PG2).late);
    expect_readable(w, BOTH);
    w->servers[PG2].replay_lag_ms = w->servers[PG3].replay_lag_ms = 1001;
    pass(w, 200);
    expect_readable(w, 0);
}

static void test_a_standby_that_attaches_late_gets_no_readers(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].alive = false;
    pass(w, 6000);
    w->servers[PG3].position.lsn = w->servers[PG1].position.lsn += 0x10000;
    w->stuck = COMMAND_FOLLOW;
    w->servers[PG2].alive = true;
    pass(w, 100);
    assert_true(status_of(w, PG2).streaming);
    expect_readable(w, NODE_BIT(PG3));
}

static void test_no_reads_and_a_drain_take_effect_at_once(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct spec spec = the_spec();
    spec.nodes[PG2].no_reads = true;
    apply(w, spec);
    expect_readable(w, NODE_BIT(PG3));
    ask(w, REQUEST_DRAIN, "pg3", true);
    expect_readable(w, 0);
}

static void test_a_standby_that_stops_streaming_from_a_healthy_primary_leaves_at_once(void **state)
{
    (void)state;
    struct world *w = new_world();
    pass(w, 5000);
    w->servers[PG2].follows = NO_NODE;
    pass(w, TICK_MS);
    expect_readable(w, NODE_BIT(PG3));
}

static void test_readers_stay_through_a_failover_unless_their_standby_does_not_follow(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].alive = false;
    w->stuck = COMMAND_INSTALL;
    pass(w, 3000);
    assert_int_equal(w->core.record.recovery.step, STEP_CHOSEN);
    expect_readable(w, BOTH);

    w = new_world();
    struct spec spec = the_spec();
    spec.settings.acks = 0; /* So that the new primary settles alone. */
    apply(w, spec);
    pass(w, 1000);
    w->servers[PG1].alive = false;
    w->stuck = COMMAND_FOLLOW;
    w->refused = HOOK_REJOIN;
    pass(w, 3000);
    assert_int_equal(w->core.record.primary, PG2);
    expect_readable(w, NODE_BIT(PG3));
    pass(w, 5000);
    expect_readable(w, 0);
}

static void test_frontends_hear_of_a_new_site_but_not_of_every_apply(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct spec spec = the_spec();
    unsigned announced = w->hooks[HOOK_REPLICAS];
    apply(w, spec);
    pass(w, 100);
    assert_int_equal(w->hooks[HOOK_REPLICAS], announced);
    (void)snprintf(spec.nodes[PG2].site, NAME_SIZE, "west");
    apply(w, spec);
    pass(w, 100);
    assert_int_equal(w->hooks[HOOK_REPLICAS], announced + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_short_burst_changes_nothing),
        cmocka_unit_test(test_lag_in_time_counts_with_hysteresis_in_both_directions),
        cmocka_unit_test(test_only_a_standby_that_is_late_in_bytes_is_the_last_resort),
        cmocka_unit_test(test_a_standby_that_attaches_late_gets_no_readers),
        cmocka_unit_test(test_no_reads_and_a_drain_take_effect_at_once),
        cmocka_unit_test(test_a_standby_that_stops_streaming_from_a_healthy_primary_leaves_at_once),
        cmocka_unit_test(test_readers_stay_through_a_failover_unless_their_standby_does_not_follow),
        cmocka_unit_test(test_frontends_hear_of_a_new_site_but_not_of_every_apply),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
