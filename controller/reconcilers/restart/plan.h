/* The order of a rolling restart. Pure.
 *
 * A standby's limits (facts.h) may never be below its primary's. So standbys go first when a limit rises, and last
 * when one falls. If both happen, neither order works: a standby is then restarted twice, and the first time it
 * *holds* the falling limits at their old values. */
#ifndef RESTART_PLAN_H
#define RESTART_PLAN_H

#include <stddef.h>

#include "base/problem.h"
#include "controller/core/record.h"
#include "controller/reconcilers/restart/facts.h"

extern const char *const limit_names[LIMIT_NR];

struct plan_input {
    const struct record *record;
    const struct restart_facts *facts; /* By slot. Nodes that were not read are out of service. */
    nodeset selected;
    nodeset delayed; /* Standbys with recovery_min_apply_delay. */
};

struct plan {
    unsigned n_steps;
    struct restart_step steps[2 * NODES_MAX];
    nodeset postponed; /* Delayed standbys that cannot start with their lower limits yet. */
};

/* These two return false if it would not be safe; @ret_why then says why. */
bool plan_make(const struct plan_input *input, struct plan *ret_plan, struct kept_problem *ret_why);
/* The files may have been edited since the plan was made. */
bool plan_allows(const struct plan_input *input, const struct restart_step *step,
                 struct kept_problem *ret_why);

static inline bool limit_falls(const struct limit_value *limit)
{
    return limit->configured < limit->running;
}
bool plan_lowers(const struct restart_facts *node);
/* Is a running limit of @standby below the primary's? PostgreSQL has then paused its replay, or will. */
bool plan_is_too_low(const struct restart_facts *standby, const struct restart_facts *primary);

/* For restart.held: how to undo holding the falling limits. "max_connections=50 max_wal_senders=": an empty value was not
 * in postgresql.auto.conf. */
void plan_format_held(const struct restart_facts *node, char *ret_text, size_t size);
/* false: @held does not name @limit. @ret_value: -1 for an empty one. */
bool plan_find_held(const char *held, enum limit limit, long *ret_value);

#endif
