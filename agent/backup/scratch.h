/* A server beside the node's own, which holds a restored backup (agent/data/aside.h). A test restore, `restore --beside`
 * and a restore of the cluster all begin with one.
 *
 * It is promoted at its target, because a paused recovery keeps the locks of transactions that were open there, such as
 * that of the DROP TABLE. Its archive_command is empty, so its timeline reaches the archive only if it is installed. */
#ifndef BACKUP_SCRATCH_H
#define BACKUP_SCRATCH_H

#include "agent/backup/plan.h"
#include "agent/data/room.h"

enum scratch_use { SCRATCH_PROOF, SCRATCH_BESIDE, SCRATCH_RESTORE };

/* With archive_mode on, PostgreSQL notes what it would have to archive. */
#define SCRATCH_SETTINGS "archive_mode = on\narchive_command = ''\n"

#define SCRATCH_FILE(scratch, name) TEXT("%s/" name, (scratch)->home)

struct scratch {
    enum scratch_use use;
    char home[PATH_MAX]; /* Has the data directory, the log, and a file for each step that is complete. */
    char data[PATH_MAX];
    char stop[PHRASE_SIZE]; /* Of plan_find_stop(). */
    struct room room;       /* The disks that it fills. */
    uint64_t looked_ms;
    bool is_short; /* One of them is nearly full. */
};

void scratch_locate(struct job *job, enum scratch_use use, struct scratch *ret_scratch);
void scratch_remove(struct job *job, const struct scratch *scratch);
/* Ends its server and pgBackRest's processes, which a worker that was killed may have left. */
void scratch_halt(struct job *job, const struct scratch *scratch);

/* The marks in its home. One counts only for the task that has made it. NULL: there is none. The second takes over @mark. */
json_t *scratch_read_mark(const struct job *job, const struct scratch *scratch, const char *name);
void scratch_write_mark(struct job *job, const struct scratch *scratch, const char *name, json_t *mark);

/* Refuses unless a backup and the WAL after it fit on the node's disks, and leave room for its own server. With the
 * argument "in_place", they replace the node's data. */
void scratch_require_room(struct job *job, struct scratch *scratch, uint64_t size_bytes, uint64_t wal_bytes);
/* For program.should_stop. */
bool scratch_is_short(struct scratch *scratch);
_Noreturn void scratch_refuse_for_room(struct job *job, const struct scratch *scratch);

/* Where the copy has a tablespace that the cluster has in @location. It is never the node's own directory. */
char *scratch_place_tablespace(struct job *job, struct scratch *scratch, unsigned long oid,
                               const char *location, char ret_place[PATH_MAX]);
/* The options of `pgbackrest restore` for the backup's tablespaces. */
void scratch_map_tablespaces(struct job *job, struct scratch *scratch, const struct plan *plan,
                             struct names *options);

/* Gives it the plan's backup, unless this task has done that. Files that it has already are kept if they are the same. */
void scratch_fill(struct job *job, struct scratch *scratch, struct plan *plan);
/* Gives it the backup's own configuration files again, for a node that has lost its own. */
void scratch_unconfigure(struct job *job, const struct scratch *scratch);

/* Starts the server unless it runs. The result has its "postmaster", "socket_dir" and "port", and the "bin_dir"
 * if it is of another release than the node. */
json_t *scratch_start(struct job *job, const struct scratch *scratch);
void scratch_stop(struct job *job, const struct scratch *scratch);

/* --- replay.c */

/* Recovers to the target, from where an earlier attempt has come. The result has the new "timeline" and, if it replayed any,
 * the "last_commit". With the argument "follows", the copy is not promoted. */
json_t *replay_to_target(struct job *job, struct scratch *scratch, struct plan *plan);

/* Takes such a copy onto the timeline that another has begun, which replay_describe_fork() has described. */
void replay_across_fork(struct job *job, struct scratch *scratch, const json_t *fork);
json_t *replay_describe_fork(struct job *job, const struct scratch *scratch, uint32_t timeline);

/* --- detour.c: the files that recovery gets instead of the archive's */

#define DETOUR_DIRECTORY "detour"
#define DETOUR_BARRED    ".barred" /* After the name of a file that recovery must not get. */
#define DETOUR_SOURCE    "source-" /* With the number of a source (catalog.h): a file with its repo1-path. */

/* So that recovery follows the plan's history and no other, and chooses a timeline that is free. */
void detour_histories(struct job *job, const struct scratch *scratch, const struct plan *plan);
/* Writes those files. Returns the start of restore_command, which sets $source to the one that has the file %f. */
char *detour_sources(struct job *job, const struct scratch *scratch, const struct plan *plan,
                     char ret_script[PATH_MAX]);
/* Keeps the CREATE TABLESPACE at @lsn out of its location. False: that is done already, or it is another record. */
bool detour_tablespace(struct job *job, struct scratch *scratch, struct plan *plan, uint64_t lsn,
                       int64_t began_ms);
/* After the replay: removes the tablespaces that it has dropped, and the detours from the WAL of the new @timeline. */
void detour_end(struct job *job, const struct scratch *scratch, uint64_t segment_bytes, uint32_t timeline);

/* --- databases.c */

/* Logs in to each database of the running server. Adds "dropped_databases" and "prepared_transactions" to @findings. */
void databases_verify(struct job *job, const struct scratch *scratch, const json_t *server, json_t *findings);

/* --- roles.c: gives pgregent's roles in the running server the passwords of today, and creates them if necessary. */
void roles_renew(struct job *job, const json_t *server);

#endif
