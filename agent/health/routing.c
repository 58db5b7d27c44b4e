#include "agent/health/routing.h"

#include <string.h>
#include <strings.h>

#include "agent/files.h"
#include "agent/health/http.h"
#include "base/address.h"
#include "base/json_stream.h"
#include "base/position.h"
#include "base/units.h"

enum { DEFAULT_MAX_LAG = 16 << 20 }; /* That of failover.max_lag. */

bool routing_is_fresh(uint64_t heard_ms, uint64_t now_ms)
{
    return heard_ms != 0 && now_ms - heard_ms <= EVIDENCE_MS;
}

static bool is_true(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}

/* --- Evidence */

static struct peer *find_peer(struct routing *routing, const char *name)
{
    for (unsigned i = 0; i < routing->n_peers; i++) {
        if (strcmp(routing->peers[i].name, name) == 0) {
            return &routing->peers[i];
        }
    }
    return NULL;
}

static bool fits(const char *text, size_t size)
{
    return *text != '\0' && strlen(text) < size;
}

static void set_peers(struct routing *routing, const json_t *list)
{
    struct peer peers[NODES_MAX] = {0};
    unsigned n = 0;
    for (size_t i = 0; i < json_array_size(list) && n < NODES_MAX; i++) {
        const char *name = json_text_at(json_array_get(list, i), "name");
        const char *address = json_text_at(json_array_get(list, i), "address");
        const char *server = json_text_at(json_array_get(list, i), "server");
        const struct peer *known = find_peer(routing, name);
        server = fits(server, PEER_ADDRESS_SIZE) ? server : "";
        if (strcmp(name, routing->config->node) == 0) {
            (void)text_format(routing->server, sizeof routing->server, "%s", server);
        } else if (fits(name, NAME_SIZE) && fits(address, PEER_ADDRESS_SIZE)) {
            peers[n] = known != NULL ? *known : peers[n];
            (void)text_format(peers[n].server, sizeof peers[n].server, "%s", server);
            (void)text_format(peers[n].name, sizeof peers[n].name, "%s", name);
            (void)text_format(peers[n].address, sizeof peers[n].address, "%s", address);
            n++;
        }
    }
    (void)memcpy(routing->peers, peers, sizeof peers);
    routing->n_peers = n;
}

static void set_primary(struct routing *routing, const char *name, uint32_t epoch, bool is_settled)
{
    if (strcmp(routing->primary, name) != 0 || routing->primary_epoch != epoch) {
        (void)text_format(routing->primary, sizeof routing->primary, "%s", fits(name, NAME_SIZE) ? name : "");
        routing->primary_epoch = epoch;
        routing->is_settled = routing->is_attached = routing->is_in_history = false;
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

void routing_load(struct routing *routing, const json_t *saved)
{
    set_peers(routing, json_object_get(saved, "peers"));
    set_primary(routing, json_text_at(saved, "primary"), (uint32_t)json_count_at(saved, "epoch"),
                is_true(saved, "settled"));
    routing->is_asynchronous = is_true(saved, "asynchronous");
    routing->has_no_reads = is_true(saved, "no_reads");
    routing->is_startable = is_true(saved, "startable");
    const char *former = json_string_value(json_object_get(saved, "taken_over_from"));
    routing->has_former_group = former != NULL;
    (void)text_format(routing->former_group, NAME_SIZE, "%s", former != NULL ? former : "");
    const char *server = json_text_at(saved, "server");
    (void)text_format(routing->server, sizeof routing->server, "%s",
                      fits(server, PEER_ADDRESS_SIZE) ? server : "");
}

json_t *routing_save(const struct routing *routing)
{
    json_t *peers = json_array();
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        (void)json_array_append_new(peers, json_pack("{s:s, s:s, s:s}", "name", peer->name, "address",
                                                     peer->address, "server", peer->server));
    }
    return json_pack("{s:o, s:s, s:I, s:b, s:b, s:b, s:b, s:s, s:s*}", "peers", peers, "primary",
                     routing->primary, "epoch", (json_int_t)routing->primary_epoch, "settled",
                     routing->is_settled, "asynchronous", routing->is_asynchronous, "no_reads",
                     routing->has_no_reads, "startable", routing->is_startable, "server", routing->server,
                     "taken_over_from", routing_is_taken_over(routing) ? routing->former_group : NULL);
}

static void take_notes(struct leader_notes *notes, const json_t *view)
{
    const char *identifier = json_text_at(view, "system_identifier"),
               *to = json_text_at(view, "switchover_to");
    *notes = (struct leader_notes){.is_paused = is_true(view, "paused"),
                                   .has_max_lag = json_object_get(view, "max_lag") != NULL,
                                   .max_lag = json_count_at(view, "max_lag"),
                                   .timeline = (uint32_t)json_count_at(view, "timeline"),
                                   .switchover_ms = (int64_t)json_count_at(view, "switchover_at")};
    (void)text_format(notes->system_identifier, sizeof notes->system_identifier, "%s", identifier);
    (void)text_format(notes->switchover_to, sizeof notes->switchover_to, "%s", to);
}

/* The leader's word replaces what is known, also with a lower epoch: the cluster may have been adopted anew. */
void routing_hear_controller(struct routing *routing, const json_t *view, uint64_t now_ms)
{
    if (json_is_array(json_object_get(view, "peers"))) {
        set_peers(routing, json_object_get(view, "peers"));
    }
    if (json_object_get(view, "settled") != NULL) {
        routing->leader_ms = now_ms;
        routing->is_startable = is_true(view, "startable");
        routing->is_primary_up = is_true(view, "primary_up");
        routing->is_avoided = is_true(view, "avoided");
        if (is_true(view, "taken_over")) {
            routing_note_takeover(routing);
        } else if (is_true(view, "no_takeover")) { /* Not from a leader that cannot reach the other site. */
            routing->has_former_group = false;
        }
        take_notes(&routing->notes, json_object_get(view, "notes"));
    }
    routing->controller_ms = is_true(view, "settled") ? now_ms : 0;
    if (!is_true(view, "settled")) {
        return;
    }
    set_primary(routing, json_text_at(view, "primary"), (uint32_t)json_count_at(view, "epoch"), true);
    routing->is_asynchronous = is_true(view, "asynchronous");
    routing->has_no_reads = is_true(view, "no_reads");
    routing->is_in_history = is_true(view, "streaming");
    routing->is_attached |= routing->is_in_history;
    if (!routing_is_fresh(routing->primary_heard_ms, now_ms)) { /* The primary's agent knows better. */
        uint64_t lsn = json_count_at(view, "primary_lsn");
        routing->primary_lsn = lsn != 0 ? lsn : routing->primary_lsn;
        routing->sync = !is_true(view, "synchronous") ? SYNC_ASYNC
                        : is_true(view, "quorum")     ? SYNC_QUORUM
                                                      : SYNC_SYNC;
    }
}

/* Standbys are called NODE_eEPOCH, or just NODE outside pgregent. */
static const char *find_own_sync(const struct routing *routing, const json_t *standbys, uint32_t epoch)
{
    const char *sync = json_text_at(standbys, TEXT("%s_e%u", routing->config->node, epoch));
    return *sync != '\0' ? sync : json_text_at(standbys, routing->config->node);
}

void routing_hear_peer(struct routing *routing, const char *name, const json_t *state, uint64_t now_ms)
{
    struct peer *peer = find_peer(routing, name);
    if (peer == NULL) {
        return;
    }
    peer->heard_ms = now_ms;
    peer->epoch = (uint32_t)json_count_at(state, "epoch");
    peer->is_writable = is_true(state, "writable");
    peer->is_promoted = peer->is_writable || is_true(state, "promoted");
    peer->is_primary = is_true(state, "primary");
    const json_t *vip = json_object_get(state, "vip");
    peer->vip =
        (struct vip_standing){is_true(vip, "claims"), is_true(vip, "holds"), is_true(vip, "can_stand_in")};
    member_decode(json_object_get(state, "member"), &peer->member);
    if (json_object_get(state, "member") == NULL) { /* From release 0.2.0. */
        peer->member.state = json_count_at(state, "lsn") != 0 ? MEMBER_RUNNING : MEMBER_STOPPED;
    }
    bool is_known = strcmp(name, routing->primary) == 0 && peer->epoch == routing->primary_epoch;
    bool is_newer = peer->epoch > routing->primary_epoch ||
                    (peer->epoch == routing->primary_epoch && !routing->is_settled);
    if (!peer->is_writable || !(is_known || (is_newer && peer->is_primary))) {
        return;
    }
    set_primary(routing, name, peer->epoch, false);
    const char *sync = find_own_sync(routing, json_object_get(state, "standbys"), peer->epoch);
    routing->primary_heard_ms = now_ms;
    routing->primary_lsn = json_count_at(state, "lsn");
    routing->is_attached |= *sync != '\0';
    routing->sync = strcmp(sync, "sync") == 0     ? SYNC_SYNC
                    : strcmp(sync, "quorum") == 0 ? SYNC_QUORUM
                                                  : SYNC_ASYNC;
}

static bool is_writable(const struct sample *local)
{
    return sample_is_promoted(local) && !local->is_unlisted;
}

static uint64_t most(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* How far the primary is known to have got. */
static uint64_t find_end_lsn(const struct routing *routing)
{
    const struct sample *local = &routing->local;
    return most(most(routing->primary_lsn, local->upstream_lsn), most(local->received_lsn, local->lsn));
}

void routing_member(const struct routing *routing, struct member *ret_member)
{
    const struct sample *local = &routing->local;
    const struct agent_config *config = routing->config;
    char host[HOST_SIZE];
    *ret_member = (struct member){
        .state = !local->is_running                         ? MEMBER_STOPPED
                 : local->is_streaming                      ? MEMBER_STREAMING
                 : *sample_replication_state(local) != '\0' ? MEMBER_RESTORING
                                                            : MEMBER_RUNNING,
        /* Without a WAL receiver, a standby's sample has none. */
        .timeline = local->timeline != 0 ? local->timeline : routing->notes.timeline,
        .has_pending_restart = local->has_pending_restart,
        .has_tls = config->health_tls,
        .n_tags = config->n_tags,
    };
    (void)memcpy(ret_member->tags, config->tags, sizeof ret_member->tags);
    (void)address_parse(config->health_listen, host, sizeof host, &ret_member->health_port);
    if (local->is_standby) {
        ret_member->sync = routing->sync;
        ret_member->received_lsn = most(local->received_lsn, local->lsn);
        ret_member->replayed_lsn = local->lsn;
        ret_member->primary_lsn = find_end_lsn(routing);
    }
}

json_t *routing_describe(const struct routing *routing, uint64_t now_ms)
{
    const struct sample *local = &routing->local;
    struct member member;
    routing_member(routing, &member);
    json_t *standbys = json_object();
    for (unsigned i = 0; is_writable(local) && i < local->n_standbys; i++) {
        (void)json_object_set_new(standbys, local->standbys[i].name,
                                  json_string(sync_names[local->standbys[i].sync]));
    }
    json_t *vip = json_pack("{s:b, s:b, s:b}", "claims", routing->vip.claims, "holds", routing->vip.holds,
                            "can_stand_in", routing->vip.can_stand_in);
    return json_pack("{s:I, s:b, s:b, s:b, s:I, s:o, s:o, s:o}", "epoch", (json_int_t)local->epoch,
                     "promoted", sample_is_promoted(local), "writable", is_writable(local), "primary",
                     routing_is_primary(routing, now_ms), "lsn", (json_int_t)local->lsn, "standbys", standbys,
                     "member", member_encode(&member), "vip", vip);
}

/* --- Verdicts */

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
        if (peer->epoch > local->epoch ||
            (peer->epoch == local->epoch && peer->is_writable && routing_is_fresh(peer->heard_ms, now_ms))) {
            return false; /* A failover has begun. */
        }
        do_all_agree &= routing_is_fresh(peer->heard_ms, now_ms) && peer->epoch != 0;
    }
    /* A primary that was degraded to no standbys is never replaced automatically (R13). */
    return do_all_agree || (local->acks == 0 && (local->n_heard > 0 || !routing->is_asynchronous));
}

/* A standby that is cut off together with an old primary reaches the same LSNs in another history. Only the leader
 * can rule that out. */
static bool has_min_lsn(const struct routing *routing, const char *query, uint64_t now_ms)
{
    char text[64];
    uint64_t lsn;
    return !http_query_get(query, "min_lsn", text, sizeof text) ||
           (lsn_parse(text, &lsn) && routing->local.is_streaming && routing->local.lsn >= lsn &&
            routing->is_in_history && routing_is_fresh(routing->controller_ms, now_ms));
}

/* Patroni ignores a limit that it cannot read. A duration is meant for the controllers' check, and must not pass. */
static bool is_within_lag(const struct routing *routing, const char *query, uint64_t lsn,
                          uint64_t default_limit)
{
    uint64_t limit, lag = find_end_lsn(routing) - lsn;
    char text[64];
    if (!http_query_get(query, "lag", text, sizeof text)) {
        return lag <= default_limit;
    }
    return size_parse(text, &limit) ? lag <= limit : lag <= default_limit && !duration_parse(text, &limit);
}

static bool has_replication_state(const struct sample *local, const char *query)
{
    char wanted[32];
    return !http_query_get(query, "replication_state", wanted, sizeof wanted) || *wanted == '\0' ||
           strcmp(wanted, sample_replication_state(local)) == 0;
}

static bool is_ready_standby(const struct routing *routing, const char *query)
{
    const struct sample *local = &routing->local;
    char mode[8];
    bool counts_received = http_query_get(query, "mode", mode, sizeof mode) && strcmp(mode, "write") == 0;
    return local->is_streaming && !local->is_fenced &&
           is_within_lag(routing, query, counts_received ? most(local->received_lsn, local->lsn) : local->lsn,
                         routing->notes.has_max_lag ? routing->notes.max_lag : DEFAULT_MAX_LAG);
}

/* Like Patroni, this serves a standby whose primary is down. It does not serve one that missed a failover. */
static bool is_replica(const struct routing *routing, const char *query, uint64_t now_ms)
{
    const struct sample *local = &routing->local;
    const char *tag = agent_config_tag(routing->config, "noloadbalance");
    bool is_excluded = false;
    if (tag != NULL) {
        (void)value_parse(&(struct value_type){.kind = VALUE_BOOL}, tag, &is_excluded);
    }
    bool is_left_behind = local->epoch != 0 && routing->primary_epoch > local->epoch && !routing->is_attached;
    if (!local->is_running || !local->is_standby || local->is_fenced || is_excluded ||
        routing->has_no_reads || routing->lacks_data || is_left_behind) {
        return false;
    }
    return has_min_lsn(routing, query, now_ms) && is_within_lag(routing, query, local->lsn, UINT64_MAX) &&
           has_replication_state(local, query);
}

const char *routing_tag_value(const char *value)
{
    return strcasecmp(value, "true") == 0 ? "true" : strcasecmp(value, "false") == 0 ? "false" : value;
}

static bool has_tags(const struct routing *routing, const char *query)
{
    char name[TAG_SIZE + 8], value[TAG_SIZE];
    while ((query = http_query_next(query, name, sizeof name, value, sizeof value)) != NULL) {
        if (starts_with(name, "tag_") && *value != '\0') {
            const char *own = agent_config_tag(routing->config, name + strlen("tag_"));
            if (own == NULL || strcmp(routing_tag_value(own), routing_tag_value(value)) != 0) {
                return false;
            }
        }
    }
    return true;
}

enum accepts {
    PRIMARY = 1 << 0,
    ANY_REPLICA = 1 << 1,
    SYNC_REPLICA = 1 << 2,
    QUORUM_REPLICA = 1 << 3,
    ASYNC_REPLICA = 1 << 4,
    RUNNING = 1 << 5,
    ALWAYS = 1 << 6,
    IGNORES_TAGS = 1 << 7,
    READY_STANDBY = 1 << 8,
};

/* pgregent's default is a quorum, so a configuration written for Patroni's /sync must find its members there. */
static const struct {
    const char *path;
    unsigned accepts;
} checks[] = {
    {"", PRIMARY | IGNORES_TAGS},
    {"primary", PRIMARY | IGNORES_TAGS},
    {"master", PRIMARY | IGNORES_TAGS},
    {"leader", PRIMARY | IGNORES_TAGS},
    {"read-write", PRIMARY | IGNORES_TAGS},
    {"standby-leader", 0},
    {"standby_leader", 0},
    {"replica", ANY_REPLICA},
    {"read-only", PRIMARY | ANY_REPLICA},
    {"sync", SYNC_REPLICA | QUORUM_REPLICA},
    {"synchronous", SYNC_REPLICA | QUORUM_REPLICA},
    {"read-only-sync", PRIMARY | SYNC_REPLICA | QUORUM_REPLICA},
    {"read-only-synchronous", PRIMARY | SYNC_REPLICA | QUORUM_REPLICA},
    {"quorum", QUORUM_REPLICA},
    {"read-only-quorum", PRIMARY | QUORUM_REPLICA},
    {"async", ASYNC_REPLICA},
    {"asynchronous", ASYNC_REPLICA},
    {"health", RUNNING},
    {"readiness", PRIMARY | READY_STANDBY | IGNORES_TAGS},
    {"liveness", ALWAYS | IGNORES_TAGS},
    {"patroni", ALWAYS | IGNORES_TAGS},
    {"cluster", ALWAYS | IGNORES_TAGS},
};

bool routing_has_path(const char *target, const char *name)
{
    const char *path = target + strspn(target, "/");
    return starts_with(path, name) && strlen(name) == strcspn(path, "/?");
}

int routing_answer(const struct routing *routing, const char *target, uint64_t now_ms)
{
    static const unsigned by_sync[] = {
        [SYNC_ASYNC] = ASYNC_REPLICA, [SYNC_SYNC] = SYNC_REPLICA, [SYNC_QUORUM] = QUORUM_REPLICA};
    const char *query = target + strcspn(target, "?");
    query += *query == '?';
    unsigned is = ALWAYS | (routing->local.is_running ? RUNNING : 0) |
                  (routing_is_primary(routing, now_ms) ? PRIMARY : 0) |
                  (is_ready_standby(routing, query) ? READY_STANDBY : 0) |
                  (is_replica(routing, query, now_ms) ? ANY_REPLICA | by_sync[routing->sync] : 0);
    for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++) {
        if (routing_has_path(target, checks[i].path)) {
            bool passes = (checks[i].accepts & is) != 0 &&
                          ((checks[i].accepts & IGNORES_TAGS) != 0 || has_tags(routing, query));
            return passes ? 200 : 503;
        }
    }
    return 404;
}
