/* Three controllers take turns at one probe, each on its own ticks. */
#include "health/turns.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

enum { CONTROLLERS = 3, PERIOD_MS = 4000, OWN_EVERY_MS = 30000, PROBE_MS = 30, MINUTE_MS = 60000 };

struct group {
    uint64_t now_ms;
    struct member {
        struct turns turns;
        uint64_t phase_ms;
        bool is_local, fails;
        unsigned n_probes;
    } members[CONTROLLERS];
};

static void run(struct group *group, uint64_t duration_ms)
{
    for (unsigned i = 0; i < CONTROLLERS; i++) {
        group->members[i].n_probes = 0;
    }
    for (const uint64_t end_ms = group->now_ms + duration_ms; group->now_ms < end_ms; group->now_ms += 10) {
        for (uint32_t id = 1; id <= CONTROLLERS; id++) {
            struct member *it = &group->members[id - 1];
            if (group->now_ms % TURN_LEAD_MS == it->phase_ms &&
                turns_is_due(&it->turns, it->is_local ? 0 : id, PERIOD_MS, OWN_EVERY_MS, group->now_ms)) {
                it->turns.own_ms = group->now_ms;
                it->n_probes++;
            }
            const bool tells = !it->fails && !it->is_local && group->now_ms == it->turns.own_ms + PROBE_MS;
            for (uint32_t to = 1; tells && to <= CONTROLLERS; to++) {
                if (to != id) {
                    turns_hear(&group->members[to - 1].turns, id, it->turns.own_ms);
                }
            }
        }
    }
}

/* All begin in the same moment. */
static struct group start(uint64_t apart_ms)
{
    struct group group = {.now_ms = 10 * MINUTE_MS,
                          .members = {[1].phase_ms = apart_ms, [2].phase_ms = 2 * apart_ms}};
    run(&group, MINUTE_MS);
    return group;
}

static void test_each_has_its_share(void **state)
{
    (void)state;
    for (uint64_t apart_ms = 0; apart_ms <= 100; apart_ms += 50) {
        struct group group = start(apart_ms);
        run(&group, MINUTE_MS);
        for (unsigned i = 0; i < CONTROLLERS; i++) {
            assert_in_range(group.members[i].n_probes, 5, 6);
        }
    }
}

static void test_r12_all_meet_a_fault_within_one_period(void **state)
{
    (void)state;
    for (uint64_t delay_ms = 0; delay_ms < CONTROLLERS * PERIOD_MS; delay_ms += 130) {
        struct group group = start(delay_ms % 120);
        run(&group, delay_ms);
        for (unsigned i = 0; i < CONTROLLERS; i++) {
            group.members[i].fails = true;
        }
        run(&group, PERIOD_MS);
        for (unsigned i = 0; i < CONTROLLERS; i++) {
            assert_true(group.members[i].n_probes >= 1);
        }
    }
}

static void test_controller_on_the_servers_host_takes_no_turn_but_still_probes(void **state)
{
    (void)state;
    struct group group = start(50);
    group.members[0].is_local = true;
    run(&group, MINUTE_MS);
    run(&group, MINUTE_MS);
    assert_int_equal(group.members[0].n_probes, MINUTE_MS / OWN_EVERY_MS);
    assert_in_range(group.members[1].n_probes, 8, 9);
    assert_in_range(group.members[2].n_probes, 8, 9);
}

static void test_controller_that_hears_no_other_keeps_the_period(void **state)
{
    (void)state;
    struct group group = start(50);
    group.members[1].fails = group.members[2].fails = true;
    run(&group, MINUTE_MS);
    run(&group, MINUTE_MS);
    assert_int_equal(group.members[0].n_probes, MINUTE_MS / PERIOD_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_has_its_share),
        cmocka_unit_test(test_r12_all_meet_a_fault_within_one_period),
        cmocka_unit_test(test_controller_on_the_servers_host_takes_no_turn_but_still_probes),
        cmocka_unit_test(test_controller_that_hears_no_other_keeps_the_period),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
