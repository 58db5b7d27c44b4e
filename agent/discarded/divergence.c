#include "agent/discarded/divergence.h"

#include <stdlib.h>

#include "base/memory.h"

enum { RECORD_HEADER_SIZE = 24, ALIGNMENT = 8 };

struct search {
    struct job *job;
    struct primary *primary;
    const struct tail *tail;
    uint64_t end; /* Of what is compared. */
};

static struct position place(const struct search *search, uint64_t lsn)
{
    const uint64_t size = search->tail->wal.segment_bytes;
    return (struct position){lineage_timeline_before(search->tail->lineage, lsn - lsn % size + size), lsn};
}

/* The first byte of the page at @lsn that differs; 0: none, or a server has removed the page. The padding after a
 * segment switch counts like the page that follows it. */
static uint64_t find_difference(const struct search *search, uint64_t lsn)
{
    const struct wal *wal = &search->tail->wal;
    lsn = wal_has_page(wal, place(search, lsn)) ? lsn : (lsn / wal->segment_bytes + 1) * wal->segment_bytes;
    if (lsn >= search->end || !wal_has_page(wal, place(search, lsn))) {
        return 0;
    }
    const size_t length = search->end - lsn < wal->page_bytes ? search->end - lsn : wal->page_bytes;
    unsigned char *ours = allocate(length), *theirs = allocate(length);
    const long n = primary_read_wal(search->job, search->primary, wal, lsn, theirs, length);
    size_t same =
        (n > 0 || lsn >= search->primary->position.lsn) && wal_read(wal, place(search, lsn), ours, length)
            ? 0
            : length;
    while (same < length && ours[same] == theirs[same]) {
        same++;
    }
    free(ours);
    free(theirs);
    return same < length ? lsn + same : 0;
}

/* The last page that the node has before the end. */
static uint64_t find_last_page(const struct search *search)
{
    const struct wal *wal = &search->tail->wal;
    uint64_t last = (wal->checkpoint_lsn < search->end ? wal->checkpoint_lsn : search->end - 1) /
                    wal->segment_bytes * wal->segment_bytes;
    for (uint64_t step = wal->segment_bytes; step >= wal->page_bytes; step /= 2) {
        while (last + step < search->end && wal_has_page(wal, place(search, last + step))) {
            last += step;
        }
    }
    return last;
}

uint64_t divergence_find(struct job *job, struct primary *primary, const struct tail *tail)
{
    const uint64_t page = tail->wal.page_bytes;
    struct search search = {job, primary, tail, tail->fork.lsn != 0 ? tail->fork.lsn : UINT64_MAX};
    uint64_t last = find_last_page(&search), first = find_difference(&search, last);
    if (first != 0 && !wal_has_page(&tail->wal, place(&search, last + page))) {
        /* That may only be what follows the node's last record. */
        const uint64_t end = wal_find_end(job, &tail->wal, place(&search, last));
        first = first < end ? first : end != 0 ? 0 : find_difference(&search, last -= page);
    }
    if (first == 0) {
        return 0;
    }
    for (uint64_t low = 0, high = last / page; low + 1 < high;) {
        const uint64_t middle = low + (high - low) / 2, found = find_difference(&search, middle * page);
        *(found != 0 ? &high : &low) = middle;
        first = found != 0 ? found : first;
    }
    /* Two records differ in their headers, which have their checksums. */
    return (first - RECORD_HEADER_SIZE + ALIGNMENT) / ALIGNMENT * ALIGNMENT;
}
