#include "controller/act/steps/wal_end.h"

#include <stdbool.h>
#include <string.h>

/* XLogPageHeaderData and XLogRecord, which are the same in PostgreSQL 13 to 18. A result that is too low could lose a
 * commit, so each page has to carry its address and each record that of the one before. */
enum {
    PAGE_INFO = 2,
    PAGE_ADDRESS = 8,
    PAGE_REMAINDER = 16,
    PAGE_HEADER_BYTES = 24,
    LONG_PAGE_HEADER_BYTES = 40,
    CONTINUES_RECORD = 0x0001,

    RECORD_PREVIOUS = 8,
    RECORD_INFO = 16,
    RECORD_MANAGER = 17,
    RECORD_HEADER_BYTES = 24,
    XLOG_MANAGER = 0,
    XLOG_SWITCH = 0x40,
    ALIGNMENT = 8,
};

static uint64_t align(uint64_t lsn, uint64_t unit)
{
    return (lsn + unit - 1) / unit * unit;
}

static uint64_t header_bytes(const struct wal_tail *tail, uint64_t page)
{
    return page % tail->segment_bytes == 0 ? LONG_PAGE_HEADER_BYTES : PAGE_HEADER_BYTES;
}

/* @ret_remainder: how much is left of a record that began on an earlier page. False: there is no such page. */
static bool read_page(const struct wal_tail *tail, uint64_t page, uint64_t *ret_remainder)
{
    uint64_t address;
    uint32_t remainder;
    uint16_t info;
    if (page + header_bytes(tail, page) > tail->start + tail->length) {
        return false;
    }
    const unsigned char *header = tail->bytes + (page - tail->start);
    (void)memcpy(&info, header + PAGE_INFO, sizeof info);
    (void)memcpy(&address, header + PAGE_ADDRESS, sizeof address);
    (void)memcpy(&remainder, header + PAGE_REMAINDER, sizeof remainder);
    *ret_remainder = (info & CONTINUES_RECORD) != 0 ? remainder : 0;
    return address == page;
}

/* 0: no record begins in @tail. The padding after a switch of segments has no page headers. */
static uint64_t find_first_record(const struct wal_tail *tail)
{
    for (uint64_t page = tail->start, remainder; page < tail->start + tail->length;
         page += tail->page_bytes) {
        if (read_page(tail, page, &remainder) &&
            header_bytes(tail, page) + align(remainder, ALIGNMENT) < tail->page_bytes) {
            return page + header_bytes(tail, page) + align(remainder, ALIGNMENT);
        }
    }
    return 0;
}

enum reading { RECORD_WHOLE, RECORD_PARTIAL, RECORD_INVALID };

/* Reads the record at *@lsn, and moves that to its end. */
static enum reading read_record(const struct wal_tail *tail, uint64_t *lsn,
                                unsigned char ret_header[RECORD_HEADER_BYTES])
{
    const uint64_t end = tail->start + tail->length;
    uint32_t total;
    if (*lsn + sizeof total > end) {
        return RECORD_INVALID;
    }
    (void)memcpy(&total, tail->bytes + (*lsn - tail->start), sizeof total);
    for (uint64_t done = 0, remainder; total >= RECORD_HEADER_BYTES;) {
        const uint64_t room = align(*lsn, tail->page_bytes) - *lsn;
        const uint64_t part = total - done < room ? total - done : room;
        if (*lsn + part > end) { /* A WAL sender cuts a record only at the end of a page. */
            break;
        }
        if (done < RECORD_HEADER_BYTES) {
            (void)memcpy(ret_header + done, tail->bytes + (*lsn - tail->start),
                         part < RECORD_HEADER_BYTES - done ? part : RECORD_HEADER_BYTES - done);
        }
        done += part;
        *lsn = align(*lsn + part, ALIGNMENT);
        if (done == total || *lsn == end) {
            return done == total ? RECORD_WHOLE : RECORD_PARTIAL;
        }
        if (!read_page(tail, *lsn, &remainder) || remainder != total - done) {
            break;
        }
        *lsn += header_bytes(tail, *lsn);
    }
    return RECORD_INVALID;
}

static bool is_usable(const struct wal_tail *tail)
{
    return tail->page_bytes > LONG_PAGE_HEADER_BYTES && tail->page_bytes % ALIGNMENT == 0 &&
           tail->segment_bytes != 0 && tail->segment_bytes % tail->page_bytes == 0 &&
           tail->start % tail->page_bytes == 0 && tail->start < UINT64_MAX / 2;
}

uint64_t wal_tail_find_end(const struct wal_tail *tail)
{
    uint64_t whole_end = is_usable(tail) ? find_first_record(tail) : 0, previous = 0;
    unsigned n_whole = 0;
    while (whole_end != 0 && whole_end < tail->start + tail->length) {
        unsigned char header[RECORD_HEADER_BYTES] = {0};
        uint64_t lsn = whole_end, remainder, link;
        if (lsn % tail->page_bytes == 0) {
            if (!read_page(tail, lsn, &remainder) || remainder != 0) {
                return 0;
            }
            lsn += header_bytes(tail, lsn);
        }
        const uint64_t begin = lsn;
        const enum reading reading = read_record(tail, &lsn, header);
        if (reading == RECORD_PARTIAL) {
            break;
        }
        (void)memcpy(&link, header + RECORD_PREVIOUS, sizeof link);
        if (reading == RECORD_INVALID || (n_whole > 0 && link != previous)) {
            return 0;
        }
        const bool switches =
            header[RECORD_MANAGER] == XLOG_MANAGER && (header[RECORD_INFO] & 0xF0) == XLOG_SWITCH;
        whole_end = switches ? align(lsn, tail->segment_bytes) : lsn;
        previous = begin;
        n_whole++;
    }
    return n_whole >= 2 ? whole_end : 0;
}
