/* Whether a block device is getting work done. That tells a saturated disk from one that hangs, which SQL cannot. */
#ifndef AGENT_THROUGHPUT_H
#define AGENT_THROUGHPUT_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* All zeroes is ready. */
struct throughput {
    dev_t device;
    uint64_t sectors, at_ms;
    uint64_t cached_ms; /* How long it may need to flush what it has accepted. */
    uint64_t flushed_lsn;
    unsigned n_unseen; /* Advances of that LSN since the counters last moved. */
};

/* Whether @device has completed more since the last call than an idle server asks of it. It does not touch the
 * disk. Device 0 is never busy, and never uncounted. */
bool throughput_is_busy(struct throughput *throughput, dev_t device, uint64_t now_ms);

/* The same for a given count of the @sectors that it has transferred. Pure. */
bool throughput_note(struct throughput *throughput, dev_t device, uint64_t sectors, uint64_t now_ms);

/* After each of those, for a device that holds the WAL: how far the server has flushed it; 0 if that is not known. */
void throughput_note_flush(struct throughput *throughput, uint64_t lsn);

/* Whether its counters are missing, or have stood still while flushes completed. A disk that hangs completes none. */
bool throughput_is_uncounted(const struct throughput *throughput);

#endif
