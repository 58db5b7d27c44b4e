/* Can the node take a rewind? pg_rewind leaves unusable files if it fails part-way.
 * These functions fail the job, with the cause, before anything has changed. */
#ifndef AGENT_TARGET_H
#define AGENT_TARGET_H

#include "agent/repair/inventory.h"

/* Each of the node's tablespaces is mounted, unless the primary has dropped it. */
void target_require_tablespaces(struct job *job, struct primary *primary);

/* pg_rewind may replace the node's files with the primary's, which are listed in @ret_theirs. There is room for them, and
 * for @wal_bytes. */
void target_require_writable(struct job *job, struct primary *primary, uint64_t wal_bytes,
                             struct inventory *ret_theirs);

#endif
