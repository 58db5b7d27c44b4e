/* The core as a whole (core_world.h): adoption, pauses and news. Its parts: test_core_*.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

static void test_adoption_brings_the_policy_into_force(void **state)
{
    (void)state;
    struct world *w = new_world();
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\", \"pg3_e1\")");
    assert_int_equal(w->core.record.n_rules, 1);
    char why[TEXT_SIZE];
    assert_true(core_failover_ready(&w->core, why, sizeof why));
    assert_string_equal(why, "yes, unless the primary fails together with pg2 or pg3");
}

static void expect_told(struct world *w, const char *expected)
{
    assert_string_equal(w->told, expected);
    w->told[0] = '\0';
}

static void test_row_105_people_hear_what_happens(void **state)
{
    (void)state;
    struct world *w = new_world();
    expect_told(
        w,
        "specification applied by ann\nnow managed: pg1 is the primary\ncommits on pg1 now wait for 1 standby\n");
    w->servers[PG1].alive = false;
    pass(w, 10000);
    expect_told(w, "failover started: pg1 is down: connection refused (2 of 3 controllers)\n"
                   "failover finished: pg2 is the primary\n"
                   "pg1 runs as a standby again, and is catching up\npg1 is repaired\n");
}

static void test_row_105_people_hear_when_they_are_needed(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->told[0] = '\0';
    w->servers[PG1].alive = w->servers[PG2].alive = false;
    pass(w, 9000);
    expect_told(w, "");
    pass(w, 60000);
    expect_told(w,
                "pg1 has failed and failover is blocked: synchronous standby pg2 is unreachable and may "
                "have acknowledged commits that no other standby has. HINT: Start pg1, or else pg2. If that "
                "is impossible, run \"pgregent failover main --accept-data-loss\".\n");

    w = new_world();
    w->told[0] = '\0';
    ask(w, REQUEST_PAUSE, "", false);
    pass(w, 60000);
    expect_told(w, "paused by ann until resumed: new disks\n");
    expect_not_ready(w, "the cluster is paused by ann (new disks)");
    w->servers[PG1].alive = false;
    pass(w, 60000);
    expect_told(w, "pg1 has failed and failover is blocked: the cluster is paused by ann (new disks) until "
                   "it is resumed. HINT: Run \"pgregent resume main\".\n");
}

/* All controllers were down, pg1 was lost, and people did what docs/without-pgregent.md says. */
static void test_row_110_a_primary_that_was_promoted_by_hand_is_left_alone(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].alive = false;
    w->servers[PG2].in_recovery = false;
    w->servers[PG2].position.timeline = 2;
    w->servers[PG1].is_unheard = true;
    w->servers[PG2].list[0] = '\0';
    restart(w);
    memset(w->ran, 0, sizeof w->ran);
    pass(w, 20000);
    assert_int_equal(w->core.record.epoch, 1);
    assert_int_equal(w->core.record.nodes[PG2].duty, DUTY_NONE);
    assert_int_equal(w->ran[COMMAND_FENCE] + w->ran[COMMAND_FREEZE], 0);
    assert_non_null(strstr(w->core.reason, "pg2 was promoted outside pgregent"));
}

/* Nobody was probed since before the switchover, when pg1 was the primary and pg2 a standby. */
static void test_row_110_what_a_server_was_before_its_repair_is_no_takeover(void **state)
{
    (void)state;
    struct world *w = new_world();
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    assert_int_equal(w->core.record.primary, PG2);
    assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_NONE);
    assert_null(strstr(w->core.reason, "without these controllers"));
}

static void test_row_110_a_pause_ends_after_its_time(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct request request = {.id = 2, .kind = REQUEST_PAUSE, .duration_ms = 2000};
    pass(w, 5000);
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    pass(w, 1900);
    assert_true(w->core.record.paused);
    pass(w, 200);
    assert_false(w->core.record.paused);
}

/* pg2 is out of recovery, and pg1 still is the primary on record. */
static void test_row_110_only_a_decision_that_this_record_lacks_is_respected(void **state)
{
    (void)state;
    static const struct {
        const char *stamp;
        bool primary_is_standby, is_dead, is_respected;
    } cases[] = {
        {"group/main/pg2/e2/r2", .is_respected = true},
        {"group/main/pg2/e1/r3", .is_respected = true},
        {"group/main/pg2/e1/r2", .is_respected = false},
        {"group/other/pg2/e2/r3", .is_respected = false},
        {"group/main/pg2/e2/r3", .is_dead = true},
        {"none", .primary_is_standby = true, .is_respected = true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_world();
        struct server *other = &w->servers[PG2];
        w->core.record.settings.failover_mode = FAILOVER_MANUAL;
        w->stuck = COMMAND_PROPOSE; /* Nothing is decided about it meanwhile. */
        *other = (struct server){.alive = true, .is_cut = cases[i].is_dead, .follows = NO_NODE};
        (void)snprintf(other->stamp, STAMP_SIZE, "%s", cases[i].stamp);
        w->servers[PG3].follows = NO_NODE;
        w->servers[PG1].in_recovery = cases[i].primary_is_standby;
        pass(w, 200);
        char why[TEXT_SIZE];
        (void)core_failover_ready(&w->core, why, sizeof why);
        assert_int_equal(strstr(why, "outside pgregent") != NULL, cases[i].is_respected);
    }
}

static void test_row_120_adopts_the_primary_that_probes_show_too(void **state)
{
    (void)state;
    struct world *w = new_world();
    record_init(&w->core.record);
    restart(w);
    memset(w->ran, 0, sizeof w->ran);
    pass(w, 1000);
    assert_int_equal(w->ran[COMMAND_SURVEY], 0);
    w->servers[PG1].in_recovery = true;
    ask(w, REQUEST_APPLY, "", false);
    pass(w, 1000);
    expect_not_ready(w, "not adopted yet: adoption is waiting for the first health check of pg1");
    struct spec spec = the_spec();
    spec.nodes[PG1].port++; /* Nothing rests on it yet. */
    apply(w, spec);
    assert_int_equal(w->reply_code, ERR_OK);
    ask(w, REQUEST_FORGET, "", false);
    assert_int_equal(w->reply_code, ERR_OK);
}

static void test_row_105_a_new_leader_repeats_only_recent_news(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->told[0] = '\0';
    lead(w, 7);
    expect_told(w, "commits on pg1 now wait for 1 standby\n");
    pass(w, 60000);
    lead(w, 8);
    expect_told(w, "");
}

static void test_what_fails_is_tried_again_ever_more_rarely(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->failing = COMMAND_FENCE;
    ask(w, REQUEST_FENCE, "pg3", false);
    pass(w, 2000);
    assert_in_range(w->ran[COMMAND_FENCE], 5, 6); /* After 50, 100, 200, 400 and 800 ms. */
    pass(w, 8000);
    w->ran[COMMAND_FENCE] = 0;
    pass(w, 500000);
    assert_int_equal(w->ran[COMMAND_FENCE], 100);
}

static void test_what_was_seen_of_a_node_is_not_taken_for_the_next_one_in_its_slot(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct spec spec = the_spec();
    spec.n_nodes--;
    apply(w, spec);
    apply(w, the_spec());
    struct node_status status;
    core_node_status(&w->core, record_find(&w->core.record, "pg3"), &status);
    assert_null(status.latest);
    assert_int_equal(status.verdict, VERDICT_UNKNOWN);
}

static void test_row_110_pause_keeps_its_author_and_its_end_under_a_new_leader(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct request request = {
        .id = 1, .kind = REQUEST_PAUSE, .operator_name = "ann", .text = "new disks", .duration_ms = 60000};
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    pass(w, 40000);
    restart(w);
    pass(w, TICK_MS);
    expect_reason(w, "the cluster is paused by ann (new disks) for another 20 s");
    pass(w, 19000);
    assert_true(w->core.record.paused);
    pass(w, 2000);
    assert_false(w->core.record.paused);
    assert_non_null(strstr(w->told, "resumed: the pause has expired"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_adoption_brings_the_policy_into_force),
        cmocka_unit_test(test_row_105_people_hear_what_happens),
        cmocka_unit_test(test_row_105_people_hear_when_they_are_needed),
        cmocka_unit_test(test_row_110_a_primary_that_was_promoted_by_hand_is_left_alone),
        cmocka_unit_test(test_row_110_what_a_server_was_before_its_repair_is_no_takeover),
        cmocka_unit_test(test_row_110_a_pause_ends_after_its_time),
        cmocka_unit_test(test_row_110_only_a_decision_that_this_record_lacks_is_respected),
        cmocka_unit_test(test_row_120_adopts_the_primary_that_probes_show_too),
        cmocka_unit_test(test_row_105_a_new_leader_repeats_only_recent_news),
        cmocka_unit_test(test_what_fails_is_tried_again_ever_more_rarely),
        cmocka_unit_test(test_what_was_seen_of_a_node_is_not_taken_for_the_next_one_in_its_slot),
        cmocka_unit_test(test_row_110_pause_keeps_its_author_and_its_end_under_a_new_leader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
