/* Where the controllers are: their sites, and which are witnesses.
 *
 * Each has that in its own configuration, and tells the others. The leader copies it into a memo of every cluster, so
 * that it is also known of a controller that has been down since this one started. No proof rests on it. */
#ifndef DAEMON_PLACEMENTS_H
#define DAEMON_PLACEMENTS_H

#include <jansson.h>

#include "controller/diagnosis/quorum.h"
#include "controller/service/daemon/clusters.h"
#include "controller/service/daemon/peers.h"

#define PLACEMENT_MESSAGE "placement"

struct placements {
    /* Set by the owner, who leaves the rest zero. */
    const struct membership *membership;
    const struct config *config;
    struct clusters *clusters;
    struct peers *peers;

    struct heard {
        uint32_t id; /* 0: free. */
        uint64_t at_ms;
        struct placement placement;
    } heard[RAFTLOG_MEMBERS_MAX];
    uint64_t told_ms;
    bool is_saving;
};

/* A controller without a site of its own has that of the node with its name. */
void placements_find(const struct placements *placements, const struct raftlog_member *member,
                     struct placement *ret_placement);
bool placements_is_witness(const struct placements *placements, const struct raftlog_member *member);

/* With every tick. */
void placements_tick(struct placements *placements, uint64_t now_ms);

/* A message of the kind PLACEMENT_MESSAGE. */
void placements_take(struct placements *placements, uint32_t from_id, const json_t *json, uint64_t now_ms);

#endif
