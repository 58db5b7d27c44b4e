/* Standbys follow, are repaired, and are read from (R9, R11, rows 600 – 699). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

static void test_r11_a_standby_leaves_the_list_before_it_is_cloned(void **state)
{
    (void)state;
    struct world *w = new_world();
    ask(w, REQUEST_RECLONE, "pg2", false);
    pass(w, 3000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);

    w = new_world();
    w->stuck = COMMAND_INSTALL;
    ask(w, REQUEST_RECLONE, "pg2", false);
    pass(w, 6000); /* Longer than the wait of the next test. */
    assert_int_equal(w->ran[COMMAND_REJOIN], 0);
}

static void test_r11_a_clone_waits_a_moment_until_no_rule_names_its_node(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_PROVE;
    ask(w, REQUEST_RECLONE, "pg2", false);
    pass(w, 2500);
    assert_int_equal(w->ran[COMMAND_REJOIN], 0);
    pass(w, 1000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);

    w = new_world();
    ask(w, REQUEST_RECLONE, "pg2", false);
    pass(w, 500);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
}

static void test_row_630_a_clone_that_was_refused_is_tried_again_when_somebody_says_so(void **state)
{
    (void)state;
    struct world *w = new_world();
    feed(w, &(struct event){.kind = EVENT_CONFIGURED, .hook_time_ms = {[HOOK_RECLONE] = 24 * 3600000}});
    w->refused = HOOK_RECLONE;
    ask(w, REQUEST_RECLONE, "pg2", false);
    pass(w, 20000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
    assert_in_range(w->hook_deadline_ms, 24 * 3600000, 25 * 3600000); /* Terabytes take their time. */
    assert_string_equal(w->core.reason, "pg2 could not be re-cloned: no space. HINT: Fix the cause, then run "
                                        "\"pgregent node reclone main pg2\".");
    ask_hook_again(w);
    pass(w, 5000);
    assert_int_equal(w->core.record.nodes[PG2].duty, DUTY_NONE);
}

static void test_row_630_a_copy_of_the_primary_that_somebody_made_is_taken_back(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->refused = HOOK_RECLONE;
    ask(w, REQUEST_RECLONE, "pg2", false);
    pass(w, 3000);
    assert_non_null(strstr(w->core.reason, "pg2 could not be re-cloned: no space"));
    w->servers[PG2] = w->servers[PG1]; /* As pg_basebackup leaves it. */
    w->servers[PG2].in_recovery = true;
    /* One from before the promotion may need more than to follow. */
    (void)snprintf(w->servers[PG2].stamp, STAMP_SIZE, "group/main/pg1/e0/r1");
    pass(w, 5000);
    assert_int_equal(w->core.record.nodes[PG2].duty, DUTY_RECLONE);
    (void)snprintf(w->servers[PG2].stamp, STAMP_SIZE, "group/main/pg1/e1/r2");
    w->told[0] = '\0';
    pass(w, 5000);
    assert_null(strstr(w->told, "has to be re-cloned"));
    assert_int_equal(w->core.record.nodes[PG2].duty, DUTY_NONE);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\", \"pg3_e1\")");
}

static void test_row_620_who_streams_is_a_standby_whatever_its_name_leads_to(void **state)
{
    (void)state;
    struct world *w = new_world();
    uint64_t version = w->core.record.version;
    w->servers[PG2].is_misnamed = true;
    pass(w, 10000);
    assert_int_equal(w->core.record.version, version);
    assert_int_equal(w->ran[COMMAND_FENCE], 0);
}

static void test_row_620_a_standby_that_never_gets_up_is_led_back_by_a_hook(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.settings.crash_restart_grace_ms = 2000;
    w->servers[PG3].alive = false;
    w->servers[PG3].starting_ms = 30000;
    pass(w, 3000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 0);
    w->servers[PG3].starting_ms = 30001;
    pass(w, 200);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
}

static void test_row_620_a_standby_whose_recovery_makes_progress_is_left_alone(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.settings.crash_restart_grace_ms = 2000;
    w->servers[PG3].alive = false;
    w->servers[PG3].starting_ms = 600000;
    feed(w, &(struct event){.kind = EVENT_REPLAYING, .nodes = NODE_BIT(PG3)});
    pass(w, 10000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 0);
    expect_reason(w, "standby pg3 is starting up, and its recovery is making progress");
    feed(w, &(struct event){.kind = EVENT_REPLAYING});
    pass(w, 200);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
}

static void test_row_630_a_primary_that_lacks_data_is_no_source(void **state)
{
    (void)state;
    struct world *w = new_world();
    (void)snprintf(w->servers[PG1].missing_data, sizeof w->servers[PG1].missing_data, "tablespace");
    pass(w, 1000);
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 5000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 0);
    expect_reason(w, "pg3 is not re-cloned while the primary pg1 lacks data: tablespace");
    w->servers[PG1].missing_data[0] = '\0';
    pass(w, 2000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
}

static void test_row_630_an_operator_does_not_wait_for_the_next_attempt(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->failing = COMMAND_REJOIN;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 20000);
    for (unsigned i = 0; i < 2; i++) { /* One of them might be due anyway. */
        unsigned before = w->ran[COMMAND_REJOIN];
        ask(w, REQUEST_RECLONE, "pg3", false);
        pass(w, 500);
        assert_true(w->ran[COMMAND_REJOIN] > before);
    }
}

static void test_row_625_a_fence_that_was_undone_is_put_up_again(void **state)
{
    (void)state;
    struct world *w = new_world();
    ask(w, REQUEST_FENCE, "pg3", false);
    pass(w, 5000);
    assert_int_equal(w->ran[COMMAND_FENCE], 1);
    w->servers[PG3].list[0] = '\0'; /* By a command that had been given before. */
    pass(w, 5000);
    assert_int_equal(w->ran[COMMAND_FENCE], 2);
    assert_string_equal(w->servers[PG3].list, RULE_FENCED);
}

static void test_row_640_clients_read_from_standbys_that_are_well_and_not_late(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].position.lsn += 0x1001;
    w->servers[PG3].position.lsn += 0x1001;
    pass(w, 500);
    expect_readable(w, NODE_BIT(PG2) | NODE_BIT(PG3));
    unsigned announced = w->hooks[HOOK_REPLICAS];
    w->servers[PG1].position.lsn += 0x1000; /* More than max_lag in all. */
    w->servers[PG3].position.lsn += 0x1000;
    pass(w, 3100);
    expect_readable(w, NODE_BIT(PG3));
    assert_int_equal(w->hooks[HOOK_REPLICAS], announced + 1);
    w->servers[PG2].position.lsn += 0x800; /* Not enough yet, or it would come and go. */
    pass(w, 3100);
    expect_readable(w, NODE_BIT(PG3));
    ask(w, REQUEST_FENCE, "pg3", false);
    pass(w, 500);
    expect_readable(w, NODE_BIT(PG2)); /* Nobody else is left. */
}

static void test_row_642_runs_a_hook_again_for_an_operator(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct request request = {.id = 2, .kind = REQUEST_RETRY_HOOK, .text = "pgbouncer"};
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    pass(w, 1000);
    assert_int_equal(w->reply_code, ERR_REFUSED); /* Nothing has failed, */
    request.event = HOOK_SWITCH;                  /* but whoever names the event gets it. */
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    pass(w, 1000);
    assert_int_equal(w->reply_code, ERR_OK);
    assert_int_equal(w->hooks[HOOK_SWITCH], 1);
    assert_string_equal(w->core.record.ledger[0].name, "pgbouncer");
    assert_int_equal(w->core.record.ledger[0].epoch, w->core.record.epoch);
    request.event = HOOK_PAUSE; /* This one holds the clients, and nobody would let them go on. */
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    assert_int_equal(w->reply_code, ERR_REFUSED);
    w->core.record.ledger[0].event = HOOK_PAUSE; /* As if it had failed. */
    w->core.record.ledger[0].done = false;
    pass(w, 1000);
    assert_int_equal(w->hooks[HOOK_PAUSE], 0);
}

static void test_row_610_whoever_streams_gets_a_slot_when_two_have_to_acknowledge(void **state)
{
    (void)state;
    struct world *w = new_world();
    assert_false(w->servers[PG2].has_slot || w->servers[PG3].has_slot);
    struct request request = {.id = 2, .kind = REQUEST_APPLY, .spec = the_spec()};
    request.spec.settings.acks = 2;
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    pass(w, 3000);
    assert_true(w->servers[PG2].has_slot && w->servers[PG3].has_slot);
    unsigned follows = w->ran[COMMAND_FOLLOW];
    pass(w, 10000);
    assert_int_equal(w->ran[COMMAND_FOLLOW], follows);
}

static void test_row_610_leaves_a_standby_time_to_come_back_by_itself(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].follows = NO_NODE;
    w->servers[PG3].is_deaf = true;
    w->ran[COMMAND_FOLLOW] = 0;
    pass(w, 900);
    assert_int_equal(w->ran[COMMAND_FOLLOW], 0);
    pass(w, 200);
    expect_reason(w, "pg3 does not follow pg1: it refuses");
    assert_int_equal(w->core.record.nodes[PG3].duty, DUTY_NONE);
}

static void test_row_610_points_standbys_at_a_new_primary_at_once(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].alive = false;
    pass(w, TICK_MS);
    assert_int_equal(w->servers[PG3].follows, PG2);
}

static void test_row_610_sets_up_again_whose_first_list_is_not_confirmed(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->ran[COMMAND_FOLLOW] = 0;
    (void)snprintf(w->servers[PG3].list, LIST_SIZE, " " RULE_NOBODY_YET);
    pass(w, 3000);
    assert_int_not_equal(w->ran[COMMAND_FOLLOW], 0);
}

static void test_row_610_goes_on_after_a_timeout_although_the_standby_streams(void **state)
{
    (void)state;
    for (int is_timeout = 0; is_timeout <= 1; is_timeout++) {
        struct world *w = new_world();
        w->stuck = COMMAND_FOLLOW;
        w->servers[PG3].follows = NO_NODE;
        pass(w, 3000);
        w->servers[PG3].follows = PG1;
        pass(w, 100);
        w->ran[COMMAND_FOLLOW] = 0;
        feed(w, &(struct event){.kind = EVENT_DONE,
                                .id = w->last[COMMAND_FOLLOW].id,
                                .code = is_timeout ? ERR_TIMEOUT : ERR_REFUSED});
        pass(w, 10000);
        assert_int_equal(w->ran[COMMAND_FOLLOW], is_timeout);
    }
}

static void test_who_is_fenced_by_an_operator_is_neither_pointed_nor_repaired_nor_promoted(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].follows = NO_NODE;
    ask(w, REQUEST_FENCE, "pg2", false);
    ask(w, REQUEST_RECLONE, "pg2", false);
    pass(w, 5000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 0);
    w = new_world();
    w->servers[PG2].follows = NO_NODE;
    ask(w, REQUEST_FENCE, "pg2", false);
    pass(w, 5000);
    assert_int_equal(w->servers[PG2].follows, NO_NODE);
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    expect_refusal(w, "may not be promoted");
}

static void give_stamp(struct world *w, uint32_t node, uint64_t rule_number)
{
    stamp_format("group", &w->core.record, node, w->core.record.epoch, rule_number, w->servers[node].stamp,
                 STAMP_SIZE);
}

/* pg2 made timeline 2, and pg1 is the primary again, on timeline 3. Somebody has promoted pg3, which never left timeline 1. */
static void test_row_620_who_has_made_the_number_of_an_earlier_timeline_again_is_cloned(void **state)
{
    (void)state;
    for (uint32_t stray = PG2; stray <= PG3; stray++) {
        struct world *w = new_world();
        ask(w, REQUEST_SWITCHOVER, "pg2", false);
        pass(w, 5000);
        ask(w, REQUEST_SWITCHOVER, "pg1", false);
        pass(w, 5000);
        assert_int_equal(w->core.record.timeline, 3);
        w->servers[stray] = (struct server){.alive = true, .follows = NO_NODE, .position = {2, 0x5000}};
        give_stamp(w, stray, w->core.record.rule_number);
        pass(w, 3000);
        assert_int_equal(w->repaired, stray == PG2 ? HOOK_REJOIN : HOOK_RECLONE);
    }
}

/* pg2 is the primary, on timeline 2. */
static void test_row_620_a_rewind_does_unless_the_numbers_of_timelines_deceive(void **state)
{
    (void)state;
    static const struct {
        uint32_t timeline;
        bool in_recovery, needs_clone, has_old_stamp;
        enum hook_event repair;
    } cases[] = {{1, true, false, true, HOOK_REJOIN},    {2, true, false, false, HOOK_RECLONE},
                 {1, true, true, false, HOOK_RECLONE},   {3, false, false, false, HOOK_REJOIN},
                 {2, false, false, false, HOOK_RECLONE}, {3, false, false, true, HOOK_RECLONE},
                 {3, true, false, false, HOOK_REJOIN},   {3, true, false, true, HOOK_RECLONE}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_world();
        ask(w, REQUEST_SWITCHOVER, "pg2", false);
        pass(w, 5000);
        w->repaired = HOOK_NONE;
        w->servers[PG3] = (struct server){.alive = true,
                                          .in_recovery = cases[i].in_recovery,
                                          .position = {cases[i].timeline, 0x5000},
                                          .follows = NO_NODE,
                                          .is_unfit = cases[i].needs_clone,
                                          .diverged = COMMAND_FOLLOW};
        give_stamp(w, PG3, cases[i].has_old_stamp ? 1 : w->core.record.rule_number);
        pass(w, 5000);
        assert_int_equal(w->repaired, cases[i].repair);
        assert_non_null(strstr(w->told, cases[i].in_recovery ? "it has diverged"
                                                             : "is out of recovery but is not the primary"));
    }
}

static void test_row_620_a_standby_that_streams_or_answers_somebody_is_not_locked_up(void **state)
{
    (void)state;
    for (int streams = 0; streams <= 1; streams++) {
        struct world *w = new_world();
        w->stuck = COMMAND_FOLLOW;
        w->servers[PG3].starting_ms = 60000;
        w->servers[PG3].is_cut = streams;
        w->servers[PG3].follows = streams ? PG1 : NO_NODE;
        pass(w, 3000);
        assert_int_equal(w->ran[COMMAND_REJOIN], 0);
        assert_null(strstr(w->told, "pg3 needs"));
    }
}

static void test_row_625_fences_a_second_primary_as_soon_as_it_answers(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_REJOIN;
    w->servers[PG3].is_cut = true;
    pass(w, 100);
    w->servers[PG3].in_recovery = false;
    w->servers[PG3].follows = NO_NODE;
    pass(w, 1000);
    assert_int_equal(w->ran[COMMAND_FENCE], 0);
    w->servers[PG3].is_cut = false;
    pass(w, 100);
    assert_string_equal(w->servers[PG3].list, RULE_FENCED);
}

static void test_row_630_clones_what_cannot_be_rewound(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->refused = HOOK_REJOIN;
    w->servers[PG3] = (struct server){.alive = true, .follows = NO_NODE, .position = {2, 0x5000}};
    pass(w, 3000);
    assert_int_equal(w->repaired, HOOK_RECLONE);
    assert_int_equal(w->ran[COMMAND_REJOIN], 2);
    assert_int_equal(w->core.record.nodes[PG3].duty, DUTY_NONE);
}

static void test_row_630_tries_in_a_new_epoch_what_was_refused_in_the_last(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->refused = HOOK_RECLONE;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 3000);
    w->refused = HOOK_NONE;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 5000);
    assert_int_equal(w->core.record.nodes[PG3].duty, DUTY_NONE);
}

/* Its end waits for an earlier entry, and that for a majority: the copy is as good as it was. */
static void test_row_630_clones_nobody_again_because_the_log_is_slow(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_REJOIN;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 3000);
    const uint64_t earlier_entry = w->core.proposal_id = UINT64_MAX;
    const struct result result = {
        .n_hooks = 1,
        .hooks = {{.event = HOOK_RECLONE, .epoch = w->core.record.epoch, .node = "pg3", .done = true}}};
    feed(w, &(struct event){.kind = EVENT_DONE, .id = w->last[COMMAND_REJOIN].id, .result = &result});
    pass(w, 10000);
    feed(w, &(struct event){.kind = EVENT_DONE, .id = earlier_entry});
    pass(w, 1000);
    assert_int_equal(w->core.record.nodes[PG3].duty, DUTY_NONE);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
}

static void test_row_630_rewinds_nobody_who_can_just_follow(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].follows = NO_NODE;
    pass(w, 100);
    ask(w, REQUEST_REJOIN, "pg3", false);
    pass(w, 5000);
    assert_int_equal(w->core.record.nodes[PG3].duty, DUTY_NONE);
    assert_int_equal(w->ran[COMMAND_REJOIN], 0);
}

static void test_row_630_stops_after_two_clones_that_did_not_stream(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->spoils_copies = true;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 30000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 2);
    expect_reason(w, "pg3 could not be re-cloned: two clones in a row did not lead to streaming");
    take_over(w);
    pass(w, 10000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 2);
    assert_null(strstr(w->told, "pg3 is repaired"));
    w->spoils_copies = false;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 10000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 3);
    assert_non_null(strstr(w->told, "pg3 is repaired"));
    assert_string_equal(w->core.record.nodes[PG3].duty_why, "");
}

static void test_row_630_forgets_an_agent_that_was_unreachable_before_the_running_attempt(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->failing = COMMAND_REJOIN;
    problem_keep(&w->failure, PROBLEM(.code = "agent_unreachable", .message = "it refuses"));
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 1000);
    expect_reason(w, "the last attempt failed");
    w->stuck = COMMAND_REJOIN;
    pass(w, 5000);
    assert_null(strstr(w->core.reason, "failed"));
}

static void test_row_630_says_why_a_repair_fails(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->failing = COMMAND_REJOIN;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 1000);
    expect_reason(w, "pg3 has to be re-cloned, and the last attempt failed: it refuses");
    w->stuck = COMMAND_REJOIN;
    pass(w, 30000);
    expect_reason(w, "pg3 is being re-cloned again; the attempt before this one failed");
    pass(w, 40000);
    assert_null(strstr(w->core.reason, "failed"));
}

/* Each has the stamp that the primary got. */
static void test_row_630_takes_only_a_standby_that_waits_to_be_pointed_for_a_copy(void **state)
{
    (void)state;
    static const struct {
        struct server server;
        enum command_kind stuck;
    } cases[] = {
        {{.in_recovery = false, .follows = NO_NODE, .stamp = "group/main/pg1/e1/r2"}, COMMAND_NONE},
        {{.in_recovery = true, .follows = NO_NODE, .stamp = "group/main/pg1/e1/r2", .is_cut = true},
         COMMAND_NONE},
        {{.in_recovery = true, .follows = NO_NODE, .stamp = "group/other/pg1/e1/r2"}, COMMAND_NONE},
        {{.in_recovery = true, .follows = PG1, .stamp = "group/main/pg1/e1/r2", .name = "pg2_e1"},
         COMMAND_NONE},
        {{.in_recovery = true, .follows = NO_NODE, .stamp = "group/main/pg1/e1/r2"},
         COMMAND_REJOIN}, /* Half done. */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_world();
        w->refused = HOOK_RECLONE;
        w->stuck = cases[i].stuck;
        w->servers[PG2].is_cut = cases[i].server.is_cut;
        ask(w, REQUEST_RECLONE, "pg2", false);
        pass(w, 1000);
        w->servers[PG2] = cases[i].server;
        w->servers[PG2].alive = true;
        pass(w, 1000);
        assert_null(strstr(w->told, "pg2 is repaired"));
    }
}

static void test_clients_are_moved_before_servers_are_repaired_and_readers_told(void **state)
{
    (void)state;
    struct world *w = new_world();
    const unsigned announced = w->hooks[HOOK_REPLICAS];
    w->slow = HOOK_SWITCH;
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 0);
    assert_int_equal(w->hooks[HOOK_REPLICAS], announced);
    w = new_world();
    w->refused = HOOK_SWITCH; /* Once they have run, for better or worse. */
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
}

static void test_r6_the_old_primary_is_not_rewound_at_once_while_it_may_be_the_way_back(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_PROVE;
    w->servers[PG1].alive = false;
    pass(w, 1900);
    assert_int_equal(w->ran[COMMAND_REJOIN], 0);
    pass(w, 300);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
}

static void test_row_640_nobody_reads_from_a_standby_that_is_down_hangs_or_needs_repair(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].is_cut = true;
    pass(w, 100);
    expect_readable(w, NODE_BIT(PG2));
    w->servers[PG3].is_hung = true;
    pass(w, 100);
    expect_readable(w, NODE_BIT(PG2));
    w->stuck = COMMAND_REJOIN;
    ask(w, REQUEST_RECLONE, "pg2", false);
    expect_readable(w, 0);
}

static void test_row_640_who_streams_is_not_known_once_the_primary_is_silent(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].closed_ms = w->now_ms;
    pass(w, 2100);
    assert_false(status_of(w, PG2).streaming);
    expect_readable(w, NODE_BIT(PG2) | NODE_BIT(PG3)); /* Their readers stay. */
}

static void test_row_642_runs_only_what_is_open_in_this_epoch(void **state)
{
    (void)state;
    static const struct {
        struct hook_result result;
        unsigned runs;
    } cases[] = {{{.event = HOOK_RESUME, .epoch = 1}, 1},
                 {{.event = HOOK_RESUME, .epoch = 0}, 0},
                 {{.event = HOOK_RESUME, .epoch = 1, .done = true}, 0},
                 {{.event = HOOK_RESUME, .epoch = 1, .final = true}, 0}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_world();
        w->core.record.ledger[w->core.record.n_ledger++] = cases[i].result;
        pass(w, 1000);
        assert_int_equal(w->hooks[HOOK_RESUME], cases[i].runs);
    }
}

static void test_row_650_a_rule_is_followed_up_until_its_standbys_are_ours(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_REJOIN;
    w->servers[PG1].alive = w->servers[PG3].alive = false;
    pass(w, 1000);
    ask(w, REQUEST_FAILOVER, "", true);
    pass(w, 40000);
    assert_int_equal(w->core.record.n_unrevoked, 1);
    w->servers[PG3].alive = true;
    pass(w, 5000);
    assert_int_equal(w->core.record.n_unrevoked, 0);
}

/* A leader may run a hook again whose end it learns from the log only afterwards. That run is then refused on the host. */
static void test_r11_a_run_for_a_duty_that_is_over_does_not_answer_for_the_next(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_REJOIN;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 3000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);

    w->core.record.nodes[PG3].duty = DUTY_NONE;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 3000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 2);
}

/* Or it has just ended, well or not, and the operator's entry gets into the log before its result. */
static void test_r11_nor_does_one_whose_end_is_not_recorded_yet(void **state)
{
    (void)state;
    for (int done = 0; done < 2; done++) {
        struct world *w = new_world();
        w->core.results[w->core.n_results++] = (struct hook_result){.event = HOOK_RECLONE,
                                                                    .epoch = w->core.record.epoch,
                                                                    .node = "pg3",
                                                                    .done = done,
                                                                    .final = !done};
        ask(w, REQUEST_RECLONE, "pg3", false);
        pass(w, 10000);
        assert_int_equal(w->ran[COMMAND_REJOIN], 1);
    }
}

static void test_r11_a_clone_goes_on_when_it_is_asked_for_once_more(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_REJOIN;
    for (int i = 0; i < 2; i++) {
        ask(w, REQUEST_RECLONE, "pg3", false);
        pass(w, 3000);
    }
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
}

/* People have restarted pg1 through a recovery, and @followers have got onto its new timeline. The others are down. */
static struct world *new_world_on_another_timeline(nodeset followers)
{
    struct world *w = new_world();
    w->servers[PG1].position.timeline = 2;
    for (uint32_t i = PG2; i <= PG3; i++) {
        w->servers[i].alive = (followers & NODE_BIT(i)) != 0;
        w->servers[i].position.timeline += w->servers[i].alive;
    }
    return w;
}

static void test_row_660_a_timeline_is_adopted_when_all_have_followed(void **state)
{
    (void)state;
    struct world *w = new_world_on_another_timeline(NODE_BIT(PG2) | NODE_BIT(PG3));
    pass(w, 1000);
    assert_int_equal(w->core.record.timeline, 2);
    assert_non_null(strstr(w->told, "pg1 moved to timeline 2 outside pgregent"));
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_equal(w->core.record.recovery.step, STEP_CLOSED);
    assert_int_equal(w->core.record.nodes[PG3].duty_epoch, 0);
}

/* pg3 may hold what the primary has lost. It has left the list by then, so that no rule would wait for it. */
static void test_row_660_no_move_rests_on_a_timeline_that_a_standby_has_not_followed(void **state)
{
    (void)state;
    struct world *w = new_world_on_another_timeline(NODE_BIT(PG2));
    pass(w, 20000);
    assert_int_equal(rule_members(record_newest_rule(&w->core.record)), NODE_BIT(PG2));
    expect_reason(w,
                  "pg1 moved to a new timeline outside pgregent, and not all standbys have followed (pg3)");
    expect_not_ready(w, "pg2 moved to a timeline that pgregent has not adopted");
    ask(w, REQUEST_SWITCHOVER, "", false);
    expect_refusal(w, "pg2 moved to a timeline that pgregent has not adopted");
    w->servers[PG1].alive = false;
    w->servers[PG1].is_unheard = true;
    take_over(w);
    pass(w, 10000);
    assert_int_equal(w->core.record.recovery.id, 0);
}

static void test_row_660_waits_for_nobody_whom_an_operator_has_given_up(void **state)
{
    (void)state;
    struct world *w = new_world_on_another_timeline(NODE_BIT(PG2));
    w->stuck = COMMAND_REJOIN;
    pass(w, 1000);
    assert_int_equal(w->core.record.timeline, 1);
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 1000);
    assert_int_equal(w->core.record.timeline, 2);

    w = new_world_on_another_timeline(NODE_BIT(PG3));
    struct spec spec = the_spec();
    spec.nodes[PG2] = spec.nodes[--spec.n_nodes];
    apply(w, spec);
    pass(w, 1000);
    assert_int_equal(w->core.record.timeline, 2);
}

/* Else it would block that rule in a failover, and pass for one that has acknowledged nothing (R5). */
static void test_row_660_waits_until_no_rule_in_force_names_who_was_given_up(void **state)
{
    (void)state;
    struct world *w = new_world_on_another_timeline(NODE_BIT(PG2));
    w->stuck = COMMAND_REJOIN;
    w->failing = COMMAND_PROVE;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 3000);
    assert_int_equal(w->core.record.timeline, 1);
    w->failing = COMMAND_NONE;
    pass(w, 10000);
    assert_int_equal(w->core.record.timeline, 2);
}

/* One was promoted by hand to the same number, or has stopped at the end of the last timeline. */
static void test_row_660_to_follow_is_to_stream_that_timeline_from_the_primary(void **state)
{
    (void)state;
    for (uint32_t timeline = 1; timeline <= 2; timeline++) {
        struct world *w = new_world_on_another_timeline(NODE_BIT(PG2) | NODE_BIT(PG3));
        w->stuck = COMMAND_FOLLOW;
        w->servers[PG3].position.timeline = timeline;
        w->servers[PG3].follows = timeline == 1 ? PG1 : NO_NODE;
        pass(w, 1000);
        assert_int_equal(w->core.record.timeline, 1);
        expect_not_ready(w, "moved to a timeline that pgregent has not adopted");
    }
}

static void test_row_660_a_primary_that_is_still_in_recovery_has_not_begun_its_timeline(void **state)
{
    (void)state;
    struct world *w = new_world_on_another_timeline(NODE_BIT(PG2) | NODE_BIT(PG3));
    w->core.record.settings.failover_mode = FAILOVER_MANUAL;
    w->servers[PG1].in_recovery = true;
    pass(w, 1000);
    assert_int_equal(w->core.record.timeline, 1);
}

static void test_row_660_a_standby_that_commits_do_not_wait_for_bars_no_failover(void **state)
{
    (void)state;
    struct world *w = new_world();
    char why[TEXT_SIZE];
    ask(w, REQUEST_DRAIN, "pg3", true);
    pass(w, 3000);
    w->servers[PG3].position.timeline = 2;
    pass(w, 1000);
    assert_true(core_failover_ready(&w->core, why, sizeof why));
}

/* pg1 once wrote timeline 1. Now it writes on a timeline 2, whose number was pg2's, while pg3 is the primary. */
static void test_r10_a_former_primary_is_rewound_only_from_a_timeline_of_its_own(void **state)
{
    (void)state;
    for (uint32_t timeline = 1; timeline <= 2; timeline++) {
        struct world *w = new_world();
        ask(w, REQUEST_SWITCHOVER, "pg2", false);
        pass(w, 5000);
        ask(w, REQUEST_SWITCHOVER, "pg3", false);
        pass(w, 5000);
        w->stuck = COMMAND_REJOIN;
        is_serving(w, PG1, timeline, 0x6000);
        pass(w, 1000);
        assert_int_equal(w->core.record.nodes[PG1].duty, timeline == 1 ? DUTY_REJOIN : DUTY_RECLONE);
    }
}

/* A hook for an earlier duty has ended well, and that is recorded late. */
static void test_r11_only_a_clone_from_the_time_of_a_quarantine_ends_it(void **state)
{
    (void)state;
    static const struct {
        enum hook_event event;
        uint32_t epoch;
        enum duty duty;
    } cases[] = {
        {HOOK_RECLONE, 2, DUTY_NONE}, {HOOK_REJOIN, 2, DUTY_RECLONE}, {HOOK_RECLONE, 1, DUTY_RECLONE}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_failover(3, 1);
        freeze_all(1, 0x100);
        promote(PG2, 1, 2, 0x100);
        prove();
        COMMIT(.kind = ENTRY_DUTY, .node = PG1, .duty = DUTY_RECLONE);
        COMMIT(.kind = ENTRY_HOOKS, .n_hooks = 1,
               .hooks = {{.event = cases[i].event, .epoch = cases[i].epoch, .node = "pg1", .done = true}});
        is_serving(w, PG2, 2, 0x200);
        w->stuck = COMMAND_REJOIN;
        take_over(w);
        pass(w, 1000);
        assert_int_equal(w->core.record.nodes[PG1].duty, cases[i].duty);
    }
}

static void test_r10_a_stale_stamp_bars_readiness_and_is_renewed_only_in_its_epoch(void **state)
{
    (void)state;
    struct world *w = new_world();
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 10000);
    const struct record *record = &w->core.record;
    const unsigned follows = w->ran[COMMAND_FOLLOW];
    stamp_format("group", record, PG3, record->epoch - 1, 1, w->servers[PG3].stamp, STAMP_SIZE);
    pass(w, 500);
    expect_not_ready(w, "pgregent.stamp on pg3 is older than the timeline");
    assert_int_equal(w->ran[COMMAND_FOLLOW], follows);

    stamp_format("group", record, PG3, record->epoch, 1, w->servers[PG3].stamp, STAMP_SIZE);
    pass(w, 500);
    stamp_format("group", record, PG3, record->epoch, w->last[COMMAND_FOLLOW].rule_number,
                 w->servers[PG3].stamp, STAMP_SIZE);
    pass(w, 5000);
    char why[TEXT_SIZE];
    assert_true(core_failover_ready(&w->core, why, sizeof why));
    assert_int_equal(w->ran[COMMAND_FOLLOW], follows + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_r11_a_standby_leaves_the_list_before_it_is_cloned),
        cmocka_unit_test(test_r11_a_clone_waits_a_moment_until_no_rule_names_its_node),
        cmocka_unit_test(test_row_630_a_clone_that_was_refused_is_tried_again_when_somebody_says_so),
        cmocka_unit_test(test_row_630_a_copy_of_the_primary_that_somebody_made_is_taken_back),
        cmocka_unit_test(test_row_620_who_streams_is_a_standby_whatever_its_name_leads_to),
        cmocka_unit_test(test_row_620_a_standby_that_never_gets_up_is_led_back_by_a_hook),
        cmocka_unit_test(test_row_620_a_standby_whose_recovery_makes_progress_is_left_alone),
        cmocka_unit_test(test_row_630_a_primary_that_lacks_data_is_no_source),
        cmocka_unit_test(test_row_630_an_operator_does_not_wait_for_the_next_attempt),
        cmocka_unit_test(test_row_625_a_fence_that_was_undone_is_put_up_again),
        cmocka_unit_test(test_row_640_clients_read_from_standbys_that_are_well_and_not_late),
        cmocka_unit_test(test_row_642_runs_a_hook_again_for_an_operator),
        cmocka_unit_test(test_row_610_whoever_streams_gets_a_slot_when_two_have_to_acknowledge),
        cmocka_unit_test(test_row_610_leaves_a_standby_time_to_come_back_by_itself),
        cmocka_unit_test(test_row_610_points_standbys_at_a_new_primary_at_once),
        cmocka_unit_test(test_row_610_sets_up_again_whose_first_list_is_not_confirmed),
        cmocka_unit_test(test_row_610_goes_on_after_a_timeout_although_the_standby_streams),
        cmocka_unit_test(test_who_is_fenced_by_an_operator_is_neither_pointed_nor_repaired_nor_promoted),
        cmocka_unit_test(test_row_620_who_has_made_the_number_of_an_earlier_timeline_again_is_cloned),
        cmocka_unit_test(test_row_620_a_rewind_does_unless_the_numbers_of_timelines_deceive),
        cmocka_unit_test(test_row_620_a_standby_that_streams_or_answers_somebody_is_not_locked_up),
        cmocka_unit_test(test_row_625_fences_a_second_primary_as_soon_as_it_answers),
        cmocka_unit_test(test_row_630_clones_what_cannot_be_rewound),
        cmocka_unit_test(test_row_630_tries_in_a_new_epoch_what_was_refused_in_the_last),
        cmocka_unit_test(test_row_630_clones_nobody_again_because_the_log_is_slow),
        cmocka_unit_test(test_row_630_rewinds_nobody_who_can_just_follow),
        cmocka_unit_test(test_row_630_stops_after_two_clones_that_did_not_stream),
        cmocka_unit_test(test_row_630_forgets_an_agent_that_was_unreachable_before_the_running_attempt),
        cmocka_unit_test(test_row_630_says_why_a_repair_fails),
        cmocka_unit_test(test_row_630_takes_only_a_standby_that_waits_to_be_pointed_for_a_copy),
        cmocka_unit_test(test_clients_are_moved_before_servers_are_repaired_and_readers_told),
        cmocka_unit_test(test_r6_the_old_primary_is_not_rewound_at_once_while_it_may_be_the_way_back),
        cmocka_unit_test(test_row_640_nobody_reads_from_a_standby_that_is_down_hangs_or_needs_repair),
        cmocka_unit_test(test_row_640_who_streams_is_not_known_once_the_primary_is_silent),
        cmocka_unit_test(test_row_642_runs_only_what_is_open_in_this_epoch),
        cmocka_unit_test(test_row_650_a_rule_is_followed_up_until_its_standbys_are_ours),
        cmocka_unit_test(test_row_660_a_timeline_is_adopted_when_all_have_followed),
        cmocka_unit_test(test_row_660_no_move_rests_on_a_timeline_that_a_standby_has_not_followed),
        cmocka_unit_test(test_row_660_waits_for_nobody_whom_an_operator_has_given_up),
        cmocka_unit_test(test_row_660_waits_until_no_rule_in_force_names_who_was_given_up),
        cmocka_unit_test(test_row_660_to_follow_is_to_stream_that_timeline_from_the_primary),
        cmocka_unit_test(test_row_660_a_primary_that_is_still_in_recovery_has_not_begun_its_timeline),
        cmocka_unit_test(test_row_660_a_standby_that_commits_do_not_wait_for_bars_no_failover),
        cmocka_unit_test(test_r11_a_run_for_a_duty_that_is_over_does_not_answer_for_the_next),
        cmocka_unit_test(test_r11_nor_does_one_whose_end_is_not_recorded_yet),
        cmocka_unit_test(test_r11_a_clone_goes_on_when_it_is_asked_for_once_more),
        cmocka_unit_test(test_r10_a_former_primary_is_rewound_only_from_a_timeline_of_its_own),
        cmocka_unit_test(test_r11_only_a_clone_from_the_time_of_a_quarantine_ends_it),
        cmocka_unit_test(test_r10_a_stale_stamp_bars_readiness_and_is_renewed_only_in_its_epoch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
