#include <stddef.h>
#include <string.h>

#include "controller/core/internal.h"

/* Entries between which nothing is done share one round of the Raft log: the freezes, the revocation and the choice.
 *
 * The core applies its proposal to the record on trial, and asks the rows what would follow. No command starts on
 * that record (R1): a row that wants one ends the batch, and gets its turn after the commit. So a batch holds the
 * entries that would otherwise follow each other, and any prefix of it is a state from which a leader can go on. */

enum {
    BATCH_FORMAT = 3,
    /* A proven freeze waits so long for the others, whose entries would have to wait for its commit. */
    FREEZE_HELD_MS = 100,
};

/* These change nothing of the record from its history on, and nothing in the core besides. */
static bool may_be_followed(enum entry_kind kind)
{
    return kind == ENTRY_FROZEN || kind == ENTRY_REVOKED;
}

enum outcome { OUTCOME_WAITS, OUTCOME_PROPOSES, OUTCOME_ENDS_BATCH };

/* What would the core do on the record that it has on trial? */
static enum outcome try_rows(struct core *core, struct commands *ret_trial)
{
    static const struct row *const tables[] = {switchover_rows, revocation_rows, selection_rows};
    const unsigned now = 1U << core->record.recovery.step;
    bool is_decided = false;
    core->proposal_id = 0;
    ret_trial->n = 0;
    for (size_t table = 0; table < sizeof tables / sizeof tables[0]; table++) {
        for (const struct row *row = tables[table]; row->decide != NULL && !is_decided; row++) {
            core->row = row->number;
            is_decided = (row->when & now) != 0 && (row->decide(core, ret_trial) || core->wants_command);
        }
    }
    if (core->proposal_id == 0 || core->wants_command) {
        return core->wants_command ? OUTCOME_ENDS_BATCH : OUTCOME_WAITS;
    }
    const enum entry_kind kind = ret_trial->entry.kind;
    return may_be_followed(kind) || kind == ENTRY_CHOSEN ? OUTCOME_PROPOSES : OUTCOME_ENDS_BATCH;
}

static void add_entry(struct commands *out, const struct entry *entry)
{
    struct further_entry *further = &out->further[out->n_further++];
    *further = (struct further_entry){.kind = entry->kind,
                                      .row = entry->row,
                                      .node = entry->node,
                                      .flag = entry->flag,
                                      .position = entry->position,
                                      .rule = entry->rule};
    (void)memcpy(further->text, entry->text, sizeof further->text);
    out->entry.part = 1;
}

void commands_entry(const struct commands *commands, unsigned index, struct entry *ret_entry)
{
    *ret_entry = commands->entry;
    if (index == 0) {
        return;
    }
    const struct further_entry *further = &commands->further[index - 1];
    ret_entry->version += index;
    ret_entry->part += index;
    ret_entry->kind = further->kind;
    ret_entry->row = further->row;
    ret_entry->node = further->node;
    ret_entry->flag = further->flag;
    ret_entry->position = further->position;
    ret_entry->rule = further->rule;
    (void)memcpy(ret_entry->text, further->text, sizeof ret_entry->text);
}

/* Is a freeze in its first attempt, while those that are proven have only just ended? */
static bool is_freeze_imminent(const struct core *core)
{
    bool is_running = false;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct task *task = &core->tasks[COMMAND_FREEZE][i];
        if (task->state == TASK_DONE && core->record.nodes[i].frozen_epoch != core->record.epoch &&
            core->now_ms - task->ended_ms >= FREEZE_HELD_MS) {
            return false;
        }
        is_running |= task->state == TASK_RUNNING && task->failures == 0;
    }
    return is_running;
}

void batch_complete(struct core *core, struct commands *out)
{
    if (core->format < BATCH_FORMAT || core->proposal_id == 0 || !may_be_followed(out->entry.kind)) {
        return;
    }
    const uint64_t proposal_id = core->proposal_id;
    unsigned char committed[offsetof(struct record, history)];
    struct commands trial;
    enum outcome outcome = OUTCOME_PROPOSES;
    (void)memcpy(committed, &core->record, sizeof committed);
    core->is_on_trial = true;
    for (const struct entry *last = &out->entry;
         outcome == OUTCOME_PROPOSES && may_be_followed(last->kind) && out->n_further < FURTHER_ENTRIES_MAX &&
         record_apply(&core->record, last);
         last = &trial.entry) {
        outcome = try_rows(core, &trial);
        if (outcome == OUTCOME_PROPOSES) {
            add_entry(out, &trial.entry);
        }
    }
    const bool waits_for_freezes = outcome == OUTCOME_WAITS && core->record.recovery.step == STEP_BEGUN;
    (void)memcpy(&core->record, committed, sizeof committed);
    core->is_on_trial = core->wants_command = false;
    core->proposal_id = proposal_id;
    if (waits_for_freezes && is_freeze_imminent(core)) {
        task_withdraw_proposal(core, out);
    }
}
