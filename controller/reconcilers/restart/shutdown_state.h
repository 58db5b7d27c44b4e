/* What all controllers keep about `pgregent stop` and `pgregent start`: a memo, from the stop until the start has ended. */
#ifndef RESTART_SHUTDOWN_STATE_H
#define RESTART_SHUTDOWN_STATE_H

#include "controller/reconcilers/runner/job.h"

enum shutdown_phase {
    SHUTDOWN_NONE,
    SHUTDOWN_STOPPING,
    SHUTDOWN_STOPPED,
    SHUTDOWN_STARTING,
    SHUTDOWN_PHASE_NR
};

struct shutdown_state {
    enum shutdown_phase phase;
    uint64_t serial; /* Counts the commands. */
    char operator_name[OPERATOR_SIZE];
    int64_t time_ms;         /* Wall clock: of the command. */
    char failure[TEXT_SIZE]; /* Why the phase was given up; empty: it goes on. */
    char reason[TEXT_SIZE];  /* Of the pause that the stop sets; empty: a start without a stop. */
    nodeset left;            /* Out of service and down before the stop, so not to be started. */
    /* The pause that the stop has replaced, and that the start puts back. */
    char earlier_reason[TEXT_SIZE]; /* Empty: none. */
    char earlier_operator[OPERATOR_SIZE];
    int64_t earlier_end_ms; /* Wall clock; 0: it has no end. */
};

void shutdown_state_load(const struct reconciler_host *host, const struct core *core,
                         struct shutdown_state *ret_state);
/* SHUTDOWN_NONE removes the memo. */
void shutdown_state_save(struct job *job, const struct shutdown_state *state);

/* Is the cluster paused by the stop, and not by an operator's `pause`? */
bool shutdown_owns_pause(const struct shutdown_state *state, const struct record *record);

/* @waits_for: what the leader is doing; may be empty. */
void shutdown_report(const struct shutdown_state *state, const struct core *core, const char *waits_for,
                     struct reconciler_report *report);

#endif
