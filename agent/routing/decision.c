#include "agent/routing/decision.h"

#include <string.h>

#include "base/mutant.h"
#include "base/text.h"

/* --- A port that leads writers to a server: PgBouncer's, or that of a server that is not a standby */

/* One that pgregent has promoted has a later stamp than its predecessor, and a list of standbys. */
static bool was_promoted_by_hand(const struct routing *routing, struct target target, uint64_t now_ms)
{
    const struct sample *local = &routing->local;
    const bool is_candidate =
        target.peer != NULL ? target.peer->is_writable && target.peer->epoch > routing->primary_epoch
                            : !local->is_unlisted && local->acks > 0 && local->epoch > routing->primary_epoch;
    return strcmp(target.name, routing->primary) != 0 && routing_may_be_successor(routing, target, now_ms) &&
           (!is_candidate || MUTANT("a1-candidate-stays-open"));
}

/* Those that may have become the primary without this host hearing of it. */
static unsigned count_unknown_nodes(const struct routing *routing, uint64_t now_ms)
{
    unsigned n = 0;
    for (unsigned i = 0; i < routing->n_peers; i++) {
        n += !routing_is_fresh(routing->peers[i].heard_ms, now_ms);
    }
    return routing_is_fresh(routing->leader_ms, now_ms) ? 0 : n;
}

/* A server that runs but cannot commit keeps its clients waiting, so one unknown node is enough. If it is down, PgBouncer
 * still serves readers, and closes only in a minority. */
static bool may_be_cut_off(const struct routing *routing, struct target target, uint64_t now_ms)
{
    const unsigned n_unknown = count_unknown_nodes(routing, now_ms);
    const bool runs =
        target.peer != NULL
            ? routing_is_fresh(target.peer->heard_ms, now_ms) && target.peer->is_promoted
            : routing->local.is_failing || (routing->local.is_running && !routing->local.is_standby);
    return (runs && n_unknown > 0 && !MUTANT("a1-majority-suffices")) ||
           (2 * n_unknown > routing->n_peers && !MUTANT("a3-minority-stays-open"));
}

static bool serves_no_commit(const struct routing *routing, struct target target, bool is_unreachable,
                             uint64_t now_ms)
{
    if (target.peer == NULL) {
        return (!routing_is_primary(routing, now_ms) || MUTANT("a2-minority-always-closes")) &&
               !was_promoted_by_hand(routing, target, now_ms);
    }
    return is_unreachable || (routing_is_fresh(target.peer->heard_ms, now_ms) && !target.peer->is_primary &&
                              !was_promoted_by_hand(routing, target, now_ms));
}

/* The leader knows whether other hosts do better. But its word may not get through a network that fails, and it judges a
 * host by logins to its server, which is down during a repair. */
static bool is_to_be_avoided(const struct routing *routing, struct target target, uint64_t now_ms)
{
    if (routing->loses_packets && !routing_is_fresh(routing->leader_ms, now_ms)) {
        return target.peer != NULL || serves_no_commit(routing, target, false, now_ms);
    }
    const bool is_lossy_unseen = routing->loses_packets && !routing->local.is_running &&
                                 routing->controller_ms != 0 && routing->is_primary_up;
    return target.peer != NULL &&
           (is_lossy_unseen || (routing->is_avoided && now_ms - routing->leader_ms < AVOIDED_MS));
}

/* If the primary is down for everybody, no other pooler is better, and this one still serves reads. */
static bool works_for_others(const struct routing *routing, struct target target, uint64_t now_ms)
{
    if (routing_is_fresh(routing->leader_ms, now_ms)) {
        return routing->controller_ms != 0 && routing->is_primary_up;
    }
    return target.peer != NULL && peer_claims_primary(target.peer, now_ms);
}

/* A standby that streams from the primary has a connection to show. */
bool decision_needs_probe(const struct routing *routing, const char *route)
{
    const struct peer *peer = routing_find_target(routing, route).peer;
    const bool is_connected =
        routing->local.is_streaming && routing->is_direct && routing->local.epoch <= routing->primary_epoch;
    return peer != NULL && !(is_connected && strcmp(peer->name, routing->primary) == 0);
}

static bool is_confirmed(const struct routing *routing, struct target target, uint64_t now_ms)
{
    const char *primary = routing_find_primary(routing, now_ms);
    primary = primary == NULL && routing->local.is_streaming ? routing->primary : primary;
    return (primary != NULL && strcmp(primary, target.name) == 0) ||
           was_promoted_by_hand(routing, target, now_ms);
}

/* What the evidence says at this moment; PORT_UNCONFIRMED: nothing. */
static enum port_state weigh(const struct routing *routing, const struct pooler_facts *facts, uint64_t now_ms,
                             uint64_t *ret_patience_ms, char ret_reason[PORT_REASON_SIZE])
{
    struct target target = routing_find_target(routing, facts->route);
    bool is_released = routing->local.is_running && routing->local.epoch == 0 &&
                       !routing_is_fresh(routing->leader_ms, now_ms);
    bool is_unreachable = facts->is_unreachable && decision_needs_probe(routing, facts->route);
    /* The hook here obeys the former group. */
    if (routing->local.is_taken_over || routing_is_taken_over(routing)) {
        (void)text_format(ret_reason, PORT_REASON_SIZE,
                          "another site has taken over, and this host has yet to run \"pgregent join\"");
        return PORT_MISROUTED;
    }
    if (target.name == NULL || is_released) {
        return PORT_OPEN;
    }
    if (is_to_be_avoided(routing, target, now_ms)) {
        *ret_patience_ms = routing->is_avoided ? 0 : MINORITY_MS;
        (void)text_format(ret_reason, PORT_REASON_SIZE, "the network of this host loses or delays packets");
        return PORT_CUT_OFF;
    }
    if (routing_is_misrouted(routing, facts->route, now_ms) && !MUTANT("a3-any-route")) {
        *ret_patience_ms = facts->is_hook_running       ? HOOK_MS
                           : !facts->holds_no_client    ? MISROUTED_MS
                           : facts->has_lost_controller ? 0
                                                        : HOOK_START_MS;
        (void)text_format(ret_reason, PORT_REASON_SIZE, "it leads to %s, but the primary is %s", target.name,
                          routing_find_primary(routing, now_ms));
        return PORT_MISROUTED;
    }
    if (may_be_cut_off(routing, target, now_ms) &&
        serves_no_commit(routing, target, is_unreachable, now_ms)) {
        *ret_patience_ms = MINORITY_MS;
        (void)text_format(ret_reason, PORT_REASON_SIZE,
                          "this host hears no leading controller and too few other hosts, and %s %s",
                          target.name, is_unreachable ? "is unreachable" : "cannot commit");
        return now_ms - routing->awake_ms < FIRST_CONTACT_MS ? PORT_UNCONFIRMED : PORT_CUT_OFF;
    }
    if (is_unreachable) {
        *ret_patience_ms = UNREACHABLE_MS;
        (void)text_format(ret_reason, PORT_REASON_SIZE, "this host cannot reach the primary %s", target.name);
        if (works_for_others(routing, target, now_ms) && !MUTANT("a3-unreachable-ignored")) {
            return PORT_CUT_OFF;
        }
    }
    return is_confirmed(routing, target, now_ms) ? PORT_OPEN : PORT_UNCONFIRMED;
}

static void judge_route(struct port *port, const struct routing *routing, const struct pooler_facts *facts,
                        uint64_t now_ms)
{
    char reason[PORT_REASON_SIZE] = "";
    uint64_t patience_ms = 0;
    enum port_state found = weigh(routing, facts, now_ms, &patience_ms, reason);
    if (found != port->doubt || port->doubt_ms < routing->awake_ms) {
        port->doubt = found;
        port->doubt_ms = now_ms;
    }
    const uint64_t spare_ms = facts->holds_no_client ? 0 : MISROUTED_MS - HOOK_START_MS;
    if (found == PORT_MISROUTED && routing_is_recovering(routing, now_ms) &&
        now_ms - port->doubt_ms > spare_ms) {
        port->doubt_ms = now_ms - spare_ms;
    }
    if (found == PORT_OPEN ||
        (found != PORT_UNCONFIRMED && (port->state != PORT_OPEN || now_ms - port->doubt_ms >= patience_ms))) {
        port->state = found;
        (void)text_format(port->reason, sizeof port->reason, "%s", found == PORT_OPEN ? "" : reason);
    }
}

/* --- PostgreSQL's port */

/* NULL: it can admit a client, or the agent cannot tell. */
static const char *find_unfitness(const struct sample *local)
{
    return local->is_failing  ? "this standby hangs, or cannot start sessions"
           : local->is_fenced ? "this standby is fenced"
           : local->is_full && !MUTANT("a3-full-standby-open") ? "this standby has no free connections"
                                                               : NULL;
}

/* Otherwise a client is better off with this server's own error. */
static bool may_be_served_elsewhere(const struct routing *routing, uint64_t now_ms)
{
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        if (peer_claims_primary(peer, now_ms)) {
            return true;
        }
    }
    return routing_has_working_primary(routing, now_ms) || count_unknown_nodes(routing, now_ms) > 0;
}

/* A standby that admits a client tells it by itself that it is read-only. */
static void judge_standby(struct port *port, const struct routing *routing, uint64_t now_ms)
{
    const char *unfitness = find_unfitness(&routing->local);
    if (routing->local.is_unverified) { /* An error is better than its rows, even if no other node serves. */
        *port = (struct port){.state = PORT_UNFIT, .reason = "the files of this standby are not verified"};
    } else if (unfitness == NULL && routing->is_host_unfit && may_be_served_elsewhere(routing, now_ms)) {
        /* It does not flap, so the port opens again at once. */
        *port = (struct port){.state = PORT_UNFIT, .reason = "this host is not known to suit the data"};
    } else if (!may_be_served_elsewhere(routing, now_ms) ||
               (unfitness == NULL && (port->state != PORT_UNFIT || now_ms - port->doubt_ms >= REOPEN_MS))) {
        *port = (struct port){.state = PORT_OPEN};
    } else if (unfitness != NULL) {
        *port = (struct port){.state = PORT_UNFIT, .doubt = PORT_UNFIT, .doubt_ms = now_ms};
        (void)text_format(port->reason, sizeof port->reason, "%s", unfitness);
    }
}

/* Like a pooler that leads to it, but it waits for no hook. */
static void judge_server(struct port *port, const struct routing *routing, const struct host_facts *facts,
                         uint64_t now_ms)
{
    const struct sample *local = &routing->local;
    if ((local->is_standby || facts->has_standby_signal) && !local->is_taken_over) {
        judge_standby(port, routing, now_ms);
        return;
    }
    /* It has just been promoted, or its stamp is from a successor of this group, whose primary it may be. */
    if (port->state == PORT_UNFIT || local->is_taken_over) {
        *port = (struct port){.state = PORT_OPEN};
    } else if (!routing_is_misrouted(routing, routing->server, now_ms)) {
        judge_route(port, routing, &(struct pooler_facts){.route = routing->server}, now_ms);
    } else if (local->epoch <= routing->primary_epoch && !MUTANT("a1-successor-ignored")) {
        /* With a later stamp it may be the successor, and too busy to say so. */
        *port = (struct port){.state = PORT_MISROUTED};
        (void)text_format(port->reason, sizeof port->reason, "the primary is %s",
                          routing_find_primary(routing, now_ms));
    }
}

static void order_barrier(struct decision *decision, const struct routing *routing)
{
    decision->barrier = (struct barrier_rules){
        .action = decision->server.state == PORT_UNFIT ? BARRIER_REFUSE
                  : port_is_closed(&decision->server)  ? BARRIER_RESET
                                                       : BARRIER_ADMIT,
        .is_final = decision->server.state == PORT_MISROUTED || MUTANT("a2-orders-never-lapse"),
        /* Only where another host can take the place of this one. */
        .has_lease = routing->n_peers > 0 && routing->local.epoch != 0 && !routing->notes.is_paused &&
                     !MUTANT("a1-no-lease")};
}

/* --- The rest */

/* It needs no word from the replaced host, where neither the agent nor the barrier may work. */
static const char *find_replaced(struct decision *decision, const struct routing *routing, const char *route,
                                 uint64_t now_ms)
{
    if (*route != '\0' && strcmp(route, decision->route) != 0) {
        (void)memcpy(decision->former_route, decision->route, sizeof decision->route);
        (void)text_format(decision->route, sizeof decision->route, "%s", route);
        decision->replaced_ms = 0;
    }
    if (!routing_is_misrouted(routing, decision->former_route, now_ms)) {
        return NULL;
    }
    decision->replaced_ms = decision->replaced_ms != 0 ? decision->replaced_ms : now_ms;
    const struct target target = routing_find_target(routing, decision->former_route);
    const bool is_standby = target.peer == NULL ? routing->local.is_standby
                                                : routing_is_fresh(target.peer->heard_ms, now_ms) &&
                                                      target.peer->member.state == MEMBER_STREAMING;
    /* PgBouncer may connect there until the hook has ended. Later connections are those of readers. */
    if (is_standby || now_ms - decision->replaced_ms > HOOK_MS) {
        *decision->former_route = '\0';
        return NULL;
    }
    return target.name;
}

/* Like Patroni, this serves a standby whose primary is down. It does not serve one that missed a failover. */
static struct balancer_checks judge_checks(const struct routing *routing, uint64_t now_ms)
{
    const struct sample *local = &routing->local;
    const bool is_left_behind =
        local->epoch != 0 && routing->primary_epoch > local->epoch && !routing->is_attached;
    return (struct balancer_checks){
        .is_primary = routing_is_primary(routing, now_ms) ||
                      (MUTANT("a4-any-writable-server") && sample_is_promoted(local)),
        .is_replica = local->is_running && local->is_standby && !local->is_fenced && !routing->has_no_reads &&
                      !routing->lacks_data && !local->is_unverified && !routing->is_host_unfit &&
                      !is_left_behind,
        .is_ready_standby = local->is_streaming && !local->is_fenced};
}

/* One second is too long where a promotion or the last free connection may be next. */
static void choose_pace(struct decision *decision, const struct routing *routing,
                        const struct host_facts *facts, uint64_t now_ms)
{
    const struct sample *local = &routing->local;
    const bool is_named = strcmp(routing->primary, routing->config->node) == 0;
    const bool may_change_role = routing_is_fresh(routing->leader_ms, now_ms) &&
                                 (routing->controller_ms == 0 || is_named != decision->checks.is_primary);
    /* An open session does not show whether the server admits new ones. The controllers' logins usually tell. */
    decision->wants_login =
        local->is_standby && (routing_is_fresh(routing->leader_ms, now_ms)
                                  ? routing->is_doubted && !MUTANT("a3-failed-logins-ignored")
                                  : !MUTANT("a3-open-session-suffices"));
    decision->wants_sample =
        local->is_nearly_full ||
        (may_change_role && (facts->vip.is_configured || port_is_closed(&decision->server)));
}

void decide(struct decision *decision, const struct routing *routing, const struct host_facts *facts,
            uint64_t now_ms)
{
    decision->checks = judge_checks(routing, now_ms);
    judge_server(&decision->server, routing, facts, now_ms);
    order_barrier(decision, routing);
    decision->replaced = NULL;
    if (facts->pooler.is_guarded) {
        judge_route(&decision->pooler, routing, &facts->pooler, now_ms);
        decision->replaced = find_replaced(decision, routing, facts->pooler.route, now_ms);
    }
    choose_pace(decision, routing, facts, now_ms);
    decide_vip(decision, routing, facts, now_ms);
}
