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

/* --- take.c: the tasks "backup", "server" and "proof" */

void take_backup(struct job *job);
void take_serve(struct job *job);
void take_proof(struct job *job);
void take_remove_proof(struct job *job);

#endif
