/* The list of synchronous standbys (R2, R13, rows 500 – 599). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

static void test_row_520_who_is_drained_acknowledges_until_commits_go_on_without(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].alive = false;
    pass(w, 10000);
    ask(w, REQUEST_DRAIN, "pg2", true);
    pass(w, 29000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
    pass(w, 2000);
    assert_string_equal(w->servers[PG1].list, "");
}

/* A mistake in pg_hba.conf, or no connection is left. All goes on, and nobody sees how. */
static void test_row_520_a_primary_that_lets_no_controller_in_keeps_its_list(void **state)
{
    (void)state;
    struct world *w = new_world();
    pass(w, 5000);
    const unsigned announced = w->hooks[HOOK_REPLICAS];
    w->servers[PG1].closed_ms = w->now_ms;
    pass(w, 120000);
    assert_int_equal(record_newest_rule(&w->core.record)->acks, 1);
    assert_int_equal(w->hooks[HOOK_REPLICAS], announced);
    assert_non_null(strstr(w->core.reason, "pg1 refuses the controllers' connections"));
}

static void test_row_510_a_list_changed_by_hand_is_recorded_and_put_right(void **state)
{
    (void)state;
    struct world *w = new_world();
    uint64_t number = w->core.record.rule_number;
    (void)snprintf(w->servers[PG1].list, LIST_SIZE, "%s", "");
    pass(w, 2000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\", \"pg3_e1\")");
    assert_int_equal(w->core.record.rule_number, number + 2); /* The unknown one, then the right one. */
    assert_int_equal(w->core.record.n_rules, 1);
}

/* The rule that waits for nobody says that the list is not known. Installed, it would let all waiting commits go. */
static void test_row_510_a_list_changed_by_hand_is_not_emptied_while_standbys_are_away(void **state)
{
    (void)state;
    for (int is_blocking = 0; is_blocking <= 1; is_blocking++) {
        struct world *w = new_world();
        struct spec spec = the_spec();
        spec.settings.on_shortage = is_blocking ? ON_SHORTAGE_BLOCK : ON_SHORTAGE_DEGRADE;
        apply(w, spec);
        w->servers[PG2].alive = w->servers[PG3].alive = false;
        pass(w, 10000);
        (void)snprintf(w->servers[PG1].list, LIST_SIZE, "%s", "ANY 1 (pg2, pg3)");
        for (unsigned ms = 0; ms < 10000; ms += TICK_MS) {
            pass(w, TICK_MS);
            assert_string_not_equal(w->servers[PG1].list, "");
        }
        assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\", \"pg3_e1\")");
    }
}

/* The next leader finds that rule, and a primary that has failed since. It may be back at any moment. */
static void test_row_530_empties_no_list_while_nobody_knows_who_streams(void **state)
{
    (void)state;
    struct world *w = new_world_of(NODES, 1);
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 0, 0));
    take_over(w);
    pass(w, 1000);
    assert_int_equal(w->ran[COMMAND_INSTALL], 0);
}

static void test_row_510_a_list_changed_by_hand_while_it_is_being_proven(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_PROVE;
    ask(w, REQUEST_DRAIN, "pg3", true);
    pass(w, 1000);
    (void)snprintf(w->servers[PG1].list, LIST_SIZE, "%s", "");
    pass(w, 2000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
}

static void test_row_510_a_cluster_that_waits_for_nobody_loses_the_list_it_came_with(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct request request = {.id = 2, .kind = REQUEST_APPLY, .spec = the_spec()};
    request.spec.settings.acks = 0;
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    pass(w, 3000);
    (void)snprintf(w->servers[PG1].list, LIST_SIZE, "%s", "ANY 1 (pg2, pg3)");
    pass(w, 3000);
    assert_string_equal(w->servers[PG1].list, "");
}

static void test_row_520_degrades_only_after_its_time(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].alive = w->servers[PG3].alive = false;
    pass(w, 30000);
    assert_string_not_equal(w->servers[PG1].list, "");
    pass(w, 8000);
    assert_string_equal(w->servers[PG1].list, "");
    w->servers[PG2].alive = true;
    w->servers[PG2].follows = NO_NODE;
    pass(w, 8000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
}

static void test_row_520_does_not_degrade_a_primary_that_lacks_what_a_standby_holds(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].alive = false;
    w->servers[PG2].follows = NO_NODE;
    w->stuck = COMMAND_FOLLOW;
    pass(w, 2000);
    const struct result result = {.text = "it holds more"};
    feed(w,
         &(struct event){
             .kind = EVENT_DONE, .id = w->last[COMMAND_FOLLOW].id, .code = ERR_DAMAGED, .result = &result});
    pass(w, 60000);
    assert_string_not_equal(w->servers[PG1].list, "");
    assert_string_equal(w->core.reason, "pg2: it holds more");
    w->refused = HOOK_RECLONE;
    ask(w, REQUEST_RECLONE, "pg2", false); /* People give that up. */
    pass(w, 2000);
    assert_string_equal(w->servers[PG1].list, "");
}

static void test_row_520_never_degrades_where_commits_are_to_wait(void **state)
{
    (void)state;
    static const char policy[] = "ANY 1 (\"pg2_e1\", \"pg3_e1\")";
    struct world *w = new_world();
    struct spec spec = the_spec();
    spec.settings.on_shortage = ON_SHORTAGE_BLOCK;
    apply(w, spec);
    w->servers[PG2].alive = w->servers[PG3].alive = false;
    pass(w, 10 * spec.settings.degrade_after_ms);
    assert_string_equal(w->servers[PG1].list, policy);
    expect_reason(w, "commits on pg1 are waiting for 1 synchronous standby: pg2, pg3 are not streaming");
    w->servers[PG1].list[0] = '\0'; /* By hand: commits would wait for nobody. */
    pass(w, 10000);
    assert_string_equal(w->servers[PG1].list, policy);
}

static void
test_row_520_a_standby_keeps_its_place_over_a_restart_and_none_gets_one_before_it_streams(void **state)
{
    (void)state;
    struct world *w = new_world();
    pass(w, 5000);
    w->stuck = COMMAND_FOLLOW;
    w->servers[PG3].follows = NO_NODE;
    pass(w, 4900);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\", \"pg3_e1\")");
    pass(w, 200);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
    ask(w, REQUEST_PAUSE, "", false);
    w->servers[PG3].follows = PG1;
    pass(w, 100);
    w->servers[PG3].follows = NO_NODE;
    pass(w, 100);
    ask(w, REQUEST_RESUME, "", false);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
}

static void test_row_520_a_new_controller_takes_nobody_for_unreachable_at_once(void **state)
{
    (void)state;
    struct world *w = new_world();
    const uint64_t number = w->core.record.rule_number;
    w->servers[PG3].is_cut = true;
    restart(w);
    pass(w, 4900);
    assert_int_equal(w->core.record.rule_number, number);
    pass(w, 200);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
}

static void test_row_520_first_waits_for_the_highest_priority(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct spec spec = the_spec();
    spec.settings.method = METHOD_FIRST;
    spec.nodes[PG3].priority = 1;
    apply(w, spec);
    assert_string_equal(w->servers[PG1].list, "FIRST 1 (\"pg3_e1\")");
    struct node_status status;
    core_node_status(&w->core, PG2, &status);
    assert_false(status.synchronous);
}

static void test_row_520_who_is_fenced_or_no_longer_specified_leaves_the_list(void **state)
{
    (void)state;
    struct world *w = new_world();
    ask(w, REQUEST_FENCE, "pg3", false);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
    w = new_world();
    struct spec spec = the_spec();
    spec.n_nodes--;
    apply(w, spec);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
    assert_int_equal(record_find(&w->core.record, "pg3"), NO_NODE);
}

static void test_row_520_the_last_standby_leaves_the_list_to_be_repaired(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.settings.on_shortage = ON_SHORTAGE_BLOCK;
    w->servers[PG3].alive = false;
    pass(w, 10000);
    w->refused = HOOK_RECLONE;
    ask(w, REQUEST_RECLONE, "pg2", false);
    pass(w, 1000);
    assert_string_equal(w->servers[PG1].list, RULE_NOBODY_YET);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
}

static void test_row_520_gives_nothing_up_for_a_primary_that_is_down_or_a_standby(void **state)
{
    (void)state;
    for (int is_standby = 0; is_standby <= 1; is_standby++) {
        struct world *w = new_world();
        const uint64_t number = w->core.record.rule_number;
        w->core.record.settings.failover_mode = FAILOVER_MANUAL;
        w->servers[PG1].in_recovery = is_standby;
        w->servers[PG1].is_cut = !is_standby;
        w->servers[PG2].alive = w->servers[PG3].alive = false;
        pass(w, 60000);
        assert_int_equal(w->core.record.rule_number, number);
    }
}

static void test_row_520_gives_a_change_its_time_before_the_next(void **state)
{
    (void)state;
    struct world *w = new_world();
    const uint64_t number = w->core.record.rule_number;
    w->stuck = COMMAND_PROVE;
    pass(w, 2000);
    ask(w, REQUEST_DRAIN, "pg3", true);
    ask(w, REQUEST_DRAIN, "pg3", false);
    pass(w, 900);
    assert_int_equal(w->core.record.rule_number, number + 1);
    pass(w, 200);
    assert_int_equal(w->core.record.rule_number, number + 2);
    ask(w, REQUEST_DRAIN, "pg3", true);
    pass(w, 500);
    assert_int_equal(w->core.record.rule_number, number + 2);
}

static void test_row_510_either_list_may_show_until_the_new_one_is_installed(void **state)
{
    (void)state;
    struct world *w = new_world();
    const uint64_t number = w->core.record.rule_number;
    w->stuck = COMMAND_INSTALL;
    ask(w, REQUEST_DRAIN, "pg3", true);
    pass(w, 5000);
    assert_int_equal(w->core.record.rule_number, number + 1);
}

static void test_r2_only_a_step_away_from_the_empty_list_needs_a_checkpoint(void **state)
{
    (void)state;
    struct world *w = new_world();
    assert_true(w->last[COMMAND_INSTALL].was_empty); /* As adopted. */
    ask(w, REQUEST_DRAIN, "pg3", true);
    assert_false(w->last[COMMAND_INSTALL].was_empty);
    w->core.record.settings.acks = 0;
    pass(w, 100);
    assert_int_equal(w->last[COMMAND_INSTALL].rule.n_names, 0);
    assert_false(w->last[COMMAND_INSTALL].was_empty);
}

static void test_r4_what_standbys_hold_when_a_rule_is_proven_is_on_record(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].position.lsn = w->servers[PG1].position.lsn = 0x6000;
    ask(w, REQUEST_DRAIN, "pg3", true);
    assert_int_equal(w->core.record.nodes[PG2].floor.lsn, 0x6000);
    assert_int_equal(w->core.record.nodes[PG3].floor.lsn, 0x5000);
}

static void test_row_520_lists_no_standby_that_still_catches_up(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].is_catching_up = true;
    w->stuck = COMMAND_FOLLOW;
    pass(w, 6000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
}

static void test_row_510_a_list_that_was_emptied_is_put_right_at_once(void **state)
{
    (void)state;
    struct world *w = new_world();
    pass(w, 2000);
    w->servers[PG1].list[0] = '\0';
    pass(w, 2 * TICK_MS);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\", \"pg3_e1\")");
}

/* With a rule that waits for nobody on record, nobody could replace it. */
static void test_row_520_does_not_degrade_a_primary_that_has_just_failed(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].alive = w->servers[PG3].alive = false;
    pass(w, 29000);
    w->servers[PG1].closed_ms = w->now_ms; /* It takes a while until anybody calls it down. */
    pass(w, 1500);
    w->servers[PG1].alive = false;
    w->servers[PG2].alive = w->servers[PG3].alive = true;
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG2);
}

static void test_row_520_gives_no_change_up_for_a_primary_that_has_just_failed(void **state)
{
    (void)state;
    struct world *w = new_world();
    const uint64_t number = w->core.record.rule_number;
    w->stuck = COMMAND_PROVE;
    ask(w, REQUEST_DRAIN, "pg3", true);
    ask(w, REQUEST_DRAIN, "pg3", false);
    pass(w, 900);
    w->servers[PG1].closed_ms = w->now_ms;
    pass(w, 300);
    assert_int_equal(w->core.record.rule_number, number + 1);
}

/* Whoever emptied it wants commits to go on, which the policy allows while standbys are away. */
static void test_row_520_a_list_that_was_emptied_in_a_shortage_stays_so_where_that_may_be(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].alive = w->servers[PG3].alive = false;
    pass(w, 15000);
    w->servers[PG1].list[0] = '\0';
    pass(w, 5000);
    assert_string_equal(w->servers[PG1].list, "");
    assert_int_equal(record_newest_rule(&w->core.record)->acks, 0);
}

/* Its mark would bar a failover. */
static void test_row_510_an_answer_from_before_the_list_was_installed_shows_no_drift(void **state)
{
    (void)state;
    struct world *w = new_world();
    const uint64_t number = w->core.record.rule_number;
    w->stuck = COMMAND_INSTALL;
    ask(w, REQUEST_DRAIN, "pg3", true);
    pass(w, 500);
    w->stuck = COMMAND_PROVE;
    w->servers[PG1].took_ms = 300;
    feed(w, &(struct event){.kind = EVENT_DONE, .id = w->last[COMMAND_INSTALL].id, .code = ERR_OK});
    pass(w, 300);
    assert_int_equal(w->core.record.rule_number, number + 1);
    pass(w, 300); /* A later one does. */
    assert_true(w->core.record.rule_number > number + 1);
}

/* pg2 is the last standby of pg1. */
static struct world *new_pair(void)
{
    struct world *w = new_world();
    w->servers[PG3].alive = false;
    pass(w, 60000);
    return w;
}

static void expect_degrading_in(struct world *w, uint64_t ms)
{
    pass(w, ms);
    assert_int_equal(record_newest_rule(&w->core.record)->acks, 1);
    pass(w, 4 * TICK_MS);
    assert_string_equal(w->servers[PG1].list, "");
}

static void test_r13_the_grace_of_a_standby_is_part_of_degrade_after(void **state)
{
    (void)state;
    for (int is_short = 0; is_short <= 1; is_short++) {
        struct world *w = new_pair();
        w->core.record.settings.degrade_after_ms = is_short ? 1000 : 30000;
        w->servers[PG2].alive = false;
        expect_degrading_in(w, w->core.record.settings.degrade_after_ms);
    }
}

static void test_r13_wal_sender_timeout_counts_only_without_a_sign_of_life(void **state)
{
    (void)state;
    static const struct {
        uint64_t behind_bytes, flushed_bytes, silent_ms, left_ms;
    } cases[] = {
        {0x100, 0, 2000, 25000},
        {0x100, 8, 2000, 30000}, /* It acknowledges, and only the controllers have lost it. */
        {0x100, 0, 1000, 30000}, /* It hears the primary, which may not have sent that WAL. */
        {0, 0, 2000, 30000},     /* No commit waits, */
        {40, 0, 2000, 30000},    /* nor at the start of a segment. */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_pair();
        w->servers[PG1].position.lsn += cases[i].behind_bytes;
        w->servers[PG2].silent_ms = cases[i].silent_ms;
        w->servers[PG2].is_cut = true;
        for (unsigned ms = 0; ms < 5000; ms += TICK_MS) {
            w->servers[PG1].position.lsn += cases[i].flushed_bytes;
            w->servers[PG2].position.lsn += cases[i].flushed_bytes;
            pass(w, TICK_MS);
        }
        w->servers[PG2].alive = false;
        expect_degrading_in(w, cases[i].left_ms - TICK_MS);
    }
}

static void test_r13_a_standby_that_returns_for_a_moment_does_not_restart_the_wait(void **state)
{
    (void)state;
    struct world *w = new_pair();
    w->servers[PG2].alive = false;
    pass(w, 20000);
    w->servers[PG2].alive = true;
    pass(w, 1000);
    w->servers[PG2].alive = false;
    expect_degrading_in(w, 11000 + w->core.record.settings.probe_interval_ms - TICK_MS);
}

static void test_r13_a_new_leader_goes_on_counting_but_first_tries_the_standbys(void **state)
{
    (void)state;
    for (int is_late = 0; is_late <= 1; is_late++) {
        struct world *w = new_pair();
        feed(w, &(struct event){.kind = EVENT_ROLE, .term = 7, .controller = 1});
        w->servers[PG2].alive = false;
        pass(w, is_late ? 60000 : 20000);
        lead(w, 8);
        expect_degrading_in(w, is_late ? 3000 : 10000);
    }
}

static void test_r13_time_out_of_sight_does_not_count(void **state)
{
    (void)state;
    enum { PAUSED, PRIMARY_DOWN, LOGIN_REFUSED, RESTARTED, STALLED };
    for (int why = PAUSED; why <= STALLED; why++) {
        struct world *w = new_pair();
        w->servers[PG2].alive = false;
        pass(w, 1000);
        w->core.record.paused = why == PAUSED;
        w->servers[PG1].is_cut = why == PRIMARY_DOWN;
        w->servers[PG1].closed_ms = why == LOGIN_REFUSED ? w->now_ms : 0;
        if (why == STALLED) {
            w->now_ms += 20000;
        } else {
            pass(w, 20000);
        }
        w->core.record.paused = w->servers[PG1].is_cut = false;
        w->servers[PG1].closed_ms = 0;
        if (why == RESTARTED) {
            restart(w);
        }
        expect_degrading_in(w, why == RESTARTED ? 35000 : 30000);
    }
}

static void test_r13_a_leader_that_hands_on_leaves_degrading_to_the_next(void **state)
{
    (void)state;
    struct world *w = new_pair();
    w->core.record.settings.degrade_after_ms = 1000;
    w->servers[PG1].cut_from = 1U << 1;
    w->servers[PG2].alive = false;
    pass(w, 2200);
    assert_int_equal(w->ran[COMMAND_TRANSFER], 1);
    assert_int_equal(record_newest_rule(&w->core.record)->acks, 1);
}

static void test_r13_degrading_does_not_overtake_the_failover_of_a_lonely_primary(void **state)
{
    (void)state;
    for (int is_manual = 0; is_manual <= 1; is_manual++) {
        struct world *w = new_world();
        pass(w, 5000);
        if (is_manual) {
            w->core.record.settings.failover_mode = FAILOVER_MANUAL;
        }
        w->stuck = COMMAND_FOLLOW;
        w->slow = HOOK_VETO;
        w->servers[PG2].follows = w->servers[PG3].follows = NO_NODE;
        expect_degrading_in(w, is_manual ? 30000 : 35000);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_row_520_who_is_drained_acknowledges_until_commits_go_on_without),
        cmocka_unit_test(test_row_520_a_primary_that_lets_no_controller_in_keeps_its_list),
        cmocka_unit_test(test_row_510_a_list_changed_by_hand_is_recorded_and_put_right),
        cmocka_unit_test(test_row_510_a_list_changed_by_hand_is_not_emptied_while_standbys_are_away),
        cmocka_unit_test(test_row_530_empties_no_list_while_nobody_knows_who_streams),
        cmocka_unit_test(test_row_510_a_list_changed_by_hand_while_it_is_being_proven),
        cmocka_unit_test(test_row_510_a_cluster_that_waits_for_nobody_loses_the_list_it_came_with),
        cmocka_unit_test(test_row_520_degrades_only_after_its_time),
        cmocka_unit_test(test_r13_the_grace_of_a_standby_is_part_of_degrade_after),
        cmocka_unit_test(test_r13_wal_sender_timeout_counts_only_without_a_sign_of_life),
        cmocka_unit_test(test_r13_a_standby_that_returns_for_a_moment_does_not_restart_the_wait),
        cmocka_unit_test(test_r13_a_new_leader_goes_on_counting_but_first_tries_the_standbys),
        cmocka_unit_test(test_r13_time_out_of_sight_does_not_count),
        cmocka_unit_test(test_r13_a_leader_that_hands_on_leaves_degrading_to_the_next),
        cmocka_unit_test(test_r13_degrading_does_not_overtake_the_failover_of_a_lonely_primary),
        cmocka_unit_test(test_row_520_does_not_degrade_a_primary_that_lacks_what_a_standby_holds),
        cmocka_unit_test(test_row_520_never_degrades_where_commits_are_to_wait),
        cmocka_unit_test(
            test_row_520_a_standby_keeps_its_place_over_a_restart_and_none_gets_one_before_it_streams),
        cmocka_unit_test(test_row_520_a_new_controller_takes_nobody_for_unreachable_at_once),
        cmocka_unit_test(test_row_520_first_waits_for_the_highest_priority),
        cmocka_unit_test(test_row_520_who_is_fenced_or_no_longer_specified_leaves_the_list),
        cmocka_unit_test(test_row_520_the_last_standby_leaves_the_list_to_be_repaired),
        cmocka_unit_test(test_row_520_gives_nothing_up_for_a_primary_that_is_down_or_a_standby),
        cmocka_unit_test(test_row_520_gives_a_change_its_time_before_the_next),
        cmocka_unit_test(test_row_510_either_list_may_show_until_the_new_one_is_installed),
        cmocka_unit_test(test_r2_only_a_step_away_from_the_empty_list_needs_a_checkpoint),
        cmocka_unit_test(test_r4_what_standbys_hold_when_a_rule_is_proven_is_on_record),
        cmocka_unit_test(test_row_520_lists_no_standby_that_still_catches_up),
        cmocka_unit_test(test_row_510_a_list_that_was_emptied_is_put_right_at_once),
        cmocka_unit_test(test_row_520_does_not_degrade_a_primary_that_has_just_failed),
        cmocka_unit_test(test_row_520_gives_no_change_up_for_a_primary_that_has_just_failed),
        cmocka_unit_test(test_row_520_a_list_that_was_emptied_in_a_shortage_stays_so_where_that_may_be),
        cmocka_unit_test(test_row_510_an_answer_from_before_the_list_was_installed_shows_no_drift),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
