#include "controller/diagnosis/problems.h"

#include <string.h>

#include "base/fields.h"
#include "base/json_each.h"
#include "controller/diagnosis/internal.h"

static void report_pause(struct report *report)
{
    const struct record *record = report->record;
    char text[PHRASE_SIZE];
    problem_list_add(
        report->problems, REPORT_WARNING, NULL,
        PROBLEM(.code = REASON_CLUSTER_PAUSED,
                .message = PHRASE("paused%s%s%s%s: %s", *record->pause_operator == '\0' ? "" : " by ",
                                  record->pause_operator, record->pause_time_ms == 0 ? "" : " at ",
                                  record->pause_time_ms == 0 ? "" : UTC(record->pause_time_ms),
                                  record->pause_reason),
                .detail = record->pause_for_ms == 0
                              ? "Nothing fails over or is repaired. The pause has no end time."
                              : PHRASE("Nothing fails over or is repaired until the pause ends at %s.",
                                       UTC(pause_end_ms(report->core))),
                .hint = PHRASE("Run \"pgregent resume %s\" to end it now.", report->cluster)));
    (void)text_format(text, sizeof text, "paused: %s", record->pause_reason);
    (void)json_array_append_new(report->warnings, fields_encode_text(text, sizeof text));
}

static bool has_errors_or_warnings(const struct report *report)
{
    JSON_EACH (problem, report->problems) {
        if (problem_level(problem) != REPORT_NOTICE) {
            return true;
        }
    }
    return false;
}

/* Whatever else the leader is stuck on. */
static void report_waiting(struct report *report)
{
    const struct core *core = report->core;
    const struct problem reason = core_reason(core);
    /* The core leaves out a drained standby that still acknowledges. report_commits() goes by the primary. */
    const bool is_moot = strcmp(reason.code, REASON_COMMITS_WAITING) == 0;
    if (core->leads && core_is_waiting(core) && !is_moot && !report->is_reason_told &&
        !has_errors_or_warnings(report)) {
        problem_list_add(report->problems, REPORT_NOTICE, NULL,
                         PROBLEM(.code = REASON_LEADER_WAITING, .subject = reason.subject,
                                 .message = PHRASE("pgregent is waiting: %s", reason.message),
                                 .detail = reason.detail, .hint = reason.hint));
    }
}

static void report_readiness(struct report *report)
{
    const struct readiness *readiness = report->input->readiness;
    for (unsigned i = 0; i < readiness->n_warnings; i++) {
        const struct readiness_warning *warning = &readiness->warnings[i];
        const bool is_outage = strcmp(warning->problem.code, REASON_CLIENTS_REFUSED) == 0;
        problem_list_add(report->problems, is_outage ? REPORT_ERROR : REPORT_WARNING,
                         *warning->node == '\0' ? NULL : warning->node, problem_borrow(&warning->problem));
        (void)json_object_set_new(json_array_get(report->problems, json_array_size(report->problems) - 1),
                                  "measured", problem_show_time(warning->measured_ms));
        list_as_warning(report);
    }
}

static unsigned count_nodes(const struct record *record)
{
    unsigned n = 0;
    for (uint32_t slot = 0; slot < NODES_MAX; slot++) {
        n += record->nodes[slot].spec.name[0] != '\0';
    }
    return n;
}

static void report_cluster(struct report *report)
{
    const struct record *record = report->record;
    if (!record->adopted) {
        report_because(report, REPORT_WARNING, NULL,
                       PROBLEM(.code = "not_adopted",
                               .message = PHRASE("%s is not adopted yet", report->cluster),
                               .hint = PHRASE("If this lasts, run \"pgregent check %s\".", report->cluster)),
                       report_obstacle(report));
    }
    report_failover(report);
    report_commits(report);
    if (record->paused) {
        report_pause(report);
    }
    report_obstacles(report);
    report_nodes(report);
    report_hooks(report);
    report_waiting(report);
    if (record->settings.forced[0] != '\0') {
        const bool is_alone = count_nodes(record) == 1; /* `init` forces that specification itself. */
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "specification_forced",
                    .message = is_alone
                                   ? PHRASE("%s has only one node, so it cannot fail over", report->cluster)
                                   : PHRASE("applied with --force: %s", record->settings.forced),
                    .hint =
                        is_alone
                            ? "Run \"pgregent join\" on another host, or add a standby to the specification."
                            : "Correct the specification and run \"pgregent apply -f FILE\" again."));
        list_as_warning(report);
    }
    report_readiness(report);
}

/* It replaces all other problems, whose hints would have an operator work against the new group. */
static void report_takeover(struct report *report)
{
    const char *name =
        nodes_find_taken_over(report->core, report->input->raft->group, report->input->takeover);
    if (name == NULL) {
        return;
    }
    (void)json_array_clear(report->problems);
    problem_list_add(
        report->problems, REPORT_ERROR, NULL,
        PROBLEM(.code = REASON_TAKEN_OVER, .subject = name,
                .message = PHRASE("another site has taken over: %s obeys a new group of controllers", name),
                .detail = "This is the view of the old group. What its primary commits now will be lost.",
                .hint = "Run \"pgregent invite\" on the host that took over, and \"pgregent join\" with that "
                        "token on each host here."));
}

json_t *problems_find(const struct diagnosis_input *input, json_t *warnings)
{
    struct report report = {.input = input,
                            .core = input->core,
                            .record = &input->core->record,
                            .cluster = input->core->cluster,
                            .problems = json_array(),
                            .warnings = warnings};
    report_controllers(&report);
    const size_t n_of_controllers = json_array_size(report.problems);
    report_cluster(&report);
    /* "warnings" keeps what it has always had, such as the pause behind a stop. */
    while (input->is_stopped && json_array_size(report.problems) > n_of_controllers) {
        (void)json_array_remove(report.problems, n_of_controllers);
    }
    (void)json_array_extend(report.problems, input->reported_problems);
    report_sites(&report);
    report_hosts(&report);
    report_takeover(&report);
    JSON_EACH (
        problem,
        report.problems) { /* The others come from the probes and the cluster state, as they are now. */
        char now[CLOCK_TEXT_SIZE];
        if (!json_is_string(json_object_get(problem, "measured"))) {
            (void)json_object_set_new(problem, "measured",
                                      json_string(clock_format(input->core->wall_ms, now, sizeof now)));
        }
    }
    json_t *grouped = problems_group(input, report.problems);
    json_decref(report.problems);
    return grouped;
}
