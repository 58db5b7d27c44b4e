/* Restores the newest of pgregent's backups over the node's own files, in old/ of WORK_DIRECTORY.
 *
 * pgBackRest fetches only the files whose checksums differ. So a restore needs no room for a second copy, and goes on after
 * any interruption. The server then replays the WAL since the backup from the archive (wal_archive.h). */
#ifndef AGENT_DELTA_H
#define AGENT_DELTA_H

#include "agent/repair/choice.h"
#include "agent/repair/copy.h"
#include "agent/repository/catalog.h"

struct delta {
    char stanza[NAME_SIZE + 64];
    char label[LABEL_SIZE];
    struct estimate estimate;
    char obstacle[PHRASE_SIZE]; /* Why there is no plan. "": the node has no repository. */
};

/* Finds a backup of the primary's history whose WAL is complete. Changes nothing, and a repository that fails is only an
 * obstacle. */
bool delta_plan(struct job *job, struct primary *primary, struct delta *ret_delta);

/* Do the files of @copy->sizes fit where the node has @own? If not, see @copy->room. */
bool delta_fits(struct job *job, struct copy *copy, const struct inventory *own);

/* The journal must say DAMAGED. COPY_UNUSABLE: it has said why. */
enum copy_outcome delta_restore(struct job *job, struct copy *copy, const struct delta *delta);

#endif
