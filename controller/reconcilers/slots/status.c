#include "controller/reconcilers/slots/status.h"

#include <inttypes.h>
#include <stdio.h>

#include "cluster/reasons.h"
#include "controller/reconcilers/slots/carried.h"

enum { LINE_SIZE = 1024 };

static const char *const kind_names[] = {"physical", "logical", "failover"};

/* Why a standby could not take a slot over, and what to do about it. No @cause: it could. */
struct obstacle {
    const char *cause, *hint;
};

static const char *name_of(const struct slots_world *world, uint32_t node)
{
    return world->record->nodes[node].spec.name;
}

static const struct obstacle namesake = {"has another slot of that name, which is no copy",
                                         "Drop that slot if no consumer needs it."};

static struct obstacle judge_physical(const struct slot *original, const struct slot_view *view)
{
    const struct slot *copy = slot_view_find(view, original->name);
    if (copy == NULL && view->n_free == 0) {
        return (struct obstacle){"has no free slot for a copy", "Raise max_replication_slots there."};
    }
    if (copy != NULL && (copy->kind != SLOT_PHYSICAL || copy->is_active)) {
        return namesake;
    }
    if (copy == NULL || copy->is_invalid || (original->lsn != 0 && copy->lsn == 0)) {
        return (struct obstacle){"has no usable copy yet", "Wait a few seconds."};
    }
    if (original->lsn != 0 && copy->lsn / view->segment_bytes > original->lsn / view->segment_bytes) {
        return (struct obstacle){"does not retain the WAL that the consumer needs next",
                                 "Let the consumer catch up."};
    }
    return (struct obstacle){0};
}

static struct obstacle judge_failover(const struct slot *original, const struct slot_view *view)
{
    const struct slot *copy = slot_view_find(view, original->name);
    if (copy != NULL && copy->is_synced && !copy->is_temporary && !copy->is_invalid &&
        copy->decoder == original->decoder) {
        return (struct obstacle){0};
    }
    if (!view->syncs_slots || !view->has_feedback || !view->is_logical) {
        return (struct obstacle){
            "does not synchronize slots",
            "Set wal_level = logical, hot_standby_feedback = on and sync_replication_slots = on on every node."};
    }
    if (copy != NULL && !copy->is_synced) {
        return namesake;
    }
    if (copy != NULL && copy->is_temporary) {
        return (struct obstacle){
            "has a copy that is not persistent yet",
            "Let the consumer run, and end old open or prepared transactions: the slot has to advance."};
    }
    return (struct obstacle){
        "has no usable copy yet",
        "Wait up to a minute. If that does not help, see that standby's PostgreSQL log."};
}

static struct obstacle find_obstacle(const struct slots_world *world, const struct slot *original,
                                     uint32_t node)
{
    const struct slot_view *view = world->views[node];
    if (original->kind == SLOT_LOGICAL) {
        return world->views[world->record->primary]->version >= 170000
                   ? (struct obstacle){"gets no copy of a logical slot without the failover option",
                                       "Enable the option; see docs/reference/slots.md."}
                   : (struct obstacle){"gets no copy of a logical slot before PostgreSQL 17",
                                       "Move the slot by hand; see docs/reference/slots.md."};
    }
    if (view == NULL) {
        return (struct obstacle){"has not reported its slots", "Wait until it streams."};
    }
    return original->kind == SLOT_PHYSICAL ? judge_physical(original, view) : judge_failover(original, view);
}

/* A switchover is not held up by what no waiting can carry over, nor by a physical slot that may be forgotten. */
bool slots_bar_switchover(const struct slots_world *world, uint32_t candidate, struct kept_problem *ret_why)
{
    const struct slot_view *primary = world->views[world->record->primary];
    for (unsigned i = 0; primary != NULL && i < primary->n_slots; i++) {
        const struct slot *slot = &primary->slots[i];
        bool matters = slot->kind == SLOT_FAILOVER || (slot->kind == SLOT_PHYSICAL && slot->is_active);
        if (!matters || slot->is_invalid || !slot_is_outside(slot, &world->record->settings)) {
            continue;
        }
        struct obstacle obstacle = find_obstacle(world, slot, candidate);
        if (obstacle.cause != NULL) {
            problem_keep(
                ret_why,
                PROBLEM(.code = REASON_SLOT_LEFT_BEHIND, .subject = slot->name,
                        .message = PHRASE("replication slot \"%s\" would be left behind: %s %s", slot->name,
                                          name_of(world, candidate), obstacle.cause),
                        .hint = PHRASE(
                            "%s To switch over without the slot, add --skip-hook slots, or list it under "
                            "slots.ignore in the specification.",
                            obstacle.hint)));
            return true;
        }
    }
    return false;
}

/* --- The report */

static json_t *encode_slot(const char *name, enum slot_kind kind, const char *state, bool is_active,
                           uint64_t retained, json_t *ready_on)
{
    return json_pack("{s:s, s:s, s:s, s:b, s:I, s:o}", "name", name, "kind", kind_names[kind], "state", state,
                     "active", is_active, "retained_bytes", (json_int_t)retained, "ready_on", ready_on);
}

static void warn_of_size(const struct slots_world *world, uint32_t node, const struct slot *slot,
                         struct reconciler_report *report)
{
    char message[LINE_SIZE], hint[LINE_SIZE];
    (void)snprintf(message, sizeof message,
                   "replication slot \"%s\" on %s is not in use and retains %" PRIu64 " MB of WAL",
                   slot->name, name_of(world, node), slot_retained(world->views[node], slot) >> 20);
    (void)snprintf(hint, sizeof hint,
                   "If no consumer needs it, run on %s: SELECT pg_drop_replication_slot('%s');",
                   name_of(world, node), slot->name);
    problem_list_add(report->problems, REPORT_WARNING, name_of(world, node),
                     PROBLEM(.code = "slot_unused", .subject = slot->name, .message = message,
                             .detail = world->views[node]->is_bounded
                                           ? NULL
                                           : "max_slot_wal_keep_size is unlimited, so it can fill the disk.",
                             .hint = hint));
}

static json_t *report_original(const struct slots_world *world, const struct slot *slot,
                               struct reconciler_report *report)
{
    const uint32_t primary = world->record->primary;
    char message[LINE_SIZE], detail[LINE_SIZE] = "", lacking[NODES_MAX * (NAME_SIZE + 2)] = "";
    const char *hint = NULL, *only = NULL; /* The second: if a single standby lacks it. */
    json_t *ready_on = json_array();
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (!world_is_candidate(world, i)) {
            continue;
        }
        struct obstacle obstacle = find_obstacle(world, slot, i);
        bool is_ready = obstacle.cause == NULL && !slot->is_invalid;
        report_gauge(report, "pgregent_slot_ready",
                     "1 if the slot would survive the promotion of this standby.",
                     json_pack("{s:s, s:s}", "slot", slot->name, "node", name_of(world, i)), is_ready);
        if (is_ready) {
            (void)json_array_append_new(ready_on, json_string(name_of(world, i)));
        } else if (obstacle.cause != NULL && (world->views[i] != NULL || slot->kind == SLOT_LOGICAL)) {
            /* A standby that is down has a problem of its own. */
            text_join(lacking, sizeof lacking, ", ", name_of(world, i));
            only = hint == NULL ? name_of(world, i) : NULL;
            if (hint == NULL) {
                (void)snprintf(detail, sizeof detail, "%s %s.", name_of(world, i), obstacle.cause);
                hint = obstacle.hint;
            }
        }
    }
    if (slot->is_invalid) {
        (void)snprintf(message, sizeof message, "replication slot \"%s\" on %s has been invalidated",
                       slot->name, name_of(world, primary));
        problem_list_add(report->problems, REPORT_WARNING, name_of(world, primary),
                         PROBLEM(.code = "slot_invalidated", .subject = slot->name, .message = message,
                                 .hint = "Drop the slot, and set its consumer up again."));
    } else if (hint != NULL) {
        (void)snprintf(message, sizeof message,
                       "replication slot \"%s\" would be left behind by a promotion of %s", slot->name,
                       lacking);
        problem_list_add(report->problems, REPORT_WARNING, only,
                         PROBLEM(.code = REASON_SLOT_LEFT_BEHIND, .subject = slot->name, .message = message,
                                 .detail = detail, .hint = hint));
    }
    if (!slot->is_active && world_is_too_large(world, world->views[primary], slot)) {
        warn_of_size(world, primary, slot, report);
    }
    const char *state = slot->is_invalid                                 ? "invalidated"
                        : hint != NULL || json_array_size(ready_on) == 0 ? "not_ready"
                                                                         : "ready";
    return encode_slot(slot->name, slot->kind, state, slot->is_active,
                       slot_retained(world->views[primary], slot), ready_on);
}

/* From PostgreSQL 16 on, a consumer can go on with the slot of a former primary. NO_NODE: it does not. */
static uint32_t find_consumer(const struct slots_world *world, const char *name)
{
    for (uint32_t node = 0; node < NODES_MAX; node++) {
        const struct slot *slot =
            world->views[node] != NULL ? slot_view_find(world->views[node], name) : NULL;
        if (node != world->record->primary && slot != NULL && slot->kind == SLOT_LOGICAL && slot->is_active) {
            return node;
        }
    }
    return NO_NODE;
}

static void report_lost(const struct slots_world *world, json_t *slots, struct reconciler_report *report)
{
    const struct slot_view *primary = world->views[world->record->primary];
    unsigned n_lost = 0;
    for (unsigned i = 0; i < world->carried->n; i++) {
        const struct carried_slot *it = &world->carried->slots[i];
        char message[LINE_SIZE];
        if (it->state != CARRIED_LOST && it->lost_ms == 0) {
            continue;
        }
        n_lost++;
        if (it->state != CARRIED_LOST) {
            (void)snprintf(message, sizeof message,
                           "replication slot \"%s\" was left behind by a promotion, and created again",
                           it->name);
            problem_list_add(
                report->problems, REPORT_WARNING, NULL,
                PROBLEM(.code = "slot_lost", .subject = it->name, .message = message,
                        .detail = "Its consumer has missed changes, unless it had read them all before.",
                        .hint =
                            "Resynchronize the consumer. This warning ends after a day, or when the slot is added "
                            "to slots.ignore."));
            continue;
        }
        (void)snprintf(message, sizeof message,
                       "replication slot \"%s\" was left behind when %s became the primary", it->name,
                       name_of(world, world->record->primary));
        const uint32_t consumer = find_consumer(world, it->name);
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "slot_lost", .subject = it->name, .message = message,
                    .detail =
                        consumer == NO_NODE
                            ? "Its consumer has missed changes."
                            : PHRASE(
                                  "Its consumer reads from standby %s. It has missed changes only if the slot was created again there.",
                                  name_of(world, consumer)),
                    .hint =
                        consumer != NO_NODE
                            ? "If the consumer is meant to stay there, add the slot to slots.ignore."
                            : "Create the slot again and resynchronize its consumer, or add it to slots.ignore."));
        if (primary == NULL || slot_view_find(primary, it->name) == NULL) {
            (void)json_array_append_new(slots,
                                        encode_slot(it->name, it->kind, "lost", false, 0, json_array()));
        }
    }
    report_gauge(report, "pgregent_slots_lost", "Slots that a promotion left behind within the last day.",
                 NULL, n_lost);
}

/* Slots on a standby that nothing advances, and that pgregent may not drop. */
static void report_standby(const struct slots_world *world, uint32_t node, struct reconciler_report *report)
{
    const struct slot_view *view = world->views[node];
    bool has_synced = false;
    for (unsigned i = 0; i < view->n_slots; i++) {
        const struct slot *slot = &view->slots[i];
        const struct carried_slot *carried = carried_find(world->carried, slot->name);
        if (!slot_is_outside(slot, &world->record->settings) || slot->lsn == 0) {
            continue;
        }
        has_synced |= slot->is_synced;
        bool is_copy = slot->is_synced || (carried != NULL && carried_is_copy(world, carried, node, slot));
        bool is_left = node == world->record->recovery.old_primary ||
                       (carried != NULL && carried_is_leftover(carried, node, slot));
        if (!is_copy && !slot->is_active &&
            (is_left || world_is_abandoned(world, slot) || world_is_too_large(world, view, slot))) {
            warn_of_size(world, node, slot, report);
        }
    }
    if (has_synced && (world->unsynchronized & NODE_BIT(node)) != 0) {
        char message[LINE_SIZE];
        (void)snprintf(message, sizeof message, "%s has stopped synchronizing failover slots",
                       name_of(world, node));
        problem_list_add(
            report->problems, REPORT_WARNING, name_of(world, node),
            PROBLEM(.code = "slot_sync_stopped", .subject = name_of(world, node), .message = message,
                    .detail = "Its copies retain WAL there, and delay VACUUM of the primary's catalogs.",
                    .hint = "See its PostgreSQL log, and run \"pgregent check\"."));
    }
}

static json_t *encode_list(const struct slots_world *world, const struct slot_view *primary)
{
    if (primary == NULL || !slot_view_holds_consumers(primary, &world->record->settings)) {
        return json_null();
    }
    json_t *names = json_array();
    nodeset listed = slot_view_listed(primary, world->record);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((listed & NODE_BIT(i)) != 0) {
            (void)json_array_append_new(names, json_string(name_of(world, i)));
        }
    }
    return names;
}

/* Also those of slots.ignore: they go with the node's data all the same. */
static json_t *list_standby_slots(const struct slots_world *world)
{
    json_t *slots = json_array();
    for (uint32_t node = 0; node < NODES_MAX; node++) {
        const struct slot_view *view = node != world->record->primary ? world->views[node] : NULL;
        for (unsigned i = 0; view != NULL && i < view->n_slots; i++) {
            const struct slot *slot = &view->slots[i];
            const struct carried_slot *carried = carried_find(world->carried, slot->name);
            const bool is_copy =
                slot->is_synced || (carried != NULL && carried_is_copy(world, carried, node, slot));
            if (!is_copy && !slot->is_temporary && !slot_is_ours(slot->name)) {
                (void)json_array_append_new(
                    slots, json_pack("{s:s, s:s}", "name", slot->name, "node", name_of(world, node)));
            }
        }
    }
    return slots;
}

void slots_report(const struct slots_world *world, struct reconciler_report *report)
{
    const struct slot_view *primary = world->views[world->record->primary];
    json_t *slots = json_array();
    for (unsigned i = 0; primary != NULL && i < primary->n_slots; i++) {
        if (slot_is_outside(&primary->slots[i], &world->record->settings)) {
            (void)json_array_append_new(slots, report_original(world, &primary->slots[i], report));
        }
    }
    report_lost(world, slots, report);
    report_member(report, "slots", slots);
    report_member(report, "standby_slots", list_standby_slots(world));
    report_member(report, "consumers_wait_for", encode_list(world, primary));
    for (uint32_t node = 0; node < NODES_MAX; node++) {
        const struct slot_view *view = world->views[node];
        for (unsigned i = 0; view != NULL && i < view->n_slots; i++) {
            if (!view->slots[i].is_temporary) {
                report_gauge(
                    report, "pgregent_slot_retained_bytes", "WAL that the slot retains on this node.",
                    json_pack("{s:s, s:s}", "slot", view->slots[i].name, "node", name_of(world, node)),
                    (double)slot_retained(view, &view->slots[i]));
            }
        }
        if (view != NULL && node != world->record->primary) {
            report_standby(world, node, report);
        }
    }
}
