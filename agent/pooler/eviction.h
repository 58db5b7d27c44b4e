/* Disconnects the clients of PgBouncer whose login no longer holds: their role has a new password or may not log in, or
 * their pool's name now stands for another database. pg_terminate_backend() does not reach them, and they would go on
 * working over the server connections of later clients. Each goes between two of its transactions. */
#ifndef AGENT_EVICTION_H
#define AGENT_EVICTION_H

#include <jansson.h>

#include "agent/agent.h"

/* The verifiers by role and the entries (database_list_read()), once they are in the files. It keeps references.
 * The first call compares with @first_roles, because a change may have happened while this host or agent was down. */
void eviction_note(json_t *first_roles, json_t *roles, json_t *entries);

/* As soon as PgBouncer has loaded those, and every second. */
void eviction_tick(const struct agent *agent);

/* The role of the last client that had to go, for an hour; otherwise "". */
const char *eviction_last_role(void);

#endif
