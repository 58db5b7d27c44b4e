/* A site in which nothing answers is one problem. */
#include <string.h>

#include "base/address.h"
#include "controller/diagnosis/internal.h"
#include "controller/diagnosis/survival.h"

/* The loss of a single host is reported as that, with better advice. */
static bool has_several_hosts(const struct diagnosis_input *input, const struct site *site)
{
    const struct node *nodes = input->core->record.nodes;
    const char *first = nodes[__builtin_ctz(site->nodes)].spec.host;
    bool has_other = false;
    for (nodeset left = site->nodes; left != 0; left &= left - 1) {
        has_other |= strcmp(nodes[__builtin_ctz(left)].spec.host, first) != 0;
    }
    for (unsigned left = site->controllers; left != 0; left &= left - 1) {
        char host[HOST_SIZE];
        uint16_t port;
        has_other |=
            address_parse(input->members->list[__builtin_ctz(left)].peer, host, sizeof host, &port) &&
            strcmp(host, first) != 0;
    }
    return has_other;
}

static void report_down(struct report *report, const struct site *site)
{
    char nodes[PHRASE_SIZE], controllers[PHRASE_SIZE];
    const int n_controllers = __builtin_popcount(site->controllers);
    const char *takeover =
        PHRASE(" If that takes too long, see what \"pgregent site takeover %s --dry-run\" would do.",
               report->cluster);
    problem_list_add(
        report->problems, REPORT_WARNING, NULL,
        PROBLEM(.code = REASON_SITE_DOWN, .subject = site->name,
                .message = PHRASE("site %s is down or cut off", site->name),
                .detail =
                    TEXT("Nothing there answers: %s%s%s.", nodes_format(report->record, site->nodes, nodes),
                         n_controllers == 0   ? ""
                         : n_controllers == 1 ? " and controller "
                                              : " and controllers ",
                         controllers_format(report->input->members, site->controllers, controllers)),
                .hint = PHRASE("Restore its power or its network.%s",
                               site_holds_quorum(report->input, site) ? takeover : "")));
}

void report_sites(struct report *report)
{
    struct sites sites;
    sites_find(report->input, &sites);
    for (const struct site *site = sites.list; site < sites.list + sites.n; site++) {
        if (site->is_down && site->nodes != 0 && has_several_hosts(report->input, site)) {
            report_down(report, site);
        }
    }
}
