#include <stdio.h>

#include "controller/core/recovery.h"

/* Rows 350 – 380: promote the candidate, or replace it, and lead the clients there. */

static bool replace_candidate(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    const char *name = view_name(core, recovery->candidate);
    char why[TEXT_SIZE];
    /* Giving up a promoted candidate costs a clone, and its first checkpoint may make it slow. */
    const char *doubt;
    bool is_spared =
        recovery->step != STEP_CHOSEN && cooldown_patience_s(core, recovery->candidate, &doubt) > 0;
    if (view_is_dead(core, recovery->candidate) && !is_spared) {
        (void)snprintf(why, sizeof why, "the candidate %s failed at step \"%s\"", name,
                       step_names[recovery->step]);
        return recovery_again(core, out, recovery_is_planned(core) && recovery->step == STEP_CHOSEN, why);
    }
    if (recovery->step == STEP_CHOSEN && choice_is_unfit(core, recovery->candidate)) {
        (void)snprintf(why, sizeof why, "%s: %.200s", name,
                       core->tasks[COMMAND_INSTALL][recovery->candidate].text);
        return recovery_again(core, out, recovery_is_planned(core), why);
    }
    const struct task *install = &core->tasks[COMMAND_INSTALL][recovery->candidate];
    if (recovery->step == STEP_CHOSEN && install->key == recovery->rule_number && install->diverged) {
        (void)snprintf(why, sizeof why, "%s: %.200s", name, install->text);
        return recovery_again(core, out, recovery_is_planned(core), why);
    }
    const struct observation *seen = view_after(core, recovery->candidate, core->step_since_ms + TICK_MS);
    if (recovery->step == STEP_PROMOTED && seen != NULL && seen->in_recovery) {
        (void)snprintf(why, sizeof why, "%s was promoted and then restarted as a standby", name);
        return recovery_again(core, out, false, why);
    }
    /* Settled on a timeline that it has left, its standbys would compare with nothing in the next recovery (R10). */
    const struct task *prove = &core->tasks[COMMAND_PROVE][recovery->candidate];
    if (recovery->step == STEP_PROMOTED && prove->state == TASK_DONE && prove->key >= recovery->rule_number &&
        prove->position.timeline != recovery->timeline) {
        (void)snprintf(why, sizeof why, "%s was restarted as a standby and promoted again outside pgregent",
                       name);
        return recovery_again(core, out, false, why);
    }
    if (recovery->step != STEP_PROMOTED &&
        core->now_ms - core->step_since_ms > core->record.settings.promote_deadline_ms) {
        (void)snprintf(why, sizeof why, "%s missed failover.promote_deadline at step \"%s\": %.140s", name,
                       step_names[recovery->step], core_reason(core).message);
        return recovery_again(core, out, false, why);
    }
    return false;
}

static bool install_candidate(struct core *core, struct commands *out)
{
    uint32_t candidate = recovery_of(core)->candidate;
    const struct rule *rule = record_newest_rule(&core->record);
    struct command *command;
    const struct task *task = task_run(core, out, COMMAND_INSTALL, candidate, rule->number, &command);
    if (command != NULL) {
        rule_tell(&core->record, command);
    }
    if (task->state != TASK_DONE && !MUTANT("r13-list-comes-later")) {
        return reason_wait_for(core, task,
                               PROBLEM(.code = "recovery_running", .subject = view_name(core, candidate),
                                       .message = PHRASE("setting synchronous_standby_names on %s",
                                                         view_name(core, candidate))));
    }
    struct entry *entry;
    return task_propose(core, out, ENTRY_PROMOTING, &entry);
}

/* Was it still what had been frozen? Somebody may have started it as a standby of another server since, even
 * of a lost candidate. Whoever writes or fetches anything gets further (R10). */
static bool began_where_frozen(const struct core *core, const struct task *promotion)
{
    const struct node *node = &core->record.nodes[core->record.recovery.candidate];
    return MUTANT("r10-candidate-unchecked") || node->frozen_epoch <= core->record.committed_epoch ||
           promotion->position.timeline == node->frozen.timeline || /* It was out of recovery already (R6). */
           promotion->position.lsn == node->frozen.lsn;
}

/* Is that an earlier promotion of the candidate, which is in the history already (R6)? An operator may have accepted it,
 * although it began elsewhere than the freeze (R14). */
static bool is_recorded_promotion(const struct record *record, struct position began)
{
    return record_is_its_own(record, record->recovery.candidate, began.timeline) &&
           record_timeline(record, began.timeline)->switch_lsn == began.lsn;
}

static bool promote(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    struct command *command;
    const struct task *task =
        task_run(core, out, COMMAND_PROMOTE, recovery->candidate, recovery->epoch, &command);
    if (command != NULL) {
        command->deadline_ms = core->record.settings.promote_deadline_ms;
    }
    if (task->state != TASK_DONE) {
        return reason_wait_for(
            core, task,
            PROBLEM(.code = "recovery_running", .subject = view_name(core, recovery->candidate),
                    .message = PHRASE("promoting %s", view_name(core, recovery->candidate))));
    }
    bool is_as_chosen =
        began_where_frozen(core, task) || is_recorded_promotion(&core->record, task->position);
    if (!is_as_chosen && !recovery->accept_loss) {
        char why[TEXT_SIZE];
        (void)snprintf(why, sizeof why,
                       "%s was changed outside pgregent between its freeze and its promotion",
                       view_name(core, recovery->candidate));
        (void)recovery_again(core, out, false, why);
        out->entry.duty = DUTY_RECLONE;
        return true;
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_PROMOTED, &entry);
    entry->position = task->position;
    entry->parent = task->parent;
    entry->flag = !is_as_chosen; /* An operator takes it as it is (R14). */
    return true;
}

/* --- 380 – 390: tell the world. */

/* Clients are led to the new primary, and those that were held for a planned move go on. */
static const struct task *lead_clients(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    const struct task *hooks = task_hooks(core, out, HOOK_SWITCH, recovery->epoch);
    return hooks->state == TASK_DONE && recovery->kind == RECOVERY_SWITCHOVER
               ? task_hooks(core, out, HOOK_RESUME, recovery->epoch)
               : hooks;
}

static bool close_recovery(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    const char *primary = view_name(core, core->record.primary);
    /* Who was out of recovery already may have been fenced for that, or halted: the fence goes last (R11). */
    bool was_standby = core->record.nodes[recovery->candidate].frozen_epoch == recovery->epoch;
    if (recovery->candidate == recovery->old_primary || !was_standby) {
        struct command *command;
        const struct task *lift = task_run(core, out, COMMAND_LIFT, recovery->candidate,
                                           core->record.committed_epoch | 1ULL << 32, &command);
        if (lift->state != TASK_DONE) {
            return reason_wait_for(
                core, lift,
                PROBLEM(.code = "recovery_running", .subject = primary,
                        .message = PHRASE("%s is the primary but is still fenced", primary)));
        }
    }
    const struct task *hooks = lead_clients(core, out);
    if (hooks->state != TASK_DONE || core->n_results > 0) {
        return reason_wait_for(
            core, hooks,
            PROBLEM(.code = "awaiting_hooks", .subject = primary,
                    .message =
                        PHRASE("%s is the primary; waiting for the hooks that redirect clients", primary)));
    }
    struct entry *entry;
    return task_propose(core, out, ENTRY_CLOSED, &entry);
}

const struct row promotion_rows[] = {
    {350, WHEN_CHOSEN | WHEN_PROMOTING | WHEN_PROMOTED, replace_candidate,
     "start a new epoch when the candidate fails (R7)"},
    {355, WHEN_CHOSEN, install_candidate, "set synchronous_standby_names before the promotion (R13)"},
    {360, WHEN_PROMOTING, promote, "promote"},
    {380, WHEN_COMMITTED, close_recovery, "run the hooks, then close"},
    {0, 0, NULL, NULL},
};
