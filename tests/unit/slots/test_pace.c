#include "controller/reconcilers/slots/pace.h"
#include "tests/unit/slots/world.h"

enum { BOTH = NODE_BIT(PG2) | NODE_BIT(PG3) };

/* One more second, in which the primary writes a segment. pg3 is @behind segments behind. */
static bool keeps_up(struct site *site, struct pace *pace, unsigned behind)
{
    site->world.now_ms += 1000;
    site->views[PG1].lsn += SEGMENT(1);
    site_slot(site, PG1, "pgregent_pg3")->lsn = site->views[PG1].lsn - SEGMENT(behind);
    pace_note(pace, &site->views[PG1], &site->record, PG3, site->world.now_ms);
    return pace->keeps_up;
}

static nodeset chosen(const struct site *site)
{
    nodeset nodes = 0;
    assert_true(pace_choose_list(&site->world, &nodes));
    return nodes;
}

static void test_a_silent_standby_leaves_after_three_seconds_and_returns_once_it_has_caught_up(void **state)
{
    struct site *site = *state;
    struct pace pace = {0};
    site_enable_cdc(site);
    assert_true(keeps_up(site, &pace, 1));
    assert_true(keeps_up(site, &pace, 1));
    assert_true(keeps_up(site, &pace, 2));
    assert_true(keeps_up(site, &pace, 3));
    assert_false(keeps_up(site, &pace, 4));
    for (int second = 0; second < 20; second++) {
        assert_false(keeps_up(site, &pace, 4));
    }
    (void)keeps_up(site, &pace, 0);
    assert_true(keeps_up(site, &pace, 0));
    site_slot(site, PG1, "pgregent_pg3")->is_active = false;
    assert_false(keeps_up(site, &pace, 0));
}

static void test_the_list_never_has_fewer_members_of_the_rule_than_acks(void **state)
{
    struct site *site = *state;
    struct rule *rule = &site->record.rules[0];
    site_enable_cdc(site);
    for (unsigned all = 0; all < 2 * 2 * 4 * 4 * 4; all++) {
        rule->n_names = 1 + all % 2;
        rule->acks = all / 2 % 2 == 0 ? 1 : rule->n_names;
        site->world.streaming = all / 4 % 4 << 1;
        site->world.keeping_up = all / 16 % 4 << 1;
        (void)slot_list_format(&site->record, all / 64 << 1, site->views[PG1].list, SLOT_LIST_SIZE);
        assert_true(nodeset_count(chosen(site) & rule_members(rule)) >= rule->acks);
    }
}

static void test_a_dead_standby_is_not_waited_for_while_another_will_do(void **state)
{
    struct site *site = *state;
    site_enable_cdc(site);
    assert_int_equal(chosen(site), BOTH);
    site->world.streaming = NODE_BIT(PG2);
    assert_int_equal(chosen(site), NODE_BIT(PG2));
    (void)slot_list_format(&site->record, NODE_BIT(PG2), site->views[PG1].list, SLOT_LIST_SIZE);
    site->world.keeping_up = 0;
    assert_int_equal(chosen(site), NODE_BIT(PG2));
}

static void test_consumers_wait_while_the_rule_has_too_few_names(void **state)
{
    struct site *site = *state;
    site_enable_cdc(site);
    site->views[PG1].list[0] = '\0';
    site->world.streaming = 0;
    site->record.rules[0].n_names = 0;
    assert_int_equal(chosen(site), BOTH);
    site->record.rules[0].n_names = 1;
    site->record.rules[0].acks = 2;
    assert_int_equal(chosen(site), BOTH);
}

static void test_the_list_is_emptied_only_when_commits_wait_for_nobody(void **state)
{
    struct site *site = *state;
    nodeset nodes;
    site_enable_cdc(site);
    site->world.streaming = 0;
    assert_int_equal(chosen(site), BOTH);
    site->record.rules[site->record.n_rules++] = (struct rule){.number = 2};
    assert_false(pace_choose_list(&site->world, &nodes));
    site->record.rules[0] = site->record.rules[--site->record.n_rules];
    assert_int_equal(chosen(site), 0);
    site->views[PG1].may_set_list = false;
    assert_false(pace_choose_list(&site->world, &nodes));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_silent_standby_leaves_after_three_seconds_and_returns_once_it_has_caught_up),
        TEST(test_the_list_never_has_fewer_members_of_the_rule_than_acks),
        TEST(test_a_dead_standby_is_not_waited_for_while_another_will_do),
        TEST(test_consumers_wait_while_the_rule_has_too_few_names),
        TEST(test_the_list_is_emptied_only_when_commits_wait_for_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
