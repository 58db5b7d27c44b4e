/* What is wrong with a cluster, in the style of PostgreSQL's messages: each problem names the node, gives the facts as
 * its detail and the next command as its hint. docs/reference/problems.md lists the codes. */
#ifndef DIAGNOSIS_PROBLEMS_H
#define DIAGNOSIS_PROBLEMS_H

#include <jansson.h>

#include "controller/core/core.h"
#include "controller/diagnosis/check/readiness.h"
#include "controller/diagnosis/quorum.h"
#include "controller/diagnosis/writes.h"

struct diagnosis_input {
    const struct core *core;
    const struct raftlog_status *raft;
    const struct members *members;
    const struct readiness *readiness;
    const struct writes *writes;
    const json_t *takeover; /* TAKEOVER_MEMO; may be NULL. */
    bool is_stopped;        /* On purpose, so servers that are down are no problem. */
    /* From the reconcilers: their problems, and their members of each node's JSON, by its name. */
    json_t *reported_problems;
    const json_t *reported_nodes;
};

/* The array "problems", with each cause before its consequences. Those that have always been listed as "warnings" are
 * added to @warnings too. */
json_t *problems_find(const struct diagnosis_input *input, json_t *warnings);

/* Gives each of the @findings of a check the `cause` that it has among @problems, which are those of problems_find().
 * Returns a new array of the problems that explain one. */
json_t *findings_group(const struct diagnosis_input *input, const json_t *problems, const json_t *findings);

#endif
