/* Compares the node's running standby with the primary: the control data, a login to each database, and the files of all
 * relations. It reads no table, so its time grows with their number and not with their size.
 *
 * The standby may be far behind. Its own catalog says which relations it must have, and a file is too short only if the
 * primary has a later page whose LSN the standby has replayed. What the primary lacks as well is no fault. */
#ifndef AGENT_INTEGRITY_H
#define AGENT_INTEGRITY_H

#include "agent/server/primary.h"

enum integrity {
    INTEGRITY_SOUND,
    INTEGRITY_DAMAGED,
    INTEGRITY_UNKNOWN, /* One of the two servers did not answer. */
};

/* Unless it is sound, @ret_why has a sentence about the node. */
enum integrity integrity_check(struct job *job, struct primary *primary, char ret_why[PHRASE_SIZE]);

#endif
