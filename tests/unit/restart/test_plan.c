#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "controller/reconcilers/restart/plan.h"

enum { PG1, PG2, PG3, NODES, ALL = (1 << NODES) - 1 };

static struct record record;
static struct restart_facts facts[NODES_MAX];
static struct plan_input input;
static struct plan plan;
static struct kept_problem why;

static int set_up(void **state)
{
    (void)state;
    record_init(&record);
    record.primary = PG1;
    (void)snprintf(record.settings.cluster, NAME_SIZE, "main");
    (void)snprintf(record.settings.login_user, NAME_SIZE, "pgregent");
    for (int node = 0; node < NODES; node++) {
        (void)snprintf(record.nodes[node].spec.name, NAME_SIZE, "pg%d", node + 1);
        facts[node] = (struct restart_facts){.is_read = true, .started_us = 1000, .replayed_us = 2000};
        for (int limit = 0; limit < LIMIT_NR; limit++) {
            facts[node].limits[limit] =
                (struct limit_value){.running = 100, .configured = 100, .may_alter = true};
        }
    }
    input = (struct plan_input){.record = &record, .facts = facts, .selected = ALL};
    return 0;
}

static void configure(enum limit limit, long value)
{
    for (int node = 0; node < NODES; node++) {
        facts[node].limits[limit].configured = value;
    }
}

/* "pg2* pg1": the star marks a step that holds. */
static void expect_plan(const char *expected)
{
    char text[128] = "";
    if (!plan_make(&input, &plan, &why)) {
        fail_msg("refused: %s", why.message);
    }
    for (unsigned i = 0; i < plan.n_steps; i++) {
        size_t used = strlen(text);
        (void)snprintf(text + used, sizeof text - used, "%s%s%s", i == 0 ? "" : " ", plan.steps[i].node,
                       plan.steps[i].holds ? "*" : "");
    }
    assert_string_equal(text, expected);
}

static void expect_refusal(const char *part)
{
    assert_false(plan_make(&input, &plan, &why));
    char text[2 * PHRASE_SIZE];
    assert_true(why.code[0] != '\0' && why.subject[0] != '\0');
    if (strstr(problem_join(problem_borrow(&why), text, sizeof text), part) == NULL) {
        fail_msg("\"%s\" is not in: %s", part, text);
    }
}

static void test_order(void **state)
{
    (void)state;
    expect_plan("pg2 pg3 pg1");
    configure(LIMIT_CONNECTIONS, 200);
    expect_plan("pg2 pg3 pg1");
    configure(LIMIT_CONNECTIONS, 50);
    expect_plan("pg1 pg2 pg3");
    configure(LIMIT_WORKERS, 200);
    expect_plan("pg2* pg3* pg1 pg2 pg3");
    facts[PG2].limits[LIMIT_WORKERS].running = 200; /* An earlier run got so far. */
    expect_plan("pg3* pg1 pg2 pg3");
}

static void test_refusals_say_what_to_do(void **state)
{
    (void)state;
    configure(LIMIT_CONNECTIONS, 50);
    input.selected = NODE_BIT(PG2);
    expect_refusal(
        "pg2 would not start: max_connections would be 50 there, below 100 on the primary pg1. HINT: Restart the primary first");
    configure(LIMIT_LOCKS, 200);
    input.selected = NODE_BIT(PG1);
    expect_refusal("pg2 would stop replaying: max_locks_per_transaction is 100 there, and would be 200");
    input.selected = ALL;
    facts[PG3].limits[LIMIT_CONNECTIONS].may_alter = false;
    expect_refusal("GRANT ALTER SYSTEM ON PARAMETER max_connections TO \"pgregent\";");
    facts[PG3].limits[LIMIT_LOCKS].configured = 100;
    expect_refusal("Set the same value on all nodes.");
    (void)snprintf(facts[PG1].fault, TEXT_SIZE, "hot_standby would be off");
    expect_refusal("pg1 would not come back from a restart: hot_standby would be off");
}

static void test_a_delayed_standby_lowers_only_after_it_has_replayed_that(void **state)
{
    (void)state;
    input.delayed = NODE_BIT(PG3);
    configure(LIMIT_CONNECTIONS, 50);
    expect_plan("pg1 pg2");
    assert_int_equal(plan.postponed, NODE_BIT(PG3));
    facts[PG1].limits[LIMIT_CONNECTIONS].running = 50;
    facts[PG1].started_us = 3000;
    input.selected = NODE_BIT(PG3);
    expect_plan("");
    facts[PG3].replayed_us = 3001;
    expect_plan("pg3");
}

static void test_held_values_are_remembered(void **state)
{
    char held[TEXT_SIZE];
    long value;
    (void)state;
    configure(LIMIT_CONNECTIONS, 50);
    configure(LIMIT_PREPARED_TRANSACTIONS, 0);
    configure(LIMIT_WORKERS, 200);
    facts[PG2].limits[LIMIT_PREPARED_TRANSACTIONS].is_in_auto_conf = true;
    plan_format_held(&facts[PG2], held, sizeof held);
    assert_true(plan_find_held(held, LIMIT_CONNECTIONS, &value) && value == -1);
    assert_true(plan_find_held(held, LIMIT_PREPARED_TRANSACTIONS, &value) && value == 0);
    assert_false(plan_find_held(held, LIMIT_WORKERS, &value));
}

static bool standbys_can_replay(void)
{
    return !plan_is_too_low(&facts[PG2], &facts[PG1]) && !plan_is_too_low(&facts[PG3], &facts[PG1]);
}

static void carry_out_plan(void)
{
    for (const struct restart_step *step = plan.steps; step < plan.steps + plan.n_steps; step++) {
        assert_true(plan_allows(&input, step, &why));
        struct limit_value *limits = facts[record_find(&record, step->node)].limits;
        for (int i = 0; i < LIMIT_NR; i++) {
            limits[i].running =
                step->holds && limit_falls(&limits[i]) ? limits[i].running : limits[i].configured;
        }
        assert_true(standbys_can_replay());
    }
}

/* Two limits, each low or high, running and configured, on each node, and each choice of nodes. */
static void test_every_plan_is_safe_and_every_sound_goal_has_one(void **state)
{
    unsigned n_plans = 0;
    (void)state;
    for (unsigned choice = 0; choice < 1U << 5 * NODES; choice++) {
        struct restart_facts goal[NODES];
        input.selected = choice >> 4 * NODES;
        for (unsigned bits = choice, node = 0; node < NODES; node++) {
            for (unsigned i = 0; i < 2; i++, bits >>= 2) {
                facts[node].limits[i].running = bits & 1;
                facts[node].limits[i].configured = bits >> 1 & 1;
            }
            goal[node] = facts[node];
            for (unsigned i = 0; i < 2 && (input.selected & NODE_BIT(node)) != 0; i++) {
                goal[node].limits[i].running = goal[node].limits[i].configured;
            }
        }
        if (!standbys_can_replay()) {
            continue;
        }
        bool is_sound = !plan_is_too_low(&goal[PG2], &goal[PG1]) && !plan_is_too_low(&goal[PG3], &goal[PG1]);
        assert_int_equal(plan_make(&input, &plan, &why), is_sound);
        if (is_sound) {
            carry_out_plan();
            for (unsigned i = 0; i < 2 * NODES; i++) {
                assert_int_equal(facts[i / 2].limits[i % 2].running, goal[i / 2].limits[i % 2].running);
            }
            n_plans++;
        }
    }
    assert_true(n_plans > 1000);
}

#define TEST(name) cmocka_unit_test_setup(name, set_up)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_order),
        TEST(test_refusals_say_what_to_do),
        TEST(test_a_delayed_standby_lowers_only_after_it_has_replayed_that),
        TEST(test_held_values_are_remembered),
        TEST(test_every_plan_is_safe_and_every_sound_goal_has_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
