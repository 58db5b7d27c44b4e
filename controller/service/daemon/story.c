#include "controller/service/daemon/story.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/units.h"
#include "cluster/reasons.h"
#include "controller/core/sites.h"
#include "controller/core/status.h"
#include "controller/diagnosis/hooks.h"
#include "controller/diagnosis/nodes.h"

enum {
    /* An older entry is being replayed after a restart, and is not news. */
    FRESH_MS = 10000,
    /* A normal failover has moved on from each of its steps long before this. */
    BLOCKED_MS = 3000,
    WAITING_MS = 10000,
    REPEAT_MS = 60000,
    SENTENCE_SIZE = 3 * TEXT_SIZE,
    NAMES_SIZE = NODES_MAX * (NAME_SIZE + 2),
};

static const char *name_of(const struct core *core, uint32_t node)
{
    return node < NODES_MAX ? core->record.nodes[node].spec.name : "";
}

static const char *names_of(const struct core *core, nodeset nodes, char *ret_names)
{
    ret_names[0] = '\0';
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((nodes & NODE_BIT(i)) != 0) {
            text_join(ret_names, NAMES_SIZE, ", ", name_of(core, i));
        }
    }
    return ret_names;
}

/* Log @event about @node, or about the whole cluster with NO_NODE. */
__attribute__((format(printf, 5, 6))) static void
tell(const struct core *core, enum log_level level, const char *event, uint32_t node, const char *format, ...)
{
    char sentence[SENTENCE_SIZE];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(sentence, sizeof sentence, format, args);
    va_end(args);
    if (node < NODES_MAX) {
        log_line(level, event, "cluster=%s node=%s msg=\"%s\"", core->cluster, name_of(core, node), sentence);
    } else {
        log_line(level, event, "cluster=%s msg=\"%s\"", core->cluster, sentence);
    }
}

/* The same for a problem, whose message is the sentence. */
static void warn(const struct core *core, const char *event, uint32_t node, struct problem problem)
{
    char sentence[SENTENCE_SIZE];
    const char *subject = problem.subject == NULL || *problem.subject == '\0' ? "-" : problem.subject;
    (void)problem_join(problem, sentence, sizeof sentence);
    if (node < NODES_MAX) {
        log_warning(event, "cluster=%s node=%s reason_code=%s subject=%s msg=\"%s\"", core->cluster,
                    name_of(core, node), problem.code, subject, sentence);
    } else {
        log_warning(event, "cluster=%s reason_code=%s subject=%s msg=\"%s\"", core->cluster, problem.code,
                    subject, sentence);
    }
}

/* The event of a step that failovers and switchovers share. */
#define STEP_EVENT(recovery, step)                                                                           \
    ((recovery)->kind == RECOVERY_FAILOVER ? "failover." step : "switchover." step)

static uint32_t newest_acks(const struct record *record)
{
    return record->n_rules == 0 ? 0 : record_newest_rule(record)->acks;
}

/* --- Failovers and switchovers. */

static bool may_lose_commits(const struct story *story, const struct recovery *recovery)
{
    return recovery->accept_loss || recovery->loss[0] != '\0' || story->was_asynchronous;
}

static void tell_begin(const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    if (recovery->upgrades) {
        tell(core, LOG_LEVEL_INFO, "failover.started", recovery->old_primary, "a new epoch begins for %s",
             recovery->cause);
    } else if (recovery->kind == RECOVERY_FAILOVER) {
        tell(core, LOG_LEVEL_WARNING, "failover.started", recovery->old_primary,
             "failover from primary %s started: %s", recovery->old_primary_name, recovery->cause);
    } else {
        tell(core, LOG_LEVEL_INFO, "switchover.started", recovery->old_primary,
             "switchover from primary %s started: %s", recovery->old_primary_name, recovery->cause);
    }
}

static void tell_again(const struct core *core, const struct entry *entry)
{
    const struct recovery *recovery = &core->record.recovery;
    if (entry->recovery.restarts) {
        tell(core, LOG_LEVEL_INFO, "primary.restarting", recovery->old_primary,
             "primary %s was stopped and is being started again", recovery->old_primary_name);
    } else if (recovery->rolled_back) {
        tell(core, LOG_LEVEL_WARNING, STEP_EVENT(recovery, "rollback"), recovery->old_primary,
             "rolling the %s back to primary %s: %s", recovery_kind_names[recovery->kind],
             recovery->old_primary_name, entry->text);
    } else {
        tell(core, LOG_LEVEL_WARNING, STEP_EVENT(recovery, "retried"), NO_NODE, "the %s is starting over: %s",
             recovery_kind_names[recovery->kind], entry->text);
    }
}

static void tell_revoked(const struct story *story, const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    char names[NAMES_SIZE];
    (void)names_of(core, record_frozen_since(&core->record, recovery->epoch - 1), names);
    if (recovery->upgrades) { /* Its standbys were stopped. */
        return;
    }
    tell(core, LOG_LEVEL_INFO, STEP_EVENT(recovery, "detached"), recovery->old_primary,
         "detached %s from %s%s", names, recovery->old_primary_name,
         may_lose_commits(story, recovery) ? "" : ", which can no longer acknowledge commits");
}

static void tell_chosen(const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    const struct node *node = &core->record.nodes[recovery->candidate];
    char lsn[LSN_TEXT_SIZE];
    if (node->frozen_epoch == recovery->epoch) {
        tell(core, LOG_LEVEL_INFO, STEP_EVENT(recovery, "chosen"), recovery->candidate,
             "chose %s as the new primary; it has WAL up to %s", node->spec.name,
             lsn_format(node->frozen.lsn, lsn, sizeof lsn));
    } else {
        tell(core, LOG_LEVEL_INFO, STEP_EVENT(recovery, "chosen"), recovery->candidate,
             "chose %s to continue as the primary", node->spec.name);
    }
}

static void tell_promoted(const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    if (core->record.nodes[recovery->candidate].frozen_epoch == recovery->epoch) {
        tell(core, LOG_LEVEL_INFO, STEP_EVENT(recovery, "promoted"), recovery->candidate,
             "promoted %s; it is now on timeline %u", recovery->candidate_name, recovery->timeline);
    }
}

/* Two leaders with different clocks may have written the two times. */
static double seconds_between(int64_t from_ms, int64_t to_ms)
{
    return to_ms > from_ms ? (double)(to_ms - from_ms) / 1000 : 0;
}

static double seconds_until_commits(const struct recovery *recovery)
{
    return seconds_between(recovery->began_ms, recovery->step_time_ms[STEP_COMMITTED]);
}

static void tell_settled(const struct core *core)
{
    const struct record *record = &core->record;
    const struct recovery *recovery = &record->recovery;
    const struct rule *rule = record_newest_rule(record);
    const nodeset standbys = rule->acks > 0 ? rule_members(rule) : 0;
    char names[NAMES_SIZE];
    tell(core, LOG_LEVEL_INFO, STEP_EVENT(recovery, "committed"), record->primary,
         "%s can commit writes %.1f s after the %s started, with %s replication%s%s",
         name_of(core, record->primary), seconds_until_commits(recovery), recovery_kind_names[recovery->kind],
         rule->acks > 0 ? "synchronous" : "asynchronous", standbys == 0 ? "" : " to ",
         names_of(core, standbys, names));
}

static void tell_closed(const struct story *story, const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    const char *kind = recovery_kind_names[recovery->kind], *primary = recovery->candidate_name;
    /* One unreachable pooler can hold up the end long after the database is writable. */
    double routing =
        seconds_between(recovery->step_time_ms[STEP_COMMITTED], recovery->step_time_ms[STEP_CLOSED]);
    char took[TEXT_SIZE];
    (void)snprintf(took, sizeof took, "in %.1f s", seconds_until_commits(recovery) + routing);
    if (routing >= 1) {
        (void)snprintf(took, sizeof took, "in %.1f s, plus %.1f s until the last hook had routed clients",
                       seconds_until_commits(recovery), routing);
    }
    /* A switchover that went as planned has waited for all WAL of the old primary. */
    bool is_planned = recovery->kind == RECOVERY_SWITCHOVER && recovery->attempts == 1;
    bool is_lossy = !is_planned && may_lose_commits(story, recovery);
    const char *nothing_lost = recovery->doubt == DOUBT_NONE || recovery->candidate == recovery->old_primary
                                   ? "; no acknowledged commit was lost"
                               : recovery->doubt == DOUBT_CANCELS
                                   ? "; a commit whose wait a client cancelled may be lost"
                                   : "; commits since the old primary was restored may be lost";
    if (recovery->restores && recovery->upgrades) {
        tell(core, LOG_LEVEL_INFO, "failover.completed", recovery->candidate,
             "%s serves the new release; no acknowledged commit was lost", primary);
    } else if (recovery->candidate == recovery->old_primary && recovery->restarts) {
        tell(core, LOG_LEVEL_INFO, "primary.restarted", recovery->candidate, "primary %s was restarted %s",
             primary, took);
    } else if (recovery->candidate == recovery->old_primary) {
        tell(core, LOG_LEVEL_WARNING, STEP_EVENT(recovery, "rolled_back"), recovery->candidate,
             "%s was rolled back %s: %s is still the primary%s", kind, took, primary,
             is_lossy ? "" : nothing_lost);
    } else if (is_lossy) {
        tell(core, LOG_LEVEL_WARNING, STEP_EVENT(recovery, "completed"), recovery->candidate,
             "%s completed %s: %s replaced %s as the primary; acknowledged commits may have been lost: %s",
             kind, took, primary, recovery->old_primary_name,
             recovery->loss[0] != '\0' ? recovery->loss : "replication was asynchronous");
    } else {
        tell(core, LOG_LEVEL_INFO, STEP_EVENT(recovery, "completed"), recovery->candidate,
             "%s completed %s: %s replaced %s as the primary%s", kind, took, primary,
             recovery->old_primary_name, nothing_lost);
    }
}

/* --- Synchronous replication. */

static void tell_rule(struct story *story, const struct core *core, const struct entry *entry)
{
    const struct record *record = &core->record;
    const uint32_t acks = entry->rule.acks, wanted = record->settings.acks;
    const bool is_fallback = record_is_fallback(record, &entry->rule);
    if (acks >= story->acks && (!is_fallback || story->was_fallback)) {
        return;
    }
    nodeset missing = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        bool is_standby =
            name_of(core, i)[0] != '\0' && i != entry->rule.primary && record->nodes[i].spec.sync;
        missing |= is_standby && (rule_members(&entry->rule) & NODE_BIT(i)) == 0 ? NODE_BIT(i) : 0;
    }
    char names[NAMES_SIZE], why[NAMES_SIZE + TEXT_SIZE];
    if (entry->text[0] != '\0') {
        (void)snprintf(why, sizeof why, "%s", entry->text);
    } else if (acks >= wanted && !is_fallback) {
        (void)snprintf(why, sizeof why, "durability.acks was set to %u", wanted);
    } else {
        (void)snprintf(why, sizeof why,
                       "too few synchronous standbys are available (missing: %s) and on_shortage is degrade",
                       missing == 0 ? "none" : names_of(core, missing, names));
    }
    const char *primary = name_of(core, entry->rule.primary);
    story->is_degraded = record_is_degraded(record, &entry->rule);
    if (acks == 0) {
        warn(core, "replication.degraded", entry->rule.primary,
             PROBLEM(.code = "replication_asynchronous", .subject = primary,
                     .message =
                         TEXT("commits on %s now count as asynchronous, so a failover could lose them: %s",
                              primary, why)));
    } else if (acks < wanted) {
        warn(core, "replication.degraded", entry->rule.primary,
             PROBLEM(.code = "replication_degraded", .subject = primary,
                     .message = TEXT("commits on %s now wait for only %u of the %u required standbys: %s",
                                     primary, acks, wanted, why)));
    } else if (is_fallback) {
        warn(core, "replication.degraded", entry->rule.primary,
             PROBLEM(.code = "replication_degraded", .subject = primary,
                     .message =
                         TEXT("commits on %s now rely on a standby in its own site: %s", primary, why)));
    }
}

static void tell_proven(struct story *story, const struct core *core)
{
    const struct rule *rule = record_newest_rule(&core->record);
    char names[NAMES_SIZE];
    bool is_restored = story->is_degraded && !record_is_degraded(&core->record, rule);
    story->is_degraded &= !is_restored;
    if (rule->acks > 0) {
        tell(core, LOG_LEVEL_INFO, is_restored ? "replication.restored" : "replication.changed",
             rule->primary, "%scommits on %s wait for %u of these standbys: %s",
             is_restored ? "synchronous replication is restored; " : "", name_of(core, rule->primary),
             rule->acks, names_of(core, rule_members(rule), names));
    }
}

/* --- Rewinds and clones. */

/* The attempts go on while the node's host is off, and start nothing there. */
static void watch_repairs(struct story *story, const struct core *core)
{
    for (uint32_t node = 0; node < NODES_MAX; node++) {
        const enum task_state state = core->tasks[COMMAND_REJOIN][node].state;
        if (story->attempts[node] == story->repairs[node] ||
            (state != TASK_DONE && (state != TASK_RUNNING || core_host_is_silent(core, node)))) {
            continue;
        }
        story->repairs[node] = story->attempts[node];
        bool is_clone = story->repairs[node] == HOOK_RECLONE;
        tell(core, LOG_LEVEL_INFO, is_clone ? "clone.started" : "rewind.started", node,
             "%s %s from primary %s so that it can be a standby again", is_clone ? "re-cloning" : "rewinding",
             name_of(core, node), name_of(core, record_acting_primary(&core->record)));
    }
}

static void tell_duty(struct story *story, const struct core *core, const struct entry *entry)
{
    const uint32_t node = entry->node;
    const enum hook_event repair = story->repairs[node];
    if (entry->duty != DUTY_NONE) {
        bool is_clone = entry->duty == DUTY_RECLONE;
        warn(core, is_clone ? "clone.needed" : "rewind.needed", node,
             PROBLEM(.code = "repair_needed", .subject = name_of(core, node),
                     .message =
                         PHRASE("%s must be %s: %s", name_of(core, node), is_clone ? "re-cloned" : "rewound",
                                entry->text[0] != '\0' ? entry->text : "an operator asked for it")));
    } else if (entry->text[0] != '\0') { /* Another entry follows when it streams. */
        story->down |= NODE_BIT(node);
        return;
    } else if (repair == HOOK_NONE || story->tasks[COMMAND_REJOIN][node].has_failed) {
        tell(core, LOG_LEVEL_INFO, "standby.rejoined", node, "%s has rejoined as a standby",
             name_of(core, node));
    } else {
        tell(core, LOG_LEVEL_INFO, repair == HOOK_RECLONE ? "clone.completed" : "rewind.completed", node,
             "%s has rejoined as a standby; the %s took %.1f s", name_of(core, node),
             repair == HOOK_RECLONE ? "clone" : "rewind",
             (double)(core->now_ms - story->repair_since_ms[node]) / 1000);
    }
    story->repairs[node] = story->attempts[node] = HOOK_NONE;
    story->down |= entry->duty != DUTY_NONE ? NODE_BIT(node) : 0; /* Until it is seen streaming. */
}

/* --- Entries. */

static void tell_pause(const struct core *core, const struct entry *entry)
{
    char duration[UNITS_TEXT_SIZE];
    tell(core, LOG_LEVEL_WARNING, "cluster.paused", NO_NODE, "automatic failover was paused by %s %s%s: %s",
         entry->operator_name, entry->duration_ms == 0 ? "until 'pgregent resume'" : "for ",
         entry->duration_ms == 0 ? "" : duration_format(entry->duration_ms, duration, sizeof duration),
         entry->text[0] == '\0' ? "no reason given" : entry->text);
}

/* Logs the notice that the last entry has left in the record, if it has left one. */
static void tell_notice(const struct core *core, const char *event)
{
    const struct record *record = &core->record;
    if (record->n_notices > 0 && record->notices[record->n_notices - 1].version == record->version) {
        tell(core, LOG_LEVEL_INFO, event, NO_NODE, "%s", record->notices[record->n_notices - 1].text);
    }
}

static void tell_entry(struct story *story, const struct core *core, const struct entry *entry)
{
    const char *node = name_of(core, entry->node);
    switch ((int)entry->kind) {
    case ENTRY_BEGIN: tell_begin(core); break;
    case ENTRY_AGAIN: tell_again(core, entry); break;
    case ENTRY_REVOKED: tell_revoked(story, core); break;
    case ENTRY_CHOSEN: tell_chosen(core); break;
    case ENTRY_PROMOTED: tell_promoted(core); break;
    case ENTRY_CLOSED: tell_closed(story, core); break;
    case ENTRY_RULE: tell_rule(story, core, entry); break;
    case ENTRY_DUTY: tell_duty(story, core, entry); break;
    case ENTRY_PAUSE: tell_pause(core, entry); break;
    case ENTRY_RESTART: tell_notice(core, "cluster.restart"); break;
    case ENTRY_SCHEDULE: tell_notice(core, "switchover.schedule"); break;
    case ENTRY_PROVEN:
        if (story->step == STEP_PROMOTED) {
            tell_settled(core);
        } else {
            tell_proven(story, core);
        }
        break;
    case ENTRY_SPEC:
        tell(core, LOG_LEVEL_INFO, "cluster.applied", NO_NODE, "the specification was applied by %s",
             entry->operator_name);
        break;
    case ENTRY_ADOPT:
        tell(core, LOG_LEVEL_INFO, "cluster.adopted", entry->node,
             "pgregent now manages this cluster; %s is the primary", node);
        break;
    case ENTRY_RESUME: tell(core, LOG_LEVEL_INFO, "cluster.resumed", NO_NODE, "the pause has ended"); break;
    case ENTRY_FORGET:
        tell(core, LOG_LEVEL_INFO, "cluster.forgotten", NO_NODE, "pgregent no longer manages this cluster");
        break;
    case ENTRY_TIMELINE:
        tell(core, LOG_LEVEL_WARNING, "cluster.timeline", core->record.primary,
             "primary %s was moved to timeline %u outside pgregent", name_of(core, core->record.primary),
             core->record.timeline);
        break;
    case ENTRY_DRAIN:
        tell(core, LOG_LEVEL_INFO, entry->flag ? "node.drained" : "node.undrained", entry->node,
             "%s was %s by %s", node, entry->flag ? "drained" : "returned to service", entry->operator_name);
        break;
    case ENTRY_FENCE:
        tell(core, LOG_LEVEL_INFO, entry->flag ? "node.fenced" : "node.unfenced", entry->node,
             "%s was %s by %s", node, entry->flag ? "fenced" : "unfenced", entry->operator_name);
        break;
    default: break; /* Protocol detail: entry.applied has it at the debug level. */
    }
}

static void remember(struct story *story, const struct record *record)
{
    story->version = record->version;
    story->step = record->recovery.step;
    story->acks = newest_acks(record);
    story->was_fallback = story->acks > 0 && record_is_fallback(record, record_newest_rule(record));
    if (record->recovery.step == STEP_COMMITTED) {
        return; /* The old primary's rules are gone, and the outcome is not logged yet. */
    }
    story->was_asynchronous = false;
    for (unsigned i = 0; i < record->n_rules; i++) {
        story->was_asynchronous |= record->rules[i].primary == record->primary && record->rules[i].acks == 0;
    }
}

/* --- Commands. */

static const char *describe(enum command_kind kind)
{
    switch ((int)kind) {
    case COMMAND_FREEZE: return "stop replication on";
    case COMMAND_FENCE: return "fence";
    case COMMAND_HALT: return "stop writes on";
    case COMMAND_LIFT: return "allow connections to";
    case COMMAND_INSTALL: return "set synchronous_standby_names on";
    case COMMAND_PROMOTE: return "promote";
    case COMMAND_FOLLOW: return "start replication to";
    case COMMAND_PROVE: return "confirm synchronous replication from";
    case COMMAND_REJOIN: return "rewind or re-clone";
    case COMMAND_CHECKPOINT: return "run CHECKPOINT on";
    case COMMAND_FORWARD: return "stream the missing WAL to";
    case COMMAND_CASCADE: return "start cascading replication to";
    case COMMAND_RELEASE: return "remove pgregent's settings from";
    default: return "check";
    }
}

/* The core retries until a command succeeds, so only some of its failures are warnings. */
static void tell_result(struct story_task *task, const struct core *core, const struct event *event,
                        uint32_t node, const char *action, const char *object)
{
    task->has_failed = event->code != ERR_OK;
    if (event->code == ERR_OK) {
        task->warned_ms = 0;
        return;
    }
    bool is_expected =
        event->code == ERR_CANCELED ||
        (node < NODES_MAX && node_is_down(core, node) &&
         (event->code == ERR_UNREACHABLE || event->code == ERR_NOT_LISTENING || event->code == ERR_CLOSED));
    bool is_news = !is_expected && (task->warned_ms == 0 || core->now_ms - task->warned_ms >= REPEAT_MS);
    task->warned_ms = is_news ? core->now_ms : task->warned_ms;
    log_line(is_news ? LOG_LEVEL_WARNING : LOG_LEVEL_DEBUG, "command.failed",
             "cluster=%s id=%llu error=%s reason_code=%s message=\"%s\" msg=\"could not %s %s\"",
             core->cluster, (unsigned long long)event->id, error_name(event->code),
             result_code(event->result), event->result->text, action, object);
}

static void tell_switched(const struct core *core, const struct result *result)
{
    char names[NAMES_SIZE] = "";
    for (unsigned i = 0; i < result->n_hooks; i++) {
        if (!hook_is_unconfirmed(&result->hooks[i])) {
            text_join(names, sizeof names, ", ", result->hooks[i].name);
        }
    }
    if (names[0] != '\0') {
        tell(core, LOG_LEVEL_INFO, "clients.switched", core->record.primary,
             "clients are now routed to %s by %s", name_of(core, core->record.primary), names);
    }
}

static void tell_done(struct story *story, const struct core *core, const struct event *event)
{
    for (unsigned kind = 0; kind < COMMAND_KIND_NR; kind++) {
        for (uint32_t node = 0; node <= NODES_MAX; node++) {
            if (story->tasks[kind][node].id == event->id) {
                tell_result(&story->tasks[kind][node], core, event, node, describe(kind),
                            node < NODES_MAX ? name_of(core, node) : "the nodes");
            }
        }
    }
    for (unsigned hook = 0; hook < HOOK_EVENT_NR; hook++) {
        if (story->hooks[hook].id == event->id) {
            tell_result(&story->hooks[hook], core, event, NO_NODE, "run the hooks for the event",
                        hook_event_names[hook]);
        }
    }
    if (story->hooks[HOOK_SWITCH].id == event->id && event->code == ERR_OK) {
        tell_switched(core, event->result);
    }
}

static void note_command(struct story *story, const struct core *core, const struct command *command)
{
    if (command->kind == COMMAND_HOOKS) {
        story->hooks[command->hook].id = command->id;
    } else if (command->kind != COMMAND_REPLY && command->kind != COMMAND_PROPOSE) {
        story->tasks[command->kind][command->node < NODES_MAX ? command->node : NODES_MAX].id = command->id;
    }
    /* A standby that an upgrade has linked only gets its stamp. */
    if (command->kind == COMMAND_REJOIN &&
        !(core->record.recovery.upgrades && record_is_unsettled(&core->record))) {
        story->attempts[command->node] = command->hook;
        story->repair_since_ms[command->node] = core->now_ms;
    }
}

/* --- What the leader observes. */

static void watch_standbys(struct story *story, const struct core *core)
{
    const struct record *record = &core->record;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node *node = &record->nodes[i];
        if (node->spec.name[0] == '\0' || i == record->primary) {
            story->down &= ~NODE_BIT(i);
            continue;
        }
        struct node_status status;
        core_node_status(core, i, &status);
        bool was_down = (story->down & NODE_BIT(i)) != 0;
        if (node->duty != DUTY_NONE) {
            story->down |= NODE_BIT(i); /* Its failover or repair has been logged. */
        } else if (was_down && status.streaming && status.verdict == VERDICT_UP) {
            story->down &= ~NODE_BIT(i);
            tell(core, LOG_LEVEL_INFO, "standby.streaming", i, "standby %s is streaming from %s",
                 node->spec.name, name_of(core, record_acting_primary(record)));
        } else if (!was_down && node_is_down(core, i)) {
            story->down |= NODE_BIT(i);
            warn(core, "standby.down", i,
                 PROBLEM(.code = "standby_down", .subject = node->spec.name,
                         .message = PHRASE("standby %s is %s; check PostgreSQL on %s", node->spec.name,
                                           verdict_names[status.verdict], node->spec.host)));
        }
    }
}

static void watch_waiting(struct story *story, const struct core *core)
{
    const struct record *record = &core->record;
    const struct recovery *recovery = &record->recovery;
    bool is_unsettled = record_is_unsettled(record);
    bool is_blocked =
        is_unsettled ? recovery->step < STEP_CHOSEN : record->adopted && node_is_down(core, record->primary);
    uint32_t row = !core_is_waiting(core) || (record->paused && !is_blocked) ? 0 : core->reason_row;
    /* The reason may alternate between rows while a failover is blocked. */
    if (is_blocked != story->is_blocked || (row != story->waiting_row && !is_blocked)) {
        story->waiting_due_ms = core->now_ms + (is_blocked ? BLOCKED_MS : WAITING_MS);
    }
    story->waiting_row = row;
    story->is_blocked = is_blocked;
    if (row == 0 || core->now_ms < story->waiting_due_ms) {
        return;
    }
    story->waiting_due_ms = core->now_ms + REPEAT_MS;
    bool is_switchover = is_unsettled && recovery->kind == RECOVERY_SWITCHOVER;
    if (is_blocked) {
        struct problem cause = core_obstacle(core);
        cause.message = PHRASE("%s from primary %s is blocked: %s", is_switchover ? "switchover" : "failover",
                               name_of(core, record->primary), cause.message);
        warn(core, is_switchover ? "switchover.blocked" : "failover.blocked", record->primary, cause);
    } else {
        warn(core, "cluster.waiting", NO_NODE, core_reason(core));
    }
}

void story_begin(struct story *story, const struct core *core)
{
    const struct record *record = &core->record;
    (void)memset(story, 0, sizeof *story);
    story->is_degraded = record_is_degraded(record, record_newest_rule(record));
    remember(story, record);
}

void story_step(struct story *story, const struct core *core, const struct event *event,
                const struct commands *commands, int64_t wall_ms)
{
    if ((event->kind == EVENT_APPLIED || event->kind == EVENT_CONVERTED) &&
        core->record.version != story->version) {
        if (event->entry != NULL && (core->leads || wall_ms - event->entry->time_ms < FRESH_MS)) {
            tell_entry(story, core, event->entry);
        }
        remember(story, &core->record);
    } else if (event->kind == EVENT_DONE && event->result != NULL && event->id != 0) {
        tell_done(story, core, event);
    } else if (event->kind == EVENT_ROLE) {
        story->waiting_row = 0;
        story->is_blocked = false;
    } else if (event->kind == EVENT_TICK && core->leads && core->record.version > 0) {
        if (core->record.adopted) {
            watch_standbys(story, core);
        }
        watch_waiting(story, core);
    }
    for (unsigned i = 0; i < commands->n; i++) {
        note_command(story, core, &commands->list[i]);
    }
    watch_repairs(story, core);
}

void story_quorum(struct quorum_story *story, const struct raftlog_status *status, uint64_t now_ms,
                  uint64_t patience_ms)
{
    /* A controller without peers leads alone, or is waiting to be added. */
    if (status->leader_id != 0 || status->n_peers == 0) {
        if (story->warned_ms != 0) {
            log_info("raft.quorum",
                     "msg=\"the controllers have a leader again, so automatic failover is available\"");
        }
        *story = (struct quorum_story){0};
        return;
    }
    story->since_ms = story->since_ms == 0 ? now_ms : story->since_ms;
    if (now_ms - story->since_ms < patience_ms ||
        (story->warned_ms != 0 && now_ms - story->warned_ms < REPEAT_MS)) {
        return;
    }
    story->warned_ms = now_ms;
    char names[NAMES_SIZE] = "";
    for (unsigned i = 0; i < status->n_peers; i++) {
        if (!status->peers[i].connected) {
            text_join(names, sizeof names, ", ", status->peers[i].member.name);
        }
    }
    log_warning(
        "raft.no_quorum",
        "reason_code=%s msg=\"this controller has no quorum and cannot fail over; PostgreSQL keeps running as it is. %s%s\"",
        REASON_NO_QUORUM,
        names[0] == '\0' ? "Check the network and the load on the controllers"
                         : "Start or reconnect these controllers: ",
        names);
}
