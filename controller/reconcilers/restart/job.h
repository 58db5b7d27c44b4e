/* One piece of asynchronous work. Its owner looks at it in each tick, and so always acts on the present cluster state. */
#ifndef RESTART_JOB_H
#define RESTART_JOB_H

#include "controller/act/action/action.h"
#include "controller/reconcilers/reconciler.h"
#include "controller/reconcilers/restart/plan.h"

enum job_state { JOB_IDLE, JOB_RUNNING, JOB_DONE };

struct job {
    enum job_state state;
    struct action *action;       /* Of job_run(), while it runs. */
    int code;                    /* enum error_code */
    struct kept_problem problem; /* Why it failed. */
    char agentless[NAME_SIZE];   /* From run_preflight_restart(): a node whose agent does not answer. */
    uint64_t patience_ms;        /* For run_await_readers(). */
    nodeset nodes;               /* For run_survey_restart(), */
    struct restart_facts facts[NODES_MAX]; /* and its result. */
    bool needs_probe, has_probe;           /* For run_prove_logins(), */
    char passfile[PATH_SIZE_MAX + 2 * NAME_SIZE];
    json_t *arguments, *result; /* and for run_agent_configure(). Owned. */
    struct agent_call *call;
};

void job_release(struct job *job);

/* Gives an action of the leader what its hooks are told about the cluster. */
void job_equip(struct action *action, const struct core *core);

/* Runs @run, which finds @job in action->data. @claims: it begins with run_claim() on @node. */
void job_run(struct job *job, const struct reconciler_host *host, const struct core *core, routine run,
             uint32_t node, uint64_t deadline_ms, bool claims);

/* Ends the action of job_run(), if there is one. The job is done a little later. */
void job_cancel(struct job *job);

/* For job_request(), once the caller has filled in the rest. */
struct request *job_new_request(const struct core *core, enum request_kind kind, const char *operator_name);
/* Sends @request and frees it. */
void job_request(struct job *job, const struct reconciler_host *host, struct request *request);

/* A reconciler_reply_cb for a struct job. */
void job_end(void *data, int code, struct problem answer);

/* Its message and detail, for a stored failure or a wait. `status` shows those with a hint of its own. */
char *job_describe(const struct kept_problem *problem, char *ret_text, size_t size);
#define DESCRIBE(problem) job_describe(problem, (char[PHRASE_SIZE]){0}, PHRASE_SIZE)

/* The same with its hint, for a server that did not stop or start: only the agent knows what to do about that. */
char *job_explain(const struct job *job, char *ret_text, size_t size);
#define EXPLAIN(job) job_explain(job, (char[PHRASE_SIZE]){0}, PHRASE_SIZE)

/* Has the request failed only because of the moment: a change of leader, or another request? */
bool job_may_repeat(const struct job *job);

#endif
