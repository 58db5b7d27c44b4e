/* What the leader knows of a cluster's declared settings, besides the memo. For the files of this directory. */
#ifndef SETTINGS_STATE_H
#define SETTINGS_STATE_H

#include "controller/reconcilers/restart/job.h"
#include "controller/reconcilers/settings/memo.h"

/* Times are those of uv_now(). */
struct node_notes {
    char name[NAME_SIZE];
    json_t *said;     /* Owned. The member "settings" of its agent's latest answer; NULL: it is not heard. */
    uint64_t said_ms; /* That was so at this time or later. */
    uint64_t silent_ms;  /* Since then its agent has not answered; 0: it does. */
    uint64_t changed_ms; /* Its files may have changed until then. */
    uint64_t rests_until_ms;
    bool is_refusing;
    struct kept_problem trouble; /* Of the last call. */
    int64_t proven_version, restarted_version, refreshed_version;
    char refresh_failure[PHRASE_SIZE];
};

/* The notes of a job about one node. */
struct node_job {
    struct restart_notes notes; /* First: job.notes points to both. */
    json_t *parameters;         /* Owned. Those that have to be in force; NULL: only the logins are proven. */
    bool must_stream;
};

/* A proposal that is being checked or stored. */
struct settings_order {
    struct runner runner;
    struct restart_notes notes;
    struct settings_proposal proposal; /* Borrows from the next two. */
    json_t *declaration;
    char operator_name[OPERATOR_SIZE];
    uint32_t node; /* Which is being checked. */
    int64_t last;  /* The highest version that a node knows. */
    json_t *parameters, *probed;
};

struct settings_state {
    const struct reconciler_host *host;
    struct settings_order order;

    struct runner runner; /* Of the rollout. The rest holds for its term. */
    struct node_notes nodes[NODES_MAX];
    struct node_job work;
    struct settings_move move; /* Of that job, */
    uint32_t epoch;            /* which began in this epoch. */
    uint64_t restart_version, proven_restart_id;
    uint64_t surveyed_ms, surveyed_view; /* Of work.notes.facts; 0: they are outdated. */
};

static inline const json_t *settings_memo(const struct settings_state *state, const struct core *core)
{
    return state->host->memo(state->host->data, core->cluster, SETTINGS_MEMO);
}

/* world.c */
/* Takes in what the agents have said. */
void world_listen(struct settings_state *state, const struct core *core);
void world_forget(struct settings_state *state);
void world_describe(const struct settings_state *state, const struct core *core,
                    struct settings_world *ret_world);
bool world_is_suspended(const struct core *core);
bool world_is_overdue(const struct settings_state *state, const struct core *core);
/* The nodes that a survey reads, and a fingerprint of what would outdate it. */
nodeset world_surveyed_nodes(const struct core *core);
uint64_t world_view(const struct core *core);

/* rollout.c: carries out the decisions. */
extern const struct operation rollout_operation;

/* order.c */
extern const struct operation proposal_order;

/* steps.c: routines for job_run(). */
#define REASON_SETTING_NOT_IN_FORCE "setting_not_in_force"
/* run_agent_call(), then finds out whether the probe role gets in. */
void run_check_settings(struct action *action, int step);
/* For a struct node_job: proves that the node works, then run_agent_call(). */
void run_prove_settings(struct action *action, int step);

/* view.c */
void settings_report(const struct settings_state *state, const struct core *core,
                     struct reconciler_report *report);

#endif
