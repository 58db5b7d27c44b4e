#include "tests/unit/slots/world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

struct slot *site_slot(struct site *site, uint32_t node, const char *name)
{
    struct slot_view *view = &site->views[node];
    const struct slot *found = slot_view_find(view, name);
    if (found != NULL) {
        return &view->slots[found - view->slots];
    }
    assert_true(view->n_slots < SLOTS_EACH);
    struct slot *slot = &view->slots[view->n_slots++];
    *slot = (struct slot){.lsn = SEGMENT(100), .idle_since_ms = site->world.now_ms};
    (void)snprintf(slot->name, sizeof slot->name, "%s", name);
    return slot;
}

void site_drop(struct site *site, uint32_t node, const char *name)
{
    struct slot *slot = site_slot(site, node, name);
    *slot = site->slots[node][--site->views[node].n_slots];
}

int site_set_up(void **state)
{
    struct site *site = allocate(sizeof *site);
    struct record *record = &site->record;
    record_init(record);
    record->primary = PG1;
    record->recovery.old_primary = NO_NODE;
    record->settings.acks = 1;
    record->n_rules = 1;
    record->rules[0] = (struct rule){.number = 1, .acks = 1, .n_names = 2, .names = {PG2, PG3}};
    site->world = (struct slots_world){.record = record, .carried = &site->carried, .now_ms = 1000};
    site->world.streaming = site->world.keeping_up = NODE_BIT(PG2) | NODE_BIT(PG3);
    for (uint32_t i = 0; i < N_NODES; i++) {
        (void)snprintf(record->nodes[i].spec.name, NAME_SIZE, "pg%u", i + 1);
        record->nodes[i].spec.sync = true;
        site->views[i] = (struct slot_view){.in_recovery = i != PG1,
                                            .version = 150000,
                                            .segment_bytes = SEGMENT(1),
                                            .n_free = 8,
                                            .lsn = SEGMENT(100),
                                            .redo_lsn = SEGMENT(100),
                                            .slots = site->slots[i]};
        site->world.views[i] = &site->views[i];
    }
    for (uint32_t i = 0; i < N_NODES; i++) {
        char name[SLOT_NAME_SIZE];
        (void)slot_format(record, i, name, sizeof name);
        (void)snprintf(site->views[i].primary_slot_name, SLOT_NAME_SIZE, "%s", i != PG1 ? name : "");
        for (uint32_t other = 0; other < N_NODES; other++) {
            if (other != i) {
                site_slot(site, other, name)->is_active = other == PG1;
            }
        }
    }
    *state = site;
    return 0;
}

int site_tear_down(void **state)
{
    free(*state);
    return 0;
}

void site_enable_cdc(struct site *site)
{
    for (uint32_t i = 0; i < N_NODES; i++) {
        struct slot_view *view = &site->views[i];
        view->version = 180000;
        view->syncs_slots = view->has_feedback = view->is_logical = view->has_dbname = true;
        view->may_set_list = view->may_log_snapshot = true;
    }
    (void)snprintf(site->views[PG1].list, SLOT_LIST_SIZE, "pgregent_pg2,pgregent_pg3");
}

void site_remember(struct site *site)
{
    struct carried next;
    carried_update(&site->world, false, &next);
    json_t *json = carried_encode(&next, &site->record);
    carried_decode(json, &site->record, &site->carried);
    json_decref(json);
}

void site_promote(struct site *site, uint32_t node)
{
    site->record.recovery.old_primary = site->record.primary;
    site->record.primary = node;
    for (uint32_t i = 0; i < N_NODES; i++) {
        site->views[i].in_recovery = i != node;
        site->world.upstreams[i] = node;
        for (unsigned s = 0; s < site->views[i].n_slots; s++) {
            site->slots[i][s].is_active = false;
        }
    }
    site->world.streaming = 0;
}

void site_end_timeline(struct site *site, uint64_t lsn)
{
    struct record *record = &site->record;
    record->timelines[record->n_timelines++] =
        (struct timeline){.number = record->timeline + 1, .parent = record->timeline, .switch_lsn = lsn};
    record->timeline++;
}
