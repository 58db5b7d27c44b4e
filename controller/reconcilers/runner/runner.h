/* Runs a long operation at the leader: a rolling restart, a stop or start, a change of settings, a planned switchover.
 *
 * The leader may die or be deposed between any two steps. So an operation keeps its state in the Raft log, in a memo or
 * in the cluster state, and any leader continues from there. To write one:
 *
 * 1. Store each phase before its first action, and let every action be repeatable. A new leader starts the stored phase
 *    from its beginning, and the old leader's action may have had its effect or not.
 * 2. Fill in a `struct operation`, and call runner_open() in a reconciler's open(). The daemon then ticks the runner,
 *    keeps the state until its last job has ended, and closes it.
 * 3. In step(), look at the stored state and the core, and do one thing: start a job (job.h), store the next phase, or
 *    wait. A job ends in a later step(), so a decision never rests on a state from before the job.
 * 4. Take the operator's command in a second runner, as an *order*. It checks, stores the first phase, and answers.
 * 5. In conflicts.c, add what the operation has to wait for, and what has to wait for it.
 *
 * A deposed leader stores nothing, and its actions are cancelled. Only a claim (job_run()) keeps one that was paused from
 * changing a server. No failover waits for an operation, so each step has to expect one.
 *
 * restart/schedule.c is the smallest operation, and restart/shutdown.c has both runners. Times are those of
 * core->now_ms; the runner reads no clock. */
#ifndef RUNNER_RUNNER_H
#define RUNNER_RUNNER_H

#include "controller/reconcilers/runner/job.h"

/* All get the @self of runner_open(). */
struct operation {
    /* The mark of the stored state, such as its version; 0: there is nothing to do. When the mark or the term changes,
     * the runner lets its job end, drops the result, zeroes its progress and calls reset(). NULL: this is an order. */
    uint64_t (*mark)(const void *self, const struct core *core);
    /* Optional. Drop what is kept in memory. @is_continued: only the mark has changed, so no other leader can have acted
     * meanwhile. Also called once an order is answered, and before @self is freed. */
    void (*reset)(void *self, bool is_continued);
    /* Optional. In every tick with a mark, even while a job runs. It may call job_cancel(), but starts nothing. */
    void (*watch)(void *self, const struct core *core);
    /* In every tick with a mark, unless the job runs, a retry is not due, or any runner of the cluster is storing.
     * It sees no result of job_save() or job_store(), but the new state; or after a failure and a pause the old one. */
    void (*step)(void *self, const struct core *core);
};

struct runner {
    struct job job;
    bool has_result; /* In step(): the job has just ended. That is told once. */

    /* The progress with the present mark. An operation may change these. */
    uint64_t since_ms; /* Of the last progress: the mark was new, or a store succeeded. */
    unsigned stage, failures;
    char waits_for[PHRASE_SIZE];

    json_t *answer; /* Of an order, for runner_answer(). Owned. */

    /* Only the runner changes the rest. */
    const struct operation *operation;
    void *self;
    uint64_t term, mark, retry_ms;
    reconciler_reply_cb done; /* Of an order; NULL: there is none. */
    void *ctx;
    struct runner *next;
};

/* @runner is zeroed, and part of @self. A cluster's runners tick in the order in which they were opened. */
void runner_open(struct runner *runner, const struct reconciler_scope *scope,
                 const struct operation *operation, void *self);

/* --- Waiting. No wait ends by itself: the operation says what happens when its time is up. */

__attribute__((format(printf, 2, 3))) void runner_say(struct runner *runner, const char *format, ...);
/* Says @why. Returns true if there has been no progress for @patience_ms. */
bool runner_await(struct runner *runner, uint64_t patience_ms, const char *why);
/* No step() for so long. */
void runner_retry_after(struct runner *runner, uint64_t pause_ms);

/* For a report. Is the progress about the stored state, at the present leader? */
bool runner_is_current(const struct runner *runner, const struct core *core);
/* Empty unless it is. */
const char *runner_waits_for(const struct runner *runner, const struct core *core);

/* --- Orders. step() is called from runner_take() until the order is answered, and sees the result of a store, too. The
 * runner answers by itself if leadership is lost before the store, the cluster is forgotten, or the daemon ends. */

/* Returns false after refusing with @busy, if the last order has not ended. Otherwise jobs may be started at once. */
bool runner_take(struct runner *runner, const struct core *core, const char *busy, reconciler_reply_cb done,
                 void *ctx);
void runner_reply(struct runner *runner, int code, struct problem problem);
/* Returns false, for a check to return. */
bool runner_refuse(struct runner *runner, struct problem problem);
/* Replies with runner.answer; after a store that has failed, with its problem. */
void runner_answer(struct runner *runner);

/* --- For the daemon. @first is reconciler_scope.runners of one cluster. */

void runners_tick(struct runner *first, const struct core *core);
void runners_forget(struct runner *first);
bool runners_are_busy(const struct runner *first);
void runners_close(struct runner *first);

#endif
