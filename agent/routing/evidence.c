#include "agent/routing/evidence.h"

#include <string.h>

#include "base/address.h"
#include "base/mutant.h"
#include "base/text.h"

bool routing_is_deaf(struct routing *routing, uint64_t now_ms)
{
    if (now_ms - routing->ticked_ms > REPORT_EVERY_MS + EVIDENCE_MS) {
        routing->ticked_ms = routing->awake_ms = now_ms;
        routing->deaf_until_ms = now_ms + DRAIN_MS;
    }
    return now_ms < routing->deaf_until_ms;
}

void routing_tick(struct routing *routing, uint64_t now_ms)
{
    (void)routing_is_deaf(routing, now_ms);
    routing->ticked_ms = now_ms;
}

/* --- Messages */

static struct peer *find_peer(struct routing *routing, const char *name)
{
    for (unsigned i = 0; i < routing->n_peers; i++) {
        if (strcmp(routing->peers[i].name, name) == 0) {
            return &routing->peers[i];
        }
    }
    return NULL;
}

void routing_set_nodes(struct routing *routing, const struct node_address *nodes, unsigned n_nodes)
{
    struct peer peers[NODES_MAX] = {0};
    unsigned n = 0;
    for (const struct node_address *node = nodes; node < nodes + n_nodes; node++) {
        const struct peer *known = find_peer(routing, node->name);
        if (strcmp(node->name, routing->config->node) == 0) {
            (void)memcpy(routing->server, node->server, sizeof routing->server);
        } else if (*node->name != '\0' && *node->address != '\0') {
            peers[n] = known != NULL ? *known : peers[n];
            (void)memcpy(peers[n].name, node->name, sizeof node->name);
            (void)memcpy(peers[n].address, node->address, sizeof node->address);
            (void)memcpy(peers[n].server, node->server, sizeof node->server);
            n++;
        }
    }
    (void)memcpy(routing->peers, peers, n * sizeof *peers);
    routing->n_peers = n;
}

static void set_primary(struct routing *routing, const char *name, uint32_t epoch, bool is_settled)
{
    if (strcmp(routing->primary, name) != 0 || routing->primary_epoch != epoch) {
        (void)text_format(routing->primary, sizeof routing->primary, "%s", name);
        routing->primary_epoch = epoch;
        routing->is_settled = routing->is_attached = routing->is_in_history = routing->is_direct = false;
        routing->primary_heard_ms = routing->primary_lsn = 0;
    }
    routing->is_settled |= is_settled;
}

void routing_note_takeover(struct routing *routing)
{
    routing->has_former_group = true;
    (void)memcpy(routing->former_group, routing->config->group, NAME_SIZE);
}

bool routing_is_taken_over(const struct routing *routing)
{
    return routing->has_former_group && strcmp(routing->former_group, routing->config->group) == 0;
}

/* The leader's word replaces what is known, also with a lower epoch: the cluster may have been adopted anew. */
void routing_hear_leader(struct routing *routing, const struct leader_orders *orders, uint64_t now_ms)
{
    if (!orders->is_from_leader) {
        return;
    }
    routing->leader_ms = now_ms;
    routing->is_startable = orders->is_startable;
    routing->is_primary_up = orders->is_primary_up;
    routing->is_avoided = orders->is_avoided;
    routing->is_doubted = orders->is_doubted;
    routing->notes = orders->notes;
    if (orders->is_taken_over) {
        routing_note_takeover(routing);
    } else if (orders->has_no_takeover) {
        routing->has_former_group = false;
    }
    routing->controller_ms = orders->is_settled ? now_ms : 0;
    if (!orders->is_settled) {
        return;
    }
    set_primary(routing, orders->primary, orders->epoch, true);
    routing->is_asynchronous = orders->is_asynchronous;
    routing->has_no_reads = orders->has_no_reads;
    routing->is_in_history = orders->is_streaming;
    routing->is_attached |= routing->is_in_history;
    if (!routing_is_fresh(routing->primary_heard_ms, now_ms)) { /* The primary's agent knows better. */
        routing->primary_lsn = orders->primary_lsn != 0 ? orders->primary_lsn : routing->primary_lsn;
        routing->sync = !orders->is_synchronous ? SYNC_ASYNC : orders->is_quorum ? SYNC_QUORUM : SYNC_SYNC;
    }
}

/* Standbys are called NODE_eEPOCH, or just NODE outside pgregent. */
static enum sync_state find_own_sync(const struct routing *routing, const struct peer_report *report)
{
    const char *name = PHRASE("%s_e%u", routing->config->node, report->epoch);
    enum sync_state sync = SYNC_UNKNOWN;
    for (const struct reported_standby *it = report->standbys; it < report->standbys + report->n_standbys;
         it++) {
        if (strcmp(it->name, name) == 0) {
            return it->sync;
        }
        sync = strcmp(it->name, routing->config->node) == 0 ? it->sync : sync;
    }
    return sync;
}

void routing_hear_peer(struct routing *routing, const char *name, const struct peer_report *report,
                       uint64_t now_ms)
{
    struct peer *peer = find_peer(routing, name);
    if (peer == NULL) {
        return;
    }
    peer->heard_ms = now_ms;
    peer->epoch = report->epoch;
    peer->is_writable = report->is_writable;
    peer->is_promoted = report->is_promoted;
    peer->is_primary = report->is_primary;
    peer->lacks_standbys = report->lacks_standbys;
    peer->vip = report->vip;
    peer->member = report->member;
    bool is_known = strcmp(name, routing->primary) == 0 && peer->epoch == routing->primary_epoch;
    bool is_newer = peer->epoch > routing->primary_epoch ||
                    (peer->epoch == routing->primary_epoch && !routing->is_settled);
    if (!peer->is_writable || !(is_known || (is_newer && peer->is_primary))) {
        return;
    }
    set_primary(routing, name, peer->epoch, false);
    const enum sync_state sync = find_own_sync(routing, report);
    routing->primary_heard_ms = now_ms;
    routing->primary_lsn = report->lsn;
    routing->is_direct = sync != SYNC_UNKNOWN;
    routing->is_attached |= sync != SYNC_UNKNOWN;
    routing->sync = sync != SYNC_UNKNOWN ? sync : SYNC_ASYNC;
}

static bool is_writable(const struct sample *local)
{
    return sample_is_promoted(local) && !local->is_unlisted;
}

static bool lacks_standbys(const struct sample *local)
{
    return is_writable(local) && local->n_heard_sync < local->acks;
}

static uint64_t most(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

uint64_t routing_end_lsn(const struct routing *routing)
{
    const struct sample *local = &routing->local;
    return most(most(routing->primary_lsn, local->upstream_lsn), most(local->received_lsn, local->lsn));
}

void routing_member(const struct routing *routing, struct member *ret_member)
{
    const struct sample *local = &routing->local;
    const struct agent_config *config = routing->config;
    char host[HOST_SIZE];
    uint16_t port = 0;
    (void)address_parse(config->health_listen, host, sizeof host, &port);
    *ret_member = (struct member){
        .state = !local->is_running                         ? MEMBER_STOPPED
                 : local->is_streaming                      ? MEMBER_STREAMING
                 : *sample_replication_state(local) != '\0' ? MEMBER_RESTORING
                                                            : MEMBER_RUNNING,
        /* Without a WAL receiver, a standby's sample has none. */
        .timeline = local->timeline != 0 ? local->timeline : routing->notes.timeline,
        .has_pending_restart = local->has_pending_restart,
        .health_port = port,
        .has_tls = config->health_tls,
        .n_tags = config->n_tags,
    };
    (void)memcpy(ret_member->tags, config->tags, sizeof ret_member->tags);
    if (local->is_standby) {
        ret_member->sync = routing->sync;
        ret_member->received_lsn = most(local->received_lsn, local->lsn);
        ret_member->replayed_lsn = local->lsn;
        ret_member->primary_lsn = routing_end_lsn(routing);
    }
}

void routing_describe(const struct routing *routing, struct peer_report *ret_report, uint64_t now_ms)
{
    const struct sample *local = &routing->local;
    *ret_report = (struct peer_report){.is_report = true,
                                       .epoch = local->epoch,
                                       .is_promoted = sample_is_promoted(local),
                                       .is_writable = is_writable(local),
                                       .is_primary = routing_is_primary(routing, now_ms),
                                       .lacks_standbys = lacks_standbys(local),
                                       .lsn = local->lsn,
                                       .n_standbys = is_writable(local) ? local->n_standbys : 0};
    for (unsigned i = 0; i < ret_report->n_standbys; i++) {
        (void)memcpy(ret_report->standbys[i].name, local->standbys[i].name, sizeof local->standbys[i].name);
        ret_report->standbys[i].sync = local->standbys[i].sync;
    }
    routing_member(routing, &ret_report->member);
}

/* --- Which server is the primary */

static bool is_superseded(const struct routing *routing, uint64_t now_ms)
{
    uint32_t epoch = routing->local.epoch;
    if (*routing->primary == '\0' || strcmp(routing->primary, routing->config->node) == 0) {
        return false;
    }
    /* Without a stamp the cluster may have been released, and what the agent remembers may be obsolete. */
    return epoch == 0
               ? routing_is_fresh(routing->controller_ms, now_ms)
               : routing->primary_epoch > epoch || (routing->primary_epoch == epoch && routing->is_settled);
}

/* A switchover stamps the old primary too. Unlike a standby that an operator has promoted, it waits for its standbys. */
static bool is_predecessor(const struct routing *routing, const struct peer *peer)
{
    const uint32_t epoch = peer != NULL ? peer->epoch : routing->local.epoch;
    const bool waits = peer != NULL ? peer->lacks_standbys && !MUTANT("a3-old-primary-may-succeed")
                                    : lacks_standbys(&routing->local);
    return epoch == routing->primary_epoch && waits;
}

static unsigned count_synchronous(const struct sample *local)
{
    unsigned n = 0;
    for (unsigned i = 0; i < local->n_standbys; i++) {
        n += local->standbys[i].sync != SYNC_ASYNC;
    }
    return n;
}

bool routing_is_primary(const struct routing *routing, uint64_t now_ms)
{
    const struct sample *local = &routing->local;
    if (!is_writable(local) || is_superseded(routing, now_ms)) {
        return false;
    }
    /* A failover detaches standbys until this no longer holds (R3). */
    if ((local->acks > 0 && local->n_heard_sync >= local->acks) ||
        (routing_is_fresh(routing->controller_ms, now_ms) &&
         strcmp(routing->primary, routing->config->node) == 0)) {
        return true;
    }
    if (local->epoch == 0) {
        return count_synchronous(local) >= local->acks; /* Unmanaged standbys reply only every ten seconds. */
    }
    bool do_all_agree = routing->n_peers > 0;
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        const bool is_rival = peer->is_writable && routing_is_fresh(peer->heard_ms, now_ms) &&
                              !(routing->is_settled && is_predecessor(routing, peer));
        if (peer->epoch > local->epoch || (peer->epoch == local->epoch && is_rival)) {
            return false; /* A failover has begun. */
        }
        do_all_agree &= routing_is_fresh(peer->heard_ms, now_ms) && peer->epoch != 0;
    }
    /* A primary that was degraded to no standbys is never replaced automatically (R13). */
    return do_all_agree || (local->acks == 0 && (local->n_heard > 0 || !routing->is_asynchronous));
}

struct target routing_find_target(const struct routing *routing, const char *route)
{
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        if (*route != '\0' && strcmp(peer->server, route) == 0) {
            return (struct target){peer->name, peer};
        }
    }
    bool is_own = *route != '\0' && strcmp(routing->server, route) == 0;
    return (struct target){.name = is_own ? routing->config->node : NULL};
}

const char *routing_find_primary(const struct routing *routing, uint64_t now_ms)
{
    if (routing_is_primary(routing, now_ms)) {
        return routing->config->node;
    }
    bool is_vouched_for = routing_is_fresh(routing->controller_ms, now_ms);
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        is_vouched_for |= strcmp(peer->name, routing->primary) == 0 && peer_claims_primary(peer, now_ms);
    }
    return is_vouched_for && *routing->primary != '\0' ? routing->primary : NULL;
}

bool routing_may_be_successor(const struct routing *routing, struct target target, uint64_t now_ms)
{
    const struct peer *peer = target.peer;
    uint32_t epoch = routing->primary_epoch;
    if (routing_is_primary(routing, now_ms) && routing->local.epoch > epoch) {
        epoch = routing->local.epoch;
    }
    const bool is_promoted =
        peer != NULL ? routing_is_fresh(peer->heard_ms, now_ms) && peer->is_promoted && peer->epoch >= epoch
                     : sample_is_promoted(&routing->local) && routing->local.epoch >= epoch;
    /* A candidate waits for standbys too, until the leader settles. Its own port must stay open for them. */
    return is_promoted && !((peer != NULL || routing->is_settled) && is_predecessor(routing, peer));
}

bool routing_is_misrouted(const struct routing *routing, const char *route, uint64_t now_ms)
{
    struct target target = routing_find_target(routing, route);
    const char *primary = routing_find_primary(routing, now_ms);
    return target.name != NULL && primary != NULL && strcmp(target.name, primary) != 0 &&
           !routing_may_be_successor(routing, target, now_ms);
}
