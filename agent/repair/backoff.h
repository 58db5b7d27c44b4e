/* Spaces out copies that keep failing, each of which costs the primary a checkpoint and the reading of its files.
 * The count is kept in state_dir, so that it outlasts a leader. It starts anew with each epoch. */
#ifndef AGENT_BACKOFF_H
#define AGENT_BACKOFF_H

#include "agent/worker/job.h"

/* Counts the job's failure if job->backs_off. For job->on_failure. */
void backoff_note_failure(struct job *job);

/* Counts a failure of `rejoin`, once it has begun to list the primary's files. For job->on_try_later. */
void backoff_note_waiting_rewind(struct job *job);

/* Fails the job with the cause of the last failure, unless the next copy is due. */
void backoff_require_due(struct job *job);

void backoff_forget(const struct agent_config *config);

/* The pause after so many @failures in a row, of which the last took @took_s. */
uint64_t backoff_pause_s(uint64_t failures, uint64_t took_s);

#endif
