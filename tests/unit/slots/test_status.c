#include <stdio.h>
#include <string.h>

#include "controller/reconcilers/slots/status.h"
#include "tests/unit/slots/world.h"

/* "": it is not barred. */
static const char *bar(const struct site *site, uint32_t candidate)
{
    static char text[736];
    struct kept_problem why;
    if (!slots_bar_switchover(&site->world, candidate, &why)) {
        return "";
    }
    assert_string_equal(why.code, "slot_left_behind");
    return problem_join(problem_borrow(&why), text, sizeof text);
}

/* The messages, each followed by a semicolon. */
static const char *problems(const struct site *site)
{
    static char text[2048];
    struct reconciler_report report;
    report_init(&report);
    slots_report(&site->world, &report);
    text[0] = '\0';
    for (size_t i = 0; i < json_array_size(report.problems); i++) {
        size_t used = strlen(text);
        (void)snprintf(text + used, sizeof text - used, "%s;",
                       json_string_value(json_object_get(json_array_get(report.problems, i), "message")));
    }
    report_release(&report);
    return text;
}

static void test_a_physical_slot_in_use_needs_a_copy_in_its_segment_or_before(void **state)
{
    struct site *site = *state;
    struct slot *original = site_slot(site, PG1, "barman");
    site_slot(site, PG2, "barman")->lsn = SEGMENT(100) + 500;
    site_slot(site, PG3, "barman")->lsn = SEGMENT(101);
    assert_string_equal(problems(site),
                        "replication slot \"barman\" would be left behind by a promotion of pg3;");
    assert_string_equal(bar(site, PG3), "");
    original->is_active = true;
    assert_string_equal(bar(site, PG2), "");
    assert_non_null(strstr(bar(site, PG3), "pg3 does not retain the WAL"));
    assert_non_null(strstr(bar(site, PG3), "slots.ignore"));
}

static void test_a_failover_slot_needs_a_synced_persistent_valid_copy(void **state)
{
    struct site *site = *state;
    site_enable_cdc(site);
    site_slot(site, PG1, "cdc")->kind = SLOT_FAILOVER;
    assert_string_not_equal(bar(site, PG2), "");
    struct slot *copy = site_slot(site, PG2, "cdc");
    copy->kind = SLOT_FAILOVER;
    for (unsigned bits = 0; bits < 8; bits++) {
        copy->is_synced = (bits & 1) == 0;
        copy->is_temporary = (bits & 2) != 0;
        copy->is_invalid = (bits & 4) != 0;
        assert_int_equal(bar(site, PG2)[0] == '\0', bits == 0);
    }
    site->world.views[PG2] = NULL;
    assert_string_not_equal(bar(site, PG2), "");
    site->record.settings.slots_mode = SLOTS_OFF;
    assert_string_equal(bar(site, PG2), "");
}

static void test_a_plain_logical_slot_is_reported_and_bars_nothing(void **state)
{
    struct site *site = *state;
    site_slot(site, PG1, "changes")->kind = SLOT_LOGICAL;
    site_remember(site);
    assert_string_equal(bar(site, PG2), "");
    assert_string_equal(problems(site),
                        "replication slot \"changes\" would be left behind by a promotion of pg2, pg3;");
    site_promote(site, PG2);
    site_remember(site);
    assert_string_equal(problems(site),
                        "replication slot \"changes\" was left behind when pg2 became the primary;"
                        "replication slot \"changes\" on pg1 is not in use and retains 0 MB of WAL;");

    struct reconciler_report report;
    site_slot(site, PG1, "changes")->is_active = true;
    report_init(&report);
    slots_report(&site->world, &report);
    assert_non_null(strstr(json_string_value(json_object_get(json_array_get(report.problems, 0), "detail")),
                           "reads from standby pg1"));
    report_release(&report);
}

static void test_copies_that_are_no_longer_synchronized_are_reported(void **state)
{
    struct site *site = *state;
    site->world.unsynchronized = NODE_BIT(PG2) | NODE_BIT(PG3);
    site_slot(site, PG2, "cdc")->is_synced = true;
    assert_string_equal(problems(site), "pg2 has stopped synchronizing failover slots;");
}

static void test_a_namesake_on_the_new_primary_does_not_hide_a_loss(void **state)
{
    static const char *const names[] = {"copied", "early", "elsewhere", "late"};
    struct site *site = *state;
    site->world.wall_ms = HOUR_MS;
    for (size_t i = 0; i < 4; i++) {
        site_slot(site, PG1, names[i])->kind = SLOT_FAILOVER;
        site_slot(site, PG1, names[i])->decoder = 7;
        *site_slot(site, PG2, names[i]) = *site_slot(site, PG1, names[i]);
    }
    site_remember(site);
    site_promote(site, PG2);
    site_end_timeline(site, SEGMENT(100) + 800);
    site_slot(site, PG2, "copied")->is_synced = site_slot(site, PG2, "elsewhere")->is_synced = true;
    site_slot(site, PG2, "copied")->lsn = site_slot(site, PG2, "late")->lsn = SEGMENT(100) + 1600;
    site_slot(site, PG2, "elsewhere")->decoder++;
    for (unsigned hours = 0; hours <= 24; hours += 12, site->world.wall_ms += 12 * HOUR_MS) {
        site_remember(site);
        for (size_t i = 0; i < 4; i++) {
            char words[80];
            (void)snprintf(words, sizeof words, "\"%s\" was left behind", names[i]);
            assert_int_equal(strstr(problems(site), words) != NULL, i >= 2 && hours < 24);
        }
    }
}

static void test_a_namesake_on_a_standby_is_no_copy(void **state)
{
    struct site *site = *state;
    site_enable_cdc(site);
    site_slot(site, PG1, "orders")->is_active = site_slot(site, PG2, "orders")->is_active = true;
    assert_non_null(strstr(bar(site, PG2), "another slot of that name"));
    site_slot(site, PG1, "orders")->kind = site_slot(site, PG2, "orders")->kind = SLOT_FAILOVER;
    assert_non_null(strstr(bar(site, PG2), "another slot of that name"));
    site_slot(site, PG2, "orders")->is_synced = true;
    assert_string_equal(bar(site, PG2), "");
    site_slot(site, PG1, "orders")->decoder++;
    assert_non_null(strstr(bar(site, PG2), "no usable copy"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_physical_slot_in_use_needs_a_copy_in_its_segment_or_before),
        TEST(test_a_failover_slot_needs_a_synced_persistent_valid_copy),
        TEST(test_a_plain_logical_slot_is_reported_and_bars_nothing),
        TEST(test_copies_that_are_no_longer_synchronized_are_reported),
        TEST(test_a_namesake_on_the_new_primary_does_not_hide_a_loss),
        TEST(test_a_namesake_on_a_standby_is_no_copy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
