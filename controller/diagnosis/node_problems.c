/* The problems of each node. */
#include <string.h>

#include "base/container.h"
#include "base/json_stream.h"
#include "cluster/agent_protocol.h"
#include "cluster/archive_reader.h"
#include "controller/core/hold.h"
#include "controller/core/status.h"
#include "controller/diagnosis/internal.h"

/* The subject is the node. */
static void add(struct report *report, enum report_level level, uint32_t slot, struct problem problem)
{
    problem.subject = report_node_name(report, slot);
    problem_list_add(report->problems, level, problem.subject, problem);
}

static void add_because(struct report *report, enum report_level level, uint32_t slot, struct problem problem,
                        struct problem why)
{
    problem.subject = report_node_name(report, slot);
    report_because(report, level, problem.subject, problem, why);
}

/* --- Repairs */

static void report_hold(struct report *report, uint32_t slot)
{
    const struct node *node = &report->record->nodes[slot];
    const struct hook_result *hold = record_find_hold(report->record, slot);
    const char *name = node->spec.name, *output = hold->output;
    const bool lacks_room = hold->exit_code == AGENT_HELD_FOR_ROOM;
    const char *last_line = strrchr(output, '\n');
    add(report, REPORT_WARNING, slot,
        PROBLEM(.code = REASON_NODE_HELD,
                .message = PHRASE("%s is held for inspection (%s)", name,
                                  lacks_room ? "its data cannot be set aside" : "rejoin.on_loss: hold"),
                .detail = last_line == NULL ? output : last_line + 1,
                .hint =
                    PHRASE("See \"pgregent history %s\". To copy rows, connect to %s as a superuser with "
                           "PGOPTIONS='-c session_preload_libraries='. Then run \"pgregent node %s %s %s\", "
                           "which discards them%s.",
                           report->cluster, name, duty_names[node->duty], report->cluster, name,
                           lacks_room ? " unless you have made room" : "")));
}

/* A node that has not diverged is only started as a standby. Its agent tells when it is being rewound instead. */
static void report_running_repair(struct report *report, uint32_t slot, const char *primary)
{
    const struct node *node = &report->record->nodes[slot];
    const json_t *progress =
        json_object_get(json_object_get(report->input->reported_nodes, node->spec.name), "progress");
    const char *doing = node->duty == DUTY_RECLONE                     ? "being re-cloned as a standby of"
                        : json_text_is(progress, "phase", "rewinding") ? "being rewound from"
                                                                       : "rejoining as a standby of";
    add(report, REPORT_NOTICE, slot,
        PROBLEM(.code = REASON_REPAIR_RUNNING,
                .message = PHRASE("%s is %s %s", node->spec.name, doing, primary), .detail = node->duty_why,
                .hint = PHRASE("Follow it with \"pgregent status %s --wait\".", report->cluster)));
}

static void report_waiting_repair(struct report *report, uint32_t slot, const char *primary)
{
    const struct node *node = &report->record->nodes[slot];
    const char *name = node->spec.name;
    add(report, REPORT_WARNING, slot,
        PROBLEM(.code = REASON_REPAIR_NEEDED,
                .message = PHRASE(node->duty == DUTY_RECLONE ? "%s must be re-cloned before it can follow %s"
                                                             : "%s has yet to rejoin as a standby of %s",
                                  name, primary),
                .detail = node->duty_why,
                .hint =
                    report->record->paused
                        ? PHRASE("This starts after \"pgregent resume %s\".", report->cluster)
                    : node_is_silent(report->core, slot)
                        ? "This starts automatically when its host answers again."
                        : PHRASE("This starts automatically. Follow it with \"pgregent status %s --wait\".",
                                 report->cluster)));
}

static void report_repair(struct report *report, uint32_t slot)
{
    const struct core *core = report->core;
    const struct node *node = &report->record->nodes[slot];
    const char *name = node->spec.name, *failure;
    const char *primary = report_node_name(report, record_acting_primary(report->record));
    const char *failed =
        PHRASE("%s could not %s", name, node->duty == DUTY_RECLONE ? "be re-cloned" : "rejoin as a standby");
    switch (node_repair(core, slot, &failure)) {
    case REPAIR_RUNNING: report_running_repair(report, slot, primary); break;
    case REPAIR_RETRYING:
        add_because(
            report, REPORT_ERROR, slot,
            PROBLEM(.code = REASON_REPAIR_RETRYING, .message = failed,
                    .hint = PHRASE("Fix the cause; pgregent keeps trying. Run \"pgregent hooks %s\" for "
                                   "the output.",
                                   report->cluster)),
            core_task_failure(core, &core->tasks[COMMAND_REJOIN][slot]));
        break;
    case REPAIR_FAILED:
        if (core_has_given_up_cloning(core, slot)) {
            add(report, REPORT_ERROR, slot,
                PROBLEM(.code = REASON_REPAIR_FAILED, .message = PHRASE("%s: " CLONES_IN_VAIN, failed),
                        .detail = failure,
                        .hint = PHRASE("If WAL was removed, raise max_slot_wal_keep_size or set up backups. "
                                       "Then run \"pgregent node reclone %s %s\".",
                                       report->cluster, name)));
            break;
        }
        add(report, REPORT_ERROR, slot,
            PROBLEM(.code = REASON_REPAIR_FAILED, .message = failed, .detail = failure,
                    .hint = PHRASE("Run \"pgregent hooks %s\" for the output. After fixing the cause, run "
                                   "\"pgregent node %s %s %s\".",
                                   report->cluster, duty_names[node->duty], report->cluster, name)));
        break;
    case REPAIR_NONE:
    case REPAIR_WAITING: report_waiting_repair(report, slot, primary); break;
    }
}

/* --- Servers that do not answer */

static const char *find_complaint(const struct core *core, uint32_t slot)
{
    const struct opinion *complaint = node_complaint(core, slot);
    return complaint == NULL ? "" : complaint->message;
}

static char *hint_at_unreachable(const struct report *report, uint32_t slot, enum verdict verdict,
                                 char ret_hint[PHRASE_SIZE])
{
    const struct node_spec *spec = &report->record->nodes[slot].spec;
    if (verdict == VERDICT_HUNG) {
        return text_format(ret_hint, PHRASE_SIZE,
                           "Check the storage and the PostgreSQL log on %s, then restart %s.", spec->host,
                           container_is_here() ? "that container" : "PostgreSQL there");
    }
    if (node_is_silent(report->core, slot)) { /* Its host may well be up. */
        return text_format(ret_hint, PHRASE_SIZE,
                           "Check that %s is up, that no firewall blocks port %u, and that PostgreSQL does "
                           "not hang.",
                           spec->host, spec->port);
    }
    const struct observation *own = &report->core->seen[slot].observation;
    if ((report->core->replaying & NODE_BIT(slot)) != 0 || own->starting_ms != 0) {
        return text_format(
            ret_hint, PHRASE_SIZE,
            "PostgreSQL on %s is starting. Let it finish: a restart would replay the same WAL again.",
            spec->host);
    }
    if (container_is_here()) {
        return text_format(
            ret_hint, PHRASE_SIZE,
            "Start the container %s. If it runs, read its log, correct the cause, and restart it.",
            spec->host);
    }
    return text_format(ret_hint, PHRASE_SIZE,
                       "Start PostgreSQL on %s. If that fails, run \"pgregent check %s\" and read its log.",
                       spec->host, report->cluster);
}

static void report_unreachable(struct report *report, uint32_t slot, const struct node_status *status)
{
    const struct node_spec *spec = &report->record->nodes[slot].spec;
    const bool is_primary = slot == record_acting_primary(report->record);
    const bool is_down = node_is_down(report->core, slot);
    if (!is_primary && status->verdict == VERDICT_DOWN && (report->core->replaying & NODE_BIT(slot)) != 0) {
        add(report, REPORT_WARNING, slot,
            PROBLEM(.code = REASON_STANDBY_STARTING,
                    .message = PHRASE("standby %s is starting up", spec->name),
                    .detail = "Its recovery is making progress.",
                    .hint = "Let it finish. A restart would replay the same WAL again."));
        return;
    }
    char hint[PHRASE_SIZE];
    const char *down = is_primary ? REASON_PRIMARY_DOWN : REASON_STANDBY_DOWN;
    add(report, is_primary && is_down ? REPORT_ERROR : REPORT_WARNING, slot,
        PROBLEM(.code = is_down ? down : REASON_NODE_NOT_ANSWERING,
                .message = PHRASE("%s %s %s", is_primary ? "primary" : "standby", spec->name,
                                  status->verdict == VERDICT_DOWN   ? "is down"
                                  : status->verdict == VERDICT_HUNG ? "is hung"
                                                                    : "does not answer"),
                .detail = find_complaint(report->core, slot),
                .hint = hint_at_unreachable(report, slot, status->verdict, hint)));
}

/* It is neither a primary nor a standby yet. */
static void report_silent_under_repair(struct report *report, uint32_t slot)
{
    char hint[PHRASE_SIZE];
    add(report, REPORT_WARNING, slot,
        PROBLEM(.code = REASON_NODE_NOT_ANSWERING,
                .message = PHRASE("%s does not answer", report_node_name(report, slot)),
                .detail = find_complaint(report->core, slot),
                .hint = hint_at_unreachable(report, slot, VERDICT_DOWN, hint)));
}

/* --- Servers that do */

static void report_catching_up(struct report *report, uint32_t slot, const struct node_status *status)
{
    uint64_t bytes;
    add(report, REPORT_NOTICE, slot,
        PROBLEM(.code = REASON_CATCHING_UP,
                .message = PHRASE(node_reads_archive(report->core, slot)
                                      ? "%s is catching up from the WAL archive"
                                      : "%s is catching up after its repair, and does not stream yet",
                                  report_node_name(report, slot)),
                .detail =
                    node_lag(report->core, status, &bytes)
                        ? PHRASE("It has %llu MB of WAL left to replay.", (unsigned long long)bytes >> 20)
                        : NULL,
                .hint = PHRASE("Follow it with \"pgregent status %s --wait\".", report->cluster)));
}

static void report_not_streaming(struct report *report, uint32_t slot, const struct observation *seen)
{
    const struct task *follow = &report->core->tasks[COMMAND_FOLLOW][slot];
    const char *name = report_node_name(report, slot);
    const char *primary = report_node_name(report, record_acting_primary(report->record));
    if (!seen->in_recovery) {
        add(report, REPORT_ERROR, slot,
            PROBLEM(.code = "second_primary",
                    .message = PHRASE("%s runs as a primary, but the primary is %s", name, primary),
                    .hint = PHRASE("Keep clients off %s, and run \"pgregent explain %s\".", name,
                                   report->cluster)));
    } else if (core_keeps_delay(report->core, slot)) {
        add(report, REPORT_NOTICE, slot,
            PROBLEM(.code = "delayed_standby_not_streaming",
                    .message = PHRASE("delayed standby %s is not streaming from %s", name, primary),
                    .detail =
                        "After a failover or switchover this can last as long as recovery_min_apply_delay.",
                    .hint = PHRASE("If it lasts longer, read the PostgreSQL log on %s.", name)));
    } else if (report->core->fitness[slot].is_replaying && seen->receive_lsn > seen->position.lsn) {
        add(report, REPORT_WARNING, slot,
            PROBLEM(.code = REASON_STANDBY_NOT_STREAMING,
                    .message = PHRASE("standby %s is not streaming from %s", name, primary),
                    .detail = PHRASE("It connects when it has replayed the %llu MB of WAL that it holds.",
                                     (unsigned long long)(seen->receive_lsn - seen->position.lsn) >> 20),
                    .hint = PHRASE("Follow it with \"pgregent status %s --wait\".", report->cluster)));
    } else {
        add_because(report, REPORT_WARNING, slot,
                    PROBLEM(.code = REASON_STANDBY_NOT_STREAMING,
                            .message = PHRASE("standby %s is not streaming from %s", name, primary),
                            .hint = PHRASE("Read the PostgreSQL log on %s, and run \"pgregent check %s\".",
                                           name, report->cluster)),
                    follow->failures > 0 ? core_task_failure(report->core, follow) : PROBLEM(0));
    }
}

static bool is_waited_for(const struct core *core, const char *name)
{
    const char *subject = core_obstacle(core).subject;
    return core_is_waiting(core) && subject != NULL && strcmp(subject, name) == 0;
}

/* A restore also starts a second primary during a pause, but fenced. */
static bool is_promoted_in_pause(const struct record *record, uint32_t slot, const struct observation *seen)
{
    return record->paused && !record_is_recovering(record) && slot != record->primary && !seen->in_recovery &&
           strcmp(seen->sync_names, RULE_FENCED) != 0;
}

static void report_promoted_in_pause(struct report *report, uint32_t slot)
{
    const char *name = report_node_name(report, slot),
               *primary = report_node_name(report, report->record->primary);
    add(report, REPORT_ERROR, slot,
        PROBLEM(.code = "second_primary",
                .message = PHRASE("%s runs as a primary, but the primary is %s", name, primary),
                .detail = PHRASE("When the pause ends, pgregent fences and rewinds %s.", name),
                .hint = PHRASE(
                    "To keep %s, have it running before you resume. To keep %s instead, do not resume, and see docs/maintenance.md.",
                    primary, name)));
}

static void report_replication(struct report *report, uint32_t slot, const struct observation *seen,
                               const struct node_status *status)
{
    const char *name = report_node_name(report, slot);
    const struct task *follow = &report->core->tasks[COMMAND_FOLLOW][slot];
    /* Only the primary's answer shows who streams, and a failover detaches the standbys on purpose. */
    bool should_stream = slot != record_acting_primary(report->record) &&
                         report->input->writes->has_setting && !record_is_recovering(report->record);
    if (seen != NULL && is_promoted_in_pause(report->record, slot, seen)) {
        report_promoted_in_pause(report, slot);
    } else if (should_stream && node_repair(report->core, slot, &(const char *){NULL}) == REPAIR_RUNNING) {
        report_catching_up(report, slot, status);
    } else if (seen != NULL && should_stream && !status->streaming) {
        report_not_streaming(report, slot, seen);
    } else if (follow->failures > 0 && should_stream && is_waited_for(report->core, name)) {
        add_because(
            report, REPORT_ERROR, slot,
            PROBLEM(.code = "follow_failed",
                    .message = PHRASE("the replication settings of %s could not be changed", name),
                    .hint = PHRASE("Run \"pgregent check %s\", and correct the specification or the server.",
                                   report->cluster)),
            core_task_failure(report->core, follow));
    } else if (seen != NULL && seen->replay_paused) {
        add(report, REPORT_WARNING, slot,
            PROBLEM(.code = REASON_REPLAY_PAUSED, .message = PHRASE("WAL replay is paused on %s", name),
                    .hint = PHRASE("Read the PostgreSQL log on %s. Restart it, or run: SELECT "
                                   "pg_wal_replay_resume()",
                                   name)));
    }
}

static void report_settings(struct report *report, uint32_t slot, const struct observation *seen)
{
    const struct record *record = report->record;
    const char *name = report_node_name(report, slot);
    struct stamp stamp;
    if (seen->settings_damaged) {
        add(report, REPORT_ERROR, slot,
            PROBLEM(.code = REASON_SETTINGS_DAMAGED,
                    .message = PHRASE("%s: there is an error in PostgreSQL's configuration files", name),
                    .detail =
                        PHRASE("PostgreSQL ignores every reload until it is fixed, so %s cannot take part "
                               "in a failover.",
                               name),
                    .hint =
                        PHRASE("On %s, run: SELECT sourcefile, sourceline, error FROM pg_file_settings WHERE "
                               "error IS NOT NULL",
                               name)));
        list_as_warning(report);
    }
    /* As after --recover on a controller that had lagged. A follower may just not have heard yet. */
    if (report->core->leads && stamp_parse(seen->stamp, &stamp) &&
        strcmp(stamp.group, report->input->raft->group) == 0 &&
        strcmp(stamp.cluster, record->settings.cluster) == 0 &&
        (stamp.epoch > record->epoch || stamp.rule_number > record->rule_number)) {
        add(report, REPORT_ERROR, slot,
            PROBLEM(.code = "stamp_too_new",
                    .message = PHRASE("%s obeys decisions that the controllers have lost", name),
                    .detail =
                        "Its pgregent.stamp is newer than the cluster state, so pgregent cannot act on it.",
                    .hint = PHRASE("Run \"pgregent forget %s\", then apply the specification again.",
                                   report->cluster)));
        list_as_warning(report);
    }
}

/* Has a switchover or restart shut it down? A host that falls silent meanwhile is still a problem. */
static bool is_stopped_as_planned(const struct core *core, uint32_t slot)
{
    const struct recovery *recovery = &core->record.recovery;
    return record_is_unsettled(&core->record) && recovery->kind == RECOVERY_SWITCHOVER &&
           (recovery->attempts == 1 || recovery->restarts) && slot == recovery->old_primary &&
           !node_is_silent(core, slot);
}

static void report_drained(struct report *report, uint32_t slot, bool is_synchronous)
{
    const char *name = report_node_name(report, slot);
    add(report, REPORT_NOTICE, slot,
        PROBLEM(.code = REASON_NODE_DRAINED,
                .message =
                    is_synchronous
                        ? PHRASE("%s is drained and is not promoted, but is still synchronous", name)
                        : PHRASE("%s is drained: commits do not wait for it, and it is not promoted", name),
                .detail = is_synchronous ? "It leaves when other standbys can take its place, or when "
                                           "durability.on_shortage lets commits go on without."
                                         : NULL,
                .hint =
                    PHRASE("Run \"pgregent node drain %s %s --undo\" to undo this.", report->cluster, name)));
}

static void report_node(struct report *report, uint32_t slot)
{
    const struct core *core = report->core;
    const struct node *node = &report->record->nodes[slot];
    const char *name = node->spec.name;
    const struct observation *seen = node_recent_answer(core, slot);
    struct node_status status;
    core_node_status(core, slot, &status);
    if (node->is_kept || ((slot == record_restarting(report->record) || is_stopped_as_planned(core, slot)) &&
                          node->duty == DUTY_NONE)) {
        return; /* It is down on purpose, and the operation reports its own problems. */
    }
    if (node->fenced) {
        const bool is_off = node_is_silent(core, slot);
        if (is_off) {
            report_silent_under_repair(report, slot);
        }
        add(report, REPORT_NOTICE, slot,
            PROBLEM(.code = REASON_NODE_FENCED,
                    .message = PHRASE(is_off ? "%s is to be fenced, but pgregent cannot reach it"
                                             : "%s is fenced and refuses clients",
                                      name),
                    .hint =
                        PHRASE("Run \"pgregent node unfence %s %s\" to undo this.", report->cluster, name)));
    } else if (record_find_hold(report->record, slot) != NULL) {
        report_hold(report, slot);
    } else if (node->duty != DUTY_NONE) {
        if (node_is_silent(core, slot)) {
            report_silent_under_repair(report, slot);
        }
        report_repair(report, slot);
    } else if (node_is_down(core, slot) || status.verdict == VERDICT_SUSPECT ||
               (seen == NULL && node_complaint(core, slot) != NULL)) {
        report_unreachable(report, slot, &status);
    } else {
        report_replication(report, slot, seen, &status);
    }
    if (node->drained) {
        report_drained(report, slot, status.synchronous);
    }
    if (status.latest != NULL) {
        report_settings(report, slot, &status.latest->observation);
    }
}

void report_nodes(struct report *report)
{
    for (uint32_t slot = 0; report->record->adopted && slot < NODES_MAX; slot++) {
        if (report->record->nodes[slot].spec.name[0] != '\0') {
            report_node(report, slot);
        }
    }
}
