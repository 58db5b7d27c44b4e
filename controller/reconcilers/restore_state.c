#include "controller/reconcilers/restore_state.h"

const char *const restore_step_names[] = {"",          "copying",  "ready",   "stopping", "installing",
                                          "promoting", "finished", "undoing", "failed",   NULL};

static const struct field plan_fields[] = {FIELD_TEXT(struct restore_plan, to),
                                           FIELD_TEXT(struct restore_plan, backup),
                                           FIELD_TEXT(struct restore_plan, system_identifier),
                                           FIELD_U32(struct restore_plan, timeline),
                                           FIELD_U32(struct restore_plan, present),
                                           FIELD_U64(struct restore_plan, end_lsn),
                                           FIELD_U64(struct restore_plan, size_bytes),
                                           FIELD_U64(struct restore_plan, wal_bytes),
                                           FIELD_I64(struct restore_plan, until_ms),
                                           FIELD_JSON(struct restore_plan, era),
                                           FIELD_END};
const struct schema restore_plan_schema = SCHEMA("plan", struct restore_plan, plan_fields);

static const struct field copy_fields[] = {FIELD_U32(struct restore_copy, timeline),
                                           FIELD_JSON(struct restore_copy, last_commit),
                                           FIELD_JSON(struct restore_copy, dropped_databases),
                                           FIELD_JSON(struct restore_copy, prepared_transactions),
                                           FIELD_JSON(struct restore_copy, fork),
                                           FIELD_END};
const struct schema restore_copy_schema = SCHEMA("copy", struct restore_copy, copy_fields);

static const struct field state_fields[] = {
    FIELD_U64(struct restore_state, serial),
    FIELD_U64(struct restore_state, id),
    FIELD_U64(struct restore_state, first_id),
    FIELD_ENUM(struct restore_state, step, restore_step_names, .key = "state"),
    FIELD_BOOL(struct restore_state, is_under_way),
    FIELD_BOOL(struct restore_state, is_replacing),
    FIELD_TEXT(struct restore_state, operator_name, .key = "operator"),
    FIELD_TEXT(struct restore_state, node),
    FIELD_I64(struct restore_state, time_ms),
    FIELD_BOOL(struct restore_state, beside),
    FIELD_BOOL(struct restore_state, in_place),
    FIELD_BOOL(struct restore_state, staging),
    FIELD_BOOL(struct restore_state, confirmed),
    FIELD_JSON(struct restore_state, repository),
    FIELD_JSON(struct restore_state, source),
    FIELD_JSON(struct restore_state, shown),
    FIELD_U64(struct restore_state, marked_ms),
    FIELD_STRUCT(struct restore_state, plan, restore_plan_schema),
    FIELD_ARRAY(struct restore_state, followers, n_followers, TEXT),
    FIELD_STRUCT(struct restore_state, copy, restore_copy_schema, FIELD_IF(struct restore_state, has_copy)),
    FIELD_I64(struct restore_state, ready_ms),
    FIELD_U32(struct restore_state, epoch),
    FIELD_U32(struct restore_state, former_timeline),
    FIELD_U64(struct restore_state, former_end),
    FIELD_JSON(struct restore_state, problem),
    FIELD_END};
const struct schema restore_state_schema = SCHEMA("restore", struct restore_state, state_fields);

struct restore_state restore_state_read(const json_t *memo)
{
    struct restore_state state;
    fields_read(&restore_state_schema, memo, &state);
    return state;
}
