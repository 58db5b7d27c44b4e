/* The record of which timeline was the cluster's, and since when. A restore to a time goes by it.
 *
 * The leader keeps a record of each promotion, and an agent puts it into the archive as the *name* of a file. So one
 * listing returns them all, no copy of the repository changes them, and no two writers lose each other's. */
#ifndef CLUSTER_PROMOTION_H
#define CLUSTER_PROMOTION_H

#include <stdbool.h>
#include <stdint.h>

#define PROMOTION_PREFIX "pgregent-timeline-"

/* From the mildest break with the previous timeline to the gravest. */
enum promotion_kind {
    PROMOTION_FOREIGN,  /* No promotion of ours: the archive had this timeline, and the cluster did not. */
    PROMOTION_FOUND,    /* The cluster was on it already, so nothing is known about its start. */
    PROMOTION_FAILOVER, /* It has every commit that the previous one has acknowledged. */
    PROMOTION_LOSS,     /* A failover that may have lost some. */
    PROMOTION_RESTORE,
};

/* A number is 0 if it is not known. */
struct promotion {
    uint32_t timeline;
    enum promotion_kind kind;
    int64_t from_ms;
    uint32_t previous;     /* The timeline that the cluster has left for it. */
    uint64_t previous_end; /* After a restore: the WAL before this LSN has all commits of that one. */
    uint32_t parent;       /* This and the next are the last line of its history file. */
    uint64_t fork;
    uint32_t fingerprint; /* Of its first record. Another server may archive a timeline of the same number. */
};

enum { PROMOTION_NAME_SIZE = 128 };

char *promotion_format(const struct promotion *promotion, char ret_name[PROMOTION_NAME_SIZE]);
bool promotion_parse(const char *name, struct promotion *ret_promotion);

#endif
