#include "controller/reconcilers/slots/plan.h"

#include <stdio.h>
#include <string.h>

#include "controller/reconcilers/slots/carried.h"
#include "controller/reconcilers/slots/pace.h"

/* A slot is a file of one server, and a promotion brings none along. So each candidate keeps a *copy* of every physical
 * slot of the primary: an unused slot of the same name, which follows the original and never passes it. PostgreSQL 17
 * copies failover slots itself.
 *
 * Every slot that pgregent makes is bounded: by max_slot_wal_keep_size and world_limit(), and for its xmin by
 * slots.idle_timeout. An outside consumer's slot on the primary is never dropped or advanced. */

enum {
    CASCADE_IDLE_MS = 10000, /* Its standby has gone back to the primary by then. */
    GIVEN_MS = 1000,         /* A standby connects within this time to the slot that FOLLOW gives it. */
    JOIN_IDLE_MS =
        86400000, /* Between its copy and its registration, a joining host replays the WAL of the copy. */
};

struct planner {
    const struct slots_world *world;
    const struct record *record;
    uint32_t node;
    struct slot_view view; /* n_free follows the plan. */
    struct slots_plan *plan;
    struct slot_change overflow;
};

static struct slot_change *add(struct planner *it, enum slot_change_kind kind, const char *name)
{
    struct slot_change *change =
        it->plan->n < CHANGES_MAX ? &it->plan->changes[it->plan->n++] : &it->overflow;
    *change = (struct slot_change){.kind = kind};
    (void)snprintf(change->name, sizeof change->name, "%s", name);
    return change;
}

static void drop(struct planner *it, const struct slot *slot, const char *limit)
{
    if (slot != NULL && !slot->is_active) {
        struct slot_change *change = add(it, CHANGE_DROP, slot->name);
        change->limit = limit;
        change->lsn = slot->lsn;
        it->view.n_free++;
    }
}

static void create(struct planner *it, const char *name, bool reserves)
{
    if (it->view.n_free > 0) {
        (void)add(it, reserves ? CHANGE_RESERVE : CHANGE_CREATE, name);
        it->view.n_free--;
    }
}

static bool is_too_large(const struct planner *it, const struct slot *slot)
{
    return slot_retained(&it->view, slot) > world_limit(it->world, it->node);
}

/* The limit that an unused slot has passed; NULL: none. */
static const char *find_excess(const struct planner *it, const struct slot *slot)
{
    return is_too_large(it, slot) ? (it->view.is_bounded ? "free_space" : "slots.max_wal")
           : slot->has_xmin && world_is_abandoned(it->world, slot) ? "slots.idle_timeout"
                                                                   : NULL;
}

/* --- Copies */

/* Up to @lsn, or as far as the limit demands. Whole segments are retained anyway, and pg_receivewal resumes at the
 * start of one. */
static void advance(struct planner *it, const struct slot *copy, uint64_t lsn)
{
    if (is_too_large(it, copy)) {
        uint64_t least = it->view.lsn - world_limit(it->world, it->node);
        lsn = lsn > least ? lsn : least;
    }
    lsn = lsn < it->view.lsn ? lsn : it->view.lsn;
    lsn -= lsn % it->view.segment_bytes;
    if (copy->lsn != 0 && lsn > copy->lsn) {
        add(it, CHANGE_ADVANCE, copy->name)->lsn = lsn;
    }
}

/* Keep a copy of a slot that retains WAL from @lsn on; 0: it retains none. */
static void keep_copy(struct planner *it, const char *name, uint64_t lsn, bool may_create)
{
    const struct slot *copy = slot_view_find(&it->view, name);
    if (copy == NULL) {
        if (may_create) {
            create(it, name, lsn != 0);
        }
    } else if (copy->is_active || copy->kind != SLOT_PHYSICAL) {
        return;
    } else if (copy_is_outdated(it->world, &it->view, copy, lsn)) {
        drop(it, copy, NULL);
        create(it, name, lsn != 0);
    } else {
        advance(it, copy, lsn);
    }
}

static void keep_outside_copies(struct planner *it)
{
    const struct slot_view *primary = it->world->views[it->record->primary];
    for (unsigned i = 0; i < it->world->carried->n; i++) {
        const struct carried_slot *carried = &it->world->carried->slots[i];
        const struct slot *copy = slot_view_find(&it->view, carried->name);
        const struct slot *original = primary != NULL ? slot_view_find(primary, carried->name) : NULL;
        if ((carried->holders & NODE_BIT(it->node)) == 0 ||
            (copy != NULL && !carried_is_copy(it->world, carried, it->node, copy))) {
            continue;
        }
        if (carried->state == CARRIED_DROPPED || carried->kind != SLOT_PHYSICAL ||
            !world_is_candidate(it->world, it->node)) {
            drop(it, copy, NULL);
        } else if (original != NULL && original->kind == SLOT_PHYSICAL && !original->is_invalid) {
            bool is_new = copy == NULL || copy_is_outdated(it->world, &it->view, copy, original->lsn);
            if (!is_new || carried->marks[it->node] == 0) { /* Otherwise the memo has to come first. */
                keep_copy(it, carried->name, original->lsn, true);
            }
        } else if (copy != NULL) {
            advance(it, copy, 0);
        }
    }
}

/* Slots that slot synchronization has yet to create here. */
static unsigned count_promised(const struct planner *it, const struct slot_view *primary)
{
    unsigned n = 0;
    for (unsigned i = 0; i < primary->n_slots; i++) {
        n += primary->slots[i].kind == SLOT_FAILOVER &&
             slot_view_find(&it->view, primary->slots[i].name) == NULL;
    }
    return n;
}

/* The primary would be rewound to its last checkpoint, and its successor has to archive what it has not. A copy that
 * has lost some of that WAL already, as at its limit, cannot prevent a gap and moves on. */
static uint64_t find_needed_by_primary(const struct planner *it, const struct slot *copy)
{
    const uint64_t redo = it->world->views[it->record->primary]->redo_lsn,
                   unarchived = it->world->unarchived_lsn;
    const bool has_unarchived =
        copy != NULL && unarchived != 0 && copy->lsn < unarchived + it->view.segment_bytes;
    return has_unarchived && unarchived < redo ? unarchived : redo;
}

/* After a promotion of this standby, @peer finds the WAL that it needs here, even if it was down meanwhile. */
static void keep_peer_copy(struct planner *it, uint32_t peer, const char *name)
{
    const struct slot_view *primary = it->world->views[it->record->primary];
    const struct slot *copy = slot_view_find(&it->view, name);
    if (peer == it->node || !world_is_candidate(it->world, it->node) ||
        it->record->settings.slots_mode == SLOTS_OFF) {
        drop(it, copy, NULL);
        return;
    }
    if (primary == NULL) {
        if (copy != NULL && !copy->is_active) {
            advance(it, copy, 0);
        }
        return;
    }
    const struct slot *original = slot_view_find(primary, name);
    uint64_t lsn = peer != it->record->primary ? (original != NULL ? original->lsn : 0)
                   : slot_view_serves_slots(primary, &it->record->settings) ? find_needed_by_primary(it, copy)
                                                                            : 0;
    if (lsn == 0) {
        drop(it, copy, NULL);
    } else {
        /* A standby that has not followed yet still asks the old primary, and would get onto the new timeline
         * unverified. Then it has to be cloned (R10). */
        bool may_stray = it->record->recovery.id != 0 && it->node == it->record->recovery.old_primary &&
                         peer != it->record->primary && it->world->upstreams[peer] == NO_NODE;
        keep_copy(it, name, lsn, !may_stray && slot_view_has_spare(&it->view, count_promised(it, primary)));
    }
}

/* --- Nodes that are being cloned */

static bool is_of_joiner(const struct slot *slot)
{
    return starts_with(slot->name, JOIN_SLOT_PREFIX);
}

/* How far the running copy of a node has its WAL; 0: unknown. Nothing shows whose copy a temporary slot serves, so all
 * nodes that are being cloned must have one. That excludes joiners that may have given up, unless @counts_all. */
static uint64_t find_copied(const struct planner *it, bool counts_all)
{
    uint64_t least = UINT64_MAX;
    int lacking = (int)nodeset_count(it->world->cloning);
    for (uint32_t node = 0; node < NODES_MAX; node++) {
        const struct slot_view *view = it->world->views[node];
        for (unsigned i = 0; view != NULL && i < view->n_slots; i++) {
            const struct slot *slot = &view->slots[i];
            lacking += is_of_joiner(slot) && (counts_all || !world_is_abandoned(it->world, slot));
            lacking -= slot->is_clone;
            least = slot->is_clone && slot->lsn < least ? slot->lsn : least;
        }
    }
    return lacking > 0 || least == UINT64_MAX ? 0 : least;
}

/* --- Slots that are left over */

/* The node whose slot is called @name after its first @skipped bytes; NO_NODE: none. */
static uint32_t find_owner(const struct planner *it, const char *name, size_t skipped)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        char own[SLOT_NAME_SIZE];
        if (it->record->nodes[i].spec.name[0] != '\0' &&
            strcmp(slot_format(it->record, i, own, sizeof own) + skipped, name) == 0) {
            return i;
        }
    }
    return NO_NODE;
}

/* Is it the slot of a node on this server? One that is held counts only while that node has no other. */
static bool has_owner(const struct planner *it, const struct slot *slot)
{
    char name[SLOT_NAME_SIZE];
    const char *node;
    const uint32_t owner = slot_state_parse(slot->name, &node) != SLOT_MISSING
                               ? find_owner(it, node, strlen(STANDBY_SLOT_PREFIX))
                               : NO_NODE;
    return owner != NO_NODE &&
           slot_view_find(&it->view, slot_format(it->record, owner, name, sizeof name)) == slot;
}

static void drop_leftover_of_ours(struct planner *it, const struct slot *slot)
{
    bool is_cascade = strncmp(slot->name, CASCADE_SLOT_PREFIX, strlen(CASCADE_SLOT_PREFIX)) == 0;
    if (is_of_joiner(slot) && find_owner(it, slot->name, 0) == NO_NODE) {
        const uint32_t owner =
            find_owner(it, slot->name + strlen(JOIN_SLOT_PREFIX), strlen(STANDBY_SLOT_PREFIX));
        if (it->node != it->record->primary || it->record->settings.slots_mode == SLOTS_OFF ||
            slot->is_invalid || is_too_large(it, slot) ||
            it->world->now_ms - slot->idle_since_ms >= JOIN_IDLE_MS ||
            (owner != NO_NODE && it->world->upstreams[owner] != NO_NODE)) {
            drop(it, slot, NULL);
        } else {
            advance(it, slot, find_copied(it, world_is_abandoned(it->world, slot)));
        }
    } else if (is_cascade ? it->world->now_ms - slot->idle_since_ms >= CASCADE_IDLE_MS
                          : !has_owner(it, slot)) {
        drop(it, slot, NULL);
    }
}

static void drop_leftover_on_standby(struct planner *it, const struct slot *slot)
{
    const struct slot_view *primary = it->world->views[it->record->primary];
    const struct slot *original = slot_view_find(primary, slot->name);
    const struct carried_slot *carried = carried_find(it->world->carried, slot->name);
    bool was_left_behind = carried != NULL && carried_is_leftover(carried, it->node, slot);
    if ((slot->kind == SLOT_FAILOVER && !slot->is_synced) || was_left_behind) {
        /* From this server's time as the primary. Its consumer may still read the rest from here for a while. But if
         * that consumer has a failover slot on the new primary, this one would stop the synchronization of all slots. */
        bool is_in_the_way =
            original != NULL && original->kind == SLOT_FAILOVER && original->decoder == slot->decoder;
        if (is_in_the_way || find_excess(it, slot) != NULL) {
            drop(it, slot, is_in_the_way ? NULL : find_excess(it, slot));
        }
    } else if (slot->kind == SLOT_PHYSICAL && original == NULL && carried == NULL &&
               find_owner(it, slot->name, strlen(STANDBY_SLOT_PREFIX)) != NO_NODE &&
               world_is_abandoned(it->world, slot)) {
        drop(it, slot, "slots.idle_timeout"); /* Patroni's copy of a member's slot. */
    }
}

static void drop_leftovers(struct planner *it)
{
    bool is_standby = it->node != it->record->primary && it->world->views[it->record->primary] != NULL;
    for (unsigned i = 0; i < it->view.n_slots; i++) {
        const struct slot *slot = &it->view.slots[i];
        if (slot->is_active) {
            continue;
        }
        if (slot_is_ours(slot->name) && slot->kind == SLOT_PHYSICAL) {
            drop_leftover_of_ours(it, slot);
        } else if (is_standby && slot_is_outside(slot, &it->record->settings)) {
            drop_leftover_on_standby(it, slot);
        }
    }
}

/* --- The primary */

static bool needs_slot_anyway(const struct planner *it, uint32_t standby)
{
    return record_needs_slots(it->record) || record_is_bystander(it->record, standby);
}

/* Where a cascading standby is on its upstream; 0: it does not cascade, or that is unknown. */
static uint64_t find_cascaded(const struct planner *it, uint32_t standby)
{
    char name[SLOT_NAME_SIZE];
    uint32_t upstream = it->world->upstreams[standby];
    const struct slot_view *view =
        upstream < NODES_MAX && upstream != it->node ? it->world->views[upstream] : NULL;
    const struct slot *slot =
        view != NULL ? slot_view_find(view, cascade_slot_format(it->record, standby, name, sizeof name))
                     : NULL;
    return slot != NULL && slot->is_active ? slot->lsn : 0;
}

/* The unused slot of a standby. One that consumers wait for gets no position from here, because they would take that for
 * the standby's word. An empty slot lets the standby connect again. */
static void hold(struct planner *it, uint32_t standby, const struct slot *slot, bool is_listed)
{
    const struct slots_world *world = it->world;
    const bool reserves = !is_listed && (world->returning & NODE_BIT(standby)) != 0;
    if (slot->is_invalid || is_too_large(it, slot) ||
        (reserves && slot->lsn == 0 && world->now_ms - slot->idle_since_ms >= GIVEN_MS)) {
        drop(it, slot, find_excess(it, slot));
        create(it, slot->name, reserves);
    } else if (find_excess(it, slot) != NULL) {
        struct slot_change *change = add(it, CHANGE_FREE_ROWS, slot->name);
        change->lsn = it->view.lsn;
        change->limit = find_excess(it, slot);
    } else if (!is_listed) {
        const uint64_t copied = (world->cloning & NODE_BIT(standby)) != 0 ? find_copied(it, false) : 0;
        advance(it, slot, copied != 0 ? copied : world->received[standby]);
    }
}

static void serve(struct planner *it, uint32_t standby, const char *name, bool is_listed)
{
    const struct settings *settings = &it->record->settings;
    const struct slot *slot = slot_view_find(&it->view, name);
    if (slot == NULL) {
        bool is_streaming = (it->world->streaming & NODE_BIT(standby)) != 0 &&
                            it->world->views[standby] != NULL &&
                            it->world->views[standby]->primary_slot_name[0] == '\0';
        if (is_listed || (is_streaming && slot_view_serves_slots(&it->view, settings) &&
                          slot_view_has_spare(&it->view, 0))) {
            create(it, name, false);
        }
    } else if (slot->is_active) {
        return;
    } else if (standby == it->node ||
               (settings->slots_mode == SLOTS_OFF && !needs_slot_anyway(it, standby))) {
        drop(it, slot, NULL);
    } else if (!is_listed && find_cascaded(it, standby) != 0) {
        keep_copy(it, slot->name, find_cascaded(it, standby),
                  false); /* For when it falls back to the primary. */
    } else {
        hold(it, standby, slot,
             is_listed || (slot_view_listed(&it->view, it->record) & NODE_BIT(standby)) != 0);
    }
}

/* A physical slot that had no copy here is created anew. Its consumer goes on if the WAL is still there. */
static void replace_lost(struct planner *it)
{
    for (unsigned i = 0; i < it->world->carried->n; i++) {
        const struct carried_slot *carried = &it->world->carried->slots[i];
        const struct slot *slot = slot_view_find(&it->view, carried->name);
        if (carried->state == CARRIED_LOST && carried->kind == SLOT_PHYSICAL &&
            (slot == NULL || (slot->is_invalid && slot->kind == SLOT_PHYSICAL))) {
            drop(it, slot, NULL);
            create(it, carried->name, true);
        }
    }
}

/* A new copy stays temporary until the original has moved past it, which takes a record of the running transactions.
 * A quiet primary writes none. */
static bool has_waiting_copy(const struct planner *it)
{
    for (uint32_t node = 0; node < NODES_MAX; node++) {
        const struct slot_view *view = node != it->node ? it->world->views[node] : NULL;
        for (unsigned i = 0; view != NULL && i < view->n_slots; i++) {
            const struct slot *original = slot_view_find(&it->view, view->slots[i].name);
            if (view->slots[i].is_synced && view->slots[i].is_temporary && original != NULL &&
                original->is_active) {
                return true;
            }
        }
    }
    return false;
}

static bool names_ours(const struct slot_view *view)
{
    return view->may_set_list && strstr(view->list, STANDBY_SLOT_PREFIX) != NULL;
}

static void plan_primary(struct planner *it)
{
    char name[SLOT_NAME_SIZE], list[SLOT_LIST_SIZE];
    nodeset listed = slot_view_listed(&it->view, it->record);
    bool has_list = pace_choose_list(it->world, &listed);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (it->record->nodes[i].spec.name[0] != '\0') {
            serve(it, i, slot_format(it->record, i, name, sizeof name),
                  has_list && (listed & NODE_BIT(i)) != 0);
        }
    }
    if (has_list && strcmp(slot_list_format(it->record, listed, list, sizeof list), it->view.list) != 0) {
        add(it, CHANGE_LIST, "")->nodes = listed;
    } else if (it->record->settings.slots_mode == SLOTS_OFF && names_ours(&it->view)) {
        (void)add(it, CHANGE_LIST, "");
    }
    replace_lost(it);
    if (it->view.may_log_snapshot && has_waiting_copy(it)) {
        (void)add(it, CHANGE_LOG_SNAPSHOT, "");
    }
}

/* The only change during a pause. A primary that an operator restores from a backup has no slots, and its standbys
 * could not connect. Where R9 needs the slots, only FOLLOW gives them out. */
static void plan_paused_primary(struct planner *it)
{
    for (uint32_t i = 0; i < NODES_MAX && !record_needs_slots(it->record); i++) {
        char name[SLOT_NAME_SIZE];
        const struct slot_view *standby = i != it->node ? it->world->views[i] : NULL;
        if (standby != NULL &&
            strcmp(standby->primary_slot_name, slot_format(it->record, i, name, sizeof name)) == 0 &&
            slot_view_find(&it->view, name) == NULL) {
            create(it, name, false);
        }
    }
}

/* --- A standby */

/* FOLLOW gives a standby its slot. This is for one that streams already, as after an upgrade of pgregent or a change of
 * settings. A delayed standby would be without a WAL receiver for a whole delay. */
static void attach(struct planner *it)
{
    const struct settings *settings = &it->record->settings;
    const struct slot_view *primary = it->world->views[it->record->primary];
    const char *in_use = it->view.primary_slot_name;
    char name[SLOT_NAME_SIZE];
    bool awaits_follow = record_needs_slots(it->record) && in_use[0] == '\0'; /* R9 */
    if (primary == NULL || (it->world->streaming & NODE_BIT(it->node)) == 0 || it->view.is_delayed ||
        awaits_follow || slot_is_ambiguous(it->record, it->node)) {
        return;
    }
    const struct slot *slot = slot_view_find(primary, slot_format(it->record, it->node, name, sizeof name));
    if (settings->slots_mode == SLOTS_OFF) {
        if (strcmp(in_use, name) == 0 && !record_needs_slots(it->record)) {
            (void)add(it, CHANGE_ATTACH, "");
        }
    } else if (in_use[0] == '\0' && slot != NULL && !slot->is_active && !slot->is_invalid) {
        (void)add(it, CHANGE_ATTACH, name);
    } else if (in_use[0] != '\0' && it->view.syncs_slots && !it->view.has_dbname) {
        (void)add(it, CHANGE_ATTACH, in_use);
    }
}

static void plan_standby(struct planner *it)
{
    char name[SLOT_NAME_SIZE];
    if (names_ours(
            &it->view)) { /* From a former primary. After a manual promotion it would stall all consumers. */
        (void)add(it, CHANGE_LIST, "");
    }
    keep_outside_copies(it);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (it->record->nodes[i].spec.name[0] != '\0') {
            keep_peer_copy(it, i, slot_format(it->record, i, name, sizeof name));
        }
    }
    attach(it);
}

void slots_plan_make(const struct slots_world *world, uint32_t node, struct slots_plan *ret_plan)
{
    struct planner it = {
        .world = world, .record = world->record, .node = node, .view = *world->views[node], .plan = ret_plan};
    ret_plan->n = 0;
    if (world->record->paused) {
        if (node == world->record->primary) {
            plan_paused_primary(&it);
        }
        return;
    }
    drop_leftovers(&it);
    if (node == world->record->primary) {
        plan_primary(&it);
    } else {
        plan_standby(&it);
    }
}
