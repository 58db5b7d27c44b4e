/* The records of WAL, against a writer that follows PostgreSQL's XLogInsert. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "agent/backup/wal_scan.h"
#include "agent/wal/crc32c.h"
#include "cluster/promotion.h"

enum { PAGE = 8192, SEGMENT = 4 * PAGE, SEGMENTS = 6, RECORDS_MAX = 4000, LONGEST = 2 * SEGMENT };
enum { XLOG, TRANSACTION, TABLESPACE = 5, HEAP = 10 };

#define BASE     (UINT64_C(1) << 32)
#define EPOCH_US INT64_C(946684800000000)

struct entry {
    uint64_t lsn;
    int64_t time_us;
};

struct entries {
    size_t n;
    struct entry list[RECORDS_MAX];
    struct wal_record last;
};

static unsigned char wal[SEGMENTS * SEGMENT + 2 * LONGEST];
static struct entries written, found;
static uint64_t at, previous;

static void begin_page(uint32_t remaining)
{
    (void)memcpy(wal + at + 2, &(uint16_t){remaining != 0}, 2);
    (void)memcpy(wal + at + 8, &(uint64_t){BASE + at}, 8);
    (void)memcpy(wal + at + 16, &remaining, 4);
    at += at % SEGMENT == 0 ? 40 : 24;
}

static void append(unsigned char manager, unsigned char info, const void *data, uint32_t size,
                   int64_t time_us)
{
    static unsigned char record[LONGEST + 40];
    const uint32_t header = size == 0 ? 24 : size < 256 ? 26 : 29, length = header + size;
    (void)memset(record, 0, 29);
    (void)memcpy(record, &length, 4);
    (void)memcpy(record + 8, &previous, 8);
    record[16] = info;
    record[17] = manager;
    record[24] = size < 256 ? 255 : 254;
    (void)memcpy(record + 25, &size, 4);
    (void)memcpy(record + header, data, size);
    (void)memcpy(record + 20, &(uint32_t){crc32c(crc32c(0, record + 24, length - 24), record, 20)}, 4);
    for (uint32_t i = 0; i < length; i++) {
        if (at % PAGE == 0) {
            begin_page(i == 0 ? 0 : length - i);
        }
        previous = i == 0 ? BASE + at : previous;
        wal[at++] = record[i];
    }
    const uint64_t unit = manager == XLOG && info == 0x40 ? SEGMENT : 8;
    if (at <= SEGMENTS * SEGMENT) {
        written.list[written.n++] = (struct entry){previous, time_us};
    }
    at = (at + unit - 1) / unit * unit;
}

static void start_writing(void)
{
    (void)memset(wal, 0, sizeof wal);
    at = previous = written.n = 0;
}

static void write_random(unsigned *seed)
{
    static unsigned char data[LONGEST];
    start_writing();
    for (int64_t time = 1; at < SEGMENTS * SEGMENT; time++) {
        const int kind = rand_r(seed) % 200;
        (void)memset(data, kind + 1, sizeof data);
        (void)memcpy(data + (kind == 2 ? 16 : 0), &time, 8);
        if (kind == 0) {
            append(XLOG, 0x40, data, 0, 0);
        } else if (kind == 1 || kind == 2) { /* A restore point and a PREPARE. */
            append(kind == 1 ? XLOG : TRANSACTION, kind == 1 ? 0x70 : 0x10, data, 72, time + EPOCH_US);
        } else if (kind < 60) {
            append(TRANSACTION, kind % 2 == 0 ? 0x80 : 0x20, data, kind == 3 ? 3000 : 8, time + EPOCH_US);
        } else {
            append(HEAP, 0, data, 1 + (uint32_t)rand_r(seed) % (kind == 60 ? LONGEST : 400), 0);
        }
    }
}

static bool on_record(void *data, const struct wal_record *record)
{
    (void)data;
    found.list[found.n++] = (struct entry){record->lsn, record->time_us};
    found.last = *record;
    return true;
}

static enum scan_result scan_from(size_t first, size_t end)
{
    struct wal_scan scan = {.segment_bytes = SEGMENT, .on_record = on_record};
    enum scan_result result = SCAN_GOES_ON;
    found.n = 0;
    for (size_t i = first; i < end && result == SCAN_GOES_ON; i++) {
        result = wal_scan_feed(&scan, wal + i * SEGMENT, BASE + i * SEGMENT);
    }
    return result;
}

static void test_the_crc_is_that_of_postgresql(void **state)
{
    (void)state;
    assert_int_equal(crc32c(crc32c(0, "1234", 4), "56789", 5), 0xE3069283);
}

static void test_a_scan_from_any_segment_finds_each_later_record_and_its_time(void **state)
{
    unsigned seed = 1;
    (void)state;
    for (unsigned round = 0; round < 100; round++) {
        const size_t first = round % SEGMENTS;
        size_t skipped = 0;
        write_random(&seed);
        while (skipped < written.n && written.list[skipped].lsn < BASE + first * SEGMENT) {
            skipped++;
        }
        assert_int_equal(scan_from(first, SEGMENTS), SCAN_GOES_ON);
        assert_int_equal(found.n, written.n - skipped);
        assert_memory_equal(found.list, written.list + skipped, found.n * sizeof(struct entry));
    }
}

/* Only in the last page can a length that has grown pass for a record that goes on. */
static void test_damage_is_noticed_or_changes_no_record(void **state)
{
    unsigned seed = 2, noticed = 0;
    (void)state;
    for (unsigned round = 0; round < 400; round++) {
        write_random(&seed);
        wal[(size_t)rand_r(&seed) % (SEGMENTS * SEGMENT - PAGE)] ^= (unsigned char)(1 << round % 8);
        const enum scan_result result = scan_from(0, SEGMENTS);
        noticed += result == SCAN_BROKEN;
        assert_true(result == SCAN_BROKEN || found.n == written.n);
        assert_memory_equal(found.list, written.list, found.n * sizeof(struct entry));
    }
    assert_in_range(noticed, 200, 400);
}

static void test_a_tablespace_loses_its_location_wherever_its_record_is_cut(void **state)
{
    static const unsigned char filler[SEGMENT], create[] = "\x05\x40\0\0/srv/space";
    char location[WAL_HEAD_BYTES];
    unsigned char changed[WAL_HEAD_BYTES];
    (void)state;
    for (uint32_t size = SEGMENT - 220; size < SEGMENT - 130; size += 8) {
        start_writing();
        append(HEAP, 0, filler, size, 0);
        append(TABLESPACE, 0, create, sizeof create, 0);
        (void)scan_from(0, 2);
        assert_int_equal(wal_record_unplace(&found.last, location, changed), 16389);
        assert_string_equal(location, "/srv/space");
        for (size_t i = 0; i < 2; i++) {
            wal_scan_overwrite(wal + i * SEGMENT, BASE + i * SEGMENT, SEGMENT, found.last.lsn, changed,
                               found.last.length);
        }
        (void)scan_from(0, 2);
        assert_int_equal(found.n, 2);
        assert_int_equal(wal_record_unplace(&found.last, location, changed), 16389);
        assert_string_equal(location, "");
    }
}

static void test_the_name_of_a_promotion(void **state)
{
    const char *stored = "pgregent-timeline-0000000B-1799086178336-9-1D000000-7-80078B0-AE53EBC1-restore";
    struct promotion promotion;
    char name[PROMOTION_NAME_SIZE];
    (void)state;
    assert_true(promotion_parse(stored, &promotion));
    assert_true(promotion.timeline == 11 && promotion.kind == PROMOTION_RESTORE &&
                promotion.from_ms == 1799086178336);
    assert_true(promotion.previous == 9 && promotion.previous_end == 0x1D000000);
    assert_true(promotion.parent == 7 && promotion.fork == 0x80078B0 && promotion.fingerprint == 0xAE53EBC1);
    assert_string_equal(promotion_format(&promotion, name), stored);
    assert_false(
        promotion_parse("pgregent-timeline-00000002-1-1-0-1-0-00000000-restore.pgbackrest.tmp", &promotion));
    assert_false(promotion_parse("pgregent-timeline-00000002-1-1-0-2-0-00000000-restore", &promotion));
    assert_false(promotion_parse("pgregent-timeline-", &promotion));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_crc_is_that_of_postgresql),
        cmocka_unit_test(test_a_scan_from_any_segment_finds_each_later_record_and_its_time),
        cmocka_unit_test(test_damage_is_noticed_or_changes_no_record),
        cmocka_unit_test(test_a_tablespace_loses_its_location_wherever_its_record_is_cut),
        cmocka_unit_test(test_the_name_of_a_promotion),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
