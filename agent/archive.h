/* Makes a promoted server archive WAL files that it received as a standby, by changing their status from .done to .ready.
 *
 * PostgreSQL ignores the content of a status file, and keeps it when it renames the file. So the content records what was
 * done here, and a request can be repeated at any time, by any leader. */
#ifndef AGENT_ARCHIVE_H
#define AGENT_ARCHIVE_H

#include <jansson.h>

#include "base/error.h"

/* @request:
 *     "ranges":   [[first, last], ...]: the WAL files to queue, unless they were queued before.
 *     "withdraw": a queued file for which archiving fails, or null. The archiver never skips a file, and many archive
 *                 commands fail for one that the archive already has. So it is taken off the queue.
 *     "retry":    archiving works, so queue withdrawn files a second time if nothing else is waiting.
 * The answer:
 *     "files":     for the first files in the ranges that exist, "waiting", "archived", "withdrawn" or "refused" (twice).
 *     "listed_to": the last of these if there are more, else null.
 * NULL on an error. */
json_t *archive_queue(const char *data_dir, const json_t *request, struct error *err);

#endif
