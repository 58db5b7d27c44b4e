/* What the reconcilers report, merged into a cluster's status and into the metrics. */
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/problem_json.h"
#include "cluster/reasons.h"
#include "controller/service/api/internal.h"

void reports_collect(const struct api_source *source, const struct core *core, uint64_t since_ms,
                     struct reconciler_report *ret)
{
    report_init(ret);
    ret->since_ms = since_ms;
    if (source->report != NULL) {
        source->report(source->data, core, ret);
    }
}

bool reports_show_stop(const struct core *core, const struct reconciler_report *report)
{
    return core->record.paused &&
           json_is_null(json_object_get(json_object_get(report->members, "shutdown"), "failure"));
}

/* While the cluster is stopped on purpose, `resume` is not the remedy. */
static void show_as_stopped(const struct core *core, json_t *cluster, const json_t *shutdown)
{
    json_t *writes = json_object_get(cluster, "writes");
    if (!json_is_true(json_object_get(writes, "accepted"))) {
        const bool is_stopped = json_text_is(shutdown, "state", "stopped");
        (void)json_object_set_new(
            writes, "reason",
            is_stopped ? json_sprintf("the cluster was stopped; run \"pgregent start %s\"", core->cluster)
                       : json_sprintf("the cluster is %s", json_text_at(shutdown, "state")));
    }

    json_t *readiness = json_object_get(cluster, "failover_ready");
    if (strcmp(problem_decode(json_object_get(readiness, "problem")).code, REASON_CLUSTER_PAUSED) == 0) {
        const struct problem problem = {.code = "cluster_stopped",
                                        .message =
                                            PHRASE("the cluster is %s", json_text_at(shutdown, "state"))};
        (void)json_object_set_new(readiness, "problem", problem_encode(problem));
        (void)json_object_set_new(readiness, "reason", json_string(problem.message));
    }
}

void reports_merge(const struct core *core, const struct reconciler_report *report, json_t *cluster,
                   json_t *gauges)
{
    json_t *nodes = json_object_get(cluster, "nodes");
    if (reports_show_stop(core, report)) {
        show_as_stopped(core, cluster, json_object_get(report->members, "shutdown"));
    }
    (void)json_object_set(cluster, "measurements", report->measurements);
    /* A reconciler cannot replace a released member. */
    (void)json_object_update_missing(cluster, report->members);
    JSON_EACH (node, nodes) {
        (void)json_object_update_missing(node, json_object_get(report->nodes, json_text_at(node, "name")));
    }
    for (size_t i = 0; gauges != NULL && i < json_array_size(report->gauges); i++) {
        json_t *gauge = json_array_get(report->gauges, i);
        (void)json_object_set_new(gauge, "cluster", json_string(core->cluster));
        if (json_object_get(gauges, json_text_at(gauge, "name")) == NULL) {
            (void)json_object_set_new(gauges, json_text_at(gauge, "name"), json_array());
        }
        (void)json_array_append(json_object_get(gauges, json_text_at(gauge, "name")), gauge);
    }
}

void reports_add_findings(const struct api_source *source, const struct core *core, json_t *findings)
{
    struct reconciler_report report;
    reports_collect(source, core, 0, &report);
    (void)json_array_extend(findings, report.findings);
    report_release(&report);
}

static void write_gauge(FILE *out, const json_t *gauge)
{
    const char *name;
    json_t *value, *labels = json_object_get(gauge, "labels");
    (void)fprintf(out, "%s{cluster=\"%s\"", json_text_at(gauge, "name"), json_text_at(gauge, "cluster"));
    json_object_foreach(labels, name, value)
    {
        exposition_label(out, name, json_text_at(labels, name));
    }
    (void)fprintf(out, "} %.15g\n", json_number_value(json_object_get(gauge, "value")));
}

void reports_write_gauges(FILE *out, json_t *gauges)
{
    const char *name;
    json_t *samples;
    json_object_foreach(gauges, name, samples)
    {
        exposition_family(out, name, "gauge", json_text_at(json_array_get(samples, 0), "help"));
        JSON_EACH (sample, samples) {
            write_gauge(out, sample);
        }
    }
}
