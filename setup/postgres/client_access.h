/* Which clients a new host admits, and whether the operator's rules leave room for pgregent's. */
#ifndef SETUP_POSTGRES_CLIENT_ACCESS_H
#define SETUP_POSTGRES_CLIENT_ACCESS_H

#include <libpq-fe.h>

#include "cluster/pool_settings.h"
#include "setup/setup.h"

/* The lines that go below the operator's in pg_hba.conf: for PgBouncer, and for `init --clients`. */
const char *client_access_rules(const struct bundle *bundle);

/* cluster/policy.h; NULL if the server does not tell. */
json_t *client_access_read(PGconn *connection);

/* POOL_ACCESS, as this host will have it. */
enum pool_access client_access_mode(const struct setup *setup);

/* At the end of a survey. A copy gets the rules of the server at @primary_conninfo. ERR_REFUSED. */
int client_access_survey(struct setup *setup, const char *primary_conninfo, struct error *err);

#endif
