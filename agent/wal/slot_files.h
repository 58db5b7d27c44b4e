/* The slots of a primary's standbys in pg_replslot (cluster/held_slots.h). */
#ifndef AGENT_SLOT_FILES_H
#define AGENT_SLOT_FILES_H

#include <signal.h>

#include "agent/config.h"
#include "cluster/held_slots.h"

#define SLOTS_HELD_SIGNAL SIGUSR1 /* To the agent. */

/* The part of a slot's name that stands for the node @name. */
char *slot_node_format(const char *name, char ret_text[NAME_SIZE]);

/* The state of that node's slot. An interrupted change leaves two, of which an open one counts, or else the later. */
enum slot_state slot_files_read(const char *data, const char *name);

/* Before the server starts: is there an agent, or about to be one? Not for the agent's own process. */
bool slot_files_await_agent(const struct agent_config *config);

/* For a server that is about to start: holds the slots if it is a primary, and an agent is there to compare the
 * standbys. A slot that cannot be renamed stays as it is. Not for the agent's own process. */
void slot_files_hold(const struct agent_config *config);

#endif
