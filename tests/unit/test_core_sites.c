/* `durability.site: other`: the synchronous set (R13), the choice of a candidate (R5), and what a loss would do. */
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

enum { EAST = NODE_BIT(PG1) | NODE_BIT(PG2), WEST = NODE_BIT(PG3) | NODE_BIT(PG4) };

/* @sites has a letter for each node. */
static struct spec spec_of(const char *sites, enum on_shortage on_shortage)
{
    struct spec spec = the_spec();
    spec.settings.commit_site = COMMIT_SITE_OTHER;
    spec.settings.on_shortage = on_shortage;
    spec.n_nodes = (unsigned)strlen(sites);
    for (unsigned i = 0; i < spec.n_nodes; i++) {
        spec.nodes[i] = (struct node_spec){.port = 5432, .sync = true, .site = {sites[i]}};
        (void)snprintf(spec.nodes[i].name, NAME_SIZE, "pg%u", i + 1);
        (void)snprintf(spec.nodes[i].host, HOST_SIZE, "10.0.1.%u", i + 1);
    }
    return spec;
}

static struct world *world_with(struct spec spec)
{
    struct world *w = new_world();
    for (; w->n_servers < spec.n_nodes; w->n_servers++) {
        is_standby(w, w->n_servers, 1, 0x5000);
    }
    w->counts_holders = true;
    apply(w, spec);
    pass(w, 6000);
    assert_int_equal(w->core.record.n_rules, 1);
    w->told[0] = '\0';
    return w;
}

static struct world *two_sites(enum on_shortage on_shortage)
{
    return world_with(spec_of("eeww", on_shortage));
}

static void set_alive(struct world *w, nodeset nodes, bool alive)
{
    for (unsigned i = 0; i < w->n_servers; i++) {
        w->servers[i].alive = (nodes & NODE_BIT(i)) != 0 ? alive : w->servers[i].alive;
    }
}

/* No repair brings them back. */
static void lose(struct world *w, nodeset nodes)
{
    w->stuck = COMMAND_REJOIN;
    set_alive(w, nodes, false);
}

static nodeset listed(const struct world *w)
{
    return rule_members(record_newest_rule(&w->core.record));
}

static void test_the_set_follows_each_promotion(void **state)
{
    (void)state;
    struct world *w = two_sites(ON_SHORTAGE_BLOCK);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg3_e1\", \"pg4_e1\")");
    w->stuck = COMMAND_PROMOTE;
    ask(w, REQUEST_SWITCHOVER, "pg3", false);
    pass(w, 1000);
    assert_string_equal(w->servers[PG3].list, "ANY 1 (\"pg2_e2\")");
    w->stuck = COMMAND_NONE;
    take_over(w);
    pass(w, 10000);
    assert_string_equal(w->servers[PG3].list, "ANY 1 (\"pg1_e2\", \"pg2_e2\")");
}

static void test_each_step_of_degrading_has_its_time(void **state)
{
    (void)state;
    struct world *w = two_sites(ON_SHORTAGE_DEGRADE);
    lose(w, WEST);
    pass(w, 4500);
    assert_int_equal(listed(w), WEST);
    pass(w, 1000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
    assert_int_not_equal(w->core.record.short_since_ms, 0);
    expect_news(w, "rely on its own site");
    expect_reason(w, "rely on a standby in its own site");

    pass(w, 10000);
    lose(w, NODE_BIT(PG2));
    pass(w, 29000);
    assert_int_equal(listed(w), NODE_BIT(PG2));
    pass(w, 2000);
    assert_string_equal(w->servers[PG1].list, "");

    set_alive(w, NODE_BIT(PG2), true);
    pass(w, 500);
    assert_int_equal(listed(w), NODE_BIT(PG2));
    set_alive(w, NODE_BIT(PG4), true);
    pass(w, 500);
    assert_int_equal(listed(w), NODE_BIT(PG4));
    assert_int_equal(w->core.record.short_since_ms, 0);
    expect_news(w, "now wait for 1 standby in another site");
}

static void test_a_fallback_keeps_waiting_for_the_last_remote_standby(void **state)
{
    (void)state;
    struct spec spec = spec_of("eeeww", ON_SHORTAGE_DEGRADE);
    spec.settings.acks = 2;
    struct world *w = world_with(spec);
    lose(w, NODE_BIT(PG5));
    pass(w, 40000);
    assert_string_equal(w->servers[PG1].list, "ANY 2 (\"pg2_e1\", \"pg4_e1\")");
    lose(w, NODE_BIT(PG2));
    pass(w, 6000);
    assert_string_equal(w->servers[PG1].list, "ANY 2 (\"pg3_e1\", \"pg4_e1\")");
}

static void test_a_local_standby_stands_in_before_the_last_remote_one_stops(void **state)
{
    (void)state;
    struct world *w = world_with(spec_of("eew", ON_SHORTAGE_DEGRADE));
    feed(w, &(struct event){.kind = EVENT_STOPPING, .nodes = NODE_BIT(PG3)});
    assert_false(core_has_left(&w->core, PG3));
    pass(w, 10000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg2_e1\")");
    assert_true(core_has_left(&w->core, PG3));
}

static void test_a_leader_that_is_cut_off_from_a_waiting_primary_makes_way(void **state)
{
    (void)state;
    struct world *w = two_sites(ON_SHORTAGE_DEGRADE);
    w->servers[PG1].cut_from = w->servers[PG2].cut_from = 1U << 1;
    pass(w, 10000);
    assert_int_equal(w->ran[COMMAND_TRANSFER], 0); /* Nothing has to be done there. */
    w->failing = COMMAND_FOLLOW;
    w->servers[PG3].follows = w->servers[PG4].follows = NO_NODE;
    pass(w, 2200);
    assert_int_equal(w->last[COMMAND_TRANSFER].controller, 2);
}

static void test_block_never_falls_back(void **state)
{
    (void)state;
    struct world *w = two_sites(ON_SHORTAGE_BLOCK);
    lose(w, WEST);
    pass(w, 60000);
    assert_int_equal(listed(w), WEST);
    (void)snprintf(w->servers[PG1].list, LIST_SIZE, "%s", "ANY 1 (pg2_e1)");
    pass(w, 2000);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg3_e1\", \"pg4_e1\")");
}

static void test_block_ends_a_fallback(void **state)
{
    (void)state;
    struct world *w = two_sites(ON_SHORTAGE_DEGRADE);
    lose(w, WEST);
    pass(w, 40000);
    apply(w, spec_of("eeww", ON_SHORTAGE_BLOCK));
    pass(w, 500);
    assert_string_equal(w->servers[PG1].list, "ANY 1 (\"pg3_e1\", \"pg4_e1\")");
}

static void test_a_release_leaves_a_remote_list(void **state)
{
    (void)state;
    struct world *w = two_sites(ON_SHORTAGE_BLOCK);
    ask(w, REQUEST_FORGET, "", true);
    pass(w, 1000);
    assert_int_equal(rule_members(&w->last[COMMAND_RELEASE].rule), WEST);
}

static void test_a_lost_site_is_not_waited_for(void **state)
{
    (void)state;
    struct world *w = two_sites(ON_SHORTAGE_DEGRADE);
    lose(w, EAST);
    pass(w, 3000);
    assert_int_equal(w->core.record.primary, PG3);
    assert_string_equal(w->servers[PG3].list, "ANY 1 (\"pg4_e2\")");
}

static void test_a_switchover_keeps_a_fallback(void **state)
{
    (void)state;
    struct world *w = two_sites(ON_SHORTAGE_DEGRADE);
    w->servers[PG3].is_deaf = w->servers[PG4].is_deaf = true; /* They answer, so they might yet follow. */
    w->servers[PG3].follows = w->servers[PG4].follows = NO_NODE;
    pass(w, 40000);
    ask(w, REQUEST_SWITCHOVER, "", false);
    pass(w, 7000);
    assert_int_equal(w->core.record.primary, PG2);
    assert_int_equal(listed(w), NODE_BIT(PG1));
}

static void test_the_local_standby_fetches_unless_it_is_far_behind(void **state)
{
    (void)state;
    for (uint64_t excess = 0; excess <= 1; excess++) {
        struct world *w = two_sites(ON_SHORTAGE_BLOCK);
        w->servers[PG2].position.lsn -= the_spec().settings.max_lag_bytes + excess;
        w->core.record.nodes[PG2].floor = w->servers[PG2].position;
        lose(w, NODE_BIT(PG1));
        pass(w, 2000);
        assert_int_equal(w->core.record.primary, excess == 0 ? PG2 : PG3);
        assert_int_equal(w->ran[COMMAND_FORWARD], excess == 0);
    }
}

static void test_a_failed_fetch_moves_the_primary(void **state)
{
    (void)state;
    struct world *w = two_sites(ON_SHORTAGE_BLOCK);
    w->servers[PG3].position.lsn += 0x100;
    w->failing = COMMAND_FORWARD;
    lose(w, NODE_BIT(PG1));
    pass(w, 2000);
    assert_int_equal(w->last[COMMAND_FORWARD].deadline_ms, 5000);
    assert_int_equal(w->core.record.recovery.candidate, PG3);
}

static void test_the_freeze_of_the_local_standby_is_waited_for(void **state)
{
    (void)state;
    struct world *w = two_sites(ON_SHORTAGE_BLOCK);
    w->servers[PG1].alive = false;
    w->stuck = COMMAND_FREEZE;
    pass(w, 100);
    for (uint32_t node = PG3; node <= PG4; node++) {
        feed(w, &(struct event){.kind = EVENT_DONE,
                                .id = w->core.tasks[COMMAND_FREEZE][node].id,
                                .result = &(struct result){.position = w->servers[node].position}});
    }
    pass(w, 2500);
    assert_int_equal(w->core.record.recovery.step, STEP_BEGUN);
    pass(w, 1000);
    assert_int_equal(w->core.record.recovery.candidate, PG3);
}

static void test_a_candidate_with_remote_standbys_comes_first(void **state)
{
    (void)state;
    struct spec spec = spec_of("ewwn", ON_SHORTAGE_BLOCK);
    spec.settings.acks = 2;
    struct world *w = world_with(spec);
    struct loss_outlook outlook;
    core_foresee_loss(&w->core, NODE_BIT(PG1), &outlook);
    assert_int_equal(outlook.primary, PG4);
    lose(w, NODE_BIT(PG1));
    pass(w, 2000);
    assert_int_equal(w->core.record.primary, PG4);
}

static void test_a_primary_that_is_cut_off_stays_if_no_other_could_commit(void **state)
{
    (void)state;
    const struct {
        const char *sites;
        uint64_t recoveries;
    } cases[] = {{"eww", 0}, {"ewn", 1}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = world_with(spec_of(cases[i].sites, ON_SHORTAGE_BLOCK));
        w->failing = COMMAND_FOLLOW;
        w->servers[PG2].follows = w->servers[PG3].follows = NO_NODE;
        pass(w, 40000);
        assert_int_equal(w->core.record.recovery.id, cases[i].recoveries);
    }
}

static void test_a_loss_is_foreseen(void **state)
{
    (void)state;
    const struct {
        const char *sites;
        enum on_shortage on_shortage;
        nodeset lost;
        uint32_t primary;
        enum commits_after commits;
        const char *code;
    } cases[] = {
        {"eeww", ON_SHORTAGE_BLOCK, NODE_BIT(PG1), PG2, COMMITS_AS_SPECIFIED, ""},
        {"eeww", ON_SHORTAGE_BLOCK, EAST, PG3, COMMITS_STOP, "commits_waiting"},
        {"eeww", ON_SHORTAGE_BLOCK, WEST, PG1, COMMITS_STOP, "commits_waiting"},
        {"eeww", ON_SHORTAGE_DEGRADE, EAST, PG3, COMMITS_DEGRADED, "replication_degraded"},
        {"eewn", ON_SHORTAGE_BLOCK, EAST, PG3, COMMITS_AS_SPECIFIED, ""},
        {"eewn", ON_SHORTAGE_BLOCK, EAST | NODE_BIT(PG3), NO_NODE, COMMITS_STOP, "commits_unreachable"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = world_with(spec_of(cases[i].sites, cases[i].on_shortage));
        struct loss_outlook outlook;
        core_foresee_loss(&w->core, cases[i].lost, &outlook);
        assert_int_equal(outlook.primary, cases[i].primary);
        assert_int_equal(outlook.commits, cases[i].commits);
        assert_string_equal(outlook.why.code, cases[i].code);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_set_follows_each_promotion),
        cmocka_unit_test(test_each_step_of_degrading_has_its_time),
        cmocka_unit_test(test_a_fallback_keeps_waiting_for_the_last_remote_standby),
        cmocka_unit_test(test_a_local_standby_stands_in_before_the_last_remote_one_stops),
        cmocka_unit_test(test_a_leader_that_is_cut_off_from_a_waiting_primary_makes_way),
        cmocka_unit_test(test_block_never_falls_back),
        cmocka_unit_test(test_block_ends_a_fallback),
        cmocka_unit_test(test_a_release_leaves_a_remote_list),
        cmocka_unit_test(test_a_lost_site_is_not_waited_for),
        cmocka_unit_test(test_a_switchover_keeps_a_fallback),
        cmocka_unit_test(test_the_local_standby_fetches_unless_it_is_far_behind),
        cmocka_unit_test(test_a_failed_fetch_moves_the_primary),
        cmocka_unit_test(test_the_freeze_of_the_local_standby_is_waited_for),
        cmocka_unit_test(test_a_candidate_with_remote_standbys_comes_first),
        cmocka_unit_test(test_a_primary_that_is_cut_off_stays_if_no_other_could_commit),
        cmocka_unit_test(test_a_loss_is_foreseen),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
