#include <assert.h>
#include <stdlib.h>

#include "base/memory.h"
#include "controller/act/steps/wal_end.h"
#include "tests/fuzz/fuzz.h"

void fuzz_wal_tail(const uint8_t *bytes, size_t length)
{
    enum { PAGE_BYTES = 128, SEGMENT_BYTES = 4 * PAGE_BYTES };
    if (length == 0) {
        return;
    }
    struct wal_tail tail = {SEGMENT_BYTES, length, allocate_copy(bytes, length), PAGE_BYTES, SEGMENT_BYTES};
    const uint64_t end = wal_tail_find_end(&tail);
    assert(end == 0 || (end > tail.start && end % 8 == 0));
    assert(end <= tail.start + length + 7 || end % SEGMENT_BYTES == 0);
    free(tail.bytes);
}
