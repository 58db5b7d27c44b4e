/* Where a repaired node gets the WAL that it needs: from its own pg_wal, the primary's, or the archive.
 *
 * A segment is meant by any LSN in it, and always in the version of the primary's history. @wal gives the size of segments,
 * and the node's directory. All functions need primary_identify(). */
#ifndef AGENT_SUPPLY_H
#define AGENT_SUPPLY_H

#include "agent/server/primary.h"
#include "agent/wal/fork.h"
#include "agent/wal/wal.h"

struct supply {
    struct job *job;
    struct primary *primary;
    struct wal wal;
};

struct lineage supply_lineage(const struct supply *supply);
uint64_t supply_segment_start(const struct supply *supply, uint64_t lsn);
char *supply_name(const struct supply *supply, uint64_t lsn, char ret_name[SEGMENT_NAME_SIZE]);

bool supply_node_has(const struct supply *supply, uint64_t lsn);
bool supply_primary_has(const struct supply *supply, uint64_t lsn);

/* From the archive into the node's pg_wal. */
bool supply_fetch(const struct supply *supply, uint64_t lsn);

/* From the archive to the file SPARE_SEGMENT in WORK_DIRECTORY. For a segment that must not be among the node's own yet. */
#define SPARE_SEGMENT "segment"
bool supply_fetch_spare(const struct supply *supply, uint64_t lsn);

/* From where the primary retains WAL for this node, and otherwise its present position. */
uint64_t supply_find_held(const struct supply *supply);

/* Can the server in @directory go on from the end of its own WAL? It may be running. */
bool supply_continues(struct job *job, struct primary *primary, const char *directory);

/* Has the node a restore_command, or a configuration that does not tell? */
bool supply_may_have_archive(struct job *job);

/* Fails the job if the server that it starts next waits for WAL which the primary has removed. That server accepts no
 * connections, so no controller can see it. The next request then finds that it needs a clone. */
void supply_watch_start(struct job *job, struct primary *primary);

#endif
