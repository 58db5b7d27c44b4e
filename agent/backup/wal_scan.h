/* Reads the records in segments of WAL, which have the same frame in PostgreSQL 13 to 18. Without I/O. */
#ifndef BACKUP_WAL_SCAN_H
#define BACKUP_WAL_SCAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { WAL_HEAD_BYTES = 1200 }; /* Enough for a tablespace's path. */

struct wal_record {
    uint64_t lsn;
    uint64_t end;    /* Where the next one begins, apart from a page header. */
    int64_t time_us; /* Of a commit, an abort, a PREPARE or a restore point, since 1970; otherwise 0. */
    uint32_t length;
    unsigned char head[WAL_HEAD_BYTES];
};

/* Set the first three, and feed it one segment after the other. */
struct wal_scan {
    uint64_t segment_bytes;
    bool (*on_record)(void *data, const struct wal_record *record); /* False stops the scan. */
    void *data;

    struct wal_record record;
    uint64_t previous; /* The last whole record. */
    uint32_t missing, crc;
    uint16_t magic; /* It depends on the version. */
};

enum scan_result {
    SCAN_GOES_ON,
    SCAN_STOPPED,
    SCAN_BROKEN, /* The segment is damaged, was not completed, or does not follow the last one. */
};

enum scan_result wal_scan_feed(struct wal_scan *scan, const unsigned char *segment, uint64_t start);

/* Copies @length bytes to the record at @lsn, as far as it lies in the @segment that begins at @start. */
void wal_scan_overwrite(unsigned char *segment, uint64_t start, uint64_t segment_bytes, uint64_t lsn,
                        const unsigned char *bytes, size_t length);

/* If @record creates a tablespace: its OID and location, and the same record without the location. Otherwise 0. */
uint32_t wal_record_unplace(const struct wal_record *record, char ret_location[WAL_HEAD_BYTES],
                            unsigned char ret_bytes[WAL_HEAD_BYTES]);

/* Identifies the record at @lsn by its first bytes, which have its CRC. Never 0. */
uint32_t wal_scan_fingerprint(const unsigned char *segment, uint64_t segment_bytes, uint64_t lsn);

#endif
