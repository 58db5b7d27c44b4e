/* The core as a whole (core_world.h). Failovers and switchovers: test_core_recovery.c. */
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

static void expect_not_ready(struct world *w, const char *because)
{
    char why[TEXT_SIZE];
    assert_false(core_failover_ready(&w->core, why, sizeof why));
    if (strstr(why, because) == NULL) {
        fail_msg("\"%s\" does not say \"%s\"", why, because);
    }
}

/* Whatever would keep an automatic failover from beginning is said beforehand, and then it does not begin. */
static void test_row_410_whatever_bars_a_failover_is_known_before(void **state)
{
    static const struct {
        const char *because;
        struct settings settings;
        enum promote promote; /* Of the standbys. */
        uint64_t primary_lsn;
    } cases[] = {
        {"failover is manual", {.acks = 1, .failover_mode = FAILOVER_MANUAL}, PROMOTE_NEUTRAL, 0x5000},
        {"no standby that is up may be promoted", {.acks = 1}, PROMOTE_NEVER, 0x5000},
        {"4096 bytes behind, more than max_lag", {.max_lag_bytes = 4095}, PROMOTE_NEUTRAL, 0x6000},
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
    expect_not_ready(w, "pg1 failed before within the cool-down");
    w->servers[PG1].alive = false;
    pass(w, 250000);
    assert_int_equal(w->core.record.primary, PG1);
    restart(w);
    pass(w, 10000);
    assert_int_not_equal(w->core.record.primary, PG1);
}

static void test_a_switchover_to_nobody_is_refused_before_clients_are_held(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.record.nodes[PG2].spec.promote = PROMOTE_NEVER;
    w->core.record.nodes[PG3].drained = true;
    ask(w, REQUEST_SWITCHOVER, "", false);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_string_equal(w->reply, "no standby that is up may be promoted");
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
    assert_non_null(strstr(w->reply, "a check hook objects"));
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
                        "pg3 may hold commits that the failover under way needs: try again afterwards");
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
    assert_non_null(strstr(w->reply, "old and new nodes together are 17"));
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
    assert_string_equal(w->reply, "pg2 has become the primary since you looked: see `pgregent status`");
}

static void test_a_pause_says_what_it_leaves_open(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_FREEZE;
    w->servers[PG1].alive = false;
    pass(w, 1000);
    ask(w, REQUEST_PAUSE, "", false);
    assert_non_null(strstr(w->reply, "a recovery stays open"));
    assert_non_null(strstr(w->core.reason, "paused in the middle of a failover"));
}

static void test_a_veto_stops_whatever_would_begin(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->refused = HOOK_VETO;
    ask(w, REQUEST_SWITCHOVER, "", false);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_non_null(strstr(w->reply, "a veto hook objects"));
    ask(w, REQUEST_FAILOVER, "", true);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    w->servers[PG1].alive = false;
    pass(w, 20000);
    assert_int_equal(w->core.record.epoch, 1);
    assert_non_null(strstr(w->core.reason, "asking the veto hooks"));
    w->refused = HOOK_NONE;
    pass(w, 20000); /* It is asked again. */
    assert_int_equal(w->core.record.epoch, 2);
}

static void expect_told(struct world *w, const char *expected)
{
    assert_string_equal(w->told, expected);
    w->told[0] = '\0';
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
    assert_non_null(strstr(w->core.reason, "pg1 answers no controller"));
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

static void test_row_105_people_hear_what_happens(void **state)
{
    (void)state;
    struct world *w = new_world();
    expect_told(
        w, "specified by ann\nnow managed: pg1 is the primary\nstandbys that each commit waits for: 1\n");
    w->servers[PG1].alive = false;
    pass(w, 10000);
    expect_told(w, "failover: pg1 is down: connection refused (2 of 3 controllers)\npg2 is the primary\npg1 "
                   "is repaired\n");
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
    expect_told(w, "pg1 has failed and is not replaced: pg2 out of reach: commits acknowledged by the old "
                   "primary may be there and nowhere else\n");

    w = new_world();
    w->told[0] = '\0';
    ask(w, REQUEST_PAUSE, "", false);
    pass(w, 60000);
    expect_told(w, "paused: new disks\n");
    expect_not_ready(w, "paused: new disks");
    w->servers[PG1].alive = false;
    pass(w, 60000);
    expect_told(w, "pg1 is down; paused: new disks\n");
}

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
    pass(w, 3000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 0);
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
    assert_string_equal(w->core.reason, "pg2 could not be cloned: no space");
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
    assert_non_null(strstr(w->core.reason, "pg2 could not be cloned: no space"));
    w->servers[PG2] = w->servers[PG1]; /* As pg_basebackup leaves it. */
    w->servers[PG2].in_recovery = true;
    /* One from before the promotion may need more than to follow. */
    (void)snprintf(w->servers[PG2].stamp, STAMP_SIZE, "group/main/pg1/e0/r1");
    pass(w, 5000);
    assert_int_equal(w->core.record.nodes[PG2].duty, DUTY_RECLONE);
    (void)snprintf(w->servers[PG2].stamp, STAMP_SIZE, "group/main/pg1/e1/r2");
    pass(w, 5000);
    assert_int_equal(w->core.record.nodes[PG2].duty, DUTY_NONE);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\", \"pg3_e1\")");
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
    assert_int_equal(w->ran[COMMAND_RELEASE], NODES);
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

static void test_row_100_releases_nobody_during_a_recovery(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_FREEZE;
    w->servers[PG1].alive = false;
    pass(w, 5000);
    ask(w, REQUEST_FORGET, "", true);
    assert_int_equal(w->reply_code, ERR_REFUSED);
    assert_non_null(strstr(w->reply, "a recovery is in progress"));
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
    assert_non_null(strstr(w->core.reason, "pg2 was made the primary without these controllers"));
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

static void expect_readable(const struct world *w, nodeset expected)
{
    nodeset readable = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        struct node_status status;
        core_node_status(&w->core, i, &status);
        readable |= status.readable ? NODE_BIT(i) : 0;
    }
    assert_int_equal(readable, expected);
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
    pass(w, 500);
    expect_readable(w, NODE_BIT(PG3));
    assert_int_equal(w->hooks[HOOK_REPLICAS], announced + 1);
    w->servers[PG2].position.lsn += 0x800; /* Not enough yet, or it would come and go. */
    pass(w, 500);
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
    assert_string_equal(w->core.reason, "0 standbys stream, 1 have to acknowledge each commit");
    w->servers[PG1].list[0] = '\0'; /* By hand: commits would wait for nobody. */
    pass(w, 10000);
    assert_string_equal(w->servers[PG1].list, policy);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_adoption_brings_the_policy_into_force),
        cmocka_unit_test(test_row_410_whatever_bars_a_failover_is_known_before),
        cmocka_unit_test(test_the_smallest_sets_of_vital_standbys_are_named),
        cmocka_unit_test(test_row_410_the_cool_down_is_the_same_for_a_new_leader),
        cmocka_unit_test(test_a_switchover_to_nobody_is_refused_before_clients_are_held),
        cmocka_unit_test(test_a_dry_run_asks_the_check_hooks_and_names_the_candidate),
        cmocka_unit_test(test_a_specification_takes_effect_in_the_middle_of_a_failover),
        cmocka_unit_test(test_a_specification_that_finds_no_room_is_refused),
        cmocka_unit_test(test_two_people_replace_a_primary_once),
        cmocka_unit_test(test_a_pause_says_what_it_leaves_open),
        cmocka_unit_test(test_a_veto_stops_whatever_would_begin),
        cmocka_unit_test(test_row_520_a_primary_that_lets_no_controller_in_keeps_its_list),
        cmocka_unit_test(test_a_standby_that_cannot_be_asked_could_not_be_frozen),
        cmocka_unit_test(test_row_105_people_hear_what_happens),
        cmocka_unit_test(test_row_105_people_hear_when_they_are_needed),
        cmocka_unit_test(test_r11_a_standby_leaves_the_list_before_it_is_cloned),
        cmocka_unit_test(test_row_630_a_clone_that_was_refused_is_tried_again_when_somebody_says_so),
        cmocka_unit_test(test_row_630_a_copy_of_the_primary_that_somebody_made_is_taken_back),
        cmocka_unit_test(test_row_100_releases_all_nodes_or_none),
        cmocka_unit_test(test_row_100_releases_with_a_list_of_all_standbys),
        cmocka_unit_test(test_row_100_releases_nobody_during_a_recovery),
        cmocka_unit_test(test_row_110_a_primary_that_was_promoted_by_hand_is_left_alone),
        cmocka_unit_test(test_row_110_what_a_server_was_before_its_repair_is_no_takeover),
        cmocka_unit_test(test_row_510_a_list_changed_by_hand_is_recorded_and_put_right),
        cmocka_unit_test(test_row_510_a_list_changed_by_hand_while_it_is_being_proven),
        cmocka_unit_test(test_row_510_a_cluster_that_waits_for_nobody_loses_the_list_it_came_with),
        cmocka_unit_test(test_row_620_who_streams_is_a_standby_whatever_its_name_leads_to),
        cmocka_unit_test(test_row_620_a_standby_that_never_gets_up_is_led_back_by_a_hook),
        cmocka_unit_test(test_row_625_a_fence_that_was_undone_is_put_up_again),
        cmocka_unit_test(test_r10_who_needs_a_clone_is_not_rewound_for_an_operator),
        cmocka_unit_test(test_row_640_clients_read_from_standbys_that_are_well_and_not_late),
        cmocka_unit_test(test_row_642_runs_a_hook_again_for_an_operator),
        cmocka_unit_test(test_row_520_degrades_only_after_its_time),
        cmocka_unit_test(test_row_520_never_degrades_where_commits_are_to_wait),
        cmocka_unit_test(test_row_610_whoever_streams_gets_a_slot_when_two_have_to_acknowledge),
        cmocka_unit_test(test_row_100_a_switchover_that_a_failover_overtakes_is_refused),
        cmocka_unit_test(test_row_520_who_is_drained_acknowledges_until_commits_go_on_without),
        cmocka_unit_test(test_row_410_says_why_a_primary_that_does_not_answer_stays),
        cmocka_unit_test(test_row_410_a_standby_of_the_former_primary_is_no_witness),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
