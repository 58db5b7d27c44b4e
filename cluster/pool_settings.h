/* The settings of the PgBouncers from `init` (docs/reference/pgbouncer.md). They are custom parameters of PostgreSQL, so they are
 * declared, tried and copied like any other, and each agent reads them from the primary. */
#ifndef CLUSTER_POOL_SETTINGS_H
#define CLUSTER_POOL_SETTINGS_H

#include <stdbool.h>

#include "base/text.h"

#define POOL_PREFIX    "pgbouncer."
#define POOL_ACCESS    POOL_PREFIX "access"
#define POOL_CLIENTS   POOL_PREFIX "max_client_conn"
#define POOL_SIZE_MOST POOL_PREFIX "max_pool_size"
#define POOL_RESERVED  POOL_PREFIX "reserved_connections"

/* Beside the routes. pgbouncer.ini includes it before any setting, so the operator's values override it. */
#define POOL_LIMITS_NAME "limits.ini"

#define POOL_CONNECTIONS_SQL                                                                                 \
    " current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int"      \
    " - coalesce(current_setting('reserved_connections', true)::int, 0)"

enum { POOL_PARAMETERS_NR = 4, POOL_IDLE_S = 600 };
static const char *const pool_parameters[POOL_PARAMETERS_NR] = {POOL_ACCESS, POOL_CLIENTS, POOL_SIZE_MOST,
                                                                POOL_RESERVED};

enum pool_access {
    ACCESS_REJECTS, /* Only a `reject` rule keeps a client out. */
    ACCESS_OPEN,    /* The rules apply, and a client that none matches is admitted. */
    ACCESS_RULES,
};

/* Each parameter's member is 0 while that is not set. */
struct pool_settings {
    long connections; /* That the server has for ordinary roles. */
    enum pool_access access;
    long max_clients, max_pool_size, reserved;
};

/* An empty @value is the default. False, and @settings is unchanged: the name or the value is invalid. */
bool pool_settings_set(struct pool_settings *settings, const char *name, const char *value,
                       char ret_fault[PHRASE_SIZE]);
/* False: the server is too small for them. */
bool pool_settings_fit(const struct pool_settings *settings, char ret_fault[PHRASE_SIZE]);

/* The connections that stay free however many direct clients there are. */
long pool_headroom(const struct pool_settings *settings);
/* The connections for the pools of all hosts, on a server that has @n_others further sessions. */
long pool_budget(const struct pool_settings *settings, long n_others);
/* default_pool_size after a reload, until the agent adjusts it. */
long pool_first_size(const struct pool_settings *settings);
/* The limit of open files that PgBouncer needs. */
long pool_files_needed(const struct pool_settings *settings);

/* The text of POOL_LIMITS_NAME. */
char *pool_limits_format(const struct pool_settings *settings, char ret_text[PHRASE_SIZE]);

#endif
