/* What may differ between the primary and another node without being drift. Pure. See docs/reference/settings.md. */
#ifndef DRIFT_EXEMPTIONS_H
#define DRIFT_EXEMPTIONS_H

#include "controller/reconcilers/drift/parameters.h"

/* In postgresql.conf: the parameters and files in which that node differs on purpose. */
#define IGNORE_PARAMETER "pgregent.ignore_drift"

/* Does the IGNORE_PARAMETER of @snapshot list @name? */
bool drift_is_ignored(const struct snapshot *snapshot, const char *name);

/* What is declared for @node alone; NULL if nothing. */
const json_t *declared_for_node(const struct cluster_snapshot *cluster, uint32_t node);

/* Do the controllers set it? */
bool parameter_is_managed(const char *name);

/* These are about @node and the primary. */
bool parameter_is_exempt(const struct cluster_snapshot *cluster, uint32_t node, const char *name);
/* Does diagnosis/check/compare.c report a difference in it already? */
bool parameter_is_checked(const struct cluster_snapshot *cluster, uint32_t node, const char *name);

/* The rules of @node, apart from pgregent's and those that are declared for a role or for one of the nodes in @apart.
 * They are borrowed, so only free() the list. */
struct access_rules shared_rules(const struct cluster_snapshot *cluster, uint32_t node, enum rule_file file,
                                 nodeset apart);

#endif
