/* Reads the cluster's WAL archive for a node that needs WAL which its primary has removed.
 *
 * The archive is that of pgregent's backups, or else the one that restore_command in postgresql.conf reads. All functions
 * need a request that describes the primary, as `rejoin` and `reclone` do. */
#ifndef AGENT_WAL_ARCHIVE_H
#define AGENT_WAL_ARCHIVE_H

#include "agent/worker/job.h"
#include "cluster/branch.h"

/* Is there an archive that the node can read? Never on PostgreSQL 13, where the controllers could not close it again.
 * It asks the primary once, and never the store. */
bool wal_archive_exists(struct job *job);

/* Copies one file, by its exact name, to the absolute @path. False: there is no archive, or it lacks the file. If the store
 * fails, so does a rejoin, with archive_unreadable. An operator's command may need the node's files to be in their place. */
bool wal_archive_fetch(struct job *job, const char *segment_name, const char *path);

/* The branch of pgregent's backups that has the primary's history. False: see @ret_error. */
bool wal_archive_ask_branch(struct job *job, char ret_name[BRANCH_NAME_SIZE], char ret_error[PHRASE_SIZE]);

/* Makes the reader (wal_reader.h) the restore_command of the stopped standby in @directory, in place of any other value in
 * its postgresql.auto.conf. Does nothing unless wal_archive_exists(). It is safe and cheap after any repair, because the
 * reader leaves the store alone while the node or the primary has the WAL. The controllers remove it.
 *
 * While the store fails, PostgreSQL reads what it finds in pg_wal. So a node that has diverged needs the primary's
 * version of the segment with the fork there. */
void wal_archive_open(struct job *job, const char *directory, uint32_t primary_timeline);

/* Has the reader of the running server found that the archive lacks its next segment? Then only a clone helps. */
bool wal_archive_lacks(const struct job *job);

/* While a server starts: fails the job of a repair if the reader cannot go on, so that `status` says why. */
void wal_archive_require_supply(struct job *job);

/* Prepares the reader for the argument "timeline", and changes nothing in the server. The result has "command" if there is
 * an archive, for restore_command. While that is in use, it may also have "lacks", the name of a segment, or "error". */
void verb_read_archive(struct job *job);

/* --- For the reader. A source is {"stanza": …} for pgregent's backups, or {"command": …}. */

/* In state_dir. wal_archive.c writes the first. The reader writes the second: "timeline"; "kept_from" and "failed", the
 * numbers of the primary's oldest segment and of one that could not be fetched; and "lacks" or "error" if that lasts. */
#define READER_ORDER  "archive-reader.json"
#define READER_REPORT "archive-report.json"

/* Does postgresql.auto.conf in @directory name the reader for @timeline? */
bool wal_archive_is_open(const char *directory, uint32_t timeline);

/* Empty unless it is of the reader that is in use. */
json_t *wal_archive_read_report(const struct job *job);

enum fetch_outcome { FETCH_DONE, FETCH_MISSING, FETCH_FAILED };

/* A copy of @source that knows where the primary has archived what it has removed so far. NULL: see @ret_error. */
json_t *wal_archive_locate(struct job *job, const json_t *source, char ret_error[PHRASE_SIZE]);

/* @source is such a copy. @path exists only after FETCH_DONE. */
enum fetch_outcome wal_archive_get(struct job *job, const json_t *source, const char *name, const char *path,
                                   char ret_error[PHRASE_SIZE]);

/* The name of the oldest segment in the primary's pg_wal; "" if it is a standby by now. NULL: see @ret_error. The caller frees it. */
char *wal_archive_ask_oldest(struct job *job, char ret_error[PHRASE_SIZE]);

#endif
