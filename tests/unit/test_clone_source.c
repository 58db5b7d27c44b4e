/* Which standby the leader proposes as the source of a clone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "controller/act/steps/clone_source.h"
#include "tests/unit/core_world.h"

static void place(struct world *w, uint32_t node, const char *site)
{
    (void)snprintf(w->core.record.nodes[node].spec.site, NAME_SIZE, "%s", site);
}

/* pg3 is to be cloned. */
static struct world *new_sites(void)
{
    struct world *w = new_world();
    place(w, PG1, "east");
    place(w, PG2, "west");
    place(w, PG3, "west");
    assert_int_equal(clone_source_choose(&w->core, PG3), PG2);
    return w;
}

static void expect_none(const struct world *w)
{
    assert_int_equal(clone_source_choose(&w->core, PG3), NO_NODE);
}

static void test_only_a_standby_that_is_nearer_than_the_primary_is_copied(void **state)
{
    (void)state;
    struct world *w = new_sites();
    place(w, PG1, "west");
    expect_none(w);
    place(w, PG1, "east");
    place(w, PG2, "north");
    expect_none(w);
    place(w, PG2, "");
    place(w, PG3, "");
    expect_none(w);
}

static void test_a_standby_that_is_out_of_service_is_not_copied(void **state)
{
    (void)state;
    struct world *w = new_sites();
    struct node *node = &w->core.record.nodes[PG2];
    struct observation *seen = &w->core.seen[PG2].observation;
    bool *const obstacles[] = {&node->drained,
                               &node->fenced,
                               &node->leaving,
                               &seen->replay_paused,
                               &w->core.fitness[PG2].is_impaired,
                               &w->core.byte_lags[PG2].is_late};
    for (size_t i = 0; i < sizeof obstacles / sizeof obstacles[0]; i++) {
        *obstacles[i] = true;
        expect_none(w);
        *obstacles[i] = false;
    }
    w->core.stopping = NODE_BIT(PG2);
    expect_none(w);

    w = new_sites();
    w->core.record.nodes[PG2].duty = DUTY_REJOIN;
    expect_none(w);

    w = new_sites();
    w->core.seen[PG2].observation.apply_delay_ms = 1;
    expect_none(w);

    w = new_sites();
    w->core.seen[PG2].observation.missing_data[0] = 't';
    expect_none(w);

    w = new_sites();
    w->servers[PG2].alive = false;
    pass(w, 5000);
    expect_none(w);
}

static void test_a_standby_that_no_commit_waits_for_is_preferred(void **state)
{
    (void)state;
    struct world *w = new_world();
    struct spec spec = the_spec();
    spec.nodes[spec.n_nodes++] = (struct node_spec){.name = "pg4", .promote = PROMOTE_NEVER};
    w->n_servers = 4;
    is_standby(w, PG4, 1, 0x5000);
    apply(w, spec);
    pass(w, 5000);
    place(w, PG2, "west");
    place(w, PG3, "west");
    place(w, PG4, "west");
    assert_int_equal(clone_source_choose(&w->core, PG3), PG4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_a_standby_that_is_nearer_than_the_primary_is_copied),
        cmocka_unit_test(test_a_standby_that_is_out_of_service_is_not_copied),
        cmocka_unit_test(test_a_standby_that_no_commit_waits_for_is_preferred),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
