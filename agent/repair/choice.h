/* Which repair is the cheapest. A cost counts the bytes that pg_basebackup would copy in the same time. Without I/O. */
#ifndef AGENT_CHOICE_H
#define AGENT_CHOICE_H

#include <stdbool.h>
#include <stdint.h>

struct estimate {
    uint64_t data_bytes;       /* Of the database, which is also the cost of a clone. */
    uint64_t backup_wal_bytes; /* Since the start of the newest backup. */
    unsigned processes;        /* Of a restore. */
    uint64_t changed_bytes;    /* The node's own WAL after the fork. */
    uint64_t fork_wal_bytes;   /* The primary's. */
};

uint64_t choice_cost_restore(const struct estimate *estimate);

/* A restore resumes and spares the primary, so it is taken unless a clone saves much. */
bool choice_prefers_restore(const struct estimate *estimate);

/* A rewind is given up only for a repair whose @cost is far lower, because the estimates are rough. */
bool choice_prefers_rewind(const struct estimate *estimate, uint64_t cost);

#endif
