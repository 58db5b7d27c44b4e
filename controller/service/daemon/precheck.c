#include "controller/service/daemon/precheck.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/core/status.h"
#include "controller/diagnosis/check/check.h"
#include "controller/reconcilers/drift/status.h"
#include "controller/reconcilers/restart/forecast.h"
#include "controller/reconcilers/restart/impact.h"
#include "controller/service/api/api.h"

struct precheck {
    struct precheck_options options;
    struct request request;
    requests_reply_cb done;
    void *ctx;
    unsigned pending;         /* The checks and the search for backups run at the same time. */
    struct finding *findings; /* Owned. NULL: not checked, because leadership was lost. */
    unsigned n_findings;
    nodeset backed_up; /* Standbys that are being backed up. */
    json_t *answer;    /* Of a dry run; else NULL. */
};

static const struct core *find_core(const struct precheck *precheck)
{
    return precheck->options.membership->is_stopping
               ? NULL
               : clusters_find(precheck->options.clusters, precheck->request.cluster);
}

static uint32_t find_target(const struct precheck *precheck, const struct core *core)
{
    uint32_t wanted = record_find(&core->record, precheck->request.node);
    return wanted != NO_NODE ? wanted : core_switchover_candidate(core, 0);
}

static void reply(struct precheck *precheck, int code, struct problem answer)
{
    precheck->done(precheck->ctx, code, answer);
    json_decref(precheck->answer);
    free(precheck->findings);
    free(precheck);
}

/* The first finding about @node with one of @effects. A node that does not answer is left to the core. */
static const struct finding *find_problem(const struct core *core, const struct finding *findings, unsigned n,
                                          uint32_t node, unsigned effects)
{
    for (unsigned i = 0; i < n; i++) {
        if ((findings[i].effects & effects) != 0 && !findings[i].is_silent &&
            record_find(&core->record, findings[i].node) == node) {
            return &findings[i];
        }
    }
    return NULL;
}

static const struct finding *find_unfitness(const struct core *core, const struct finding *findings,
                                            unsigned n, uint32_t node)
{
    /* Weak durability is an obstacle only if the switchover would introduce it. */
    bool is_durable = core->record.settings.acks > 0 &&
                      find_problem(core, findings, n, core->record.primary, EFFECT_NOT_DURABLE) == NULL;
    return find_problem(core, findings, n, node,
                        EFFECT_NO_SWITCHOVER_TO | (is_durable ? EFFECT_NOT_DURABLE : 0));
}

/* A switchover has to detach enough synchronous standbys from the old primary. */
static const struct finding *find_stuck_standby(const struct core *core, const struct finding *findings,
                                                unsigned n)
{
    const struct rule *rule = record_newest_rule(&core->record);
    const struct finding *first = NULL;
    nodeset usable = 0;
    for (uint32_t i = 0; rule != NULL && rule->acks > 0 && i < NODES_MAX; i++) {
        const struct finding *problem = (rule_members(rule) & NODE_BIT(i)) != 0
                                            ? find_problem(core, findings, n, i, EFFECT_NO_FREEZE)
                                            : NULL;
        usable |= problem == NULL ? NODE_BIT(i) : 0;
        first = first == NULL ? problem : first;
    }
    return first != NULL && !rule_is_blocked(rule, usable) ? first : NULL;
}

/* Returns true if @node is unfit to become the primary; @ret_why then says why. */
static bool is_unfit(const struct precheck *precheck, const struct core *core, const struct finding *findings,
                     unsigned n, uint32_t node, struct kept_problem *ret_why)
{
    const struct finding *finding = find_unfitness(core, findings, n, node);
    if (finding != NULL) {
        finding_to_problem(finding, core->cluster, ret_why);
        return true;
    }
    return reconcilers_bar_switchover(precheck->options.reconcilers, core, node, precheck->request.skip_hooks,
                                      ret_why);
}

/* A backup is no reason to take a standby that is in another site, shunned, or further behind. */
static bool is_as_good(const struct core *core, uint32_t node, uint32_t best)
{
    const struct node_spec *spec = &core->record.nodes[node].spec,
                           *best_spec = &core->record.nodes[best].spec;
    struct node_status status, best_status;
    core_node_status(core, node, &status);
    core_node_status(core, best, &best_status);
    return status.streaming && (status.synchronous || !best_status.synchronous) &&
           strcmp(spec->site, best_spec->site) == 0 &&
           (spec->promote != PROMOTE_PREFER_NOT || best_spec->promote == PROMOTE_PREFER_NOT);
}

/* For a request that names no node. NO_NODE: all are @unfit. */
static uint32_t choose(const struct precheck *precheck, const struct core *core, nodeset unfit)
{
    uint32_t best = core_switchover_candidate(core, unfit);
    nodeset avoided = unfit | precheck->backed_up;
    if (best == NO_NODE || (avoided & NODE_BIT(best)) == 0) {
        return best;
    }
    for (uint32_t other; (other = core_switchover_candidate(core, avoided)) != NO_NODE;
         avoided |= NODE_BIT(other)) {
        if (is_as_good(core, other, best)) {
            return other;
        }
    }
    return best;
}

/* Returns true if something stands in the way, and describes it. May choose the request's node. */
static bool is_barred(struct precheck *precheck, const struct core *core, const struct finding *findings,
                      unsigned n, struct kept_problem *ret_why)
{
    struct request *request = &precheck->request;
    nodeset candidates = core_candidates(core), unfit = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((candidates & NODE_BIT(i)) != 0 && is_unfit(precheck, core, findings, n, i, ret_why)) {
            unfit |= NODE_BIT(i);
        }
    }
    uint32_t wanted = record_find(&core->record, request->node);
    if (request->node[0] == '\0' && (unfit | precheck->backed_up) != 0) {
        wanted = choose(precheck, core, unfit);
        if (wanted == NO_NODE && unfit != 0) {
            wanted = (uint32_t)__builtin_ctz(unfit); /* Refused below, with its reason. */
        }
        if (wanted != NO_NODE) {
            (void)snprintf(request->node, sizeof request->node, "%s", core->record.nodes[wanted].spec.name);
        }
    }
    if (wanted != NO_NODE && (unfit & NODE_BIT(wanted)) != 0) {
        return is_unfit(precheck, core, findings, n, wanted, ret_why);
    }
    const struct finding *stuck = find_stuck_standby(core, findings, n);
    if (stuck != NULL) {
        finding_to_problem(stuck, core->cluster, ret_why);
    }
    return stuck != NULL;
}

static void on_drift_known(void *data, const json_t *drift)
{
    struct precheck *precheck = data;
    json_t *problems = json_object_get(precheck->answer, "problems");
    const size_t first = json_array_size(problems);
    drift_list_problems(drift, precheck->request.cluster,
                        json_string_value(json_object_get(precheck->answer, "candidate")), problems);
    for (size_t i = first; i < json_array_size(problems); i++) {
        (void)json_object_set_new(json_array_get(problems, i), "kind", json_string("drift"));
        (void)json_object_del(json_array_get(problems, i), "cause"); /* A forecast is not grouped. */
    }
    char *text = json_dumps(precheck->answer, JSON_COMPACT);
    if (text == NULL) {
        abort();
    }
    reply(precheck, ERR_OK, PROBLEM(.message = text));
    free(text);
}

static void on_forecast(void *data)
{
    struct precheck *precheck = data;
    const struct core *core = find_core(precheck);
    if (core == NULL) {
        on_drift_known(precheck, NULL);
    } else {
        reconcilers_find_drift(precheck->options.reconcilers, core, on_drift_known, precheck);
    }
}

/* The forecast comes last, so it delays no refusal, and no other request waits for it. */
static void on_decided(void *data, int code, struct problem answer)
{
    struct precheck *precheck = data;
    if (code != ERR_OK || precheck->answer == NULL) {
        reply(precheck, code, answer);
        return;
    }
    const struct core *core = find_core(precheck);
    uint32_t target = core == NULL ? NO_NODE : find_target(precheck, core);
    if (target == NO_NODE) {
        reply(precheck, ERR_REFUSED,
              PROBLEM(.code = "state_changed", .message = "the cluster changed during the dry run",
                      .hint = "Run the command again."));
        return;
    }
    (void)json_object_set_new(precheck->answer, "message",
                              fields_encode_text(answer.message, strlen(answer.message) + 1));
    (void)json_object_set_new(precheck->answer, "warning", api_show_warning(answer));
    (void)json_object_set_new(precheck->answer, "candidate",
                              json_string(core->record.nodes[target].spec.name));
    forecast_switchover(precheck->options.executor, core, target, precheck->request.skip_hooks,
                        json_object_get(precheck->answer, "problems"), on_forecast, precheck);
}

static void note_findings(struct precheck *precheck, const struct core *core, const struct finding *findings,
                          unsigned n)
{
    const uint32_t target = find_target(precheck, core);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (i == core->record.primary || i == target) {
            impact_of_findings(json_object_get(precheck->answer, "problems"), core->cluster,
                               core->record.nodes[i].spec.name, findings, n);
        }
        if (i == target) {
            impact_of_capacity(json_object_get(precheck->answer, "problems"), core->record.nodes[i].spec.name,
                               reconcilers_agent_status(precheck->options.reconcilers, core, i));
        }
        if (i == target && core->fitness[i].host.fault[0] != '\0') {
            impact_of_host(json_object_get(precheck->answer, "problems"), core->record.nodes[i].spec.name,
                           core->fitness[i].host.fault);
        }
        if (core->fitness[i].is_impaired && core->fitness[i].obstacle[0] != '\0') {
            impact_of_impairment(json_object_get(precheck->answer, "problems"),
                                 core->record.nodes[i].spec.name, core->fitness[i].obstacle);
        }
    }
}

static void decide(struct precheck *precheck)
{
    if (--precheck->pending > 0) {
        return;
    }
    const struct finding *findings = precheck->findings;
    const unsigned n = precheck->n_findings;
    const struct core *core = find_core(precheck);
    /* Otherwise the findings are outdated, and the core refuses the request. */
    bool is_current = core != NULL && core->record.adopted && !record_is_unsettled(&core->record) &&
                      core->record.committed_epoch == precheck->request.committed_epoch;
    struct kept_problem why;
    bool is_refused = is_current && is_barred(precheck, core, findings, n, &why);
    if (findings == NULL || !precheck->options.membership->is_leader ||
        precheck->options.membership->is_stopping) {
        reply(precheck, ERR_REFUSED,
              PROBLEM(.code = "not_leader", .message = "this controller is no longer the leader",
                      .hint = "Run the command again."));
    } else if (is_refused) {
        reply(precheck, ERR_REFUSED,
              PROBLEM(why.code, why.subject, PHRASE("cannot switch over: %s", why.message), why.detail,
                      why.hint));
    } else {
        if (is_current && precheck->answer != NULL) {
            note_findings(precheck, core, findings, n);
        }
        requests_ask(precheck->options.requests, &precheck->request, on_decided, precheck);
    }
}

static void on_checked(void *data, const struct finding *findings, unsigned n)
{
    struct precheck *precheck = data;
    precheck->findings = allocate_copy(findings, n * sizeof *findings);
    precheck->n_findings = n;
    decide(precheck);
}

static void on_prepared(void *data)
{
    struct precheck *precheck = data;
    const struct core *core = find_core(precheck);
    if (core == NULL || !core->leads || !core->record.adopted) {
        decide(precheck);
        return;
    }
    executor_recheck(precheck->options.executor, core, NULL, on_checked, precheck);
}

static void on_backups_known(void *data, nodeset backed_up)
{
    struct precheck *precheck = data;
    precheck->backed_up = backed_up;
    decide(precheck);
}

void precheck_switchover(const struct precheck_options *options, const struct request *request,
                         requests_reply_cb done, void *ctx)
{
    struct precheck *precheck = allocate(sizeof *precheck);
    *precheck = (struct precheck){.options = *options, .request = *request, .done = done, .ctx = ctx};
    precheck->answer =
        request->flag ? json_pack("{s:n, s:n, s:[]}", "message", "recovery", "problems") : NULL;
    const struct core *core = find_core(precheck);
    if (core == NULL || !core->leads || !core->record.adopted || core->record.paused ||
        record_is_unsettled(&core->record) || core_switchover_candidate(core, 0) == NO_NODE) {
        requests_ask(options->requests, request, on_decided, precheck); /* It is refused there. */
        return;
    }
    if (request->committed_epoch == 0) { /* The request is about this primary, not about a successor. */
        precheck->request.committed_epoch = core->record.committed_epoch;
    }
    const nodeset candidates = core_candidates(core) & recheck_nodes(core);
    const bool has_choice = request->node[0] == '\0' && __builtin_popcount(candidates) > 1;
    precheck->pending = 2;
    forecast_backups(options->executor, core, has_choice ? candidates : 0, on_backups_known, precheck);
    reconcilers_prepare_switchover(options->reconcilers, core, on_prepared, precheck);
}
