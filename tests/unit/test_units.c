#include "base/units.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

static void test_durations_and_sizes_read_what_they_write(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        uint64_t value;
    } durations[] = {{"0ms", 0},       {"1ms", 1},      {"1500ms", 1500}, {"30s", 30000},
                     {"5min", 300000}, {"2h", 7200000}, {"3d", 259200000}},
      sizes[] = {{"0B", 0}, {"1000B", 1000}, {"8kB", 8192}, {"16MB", 16777216}, {"3GB", 3221225472}};
    char text[UNITS_TEXT_SIZE];
    uint64_t value;
    for (size_t i = 0; i < sizeof(durations) / sizeof(durations[0]); i++) {
        assert_true(duration_parse(durations[i].text, &value));
        assert_int_equal(value, durations[i].value);
        assert_string_equal(duration_format(value, text, sizeof text), durations[i].text);
    }
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        assert_true(size_parse(sizes[i].text, &value));
        assert_int_equal(value, sizes[i].value);
        assert_string_equal(size_format(value, text, sizeof text), sizes[i].text);
    }
}

static void test_common_spellings_are_read(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        uint64_t value;
    } durations[] = {{"0", 0},
                     {"5m", 300000},
                     {"1.5s", 1500},
                     {".5s", 500},
                     {"30 s", 30000},
                     {"30sec", 30000},
                     {"30S", 30000},
                     {" 2 Hours ", 7200000},
                     {"1h30m", 5400000},
                     {"1min 30s", 90000},
                     {"0.25d", 21600000},
                     {"500MS", 500},
                     {"1w", 604800000},
                     {"2 weeks 1d", 1296000000}},
      sizes[] = {{"0", 0},           {"1048576", 1 << 20}, {"16mb", 16 << 20},  {"16MiB", 16 << 20},
                 {"16M", 16 << 20},  {"16Mi", 16 << 20},   {"16 MB", 16 << 20}, {"8KB", 8192},
                 {"1.5GB", 3 << 29}, {"0.1kB", 102}};
    uint64_t value;
    for (size_t i = 0; i < sizeof(durations) / sizeof(durations[0]); i++) {
        assert_true(duration_parse(durations[i].text, &value));
        assert_int_equal(value, durations[i].value);
    }
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        assert_true(size_parse(sizes[i].text, &value));
        assert_int_equal(value, sizes[i].value);
    }
}

static void test_ambiguous_and_malformed_values_are_refused(void **state)
{
    (void)state;
    static const char *const cases[] = {"",
                                        "s",
                                        ".",
                                        ".s",
                                        "-1s",
                                        "1,5s",
                                        "1.s",
                                        "1.5",
                                        "0.5",
                                        "1e3s",
                                        "0x10B",
                                        "1.5B",
                                        "0.5ms",
                                        "1h30",
                                        "1h 0",
                                        "0 1s",
                                        "1s1s",
                                        "30s1m",
                                        "1 000",
                                        "1GB 1MB",
                                        "2months",
                                        "5mm",
                                        "1.0000001s",
                                        "9223372036854775807s",
                                        "106751991167d 24h",
                                        "8388608TB",
                                        "99999999999999999999ms"};
    uint64_t value;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_false(duration_parse(cases[i], &value));
        assert_false(size_parse(cases[i], &value));
    }
    assert_false(duration_parse("30", &value));
    assert_false(duration_parse("16MB", &value));
    assert_false(size_parse("30s", &value));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_durations_and_sizes_read_what_they_write),
        cmocka_unit_test(test_common_spellings_are_read),
        cmocka_unit_test(test_ambiguous_and_malformed_values_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
