/* What an elected controller does while the group is below its own format (docs/reference/upgrading.md).
 *
 * This release cannot decide anything at format 1. If it is elected there, it either hands leadership to an old
 * controller or raises the format. Raising shuts the old controllers out, so it needs a majority of upgraded ones
 * and is the last resort while an old one remains. Either choice is safe at any time; only availability depends
 * on the timing. */
#ifndef DAEMON_UPGRADE_H
#define DAEMON_UPGRADE_H

#include <stdbool.h>
#include <stdint.h>

#include "raftlog/raftlog.h"

/* Starts zeroed. */
struct upgrade {
    uint64_t term, elected_ms; /* Of this controller's last election. */
    uint32_t predecessor_id;   /* The last other controller that led. */
    struct heir {
        uint32_t id;
        uint64_t asked_ms; /* When it was last asked to take over. */
        unsigned attempts; /* Since it last led. */
    } heirs[RAFTLOG_MEMBERS_MAX];
};

struct upgrade_input {
    const struct raftlog_status *raft;
    uint64_t now_ms, election_timeout_ms;
    bool has_clusters;
    bool is_recovering; /* A failover or switchover is open in some cluster. */
};

/* At most one of the two is set. */
struct upgrade_step {
    uint32_t heir_id; /* Hand leadership to this controller. */
    uint32_t format;  /* Raise the group to this format. */
};

/* Another controller leads. */
void upgrade_note_leader(struct upgrade *upgrade, uint32_t leader_id);

/* Call it regularly while this controller is elected and the previous step has ended. */
struct upgrade_step upgrade_decide(struct upgrade *upgrade, const struct upgrade_input *input);

#endif
