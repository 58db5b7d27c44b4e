/* One request, carried out by a worker process with plain blocking calls.
 *
 * A worker is independent of the agent that started it: it outlives a broken connection and the agent's restart.
 * It can also be killed at any point, so every step is safe to repeat (journal.h). A failure ends the process
 * through job_try_later() or job_refuse(), and the kernel releases what it held. */
#ifndef AGENT_JOB_H
#define AGENT_JOB_H

#include <jansson.h>

#include "agent/activity.h"
#include "agent/config.h"
#include "agent/files.h"
#include "base/problem.h"
#include "cluster/agent_protocol.h"
#include "cluster/clone_source.h"
#include "cluster/stamp.h"

enum { WORKER_FD = 3 }; /* A socket to the agent: the configuration and the request in, the answer out. */

struct job {
    const struct agent_config *config;
    const char *node; /* config->node */

    /* From the request. */
    const char *verb;
    uint32_t epoch;
    const char *stamp_text; /* "" if it has none. */
    struct stamp stamp;
    uint64_t system_identifier;
    const json_t *arguments; /* May be NULL. */
    uint64_t deadline_ms;    /* clock_now_ms() */
    uint64_t timeout_ms;     /* From the last progress to that deadline. */
    bool is_joining;         /* `pgregent join` has started it, and shows its standard error (clone.h). */

    json_t *result;                          /* For the verb to set. */
    void (*while_starting)(struct job *job); /* Runs often while the server starts, and may fail the job. */
    /* Runs once before a failure is reported. If it fails too, the first failure stands. */
    void (*on_failure)(struct job *job);
    void (*on_try_later)(struct job *job); /* Before that, if the failure may pass. It cannot fail. */
    enum agent_code code;                  /* Of that failure. */
    struct kept_problem problem;           /* Its cause, or else the gravest warning. */

    /* Set by node_locate(). */
    char data[PATH_MAX];  /* data_dir, without links */
    char work[PATH_MAX];  /* WORK_DIRECTORY in it */
    char place[PATH_MAX]; /* Where the server's files are: @data, or below @work; "" if there are none. */
    char bin[PATH_MAX];
    unsigned version; /* 15; 0 if there are no files. */
    char own_bin
        [PATH_MAX]; /* The server's, while the last two are those of a copy of another release. Or "". */

    bool has_awaited_clone; /* Another worker was making the same clone when this one began. */
    bool backs_off;         /* A failure from now on has cost the primary a base backup (backoff.h). */
    bool is_urgent;         /* Clients wait for the start of the server. */

    const char
        *reason; /* For job_progress(): why this kind of repair, as a word that the API knows. May be NULL. */

    /* Private. */
    char output[4096];
    bool has_answered;
    uint64_t started_ms;
    const char *phase;
    uint64_t phase_ms, phase_bytes, last_bytes;
    struct work server_work;
    uint64_t looked_ms, extended_ms;
};

/* These add a line to the answer and to the agent's log. The last is a finding of `check`. */
void job_say(struct job *job, const char *format, ...) __attribute__((format(printf, 2, 3)));
void job_say_problem(struct job *job, struct problem problem);
void job_warn(struct job *job, struct problem problem);

/* Adds lines of another program's output. */
void job_quote(struct job *job, const char *lines);

/* Answers the request now. The worker keeps the lock and goes on, and a later failure is only logged. */
void job_answer(struct job *job);

/* These answer the request and end the process. The message follows "NODE: ". */
__attribute__((noreturn)) void job_finish(struct job *job);
__attribute__((noreturn)) void job_try_later(struct job *job, struct problem problem);
__attribute__((noreturn)) void job_refuse(struct job *job, struct problem problem);
__attribute__((noreturn)) void job_hold(struct job *job, enum agent_code code, struct problem problem);

/* Refuses, and tells the controller that a clone is the way on. No other refusal of `rejoin` leads to one. */
__attribute__((noreturn)) void job_ask_for_clone(struct job *job, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Unless @is_done, fails with "could not @action @path" and errno. */
void job_require(struct job *job, bool is_done, const char *action, const char *path);

/* Has the controller stopped waiting? That includes a restart of the agent. */
bool job_is_abandoned(void);

uint64_t job_remaining_ms(const struct job *job);
bool job_is_awaited(void *job); /* Neither late nor abandoned. For pg_blocking_run(). */

/* The work has made progress, so the timeout begins anew, here and at the controller (cluster/progress.h). */
void job_extend(struct job *job);
bool job_reports_progress(const struct job *job); /* The controller knows of that. */

/* Sleeps, or fails with "@what within the timeout". A start or shutdown that makes progress extends the job. The second
 * also fails once the job is abandoned. */
void job_wait(struct job *job, unsigned ms, const char *what);
void job_wait_attended(struct job *job, unsigned ms, const char *what);

/* Publishes the progress of a repair. @phase is a literal; @total_bytes 0 is unknown. */
void job_progress(struct job *job, const char *phase, uint64_t bytes, uint64_t total_bytes);

/* A point at which a test may kill the worker. */
void job_step(struct job *job, const char *name);

#endif
