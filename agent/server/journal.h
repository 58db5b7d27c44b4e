/* Replaces the files of a data directory that cannot be renamed, because it may be a mount point.
 *
 * Its entries are moved one by one, to and from old/ and new/ in WORK_DIRECTORY. PG_VERSION leaves first and
 * arrives last, and no program starts a server without it. The node's own files (own_files.h) never move.
 *
 *     rewind:  NONE ─► MOVING ─► DAMAGED ─► MOVING ─► NONE
 *     clone:   NONE ─► MOVING ─► INSTALLING ─► INSTALLED ─► NONE
 *                      DAMAGED ──┘
 *     restore: NONE ─► MOVING ─► DAMAGED ─► INSTALLING ─► INSTALLED ─► NONE
 *
 * Each state is on disk before the first change that it covers. */
#ifndef AGENT_JOURNAL_H
#define AGENT_JOURNAL_H

#include "agent/worker/job.h"

enum journal_state {
    JOURNAL_NONE,
    JOURNAL_MOVING, /* old/ and the data directory together hold usable files. After a crash they move back. */
    JOURNAL_DAMAGED,    /* old/ is half rewound, half restored or discarded. Only a clone helps. */
    JOURNAL_INSTALLING, /* new/, or else old/, is complete. After a crash it moves in. */
    JOURNAL_INSTALLED,  /* The clone has not accepted connections yet, so old/ is still kept. */
};

enum journal_state journal_read(struct job *job);

/* Creates WORK_DIRECTORY if necessary. JOURNAL_NONE also removes it if it is empty. */
void journal_write(struct job *job, enum journal_state state);
void journal_make_directory(struct job *job);

/* Completes or undoes what a killed worker left. Afterwards the state is neither MOVING nor INSTALLING. */
void journal_recover(struct job *job);

/* Are the server's files in the data directory? */
bool journal_has_server(const struct job *job);

void journal_list_own_files(const struct job *job, struct names *ret_own);

/* A mount point among the files that would have to move, or NULL. */
const char *journal_find_mount_point(const struct job *job, char ret_path[PATH_MAX]);

/* Moves the files of the stopped server to old/, and leaves the state MOVING. */
void journal_move_out(struct job *job);

/* For a node whose files are lost or damaged: old/ gets what a repair needs to begin there, and the state is DAMAGED. */
void journal_begin_empty(struct job *job);

/* Gives the files in @directory the node's settings as a standby, with the job's stamp and @conninfo. Unless
 * @directory is the data directory, the entries that the node has of its own are removed from it. */
void journal_make_standby(struct job *job, const char *directory, const char *conninfo);

/* Sets restore_command in @directory's postgresql.auto.conf; NULL removes it. */
void journal_set_restore_command(struct job *job, const char *directory, const char *command);

#endif
