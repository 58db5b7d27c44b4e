/* Finds the drift in a cluster's snapshot. Pure. No result holds a secret. */
#ifndef DRIFT_COMPARE_H
#define DRIFT_COMPARE_H

#include "controller/reconcilers/drift/parameters.h"

/* A new object, as the schema Drift of openapi.yaml describes it: "primary", "compared", "differences",
 * "node_rules", "refusals" and "not_compared". */
json_t *drift_compare(const struct cluster_snapshot *cluster);

/* Is @node a candidate, and were it and the primary read? */
bool drift_is_compared(const struct cluster_snapshot *cluster, uint32_t node);
/* The same for one file of rules, which must not be ignored either. */
bool drift_is_file_compared(const struct cluster_snapshot *cluster, uint32_t node, enum rule_file file);

/* A new object, whose keys are the parameters that are set on one of two nodes. */
json_t *drift_list_parameters(const struct snapshot *a, const struct snapshot *b);

/* Sets @ret_moved[i] if @theirs has rule i of @ours after a competing rule that @ours has later. */
void drift_find_moved(const struct access_rules *ours, const struct access_rules *theirs, bool *ret_moved);

#endif
