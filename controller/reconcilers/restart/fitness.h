/* Can the cluster do without a node for a moment? Judged by what the controllers observe. Pure. */
#ifndef RESTART_FITNESS_H
#define RESTART_FITNESS_H

#include "controller/core/core.h"

/* All nodes, except those that an operator has fenced, or has drained and stopped. */
nodeset fitness_in_service(const struct core *core);
/* Standbys with recovery_min_apply_delay, which need not stream. */
nodeset fitness_delayed(const struct core *core);

/* Each returns false if something is wrong, and says what in @ret_why. */
bool fitness_of_node(const struct core *core, uint32_t node, struct kept_problem *ret_why);
/* Of the nodes in service, apart from @ignored. Also: the synchronous set is not being changed. */
bool fitness_of_cluster(const struct core *core, nodeset ignored, struct kept_problem *ret_why);

/* Would commits have too few synchronous standbys without @node? */
bool fitness_commits_need(const struct core *core, uint32_t node);

/* It runs, and has refused connections for a while: its recovery may take longer than a hook's timeout. */
bool fitness_is_starting_up(const struct core *core, uint32_t node);

#endif
