/* Where the last whole record ends in a stretch of WAL (R4). Pure. */
#ifndef STEPS_WAL_END_H
#define STEPS_WAL_END_H

#include <stddef.h>
#include <stdint.h>

struct wal_tail {
    uint64_t start; /* The LSN of bytes[0], at the beginning of a page. */
    size_t length;
    unsigned char *bytes;
    uint32_t page_bytes, segment_bytes;
};

/* The position at which replay of @tail will stop. 0 if its bytes do not prove that: they hold fewer than two records,
 * or something that this reader does not expect, such as an abandoned record or another byte order. */
uint64_t wal_tail_find_end(const struct wal_tail *tail);

#endif
