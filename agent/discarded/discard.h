/* Keeps and reports what a rewind or clone is about to discard (docs/reference/outages.md).
 *
 * A failure to do so goes into the report, and the repair continues. If the commits may have been acknowledged, the first
 * two functions may hold the node, or ask for a clone in place of a rewind. Every step can be repeated until the node's files are replaced. */
#ifndef AGENT_DISCARD_H
#define AGENT_DISCARD_H

#include "agent/server/primary.h"

/* After primary_identify() and before the server is stopped: its last checkpoint may remove WAL, and a server that
 * is held should keep its sessions. */
void discard_before_stop(struct job *job, struct primary *primary);

/* For what the server has written since. In a clone, this may set the data aside (set_aside.h). */
void discard_after_stop(struct job *job);

/* Looks up the names of the relations, now that a server runs. */
void discard_after_repair(struct job *job);

#endif
