/* The estimate of a standby's replay time, and the hysteresis on top of it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "controller/reconcilers/fitness/judge.h"

#define MB (UINT64_C(1) << 20)

enum { PROBE_MS = 500 };

struct standby {
    uint64_t now_ms;
    struct observation seen;
    struct replay_meter meter;
    struct replay_outlook replay;
    struct judge judge;
    const char *failure;
    struct fitness fitness;
    bool is_needed; /* It stays synchronous. */
    bool is_local;
    unsigned n_turns;
};

/* Rates are in bytes a second. */
static void pass(struct standby *it, uint64_t ms, uint64_t receive_rate, uint64_t replay_rate,
                 const char *wait)
{
    for (const uint64_t end_ms = it->now_ms + ms; it->now_ms < end_ms;) {
        struct evidence evidence = {.failure = it->failure,
                                    .is_synchronous =
                                        !it->is_local && (it->is_needed || !it->fitness.is_impaired),
                                    .is_local = it->is_local};
        const bool was_impaired = it->fitness.is_impaired;
        uint64_t *replayed = &it->seen.position.lsn;
        it->now_ms += PROBE_MS;
        it->seen.receive_lsn += receive_rate * PROBE_MS / 1000;
        *replayed += replay_rate * PROBE_MS / 1000;
        *replayed = *replayed < it->seen.receive_lsn ? *replayed : it->seen.receive_lsn;
        (void)snprintf(it->seen.replay_wait, sizeof it->seen.replay_wait, "%s", wait);
        it->seen.replay_paused = strcmp(wait, "RecoveryPause") == 0;
        replay_measure(&it->meter, &it->seen, it->now_ms, &it->replay);
        evidence.replay = it->replay;
        judge_standby(&it->judge, &evidence, it->now_ms, &it->fitness);
        it->n_turns += it->fitness.is_impaired != was_impaired;
    }
}

static void test_replay_time_is_the_backlog_at_the_measured_speed(void **state)
{
    (void)state;
    struct standby it = {0};
    pass(&it, 1000, 106 * MB, MB, "");
    pass(&it, 5000, 100, MB, "DataFileRead");
    assert_in_range(it.fitness.replay_ms, 99000, 101000);
    assert_string_equal(it.fitness.obstacle, "it needs about 100 s to replay 101MB of WAL");
    assert_true(it.fitness.is_impaired);
    assert_false(it.fitness.cannot_freeze);
}

static void test_answer_that_was_overtaken_does_not_hide_the_backlog(void **state)
{
    (void)state;
    struct standby it = {0};
    pass(&it, 1000, 106 * MB, MB, "");
    pass(&it, 5000, 100, MB, "");
    it.seen.position.lsn -= 100;
    pass(&it, PROBE_MS, 0, 0, "");
    assert_true(it.fitness.is_replaying);
    assert_in_range(it.fitness.replay_ms, 99000, 101000);
}

static void test_brief_lag_and_steady_load_impair_nothing(void **state)
{
    (void)state;
    struct standby it = {.seen.receive_lsn = 10 * MB};
    pass(&it, 60000, 50 * MB, 50 * MB, ""); /* Always 10 MB behind. */
    assert_int_equal(it.fitness.replay_ms, 0);
    for (int i = 0; i < 10; i++) {
        pass(&it, 500, 400 * MB, 50 * MB, "");
        pass(&it, 5000, 100, 50 * MB, "");
        pass(&it, 4000, MB, 0, "RecoveryConflictSnapshot");
        pass(&it, 1000, MB, 50 * MB, "");
    }
    assert_int_equal(it.n_turns, 0);
}

static void test_part_of_a_record_is_no_backlog(void **state)
{
    (void)state;
    struct standby it = {.seen.receive_lsn = 8192};
    pass(&it, 60000, 0, 0, "RecoveryWalStream");
    assert_int_equal(it.n_turns, 0);
    assert_string_equal(it.fitness.obstacle, "");
    pass(&it, PROBE_MS, 100, 0, "RecoveryWalStream"); /* The rest has just arrived. */
    assert_string_equal(it.fitness.obstacle, "");
}

static void test_process_that_was_stopped_while_idle_is_found(void **state)
{
    (void)state;
    struct standby it = {0};
    pass(&it, 8000, 100, 0, "RecoveryWalStream");
    assert_true(it.fitness.is_impaired && it.fitness.cannot_freeze);
    pass(&it, 60000, 0, 0, "RecoveryWalStream"); /* The primary has failed. */
    assert_true(it.fitness.cannot_freeze);
}

static void test_standby_that_never_left_has_no_probation(void **state)
{
    (void)state;
    struct standby it = {.failure = "a grant is missing", .is_needed = true};
    pass(&it, 5000, 100, MB, "");
    it.failure = NULL;
    pass(&it, PROBE_MS, 100, MB, "");
    assert_int_equal(it.n_turns, 2);
}

static void test_only_a_standstill_that_no_freeze_ends_bars_a_freeze(void **state)
{
    (void)state;
    static const char *const waits[] = {"RecoveryPause", "RecoveryApplyDelay", "RecoveryConflictSnapshot",
                                        "BufferPin",     "BufferCleanup",      "relation",
                                        "DataFileRead"};
    for (size_t i = 0; i < sizeof waits / sizeof waits[0]; i++) {
        struct standby it = {0};
        pass(&it, 8000, 100, 0, waits[i]);
        assert_true(it.fitness.is_impaired);
        assert_int_equal(it.fitness.cannot_freeze, strcmp(waits[i], "DataFileRead") == 0);
        assert_int_equal(strstr(it.fitness.obstacle, "DataFileRead") != NULL, it.fitness.cannot_freeze);
    }
}

static void test_failure_counts_at_once_and_the_return_waits(void **state)
{
    (void)state;
    struct standby it = {.failure = "its disk is full"};
    pass(&it, PROBE_MS, 100, MB, "");
    assert_true(it.fitness.is_impaired && it.fitness.cannot_freeze);
    it.failure = NULL;
    pass(&it, 9000, 100, MB, "");
    assert_true(it.fitness.is_impaired && !it.fitness.cannot_freeze);
    pass(&it, 2000, 100, MB, "");
    assert_false(it.fitness.is_impaired);
}

static void test_standby_that_lags_every_minute_ends_up_staying_out(void **state)
{
    (void)state;
    struct standby it = {0};
    for (int minute = 0; minute < 60; minute++) {
        pass(&it, 20000, MB, 0, "RecoveryConflictSnapshot");
        pass(&it, 40000, MB, 50 * MB, "");
    }
    assert_in_range(it.n_turns, 1, 7);
    pass(&it, 170000, MB, 50 * MB, "");
    assert_false(it.fitness.is_impaired);
}

static void test_query_impairs_a_local_standby_only_by_its_backlog(void **state)
{
    (void)state;
    struct standby it = {.is_local = true};
    pass(&it, 30000, MB, 0, "RecoveryConflictSnapshot");
    assert_int_equal(it.n_turns, 0);
    pass(&it, 10000, 50 * MB, 0, "RecoveryConflictSnapshot");
    assert_true(it.fitness.is_impaired);
    pass(&it, PROBE_MS, 100, 2000 * MB, "");
    assert_false(it.fitness.is_impaired);
    pass(&it, 8000, 100, 0, "RecoveryPause");
    assert_true(it.fitness.is_impaired);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replay_time_is_the_backlog_at_the_measured_speed),
        cmocka_unit_test(test_answer_that_was_overtaken_does_not_hide_the_backlog),
        cmocka_unit_test(test_brief_lag_and_steady_load_impair_nothing),
        cmocka_unit_test(test_part_of_a_record_is_no_backlog),
        cmocka_unit_test(test_process_that_was_stopped_while_idle_is_found),
        cmocka_unit_test(test_standby_that_never_left_has_no_probation),
        cmocka_unit_test(test_only_a_standstill_that_no_freeze_ends_bars_a_freeze),
        cmocka_unit_test(test_failure_counts_at_once_and_the_return_waits),
        cmocka_unit_test(test_standby_that_lags_every_minute_ends_up_staying_out),
        cmocka_unit_test(test_query_impairs_a_local_standby_only_by_its_backlog),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
