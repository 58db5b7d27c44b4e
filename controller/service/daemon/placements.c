/* The message is {"kind": "placement", "site": "east", "witness": false}. The memo has the same by name, with the Raft
 * id, which tells a controller from an earlier one of that name: {"db1": {"id": 1, "site": "east", "witness": false}}. */
#include "controller/service/daemon/placements.h"

#include <stdio.h>
#include <string.h>

#include "controller/service/daemon/memos.h"

#define MEMO "controllers"

enum { TELL_EVERY_MS = 1000, FORMAT_NEEDED = 3 };

static struct placement decode(const json_t *json)
{
    struct placement placement = {.is_witness = json_is_true(json_object_get(json, "witness"))};
    const char *site = json_string_value(json_object_get(json, "site"));
    if (site != NULL && strlen(site) < sizeof placement.site &&
        site[strspn(site, "abcdefghijklmnopqrstuvwxyz0123456789_-")] == '\0') {
        (void)snprintf(placement.site, sizeof placement.site, "%s", site);
    }
    return placement;
}

/* As its configuration has it. */
static struct placement find_declared(const struct placements *placements,
                                      const struct raftlog_member *member)
{
    const struct clusters *clusters = placements->clusters;
    if (member->id == placements->membership->self_id) {
        struct placement own = {.is_witness = placements->config->is_witness};
        (void)memcpy(own.site, placements->config->site, sizeof own.site);
        return own;
    }
    for (unsigned i = 0; i < RAFTLOG_MEMBERS_MAX; i++) {
        if (placements->heard[i].id == member->id) {
            return placements->heard[i].placement;
        }
    }
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        const json_t *kept =
            json_object_get(memos_get(clusters, clusters->cores[i]->cluster, MEMO), member->name);
        if (json_integer_value(json_object_get(kept, "id")) == member->id) {
            return decode(kept);
        }
    }
    return (struct placement){0};
}

void placements_find(const struct placements *placements, const struct raftlog_member *member,
                     struct placement *ret_placement)
{
    *ret_placement = find_declared(placements, member);
    for (unsigned i = 0; i < placements->clusters->n_cores && ret_placement->site[0] == '\0'; i++) {
        const struct record *record = &placements->clusters->cores[i]->record;
        uint32_t node = record_find(record, member->name);
        if (node != NO_NODE) {
            (void)memcpy(ret_placement->site, record->nodes[node].spec.site, sizeof ret_placement->site);
        }
    }
}

bool placements_is_witness(const struct placements *placements, const struct raftlog_member *member)
{
    return find_declared(placements, member).is_witness;
}

void placements_take(struct placements *placements, uint32_t from_id, const json_t *json, uint64_t now_ms)
{
    struct heard *slot = &placements->heard[0]; /* The sender's, or else the oldest. */
    for (unsigned i = 1; i < RAFTLOG_MEMBERS_MAX && slot->id != from_id; i++) {
        struct heard *other = &placements->heard[i];
        slot = other->id == from_id || other->at_ms < slot->at_ms ? other : slot;
    }
    *slot = (struct heard){.id = from_id, .at_ms = now_ms, .placement = decode(json)};
}

/* JSON null if no controller declares anything. */
static json_t *make_memo(const struct placements *placements, const struct members *members)
{
    json_t *memo = json_object();
    for (const struct raftlog_member *member = members->list; member < members->list + members->n; member++) {
        const struct placement placement = find_declared(placements, member);
        if (placement.site[0] != '\0' || placement.is_witness) {
            (void)json_object_set_new(memo, member->name,
                                      json_pack("{s:I, s:s, s:b}", "id", (json_int_t)member->id, "site",
                                                placement.site, "witness", placement.is_witness));
        }
    }
    if (json_object_size(memo) == 0) {
        json_decref(memo);
        return json_null();
    }
    return memo;
}

static void on_saved(void *ctx, int code, struct problem answer)
{
    (void)code, (void)answer; /* The next round compares again. */
    ((struct placements *)ctx)->is_saving = false;
}

/* One cluster at a time. */
static void save(struct placements *placements, const struct members *members)
{
    struct clusters *clusters = placements->clusters;
    json_t *memo = make_memo(placements, members);
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        const struct core *core = clusters->cores[i];
        const json_t *kept = memos_get(clusters, core->cluster, MEMO);
        if (core->record.version > 0 && !json_equal(memo, kept != NULL ? kept : json_null())) {
            placements->is_saving = true;
            memos_save(clusters, core->cluster, MEMO, memo, on_saved, placements);
            return;
        }
    }
    json_decref(memo);
}

void placements_tick(struct placements *placements, uint64_t now_ms)
{
    const struct membership *membership = placements->membership;
    const struct config *config = placements->config;
    struct members members;
    if (now_ms - placements->told_ms < TELL_EVERY_MS) {
        return;
    }
    placements->told_ms = now_ms;
    members.n = raftlog_members(membership->raftlog, members.list, RAFTLOG_MEMBERS_MAX);
    for (unsigned i = 0; i < members.n; i++) {
        if (members.list[i].id != membership->self_id) {
            (void)peers_send(placements->peers, members.list[i].id,
                             json_pack("{s:s, s:s, s:b}", "kind", PLACEMENT_MESSAGE, "site", config->site,
                                       "witness", config->is_witness));
        }
    }
    if (membership->is_leader && placements->clusters->format >= FORMAT_NEEDED && !placements->is_saving) {
        save(placements, &members);
    }
}
