/* The background process of pgBackRest's asynchronous archive-push.
 *
 * archive_command starts it, and it pushes every file that is .ready, several at a time. It leaves FILE.ok in its spool for
 * each, and archive_command reports success for any file that has one. It detaches from the archiver, so a stop of the
 * server does not end it, and it removes old .ok files only when it starts again. */
#ifndef AGENT_PUSHER_H
#define AGENT_PUSHER_H

#include "agent/config.h"
#include "agent/files.h"
#include "agent/postmaster.h"

/* The directory that has a spool and the locks for each repository. */
char *pusher_locate(const struct agent_config *config, char ret_path[PATH_MAX]);

/* Finds it with its workers. */
size_t pusher_find(const struct agent_config *config, struct processes *ret);

/* Kills it, and removes the spools. That leaves no part of a file in the archive. An archive_command that waits for it
 * fails, and PostgreSQL repeats that. */
void pusher_end(const struct agent_config *config);

/* Before files are marked .ready: removes the .ok of each file in @data that is not .ready now. */
void pusher_forget_done(const struct agent_config *config, const char *data);

/* Has it failed on @file because the repository has other contents under that name? */
bool pusher_has_conflict(const struct agent_config *config, const char *file);

#endif
