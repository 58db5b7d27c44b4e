/* Work that outlasts a request: a backup, a test restore, a copy of the past (cluster/repository.h).
 *
 * The worker answers at once and goes on, without the node's lock. It holds the lock of its slot, and keeps its state in
 * a file, which the agent passes on to whichever controller leads. A task whose worker has died is "interrupted", and
 * the leader starts it again. */
#ifndef BACKUP_TASK_H
#define BACKUP_TASK_H

#include "agent/worker/job.h"

/* Takes @slot for the task in the job's arguments, from any earlier task, and answers. Does not return if that task runs
 * already. @clean, unless NULL, removes what a task in this slot leaves, and runs before a failure is recorded. */
void task_begin(struct job *job, const char *slot, void (*clean)(struct job *job));

/* The same for work that precedes the task, so that task_clear() finds what it leaves. It does not answer. */
void task_reserve(struct job *job, const char *slot);

/* @percent is negative if it is unknown. */
void task_progress(struct job *job, const char *phase, int percent);
/* Publishes @result, which it takes over, while the task goes on. */
void task_offer(struct job *job, json_t *result);
/* For a task that is about to fail: {"backup": LABEL} or {"segment": NAME}, which it takes over. */
void task_note_damage(json_t *damage);
_Noreturn void task_finish(struct job *job, json_t *result);

/* Ends the task "id" of the job's arguments, and forgets it after @clean. */
void task_clear(struct job *job, const char *slot, void (*clean)(struct job *job));

/* For what belongs to another slot than the task's. The first returns false if a task runs there, the second ends it. */
bool task_hold_slot(struct job *job, const char *slot);
void task_seize_slot(struct job *job, const char *slot);

/* Lets the node's server have the processors and the disk first. */
void task_yield(void);

/* The member "backup" of the agent's status. */
json_t *task_describe_all(const struct agent_config *config);

#endif
