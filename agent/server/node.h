/* Finds the node's files, and proves that a request is meant for them and is not out of date. */
#ifndef AGENT_NODE_H
#define AGENT_NODE_H

#include "agent/worker/job.h"

/* Sets job->data and what follows it. Changes nothing. */
void node_locate(struct job *job);

/* For an empty data directory, which tells no version. */
void node_set_version(struct job *job, unsigned version);

/* Refuses unless the stamp, the system identifier and the unit are this node's. */
void node_verify(struct job *job);

/* Fails unless bin_dir has PostgreSQL's programs, in the version of the data directory. */
void node_verify_programs(struct job *job);

/* Was the node given its role by a later rule than the request's? It may be the primary by now. */
bool node_was_placed_since(const struct job *job);

/* That, or its stamp has a later epoch. */
bool node_has_newer_orders(const struct job *job);

/* Is it the first request of its epoch? */
bool node_begins_epoch(const struct job *job);

/* Refuses an epoch before the newest one served. The second also records this one, and needs the lock. */
void node_check_epoch(struct job *job);
void node_serve_epoch(struct job *job);

void verb_check(struct job *job);

#endif
