/* Which of the agents' warnings decides about a restart, also if an agent is of a release without reason codes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <cmocka.h>

#include "cluster/reasons.h"
#include "hooks/agent_call.h"
#include "hooks/agent_hook.h"

static const char *codes[2]; /* Of each node's warning. */
static struct agent_call *calls[2];
static unsigned n_calls;
static agent_call_cb call_done;
static struct hook_run run;

void __wrap_agent_call_start(struct agent_call *call, uv_loop_t *loop, const struct agent_order *order,
                             agent_call_cb cb);
void __wrap_agent_call_start(struct agent_call *call, uv_loop_t *loop, const struct agent_order *order,
                             agent_call_cb cb)
{
    (void)loop;
    json_decref(order->arguments);
    (void)snprintf(call->output, sizeof call->output, "warning: %s: in any words\n", order->node->name);
    problem_keep(&call->problem, PROBLEM(.code = codes[n_calls], .subject = order->node->name));
    calls[n_calls++] = call;
    call_done = cb;
}

static void on_run(struct hook_run *ended)
{
    assert_int_equal(ended->exit_code, 0);
}

static const char *check(const char *first, const char *second)
{
    static const struct node_spec pg1 = {.name = "pg1"}, pg2 = {.name = "pg2"}, *const nodes[] = {&pg1, &pg2};
    static const struct settings settings = {.cluster = "main"};
    const struct hook_context context = {
        .event = HOOK_CHECK, .settings = &settings, .nodes = nodes, .n_nodes = 2};
    codes[0] = first;
    codes[1] = second;
    n_calls = 0;
    assert_non_null(agent_hook_start(&run, NULL, &context, on_run));
    call_done(calls[0]);
    call_done(calls[1]);
    return run.problem.code;
}

static void test_a_warning_without_a_code_outranks_a_harmless_one(void **state)
{
    (void)state;
    assert_string_equal(check("harmless", "other"), "harmless");
    assert_string_equal(check("harmless", ""), REASON_AGENT_TOO_OLD);
    assert_string_equal(run.problem.message, "pg2: in any words");
    assert_string_equal(check(REASON_SERVER_WOULD_NOT_START, ""), REASON_SERVER_WOULD_NOT_START);
    assert_string_equal(check("", REASON_SERVER_WOULD_NOT_START), REASON_SERVER_WOULD_NOT_START);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_warning_without_a_code_outranks_a_harmless_one)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
