/* Data directories beside the node's own: the data from before a restore or a repair, and restored copies.
 *
 * They are on the same file system, so that they can change places with it. Each has configuration files of its own, with
 * which its server is read-only, has no TCP port, archives nothing and starts no background worker. */
#ifndef AGENT_ASIDE_H
#define AGENT_ASIDE_H

#include "agent/kept_list.h"
#include "agent/worker/job.h"

/* DATA_DIR.pgregent, or a directory in WORK_DIRECTORY if data_dir is a mount point or its parent is closed. Creates it. */
char *aside_make_directory(struct job *job, char ret_path[PATH_MAX]);

/* Writes those configuration files into @directory, with @more at the end of postgresql.conf. */
void aside_configure(struct job *job, const char *directory, const char *more);

/* Ends the server in @directory at once, if there is one. The second also deletes it on all its disks. */
void aside_stop(struct job *job, const char *directory);
void aside_remove(struct job *job, const char *directory);

/* Stops the node's server and keeps its data in @kept, unless that exists. The node is left as after a discard (journal.h).
 * A server that is to be kept must have no leftovers of a clone. */
void aside_keep_as(struct job *job, const char *kept);
/* @path, with a number after it if that is taken. */
char *aside_number_name(const char *path, char ret_path[PATH_MAX]);

/* The same for the restore that begins @epoch. */
void aside_keep_data(struct job *job, uint32_t epoch);
char *aside_name_kept(struct job *job, uint32_t epoch, char ret_path[PATH_MAX]);
bool aside_has_kept(struct job *job, uint32_t epoch);
/* Renames what is kept for @epoch already, so that the node's present data can be kept too. */
void aside_free_name(struct job *job, uint32_t epoch);

json_t *aside_list_kept(const struct agent_config *config); /* By restores. */

/* Deletes the data of that @kind (kept_list.h) that is kept for @epoch; with 0, all. */
void aside_release(struct job *job, const char *kind, uint32_t epoch);

#endif
