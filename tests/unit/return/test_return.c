/* The return to the preferred site, against the real core. pg1 and controller c2 are in east, the rest in west. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "base/json_stream.h"
#include "controller/diagnosis/quorum.h"
#include "controller/reconcilers/return/past.h"
#include "controller/reconcilers/return/reconciler.h"
#include "controller/reconcilers/runner/runner.h"
#include "tests/unit/core_world.h"

enum { AFTER_MS = 10000, MOMENT_MS = 2000, DAY_MS = 24 * 3600 * 1000 };

static struct world *w;
static struct spec spec;
static void *self;
static struct runner *runners;
static struct {
    json_t *memo;
    unsigned n_saves, n_dry_runs, n_switchovers;
    const char *impacts; /* Of a dry run: JSON objects. */
    const char *unfit;   /* The node that the checks refuse. */
    bool is_dry_run;
    reconciler_reply_cb done;
    void *ctx;
} fake;

static const json_t *get_memo(void *data, const char *cluster, const char *name)
{
    (void)data;
    (void)cluster;
    return strcmp(name, RETURN_MEMO) == 0 ? fake.memo : NULL;
}

static void save_memo(void *data, const char *cluster, const char *name, json_t *value,
                      reconciler_reply_cb done, void *ctx)
{
    (void)data;
    (void)cluster;
    (void)name;
    assert_non_null(value);
    json_decref(fake.memo);
    fake.memo = json_is_null(value) ? NULL : value;
    fake.n_saves++;
    done(ctx, ERR_OK, PROBLEM(.message = ""));
}

static void take_request(void *data, const struct request *asked, reconciler_reply_cb done, void *ctx)
{
    static struct request request;
    (void)data;
    assert_null(fake.done);
    assert_string_equal(asked->skip_hooks, "");
    fake.n_dry_runs += asked->flag;
    fake.n_switchovers += !asked->flag;
    if (strcmp(asked->node, fake.unfit) == 0) {
        done(ctx, ERR_REFUSED, PROBLEM(.code = "check_failed", .message = "it is unfit"));
        return;
    }
    request = *asked;
    request.id = 100 + fake.n_dry_runs + fake.n_switchovers;
    fake.is_dry_run = asked->flag;
    fake.done = done;
    fake.ctx = ctx;
    w->reply_code = -1;
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
}

static unsigned list_controllers(void *data, struct raftlog_member *ret_members, unsigned max)
{
    (void)data;
    assert_true(max >= 2);
    ret_members[0] = (struct raftlog_member){.id = 1, .name = "c1", .peer = "10.0.0.1:7431"};
    ret_members[1] = (struct raftlog_member){.id = 2, .name = "c2", .peer = "10.0.0.2:7431"};
    return 2;
}

static void find_placement(void *data, const struct raftlog_member *member, struct placement *ret_placement)
{
    (void)data;
    *ret_placement = (struct placement){0};
    (void)snprintf(ret_placement->site, NAME_SIZE, "%s", member->id == 2 ? "east" : "west");
}

static void run(uint64_t ms)
{
    for (uint64_t end_ms = w->now_ms + ms; w->now_ms < end_ms;) {
        pass(w, TICK_MS);
        runners_tick(runners, &w->core);
        const reconciler_reply_cb done = fake.done;
        if (done != NULL && w->reply_code != -1) {
            fake.done = NULL;
            done(fake.ctx, w->reply_code,
                 w->reply_code == ERR_OK && fake.is_dry_run
                     ? PROBLEM(.message = TEXT("{\"problems\": [%s]}", fake.impacts))
                     : problem_borrow(&w->answer));
        }
    }
}

static void close_reconciler(void)
{
    assert_false(runners_are_busy(runners));
    runners_close(runners);
    runners = NULL;
    free(self);
}

static void open_reconciler(void)
{
    static const struct reconciler_host host = {.request = take_request,
                                                .memo = get_memo,
                                                .save_memo = save_memo,
                                                .list_controllers = list_controllers,
                                                .placement = find_placement};
    self = calloc(1, return_reconciler.state_size);
    assert_non_null(self);
    return_reconciler.open(self,
                           &(struct reconciler_scope){.host = &host, .cluster = "main", .runners = &runners});
}

/* It has nothing but the record and the memo. */
static void change_leader(void)
{
    close_reconciler();
    take_over(w);
    open_reconciler();
}

static void respecify(void)
{
    apply(w, spec);
    run(MOMENT_MS);
    assert_int_equal(w->reply_code, ERR_OK);
}

static int set_up(void **state)
{
    (void)state;
    (void)memset(&fake, 0, sizeof fake);
    fake.impacts = fake.unfit = "";
    w = new_world();
    open_reconciler();
    spec = the_spec();
    (void)strcpy(spec.settings.preferred_site, "east");
    spec.settings.return_after_ms = AFTER_MS;
    for (unsigned i = 0; i < NODES; i++) {
        (void)snprintf(spec.nodes[i].site, NAME_SIZE, "%s", i == PG1 ? "east" : "west");
    }
    respecify();
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    close_reconciler();
    json_decref(fake.memo);
    return 0;
}

/* @code: of its only problem; "": it has none. */
static void expect_status(const char *state, const char *code, const char *words)
{
    struct reconciler_report report;
    report_init(&report);
    return_reconciler.report(self, &w->core, &report);
    const json_t *problem = json_array_get(report.problems, 0);
    assert_string_equal(json_text_at(json_object_get(report.members, "preferred_site"), "return"), state);
    assert_string_equal(json_text_at(problem, "reason_code"), code);
    assert_int_equal(json_array_size(report.problems), *code != '\0');
    if (strstr(json_text_at(problem, "message"), words) == NULL) {
        fail_msg("\"%s\" does not say \"%s\"", json_text_at(problem, "message"), words);
    }
    report_release(&report);
}

/* pg1 fails, and is repaired at once. */
static void fail_over(void)
{
    assert_int_equal(w->core.record.primary, PG1);
    w->servers[PG1].alive = false;
    run(MOMENT_MS);
    assert_int_not_equal(w->core.record.primary, PG1);
    assert_true(status_of(w, PG1).streaming);
}

static void switch_over(const char *node)
{
    ask(w, REQUEST_SWITCHOVER, node, false);
    run(MOMENT_MS);
    assert_int_equal(w->core.record.primary, record_find(&w->core.record, node));
}

/* Exactly one more switchover is asked for, when @wait_ms have passed since about a moment ago. */
static void expect_attempt_after(uint64_t wait_ms)
{
    const unsigned n = fake.n_switchovers;
    run(wait_ms - MOMENT_MS - 2 * TICK_MS);
    assert_int_equal(fake.n_switchovers, n);
    run(MOMENT_MS + 10 * TICK_MS);
    assert_int_equal(fake.n_switchovers, n + 1);
}

static void expect_return_after(uint64_t wait_ms)
{
    expect_attempt_after(wait_ms);
    assert_int_equal(w->core.record.primary, PG1);
}

static void expect_no_attempt(void)
{
    const unsigned n = fake.n_switchovers;
    run(3 * AFTER_MS);
    assert_int_equal(fake.n_switchovers, n);
}

static void test_it_returns_once_the_site_has_been_healthy(void **state)
{
    (void)state;
    expect_status("done", "", "");
    fail_over();
    expect_status("pending", "return_pending", "the primary returns to site east at ");
    expect_return_after(AFTER_MS);
    assert_string_equal(w->core.record.recovery.cause, "requested by switchover.preferred_site");
    expect_no_attempt();
    expect_status("done", "", "");
    assert_int_equal(fake.n_dry_runs, 1);
    assert_int_equal(fake.n_saves, 3); /* The preference, and two recoveries. */
}

static void test_a_failure_restarts_the_wait_and_a_late_answer_does_not(void **state)
{
    (void)state;
    fail_over();
    run(AFTER_MS / 2);
    w->servers[PG1].alive = false;
    run(2 * TICK_MS);
    expect_status("pending", "return_pending", "waits: pg1 is down");
    w->servers[PG1].alive = true;
    run(AFTER_MS / 2);
    w->servers[PG1].is_catching_up = true;
    run(MOMENT_MS);
    expect_status("pending", "return_pending", "waits: pg1 is not streaming");
    w->servers[PG1].is_catching_up = false;
    expect_return_after(AFTER_MS / 2 - MOMENT_MS);
}

static void test_the_whole_site_has_to_be_healthy_except_for_drained_nodes(void **state)
{
    (void)state;
    fail_over();
    const uint32_t other = w->core.record.primary == PG2 ? PG3 : PG2;
    (void)strcpy(spec.nodes[other].site, "east");
    respecify();
    w->silent = 1 << 2;
    expect_no_attempt();
    expect_status("pending", "return_pending", "controller c2 is down");
    w->silent = 0;
    w->servers[other].alive = false;
    expect_no_attempt();
    ask(w, REQUEST_DRAIN, spec.nodes[other].name, true);
    expect_return_after(AFTER_MS);
}

static void test_it_waits_for_other_work(void **state)
{
    (void)state;
    fail_over();
    ask(w, REQUEST_PAUSE, "", false);
    expect_no_attempt();
    expect_status("pending", "return_pending", "the cluster is paused");
    ask(w, REQUEST_RESUME, "", false);
    run(AFTER_MS - MOMENT_MS); /* The operator gets the whole time again. */
    w->core.fitness[PG1].is_impaired = true;
    expect_no_attempt();
    expect_status("pending", "return_pending", "lag or are impaired");
    submit(w, (struct request){.kind = REQUEST_SCHEDULE, .schedule.at_ms = (int64_t)w->now_ms + DAY_MS});
    w->core.fitness[PG1].is_impaired = false;
    expect_no_attempt();
    expect_status("pending", "return_pending", "ann has scheduled a switchover");
    assert_int_equal(fake.n_dry_runs, 0);
    submit(w, (struct request){.kind = REQUEST_SCHEDULE});
    run(MOMENT_MS);
    assert_int_equal(w->core.record.primary, PG1);
}

static void test_an_operators_move_holds_until_the_primary_is_back(void **state)
{
    (void)state;
    switch_over("pg2");
    expect_no_attempt();
    expect_status("suspended", "return_suspended", "ann has moved the primary elsewhere");
    /* Neither a failover, nor a history that has lost that switchover, nor another leader changes that. */
    w->servers[PG2].alive = false;
    run(MOMENT_MS);
    assert_int_equal(w->core.record.primary, PG3);
    for (unsigned i = 0; i < HISTORY_MAX; i++) {
        ask(w, REQUEST_RESTART_PRIMARY, "", false);
        run(MOMENT_MS / 2);
    }
    assert_true(w->core.record.history[0].restarts);
    change_leader();
    expect_no_attempt();
    switch_over("pg1");
    fail_over();
    expect_return_after(AFTER_MS);
}

static void test_a_move_that_the_last_leader_has_not_noted_counts(void **state)
{
    (void)state;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, MOMENT_MS);
    change_leader();
    expect_no_attempt();
    expect_status("suspended", "return_suspended", "ann");
}

static void test_only_an_operator_who_had_a_choice_suspends_it(void **state)
{
    (void)state;
    submit(w, (struct request){.kind = REQUEST_SWITCHOVER, .is_unattended = true}); /* As for a reboot. */
    run(MOMENT_MS);
    expect_return_after(AFTER_MS);
    w->servers[PG1].is_cut = true; /* Its standbys hear it, so nothing fails over by itself. */
    run(MOMENT_MS);
    ask(w, REQUEST_FAILOVER, "", false);
    run(MOMENT_MS);
    assert_string_equal(w->core.record.recovery.operator_name, "ann");
    expect_status("pending", "return_pending", "");
    switch_over("pg1");
    ask(w, REQUEST_FAILOVER, "", false);
    run(MOMENT_MS);
    expect_status("suspended", "return_suspended", "ann");
}

static void test_a_new_preference_forgets_earlier_moves(void **state)
{
    (void)state;
    switch_over("pg2");
    spec.settings.preferred_site[0] = '\0';
    respecify();
    assert_null(fake.memo);
    expect_status("", "", "");
    (void)strcpy(spec.settings.preferred_site, "eats");
    respecify();
    expect_status("impossible", "return_impossible", "no node there may be promoted");
    (void)strcpy(spec.settings.preferred_site, "east");
    spec.settings.failover_mode = FAILOVER_MANUAL;
    respecify();
    expect_no_attempt();
    expect_status("suspended", "return_suspended", "failover.mode is manual");
    spec.settings.failover_mode = FAILOVER_AUTOMATIC;
    respecify();
    expect_return_after(AFTER_MS);
}

static void test_clients_are_held_three_times_at_most(void **state)
{
    (void)state;
    fail_over();
    w->refused = HOOK_PAUSE;
    expect_attempt_after(AFTER_MS);
    assert_true(w->core.record.recovery.rolled_back);
    change_leader();
    expect_attempt_after(4 * AFTER_MS);
    expect_attempt_after(16 * AFTER_MS);
    w->now_ms += DAY_MS;
    expect_no_attempt();
    expect_status("abandoned", "return_abandoned", "3 attempts have failed");
    assert_int_equal(w->hooks[HOOK_PAUSE], 3);
    w->refused = HOOK_NONE;
    switch_over("pg1");
    fail_over();
    expect_return_after(AFTER_MS);
}

static void test_a_site_that_keeps_failing_has_to_wait_longer(void **state)
{
    (void)state;
    fail_over();
    expect_return_after(AFTER_MS);
    run(MOMENT_MS);
    fail_over();
    expect_return_after(4 * AFTER_MS);
    w->now_ms += DAY_MS;
    run(MOMENT_MS);
    fail_over();
    expect_return_after(AFTER_MS);
}

static void test_a_refusal_disturbs_no_client_and_is_tried_ever_more_rarely(void **state)
{
    (void)state;
    fail_over();
    w->refused = HOOK_CHECK;
    run(AFTER_MS + 40000); /* At once, and after 5, 15 and 35 s. */
    assert_int_equal(fake.n_dry_runs, 4);
    assert_int_equal(fake.n_switchovers, 0);
    expect_status("pending", "return_postponed", "a check hook failed");
    w->refused = HOOK_NONE;
    run(40000);
    assert_int_equal(w->core.record.primary, PG1);
}

static void test_another_standby_of_the_site_is_tried(void **state)
{
    (void)state;
    fail_over();
    const uint32_t other = w->core.record.primary == PG2 ? PG3 : PG2;
    (void)strcpy(spec.nodes[other].site, "east");
    fake.unfit = "pg1";
    respecify();
    run(2 * AFTER_MS);
    assert_int_equal(fake.n_dry_runs, 2);
    assert_int_equal(w->core.record.primary, other);
}

static void test_it_aborts_no_backup_and_strands_no_consumer(void **state)
{
    (void)state;
    spec.settings.n_ignored_slots = 1;
    (void)strcpy(spec.settings.ignored_slots[0], "temp_*");
    respecify();
    fail_over();
    fake.impacts = "{\"reason_code\": \"backup_running\", \"message\": \"a backup\"}";
    run(AFTER_MS);
    expect_status("pending", "return_postponed", "a backup");
    fake.impacts = "{\"reason_code\": \"slot_left_behind\", \"subject\": \"cdc\", \"message\": \"a slot\"}";
    run(5000);
    expect_status("pending", "return_postponed", "a slot");
    assert_int_equal(fake.n_switchovers, 0);
    fake.impacts = "{\"reason_code\": \"slot_left_behind\", \"subject\": \"temp_1\"},"
                   "{\"reason_code\": \"hook_check_warning\", \"node\": null},"
                   "{\"reason_code\": \"unlogged_tables\"}";
    run(10000);
    assert_int_equal(w->core.record.primary, PG1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_it_returns_once_the_site_has_been_healthy),
        TEST(test_a_failure_restarts_the_wait_and_a_late_answer_does_not),
        TEST(test_the_whole_site_has_to_be_healthy_except_for_drained_nodes),
        TEST(test_it_waits_for_other_work),
        TEST(test_an_operators_move_holds_until_the_primary_is_back),
        TEST(test_a_move_that_the_last_leader_has_not_noted_counts),
        TEST(test_only_an_operator_who_had_a_choice_suspends_it),
        TEST(test_a_new_preference_forgets_earlier_moves),
        TEST(test_clients_are_held_three_times_at_most),
        TEST(test_a_site_that_keeps_failing_has_to_wait_longer),
        TEST(test_a_refusal_disturbs_no_client_and_is_tried_ever_more_rarely),
        TEST(test_another_standby_of_the_site_is_tried),
        TEST(test_it_aborts_no_backup_and_strands_no_consumer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
