/* Standbys that stream from another standby (R9, row 635). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

static void replicate_from(struct node_spec *node, const char *upstream)
{
    node->sync = false;
    node->promote = PROMOTE_NEVER;
    (void)memmove(node->replicate_from, upstream, strlen(upstream) + 1);
}

/* pg4 is to stream from pg3, and pg5 from pg4. */
static struct spec the_chain(void)
{
    struct spec spec = the_spec();
    for (; spec.n_nodes <= PG5; spec.n_nodes++) {
        struct node_spec *node = &spec.nodes[spec.n_nodes];
        (void)snprintf(node->name, NAME_SIZE, "pg%u", spec.n_nodes + 1);
        replicate_from(node, node[-1].name);
    }
    return spec;
}

static struct world *new_chain(void)
{
    struct world *w = new_world();
    w->n_servers = 5;
    is_standby(w, PG4, 1, 0x5000);
    is_standby(w, PG5, 1, 0x5000);
    apply(w, the_chain());
    return w;
}

static void expect_upstreams(const struct world *w, uint32_t of_pg4, uint32_t of_pg5)
{
    assert_int_equal(w->servers[PG4].follows, of_pg4);
    assert_int_equal(status_of(w, PG4).upstream, of_pg4);
    assert_int_equal(w->servers[PG5].follows, of_pg5);
    assert_int_equal(status_of(w, PG5).upstream, of_pg5);
}

static void test_r9_a_standby_is_verified_on_the_primary_before_it_cascades(void **state)
{
    (void)state;
    struct world *w = new_chain();
    pass(w, 1500);
    expect_upstreams(w, PG1, PG1);
    pass(w, 3000);
    expect_upstreams(w, PG3, PG4);
    unsigned followed = w->ran[COMMAND_FOLLOW];
    pass(w, 20000);
    assert_int_equal(w->ran[COMMAND_FOLLOW], followed);
    assert_int_equal(w->ran[COMMAND_CASCADE], 2);
    expect_readable(w, STANDBYS | NODE_BIT(PG5));
    assert_int_equal(rule_members(record_newest_rule(&w->core.record)), NODE_BIT(PG2) | NODE_BIT(PG3));
    assert_false(core_is_waiting(&w->core));
}

static void test_it_falls_back_to_the_primary_with_its_readers_and_returns(void **state)
{
    (void)state;
    struct world *w = new_chain();
    pass(w, 10000);
    w->servers[PG3].alive = false;
    for (int tick = 0; tick < 30; tick++) {
        pass(w, TICK_MS);
        expect_readable(w, NODE_BIT(PG2) | NODE_BIT(PG4) | NODE_BIT(PG5));
    }
    assert_int_equal(status_of(w, PG4).upstream, PG1);
    pass(w, 5000);
    expect_upstreams(w, PG1, PG4);
    w->servers[PG3].alive = true;
    pass(w, 5000);
    expect_upstreams(w, PG3, PG4);
}

static void test_it_leaves_an_upstream_that_is_fenced_or_needs_repair(void **state)
{
    (void)state;
    const enum request_kind kinds[] = {REQUEST_FENCE, REQUEST_RECLONE};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        struct world *w = new_chain();
        pass(w, 10000);
        w->stuck = COMMAND_REJOIN;
        ask(w, kinds[i], "pg3", false);
        pass(w, 5000);
        expect_upstreams(w, PG1, PG4);
    }
}

static void test_it_returns_to_the_primary_when_the_key_is_removed(void **state)
{
    (void)state;
    struct world *w = new_chain();
    pass(w, 10000);
    struct spec spec = the_chain();
    spec.nodes[PG5].replicate_from[0] = '\0';
    apply(w, spec);
    pass(w, 10000);
    expect_upstreams(w, PG3, PG1);
}

static void test_r12_what_it_hears_from_a_standby_does_not_keep_a_dead_primary(void **state)
{
    (void)state;
    struct world *w = new_chain();
    pass(w, 10000);
    w->servers[PG1].alive = false;
    pass(w, 200);
    assert_int_equal(w->core.record.recovery.id, 1);
    pass(w, 10000);
    assert_int_equal(w->core.record.primary, PG2);
    expect_upstreams(w, PG3, PG4);
    assert_string_equal(w->servers[PG4].name, "pg4_e2_cascade");
    assert_int_equal(w->core.record.nodes[PG4].duty_epoch, 0);
}

static void test_an_upstream_that_is_the_primary_is_followed_directly(void **state)
{
    (void)state;
    struct world *w = new_chain();
    pass(w, 10000);
    ask(w, REQUEST_SWITCHOVER, "pg3", false);
    pass(w, 10000);
    expect_upstreams(w, PG3, PG4);
    assert_string_equal(w->servers[PG4].name, "pg4_e2");
}

static void test_r9_it_stays_with_the_primary_while_a_rule_names_it(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct spec spec = the_spec();
    replicate_from(&spec.nodes[PG3], "pg2");
    w->failing = COMMAND_PROVE;
    apply(w, spec);
    pass(w, 10000);
    assert_int_equal(w->ran[COMMAND_CASCADE], 0);
    w->failing = COMMAND_NONE;
    pass(w, 10000);
    assert_int_equal(w->servers[PG3].follows, PG2);
}

static void test_it_is_not_moved_to_a_standby_that_is_late_or_delayed(void **state)
{
    (void)state;
    struct world *w = new_chain();
    w->servers[PG4].apply_delay_ms = 60000;
    pass(w, 10000);
    expect_upstreams(w, PG1, PG1);
    w->servers[PG3].position.lsn -= 0x3000;
    pass(w, 4000);
    w->servers[PG4].apply_delay_ms = 0;
    pass(w, 10000);
    expect_upstreams(w, PG1, PG4);
}

static void test_failed_attempts_are_explained_and_grow_rare(void **state)
{
    (void)state;
    struct world *w = new_chain();
    w->failing = COMMAND_CASCADE;
    pass(w, 60000);
    expect_upstreams(w, PG1, PG1);
    expect_reason(w, "pg4 streams from the primary because it cannot stream from pg3: it refuses");
    assert_int_equal(w->ran[COMMAND_CASCADE], 2 * 4);
}

static void test_it_is_not_taken_back_while_it_is_being_moved(void **state)
{
    (void)state;
    struct world *w = new_chain();
    w->stuck = COMMAND_CASCADE;
    pass(w, 5000);
    unsigned followed = w->ran[COMMAND_FOLLOW];
    w->servers[PG4].follows = NO_NODE;
    pass(w, 3000);
    assert_int_equal(w->ran[COMMAND_FOLLOW], followed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_r9_a_standby_is_verified_on_the_primary_before_it_cascades),
        cmocka_unit_test(test_it_falls_back_to_the_primary_with_its_readers_and_returns),
        cmocka_unit_test(test_it_leaves_an_upstream_that_is_fenced_or_needs_repair),
        cmocka_unit_test(test_it_returns_to_the_primary_when_the_key_is_removed),
        cmocka_unit_test(test_r12_what_it_hears_from_a_standby_does_not_keep_a_dead_primary),
        cmocka_unit_test(test_an_upstream_that_is_the_primary_is_followed_directly),
        cmocka_unit_test(test_r9_it_stays_with_the_primary_while_a_rule_names_it),
        cmocka_unit_test(test_it_is_not_moved_to_a_standby_that_is_late_or_delayed),
        cmocka_unit_test(test_failed_attempts_are_explained_and_grow_rare),
        cmocka_unit_test(test_it_is_not_taken_back_while_it_is_being_moved),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
