/* What `pgregent config adopt` declares: the primary's side of the drift. Pure. No result holds a secret. */
#ifndef DRIFT_ADOPTION_H
#define DRIFT_ADOPTION_H

#include "controller/reconcilers/drift/parameters.h"

/* A new object: the whole "declaration" with the @differences of drift_compare() adopted, and what is "left_out", each
 * with "name", "rule" and "reason". */
json_t *drift_adopt(const struct cluster_snapshot *cluster, const json_t *differences);

#endif
