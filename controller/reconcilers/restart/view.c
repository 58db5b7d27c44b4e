#include "controller/reconcilers/restart/view.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/fields.h"
#include "base/json_each.h"
#include "cluster/reasons.h"
#include "controller/reconcilers/restart/plan.h"

enum { FAILURE_SHOWN_MS = 24 * 3600 * 1000 };

json_t *restart_split_names(const char *names)
{
    json_t *list = json_array();
    for (size_t length; *names != '\0'; names += length + (names[length] == ',')) {
        length = strcspn(names, ",");
        (void)json_array_append_new(list, json_stringn(names, length));
    }
    return list;
}

/* --- Pending restarts */

static const char *pending_of(const struct core *core, uint32_t node)
{
    struct node_status status;
    core_node_status(core, node, &status);
    return status.latest != NULL && status.verdict == VERDICT_UP ? status.latest->observation.pending_restart
                                                                 : "";
}

static void report_pending(const struct core *core, struct reconciler_report *report)
{
    char nodes[NODES_MAX * (NAME_SIZE + 2)] = "", settings[2 * TEXT_SIZE] = "";
    json_t *seen = json_object();
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const char *node = core->record.nodes[i].spec.name;
        if (*node == '\0') {
            continue;
        }
        json_t *names = restart_split_names(pending_of(core, i));
        JSON_EACH (name, names) {
            if (json_object_get(seen, json_string_value(name)) == NULL) {
                (void)json_object_set(seen, json_string_value(name), name);
                text_join(settings, sizeof settings, ", ", json_string_value(name));
            }
        }
        if (json_array_size(names) > 0) {
            text_join(nodes, sizeof nodes, ", ", node);
        }
        report_gauge(report, "pgregent_node_pending_restart",
                     "1 if a changed setting waits for a restart of the node.",
                     json_pack("{s:s}", "node", node), json_array_size(names) > 0);
        report_node_member(report, node, "pending_restart", names);
    }
    json_decref(seen);
    if (*nodes != '\0' && core->record.restart.phase == RESTART_NONE) {
        problem_list_add(report->problems, REPORT_NOTICE, NULL,
                         PROBLEM(.code = "restart_pending",
                                 .message = TEXT("a restart of %s is pending, for %s", nodes, settings),
                                 .hint = PHRASE("Run \"pgregent restart %s --pending\".", core->cluster)));
    }
}

/* --- The rolling restart */

static json_t *describe_restart(const struct restart *restart, const char *node)
{
    const bool runs = restart->phase != RESTART_NONE;
    const char *state = runs                          ? "running"
                        : restart->failure[0] != '\0' ? "failed"
                        : restart->is_cancelled       ? "cancelled"
                                                      : "done";
    char time[CLOCK_TEXT_SIZE];
    json_t *steps = json_array();
    for (unsigned i = 0; i < restart->n_steps; i++) {
        (void)json_array_append_new(steps, fields_encode_optional(restart->steps[i].node));
    }
    return json_pack(
        "{s:I, s:s, s:o, s:o, s:I, s:s?, s:s?, s:o, s:s}", "id", (json_int_t)restart->id, "state", state,
        "operator", fields_encode_text(restart->operator_name, sizeof restart->operator_name), "steps", steps,
        "done", (json_int_t)restart->n_done, "node", runs ? node : NULL, "phase",
        runs ? restart_phase_names[restart->phase] : NULL, "failure",
        fields_encode_optional(restart->failure), "time", clock_format(restart->time_ms, time, sizeof time));
}

static void report_held(const struct restart *restart, struct reconciler_report *report)
{
    char detail[2 * TEXT_SIZE] = "It still has to run:";
    for (enum limit i = 0; i < LIMIT_NR; i++) {
        long value;
        if (!plan_find_held(restart->held, i, &value)) {
            continue;
        }
        if (value < 0) {
            text_append(detail, sizeof detail, " ALTER SYSTEM RESET %s;", limit_names[i]);
        } else {
            text_append(detail, sizeof detail, " ALTER SYSTEM SET %s = %ld;", limit_names[i], value);
        }
    }
    problem_list_add(
        report->problems, REPORT_WARNING, restart->held_node,
        PROBLEM(.code = "restart_holds_limits", .subject = restart->held_node,
                .message =
                    PHRASE("postgresql.auto.conf on %s may have temporary values from the rolling restart",
                           restart->held_node),
                .detail = detail,
                .hint = "pgregent does that when the node is up and the cluster is not paused."));
}

static void report_restart(const struct core *core, const char *waits_for, struct reconciler_report *report)
{
    const struct restart *restart = &core->record.restart;
    const char *node = restart->n_done < restart->n_steps ? restart->steps[restart->n_done].node : "";
    report_member(report, "restart", restart->id == 0 ? json_null() : describe_restart(restart, node));
    report_gauge(report, "pgregent_restart_running", "1 during a rolling restart.", NULL,
                 restart->phase != RESTART_NONE);
    if (restart->phase != RESTART_NONE) {
        problem_list_add(
            report->problems, REPORT_NOTICE, node,
            PROBLEM(.code = REASON_RESTART_RUNNING, .subject = node,
                    .message = PHRASE("restarting %s (step %" PRIu32 " of %u)", node, restart->n_done + 1,
                                      restart->n_steps),
                    .detail = *waits_for == '\0' ? NULL : waits_for,
                    .hint = PHRASE(
                        "Follow it with \"pgregent status %s --wait\", or run \"pgregent restart %s --cancel\".",
                        core->cluster, core->cluster)));
        return;
    }
    if (restart->failure[0] != '\0' && !restart->is_cancelled &&
        core->wall_ms - restart->time_ms < FAILURE_SHOWN_MS) {
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "restart_failed",
                    .message = PHRASE("the rolling restart stopped after %" PRIu32 " of %u steps",
                                      restart->n_done, restart->n_steps),
                    .detail = restart->failure,
                    .hint = PHRASE(
                        "Fix the cause on every node that has it, then run \"pgregent restart %s\" again. With --cancel it dismisses this warning.",
                        core->cluster)));
    }
    if (restart->held[0] != '\0') {
        report_held(restart, report);
    }
}

/* --- The scheduled switchover */

static void report_schedule(const struct core *core, struct reconciler_report *report)
{
    const struct scheduled_switchover *schedule = &core->record.schedule;
    const bool is_pending = schedule_is_pending(schedule);
    char at[CLOCK_TEXT_SIZE];
    (void)clock_format(schedule->at_ms, at, sizeof at);
    report_gauge(report, "pgregent_switchover_scheduled_timestamp_seconds",
                 "When the scheduled switchover is due; 0 if there is none.", NULL,
                 is_pending ? (double)schedule->at_ms / 1000 : 0);
    report_member(report, "scheduled_switchover",
                  schedule->at_ms == 0
                      ? json_null()
                      : json_pack("{s:s, s:o, s:o, s:o}", "at", at, "to",
                                  fields_encode_optional(schedule->node), "operator",
                                  fields_encode_text(schedule->operator_name, sizeof schedule->operator_name),
                                  "failure", fields_encode_optional(schedule->failure)));
    if (is_pending) {
        problem_list_add(
            report->problems, REPORT_NOTICE, NULL,
            PROBLEM(.code = "switchover_scheduled", .subject = schedule->node,
                    .message = PHRASE("%s has scheduled a switchover to %s for %s", schedule->operator_name,
                                      schedule->node[0] == '\0' ? "the best standby" : schedule->node,
                                      UTC(schedule->at_ms)),
                    .hint = PHRASE("To cancel it, run \"pgregent switchover %s --cancel\".", core->cluster)));
    } else if (schedule->at_ms != 0 && core->wall_ms - schedule->at_ms < FAILURE_SHOWN_MS) {
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "switchover_dropped", .subject = schedule->node,
                    .message =
                        PHRASE("the switchover that was scheduled for %s was dropped", UTC(schedule->at_ms)),
                    .detail = schedule->failure,
                    .hint = PHRASE(
                        "Schedule it again, or dismiss this warning with \"pgregent switchover %s --cancel\".",
                        core->cluster)));
    }
}

void restart_report(const struct core *core, const char *waits_for, struct reconciler_report *report)
{
    report_restart(core, waits_for, report);
    report_pending(core, report);
    report_schedule(core, report);
}
