/* Prometheus text. Each metric is one line here, and appears once for each cluster or node there. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "cluster/verdicts.h"
#include "controller/core/sites.h"
#include "controller/service/api/feed_internal.h"
#include "controller/service/api/internal.h"

static void write_help(FILE *out, const char *name, const char *help)
{
    exposition_family(out, name, "gauge", help);
}

static unsigned count_connected(const struct raftlog_status *raft)
{
    unsigned n = 0;
    for (unsigned i = 0; i < raft->n_peers; i++) {
        n += raft->peers[i].connected;
    }
    return n;
}

static void write_controller(FILE *out, const struct raftlog_status *raft, const struct stream *stream)
{
    unsigned n_voters, n_up;
    count_voters(raft, &n_voters, &n_up);
    write_help(out, "pgregent_build_info", "Always 1. The labels give the release and its newest format.");
    (void)fprintf(out, "pgregent_build_info{format=\"%u\"", raft->release.format);
    exposition_label(out, "version", raft->release.version);
    (void)fputs("} 1\n", out);
    exposition_family(out, "pgregent_event_subscribers_dropped_total", "counter",
                      "Subscribers that were disconnected because they did not read.");
    (void)fprintf(out, "pgregent_event_subscribers_dropped_total %llu\n",
                  (unsigned long long)stream->n_dropped);
#define METRIC(name, help, value)                                                                            \
    write_help(out, name, help);                                                                             \
    (void)fprintf(out, "%s %.17g\n", name, (double)(value))

    METRIC("pgregent_leader", "1: this controller is the leader.", raft->is_leader);
    METRIC("pgregent_has_leader", "1: this controller knows a leader.", raft->leader_id != 0);
    METRIC("pgregent_term", "Raft term.", raft->term);
    METRIC("pgregent_commit_index", "Last committed entry of the Raft log.", raft->commit_index);
    METRIC("pgregent_applied_index", "Last entry applied to the cluster state.", raft->applied_index);
    METRIC("pgregent_connected_peers", "Controllers that this one is connected to.", count_connected(raft));
    METRIC("pgregent_controllers", "Voting controllers in the group.", n_voters);
    METRIC("pgregent_controllers_connected", "Voting controllers that this one reaches, itself included.",
           n_up);
    METRIC("pgregent_event_subscribers", "Subscribers to this controller's event stream.",
           stream->n_subscriptions);
    METRIC("pgregent_log_sync_max_seconds", "Longest write to disk in the last minute or two.",
           (double)raft->sync_max_us / 1e6);
    METRIC("pgregent_log_free_bytes", "Free space on the disk of the Raft log.", raft->free_bytes);
    METRIC("pgregent_certificate_expiry_timestamp_seconds", "When this controller's certificate expires.",
           (double)raft->certificate_expiry_ms / 1e3);
#undef METRIC
}

static unsigned count_failed_hooks(const struct api_source *source, const struct record *record)
{
    struct members members;
    read_members(source, &members);
    unsigned n = 0;
    for (unsigned i = 0; i < record->n_ledger; i++) {
        n += !record->ledger[i].done && hook_is_current(record, &members, &record->ledger[i]);
    }
    return n;
}

/* 0: there is none in the history. */
static double last_failover_seconds(const struct record *record)
{
    int64_t began_ms = 0;
    for (unsigned i = 0; i <= record->n_history; i++) {
        const struct recovery *recovery = i < record->n_history ? &record->history[i] : &record->recovery;
        began_ms = recovery->id != 0 && recovery->kind == RECOVERY_FAILOVER ? recovery->began_ms : began_ms;
    }
    return (double)began_ms / 1e3;
}

static void write_clusters(FILE *out, const struct api_source *source, const struct core *const *cores,
                           unsigned n)
{
#define METRIC(name, help, value)                                                                            \
    write_help(out, name, help);                                                                             \
    for (unsigned i = 0; i < n; i++) {                                                                       \
        const struct core *core = cores[i];                                                                  \
        const struct record *record = &core->record;                                                         \
        (void)fprintf(out, "%s{cluster=\"%s\"} %.17g\n", name, core->cluster, (double)(value));              \
        (void)record;                                                                                        \
    }

    METRIC("pgregent_epoch", "Current epoch; it increases with every change of primary.", record->epoch)
    METRIC("pgregent_recovering", "1: a failover or switchover is under way.", record_is_recovering(record))
    METRIC("pgregent_last_recovery", "Number of the last failover or switchover.", record->recovery.id)
    METRIC("pgregent_last_failover_timestamp_seconds", "When the last failover began; 0: none is on record.",
           last_failover_seconds(record))
    METRIC("pgregent_paused", "1: an operator has paused the cluster.", record->paused)
    METRIC("pgregent_acks", "How many standbys each commit waits for now.",
           record->n_rules == 0 ? 0 : record->rules[record->n_rules - 1].acks)
    METRIC(
        "pgregent_wanted_acks",
        "How many standbys each commit should wait for. The cluster is degraded if this exceeds pgregent_acks.",
        record->settings.acks)
    METRIC("pgregent_degraded", "1: commits wait for fewer standbys than specified, or for local ones.",
           record_is_degraded(record, record_newest_rule(record)))
    METRIC("pgregent_failed_hooks", "Hooks of the current epoch that have not succeeded.",
           count_failed_hooks(source, record))
#undef METRIC
}

/* NAN, which is left out: not known. */
static double lag_of(const struct core *core, const struct node_status *status)
{
    uint64_t bytes;
    return node_lag(core, status, &bytes) ? (double)bytes : NAN;
}

static void write_node(FILE *out, const char *metric, const char *cluster, const char *node, double value)
{
    if (!isnan(value)) {
        (void)fprintf(out, "%s{cluster=\"%s\",node=\"%s\"} %.17g\n", metric, cluster, node, value);
    }
}

static void write_nodes(FILE *out, const struct core *const *cores, unsigned n)
{
#define METRIC(metric, help, value)                                                                          \
    write_help(out, metric, help);                                                                           \
    for (unsigned i = 0; i < n * NODES_MAX; i++) {                                                           \
        const struct core *core = cores[i / NODES_MAX];                                                      \
        uint32_t slot = i % NODES_MAX;                                                                       \
        const char *node = core->record.nodes[slot].spec.name;                                               \
        struct node_status status;                                                                           \
        if (*node != '\0') {                                                                                 \
            core_node_status(core, slot, &status);                                                           \
            write_node(out, metric, core->cluster, node, (double)(value));                                   \
        }                                                                                                    \
    }

    METRIC("pgregent_node_up", "1: the node answers the controllers.", status.verdict == VERDICT_UP)
    METRIC("pgregent_node_primary", "1: the node is the primary.", slot == core->record.primary)
    METRIC("pgregent_node_synchronous", "1: the node is in the synchronous set.", status.synchronous)
    METRIC("pgregent_node_streaming", "1: the node streams from the primary.", status.streaming)
    METRIC("pgregent_node_delayed", "1: the node has a recovery_min_apply_delay.",
           core_keeps_delay(core, slot))
    METRIC("pgregent_node_lag_bytes", "WAL that the node has yet to replay.", lag_of(core, &status))
#undef METRIC
}

static unsigned count_problems(const json_t *cluster, const char *level)
{
    unsigned n = 0;
    JSON_EACH (problem, json_object_get(cluster, "problems")) {
        n += json_text_is(problem, "level", level);
    }
    return n;
}

/* -1: unknown, or the cluster has no frontends. */
static int judge_path(const json_t *status)
{
    const char *state = json_string_value(json_object_get(json_object_get(status, "path"), "state"));
    const json_t *accepted = json_object_get(json_object_get(status, "writes"), "accepted");
    if (state == NULL) {
        return -1;
    }
    if (json_is_false(accepted) || strcmp(state, "broken") == 0 || strcmp(state, "partial") == 0) {
        return 0;
    }
    return json_is_true(accepted) && strcmp(state, "working") == 0 ? 1 : -1;
}

static void write_verdicts(FILE *out, const json_t *statuses)
{
    write_help(out, "pgregent_verdict",
               "1 for the state that pgregent status gives each verdict, and 0 for the others.");
    JSON_EACH (status, statuses) {
        for (const char *const *subject = verdict_subjects; *subject != NULL; subject++) {
            const json_t *verdict = json_object_get(json_object_get(status, "verdicts"), *subject);
            for (const char *const *state = verdict_states; *state != NULL; state++) {
                (void)fprintf(out, "pgregent_verdict{cluster=\"%s\",verdict=\"%s\",state=\"%s\"} %d\n",
                              json_text_at(status, "cluster"), *subject, *state,
                              json_text_is(verdict, "state", *state));
            }
        }
    }
}

/* These come from the status itself, so that an alert and `pgregent status` agree. */
static void write_statuses(FILE *out, struct api *api, const struct core *const *cores, unsigned n)
{
    json_t *statuses = json_array(), *gauges = json_object();
    write_help(out, "pgregent_problems", "Problems that pgregent status lists, by level.");
    for (unsigned i = 0; i < n; i++) {
        json_t *status = show_cluster(api, cores[i], 0, gauges);
        (void)fprintf(out, "pgregent_problems{cluster=\"%s\",level=\"error\"} %u\n", cores[i]->cluster,
                      count_problems(status, "error"));
        (void)fprintf(out, "pgregent_problems{cluster=\"%s\",level=\"warning\"} %u\n", cores[i]->cluster,
                      count_problems(status, "warning"));
        (void)json_array_append_new(statuses, status == NULL ? json_null() : status);
    }
    write_verdicts(out, statuses);
    write_help(out, "pgregent_failover_ready",
               "1: if the primary fails now, it can be replaced without losing a commit.");
    for (unsigned i = 0; i < n; i++) {
        const json_t *readiness = json_object_get(json_array_get(statuses, i), "failover_ready");
        (void)fprintf(out, "pgregent_failover_ready{cluster=\"%s\"} %d\n", cores[i]->cluster,
                      json_is_true(json_object_get(readiness, "ready")));
    }
    write_help(out, "pgregent_writes_accepted", "1: the primary can commit. Absent while that is unknown.");
    for (unsigned i = 0; i < n; i++) {
        const json_t *accepted =
            json_object_get(json_object_get(json_array_get(statuses, i), "writes"), "accepted");
        if (json_is_boolean(accepted)) {
            (void)fprintf(out, "pgregent_writes_accepted{cluster=\"%s\"} %d\n", cores[i]->cluster,
                          json_is_true(accepted));
        }
    }
    write_help(out, "pgregent_path_working",
               "1: clients of the poolers reach a primary that commits. 0: some or all do not.");
    for (unsigned i = 0; i < n; i++) {
        int works = judge_path(json_array_get(statuses, i));
        if (works >= 0) {
            (void)fprintf(out, "pgregent_path_working{cluster=\"%s\"} %d\n", cores[i]->cluster, works);
        }
    }
    reports_write_gauges(out, gauges);
    json_decref(statuses);
    json_decref(gauges);
}

void metrics_show(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    const struct core *cores[CLUSTERS_SHOWN_MAX];
    unsigned n = source->clusters(source->data, cores, CLUSTERS_SHOWN_MAX);
    struct raftlog_status raft;
    char *text = NULL;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    if (out == NULL) {
        answer_error(exchange, ERR_NOMEM, NULL, NULL, "%s", error_text(ERR_NOMEM));
        return;
    }
    source->raft(source->data, &raft);
    write_controller(out, &raft, &exchange->api->stream);
    write_clusters(out, source, cores, n);
    write_nodes(out, cores, n);
    write_statuses(out, exchange->api, cores, n);
    counters_write(&source->feed->counters, source, out, cores, n);
    (void)fclose(out);
    answer_text(exchange, 200, text);
    free(text);
}
