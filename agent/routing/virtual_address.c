/* The primary claims the address. A standby whose PgBouncer serves writes stands in while the primary cannot hold it, or
 * has no PgBouncer. The agents' reports make the moves orderly, but are not needed to end an overlap: a stand-in lets go
 * when it hears another host use the address. An overlap loses nothing, because an old primary cannot commit. */
#include <string.h>

#include "agent/routing/decision.h"
#include "base/mutant.h"

enum service {
    SERVICE_NONE,
    SERVICE_UNWATCHED, /* The agent does not guard PgBouncer, and takes it to work. */
    SERVICE_REROUTING, /* It admits clients, but may be holding them. */
    SERVICE_READY,
};

struct others {
    struct vip_standing any;
    bool is_holder_alive;
    unsigned n_ahead;
};

static struct others survey(const struct routing *routing, uint64_t now_ms)
{
    struct others others = {0};
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        if (routing_is_fresh(peer->heard_ms, now_ms)) {
            others.any.claims |= peer->vip.claims;
            others.any.holds |= peer->vip.holds;
            others.any.can_stand_in |= peer->vip.can_stand_in;
            others.is_holder_alive |= peer->vip.holds && now_ms - peer->heard_ms <= OVERDUE_MS;
            others.n_ahead += peer->vip.can_stand_in && strcmp(peer->name, routing->config->node) < 0;
        }
    }
    return others;
}

/* For how long @is_true has been false. */
static uint64_t time_without(bool is_true, uint64_t *last_ms, uint64_t now_ms)
{
    *last_ms = is_true || *last_ms == 0 ? now_ms : *last_ms;
    return now_ms - *last_ms;
}

static enum service find_service(const struct decision *decision, const struct routing *routing,
                                 const struct host_facts *facts, uint64_t now_ms)
{
    if (!facts->vip.leads_to_pooler || !facts->pooler.is_guarded) {
        return facts->vip.leads_to_pooler ? SERVICE_UNWATCHED : SERVICE_NONE;
    }
    if (decision->pooler.state != PORT_OPEN || !facts->pooler.is_listening) {
        return SERVICE_NONE;
    }
    const bool stands_in = decision->vip_standing.holds && !decision->vip_standing.claims;
    return stands_in && (facts->pooler.is_hook_running ||
                         routing_is_misrouted(routing, facts->pooler.file_route, now_ms))
               ? SERVICE_REROUTING
               : SERVICE_READY;
}

void decide_vip(struct decision *decision, const struct routing *routing, const struct host_facts *host,
                uint64_t now_ms)
{
    const struct vip_facts *facts = &host->vip;
    struct vip_times *last = &decision->vip_times;
    if (!facts->is_configured) {
        decision->vip_standing = (struct vip_standing){0};
        return;
    }
    const enum service pooler = find_service(decision, routing, host, now_ms);
    const struct others others = survey(routing, now_ms);
    bool is_primary = decision->checks.is_primary, has_pooler = pooler != SERVICE_NONE;
    bool can_stand_in = facts->is_possible && !is_primary && pooler >= SERVICE_REROUTING;
    bool is_recovering = routing_is_recovering(routing, now_ms);
    bool is_new = now_ms - routing->awake_ms < VIP_FIRST_CONTACT_MS;

    bool has_lost_pooler = time_without(has_pooler, &last->served_ms, now_ms) >=
                           (facts->is_pooler_stopped ? VIP_RESTART_MS : VIP_CRASH_MS);
    bool lacks_pooler = facts->holds ? has_lost_pooler : !has_pooler;
    bool claims = facts->is_possible && is_primary && !MUTANT("a5-nobody-claims") &&
                  !(lacks_pooler && (others.any.can_stand_in || (is_new && !facts->holds)));
    bool is_useless =
        time_without(is_primary || can_stand_in || is_recovering, &last->useful_ms, now_ms) >= VIP_RESTART_MS;
    uint64_t claimed_ms = time_without(!others.any.claims, &last->unclaimed_ms, now_ms);
    uint64_t waited_ms = time_without(!claims, &last->unopposed_ms, now_ms);
    uint64_t vacant_ms = time_without(others.any.claims || others.any.holds, &last->occupied_ms, now_ms);

    enum vip_order order;
    if (claims) {
        bool waits = !facts->holds && waited_ms < VIP_HANDOVER_MS && (others.is_holder_alive || is_new);
        order = waits ? VIP_OFFER : VIP_CLAIM;
    } else if (facts->holds) {
        bool yields = others.any.claims && (pooler != SERVICE_REROUTING || claimed_ms >= VIP_REROUTE_MS);
        order = is_primary || is_useless || yields ? VIP_RELEASE : VIP_OFFER;
    } else {
        bool is_due = vacant_ms > (uint64_t)others.n_ahead * VIP_TURN_MS;
        order =
            can_stand_in && is_due && routing_has_working_primary(routing, now_ms) ? VIP_OFFER : VIP_RELEASE;
    }
    decision->vip = (struct vip_request){.order = order,
                                         .is_open = {[VIP_SERVER] = is_primary, [VIP_POOLER] = has_pooler},
                                         .is_standby = routing->local.is_standby};
    decision->vip_standing =
        (struct vip_standing){.claims = claims, .holds = facts->holds, .can_stand_in = can_stand_in};
}
