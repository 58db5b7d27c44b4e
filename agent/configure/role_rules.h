/* Keeps the rules for the server's role in force, and not those for the other role (agent/declared.h).
 *
 * The role is read from the data directory, so this needs no controller, and a failover waits for nothing. A promotion
 * begins with the file `promote`. The rules are switched then, while PostgreSQL has yet to begin the new timeline.
 *
 * A switch changes one byte of each rule, in place. That needs no free space and no lock: it cannot undo the change of
 * a worker that replaces the file meanwhile, and the next tick switches that file. */
#ifndef AGENT_ROLE_RULES_H
#define AGENT_ROLE_RULES_H

#include "agent/agent.h"
#include "cluster/declaration.h"

/* Of the server that runs in @data, or else of the next one. */
enum rule_role role_rules_find_role(const char *data);

/* For a server that is about to start. Blocks. */
void role_rules_prepare(const struct agent_config *config);

/* Every second, with the result of trial_load(). */
void role_rules_tick(const struct agent *agent, const json_t *trial);

/* The node's declared lines of pg_hba.conf; NULL unless one is for a role. It is replaced, and never changed. */
json_t *role_rules_declared(void);

#endif
