#include <stdio.h>

#include "controller/core/recovery.h"
#include "controller/core/status.h"

/* Rows 320 – 330: freeze standbys until no rule in force lets a commit be acknowledged (R3). */

enum {
    /* After the arithmetic is satisfied, standbys that answer may still be on their way to frozen; with them
     * the best position is known and nobody has to be rewound. A freeze takes 20 – 120 ms. */
    FREEZE_GRACE_MS = 250,
    /* An operator who accepts a loss waits so long for a standby that answers and cannot be frozen. So does any
     * recovery for the only fit candidate, or the only one in the primary's site. */
    FREEZE_TRIED_MS = 3000,
};

/* Standbys may be detached once the old primary has sent them all it wrote. */
static bool may_freeze(const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    const struct task *halt = &core->tasks[COMMAND_HALT][recovery->old_primary];
    return !recovery_is_planned(core) || (halt->state == TASK_DONE && halt->key == recovery->epoch);
}

static bool is_restored(const struct core *core, uint32_t node)
{
    return record_is_restoring(&core->record) && node == core->record.recovery.wanted;
}

/* Every standby that may answer, members of a rule or not: the best position counts, and who is frozen here
 * needs no rewind later. A freeze ends every delay of replay, so a delayed standby that no rule needs is treated as unreachable. */
static bool freeze_standbys(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    for (uint32_t i = 0; may_freeze(core) && i < core->n_slots; i++) {
        const struct node *node = &core->record.nodes[i];
        const struct seen *seen = node->spec.name[0] == '\0' ? NULL : view_latest(core, i);
        bool worth_trying =
            seen != NULL && seen->observation.in_recovery && view_verdict(core, i) != VERDICT_DOWN;
        if (!worth_trying || node->frozen_epoch == recovery->epoch || core_keeps_delay(core, i) ||
            is_restored(core, i)) {
            continue;
        }
        /* Another promotion's timeline (R10). */
        const struct task *last = &core->tasks[COMMAND_FREEZE][i];
        if (last->diverged && node->duty != DUTY_RECLONE) {
            return recovery_quarantine(core, out, i, last->text);
        }
        struct command *command;
        const struct task *task = task_run(core, out, COMMAND_FREEZE, i, recovery->epoch, &command);
        if (command != NULL) {
            command->may_skip = !MUTANT("r5-slowest-awaited");
        }
        if (task->state != TASK_DONE && !MUTANT("r3-asked-is-frozen")) {
            continue;
        }
        struct position position = MUTANT("r4-seen-position") ? seen->observation.position : task->position;
        if (recovery_take_position(core, out, i, position)) {
            return true;
        }
    }
    return false;
}

/* Alongside: nobody waits for a dead host. Only a `fence` hook that is required holds the recovery up. A primary that answers,
 * and has done nothing wrong, is spared until somebody can take its place: the fault may be with its standbys. */
static bool fence_old_primary(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    uint32_t old = recovery->old_primary;
    bool is_spared = view_is_up(core, old) && core->record.nodes[old].duty == DUTY_NONE &&
                     !recovery->accept_loss && choice_count_unblocked(core) > 0;
    if (recovery_is_planned(core) || recovery_is_going_back(core) || is_spared || is_restored(core, old)) {
        return false;
    }
    struct command *command;
    if (view_is_up(core, old)) {
        (void)task_run(core, out, COMMAND_FENCE, old, recovery->epoch, &command);
    }
    (void)task_hooks(core, out, HOOK_FENCE, recovery->epoch);
    return false;
}

/* Who is on another promotion's timeline (R10), or was detached and holds less than before (R4), never counts. Nor does
 * who cannot be frozen, where an operator accepts a loss (R14). */
static nodeset find_unfrozen(const struct core *core)
{
    uint32_t epoch = core->record.recovery.epoch;
    nodeset missing =
        view_standbys(core) & ~view_delayed(core) & ~record_frozen_since(&core->record, epoch - 1);
    bool is_given_up =
        core->record.recovery.accept_loss && core->now_ms - core->epoch_since_ms >= FREEZE_TRIED_MS;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct task *task = &core->tasks[COMMAND_FREEZE][i];
        bool is_useless = (task->diverged && !record_is_forced(&core->record, i)) ||
                          task->state == TASK_DONE || (is_given_up && task->failures > 0);
        missing &= ~(is_useless ? NODE_BIT(i) : 0);
    }
    return missing;
}

static bool has_fit_candidate(const struct core *core, nodeset nodes)
{
    return (nodes & core_candidates(core) & ~fitness_unfit(core)) != 0;
}

/* No rule needs a standby in the primary's site, and a leader in another site takes longer to freeze it. */
static bool awaits_local(const struct core *core, nodeset missing, nodeset frozen)
{
    const nodeset local = choice_local_nodes(&core->record);
    for (uint32_t i = 0; i < core->n_slots; i++) {
        missing &= core->tasks[COMMAND_FREEZE][i].failures > 0 ? ~NODE_BIT(i) : missing;
    }
    return core->record.recovery.wanted == NO_NODE && has_fit_candidate(core, missing & local) &&
           !has_fit_candidate(core, frozen & local);
}

/* Is one of @missing worth a longer wait? Whom an operator asked for is, unless it cannot be frozen; and with `acks: 0`,
 * where no rule sees to it, who holds so much more than all of @frozen that its loss is not accepted (R13). */
static bool is_awaited(const struct core *core, nodeset missing, nodeset frozen)
{
    const struct record *record = &core->record;
    uint32_t wanted = record->recovery.wanted;
    uint64_t best = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        uint64_t its = (frozen & NODE_BIT(i)) != 0 ? record->nodes[i].frozen.lsn : 0;
        best = its > best ? its : best;
    }
    for (uint32_t i = 0; record->settings.acks == 0 && i < core->n_slots; i++) {
        if ((missing & NODE_BIT(i)) != 0 && record->nodes[i].duty == DUTY_NONE &&
            view_latest(core, i)->observation.position.lsn > best + record->settings.max_lag_bytes) {
            return true;
        }
    }
    return wanted != NO_NODE && (missing & NODE_BIT(wanted)) != 0 &&
           (recovery_is_planned(core) || core->tasks[COMMAND_FREEZE][wanted].failures == 0);
}

/* Of this epoch: what cut off the old primary earlier may have let it go on since. */
static bool is_fenced(const struct core *core)
{
    const struct task *fence = &core->hooks[HOOK_FENCE];
    return !core->fence_required || recovery_is_planned(core) ||
           is_restored(core, core->record.recovery.old_primary) ||
           (fence->state == TASK_DONE && fence->key == core->record.recovery.epoch);
}

/* Why @node is not frozen yet; no message: nothing is known. A timeout says less than what is observed meanwhile. */
static struct problem find_obstacle(const struct core *core, uint32_t node)
{
    const struct task *task = &core->tasks[COMMAND_FREEZE][node];
    const char *observed = core->fitness[node].obstacle;
    if (task->state == TASK_IDLE || task->state == TASK_DONE) {
        return PROBLEM(.message = "");
    }
    return task->code == ERR_OK || (task->code == ERR_TIMEOUT && observed[0] != '\0')
               ? PROBLEM(.message = observed,
                         .hint = "Wait for that standby. If it makes no progress, read its PostgreSQL log.")
               : core_task_failure(core, task);
}

/* A standby with an obstacle, and if possible one that commits depend on; NO_NODE: none. */
static uint32_t find_freeze_failure(const struct core *core)
{
    const nodeset listed = rule_members(record_newest_rule(&core->record));
    uint32_t found = NO_NODE;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if (find_obstacle(core, i).message[0] != '\0' &&
            (found == NO_NODE || (listed & (NODE_BIT(found) | NODE_BIT(i))) == NODE_BIT(i))) {
            found = i;
        }
    }
    return found;
}

static bool wait_for_freeze(struct core *core, nodeset missing)
{
    char names[TEXT_SIZE / 2];
    uint32_t failed = find_freeze_failure(core);
    if (failed != NO_NODE) {
        const struct problem obstacle = find_obstacle(core, failed);
        return wait_because(core, .code = "freeze_failed", .subject = view_name(core, failed),
                            .message = PHRASE("%s could not be detached from the old primary yet: %.170s",
                                              view_name(core, failed), obstacle.message),
                            .detail = obstacle.detail, .hint = obstacle.hint);
    }
    return wait_because(core, .code = "recovery_running", .subject = reason_subject(core, missing),
                        .message = PHRASE("detaching %s from the old primary",
                                          view_names(core, missing, names, sizeof names)));
}

/* Too few standbys are frozen. Those in @missing still may be. */
static bool wait_for_revocation(struct core *core, nodeset missing)
{
    const struct record *record = &core->record;
    const enum recovery_kind kind = recovery_is_planned(core) ? RECOVERY_SWITCHOVER : RECOVERY_FAILOVER;
    const char *lead = kind == RECOVERY_SWITCHOVER ? "switchover is blocked: " : "failover is blocked: ";
    uint32_t failed = find_freeze_failure(core);
    if (failed != NO_NODE) {
        const struct problem obstacle = find_obstacle(core, failed);
        return reason_block(core, kind, lead,
                            PROBLEM(.code = "freeze_failed", .subject = view_name(core, failed),
                                    .message = PHRASE("%s could not be detached from the old primary: %.160s",
                                                      view_name(core, failed), obstacle.message),
                                    .detail = obstacle.detail, .hint = obstacle.hint));
    }
    if (missing != 0) {
        return wait_for_freeze(core, missing);
    }
    nodeset needed = 0;
    uint32_t primary = record->primary; /* Of the last rule that is not blocked. */
    for (const struct rule *rule = record->rules; rule < record->rules + record->n_rules; rule++) {
        nodeset frozen = record_frozen_since(record, rule->epoch);
        nodeset holders = rule->acks == 0 ? NODE_BIT(rule->primary) : rule_members(rule);
        needed |= rule_is_blocked(rule, frozen) ? 0 : holders & ~frozen;
        primary = rule_is_blocked(rule, frozen) ? primary : rule->primary;
    }
    char names[TEXT_SIZE / 2], hint[TEXT_SIZE];
    const nodeset named = needed != 0 ? needed : NODE_BIT(record->primary);
    return reason_block(
        core, kind, lead,
        PROBLEM(.code = "commits_unreachable", .subject = reason_subject(core, named),
                .message = PHRASE("acknowledged commits may be only on %s, which cannot take part",
                                  view_names(core, named, names, sizeof names)),
                .hint = recovery_hint(core, primary, needed, hint, sizeof hint)));
}

/* May a primary hold commits that waited for no standby? A planned move has sent them all before its freezes. */
static bool is_asynchronous(const struct core *core)
{
    const struct record *record = &core->record;
    bool is_found = false;
    for (const struct rule *rule = record->rules; rule < record->rules + record->n_rules; rule++) {
        is_found |= rule->acks == 0;
    }
    return is_found && !recovery_is_planned(core);
}

static bool revoke(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    nodeset frozen = record_frozen_since(&core->record, recovery->epoch - 1);
    /* Nobody is frozen before a planned move has stopped the writes. */
    uint64_t halted_ms =
        recovery_is_planned(core) ? core->tasks[COMMAND_HALT][recovery->old_primary].ended_ms : 0;
    uint64_t waited_ms = core->now_ms - (halted_ms > core->epoch_since_ms ? halted_ms : core->epoch_since_ms);
    nodeset missing = find_unfrozen(core);
    unsigned unblocked = choice_count_unblocked(core);
    if (!may_freeze(core)) {
        return false; /* Row 312 or 314 has said why. */
    }
    /* A restore needs no standby. It freezes those that answer only to silence the old primary (R17). */
    const bool is_restoring = record_is_restoring(&core->record);
    if (is_restoring) {
        missing &= waited_ms < FREEZE_TRIED_MS ? ~NODE_BIT(recovery->wanted) : 0;
    }
    if (frozen == 0 && !recovery_is_going_back(core) && !is_restoring) {
        return wait_for_revocation(core, missing);
    }
    if (recovery_is_going_back(core)) {
        return wait_because(
            core, .code = "recovery_running", .subject = view_name(core, recovery->old_primary),
            .message = PHRASE("%s %s",
                              recovery->restarts ? "starting the primary" : "rolling back to the old primary",
                              view_name(core, recovery->old_primary)));
    }
    bool awaits_fit = (!has_fit_candidate(core, frozen) && has_fit_candidate(core, missing)) ||
                      awaits_local(core, missing, frozen);
    if (missing != 0 &&
        (waited_ms < (awaits_fit ? FREEZE_TRIED_MS : FREEZE_GRACE_MS) || is_awaited(core, missing, frozen))) {
        return wait_for_freeze(core, missing);
    }
    if (unblocked > 0 && !recovery->accept_loss) {
        return wait_for_revocation(core, missing);
    }
    if (!is_fenced(core)) {
        return reason_wait_for(core, &core->hooks[HOOK_FENCE],
                               PROBLEM(.code = "awaiting_hooks",
                                       .subject = view_name(core, recovery->old_primary),
                                       .message = PHRASE("waiting for the required fence hook to cut off %s",
                                                         view_name(core, recovery->old_primary))));
    }
    if (unblocked > 0 && missing != 0) {
        return wait_for_freeze(core, missing);
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_REVOKED, &entry);
    entry->flag = is_asynchronous(core);
    char names[TEXT_SIZE / 2];
    (void)snprintf(
        entry->text, sizeof entry->text, "frozen: %s; %s", view_names(core, frozen, names, sizeof names),
        unblocked > 0 ? "the old primary may still acknowledge commits, and their loss was accepted"
        : entry->flag ? "replication was asynchronous, so they may lack the last commits"
                      : "without them, the old primary cannot acknowledge a commit");
    return true;
}

const struct row revocation_rows[] = {
    {320, WHEN_BEGUN | WHEN_REVOKED, freeze_standbys,
     "freeze the standbys and record their WAL positions (R3, R4)"},
    {325, WHEN_BEGUN, fence_old_primary, "fence the old primary alongside (R11)"},
    {330, WHEN_BEGUN, revoke, "record that the old primary can acknowledge no more commits"},
    {0, 0, NULL, NULL},
};
