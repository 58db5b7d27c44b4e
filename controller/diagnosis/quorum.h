/* Which controllers there are and which are up, as this one sees them. */
#ifndef DIAGNOSIS_QUORUM_H
#define DIAGNOSIS_QUORUM_H

#include "cluster/spec.h"
#include "raftlog/raftlog.h"

/* Where a controller is. It is also known while that one is down. */
struct placement {
    char site[NAME_SIZE]; /* "": not known. */
    bool is_witness;      /* Its host has no node, agent or pooler. */
};

/* All of them, this one included unless it has left. */
struct members {
    unsigned n;
    struct raftlog_member list[RAFTLOG_MEMBERS_MAX];
    struct placement placements[RAFTLOG_MEMBERS_MAX]; /* Indexed like list[]. */
};

/* NULL: there is none. */
const struct raftlog_member *members_find(const struct members *members, const char *name);
const struct raftlog_member *members_find_id(const struct members *members, uint32_t id);

/* NULL: it is this controller, or no member. */
const struct raftlog_peer_status *peer_find(const struct raftlog_status *raft, uint32_t id);
bool peer_is_up(const struct raftlog_status *raft, const struct raftlog_peer_status *peer);
/* Both counts include this controller. */
void count_voters(const struct raftlog_status *raft, unsigned *ret_voters, unsigned *ret_up);

#endif
