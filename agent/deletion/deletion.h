/* The guard through which the agent deletes a data directory, a copy of one, or backups. tests/unit/test_deletions.py
 * finds code that goes round it.
 *
 * It spares all that cluster/live_data.h finds, and also the node's server, the other release's during a major upgrade,
 * the kept data, and a backup repository on this host. */
#ifndef AGENT_DELETION_H
#define AGENT_DELETION_H

#include "agent/worker/job.h"
#include "cluster/live_data.h"

/* For the deletion of files of the server in @owner, or "" if they are no server's. End it with live_data_release(). */
void deletion_begin(const struct job *job, const char *owner, struct live_data *ret_live);

/* Fails the job if @path must stay. */
void deletion_remove(struct job *job, const struct live_data *live, const char *path);

/* For a @path outside the data directory, which another server may have taken over. That one then keeps it. */
void deletion_remove_unless_live(struct job *job, const struct live_data *live, const char *path);

/* All of it, for the whole of a data @directory. */
void deletion_remove_directory(struct job *job, const char *directory);

/* Has the operator asked for the backups of the repository with this @definition to expire, and may they now? */
bool deletion_allows_expiry(const struct job *job, const json_t *definition);

#endif
