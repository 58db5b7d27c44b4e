/* Shared by the files that find problems. */
#ifndef DIAGNOSIS_INTERNAL_H
#define DIAGNOSIS_INTERNAL_H

#include "base/clock.h"
#include "cluster/reasons.h"
#include "controller/diagnosis/nodes.h"
#include "controller/diagnosis/phase.h"
#include "controller/diagnosis/problem_list.h"
#include "controller/diagnosis/problems.h"

struct report {
    const struct diagnosis_input *input;
    const struct core *core;
    const struct record *record;
    const char *cluster;
    json_t *problems, *warnings;
    bool is_reason_told; /* core->reason is the detail of some problem. */
};

/* --- report.c */

/* Adds @problem with @why as its detail. A hint of @why is the more specific one, and replaces that of @problem. */
void report_because(struct report *report, enum report_level level, const char *node, struct problem problem,
                    struct problem why);
/* Also lists the last problem under "warnings", as one line. */
void list_as_warning(struct report *report);
/* What the leader is waiting for. */
struct problem report_obstacle(struct report *report);
const char *report_node_name(const struct report *report, uint32_t slot);

/* --- Each adds the problems of one part of the cluster. */

void report_controllers(struct report *report);
void report_failover(struct report *report);
void report_commits(struct report *report);
void report_nodes(struct report *report);
void report_obstacles(struct report *report);
void report_hooks(struct report *report);
void report_sites(struct report *report);
/* Last, because it reads the others. */
void report_hosts(struct report *report);

/* hosts.c: the host of what an element of "problems" is about. false: it has none, or it is not known. */
bool problem_find_host(const struct diagnosis_input *input, const json_t *element, char ret_host[HOST_SIZE]);

/* causes.c: a new array of the same elements, each with its "cause" and in the order in which they are shown. */
json_t *problems_group(const struct diagnosis_input *input, const json_t *problems);

#endif
