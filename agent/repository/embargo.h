/* Keeps a server that may have started from older files out of the backup repository, and knows its branch there
 * (cluster/branch.h).
 *
 * An *embargo* begins before each start. It is pgBackRest's stop file for archive-push, so archive_command fails without
 * touching the repository. A primary's ends when agent/backup/future.c has found no other history there, or has begun a
 * branch. A standby's ends when the leader sees it stream from such a primary.
 *
 * The *note* lies in pg_wal/archive_status, so it is replaced together with the WAL, and other nodes can read the primary's:
 *
 *     branch     in use
 *     from       only during an embargo: the first segment that the server had not completed and archived when that began
 *     since_ms   from when on its history may be another than the repository's */
#ifndef AGENT_EMBARGO_H
#define AGENT_EMBARGO_H

#include "agent/repository/store.h"
#include "agent/wal/wal.h"

#define EMBARGO_NOTE "pg_wal/archive_status/pgregent.repository"
/* In state_dir. An agent that ends embargoes holds it. The one that runs may be older than the program on disk. */
#define EMBARGO_AGENT_LOCK "embargo.lock"

/* For a server that is about to start. Without an agent to end it, there is none. Not for the agent's own process. */
void embargo_before_start(const struct agent_config *config);

/* Begins one for the running server, unless it has one. */
void embargo_begin(struct job *job, const char *from, int64_t since_ms);

/* The member "embargo" of the agent's status (cluster/repository.h), or NULL. It reads no disk that may hang. */
json_t *embargo_describe(const struct agent_config *config);
bool embargo_is_on(const struct agent_config *config);
/* Waits up to @limit_ms for its end. False: it lasts. */
bool embargo_await(struct job *job, uint64_t limit_ms);

/* Never NULL. The caller releases it. */
json_t *embargo_read_note(const struct agent_config *config);

/* Keeps other processes from changing the embargo or the branch, until this one ends or has called the second. The
 * functions below need that. */
void embargo_lock(const struct agent_config *config);
void embargo_unlock(void);

/* Takes over @status, which embargo_describe() returns from now on. */
void embargo_publish(const struct agent_config *config, json_t *status);
void embargo_end(struct job *job);

/* The oldest segment of the newest timeline in @data that is waiting for the archiver, or else the one after the last that
 * is done. "": it has no WAL. */
char *embargo_find_start(const char *data, char ret_name[SEGMENT_NAME_SIZE]);

/* --- The branch */

/* That of archive_command. */
char *embargo_read_branch(const struct agent_config *config, char ret_branch[ORIGIN_SIZE]);

/* From now on @repository stands for that @branch. */
void embargo_enter_branch(struct repository *repository, const char *branch);

/* For store.c. The first sets the branch that the request names, or else the one that this host last used there. The other
 * two come before and after archive_command's configuration changes, and hold the lock in between. */
void embargo_choose_branch(const struct job *job, struct repository *repository);
void embargo_extend(struct job *job, const struct repository *repository);
void embargo_keep_branch(struct job *job, const struct repository *repository);

#endif
