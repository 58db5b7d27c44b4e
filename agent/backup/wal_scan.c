#include "agent/backup/wal_scan.h"

#include <string.h>

#include "agent/wal/crc32c.h"

/* From access/xlog_internal.h and access/xlogrecord.h. */
enum {
    PAGE_BYTES = 8192,
    PAGE_FLAGS = 2,
    PAGE_ADDRESS = 8,
    PAGE_REMAINING = 16,
    PAGE_HEADER_BYTES = 24,
    SEGMENT_HEADER_BYTES = 40,
    CONTINUES = 1,
    OVERWRITES = 8, /* A crash has cut off the record that would continue here. */

    RECORD_PREVIOUS = 8,
    RECORD_INFO = 16,
    RECORD_MANAGER = 17,
    RECORD_CRC = 20,
    RECORD_HEADER_BYTES = 24,
};
enum { ID_TOP_XID = 252, ID_ORIGIN, ID_DATA_LONG, ID_DATA_SHORT };
enum { XLOG_SWITCH = 0x040, RESTORE_POINT = 0x070, TABLESPACE_CREATE = 0x500 }; /* Manager and info. */
enum { MANAGER_TRANSACTION = 1, OPERATION = 0x70, PREPARE = 0x10, ABORT_PREPARED = 0x40, PREPARED_AT = 16 };

#define POSTGRES_EPOCH_US INT64_C(946684800000000)

static uint32_t read32(const unsigned char *at)
{
    uint32_t value;
    (void)memcpy(&value, at, sizeof value);
    return value;
}

static uint64_t read64(const unsigned char *at)
{
    uint64_t value;
    (void)memcpy(&value, at, sizeof value);
    return value;
}

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t skip_header(uint64_t lsn, uint64_t segment_bytes)
{
    return lsn + (lsn % segment_bytes == 0 ? SEGMENT_HEADER_BYTES
                  : lsn % PAGE_BYTES == 0  ? PAGE_HEADER_BYTES
                                           : 0);
}

/* --- One record */

static unsigned type_of(const struct wal_record *record)
{
    return (unsigned)record->head[RECORD_MANAGER] << 8 | (record->head[RECORD_INFO] & 0xF0U);
}

/* The offset of its main data, if it names no block and has @bytes of that. Otherwise 0. */
static size_t find_data(const struct wal_record *record, size_t bytes)
{
    size_t at = RECORD_HEADER_BYTES;
    at += record->head[at] == ID_ORIGIN ? 3 : 0;
    at += record->head[at] == ID_TOP_XID ? 5 : 0;
    const unsigned char id = record->head[at];
    at += id == ID_DATA_LONG ? 5 : 2;
    return id >= ID_DATA_LONG && at + bytes <= record->length ? at : 0;
}

static int64_t read_time(const struct wal_record *record)
{
    const unsigned operation = record->head[RECORD_INFO] & OPERATION;
    const bool is_end = record->head[RECORD_MANAGER] == MANAGER_TRANSACTION && operation <= ABORT_PREPARED;
    const size_t offset = is_end && operation == PREPARE ? PREPARED_AT : 0,
                 data = find_data(record, offset + sizeof(int64_t));
    return data != 0 && (is_end || type_of(record) == RESTORE_POINT)
               ? (int64_t)(read64(record->head + data + offset) + POSTGRES_EPOCH_US)
               : 0;
}

uint32_t wal_record_unplace(const struct wal_record *record, char ret_location[WAL_HEAD_BYTES],
                            unsigned char ret_bytes[WAL_HEAD_BYTES])
{
    const size_t data = find_data(record, sizeof(uint32_t) + 1), path = data + sizeof(uint32_t);
    if (type_of(record) != TABLESPACE_CREATE || data == 0 || record->length >= WAL_HEAD_BYTES) {
        return 0;
    }
    (void)memcpy(ret_location, record->head + path, record->length - path);
    ret_location[record->length - path] = '\0';
    (void)memcpy(ret_bytes, record->head, record->length);
    ret_bytes[path] = '\0';
    const uint32_t crc =
        crc32c(crc32c(0, ret_bytes + RECORD_HEADER_BYTES, record->length - RECORD_HEADER_BYTES), ret_bytes,
               RECORD_CRC);
    (void)memcpy(ret_bytes + RECORD_CRC, &crc, sizeof crc);
    return read32(record->head + data);
}

void wal_scan_overwrite(unsigned char *segment, uint64_t start, uint64_t segment_bytes, uint64_t lsn,
                        const unsigned char *bytes, size_t length)
{
    for (size_t i = 0; i < length; i++, lsn = skip_header(lsn + 1, segment_bytes)) {
        if (lsn - start < segment_bytes) {
            segment[lsn - start] = bytes[i];
        }
    }
}

uint32_t wal_scan_fingerprint(const unsigned char *segment, uint64_t segment_bytes, uint64_t lsn)
{
    enum { BYTES = 48 }; /* No timeline begins with a shorter record. */
    const uint64_t offset = skip_header(lsn, segment_bytes) % segment_bytes;
    return crc32c(0, segment + offset, least(BYTES, segment_bytes - offset)) | 1;
}

/* --- Pages */

/* The CRC covers what follows the header, and then the header. */
static void take(struct wal_scan *scan, const unsigned char *bytes, uint32_t length)
{
    const uint32_t done = scan->record.length - scan->missing;
    const uint32_t of_header =
        (uint32_t)least(length, RECORD_HEADER_BYTES - least(done, RECORD_HEADER_BYTES));
    if (done < WAL_HEAD_BYTES) {
        (void)memcpy(scan->record.head + done, bytes, least(length, WAL_HEAD_BYTES - done));
    }
    scan->crc = crc32c(scan->crc, bytes + of_header, length - of_header);
    scan->missing -= length;
}

static enum scan_result complete(struct wal_scan *scan, uint64_t end)
{
    struct wal_record *record = &scan->record;
    if (crc32c(scan->crc, record->head, RECORD_CRC) != read32(record->head + RECORD_CRC) ||
        (scan->previous != 0 && read64(record->head + RECORD_PREVIOUS) != scan->previous)) {
        return SCAN_BROKEN;
    }
    const uint64_t unit = type_of(record) == XLOG_SWITCH ? scan->segment_bytes : 8;
    record->end = (end + unit - 1) / unit * unit;
    record->time_us = read_time(record);
    scan->previous = record->lsn;
    return scan->on_record(scan->data, record) ? SCAN_GOES_ON : SCAN_STOPPED;
}

static enum scan_result read_page(struct wal_scan *scan, const unsigned char *page, uint64_t start)
{
    uint16_t flags, magic;
    (void)memcpy(&magic, page, sizeof magic);
    scan->magic = scan->magic != 0 ? scan->magic : magic;
    (void)memcpy(&flags, page + PAGE_FLAGS, sizeof flags);
    const uint32_t remaining = (flags & CONTINUES) != 0 ? read32(page + PAGE_REMAINING) : 0;
    uint64_t at = skip_header(start, scan->segment_bytes) - start;
    scan->missing = (flags & OVERWRITES) != 0 ? 0 : scan->missing;
    if (magic != scan->magic || read64(page + PAGE_ADDRESS) != start ||
        (remaining != scan->missing && (scan->missing != 0 || scan->previous != 0))) {
        return SCAN_BROKEN;
    }
    at += scan->missing == 0 ? ((uint64_t)remaining + 7) / 8 * 8 : 0; /* It began before the scan. */
    while (at < PAGE_BYTES) {
        if (scan->missing == 0) {
            scan->record.lsn = start + at;
            scan->record.length = scan->missing = read32(page + at);
            scan->crc = 0;
        }
        if (scan->record.length < RECORD_HEADER_BYTES) {
            return SCAN_BROKEN;
        }
        const uint32_t length = (uint32_t)least(scan->missing, PAGE_BYTES - at);
        take(scan, page + at, length);
        const enum scan_result result =
            scan->missing == 0 ? complete(scan, start + at + length) : SCAN_GOES_ON;
        if (result != SCAN_GOES_ON || scan->missing != 0) {
            return result;
        }
        at = scan->record.end - start;
    }
    return SCAN_GOES_ON;
}

enum scan_result wal_scan_feed(struct wal_scan *scan, const unsigned char *segment, uint64_t start)
{
    enum scan_result result = SCAN_GOES_ON;
    for (uint64_t at = 0; at < scan->segment_bytes && result == SCAN_GOES_ON; at += PAGE_BYTES) {
        if (start + at >= scan->record.end) { /* A switch leaves the rest empty. */
            result = read_page(scan, segment + at, start + at);
        }
    }
    return result;
}
