#include <stdio.h>
#include <string.h>

#include "cluster/agent_protocol.h"
#include "cluster/archive_reader.h"
#include "cluster/progress.h"
#include "cluster/unverified.h"
#include "controller/core/hold.h"
#include "controller/core/internal.h"
#include "controller/core/status.h"

/* Every node but the primary follows it, or is on its way back
 * (R9, R11); and the frontends know whom they can read from. */

enum {
    /* A standby reconnects by itself within wal_retrieve_retry_interval; after this it is looked after. */
    FOLLOW_AFTER_MS = 1000,
    /* A follow that ended well but shows no effect is run again. */
    FOLLOW_AGAIN_MS = 2000,
    /* A delayed standby shows the effect only when it has replayed what it holds. */
    FOLLOW_DELAYED_AGAIN_MS = 10000,
    /* So many times crash_restart_grace, half a minute by default, a standby may take to start. */
    STARTING_GRACES = 15,
    /* By then a new leader has heard from the agents. */
    AGENTS_HEARD_MS = 2000,
    /* Standbys that keep up prove a rule well within this. */
    PROOF_WAIT_MS = 3000,
    /* A checkpoint of a busy primary; then the hook has its own time. */
    REJOIN_DEADLINE_MS = 120000,
};

/* A repair is done when the node streams. Until then duty_why says so, and begins with the count of its clones in this epoch. */
#define NOT_STREAMING_YET "it does not stream yet"
static const char *const after_clones[] = {"", "after one clone, ", "after two clones, "};
enum { CLONES_IN_A_ROW_MAX = 2 };

static unsigned count_clones(const struct record *record, uint32_t node)
{
    unsigned n = record->nodes[node].duty_epoch == record->epoch ? CLONES_IN_A_ROW_MAX : 0;
    while (n > 0 && !starts_with(record->nodes[node].duty_why, after_clones[n])) {
        n--;
    }
    return n;
}

bool core_has_given_up_cloning(const struct core *core, uint32_t node)
{
    return core->record.nodes[node].duty == DUTY_RECLONE &&
           count_clones(&core->record, node) == CLONES_IN_A_ROW_MAX;
}

bool follower_has_stale_stamp(const struct core *core, uint32_t node, struct stamp *ret_stamp)
{
    const struct record *record = &core->record;
    const struct seen *seen = view_latest(core, node);
    return seen != NULL && view_is_streaming(core, node) && stamp_parse(seen->observation.stamp, ret_stamp) &&
           !record_trusts_stamp(record, ret_stamp->rule_number, seen->observation.position.timeline) &&
           standby_name_matches(record, node, record_newest_rule(record)->epoch,
                                seen->observation.receiver_name);
}

/* It streams, but not as it should: `acks` was raised, and it needs a slot from now on (R9), or it was fenced
 * once and still keeps its clients out. Or the last command ran out of time, on the way to its primary's timeline or before
 * its checkpointer had read its first list, which begins with a space until then. */
static bool is_to_be_set_up_again(const struct core *core, uint32_t node)
{
    const struct seen *seen = view_latest(core, node);
    const struct task *last = &core->tasks[COMMAND_FOLLOW][node];
    if (core_keeps_delay(core, node) && seen != NULL &&
        !standby_name_matches(&core->record, node, record_newest_rule(&core->record)->epoch,
                              seen->observation.receiver_name)) {
        return true; /* It counts as streaming under any name. */
    }
    struct stamp stamp;
    if (follower_has_stale_stamp(core, node, &stamp) &&
        stamp.epoch == record_newest_rule(&core->record)->epoch) {
        return true; /* It was verified in this epoch, and got its name without the rule. */
    }
    return seen != NULL && ((record_needs_slots(&core->record) && !seen->observation.receiver_has_slot) ||
                            strcmp(seen->observation.sync_names, RULE_FENCED) == 0 ||
                            seen->observation.sync_names[0] == ' ' ||
                            (last->state == TASK_FAILED && last->code == ERR_TIMEOUT));
}

uint64_t core_startup_patience_ms(const struct core *core)
{
    return STARTING_GRACES * core->record.settings.crash_restart_grace_ms;
}

/* Who was detached and then started again may lack WAL before it lets anybody in: PostgreSQL looks for that in a
 * segment of its newest timeline, of which it has the first part only, and asks no primary, for it was given none.
 * Nobody can tell it over SQL, but a hook can. */
static bool is_locked_up(const struct core *core, uint32_t node)
{
    if (view_is_streaming(core, node) || view_verdict(core, node) != VERDICT_DOWN ||
        core_keeps_delay(core, node) || node == record_restarting(&core->record)) {
        return false; /* It is getting what it lacks; or it only keeps some of us out; or a rewind would end its delay. */
    }
    if ((core->replaying & NODE_BIT(node)) != 0 || core->now_ms - core->role_since_ms < AGENTS_HEARD_MS) {
        return false;
    }
    uint64_t longest_ms = 0;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, node);
        longest_ms = opinion != NULL && opinion->starting_ms > longest_ms ? opinion->starting_ms : longest_ms;
    }
    return longest_ms > core_startup_patience_ms(core);
}

/* Would pg_rewind, which compares timeline numbers only, take the history of @node for the cluster's (R10)? So it may if
 * the stamp is refused, or if the node writes on a timeline that another one began. */
static bool may_mislead_rewind(const struct core *core, uint32_t node)
{
    const struct seen *seen = view_latest(core, node);
    if (seen == NULL) {
        return false;
    }
    const uint32_t number = seen->observation.position.timeline;
    const struct timeline *timeline = record_timeline(&core->record, number);
    return (!view_is_on_our_timeline(core, node, number) && !MUTANT("r10-refused-stamp-rewound")) ||
           (!seen->observation.in_recovery && timeline != NULL && timeline->node != node);
}

/* Who diverged, or is out of recovery without being the primary, needs more than a new upstream. */
static enum duty find_duty(const struct core *core, uint32_t node)
{
    const struct task *task = &core->tasks[COMMAND_FOLLOW][node];
    const struct observation *seen = view_since_step(core, node);
    bool diverged = task->state == TASK_FAILED && task->diverged;
    if (is_locked_up(core, node)) {
        return DUTY_REJOIN;
    }
    if (!diverged && (seen == NULL || seen->in_recovery || view_is_streaming(core, node))) {
        return DUTY_NONE; /* Who streams is a standby, even if the name of its host leads to another server. */
    }
    /* On the number of one of our timelines, but not by our promotion: pg_rewind would see nothing to do (R10). */
    uint32_t timeline = diverged ? task->position.timeline : seen->position.timeline;
    bool is_same_number = timeline != 0 && timeline == core->record.recovery.timeline;
    bool needs_clone = is_same_number || (diverged && task->needs_clone) || may_mislead_rewind(core, node);
    return needs_clone ? DUTY_RECLONE : DUTY_REJOIN;
}

static bool follow(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    uint32_t primary = record_acting_primary(&core->record);
    for (uint32_t i = 0; i < core->n_slots; i++) {
        uint64_t gone_ms = core->gone_since_ms[i];
        bool is_due = record->recovery.step == STEP_PROMOTED || core->now_ms - gone_ms >= FOLLOW_AFTER_MS;
        if (!is_due || (gone_ms == 0 && !is_to_be_set_up_again(core, i)) || i == primary ||
            !view_is_standby(core, i) || cascade_is_moving(core, i)) {
            continue;
        }
        /* What it needs is recorded first: its new stamp may cover the evidence (R10). */
        const struct node *node = &record->nodes[i];
        if (node->fenced || node->duty == DUTY_RECLONE || find_duty(core, i) > node->duty) {
            continue;
        }
        struct task *last = &core->tasks[COMMAND_FOLLOW][i];
        uint64_t again_ms = core_keeps_delay(core, i) ? FOLLOW_DELAYED_AGAIN_MS : FOLLOW_AGAIN_MS;
        if (last->state == TASK_DONE && core->now_ms - last->ended_ms >= again_ms) {
            task_reset(last);
        }
        struct command *command;
        (void)task_run(core, out, COMMAND_FOLLOW, i, record_newest_rule(record)->epoch, &command);
        if (command != NULL) {
            command->epoch = record_newest_rule(record)->epoch;
            command->upstream = primary;
        }
        if (last->failures > 0 && record_find_hold(record, i) == NULL &&
            strcmp(core_task_failure(core, last).code, REASON_CATCHING_UP) != 0) {
            (void)reason_wait_for(core, last,
                                  PROBLEM(.code = "follow_failed", .subject = view_name(core, i),
                                          .message = PHRASE("%s does not follow %s", view_name(core, i),
                                                            view_name(core, primary))));
        }
    }
    return false;
}

static bool assign_duty(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if (!view_exists(core, i) || i == record_acting_primary(&core->record) ||
            find_duty(core, i) <= record->nodes[i].duty) {
            continue;
        }
        const struct task *task = &core->tasks[COMMAND_FOLLOW][i];
        const char *why = is_locked_up(core, i) ? "it is stuck in startup and refuses connections"
                          : task->state == TASK_FAILED && task->diverged
                              ? task->text
                              : "it is out of recovery but is not the primary";
        struct entry *entry;
        (void)task_propose(core, out, ENTRY_DUTY, &entry);
        entry->node = i;
        entry->duty = find_duty(core, i);
        (void)snprintf(entry->text, sizeof entry->text, "%s%.220s", after_clones[count_clones(record, i)],
                       why);
        return true;
    }
    return false;
}

static bool fence_strays(struct core *core, struct commands *out)
{
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct observation *seen = view_since_step(core, i);
        struct command *command;
        bool is_stray = seen != NULL && !seen->in_recovery && !view_is_streaming(core, i);
        /* Replaced for its storage, it still runs, and its clients wait for their commits. */
        bool is_broken = is_stray && view_verdict(core, i) == VERDICT_HUNG;
        if ((is_stray || (seen != NULL && core->record.nodes[i].fenced)) &&
            i != record_acting_primary(&core->record) && (view_is_up(core, i) || is_broken)) {
            struct task *last = &core->tasks[COMMAND_FENCE][i];
            const struct observation *since = view_after(core, i, last->ended_ms + TICK_MS);
            if (last->state == TASK_DONE && since != NULL && strcmp(since->sync_names, RULE_FENCED) != 0) {
                task_reset(last); /* A command that was under way has undone it. */
            }
            (void)task_run(core, out, COMMAND_FENCE, i, core->record.epoch, &command);
        }
    }
    return false;
}

/* A copy holds what its upstream had when it was made. What the node acknowledges until the copy takes the
 * place of its files would be lost, so it has to be out of the list that is enforced before (R2, R11). */
static bool may_be_acknowledging(const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    const struct rule *newest = record_newest_rule(record);
    const struct task *install = &core->tasks[COMMAND_INSTALL][record_acting_primary(&core->record)];
    bool is_enforced = (record->n_rules == 1 && record->recovery.step != STEP_PROMOTED) ||
                       (install->state == TASK_DONE && install->key == newest->number);
    return !MUTANT("r11-mended-while-listed") &&
           (!is_enforced || (rule_members(newest) & NODE_BIT(node)) != 0);
}

/* No backup may replace a node that an older rule still names (R11). A short wait spares the primary a copy. After
 * an upgrade there is none to make, and the proof needs that node. */
static bool awaits_proof(const struct core *core, uint32_t node)
{
    return core->record.nodes[node].duty == DUTY_RECLONE &&
           !(core->record.recovery.upgrades && record_is_unsettled(&core->record)) &&
           (record_listed(&core->record) & NODE_BIT(node)) != 0 &&
           core->now_ms - core->rules_since_ms < PROOF_WAIT_MS;
}

/* How the hook ended last that was to do the present duty of @node; NULL: it has not, or is to try again.
 * What it refused in an earlier epoch it may do in this one. */
static const struct hook_result *find_outcome(const struct record *record, uint32_t node)
{
    enum hook_event event = record->nodes[node].duty == DUTY_RECLONE ? HOOK_RECLONE : HOOK_REJOIN;
    for (unsigned i = record->n_ledger; i > 0; i--) {
        const struct hook_result *result = &record->ledger[i - 1];
        if (result->event == event && result->exit_code < AGENT_HELD &&
            result->epoch >= record->nodes[node].duty_epoch &&
            strcmp(result->node, record->nodes[node].spec.name) == 0) {
            return result->done || (result->final && result->epoch == record->epoch) ? result : NULL;
        }
    }
    return NULL;
}

/* Clients come first: until the `switch` hooks have run once,
 * what can wait would take processors and locks from them. */
static bool clients_are_moving(const struct core *core)
{
    const struct task *hooks = &core->hooks[HOOK_SWITCH];
    return core->record.recovery.step == STEP_COMMITTED &&
           (hooks->state == TASK_IDLE || hooks->state == TASK_RUNNING);
}

/* Somebody has put a copy of the primary in its place: it still has the stamp that the primary got when it was
 * promoted. FOLLOW verifies it like any other. A hook that does the same has its own end. What streams under its name is a
 * connection of its former files, which has reported more than the copy may hold (R9). */
static bool was_copied_by_hand(const struct core *core, uint32_t node)
{
    const struct observation *seen = view_since_step(core, node);
    struct stamp stamp;
    return seen != NULL && seen->in_recovery && view_is_up(core, node) &&
           core->tasks[COMMAND_REJOIN][node].state != TASK_RUNNING && !view_is_streaming(core, node) &&
           stamp_parse(seen->stamp, &stamp) && strcmp(stamp.cluster, core->cluster) == 0 &&
           stamp.epoch == record_newest_rule(&core->record)->epoch &&
           strcmp(stamp.node, view_name(core, record_acting_primary(&core->record))) == 0;
}

static bool has_mark(const struct core *core, uint32_t node, const char *mark)
{
    const struct seen *seen = view_latest(core, node);
    return seen != NULL && starts_with(seen->observation.missing_data, mark);
}

/* A rewound node can stream before its check has ended, which may yet ask for a clone. */
static bool could_just_follow(const struct core *core, uint32_t node)
{
    return core->record.nodes[node].duty == DUTY_REJOIN && view_is_streaming(core, node) &&
           !has_mark(core, node, UNVERIFIED_PENDING) && !has_mark(core, node, UNVERIFIED_DAMAGED);
}

bool core_repair_has_got_further(const struct core *core, uint32_t node)
{
    enum { CONNECT_MS = 1000 }; /* A host that answers refuses the connection sooner. */
    const struct task *task = &core->tasks[COMMAND_REJOIN][node];
    const bool lacked_agent = strcmp(core_task_failure(core, task).code, REASON_AGENT_UNREACHABLE) == 0;
    return task->state == TASK_RUNNING &&
           core->now_ms - task->started_ms > (lacked_agent ? CONNECT_MS : PROGRESS_STALL_MS);
}

static bool rejoin(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    if (clients_are_moving(core)) {
        return false;
    }
    /* Before the new primary is settled the old one may still
     * be the way back (R6); only a shortage outweighs that. A switchover that froze too few standbys has one,
     * and so has a restore, which no standby can follow (R17). */
    const struct rule *rule = record_newest_rule(record);
    bool is_short = (record->recovery.kind == RECOVERY_SWITCHOVER || record->recovery.restores) &&
                    rule->n_names < rule->acks;
    if (record->recovery.step == STEP_PROMOTED && !is_short &&
        core->now_ms - core->step_since_ms < FOLLOW_AGAIN_MS) {
        return false;
    }
    const struct seen *source = view_latest(core, record_acting_primary(record));
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct node *node = &record->nodes[i];
        if (!view_exists(core, i) || node->duty == DUTY_NONE || node->fenced || node->is_kept ||
            i == record_acting_primary(&core->record)) {
            continue;
        }
        const struct hook_result *outcome = find_outcome(record, i);
        bool is_mended = could_just_follow(core, i) || was_copied_by_hand(core, i);
        bool is_final = outcome != NULL && !outcome->done;
        if (is_mended || (outcome != NULL && (outcome->done || node->duty == DUTY_REJOIN))) {
            struct entry *entry;
            task_reset(&core->tasks[COMMAND_FOLLOW][i]);
            (void)task_propose(core, out, ENTRY_DUTY, &entry);
            entry->node = i;
            entry->duty = !is_mended && is_final ? DUTY_RECLONE : DUTY_NONE;
            /* A deposed leader's hook for the same duty may still come, and must find a later number in the stamp (R11). */
            entry->rule.number = record->rule_number + 1;
            const bool was_cloned = node->duty == DUTY_RECLONE && !is_mended;
            const unsigned clones = count_clones(record, i);
            if (node->duty != DUTY_REJOIN || !view_is_streaming(core, i) || entry->duty != DUTY_NONE) {
                (void)snprintf(entry->text, sizeof entry->text, "%s%.220s",
                               after_clones[clones + (was_cloned && clones < CLONES_IN_A_ROW_MAX)],
                               entry->duty == DUTY_NONE ? NOT_STREAMING_YET : outcome->output);
            }
            return true;
        }
        if (record_find_hold(record, i) != NULL) {
            (void)wait_because(
                core, .code = "node_held", .subject = view_name(core, i),
                .message = PHRASE("%s is held, because its repair would discard commits", view_name(core, i)),
                .hint = PHRASE("Copy what you need, then run \"pgregent node %s %s %s\".",
                               duty_names[node->duty], core->cluster, view_name(core, i)));
            continue;
        }
        if (is_final || core_has_given_up_cloning(core, i)) {
            (void)wait_because(core, .code = "repair_failed", .subject = view_name(core, i),
                               .message = PHRASE("%s could not be re-cloned: %.130s", view_name(core, i),
                                                 is_final ? outcome->output : CLONES_IN_VAIN),
                               .hint = PHRASE("Fix the cause, then run \"pgregent node reclone %s %s\".",
                                              core->cluster, view_name(core, i)));
            continue;
        }
        const struct task *tried = &core->tasks[COMMAND_FOLLOW][i];
        bool may_just_follow = node->duty == DUTY_REJOIN && view_is_standby(core, i) && !tried->diverged &&
                               !has_mark(core, i, UNVERIFIED_DAMAGED);
        /* Somebody may be starting it, so that a planned move can lead back to it. */
        bool is_starting = core->tasks[COMMAND_LIFT][i].state == TASK_RUNNING;
        if (may_just_follow || is_starting || may_be_acknowledging(core, i) || awaits_proof(core, i)) {
            continue;
        }
        if (source != NULL && source->observation.missing_data[0] != '\0') {
            (void)wait_because(core, .code = "primary_lacks_data", .subject = view_name(core, i),
                               .message = PHRASE("%s is not %s while the primary %s lacks data: %.160s",
                                                 view_name(core, i),
                                                 node->duty == DUTY_RECLONE ? "re-cloned" : "rewound",
                                                 view_name(core, record_acting_primary(record)),
                                                 source->observation.missing_data));
            continue;
        }
        struct command *command;
        struct task *last = &core->tasks[COMMAND_REJOIN][i];
        /* It said it had done it, but that is neither in the ledger nor on its way there. */
        if (last->state == TASK_DONE && core->n_results == 0 &&
            core->now_ms - last->ended_ms >= 2 * FOLLOW_AGAIN_MS) {
            task_reset(last);
        }
        (void)task_run(core, out, COMMAND_REJOIN, i, (uint64_t)node->duty << 32 | record->epoch, &command);
        if (command != NULL) {
            task_reset(&core->tasks[COMMAND_FOLLOW][i]);
            command->upstream = record_acting_primary(&core->record);
            command->hook = node->duty == DUTY_RECLONE ? HOOK_RECLONE : HOOK_REJOIN;
            command->deadline_ms = REJOIN_DEADLINE_MS + core->hook_time_ms[command->hook];
        }
        if (core_host_is_silent(core, i)) { /* The attempts go on, and show when the host is back. */
            (void)wait_because(
                core, .code = REASON_REPAIR_NEEDED, .subject = view_name(core, i),
                .message = PHRASE("%s can be repaired only when its host answers again", view_name(core, i)));
        } else if (last->failures > 0 && !core_repair_has_got_further(core, i)) { /* Also during a retry. */
            (void)reason_wait_for(
                core, last,
                PROBLEM(.code = "repair_failed", .subject = view_name(core, i),
                        .message = PHRASE(last->state == TASK_RUNNING
                                              ? "%s is being %s again; the attempt before this one failed"
                                              : "%s has to be %s, and the last attempt failed",
                                          view_name(core, i),
                                          node->duty == DUTY_RECLONE ? "re-cloned" : "rewound")));
        }
    }
    return false;
}

/* The entry changes only duty_why and duty_epoch, which no later recovery takes for a repair of its own. */
static bool conclude_repairs(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    for (uint32_t i = 0; i < core->n_slots && record->epoch == record->committed_epoch; i++) {
        const struct node *node = &record->nodes[i];
        if (!view_exists(core, i) || node->duty != DUTY_NONE || node->duty_why[0] == '\0' ||
            node->promoted_epoch != 0) {
            continue;
        }
        /* An earlier answer may show the connection of its former files. */
        if (view_after(core, record->primary, core->tasks[COMMAND_REJOIN][i].ended_ms + TICK_MS) != NULL &&
            (view_is_streaming(core, i) || i == record->primary)) {
            struct entry *entry;
            (void)task_propose(core, out, ENTRY_DUTY, &entry);
            entry->node = i;
            return true;
        }
    }
    return false;
}

static bool announce_replicas(struct core *core, struct commands *out)
{
    if (clients_are_moving(core) || !view_is_heard(core, core->record.primary)) {
        return false; /* Nobody else knows who streams. Until then readers stay where they are. */
    }
    /* Once more after a switchover that skipped a hook, so that its frontend is corrected when it returns. */
    bool is_partial = record_is_recovering(&core->record) && core->record.recovery.skip_hooks[0] != '\0';
    uint32_t occasion = (core->address_changes << 1 | is_partial) << NODES_MAX;
    (void)task_hooks(core, out, HOOK_REPLICAS,
                     (uint64_t)core->record.committed_epoch << 32 | occasion | readable_standbys(core));
    return false;
}

bool followers_have_announced_without(const struct core *core, uint32_t node)
{
    const struct task *hooks = &core->hooks[HOOK_REPLICAS];
    return hooks->key >> 32 == core->record.committed_epoch && (hooks->key & NODE_BIT(node)) == 0 &&
           (hooks->state == TASK_DONE || hooks->failures > 0);
}

/* In peace, what is not done in this epoch is what an operator wants done again. */
static bool run_hooks_again(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    for (unsigned i = 0; i < record->n_ledger; i++) {
        const struct hook_result *result = &record->ledger[i];
        /* Not `pause`: nobody would let clients go on afterwards. */
        bool is_of_move = result->event == HOOK_SWITCH || result->event == HOOK_RESUME;
        if (is_of_move && result->epoch == record->epoch && !result->done && !result->final) {
            (void)task_hooks(core, out, result->event, record->epoch);
        }
    }
    return false;
}

/* A forced failover left rules behind that somebody may still obey (R14): their standbys are followed up
 * until they are blocked, which they are once they follow the new primary or are frozen. */
static bool chase_unrevoked(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    for (unsigned i = 0; i < record->n_unrevoked; i++) {
        nodeset held = record_frozen_since(record, record->unrevoked[i].epoch) | view_streaming(core) |
                       NODE_BIT(record->primary);
        if (rule_is_blocked(&record->unrevoked[i], held) ||
            (held & NODE_BIT(record->unrevoked[i].primary)) != 0) {
            struct entry *entry;
            (void)task_propose(core, out, ENTRY_CHASED, &entry);
            entry->rule.number = record->unrevoked[i].number;
            return true;
        }
    }
    return false;
}

/* People have restarted the primary through a recovery. It may have lost commits by that, unless every standby could follow it. */
static bool adopt_timeline(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    const struct observation *primary = view_since_step(core, record->primary);
    if (primary == NULL || primary->in_recovery || primary->position.timeline <= record->timeline) {
        return false;
    }
    /* Who is on a timeline before the settled one has acknowledged nothing, by R5. So no rule in force may name one. */
    nodeset missing = 0, listed = record_listed(record);
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct observation *seen = view_since_step(core, i);
        bool has_followed = seen != NULL && seen->position.timeline == primary->position.timeline &&
                            view_is_streaming(core, i);
        bool matters = view_exists(core, i) && i != record->primary && record->nodes[i].duty == DUTY_NONE;
        missing |= (matters || (listed & NODE_BIT(i)) != 0) && !has_followed ? NODE_BIT(i) : 0;
    }
    if (missing != 0) {
        char names[TEXT_SIZE / 2];
        return wait_because(
            core, .code = "timeline_not_adopted", .subject = view_name(core, record->primary),
            .message =
                PHRASE("%s moved to a new timeline outside pgregent, and not all standbys have "
                       "followed (%s)",
                       view_name(core, record->primary), view_names(core, missing, names, sizeof names)),
            .hint = PHRASE("Start them, or discard their data with \"pgregent node reclone %s NODE\".",
                           core->cluster));
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_TIMELINE, &entry);
    entry->position.timeline = primary->position.timeline;
    return true;
}

const struct row follower_rows[] = {
    {610, WHEN_SERVING | WHEN_PROMOTED, follow, "point the standbys at the primary (R9)"},
    {620, WHEN_SERVING | WHEN_PROMOTED, assign_duty, "mark a diverged node for rewind or re-clone (R9, R10)"},
    {625, WHEN_SERVING, fence_strays, "fence every other node that could serve writes (R11)"},
    {630, WHEN_SERVING | WHEN_PROMOTED, rejoin, "rewind or re-clone a node (R11)"},
    {632, WHEN_STEADY, conclude_repairs, "record that a repaired node streams"},
    {635, WHEN_STEADY, cascade_attach, "move a standby from the primary to its replicate_from (R9)"},
    {640, WHEN_SERVING, announce_replicas, "tell the frontends which standbys can be read"},
    {642, WHEN_STEADY, run_hooks_again, "run a hook again at an operator's request"},
    {650, WHEN_SERVING, chase_unrevoked, "retire the rules that a forced failover left unblocked (R14)"},
    {660, WHEN_SERVING, adopt_timeline,
     "adopt a timeline that an operator started, once all standbys follow (R15)"},
    {0, 0, NULL, NULL},
};
