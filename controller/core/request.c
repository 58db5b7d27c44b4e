#include <stdio.h>
#include <string.h>

#include "cluster/progress.h"
#include "controller/core/hold.h"
#include "controller/core/request_checks.h"
#include "controller/core/status.h"

/* What operators ask for. A request is refused at once, with the reason and what to do, or worked on until
 * its entry is committed; one at a time. Nothing is changed by a request that is refused. */

enum { QUICK_CHECKPOINT_MS = 2000 }; /* Not worth a word. */

static void begin_work(struct core *core)
{
    core->waiting_entry_id = core->release_entry_id = 0;
    /* It is about the primary that there is now, not about whoever takes its place before the hooks have answered. */
    core->waiting.committed_epoch = core->record.committed_epoch;
}

/* The request that is being worked on has changed nothing yet, and may take minutes. */
static bool awaits_checkpoint(const struct core *core)
{
    if (core->waiting.id == 0 || !request_is_planned(&core->waiting)) {
        return false;
    }
    const struct task *task = &core->tasks[COMMAND_CHECKPOINT][core->record.primary];
    return task->state == TASK_RUNNING && task->key == core->waiting.id;
}

static bool cancels_switchover(const struct request *request)
{
    return request->kind == REQUEST_SCHEDULE && request->schedule.at_ms == 0;
}

/* Does @request call off the one that awaits its checkpoint? */
static bool goes_first(const struct core *core, const struct request *request)
{
    return request->kind == REQUEST_FAILOVER || request->kind == REQUEST_PAUSE ||
           (core->waiting.kind == REQUEST_SWITCHOVER
                ? cancels_switchover(request)
                : request->kind == REQUEST_RESTART_STEP && request->restart.is_cancelled);
}

static void call_off(struct core *core, const struct request *request, struct commands *out)
{
    const bool is_all = cancels_switchover(request) && core->waiting.schedule.at_ms == 0;
    if (!is_all && !request_is_acceptable(core, out, request)) {
        return;
    }
    (void)refuse(out, &core->waiting, .code = "called_off",
                 .message = PHRASE("%s has called it off%s, and nothing was changed", request->operator_name,
                                   request->kind == REQUEST_FAILOVER ? " with a failover"
                                   : request->kind == REQUEST_PAUSE  ? " with a pause"
                                                                     : ""));
    if (is_all) {
        core->waiting.id = 0;
        task_reply(out, request->id, ERR_OK, PROBLEM(.message = "the switchover is cancelled"));
    } else {
        core->waiting = *request;
        begin_work(core);
    }
}

void request_take(struct core *core, const struct request *request, struct commands *out)
{
    if (awaits_checkpoint(core) && goes_first(core, request)) {
        call_off(core, request, out);
    } else if (core->waiting.id != 0) {
        (void)refuse(out, request, .code = REASON_REQUEST_RUNNING,
                     .message = PHRASE("another request (%s by %s) is still running",
                                       request_names[core->waiting.kind], core->waiting.operator_name),
                     .hint = "Try again when it has finished.");
    } else if (request_is_acceptable(core, out, request)) {
        core->waiting = *request;
        begin_work(core);
    }
}

/* Does it still make sense? While it waited, for hooks or another entry, the primary may have failed. The standbys are
 * judged again only after the checkpoint, or any burst of WAL in those minutes would end the request. */
static bool is_still_acceptable(struct core *core, struct commands *out)
{
    if (awaits_checkpoint(core) && view_is_up(core, core->record.primary) &&
        !record_is_unsettled(&core->record)) {
        return true;
    }
    if (!request_is_acceptable(core, out, &core->waiting)) {
        core->waiting.id = 0;
        return false;
    }
    begin_work(core);
    return true;
}

static bool give_up(struct core *core, struct commands *out, struct problem why)
{
    /* What was released before is being taken back. */
    int code = core->waiting.kind == REQUEST_FORGET ? ERR_UNKNOWN : ERR_REFUSED;
    task_reply(out, core->waiting.id, code, why);
    core->waiting.id = 0;
    return false;
}

/* @what has a code and a message, after which goes why @task failed. */
static bool give_up_after(struct core *core, struct commands *out, const struct task *task,
                          struct problem what)
{
    struct problem why = core_task_failure(core, task);
    why.code = what.code;
    why.message = PHRASE("%s: %s", what.message, why.message);
    return give_up(core, out, why);
}

void request_abandon(struct core *core, struct commands *out, int code)
{
    task_reply(out, core->waiting.id, code,
               PROBLEM(.code = "leader_changed",
                       .message = "the leading controller changed, so the outcome is unknown",
                       .hint = PHRASE("Run \"pgregent status %s\".", core->cluster)));
    core->waiting.id = 0;
}

/* The message of @warning is "" if there is none. Earlier releases print what follows the semicolon. */
static void accept_request(struct core *core, struct commands *out, const char *answer, const char *label,
                           struct problem warning)
{
    struct problem accepted =
        PROBLEM(.code = warning.code, .subject = warning.subject,
                .message = PHRASE("%s; %s%s", answer, label, warning.message), .detail = warning.message);
    task_reply(out, core->waiting.id, ERR_OK,
               warning.message[0] == '\0' ? PROBLEM(.message = answer) : accepted);
    core->waiting.id = 0;
}

/* Whoever goes on with a recovery that is stuck does not begin one. */
static bool veto_is_answered(struct core *core, struct commands *out)
{
    if (record_is_unsettled(&core->record) || core->waiting.restored_identifier != 0) {
        return true;
    }
    /* Automatic failovers ask by the epoch. */
    const struct task *veto = task_hooks(core, out, HOOK_VETO, core->waiting.id | 1ULL << 32);
    if (veto->state == TASK_FAILED) {
        return give_up_after(core, out, veto, PROBLEM(.code = "vetoed", .message = "a veto hook refused"));
    }
    return veto->state == TASK_DONE;
}

/* Without a checkpoint, the old primary is away for its crash recovery, so no possible successor may need it for its
 * commits. Whoever stops the primary's unit, or restarts it, expects a clean shutdown. */
static bool may_skip_checkpoint(const struct core *core)
{
    const struct record *record = &core->record;
    const uint32_t wanted = record_find(record, core->waiting.node);
    const nodeset helpers = view_streaming(core) & ~core->stopping & ~fitness_impaired(core);
    bool may = core->waiting.kind == REQUEST_SWITCHOVER && core->format >= 3 && record->settings.acks > 0 &&
               (core->stopping & NODE_BIT(record->primary)) == 0;
    for (unsigned i = 0; i < record->n_rules; i++) {
        may &= record->rules[i].acks > 0;
    }
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if (wanted != NO_NODE ? i == wanted : i != record->primary && view_may_lead(core, i)) {
            may &= view_has_enough(core, i, helpers & ~NODE_BIT(record->primary));
        }
    }
    return may;
}

/* What can be found out, or done, before clients are held: the `check` hooks may object, and a checkpoint now
 * makes the clean stop short. A dry run only asks. */
static bool switchover_is_prepared(struct core *core, struct commands *out)
{
    const struct task *check = task_hooks(core, out, HOOK_CHECK, core->waiting.id);
    struct command *command;
    if (check->state == TASK_FAILED) {
        return give_up_after(core, out, check,
                             PROBLEM(.code = REASON_HOOK_CHECK_FAILED,
                                     .message = "a check hook failed (--skip-hook NAME leaves one out)"));
    }
    if (core->waiting.flag) {
        return check->state == TASK_DONE;
    }
    struct task *last = &core->tasks[COMMAND_CHECKPOINT][core->record.primary];
    if (last->state == TASK_DONE && last->unwritten_bytes != 0 && !may_skip_checkpoint(core)) {
        task_reset(last);
    }
    const struct task *checkpoint =
        task_run(core, out, COMMAND_CHECKPOINT, core->record.primary, core->waiting.id, &command);
    if (command != NULL) {
        command->deadline_ms = PROGRESS_STALL_MS;
        command->may_skip = may_skip_checkpoint(core);
    }
    if (checkpoint->state == TASK_FAILED) {
        return give_up_after(
            core, out, checkpoint,
            PROBLEM(.code = "checkpoint_failed",
                    .message = "CHECKPOINT on the primary failed, so the switchover did not start"));
    }
    if (awaits_checkpoint(core) && core->now_ms - checkpoint->started_ms >= QUICK_CHECKPOINT_MS) {
        const char *name = view_name(core, core->record.primary);
        const char *what = core->waiting.kind == REQUEST_SWITCHOVER ? "switchover" : "restart";
        return wait_because(
            core, .code = REASON_CHECKPOINT_RUNNING, .subject = name,
            .message = PHRASE("%s is writing a checkpoint before the %s", name, what),
            .detail = "Clients are not held yet.",
            .hint = PHRASE("To call it off, run \"pgregent %s %s --cancel\".", what, core->cluster));
    }
    return check->state == TASK_DONE && checkpoint->state == TASK_DONE;
}

static void accept_move(struct core *core, struct commands *out, const char *answer, uint32_t target)
{
    const uint64_t left_s = cooldown_left_s(core, target);
    accept_request(
        core, out, answer, "warning: ",
        left_s == 0
            ? PROBLEM(.message = "")
            : PROBLEM(.code = "failed_recently", .subject = view_name(core, target),
                      .message =
                          PHRASE("%s failed within failover.cooldown, so for another %llu s it is given more "
                                 "time to recover before a failover",
                                 view_name(core, target), (unsigned long long)left_s)));
}

static bool end_dry_run(struct core *core, struct commands *out)
{
    uint32_t wanted = record_find(&core->record, core->waiting.node);
    uint32_t target = wanted != NO_NODE ? wanted : core_switchover_candidate(core, 0);
    accept_move(core, out,
                PHRASE("%s would become the primary; nothing was changed", view_name(core, target)), target);
    return false;
}

static bool is_releasing(const struct core *core)
{
    return core->release_entry_id != 0 &&
           (core->accepted_id == core->release_entry_id || core->record.released);
}

/* Runs RELEASE on every node, once for each state of the record. Returns whether all have ended, and in @ret_failed one that
 * has failed, or NULL. */
static bool release_nodes(struct core *core, struct commands *out, const struct task **ret_failed)
{
    bool have_ended = true;
    *ret_failed = NULL;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct command *command;
        if (!view_exists(core, i)) {
            continue;
        }
        const struct task *task = task_run(core, out, COMMAND_RELEASE, i, core->record.version, &command);
        if (command != NULL) {
            command->upstream = core->record.primary;
            command->rule = *record_newest_rule(&core->record);
            /* Should it come late, it has to yield to who has installed that very rule, and so taken it back (R8). */
            command->rule_number = command->rule.number - 1;
        }
        *ret_failed = task->state == TASK_FAILED ? task : *ret_failed;
        have_ended = have_ended && (task->state == TASK_DONE || task->failures > 0);
    }
    return have_ended;
}

/* A release changes the list, so it is recorded like any other change (R2). Where it breaks off, that rule is
 * installed and proven, which takes the release back. The stamps stay until it no longer can: a standby without one
 * would have to be cloned (R10). Returns false: it is given up. */
static bool release(struct core *core, struct commands *out)
{
    struct entry *entry;
    const struct task *failed;
    if (!is_releasing(core)) {
        (void)task_propose(core, out, ENTRY_RULE, &entry);
        rule_compose_last(core, &entry->rule);
        entry->flag = true;
        core->release_entry_id = entry->id;
        return true;
    }
    bool have_ended = release_nodes(core, out, &failed);
    if (failed != NULL) {
        return give_up_after(core, out, failed,
                             PROBLEM(.code = "release_failed", .message = "a node could not be released"));
    }
    return !have_ended || task_propose(core, out, ENTRY_RELEASED, &entry);
}

/* For the end of the answer, by which time the record has no names any more. */
static void note_stamps_left(struct core *core)
{
    char names[TEXT_SIZE / 3];
    nodeset left = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        left |= view_exists(core, i) && core->tasks[COMMAND_RELEASE][i].state != TASK_DONE ? NODE_BIT(i) : 0;
    }
    if (left != 0) {
        (void)snprintf(core->waiting.text, sizeof core->waiting.text,
                       "pgregent.stamp may still be set on %s: run ALTER SYSTEM RESET pgregent.stamp there, "
                       "and reload, unless it was restored from a backup",
                       view_names(core, left, names, sizeof names));
    }
}

/* A node that fails now keeps its stamp, which the next adoption objects to (R15). */
bool request_end_release(struct core *core, struct commands *out)
{
    struct entry *entry;
    const struct task *failed;
    if (core->record.released && release_nodes(core, out, &failed)) {
        note_stamps_left(core);
        (void)task_propose(core, out, ENTRY_FORGET, &entry);
        core->waiting_entry_id = entry->id;
    }
    return core->record.released;
}

static void describe_move(struct core *core, const struct request *request, struct recovery *recovery)
{
    bool planned = request_is_planned(request);
    recovery->restarts = request->kind == REQUEST_RESTART_PRIMARY;
    recovery->kind = planned ? RECOVERY_SWITCHOVER : RECOVERY_FAILOVER;
    recovery->wanted = record_find(&core->record, request->node);
    /* Otherwise a standby that has just failed, is about to stop or is unfit could win by being frozen first. */
    nodeset avoided =
        cooldown_nodes(core) | ((core->stopping | fitness_unfit(core)) & ~NODE_BIT(core->record.primary));
    if (request->kind == REQUEST_SWITCHOVER && recovery->wanted == NO_NODE && avoided != 0) {
        recovery->wanted = core_switchover_candidate(core, 0);
    }
    recovery->accept_loss = !planned && request->flag;
    recovery->is_unattended = request->is_unattended;
    recovery->deadline_ms = request->duration_ms;
    (void)snprintf(recovery->skip_hooks, TEXT_SIZE, "%s", planned ? request->skip_hooks : "");
    view_testify(core, recovery);
    (void)snprintf(recovery->operator_name, OPERATOR_SIZE, "%s", request->operator_name);
    (void)snprintf(recovery->cause, TEXT_SIZE, "%srequested by %s", recovery->restarts ? "restart " : "",
                   request->operator_name);
    const uint64_t unwritten_bytes = core->tasks[COMMAND_CHECKPOINT][core->record.primary].unwritten_bytes;
    recovery->skips_checkpoint = planned && unwritten_bytes != 0;
    if (recovery->skips_checkpoint) {
        (void)snprintf(recovery->cause, TEXT_SIZE, "requested by %s; %s skips a checkpoint of up to %llu MB",
                       request->operator_name, view_name(core, core->record.primary),
                       (unsigned long long)(unwritten_bytes >> 20) + 1);
    }
    recovery->restores = request->restored_identifier != 0;
    if (recovery->restores) {
        (void)snprintf(recovery->cause, TEXT_SIZE, "%.140s, requested by %s", request->text,
                       request->operator_name);
        recovery->upgrades = request->upgrades;
        (void)snprintf(recovery->loss, TEXT_SIZE, "%s",
                       request->upgrades ? "" : "every commit after the target of the restore");
    } else if (recovery->accept_loss) {
        recovery->kept_lsn = core_loss_bound(core, recovery->wanted, recovery->loss, sizeof recovery->loss);
    }
}

/* The hook counts as not done in this epoch: row 642 has it run. */
static bool propose_hook_again(struct core *core, struct commands *out, const struct request *request)
{
    const struct hook_result *last = NULL;
    for (unsigned i = 0; i < core->record.n_ledger; i++) {
        const struct hook_result *result = &core->record.ledger[i];
        bool is_asked_for = request->event == HOOK_NONE ? !result->done : result->event == request->event;
        last = strcmp(result->name, request->text) == 0 && is_asked_for ? result : last;
    }
    if (last == NULL && request->event == HOOK_NONE) {
        return give_up(
            core, out,
            PROBLEM(.code = "nothing_to_do", .subject = request->text,
                    .message = "nothing to run again: no hook of this name has a failed run on record"));
    }
    enum hook_event event = last != NULL ? last->event : request->event;
    if (event == HOOK_PAUSE) {
        return give_up(
            core, out,
            PROBLEM(.code = "request_invalid", .subject = request->text,
                    .message = "not run again: a pause hook would queue the clients, and only a switchover "
                               "releases them"));
    }
    if (event == HOOK_NOTIFY) {
        news_tell(core, "%s is testing the notify hooks", request->operator_name);
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_HOOKS, &entry);
    struct hook_result *again = &entry->hooks[entry->n_hooks++];
    *again = last != NULL ? *last : (struct hook_result){.event = request->event};
    (void)snprintf(again->name, sizeof again->name, "%.*s", HOOK_NAME_SIZE - 1, request->text);
    again->epoch = core->record.epoch;
    again->done = again->final = false;
    task_reset(&core->hooks[again->event]);
    return true;
}

bool request_continue(struct core *core, struct commands *out)
{
    static const enum entry_kind entry_of[REQUEST_KIND_NR] = {
        [REQUEST_APPLY] = ENTRY_SPEC,           [REQUEST_FORGET] = ENTRY_FORGET,
        [REQUEST_SWITCHOVER] = ENTRY_BEGIN,     [REQUEST_FAILOVER] = ENTRY_BEGIN,
        [REQUEST_PAUSE] = ENTRY_PAUSE,          [REQUEST_RESUME] = ENTRY_RESUME,
        [REQUEST_REJOIN] = ENTRY_DUTY,          [REQUEST_RECLONE] = ENTRY_DUTY,
        [REQUEST_FENCE] = ENTRY_FENCE,          [REQUEST_UNFENCE] = ENTRY_FENCE,
        [REQUEST_DRAIN] = ENTRY_DRAIN,          [REQUEST_RESTART_PRIMARY] = ENTRY_BEGIN,
        [REQUEST_RESTART_STEP] = ENTRY_RESTART, [REQUEST_SCHEDULE] = ENTRY_SCHEDULE,
    };
    const struct request *request = &core->waiting;
    if (request->id == 0 || core->waiting_entry_id != 0) {
        return false;
    }
    /* What is being released looks like in need of repair. */
    if (!is_releasing(core) && !is_still_acceptable(core, out)) {
        return false;
    }
    if (request_is_planned(request) && !switchover_is_prepared(core, out)) {
        return false;
    }
    if (entry_of[request->kind] == ENTRY_BEGIN && !veto_is_answered(core, out)) {
        return false;
    }
    if (request_is_planned(request) && request->flag) {
        return end_dry_run(core, out);
    }
    if (core->record.released) {
        return false; /* Row 102 answers it. */
    }
    if (request->kind == REQUEST_FORGET && request->flag && !is_releasing(core) &&
        !request_is_undisputed(core)) {
        return false; /* Their reports are due. */
    }
    /* A cluster that was never adopted is as its operator left it. */
    if (request->kind == REQUEST_FORGET && request->flag && core->record.adopted) {
        return release(core, out); /* What is let go must not be put right again. */
    }
    struct entry *entry = &out->entry;
    if (request->kind == REQUEST_RETRY_HOOK) {
        if (!propose_hook_again(core, out, request)) {
            return false;
        }
    } else {
        /* Forced while one is stuck: it goes on in a new epoch, at the stated price. */
        bool is_stuck = record_is_unsettled(&core->record);
        bool is_move = entry_of[request->kind] == ENTRY_BEGIN;
        (void)task_propose(core, out, is_move && is_stuck ? ENTRY_AGAIN : entry_of[request->kind], &entry);
        entry->node = record_find(&core->record, request->node);
        entry->flag = request->kind == REQUEST_FENCE || (request->kind == REQUEST_DRAIN && request->flag);
        /* It releases a held node. Controllers before format 6 would ignore that, and compute another record. */
        entry->flag |= entry->kind == ENTRY_DUTY && core->format >= 6;
        entry->duration_ms = request->duration_ms;
        entry->system_identifier = request->restored_identifier;
        /* No rewind does for who needs a clone (R10), whatever it is asked for. */
        bool needs_clone = entry->node != NO_NODE && core->record.nodes[entry->node].duty == DUTY_RECLONE;
        entry->duty = request->kind == REQUEST_RECLONE  ? DUTY_RECLONE
                      : request->kind != REQUEST_REJOIN ? DUTY_NONE
                      : needs_clone                     ? DUTY_RECLONE
                                                        : DUTY_REJOIN;
        if (request->kind == REQUEST_APPLY) {
            entry->spec = request->spec;
        } else if (request->kind == REQUEST_RESTART_STEP) {
            entry->restart = request->restart;
        }
        entry->schedule = request->schedule;
        if (request->kind == REQUEST_SCHEDULE && schedule_is_pending(&request->schedule)) {
            (void)memcpy(entry->schedule.operator_name, request->operator_name, OPERATOR_SIZE);
        }
        (void)snprintf(entry->text, sizeof entry->text, "%s", request->text);
        (void)snprintf(entry->operator_name, sizeof entry->operator_name, "%s", request->operator_name);
        if (is_move) {
            describe_move(core, request, &entry->recovery);
            (void)snprintf(entry->text, sizeof entry->text, "%s", entry->recovery.cause);
        }
    }
    core->waiting_entry_id = entry->id;
    return true;
}

static void answer_committed(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    const char *version = PHRASE("version %llu", (unsigned long long)record->version);
    if (request_begins_recovery(&core->waiting)) {
        accept_move(core, out, PHRASE("recovery %llu", (unsigned long long)record->recovery.id),
                    record->recovery.wanted);
    } else if (core->waiting.kind == REQUEST_PAUSE && record_is_unsettled(record)) {
        accept_request(
            core, out, version, "warning: ",
            PROBLEM(.code = "recovery_running",
                    .message = "a failover or switchover is unfinished, and there is no primary until you "
                               "run \"pgregent resume\""));
    } else if (core->waiting.kind == REQUEST_FORGET) {
        accept_request(core, out, version, "", PROBLEM(.code = "stamp_left", .message = core->waiting.text));
    } else {
        accept_request(core, out, version, "", PROBLEM(.message = ""));
    }
}

void request_entry_ended(struct core *core, struct commands *out, int code)
{
    if (core->waiting.id == 0 || core->waiting_entry_id == 0) {
        return;
    }
    if (core->accepted_id == core->waiting_entry_id) {
        answer_committed(core, out);
    } else if (code != ERR_OK) {
        request_abandon(core, out, code);
    } else { /* Overtaken by another entry, after which it may have to be refused. */
        (void)is_still_acceptable(core, out);
    }
}
