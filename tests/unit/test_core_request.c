/* What operators ask for, and what they are refused (rows 100 and 102). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

static void test_a_switchover_to_nobody_is_refused_before_clients_are_held(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.nodes[PG2].spec.promote = PROMOTE_NEVER;
    w->core.record.nodes[PG3].drained = true;
    ask(w, REQUEST_SWITCHOVER, "", false);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    expect_refusal(w, "no reachable standby may be promoted");
}

static void test_a_dry_run_asks_the_check_hooks_and_names_the_candidate(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.nodes[PG3].spec.promote = PROMOTE_PREFER;
    ask(w, REQUEST_SWITCHOVER, "", true);
    assert_string_equal(w->reply, "pg3 would become the primary; nothing was changed");
    ask(w, REQUEST_SWITCHOVER, "pg2", true);
    assert_string_equal(w->reply, "pg2 would become the primary; nothing was changed");
    w = new_world();
    w->refused = HOOK_CHECK;
    ask(w, REQUEST_SWITCHOVER, "", true);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_non_null(strstr(w->reply, "a check hook failed"));
    pass(w, 10000);
    assert_int_equal(w->core.record.epoch, 1);
}

static void test_a_specification_takes_effect_in_the_middle_of_a_failover(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct spec spec = the_spec();
    w->servers[PG1].alive = false;
    w->stuck = COMMAND_FREEZE;
    pass(w, 1000);
    spec.n_nodes = 2; /* Without pg3, */
    apply(w, spec);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_string_equal(w->reply,
                        "pg3 cannot be removed: it may have commits that the running failover needs. "
                        "HINT: Try again afterwards.");
    spec = the_spec();
    spec.nodes[PG2].promote = PROMOTE_NEVER;
    apply(w, spec);
    assert_int_equal(w->reply_code, ERR_OK);
    w->stuck = COMMAND_NONE;
    lead(w, 7);
    pass(w, 10000); /* which becomes the primary. */
    assert_int_equal(w->core.record.primary, PG3);
}

/* Its hooks, or the checkpoint of a primary that hangs, may take longer than that one lasts. */
static void test_row_100_a_switchover_that_a_failover_overtakes_is_refused(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_CHECKPOINT;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 200);
    assert_int_equal(w->reply_code, -1);
    w->stuck = COMMAND_NONE;
    w->servers[PG1].alive = false;
    pass(w, 10000);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_int_equal(w->core.record.primary, PG2);
    assert_int_equal(w->core.record.epoch, 2);
}

static void test_a_specification_that_finds_no_room_is_refused(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct spec spec = the_spec();
    for (spec.n_nodes = 1; spec.n_nodes < NODES_MAX - 1; spec.n_nodes++) { /* pg1 stays. */
        spec.nodes[spec.n_nodes] = spec.nodes[0];
        (void)snprintf(spec.nodes[spec.n_nodes].name, NAME_SIZE, "new%u", spec.n_nodes);
    }
    apply(w, spec);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_non_null(strstr(w->reply, "old and new nodes add up to 17"));
    spec.n_nodes--;
    apply(w, spec);
    assert_int_equal(w->reply_code, ERR_OK);
}

static void test_two_people_replace_a_primary_once(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct request request = {
        .id = 1, .kind = REQUEST_FAILOVER, .flag = true, .committed_epoch = w->core.record.committed_epoch};
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    pass(w, 5000);
    assert_int_equal(w->reply_code, ERR_OK);
    assert_int_equal(w->core.record.primary, PG2);
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_string_equal(
        w->reply,
        "pg2 has become the primary since the command started. HINT: Run \"pgregent status main\".");
}

static void test_a_pause_says_what_it_leaves_open(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_FREEZE;
    w->servers[PG1].alive = false;
    pass(w, 1000);
    ask(w, REQUEST_PAUSE, "", false);
    assert_non_null(strstr(w->reply, "a failover or switchover is unfinished"));
    assert_non_null(
        strstr(w->core.reason, "failover is blocked halfway, with no primary: the cluster is paused"));
}

static void test_a_veto_stops_whatever_would_begin(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->refused = HOOK_VETO;
    ask(w, REQUEST_SWITCHOVER, "", false);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_non_null(strstr(w->reply, "a veto hook refused"));
    ask(w, REQUEST_FAILOVER, "", true);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    w->servers[PG1].alive = false;
    pass(w, 20000);
    assert_int_equal(w->core.record.epoch, 1);
    assert_non_null(strstr(w->core.reason, "failover is blocked: a veto hook refused"));
    w->refused = HOOK_NONE;
    pass(w, 20000); /* It is asked again. */
    assert_int_equal(w->core.record.epoch, 2);
}

static void test_row_100_releases_all_nodes_or_none(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].alive = false;
    pass(w, 1000);
    ask(w, REQUEST_FORGET, "", true);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_non_null(strstr(w->reply, "pg3 does not answer"));
    assert_int_equal(w->ran[COMMAND_RELEASE], 0);
    w->servers[PG3].alive = true;
    pass(w, 1000);
    w->refused = HOOK_REJOIN;
    w->servers[PG3].in_recovery = false; /* As a former primary that is fenced and waits for its rewind. */
    pass(w, 1000);
    ask(w, REQUEST_FORGET, "", true);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_non_null(strstr(w->reply, "pg3 does not stream from the primary"));
    assert_int_equal(w->ran[COMMAND_RELEASE], 0);
    w->servers[PG3].in_recovery = true;
    pass(w, 5000);
    ask(w, REQUEST_FORGET, "", true);
    assert_int_equal(w->reply_code, ERR_OK);
    assert_int_equal(w->ran[COMMAND_RELEASE], 2 * NODES); /* The second time for the stamps. */
}

static void test_row_100_releases_with_a_list_of_all_standbys(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG2].alive = w->servers[PG3].alive = false;
    pass(w, 60000);
    assert_string_equal(w->servers[PG1].list, "");
    ask(w, REQUEST_PAUSE, "", false);
    w->servers[PG2].alive = w->servers[PG3].alive = true;
    pass(w, 1000);
    ask(w, REQUEST_FORGET, "", true);
    assert_int_equal(w->reply_code, ERR_OK);
    const struct rule *rule = record_newest_rule(&w->core.record);
    assert_int_equal(rule->acks, 1);
    assert_int_equal(rule_members(rule), NODE_BIT(PG2) | NODE_BIT(PG3));
}

static void test_r8_a_release_waits_for_every_controller_that_may_have_led(void **state)
{
    (void)state;
    struct world *w = new_world();
    const struct observation held_up = {.node = "pg1"};
    const struct event late = {
        .kind = EVENT_OBSERVED, .controller = 3, .late_ms = 1100, .observation = &held_up};
    w->silent = 1U << 3;
    lead(w, 7);
    pass(w, 1000);
    feed(w, &late); /* From before the election. */
    ask(w, REQUEST_FORGET, "", true);
    assert_int_equal(w->reply_code, -1); /* Its report may be about to come. */
    pass(w, 1100);
    expect_refusal(w, "a controller has not reported since the last election");
    w->silent = 0;
    pass(w, TICK_MS);
    w->silent = 1U << 3; /* It cannot have led since. */
    feed(w, &late);
    pass(w, 5000);
    ask(w, REQUEST_FORGET, "", true);
    assert_int_equal(w->reply_code, ERR_OK);

    w = new_world();
    feed(w, &(struct event){.kind = EVENT_MEMBERS, .n_controllers = 3, .controllers = {1, 2, 4}});
    pass(w, 3000);
    ask(w, REQUEST_FORGET, "", true);
    expect_refusal(w, "a controller has not reported");
    ask(w, REQUEST_FORGET, "", false); /* The stamps stay. */
    assert_int_equal(w->reply_code, ERR_OK);
}

static void test_row_100_releases_nobody_during_a_recovery(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_FREEZE;
    w->servers[PG1].alive = false;
    pass(w, 5000);
    ask(w, REQUEST_FORGET, "", true);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_non_null(strstr(w->reply, "a failover or switchover is in progress"));
}

static void test_r10_who_needs_a_clone_is_not_rewound_for_an_operator(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->refused = HOOK_RECLONE;
    ask(w, REQUEST_RECLONE, "pg2", false);
    pass(w, 1000);
    ask(w, REQUEST_REJOIN, "pg2", false);
    assert_int_equal(w->core.record.nodes[PG2].duty, DUTY_RECLONE);
}

static void test_row_100_refuses_what_makes_no_sense(void **state)
{
    (void)state;
    static const struct {
        enum request_kind kind;
        const char *node;
        bool flag;
        const char *refusal;
    } cases[] = {
        {REQUEST_SWITCHOVER, "pg9", false, "pg9 is not a node of this cluster"},
        {REQUEST_FAILOVER, "pg9", true, "pg9 is not a node of this cluster"},
        {REQUEST_SWITCHOVER, "pg1", false, "pg1 is already the primary"},
        {REQUEST_SWITCHOVER, "pg3", false, "pg3 may not be promoted"},
        {REQUEST_SWITCHOVER, "pg3", true, "pg3 may not be promoted"}, /* A dry run forces nothing. */
        {REQUEST_FAILOVER, "pg3", false, "pg3 may not be promoted"},
        {REQUEST_REJOIN, "pg9", false, "pg9 is not a node of this cluster"},
        {REQUEST_DRAIN, "pg1", true, "pg1 is the primary"},
        {REQUEST_FENCE, "pg1", false, "pg1 is the primary"},
    };
    struct world *w = new_world();
    w->core.record.nodes[PG3].spec.promote = PROMOTE_NEVER;
    const uint64_t version = w->core.record.version;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        ask(w, cases[i].kind, cases[i].node, cases[i].flag);
        expect_refusal(w, cases[i].refusal);
    }
    pass(w, 1000);
    assert_int_equal(w->core.record.version, version);
}

static void test_row_100_a_primary_may_be_taken_back(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.nodes[PG1].drained = w->core.record.nodes[PG1].fenced = true; /* It was forced (R14). */
    ask(w, REQUEST_DRAIN, "pg1", false);
    assert_false(w->core.record.nodes[PG1].drained);
    ask(w, REQUEST_UNFENCE, "pg1", false);
    assert_false(w->core.record.nodes[PG1].fenced);
}

static void test_row_100_a_switchover_needs_more_than_a_failover(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.settings.failover_mode = FAILOVER_MANUAL;
    w->servers[PG3].replay_paused = true;
    pass(w, 100);
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    expect_refusal(w, "replay is paused on pg3");
    w->servers[PG3].replay_paused = false;
    w->servers[PG3].follows = NO_NODE;
    pass(w, 100);
    ask(w, REQUEST_SWITCHOVER, "pg3", false);
    expect_refusal(w, "does not stream from the primary");
    w->servers[PG1].alive = false;
    w->servers[PG3].replay_paused = true;
    pass(w, 100);
    ask(w, REQUEST_SWITCHOVER, "", false);
    expect_refusal(w, "replay is paused on pg3");
    w->servers[PG3].replay_paused = false;
    pass(w, 100);
    ask(w, REQUEST_SWITCHOVER, "", false);
    expect_refusal(w, "the primary pg1 does not answer");
    w->servers[PG3].replay_paused = true;
    pass(w, 100);
    ask(w, REQUEST_FAILOVER, "", false);
    assert_string_equal(w->reply, "recovery 1");
    assert_false(w->core.record.recovery.accept_loss);
}

static void test_row_100_a_standby_that_is_gone_holds_up_no_switchover(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].replay_paused = true;
    pass(w, 100);
    w->servers[PG3].alive = false;
    pass(w, 10000);
    ask(w, REQUEST_SWITCHOVER, "", false);
    assert_string_equal(w->reply, "recovery 1");
}

static void test_row_100_only_force_gets_into_a_recovery(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_FREEZE;
    w->servers[PG1].alive = false;
    pass(w, 1000);
    ask(w, REQUEST_FAILOVER, "", false);
    expect_refusal(w, "failover 1 is in progress");
    ask(w, REQUEST_REJOIN, "pg2", false);
    expect_refusal(w, "may need the WAL on pg");
    ask(w, REQUEST_RECLONE, "pg2", false);
    expect_refusal(w, "may need the WAL on pg");
    ask(w, REQUEST_DRAIN, "pg3", true);
    assert_int_equal(w->reply_code, ERR_OK);
    assert_null(strstr(w->reply, "stays open"));
    w->refused = HOOK_VETO; /* That is for what would begin. */
    ask(w, REQUEST_FAILOVER, "", true);
    assert_int_equal(w->core.record.epoch, 3);
}

static void test_row_100_nothing_moves_in_a_pause(void **state)
{
    (void)state;
    struct world *w = new_world();
    ask(w, REQUEST_PAUSE, "", false);
    assert_null(strstr(w->reply, "stays open"));
    ask(w, REQUEST_SWITCHOVER, "", false);
    expect_refusal(w, "the cluster is paused");
    ask(w, REQUEST_FAILOVER, "", true);
    expect_refusal(w, "the cluster is paused");
}

static void test_row_100_takes_one_request_at_a_time(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_CHECKPOINT;
    ask(w, REQUEST_SWITCHOVER, "", false);
    assert_int_equal(w->last[COMMAND_CHECKPOINT].deadline_ms, 60000);
    ask(w, REQUEST_DRAIN, "pg2", true);
    expect_refusal(w, "another request (switchover by ann) is still running");
    lead(w, 7);
    assert_int_equal(w->reply_code, ERR_UNKNOWN);
}

static void test_row_100_says_that_it_does_not_know_when_its_entry_is_lost(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_PROPOSE;
    ask(w, REQUEST_DRAIN, "pg2", true);
    feed(w, &(struct event){.kind = EVENT_DONE, .id = w->last[COMMAND_PROPOSE].id, .code = ERR_UNKNOWN});
    assert_int_equal(w->reply_code, ERR_UNKNOWN);
}

static void test_row_100_holds_no_client_before_checks_and_checkpoint_are_done(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->failing = COMMAND_CHECKPOINT;
    ask(w, REQUEST_SWITCHOVER, "", true); /* Only asks. */
    assert_int_equal(w->reply_code, ERR_OK);
    assert_int_equal(w->ran[COMMAND_CHECKPOINT], 0);
    ask(w, REQUEST_SWITCHOVER, "", false);
    expect_refusal(w, "CHECKPOINT on the primary failed");
    w = new_world();
    w->slow = HOOK_CHECK;
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 1000);
    assert_int_equal(w->hooks[HOOK_PAUSE], 0);
}

static void test_row_100_a_dry_run_names_a_standby_that_is_there_and_may_lead(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.nodes[PG1].spec.promote = PROMOTE_PREFER;
    ask(w, REQUEST_SWITCHOVER, "", true);
    assert_non_null(strstr(w->reply, "pg2 would become"));
    w->core.record.nodes[PG2].drained = true;
    ask(w, REQUEST_SWITCHOVER, "", true);
    assert_non_null(strstr(w->reply, "pg3 would become"));
}

static void test_a_specification_takes_nothing_away_that_commits_rest_on(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct spec spec = the_spec();
    spec.nodes[PG1] = spec.nodes[--spec.n_nodes];
    apply(w, spec);
    expect_refusal(w, "pg1 is the primary and cannot be removed");
    spec = the_spec();
    spec.nodes[PG3].port++;
    apply(w, spec);
    expect_refusal(w, "the address of pg3 cannot change");
    spec = the_spec();
    (void)snprintf(spec.nodes[PG3].host, HOST_SIZE, "elsewhere");
    apply(w, spec);
    expect_refusal(w, "the address of pg3 cannot change");
    ask(w, REQUEST_DRAIN, "pg3", true);
    pass(w, 1000);
    apply(w, spec);
    assert_int_equal(w->reply_code, ERR_OK);

    w->stuck = COMMAND_FREEZE; /* In a failover it may be chosen, listed or not. */
    w->servers[PG1].alive = false;
    pass(w, 1000);
    apply(w, the_spec());
    expect_refusal(w, "the address of pg3 cannot change");
    spec.n_nodes--;
    apply(w, spec);
    assert_int_equal(w->reply_code, ERR_OK);
}

static void test_row_100_forgets_a_cluster_in_any_state_and_touches_no_server(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_FREEZE;
    w->servers[PG1].alive = false;
    pass(w, 1000);
    ask(w, REQUEST_FORGET, "", false);
    assert_true(w->core.record.forgotten);
    assert_int_equal(w->ran[COMMAND_RELEASE], 0);
}

static void test_row_100_forgets_nothing_while_a_release_is_open_or_has_failed(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_RELEASE;
    ask(w, REQUEST_FORGET, "", true);
    pass(w, 1000);
    assert_false(w->core.record.forgotten);
    assert_int_equal(w->last[COMMAND_RELEASE].upstream, PG1);
    assert_int_equal(w->last[COMMAND_RELEASE].rule.number, w->core.record.rule_number);
    /* Should it come late, it yields to the stamp of whoever took it back (R8). */
    assert_true(w->last[COMMAND_RELEASE].rule_number < w->core.record.rule_number);
    w = new_world();
    w->servers[PG2].is_deaf = true;
    ask(w, REQUEST_FORGET, "", true);
    assert_int_equal(w->reply_code, ERR_UNKNOWN);
    assert_false(w->core.record.forgotten);
}

static void test_row_100_releases_too_few_standbys_as_the_policy_wants(void **state)
{
    (void)state;
    for (enum on_shortage policy = 0; policy < 2; policy++) {
        struct world *w = new_world();
        w->core.record.settings.on_shortage = policy;
        w->core.record.nodes[PG2].drained = w->core.record.nodes[PG3].drained = true;
        ask(w, REQUEST_FORGET, "", true);
        const struct rule *rule = &w->last[COMMAND_RELEASE].rule;
        assert_int_equal(rule->acks, policy == ON_SHORTAGE_BLOCK ? 1 : 0);
        assert_int_equal(rule->n_names, policy == ON_SHORTAGE_BLOCK ? 2 : 0);
    }
}

static void test_an_operator_gets_the_repair_that_was_asked_for(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_REJOIN;
    w->servers[PG2].alive = false;
    pass(w, 100);
    ask(w, REQUEST_REJOIN, "pg2", false);
    assert_int_equal(w->core.record.nodes[PG2].duty, DUTY_REJOIN);
}

static void test_row_100_runs_only_a_hook_again_that_has_failed(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->refused = HOOK_RECLONE;
    ask(w, REQUEST_RECLONE, "pg2", false);
    pass(w, 3000);
    const uint64_t version = w->core.record.version;
    struct request request = {.id = 2, .kind = REQUEST_RETRY_HOOK, .text = "another", .operator_name = "ann"};
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    expect_refusal(w, "nothing to run again");
    assert_int_equal(w->core.record.version, version);
    request.event = HOOK_NOTIFY;
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
    assert_non_null(strstr(w->told, "ann is testing the notify hooks"));
}

static void test_row_100_proposes_again_what_another_entry_has_overtaken(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_PROPOSE;
    ask(w, REQUEST_DRAIN, "pg2", true);
    const struct entry late = {.kind = ENTRY_DRAIN,
                               .id = w->core.waiting_entry_id,
                               .version = w->core.record.version,
                               .node = PG2,
                               .flag = true};
    feed(w, &(struct event){.kind = EVENT_APPLIED,
                            .entry = &(struct entry){.kind = ENTRY_RESUME, .version = late.version}});
    feed(w, &(struct event){.kind = EVENT_APPLIED, .entry = &late});
    w->stuck = COMMAND_NONE;
    feed(w, &(struct event){.kind = EVENT_DONE, .id = w->last[COMMAND_PROPOSE].id});
    assert_int_equal(w->reply_code, ERR_OK);
    assert_true(w->core.record.nodes[PG2].drained);
}

static void test_r2_a_release_is_recorded_before_any_server_is_let_go(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_PROPOSE;
    ask(w, REQUEST_FORGET, "", true);
    feed(w, &(struct event){.kind = EVENT_DONE, .id = w->last[COMMAND_PROPOSE].id}); /* It was passed over. */
    assert_int_equal(w->ran[COMMAND_RELEASE], 0);
}

static void test_row_102_the_next_leader_ends_a_release_though_a_server_fails(void **state)
{
    (void)state;
    struct world *w = new_world();
    const uint32_t epoch = w->core.record.epoch;
    w->stuck = COMMAND_RELEASE;
    feed(w, &(struct event){.kind = EVENT_APPLIED,
                            .entry =
                                &(struct entry){.kind = ENTRY_RELEASED, .version = w->core.record.version}});
    ask(w, REQUEST_SWITCHOVER, "", false);
    expect_refusal(w, "the cluster is being released");
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_false(w->core.record.forgotten);
    assert_int_equal(w->core.record.epoch, epoch);
    w->stuck = COMMAND_NONE;
    take_over(w);
    assert_true(w->core.record.forgotten);
}

static void test_row_102_the_answer_names_who_may_have_kept_its_stamp(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_RELEASE;
    ask(w, REQUEST_FORGET, "", true);
    w->stuck = COMMAND_NONE;
    w->servers[PG3].is_deaf = true; /* Right after the first run. */
    for (uint32_t i = 0; i < NODES; i++) {
        feed(w, &(struct event){.kind = EVENT_DONE, .id = w->core.tasks[COMMAND_RELEASE][i].id});
    }
    assert_true(w->core.record.forgotten);
    assert_int_equal(w->reply_code, ERR_OK);
    assert_non_null(strstr(w->reply, "; pgregent.stamp may still be set on pg3:"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_switchover_to_nobody_is_refused_before_clients_are_held),
        cmocka_unit_test(test_a_dry_run_asks_the_check_hooks_and_names_the_candidate),
        cmocka_unit_test(test_a_specification_takes_effect_in_the_middle_of_a_failover),
        cmocka_unit_test(test_row_100_a_switchover_that_a_failover_overtakes_is_refused),
        cmocka_unit_test(test_a_specification_that_finds_no_room_is_refused),
        cmocka_unit_test(test_two_people_replace_a_primary_once),
        cmocka_unit_test(test_a_pause_says_what_it_leaves_open),
        cmocka_unit_test(test_a_veto_stops_whatever_would_begin),
        cmocka_unit_test(test_row_100_releases_all_nodes_or_none),
        cmocka_unit_test(test_row_100_releases_with_a_list_of_all_standbys),
        cmocka_unit_test(test_r8_a_release_waits_for_every_controller_that_may_have_led),
        cmocka_unit_test(test_row_100_releases_nobody_during_a_recovery),
        cmocka_unit_test(test_r10_who_needs_a_clone_is_not_rewound_for_an_operator),
        cmocka_unit_test(test_row_100_refuses_what_makes_no_sense),
        cmocka_unit_test(test_row_100_a_primary_may_be_taken_back),
        cmocka_unit_test(test_row_100_a_switchover_needs_more_than_a_failover),
        cmocka_unit_test(test_row_100_a_standby_that_is_gone_holds_up_no_switchover),
        cmocka_unit_test(test_row_100_only_force_gets_into_a_recovery),
        cmocka_unit_test(test_row_100_nothing_moves_in_a_pause),
        cmocka_unit_test(test_row_100_takes_one_request_at_a_time),
        cmocka_unit_test(test_row_100_says_that_it_does_not_know_when_its_entry_is_lost),
        cmocka_unit_test(test_row_100_holds_no_client_before_checks_and_checkpoint_are_done),
        cmocka_unit_test(test_row_100_a_dry_run_names_a_standby_that_is_there_and_may_lead),
        cmocka_unit_test(test_a_specification_takes_nothing_away_that_commits_rest_on),
        cmocka_unit_test(test_row_100_forgets_a_cluster_in_any_state_and_touches_no_server),
        cmocka_unit_test(test_row_100_forgets_nothing_while_a_release_is_open_or_has_failed),
        cmocka_unit_test(test_row_100_releases_too_few_standbys_as_the_policy_wants),
        cmocka_unit_test(test_an_operator_gets_the_repair_that_was_asked_for),
        cmocka_unit_test(test_row_100_runs_only_a_hook_again_that_has_failed),
        cmocka_unit_test(test_row_100_proposes_again_what_another_entry_has_overtaken),
        cmocka_unit_test(test_r2_a_release_is_recorded_before_any_server_is_let_go),
        cmocka_unit_test(test_row_102_the_answer_names_who_may_have_kept_its_stamp),
        cmocka_unit_test(test_row_102_the_next_leader_ends_a_release_though_a_server_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
