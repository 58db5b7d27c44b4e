#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "cluster/reasons.h"
#include "controller/reconcilers/restart/schedule.h"

#define AT_MS INT64_C(1769829165000)

static struct core core;
static struct scheduler scheduler;
static struct request asked; /* Last. */
static unsigned n_asked;
static int code; /* Of the answer to a switchover. */
static struct problem answer;

/* As the core would. */
static void on_request(void *data, const struct request *request, reconciler_reply_cb done, void *ctx)
{
    bool is_switchover = request->kind == REQUEST_SWITCHOVER;
    (void)data;
    asked = *request;
    n_asked++;
    if (!is_switchover) {
        core.record.schedule = request->schedule;
    } else if (code == ERR_OK) {
        core.record.schedule.at_ms = 0;
    }
    done(ctx, is_switchover ? code : ERR_OK, answer);
}

static void pass(uint64_t ms)
{
    for (uint64_t end_ms = core.now_ms + ms; core.now_ms < end_ms;) {
        core.now_ms += TICK_MS;
        core.wall_ms += TICK_MS;
        runners_tick(&scheduler.runner, &core);
    }
}

static int set_up(void **state)
{
    static const struct reconciler_host host = {.request = on_request};
    struct runner *runners = NULL;
    (void)state;
    core_init(&core, "main");
    core.leads = true;
    core.term = 1;
    core.wall_ms = AT_MS - 10000;
    core.record.schedule = (struct scheduled_switchover){
        .at_ms = AT_MS, .node = "pg2", .operator_name = "alice", .deadline_ms = 7000, .skip_hooks = "vip"};
    (void)memset(&scheduler, 0, sizeof scheduler);
    runner_open(&scheduler.runner, &(struct reconciler_scope){.host = &host, .runners = &runners},
                &schedule_operation, &scheduler);
    n_asked = 0;
    code = ERR_OK;
    answer = PROBLEM(.message = "");
    return 0;
}

static void test_runs_once_when_due_as_it_was_asked_for(void **state)
{
    (void)state;
    pass(10000 - TICK_MS);
    assert_int_equal(n_asked, 0);
    pass(10000);
    assert_int_equal(n_asked, 1);
    assert_int_equal(asked.kind, REQUEST_SWITCHOVER);
    assert_int_equal(asked.schedule.at_ms, AT_MS);
    assert_int_equal(asked.duration_ms, 7000);
    assert_string_equal(asked.node, "pg2");
    assert_string_equal(asked.operator_name, "alice");
    assert_string_equal(asked.skip_hooks, "vip");
}

static void test_a_refusal_is_final(void **state)
{
    (void)state;
    code = ERR_REFUSED;
    answer = PROBLEM(.code = REASON_CLUSTER_PAUSED, .message = "the cluster is paused", .hint = "Resume it.");
    pass(20000);
    assert_int_equal(n_asked, 2);
    assert_string_equal(core.record.schedule.failure, "the cluster is paused");
}

static void test_waits_for_another_request(void **state)
{
    (void)state;
    code = ERR_REFUSED;
    answer = PROBLEM(.code = REASON_REQUEST_RUNNING, .message = "in any words");
    pass(20000);
    assert_true(schedule_is_pending(&core.record.schedule));
    code = ERR_OK;
    pass(2000);
    assert_int_equal(core.record.schedule.at_ms, 0);
}

static void test_a_leader_that_comes_late_drops_it(void **state)
{
    (void)state;
    core.leads = false;
    pass(10000 + SCHEDULE_LATE_MS);
    assert_int_equal(n_asked, 0);
    core.leads = true;
    core.role_since_ms = core.now_ms;
    pass(10000);
    assert_int_equal(n_asked, 1);
    assert_int_equal(asked.kind, REQUEST_SCHEDULE);
    assert_non_null(strstr(core.record.schedule.failure, "within a minute"));
}

#define TEST(name) cmocka_unit_test_setup(name, set_up)

int main(void)
{
    const struct CMUnitTest tests[] = {TEST(test_runs_once_when_due_as_it_was_asked_for),
                                       TEST(test_a_refusal_is_final), TEST(test_waits_for_another_request),
                                       TEST(test_a_leader_that_comes_late_drops_it)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
