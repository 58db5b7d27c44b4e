#include "controller/reconcilers/report.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/container.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/fields.h"
#include "base/problem_json.h"

enum { NOTED_AGE_MS = 60000 }; /* A caller who wants a new result is told if it gets one that is older. */

void report_init(struct reconciler_report *report)
{
    *report = (struct reconciler_report){.members = json_object(),
                                         .nodes = json_object(),
                                         .problems = json_array(),
                                         .findings = json_array(),
                                         .gauges = json_array(),
                                         .measurements = json_array()};
}

void report_release(struct reconciler_report *report)
{
    json_decref(report->members);
    json_decref(report->nodes);
    json_decref(report->problems);
    json_decref(report->findings);
    json_decref(report->gauges);
    json_decref(report->measurements);
}

void report_member(struct reconciler_report *report, const char *key, json_t *value)
{
    (void)json_object_set_new(report->members, key, value);
}

void report_node_member(struct reconciler_report *report, const char *node, const char *key, json_t *value)
{
    if (json_object_get(report->nodes, node) == NULL) {
        (void)json_object_set_new(report->nodes, node, json_object());
    }
    (void)json_object_set_new(json_object_get(report->nodes, node), key, value);
}

static void report_lateness(struct reconciler_report *report, const struct source *source,
                            const struct measurement *it)
{
    const char *last =
        it->taken_ms == 0 ? NULL : PHRASE("Its last result is from %s.", UTC(clock_to_wall_ms(it->taken_ms)));
    if (measurement_has_expired(it)) {
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "not_measured", .subject = source->subject,
                    .message = PHRASE("%s is overdue, so its result is unknown", source->what),
                    .detail = last,
                    .hint =
                        "Check the load and the log of the leading controller, and of the server concerned."));
    } else if (report->since_ms != 0 && last != NULL && it->taken_ms + NOTED_AGE_MS < report->since_ms) {
        problem_list_add(report->problems, REPORT_NOTICE, NULL,
                         PROBLEM(.code = "measurement_running", .subject = source->subject,
                                 .message = PHRASE("%s is being repeated", source->what), .detail = last,
                                 .hint = "Ask again in a moment."));
    }
}

bool report_measurement(struct reconciler_report *report, struct source source,
                        struct measurement *measurement)
{
    const bool is_current = measurement_is_current(measurement);
    const bool is_expected = measurement_is_scheduled(measurement) && !source.is_explained;
    if (report->since_ms > source.leeway_ms) {
        const int64_t waited_ms = measurement_ask(measurement, report->since_ms - source.leeway_ms);
        report->is_awaited |= is_expected && waited_ms >= 0 && (uint64_t)waited_ms < report->patience_ms;
    }
    if (is_expected) {
        report_lateness(report, &source, measurement);
    }
    (void)json_array_append_new(
        report->measurements,
        json_pack("{s:s, s:s?, s:s, s:s, s:o, s:o, s:s?}", "source", source.name, "subject", source.subject,
                  "description", source.what, "state", is_current ? "current" : "unknown", "time",
                  problem_show_time(measurement->taken_ms), "expires",
                  problem_show_time(measurement->taken_ms == 0 ? 0 : measurement_expiry_ms(measurement)),
                  "verdict", source.verdict));
    return is_current;
}

void report_date_problems(struct reconciler_report *report, size_t first)
{
    JSON_EACH (problem, report->problems) {
        const char *oldest = NULL;
        for (size_t i = first; i < json_array_size(report->measurements); i++) {
            const json_t *it = json_array_get(report->measurements, i);
            const char *subject = json_text_at(it, "subject"), *time = json_text_at(it, "time");
            const bool fits = *subject == '\0' || json_text_is(problem, "node", subject) ||
                              json_text_is(problem, "subject", subject);
            if (fits && json_text_is(it, "state", "current") &&
                (oldest == NULL || strcmp(time, oldest) < 0)) {
                oldest = time;
            }
        }
        if (json_object_get(problem, "measured") == NULL) {
            (void)json_object_set_new(problem, "measured",
                                      oldest != NULL ? json_string(oldest) : json_null());
        }
    }
}

void report_finding(struct reconciler_report *report, enum report_level level, struct problem problem)
{
    static const char *const level_names[] = {"error", "warning", "ok"};
    const bool has_detail = problem.detail != NULL && problem.detail[0] != '\0';
    char what[1024];
    (void)snprintf(what, sizeof what, "%s%s%s", problem.message, has_detail ? ": " : "",
                   has_detail ? problem.detail : "");
    json_t *json = problem_encode(problem);
    (void)json_object_update_new(json, json_pack("{s:s, s:n, s:o, s:O}", "level", level_names[level], "node",
                                                 "what", fields_encode_text(what, sizeof what), "mend",
                                                 json_object_get(json, "hint")));
    (void)json_array_append_new(report->findings, json);
}

void report_gauge(struct reconciler_report *report, const char *name, const char *help, json_t *labels,
                  double value)
{
    (void)json_array_append_new(report->gauges,
                                json_pack("{s:s, s:s, s:o, s:f}", "name", name, "help", help, "labels",
                                          labels == NULL ? json_object() : labels, "value", value));
}

const char *report_how_to_see_agent(void)
{
    return container_is_here() ? "See the log of its container"
                               : "Run \"systemctl status pgregent-agent\" on its host";
}

json_t *report_time(int64_t wall_ms)
{
    char text[CLOCK_TEXT_SIZE];
    return wall_ms == 0 ? json_null() : json_string(clock_format(wall_ms, text, sizeof text));
}
