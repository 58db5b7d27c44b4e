/* Compares the facts of the nodes (cluster/host_facts.h). No I/O. */
#ifndef HOSTS_COMPARE_H
#define HOSTS_COMPARE_H

#include <jansson.h>

#include "controller/core/core.h"

/* @nodes: that member of HOSTS_MEMO. Adds what is wrong with the host of @node to @problems, for problem_list_add(). */
struct host_fitness hosts_compare(const struct core *core, const json_t *nodes, uint32_t node,
                                  json_t *problems);

#endif
