/* The node's WAL beyond a fork. Nothing here fails the job. */
#ifndef AGENT_TAIL_H
#define AGENT_TAIL_H

#include "agent/wal/fork.h"
#include "agent/wal/wal.h"

struct tail {
    struct wal wal;
    struct lineage lineage;
    struct position fork;

    /* Set by tail_list(). */
    uint64_t end_lsn;      /* Of its last segment. */
    struct names segments; /* Their paths, in order. The caller releases them. */
    uint64_t fingerprint;  /* Changes when the server writes to one of them. */
    char unread[256];      /* Why there may be more commits than were counted; "": there are not. */
};

/* A segment that the server has removed since an earlier attempt is taken from that attempt's copy. */
void tail_list(const struct job *job, struct tail *tail);

/* Adds the members of waldump_describe() to @report. */
void tail_read(struct job *job, struct tail *tail, json_t *report);

#endif
