/* Makes a promoted server archive WAL files that it received as a standby, by changing their status from .done to .ready.
 *
 * PostgreSQL ignores the content of a status file, and keeps it when it renames the file. So the content records what was
 * done here, and a request can be repeated at any time, by any leader. */
#ifndef AGENT_ARCHIVE_H
#define AGENT_ARCHIVE_H

#include <jansson.h>
#include <stdbool.h>

#include "base/error.h"

/* @request:
 *     "ranges":   [[first, last], ...]: the WAL files to queue, unless they were queued before.
 *     "withdraw": a queued file for which archiving fails, or null. The archiver never skips a file, and many archive
 *                 commands fail for one that the archive already has. So it is taken off the queue.
 *     "retry":    archiving works, so queue withdrawn files a second time if nothing else is waiting.
 *     "timeline": the server's own; optional. If the failing file is of an earlier one and outside the ranges, it is
 *                 left over from an earlier role. All such files are taken off the queue for good.
 * The answer:
 *     "files":     for the first files in the ranges that exist, "waiting", "archived", "withdrawn" or "refused" (twice).
 *     "listed_to": the last of these if there are more, else null.
 *     "suspect":   the failing file if it is outside the ranges and its command was killed before, else null.
 *     "changed":   the archiver should look at the queue again.
 * NULL on an error. */
json_t *archive_queue(const char *data_dir, const json_t *request, struct error *err);

/* Marks all WAL of a stopped server as done, so that after a promotion it archives only its own timeline and what
 * archive_queue() asks for. A former primary has files that are .ready, and pg_rewind copies those of its source. The
 * marks are not empty, unlike those of files that the server has archived. False: see errno. */
bool archive_disown(const char *data_dir);

/* The command that archives @file is about to be killed. */
void archive_note_interruption(const char *data_dir, const char *file);

#endif
