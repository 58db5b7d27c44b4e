/* What people and scripts see of a cluster: the record and the observations in the words of docs/reference/api.md.
 * Unknown is null. */
#include <stdlib.h>
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/problem_json.h"
#include "cluster/reasons.h"
#include "cluster/verdicts.h"
#include "controller/core/hold.h"
#include "controller/core/sites.h"
#include "controller/service/api/internal.h"

/* --- GET /v1/clusters/{cluster} */

static json_t *show_repair(const struct core *core, uint32_t slot)
{
    static const char *const names[] = {[REPAIR_WAITING] = "waiting",
                                        [REPAIR_RUNNING] = "running",
                                        [REPAIR_RETRYING] = "retrying",
                                        [REPAIR_FAILED] = "failed"};
    const char *failure;
    enum repair repair = node_repair(core, slot, &failure);
    return repair == REPAIR_NONE ? json_null() : json_string(names[repair]);
}

static json_t *show_node(const struct core *core, uint32_t slot)
{
    const struct node *node = &core->record.nodes[slot];
    struct node_status status;
    core_node_status(core, slot, &status);
    const struct observation *seen = status.latest == NULL ? NULL : &status.latest->observation;
    uint64_t lag_bytes;
    bool lag_is_known = node_lag(core, &status, &lag_bytes);
    uint64_t received = seen == NULL ? 0 : seen->in_recovery ? seen->receive_lsn : seen->position.lsn;
    return json_pack(
        "{s:s, s:s, s:i, s:s, s:s, s:o, s:o, s:o, s:o, s:b, s:b, s:b, s:b, s:s, s:o, s:o, s:b, s:o, s:b, s:b, s:s?}",
        "name", node->spec.name, "host", node->spec.host, "port", (int)node->spec.port, "role",
        node_role(core, slot, &status), "health", verdict_names[status.verdict], "timeline",
        seen == NULL ? json_null() : json_integer(seen->position.timeline), "receive_lsn", show_lsn(received),
        "replay_lsn", show_lsn(seen == NULL ? 0 : seen->position.lsn), "lag_bytes",
        lag_is_known ? json_integer((json_int_t)lag_bytes) : json_null(), "sync", status.synchronous,
        "reachable", status.verdict == VERDICT_UP, "streaming", status.streaming, "drained", node->drained,
        "duty", duty_names[node->duty], "duty_why", SHOW_TEXT(node->duty_why), "repair",
        show_repair(core, slot), "held", record_find_hold(&core->record, slot) != NULL, "site",
        SHOW_TEXT(node->spec.site), "delayed", core_keeps_delay(core, slot), "stalled",
        node_is_stalled(core, slot), "upstream",
        status.streaming && status.upstream < NODES_MAX ? core->record.nodes[status.upstream].spec.name
                                                        : NULL);
}

static json_t *show_rule(const struct record *record)
{
    const struct rule *rule = record_newest_rule(record);
    if (rule == NULL) {
        return json_null();
    }
    json_t *names = json_array();
    for (unsigned i = 0; i < rule->n_names; i++) {
        (void)json_array_append_new(names, json_string(record->nodes[rule->names[i]].spec.name));
    }
    char list[LIST_SIZE];
    const bool is_local = rule->acks == 0 || record_is_fallback(record, rule);
    return json_pack("{s:I, s:s, s:i, s:o, s:s, s:i, s:s}", "number", (json_int_t)rule->number, "method",
                     method_names[rule->method], "acks", (int)rule->acks, "names", names, "list",
                     rule_format(record, rule, list, sizeof list), "in_force", (int)record->n_rules, "site",
                     commit_site_names[is_local ? COMMIT_SITE_ANY : record->settings.commit_site]);
}

static bool is_last_run(const struct record *record, unsigned i)
{
    for (unsigned j = 0; j < record->n_ledger; j++) {
        int64_t later_ms = record->ledger[j].time_ms - record->ledger[i].time_ms;
        if (strcmp(record->ledger[j].name, record->ledger[i].name) == 0 &&
            (later_ms > 0 || (later_ms == 0 && j > i))) {
            return false;
        }
    }
    return true;
}

static json_t *show_last_hooks(const struct api_source *source, const struct record *record)
{
    json_t *hooks = json_array();
    for (unsigned i = 0; i < record->n_ledger; i++) {
        const struct hook_result *hook = &record->ledger[i];
        if (is_last_run(record, i)) {
            (void)json_array_append_new(hooks,
                                        json_pack("{s:s, s:s, s:i, s:s}", "name", hook->name, "event",
                                                  hook_event_names[hook->event], "epoch", (int)hook->epoch,
                                                  "state", hook_state(source, record, hook)));
        }
    }
    return hooks;
}

/* No check of the controllers can see this, because they may not read the standbys' passfile. */
static void consider_lockout(const struct reconciler_report *report, struct readiness *readiness)
{
    JSON_EACH (element, report->problems) {
        const struct problem problem = problem_decode(element);
        if (strcmp(problem.code, REASON_REPLICATION_LOGIN_FAILS) == 0) {
            readiness_set_obstacle(readiness, READINESS_LIMITED, problem);
        }
    }
}

/* A leader that wakes from a stall takes a moment to learn that it was replaced. */
static void read_raft(const struct api_source *source, struct raftlog_status *ret_raft)
{
    unsigned n_voters, n_up;
    source->raft(source->data, ret_raft);
    count_voters(ret_raft, &n_voters, &n_up);
    if (ret_raft->is_leader && 2 * n_up <= n_voters) {
        ret_raft->leader_id = 0;
    }
}

static void read_readiness(const struct api_source *source, const struct core *core,
                           const struct reconciler_report *report, struct readiness *ret)
{
    (void)memset(ret, 0, sizeof *ret);
    if (source->readiness != NULL) {
        source->readiness(source->data, core, ret);
    } else {
        readiness_ask_core(core, ret);
    }
    struct raftlog_status raft;
    read_raft(source, &raft);
    if (ret->is_ready && raft.leader_id == 0) {
        readiness_set_obstacle(
            ret, READINESS_BLOCKED,
            PROBLEM(.code = REASON_NO_LEADER, .message = "the controllers have no leader"));
    }
    if (ret->is_ready) {
        consider_lockout(report, ret);
    }
    if (ret->state == READINESS_READY && *report->failover_doubt.code != '\0') {
        ret->state = READINESS_LIMITED;
        ret->obstacle = report->failover_doubt;
    }
}

static json_t *show_problem(struct problem problem)
{
    return problem.message == NULL || *problem.message == '\0' ? json_null() : problem_encode(problem);
}

static json_t *show_ready(const struct readiness *readiness)
{
    return json_pack("{s:b, s:o, s:s, s:o}", "ready", readiness->is_ready, "reason",
                     SHOW_TEXT(readiness->reason), "state", readiness_state_names[readiness->state],
                     "problem", show_problem(problem_borrow(&readiness->obstacle)));
}

static json_t *show_nodes(const struct core *core)
{
    json_t *nodes = json_array();
    for (uint32_t slot = 0; slot < NODES_MAX; slot++) {
        if (core->record.nodes[slot].spec.name[0] != '\0') {
            (void)json_array_append_new(nodes, show_node(core, slot));
        }
    }
    return nodes;
}

static json_t *show_pause(const struct core *core)
{
    const struct record *record = &core->record;
    return !record->paused
               ? json_null()
               : json_pack("{s:o, s:o, s:o, s:o}", "reason", SHOW_TEXT(record->pause_reason), "operator",
                           SHOW_TEXT(record->pause_operator), "since", report_time(record->pause_time_ms),
                           "until", report_time(pause_end_ms(core)));
}

static json_t *show_writes(const struct writes *writes)
{
    bool is_known = writes->has_setting;
    return json_pack(
        "{s:b, s:o, s:o, s:o, s:o, s:o}", "open_sessions_commit", writes->spares_sessions, "accepted",
        writes->state == WRITES_UNKNOWN ? json_null() : json_boolean(writes->state == WRITES_ACCEPTED),
        "reason", SHOW_TEXT(writes->reason), "since", report_time(writes->since_ms),
        "synchronous_standby_names",
        is_known ? fields_encode_text(writes->standby_names, LIST_SIZE) : json_null(), "acks",
        is_known ? json_integer(writes->acks) : json_null());
}

json_t *show_cluster(struct api *api, const struct core *core, uint64_t since_ms, json_t *gauges)
{
    const struct api_source *source = &api->source;
    const struct record *record = &core->record;
    uint32_t primary = record_acting_primary(record);
    struct raftlog_status raft;
    struct readiness readiness;
    struct writes writes;
    struct members members;
    struct reconciler_report report;
    read_raft(source, &raft);
    reports_collect(source, core, since_ms, &report);
    read_readiness(source, core, &report, &readiness);
    writes_judge(core, &writes);
    read_members(source, &members);
    const json_t *takeover = read_memo(source, core->cluster, TAKEOVER_MEMO);
    const struct diagnosis_input input = {.core = core,
                                          .raft = &raft,
                                          .members = &members,
                                          .readiness = &readiness,
                                          .writes = &writes,
                                          .takeover = takeover,
                                          .is_stopped = reports_show_stop(core, &report),
                                          .reported_problems = report.problems,
                                          .reported_nodes = report.nodes};
    json_t *warnings = json_array(), *problems = problems_find(&input, warnings);
    json_t *cluster = json_pack(
        "{s:s, s:i, s:i, s:s, s:s?, s:o, s:I, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:b, s:o, s:o, s:o}",
        "cluster", core->cluster, "epoch", (int)record->epoch, "committed_epoch",
        (int)record->committed_epoch, "phase", phase_of(core, readiness.is_ready), "primary",
        primary == NO_NODE ? NULL : record->nodes[primary].spec.name, "leader",
        member_name(source, raft.leader_id), "term", (json_int_t)raft.term, "rule", show_rule(record),
        "failover_ready", show_ready(&readiness), "nodes", show_nodes(core), "hooks",
        show_last_hooks(source, record), "recovery", show_last_recovery(record), "warnings", warnings,
        "writes", show_writes(&writes), "busy", is_busy(core), "pause", show_pause(core), "problems",
        problems, "controllers", show_controllers(source, &raft));
    (void)json_object_set_new(cluster, "poolers", show_poolers(source, core));
    sites_report(&input, &report);
    reports_merge(core, &report, cluster, gauges);
    (void)json_object_set_new(cluster, "verdicts", verdicts_judge(cluster));
    report_release(&report);
    return cluster;
}

json_t *show_causes(struct api *api, const struct core *core, const json_t *findings)
{
    struct members members;
    read_members(&api->source, &members);
    json_t *cluster = show_cluster(api, core, 0, NULL);
    json_t *causes = findings_group(&(struct diagnosis_input){.core = core, .members = &members},
                                    json_object_get(cluster, "problems"), findings);
    json_decref(cluster);
    return causes;
}

char *api_describe(struct api *api, const struct core *core)
{
    json_t *json = show_cluster(api, core, 0, NULL);
    char *text = json == NULL ? NULL : json_dumps(json, JSON_COMPACT);
    json_decref(json);
    return text;
}

static void answer_cluster(struct exchange *exchange)
{
    if (exchange_has_cluster(exchange)) {
        answer_json(exchange, 200,
                    show_cluster(exchange->api, exchange_cluster(exchange), exchange->since_ms, NULL));
    }
}

static void answer_clusters(struct exchange *exchange)
{
    const struct core *cores[CLUSTERS_SHOWN_MAX];
    const struct api_source *source = &exchange->api->source;
    unsigned n = source->clusters(source->data, cores, CLUSTERS_SHOWN_MAX);
    if (n == 0 && exchange_is_too_early(exchange, "of any cluster")) {
        return;
    }
    json_t *clusters = json_array();
    for (unsigned i = 0; i < n && i < CLUSTERS_SHOWN_MAX; i++) {
        (void)json_array_append_new(clusters,
                                    show_cluster(exchange->api, cores[i], exchange->since_ms, NULL));
    }
    answer_json(exchange, 200, clusters);
}

void view_clusters(struct exchange *exchange)
{
    enum { FRESH_MS = 7000, PER_CLUSTER_MS = 1000, PATIENCE_MS = 1500 };
    const struct api_source *source = &exchange->api->source;
    const struct core *cores[CLUSTERS_SHOWN_MAX];
    const bool is_one = *exchange->cluster != '\0';
    const uint64_t round_ms =
        is_one ? 0 : (uint64_t)source->clusters(source->data, cores, CLUSTERS_SHOWN_MAX) * PER_CLUSTER_MS;
    if (argument_is_true(exchange, "fresh")) {
        refresh_then(exchange, round_ms > FRESH_MS ? round_ms : FRESH_MS, PATIENCE_MS,
                     is_one ? answer_cluster : answer_clusters);
    } else {
        (is_one ? answer_cluster : answer_clusters)(exchange);
    }
}

/* What each controller says of each node. */
static json_t *show_evidence(struct api *api, const struct core *core)
{
    json_t *evidence = json_array();
    for (unsigned c = 0; c < core->n_controllers; c++) {
        for (uint32_t slot = 0; slot < NODES_MAX; slot++) {
            const struct opinion *opinion = &core->opinions[c][slot];
            if (core->record.nodes[slot].spec.name[0] != '\0' && opinion->at_ms != 0) {
                (void)json_array_append_new(evidence,
                                            json_pack("{s:o, s:s, s:s, s:o, s:o, s:I}", "controller",
                                                      member_name(&api->source, core->controllers[c]), "node",
                                                      core->record.nodes[slot].spec.name, "health",
                                                      verdict_names[opinion->verdict], "reason_code",
                                                      SHOW_TEXT(opinion->reason_code), "message",
                                                      SHOW_TEXT(opinion->message), "age_ms",
                                                      (json_int_t)(core->now_ms - opinion->at_ms)));
            }
        }
    }
    return evidence;
}

/* Of a forced failover to @wanted. */
static json_t *show_price(const struct core *core, uint32_t wanted)
{
    char loss[TEXT_SIZE], kept[LSN_TEXT_SIZE];
    (void)lsn_format(core_loss_bound(core, wanted, loss, sizeof loss), kept, sizeof kept);
    return json_pack("{s:o, s:s}", "loses", SHOW_TEXT(loss), "keeps", kept);
}

/* The same, by the node that it is to lead to. */
static json_t *show_prices(const struct core *core)
{
    json_t *prices = json_object();
    for (uint32_t slot = 0; slot < NODES_MAX; slot++) {
        if (core->record.nodes[slot].spec.name[0] != '\0') {
            (void)json_object_set_new(prices, core->record.nodes[slot].spec.name, show_price(core, slot));
        }
    }
    return prices;
}

void view_explanation(struct exchange *exchange)
{
    const struct core *core = exchange_cluster(exchange);
    json_t *cluster = show_cluster(exchange->api, core, 0, NULL), *price = show_price(core, NO_NODE);
    answer_json(exchange, 200,
                json_pack("{s:s, s:s, s:o, s:o, s:b, s:O, s:O, s:O, s:o, s:o}", "cluster", core->cluster,
                          "phase", json_text_at(cluster, "phase"), "reason", SHOW_TEXT(core->reason),
                          "problem", show_problem(core_reason(core)), "waiting", core_is_waiting(core),
                          "failover_ready", json_object_get(cluster, "failover_ready"),
                          "forced_failover_loses", json_object_get(price, "loses"), "forced_failover_keeps",
                          json_object_get(price, "keeps"), "forced_failover_to", show_prices(core),
                          "evidence", show_evidence(exchange->api, core)));
    json_decref(price);
    json_decref(cluster);
}

void view_specification(struct exchange *exchange)
{
    const struct core *core = exchange_cluster(exchange);
    char revision[REVISION_SIZE], *text = specification_text(&exchange->api->source, core, revision);
    answer_json(exchange, 200,
                json_pack("{s:s, s:I, s:s, s:s}", "cluster", core->cluster, "version",
                          (json_int_t)core->record.version, "revision", revision, "specification", text));
    free(text);
}
