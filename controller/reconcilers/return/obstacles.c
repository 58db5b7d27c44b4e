#include "controller/reconcilers/return/obstacles.h"

#include <stdio.h>
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/names.h"
#include "base/problem_json.h"
#include "cluster/reasons.h"
#include "controller/act/steps/slot_view.h"
#include "controller/core/status.h"
#include "controller/diagnosis/nodes.h"

/* Returns true. */
static bool keep(struct kept_problem *ret_why, struct problem problem)
{
    problem_keep(ret_why, problem);
    return true;
}

#define because(ret_why, ...) keep((ret_why), PROBLEM(__VA_ARGS__))

static const char *name_of(const struct core *core, uint32_t node)
{
    return core->record.nodes[node].spec.name;
}

/* --- Whether it returns at all */

/* One that is promotable by the specification, preferably one that is fit now. NO_NODE: there is none. */
static uint32_t find_promotable(const struct core *core)
{
    uint32_t found = return_choose(core, 0);
    for (nodeset left = return_nodes(&core->record); left != 0 && found == NO_NODE; left &= left - 1) {
        const uint32_t node = (uint32_t)__builtin_ctz(left);
        found = core->record.nodes[node].spec.promote != PROMOTE_NEVER ? node : NO_NODE;
    }
    return found;
}

enum return_state return_judge(const struct core *core, const struct return_past *past,
                               struct kept_problem *ret_why)
{
    const struct record *record = &core->record;
    if ((return_nodes(record) & NODE_BIT(record->primary)) != 0) {
        return RETURN_DONE;
    }
    const uint32_t node = find_promotable(core);
    if (node == NO_NODE) {
        (void)because(
            ret_why, .message = "no node there may be promoted",
            .hint = "Add one, or correct switchover.preferred_site, and run \"pgregent apply -f FILE\".");
        return RETURN_IMPOSSIBLE;
    }
    const char *command = PHRASE("\"pgregent switchover %s --to %s\"", core->cluster, name_of(core, node));
    if (*past->moved_by != '\0') {
        (void)because(ret_why, .message = PHRASE("%s has moved the primary elsewhere", past->moved_by),
                      .hint = PHRASE("To return, run %s.", command));
        return RETURN_SUSPENDED;
    }
    if (record->settings.failover_mode == FAILOVER_MANUAL) {
        (void)because(ret_why, .message = "failover.mode is manual",
                      .hint = PHRASE("To return, run %s.", command));
        return RETURN_SUSPENDED;
    }
    if (past->n_setbacks >= RETURN_SETBACKS_MAX) {
        (void)because(ret_why, .message = PHRASE("%u attempts have failed", past->n_setbacks),
                      .detail = PHRASE("The last one %s", past->setback),
                      .hint = PHRASE("Fix the cause, then run %s.", command));
        return RETURN_ABANDONED;
    }
    return RETURN_PENDING;
}

/* --- Whether the time counts */

static enum return_health judge_node(const struct core *core, uint32_t slot, struct kept_problem *ret_why)
{
    const struct node *node = &core->record.nodes[slot];
    struct node_status status;
    core_node_status(core, slot, &status);
    const char *state = node->duty != DUTY_NONE                  ? "has yet to be repaired"
                        : node_is_down(core, slot)               ? "is down"
                        : (core->stopping & NODE_BIT(slot)) != 0 ? "is being stopped"
                                                                 : NULL;
    const bool follows = status.verdict == VERDICT_UP && (status.streaming || core_keeps_delay(core, slot));
    if (node->drained || node->fenced || node->leaving || (state == NULL && follows)) {
        return HEALTH_GOOD;
    }
    const bool has_other = (core_candidates(core) & return_nodes(&core->record) & ~NODE_BIT(slot)) != 0;
    (void)because(ret_why,
                  .message = PHRASE("%s %s", node->spec.name, state != NULL ? state : "is not streaming"),
                  .hint = has_other ? PHRASE("To return without it, run \"pgregent node drain %s %s\".",
                                             core->cluster, node->spec.name)
                                    : NULL);
    return state != NULL ? HEALTH_BAD : HEALTH_DOUBTFUL;
}

enum return_health return_judge_health(const struct core *core, const char *silent_controller,
                                       struct kept_problem *ret_why)
{
    const nodeset nodes = return_nodes(&core->record);
    if (node_is_down(core, core->record.primary)) {
        (void)because(ret_why, .message = PHRASE("primary %s is down", name_of(core, core->record.primary)));
        return HEALTH_BAD;
    }
    enum return_health worst = HEALTH_GOOD;
    for (nodeset left = nodes; left != 0; left &= left - 1) {
        struct kept_problem why;
        const enum return_health health = judge_node(core, (uint32_t)__builtin_ctz(left), &why);
        if (health > worst) {
            worst = health;
            *ret_why = why;
        }
    }
    if (worst == HEALTH_GOOD && *silent_controller != '\0') {
        (void)because(ret_why, .message = PHRASE("controller %s is down", silent_controller));
        return HEALTH_DOUBTFUL;
    }
    if (worst == HEALTH_GOOD && (core_candidates(core) & nodes) == 0) {
        (void)because(ret_why, .message = "its standbys are drained or fenced, or lack data");
        return HEALTH_BAD;
    }
    return worst;
}

/* --- Whether this is the moment */

uint32_t return_choose(const struct core *core, nodeset avoided)
{
    nodeset fit = 0;
    for (nodeset left = return_nodes(&core->record); left != 0; left &= left - 1) {
        const uint32_t node = (uint32_t)__builtin_ctz(left);
        struct node_status status;
        core_node_status(core, node, &status);
        fit |= status.streaming && !status.late && !core->fitness[node].is_impaired ? NODE_BIT(node) : 0;
    }
    const uint32_t best = core_switchover_candidate(core, ~fit | avoided);
    return best != NO_NODE ? best : core_switchover_candidate(core, ~fit);
}

bool return_must_wait(const struct core *core, struct kept_problem *ret_why)
{
    const struct record *record = &core->record;
    const struct observation *primary = node_recent_answer(core, record->primary);
    /* The old primary would start with them, and nobody would be there to see whether it does. */
    if (primary != NULL && *primary->pending_restart != '\0') {
        return because(
            ret_why,
            .message = PHRASE("settings of primary %s wait for a restart", name_of(core, record->primary)),
            .hint = PHRASE("Run \"pgregent restart %s --pending\".", core->cluster));
    }
    if (return_choose(core, 0) == NO_NODE) {
        return because(ret_why, .message = "its standbys lag or are impaired");
    }
    return record->n_rules > 1 && because(ret_why, .message = "the synchronous set is changing");
}

static bool is_harm(const struct record *record, const json_t *impact)
{
    const struct problem problem = problem_decode(impact);
    if (strcmp(problem.code, REASON_SLOT_LEFT_BEHIND) == 0) {
        struct slot slot = {0};
        (void)snprintf(slot.name, sizeof slot.name, "%s", problem.subject);
        return slot_is_outside(&slot, &record->settings);
    }
    /* What a hook has against the primary may keep it from starting again. */
    if (strcmp(problem.code, REASON_HOOK_CHECK_WARNING) == 0) {
        return *json_text_at(impact, "node") != '\0';
    }
    static const char *const codes[] = {REASON_BACKUP_RUNNING, REASON_DUMP_RUNNING, REASON_TRANSACTION_OPEN,
                                        REASON_SERVER_WOULD_NOT_START, NULL};
    return words_find(codes, problem.code) >= 0;
}

bool return_would_harm(const struct record *record, const json_t *dry_run, struct kept_problem *ret_why)
{
    JSON_EACH (impact, json_object_get(dry_run, "problems")) {
        if (is_harm(record, impact)) {
            return keep(ret_why, problem_decode(impact));
        }
    }
    return false;
}
