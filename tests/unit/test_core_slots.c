/* Failover slots order the candidates that R5 accepts, and exclude none. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

static struct world *new_tie(void)
{
    struct world *w = new_failover(3, 1);
    is_standby(w, PG2, 1, 0x200);
    is_standby(w, PG3, 1, 0x200);
    w->core.record.nodes[PG2].spec.promote = PROMOTE_PREFER;
    w->servers[PG2].synced_slots = 1;
    w->servers[PG3].synced_slots = 2;
    return w;
}

static void test_r5_the_standby_with_more_slots_wins_a_tie(void **state)
{
    (void)state;
    assert_int_equal(chosen(new_tie()), PG3);
}

static void test_r5_slots_do_not_count_when_they_are_off_or_an_operator_names_a_node(void **state)
{
    (void)state;
    struct world *w = new_tie();
    w->core.record.settings.slots_mode = SLOTS_OFF;
    assert_int_equal(chosen(w), PG2);
    w = new_tie();
    w->core.record.recovery.wanted = PG2;
    assert_int_equal(chosen(w), PG2);
}

static void test_r5_no_failover_waits_for_a_standby_that_has_slots_but_lacks_commits(void **state)
{
    (void)state;
    struct world *w = new_tie();
    w->servers[PG3].position.lsn = 0x100;
    assert_int_equal(chosen(w), PG2);
    assert_int_equal(w->ran[COMMAND_FORWARD], 0);
}

/* Under ANY 2 either standby holds every acknowledged commit. */
static void test_r5_a_safe_standby_with_slots_fetches_the_rest(void **state)
{
    (void)state;
    struct world *w = new_failover(3, 2);
    is_standby(w, PG2, 1, 0x200);
    is_standby(w, PG3, 1, 0x100);
    w->servers[PG3].synced_slots = 1;
    assert_int_equal(chosen(w), PG3);
    assert_int_equal(w->core.record.nodes[PG3].frozen.lsn, 0x200);
}

static void test_a_switchover_expects_the_streaming_standby_with_more_slots(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->servers[PG3].synced_slots = 1;
    pass(w, 100);
    assert_int_equal(core_switchover_candidate(&w->core, 0), PG3);
    w->servers[PG3].follows = NO_NODE;
    pass(w, 100);
    assert_int_equal(core_switchover_candidate(&w->core, 0), PG2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_r5_the_standby_with_more_slots_wins_a_tie),
        cmocka_unit_test(test_r5_slots_do_not_count_when_they_are_off_or_an_operator_names_a_node),
        cmocka_unit_test(test_r5_no_failover_waits_for_a_standby_that_has_slots_but_lacks_commits),
        cmocka_unit_test(test_r5_a_safe_standby_with_slots_fetches_the_rest),
        cmocka_unit_test(test_a_switchover_expects_the_streaming_standby_with_more_slots),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
