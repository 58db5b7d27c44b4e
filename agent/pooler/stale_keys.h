/* Fails the queries that PgBouncer can no longer serve, because their role's password was set after the client's login.
 *
 * PgBouncer logs in to PostgreSQL with the SCRAM key of the role's last client. A new verifier makes that key useless,
 * even if the password is the same, and clients would wait for query_wait_timeout. One that gets an error connects
 * again, which renews the key for all. This is for the hosts on which eviction.h cannot disconnect them. */
#ifndef AGENT_STALE_KEYS_H
#define AGENT_STALE_KEYS_H

#include <jansson.h>

#include "agent/agent.h"

/* The verifiers by role, whenever the catalogs have been read. It keeps a reference. */
void stale_keys_note_roles(json_t *roles);

/* Every second, while PgBouncer has loaded those verifiers. */
void stale_keys_tick(const struct agent *agent);

#endif
