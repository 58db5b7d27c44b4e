/* When a primary's disk counts as full. Its agent keeps the time, so that a new leader does not start the wait anew. */
#ifndef CLUSTER_FULL_DISK_H
#define CLUSTER_FULL_DISK_H

enum {
    FULL_DISK_BYTES = 1 << 20, /* With less, tables cannot grow. */
    /* A query that fills the disk with temporary files frees it again when it fails. */
    FULL_DISK_WAIT_MS = 2000,
    /* How often the agent measures, and how often the leader asks it during that wait. */
    FULL_DISK_LOOK_MS = 200,
};

#endif
