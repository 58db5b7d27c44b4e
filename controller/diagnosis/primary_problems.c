/* Why there is no working primary, or why its commits wait or are less safe than specified. */
#include <stdio.h>
#include <string.h>

#include "base/units.h"
#include "controller/core/sites.h"
#include "controller/diagnosis/internal.h"

enum { BLOCKED_AFTER_MS = 5000 }; /* A step of a failover normally takes well under a second. */

/* --- Failover and switchover */

/* The nodes that are down, the primary first, joined by " or ". */
static char *name_dead_nodes(const struct report *report, char *ret_text, size_t size)
{
    *ret_text = '\0';
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        uint32_t slot = (report->record->primary + i) % NODES_MAX;
        if (*report_node_name(report, slot) != '\0' && node_is_down(report->core, slot)) {
            text_join(ret_text, size, " or ", report_node_name(report, slot));
        }
    }
    return ret_text;
}

static char *hint_at_blocked_failover(const struct report *report, char ret_hint[PHRASE_SIZE])
{
    char dead[PHRASE_SIZE / 2];
    if (report->record->paused) {
        return text_format(ret_hint, PHRASE_SIZE, "Run \"pgregent resume %s\".", report->cluster);
    }
    if (*name_dead_nodes(report, dead, sizeof dead) == '\0' || report->input->readiness->is_ready) {
        return text_format(ret_hint, PHRASE_SIZE,
                           "Run \"pgregent explain %s\" to see what each controller observes.",
                           report->cluster);
    }
    return text_format(
        ret_hint, PHRASE_SIZE,
        "Start %s. If that is impossible, run \"pgregent failover %s\"; add --accept-data-loss if "
        "it refuses.",
        dead, report->cluster);
}

static void report_recovery(struct report *report)
{
    const struct core *core = report->core;
    const struct recovery *recovery = &report->record->recovery;
    const bool is_failover = recovery->kind == RECOVERY_FAILOVER;
    const bool is_blocked = report->record->paused || report->input->raft->leader_id == 0 ||
                            core->now_ms - core->step_since_ms >= BLOCKED_AFTER_MS;
    const char *blocked = is_failover ? REASON_FAILOVER_BLOCKED : REASON_SWITCHOVER_BLOCKED;
    char hint[PHRASE_SIZE];
    report_because(
        report, is_blocked ? REPORT_ERROR : REPORT_NOTICE, NULL,
        PROBLEM(.code = is_blocked ? blocked : REASON_RECOVERY_RUNNING, .subject = recovery->old_primary_name,
                .message =
                    PHRASE("the %s %s %s is %s", recovery_title(recovery), recovery->restarts ? "of" : "from",
                           recovery->old_primary_name, is_blocked ? "blocked" : "in progress"),
                .hint = is_blocked && is_failover
                            ? hint_at_blocked_failover(report, hint)
                            : PHRASE("Follow it with \"pgregent status %s --wait\".", report->cluster)),
        *core->reason != '\0' ? report_obstacle(report) : PROBLEM(.message = recovery->cause));
}

static void report_unreplaced_primary(struct report *report)
{
    const struct readiness *readiness = report->input->readiness;
    const char *name = report_node_name(report, report->record->primary);
    const bool is_blocked = readiness->state == READINESS_BLOCKED;
    char hint[PHRASE_SIZE];
    report_because(report, REPORT_ERROR, name,
                   PROBLEM(.code = is_blocked ? REASON_FAILOVER_BLOCKED : REASON_FAILOVER_PENDING,
                           .subject = name,
                           .message = PHRASE("failover %s: primary %s has not been replaced",
                                             is_blocked ? "is blocked" : "has not started", name),
                           .hint = hint_at_blocked_failover(report, hint)),
                   *report->core->reason != '\0' || !is_blocked ? report_obstacle(report)
                                                                : problem_borrow(&readiness->obstacle));
}

void report_failover(struct report *report)
{
    const struct record *record = report->record;
    if (record_is_unsettled(record)) {
        report_recovery(report);
    } else if (record->adopted && record->primary < NODES_MAX &&
               node_is_down(report->core, record->primary)) {
        report_unreplaced_primary(report);
    }
}

/* --- Commits */

static void report_shortage(struct report *report, const char *primary, const struct rule *rule)
{
    const struct record *record = report->record;
    const char *where = record_is_degraded(record, rule) ? "" : settings_elsewhere(&record->settings);
    char detail[PHRASE_SIZE], after[UNITS_TEXT_SIZE];
    if (record->settings.on_shortage == ON_SHORTAGE_BLOCK) {
        (void)snprintf(detail, sizeof detail,
                       "With on_shortage: block, commits wait until a standby is back.");
    } else if (record->paused || report->input->raft->leader_id == 0) {
        (void)snprintf(detail, sizeof detail, "pgregent cannot switch to %s %s.",
                       where[0] == '\0' ? "asynchronous commits" : "local standbys",
                       record->paused ? "while the cluster is paused" : "without a leader");
    } else {
        (void)snprintf(detail, sizeof detail,
                       "With on_shortage: degrade, commits stop waiting for missing standbys %s %s.",
                       where[0] == '\0' ? "after" : "within",
                       duration_format(record->settings.degrade_after_ms, after, sizeof after));
    }
    problem_list_add(
        report->problems, REPORT_ERROR, primary,
        PROBLEM(.code = REASON_COMMITS_WAITING, .subject = primary,
                .message = PHRASE("%s has too few synchronous standbys%s to commit", primary, where),
                .detail = detail,
                .hint =
                    report->input->raft->leader_id == 0
                        ? "Bring a standby back. If none can return, see docs/without-pgregent.md."
                    : where[0] != '\0'
                        ? "Bring one back, or set durability.site to any and run \"pgregent apply -f FILE\"."
                        : "Bring a standby back, or lower durability.acks and run \"pgregent apply -f FILE\"."));
}

static void report_degraded(struct report *report, const char *primary, const struct rule *rule)
{
    const struct record *record = report->record;
    problem_list_add(
        report->problems, REPORT_WARNING, primary,
        PROBLEM(.code = REASON_REPLICATION_DEGRADED, .subject = primary,
                .message = PHRASE("degraded: commits on %s wait for %u standby%s instead of %u", primary,
                                  rule->acks, rule->acks == 1 ? "" : "s", record->settings.acks),
                .detail = PHRASE("This began at %s.%s", UTC(record->short_since_ms),
                                 rule->acks == 0
                                     ? " If the primary is lost now, acknowledged commits are lost with it."
                                     : ""),
                .hint = "Bring a standby back. pgregent makes it synchronous when it has caught up."));
    list_as_warning(report);
}

static void report_fallback(struct report *report, const char *primary)
{
    problem_list_add(
        report->problems, REPORT_WARNING, primary,
        PROBLEM(.code = REASON_REPLICATION_DEGRADED, .subject = primary,
                .message = PHRASE("degraded: commits on %s rely on a standby in its own site", primary),
                .detail = PHRASE(
                    "This began at %s. If that site is lost, acknowledged commits may be lost with it.",
                    UTC(report->record->short_since_ms)),
                .hint =
                    "Bring back a standby in another site. pgregent makes it synchronous when it has caught up."));
    list_as_warning(report);
}

static void report_changed_list(struct report *report, const char *primary, const struct rule *rule)
{
    const struct writes *writes = report->input->writes;
    const struct record *record = report->record;
    char list[LIST_SIZE];
    /* A change passes through a moment in which the two differ. */
    bool is_settled = record->n_rules == 1 && !record_is_recovering(record) &&
                      report->core->now_ms - report->core->rules_since_ms >= BLOCKED_AFTER_MS;
    if (!is_settled || !writes->has_setting ||
        strcmp(writes->standby_names, rule_format(record, rule, list, sizeof list)) == 0) {
        return;
    }
    problem_list_add(
        report->problems, REPORT_WARNING, primary,
        PROBLEM(.code = "standby_names_changed", .subject = primary,
                .message = PHRASE("synchronous_standby_names on %s was changed outside pgregent", primary),
                .detail = TEXT("It should be '%s'.", list),
                .hint = PHRASE(record->paused ? "pgregent restores it after \"pgregent resume %s\"."
                                              : "If it is not restored, run \"pgregent check %s\".",
                               report->cluster)));
}

void report_commits(struct report *report)
{
    const struct record *record = report->record;
    const struct rule *rule = record_newest_rule(record);
    const char *primary = report_node_name(report, record_acting_primary(record));
    if (rule == NULL) {
        return;
    }
    if (report->input->writes->is_short_of_standbys) {
        report_shortage(report, primary, rule);
    }
    if (record->short_since_ms != 0 && rule->acks < record->settings.acks) {
        report_degraded(report, primary, rule);
    } else if (record->short_since_ms != 0) {
        report_fallback(report, primary);
    }
    report_changed_list(report, primary, rule);
    if (record->n_unrevoked > 0) {
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "former_primary_unfenced",
                    .message =
                        "after the forced failover, a former primary may still acknowledge commits that "
                        "will be lost",
                    .hint = PHRASE(
                        "Shut down the former primary. \"pgregent history %s\" names it. If it is gone for good, see docs/reference/sites.md.",
                        report->cluster)));
        list_as_warning(report);
    }
}
