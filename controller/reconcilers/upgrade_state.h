/* The state of a major upgrade (upgrade/steps.c), as UPGRADE_MEMO has it. */
#ifndef RECONCILERS_UPGRADE_STATE_H
#define RECONCILERS_UPGRADE_STATE_H

#include "base/fields.h"
#include "cluster/spec.h"

enum upgrade_step {
    UPGRADE_NONE,
    UPGRADE_CHECKING,
    UPGRADE_READY,
    UPGRADE_CONVERTING,
    UPGRADE_PROMOTING,
    UPGRADE_TIDYING,
    UPGRADE_UNDOING,
    UPGRADE_REVERTING,
    UPGRADE_UPGRADED, /* The old data is kept. */
    /* From here on, only the nodes in @pending have work left. */
    UPGRADE_REVERTED, /* The new data of the last primary is kept. */
    UPGRADE_FINISHED,
    UPGRADE_REHEARSED,
    UPGRADE_CANCELLED,
    UPGRADE_FAILED,
};
extern const char *const upgrade_step_names[];

/* Its JSON members are borrowed from the memo. */
struct upgrade_state {
    uint64_t serial, id;
    enum upgrade_step step;
    uint64_t term; /* Of the leader that has stored the step. No other one goes on with the outage. */
    char operator_name[TEXT_SIZE];
    int64_t time_ms;
    uint32_t from, to;
    bool is_dry, confirmed, accepts_loss, has_backups;

    char primary[NAME_SIZE], kept[NAME_SIZE]; /* The second may be empty. */
    json_t *roles;                            /* By the names of the nodes (cluster/upgrade.h). */
    uint32_t epoch, timeline; /* The record's, before the upgrade, and the new release's first. */
    uint64_t old_identifier, new_identifier;

    uint64_t expected_ms, pause_ms; /* For how long clients wait. */
    int64_t held_ms, resumed_ms;    /* Wall clock */
    bool was_paused;                /* The outage has begun. */
    bool has_own_archive, has_reverted;
    bool needs_statistics;
    json_t *losses, *return_losses, *warnings, *extensions, *stranded_extensions; /* Arrays of text. */
    json_t *problem;  /* Why it failed, or why the return did. */
    uint32_t pending; /* A nodeset. */
};

extern const struct schema upgrade_state_schema;

/* All zeroes if @memo is NULL. */
struct upgrade_state upgrade_state_read(const json_t *memo);

static inline bool upgrade_is_running(const struct upgrade_state *state)
{
    return state->step != UPGRADE_NONE && state->step < UPGRADE_UPGRADED;
}

/* Differs for each change of the cluster's release. 0: there was none, or it is not settled. */
static inline uint64_t upgrade_name_change(const struct upgrade_state *state)
{
    return state->step == UPGRADE_TIDYING ||
                   (state->step >= UPGRADE_UPGRADED && state->step <= UPGRADE_FINISHED)
               ? state->id + state->has_reverted
               : 0;
}

#endif
