/* The verbs `backup` and `restore` (cluster/repository.h). */
#ifndef BACKUP_ACTIONS_H
#define BACKUP_ACTIONS_H

#include "agent/worker/job.h"

void verb_backup(struct job *job);

/* --- install.c */

/* The task "copy", and the verb that puts its result in the place of the node's data. */
void install_make_copy(struct job *job);
void install_remove_copy(struct job *job);
void verb_restore(struct job *job);

/* --- salvage.c: the actions "final" and "salvage" */

void salvage_find_end(struct job *job);
void salvage_kept(struct job *job);

/* --- take.c: the tasks "backup", "server" and "survey" */

void take_backup(struct job *job);
void take_serve(struct job *job);
void take_survey(struct job *job);
/* Forgets the bad page that a backup has found on this node, once it has changed or is gone. */
void take_recheck(struct job *job);

/* --- expire.c. Returns the problem, or JSON null. Before a backup, it runs only if a full backup is due to go. */

struct survey;
json_t *expire_backups(struct job *job, const struct survey *survey, bool is_before_backup);
/* How many backups that would delete now, or JSON null if pgBackRest does not tell. It changes nothing. */
json_t *expire_foresee(struct job *job, const struct survey *survey);

/* --- proof.c: the task "proof". Its copy belongs to the holder of SLOT_PROOF. */

void proof_take(struct job *job);
void proof_remove(struct job *job);

#endif
