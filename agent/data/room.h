/* The room that a repair needs on each of the node's disks. */
#ifndef AGENT_ROOM_H
#define AGENT_ROOM_H

#include <sys/types.h>

#include "agent/files.h"

enum { ROOM_DISKS_MAX = 64 };

struct disk {
    dev_t device;
    char *path;
    uint64_t free_bytes; /* When it was added. */
    uint64_t data_bytes;
    uint64_t reserve_bytes; /* Stay free for the old server, and for what is written between two looks. */
    bool has_wal, may_compress;
};

/* All zeroes is one without disks. */
struct room {
    size_t n;
    struct disk disks[ROOM_DISKS_MAX];

    /* Of the disk that the last function has found short. @needed_bytes is 0 if it is not known. */
    const char *path;
    uint64_t needed_bytes, free_bytes;
};

/* Plans @bytes for @path, which need not exist yet. NULL: its disk is unknown. */
struct disk *room_add(struct room *room, const char *path, uint64_t bytes);

/* Would a disk lack room for its data, or the WAL's for @wal_bytes more? The data counts @scale times, and on a file
 * system that may compress, @compression times that. */
bool room_is_short(struct room *room, double scale, double compression, uint64_t wal_bytes);

/* Is a disk down to its reserve now? */
bool room_is_full(struct room *room);

void room_release(struct room *room);

#endif
