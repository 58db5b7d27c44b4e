/* A server that is started from older files writes other WAL on the same timeline. No history file shows that fork. */
#ifndef AGENT_DIVERGENCE_H
#define AGENT_DIVERGENCE_H

#include "agent/discarded/tail.h"
#include "agent/server/primary.h"

/* Compares the node's WAL before tail.fork with the primary's, or all of it if that is 0. Returns a position before the
 * first record that differs, and after the one before that. 0: no difference was found. */
uint64_t divergence_find(struct job *job, struct primary *primary, const struct tail *tail);

#endif
