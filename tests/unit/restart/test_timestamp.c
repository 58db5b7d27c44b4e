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

#define OWN_ZONE "CET-1CEST,M3.5.0,M10.5.0/3"

/* In Central Europe. @expected: UTC, or what is wrong. */
static void expect(const char *now, const char *text, const char *expected)
{
    static const char *const faults[] = {[TIMESTAMP_INVALID] = "invalid",
                                         [TIMESTAMP_SKIPPED] = "skipped",
                                         [TIMESTAMP_AMBIGUOUS] = "ambiguous",
                                         [TIMESTAMP_ABBREVIATION] = "abbreviation",
                                         [TIMESTAMP_POSIX_ZONE] = "posix"};
    char formatted[CLOCK_TEXT_SIZE];
    int64_t now_ms, at_ms;
    assert_true(timestamp_parse(now, &now_ms));
    enum timestamp_result result = timestamp_resolve(text, now_ms, &at_ms);
    const char *got =
        result == TIMESTAMP_OK ? clock_format(at_ms, formatted, sizeof formatted) : faults[result];
    if (strcmp(got, expected) != 0) {
        fail_msg("\"%s\": %s, not %s", text, got, expected);
    }
}

static void test_forms(void **state)
{
    static const char *const cases[][2] = {
        {"2027-01-31T02:30:00Z", "2027-01-31T02:30:00.000Z"},
        {"2027-01-31t02:30:05.12345z", "2027-01-31T02:30:05.123Z"},
        {"2027-01-31 02:30:00+01", "2027-01-31T01:30:00.000Z"},
        {"2027-01-31 02:30 -0330", "2027-01-31T06:00:00.000Z"},
        {"2027-01-31T02:30+05:45", "2027-01-30T20:45:00.000Z"},
        {"2028-02-29 02:30 UTC", "2028-02-29T02:30:00.000Z"},
        {"2027-01-31 02:30", "2027-01-31T01:30:00.000Z"},
        {"2027-07-31 02:30", "2027-07-31T00:30:00.000Z"},
        {"13:01", "2026-12-31T12:01:00.000Z"},
        {"13:00", "2027-01-01T12:00:00.000Z"},
        {"2:30", "2027-01-01T01:30:00.000Z"},
        {"00:30+13:00", "2027-01-01T11:30:00.000Z"},
        {"+1h30m", "2026-12-31T13:30:00.000Z"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        expect("2026-12-31T12:00Z", cases[i][0], cases[i][1]);
    }
}

static void test_nonsense_is_refused(void **state)
{
    static const char *const cases[] = {"",
                                        "tomorrow",
                                        "2027-01-31",
                                        "2027-02-29 02:30",
                                        "2027-00-10 02:30",
                                        "2027-03-00 02:30",
                                        "24:00",
                                        "02:60",
                                        "02:3",
                                        "02:305",
                                        "02:30:00.",
                                        "02:30 pm",
                                        "02:30 Mars/Olympus",
                                        "02:30 ../x",
                                        "02:30 Europe",
                                        "02:30 PM +01",
                                        "02:30+01:",
                                        "02:30 ",
                                        "1969-12-31 23:59Z",
                                        "9999-12-31 23:59-01",
                                        "+5",
                                        "+",
                                        "-1h",
                                        "+9999999d"};
    int64_t at_ms;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        expect("2026-12-31T12:00Z", cases[i], "invalid");
    }
    assert_false(timestamp_parse("2027-01-31 02:30", &at_ms));
    assert_false(timestamp_parse("02:30Z", &at_ms));
}

static void test_a_clock_change_is_not_guessed(void **state)
{
    (void)state;
    expect("2027-03-27T20:00Z", "02:30", "skipped");
    expect("2027-03-27T20:00Z", "03:00", "2027-03-28T01:00:00.000Z");
    expect("2027-03-28T20:00Z", "02:30", "2027-03-29T00:30:00.000Z");
    expect("2027-10-30T20:00Z", "2027-10-31 02:30", "ambiguous");
    expect("2027-10-30T20:00Z", "02:30+02:00", "2027-10-31T00:30:00.000Z");
}

static void test_zones(void **state)
{
    static const char *const cases[][2] = {
        {"03:30 Asia/Tokyo", "2026-12-31T18:30:00.000Z"},
        {"03:30 america/new_york", "2027-01-01T08:30:00.000Z"},
        {"00:30 Pacific/Kiritimati", "2027-01-01T10:30:00.000Z"},
        {"03:30 Etc/UTC", "2027-01-01T03:30:00.000Z"},
        {"03:30 GMT+0000", "2027-01-01T03:30:00.000Z"},
        {"03:30+1", "2027-01-01T02:30:00.000Z"},
        {"03:30 JST", "2026-12-31T18:30:00.000Z"},
        {"2027-01-31 14:05 EST", "2027-01-31T19:05:00.000Z"},
        {"2027-07-31 14:05 BST", "2027-07-31T13:05:00.000Z"},
        {"2027-10-31 02:30 CEST", "2027-10-31T00:30:00.000Z"},
        {"2027-10-31 02:30 CET", "2027-10-31T01:30:00.000Z"},
        {"2027-11-07 01:30 EDT", "2027-11-07T05:30:00.000Z"},
        {"2027-11-07 01:30 America/New_York", "ambiguous"},
        {"2027-03-14 02:30 America/New_York", "skipped"},
        {"03:30 IST", "abbreviation"},
        {"03:30 CST", "abbreviation"},
        {"2027-07-31 14:05 CET", "abbreviation"},
        {"2027-01-31 14:05 CEST", "abbreviation"},
        {"03:30 UTC+1", "posix"},
        {"03:30 utc -05:00", "posix"},
        {"03:30 GMT+0100", "posix"},
        {"03:30 Etc/GMT+1", "posix"},
        {"03:30 UTC1", "posix"},
    };
    int64_t at_us;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        expect("2026-12-31T12:00Z", cases[i][0], cases[i][1]);
    }
    expect("2026-12-31T12:00Z", "13:01", "2026-12-31T12:01:00.000Z"); /* The own zone is back. */
    assert_int_equal(timestamp_read("1970-01-01 09:00:01.000002 Asia/Tokyo", &at_us), TIMESTAMP_OK);
    assert_int_equal(at_us, 1000002);
    assert_int_equal(timestamp_read("2027-01-31 14:05", &at_us), TIMESTAMP_NO_ZONE);
}

static void test_a_schedule_starts_a_week_after_a_clock_change(void **state)
{
    static const char *const cases[][3] = {
        {"2027-03-27T12:00Z", "02:30 Europe/Berlin", "2027-04-04T00:30:00.000Z"},
        {"2027-10-30T12:00Z", "02:30 Europe/Berlin", "2027-11-07T01:30:00.000Z"},
        {"2027-03-13T12:00Z", "02:30 America/Los_Angeles", "2027-03-21T09:30:00.000Z"},
        {"2027-09-25T00:00Z", "02:30 Pacific/Auckland", "2027-10-02T13:30:00.000Z"},
        {"2027-03-27T12:00Z", "03:30 Europe/Berlin", "2027-03-28T01:30:00.000Z"},
    };
    char formatted[CLOCK_TEXT_SIZE];
    int64_t now_ms, at_ms;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_true(timestamp_parse(cases[i][0], &now_ms));
        assert_int_equal(timestamp_resolve_start(cases[i][1], now_ms, &at_ms), TIMESTAMP_OK);
        assert_string_equal(clock_format(at_ms, formatted, sizeof formatted), cases[i][2]);
    }
}

static void test_only_a_named_zone_is_followed(void **state)
{
    static const char *const cases[][2] = {
        {"03:30 Europe/Berlin", "Europe/Berlin"},
        {"2027-01-31 03:30 europe/berlin", "Europe/Berlin"},
        {"03:30", "Asia/Tokyo"},
        {"03:30 CET", ""},
        {"03:30+01", ""},
        {"+2h", ""},
        {"03:30 ../zoneinfo/Europe/Berlin", ""},
    };
    char name[ZONE_SIZE];
    (void)state;
    zone_enter(":Asia/Tokyo");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_string_equal(timestamp_find_zone(cases[i][0], name) ? name : "", cases[i][1]);
    }
    zone_enter(OWN_ZONE);
    assert_false(timestamp_find_zone("03:30", name));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_forms),
                                       cmocka_unit_test(test_zones),
                                       cmocka_unit_test(test_nonsense_is_refused),
                                       cmocka_unit_test(test_a_clock_change_is_not_guessed),
                                       cmocka_unit_test(test_a_schedule_starts_a_week_after_a_clock_change),
                                       cmocka_unit_test(test_only_a_named_zone_is_followed)};
    (void)setenv("TZ", OWN_ZONE, 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
