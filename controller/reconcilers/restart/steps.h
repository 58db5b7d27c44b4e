/* What a rolling restart does to the servers: the routines for job_run(). Each can be repeated. */
#ifndef RESTART_STEPS_H
#define RESTART_STEPS_H

#include "controller/act/action/action.h"
#include "controller/reconcilers/reconciler.h"

/* The refusal if no hook serves `demote` and `start`. */
extern const struct problem cannot_stop_servers;

/* Reads the facts of restart_notes.nodes. Fails if one of them does not answer. */
void run_survey_restart(struct action *action, int step);
/* The same, after the `check` hooks. Also fails if no hook or agent can stop and start servers. */
void run_preflight_restart(struct action *action, int step);

/* These are about one standby. */
/* Claims. Reloads its files, and proves that the logins (logins.h) still work. */
void run_try_files(struct action *action, int step);
void run_prepare_standby(struct action *action, int step); /* Needs the facts of a survey. */
void run_await_readers(struct action *action, int step);
void run_restart_standby(struct action *action, int step); /* Claims. */
void run_release_limits(struct action *action, int step);  /* Claims. Undoes restart.held. */

/* ERR_REFUSED: the node's postmaster is still that of restart.started_us. Also proves the logins. */
void run_verify_restart(struct action *action, int step);

/* These are about any node, also for `pgregent stop` and `pgregent start`. */
void run_stop_node(struct action *action, int step); /* Claims. */
void run_start_node(struct action *action, int step);

/* For a step that stops or starts a server, or prepares that. Progress extends it. */
uint64_t steps_deadline_ms(const struct core *core);
/* How long a start may go on without being seen to make progress. */
uint64_t steps_patience_ms(const struct reconciler_host *host, const struct core *core);

#endif
