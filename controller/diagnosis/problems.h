/* What is wrong with a cluster, as far as the core and the Raft group show it. The reconcilers add the rest. */
#ifndef DIAGNOSIS_PROBLEMS_H
#define DIAGNOSIS_PROBLEMS_H

#include <jansson.h>

#include "controller/core/core.h"
#include "controller/diagnosis/check/readiness.h"
#include "controller/diagnosis/writes.h"
#include "raftlog/raftlog.h"

struct diagnosis_input {
    const struct core *core;
    const struct raftlog_status *raft;
    const char *self; /* This controller's name; NULL: it has left the group. */
    const struct readiness *readiness;
    const struct writes *writes;
};

/* The array "problems", errors first. Those that have always been listed as "warnings" are added to @warnings too. */
json_t *problems_find(const struct diagnosis_input *input, json_t *warnings);

/* Only those that are about the controllers. */
json_t *problems_of_controllers(const struct diagnosis_input *input);

#endif
