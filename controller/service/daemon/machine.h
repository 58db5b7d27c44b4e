/* The replicated state machine: entries and snapshots of the Raft log, in the group's format.
 *
 * At format 1 they go through controller/core/format1, and the cores are shown the result. The entry that raises the
 * format converts all clusters. From then on the cores apply the entries themselves. */
#ifndef DAEMON_MACHINE_H
#define DAEMON_MACHINE_H

#include <stddef.h>
#include <stdint.h>

#include "controller/service/daemon/clusters.h"

/* As in struct raftlog_callbacks. */
void machine_apply(struct clusters *clusters, uint64_t index, const void *bytes, size_t length);
void *machine_snapshot(struct clusters *clusters, size_t *ret_length);
void machine_restore(struct clusters *clusters, uint64_t index, const void *bytes, size_t length);

/* With each tick. An entry that changes who serves clients is followed by a snapshot. That encodes all clusters and
 * holds up the next entries, so it waits until no cluster is in a recovery, for a second at most. */
void machine_keep(struct clusters *clusters);

#endif
