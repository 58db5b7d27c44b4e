#include "controller/diagnosis/quorum.h"

#include <string.h>

/* A frozen process keeps its connections, but stops answering the leader's heartbeats. */
enum { SILENT_AFTER_MS = 3000 };

const struct raftlog_member *members_find(const struct members *members, const char *name)
{
    for (unsigned i = 0; i < members->n; i++) {
        if (strcmp(members->list[i].name, name) == 0) {
            return &members->list[i];
        }
    }
    return NULL;
}

const struct raftlog_member *members_find_id(const struct members *members, uint32_t id)
{
    for (unsigned i = 0; i < members->n; i++) {
        if (members->list[i].id == id) {
            return &members->list[i];
        }
    }
    return NULL;
}

const struct raftlog_peer_status *peer_find(const struct raftlog_status *raft, uint32_t id)
{
    for (unsigned i = 0; i < raft->n_peers; i++) {
        if (raft->peers[i].member.id == id) {
            return &raft->peers[i];
        }
    }
    return NULL;
}

bool peer_is_up(const struct raftlog_status *raft, const struct raftlog_peer_status *peer)
{
    return peer->connected && (!raft->is_leader || peer->last_contact_ms < SILENT_AFTER_MS);
}

void count_voters(const struct raftlog_status *raft, unsigned *ret_voters, unsigned *ret_up)
{
    *ret_voters = *ret_up = 1;
    for (unsigned i = 0; i < raft->n_peers; i++) {
        *ret_voters += raft->peers[i].voter;
        *ret_up += raft->peers[i].voter && peer_is_up(raft, &raft->peers[i]);
    }
}
