#include <stdio.h>

#include "controller/core/recovery.h"
#include "controller/core/status.h"

/* Rows 335 – 340: select the next primary (R5, R6). Who qualifies is decided in choice.c. */

enum {
    /* How long a failover tries to do without the old primary, when that one is back and could go on (R6). */
    WAY_BACK_AFTER_MS = 3000,
    /* The same while its fault persists. A primary that half works is still better than none. */
    WAY_BACK_TO_FAULT_MS = 15000,
    /* How long clients wait for a fetch that only keeps the primary in its site. */
    LOCAL_FETCH_MS = 5000,
};

/* --- A standby may be frozen before it has replayed its WAL (R4). Only the candidate has to replay. */

static nodeset find_replaying(const struct core *core)
{
    nodeset replaying = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct node *node = &core->record.nodes[i];
        const struct task *freeze = &core->tasks[COMMAND_FREEZE][i];
        const struct seen *seen =
            node->frozen_epoch == core->record.recovery.epoch ? view_latest(core, i) : NULL;
        const bool has_replayed = freeze->state == TASK_DONE && freeze->unwritten_bytes == 0;
        if (seen != NULL && !has_replayed && seen->observation.position.lsn < node->frozen.lsn &&
            !MUTANT("r5-replay-ignored")) {
            replaying |= NODE_BIT(i);
        }
    }
    return replaying;
}

/* Freezes @nodes again. That removes what blocks their replay, and ends with it. The reason is about @named. */
static bool await_replay(struct core *core, struct commands *out, nodeset nodes, uint32_t named)
{
    struct command *command;
    for (nodeset left = nodes; left != 0; left &= left - 1) {
        const uint32_t node = (uint32_t)__builtin_ctz(left);
        if (!record_is_bystander(&core->record, node)) { /* It keeps its delay, and is no candidate. */
            (void)task_run(core, out, COMMAND_FREEZE, node, 1ULL << 32 | core->record.recovery.epoch,
                           &command);
        }
    }
    const struct task *task = &core->tasks[COMMAND_FREEZE][named];
    const char *obstacle =
        task->failures > 0 && task->code != ERR_TIMEOUT ? task->text : core->fitness[named].obstacle;
    return wait_because(core, .code = REASON_AWAITING_REPLAY, .subject = view_name(core, named),
                        .message = PHRASE("%s has to replay its WAL before it is promoted%s%.170s",
                                          view_name(core, named), colon_before(obstacle), obstacle),
                        .hint = "Wait. If replay makes no progress, read its PostgreSQL log.");
}

/* Should clients wait for the replay of @node, although @other could be promoted now? */
static bool is_worth_waiting(const struct core *core, uint32_t node, uint32_t other)
{
    const struct fitness *fitness = &core->fitness[node];
    const struct task *task = &core->tasks[COMMAND_FREEZE][node];
    const bool advances = !fitness->cannot_freeze && (task->failures == 0 || task->code == ERR_TIMEOUT);
    if (node == core->record.recovery.wanted) {
        return advances || recovery_is_planned(core);
    }
    if (fitness_rank_faults(core, other) > fitness_rank_faults(core, node)) {
        return advances;
    }
    return core->now_ms - core->epoch_since_ms + fitness->replay_ms < FREEZE_QUICK_MS &&
           choice_outranks(core, node, other);
}

/* --- The choice */

/* @serving: what @candidate shows, if it is out of recovery. */
static bool choose(struct core *core, struct commands *out, uint32_t candidate,
                   const struct observation *serving)
{
    const nodeset replaying = find_replaying(core);
    if (serving == NULL && (replaying & NODE_BIT(candidate)) != 0) {
        return await_replay(core, out, NODE_BIT(candidate), candidate);
    }
    nodeset names = 0;
    /* Who is frozen and has replayed can follow at once. Others join in when they stream, after their files were mended if need be:
     * earlier candidates, too (R10), and who was to fetch something and is no longer where it was frozen. */
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct node *node = &core->record.nodes[i];
        const struct task *forward = &core->tasks[COMMAND_FORWARD][i];
        bool has_moved = forward->state == TASK_RUNNING ||
                         (forward->state != TASK_IDLE && forward->key == core->record.recovery.epoch);
        bool can_follow =
            node->frozen_epoch == core->record.recovery.epoch && node->promoted_epoch == 0 && !has_moved;
        names |= i != candidate && can_follow && view_may_acknowledge(core, i) ? NODE_BIT(i) & ~replaying : 0;
    }
    names &= MUTANT("r13-candidate-lists-local") ? names : record_sync_pool(&core->record, candidate);
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_CHOSEN, &entry);
    entry->node = candidate;
    entry->position = choice_known_position(&core->record, candidate, serving);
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
 * for a lost candidate (R10). */
static bool has_left_its_timeline(const struct core *core, uint32_t node, uint32_t timeline)
{
    const struct record *record = &core->record;
    return node == record->primary && record->nodes[node].promoted_epoch == 0 && timeline != record->timeline;
}

/* Quarantined in the epoch of its own promotion, which showed another server than the chosen one. Probes cannot tell, so
 * it would be chosen and rejected for ever. */
static bool was_rejected(const struct node *node)
{
    return node->duty == DUTY_RECLONE && node->duty_epoch == node->promoted_epoch;
}

/* R6: a node that is out of recovery already goes on. Nobody but itself acknowledges under its own rules, and
 * the claim on it replaces those; all others have to be blocked. */
static bool go_back(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    const uint64_t after_ms = view_is_up(core, recovery->old_primary) && recovery_can_leave_primary(core)
                                  ? WAY_BACK_TO_FAULT_MS
                                  : WAY_BACK_AFTER_MS;
    if (recovery_is_planned(core) || record_is_restoring(&core->record) ||
        (!recovery->rolled_back && core->now_ms - core->epoch_since_ms < after_ms)) {
        return false;
    }
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct node *node = &core->record.nodes[i];
        /* One that began in quarantine has lost some of what it held, and a candidate of an earlier recovery has nothing of the settled
         * primary's, whatever numbers say (R10). An operator may go back to those, if that is all there is (R14). */
        bool was_primary = (i == recovery->old_primary && node->duty != DUTY_RECLONE) ||
                           (node->promoted_epoch > core->record.committed_epoch &&
                            (recovery->accept_loss || !was_rejected(node))) ||
                           (recovery->accept_loss && recovery->wanted == i);
        bool is_unwanted = recovery->accept_loss && recovery->wanted != NO_NODE && recovery->wanted != i;
        const struct observation *seen = was_primary && !is_unwanted && view_is_up(core, i)
                                             ? view_after(core, i, core->epoch_since_ms)
                                             : NULL;
        if (seen == NULL || seen->in_recovery) {
            continue;
        }
        if (node->duty != DUTY_RECLONE && has_left_its_timeline(core, i, seen->position.timeline)) {
            return recovery_quarantine(
                core, out, i,
                "it left its timeline; it may have been restored from a backup or promoted by hand");
        }
        bool has_lost =
            (choice_shows_less(&core->record, i, seen) || choice_is_old_copy(&core->record, i, seen)) &&
            !recovery->accept_loss;
        if (MUTANT("r6-whoever-is-back") ||
            (choice_holds_acknowledged(&core->record, i, seen) && !has_lost)) {
            return choose(core, out, i, seen);
        }
        /* It may write anew on the same timeline, which pg_rewind would not notice. */
        if (has_lost && i == core->record.primary && node->duty != DUTY_RECLONE &&
            suspicion_better_standby(core) != NO_NODE) {
            return recovery_quarantine(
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
    bool may_choose_best = view_may_lead(core, best) && candidate != core->record.recovery.wanted &&
                           (find_replaying(core) & NODE_BIT(best)) == 0;
    if (command != NULL) {
        command->upstream = best;
        command->position = core->record.nodes[best].frozen;
        if (may_choose_best && (fitness_unfit(core) & NODE_BIT(best)) == 0 &&
            choice_is_close_behind(&core->record, candidate, best)) {
            command->deadline_ms = LOCAL_FETCH_MS;
        }
    }
    const struct settings *settings = &core->record.settings;
    uint64_t lag_bytes = core->record.nodes[best].frozen.lsn - core->record.nodes[candidate].frozen.lsn;
    bool will_do = !core->record.recovery.accept_loss &&
                   choice_holds_acknowledged(&core->record, candidate, NULL) &&
                   (settings->acks > 0 || lag_bytes <= settings->max_lag_bytes);
    if (task->state == TASK_FAILED && (may_choose_best || will_do)) {
        bool is_best_avoided = will_do && (fitness_unfit(core) & NODE_BIT(best)) != 0;
        return choose(core, out, may_choose_best && !is_best_avoided ? best : candidate, NULL);
    }
    if (task->state != TASK_DONE) {
        return reason_wait_for(core, task,
                               PROBLEM(.code = "recovery_running", .subject = view_name(core, candidate),
                                       .message = PHRASE("%s is fetching the WAL that it lacks from %s",
                                                         view_name(core, candidate), view_name(core, best))));
    }
    const struct position reached = task->position;
    task_reset(&core->tasks[COMMAND_FORWARD][candidate]); /* Somebody may turn up who has even more. */
    return recovery_take_position(core, out, candidate, reached);
}

static bool block_failover(struct core *core, struct problem cause)
{
    return reason_block(core, RECOVERY_FAILOVER, "failover is blocked: ", cause);
}

static bool wait_for_new_price(struct core *core)
{
    char lsn[LSN_TEXT_SIZE], hint[TEXT_SIZE];
    return block_failover(
        core,
        PROBLEM(.code = "loss_not_accepted",
                .message = PHRASE("no candidate has WAL up to %s, so more would be lost than was accepted",
                                  lsn_format(core->record.recovery.kept_lsn, lsn, sizeof lsn)),
                .hint = recovery_hint(core, core->record.primary, ~(nodeset)0, hint, sizeof hint)));
}

/* None of @ready is known to hold all that was acknowledged. Names whom people could bring back, if there is one. */
static bool wait_for_holder(struct core *core, nodeset ready)
{
    uint32_t last = record_newest_rule(&core->record)->primary;
    nodeset missing = record_frozen_since(&core->record, core->record.committed_epoch) & ~ready;
    char names[TEXT_SIZE / 2], hint[TEXT_SIZE];
    if (missing == 0 && view_is_up(core, last)) {
        return block_failover(
            core, PROBLEM(.code = "commits_unreachable",
                          .message = "no reachable node is known to have all acknowledged commits",
                          .hint = recovery_hint(core, core->record.primary, ~(nodeset)0, hint, sizeof hint)));
    }
    const nodeset named = missing != 0 ? missing : NODE_BIT(last);
    return block_failover(
        core,
        PROBLEM(.code = "commits_unreachable", .subject = reason_subject(core, named),
                .message = PHRASE("the last acknowledged commits may be only on %s, which cannot be reached",
                                  view_names(core, named, names, sizeof names)),
                .hint = recovery_hint(core, last, missing, hint, sizeof hint)));
}

/* R17: it was started out of recovery. If it is a standby now, its files may have been replaced again. */
static bool choose_restored(struct core *core, struct commands *out)
{
    const uint32_t node = recovery_of(core)->wanted;
    const char *name = view_name(core, node);
    const struct observation *seen =
        view_is_up(core, node) ? view_after(core, node, core->epoch_since_ms) : NULL;
    if (seen != NULL && !seen->in_recovery) {
        return choose(core, out, node, seen);
    }
    if (seen == NULL && core->now_ms - core->epoch_since_ms < view_stale_after_ms(core)) {
        return wait_because(core, .code = "recovery_running", .subject = name,
                            .message = PHRASE("waiting for %s, which has the %s data", name,
                                              core->record.recovery.upgrades ? "upgraded" : "restored"));
    }
    return reason_block(
        core, RECOVERY_FAILOVER, "restore is blocked: ",
        PROBLEM(.code = "no_candidate", .subject = name,
                .message = PHRASE("%s, which was given the restored data, %s", name,
                                  seen == NULL ? "does not answer" : "has become a standby"),
                .hint = PHRASE("%s. To return to the old data instead, run \"pgregent failover %s "
                               "--accept-data-loss --to NODE\".",
                               seen == NULL ? PHRASE("Start %s, or restore again", name) : "Restore again",
                               core->cluster)));
}

static bool choose_best_heard(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    if (record_is_restoring(record)) {
        return choose_restored(core, out);
    }
    nodeset ready = record_frozen_since(record, record->recovery.epoch - 1) & view_standbys(core);
    uint32_t wanted = record->recovery.wanted;
    /* Who accepts a loss may name any standby, also one that nobody would choose: it may be all there is (R14). */
    if (record->recovery.accept_loss && wanted != NO_NODE && (ready & NODE_BIT(wanted)) != 0 &&
        !view_may_lead(core, wanted) && choice_keeps_the_price(record, wanted, NULL)) {
        return choose(core, out, wanted, NULL);
    }
    const struct seen *seen =
        record->recovery.accept_loss && view_is_up(core, wanted) ? view_latest(core, wanted) : NULL;
    if (seen != NULL && !seen->observation.in_recovery) {
        return choice_keeps_the_price(record, wanted, &seen->observation)
                   ? wait_because(core, .code = "recovery_running", .subject = view_name(core, wanted),
                                  .message =
                                      PHRASE("%s is already out of recovery and will become the primary",
                                             view_name(core, wanted)))
                   : wait_for_new_price(core);
    }
    uint32_t best = choice_find_best(core, ready);
    if (best == NO_NODE) {
        return record->recovery.kept_lsn != 0 ? wait_for_new_price(core) : wait_for_holder(core, ready);
    }
    uint32_t candidate = choice_find_candidate(core, ready, best);
    if (candidate == NO_NODE && choice_is_unfit(core, best)) {
        const struct problem failure = core_task_failure(core, &core->tasks[COMMAND_INSTALL][best]);
        return block_failover(core, PROBLEM(.code = "not_promotable", .subject = view_name(core, best),
                                            .message = PHRASE("%s cannot be promoted: %.190s",
                                                              view_name(core, best), failure.message),
                                            .detail = failure.detail, .hint = failure.hint));
    }
    if (candidate == NO_NODE) {
        struct kept_problem why;
        (void)hint_without_candidate(core, &why);
        return block_failover(core, problem_borrow(&why));
    }
    if (record->recovery.accept_loss && wanted != NO_NODE && candidate != wanted &&
        record->nodes[wanted].promoted_epoch > record->committed_epoch) {
        return block_failover(
            core, PROBLEM(.code = "commits_unreachable", .subject = view_name(core, wanted),
                          .message = PHRASE("only %s has the commits made since its promotion",
                                            view_name(core, wanted)),
                          .hint = PHRASE("Start %s. If that is impossible, run \"pgregent failover %s "
                                         "--accept-data-loss\" without --to.",
                                         view_name(core, wanted), core->cluster)));
    }
    const nodeset replaying = find_replaying(core) & ready;
    if ((replaying & NODE_BIT(candidate)) != 0) {
        const uint32_t other = choice_find_candidate(core, ready & ~replaying, best);
        if (other == NO_NODE && candidate != wanted) {
            const uint32_t quickest = fitness_quickest_candidate(core);
            const bool is_among = quickest != NO_NODE && (replaying & NODE_BIT(quickest)) != 0;
            return await_replay(core, out, replaying, is_among ? quickest : candidate);
        }
        if (other == NO_NODE || is_worth_waiting(core, candidate, other)) {
            return await_replay(core, out, replaying, candidate);
        }
        candidate = other;
    }
    bool is_behind =
        record_compare(record, record->nodes[candidate].frozen, record->nodes[best].frozen) == -1;
    return is_behind ? fetch_rest(core, out, candidate, best) : choose(core, out, candidate, NULL);
}

const struct row selection_rows[] = {
    {335, WHEN_BEGUN | WHEN_REVOKED, go_back, "keep a primary that has returned (R6)"},
    {340, WHEN_REVOKED, choose_best_heard, "choose a candidate that has all acknowledged commits (R5)"},
    {0, 0, NULL, NULL},
};
