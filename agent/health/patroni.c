#include "agent/health/patroni.h"

#include <stdlib.h>
#include <string.h>

#include "agent/health/checks.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/position.h"

/* The release whose API this follows. Plugins choose by it which states to expect. */
#define API_VERSION "4.1.4"

enum { MEMBER_TTL_MS = 30000 }; /* Patroni's default `ttl`, after which a silent member is not listed. */

/* Leaves the key out if @value is NULL, as Patroni does with whatever is false or unknown. */
static void put(json_t *object, const char *key, json_t *value)
{
    if (value != NULL) {
        (void)json_object_set_new(object, key, value);
    }
}

static json_t *flag(bool is_set)
{
    return is_set ? json_true() : NULL;
}

static json_t *count(uint64_t number)
{
    return number != 0 ? json_integer((json_int_t)number) : NULL;
}

static json_t *text(const char *value)
{
    return *value != '\0' ? json_string(value) : NULL;
}

static json_t *show_tags(const struct member *member)
{
    json_t *tags = member->n_tags > 0 ? json_object() : NULL;
    for (unsigned i = 0; i < member->n_tags; i++) {
        size_t length = strcspn(member->tags[i], "=");
        const char *value = checks_tag_value(member->tags[i] + length + 1);
        bool is_true = strcmp(value, "true") == 0;
        put(tags, TEXT("%.*s", (int)length, member->tags[i]),
            is_true || strcmp(value, "false") == 0 ? json_boolean(is_true) : json_string(value));
    }
    return tags;
}

/* The node that passes /primary, or did at its last report. NULL: none. */
static const char *find_leader(const struct routing *routing, uint64_t patience_ms, uint64_t now_ms)
{
    if (routing_is_primary(routing, now_ms)) {
        return routing->config->node;
    }
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        if (peer->is_primary && strcmp(peer->name, routing->primary) == 0 &&
            now_ms - peer->heard_ms <= patience_ms) {
            return peer->name;
        }
    }
    return NULL;
}

/* --- This node */

static json_t *show_standbys(const struct sample *local)
{
    json_t *list = local->n_standbys > 0 ? json_array() : NULL;
    for (unsigned i = 0; i < local->n_standbys; i++) {
        (void)json_array_append_new(list, json_pack("{s:s, s:o?, s:s, s:s, s:i}", "application_name",
                                                    local->standbys[i].name, "client_addr",
                                                    text(local->standbys[i].address), "state", "streaming",
                                                    "sync_state", local->standbys[i].sync_state,
                                                    "sync_priority", local->standbys[i].priority));
    }
    return list;
}

static void add_server(json_t *node, const struct sample *local, const struct member *self)
{
    put(node, "postmaster_start_time", text(local->start_time));
    put(node, "server_version", count(local->version));
    put(node, "xlog",
        local->is_standby
            ? json_pack("{s:I, s:I, s:o?, s:b}", "received_location", (json_int_t)self->received_lsn,
                        "replayed_location", (json_int_t)self->replayed_lsn, "replayed_timestamp",
                        text(local->replay_time), "paused", local->is_paused)
            : json_pack("{s:I}", "location", (json_int_t)local->lsn));
    put(node, "timeline", count(self->timeline));
    put(node, "replication_state", text(sample_replication_state(local)));
    put(node, "sync_standby", flag(self->sync >= SYNC_SYNC)); /* As /sync passes. */
    put(node, "quorum_standby", flag(self->sync == SYNC_QUORUM));
    put(node, "replication", show_standbys(local));
    put(node, "pending_restart", flag(self->has_pending_restart));
}

static json_t *show_node(const struct routing *routing, uint64_t now_ms, int64_t wall_ms)
{
    const struct sample *local = &routing->local;
    const struct agent_config *config = routing->config;
    struct member self;
    routing_member(routing, &self);
    bool is_primary = local->is_running ? !local->is_standby : strcmp(routing->primary, config->node) == 0;
    json_t *node = json_pack("{s:s, s:s}", "state", local->is_running ? "running" : "stopped", "role",
                             is_primary ? "primary" : "replica");
    if (local->is_running) {
        add_server(node, local, &self);
    }
    put(node, "pause", flag(routing->notes.is_paused));
    put(node, "cluster_unlocked", flag(find_leader(routing, EVIDENCE_MS, now_ms) == NULL));
    put(node, "dcs_last_seen",
        json_integer(routing->leader_ms == 0 ? 0
                                             : (wall_ms - (int64_t)(now_ms - routing->leader_ms)) / 1000));
    put(node, "tags", show_tags(&self));
    put(node, "database_system_identifier", text(routing->notes.system_identifier));
    put(node, "patroni",
        json_pack("{s:s, s:s, s:s}", "version", API_VERSION, "scope", config->cluster, "name", config->node));
    return node;
}

/* --- The cluster */

static void add_position(json_t *shown, const char *prefix, uint64_t lsn, uint64_t primary_lsn)
{
    char lsn_text[LSN_TEXT_SIZE];
    put(shown, TEXT("%slsn", prefix),
        json_string(lsn == 0 ? "unknown" : lsn_format(lsn, lsn_text, sizeof lsn_text)));
    put(shown, TEXT("%slag", prefix),
        lsn == 0 ? json_string("unknown")
                 : json_integer(primary_lsn > lsn ? (json_int_t)(primary_lsn - lsn) : 0));
}

/* @server is "HOST PORT". */
static void add_addresses(json_t *shown, const char *server, const struct member *member)
{
    const char *blank = strrchr(server, ' ');
    if (blank == NULL) {
        return;
    }
    const char *host = TEXT("%.*s", (int)(blank - server), server);
    bool is_v6 = strchr(host, ':') != NULL;
    if (member->health_port != 0) {
        put(shown, "api_url",
            json_sprintf("%s://%s%s%s:%u/patroni", member->has_tls ? "https" : "http", is_v6 ? "[" : "", host,
                         is_v6 ? "]" : "", member->health_port));
    }
    put(shown, "host", json_string(host));
    put(shown, "port", json_integer(strtol(blank + 1, NULL, 10)));
}

/* Adds it to @members, which is sorted by name. */
static void add_member(json_t *members, const char *name, const char *server, const struct member *member,
                       const char *leader)
{
    bool is_leader = leader != NULL && strcmp(name, leader) == 0;
    const char *role = is_leader                     ? "leader"
                       : member->sync == SYNC_SYNC   ? "sync_standby"
                       : member->sync == SYNC_QUORUM ? "quorum_standby"
                                                     : "replica";
    json_t *shown =
        json_pack("{s:s, s:s, s:s}", "name", name, "role", role, "state", member_state_names[member->state]);
    add_addresses(shown, server, member);
    put(shown, "timeline", json_integer(member->timeline)); /* check_patroni fails without one. */
    put(shown, "pending_restart", flag(member->has_pending_restart));
    put(shown, "tags", show_tags(member));
    if (!is_leader) {
        add_position(shown, "receive_", member->received_lsn, member->primary_lsn);
        add_position(shown, "replay_", member->replayed_lsn, member->primary_lsn);
        add_position(shown, "", member->received_lsn, member->primary_lsn);
    }
    size_t at = 0;
    while (at < json_array_size(members) &&
           strcmp(json_text_at(json_array_get(members, at), "name"), name) < 0) {
        at++;
    }
    (void)json_array_insert_new(members, at, shown);
}

static json_t *show_cluster(const struct routing *routing, uint64_t now_ms)
{
    const struct leader_notes *notes = &routing->notes;
    const char *leader = find_leader(routing, MEMBER_TTL_MS, now_ms);
    json_t *members = json_array();
    struct member member;
    char at[CLOCK_TEXT_SIZE];
    routing_member(routing, &member);
    add_member(members, routing->config->node, routing->server, &member, leader);
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        member = peer->member;
        if (!routing_is_fresh(peer->heard_ms, now_ms)) {
            member.state = MEMBER_UNKNOWN;
            member.sync = SYNC_UNKNOWN;
            member.received_lsn = member.replayed_lsn = 0;
        }
        if (peer->heard_ms != 0 && now_ms - peer->heard_ms <= MEMBER_TTL_MS) {
            add_member(members, peer->name, peer->server, &member, leader);
        }
    }
    json_t *cluster = json_pack("{s:o, s:s}", "members", members, "scope", routing->config->cluster);
    put(cluster, "pause", flag(notes->is_paused));
    if (notes->switchover_ms != 0) {
        put(cluster, "scheduled_switchover",
            json_pack("{s:s, s:o*, s:o*}", "at", clock_format(notes->switchover_ms, at, sizeof at), "from",
                      text(routing->primary), "to", text(notes->switchover_to)));
    }
    return cluster;
}

json_t *patroni_show(const struct routing *routing, const char *target, uint64_t now_ms, int64_t wall_ms)
{
    return checks_has_path(target, "cluster") ? show_cluster(routing, now_ms)
                                              : show_node(routing, now_ms, wall_ms);
}
