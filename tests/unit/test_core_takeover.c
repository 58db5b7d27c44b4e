/* A takeover (R16): what its entry makes of a record, and whom the failover then chooses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "cluster/stamp.h"
#include "tests/unit/core_world.h"

#define WEST (NODE_BIT(PG3) | NODE_BIT(PG4))

/* pg1 and pg2 are in the east, and pg3 and pg4 in the west. Commits on pg1 wait for one of @names. */
static struct world *new_sites(enum on_shortage on_shortage, nodeset names)
{
    struct world *w = new_world_of(4, 1);
    struct record *record = &w->core.record;
    record->settings.commit_site = COMMIT_SITE_OTHER;
    record->settings.on_shortage = on_shortage;
    for (uint32_t i = 0; i < 4; i++) {
        (void)snprintf(record->nodes[i].spec.site, NAME_SIZE, "%s", i < PG3 ? "east" : "west");
    }
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 1, names));
    prove();
    return w;
}

static struct entry takeover(bool keeps_primary)
{
    return (struct entry){.kind = ENTRY_BEGIN,
                          .spec.settings.take_over = "0123456789ab",
                          .recovery = {.kind = RECOVERY_FAILOVER, .rolled_back = keeps_primary}};
}

static void test_the_entry_fits_any_version_and_counts_once(void **state)
{
    (void)state;
    struct record *record = &new_sites(ON_SHORTAGE_BLOCK, WEST)->core.record;
    const struct entry entry = takeover(false);
    COMMIT(.kind = ENTRY_PAUSE);
    assert_true(record_apply(record, &entry));
    assert_false(record->paused);
    assert_int_equal(record->settings.on_shortage, ON_SHORTAGE_DEGRADE);
    assert_string_equal(record->settings.take_over, "0123456789ab");
    assert_int_equal(record_newest_rule(record)->primary, PG1);
    expect_passed_over(entry);
}

static void test_the_best_standby_is_promoted_only_where_nothing_can_be_lost(void **state)
{
    (void)state;
    static const struct {
        enum on_shortage on_shortage;
        nodeset names;
        uint32_t timeline_of_pg4; /* 0: it is down. */
        uint32_t chosen;
    } cases[] = {
        {ON_SHORTAGE_BLOCK, WEST, 1, PG4},
        {ON_SHORTAGE_BLOCK, NODE_BIT(PG3), 1, PG4},
        {ON_SHORTAGE_BLOCK, NODE_BIT(PG3), 0, NO_NODE}, /* A missed rule may name pg4. */
        {ON_SHORTAGE_BLOCK, WEST, 2, NO_NODE},          /* A missed failover. */
        {ON_SHORTAGE_BLOCK, STANDBYS, 1, NO_NODE},      /* From before the policy. */
        {ON_SHORTAGE_DEGRADE, WEST, 1, NO_NODE},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct world *w = new_sites(cases[i].on_shortage, cases[i].names);
        commit(takeover(false));
        is_standby(w, PG3, 1, 0x100);
        if (cases[i].timeline_of_pg4 != 0) {
            is_standby(w, PG4, cases[i].timeline_of_pg4, 0x200);
        }
        assert_int_equal(chosen(w), cases[i].chosen);
    }
}

static void test_a_primary_goes_on_once_its_neighbour_cannot_serve_the_other_site(void **state)
{
    (void)state;
    for (uint32_t timeline = 0; timeline <= 2; timeline++) {
        struct world *w = new_sites(ON_SHORTAGE_BLOCK, WEST);
        commit(takeover(true));
        is_serving(w, PG1, 1, 0x200);
        if (timeline != 0) {
            is_standby(w, PG2, timeline, 0x100);
        }
        assert_int_equal(chosen(w), timeline == 1 ? PG1 : NO_NODE);
        assert_int_equal(w->ran[COMMAND_FENCE], 0);
    }
}

static void test_an_unfinished_failover_leaves_no_freeze_and_no_timeline(void **state)
{
    (void)state;
    struct world *w = new_sites(ON_SHORTAGE_BLOCK, WEST);
    begin_failover();
    freeze_all(1, 0x100);
    promote(PG2, 1, 2, 0x100);
    commit(takeover(false));
    assert_false(record_knows(&w->core.record, 2));
    is_standby(w, PG3, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);
    is_standby(w, PG4, 1, 0x200);
    assert_int_equal(chosen(w), PG4);
}

static void test_no_stamp_of_the_former_group_counts_on_the_new_timeline(void **state)
{
    (void)state;
    struct record *record = &new_sites(ON_SHORTAGE_BLOCK, WEST)->core.record;
    const uint64_t later = record->rule_number + 100000;
    commit(takeover(false));
    freeze(PG3, 1, 0x100);
    freeze(PG4, 1, 0x100);
    promote(PG3, 1, 2, 0x100);
    assert_true(record_trusts_stamp(record, later, 1));
    assert_false(record_trusts_stamp(record, later, 2));
}

static void test_force_keeps_the_lost_primaries_on_record(void **state)
{
    (void)state;
    struct record *record = &new_sites(ON_SHORTAGE_DEGRADE, WEST)->core.record;
    commit(takeover(false));
    force(PG3, 0);
    freeze(PG3, 1, 0x100);
    promote(PG3, 1, 2, 0x100);
    nodeset chased = 0;
    for (unsigned i = 0; i < record->n_unrevoked; i++) {
        chased |= NODE_BIT(record->unrevoked[i].primary);
    }
    assert_int_equal(chased, NODE_BIT(PG1) | NODE_BIT(PG2) | NODE_BIT(PG4));
}

static void test_a_successor_is_known_by_its_id(void **state)
{
    (void)state;
    assert_true(group_succeeds("6789abcdef01", "0123456789ab"));
    assert_false(group_succeeds("0123456789ab", "6789abcdef01"));
    assert_false(group_succeeds("aaaaaaaaaaaa", "aaaaaaaaaaaa"));
    assert_false(group_succeeds("", ""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_entry_fits_any_version_and_counts_once),
        cmocka_unit_test(test_the_best_standby_is_promoted_only_where_nothing_can_be_lost),
        cmocka_unit_test(test_a_primary_goes_on_once_its_neighbour_cannot_serve_the_other_site),
        cmocka_unit_test(test_an_unfinished_failover_leaves_no_freeze_and_no_timeline),
        cmocka_unit_test(test_no_stamp_of_the_former_group_counts_on_the_new_timeline),
        cmocka_unit_test(test_force_keeps_the_lost_primaries_on_record),
        cmocka_unit_test(test_a_successor_is_known_by_its_id),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
