/* The PgBouncer of this host. */
#ifndef SETUP_POOLER_H
#define SETUP_POOLER_H

#include "cluster/pool_settings.h"
#include "setup/setup.h"

#define POOLER_DIR    "/etc/pgbouncer"
#define POOLER_INI    POOLER_DIR "/pgbouncer.ini"
#define POOLER_USERS  POOLER_DIR "/userlist.txt"
#define POOLER_ROUTES POOLER_DIR "/pgregent/databases.ini"
#define POOLER_LIMITS POOLER_DIR "/pgregent/" POOL_LIMITS_NAME

#define SKIP_HINT "or pass --no-pgbouncer."

/* Decides host.pooler. ERR_REFUSED. */
int pooler_survey(struct setup *setup, struct error *err);
int pooler_port(void);
const char *pooler_auth_file(void);
/* NULL: it has none, or shares its port with other processes. */
const char *pooler_socket(void);

/* Keeps the hook and the agent from PgBouncer's files, until @ret_lock is closed. */
int pooler_lock(int *ret_lock, struct error *err);
/* Replaces the text of POOLER_ROUTES by what @edit makes of it. */
int pooler_edit_routes(const struct setup *setup, const char *(*edit)(const char *), struct error *err);

/* Writes POOLER_ROUTES or POOLER_LIMITS. */
int pooler_put_file(const struct setup *setup, const char *path, const char *text, struct error *err);

/* policy.c. @ini with POOLER_LIMITS instead of the limits that were written for a server with @connections. */
const char *pooler_include_limits(const char *ini, long connections);
/* For the steps that this release runs before it starts the controller. */
bool pooler_is_of_old_release(const struct setup *setup);

#endif
