/* Where a node's history leaves the primary's, by their timeline history files. Without I/O. */
#ifndef AGENT_FORK_H
#define AGENT_FORK_H

#include "base/position.h"

/* A server's timeline, with the text of its history file; "" if it has none. */
struct lineage {
    uint32_t timeline;
    const char *history;
};

struct fork {
    struct position at;     /* The end of the WAL that both share. LSN 0: their histories do not part. */
    uint32_t next_timeline; /* On which the primary went on from at.timeline; 0: it is still on that. */
    bool has_own_timeline;  /* The node went on to a timeline that the primary never had. */
};

/* @is_namesake: another promotion than the primary's gave the node's timeline its number (R10). */
struct fork fork_find(struct lineage node, struct lineage primary, bool is_namesake);

/* The timeline whose segment holds the server's WAL just before @lsn. */
uint32_t lineage_timeline_before(struct lineage lineage, uint64_t lsn);

#endif
