#include "controller/slots/carried.h"

#include <stdio.h>
#include <string.h>

/* For so long `status` reports a lost slot that nobody has created again. */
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
    bool is_needed = it->state == CARRIED_PRESENT && world_is_candidate(world, node);
    if (there == NULL) {
        return is_needed;
    }
    /* One that a consumer uses there is the operator's. One that nothing uses or advances was another tool's copy. */
    return there->kind == SLOT_PHYSICAL && !there->is_active &&
           (did || (it->state == CARRIED_PRESENT && world_is_abandoned(world, there)));
}

static void update_holders(const struct slots_world *world, struct carried_slot *it)
{
    nodeset holders = 0;
    for (uint32_t i = 0; it->kind == SLOT_PHYSICAL && i < NODES_MAX; i++) {
        bool holds = i == world->record->primary ? it->state == CARRIED_PRESENT : holds_copy(world, it, i);
        holders |= holds ? NODE_BIT(i) : 0;
    }
    it->holders = holders;
}

/* The state of a remembered slot that the primary lacks, or that is no longer wanted. */
static void judge_missing(const struct slots_world *world, bool is_released, struct carried_slot *it)
{
    struct slot named = {0};
    (void)memcpy(named.name, it->name, sizeof named.name);
    const struct slot *there = slot_view_find(world->views[world->record->primary], it->name);
    bool has_moved = world->carried->primary != world->record->primary;
    bool has_expired = it->state == CARRIED_LOST && world->wall_ms - it->lost_ms >= LOST_SHOWN_MS;
    if (is_released || has_expired || !slot_is_outside(&named, &world->record->settings) ||
        (there != NULL && !there->is_invalid)) {
        it->state = CARRIED_DROPPED;
    } else if (it->state == CARRIED_PRESENT) {
        it->state = has_moved ? CARRIED_LOST : CARRIED_DROPPED;
        it->lost_ms = world->wall_ms;
    }
    it->lost_ms = it->state == CARRIED_LOST ? it->lost_ms : 0;
}

void carried_update(const struct slots_world *world, bool is_released, struct carried *ret_carried)
{
    const struct slot_view *primary = world->views[world->record->primary];
    ret_carried->primary = world->record->primary;
    ret_carried->n = 0;
    for (unsigned i = 0; i < world->carried->n; i++) {
        struct carried_slot it = world->carried->slots[i];
        const struct slot *original = slot_view_find(primary, it.name);
        if (original != NULL && is_wanted(world, original) && !is_released) {
            /* Copies of a physical slot of that name have to go first. */
            bool is_replaced = it.holders != 0 && original->kind != SLOT_PHYSICAL;
            it.state = is_replaced ? CARRIED_DROPPED : CARRIED_PRESENT;
            it.kind = is_replaced ? it.kind : original->kind;
            it.lost_ms = 0;
        } else {
            judge_missing(world, is_released, &it);
        }
        update_holders(world, &it);
        if (it.state != CARRIED_DROPPED || it.holders != 0) {
            ret_carried->slots[ret_carried->n++] = it;
        }
    }
    for (unsigned i = 0; !is_released && i < primary->n_slots && ret_carried->n < CARRIED_MAX; i++) {
        const struct slot *original = &primary->slots[i];
        if (is_wanted(world, original) && carried_find(ret_carried, original->name) == NULL) {
            struct carried_slot *it = &ret_carried->slots[ret_carried->n++];
            *it = (struct carried_slot){.kind = original->kind};
            (void)memcpy(it->name, original->name, sizeof it->name);
            update_holders(world, it);
        }
    }
}

/* --- The stored form:
 *
 *     {"primary": "pg1", "slots": {"barman": {"kind": "physical", "state": "present", "holders": ["pg1", "pg2"],
 *                                             "lost_ms": 0}}} */

json_t *carried_encode(const struct carried *carried, const struct record *record)
{
    if (carried->n == 0) {
        return json_null();
    }
    json_t *slots = json_object();
    for (unsigned i = 0; i < carried->n; i++) {
        const struct carried_slot *it = &carried->slots[i];
        json_t *holders = json_array();
        for (uint32_t node = 0; node < NODES_MAX; node++) {
            if ((it->holders & NODE_BIT(node)) != 0) {
                (void)json_array_append_new(holders, json_string(record->nodes[node].spec.name));
            }
        }
        (void)json_object_set_new(slots, it->name,
                                  json_pack("{s:s, s:s, s:o, s:I}", "kind", kind_names[it->kind], "state",
                                            state_names[it->state], "holders", holders, "lost_ms",
                                            (json_int_t)it->lost_ms));
    }
    return json_pack("{s:s, s:o}", "primary", record->nodes[carried->primary].spec.name, "slots", slots);
}

/* -1: it is none of them. */
static int decode_word(const json_t *json, const char *const *words)
{
    for (int i = 0; json_is_string(json) && words[i] != NULL; i++) {
        if (strcmp(json_string_value(json), words[i]) == 0) {
            return i;
        }
    }
    return -1;
}

static uint32_t decode_node(const json_t *json, const struct record *record)
{
    return json_string_length(json) > 0 ? record_find(record, json_string_value(json)) : NO_NODE;
}

void carried_decode(const json_t *json, const struct record *record, struct carried *ret_carried)
{
    const char *name;
    json_t *value, *slots = json_object_get(json, "slots");
    ret_carried->primary = decode_node(json_object_get(json, "primary"), record);
    ret_carried->n = 0;
    json_object_foreach(slots, name, value)
    {
        int kind = decode_word(json_object_get(value, "kind"), kind_names);
        int state = decode_word(json_object_get(value, "state"), state_names);
        if (kind < 0 || state < 0 || !slot_name_is_valid(name) || ret_carried->n == CARRIED_MAX) {
            continue;
        }
        struct carried_slot *it = &ret_carried->slots[ret_carried->n++];
        *it = (struct carried_slot){.kind = (enum slot_kind)kind,
                                    .state = (enum carried_state)state,
                                    .lost_ms = json_integer_value(json_object_get(value, "lost_ms"))};
        (void)snprintf(it->name, sizeof it->name, "%s", name);
        const json_t *holders = json_object_get(value, "holders");
        for (size_t i = 0; i < json_array_size(holders); i++) {
            uint32_t node = decode_node(json_array_get(holders, i), record);
            it->holders |= node != NO_NODE ? NODE_BIT(node) : 0;
        }
    }
}
