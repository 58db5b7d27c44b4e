#include "controller/reconcilers/restart/plan.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/reasons.h"

#define X(name, text) text,
const char *const limit_names[LIMIT_NR] = {LIMIT_MAP(X)};
#undef X

static bool refuse(struct kept_problem *ret_why, struct problem problem)
{
    problem_keep(ret_why, problem);
    return false;
}

static const char *name_of(const struct plan_input *input, uint32_t node)
{
    return input->record->nodes[node].spec.name;
}

enum moment { NOW, RESTARTED };

static long value_at(const struct restart_facts *node, enum limit limit, enum moment moment)
{
    return moment == NOW ? node->limits[limit].running : node->limits[limit].configured;
}

/* The first limit that is lower on @a than on @b; LIMIT_NR: none. */
static enum limit find_lower(const struct restart_facts *a, enum moment a_at, const struct restart_facts *b,
                             enum moment b_at)
{
    enum limit limit = 0;
    while (limit < LIMIT_NR && value_at(a, limit, a_at) >= value_at(b, limit, b_at)) {
        limit++;
    }
    return limit;
}

bool plan_lowers(const struct restart_facts *node)
{
    return find_lower(node, RESTARTED, node, NOW) != LIMIT_NR;
}

bool plan_is_too_low(const struct restart_facts *standby, const struct restart_facts *primary)
{
    return find_lower(standby, NOW, primary, NOW) != LIMIT_NR;
}

/* --- What each kind of step needs */

static bool has_no_fault(const struct plan_input *input, uint32_t node, struct kept_problem *ret_why)
{
    return input->facts[node].fault[0] == '\0' ||
           refuse(ret_why, PROBLEM(.code = REASON_SERVER_WOULD_NOT_START, .subject = name_of(input, node),
                                   .message = PHRASE("%s would not come back from a restart: %s",
                                                     name_of(input, node), input->facts[node].fault),
                                   .hint = "Correct its configuration files."));
}

/* Could @node start with its files, beside the primary as that is at @moment? */
static bool standby_would_start(const struct plan_input *input, uint32_t node, enum moment moment,
                                struct kept_problem *ret_why)
{
    const struct restart_facts *own = &input->facts[node], *primary = &input->facts[input->record->primary];
    enum limit limit = find_lower(own, RESTARTED, primary, moment);
    if (limit == LIMIT_NR) {
        return true;
    }
    return refuse(
        ret_why,
        PROBLEM(.code = "limit_too_low", .subject = name_of(input, node),
                .message = PHRASE("%s would not start: %s would be %ld there, below %ld on the primary %s",
                                  name_of(input, node), limit_names[limit], own->limits[limit].configured,
                                  value_at(primary, limit, moment), name_of(input, input->record->primary)),
                .hint = own->limits[limit].configured >= primary->limits[limit].configured
                            ? "Restart the primary first, or the whole cluster."
                            : "Set the same value on all nodes."));
}

static bool standby_outlives_primary(const struct plan_input *input, uint32_t node,
                                     struct kept_problem *ret_why)
{
    const struct restart_facts *own = &input->facts[node], *primary = &input->facts[input->record->primary];
    enum limit limit = find_lower(own, NOW, primary, RESTARTED);
    if (limit == LIMIT_NR) {
        return true;
    }
    return refuse(ret_why,
                  PROBLEM(.code = "limit_too_low", .subject = name_of(input, node),
                          .message = PHRASE(
                              "%s would stop replaying: %s is %ld there, and would be %ld on the primary %s",
                              name_of(input, node), limit_names[limit], own->limits[limit].running,
                              primary->limits[limit].configured, name_of(input, input->record->primary)),
                          .hint = own->limits[limit].configured >= primary->limits[limit].configured
                                      ? "Restart the standbys first, or the whole cluster."
                                      : "Set the same value on all nodes."));
}

static bool standby_can_hold(const struct plan_input *input, uint32_t node, struct kept_problem *ret_why)
{
    const struct restart_facts *own = &input->facts[node], *primary = &input->facts[input->record->primary];
    char names[TEXT_SIZE] = "";
    for (enum limit i = 0; i < LIMIT_NR; i++) {
        const struct limit_value *limit = &own->limits[i];
        if (limit->running < primary->limits[i].running && limit->configured < primary->limits[i].running) {
            return standby_would_start(input, node, NOW, ret_why);
        }
        if (limit_falls(limit) && !limit->may_alter) {
            text_join(names, sizeof names, ", ", limit_names[i]);
        }
    }
    return names[0] == '\0' ||
           refuse(ret_why,
                  PROBLEM(.code = "missing_privilege", .subject = name_of(input, node),
                          .message =
                              PHRASE("some limits rise and others fall, so %s has to keep its old %s for one "
                                     "restart, and pgregent may not set that",
                                     name_of(input, node), names),
                          .hint = PHRASE(
                              "Raise and lower in two separate restarts, or run on the primary: GRANT ALTER "
                              "SYSTEM ON PARAMETER %s TO \"%s\";",
                              names, input->record->settings.login_user)));
}

bool plan_allows(const struct plan_input *input, const struct restart_step *step,
                 struct kept_problem *ret_why)
{
    uint32_t node = record_find(input->record, step->node);
    if (node == NO_NODE || !input->facts[node].is_read) {
        return refuse(ret_why, PROBLEM(.code = "node_out_of_service", .subject = step->node,
                                       .message = PHRASE("%s is no longer in service", step->node)));
    }
    if (!has_no_fault(input, node, ret_why)) {
        return false;
    }
    if (node != input->record->primary) {
        return step->holds ? standby_can_hold(input, node, ret_why)
                           : standby_would_start(input, node, NOW, ret_why);
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (i != node && input->facts[i].is_read && !standby_outlives_primary(input, i, ret_why)) {
            return false;
        }
    }
    return true;
}

/* --- The plan */

static void add_steps(const struct plan_input *input, nodeset nodes, nodeset holding, struct plan *plan)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((nodes & NODE_BIT(i)) != 0) {
            struct restart_step *step = &plan->steps[plan->n_steps++];
            (void)snprintf(step->node, sizeof step->node, "%s", name_of(input, i));
            step->holds = (holding & NODE_BIT(i)) != 0;
        }
    }
}

bool plan_make(const struct plan_input *input, struct plan *ret_plan, struct kept_problem *ret_why)
{
    const uint32_t slot = input->record->primary;
    const struct restart_facts *primary = &input->facts[slot];
    const bool has_primary = (input->selected & NODE_BIT(slot)) != 0;
    nodeset before = 0, holding = 0, after = 0;
    *ret_plan = (struct plan){0};
    if (has_primary && !has_no_fault(input, slot, ret_why)) {
        return false;
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct restart_facts *own = &input->facts[i];
        if (i == slot || !own->is_read) {
            continue;
        }
        if ((input->selected & NODE_BIT(i)) == 0) {
            if (has_primary && !standby_outlives_primary(input, i, ret_why)) {
                return false;
            }
            continue;
        }
        if (!has_no_fault(input, i, ret_why) ||
            !standby_would_start(input, i, has_primary ? RESTARTED : NOW, ret_why)) {
            return false;
        }
        bool needs_new_primary = find_lower(own, RESTARTED, primary, NOW) != LIMIT_NR;
        /* The lower values count once it has replayed the primary's start. */
        bool is_postponed = (input->delayed & NODE_BIT(i)) != 0 && plan_lowers(own) &&
                            (needs_new_primary || own->replayed_us <= primary->started_us);
        if (!needs_new_primary && !is_postponed) {
            before |= NODE_BIT(i);
            continue;
        }
        if (has_primary && find_lower(own, NOW, primary, RESTARTED) != LIMIT_NR) {
            if (!standby_can_hold(input, i, ret_why)) {
                return false;
            }
            holding |= NODE_BIT(i);
        }
        *(is_postponed ? &ret_plan->postponed : &after) |= NODE_BIT(i);
    }
    add_steps(input, before | holding, holding, ret_plan);
    add_steps(input, has_primary ? NODE_BIT(slot) : 0, 0, ret_plan);
    add_steps(input, after, 0, ret_plan);
    return true;
}

/* --- Held limits */

void plan_format_held(const struct restart_facts *node, char *ret_text, size_t size)
{
    *ret_text = '\0';
    for (enum limit i = 0; i < LIMIT_NR; i++) {
        const struct limit_value *limit = &node->limits[i];
        if (limit_falls(limit)) {
            text_join(ret_text, size, " ",
                      PHRASE("%s=%s", limit_names[i],
                             limit->is_in_auto_conf ? PHRASE("%ld", limit->configured) : ""));
        }
    }
}

bool plan_find_held(const char *held, enum limit limit, long *ret_value)
{
    const char *name = strstr(held, limit_names[limit]);
    if (name == NULL || name[strlen(limit_names[limit])] != '=') {
        return false;
    }
    const char *value = name + strlen(limit_names[limit]) + 1;
    *ret_value = *value >= '0' && *value <= '9' ? strtol(value, NULL, 10) : -1;
    return true;
}
