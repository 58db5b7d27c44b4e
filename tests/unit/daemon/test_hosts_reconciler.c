/* A switchover waits for the facts of a standby that has just returned. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "base/memory.h"
#include "cluster/host_facts.h"
#include "controller/reconcilers/hosts/reconciler.h"

static struct core core;
static struct agent_status agent;
static enum verdict verdict;
static json_t *memo;
static void *watch;
static bool is_prepared;

void __wrap_core_node_status(const struct core *of, uint32_t node, struct node_status *ret_status);
void __wrap_core_node_status(const struct core *of, uint32_t node, struct node_status *ret_status)
{
    (void)of;
    (void)node;
    *ret_status = (struct node_status){.verdict = verdict};
}

static const json_t *get_memo(void *data, const char *cluster, const char *name)
{
    (void)data;
    (void)cluster;
    (void)name;
    return memo;
}

static void save_memo(void *data, const char *cluster, const char *name, json_t *value,
                      reconciler_reply_cb done, void *ctx)
{
    (void)data;
    (void)cluster;
    (void)name;
    json_decref(memo);
    memo = value;
    done(ctx, ERR_OK, PROBLEM(.message = ""));
}

static void set_fitness(void *data, const char *cluster, uint32_t node, const struct fitness *fitness)
{
    (void)data;
    (void)cluster;
    core.fitness[node] = *fitness;
}

static const struct agent_status *get_status(void *data, const struct core *of, uint32_t node)
{
    (void)data;
    (void)of;
    (void)node;
    return &agent;
}

static const json_t *get_backup(void *data, const struct core *of, uint32_t node)
{
    return get_status(data, of, node)->has_host ? json_null() : NULL;
}

static void end_rest(void *data, const char *cluster)
{
    (void)data;
    (void)cluster;
}

static void on_prepared(void *ctx)
{
    (void)ctx;
    is_prepared = true;
}

static void pass(uint64_t ms)
{
    for (const uint64_t end_ms = core.now_ms + ms; core.now_ms < end_ms;) {
        core.now_ms += TICK_MS;
        hosts_reconciler.tick(watch, &core);
    }
}

static bool is_barred(void)
{
    struct kept_problem why;
    return hosts_reconciler.bars_switchover(watch, &core, 1, &why);
}

/* The standby was down, and now runs. Its agent has not answered yet. */
static int ask_after_return(void **state)
{
    static const struct config config = {.agents.enabled = true};
    static const struct reconciler_host host = {.config = &config,
                                                .memo = get_memo,
                                                .save_memo = save_memo,
                                                .set_fitness = set_fitness,
                                                .agent_status = get_status,
                                                .agent_backup = get_backup,
                                                .end_rest = end_rest};
    (void)state;
    core_init(&core, "main");
    core.leads = core.record.adopted = true;
    core.format = 5;
    core.record.primary = 0;
    (void)strcpy(core.record.nodes[1].spec.name, "db2");
    watch = allocate(hosts_reconciler.state_size);
    hosts_reconciler.open(watch, &(struct reconciler_scope){.host = &host, .cluster = "main"});
    agent = (struct agent_status){0};
    verdict = VERDICT_DOWN;
    pass(1000);
    verdict = VERDICT_UP;
    is_prepared = false;
    hosts_reconciler.prepare_switchover(watch, &core, on_prepared, NULL);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    hosts_reconciler.close(watch);
    free(watch);
    json_decref(agent.host.facts);
    json_decref(memo);
    memo = NULL;
    return 0;
}

static void test_a_switchover_waits_for_the_agents_first_answer(void **state)
{
    (void)state;
    pass(2000);
    assert_false(is_prepared);
    agent.has_host = true;
    agent.host = (struct host_status){.server = 7, .digest = 9, .survey = 1, .facts = json_object()};
    pass(500);
    assert_true(is_prepared);
    assert_false(is_barred());
}

static void test_the_wait_ends_if_the_agent_stays_silent(void **state)
{
    (void)state;
    pass(3500);
    assert_true(is_prepared);
    assert_true(is_barred());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_switchover_waits_for_the_agents_first_answer, ask_after_return,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_the_wait_ends_if_the_agent_stays_silent, ask_after_return,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
