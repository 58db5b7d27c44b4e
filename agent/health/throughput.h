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
};

/* Whether @device has completed more since the last call than an idle server asks of it. False for a file system
 * without a block device of its own, such as NFS. It does not touch the disk. */
bool throughput_is_busy(struct throughput *throughput, dev_t device, uint64_t now_ms);

/* The same for a given count of the @sectors that it has transferred. Pure. */
bool throughput_note(struct throughput *throughput, dev_t device, uint64_t sectors, uint64_t now_ms);

#endif
