#include "controller/reconcilers/slots/carried.h"

#include <stdio.h>
#include <string.h>

#include "base/json_stream.h"
#include "base/names.h"

/* For so long `status` reports a lost slot. */
enum { LOST_SHOWN_MS = 24 * 3600 * 1000 };

static const char *const kind_names[] = {"physical", "logical", "failover", NULL};
static const char *const state_names[] = {"present", "dropped", "lost", NULL};

const struct carried_slot *carried_find(const struct carried *carried, const char *name)
{
    for (unsigned i = 0; i < carried->n; i++) {
        if (strcmp(carried->slots[i].name, name) == 0) {
            return &carried->slots[i];
        }
    }
    return NULL;
}

/* --- Telling a slot from its namesakes */

/* A copy stays where it was made until pgregent advances it, and that is always to the start of a segment. */
bool carried_is_copy(const struct slots_world *world, const struct carried_slot *it, uint32_t node,
                     const struct slot *there)
{
    bool is_advanced = there->lsn != 0 && there->lsn % world->views[node]->segment_bytes == 0;
    return (it->holders & NODE_BIT(node)) != 0 && there->kind == SLOT_PHYSICAL && !there->is_active &&
           (it->marks[node] == 0 || it->marks[node] == there->lsn + 1 || is_advanced || there->is_invalid);
}

/* A slot beyond that point was created on the standby, or has a consumer that goes on there. */
bool carried_is_leftover(const struct carried_slot *it, uint32_t node, const struct slot *there)
{
    return (it->leftovers & NODE_BIT(node)) != 0 && there->kind != SLOT_PHYSICAL && !there->is_synced &&
           (it->left_lsn == 0 || there->lsn < it->left_lsn);
}

/* An xmin from the server's time as the primary never advances, and feedback passes it on to the new one. An original
 * that was created again can be behind its copy; a new copy starts at the last restartpoint. */
bool copy_is_outdated(const struct slots_world *world, const struct slot_view *view, const struct slot *copy,
                      uint64_t lsn)
{
    const struct slot renewed = {.lsn = view->redo_lsn};
    uint64_t needed = lsn / view->segment_bytes;
    bool is_ahead = lsn != 0 && !slot_is_ours(copy->name) && copy->lsn / view->segment_bytes > needed &&
                    renewed.lsn / view->segment_bytes <= needed && !world_is_too_large(world, view, &renewed);
    return copy->is_invalid || copy->has_xmin || (copy->lsn == 0) != (lsn == 0) || is_ahead;
}

static uint64_t find_promotion(const struct slots_world *world)
{
    const struct timeline *timeline = record_timeline(world->record, world->record->timeline);
    return timeline != NULL ? timeline->switch_lsn : 0;
}

/* Has @original, on a new primary, come through the promotion? A logical slot starts where it is created. */
static bool has_survived(const struct slots_world *world, const struct carried_slot *it,
                         const struct slot *original)
{
    if (it->kind == SLOT_PHYSICAL || original->kind == SLOT_PHYSICAL) {
        return it->kind == original->kind;
    }
    return (it->decoder == 0 || it->decoder == original->decoder) &&
           (original->is_synced || original->lsn < find_promotion(world));
}

/* --- Updating */

/* An adopted standby's own slot is about to become pgregent's. A delayed standby keeps its own. */
static bool is_being_adopted(const struct slots_world *world, const char *name)
{
    bool is_it = false;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        is_it |= i != world->record->primary && world->views[i] != NULL &&
                 !record_is_bystander(world->record, i) &&
                 strcmp(world->views[i]->primary_slot_name, name) == 0;
    }
    return is_it;
}

static bool is_wanted(const struct slots_world *world, const struct slot *slot)
{
    return slot_is_outside(slot, &world->record->settings) && !slot->is_invalid &&
           !is_being_adopted(world, slot->name);
}

/* Is the slot of this name on standby @node a copy, or will the next one be? */
static bool holds_copy(const struct slots_world *world, const struct carried_slot *it, uint32_t node)
{
    bool did = (it->holders & NODE_BIT(node)) != 0;
    if (world->views[node] == NULL) {
        return did && world_has(world, node);
    }
    const struct slot *there = slot_view_find(world->views[node], it->name);
    bool is_copied = it->state == CARRIED_PRESENT && it->kind == SLOT_PHYSICAL;
    if (there == NULL) {
        return is_copied && world_is_candidate(world, node);
    }
    /* One that a consumer uses there is the operator's. One that nothing uses or advances was another tool's copy. */
    return carried_is_copy(world, it, node, there) ||
           (is_copied && there->kind == SLOT_PHYSICAL && (!it->is_new || there->is_invalid) &&
            world_is_abandoned(world, there));
}

/* The mark goes before pgregent makes a copy again, or the next leader would take the new one for a namesake. */
static uint64_t mark_copy(const struct slots_world *world, const struct carried_slot *it, uint32_t node)
{
    const struct slot_view *view = world->views[node];
    if (view == NULL) {
        return it->marks[node];
    }
    const struct slot *copy = slot_view_find(view, it->name);
    const struct slot *original = slot_view_find(world->views[world->record->primary], it->name);
    if (copy == NULL || (original != NULL && copy_is_outdated(world, view, copy, original->lsn))) {
        return 0;
    }
    return it->marks[node] != 0 && carried_is_copy(world, it, node, copy) ? it->marks[node] : copy->lsn + 1;
}

static void update_holders(const struct slots_world *world, struct carried_slot *it)
{
    nodeset holders = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        bool is_primary = i == world->record->primary;
        bool holds =
            is_primary ? it->state == CARRIED_PRESENT && it->kind == SLOT_PHYSICAL : holds_copy(world, it, i);
        it->marks[i] = holds && !is_primary ? mark_copy(world, it, i) : 0;
        holders |= holds ? NODE_BIT(i) : 0;
    }
    it->holders = holders;
}

static bool has_moved(const struct slots_world *world)
{
    return world->carried->primary != world->record->primary;
}

/* Needs the state and kind from before the promotion. A failover slot that is left over shows as one: it is not synced. */
static void update_leftovers(const struct slots_world *world, struct carried_slot *it)
{
    if (has_moved(world) && world->carried->primary != NO_NODE && it->state == CARRIED_PRESENT &&
        it->kind == SLOT_LOGICAL) {
        it->leftovers |= NODE_BIT(world->carried->primary);
        it->left_lsn = find_promotion(world);
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct slot *there = world->views[i] != NULL ? slot_view_find(world->views[i], it->name) : NULL;
        if (i == world->record->primary || !world_has(world, i) ||
            (world->views[i] != NULL && (there == NULL || !carried_is_leftover(it, i, there)))) {
            it->leftovers &= ~NODE_BIT(i);
        }
    }
    it->left_lsn = it->leftovers != 0 ? it->left_lsn : 0;
}

/* The state of a remembered slot whose name the primary has. */
static void judge_present(const struct slots_world *world, const struct slot *original,
                          struct carried_slot *it)
{
    if (it->state == CARRIED_PRESENT && has_moved(world) && !has_survived(world, it, original)) {
        it->lost_ms = world->wall_ms;
    } else if (it->state == CARRIED_LOST && it->kind == SLOT_PHYSICAL && original->kind == SLOT_PHYSICAL) {
        it->lost_ms = 0; /* Its consumer goes on where it was, or fails. It skips nothing. */
    }
    it->state = CARRIED_PRESENT;
    it->kind = original->kind;
    it->decoder = original->decoder;
}

/* The state of a remembered slot that the primary lacks, or that is no longer wanted. */
static void judge_missing(const struct slots_world *world, bool is_released, struct carried_slot *it)
{
    struct slot named = {0};
    (void)memcpy(named.name, it->name, sizeof named.name);
    const struct slot *there = slot_view_find(world->views[world->record->primary], it->name);
    if (is_released || !slot_is_outside(&named, &world->record->settings)) {
        it->state = CARRIED_DROPPED;
        it->leftovers = 0;
        it->lost_ms = 0;
    } else if (there != NULL && !there->is_invalid && !there->is_temporary) {
        it->state = CARRIED_DROPPED;
        it->lost_ms = 0;
    } else if (it->state == CARRIED_PRESENT) {
        it->state = has_moved(world) ? CARRIED_LOST : CARRIED_DROPPED;
        it->lost_ms = has_moved(world) ? world->wall_ms : it->lost_ms;
    }
}

static void expire_loss(const struct slots_world *world, struct carried_slot *it)
{
    if (world->wall_ms - it->lost_ms >= LOST_SHOWN_MS) {
        it->state = it->state == CARRIED_LOST ? CARRIED_DROPPED : it->state;
        it->lost_ms = 0;
    }
}

void carried_update(const struct slots_world *world, bool is_released, struct carried *ret_carried)
{
    const struct slot_view *primary = world->views[world->record->primary];
    ret_carried->primary = world->record->primary;
    ret_carried->n = 0;
    for (unsigned i = 0; i < world->carried->n; i++) {
        struct carried_slot it = world->carried->slots[i];
        const struct slot *original = slot_view_find(primary, it.name);
        update_leftovers(world, &it);
        if (original != NULL && is_wanted(world, original) && !is_released) {
            judge_present(world, original, &it);
        } else {
            judge_missing(world, is_released, &it);
        }
        expire_loss(world, &it);
        update_holders(world, &it);
        if (it.state != CARRIED_DROPPED || it.holders != 0 || it.leftovers != 0 || it.lost_ms != 0) {
            ret_carried->slots[ret_carried->n++] = it;
        }
    }
    for (unsigned i = 0; !is_released && i < primary->n_slots && ret_carried->n < CARRIED_MAX; i++) {
        const struct slot *original = &primary->slots[i];
        if (is_wanted(world, original) && carried_find(ret_carried, original->name) == NULL) {
            struct carried_slot *it = &ret_carried->slots[ret_carried->n++];
            *it = (struct carried_slot){
                .kind = original->kind, .decoder = original->decoder, .is_new = world->is_memo_current};
            (void)memcpy(it->name, original->name, sizeof it->name);
            update_holders(world, it);
        }
    }
}

/* --- The stored form:
 *
 *     {"primary": "pg1", "slots": {"barman": {"kind": "physical", "state": "present", "holders": ["pg1", "pg2"],
 *                                             "lost_ms": 0, "decoder": 0, "marks": {"pg2": 50331689},
 *                                             "leftovers": [], "left_lsn": 0, "new": true}}}
 *
 * Release 0.2.0 neither writes nor keeps the members after "lost_ms". */

static json_t *encode_nodes(nodeset nodes, const struct record *record)
{
    json_t *names = json_array();
    for (uint32_t node = 0; node < NODES_MAX; node++) {
        if ((nodes & NODE_BIT(node)) != 0) {
            (void)json_array_append_new(names, json_string(record->nodes[node].spec.name));
        }
    }
    return names;
}

json_t *carried_encode(const struct carried *carried, const struct record *record)
{
    if (carried->n == 0) {
        return json_null();
    }
    json_t *slots = json_object();
    for (unsigned i = 0; i < carried->n; i++) {
        const struct carried_slot *it = &carried->slots[i];
        json_t *marks = json_object();
        for (uint32_t node = 0; node < NODES_MAX; node++) {
            if (it->marks[node] != 0) {
                (void)json_object_set_new(marks, record->nodes[node].spec.name,
                                          json_integer((json_int_t)it->marks[node]));
            }
        }
        (void)json_object_set_new(slots, it->name,
                                  json_pack("{s:s, s:s, s:o, s:I, s:I, s:o, s:o, s:I, s:b}", "kind",
                                            kind_names[it->kind], "state", state_names[it->state], "holders",
                                            encode_nodes(it->holders, record), "lost_ms",
                                            (json_int_t)it->lost_ms, "decoder", (json_int_t)it->decoder,
                                            "marks", marks, "leftovers", encode_nodes(it->leftovers, record),
                                            "left_lsn", (json_int_t)it->left_lsn, "new", it->is_new));
    }
    return json_pack("{s:s, s:o}", "primary", record->nodes[carried->primary].spec.name, "slots", slots);
}

static uint32_t decode_node(const json_t *json, const struct record *record)
{
    return json_string_length(json) > 0 ? record_find(record, json_string_value(json)) : NO_NODE;
}

static nodeset decode_nodes(const json_t *names, const struct record *record)
{
    nodeset nodes = 0;
    for (size_t i = 0; i < json_array_size(names); i++) {
        uint32_t node = decode_node(json_array_get(names, i), record);
        nodes |= node != NO_NODE ? NODE_BIT(node) : 0;
    }
    return nodes;
}

static void decode_identity(const json_t *value, const struct record *record, struct carried_slot *it)
{
    const json_t *leftovers = json_object_get(value, "leftovers"), *marks = json_object_get(value, "marks");
    it->decoder = (uint32_t)json_integer_value(json_object_get(value, "decoder"));
    it->left_lsn = (uint64_t)json_integer_value(json_object_get(value, "left_lsn"));
    it->is_new = json_is_true(json_object_get(value, "new"));
    it->leftovers = decode_nodes(leftovers, record);
    if (leftovers == NULL && it->state == CARRIED_LOST && record->recovery.old_primary < NODES_MAX) {
        it->leftovers = NODE_BIT(record->recovery.old_primary);
    }
    for (uint32_t node = 0; node < NODES_MAX; node++) {
        it->marks[node] = (uint64_t)json_integer_value(json_object_get(marks, record->nodes[node].spec.name));
    }
}

void carried_decode(const json_t *json, const struct record *record, struct carried *ret_carried)
{
    const char *name;
    json_t *value, *slots = json_object_get(json, "slots");
    ret_carried->primary = decode_node(json_object_get(json, "primary"), record);
    ret_carried->n = 0;
    json_object_foreach(slots, name, value)
    {
        int kind = words_find(kind_names, json_text_at(value, "kind"));
        int state = words_find(state_names, json_text_at(value, "state"));
        if (kind < 0 || state < 0 || !slot_name_is_valid(name) || ret_carried->n == CARRIED_MAX) {
            continue;
        }
        struct carried_slot *it = &ret_carried->slots[ret_carried->n++];
        *it = (struct carried_slot){.kind = (enum slot_kind)kind,
                                    .state = (enum carried_state)state,
                                    .lost_ms = json_integer_value(json_object_get(value, "lost_ms"))};
        (void)snprintf(it->name, sizeof it->name, "%s", name);
        it->holders = decode_nodes(json_object_get(value, "holders"), record);
        decode_identity(value, record, it);
    }
}
