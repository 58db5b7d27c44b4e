#include <stdio.h>

#include "controller/core/internal.h"

/* Failover and switchover, row by row, in the order of the protocol's table (docs/protocol.md):
 *
 *     BEGUN ─► REVOKED ─► CHOSEN ─► PROMOTING ─► PROMOTED ─► COMMITTED ─► CLOSED
 *       ▲                    │          │            │
 *       └─── a new epoch ────┴──────────┴────────────┘  the candidate died, or a roll-back
 *
 * From PROMOTED on the rows that serve the settled cluster are at work too: that its standbys follow the new
 * primary (followers.c), and that its first rule is proven, which settles it (synchronous.c). Who may be chosen: choice.c. */

enum {
    /* After the arithmetic is satisfied, standbys that answer may still be on their way to frozen; with them
     * the best position is known and nobody has to be rewound. A freeze takes 20 – 120 ms. */
    FREEZE_GRACE_MS = 250,
    /* An operator who accepts a loss waits so long for a standby that answers and cannot be frozen. */
    FREEZE_TRIED_MS = 3000,
    /* How long a failover tries to do without the old primary, when that one is back and could go on (R6). */
    WAY_BACK_AFTER_MS = 3000,
    /* For so long another controller has to reach more nodes: a node that comes back is seen by one of them first. */
    TRANSFER_AFTER_MS = 2000,
    /* Of a switchover's deadline, kept for the way back: the old primary has to be writable by then. */
    ROLL_BACK_MS = 4000,
};

static struct recovery *recovery_of(struct core *core)
{
    return &core->record.recovery;
}

/* A switchover is a planned move in its first epoch. What
 * follows after its candidate died is a failover like any. */
static bool is_planned(const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    return recovery->kind == RECOVERY_SWITCHOVER && recovery->attempts == 1;
}

/* A planned move that failed leads back to the old primary, for as long as that was promised. */
static bool is_going_back(const struct core *core)
{
    /* Unless it is gone, and nobody can start it. */
    uint32_t old = core->record.recovery.old_primary;
    return core->record.recovery.rolled_back &&
           !(view_is_dead(core, old) && core->tasks[COMMAND_LIFT][old].failures > 0) &&
           core->now_ms - core->epoch_since_ms < core->record.settings.switchover_deadline_ms;
}

static bool again(struct core *core, struct commands *out, bool roll_back, const char *why)
{
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_AGAIN, &entry);
    entry->flag = roll_back || core->record.recovery.rolled_back;
    entry->node = roll_back ? core->record.recovery.old_primary : NO_NODE;
    (void)snprintf(entry->text, sizeof entry->text, "%s", why);
    return true;
}

/* --- 305: only the leader acts, and the way to a node may be cut for it alone. */

/* A planned move goes back instead, for its clients are held. Where leadership stays, it is tried again. */
static bool make_way(struct core *core, struct commands *out)
{
    uint32_t better = is_planned(core) ? 0 : view_better_placed(core);
    bool is_new = core->outdone_since_ms < core->epoch_since_ms;
    core->outdone_since_ms = better == 0 ? 0 : is_new ? core->now_ms : core->outdone_since_ms;
    if (better != 0 && core->now_ms - core->outdone_since_ms >= TRANSFER_AFTER_MS) {
        core->outdone_since_ms = 0;
        task_transfer(core, out, better);
    }
    return false;
}

/* --- 310 – 316: a planned move stops the writes first, and can be rolled back until the promotion. */

static bool roll_back_when_late(struct core *core, struct commands *out)
{
    uint64_t asked_ms = recovery_of(core)->deadline_ms;
    uint64_t deadline_ms = asked_ms != 0 ? asked_ms : core->record.settings.switchover_deadline_ms;
    deadline_ms = deadline_ms > 2 * ROLL_BACK_MS ? deadline_ms - ROLL_BACK_MS : deadline_ms / 2;
    if (!is_planned(core) || core->now_ms - core->epoch_since_ms < deadline_ms) {
        return false;
    }
    char why[TEXT_SIZE];
    (void)snprintf(why, sizeof why, "the switchover deadline passed: %.200s", core_reason_cause(core));
    return again(core, out, true, why);
}

static bool pause_frontends(struct core *core, struct commands *out)
{
    if (!is_planned(core)) {
        return false;
    }
    const struct recovery *recovery = recovery_of(core);
    const struct task *task = task_hooks(core, out, HOOK_PAUSE, recovery->epoch);
    if (task->state == TASK_FAILED) {
        char why[TEXT_SIZE];
        (void)snprintf(why, sizeof why, "a pause hook failed: %.200s", task->text);
        return again(core, out, true, why);
    }
    return task->state != TASK_DONE && wait_because(core, "waiting for the pause hooks to hold the clients");
}

static bool halt_old_primary(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    if (!is_planned(core) || core->hooks[HOOK_PAUSE].state != TASK_DONE) {
        return false;
    }
    struct command *command;
    const struct task *task =
        task_run(core, out, COMMAND_HALT, recovery->old_primary, recovery->epoch, &command);
    if (task->state == TASK_FAILED) {
        char why[TEXT_SIZE];
        (void)snprintf(why, sizeof why, "%s could not be stopped: %.180s",
                       view_name(core, recovery->old_primary), task->text);
        return again(core, out, true, why);
    }
    return task->state != TASK_DONE &&
           wait_because(core, "waiting for the old primary %s to stop accepting writes",
                        view_name(core, recovery->old_primary));
}

/* Standbys may be detached once the old primary has sent them all it wrote. */
static bool may_freeze(const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    const struct task *halt = &core->tasks[COMMAND_HALT][recovery->old_primary];
    return !is_planned(core) || (halt->state == TASK_DONE && halt->key == recovery->epoch);
}

/* --- 320 – 338: revoke. */

static bool quarantine(struct core *core, struct commands *out, uint32_t node, const char *why)
{
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_DUTY, &entry);
    entry->node = node;
    entry->duty = DUTY_RECLONE;
    (void)snprintf(entry->text, sizeof entry->text, "%s", why);
    return true;
}

/* May @node have its WAL from a candidate that made the number of @timeline once more (R10)? From the last one, if that began after the
 * number was given: a copy of it has a stamp that counts. Or from one whose promotion had not come to its end when it was frozen. */
static bool has_late_source(const struct record *record, uint32_t node, uint32_t timeline)
{
    bool has_source = false;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node *source = &record->nodes[i];
        bool began_later = i == record_last_promoted(record) &&
                           !record_was_given_since(record, timeline, source->promoted_epoch) &&
                           !record_is_its_own(record, i, timeline);
        bool ends_later = source->frozen_epoch > source->promoted_epoch &&
                          !record_was_given_since(record, timeline, record->nodes[node].frozen_epoch);
        has_source |= i != node && source->promoted_epoch != 0 && (began_later || ends_later) &&
                      source->frozen.timeline < timeline;
    }
    return has_source;
}

/* Has it got onto a timeline whose number is free, so that a lost candidate may have begun it as well as people? Or onto a lost
 * candidate's, for which its stamp is good, where a second one may have that number (R10)? */
static bool may_have_strayed(const struct record *record, uint32_t node, struct position now)
{
    const struct node *it = &record->nodes[node];
    bool was_there = it->frozen_epoch > record->committed_epoch && it->frozen.timeline == now.timeline;
    if (!record_knows(record, now.timeline)) {
        /* A repair brings other files, and does so before its end is on record. */
        bool has_stayed = was_there && it->duty_epoch < it->frozen_epoch;
        bool is_explained = it->duty == DUTY_NONE && (has_stayed || it->promoted_epoch != 0);
        return !is_explained && record_last_promoted(record) != NO_NODE;
    }
    return !was_there && has_late_source(record, node, now.timeline) &&
           record_was_given_since(record, now.timeline, record->committed_epoch + 1);
}

/* It was frozen there. Returns false where that does not count (R4). What it holds on a timeline that may be its alone compares with
 * nothing, until it is cloned (R10). */
static bool take_position(struct core *core, struct commands *out, uint32_t node, struct position position)
{
    const struct node *it = &core->record.nodes[node];
    if (record_was_restored(&core->record, node, position) && !record_is_forced(&core->record, node)) {
        return it->duty != DUTY_RECLONE &&
               quarantine(core, out, node,
                          "it lacks WAL that it has acknowledged; it may have been restored from a backup");
    }
    bool has_strayed = may_have_strayed(&core->record, node, position);
    bool was_alone = it->duty == DUTY_RECLONE && it->frozen_epoch > core->record.committed_epoch &&
                     it->frozen.timeline == 0;
    bool is_alone = has_strayed || was_alone || record_is_off_alone(&core->record, node, position.timeline) ||
                    record_is_forced(&core->record, node);
    if (is_alone && it->duty != DUTY_RECLONE) {
        return quarantine(core, out, node,
                          has_strayed ? "it may have fetched WAL from an unrecorded promotion"
                                      : "it was promoted and then restarted as a standby");
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_FROZEN, &entry);
    entry->node = node;
    entry->position = position;
    entry->position.timeline = is_alone ? 0 : position.timeline;
    return true;
}

/* Every standby that may answer, members of a rule or not: the best position counts, and who is frozen here
 * needs no rewind later. A freeze replays all WAL, so a delayed standby that no rule needs is treated as unreachable. */
static bool freeze_standbys(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    for (uint32_t i = 0; may_freeze(core) && i < core->n_slots; i++) {
        const struct node *node = &core->record.nodes[i];
        const struct seen *seen = node->spec.name[0] == '\0' ? NULL : view_latest(core, i);
        bool worth_trying =
            seen != NULL && seen->observation.in_recovery && view_verdict(core, i) != VERDICT_DOWN;
        if (!worth_trying || node->frozen_epoch == recovery->epoch || core_keeps_delay(core, i)) {
            continue;
        }
        /* Another promotion's timeline (R10). */
        const struct task *last = &core->tasks[COMMAND_FREEZE][i];
        if (last->diverged && node->duty != DUTY_RECLONE) {
            return quarantine(core, out, i, last->text);
        }
        struct command *command;
        const struct task *task = task_run(core, out, COMMAND_FREEZE, i, recovery->epoch, &command);
        if (task->state != TASK_DONE && !MUTANT("r3-asked-is-frozen")) {
            continue;
        }
        struct position position = MUTANT("r4-seen-position") ? seen->observation.position : task->position;
        if (take_position(core, out, i, position)) {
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
    if (is_planned(core) || is_going_back(core) || is_spared) {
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
           (is_planned(core) || core->tasks[COMMAND_FREEZE][wanted].failures == 0);
}

/* Of this epoch: what cut off the old primary earlier may have let it go on since. */
static bool is_fenced(const struct core *core)
{
    const struct task *fence = &core->hooks[HOOK_FENCE];
    return !core->fence_required || is_planned(core) ||
           (fence->state == TASK_DONE && fence->key == core->record.recovery.epoch);
}

/* The first standby whose freeze has failed; NO_NODE: none. */
static uint32_t find_freeze_failure(const struct core *core)
{
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct task *task = &core->tasks[COMMAND_FREEZE][i];
        if (task->text[0] != '\0' && task->code != ERR_OK) {
            return i;
        }
    }
    return NO_NODE;
}

static bool wait_for_freeze(struct core *core, nodeset missing)
{
    char names[TEXT_SIZE / 2];
    uint32_t failed = find_freeze_failure(core);
    if (failed != NO_NODE) {
        return wait_because(core, "%s could not be detached from the old primary yet: %.170s",
                            view_name(core, failed), core->tasks[COMMAND_FREEZE][failed].text);
    }
    return wait_because(core, "detaching %s from the old primary",
                        view_names(core, missing, names, sizeof names));
}

/* Too few standbys are frozen. Those in @missing still may be. */
static bool wait_for_revocation(struct core *core, nodeset missing)
{
    const struct record *record = &core->record;
    const char *kind = is_planned(core) ? "switchover" : "failover";
    uint32_t failed = find_freeze_failure(core);
    if (failed != NO_NODE) {
        return wait_because(core, "%s is blocked: %s could not be detached from the old primary: %.160s",
                            kind, view_name(core, failed), core->tasks[COMMAND_FREEZE][failed].text);
    }
    if (missing != 0) {
        return wait_for_freeze(core, missing);
    }
    nodeset needed = 0;
    for (const struct rule *rule = record->rules; rule < record->rules + record->n_rules; rule++) {
        nodeset frozen = record_frozen_since(record, rule->epoch);
        nodeset holders = rule->acks == 0 ? NODE_BIT(rule->primary) : rule_members(rule);
        needed |= rule_is_blocked(rule, frozen) ? 0 : holders & ~frozen;
    }
    char names[TEXT_SIZE / 2];
    return wait_because(
        core,
        "%s is blocked: acknowledged commits may be only on %s, which cannot take part. HINT: Start the missing "
        "nodes. If they are lost, run \"pgregent failover %s --accept-data-loss\".",
        kind, view_names(core, needed != 0 ? needed : NODE_BIT(record->primary), names, sizeof names),
        core->cluster);
}

static bool revoke(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    nodeset frozen = record_frozen_since(&core->record, recovery->epoch - 1);
    /* Nobody is frozen before a planned move has stopped the writes. */
    uint64_t halted_ms = is_planned(core) ? core->tasks[COMMAND_HALT][recovery->old_primary].ended_ms : 0;
    uint64_t waited_ms = core->now_ms - (halted_ms > core->epoch_since_ms ? halted_ms : core->epoch_since_ms);
    nodeset missing = find_unfrozen(core);
    unsigned unblocked = choice_count_unblocked(core);
    if (!may_freeze(core)) {
        return false; /* Row 312 or 314 has said why. */
    }
    if (frozen == 0 && !is_going_back(core)) {
        return wait_for_revocation(core, missing);
    }
    if (is_going_back(core)) {
        return wait_because(core, "rolling back to the old primary %s",
                            view_name(core, recovery->old_primary));
    }
    if (missing != 0 && (waited_ms < FREEZE_GRACE_MS || is_awaited(core, missing, frozen))) {
        return wait_for_freeze(core, missing);
    }
    if (unblocked > 0 && !recovery->accept_loss) {
        return wait_for_revocation(core, missing);
    }
    if (!is_fenced(core)) {
        return wait_because(core, "waiting for the required fence hook to cut off %s%s%.150s",
                            view_name(core, recovery->old_primary),
                            colon_before(core->hooks[HOOK_FENCE].text), core->hooks[HOOK_FENCE].text);
    }
    if (unblocked > 0 && missing != 0) {
        return wait_for_freeze(core, missing);
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_REVOKED, &entry);
    char names[TEXT_SIZE / 2];
    (void)snprintf(
        entry->text, sizeof entry->text, "frozen: %s; %s", view_names(core, frozen, names, sizeof names),
        unblocked == 0 ? "no standby is left that the old primary's commits depend on"
                       : "the old primary may still acknowledge commits, and their loss was accepted");
    return true;
}

/* --- 335 – 345: choose. */

static bool choose(struct core *core, struct commands *out, uint32_t candidate)
{
    nodeset names = 0;
    /* Who is frozen can follow at once. Others join in when they stream, after their files were mended if need be:
     * earlier candidates, too (R10), and who was to fetch something and is no longer where it was frozen. */
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct node *node = &core->record.nodes[i];
        const struct task *forward = &core->tasks[COMMAND_FORWARD][i];
        bool has_moved = forward->state == TASK_RUNNING ||
                         (forward->state != TASK_IDLE && forward->key == core->record.recovery.epoch);
        bool can_follow =
            node->frozen_epoch == core->record.recovery.epoch && node->promoted_epoch == 0 && !has_moved;
        names |= i != candidate && can_follow && view_may_acknowledge(core, i) ? NODE_BIT(i) : 0;
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_CHOSEN, &entry);
    entry->node = candidate;
    rule_compose(core, candidate, core->record.recovery.epoch, names, core->record.settings.acks,
                 &entry->rule);
    return true;
}

/* May a hook have stopped the old primary, to fence or to rewind it? Even one that failed may, and one whose leader fell before it
 * could record that. Where the fence is required the server stays as it is. */
static bool may_be_cut_off(const struct core *core)
{
    const struct node *old = &core->record.nodes[core->record.recovery.old_primary];
    return (core->hook_time_ms[HOOK_FENCE] != 0 || old->duty == DUTY_REJOIN) &&
           core->hooks[HOOK_FENCE].state != TASK_RUNNING && !core->fence_required;
}

/* Have people put the old primary on another timeline? Then nothing shows what it has kept of its own commits (R4), and it may pass
 * for a lost candidate (R10). A planned move leads back within seconds, to a primary whose timeline may not be adopted yet (R15),
 * unless it has come to a promotion. */
static bool has_left_its_timeline(const struct core *core, uint32_t node, uint32_t timeline)
{
    const struct record *record = &core->record;
    return node == record->primary && record->nodes[node].promoted_epoch == 0 &&
           timeline != record->timeline && (!is_going_back(core) || record_last_promoted(record) != NO_NODE);
}

/* R6: a node that is out of recovery already goes on. Nobody but itself acknowledges under its own rules, and
 * the claim on it replaces those; all others have to be blocked. */
static bool go_back(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    if (is_planned(core) ||
        (!recovery->rolled_back && core->now_ms - core->epoch_since_ms < WAY_BACK_AFTER_MS)) {
        return false;
    }
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct node *node = &core->record.nodes[i];
        /* One that began in quarantine has lost some of what it held, and a candidate of an earlier recovery has nothing of the settled
         * primary's, whatever numbers say (R10). An operator may go back to those, if that is all there is (R14). */
        bool was_primary = (i == recovery->old_primary && node->duty != DUTY_RECLONE) ||
                           node->promoted_epoch > core->record.committed_epoch ||
                           (recovery->accept_loss && recovery->wanted == i);
        bool is_unwanted = recovery->accept_loss && recovery->wanted != NO_NODE && recovery->wanted != i;
        const struct observation *seen = was_primary && !is_unwanted && view_is_up(core, i)
                                             ? view_after(core, i, core->epoch_since_ms)
                                             : NULL;
        if (seen == NULL || seen->in_recovery) {
            continue;
        }
        if (node->duty != DUTY_RECLONE && has_left_its_timeline(core, i, seen->position.timeline)) {
            return quarantine(
                core, out, i,
                "it left its timeline; it may have been restored from a backup or promoted by hand");
        }
        bool has_lost =
            (choice_shows_less(&core->record, i, seen) || choice_is_old_copy(&core->record, i, seen)) &&
            !recovery->accept_loss;
        if (MUTANT("r6-whoever-is-back") ||
            (choice_holds_acknowledged(&core->record, i, seen) && !has_lost)) {
            return choose(core, out, i);
        }
        /* It may write anew on the same timeline, which pg_rewind would not notice. */
        if (has_lost && i == core->record.primary && node->duty != DUTY_RECLONE &&
            suspicion_better_standby(core) != NO_NODE) {
            return quarantine(
                core, out, i,
                "it lacks WAL that a standby received; it may have been restored from a backup");
        }
    }
    /* It was halted, or a hook has stopped it, and it has to be there to go on. */
    if ((recovery->kind == RECOVERY_SWITCHOVER || may_be_cut_off(core)) &&
        view_is_dead(core, recovery->old_primary)) {
        struct command *command;
        struct task *last = &core->tasks[COMMAND_LIFT][recovery->old_primary];
        if (last->state == TASK_DONE && core->now_ms - last->ended_ms >= WAY_BACK_AFTER_MS) {
            task_reset(last); /* It was there, and has gone again. */
        }
        (void)task_run(core, out, COMMAND_LIFT, recovery->old_primary, recovery->epoch, &command);
    }
    return false;
}

/* Then it is as good as the best, and chosen in the next pass. Where that fails the best one itself will do, unless
 * an operator asked for the other; or the candidate as it is, when nothing that it lacks was acknowledged. */
static bool fetch_rest(struct core *core, struct commands *out, uint32_t candidate, uint32_t best)
{
    struct command *command;
    const struct task *task =
        task_run(core, out, COMMAND_FORWARD, candidate, core->record.recovery.epoch, &command);
    if (command != NULL) {
        command->upstream = best;
        command->position = core->record.nodes[best].frozen;
    }
    bool may_choose_best = view_may_lead(core, best) && candidate != core->record.recovery.wanted;
    const struct settings *settings = &core->record.settings;
    uint64_t lag_bytes = core->record.nodes[best].frozen.lsn - core->record.nodes[candidate].frozen.lsn;
    bool will_do = !core->record.recovery.accept_loss &&
                   choice_holds_acknowledged(&core->record, candidate, NULL) &&
                   (settings->acks > 0 || lag_bytes <= settings->max_lag_bytes);
    if (task->state == TASK_FAILED && (may_choose_best || will_do)) {
        return choose(core, out, may_choose_best ? best : candidate);
    }
    if (task->state != TASK_DONE) {
        return wait_because(core, "%s is fetching the WAL that it lacks from %s%s%.130s",
                            view_name(core, candidate), view_name(core, best), colon_before(task->text),
                            task->text);
    }
    const struct position reached = task->position;
    task_reset(&core->tasks[COMMAND_FORWARD][candidate]); /* Somebody may turn up who has even more. */
    return take_position(core, out, candidate, reached);
}

static bool wait_for_new_price(struct core *core)
{
    char lsn[LSN_TEXT_SIZE];
    return wait_because(core,
                        "failover is blocked: no candidate has WAL up to %s, so more would be lost than was "
                        "accepted. HINT: To see the possible loss now, run \"pgregent failover %s "
                        "--accept-data-loss\".",
                        lsn_format(core->record.recovery.kept_lsn, lsn, sizeof lsn), core->cluster);
}

/* None of @ready is known to hold all that was acknowledged. Names whom people could bring back, if there is one. */
static bool wait_for_holder(struct core *core, nodeset ready)
{
    uint32_t last = record_newest_rule(&core->record)->primary;
    nodeset missing = record_frozen_since(&core->record, core->record.committed_epoch) & ~ready;
    if (missing == 0 && view_is_up(core, last)) {
        return wait_because(
            core,
            "failover is blocked: no reachable node is known to have all acknowledged commits. "
            "HINT: Start the other nodes. If they are lost, run \"pgregent failover %s "
            "--accept-data-loss\".",
            core->cluster);
    }
    char names[TEXT_SIZE / 2];
    return wait_because(
        core,
        "failover is blocked: the last acknowledged commits may be only on %s, which cannot be "
        "reached. HINT: Start the missing nodes. If they are lost, run "
        "\"pgregent failover %s --accept-data-loss\".",
        view_names(core, missing != 0 ? missing : NODE_BIT(last), names, sizeof names), core->cluster);
}

static bool choose_best_heard(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    nodeset ready = record_frozen_since(record, record->recovery.epoch - 1) & view_standbys(core);
    uint32_t wanted = record->recovery.wanted;
    /* Who accepts a loss may name any standby, also one that nobody would choose: it may be all there is (R14). */
    if (record->recovery.accept_loss && wanted != NO_NODE && (ready & NODE_BIT(wanted)) != 0 &&
        !view_may_lead(core, wanted) && choice_keeps_the_price(record, wanted, NULL)) {
        return choose(core, out, wanted);
    }
    const struct seen *seen =
        record->recovery.accept_loss && view_is_up(core, wanted) ? view_latest(core, wanted) : NULL;
    if (seen != NULL && !seen->observation.in_recovery) {
        return choice_keeps_the_price(record, wanted, &seen->observation)
                   ? wait_because(core, "%s is already out of recovery and will become the primary",
                                  view_name(core, wanted))
                   : wait_for_new_price(core);
    }
    uint32_t best = choice_find_best(core, ready);
    if (best == NO_NODE) {
        return record->recovery.kept_lsn != 0 ? wait_for_new_price(core) : wait_for_holder(core, ready);
    }
    uint32_t candidate = choice_find_candidate(core, ready, best);
    if (candidate == NO_NODE && choice_is_unfit(core, best)) {
        return wait_because(core, "failover is blocked: %s cannot be promoted: %.190s", view_name(core, best),
                            core->tasks[COMMAND_INSTALL][best].text);
    }
    if (candidate == NO_NODE) {
        return wait_because(
            core,
            "failover is blocked: no reachable standby may be promoted. HINT: Start, undrain or "
            "unfence a standby; \"pgregent status %s\" lists them.",
            core->cluster);
    }
    if (record->recovery.accept_loss && wanted != NO_NODE && candidate != wanted &&
        record->nodes[wanted].promoted_epoch > record->committed_epoch) {
        return wait_because(
            core,
            "failover is blocked: only %s has the commits made since its promotion. HINT: Start "
            "it, or run \"pgregent failover %s --accept-data-loss\" without --to.",
            view_name(core, wanted), core->cluster);
    }
    bool is_behind =
        record_compare(record, record->nodes[candidate].frozen, record->nodes[best].frozen) == -1;
    return is_behind ? fetch_rest(core, out, candidate, best) : choose(core, out, candidate);
}

/* --- 350 – 372: promote. */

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
        return again(core, out, is_planned(core) && recovery->step == STEP_CHOSEN, why);
    }
    if (recovery->step == STEP_CHOSEN && choice_is_unfit(core, recovery->candidate)) {
        (void)snprintf(why, sizeof why, "%s: %.200s", name,
                       core->tasks[COMMAND_INSTALL][recovery->candidate].text);
        return again(core, out, is_planned(core), why);
    }
    const struct task *install = &core->tasks[COMMAND_INSTALL][recovery->candidate];
    if (recovery->step == STEP_CHOSEN && install->key == recovery->rule_number && install->diverged) {
        (void)snprintf(why, sizeof why, "%s: %.200s", name, install->text);
        return again(core, out, is_planned(core), why);
    }
    const struct observation *seen = view_after(core, recovery->candidate, core->step_since_ms + TICK_MS);
    if (recovery->step == STEP_PROMOTED && seen != NULL && seen->in_recovery) {
        (void)snprintf(why, sizeof why, "%s was promoted and then restarted as a standby", name);
        return again(core, out, false, why);
    }
    /* Settled on a timeline that it has left, its standbys would compare with nothing in the next recovery (R10). */
    const struct task *prove = &core->tasks[COMMAND_PROVE][recovery->candidate];
    if (recovery->step == STEP_PROMOTED && prove->state == TASK_DONE && prove->key >= recovery->rule_number &&
        prove->position.timeline != recovery->timeline) {
        (void)snprintf(why, sizeof why, "%s was restarted as a standby and promoted again outside pgregent",
                       name);
        return again(core, out, false, why);
    }
    if (recovery->step != STEP_PROMOTED &&
        core->now_ms - core->step_since_ms > core->record.settings.promote_deadline_ms) {
        (void)snprintf(why, sizeof why, "%s missed failover.promote_deadline at step \"%s\": %.140s", name,
                       step_names[recovery->step], core->reason);
        return again(core, out, false, why);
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
        return wait_because(core, "setting synchronous_standby_names on %s%s%.160s",
                            view_name(core, candidate), colon_before(task->text), task->text);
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
        return wait_because(core, "promoting %s%s%.180s", view_name(core, recovery->candidate),
                            colon_before(task->text), task->text);
    }
    bool is_as_frozen = began_where_frozen(core, task);
    if (!is_as_frozen && !recovery->accept_loss) {
        char why[TEXT_SIZE];
        (void)snprintf(why, sizeof why,
                       "%s was changed outside pgregent between its freeze and its promotion",
                       view_name(core, recovery->candidate));
        (void)again(core, out, false, why);
        out->entry.duty = DUTY_RECLONE;
        return true;
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_PROMOTED, &entry);
    entry->position = task->position;
    entry->parent = task->parent;
    entry->flag = !is_as_frozen; /* An operator takes it as it is (R14). */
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
            return wait_because(core, "%s is the primary but is still fenced%s%.160s", primary,
                                colon_before(lift->text), lift->text);
        }
    }
    const struct task *hooks = lead_clients(core, out);
    if (hooks->state != TASK_DONE || core->n_results > 0) {
        return wait_because(core, "%s is the primary; waiting for the hooks that redirect clients%s%.150s",
                            primary, colon_before(hooks->text), hooks->text);
    }
    struct entry *entry;
    return task_propose(core, out, ENTRY_CLOSED, &entry);
}

const struct row recovery_rows[] = {
    {305, WHEN_BEGUN | WHEN_REVOKED | WHEN_CHOSEN | WHEN_PROMOTING | WHEN_PROMOTED, make_way,
     "hand leadership to a controller that reaches more nodes"},
    {310, WHEN_BEGUN | WHEN_REVOKED | WHEN_CHOSEN, roll_back_when_late,
     "roll back a switchover that misses its deadline"},
    {312, WHEN_BEGUN, pause_frontends, "hold the clients during a switchover"},
    {314, WHEN_BEGUN, halt_old_primary, "stop writes on the old primary during a switchover"},
    {320, WHEN_BEGUN | WHEN_REVOKED, freeze_standbys,
     "freeze the standbys and record their WAL positions (R3, R4)"},
    {325, WHEN_BEGUN, fence_old_primary, "fence the old primary alongside (R11)"},
    {330, WHEN_BEGUN, revoke, "record that the old primary can acknowledge no more commits"},
    {335, WHEN_BEGUN | WHEN_REVOKED, go_back, "keep a primary that has returned (R6)"},
    {340, WHEN_REVOKED, choose_best_heard, "choose a candidate that has all acknowledged commits (R5)"},
    {350, WHEN_CHOSEN | WHEN_PROMOTING | WHEN_PROMOTED, replace_candidate,
     "start a new epoch when the candidate fails (R7)"},
    {355, WHEN_CHOSEN, install_candidate, "set synchronous_standby_names before the promotion (R13)"},
    {360, WHEN_PROMOTING, promote, "promote"},
    {380, WHEN_COMMITTED, close_recovery, "run the hooks, then close"},
    {0, 0, NULL, NULL},
};
