/* Asks the local server for the names of the relations in a report (kept.h). */
#ifndef AGENT_RELATIONS_H
#define AGENT_RELATIONS_H

#include "agent/worker/job.h"

/* Adds "name" and "database_name" where it can, and returns whether it added any. A server that @is_repaired never
 * had the relations that were created after the fork, and may have given their numbers to others. */
bool relations_name(const struct job *job, json_t *relations, bool is_repaired);

/* Copies the names that @earlier has for the same files. */
void relations_recall(json_t *relations, const json_t *earlier);

#endif
