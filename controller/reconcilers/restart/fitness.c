#include "controller/reconcilers/restart/fitness.h"

#include "cluster/reasons.h"
#include "controller/core/sites.h"
#include "controller/core/status.h"
#include "controller/diagnosis/nodes.h"

static bool object(struct kept_problem *ret_why, struct problem problem)
{
    problem_keep(ret_why, problem);
    return false;
}

nodeset fitness_in_service(const struct core *core)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node *node = &core->record.nodes[i];
        if (node->spec.name[0] != '\0' && !node->leaving && !node->fenced &&
            !(node->drained && node_status_of(core, i).verdict == VERDICT_DOWN)) {
            nodes |= NODE_BIT(i);
        }
    }
    return nodes;
}

nodeset fitness_delayed(const struct core *core)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct seen *seen =
            core->record.nodes[i].spec.name[0] == '\0' ? NULL : node_status_of(core, i).latest;
        nodes |= seen != NULL && seen->observation.in_recovery && seen->observation.apply_delay_ms > 0
                     ? NODE_BIT(i)
                     : 0;
    }
    return nodes;
}

bool fitness_of_node(const struct core *core, uint32_t node, struct kept_problem *ret_why)
{
    const struct node *it = &core->record.nodes[node];
    const struct node_status status = node_status_of(core, node);
    if (it->duty != DUTY_NONE && !core_host_is_silent(core, node)) {
        return object(ret_why, PROBLEM(.code = REASON_REPAIR_RUNNING, .subject = it->spec.name,
                                       .message = PHRASE("%s has to be %s", it->spec.name,
                                                         it->duty == DUTY_RECLONE ? "re-cloned" : "rewound"),
                                       .hint = PHRASE("Follow that with \"pgregent status %s --wait\".",
                                                      core->cluster)));
    }
    if (status.verdict != VERDICT_UP && node == core->record.primary) {
        return object(ret_why, PROBLEM(.code = "node_silent", .subject = it->spec.name,
                                       .message = PHRASE("the primary %s does not answer", it->spec.name),
                                       .hint = PHRASE("Run \"pgregent explain %s\".", core->cluster)));
    }
    if (status.verdict != VERDICT_UP) {
        return object(ret_why,
                      PROBLEM(.code = "node_silent", .subject = it->spec.name,
                              .message = PHRASE("%s does not answer", it->spec.name),
                              .hint = PHRASE("Start it, or leave it out with \"pgregent node drain %s %s\".",
                                             core->cluster, it->spec.name)));
    }
    if (node != core->record.primary && !status.streaming && !core_keeps_delay(core, node)) {
        return object(ret_why,
                      PROBLEM(.code = "standby_not_streaming", .subject = it->spec.name,
                              .message = PHRASE("%s does not stream from the primary", it->spec.name),
                              .hint = PHRASE("Run \"pgregent explain %s\".", core->cluster)));
    }
    return true;
}

static bool may_acknowledge(const struct core *core, uint32_t node)
{
    const struct node *it = &core->record.nodes[node];
    const struct node_status status = node_status_of(core, node);
    /* One that has left the synchronous set for its impairment does not return by itself. */
    const bool is_impaired = core->fitness[node].is_impaired || core_lacks_data(core, node);
    return node != core->record.primary && it->spec.sync && !it->drained && status.streaming &&
           (status.synchronous || !is_impaired);
}

/* Where the synchronous set can get a standby without a wait for degrade_after. */
static nodeset find_stand_ins(const struct record *record)
{
    const bool may_be_local = record->settings.on_shortage == ON_SHORTAGE_DEGRADE &&
                              record_is_degraded(record, record_newest_rule(record));
    return may_be_local ? ~(nodeset)0 : record_sync_pool(record, record->primary);
}

bool fitness_of_cluster(const struct core *core, nodeset ignored, struct kept_problem *ret_why)
{
    const struct record *record = &core->record;
    const nodeset nodes = fitness_in_service(core) & ~ignored;
    const struct rule *rule = record_newest_rule(record);
    const nodeset pool = record_sync_pool(record, record->primary);
    bool is_changing = record->n_rules != 1;
    unsigned n_able = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((nodes & NODE_BIT(i)) == 0) {
            continue;
        }
        if (!fitness_of_node(core, i, ret_why)) {
            return false;
        }
        n_able += may_acknowledge(core, i) && (find_stand_ins(record) & NODE_BIT(i)) != 0;
        is_changing |= may_acknowledge(core, i) && rule->method == METHOD_ANY && rule->acks > 0 &&
                       (pool & NODE_BIT(i)) != 0 && !node_status_of(core, i).synchronous;
    }
    if (is_changing || (rule->acks < record->settings.acks && rule->acks < n_able)) {
        return object(ret_why, PROBLEM(.code = "synchronous_set_changing",
                                       .message = "synchronous_standby_names is being changed",
                                       .hint = PHRASE("Follow that with \"pgregent status %s --wait\".",
                                                      core->cluster)));
    }
    return true;
}

bool fitness_commits_need(const struct core *core, uint32_t node)
{
    const nodeset others = fitness_in_service(core) & find_stand_ins(&core->record) & ~NODE_BIT(node);
    unsigned n_able = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        n_able += (others & NODE_BIT(i)) != 0 && may_acknowledge(core, i);
    }
    return node_status_of(core, node).synchronous && n_able < core->record.settings.acks;
}

bool fitness_is_starting_up(const struct core *core, uint32_t node)
{
    enum { LASTING_MS = 3000 };
    bool found = false;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = &core->opinions[c][node];
        found |= opinion->at_ms + LASTING_MS > core->now_ms && opinion->starting_ms > LASTING_MS;
    }
    return found;
}
