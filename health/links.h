/* A node's connections:
 *
 *   kept    asked QUESTION_READ every interval. When it ends, or is silent while a fresh login succeeds,
 *           the fresh connection takes its place. So it does where the name of the host leads elsewhere now.
 *   fresh   a login under way; closed when it succeeds and nobody needs it.
 *   writer  tests the data of every node, and writes to the WAL of a primary. It may hang for as long as the
 *           storage does, and is then left alone: another one would only hang beside it. */
#ifndef HEALTH_LINKS_H
#define HEALTH_LINKS_H

#include "health/watched.h"

void links_ask_read(struct watched *node);
void links_log_in(struct watched *node);
void links_look_after_writer(struct watched *node, uint64_t now);
/* The server's files are read again with each login, unless the cluster has rested since. */
void links_reread_files(struct watched *node, bool is_login);
/* Lost packets before a login's first answer may come from a full backlog, so they count only without other evidence. */
void links_watch_transport(struct watched *node, struct link *link);
void links_drop(struct link **slot);

#endif
