#include "controller/core/format1/format1.h"

#include <stdlib.h>

#include "base/memory.h"
#include "controller/core/format1/record.h"

struct format1 {
    struct record record;
};

struct format1 *format1_new(void)
{
    struct format1 *state = allocate(sizeof *state);
    format1_record_init(&state->record);
    return state;
}

int format1_restore(struct format1 *state, const json_t *record, struct error *err)
{
    return fields_decode(&format1_record_schema, record, &state->record, err);
}

json_t *format1_snapshot(const struct format1 *state)
{
    json_t *json = fields_encode(&format1_record_schema, &state->record);
    if (json == NULL) {
        abort(); /* Out of memory. */
    }
    return json;
}

bool format1_apply(struct format1 *state, const json_t *entry)
{
    struct entry *decoded = allocate(sizeof *decoded);
    bool is_applied = fields_decode(&format1_entry_schema, entry, decoded, NULL) == ERR_OK &&
                      format1_record_apply(&state->record, decoded);
    free(decoded);
    return is_applied;
}

void format1_keep_numbers(struct format1 *state, uint32_t epoch, uint64_t rule_number)
{
    state->record.epoch = epoch;
    state->record.rule_number = rule_number;
}

/* Format 1 says that a rollback was attempted. Once a switchover has settled, format 2 says where it ended. */
static void state_outcome(struct recovery *recovery)
{
    if (recovery->step >= STEP_COMMITTED) {
        recovery->rolled_back =
            recovery->kind == RECOVERY_SWITCHOVER && recovery->candidate == recovery->old_primary;
    }
}

struct format1_export format1_export(const struct format1 *state)
{
    uint64_t first = format1_record_first_rule(&state->record, state->record.timeline);
    uint64_t last_void = format1_find_last_void(&state->record);
    struct format1_export export = {.settled_rule_number = state->record.committed_rule_number,
                                    .trusted_rule_number =
                                        last_void != 0 && last_void >= first ? last_void + 1 : first};

    /* A member that is zero is not encoded. */
    struct format1 *copy = allocate_copy(state, sizeof *state);
    struct record *record = &copy->record;
    record->n_timelines = 0;
    record->least_rule_number = record->committed_rule_number = 0;
    for (unsigned i = 0; i < NODES_MAX; i++) {
        record->nodes[i].void_rule_number = 0;
    }
    state_outcome(&record->recovery);
    for (unsigned i = 0; i < record->n_history; i++) {
        state_outcome(&record->history[i]);
    }
    export.record = format1_snapshot(copy);
    free(copy);
    return export;
}
