/* What the reconcilers report, merged into a cluster's status and into the metrics. */
#include <string.h>

#include "controller/service/api/internal.h"

static void collect(const struct api_source *source, const struct core *core, struct reconciler_report *ret)
{
    report_init(ret);
    if (source->report != NULL) {
        source->report(source->data, core, ret);
    }
}

static const char *text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text == NULL ? "" : text;
}

static json_t *sort_by_level(const json_t *problems)
{
    static const char *const levels[] = {"error", "warning", "notice"};
    json_t *sorted = json_array();
    for (size_t level = 0; level < sizeof levels / sizeof levels[0]; level++) {
        for (size_t i = 0; i < json_array_size(problems); i++) {
            if (strcmp(text_of(json_array_get(problems, i), "level"), levels[level]) == 0) {
                (void)json_array_append(sorted, json_array_get(problems, i));
            }
        }
    }
    return sorted;
}

/* While the cluster is stopped on purpose, servers that are down are no problem, and `resume` is not the remedy. */
static void show_as_stopped(const struct diagnosis_input *input, json_t *cluster, const json_t *shutdown)
{
    const struct core *core = input->core;
    json_t *writes = json_object_get(cluster, "writes");
    if (!json_is_true(json_object_get(writes, "accepted"))) {
        const bool is_stopped = strcmp(text_of(shutdown, "state"), "stopped") == 0;
        (void)json_object_set_new(
            writes, "reason",
            is_stopped ? json_sprintf("the cluster was stopped; run \"pgregent start %s\"", core->cluster)
                       : json_sprintf("the cluster is %s", text_of(shutdown, "state")));
    }
    (void)json_object_set_new(cluster, "problems", problems_of_controllers(input));
}

void reports_merge(const struct api_source *source, const struct diagnosis_input *input, json_t *cluster,
                   json_t *gauges)
{
    const struct core *core = input->core;
    struct reconciler_report report;
    collect(source, core, &report);
    const json_t *shutdown = json_object_get(report.members, "shutdown");
    if (core->record.paused && json_is_null(json_object_get(shutdown, "failure"))) {
        show_as_stopped(input, cluster, shutdown);
    }
    json_t *nodes = json_object_get(cluster, "nodes"), *problems = json_object_get(cluster, "problems");
    /* A reconciler cannot replace a released member. */
    (void)json_object_update_missing(cluster, report.members);
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_t *node = json_array_get(nodes, i);
        (void)json_object_update_missing(node, json_object_get(report.nodes, text_of(node, "name")));
    }
    (void)json_array_extend(problems, report.problems);
    (void)json_object_set_new(cluster, "problems", sort_by_level(problems));
    for (size_t i = 0; gauges != NULL && i < json_array_size(report.gauges); i++) {
        json_t *gauge = json_array_get(report.gauges, i);
        (void)json_object_set_new(gauge, "cluster", json_string(core->cluster));
        if (json_object_get(gauges, text_of(gauge, "name")) == NULL) {
            (void)json_object_set_new(gauges, text_of(gauge, "name"), json_array());
        }
        (void)json_array_append(json_object_get(gauges, text_of(gauge, "name")), gauge);
    }
    report_release(&report);
}

void reports_add_findings(const struct api_source *source, const struct core *core, json_t *findings)
{
    struct reconciler_report report;
    collect(source, core, &report);
    (void)json_array_extend(findings, report.findings);
    report_release(&report);
}

static void write_gauge(FILE *out, const json_t *gauge)
{
    const char *name;
    json_t *value, *labels = json_object_get(gauge, "labels");
    (void)fprintf(out, "%s{cluster=\"%s\"", text_of(gauge, "name"), text_of(gauge, "cluster"));
    json_object_foreach(labels, name, value)
    {
        exposition_label(out, name, text_of(labels, name));
    }
    (void)fprintf(out, "} %.15g\n", json_number_value(json_object_get(gauge, "value")));
}

void reports_write_gauges(FILE *out, json_t *gauges)
{
    const char *name;
    json_t *samples;
    json_object_foreach(gauges, name, samples)
    {
        exposition_family(out, name, "gauge", text_of(json_array_get(samples, 0), "help"));
        for (size_t i = 0; i < json_array_size(samples); i++) {
            write_gauge(out, json_array_get(samples, i));
        }
    }
}
