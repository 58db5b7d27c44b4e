/* When a primary is given up (R12, rows 400 – 499), and what `status` says of that beforehand. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

/* Whatever would keep an automatic failover from beginning is said beforehand, and then it does not begin. */
static void test_row_410_whatever_bars_a_failover_is_known_before(void **state)
{
    static const struct {
        const char *because;
        struct settings settings;
        enum promote promote; /* Of the standbys. */
        uint64_t primary_lsn;
    } cases[] = {
        {"failover.mode is manual", {.acks = 1, .failover_mode = FAILOVER_MANUAL}, PROMOTE_NEUTRAL, 0x5000},
        {"no reachable standby may be promoted", {.acks = 1}, PROMOTE_NEVER, 0x5000},
        {"4096 bytes behind, more than failover.max_lag", {.max_lag_bytes = 4095}, PROMOTE_NEUTRAL, 0x6000},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_world();
        w->core.record.settings.acks = cases[i].settings.acks;
        w->core.record.settings.failover_mode = cases[i].settings.failover_mode;
        w->core.record.settings.max_lag_bytes = cases[i].settings.max_lag_bytes;
        w->core.record.nodes[PG2].spec.promote = w->core.record.nodes[PG3].spec.promote = cases[i].promote;
        w->servers[PG1].position.lsn = cases[i].primary_lsn;
        pass(w, 3000);
        expect_not_ready(w, cases[i].because);
        w->servers[PG1].alive = false;
        pass(w, 3000);
        assert_int_equal(w->core.record.epoch, 1);
        assert_non_null(strstr(w->core.reason, cases[i].because));
    }
}

static void test_the_smallest_sets_of_vital_standbys_are_named(void **state)
{
    (void)state;
    struct world *w = new_world();
    char why[TEXT_SIZE];
    w->core.record.settings.acks = 0;
    w->core.record.rules[0].acks = 0;
    assert_true(core_failover_ready(&w->core, why, sizeof why));
    assert_string_equal(why, "yes, unless the primary fails together with pg2+pg3");
    w->core.record.nodes[PG2].spec.promote = PROMOTE_NEVER;
    assert_true(core_failover_ready(&w->core, why, sizeof why));
    assert_string_equal(why, "yes, unless the primary fails together with pg3");
}

static void test_row_410_the_cool_down_is_the_same_for_a_new_leader(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.settings.cooldown_ms = 300000;
    w->servers[PG1].alive = false;
    pass(w, 20000);
    ask(w, REQUEST_SWITCHOVER, "pg1", false);
    pass(w, 20000);
    assert_int_equal(w->core.record.primary, PG1);
    restart(w);
    pass(w, 3000);
    w->servers[PG1].alive = false;
    pass(w, 25000);
    expect_reason(w, "it already failed within failover.cooldown");
    restart(w); /* Having lost count, it does not begin to wait anew. */
    pass(w, 3000);
    assert_int_not_equal(w->core.record.primary, PG1);
}

static void test_row_410_says_why_a_primary_that_does_not_answer_stays(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].is_cut = true;
    pass(w, 20000);
    assert_int_equal(w->core.record.epoch, 1);
    assert_non_null(strstr(w->core.reason, "pg1 does not answer the controllers"));
    assert_non_null(strstr(w->told, "pg1 does not answer the controllers"));
}

/* It could not be told to follow the new primary, and what it hears is no sign of that one's life. */
static void test_row_410_a_standby_of_the_former_primary_is_no_witness(void **state)
{
    (void)state;
    struct world *w = new_world();
    pass(w, 5000);
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG2);
    w->servers[PG1].alive = w->servers[PG3].is_deaf = true;
    w->servers[PG3].follows = PG1;
    (void)snprintf(w->servers[PG3].name, sizeof w->servers[PG3].name, "pg3_e1");
    pass(w, 5000);
    w->servers[PG2].alive = false;
    pass(w, 5000);
    assert_int_not_equal(w->core.record.epoch, 2);
}

static void test_a_standby_that_cannot_be_asked_could_not_be_frozen(void **state)
{
    (void)state;
    struct world *w = new_world();
    char why[TEXT_SIZE];
    pass(w, 5000);
    assert_true(core_failover_ready(&w->core, why, sizeof why));
    w->servers[PG3].closed_ms = w->now_ms;
    pass(w, 4000);
    expect_not_ready(w, "pg3 cannot be asked");
    pass(w, 3000); /* So commits do without it, though it streams. */
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
    assert_true(core_failover_ready(&w->core, why, sizeof why));
    w->servers[PG2].closed_ms = w->now_ms; /* Not without both. */
    pass(w, 20000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\", \"pg3_e1\")");
    expect_not_ready(w, "cannot be asked");
}

static bool has_failed_over(const struct world *w)
{
    return w->core.record.recovery.id != 0;
}

static void test_r12_what_a_controller_said_long_ago_does_not_count(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].follows = w->servers[PG3].follows = NO_NODE;
    w->failing = COMMAND_FOLLOW;
    w->core.record.settings.degrade_after_ms = 600000; /* Or their absence would cause the failover. */
    w->servers[PG1].cut_from = 1U << 3;
    pass(w, 500);
    w->silent = 1U << 3;
    pass(w, 3000);
    w->servers[PG1].cut_from = 1U << 2;
    pass(w, 3000);
    assert_false(has_failed_over(w));
    w->servers[PG1].cut_from = 1U << 1 | 1U << 2;
    pass(w, 500);
    assert_true(has_failed_over(w));
    assert_int_equal(w->core.record.recovery.n_witnesses, 2);
}

static void test_r12_a_controller_outside_the_group_has_no_voice(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].follows = w->servers[PG3].follows = NO_NODE;
    w->failing = COMMAND_FOLLOW;
    feed(w, &(struct event){.kind = EVENT_MEMBERS, .n_controllers = 1, .controllers = {1}});
    w->servers[PG1].cut_from = 1U << 2 | 1U << 3;
    pass(w, 5000);
    assert_false(has_failed_over(w));
}

static void test_r12_a_standby_is_a_witness_for_as_long_as_a_message_may_take(void **state)
{
    (void)state;
    static const struct {
        uint64_t down_after_ms, silent_ms;
        bool is_replaced;
    } cases[] = {{3000, 2999, false}, {3000, 3000, true}, {500, 1400, false}, {500, 1500, true}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_world();
        w->core.record.settings.down_after_ms = cases[i].down_after_ms;
        w->servers[PG1].is_cut = true;
        w->servers[PG2].silent_ms = 60000;
        w->servers[PG3].silent_ms = cases[i].silent_ms - (cases[i].is_replaced ? 0 : TICK_MS);
        pass(w, 1000);
        assert_int_equal(has_failed_over(w), cases[i].is_replaced);
    }
}

static void test_r12_a_standby_without_our_name_is_a_witness_unless_it_is_left_alone(void **state)
{
    (void)state;
    static const char *const names[] = {"walreceiver", "pg3", "pg4_e7"};
    for (size_t i = 0; i < 2 * sizeof names / sizeof names[0]; i++) {
        struct world *w = new_world();
        bool is_fenced = w->core.record.nodes[PG3].fenced = i % 2 == 1;
        (void)snprintf(w->servers[PG3].name, sizeof w->servers[PG3].name, "%s", names[i / 2]);
        w->servers[PG2].silent_ms = 60000;
        w->servers[PG1].is_cut = true;
        pass(w, 500);
        assert_int_equal(has_failed_over(w), is_fenced);
    }
}

static void test_r12_a_primary_that_hangs_is_replaced_whatever_standbys_hear(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].is_hung = true;
    pass(w, 500);
    assert_string_equal(w->core.record.recovery.cause,
                        "pg1 is hung: connection refused (2 of 3 controllers)");
}

static void test_r12_another_database_cluster_at_its_address_is_not_the_primary(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].is_foreign = true;
    w->servers[PG2].follows = w->servers[PG3].follows = NO_NODE;
    pass(w, 500);
    assert_non_null(
        strstr(w->core.record.recovery.cause, "a server with a different system identifier answers"));
}

static void test_row_410_replaces_a_primary_that_was_restarted_as_a_standby(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].in_recovery = true;
    pass(w, 500);
    assert_string_equal(w->core.record.recovery.cause, "pg1 was restarted as a standby");
}

static void test_r12_a_controller_that_is_new_watches_first(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].alive = false;
    restart(w);
    pass(w, 1400);
    assert_false(has_failed_over(w));
    pass(w, 200);
    assert_true(has_failed_over(w));
}

static void test_r13_no_failover_begins_while_commits_wait_for_nobody(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].alive = w->servers[PG3].alive = false;
    pass(w, 40000);
    w->servers[PG1].alive = false;
    w->servers[PG2].alive = w->servers[PG3].alive = true;
    pass(w, 10000);
    assert_false(has_failed_over(w));
    expect_reason(w, "commits are asynchronous");
}

static void test_r13_max_lag_is_about_the_best_standby_and_only_without_acknowledgements(void **state)
{
    (void)state;
    for (uint32_t acks = 0; acks <= 1; acks++) {
        struct world *w = new_world();
        w->core.record.settings.acks = acks;
        pass(w, 1000);
        w->servers[PG1].position.lsn = 0x9000;
        w->servers[PG2].position.lsn = acks == 0 ? 0x9000 : 0x5000;
        pass(w, 100);
        w->servers[PG1].alive = false;
        pass(w, 500);
        assert_true(has_failed_over(w));
    }
}

static void test_row_410_the_cool_down_is_for_who_has_failed(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.settings.cooldown_ms = 300000;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 10000);
    ask(w, REQUEST_SWITCHOVER, "pg1", false);
    pass(w, 10000);
    for (uint64_t id = 3; id <= 4; id++) { /* pg1, then its successor. */
        w->servers[w->core.record.primary].alive = false;
        pass(w, 10000);
        assert_int_equal(w->core.record.recovery.id, id);
    }
}

/* All four standbys of pg1 are detached, and nobody can point them at it. */
static struct world *new_lonely_world(uint32_t acks)
{
    struct world *w = new_world_of(5, acks);
    for (uint32_t i = PG1; i <= PG5; i++) {
        w->servers[i] = (struct server){
            .alive = true, .in_recovery = i != PG1, .position = {1, 0x5000}, .follows = NO_NODE};
    }
    rule_format(&w->core.record, &w->core.record.rules[0], w->servers[PG1].list, LIST_SIZE);
    w->stuck = COMMAND_FOLLOW;
    restart(w);
    return w;
}

static void test_row_415_moves_a_primary_that_no_standby_reaches_before_it_degrades(void **state)
{
    (void)state;
    struct world *w = new_lonely_world(1);
    pass(w, 29900);
    assert_false(has_failed_over(w));
    pass(w, 200);
    assert_string_equal(w->core.record.recovery.cause,
                        "pg1 answers the controllers, but pg2, pg3, pg4, pg5 cannot reach it");
}

static void test_row_415_leaves_a_primary_where_a_move_would_not_help(void **state)
{
    (void)state;
    struct world *w = new_lonely_world(0); /* Its commits go on. */
    pass(w, 60000);
    assert_false(has_failed_over(w));

    w = new_lonely_world(2); /* The next one would have too few as well. */
    w->core.record.settings.on_shortage = ON_SHORTAGE_BLOCK;
    w->core.record.nodes[PG4].spec.sync = w->core.record.nodes[PG5].spec.sync = false;
    pass(w, 60000);
    assert_false(has_failed_over(w));

    w = new_lonely_world(2); /* One has got there, if not under its name. */
    w->core.record.settings.on_shortage = ON_SHORTAGE_BLOCK;
    w->servers[PG4].follows = PG1;
    pass(w, 60000);
    assert_false(has_failed_over(w));
}

static void test_row_415_waits_for_the_standby_that_left_last(void **state)
{
    (void)state;
    struct world *w = new_lonely_world(2);
    w->servers[PG4].follows = PG1;
    (void)snprintf(w->servers[PG4].name, sizeof w->servers[PG4].name, "pg4_e1");
    w->core.record.settings.on_shortage = ON_SHORTAGE_BLOCK;
    pass(w, 20000);
    w->servers[PG4].follows = NO_NODE;
    pass(w, 29000);
    assert_false(has_failed_over(w));
    pass(w, 2000);
    assert_true(has_failed_over(w));
}

static void test_status_knows_of_a_standby_that_was_put_back_and_of_a_recovery(void **state)
{
    (void)state;
    struct world *w = new_world();
    char why[TEXT_SIZE];
    w->servers[PG3].position.lsn = 0x4000;
    w->stuck = COMMAND_FOLLOW;
    pass(w, 100);
    assert_true(core_failover_ready(&w->core, why, sizeof why)); /* It gets what it lacks. */
    w->servers[PG3].follows = NO_NODE;
    pass(w, 100);
    expect_not_ready(w, "pg3 may lack commits that it has acknowledged");
    w->servers[PG3].position.lsn = 0x5000;
    pass(w, 100);
    assert_true(core_failover_ready(&w->core, why, sizeof why));
    w->stuck = COMMAND_FREEZE;
    ask(w, REQUEST_SWITCHOVER, "", false);
    expect_not_ready(w, "a switchover is under way");
}

static void test_r4_only_a_sound_standby_on_its_timeline_shows_that_a_primary_was_put_back(void **state)
{
    (void)state;
    static const struct {
        uint32_t timeline;
        enum duty duty;
        bool in_recovery, is_replaced;
    } cases[] = {{1, DUTY_NONE, true, true},
                 {2, DUTY_NONE, true, false},
                 {1, DUTY_RECLONE, true, false},
                 {1, DUTY_NONE, false, false}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_world();
        w->stuck = COMMAND_REJOIN;
        w->core.record.nodes[PG3].duty = cases[i].duty;
        w->servers[PG3].position = (struct position){cases[i].timeline, 0x9000};
        w->servers[PG3].in_recovery = cases[i].in_recovery;
        pass(w, 5000);
        assert_int_equal(has_failed_over(w), cases[i].is_replaced);
    }
}

/* pg2 was settled on timeline 2. pg3 shows more than that, with the stamp of pg2's epoch or one from before. */
static void test_r4_nor_does_a_standby_that_was_left_behind_or_came_by_another_promotion(void **state)
{
    (void)state;
    static const struct {
        uint32_t timeline;
        bool has_old_stamp, is_replaced;
    } cases[] = {{2, false, true}, {2, true, false}, {1, false, false}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_world();
        const struct record *record = &w->core.record;
        ask(w, REQUEST_SWITCHOVER, "pg2", false);
        pass(w, 5000);
        w->stuck = COMMAND_FOLLOW;
        w->servers[PG3].position = (struct position){cases[i].timeline, 0x9000};
        stamp_format("group", record, PG3, record->epoch, cases[i].has_old_stamp ? 1 : record->rule_number,
                     w->servers[PG3].stamp, STAMP_SIZE);
        pass(w, 5000);
        assert_int_equal(record->recovery.kind == RECOVERY_FAILOVER, cases[i].is_replaced);
    }
}

/* No other standby streams, so the list that names pg3 stays in force. */
static void test_status_counts_on_no_standby_that_has_to_be_cloned(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_PROVE;
    w->refused = HOOK_RECLONE;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 1000);
    expect_not_ready(w, "pg3 has to be cloned");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_row_410_whatever_bars_a_failover_is_known_before),
        cmocka_unit_test(test_the_smallest_sets_of_vital_standbys_are_named),
        cmocka_unit_test(test_row_410_the_cool_down_is_the_same_for_a_new_leader),
        cmocka_unit_test(test_row_410_says_why_a_primary_that_does_not_answer_stays),
        cmocka_unit_test(test_row_410_a_standby_of_the_former_primary_is_no_witness),
        cmocka_unit_test(test_a_standby_that_cannot_be_asked_could_not_be_frozen),
        cmocka_unit_test(test_r12_what_a_controller_said_long_ago_does_not_count),
        cmocka_unit_test(test_r12_a_controller_outside_the_group_has_no_voice),
        cmocka_unit_test(test_r12_a_standby_is_a_witness_for_as_long_as_a_message_may_take),
        cmocka_unit_test(test_r12_a_standby_without_our_name_is_a_witness_unless_it_is_left_alone),
        cmocka_unit_test(test_r12_a_primary_that_hangs_is_replaced_whatever_standbys_hear),
        cmocka_unit_test(test_r12_another_database_cluster_at_its_address_is_not_the_primary),
        cmocka_unit_test(test_row_410_replaces_a_primary_that_was_restarted_as_a_standby),
        cmocka_unit_test(test_r12_a_controller_that_is_new_watches_first),
        cmocka_unit_test(test_r13_no_failover_begins_while_commits_wait_for_nobody),
        cmocka_unit_test(test_r13_max_lag_is_about_the_best_standby_and_only_without_acknowledgements),
        cmocka_unit_test(test_row_410_the_cool_down_is_for_who_has_failed),
        cmocka_unit_test(test_row_415_moves_a_primary_that_no_standby_reaches_before_it_degrades),
        cmocka_unit_test(test_row_415_leaves_a_primary_where_a_move_would_not_help),
        cmocka_unit_test(test_row_415_waits_for_the_standby_that_left_last),
        cmocka_unit_test(test_status_knows_of_a_standby_that_was_put_back_and_of_a_recovery),
        cmocka_unit_test(test_r4_only_a_sound_standby_on_its_timeline_shows_that_a_primary_was_put_back),
        cmocka_unit_test(test_status_counts_on_no_standby_that_has_to_be_cloned),
        cmocka_unit_test(test_r4_nor_does_a_standby_that_was_left_behind_or_came_by_another_promotion),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
