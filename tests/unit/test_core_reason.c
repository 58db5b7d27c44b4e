/* The core's reasons, refusals and failed tasks as problems. core_world.c checks in every test that they have a code. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "cluster/reasons.h"
#include "controller/core/status.h"
#include "tests/unit/core_world.h"

static void expect_cause(struct problem problem, const char *code, const char *subject)
{
    assert_string_equal(problem.code, code);
    assert_string_equal(problem.subject, subject);
}

static void test_blocked_failover_has_its_cause_apart(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct kept_problem why;
    assert_true(core_failover_readiness(&w->core, 0, &why));
    expect_cause(problem_borrow(&why), "", "");
    w->servers[PG3].alive = false;
    pass(w, 1000);
    assert_false(core_failover_readiness(&w->core, 0, &why));
    expect_cause(problem_borrow(&why), "commits_unreachable", "pg3");

    w->servers[PG1].alive = false;
    pass(w, 2000);
    const struct problem reason = core_reason(&w->core), obstacle = core_obstacle(&w->core);
    expect_cause(reason, REASON_FAILOVER_BLOCKED, "pg1");
    expect_cause(obstacle, "commits_unreachable", "pg3");
    assert_string_equal(obstacle.message, why.message);
    assert_string_equal(reason.message, PHRASE("pg1 has failed and failover is blocked: %s", why.message));
    assert_string_equal(w->core.reason, PHRASE("%s. HINT: %s", reason.message, obstacle.hint));
}

static void test_nothing_is_left_of_a_reason_that_has_passed(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG1].alive = w->servers[PG3].alive = false;
    pass(w, 3000);
    assert_string_equal(core_reason(&w->core).code, REASON_FAILOVER_BLOCKED);
    w->servers[PG1].alive = w->servers[PG3].alive = true;
    pass(w, 3000);
    expect_cause(core_reason(&w->core), "", "");
    assert_string_equal(core_obstacle(&w->core).message, "");
    assert_string_equal(core_reason(&w->core).hint, "");
}

static void test_words_of_an_operator_decide_nothing(void **state)
{
    (void)state;
    struct world *w = new_world();
    submit(w, (struct request){.kind = REQUEST_PAUSE, .text = "failover is blocked: by me"});
    pass(w, 100);
    expect_cause(core_reason(&w->core), REASON_CLUSTER_PAUSED, "");
    assert_string_equal(core_obstacle(&w->core).message, core_reason(&w->core).message);
    w->servers[PG1].alive = false;
    pass(w, 3000);
    expect_cause(core_reason(&w->core), REASON_FAILOVER_BLOCKED, "pg1");
    expect_cause(core_obstacle(&w->core), REASON_CLUSTER_PAUSED, "");
}

static void test_refusal_has_its_parts(void **state)
{
    (void)state;
    struct world *w = new_world();
    ask(w, REQUEST_FENCE, "pg1", false);
    expect_cause(problem_borrow(&w->answer), "node_is_primary", "pg1");
    assert_string_equal(w->answer.message, "pg1 is the primary");
    assert_string_equal(w->answer.hint, "Run \"pgregent switchover main\" first.");

    w->slow = HOOK_CHECK;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    ask(w, REQUEST_RESUME, "", false);
    expect_cause(problem_borrow(&w->answer), REASON_REQUEST_RUNNING, "");
}

static void test_accepted_request_has_its_warning_apart(void **state)
{
    (void)state;
    struct world *w = new_world();
    ask(w, REQUEST_DRAIN, "pg3", false);
    assert_int_equal(w->reply_code, ERR_OK);
    expect_cause(problem_borrow(&w->answer), "", "");

    w->stuck = COMMAND_FREEZE;
    w->servers[PG1].alive = false;
    pass(w, 3000);
    submit(w, (struct request){.kind = REQUEST_PAUSE, .text = "new disks"});
    assert_int_equal(w->reply_code, ERR_OK);
    assert_string_equal(w->answer.code, "recovery_running");
    assert_true(ends_with(w->reply, PHRASE("; warning: %s", w->answer.detail)));
    assert_string_equal(w->answer.message, w->reply);
}

static void test_failed_step_passes_its_hint_on(void **state)
{
    (void)state;
    struct world *w = new_world();
    const struct task *follow = &w->core.tasks[COMMAND_FOLLOW][PG3];
    expect_cause(core_task_failure(&w->core, follow), "", "");
    w->failing = COMMAND_FOLLOW;
    w->failure =
        (struct kept_problem){.code = "stamp_invalid", .message = "it has no stamp", .hint = "Add one."};
    w->servers[PG3].follows = NO_NODE;
    pass(w, 2000);
    expect_cause(core_task_failure(&w->core, follow), "stamp_invalid", "pg3");
    assert_string_equal(w->core.reason, "pg3 does not follow pg1: it has no stamp. HINT: Add one.");

    w->failure = (struct kept_problem){0};
    pass(w, 2500);
    expect_cause(core_task_failure(&w->core, follow), REASON_STEP_FAILED, "pg3");
    assert_string_equal(core_task_failure(&w->core, follow).message, "it refuses");
    assert_string_equal(core_task_failure(&w->core, follow).hint, "");
}

static void test_task_never_shows_the_failure_of_another(void **state)
{
    (void)state;
    struct world *w = new_world();
    const struct task *follow = &w->core.tasks[COMMAND_FOLLOW][PG3];
    w->failing = COMMAND_FOLLOW;
    w->failure = (struct kept_problem){.code = "stamp_invalid", .message = "it has no stamp"};
    w->servers[PG3].follows = NO_NODE;
    pass(w, 2000);
    w->stuck = COMMAND_FOLLOW;
    w->failing = COMMAND_CHECKPOINT;
    w->failure = (struct kept_problem){.code = "disk_full", .message = "no space", .hint = "Free some."};
    for (unsigned i = 0; i < FAILURES_KEPT_MAX; i++) {
        submit(w, (struct request){.kind = REQUEST_RESTART_PRIMARY});
        w->core.tasks[COMMAND_CHECKPOINT][PG1] = (struct task){0}; /* As for a request with another id. */
        assert_string_equal(w->answer.code, "checkpoint_failed");
        assert_string_equal(w->answer.hint, "Free some.");
    }
    expect_cause(core_task_failure(&w->core, follow), REASON_STEP_FAILED, "pg3");
    assert_string_equal(core_task_failure(&w->core, follow).message, "it refuses");
}

static void test_no_repair_runs_on_a_silent_host(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->stuck = COMMAND_REJOIN;
    w->servers[PG3].alive = false;
    w->servers[PG3].is_off = true;
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 5000);
    assert_true(core_host_is_silent(&w->core, PG3));
    expect_reason(w, "pg3 can be repaired only when its host answers again");
    w->servers[PG3].is_off = false;
    pass(w, 100);
    expect_reason(w, "pg3 is being re-cloned");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_blocked_failover_has_its_cause_apart),
        cmocka_unit_test(test_nothing_is_left_of_a_reason_that_has_passed),
        cmocka_unit_test(test_words_of_an_operator_decide_nothing),
        cmocka_unit_test(test_refusal_has_its_parts),
        cmocka_unit_test(test_accepted_request_has_its_warning_apart),
        cmocka_unit_test(test_failed_step_passes_its_hint_on),
        cmocka_unit_test(test_task_never_shows_the_failure_of_another),
        cmocka_unit_test(test_no_repair_runs_on_a_silent_host),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
