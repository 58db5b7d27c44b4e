/* When the leader begins a survey, a backup or a test restore. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "base/clock.h"
#include "base/timestamp.h"
#include "cluster/schedule_zone.h"
#include "controller/reconcilers/backups/internal.h"

#define DAY       ((int64_t)DAY_MS)
#define HOUR      ((int64_t)HOUR_MS)
#define MINUTE    ((int64_t)MINUTE_MS)
#define MIDNIGHT  (20819 * DAY) /* 2027-01-01 */
#define SLOT      (MIDNIGHT + 2 * HOUR)
#define LABEL(ms) PHRASE("%lld", (long long)(ms))

enum { EPOCH = 7 };

static json_t *memo;
static json_int_t serial;

static void put(const char *key, int64_t number)
{
    json_put_number(memo, key, (uint64_t)number);
}

static json_t *list_backups(void)
{
    return json_object_get(json_object_get(memo, "catalog"), "backups");
}

static void add_backup(const char *type, int64_t started_ms, bool is_usable)
{
    (void)json_array_append_new(list_backups(),
                                json_pack("{s:s, s:s, s:I, s:I, s:b}", "label", LABEL(started_ms), "type",
                                          type, "started_ms", (json_int_t)started_ms, "finished_ms",
                                          (json_int_t)started_ms, "usable", is_usable));
}

static void prove(int64_t started_ms)
{
    (void)json_object_set_new(memo, "proven", json_pack("{s:s}", "backup", LABEL(started_ms)));
}

static void end_task(const char *kind, int64_t time_ms, bool has_succeeded)
{
    (void)json_object_set_new(json_object_get(memo, "last"), kind,
                              json_pack("{s:I, s:I, s:i, s:o*}", "id", ++serial, "time_ms",
                                        (json_int_t)time_ms, "epoch", EPOCH, "problem",
                                        has_succeeded ? NULL : json_object()));
}

static const char *find(int64_t now_ms, uint32_t epoch)
{
    for (const char *const *kind = (const char *[]){"survey", "backup", "proof", NULL}; *kind != NULL;
         kind++) {
        if (due_is_now(memo, *kind, now_ms, epoch)) {
            return *kind;
        }
    }
    return "";
}

static const char *find_after_survey(int64_t now_ms)
{
    end_task("survey", now_ms, true);
    return find(now_ms, EPOCH);
}

static void expect_from(int64_t time_ms, const char *kind)
{
    assert_string_equal(find_after_survey(time_ms - 1), "");
    assert_string_equal(find_after_survey(time_ms), kind);
}

/* The default schedule. A full backup began at SLOT, and was proven. */
static int set_up(void **state)
{
    static struct core core;
    json_t *holder = json_pack("{s:{s:s}}", "shown", "location", "/repo");
    (void)state;
    core.wall_ms = MIDNIGHT;
    memo = schedule_adopt(NULL, holder, &core);
    json_decref(holder);
    (void)json_object_update_new(memo,
                                 json_pack("{s:{s:[]}, s:{}, s:{}}", "catalog", "backups", "last", "wanted"));
    add_backup("full", SLOT, true);
    end_task("backup", SLOT + MINUTE, true);
    end_task("proof", SLOT + 2 * MINUTE, true);
    prove(SLOT);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    json_decref(memo);
    return 0;
}

static void test_four_weeks_of_the_default_schedule(void **state)
{
    char types[32] = "";
    unsigned proofs = 0;
    (void)state;
    for (int64_t now_ms = SLOT + 5 * MINUTE; now_ms < SLOT + 28 * DAY + HOUR; now_ms += 5 * MINUTE) {
        const char *kind = find_after_survey(now_ms);
        if (strcmp(kind, "backup") == 0) {
            const bool is_full = due_is_full(memo, now_ms, false);
            assert_int_equal(now_ms % DAY, 2 * HOUR);
            types[strlen(types)] = is_full ? 'F' : '.';
            add_backup(is_full ? "full" : "diff", now_ms + 3000, true);
        }
        if (*kind != '\0') {
            end_task(kind, now_ms + MINUTE, true);
        }
        proofs += strcmp(kind, "proof") == 0;
    }
    assert_string_equal(types, "......F......F......F......F");
    assert_int_equal(proofs, 4);
}

static void test_slots_lie_on_both_sides_of_the_named_time(void **state)
{
    (void)state;
    put("every_ms", 6 * HOUR);
    put("at_ms", MIDNIGHT + 30 * DAY + 3 * HOUR + 30 * MINUTE);
    expect_from(MIDNIGHT + 3 * HOUR + 30 * MINUTE, "backup");
    end_task("backup", MIDNIGHT + 4 * HOUR, true);
    expect_from(MIDNIGHT + 9 * HOUR + 30 * MINUTE, "backup");
}

/* @expected has the days and times in UTC at which backups begin, in three intervals or days after @from. */
static void expect_in_berlin(const char *start, int64_t every_ms, const char *from, const char *expected)
{
    char begun[PHRASE_SIZE] = "", text[CLOCK_TEXT_SIZE];
    int64_t at_ms, from_ms;
    assert_true(timestamp_parse(start, &at_ms) && timestamp_parse(from, &from_ms));
    json_t *named = json_pack("{s:s, s:I}", "name", "Europe/Berlin", "at_ms", (json_int_t)at_ms);
    (void)json_object_set_new(memo, "zone", schedule_zone_describe(named, at_ms));
    json_decref(named);
    put("at_ms", at_ms);
    put("every_ms", every_ms);
    end_task("backup", from_ms, true);
    for (int64_t now_ms = from_ms; now_ms < from_ms + 3 * (every_ms < DAY ? every_ms : DAY);
         now_ms += MINUTE) {
        if (due_is_now(memo, "backup", now_ms, EPOCH)) {
            text_join(begun, sizeof begun, " ", PHRASE("%.8s", clock_format(now_ms, text, sizeof text) + 8));
            end_task("backup", now_ms + MINUTE, true);
        }
    }
    assert_string_equal(begun, expected);
}

static void test_a_schedule_follows_daylight_saving_time(void **state)
{
    (void)state;
    expect_in_berlin("2027-01-05T03:30+01", DAY, "2027-03-26T12:00Z", "27T02:30 28T01:30 29T01:30");
    expect_in_berlin("2027-07-05T03:30+02", DAY, "2027-10-29T12:00Z", "30T01:30 31T02:30 01T02:30");
    /* The skipped hour, and the repeated one. */
    expect_in_berlin("2027-01-05T02:30+01", DAY, "2027-03-26T12:00Z", "27T01:30 28T01:00 29T00:30");
    expect_in_berlin("2027-01-05T02:30+01", DAY, "2027-10-29T12:00Z", "30T00:30 31T00:30 01T01:30");
    expect_in_berlin("2027-01-05T03:30+01", 7 * DAY, "2027-03-28T12:00Z", "30T01:30");
    expect_in_berlin("2027-01-05T03:30+01", 12 * HOUR, "2027-10-30T12:00Z", "30T13:30 31T02:30 31T14:30");
    expect_in_berlin("2027-01-05T03:30+01", HOUR, "2027-10-31T00:00Z", "31T00:30 31T01:30 31T02:30");
}

static void test_missed_slots_are_made_up_for_once(void **state)
{
    (void)state;
    assert_string_equal(find_after_survey(SLOT + 3 * DAY + 5 * HOUR), "backup");
    end_task("backup", SLOT + 3 * DAY + 6 * HOUR, true);
    expect_from(SLOT + 4 * DAY, "backup");
}

static void test_a_failed_backup_is_retried_after_ten_minutes_or_the_interval(void **state)
{
    (void)state;
    end_task("backup", SLOT + HOUR, false);
    expect_from(SLOT + HOUR + 10 * MINUTE, "backup");
    put("every_ms", MINUTE);
    expect_from(SLOT + HOUR + MINUTE, "backup");
}

static void test_a_gap_calls_for_a_full_backup(void **state)
{
    (void)state;
    (void)json_array_clear(list_backups());
    add_backup("full", SLOT, false);
    assert_null(due_newest_backup(memo, false));
    expect_from(SLOT + 11 * MINUTE, "backup");
    add_backup("diff", SLOT + HOUR, true);
    add_backup("diff", SLOT + 2 * HOUR, false);
    assert_ptr_equal(due_newest_backup(memo, false), json_array_get(list_backups(), 1));
    assert_true(due_is_full(memo, SLOT + 3 * HOUR, false));
}

static void test_setup_has_ten_minutes_to_ask_for_the_first_backup(void **state)
{
    (void)state;
    (void)json_array_clear(list_backups());
    (void)json_object_clear(json_object_get(memo, "last"));
    assert_string_equal(find(MIDNIGHT, 0), "survey");
    expect_from(MIDNIGHT + 10 * MINUTE, "backup");
    add_backup("full", MIDNIGHT - DAY, true); /* Nothing is proven before this cluster has tried a backup. */
    expect_from(SLOT, "backup");
    end_task("backup", SLOT, true);
    assert_string_equal(find_after_survey(SLOT), "proof");
}

static void test_without_intervals_only_requests_count(void **state)
{
    const int64_t now_ms = SLOT + 100 * DAY;
    (void)state;
    put("every_ms", 0);
    put("prove_every_ms", 0);
    end_task("backup", SLOT, false);
    assert_string_equal(find_after_survey(now_ms), "");
    for (const char *const *kind = (const char *[]){"proof", "backup", "survey", NULL}; *kind != NULL;
         kind++) {
        schedule_want(memo, *kind); /* Each goes before the former. */
        assert_string_equal(find(now_ms, EPOCH), *kind);
    }
    assert_false(due_is_full(memo, SLOT + HOUR, false));
    schedule_want(memo, "full");
    assert_true(due_is_full(memo, SLOT + HOUR, false));
}

static void test_a_failed_proof_is_retried_after_six_hours_or_a_new_backup(void **state)
{
    (void)state;
    end_task("proof", SLOT + HOUR, false);
    expect_from(SLOT + 7 * HOUR, "proof");
    end_task("backup", SLOT + 2 * HOUR, false);
    assert_string_equal(find_after_survey(SLOT + 2 * HOUR), "");
    end_task("backup", SLOT + 3 * HOUR, true);
    assert_string_equal(find_after_survey(SLOT + 3 * HOUR), "proof");
}

static void test_surveys(void **state)
{
    const int64_t last_ms = SLOT + HOUR;
    (void)state;
    end_task("survey", last_ms, true);
    assert_string_equal(find(last_ms + HOUR - 1, EPOCH), "");
    assert_string_equal(find(last_ms + HOUR, EPOCH), "survey");
    assert_string_equal(find(last_ms, EPOCH + 1), "survey");
    assert_string_equal(find(last_ms, 0), "");
    assert_string_equal(find(last_ms - MINUTE, EPOCH), "survey"); /* The clock was set back. */
    end_task("survey", last_ms, false);
    assert_string_equal(find(last_ms + MINUTE - 1, EPOCH), "");
    assert_string_equal(find(last_ms + MINUTE, EPOCH), "survey");
}

static void test_a_slow_clock_repeats_no_backup(void **state)
{
    (void)state;
    assert_string_equal(find_after_survey(SLOT - MINUTE), ""); /* A new leader's */
    assert_string_equal(find_after_survey(SLOT), "");
    add_backup("diff", SLOT - HOUR, true); /* A node's */
    end_task("backup", SLOT + DAY + MINUTE, true);
    expect_from(SLOT + 2 * DAY, "backup");
}

static void test_a_clock_that_was_a_year_ahead_does_not_stop_the_schedule(void **state)
{
    (void)state;
    end_task("backup", SLOT + 365 * DAY, true);
    end_task("proof", SLOT + 365 * DAY, true);
    assert_string_equal(find_after_survey(SLOT + DAY), "backup");
    end_task("backup", SLOT + DAY, true);
    assert_string_equal(find_after_survey(SLOT + DAY), "proof");
    end_task("proof", SLOT + DAY, true);
    expect_from(SLOT + 2 * DAY, "backup");
}

static json_t *find_last(const char *kind)
{
    return json_object_get(json_object_get(memo, "last"), kind);
}

static void fail_task(const char *kind, int64_t time_ms, const char *code)
{
    end_task(kind, time_ms, false);
    (void)json_object_set_new(json_object_get(find_last(kind), "problem"), "reason_code", json_string(code));
}

static void note_damage(const char *kind, const char *name)
{
    json_t *damage = json_pack("{s:s}", kind, name);
    schedule_note_damage(memo, damage);
    json_decref(damage);
}

/* Of a survey with that @id. It takes over @catalog. */
static void note_catalog(json_t *catalog, uint64_t id)
{
    json_t *result = json_pack("{s:o}", "catalog", catalog);
    (void)json_object_clear(json_object_get(memo, "wanted"));
    schedule_note_catalog(memo, result, id);
    json_decref(result);
}

static void test_a_test_restore_holds_up_nothing(void **state)
{
    (void)state;
    (void)json_object_set_new(memo, "proof_task", json_pack("{s:s}", "kind", "proof"));
    assert_true(due_is_now(memo, "backup", SLOT + 8 * DAY, EPOCH));
    (void)json_object_set_new(memo, "task", json_pack("{s:s}", "kind", "backup"));
    assert_true(due_is_now(memo, "survey", SLOT + 8 * DAY, EPOCH));
    assert_false(due_is_now(memo, "backup", SLOT + 8 * DAY, EPOCH));
}

static void test_a_test_restore_of_an_older_leader_is_not_begun_again(void **state)
{
    (void)state;
    schedule_want(memo, "proof");
    assert_string_equal(find_after_survey(SLOT + HOUR), "proof");
    (void)json_object_set_new(memo, "task", json_pack("{s:s}", "kind", "proof"));
    assert_string_equal(find_after_survey(SLOT + HOUR), "");
}

static void test_a_proof_ends_with_its_backup_and_with_a_restore(void **state)
{
    (void)state;
    assert_non_null(due_find_proof(memo));
    put("restored", 5);
    assert_null(due_find_proof(memo));
    put("restored", 0);
    add_backup("full", SLOT + 3 * MINUTE, true);
    end_task("backup", SLOT + 4 * MINUTE, true);
    assert_string_equal(find_after_survey(SLOT + 4 * MINUTE), "");
    (void)json_array_remove(list_backups(), 0);
    assert_null(due_find_proof(memo));
    assert_string_equal(find_after_survey(SLOT + 4 * MINUTE), "proof");
}

static void test_bad_pages_everywhere_get_one_backup_in_each_slot(void **state)
{
    (void)state;
    add_backup("full", SLOT + HOUR, false);
    (void)json_object_set_new(json_array_get(list_backups(), 1), "has_bad_pages", json_true());
    fail_task("backup", SLOT + HOUR, "backup_bad_page");
    expect_from(SLOT + DAY, "backup");
    assert_false(due_is_full(memo, SLOT + DAY, true));
    assert_true(due_is_full(memo, SLOT + DAY, false));
}

static void test_a_second_damaged_backup_is_not_replaced_before_its_time(void **state)
{
    (void)state;
    note_damage("backup", LABEL(SLOT));
    (void)json_object_clear(json_object_get(memo, "wanted"));
    fail_task("proof", SLOT + 2 * MINUTE, "backup_damaged");
    expect_from(SLOT + 11 * MINUTE, "backup");
    (void)json_object_set_new(find_last("proof"), "has_failed_before", json_true());
    expect_from(SLOT + DAY, "backup");
}

static void test_a_damaged_backup_is_withdrawn_even_by_a_survey_that_began_earlier(void **state)
{
    (void)state;
    add_backup("full", SLOT + HOUR, true);
    json_t *stale = json_deep_copy(json_object_get(memo, "catalog"));
    (void)json_object_set_new(stale, "damaged", json_object());
    note_damage("backup", LABEL(SLOT));
    assert_null(due_find_proof(memo));
    assert_int_equal(json_count_at(json_object_get(memo, "catalog"), "from_ms"), SLOT + HOUR);
    note_catalog(json_deep_copy(stale), json_count_at(memo, "serial") - 1);
    assert_false(json_flag_at(json_array_get(list_backups(), 0), "usable"));
    assert_string_equal(find_after_survey(SLOT + HOUR), "survey");
    note_catalog(stale, json_count_at(memo, "serial") + 1);
    assert_int_equal(json_object_size(json_object_get(memo, "damaged")), 0);
    assert_string_equal(find_after_survey(SLOT + 3 * MINUTE), "proof");
}

static void test_a_damaged_segment_withdraws_the_backups_before_it(void **state)
{
    (void)state;
    add_backup("diff", SLOT + HOUR, true);
    (void)json_object_set_new(json_array_get(list_backups(), 1), "first_segment",
                              json_string("000000020000000000000009"));
    note_damage("segment", "000000010000000000000008");
    assert_int_equal(json_count_at(json_object_get(memo, "catalog"), "from_ms"), SLOT + HOUR);
    note_damage("segment", "000000020000000000000009");
    assert_int_equal(json_count_at(json_object_get(memo, "catalog"), "from_ms"), 0);
    assert_null(due_newest_backup(memo, false));
}

static void test_a_full_backup_counts_until_it_expires_even_if_a_survey_lists_only_later_ones(void **state)
{
    (void)state;
    for (json_int_t from_ms = SLOT; from_ms <= SLOT + HOUR; from_ms += HOUR) {
        note_catalog(json_pack("{s:I, s:[{s:s, s:I, s:b}]}", "from_ms", from_ms, "backups", "type", "diff",
                               "finished_ms", (json_int_t)(SLOT + DAY), "usable", true),
                     1);
        assert_int_equal(due_is_full(memo, SLOT + DAY, false), from_ms != SLOT);
        assert_int_equal(due_find_proof(memo) == NULL, from_ms != SLOT);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_four_weeks_of_the_default_schedule),
        TEST(test_slots_lie_on_both_sides_of_the_named_time),
        TEST(test_a_schedule_follows_daylight_saving_time),
        TEST(test_missed_slots_are_made_up_for_once),
        TEST(test_a_failed_backup_is_retried_after_ten_minutes_or_the_interval),
        TEST(test_a_gap_calls_for_a_full_backup),
        TEST(test_setup_has_ten_minutes_to_ask_for_the_first_backup),
        TEST(test_without_intervals_only_requests_count),
        TEST(test_a_failed_proof_is_retried_after_six_hours_or_a_new_backup),
        TEST(test_surveys),
        TEST(test_a_slow_clock_repeats_no_backup),
        TEST(test_a_clock_that_was_a_year_ahead_does_not_stop_the_schedule),
        TEST(test_a_test_restore_holds_up_nothing),
        TEST(test_a_test_restore_of_an_older_leader_is_not_begun_again),
        TEST(test_a_proof_ends_with_its_backup_and_with_a_restore),
        TEST(test_bad_pages_everywhere_get_one_backup_in_each_slot),
        TEST(test_a_second_damaged_backup_is_not_replaced_before_its_time),
        TEST(test_a_damaged_backup_is_withdrawn_even_by_a_survey_that_began_earlier),
        TEST(test_a_damaged_segment_withdraws_the_backups_before_it),
        TEST(test_a_full_backup_counts_until_it_expires_even_if_a_survey_lists_only_later_ones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
