/* The one piece of asynchronous work that a runner has under way. Start it only in step(), or after runner_take(). */
#ifndef RUNNER_JOB_H
#define RUNNER_JOB_H

#include "controller/reconcilers/reconciler.h"

struct action;

enum job_state { JOB_IDLE, JOB_RUNNING, JOB_DONE };

struct job {
    const struct reconciler_host *host;
    const struct core *core; /* Valid only in step(), and after runner_take(). */
    void *notes;             /* The operation may set it: what its routines take and find. */
    enum job_state state;
    bool is_store;
    struct action *action;   /* Of job_run(), while it runs, */
    struct agent_call *call; /* which may call an agent */
    const char *verb;        /* with this verb */
    json_t *arguments;       /* and these. Owned. */
    /* The outcome, until the next job begins. */
    int code;                    /* enum error_code */
    struct kept_problem problem; /* Why it failed. */
    json_t *result;              /* Owned. The answer of the agent or to the request, if that is JSON. */
};

/* Runs the routine @run (act/action/action.h), which finds @job in action->data. It ends at @deadline_ms from now, or when leadership is lost.
 * @claims: it begins with run_claim() on @node, as it must if it changes that server (R8). */
void job_run(struct job *job, void (*run)(struct action *action, int step), uint32_t node,
             uint64_t deadline_ms, bool claims);
/* Ends the action of job_run(), if there is one. The job is done a little later. */
void job_cancel(struct job *job, const char *why);
/* For a routine: job.notes. */
void *job_notes(const struct action *action);

/* For the next two, once the caller has filled in the rest. They free it. */
struct request *job_new_request(const struct job *job, enum request_kind kind, const char *operator_name);
/* Makes @request as an operator would. */
void job_request(struct job *job, struct request *request);
/* The same for a request that only stores the operation's state. */
void job_store(struct job *job, struct request *request);
/* Stores the memo @name, and takes over @value; JSON null removes it. After an error it may still be committed. */
void job_save(struct job *job, const char *name, json_t *value);

/* For other work, which has to end with one call of job_end(). That is a reconciler_reply_cb. */
void job_begin(struct job *job);
void job_end(void *data, int code, struct problem answer);
void job_release(struct job *job);

/* Has the request failed only because of the moment: a change of leader, or another request? */
bool job_may_repeat(const struct job *job);

/* Its message and detail, for a stored failure or a wait. `status` shows those with a hint of its own. */
char *job_describe(const struct kept_problem *problem, char *ret_text, size_t size);
#define DESCRIBE(problem) job_describe(problem, (char[PHRASE_SIZE]){0}, PHRASE_SIZE)

/* The same with its hint, for a server that did not stop or start: only the agent knows what to do about that. */
char *job_explain(const struct job *job, char *ret_text, size_t size);
#define EXPLAIN(job) job_explain(job, (char[PHRASE_SIZE]){0}, PHRASE_SIZE)

/* Gives an action of the leader what its hooks are told about the cluster. */
void job_equip(struct action *action, const struct core *core);

#endif
