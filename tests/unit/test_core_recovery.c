/* Failovers and switchovers, as the core decides them (core_world.h). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

/* Among equal candidates: preference, then the old primary's site, then priority (R5). */
static void test_r5_who_is_chosen_among_equals(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        struct world *w = new_world();
        struct node *nodes = w->core.record.nodes;
        nodes[PG2].spec.priority = 100;
        if (i >= 1) {
            (void)snprintf(nodes[PG2].spec.site, NAME_SIZE, "elsewhere");
        }
        if (i == 2) {
            nodes[PG3].spec.promote = PROMOTE_PREFER_NOT;
        }
        w->servers[PG1].alive = false;
        pass(w, 5000);
        assert_int_equal(w->core.record.primary, i == 1 ? PG3 : PG2);
    }
}

static void test_row_410_replaces_a_dead_primary_and_mends_it(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].position.lsn = 0x6000; /* It holds the last acknowledged commit. */
    w->servers[PG1].position.lsn = 0x6000;
    w->servers[PG1].alive = false;
    pass(w, 1000);
    assert_int_equal(w->core.record.primary, PG3);
    assert_int_equal(w->core.record.epoch, 2);
    assert_string_equal(w->core.record.recovery.cause,
                        "pg1 is down: connection refused (2 of 3 controllers)");
    assert_int_equal(w->hooks[HOOK_SWITCH], 1);
    pass(w, 10000);
    assert_int_equal(w->core.record.recovery.step, STEP_CLOSED);
    assert_int_equal(w->servers[PG1].follows, PG3); /* Rewound, and synchronous again. */
    assert_string_equal(w->servers[PG3].list, "ANY 1 (\"pg1_e2\", \"pg2_e2\")");
}

static void test_row_350_passes_over_who_would_not_survive_a_promotion(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].position.lsn = w->servers[PG1].position.lsn = 0x6000;
    w->servers[PG3].is_unfit = true;
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG2); /* It has fetched the rest. */
    assert_int_equal(w->servers[PG2].position.lsn, 0x6000);

    /* That was so in this recovery. */
    pass(w, 20000);
    w->core.record.nodes[PG1].spec.promote = PROMOTE_NEVER;
    w->servers[PG3].is_unfit = false;
    w->servers[PG2].alive = false;
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG3);

    w = new_world();
    w->servers[PG2].is_unfit = w->servers[PG3].is_unfit = true;
    w->servers[PG1].alive = false;
    pass(w, 20000);
    assert_true(record_is_unsettled(&w->core.record));
    assert_true(w->core.record.epoch < 5);
    w->servers[PG1].alive = true;
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG1);
    assert_false(record_is_unsettled(&w->core.record));
}

static void test_row_410_waits_when_a_member_is_missing(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].alive = w->servers[PG2].alive = false;
    pass(w, 3000);
    assert_int_equal(w->core.record.epoch, 1);
    assert_non_null(strstr(w->core.reason, "synchronous standby pg2 is unreachable"));

    /* R14: until an operator accepts a stated loss. */
    ask(w, REQUEST_FAILOVER, "", true);
    pass(w, 3000);
    assert_int_equal(w->core.record.primary, PG3);
    assert_int_equal(w->servers[PG1].follows, PG3);
    assert_int_equal(w->core.record.n_unrevoked, 0); /* So its rule binds nobody any more. */
    assert_non_null(strstr(w->core.record.history[0].loss, "since it last answered"));
}

static void test_switchover_and_its_refusals(void **state)
{
    (void)state;
    struct world *w = new_world();
    ask(w, REQUEST_SWITCHOVER, "pg9", false);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 8000);
    assert_int_equal(w->reply_code, ERR_OK);
    assert_int_equal(w->core.record.primary, PG2);
    assert_int_equal(w->core.record.recovery.attempts, 1);
    assert_int_equal(w->hooks[HOOK_PAUSE], 1);
    assert_int_equal(w->hooks[HOOK_RESUME], 1);
    assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_NONE);
}

static void test_row_330_does_not_wait_for_a_primary_that_died_in_a_switchover(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.settings.switchover_deadline_ms = 300000;
    w->failing = COMMAND_HALT;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    assert_true(w->core.record.recovery.rolled_back);
    w->servers[PG1].alive = false;
    pass(w, 10000);
    assert_int_equal(w->core.record.primary, PG2);
}

static struct world *new_world_without_acks(void)
{
    struct world *w = new_world();
    struct spec spec = the_spec();
    spec.settings.acks = 0;
    apply(w, spec);
    pass(w, 3000);
    return w;
}

/* No rule asks for it with `acks: 0`, and stopping the primary has taken longer than anybody waits for a freeze. */
static void test_row_330_waits_for_whom_a_switchover_leads_to(void **state)
{
    (void)state;
    struct world *w = new_world_without_acks();
    w->halt_ms = 400;
    ask(w, REQUEST_SWITCHOVER, "pg3", false);
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG3);
}

/* Without a rule to see to it, whoever is frozen first must not become the primary, whatever it lacks (R13). */
static void test_row_330_waits_for_who_holds_more_than_may_be_lost(void **state)
{
    (void)state;
    struct world *w = new_world_without_acks();
    w->failing = COMMAND_FOLLOW;
    w->servers[PG2].follows = NO_NODE; /* For long. */
    w->servers[PG1].position.lsn = w->servers[PG3].position.lsn = 0x300000;
    pass(w, 2000);
    w->servers[PG3].is_deaf = true;
    w->servers[PG1].alive = false;
    pass(w, 3000);
    assert_true(record_is_unsettled(&w->core.record));
    w->failing = COMMAND_NONE;
    w->servers[PG3].is_deaf = false;
    pass(w, 10000);
    assert_int_equal(w->core.record.primary, PG3);
}

/* Until then nobody was given up. */
static void test_r14_a_loss_is_accepted_when_the_candidate_is_promoted(void **state)
{
    (void)state;
    struct world *w = new_world();
    pass(w, 5000);
    w->servers[PG1].alive = w->servers[PG3].alive = false;
    pass(w, 3000);
    w->stuck = COMMAND_INSTALL;
    ask(w, REQUEST_FAILOVER, "", true);
    pass(w, 3000);
    assert_int_equal(w->core.record.recovery.step, STEP_CHOSEN);
    assert_int_equal(w->core.record.n_unrevoked, 0);
    assert_int_equal(w->core.record.rules[0].n_names, 2);
    w->stuck = COMMAND_NONE;
    lead(w, 2);
    pass(w, 3000);
    assert_int_equal(w->core.record.primary, PG2);
}

static void test_r14_a_forced_failover_passes_over_who_cannot_be_frozen(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].is_deaf = true;
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_true(record_is_unsettled(&w->core.record));
    ask(w, REQUEST_FAILOVER, "", true);
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG2);
}

static void expect_price(struct world *w, uint32_t wanted, const char *price)
{
    char loss[TEXT_SIZE];
    (void)core_loss_bound(&w->core, wanted, loss, sizeof loss);
    if (strncmp(loss, price, strlen(price)) != 0) {
        fail_msg("\"%s\" does not begin with \"%s\"", loss, price);
    }
}

static void test_r14_the_price_is_that_of_the_server_which_is_named(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct record *record = &w->core.record;
    w->servers[PG1].position.lsn = w->servers[PG3].position.lsn = 0x6000;
    pass(w, 1000);
    expect_price(w, NO_NODE, "an unknown amount: anything pg1 wrote after 0/6000");
    expect_price(w, PG2, "an unknown amount: anything pg1 wrote after 0/6000"); /* It fetches the rest. */
    record->nodes[PG2].spec.promote = PROMOTE_NEVER;
    expect_price(w, PG2, "at least 4096 bytes of WAL (0/5000 to 0/6000)");
    record->nodes[PG3].duty = DUTY_RECLONE;
    expect_price(w, NO_NODE, "at least 4096 bytes of WAL");
    expect_price(w, PG3, "an unknown amount: the WAL on pg3 cannot be compared");

    /* pg2 was left behind in an earlier failover, and has written more than its successor. */
    record->timelines[record->n_timelines++] =
        (struct timeline){.number = 2, .parent = 1, .switch_lsn = 0x4000, .epoch = 2};
    record->timeline = w->core.seen[PG1].observation.position.timeline = 2;
    w->core.seen[PG2].observation.position.lsn = 0x7000;
    expect_price(w, PG2, "at least 8192 bytes of WAL (0/4000 to 0/6000)");
}

static void test_r14_no_more_is_lost_than_was_stated(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].position.lsn = w->servers[PG3].position.lsn = 0x6000;
    w->servers[PG3].is_deaf = true;
    w->core.record.settings.failover_mode = FAILOVER_MANUAL;
    pass(w, 1000);
    w->servers[PG1].alive = false;
    pass(w, 3000);
    ask(w, REQUEST_FAILOVER, "", true);
    pass(w, 20000);
    assert_true(record_is_unsettled(&w->core.record));
    assert_non_null(strstr(w->core.reason, "up to 0/6000, so more would be lost than was accepted"));
    ask(w, REQUEST_FAILOVER, "", true);
    pass(w, 20000);
    assert_int_equal(w->core.record.primary, PG2);
    assert_non_null(strstr(w->core.record.recovery.loss, "at least 4096 bytes of WAL"));
}

static void test_r14_the_price_does_not_rise_while_the_question_is_open(void **state)
{
    (void)state;
    struct world *w = new_world();
    char loss[TEXT_SIZE];
    w->servers[PG1].position.lsn = w->servers[PG3].position.lsn = 0x6000;
    w->core.record.settings.failover_mode = FAILOVER_MANUAL;
    pass(w, 1000);
    w->servers[PG1].alive = false;
    pass(w, 3000);
    struct request request = {.id = 1, .kind = REQUEST_FAILOVER, .flag = true};
    request.kept_lsn = core_loss_bound(&w->core, NO_NODE, loss, sizeof loss);
    w->servers[PG3].alive = false;
    pass(w, 3000);
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    pass(w, 3000);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_non_null(strstr(w->reply, "at least 4096 bytes of WAL"));
    assert_false(record_is_recovering(&w->core.record));
    w->servers[PG3].alive = true;
    pass(w, 3000);
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG3);
}

static void test_r13_without_acknowledgements_no_more_than_max_lag_is_lost(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.settings.acks = 0;
    w->core.record.settings.max_lag_bytes = 4095;
    w->servers[PG1].position.lsn = w->servers[PG3].position.lsn = 0x6000;
    pass(w, 3000);
    w->servers[PG3].is_deaf = true;
    w->servers[PG1].alive = false;
    pass(w, 3000);
    w->servers[PG3].alive = false;
    pass(w, 20000);
    assert_true(record_is_unsettled(&w->core.record));
    w->servers[PG3].alive = true;
    w->servers[PG3].is_deaf = false;
    pass(w, 20000);
    assert_int_equal(w->core.record.primary, PG3);
}

static void test_row_310_a_switchover_has_the_deadline_it_was_given(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct request request = {.id = 2, .kind = REQUEST_SWITCHOVER, .duration_ms = 60000};
    w->stuck = COMMAND_HALT;
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    pass(w, 50000); /* Specified are ten seconds. */
    assert_int_equal(w->core.record.recovery.step, STEP_BEGUN);
    assert_false(w->core.record.recovery.rolled_back);
    pass(w, 10000);
    assert_true(w->core.record.recovery.rolled_back);
}

static void test_row_310_a_switchover_that_hangs_goes_back(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_HALT;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 7000);
    w->stuck = COMMAND_NONE;
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG1);
    assert_true(w->core.record.history[0].rolled_back);
    assert_int_equal(w->core.record.epoch, 3);
}

static void test_r10_whoever_was_cloned_is_not_cloned_again_by_the_next_failover(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.nodes[PG2].duty = DUTY_RECLONE; /* Promoted and given up, in the recovery before. */
    w->core.record.nodes[PG2].promoted_epoch = 1;
    pass(w, 5000);
    assert_int_equal(w->core.record.nodes[PG2].duty, DUTY_NONE);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
    w->servers[PG3].position.lsn = w->servers[PG1].position.lsn = 0x6000;
    w->servers[PG1].alive = false;
    pass(w, 10000);
    assert_int_equal(w->core.record.epoch, 2);
    assert_int_equal(w->ran[COMMAND_REJOIN], 2); /* PG1. */
}

static void test_row_330_waits_for_a_required_fence_until_somebody_mends_it(void **state)
{
    (void)state;
    struct world *w = new_world();
    feed(w, &(struct event){
                .kind = EVENT_CONFIGURED, .fence_required = true, .hook_time_ms = {[HOOK_FENCE] = 60000}});
    w->refused = HOOK_FENCE;
    w->servers[PG1].alive = false;
    pass(w, 20000);
    assert_int_equal(w->core.record.recovery.step, STEP_BEGUN);
    assert_string_equal(w->core.reason, "waiting for the required fence hook to cut off pg1: no space");
    assert_int_equal(w->hook_deadline_ms, 60000);
    ask_hook_again(w);
    pass(w, 1000);
    assert_int_equal(w->core.record.primary, PG2);
}

/* What keeps one from becoming the primary may last, and the other is as good (R5). */
/* Somebody has started it as a standby of another server, after it was frozen and before it was promoted. */
static void test_r10_a_candidate_that_went_on_after_its_freeze_is_not_settled(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].alive = false;
    w->stuck = COMMAND_INSTALL;
    pass(w, 1000);
    uint32_t candidate = w->core.record.recovery.candidate;
    assert_int_equal(w->core.record.recovery.step, STEP_CHOSEN);
    w->servers[candidate].position.lsn += 0x1000;
    w->stuck = COMMAND_NONE;
    w->core.tasks[COMMAND_INSTALL][candidate].state = TASK_IDLE;
    pass(w, 5000);
    assert_int_equal(w->core.record.epoch, 3);
}

static void test_row_340_takes_turns_when_promotions_fail(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_PROMOTE;
    w->servers[PG1].alive = false;
    pass(w, 30000);
    assert_int_equal(w->core.record.recovery.candidate, PG2);
    pass(w, 60000);
    assert_int_equal(w->core.record.recovery.candidate, PG3);
    pass(w, 20 * 60000); /* The record has room for all of them. */
    w->stuck = COMMAND_NONE;
    pass(w, 70000);
    assert_int_equal(w->core.record.recovery.step, STEP_CLOSED);
}

/* Where it cannot fetch what the best one has, that one is the candidate again. */
static void test_row_340_the_best_again_if_nobody_can_be_brought_up_to_it(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].position.lsn = w->servers[PG2].position.lsn = 0x6000;
    w->stuck = COMMAND_PROMOTE;
    w->failing = COMMAND_FORWARD;
    w->servers[PG1].alive = false;
    pass(w, 90000);
    assert_int_equal(w->core.record.recovery.candidate, PG2);
    assert_int_equal(w->core.record.recovery.attempts, 2);
}

/* Nobody opened the way for WAL between the two. What a server for reports has more was not acknowledged. */
static void test_row_340_goes_without_what_was_not_acknowledged_if_nobody_can_fetch_it(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.nodes[PG3].spec.promote = PROMOTE_NEVER;
    w->core.record.nodes[PG3].spec.sync = false;
    pass(w, 1000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
    w->servers[PG3].position.lsn = 0x6000;
    w->failing = COMMAND_FORWARD;
    w->servers[PG1].alive = false;
    pass(w, 10000);
    assert_int_equal(w->core.record.primary, PG2);
    assert_int_equal(w->core.record.recovery.step, STEP_CLOSED);
}

/* A fence hook has stopped the old primary, which nobody could record, and then the last standby was lost. */
static void test_row_335_starts_what_a_fence_has_stopped_unless_that_was_required(void **state)
{
    (void)state;
    for (int required = 1; required >= 0; required--) {
        struct world *w = new_world();
        feed(w, &(struct event){.kind = EVENT_CONFIGURED,
                                .fence_required = required != 0,
                                .hook_time_ms = {[HOOK_FENCE] = 1000}});
        w->stuck = COMMAND_FREEZE;
        w->servers[PG1].is_stopped = true;
        w->servers[PG1].alive = false;
        pass(w, 1000);
        w->servers[PG2].alive = w->servers[PG3].alive = false;
        pass(w, 20000);
        assert_int_equal(w->servers[PG1].alive, required == 0);
    }
}

/* There is no fence hook. The candidate and its standby are lost when a rewind has just stopped the old primary. */
static void test_row_335_starts_what_a_rewind_has_stopped(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_PROVE;
    w->failing = COMMAND_REJOIN;
    w->servers[PG1].alive = false;
    pass(w, 1000);
    assert_int_equal(w->core.record.recovery.step, STEP_PROMOTED);
    w->servers[PG1].is_stopped = true;
    w->servers[PG2].alive = w->servers[PG3].alive = false;
    pass(w, 20000);
    assert_true(w->servers[PG1].alive);
}

/* pg2 was left behind in an earlier failover, and waits for its rewind. */
static void test_r14_a_forced_failover_keeps_what_the_last_primary_wrote(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct record *record = &w->core.record;
    uint64_t lsn = w->servers[PG1].position.lsn;
    record->timelines[record->n_timelines++] = (struct timeline){.number = 2, .parent = 1, .switch_lsn = lsn};
    record->timeline = 2;
    record->nodes[PG2].duty = DUTY_REJOIN;
    w->servers[PG2].position.lsn = lsn + 0x1000;
    w->servers[PG3].position = (struct position){2, lsn + 0x2000};
    w->servers[PG1].alive = false;
    w->refused = HOOK_REJOIN;
    ask(w, REQUEST_FAILOVER, "", true);
    pass(w, 10000);
    assert_int_equal(w->core.record.primary, PG3);
}

/* As an operator would rebuild it from the only server that is left: what it acknowledged may be only on pg2,. */
static void test_r4_a_primary_made_from_a_copy_does_not_count_as_what_it_was(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].position.lsn = w->servers[PG2].position.lsn = 0x6000;
    w->servers[PG1].alive = w->servers[PG2].alive = false;
    pass(w, 5000);
    w->servers[PG1] = w->servers[PG3];
    pass(w, 60000);
    assert_int_equal(w->core.record.epoch, 1);
    assert_non_null(strstr(w->core.reason, "synchronous standby pg2 is unreachable"));
    w->servers[PG2].alive = true;
    pass(w, 10000);
    assert_int_equal(w->core.record.primary, PG2);
}

/* Its files were put back from a backup while it was down: what it once acknowledged may be nowhere else. */
static void test_r4_a_standby_that_holds_less_than_it_has_acknowledged_does_not_count(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.nodes[PG2].floor = (struct position){1, w->servers[PG2].position.lsn + 0x1000};
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG1);
    assert_int_equal(w->core.record.nodes[PG2].duty, DUTY_RECLONE);
}

/* It was away when the others went on without it, and has more on the timeline that they left. */
static void test_r5_the_greatest_number_is_not_the_best_position(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct record *record = &w->core.record;
    uint64_t lsn = w->servers[PG1].position.lsn;
    record->timelines[record->n_timelines++] = (struct timeline){.number = 2, .parent = 1, .switch_lsn = lsn};
    record->timeline = 2;
    w->servers[PG1].position.timeline = w->servers[PG3].position.timeline = 2;
    w->servers[PG2].position.lsn = lsn + 0x1000;
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_not_equal(w->core.record.primary, PG2);
}

/* Its loop did not run for a while: the first things it sees may be as old. */
static void test_r12_a_controller_that_stood_still_watches_first(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->now_ms += 5000;
    w->servers[PG1].alive = false;
    pass(w, 1000);
    assert_int_equal(w->core.record.epoch, 1);
    pass(w, 2000);
    assert_int_equal(w->core.record.epoch, 2);
}

static void test_r1_what_was_decided_on_a_state_that_has_changed_is_passed_over(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct entry entry = {.kind = ENTRY_PAUSE, .version = w->core.record.version - 1, .flag = true};
    (void)snprintf(entry.cluster, sizeof entry.cluster, "main");
    feed(w, &(struct event){.kind = EVENT_APPLIED, .entry = &entry});
    assert_false(w->core.record.paused);
    entry.version = w->core.record.version;
    feed(w, &(struct event){.kind = EVENT_APPLIED, .entry = &entry});
    assert_true(w->core.record.paused);
}

static void test_row_410_replaces_a_primary_that_was_put_back(void **state)
{
    (void)state;
    struct world *w = new_world();
    for (unsigned i = 0; i < NODES; i++) {
        w->servers[i].position.lsn = 0x6000;
    }
    pass(w, 2000);
    w->servers[PG1].position.lsn = 0x5000;
    w->servers[PG1].took_ms = 3000; /* So it may say what was the case before. */
    pass(w, 2000);
    assert_int_equal(w->core.record.primary, PG1);
    w->servers[PG1].took_ms = 0;
    w->servers[PG2].follows = w->servers[PG3].follows = NO_NODE;
    pass(w, 2000);
    assert_int_equal(w->core.record.primary, PG2);
    assert_string_equal(w->core.record.recovery.cause,
                        "pg1 lacks WAL that pg2 received from it; it may have been restored from a backup");
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
    assert_int_equal(w->repaired, HOOK_RECLONE);
}

/* pg2 is the primary, on timeline 2. What answers at its address shows less than its standbys. */
static void test_row_410_replaces_a_primary_that_was_restored_from_an_archive(void **state)
{
    (void)state;
    for (uint32_t timeline = 1; timeline <= 3; timeline += 2) { /* On the first it may be another server. */
        struct world *w = new_world();
        ask(w, REQUEST_SWITCHOVER, "pg2", false);
        pass(w, 5000);
        for (unsigned i = 0; i < NODES; i++) {
            w->servers[i].position = (struct position){2, 0x6000};
            stamp_format("group", &w->core.record, i, 2, w->core.record.rule_number, w->servers[i].stamp,
                         STAMP_SIZE);
        }
        pass(w, 2000);
        w->servers[PG2].position = (struct position){timeline, 0x5000};
        w->servers[PG1].follows = w->servers[PG3].follows = NO_NODE;
        pass(w, 2000);
        assert_int_equal(w->core.record.primary, timeline == 1 ? PG2 : PG1);
    }
}

static void observe_late(struct world *w, uint32_t node, bool in_recovery, uint64_t lsn, uint64_t late_ms)
{
    struct observation o = {.verdict = VERDICT_UP,
                            .answered = true,
                            .system_identifier = 7,
                            .in_recovery = in_recovery,
                            .position = {w->core.record.timeline, lsn}};
    (void)snprintf(o.node, sizeof o.node, "pg%u", node + 1);
    (void)snprintf(o.sync_names, sizeof o.sync_names, "%s", w->servers[node].list);
    feed(w, &(struct event){.kind = EVENT_OBSERVED, .controller = 2, .late_ms = late_ms, .observation = &o});
}

/* Only time. */
static void wait(struct world *w, uint64_t ms)
{
    for (uint64_t end = w->now_ms + ms; w->now_ms < end;) {
        w->now_ms += TICK_MS;
        feed(w, &(struct event){.kind = EVENT_TICK, .time_ms = (int64_t)w->now_ms});
    }
}

/* A link between controllers may stall for a second before it is given up. */
static void test_row_410_keeps_a_primary_whose_last_answer_comes_late(void **state)
{
    (void)state;
    struct world *w = new_world();
    pass(w, 2000);
    wait(w, 1000);
    observe_late(w, PG2, true, 0x6000, 0);
    wait(w, 600);
    observe_late(w, PG1, false, 0x5800, 700);
    assert_int_equal(w->core.record.epoch, 1);
    observe_late(w, PG1, false, 0x7000, 0);
    observe_late(w, PG1, false, 0x5800, 100); /* It was overtaken. */
    assert_int_equal(w->core.seen[PG1].observation.position.lsn, 0x7000);
    observe_late(w, PG1, false, 0x5800, 0); /* But this is how it is now. */
    assert_int_equal(w->core.record.epoch, 2);
}

static void test_row_350_keeps_a_candidate_that_was_a_standby_when_it_was_seen(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_PROVE;
    w->servers[PG1].alive = false;
    pass(w, 1000);
    assert_int_equal(w->core.record.recovery.step, STEP_PROMOTED);
    uint32_t candidate = w->core.record.recovery.candidate;
    wait(w, 200);
    w->core.step_since_ms = w->now_ms - 2 * TICK_MS;
    observe_late(w, candidate, true, 0x5000, 3 * TICK_MS);
    assert_int_equal(w->core.record.epoch, 2);
    observe_late(w, candidate, true, 0x5000, 0);
    assert_int_equal(w->core.record.epoch, 3);
}

/* Nothing but a fence that has yet to succeed keeps a standby from taking its place. */
static void test_r6_a_primary_that_comes_back_with_less_does_not_go_on(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.fence_required = true;
    w->refused = HOOK_FENCE;
    w->servers[PG1].alive = false;
    pass(w, 5000);
    w->servers[PG1].alive = true;
    w->servers[PG1].position.lsn -= 0x1000;
    pass(w, 30000);
    assert_int_equal(w->core.record.recovery.step, STEP_BEGUN);
    assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_RECLONE);
}

static void test_r14_a_candidate_that_is_all_there_is_may_be_forced(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_PROVE;
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_equal(w->core.record.recovery.step, STEP_PROMOTED);
    w->servers[PG3].alive = false;
    w->servers[PG2].alive = false;
    pass(w, 5000);
    ask(w, REQUEST_FAILOVER, "pg2", true);
    assert_string_equal(w->reply, "pg2 does not answer. HINT: Start it, or name another node with --to.");
    w->servers[PG1].alive = false;
    w->servers[PG2].alive = true; /* It was promoted, and nobody else is left. */
    pass(w, 1000);
    ask(w, REQUEST_FAILOVER, "pg2", true);
    assert_int_equal(w->reply_code, ERR_OK);
    w->stuck = COMMAND_NONE;
    pass(w, 60000);
    assert_int_equal(w->core.record.recovery.step, STEP_CLOSED);
    assert_int_equal(w->core.record.primary, PG2);
}

/* pg1 was replaced, and is back; the others are gone. */
static struct world *new_world_with_a_former_primary(void)
{
    struct world *w = new_world();
    w->stuck = COMMAND_REJOIN;
    w->servers[PG1].alive = false;
    pass(w, 60000);
    assert_int_equal(w->core.record.primary, PG2);
    w->servers[PG1].alive = true; /* And nobody has made a standby of it yet. */
    pass(w, 5000);
    w->servers[PG2].alive = w->servers[PG3].alive = false;
    pass(w, 5000);
    return w;
}

static void test_r14_a_former_primary_that_is_all_there_is_may_be_forced(void **state)
{
    (void)state;
    struct world *w = new_world_with_a_former_primary();
    ask(w, REQUEST_FAILOVER, "", true);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    ask(w, REQUEST_FAILOVER, "pg1", true);
    assert_int_equal(w->reply_code, ERR_OK);
    pass(w, 60000);
    assert_int_equal(w->core.record.recovery.step, STEP_CLOSED);
    assert_int_equal(w->core.record.primary, PG1);
    assert_int_equal(w->core.record.nodes[PG3].duty, DUTY_RECLONE);
}

static void test_r10_a_former_primary_that_is_lost_before_its_promotion_is_cloned(void **state)
{
    (void)state;
    struct world *w = new_world_with_a_former_primary();
    w->stuck = COMMAND_INSTALL;
    ask(w, REQUEST_FAILOVER, "pg1", true);
    pass(w, 10000);
    assert_int_equal(w->core.record.recovery.step, STEP_CHOSEN);
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_equal(w->core.record.nodes[PG1].duty, DUTY_RECLONE);

    w->stuck = COMMAND_NONE; /* Should it come back, it may still be named. */
    w->servers[PG1].alive = true;
    pass(w, 5000);
    ask(w, REQUEST_FAILOVER, "pg1", true);
    pass(w, 60000);
    assert_int_equal(w->core.record.recovery.step, STEP_CLOSED);
    assert_int_equal(w->core.record.primary, PG1);
}

/* While a planned move leads back nobody fences the old primary; when that does not return it is fenced after all. */
static void test_row_325_a_required_fence_after_a_move_that_failed(void **state)
{
    (void)state;
    struct world *w = new_world();
    feed(w, &(struct event){.kind = EVENT_CONFIGURED, .fence_required = true});
    w->stuck = COMMAND_HALT;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 1000);
    w->servers[PG1].alive = false;
    w->stuck = COMMAND_LIFT;
    pass(w, 12000);
    assert_true(w->core.record.recovery.rolled_back);
    assert_int_equal(w->hooks[HOOK_FENCE], 0);
    pass(w, 20000);
    assert_int_equal(w->hooks[HOOK_FENCE], 1);
    assert_int_equal(w->core.record.primary, PG2);
}

static void test_row_410_every_failure_is_a_question_of_its_own_to_the_veto_hooks(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_HOOKS;
    w->servers[PG1].alive = false;
    pass(w, 1000);
    w->servers[PG1].alive = true; /* Before the hook has ended, which does not object. */
    pass(w, 1000);
    feed(w, &(struct event){.kind = EVENT_DONE, .id = w->core.hooks[HOOK_VETO].id, .code = ERR_OK});
    w->stuck = COMMAND_NONE;
    pass(w, 1000);
    w->refused = HOOK_VETO;
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_equal(w->core.record.epoch, 1);
}

static void test_r10_an_old_primary_that_was_promoted_anew_has_left_its_timeline(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_FREEZE;
    w->servers[PG1].alive = false;
    pass(w, 3000);
    w->servers[PG1].alive = true; /* Not as it was: somebody had it follow, and promoted it. */
    w->servers[PG1].position.timeline++;
    pass(w, 10000);
    assert_int_equal(w->core.record.recovery.step, STEP_BEGUN);
    ask(w, REQUEST_FAILOVER, "pg1", true);
    pass(w, 10000);
    assert_int_equal(w->core.record.recovery.step, STEP_CLOSED);
    assert_int_equal(w->core.record.primary, PG1);
    assert_int_equal(w->core.record.n_timelines, 1);
    assert_int_equal(w->core.record.timelines[0].number, w->servers[PG1].position.timeline);
}

/* Its names of the new epoch were given to nobody. So whoever was frozen before still counts against its old list. */
static void test_r6_a_primary_that_was_to_go_on_and_died_first(void **state)
{
    (void)state;
    const struct record *record = &new_world_of(NODES, 2)->core.record;
    const struct rule settled = *record_newest_rule(record);
    begin_failover();
    for (unsigned i = 0; i < 2 * RULES_MAX; i++) { /* However often: there is room. */
        uint32_t candidate = i % NODES;
        COMMIT(.kind = ENTRY_CHOSEN, .node = candidate,
               .rule = next_rule(candidate, 2, NODE_BIT((candidate + 1) % NODES)));
        again();
        assert_in_range(record->n_rules, 1, NODES + 2);
        assert_true(rule_equals(&record->rules[0], &settled));
    }
}

static void test_row_330_names_no_trouble_of_an_earlier_epoch(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].is_deaf = w->servers[PG3].is_deaf = true;
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_non_null(strstr(w->core.reason, "pg2 could not be detached from the old primary"));
    w->servers[PG2].alive = false;
    pass(w, 5000);
    ask(w, REQUEST_FAILOVER, "", true);
    pass(w, 1000);
    assert_non_null(strstr(w->core.reason, "pg3 could not be detached from the old primary"));
}

static void test_r13_a_recovery_records_whether_asynchronous_commits_may_be_lost(void **state)
{
    (void)state;
    for (uint32_t acks = 0; acks <= 1; acks++) {
        struct world *w = new_world();
        const struct recovery *recovery = &w->core.record.recovery;
        struct spec spec = the_spec();
        spec.settings.acks = acks;
        apply(w, spec);
        pass(w, 1000);
        ask(w, REQUEST_SWITCHOVER, "pg2", false);
        pass(w, 5000);
        assert_false(recovery->is_asynchronous);
        w->servers[PG2].alive = false;
        pass(w, 5000);
        assert_int_equal(recovery->id, 2);
        assert_int_equal(recovery->is_asynchronous, acks == 0);
        assert_int_equal(strstr(recovery->arithmetic, "asynchronous") != NULL, acks == 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_r13_a_recovery_records_whether_asynchronous_commits_may_be_lost),
        cmocka_unit_test(test_r5_who_is_chosen_among_equals),
        cmocka_unit_test(test_row_410_replaces_a_dead_primary_and_mends_it),
        cmocka_unit_test(test_row_350_passes_over_who_would_not_survive_a_promotion),
        cmocka_unit_test(test_row_410_waits_when_a_member_is_missing),
        cmocka_unit_test(test_switchover_and_its_refusals),
        cmocka_unit_test(test_row_310_a_switchover_has_the_deadline_it_was_given),
        cmocka_unit_test(test_row_310_a_switchover_that_hangs_goes_back),
        cmocka_unit_test(test_r10_whoever_was_cloned_is_not_cloned_again_by_the_next_failover),
        cmocka_unit_test(test_row_330_waits_for_a_required_fence_until_somebody_mends_it),
        cmocka_unit_test(test_r10_a_candidate_that_went_on_after_its_freeze_is_not_settled),
        cmocka_unit_test(test_row_340_takes_turns_when_promotions_fail),
        cmocka_unit_test(test_row_335_starts_what_a_fence_has_stopped_unless_that_was_required),
        cmocka_unit_test(test_row_335_starts_what_a_rewind_has_stopped),
        cmocka_unit_test(test_r14_a_forced_failover_keeps_what_the_last_primary_wrote),
        cmocka_unit_test(test_row_340_the_best_again_if_nobody_can_be_brought_up_to_it),
        cmocka_unit_test(test_row_340_goes_without_what_was_not_acknowledged_if_nobody_can_fetch_it),
        cmocka_unit_test(test_r4_a_primary_made_from_a_copy_does_not_count_as_what_it_was),
        cmocka_unit_test(test_r4_a_standby_that_holds_less_than_it_has_acknowledged_does_not_count),
        cmocka_unit_test(test_r6_a_primary_that_comes_back_with_less_does_not_go_on),
        cmocka_unit_test(test_r5_the_greatest_number_is_not_the_best_position),
        cmocka_unit_test(test_r12_a_controller_that_stood_still_watches_first),
        cmocka_unit_test(test_r1_what_was_decided_on_a_state_that_has_changed_is_passed_over),
        cmocka_unit_test(test_row_410_replaces_a_primary_that_was_put_back),
        cmocka_unit_test(test_row_410_replaces_a_primary_that_was_restored_from_an_archive),
        cmocka_unit_test(test_row_410_keeps_a_primary_whose_last_answer_comes_late),
        cmocka_unit_test(test_row_350_keeps_a_candidate_that_was_a_standby_when_it_was_seen),
        cmocka_unit_test(test_r14_a_candidate_that_is_all_there_is_may_be_forced),
        cmocka_unit_test(test_r14_a_former_primary_that_is_all_there_is_may_be_forced),
        cmocka_unit_test(test_r10_a_former_primary_that_is_lost_before_its_promotion_is_cloned),
        cmocka_unit_test(test_row_325_a_required_fence_after_a_move_that_failed),
        cmocka_unit_test(test_row_410_every_failure_is_a_question_of_its_own_to_the_veto_hooks),
        cmocka_unit_test(test_r10_an_old_primary_that_was_promoted_anew_has_left_its_timeline),
        cmocka_unit_test(test_r6_a_primary_that_was_to_go_on_and_died_first),
        cmocka_unit_test(test_row_330_waits_for_whom_a_switchover_leads_to),
        cmocka_unit_test(test_row_330_waits_for_who_holds_more_than_may_be_lost),
        cmocka_unit_test(test_r14_a_forced_failover_passes_over_who_cannot_be_frozen),
        cmocka_unit_test(test_r14_the_price_is_that_of_the_server_which_is_named),
        cmocka_unit_test(test_r14_no_more_is_lost_than_was_stated),
        cmocka_unit_test(test_r14_the_price_does_not_rise_while_the_question_is_open),
        cmocka_unit_test(test_r13_without_acknowledgements_no_more_than_max_lag_is_lost),
        cmocka_unit_test(test_r14_a_loss_is_accepted_when_the_candidate_is_promoted),
        cmocka_unit_test(test_row_330_does_not_wait_for_a_primary_that_died_in_a_switchover),
        cmocka_unit_test(test_row_330_names_no_trouble_of_an_earlier_epoch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
