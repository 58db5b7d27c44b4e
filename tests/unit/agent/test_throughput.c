/* Whether a disk that completes nothing is flushing or hangs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/health/throughput.h"

enum { DEVICE = 7, SECTORS_PER_MB = 2048 };

/* After a minute at @mb_per_s the disk stands still. For how many seconds does it go on counting as busy? */
static unsigned count_excused_s(uint64_t mb_per_s)
{
    struct throughput throughput = {0};
    uint64_t sectors = 0, now_ms = 0;
    unsigned excused_s = 0;
    assert_false(throughput_note(&throughput, DEVICE, sectors, now_ms));
    while (now_ms < 60000) {
        now_ms += 1000;
        sectors += mb_per_s * SECTORS_PER_MB;
        assert_int_equal(throughput_note(&throughput, DEVICE, sectors, now_ms), mb_per_s > 0);
    }
    while (throughput_note(&throughput, DEVICE, sectors, now_ms + UINT64_C(1000) * (excused_s + 1))) {
        excused_s++;
    }
    return excused_s;
}

static void test_only_a_disk_under_heavy_load_gets_time_to_flush(void **state)
{
    (void)state;
    assert_int_equal(count_excused_s(0), 0);
    assert_int_equal(count_excused_s(3), 0);
    assert_int_equal(count_excused_s(30), 14);
    assert_int_equal(count_excused_s(3000), 14);
}

/* A second in which the server flushes @bytes of WAL, and the disk counts @sectors. */
static bool is_uncounted_after(struct throughput *disk, uint64_t bytes, uint64_t sectors)
{
    const uint64_t lsn = disk->flushed_lsn + bytes;
    (void)throughput_note(disk, DEVICE, disk->sectors + sectors, disk->at_ms + 1000);
    throughput_note_flush(disk, lsn);
    return throughput_is_uncounted(disk);
}

static void test_disk_that_hangs_stays_counted(void **state)
{
    struct throughput disk = {0};
    (void)state;
    for (int second = 0; second < 600; second++) { /* The last flushes are seen late. */
        assert_false(is_uncounted_after(&disk, second < 63 ? 8192 : 0, second < 60 ? 16 : 0));
    }
}

static void test_disk_is_uncounted_while_flushes_leave_no_trace(void **state)
{
    struct throughput disk = {0};
    (void)state;
    assert_false(throughput_is_uncounted(&disk));
    assert_true(is_uncounted_after(&disk, 0, 0)); /* It has never counted anything. */
    assert_false(is_uncounted_after(&disk, 8192, 16));
    for (int flush = 1; flush <= 5; flush++) {
        assert_false(is_uncounted_after(&disk, 0, 0));
        assert_int_equal(is_uncounted_after(&disk, 8192, 0), flush == 5);
    }
    assert_true(is_uncounted_after(&disk, 0, 0)); /* Also once the flushes stall. */
    assert_false(is_uncounted_after(&disk, 8192, 16));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_only_a_disk_under_heavy_load_gets_time_to_flush),
                                       cmocka_unit_test(test_disk_that_hangs_stays_counted),
                                       cmocka_unit_test(test_disk_is_uncounted_while_flushes_leave_no_trace)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
