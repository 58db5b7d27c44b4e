/* For the files of this directory. */
#ifndef UPGRADE_INTERNAL_H
#define UPGRADE_INTERNAL_H

#include "base/json_stream.h"
#include "base/problem_json.h"
#include "cluster/upgrade.h"
#include "controller/reconcilers/runner/conflicts.h"
#include "controller/reconcilers/runner/runner.h"
#include "controller/reconcilers/upgrade_state.h"

/* One action for several agents at once, as a job. It ends with the first failure, unless it @is_patient. */
struct calls {
    struct job *job;
    struct agent_call *running[NODES_MAX];
    bool is_patient;
    nodeset asked, done;
    json_t *results[NODES_MAX]; /* Owned, until the next action. */
    struct kept_problem problem;
};

struct upgrade {
    const struct reconciler_host *host;
    struct runner runner, order, statistics;
    struct calls calls, statistics_calls;
    bool is_asking; /* The upgrade itself is making a request. */
    /* Of the present step: */
    bool has_failed;
    nodeset left, unsound;
    uint64_t stage_ms, identifier;
    int64_t held_ms;
    uint32_t timeline;
};

static inline struct upgrade_state upgrade_read(const struct upgrade *upgrade, const struct core *core)
{
    return upgrade_state_read(upgrade->host->memo(upgrade->host->data, core->cluster, UPGRADE_MEMO));
}

/* --- calls.c */

/* Takes over @arguments, which may be NULL. Without @nodes it succeeds at once. */
void calls_start(struct calls *calls, struct job *job, const struct upgrade_state *state, nodeset nodes,
                 const char *action, json_t *arguments, uint64_t timeout_ms, bool is_patient);
/* The job fails at once. */
void calls_cancel(struct calls *calls);
void calls_release(struct calls *calls);

/* The nodes that had @role, or any if that is NULL, and are still in the cluster. */
nodeset upgrade_find_nodes(const struct core *core, const struct upgrade_state *state, const char *role);

/* --- statistics.c */

extern const struct operation statistics_operation;
bool statistics_are_due(const struct upgrade *upgrade, const struct core *core,
                        const struct upgrade_state *state);
void statistics_report(const struct upgrade *upgrade, const struct core *core,
                       struct reconciler_report *report);

/* --- steps.c */

extern const struct operation upgrade_operation;
void upgrade_save(struct job *job, struct upgrade_state next, enum upgrade_step step);
/* True if a node or its agent is not in service. */
bool upgrade_find_obstacle(const struct upgrade *upgrade, const struct core *core,
                           struct kept_problem *ret_why);

#endif
