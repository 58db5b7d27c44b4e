/* What a Raft engine keeps on disk, in memory: its vote, the bytes of its log file, and the writes that are not synced yet. It
 * stands in for raftlog/store.c in both simulators. */
#ifndef SIM_RAFT_DISK_H
#define SIM_RAFT_DISK_H

#include "raftlog/consensus.h"

struct raft_write {
    struct buffer records;
    bool replace;
    struct ticket ticket;
    uint64_t due_ms; /* For whoever decides by the clock when it is synced. */
    struct raft_write *next;
};

struct raft_disk {
    struct vote vote;
    struct buffer file;
    struct raft_write *writes; /* Oldest first. */
};

/* Controller @id, by the name "c<id>". */
struct raftlog_member raft_disk_member(uint32_t id);

/* That of controller @id. Those up to @founders know each other, later ones know nothing. */
void raft_disk_init(struct raft_disk *disk, uint32_t id, unsigned founders);
void raft_disk_release(struct raft_disk *disk);

/* As a controller that starts reads it, into the empty @ret_history. A torn end is cut off; anything worse is ERR_DAMAGED. */
int raft_disk_load(struct raft_disk *disk, struct history *ret_history, bool *ret_was_torn,
                   struct error *err);

/* As consensus_host.write(). The disk owns what is returned. */
struct raft_write *raft_disk_queue(struct raft_disk *disk, const struct buffer *records, bool replace,
                                   const struct ticket *ticket);

/* The oldest write is on disk. Returns what its engine is to be told. */
struct ticket raft_disk_sync(struct raft_disk *disk);

/* The power is cut. Of the oldest write those sectors have arrived whose bit is set in @sectors; a file that is replaced
 * arrives as a whole, by the first bit. The writes behind it had not begun. */
void raft_disk_cut_power(struct raft_disk *disk, uint32_t sectors);

#endif
