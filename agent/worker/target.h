/* Can the node take a rewind? pg_rewind leaves unusable files if it fails part-way, and its dry run opens nothing
 * for writing. These functions fail the job, with the cause, before anything has changed. */
#ifndef AGENT_TARGET_H
#define AGENT_TARGET_H

#include "agent/worker/inventory.h"

/* Each of the node's tablespaces is mounted, unless the primary has dropped it. */
void target_require_tablespaces(struct job *job, struct primary *primary);

/* pg_rewind may replace @own with @theirs, and has the space for it. */
void target_require_writable(struct job *job, struct primary *primary, const struct inventory *own,
                             const struct inventory *theirs);

#endif
