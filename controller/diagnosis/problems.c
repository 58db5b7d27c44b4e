/* What is wrong with a cluster, in the style of PostgreSQL's messages: each problem names the node, gives the
 * cause as its detail and the next command as its hint. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/fields.h"
#include "base/units.h"
#include "controller/core/hold.h"
#include "controller/diagnosis/nodes.h"
#include "controller/diagnosis/phase.h"
#include "controller/diagnosis/problem_list.h"
#include "controller/diagnosis/problems.h"
#include "controller/diagnosis/quorum.h"

enum {
    DAY_MS = 86400000,
    CERTIFICATE_WARNING_DAYS = 30,
    BLOCKED_AFTER_MS = 5000, /* A step of a failover normally takes well under a second. */
    LINE_SIZE = 1024,
};

enum level { LEVEL_ERROR, LEVEL_WARNING, LEVEL_NOTICE, LEVEL_NR };
static const char *const level_names[] = {"error", "warning", "notice"};

struct report {
    const struct core *core;
    const struct record *record;
    const struct raftlog_status *raft;
    const struct writes *writes;
    const char *cluster;
    json_t *problems[LEVEL_NR];
    json_t *last; /* The problem being written. */
    json_t *warnings;
    bool is_reason_told; /* core->reason is the detail of some problem. */
};

__attribute__((format(printf, 3, 0))) static void set_text(json_t *problem, const char *key,
                                                           const char *format, va_list args)
{
    char text[LINE_SIZE];
    (void)vsnprintf(text, sizeof text, format, args);
    (void)json_object_set_new(problem, key, *text == '\0' ? json_null() : fields_encode_text(text, sizeof text));
}

/* Starts a problem; detail() and hint() complete it. */
__attribute__((format(printf, 4, 5))) static void problem(struct report *report, enum level level,
                                                          const char *node, const char *format, ...)
{
    va_list args;
    json_t *json = json_pack("{s:s, s:s?, s:n, s:n, s:n}", "level", level_names[level], "node", node,
                             "message", "detail", "hint");
    report->last = json_array_append_new(report->problems[level], json) == 0 ? json : NULL;
    va_start(args, format);
    set_text(report->last, "message", format, args);
    va_end(args);
}

__attribute__((format(printf, 2, 3))) static void detail(struct report *report, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    set_text(report->last, "detail", format, args);
    va_end(args);
}

/* Does not replace a hint that came with the cause, which is more specific. */
__attribute__((format(printf, 2, 3))) static void hint(struct report *report, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (json_is_null(json_object_get(report->last, "hint"))) {
        set_text(report->last, "hint", format, args);
    }
    va_end(args);
}

/* A cause from the core or a hook, which may end in a hint of its own. */
static void cause(struct report *report, const char *text)
{
    static const char marker[] = "HINT: ";
    const char *own =
        report->record->paused ? NULL : strstr(text, marker); /* It quotes the pause's reason. */
    size_t length = own == NULL ? strlen(text) : (size_t)(own - text);
    while (length > 0 && (text[length - 1] == ' ' || text[length - 1] == '\n')) {
        length--;
    }
    detail(report, "%.*s", (int)length, text);
    if (own != NULL) {
        hint(report, "%s", own + strlen(marker));
    }
}

/* What the leader is waiting for, as the cause of a problem. */
static const char *find_obstacle(struct report *report)
{
    report->is_reason_told = true;
    return report->record->paused ? "The cluster is paused." : core_reason_cause(report->core);
}

/* Also lists the last problem under "warnings", as one line. */
static void list_as_warning(struct report *report)
{
    char text[2 * LINE_SIZE];
    const char *message = json_string_value(json_object_get(report->last, "message"));
    const char *advice = json_string_value(json_object_get(report->last, "hint"));
    (void)snprintf(text, sizeof text, "%s%s%s", message == NULL ? "" : message, advice == NULL ? "" : ". ",
                   advice == NULL ? "" : advice);
    (void)json_array_append_new(report->warnings, fields_encode_text(text, sizeof text));
}

static const char *name_of(const struct report *report, uint32_t slot)
{
    return slot < NODES_MAX ? report->record->nodes[slot].spec.name : "the primary";
}

/* "2026-01-31 03:12:45 UTC" */
static char *format_time(int64_t wall_ms, char *ret_text)
{
    char text[CLOCK_TEXT_SIZE];
    (void)clock_format(wall_ms, text, sizeof text);
    (void)snprintf(ret_text, CLOCK_TEXT_SIZE, "%.10s %.8s UTC", text, text + sizeof "2026-01-31");
    return ret_text;
}

/* --- Controllers */

static void report_no_leader(struct report *report, unsigned n_voters, unsigned n_up)
{
    char down[RAFTLOG_MEMBERS_MAX * (NAME_SIZE + 2)] = "";
    for (unsigned i = 0; i < report->raft->n_peers; i++) {
        size_t used = strlen(down);
        if (!peer_is_up(report->raft, &report->raft->peers[i])) {
            (void)snprintf(down + used, sizeof down - used, "%s%s", used == 0 ? "" : ", ",
                           report->raft->peers[i].member.name);
        }
    }
    if (n_up > n_voters / 2) {
        problem(report, LEVEL_ERROR, NULL, "there is no leader: the controllers have not elected one yet");
        hint(report, "An election takes about a second. If this lasts, read the logs of the controllers.");
    } else {
        problem(report, LEVEL_ERROR, NULL, "there is no leader: the controllers have no quorum without %s",
                down);
        hint(
            report,
            "Start pgregentd on %s, or repair the network. If a majority is lost for good, use \"pgregentd --recover\".",
            down);
    }
    detail(
        report,
        "PostgreSQL keeps running, but nothing fails over. This is the view of one controller and may be out of date.");
    list_as_warning(report);
}

static void report_certificate(struct report *report, const char *name, int64_t expiry_ms)
{
    int64_t left_ms = expiry_ms - clock_wall_ms();
    long long days = (long long)(left_ms / DAY_MS);
    if (expiry_ms == 0 || days >= CERTIFICATE_WARNING_DAYS) {
        return;
    }
    if (left_ms <= 0) {
        problem(report, LEVEL_ERROR, NULL, "the certificate of %s has expired", name);
    } else {
        problem(report, LEVEL_WARNING, NULL, "the certificate of %s expires in %lld day%s", name, days,
                days == 1 ? "" : "s");
    }
    hint(report, "Install a new certificate on %s and send SIGHUP to pgregentd.", name);
    list_as_warning(report);
}

static void report_controllers(struct report *report, const char *self)
{
    const struct raftlog_status *raft = report->raft;
    unsigned n_voters, n_up;
    count_voters(raft, &n_voters, &n_up);
    if (raft->leader_id == 0) {
        report_no_leader(report, n_voters, n_up);
    }
    if (n_voters % 2 == 0) {
        problem(report, LEVEL_WARNING, NULL, "%u controllers tolerate no more failures than %u", n_voters,
                n_voters - 1);
        hint(report,
             "Run \"pgregent controller add\" or \"pgregent controller remove\" to get an odd number.");
        list_as_warning(report);
    }
    report_certificate(report, self != NULL ? self : "this controller", raft->certificate_expiry_ms);
    for (unsigned i = 0; i < raft->n_peers; i++) {
        const struct raftlog_peer_status *peer = &raft->peers[i];
        const char *name = peer->member.name;
        report_certificate(report, name, peer->certificate_expiry_ms);
        if (raft->leader_id == 0 || peer_is_up(raft, peer)) {
            continue;
        }
        problem(report, LEVEL_WARNING, NULL, "controller %s is down", name);
        detail(report, "It %s at %s.%s", peer->connected ? "does not answer" : "cannot be reached",
               peer->member.peer,
               n_up <= n_voters / 2 + 1 ? " If one more controller fails, nothing can fail over." : "");
        hint(report, "Start pgregentd on %s. If it is gone for good, run \"pgregent controller remove %s\".",
             name, name);
    }
}

/* --- Failover, switchover and commits */

static bool is_dead(const struct node_status *status)
{
    return status->verdict == VERDICT_DOWN || status->verdict == VERDICT_HUNG;
}

/* The nodes that are down, the primary first, joined by " or ". */
static char *name_dead_nodes(const struct report *report, char *ret_text, size_t size)
{
    *ret_text = '\0';
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        uint32_t slot = (report->record->primary + i) % NODES_MAX;
        struct node_status status;
        size_t used = strlen(ret_text);
        core_node_status(report->core, slot, &status);
        if (*name_of(report, slot) != '\0' && is_dead(&status)) {
            (void)snprintf(ret_text + used, size - used, "%s%s", used == 0 ? "" : " or ",
                           name_of(report, slot));
        }
    }
    return ret_text;
}

static void hint_at_blocked_failover(struct report *report, const struct readiness *readiness)
{
    char dead[LINE_SIZE / 2];
    if (report->record->paused) {
        hint(report, "Run \"pgregent resume %s\".", report->cluster);
    } else if (*name_dead_nodes(report, dead, sizeof dead) == '\0' || readiness->is_ready) {
        hint(report, "Run \"pgregent explain %s\" to see what each controller observes.", report->cluster);
    } else {
        hint(
            report,
            "Start %s. If that is impossible, run \"pgregent failover %s\"; add --accept-data-loss if it refuses.",
            dead, report->cluster);
    }
}

static void report_failover(struct report *report, const struct readiness *readiness)
{
    const struct core *core = report->core;
    const struct recovery *recovery = &report->record->recovery;
    const char *kind = recovery_title(recovery);
    struct node_status primary = {0};
    if (report->record->primary < NODES_MAX) {
        core_node_status(core, report->record->primary, &primary);
    }
    if (record_is_unsettled(report->record)) {
        bool is_blocked = report->record->paused || report->raft->leader_id == 0 ||
                          core->now_ms - core->step_since_ms >= BLOCKED_AFTER_MS;
        problem(report, is_blocked ? LEVEL_ERROR : LEVEL_NOTICE, NULL, "the %s %s %s is %s", kind,
                recovery->restarts ? "of" : "from", recovery->old_primary_name,
                is_blocked ? "blocked" : "in progress");
        cause(report, *core->reason != '\0' ? find_obstacle(report) : recovery->cause);
        if (is_blocked && recovery->kind == RECOVERY_FAILOVER) {
            hint_at_blocked_failover(report, readiness);
        }
        hint(report, "Follow it with \"pgregent status %s --wait\".", report->cluster);
    } else if (report->record->adopted && is_dead(&primary)) {
        const char *name = name_of(report, report->record->primary);
        problem(report, LEVEL_ERROR, name, "%s: primary %s has not been replaced",
                readiness->is_ready ? "failover has not started" : "failover is blocked", name);
        cause(report,
              *core->reason != '\0' || readiness->is_ready ? find_obstacle(report) : readiness->reason);
        hint_at_blocked_failover(report, readiness);
    }
}

static void report_commits(struct report *report)
{
    const struct writes *writes = report->writes;
    const struct record *record = report->record;
    const struct rule *rule = record_newest_rule(record);
    const char *primary = name_of(report, record_acting_primary(record));
    char text[LIST_SIZE];
    if (rule == NULL) {
        return;
    }
    if (writes->is_short_of_standbys) {
        problem(report, LEVEL_ERROR, primary, "%s has too few synchronous standbys to commit", primary);
        if (record->settings.on_shortage == ON_SHORTAGE_BLOCK) {
            detail(report, "With on_shortage: block, commits wait until a standby is back.");
        } else if (record->paused || report->raft->leader_id == 0) {
            detail(report, "pgregent cannot switch to asynchronous commits %s.",
                   record->paused ? "while the cluster is paused" : "without a leader");
        } else {
            detail(report, "With on_shortage: degrade, commits stop waiting for missing standbys after %s.",
                   duration_format(record->settings.degrade_after_ms, text, sizeof text));
        }
        hint(report, "Bring a standby back, or lower durability.acks and run \"pgregent apply\".");
    }
    if (record->short_since_ms != 0) {
        problem(report, LEVEL_WARNING, primary, "degraded: commits on %s wait for %u standby%s instead of %u",
                primary, rule->acks, rule->acks == 1 ? "" : "s", record->settings.acks);
        detail(report, "This began at %s.%s", format_time(record->short_since_ms, text),
               rule->acks == 0 ? " If the primary is lost now, acknowledged commits are lost with it." : "");
        hint(report, "Bring a standby back. pgregent makes it synchronous when it has caught up.");
        list_as_warning(report);
    }
    /* A change passes through a moment in which the two differ. */
    bool is_settled = record->n_rules == 1 && !record_is_recovering(record) &&
                      report->core->now_ms - report->core->rules_since_ms >= BLOCKED_AFTER_MS;
    if (is_settled && writes->has_setting &&
        strcmp(writes->standby_names, rule_format(record, rule, text, sizeof text)) != 0) {
        problem(report, LEVEL_WARNING, primary,
                "synchronous_standby_names on %s was changed outside pgregent", primary);
        detail(report, "It should be '%s'.", text);
        hint(report,
             record->paused ? "pgregent restores it after \"pgregent resume %s\"."
                            : "If it is not restored, run \"pgregent check %s\".",
             report->cluster);
    }
    if (record->n_unrevoked > 0) {
        problem(
            report, LEVEL_WARNING, NULL,
            "after the forced failover, a former primary may still acknowledge commits that will be lost");
        hint(report, "Shut down the former primary. \"pgregent history %s\" names it.", report->cluster);
        list_as_warning(report);
    }
}

static void report_pause(struct report *report)
{
    const struct record *record = report->record;
    char since[CLOCK_TEXT_SIZE], until[CLOCK_TEXT_SIZE], text[LINE_SIZE];
    problem(report, LEVEL_WARNING, NULL, "paused%s%s%s%s: %s", *record->pause_operator == '\0' ? "" : " by ",
            record->pause_operator, record->pause_time_ms == 0 ? "" : " at ",
            record->pause_time_ms == 0 ? "" : format_time(record->pause_time_ms, since),
            record->pause_reason);
    if (record->pause_for_ms == 0) {
        detail(report, "Nothing fails over or is repaired. The pause has no end time.");
    } else {
        detail(report, "Nothing fails over or is repaired until the pause ends at %s.",
               format_time(pause_end_ms(report->core), until));
    }
    hint(report, "Run \"pgregent resume %s\" to end it now.", report->cluster);
    (void)snprintf(text, sizeof text, "paused: %s", record->pause_reason);
    (void)json_array_append_new(report->warnings, fields_encode_text(text, sizeof text));
}

/* --- Nodes */

static void report_hold(struct report *report, uint32_t slot)
{
    const struct node *node = &report->record->nodes[slot];
    const char *name = node->spec.name, *output = record_find_hold(report->record, slot)->output;
    const char *last_line = strrchr(output, '\n');
    problem(report, LEVEL_WARNING, name, "%s is held for inspection (rejoin.on_loss: hold)", name);
    detail(report, "%s", last_line == NULL ? output : last_line + 1);
    hint(
        report,
        "See \"pgregent history %s\". To copy rows, connect to %s as a superuser with "
        "PGOPTIONS='-c session_preload_libraries='. Then run \"pgregent node %s %s %s\", which discards them.",
        report->cluster, name, duty_names[node->duty], report->cluster, name);
}

static void report_repair(struct report *report, uint32_t slot)
{
    const struct node *node = &report->record->nodes[slot];
    const char *name = node->spec.name, *done = node->duty == DUTY_RECLONE ? "re-cloned" : "rewound";
    const char *primary = name_of(report, record_acting_primary(report->record)), *failure;
    switch (node_repair(report->core, slot, &failure)) {
    case REPAIR_RUNNING:
        problem(report, LEVEL_NOTICE, name, "%s is being %s from %s", name, done, primary);
        cause(report, node->duty_why);
        hint(report, "Follow it with \"pgregent status %s --wait\".", report->cluster);
        break;
    case REPAIR_RETRYING:
        problem(report, LEVEL_ERROR, name, "%s could not be %s", name, done);
        cause(report, failure);
        hint(report, "Fix the cause; pgregent keeps trying. Run \"pgregent hooks %s\" for the output.",
             report->cluster);
        break;
    case REPAIR_FAILED:
        problem(report, LEVEL_ERROR, name, "%s could not be %s", name, done);
        cause(report, failure);
        hint(
            report,
            "Run \"pgregent hooks %s\" for the output. After fixing the cause, run \"pgregent node %s %s %s\".",
            report->cluster, duty_names[node->duty], report->cluster, name);
        break;
    case REPAIR_NONE:
    case REPAIR_WAITING:
        problem(report, LEVEL_WARNING, name, "%s must be %s before it can follow %s", name, done, primary);
        cause(report, node->duty_why);
        if (report->record->paused) {
            hint(report, "This starts after \"pgregent resume %s\".", report->cluster);
        }
        hint(report, "This starts automatically. Follow it with \"pgregent status %s --wait\".",
             report->cluster);
        break;
    }
}

/* The newest complaint of any controller about a node. */
static const char *find_complaint(const struct core *core, uint32_t slot)
{
    const struct opinion *newest = NULL;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = &core->opinions[c][slot];
        if (opinion->at_ms != 0 && opinion->verdict != VERDICT_UP && *opinion->message != '\0' &&
            (newest == NULL || opinion->at_ms > newest->at_ms)) {
            newest = opinion;
        }
    }
    return newest == NULL ? "" : newest->message;
}

static void report_unreachable(struct report *report, uint32_t slot, const struct node_status *status)
{
    const struct node_spec *spec = &report->record->nodes[slot].spec;
    bool is_primary = slot == record_acting_primary(report->record);
    if (!is_primary && status->verdict == VERDICT_DOWN && (report->core->replaying & NODE_BIT(slot)) != 0) {
        problem(report, LEVEL_WARNING, spec->name, "standby %s is starting up", spec->name);
        detail(report, "Its recovery is making progress.");
        hint(report, "Let it finish. A restart would replay the same WAL again.");
        return;
    }
    problem(report, is_primary && is_dead(status) ? LEVEL_ERROR : LEVEL_WARNING, spec->name, "%s %s %s",
            is_primary ? "primary" : "standby", spec->name,
            status->verdict == VERDICT_DOWN   ? "is down"
            : status->verdict == VERDICT_HUNG ? "is hung"
                                              : "does not answer");
    cause(report, find_complaint(report->core, slot));
    if (status->verdict == VERDICT_HUNG) {
        hint(report, "Check the storage and the PostgreSQL log on %s, then restart PostgreSQL there.",
             spec->host);
    }
    hint(report, "Start PostgreSQL on %s, or check the network path to port %u.", spec->host, spec->port);
}

static void report_not_streaming(struct report *report, uint32_t slot, const struct observation *seen)
{
    const struct task *follow = &report->core->tasks[COMMAND_FOLLOW][slot];
    const char *name = name_of(report, slot),
               *primary = name_of(report, record_acting_primary(report->record));
    if (!seen->in_recovery) {
        problem(report, LEVEL_ERROR, name, "%s runs as a primary, but the primary is %s", name, primary);
        hint(report, "Keep clients off %s, and run \"pgregent explain %s\".", name, report->cluster);
        return;
    }
    if (core_keeps_delay(report->core, slot)) {
        problem(report, LEVEL_NOTICE, name, "delayed standby %s is not streaming from %s", name, primary);
        detail(report, "After a failover or switchover this can last as long as recovery_min_apply_delay.");
        hint(report, "If it lasts longer, read the PostgreSQL log on %s.", name);
        return;
    }
    problem(report, LEVEL_WARNING, name, "standby %s is not streaming from %s", name, primary);
    cause(report, follow->failures > 0 ? follow->text : "");
    hint(report, "Read the PostgreSQL log on %s, and run \"pgregent check %s\".", name, report->cluster);
}

static void report_settings(struct report *report, uint32_t slot, const struct observation *seen)
{
    const struct record *record = report->record;
    const char *name = name_of(report, slot);
    struct stamp stamp;
    if (seen->settings_damaged) {
        problem(report, LEVEL_ERROR, name, "%s: there is an error in PostgreSQL's configuration files", name);
        detail(report,
               "PostgreSQL ignores every reload until it is fixed, so %s cannot take part in a failover.",
               name);
        hint(report,
             "On %s, run: SELECT sourcefile, sourceline, error FROM pg_file_settings WHERE error IS NOT NULL",
             name);
        list_as_warning(report);
    }
    /* As after --recover on a controller that had lagged. A follower may just not have heard yet. */
    if (report->core->leads && stamp_parse(seen->stamp, &stamp) &&
        strcmp(stamp.group, report->raft->group) == 0 &&
        strcmp(stamp.cluster, record->settings.cluster) == 0 &&
        (stamp.epoch > record->epoch || stamp.rule_number > record->rule_number)) {
        problem(report, LEVEL_ERROR, name, "%s obeys decisions that the controllers have lost", name);
        detail(report, "Its pgregent.stamp is newer than the cluster state, so pgregent cannot act on it.");
        hint(report, "Run \"pgregent forget %s\", then apply the specification again.", report->cluster);
        list_as_warning(report);
    }
}

static void report_node(struct report *report, uint32_t slot)
{
    const struct node *node = &report->record->nodes[slot];
    const char *name = node->spec.name, *failure;
    const struct task *follow = &report->core->tasks[COMMAND_FOLLOW][slot];
    uint32_t primary = record_acting_primary(report->record);
    const struct observation *seen = node_recent_answer(report->core, slot);
    struct node_status status;
    core_node_status(report->core, slot, &status);
    /* Only the primary's answer shows who streams, and a failover detaches the standbys on purpose. */
    bool should_stream =
        slot != primary && report->writes->has_setting && !record_is_recovering(report->record);
    if (slot == record_restarting(report->record) && node->duty == DUTY_NONE) {
        return; /* It is down on purpose, and the restart reports its own problems. */
    }
    if (node->fenced) {
        problem(report, LEVEL_NOTICE, name, "%s is fenced and refuses clients", name);
        hint(report, "Run \"pgregent node unfence %s %s\" to undo this.", report->cluster, name);
    } else if (record_find_hold(report->record, slot) != NULL) {
        report_hold(report, slot);
    } else if (node_repair(report->core, slot, &failure) != REPAIR_NONE) {
        report_repair(report, slot);
    } else if (is_dead(&status) || status.verdict == VERDICT_SUSPECT ||
               (seen == NULL && *find_complaint(report->core, slot) != '\0')) {
        report_unreachable(report, slot, &status);
    } else if (seen != NULL && should_stream && !status.streaming) {
        report_not_streaming(report, slot, seen);
    } else if (follow->failures > 0 && should_stream && core_is_waiting(report->core) &&
               strstr(report->core->reason, name) != NULL) {
        problem(report, LEVEL_ERROR, name, "the replication settings of %s could not be changed", name);
        cause(report, follow->text);
        hint(report, "Run \"pgregent check %s\", and correct the specification or the server.",
             report->cluster);
    } else if (seen != NULL && seen->replay_paused) {
        problem(report, LEVEL_WARNING, name, "WAL replay is paused on %s", name);
        hint(report, "Read the PostgreSQL log on %s. Restart it, or run: SELECT pg_wal_replay_resume()",
             name);
    }
    if (node->drained) {
        problem(report, LEVEL_NOTICE, name,
                "%s is drained: commits do not wait for it, and it is not promoted", name);
        hint(report, "Run \"pgregent node drain %s %s --undo\" to undo this.", report->cluster, name);
    }
    if (status.latest != NULL) {
        report_settings(report, slot, &status.latest->observation);
    }
}

/* --- Hooks */

static void report_hooks(struct report *report)
{
    const struct record *record = report->record;
    for (unsigned i = 0; i < record->n_ledger; i++) {
        const struct hook_result *hook = &record->ledger[i];
        bool routes_clients =
            hook->event == HOOK_SWITCH || hook->event == HOOK_RESUME || hook->event == HOOK_REPLICAS;
        /* Failed repairs are told with their node, and the other events of an earlier step are over. */
        bool is_current = routes_clients || hook->event == HOOK_NOTIFY || hook->event == HOOK_FENCE;
        if (hook->done || hook->attempts == 0 || hook->epoch != record->epoch || !is_current) {
            continue;
        }
        const char *last_line = strrchr(hook->output, '\n');
        problem(report, LEVEL_WARNING, *hook->node == '\0' ? NULL : hook->node,
                "hook %s failed for the event %s%s", hook->name, hook_event_names[hook->event],
                routes_clients ? ", so clients may reach the wrong server" : "");
        cause(report, last_line == NULL || last_line[1] == '\0' ? hook->output : last_line + 1);
        if (hook->final) {
            hint(report, "Fix the cause, then run \"pgregent hooks %s retry %s\".", report->cluster,
                 hook->name);
        }
        hint(report, "pgregent keeps retrying. Run \"pgregent hooks %s\" to see the attempts.",
             report->cluster);
    }
}

static bool has_errors_or_warnings(const struct report *report)
{
    return json_array_size(report->problems[LEVEL_ERROR]) + json_array_size(report->problems[LEVEL_WARNING]) >
           0;
}

json_t *problems_of_controllers(const struct diagnosis_input *input)
{
    json_t *problems = json_array();
    struct report report = {.raft = input->raft, .problems = {problems, problems, problems}};
    report_controllers(&report, input->self);
    return problems;
}

json_t *problems_find(const struct diagnosis_input *input, json_t *warnings)
{
    const struct core *core = input->core;
    const struct readiness *readiness = input->readiness;
    const struct record *record = &core->record;
    struct report report = {.core = core,
                            .record = record,
                            .raft = input->raft,
                            .writes = input->writes,
                            .cluster = core->cluster,
                            .problems = {json_array(), json_array(), json_array()},
                            .warnings = warnings};
    report_controllers(&report, input->self);
    if (!record->adopted) {
        problem(&report, LEVEL_WARNING, NULL, "%s is not adopted yet", core->cluster);
        cause(&report, find_obstacle(&report));
        hint(&report, "If this lasts, run \"pgregent check %s\".", core->cluster);
    }
    report_failover(&report, readiness);
    report_commits(&report);
    if (record->paused) {
        report_pause(&report);
    }
    for (uint32_t slot = 0; record->adopted && slot < NODES_MAX; slot++) {
        if (record->nodes[slot].spec.name[0] != '\0') {
            report_node(&report, slot);
        }
    }
    report_hooks(&report);
    /* Whatever else the leader is stuck on. */
    if (core->leads && core_is_waiting(core) && !report.is_reason_told && !has_errors_or_warnings(&report)) {
        problem(&report, LEVEL_NOTICE, NULL, "pgregent is waiting: %s", core->reason);
    }
    if (record->settings.forced[0] != '\0') {
        problem(&report, LEVEL_WARNING, NULL, "applied with --force: %s", record->settings.forced);
        hint(&report, "Correct the specification and run \"pgregent apply\" again.");
        list_as_warning(&report);
    }
    for (unsigned i = 0; i < readiness->n_warnings; i++) {
        const struct readiness_warning *warning = &readiness->warnings[i];
        json_t *list = report.problems[LEVEL_WARNING];
        problem_list_add(list, REPORT_WARNING, *warning->node == '\0' ? NULL : warning->node,
                         problem_borrow(&warning->problem));
        report.last = json_array_get(list, json_array_size(list) - 1);
        list_as_warning(&report);
    }
    for (int level = LEVEL_ERROR + 1; level < LEVEL_NR; level++) {
        (void)json_array_extend(report.problems[LEVEL_ERROR], report.problems[level]);
        json_decref(report.problems[level]);
    }
    return report.problems[LEVEL_ERROR];
}
