#include "controller/reconcilers/return/past.h"

#include <stdio.h>
#include <string.h>

#include "base/fields.h"
#include "base/json_stream.h"

enum {
    STAY_MS = 24 * 3600 * 1000
}; /* A site that has kept the primary for so long has made up for its setbacks. */

nodeset return_nodes(const struct record *record)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node_spec *spec = &record->nodes[i].spec;
        nodes |=
            *spec->name != '\0' && strcmp(spec->site, record->settings.preferred_site) == 0 ? NODE_BIT(i) : 0;
    }
    return nodes;
}

static bool is_in_site(const struct record *record, const char *name)
{
    const uint32_t node = record_find(record, name);
    return node != NO_NODE && (return_nodes(record) & NODE_BIT(node)) != 0;
}

/* An operator who replaces a dead primary has not chosen to leave its site. */
static bool is_on_purpose(const struct recovery *recovery)
{
    bool had_choice = recovery->kind == RECOVERY_SWITCHOVER;
    for (unsigned i = 0; i < recovery->n_witnesses; i++) {
        had_choice |= recovery->witnesses[i].verdict == VERDICT_UP;
    }
    return had_choice && *recovery->operator_name != '\0' && !recovery->is_unattended;
}

static void note_setback(struct return_past *past, const char *what, const char *why)
{
    past->n_setbacks += past->n_setbacks < RETURN_SETBACKS_MAX;
    (void)snprintf(past->setback, sizeof past->setback, "%s: %.200s", what, why);
}

static void note_departure(struct return_past *past, const struct recovery *recovery)
{
    *past->moved_by = '\0';
    if (past->arrived_ms == 0 || recovery->began_ms - past->arrived_ms >= STAY_MS) {
        past->n_setbacks = 0;
        *past->setback = '\0';
    } else if (recovery->kind == RECOVERY_FAILOVER && !is_on_purpose(recovery)) {
        note_setback(past, "was undone by a failover", recovery->cause);
    }
}

static void note_recovery(struct return_past *past, const struct record *record,
                          const struct recovery *recovery)
{
    if (recovery->id <= past->recovery_id || recovery->step < STEP_COMMITTED) {
        return;
    }
    past->recovery_id = recovery->id;
    const bool was_there = is_in_site(record, recovery->old_primary_name);
    if (is_in_site(record, recovery->candidate_name)) {
        if (!was_there) {
            past->arrived_ms = is_on_purpose(recovery) ? 0 : recovery->began_ms;
        }
        return;
    }
    if (was_there) {
        note_departure(past, recovery);
    }
    if (recovery->is_unattended && strcmp(recovery->operator_name, RETURN_OPERATOR) == 0) {
        note_setback(past, "was rolled back", recovery->again);
    } else if (is_on_purpose(recovery) && recovery->candidate != recovery->old_primary) {
        (void)memcpy(past->moved_by, recovery->operator_name, sizeof past->moved_by);
    }
}

void return_past_read(const json_t *memo, const struct record *record, struct return_past *ret_past)
{
    *ret_past = (struct return_past){.recovery_id = json_count_at(memo, "recovery")};
    (void)memcpy(ret_past->site, record->settings.preferred_site, sizeof ret_past->site);
    if (!json_text_is(memo, "site", ret_past->site)) {
        ret_past->recovery_id = record->recovery.id - record_is_unsettled(record);
        return;
    }
    const uint64_t n_setbacks = json_count_at(memo, "setbacks");
    ret_past->n_setbacks = n_setbacks < RETURN_SETBACKS_MAX ? (unsigned)n_setbacks : RETURN_SETBACKS_MAX;
    ret_past->arrived_ms = (int64_t)json_count_at(memo, "arrived_ms");
    (void)snprintf(ret_past->moved_by, sizeof ret_past->moved_by, "%s", json_text_at(memo, "moved_by"));
    (void)snprintf(ret_past->setback, sizeof ret_past->setback, "%s", json_text_at(memo, "setback"));
    for (unsigned i = 0; i < record->n_history; i++) {
        note_recovery(ret_past, record, &record->history[i]);
    }
    note_recovery(ret_past, record, &record->recovery);
}

bool return_past_is_stored(const struct return_past *past, const json_t *memo)
{
    return json_text_is(memo, "site", past->site) && json_count_at(memo, "recovery") == past->recovery_id;
}

json_t *return_past_encode(const struct return_past *past)
{
    return json_pack("{s:s, s:I, s:o, s:I, s:i, s:o}", "site", past->site, "recovery",
                     (json_int_t)past->recovery_id, "moved_by",
                     fields_encode_text(past->moved_by, sizeof past->moved_by), "arrived_ms",
                     (json_int_t)past->arrived_ms, "setbacks", (int)past->n_setbacks, "setback",
                     fields_encode_text(past->setback, sizeof past->setback));
}

uint64_t return_past_wait_ms(const struct return_past *past, const struct settings *settings)
{
    return settings_return_after_ms(settings) << 2 * past->n_setbacks;
}
