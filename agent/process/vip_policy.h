/* What this host should do about the virtual address. No I/O and no clock.
 *
 * The primary claims it. A standby whose PgBouncer serves writes stands in while the primary cannot hold it, or has no
 * PgBouncer. The agents' reports make the moves orderly, but are not needed to end an overlap: a stand-in lets go when
 * it hears another host use the address. An overlap loses nothing, because an old primary cannot commit. */
#ifndef AGENT_VIP_POLICY_H
#define AGENT_VIP_POLICY_H

#include "agent/health/routing.h"
#include "agent/pooler/pooler.h"
#include "vip/message.h"

struct vip_facts {
    bool is_possible, holds, is_pooler_stopped; /* By pgregent-vip. */
    enum pooler_service pooler;
    uint64_t awake_ms; /* When the agent started, or last came out of a stall. */
};

/* All zeroes at the start. */
struct vip_policy {
    struct vip_request request;
    struct vip_standing standing;
    /* Private: when each was last true. */
    uint64_t served_ms, useful_ms, unclaimed_ms, unopposed_ms, occupied_ms;
};

void vip_policy_judge(struct vip_policy *policy, const struct routing *routing, const struct vip_facts *facts,
                      uint64_t now_ms);

#endif
