/* The verb `reclone`: replaces the node's files with a copy of the primary, of a standby (standby_copy.h) or of a backup
 * (delta.h).
 *
 * The copy needs no controller, and the file `copy` in WORK_DIRECTORY says how far it is. Replacing the old data
 * does: it happens only for a request that is still waiting, under that request's stamp. So a new leader takes
 * over a clone by asking for it again, and a clone that no leader wants any more changes nothing. */
#ifndef AGENT_CLONE_H
#define AGENT_CLONE_H

#include "agent/worker/job.h"

void verb_reclone(struct job *job);

/* Before the lock: lets this worker outlive its terminal, and waits for one that has done so. */
void clone_follow_for_joiner(struct job *job);

/* Only makes the copy, for an empty data directory, and leaves it in WORK_DIRECTORY. `pgregent join` installs it. The
 * result says whether it was "restored", and has the "stamp" that it came with. */
void clone_for_joiner(struct job *job);

enum running_copy {
    RUNNING_COPY_NONE,
    RUNNING_COPY_WANTED, /* It is the one that @job asks for. */
    RUNNING_COPY_UNWANTED,
};

/* For a job that waits for the lock. */
enum running_copy clone_find_running(const struct job *job);

/* Removes an unused copy and the data from before a clone. The server's files must be in the data directory. */
void clone_remove_leftovers(struct job *job);

#endif
