/* Standbys that are impaired, would not work as a primary, or lack data. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "controller/core/status.h"
#include "tests/unit/core_world.h"

#define BOTH (NODE_BIT(PG2) | NODE_BIT(PG3))

static const struct fitness sound = {0}, unfit = {.cannot_lead = true};
static const struct fitness slow = {.is_impaired = true, .replay_ms = 8000, .obstacle = "it needs about 8 s"};
static const struct fitness stuck = {
    .is_impaired = true, .cannot_freeze = true, .obstacle = "its disk is full"};

static void judge(struct world *w, nodeset nodes, const struct fitness *fitness)
{
    feed(w, &(struct event){.kind = EVENT_FITNESS, .nodes = nodes, .fitness = fitness});
    pass(w, 200);
}

static void lose_data(struct world *w, uint32_t node)
{
    (void)snprintf(w->servers[node].missing_data, sizeof w->servers[node].missing_data, "cold is missing");
    pass(w, 200);
}

static void expect_listed(const struct world *w, nodeset nodes)
{
    assert_int_equal(rule_members(record_newest_rule(&w->core.record)), nodes);
    assert_int_equal(record_newest_rule(&w->core.record)->acks, 1);
}

static void test_impaired_standby_leaves_the_set_and_returns(void **state)
{
    (void)state;
    struct world *w = new_world();
    judge(w, NODE_BIT(PG3), &slow);
    expect_listed(w, NODE_BIT(PG2));
    expect_reason(w, "standby pg3 is impaired: it needs about 8 s");
    assert_int_equal(core_slowest_needed(&w->core), NO_NODE);
    lead(w, w->core.term + 1);
    pass(w, 200);
    expect_listed(w, NODE_BIT(PG2));
    judge(w, NODE_BIT(PG3), &sound);
    expect_listed(w, BOTH);
}

static void test_data_is_missing_while_any_controller_says_so(void **state)
{
    (void)state;
    for (unsigned finder = 1; finder <= 3; finder++) {
        struct world *w = new_world();
        w->servers[PG3].unaware = ~(1U << finder);
        lose_data(w, PG3);
        const uint64_t rule_number = w->core.record.rule_number;
        pass(w, 2000);
        expect_listed(w, NODE_BIT(PG2));
        assert_int_equal(w->core.record.rule_number, rule_number);
        w->servers[PG3].missing_data[0] = '\0';
        pass(w, 2000);
        expect_listed(w, BOTH);
    }
}

static void test_durability_is_kept_when_too_few_are_sound(void **state)
{
    (void)state;
    struct world *w = new_world();
    judge(w, BOTH, &slow);
    pass(w, 40000);
    expect_listed(w, BOTH);
    judge(w, NODE_BIT(PG2), &stuck);
    expect_listed(w, NODE_BIT(PG3));
    assert_int_equal(core_slowest_needed(&w->core), PG3);
    judge(w, BOTH, &stuck);
    pass(w, 40000);
    expect_listed(w, BOTH);
}

static void test_impaired_standby_stands_in_at_once_for_one_that_fails(void **state)
{
    (void)state;
    struct world *w = new_world();
    judge(w, NODE_BIT(PG3), &stuck);
    w->servers[PG2].is_cut = true; /* The primary has not noticed yet. */
    pass(w, 200);
    expect_listed(w, BOTH);
}

static void test_failover_waits_for_no_standby_that_cannot_follow_in_time(void **state)
{
    (void)state;
    for (int is_stuck = 0; is_stuck < 2; is_stuck++) {
        struct world *w = new_world();
        w->counts_holders = true;
        w->stuck = COMMAND_REJOIN;
        judge(w, NODE_BIT(PG3), is_stuck ? &stuck : &slow);
        w->servers[PG3].is_deaf = true;
        w->servers[PG1].alive = false;
        pass(w, 5000);
        assert_int_equal(record_acting_primary(&w->core.record), PG2);
        assert_int_equal(record_newest_rule(&w->core.record)->acks, is_stuck ? 0 : 1);
    }
}

static void test_blocked_failover_names_the_obstacle(void **state)
{
    (void)state;
    struct world *w = new_world();
    judge(w, BOTH, &slow);
    w->stuck = COMMAND_FREEZE;
    w->servers[PG1].alive = false;
    pass(w, 3000);
    expect_reason(w, "pg2 could not be detached from the old primary: it needs about 8 s");
    expect_reason(w, "Wait for that standby.");
}

static void test_switchover_is_refused_if_replay_would_outlast_its_deadline(void **state)
{
    (void)state;
    struct world *w = new_world();
    judge(w, BOTH, &slow);
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    expect_refusal(w, "the switchover needs pg2, but it needs about 8 s");
    assert_int_equal(w->ran[COMMAND_HALT], 0);
    submit(w, (struct request){.kind = REQUEST_SWITCHOVER, .duration_ms = 20000});
    assert_int_equal(w->reply_code, ERR_OK);
}

static void test_switchover_judges_a_backlog_only_when_its_checkpoint_has_ended(void **state)
{
    (void)state;
    for (int has_passed = 0; has_passed <= 1; has_passed++) {
        struct world *w = new_world();
        w->stuck = COMMAND_CHECKPOINT;
        submit(w, (struct request){.kind = REQUEST_SWITCHOVER, .node = "pg2"});
        pass(w, 1000);
        judge(w, BOTH, &slow);
        pass(w, 5000);
        assert_int_not_equal(w->core.waiting.id, 0);
        if (has_passed) {
            judge(w, BOTH, &(struct fitness){0});
            pass(w, 1000);
        }
        feed(w, &(struct event){.kind = EVENT_DONE, .id = w->last[COMMAND_CHECKPOINT].id});
        pass(w, 1000);
        assert_int_equal(w->core.record.primary, has_passed ? PG2 : PG1);
        if (!has_passed) {
            expect_refusal(w, "the switchover needs pg2, but it needs about 8 s");
        }
    }
}

static void test_switchover_avoids_an_impaired_standby(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.nodes[PG2].spec.promote = PROMOTE_PREFER;
    judge(w, NODE_BIT(PG2), &slow);
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 2000);
    assert_int_equal(w->core.record.primary, PG3);
}

static void test_switchover_repairs_the_old_primary_at_once_if_commits_need_it(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->counts_holders = true;
    judge(w, NODE_BIT(PG3), &stuck);
    w->servers[PG3].is_deaf = true;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 1000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
}

static void test_fit_candidate_fetches_wal_from_an_unfit_one(void **state)
{
    (void)state;
    struct world *w = new_world();
    judge(w, NODE_BIT(PG2), &unfit);
    expect_listed(w, BOTH);
    w->servers[PG2].position.lsn += 0x100;
    w->servers[PG1].alive = false;
    pass(w, 3000);
    assert_int_equal(w->core.record.primary, PG3);
    assert_int_equal(w->last[COMMAND_FORWARD].upstream, PG2);
}

static void test_unfit_candidate_is_promoted_if_only_it_has_every_commit(void **state)
{
    (void)state;
    struct world *w = new_world();
    judge(w, NODE_BIT(PG2), &unfit);
    w->failing = COMMAND_FORWARD;
    w->servers[PG2].position.lsn += 0x100;
    w->servers[PG1].alive = false;
    pass(w, 3000);
    assert_int_equal(w->core.record.primary, PG2);
}

static void test_standby_that_lacks_data_is_not_listed_read_or_promoted(void **state)
{
    (void)state;
    struct world *w = new_world();
    lose_data(w, PG2);
    expect_listed(w, NODE_BIT(PG3));
    expect_readable(w, NODE_BIT(PG3));
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    expect_refusal(w, "pg2 may not be promoted: cold is missing");
    w->servers[PG3].alive = false;
    pass(w, 10000);
    expect_listed(w, NODE_BIT(PG2));
    expect_not_ready(w, "On pg2, cold is missing");
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_equal(w->core.record.primary, PG1);
    expect_reason(w, "On pg2, cold is missing");
}

static void test_standby_that_lacks_what_the_primary_lacks_yields_to_a_sound_one(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.nodes[PG2].spec.promote = PROMOTE_PREFER;
    lose_data(w, PG1);
    lose_data(w, PG2);
    w->servers[PG1].alive = false;
    pass(w, 3000);
    assert_int_equal(w->core.record.primary, PG3);
}

static void test_data_that_every_node_lacks_bars_no_failover(void **state)
{
    (void)state;
    struct world *w = new_world();
    for (uint32_t node = 0; node < NODES; node++) {
        lose_data(w, node);
    }
    expect_readable(w, BOTH);
    w->servers[PG1].alive = false;
    pass(w, 3000);
    assert_int_not_equal(w->core.record.primary, PG1);
}

static const struct fitness wrong = {.host = {.is_wrong = true, .fault = "it sorts differently"}};

static void test_standby_gets_no_readers_until_its_host_is_known_to_be_sound(void **state)
{
    (void)state;
    struct world *w = new_world();
    judge(w, NODE_BIT(PG2), &(struct fitness){.host.is_pending = true});
    expect_readable(w, NODE_BIT(PG3));
    judge(w, NODE_BIT(PG2), &wrong);
    expect_readable(w, NODE_BIT(PG3));
    expect_listed(w, BOTH);
    judge(w, NODE_BIT(PG2), &sound);
    expect_readable(w, BOTH);
}

static void test_wrong_answers_are_the_last_choice(void **state)
{
    (void)state;
    const struct fitness *others[] = {&sound, &unfit, &(struct fitness){.host.fault = "it lacks a library"},
                                      &wrong};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        const uint32_t expected = others[i] == &wrong ? PG2 : PG3;
        struct world *w = new_world();
        w->core.record.nodes[PG2].spec.promote = PROMOTE_PREFER;
        judge(w, NODE_BIT(PG2), &wrong);
        judge(w, NODE_BIT(PG3), others[i]);
        assert_int_equal(core_switchover_candidate(&w->core, 0), expected);
        w->servers[PG1].alive = false;
        pass(w, 3000);
        assert_int_equal(w->core.record.primary, expected);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_impaired_standby_leaves_the_set_and_returns),
        cmocka_unit_test(test_data_is_missing_while_any_controller_says_so),
        cmocka_unit_test(test_durability_is_kept_when_too_few_are_sound),
        cmocka_unit_test(test_impaired_standby_stands_in_at_once_for_one_that_fails),
        cmocka_unit_test(test_failover_waits_for_no_standby_that_cannot_follow_in_time),
        cmocka_unit_test(test_blocked_failover_names_the_obstacle),
        cmocka_unit_test(test_switchover_is_refused_if_replay_would_outlast_its_deadline),
        cmocka_unit_test(test_switchover_judges_a_backlog_only_when_its_checkpoint_has_ended),
        cmocka_unit_test(test_switchover_avoids_an_impaired_standby),
        cmocka_unit_test(test_switchover_repairs_the_old_primary_at_once_if_commits_need_it),
        cmocka_unit_test(test_fit_candidate_fetches_wal_from_an_unfit_one),
        cmocka_unit_test(test_unfit_candidate_is_promoted_if_only_it_has_every_commit),
        cmocka_unit_test(test_standby_that_lacks_data_is_not_listed_read_or_promoted),
        cmocka_unit_test(test_standby_that_lacks_what_the_primary_lacks_yields_to_a_sound_one),
        cmocka_unit_test(test_data_that_every_node_lacks_bars_no_failover),
        cmocka_unit_test(test_standby_gets_no_readers_until_its_host_is_known_to_be_sound),
        cmocka_unit_test(test_wrong_answers_are_the_last_choice),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
