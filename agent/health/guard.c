#include "agent/health/guard.h"

#include <string.h>

#include "agent/files.h"

enum {
    MISROUTED_MS = 2000,     /* The hook needs a tenth of this. */
    HOOK_START_MS = 1000,    /* What is left of that, at least, when a recovery settles. */
    HOOK_MS = 10000,         /* While it is at work, and may be holding clients. */
    MINORITY_MS = 1000,      /* After the evidence has expired. */
    UNREACHABLE_MS = 2000,   /* By then the others have noticed if the primary is down for them too. */
    FIRST_CONTACT_MS = 4000, /* An agent that has just started has heard nobody yet. */
    AVOIDED_MS = 30000,      /* How long the leader's word on this host's network counts. */
    DELAY_MS = 7000,         /* A primary that is cut off has closed by then. */
    STEP_DOWN_MS = 3000,     /* A leader on this host has noticed the cut by then. */
};

/* The node that a route leads to. */
struct target {
    const char *name;        /* NULL: no node, such as a relay. */
    const struct peer *peer; /* NULL: this one. */
};

static struct target find_target(const struct routing *routing, const char *route)
{
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        if (*route != '\0' && strcmp(peer->server, route) == 0) {
            return (struct target){peer->name, peer};
        }
    }
    bool is_own = *route != '\0' && strcmp(routing->server, route) == 0;
    return (struct target){.name = is_own ? routing->config->node : NULL};
}

static bool claims_to_be_primary(const struct peer *peer, uint64_t now_ms)
{
    return routing_is_fresh(peer->heard_ms, now_ms) && peer->is_primary;
}

/* NULL: there is no fresh evidence, as during a failover. */
static const char *find_primary(const struct routing *routing, uint64_t now_ms)
{
    if (routing_is_primary(routing, now_ms)) {
        return routing->config->node;
    }
    bool is_vouched_for = routing_is_fresh(routing->controller_ms, now_ms);
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        is_vouched_for |= strcmp(peer->name, routing->primary) == 0 && claims_to_be_primary(peer, now_ms);
    }
    return is_vouched_for && *routing->primary != '\0' ? routing->primary : NULL;
}

/* An operator may have promoted it, or the hook may know of a failover before the agent does. */
static bool may_be_successor(const struct routing *routing, struct target target, uint64_t now_ms)
{
    const struct peer *peer = target.peer;
    uint32_t epoch = routing->primary_epoch;
    if (routing_is_primary(routing, now_ms) && routing->local.epoch > epoch) {
        epoch = routing->local.epoch;
    }
    return peer == NULL
               ? sample_is_promoted(&routing->local) && routing->local.epoch >= epoch
               : routing_is_fresh(peer->heard_ms, now_ms) && peer->is_promoted && peer->epoch >= epoch;
}

bool guard_is_misrouted(const struct routing *routing, const char *route, uint64_t now_ms)
{
    struct target target = find_target(routing, route);
    const char *primary = find_primary(routing, now_ms);
    return target.name != NULL && primary != NULL && strcmp(target.name, primary) != 0 &&
           !may_be_successor(routing, target, now_ms);
}

static bool was_promoted_by_hand(const struct routing *routing, struct target target, uint64_t now_ms)
{
    return strcmp(target.name, routing->primary) != 0 && may_be_successor(routing, target, now_ms);
}

/* Then the others may have a new primary without this host hearing of it. */
static bool is_in_minority(const struct routing *routing, uint64_t now_ms)
{
    unsigned n_heard = 1;
    for (unsigned i = 0; i < routing->n_peers; i++) {
        n_heard += routing_is_fresh(routing->peers[i].heard_ms, now_ms);
    }
    return !routing_is_fresh(routing->leader_ms, now_ms) && 2 * n_heard <= routing->n_peers + 1;
}

static bool serves_no_commit(const struct routing *routing, struct target target, bool is_unreachable,
                             uint64_t now_ms)
{
    if (target.peer == NULL) {
        return !routing_is_primary(routing, now_ms) && !was_promoted_by_hand(routing, target, now_ms);
    }
    return is_unreachable || (routing_is_fresh(target.peer->heard_ms, now_ms) && !target.peer->is_primary &&
                              !was_promoted_by_hand(routing, target, now_ms));
}

/* The leader knows whether other hosts do better. But its word may not get through a network that fails. */
static bool is_to_be_avoided(const struct routing *routing, struct target target, uint64_t now_ms)
{
    if (routing->loses_packets && !routing_is_fresh(routing->leader_ms, now_ms)) {
        return target.peer != NULL || serves_no_commit(routing, target, false, now_ms);
    }
    return routing->is_avoided && target.peer != NULL && now_ms - routing->leader_ms < AVOIDED_MS;
}

/* If the primary is down for everybody, no other pooler is better, and this one still serves reads. */
static bool works_for_others(const struct routing *routing, struct target target, uint64_t now_ms)
{
    if (routing_is_fresh(routing->leader_ms, now_ms)) {
        return routing->controller_ms != 0 && routing->is_primary_up;
    }
    return target.peer != NULL && claims_to_be_primary(target.peer, now_ms);
}

/* A standby that streams has a connection to show. */
bool guard_needs_probe(const struct routing *routing, const char *route)
{
    return find_target(routing, route).peer != NULL && !routing->local.is_streaming;
}

static bool is_confirmed(const struct routing *routing, struct target target, uint64_t now_ms)
{
    const char *primary = find_primary(routing, now_ms);
    primary = primary == NULL && routing->local.is_streaming ? routing->primary : primary;
    return (primary != NULL && strcmp(primary, target.name) == 0) ||
           was_promoted_by_hand(routing, target, now_ms);
}

/* What the evidence says at this moment; GUARD_UNCONFIRMED: nothing. */
static enum guard_state weigh(const struct routing *routing, const struct guard_facts *facts, uint64_t now_ms,
                              uint64_t *ret_patience_ms, char ret_reason[GUARD_REASON_SIZE])
{
    struct target target = find_target(routing, facts->route);
    bool is_released = routing->local.is_running && routing->local.epoch == 0 &&
                       !routing_is_fresh(routing->leader_ms, now_ms);
    bool is_unreachable = facts->is_unreachable && guard_needs_probe(routing, facts->route);
    /* The hook here obeys the former group. */
    if (routing->local.is_taken_over || routing_is_taken_over(routing)) {
        (void)text_format(ret_reason, GUARD_REASON_SIZE,
                          "another site has taken over, and this host has yet to run \"pgregent join\"");
        return GUARD_MISROUTED;
    }
    if (target.name == NULL || is_released) {
        return GUARD_OPEN;
    }
    if (is_to_be_avoided(routing, target, now_ms)) {
        *ret_patience_ms = routing->is_avoided ? 0 : MINORITY_MS;
        (void)text_format(ret_reason, GUARD_REASON_SIZE, "the network of this host loses or delays packets");
        return GUARD_CUT_OFF;
    }
    if (guard_is_misrouted(routing, facts->route, now_ms)) {
        *ret_patience_ms = facts->is_hook_running       ? HOOK_MS
                           : !facts->holds_no_client    ? MISROUTED_MS
                           : facts->has_lost_controller ? 0
                                                        : HOOK_START_MS;
        (void)text_format(ret_reason, GUARD_REASON_SIZE, "it leads to %s, but the primary is %s", target.name,
                          find_primary(routing, now_ms));
        return GUARD_MISROUTED;
    }
    if (is_in_minority(routing, now_ms) && serves_no_commit(routing, target, is_unreachable, now_ms)) {
        *ret_patience_ms = MINORITY_MS;
        (void)text_format(ret_reason, GUARD_REASON_SIZE,
                          "this host hears no leading controller and too few other hosts, and %s %s",
                          target.name, is_unreachable ? "is unreachable" : "cannot commit");
        return now_ms - facts->awake_ms < FIRST_CONTACT_MS ? GUARD_UNCONFIRMED : GUARD_CUT_OFF;
    }
    if (is_unreachable) {
        *ret_patience_ms = UNREACHABLE_MS;
        (void)text_format(ret_reason, GUARD_REASON_SIZE, "this host cannot reach the primary %s",
                          target.name);
        if (works_for_others(routing, target, now_ms)) {
            return GUARD_CUT_OFF;
        }
    }
    return is_confirmed(routing, target, now_ms) ? GUARD_OPEN : GUARD_UNCONFIRMED;
}

/* Its new primary may already commit, but no hook runs before the leader has settled it. */
static bool is_recovery_running(const struct routing *routing, uint64_t now_ms)
{
    return routing_is_fresh(routing->leader_ms, now_ms) && routing->controller_ms == 0;
}

void guard_judge(struct guard *guard, const struct routing *routing, const struct guard_facts *facts,
                 uint64_t now_ms)
{
    char reason[GUARD_REASON_SIZE] = "";
    uint64_t patience_ms = 0;
    enum guard_state found = weigh(routing, facts, now_ms, &patience_ms, reason);
    if (found != guard->doubt || guard->doubt_ms < facts->awake_ms) {
        guard->doubt = found;
        guard->doubt_ms = now_ms;
    }
    const uint64_t spare_ms = facts->holds_no_client ? 0 : MISROUTED_MS - HOOK_START_MS;
    if (found == GUARD_MISROUTED && is_recovery_running(routing, now_ms) &&
        now_ms - guard->doubt_ms > spare_ms) {
        guard->doubt_ms = now_ms - spare_ms;
    }
    if (found == GUARD_OPEN || (found != GUARD_UNCONFIRMED &&
                                (guard->state != GUARD_OPEN || now_ms - guard->doubt_ms >= patience_ms))) {
        guard->state = found;
        (void)text_format(guard->reason, sizeof guard->reason, "%s", found == GUARD_OPEN ? "" : reason);
    }
}

void guard_judge_server(struct guard *guard, const struct routing *routing, uint64_t awake_ms,
                        uint64_t now_ms)
{
    const struct sample *local = &routing->local;
    /* A server with the stamp of a successor of this group may be that group's primary. */
    if (local->is_standby || local->is_taken_over) {
        *guard = (struct guard){.state = GUARD_OPEN};
    } else if (!guard_is_misrouted(routing, routing->server, now_ms)) {
        guard_judge(guard, routing, &(struct guard_facts){.route = routing->server, .awake_ms = awake_ms},
                    now_ms);
    } else if (local->epoch <= routing->primary_epoch) {
        /* With a later stamp it may be the successor, and too busy to say so. */
        *guard = (struct guard){.state = GUARD_MISROUTED};
        (void)text_format(guard->reason, sizeof guard->reason, "the primary is %s",
                          find_primary(routing, now_ms));
    }
}

bool guard_judge_delay(struct delay *delay, const struct routing *routing, bool is_out_of_reach,
                       uint64_t now_ms)
{
    /* That the network is back proves nothing: a failover may have begun meanwhile. */
    if (!routing->local.is_stalled) {
        *delay = (struct delay){.could_commit = !routing->local.is_standby && routing->local.is_running};
    } else if (delay->could_commit && is_out_of_reach && delay->since_ms == 0) {
        delay->since_ms = now_ms;
    }
    const bool stays_primary =
        routing->controller_ms > delay->since_ms + STEP_DOWN_MS && routing_is_primary(routing, now_ms);
    return delay->since_ms != 0 && now_ms - delay->since_ms <= DELAY_MS && !stays_primary;
}

const char *guard_find_replaced(struct departure *departure, const struct routing *routing, const char *route,
                                uint64_t now_ms)
{
    if (*route != '\0' && strcmp(route, departure->route) != 0) {
        (void)memcpy(departure->former, departure->route, sizeof departure->former);
        (void)text_format(departure->route, sizeof departure->route, "%s", route);
        departure->replaced_ms = 0;
    }
    if (!guard_is_misrouted(routing, departure->former, now_ms)) {
        return NULL;
    }
    departure->replaced_ms = departure->replaced_ms != 0 ? departure->replaced_ms : now_ms;
    const struct target target = find_target(routing, departure->former);
    const bool is_standby = target.peer == NULL ? routing->local.is_standby
                                                : routing_is_fresh(target.peer->heard_ms, now_ms) &&
                                                      target.peer->member.state == MEMBER_STREAMING;
    /* PgBouncer may connect there until the hook has ended. Later connections are those of readers. */
    if (is_standby || now_ms - departure->replaced_ms > HOOK_MS) {
        *departure->former = '\0';
        return NULL;
    }
    return target.name;
}
