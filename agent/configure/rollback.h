/* Puts the files into the state that the trial (agent/trial.h) names, and takes them back when that fails. All but
 * rollback_is_due() need the lock. JSON is left to the end of the worker's process. */
#ifndef AGENT_ROLLBACK_H
#define AGENT_ROLLBACK_H

#include "agent/server/server.h"
#include "agent/trial.h"

/* The agent asks for this itself (agent/process/trial_watch.c). */
#define VERB_SETTLE "settle-settings"

/* Without the lock, and without a change: is there work for rollback_settle()? */
bool rollback_is_due(struct job *job);

/* Ends what a killed worker has left, judges a start that another program has made, and gives up an unconfirmed trial
 * whose time is over. */
void rollback_settle(struct job *job);

/* After a start. True: it has changed the files, so that another start is worth trying. */
bool rollback_after_failure(struct job *job, enum start_outcome outcome, const char *reason);

/* --- For the verb `configure` */

void rollback_save(struct job *job, const json_t *trial);

/* Writes the declared files. The second does the rest: postgresql.auto.conf, the reload, and the list "pending". */
void rollback_write_files(struct job *job, json_t *trial);
void rollback_put_in_force(struct job *job, json_t *trial);

void rollback_to_previous(struct job *job, json_t *trial, const char *cause, const char *reason);

/* Undoes edits by hand. False: there is none that could explain @reason, or the server has not run well yet. */
bool rollback_edits(struct job *job, json_t *trial, bool is_lockout, const char *reason);

/* Starts the server if it is down. Restarts a standby that still locks logins out, but never a primary. */
void rollback_revive(struct job *job);

#endif
