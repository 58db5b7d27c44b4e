#include <stdio.h>

#include "tests/unit/slots/world.h"

enum { ALL = NODE_BIT(PG1) | NODE_BIT(PG2) | NODE_BIT(PG3) };

static void test_only_slots_of_outside_consumers_are_remembered(void **state)
{
    struct site *site = *state;
    site->record.settings.n_ignored_slots = 1;
    (void)snprintf(site->record.settings.ignored_slots[0], 64, "test_*");
    (void)site_slot(site, PG1, "test_1");
    site_slot(site, PG1, "pg_basebackup_1")->is_temporary = true;
    site_slot(site, PG1, "spent")->is_invalid = true;
    (void)site_slot(site, PG1, "third");
    (void)snprintf(site->views[PG3].primary_slot_name, SLOT_NAME_SIZE, "third");
    site_remember(site);
    assert_int_equal(site->carried.n, 0);
    site->record.nodes[PG3].spec.promote = PROMOTE_NEVER; /* Delayed, perhaps: it keeps its slot. */
    site->record.nodes[PG3].spec.sync = false;
    site->record.rules[0].n_names = 1;
    site_remember(site);
    assert_int_equal(carried_find(&site->carried, "third")->holders, NODE_BIT(PG1) | NODE_BIT(PG2));
}

static void test_a_copy_is_remembered_until_its_standby_shows_that_it_is_gone(void **state)
{
    struct site *site = *state;
    (void)site_slot(site, PG1, "barman");
    site_remember(site);
    assert_int_equal(site->carried.slots[0].holders, ALL);
    site_drop(site, PG1, "barman");
    site->world.views[PG3] = NULL;
    site_remember(site);
    assert_int_equal(site->carried.slots[0].state, CARRIED_DROPPED);
    assert_int_equal(site->carried.slots[0].holders, NODE_BIT(PG3));
    site->world.views[PG3] = &site->views[PG3];
    site_remember(site);
    assert_int_equal(site->carried.n, 0);
}

static void test_a_slot_that_a_consumer_uses_on_a_standby_is_no_copy_until_it_is_abandoned(void **state)
{
    struct site *site = *state;
    (void)site_slot(site, PG1, "barman");
    site_remember(site);
    site_slot(site, PG2, "barman")->is_active = true;
    site_remember(site);
    site_slot(site, PG2, "barman")->is_active = false;
    site_remember(site);
    assert_int_equal(site->carried.slots[0].holders, ALL & ~NODE_BIT(PG2));
    site->world.now_ms += HOUR_MS;
    site_remember(site);
    assert_int_equal(site->carried.slots[0].holders, ALL);
}

static void test_a_slot_that_the_next_primary_lacks_is_lost_for_a_day(void **state)
{
    struct site *site = *state;
    site_slot(site, PG1, "cdc")->kind = SLOT_FAILOVER;
    site_remember(site);
    site_promote(site, PG2);
    site_remember(site);
    site->world.wall_ms += 23 * HOUR_MS;
    site_remember(site);
    assert_int_equal(site->carried.slots[0].state, CARRIED_LOST);
    site->world.wall_ms += HOUR_MS;
    site_remember(site);
    assert_int_equal(site->carried.n, 0);
}

static void test_a_memo_with_unknown_parts_is_read_as_far_as_possible(void **state)
{
    struct site *site = *state;
    json_t *json = json_loads(
        "{\"primary\": \"\", \"slots\": {"
        "\"a'; --\": {\"kind\": \"physical\", \"state\": \"present\"},"
        "\"newer\": {\"kind\": \"other\", \"state\": \"present\"}, \"odd\": 7,"
        "\"good\": {\"kind\": \"physical\", \"state\": \"lost\", \"holders\": [\"pg3\", \"x\", 1]}}}",
        0, NULL);
    carried_decode(json, &site->record, &site->carried);
    json_decref(json);
    assert_int_equal(site->carried.primary, NO_NODE);
    assert_int_equal(site->carried.n, 1);
    assert_int_equal(carried_find(&site->carried, "good")->holders, NODE_BIT(PG3));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_only_slots_of_outside_consumers_are_remembered),
        TEST(test_a_copy_is_remembered_until_its_standby_shows_that_it_is_gone),
        TEST(test_a_slot_that_a_consumer_uses_on_a_standby_is_no_copy_until_it_is_abandoned),
        TEST(test_a_slot_that_the_next_primary_lacks_is_lost_for_a_day),
        TEST(test_a_memo_with_unknown_parts_is_read_as_far_as_possible),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
