/* Patience within failover.cooldown, and what a switchover does about nodes that have just failed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "controller/core/status.h"
#include "tests/unit/core_world.h"

enum { COOLDOWN_MS = 300000, PATIENCE_MS = COOLDOWN_MS / 10 };

static struct world *new_patient_world(void)
{
    struct world *w = new_world();
    w->core.record.settings.cooldown_ms = COOLDOWN_MS;
    return w;
}

/* The failover succeeds, and the old primary rejoins. */
static void lose_primary(struct world *w)
{
    uint32_t old = w->core.record.primary;
    w->servers[old].alive = false;
    pass(w, 3000);
    assert_int_not_equal(w->core.record.primary, old);
    pass(w, 7000);
}

static void expect_replaced_after(struct world *w, uint64_t ms)
{
    uint32_t old = w->core.record.primary, epoch = w->core.record.epoch;
    pass(w, ms - 1000);
    assert_int_equal(w->core.record.epoch, epoch);
    pass(w, 2000);
    assert_int_not_equal(w->core.record.primary, old);
}

static void crash(struct world *w, uint32_t node)
{
    w->servers[node].alive = false;
    w->servers[node].crashed_ms = w->now_ms;
    w->servers[node].starting_ms = 0;
}

/* pg1 has failed, rejoined, and is the primary again. */
static struct world *new_doubtful_world(void)
{
    struct world *w = new_patient_world();
    lose_primary(w);
    ask(w, REQUEST_SWITCHOVER, "pg1", false);
    pass(w, 10000);
    assert_int_equal(w->core.record.primary, PG1);
    return w;
}

static void test_third_automatic_failover_gives_a_silent_primary_more_time(void **state)
{
    (void)state;
    char why[TEXT_SIZE];
    struct world *w = new_patient_world();
    lose_primary(w);
    lose_primary(w);
    assert_int_equal(w->core.record.primary, PG3); /* Not pg1, which has just failed. */
    restart(w);
    pass(w, 5000);
    assert_true(core_failover_ready(&w->core, why, sizeof why));
    w->servers[PG3].alive = false;
    pass(w, 1000);
    expect_reason(w, "pg3 does not answer; failover waits another 29 s because two failovers happened");
    assert_true(core_is_waiting(&w->core));
    lead(w, 7); /* The time runs on under the next leader. */
    expect_replaced_after(w, PATIENCE_MS - 1000);
}

static void test_third_automatic_failover_waits_little_for_a_host_that_is_gone(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    lose_primary(w);
    lose_primary(w);
    w->servers[PG3].alive = false;
    w->servers[PG3].obstacle = OBSTACLE_NETWORK;
    w->servers[PG3].obstructed_for = ~0U;
    expect_replaced_after(w, 5000);
}

static void test_crashed_primary_of_a_quiet_cluster_is_replaced_at_once(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    assert_int_equal(core_nodes_to_start(&w->core) & NODE_BIT(PG1), 0);
    crash(w, PG1);
    pass(w, 500);
    assert_int_equal(w->core.record.primary, PG2);
}

static void test_crashed_primary_that_nothing_starts_is_replaced_after_two_seconds(void **state)
{
    (void)state;
    struct world *w = new_doubtful_world();
    crash(w, PG1);
    pass(w, 500);
    expect_reason(w,
                  "pg1 is down and may be started in place; failover waits another 2 s because it already");
    expect_replaced_after(w, 1500);
}

static void test_crashed_primary_is_started_in_place_until_its_agent_gives_up(void **state)
{
    (void)state;
    struct world *w = new_doubtful_world();
    const uint32_t epoch = w->core.record.epoch;
    for (int start = 0; start < 3; start++) {
        assert_int_not_equal(core_nodes_to_start(&w->core) & NODE_BIT(PG1), 0);
        crash(w, PG1);
        pass(w, 1000);
        w->servers[PG1].starting_ms = 1;
        pass(w, PATIENCE_MS - 2000);
        expect_reason(w, "pg1 is starting up; failover waits another");
        w->servers[PG1].starting_ms = 0;
        w->servers[PG1].alive = true;
        pass(w, 1000);
    }
    assert_int_equal(w->core.record.epoch, epoch);
    crash(w, PG1);
    expect_replaced_after(w, 2000);
}

static void test_crash_recovery_that_fails_or_takes_too_long_ends_the_wait(void **state)
{
    (void)state;
    struct world *w = new_doubtful_world();
    crash(w, PG1);
    w->servers[PG1].starting_ms = 1;
    expect_replaced_after(w, PATIENCE_MS);

    w = new_doubtful_world();
    crash(w, PG1);
    w->servers[PG1].starting_ms = 1;
    pass(w, 10000);
    w->servers[PG1].starting_ms = 0;
    expect_replaced_after(w, 2000);
}

static void test_failing_starts_do_not_prolong_the_wait(void **state)
{
    (void)state;
    struct world *w = new_doubtful_world();
    crash(w, PG1);
    for (unsigned second = 0; second <= PATIENCE_MS / 1000 && w->core.record.primary == PG1; second++) {
        w->servers[PG1].starting_ms = second % 2;
        pass(w, 1000);
    }
    assert_int_not_equal(w->core.record.primary, PG1);
}

static void test_primary_that_its_host_has_stopped_is_not_waited_for(void **state)
{
    (void)state;
    struct world *w = new_doubtful_world();
    feed(w, &(struct event){.kind = EVENT_STOPPING, .nodes = NODE_BIT(PG1)});
    crash(w, PG1);
    pass(w, 500);
    assert_int_not_equal(w->core.record.primary, PG1);
}

/* All controllers have started anew, and so far only the standbys in @running. */
static struct world *new_booting_world(nodeset running)
{
    struct world *w = new_patient_world();
    for (uint32_t i = 0; i < NODES; i++) {
        w->servers[i].alive = (running & NODE_BIT(i)) != 0;
        w->servers[i].is_unheard = !w->servers[i].alive;
    }
    restart(w);
    return w;
}

static void boot(struct world *w, uint32_t node)
{
    w->servers[node].alive = true;
    w->servers[node].is_unheard = false;
}

static void test_primary_that_boots_last_keeps_its_role(void **state)
{
    (void)state;
    struct world *w = new_booting_world(0);
    pass(w, 2 * PATIENCE_MS);
    boot(w, PG2);
    boot(w, PG3);
    pass(w, 10000);
    expect_reason(w, "failover waits another 11 s because its host may still be booting");
    assert_int_not_equal(core_nodes_to_start(&w->core) & NODE_BIT(PG1), 0);

    /* One controller reaches it first, then all, and the standbys last. */
    w->stuck = COMMAND_FOLLOW;
    w->servers[PG2].follows = w->servers[PG3].follows = NO_NODE;
    boot(w, PG1);
    w->servers[PG1].cut_from = w->servers[PG1].unheard_by = 1 << 2 | 1 << 3;
    pass(w, 1000);
    w->servers[PG1].cut_from = w->servers[PG1].unheard_by = 0;
    pass(w, 5000);
    w->servers[PG2].follows = w->servers[PG3].follows = PG1;
    pass(w, 2 * PATIENCE_MS);
    assert_int_equal(w->core.record.epoch, 1);
}

static void test_primary_that_never_boots_is_replaced(void **state)
{
    (void)state;
    struct world *w = new_booting_world(NODE_BIT(PG2) | NODE_BIT(PG3));
    pass(w, 10000);
    lead(w, 7); /* The time runs on under the next leader. */
    expect_replaced_after(w, 10000);
}

static void test_primary_that_fails_after_its_boot_is_replaced_at_once(void **state)
{
    (void)state;
    struct world *w = new_booting_world(NODE_BIT(PG2) | NODE_BIT(PG3));
    pass(w, 3000);
    boot(w, PG1);
    pass(w, 1000);
    crash(w, PG1);
    pass(w, 500);
    assert_int_equal(w->core.record.primary, PG2);
}

static void test_one_controller_that_saw_the_primary_fail_rules_out_a_boot(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    w->servers[PG1].alive = false;
    w->servers[PG1].unheard_by = 1 << 1 | 1 << 2;
    restart(w);
    expect_replaced_after(w, w->core.record.settings.down_after_ms);
}

static void test_operator_fails_over_despite_the_chain_limit(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    lose_primary(w);
    lose_primary(w);
    w->servers[PG3].alive = false;
    pass(w, 1000);
    ask(w, REQUEST_FAILOVER, "", false);
    pass(w, 1000);
    assert_int_not_equal(w->core.record.primary, PG3);
}

static void test_failovers_by_operators_are_no_links_of_a_chain(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    ask(w, REQUEST_FAILOVER, "pg2", false);
    pass(w, 10000);
    lose_primary(w);
    lose_primary(w);
}

static void test_hung_primary_of_a_quiet_cluster_is_replaced_at_once(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    w->servers[PG1].is_hung = true;
    pass(w, 1000);
    assert_int_equal(w->core.record.primary, PG2);
}

static void test_hung_primary_is_spared_after_a_switchover(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 10000);
    w->servers[PG2].is_hung = true;
    pass(w, PATIENCE_MS - 1000);
    expect_reason(w, "pg2 is hung; failover waits another 2 s because a failover or switchover has just");
    w->servers[PG2].is_hung = false; /* Any progress starts the count anew. */
    pass(w, 500);
    w->servers[PG2].is_hung = true;
    expect_replaced_after(w, PATIENCE_MS);
}

static void test_hung_primary_is_spared_during_our_checkpoint(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    w->stuck = COMMAND_CHECKPOINT;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    w->servers[PG1].is_hung = true;
    expect_replaced_after(w, PATIENCE_MS);
}

static void test_hung_primary_is_spared_during_our_clone_and_for_want_of_standbys(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    w->stuck = COMMAND_REJOIN;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 5000);
    w->servers[PG1].is_hung = true;
    pass(w, 2 * PATIENCE_MS - 1000);
    assert_int_equal(w->core.record.recovery.id, 0);
    pass(w, 2000);
    assert_int_equal(w->core.record.recovery.id, 1);
}

static void test_primary_that_is_shutting_down_is_never_spared(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 10000);
    w->servers[PG2].is_hung = true; /* Its standbys still hear from it. */
    w->servers[PG2].starting_ms = 4000;
    pass(w, 1000);
    assert_int_not_equal(w->core.record.primary, PG2);
}

static void test_promoted_candidate_that_is_slow_is_not_cloned(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    w->stuck = COMMAND_PROVE;
    w->servers[PG1].alive = false;
    pass(w, 1000);
    assert_int_equal(w->core.record.recovery.step, STEP_PROMOTED);
    w->servers[PG2].is_hung = true;
    pass(w, PATIENCE_MS - 1000);
    assert_int_equal(w->core.record.recovery.attempts, 1);
    pass(w, 2 * PATIENCE_MS);
    assert_int_equal(w->core.record.recovery.attempts, 2);
}

static void test_plain_switchover_avoids_the_node_that_just_failed(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    w->core.record.nodes[PG1].spec.promote = PROMOTE_PREFER;
    lose_primary(w);
    ask(w, REQUEST_SWITCHOVER, "", true);
    assert_string_equal(w->reply, "pg3 would become the primary; nothing was changed");
    ask(w, REQUEST_SWITCHOVER, "", false);
    assert_string_equal(w->reply, "recovery 2");
    pass(w, 10000);
    assert_int_equal(w->core.record.primary, PG3);
}

static void test_switchover_takes_the_node_that_just_failed_if_there_is_no_other(void **state)
{
    (void)state;
    struct world *w = new_patient_world();
    w->core.record.nodes[PG3].spec.promote = PROMOTE_NEVER;
    lose_primary(w);
    ask(w, REQUEST_SWITCHOVER, "", true);
    assert_non_null(strstr(w->reply, "pg1 would become the primary"));
    for (int is_dry_run = 1; is_dry_run >= 0; is_dry_run--) {
        ask(w, REQUEST_SWITCHOVER, "pg1", is_dry_run);
        assert_int_equal(w->reply_code, ERR_OK);
        assert_non_null(strstr(w->reply, "for another 291 s it is given more time"));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_third_automatic_failover_gives_a_silent_primary_more_time),
        cmocka_unit_test(test_third_automatic_failover_waits_little_for_a_host_that_is_gone),
        cmocka_unit_test(test_crashed_primary_of_a_quiet_cluster_is_replaced_at_once),
        cmocka_unit_test(test_crashed_primary_that_nothing_starts_is_replaced_after_two_seconds),
        cmocka_unit_test(test_crashed_primary_is_started_in_place_until_its_agent_gives_up),
        cmocka_unit_test(test_crash_recovery_that_fails_or_takes_too_long_ends_the_wait),
        cmocka_unit_test(test_failing_starts_do_not_prolong_the_wait),
        cmocka_unit_test(test_primary_that_its_host_has_stopped_is_not_waited_for),
        cmocka_unit_test(test_primary_that_boots_last_keeps_its_role),
        cmocka_unit_test(test_primary_that_never_boots_is_replaced),
        cmocka_unit_test(test_primary_that_fails_after_its_boot_is_replaced_at_once),
        cmocka_unit_test(test_one_controller_that_saw_the_primary_fail_rules_out_a_boot),
        cmocka_unit_test(test_operator_fails_over_despite_the_chain_limit),
        cmocka_unit_test(test_failovers_by_operators_are_no_links_of_a_chain),
        cmocka_unit_test(test_hung_primary_of_a_quiet_cluster_is_replaced_at_once),
        cmocka_unit_test(test_hung_primary_is_spared_after_a_switchover),
        cmocka_unit_test(test_hung_primary_is_spared_during_our_checkpoint),
        cmocka_unit_test(test_hung_primary_is_spared_during_our_clone_and_for_want_of_standbys),
        cmocka_unit_test(test_primary_that_is_shutting_down_is_never_spared),
        cmocka_unit_test(test_promoted_candidate_that_is_slow_is_not_cloned),
        cmocka_unit_test(test_plain_switchover_avoids_the_node_that_just_failed),
        cmocka_unit_test(test_switchover_takes_the_node_that_just_failed_if_there_is_no_other),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
