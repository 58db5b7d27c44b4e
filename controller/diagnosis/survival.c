#include "controller/diagnosis/survival.h"

#include <string.h>

#include "base/units.h"
#include "cluster/reasons.h"
#include "controller/core/status.h"
#include "controller/diagnosis/nodes.h"

static bool is_majority(const struct diagnosis_input *input, unsigned controllers)
{
    const unsigned voting = controllers_voting(input);
    return __builtin_popcount(controllers & voting) > __builtin_popcount(voting) / 2;
}

bool site_holds_quorum(const struct diagnosis_input *input, const struct site *site)
{
    return !is_majority(input, ~site->controllers);
}

/* @outcome: what follows from the missing quorum. */
static void blame_controllers(const struct diagnosis_input *input, const struct site *site,
                              const char *outcome, struct kept_problem *ret_why)
{
    const unsigned voting = controllers_voting(input), others = voting & ~site->controllers;
    const unsigned up = controllers_up(input);
    const int n_voting = __builtin_popcount(voting);
    char down[PHRASE_SIZE];
    problem_keep(
        ret_why,
        PROBLEM(.code = "quorum_in_site", .subject = site->name,
                .message = PHRASE("the controllers would have no quorum, so %s", outcome),
                .detail = PHRASE("%d of %d would be left, and it takes %d.", __builtin_popcount(others & up),
                                 n_voting, n_voting / 2 + 1),
                .hint =
                    site_holds_quorum(input, site)
                        ? "Keep fewer than half of the controllers in each site. A third site needs only "
                          "\"pgregent join --witness\"; see docs/sites.md."
                        : PHRASE("Bring back %s.", controllers_format(input->members, others & ~up, down))));
}

/* Would the synchronous set still be satisfied as it is? */
static bool keeps_its_standbys(const struct core *core, nodeset lost)
{
    const struct rule *rule = record_newest_rule(&core->record);
    unsigned n_left = 0;
    for (unsigned i = 0; i < rule->n_names; i++) {
        n_left += node_status_of(core, rule->names[i]).streaming && !node_is_down(core, rule->names[i]) &&
                  (lost & NODE_BIT(rule->names[i])) == 0;
    }
    return n_left >= rule->acks;
}

/* The core's advice is for a primary that has failed. Beforehand, the layout can still be changed. */
static void blame_standbys(const struct record *record, const struct site *site, struct kept_problem *why)
{
    const nodeset beside = rule_members(record_newest_rule(record)) & site->nodes;
    char names[PHRASE_SIZE];
    if (strcmp(why->code, REASON_COMMITS_UNREACHABLE) == 0 && beside != 0) {
        problem_keep(
            why,
            PROBLEM(.code = REASON_COMMITS_UNREACHABLE, .subject = why->subject,
                    .message = PHRASE("a commit may have no copy outside %s, so a failover would be blocked",
                                      site->name),
                    .detail = PHRASE("The synchronous set includes %s.", nodes_format(record, beside, names)),
                    .hint = record->settings.commit_site == COMMIT_SITE_ANY
                                ? "Set durability.site to other, and run \"pgregent apply -f FILE\"."
                                : "Bring back a standby in another site."));
    } else if (strcmp(why->code, REASON_NO_CANDIDATE) == 0) {
        problem_keep(why, PROBLEM(.code = REASON_NO_CANDIDATE,
                                  .message = PHRASE("no standby outside %s could be promoted", site->name),
                                  .hint = "Start, undrain or add one that has no \"promote: never\"."));
    }
}

static bool has_node_elsewhere(const struct record *record, const struct site *site)
{
    for (uint32_t slot = 0; slot < NODES_MAX; slot++) {
        if (*record->nodes[slot].spec.name != '\0' && (site->nodes & NODE_BIT(slot)) == 0) {
            return true;
        }
    }
    return false;
}

static void judge_failover(const struct diagnosis_input *input, const struct site *site, bool keeps_quorum,
                           struct survival *ret)
{
    const struct core *core = input->core;
    struct loss_outlook outlook;
    core_foresee_loss(core, site->nodes | NODE_BIT(core->record.primary), &outlook);
    if (!has_node_elsewhere(&core->record, site)) {
        problem_keep(&ret->why, PROBLEM(.code = REASON_NO_CANDIDATE,
                                        .message = PHRASE("every node is in %s", site->name),
                                        .hint = "Add a standby in another site; see docs/sites.md."));
    } else if (!keeps_quorum) {
        blame_controllers(input, site, "nothing would fail over", &ret->why);
    } else if (input->readiness->state == READINESS_BLOCKED) { /* It also knows what the checks have found. */
        ret->why = input->readiness->obstacle;
    } else if (outlook.primary == NO_NODE) {
        ret->why = outlook.why;
        blame_standbys(&core->record, site, &ret->why);
    } else {
        ret->why = outlook.why;
        ret->is_survived = outlook.commits != COMMITS_STOP;
        ret->successor = ret->is_survived ? outlook.primary : NO_NODE;
    }
}

static void judge_commits(const struct diagnosis_input *input, const struct site *site, bool keeps_quorum,
                          struct survival *ret)
{
    const struct core *core = input->core;
    const bool is_undisturbed = keeps_its_standbys(core, site->nodes);
    if (!keeps_quorum) { /* Only a leader changes the synchronous set. */
        ret->is_survived = is_undisturbed;
        blame_controllers(input, site,
                          is_undisturbed ? "a further failure would not be repaired"
                                         : "commits would keep waiting for the lost standbys",
                          &ret->why);
        return;
    }
    struct loss_outlook outlook;
    core_foresee_loss(core, site->nodes, &outlook);
    ret->is_survived = outlook.commits != COMMITS_STOP;
    struct problem why = problem_borrow(&outlook.why);
    char after[UNITS_TEXT_SIZE], detail[PHRASE_SIZE];
    if (outlook.commits == COMMITS_DEGRADED && !is_undisturbed) {
        why.detail = text_format(
            detail, sizeof detail, "They would first wait for at most %s (durability.degrade_after).",
            duration_format(core->record.settings.degrade_after_ms, after, sizeof after));
    }
    problem_keep(&ret->why, why);
}

void survival_judge(const struct diagnosis_input *input, const struct site *site, struct survival *ret)
{
    const struct record *record = &input->core->record;
    const bool keeps_quorum = is_majority(input, controllers_up(input) & ~site->controllers);
    *ret = (struct survival){.successor = NO_NODE};
    if (input->is_stopped) {
        problem_keep(&ret->why, PROBLEM(.code = "cluster_stopped", .message = "the cluster is stopped"));
    } else if (!record->adopted || record_is_unsettled(record) || input->raft->leader_id == 0) {
        ret->why = input->readiness->obstacle;
    } else if ((site->nodes & NODE_BIT(record->primary)) != 0 || node_is_down(input->core, record->primary)) {
        judge_failover(input, site, keeps_quorum, ret);
    } else {
        judge_commits(input, site, keeps_quorum, ret);
    }
}
