/* The PgBouncer of this host. */
#ifndef SETUP_POOLER_H
#define SETUP_POOLER_H

#include "setup/setup.h"

#define POOLER_DIR    "/etc/pgbouncer"
#define POOLER_INI    POOLER_DIR "/pgbouncer.ini"
#define POOLER_USERS  POOLER_DIR "/userlist.txt"
#define POOLER_ROUTES POOLER_DIR "/pgregent/databases.ini"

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

/* pooler_limits.c. The settings for a server that has @connections for ordinary roles. */
json_t *pooler_limits(long connections);
/* Adds those for this host's server to @settings, unless @ini has them. */
int pooler_add_limits(const struct setup *setup, const char *ini, json_t *settings, struct error *err);
/* For limits_step and lists_step, which this release runs once, before it starts the controller. */
bool pooler_is_of_old_release(const struct setup *setup);

#endif
