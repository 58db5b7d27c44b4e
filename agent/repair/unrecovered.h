/* Lets pg_rewind work on a crashed primary without crash recovery, whose WAL the rewound server would replay a second time.
 *
 * The rewound server starts no later than at the checkpoint of its pg_control, as from a base backup. That needs only the
 * files as of that checkpoint, and the blocks that the node's WAL names after the fork. pg_rewind insists on a clean shutdown
 * to learn where that WAL ends. So pg_control is changed to that of a standby which has stopped there. */
#ifndef AGENT_UNRECOVERED_H
#define AGENT_UNRECOVERED_H

#include "agent/wal/wal.h"

enum { CONTROL_FILE_BYTES = 512 }; /* PostgreSQL keeps its data within one sector. */

struct unrecovered {
    unsigned char original[CONTROL_FILE_BYTES], changed[CONTROL_FILE_BYTES];
};

/* Whether this works with the node's release of PostgreSQL. */
bool unrecovered_knows(const struct job *job);

/* False: the stopped server of @wal needs crash recovery first. Changes nothing. */
bool unrecovered_prepare(struct job *job, const struct wal *wal, struct position fork,
                         struct unrecovered *ret_control);

/* Writes one of the two versions. The changed one must never be started, so the journal has to say DAMAGED. */
void unrecovered_write(struct job *job, const char *directory,
                       const unsigned char control[CONTROL_FILE_BYTES]);

/* Makes the rewound server of @wal start where its crash recovery would have. pg_rewind chooses the last checkpoint record
 * before the fork, but the server may have been a standby at that time, and not have written its buffers. */
void unrecovered_relabel(struct job *job, const struct wal *wal, const struct unrecovered *control);

#endif
