/* What the routines of this directory take and find. job.notes points to it. */
#ifndef RESTART_JOB_H
#define RESTART_JOB_H

#include "controller/act/action/action.h"
#include "controller/reconcilers/restart/plan.h"
#include "controller/reconcilers/runner/runner.h"

struct restart_notes {
    char agentless[NAME_SIZE]; /* From run_preflight_restart(): a node whose agent does not answer. */
    uint64_t patience_ms;      /* For run_await_readers(). */
    nodeset nodes;             /* For run_survey_restart(), */
    struct restart_facts facts[NODES_MAX]; /* and its result. */
    bool needs_probe, has_probe;           /* For run_prove_logins(). */
    char passfile[PATH_SIZE_MAX + 2 * NAME_SIZE];
};

#endif
