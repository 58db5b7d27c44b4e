/* Replay lag in time, from samples of a primary and a standby. */
#include "health/lag.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

enum { STALE_MS = 2000, UNKNOWN = -1 };
static const uint64_t clock_ahead_ms = 1700000000000; /* Of the primary, against the controller. */

static void see_primary(struct lag_history *history, uint64_t at_ms, uint32_t timeline, uint64_t lsn)
{
    const struct lag_sample sample = {
        .position = {.timeline = timeline, .lsn = lsn}, .clock_ms = clock_ahead_ms + at_ms, .at_ms = at_ms};
    lag_record(history, &sample, STALE_MS);
}

/* @commit_ms: when the primary wrote the last commit that the standby has replayed; 0: none. */
static int64_t lag(const struct lag_history *history, uint64_t at_ms, uint32_t timeline, uint64_t lsn,
                   uint64_t commit_ms)
{
    const struct lag_sample sample = {.position = {.timeline = timeline, .lsn = lsn},
                                      .clock_ms = commit_ms == 0 ? 0 : clock_ahead_ms + commit_ms,
                                      .at_ms = at_ms};
    uint64_t lag_ms;
    return lag_measure(history, &sample, STALE_MS, &lag_ms) ? (int64_t)lag_ms : UNKNOWN;
}

static void test_idle_primary_causes_no_lag(void **state)
{
    (void)state;
    struct lag_history history = {0};
    for (uint64_t now = 1000; now <= 600000; now += 500) {
        see_primary(&history, now, 1, 100);
    }
    assert_int_equal(lag(&history, 600000, 1, 100, 1000), 0);
    see_primary(&history, 600500, 1, 200);
    assert_int_equal(lag(&history, 600600, 1, 100, 1000), 100);
}

static void test_paused_standby_lags_beyond_the_history(void **state)
{
    (void)state;
    struct lag_history history = {0};
    for (uint64_t now = 1000; now <= 600000; now += 50) {
        see_primary(&history, now, 1, now);
        assert_in_range(lag(&history, now, 1, 1000, 1000) + 3000, now - 1000, now + 2000);
    }
}

static void test_new_controller_does_not_take_an_idle_hour_for_lag(void **state)
{
    (void)state;
    struct lag_history history = {0};
    see_primary(&history, 3600000, 1, 200);
    assert_int_equal(lag(&history, 3600010, 1, 100, 1), UNKNOWN);
    assert_int_equal(lag(&history, 3600500, 1, 200, 3600000), 0);
    see_primary(&history, 3602000, 1, 200);
    assert_in_range(lag(&history, 3602000, 1, 100, 1), 3590000, 3602000); /* It has not caught up. */
}

static void test_lag_is_unknown_without_a_primary(void **state)
{
    (void)state;
    struct lag_history history = {0};
    assert_int_equal(lag(&history, 1000, 1, 100, 0), UNKNOWN);
    see_primary(&history, 1000, 1, 100);
    assert_int_equal(lag(&history, 1000 + STALE_MS + 1, 1, 100, 0), UNKNOWN);
    assert_int_equal(lag(&history, 1000, 2, 100, 0), UNKNOWN);
}

static void test_replaced_primary_does_not_count(void **state)
{
    (void)state;
    struct lag_history history = {0};
    see_primary(&history, 1000, 1, 500);
    see_primary(&history, 1500, 2, 300);
    see_primary(&history, 2000, 1, 900);
    assert_int_equal(lag(&history, 2500, 2, 300, 0), 0);
    assert_int_equal(lag(&history, 2500, 1, 900, 0), 1000);
    see_primary(&history, 9000, 1, 950); /* The other one has gone. */
    assert_int_equal(lag(&history, 9000, 1, 950, 0), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_idle_primary_causes_no_lag),
        cmocka_unit_test(test_paused_standby_lags_beyond_the_history),
        cmocka_unit_test(test_new_controller_does_not_take_an_idle_hour_for_lag),
        cmocka_unit_test(test_lag_is_unknown_without_a_primary),
        cmocka_unit_test(test_replaced_primary_does_not_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
