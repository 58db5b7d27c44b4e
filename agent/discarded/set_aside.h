/* Keeps the whole data directory of a node whose repair would discard commits that may have been acknowledged. The node
 * is then cloned, and the rows stay readable as tables until an operator deletes them. */
#ifndef AGENT_SET_ASIDE_H
#define AGENT_SET_ASIDE_H

#include "agent/worker/job.h"

/* Why no clone could be made beside the node's data. NULL: one can. */
const char *set_aside_find_obstacle(struct job *job, char ret_why[PHRASE_SIZE]);

/* The server must be stopped. Leaves the node as aside_keep_as() does. */
void set_aside(struct job *job);

/* Completes that after a worker was killed. A clone has to call this before it touches old/. */
void set_aside_resume(struct job *job);

#endif
