/* The group of controllers as this one sees it. */
#include "controller/service/api/internal.h"

json_t *member_name(const struct api_source *source, uint32_t id)
{
    struct members members;
    read_members(source, &members);
    const struct raftlog_member *member = members_find_id(&members, id);
    return member == NULL ? json_null() : json_string(member->name);
}

/* Entries that a controller has yet to store; only the leader knows. */
static json_t *show_behind(const struct raftlog_status *raft, const struct raftlog_peer_status *peer)
{
    if (!raft->is_leader || peer == NULL) {
        return json_null();
    }
    return json_integer(
        raft->last_index > peer->match_index ? (json_int_t)(raft->last_index - peer->match_index) : 0);
}

static json_t *show_format(uint32_t format)
{
    return format == 0 ? json_null() : json_integer(format);
}

static json_t *show_controller(const struct raftlog_status *raft, const struct raftlog_member *member,
                               const struct placement *placement)
{
    static const struct raftlog_release unknown;
    const struct raftlog_peer_status *peer = NULL;
    bool is_self = member->id == raft->self_id;
    for (unsigned i = 0; !is_self && i < raft->n_peers; i++) {
        peer = raft->peers[i].member.id == member->id ? &raft->peers[i] : peer;
    }
    const struct raftlog_release *release = is_self        ? &raft->release
                                            : peer != NULL ? &peer->release
                                                           : &unknown;
    return json_pack(
        "{s:I, s:s, s:s, s:s, s:b, s:b, s:b, s:b, s:b, s:o, s:o, s:o, s:o, s:b}", "id",
        (json_int_t)member->id, "name", member->name, "peer", member->peer, "api", member->api, "leader",
        member->id == raft->leader_id, "voter", is_self || (peer != NULL && peer->voter), "connected",
        is_self || (peer != NULL && peer->connected), "up",
        is_self || (peer != NULL && peer_is_up(raft, peer)), "cut_off",
        peer != NULL && peer->is_heard_of && !peer_is_up(raft, peer), "behind", show_behind(raft, peer),
        "version", SHOW_TEXT(release->version), "format", show_format(release->format), "site",
        SHOW_TEXT(placement->site), "witness", placement->is_witness);
}

json_t *show_controllers(const struct api_source *source, const struct raftlog_status *raft)
{
    struct members members;
    read_members(source, &members);
    json_t *list = json_array();
    for (unsigned i = 0; i < members.n; i++) {
        (void)json_array_append_new(list, show_controller(raft, &members.list[i], &members.placements[i]));
    }
    return list;
}

void view_controllers(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    struct raftlog_status raft;
    source->raft(source->data, &raft);
    answer_json(exchange, 200,
                json_pack("{s:o, s:I, s:I, s:o, s:o}", "leader", member_name(source, raft.leader_id), "term",
                          (json_int_t)raft.term, "commit_index", (json_int_t)raft.commit_index, "format",
                          show_format(raft.group_format), "controllers", show_controllers(source, &raft)));
}

void view_caller(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    struct raftlog_status raft;
    source->raft(source->data, &raft);
    answer_json(exchange, 200,
                json_pack("{s:o, s:s, s:o}", "name", SHOW_TEXT(exchange->call.caller), "role",
                          exchange->call.role, "controller", member_name(source, raft.self_id)));
}
