/* The member "sites" of a cluster's status, and its metric. */
#include "base/problem_json.h"
#include "controller/diagnosis/survival.h"
#include "controller/service/api/internal.h"

static json_t *show_site(const struct diagnosis_input *input, const struct site *site,
                         const struct survival *survival)
{
    const struct node *nodes = input->core->record.nodes;
    json_t *node_names = json_array(), *controller_names = json_array();
    for (nodeset left = site->nodes; left != 0; left &= left - 1) {
        (void)json_array_append_new(node_names, json_string(nodes[__builtin_ctz(left)].spec.name));
    }
    for (unsigned left = site->controllers; left != 0; left &= left - 1) {
        (void)json_array_append_new(controller_names,
                                    json_string(input->members->list[__builtin_ctz(left)].name));
    }
    return json_pack(
        "{s:s, s:o, s:o, s:b, s:b, s:s?, s:o}", "name", site->name, "nodes", node_names, "controllers",
        controller_names, "down", site->is_down, "loss_survived", survival->is_survived, "fails_over_to",
        survival->successor == NO_NODE ? NULL : nodes[survival->successor].spec.name, "problem",
        *survival->why.message == '\0' ? json_null() : problem_encode(problem_borrow(&survival->why)));
}

void sites_report(const struct diagnosis_input *input, struct reconciler_report *report)
{
    struct sites sites;
    sites_find(input, &sites);
    if (sites.n == 0) {
        return;
    }
    json_t *list = json_array();
    for (const struct site *site = sites.list; site < sites.list + sites.n; site++) {
        struct survival survival;
        survival_judge(input, site, &survival);
        (void)json_array_append_new(list, show_site(input, site, &survival));
        report_gauge(report, "pgregent_site_loss_survived",
                     "1: if the whole site is lost now, commits go on or resume without an operator.",
                     json_pack("{s:s}", "site", site->name), survival.is_survived);
    }
    report_member(report, "sites", list);
}
