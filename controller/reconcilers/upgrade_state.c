#include "controller/reconcilers/upgrade_state.h"

const char *const upgrade_step_names[] = {"",         "checking",  "ready",     "converting", "promoting",
                                          "tidying",  "undoing",   "reverting", "upgraded",   "reverted",
                                          "finished", "rehearsed", "cancelled", "failed",     NULL};

static const struct field fields[] = {FIELD_U64(struct upgrade_state, serial),
                                      FIELD_U64(struct upgrade_state, id),
                                      FIELD_ENUM(struct upgrade_state, step, upgrade_step_names),
                                      FIELD_U64(struct upgrade_state, term),
                                      FIELD_TEXT(struct upgrade_state, operator_name),
                                      FIELD_I64(struct upgrade_state, time_ms),
                                      FIELD_U32(struct upgrade_state, from),
                                      FIELD_U32(struct upgrade_state, to),
                                      FIELD_BOOL(struct upgrade_state, is_dry),
                                      FIELD_BOOL(struct upgrade_state, confirmed),
                                      FIELD_BOOL(struct upgrade_state, accepts_loss),
                                      FIELD_BOOL(struct upgrade_state, has_backups),
                                      FIELD_TEXT(struct upgrade_state, primary),
                                      FIELD_TEXT(struct upgrade_state, kept),
                                      FIELD_JSON(struct upgrade_state, roles),
                                      FIELD_U32(struct upgrade_state, epoch),
                                      FIELD_U32(struct upgrade_state, timeline),
                                      FIELD_U64(struct upgrade_state, old_identifier),
                                      FIELD_U64(struct upgrade_state, new_identifier),
                                      FIELD_U64(struct upgrade_state, expected_ms),
                                      FIELD_U64(struct upgrade_state, pause_ms),
                                      FIELD_I64(struct upgrade_state, held_ms),
                                      FIELD_I64(struct upgrade_state, resumed_ms),
                                      FIELD_BOOL(struct upgrade_state, was_paused),
                                      FIELD_BOOL(struct upgrade_state, has_own_archive),
                                      FIELD_BOOL(struct upgrade_state, has_reverted),
                                      FIELD_JSON(struct upgrade_state, losses),
                                      FIELD_JSON(struct upgrade_state, return_losses),
                                      FIELD_JSON(struct upgrade_state, warnings),
                                      FIELD_JSON(struct upgrade_state, extensions),
                                      FIELD_JSON(struct upgrade_state, stranded_extensions),
                                      FIELD_BOOL(struct upgrade_state, needs_statistics),
                                      FIELD_JSON(struct upgrade_state, problem),
                                      FIELD_U32(struct upgrade_state, pending),
                                      FIELD_END};
const struct schema upgrade_state_schema = SCHEMA("upgrade", struct upgrade_state, fields);

struct upgrade_state upgrade_state_read(const json_t *memo)
{
    struct upgrade_state state;
    fields_read(&upgrade_state_schema, memo, &state);
    return state;
}
