#include <stdio.h>
#include <string.h>

#include "controller/reconcilers/slots/plan.h"
#include "tests/unit/slots/world.h"

/* "drop barman; advance pgregent_pg3 104" */
static const char *plan_for(struct site *site, uint32_t node)
{
    static const char *const verbs[] = {"create", "reserve", "drop",   "advance",
                                        "free",   "list",    "attach", "snapshot"};
    static char text[1024];
    struct slots_plan plan;
    slots_plan_make(&site->world, node, &plan);
    text[0] = '\0';
    FILE *out = fmemopen(text, sizeof text, "w");
    for (unsigned i = 0; i < plan.n; i++) {
        const struct slot_change *change = &plan.changes[i];
        char list[SLOT_LIST_SIZE];
        (void)fprintf(out, "%s%s %s%s", i > 0 ? "; " : "", verbs[change->kind], change->name,
                      slot_list_format(&site->record, change->nodes, list, sizeof list));
        if (change->kind == CHANGE_ADVANCE) {
            (void)fprintf(out, " %u", (unsigned)(change->lsn / SEGMENT(1)));
        }
    }
    (void)fclose(out);
    return text;
}

#define assert_plan(node, expected) assert_string_equal(plan_for(site, node), expected)

static void test_a_cluster_in_order_is_left_alone(void **state)
{
    struct site *site = *state;
    for (uint32_t i = 0; i < N_NODES; i++) {
        assert_plan(i, "");
    }
}

static void test_an_unbounded_cluster_without_slots_gets_none_until_it_has_a_limit(void **state)
{
    struct site *site = *state;
    for (uint32_t i = 0; i < N_NODES; i++) {
        site->views[i].n_slots = 0;
        site->views[i].primary_slot_name[0] = '\0';
    }
    assert_plan(PG1, "");
    assert_plan(PG2, "");
    site->views[PG1].is_bounded = true;
    assert_plan(PG1, "create pgregent_pg2; create pgregent_pg3");
    site->views[PG1].n_free = 3; /* A clone must still get one. */
    assert_plan(PG1, "create pgregent_pg2");
    site_slot(site, PG1, "pgregent_pg2")->lsn = 0;
    assert_plan(PG2, "reserve pgregent_pg1; attach pgregent_pg2");
    site->views[PG2].is_delayed = true;
    assert_plan(PG2, "reserve pgregent_pg1");
}

static void test_a_copy_passes_neither_the_original_nor_replay(void **state)
{
    struct site *site = *state;
    site_slot(site, PG1, "barman")->lsn = SEGMENT(104) + 500;
    assert_plan(PG2, ""); /* The memo comes first. */
    site_remember(site);
    assert_plan(PG2, "reserve barman");
    (void)site_slot(site, PG2, "barman");
    site->views[PG2].lsn = SEGMENT(102) + 1;
    assert_plan(PG2, "advance barman 102");
    site->views[PG2].lsn = SEGMENT(110);
    assert_plan(PG2, "advance barman 104");
    site_slot(site, PG2, "barman")->is_active = true;
    assert_plan(PG2, "");
}

static void test_copies_are_bounded_and_the_original_is_not_touched(void **state)
{
    struct site *site = *state;
    site->record.settings.slots_max_wal_bytes = SEGMENT(10);
    site_slot(site, PG1, "barman")->lsn = SEGMENT(50);
    site_remember(site);
    site_slot(site, PG2, "barman")->lsn = SEGMENT(50);
    assert_plan(PG1, "");
    assert_plan(PG2, "advance barman 90");
    site->world.views[PG1] = NULL;
    assert_plan(PG2, "advance barman 90");
    site->views[PG2].is_bounded = true;
    assert_plan(PG2, "");
}

static void test_a_candidate_retains_what_is_not_archived(void **state)
{
    struct site *site = *state;
    site->record.settings.slots_max_wal_bytes = SEGMENT(50);
    site->views[PG1].redo_lsn = SEGMENT(99);
    site_slot(site, PG2, "pgregent_pg1")->lsn = SEGMENT(60) + 40;
    assert_plan(PG2, "advance pgregent_pg1 99");
    site->world.unarchived_lsn = SEGMENT(60);
    assert_plan(PG2, "");
    site->world.unarchived_lsn = SEGMENT(70);
    assert_plan(PG2, "advance pgregent_pg1 70");
    site->world.unarchived_lsn = SEGMENT(100);
    assert_plan(PG2, "advance pgregent_pg1 99");
    site->world.unarchived_lsn = SEGMENT(59); /* Too late. */
    assert_plan(PG2, "advance pgregent_pg1 99");
    site->world.unarchived_lsn = SEGMENT(60);
    site->record.settings.slots_max_wal_bytes = SEGMENT(10);
    assert_plan(PG2, "advance pgregent_pg1 90");
}

static void test_the_slot_of_an_absent_standby_is_emptied_and_never_advanced(void **state)
{
    struct site *site = *state;
    struct slot *slot = site_slot(site, PG1, "pgregent_pg3");
    slot->is_active = false;
    site->world.now_ms += HOUR_MS;
    assert_plan(PG1, "");
    slot->has_xmin = true;
    assert_plan(PG1, "free pgregent_pg3");
    slot->has_xmin = false;
    site->views[PG1].lsn = SEGMENT(100 + 641);
    assert_plan(PG1, "drop pgregent_pg3; create pgregent_pg3");
    slot->lsn = 0;
    assert_plan(PG2, "drop pgregent_pg3");
}

static void test_the_limit_follows_the_free_space(void **state)
{
    struct site *site = *state;
    site_slot(site, PG1, "pgregent_pg3")->is_active = false;
    site->views[PG1].lsn = SEGMENT(100 + 6000);
    site->views[PG1].kept_bytes = SEGMENT(100);
    site->world.free_bytes[PG1] = SEGMENT(6100); /* Far beyond 10GB. */
    assert_plan(PG1, "");
    site->world.free_bytes[PG1] = SEGMENT(6099);
    assert_plan(PG1, "drop pgregent_pg3; create pgregent_pg3");
    site->views[PG1].is_bounded = true; /* The operator's limit holds until the disk is about to fill. */
    site->world.free_bytes[PG1] = SEGMENT(1600);
    assert_plan(PG1, "");
    site->world.free_bytes[PG1] = SEGMENT(1599);
    assert_plan(PG1, "drop pgregent_pg3; create pgregent_pg3");
    site->views[PG1].lsn = SEGMENT(200); /* pg_wal has that much anyway. */
    site->world.free_bytes[PG1] = 1;
    assert_plan(PG1, "");
}

static void test_a_returning_standby_gets_a_slot_that_retains_wal(void **state)
{
    struct site *site = *state;
    struct slot *slot = site_slot(site, PG1, "pgregent_pg3");
    *slot = (struct slot){.name = "pgregent_pg3", .idle_since_ms = site->world.now_ms};
    site->world.returning = NODE_BIT(PG3);
    assert_plan(PG1, ""); /* It may be about to connect. */
    site->world.now_ms += 1000;
    assert_plan(PG1, "drop pgregent_pg3; reserve pgregent_pg3");
    slot->lsn = SEGMENT(90);
    assert_plan(PG1, "");
    site->world.received[PG3] = SEGMENT(95);
    assert_plan(PG1, "advance pgregent_pg3 95");
    (void)strcpy(site->views[PG1].list, "pgregent_pg3"); /* Consumers would believe it. */
    assert_plan(PG1, "");
}

static void test_a_slot_follows_only_the_copy_of_its_node(void **state)
{
    struct site *site = *state;
    *site_slot(site, PG1, "pgregent_pg3") = (struct slot){.name = "pgregent_pg3", .lsn = SEGMENT(90)};
    *site_slot(site, PG1, "pg_basebackup_7") = (struct slot){.name = "pg_basebackup_7",
                                                             .is_active = true,
                                                             .is_temporary = true,
                                                             .is_clone = true,
                                                             .lsn = SEGMENT(95)};
    assert_plan(PG1, "");
    site->world.cloning = site->world.returning = NODE_BIT(PG3);
    assert_plan(PG1, "advance pgregent_pg3 95");
    struct slot *joiner = site_slot(site, PG1, "pgregent__join_pg4");
    joiner->lsn = SEGMENT(80);
    joiner->idle_since_ms = site->world.now_ms;
    assert_plan(PG1, ""); /* One of the two has finished its copy. */
    site->world.now_ms += HOUR_MS;
    assert_plan(PG1, "advance pgregent_pg3 95");
    site->world.cloning = 0;
    assert_plan(PG1, "advance pgregent__join_pg4 95");
    site->world.now_ms += 23 * HOUR_MS;
    assert_plan(PG1, "drop pgregent__join_pg4");
}

static void test_a_former_primary_gives_up_its_xmin_its_list_and_slots_in_the_way(void **state)
{
    struct site *site = *state;
    site_enable_cdc(site);
    site_slot(site, PG1, "pgregent_pg3")->has_xmin = true;
    site_slot(site, PG1, "carried")->kind = site_slot(site, PG2, "carried")->kind = SLOT_FAILOVER;
    site_slot(site, PG1, "left")->kind = SLOT_FAILOVER;
    site_slot(site, PG1, "left")->has_xmin = true;
    site_slot(site, PG1, "plain")->kind = SLOT_LOGICAL;
    site_slot(site, PG1, "plain")->has_xmin = true;
    site_remember(site);
    site_promote(site, PG2);
    site_remember(site);
    assert_plan(PG1, "drop carried; list ; drop pgregent_pg3; reserve pgregent_pg3");
    site->world.now_ms += HOUR_MS;
    assert_plan(PG1, "drop carried; drop left; drop plain; list ; drop pgregent_pg3; reserve pgregent_pg3");
}

static void test_only_copies_are_dropped_with_the_original(void **state)
{
    struct site *site = *state;
    (void)site_slot(site, PG1, "barman");
    (void)site_slot(site, PG3, "barman"); /* The operator's. */
    site_remember(site);
    (void)site_slot(site, PG2, "barman");
    site_drop(site, PG1, "barman");
    site_remember(site);
    assert_plan(PG2, "drop barman");
    assert_plan(PG3, "");
}

static void test_a_physical_slot_without_a_copy_is_created_again(void **state)
{
    struct site *site = *state;
    (void)site_slot(site, PG1, "barman");
    site_remember(site);
    site_promote(site, PG2);
    site_remember(site);
    assert_plan(PG2, "reserve barman");
}

static void test_leftovers_are_dropped_in_time(void **state)
{
    struct site *site = *state;
    (void)site_slot(site, PG2, "pgregent_removed");
    (void)site_slot(site, PG2, "pgregentcascade_pg3");
    (void)site_slot(site, PG2, "pg3");
    (void)site_slot(site, PG2, "local");
    assert_plan(PG2, "drop pgregent_removed");
    site->world.now_ms += HOUR_MS;
    assert_plan(PG2, "drop pgregent_removed; drop pgregentcascade_pg3; drop pg3");
}

static void test_the_primary_follows_a_cascading_standby(void **state)
{
    struct site *site = *state;
    site->world.upstreams[PG3] = PG2;
    site->views[PG1].lsn = SEGMENT(110);
    site_slot(site, PG1, "pgregent_pg3")->is_active = false;
    *site_slot(site, PG2, "pgregentcascade_pg3") =
        (struct slot){.name = "pgregentcascade_pg3", .is_active = true, .lsn = SEGMENT(108)};
    assert_plan(PG1, "advance pgregent_pg3 108");
}

static void test_slot_synchronization_is_helped_along(void **state)
{
    struct site *site = *state;
    site_enable_cdc(site);
    site->views[PG2].has_dbname = false;
    assert_plan(PG2, "attach pgregent_pg2");
    *site_slot(site, PG1, "cdc") = (struct slot){.name = "cdc", .kind = SLOT_FAILOVER, .is_active = true};
    *site_slot(site, PG2, "cdc") =
        (struct slot){.name = "cdc", .kind = SLOT_FAILOVER, .is_synced = true, .is_temporary = true};
    assert_plan(PG1, "snapshot ");
}

static void test_a_pause_allows_only_the_slots_that_standbys_wait_for(void **state)
{
    struct site *site = *state;
    site->record.paused = true;
    (void)site_slot(site, PG2, "pgregent_removed");
    site_drop(site, PG1, "pgregent_pg3");
    assert_plan(PG1, "create pgregent_pg3");
    assert_plan(PG2, "");
    site->record.settings.acks = 2;
    assert_plan(PG1, "");
}

static void test_mode_off_takes_everything_back(void **state)
{
    struct site *site = *state;
    site_enable_cdc(site);
    site->record.settings.slots_mode = SLOTS_OFF;
    site_slot(site, PG1, "pgregent_pg3")->is_active = false;
    assert_plan(PG1, "drop pgregent_pg3; list ");
    assert_plan(PG2, "drop pgregent_pg1; drop pgregent_pg3; attach ");
    site->record.settings.acks = 2; /* R9 */
    assert_plan(PG1, "list ");
    assert_plan(PG2, "drop pgregent_pg1; drop pgregent_pg3");
}

/* pg2 replaces pg1, whose logical slot @name is at segment 100, and has a new slot of that name. */
static struct slot *lose_and_create_again(struct site *site, const char *name, enum slot_kind kind)
{
    struct slot *old = site_slot(site, PG1, name);
    *old = (struct slot){.kind = kind, .decoder = 7, .has_xmin = true, .lsn = old->lsn};
    (void)snprintf(old->name, sizeof old->name, "%s", name);
    site_remember(site);
    site_promote(site, PG2);
    site_end_timeline(site, SEGMENT(100) + 800);
    struct slot *again = site_slot(site, PG2, name);
    *again = *old;
    again->lsn = SEGMENT(100) + 1600;
    site_remember(site);
    return again;
}

static bool drops(struct site *site, uint32_t node, const char *name)
{
    char words[80];
    (void)snprintf(words, sizeof words, "drop %s", name);
    return strstr(plan_for(site, node), words) != NULL;
}

static void test_a_slot_left_behind_stays_bounded_beside_its_namesake(void **state)
{
    struct site *site = *state;
    (void)lose_and_create_again(site, "cdc", SLOT_LOGICAL);
    assert_false(drops(site, PG1, "cdc"));
    site_promote(site, PG3); /* pg1 is no longer the last primary, */
    site_end_timeline(site, SEGMENT(100) + 2400);
    site_remember(site);
    site->world.wall_ms += 25 * HOUR_MS; /* and the loss is no longer reported. */
    site->world.now_ms += HOUR_MS;
    site_remember(site);
    assert_true(drops(site, PG1, "cdc") && drops(site, PG2, "cdc"));
    site_slot(site, PG2, "cdc")->lsn = SEGMENT(100) + 3200; /* Created again on the standby. */
    assert_false(drops(site, PG2, "cdc"));
}

static void test_a_slot_left_behind_makes_way_only_for_its_own_consumer(void **state)
{
    struct site *site = *state;
    site_enable_cdc(site);
    struct slot *again = lose_and_create_again(site, "cdc", SLOT_FAILOVER);
    assert_true(drops(site, PG1, "cdc"));
    again->decoder++;
    assert_false(drops(site, PG1, "cdc"));
}

static void test_a_copy_that_an_operator_has_replaced_is_left_alone(void **state)
{
    struct site *site = *state;
    site->world.is_memo_current = true;
    site_slot(site, PG1, "barman")->lsn = SEGMENT(99);
    site_remember(site);
    site_slot(site, PG2, "barman")->lsn = site_slot(site, PG3, "barman")->lsn = SEGMENT(97) + 40;
    site_remember(site);
    site_slot(site, PG2, "barman")->lsn = SEGMENT(98); /* By a leader that has died. */
    site_slot(site, PG3, "barman")->lsn = SEGMENT(98) + 40;
    assert_plan(PG2, "advance barman 99");
    assert_plan(PG3, "");
    site->world.now_ms += HOUR_MS;
    site_remember(site);
    site_drop(site, PG1, "barman");
    site_remember(site);
    assert_plan(PG2, "drop barman");
    assert_plan(PG3, "");
}

static void test_a_copy_is_made_again_for_an_original_that_was(void **state)
{
    struct site *site = *state;
    struct slot *original = site_slot(site, PG1, "barman");
    site_remember(site);
    (void)site_slot(site, PG2, "barman");
    site_remember(site);
    original->lsn = site->views[PG2].redo_lsn = SEGMENT(98) + 40;
    assert_plan(PG2, "");
    site_remember(site);
    assert_plan(PG2, "drop barman; reserve barman");
    original->kind = SLOT_LOGICAL;
    site_remember(site);
    assert_plan(PG2, "drop barman");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_cluster_in_order_is_left_alone),
        TEST(test_an_unbounded_cluster_without_slots_gets_none_until_it_has_a_limit),
        TEST(test_a_copy_passes_neither_the_original_nor_replay),
        TEST(test_copies_are_bounded_and_the_original_is_not_touched),
        TEST(test_a_candidate_retains_what_is_not_archived),
        TEST(test_the_slot_of_an_absent_standby_is_emptied_and_never_advanced),
        TEST(test_the_limit_follows_the_free_space),
        TEST(test_a_returning_standby_gets_a_slot_that_retains_wal),
        TEST(test_a_slot_follows_only_the_copy_of_its_node),
        TEST(test_a_former_primary_gives_up_its_xmin_its_list_and_slots_in_the_way),
        TEST(test_only_copies_are_dropped_with_the_original),
        TEST(test_a_physical_slot_without_a_copy_is_created_again),
        TEST(test_leftovers_are_dropped_in_time),
        TEST(test_the_primary_follows_a_cascading_standby),
        TEST(test_slot_synchronization_is_helped_along),
        TEST(test_a_pause_allows_only_the_slots_that_standbys_wait_for),
        TEST(test_mode_off_takes_everything_back),
        TEST(test_a_slot_left_behind_stays_bounded_beside_its_namesake),
        TEST(test_a_slot_left_behind_makes_way_only_for_its_own_consumer),
        TEST(test_a_copy_that_an_operator_has_replaced_is_left_alone),
        TEST(test_a_copy_is_made_again_for_an_original_that_was),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
