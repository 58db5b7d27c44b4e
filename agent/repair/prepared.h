/* The copy that a standby has restored from the repository for a restore of the cluster (agent/backup/install.c). It has
 * replayed the first record of the restored timeline, and the file `prepared` beside it has that record. */
#ifndef AGENT_PREPARED_H
#define AGENT_PREPARED_H

#include "agent/server/primary.h"

/* Is there one that can follow @primary? Another restore may have begun a timeline of the same number. */
bool prepared_is_usable(struct job *job, struct primary *primary, char ret_home[PATH_MAX]);

/* Makes it the clone in the empty directory @new. */
void prepared_move(struct job *job, const char *home, const char *new);

#endif
