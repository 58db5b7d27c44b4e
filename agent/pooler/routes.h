/* Reads the file of database entries that the pgbouncer hook rewrites, and the end of PgBouncer's log. */
#ifndef AGENT_ROUTES_H
#define AGENT_ROUTES_H

#include "agent/health/routing.h"

struct route {
    char database[64];
    char server[PEER_ADDRESS_SIZE]; /* "HOST PORT" */
};

/* The entry @wanted of @text. If that is "", the first one that is no read pool, and `*` only if there is no other:
 * the hook gives all write pools one route. False, and @ret_route is empty, if there is none. */
bool routes_find(const char *text, const char *wanted, struct route *ret_route);

/* Whether an entry of @text has @server, "HOST PORT", alone or in a list of hosts. */
bool routes_lead_to(const char *text, const char *server);

/* The last FATAL message in @log with the ERROR before it, up to any password; "" if there is none. A line without a
 * level counts as both: the journal keeps the level apart, and was asked only for errors. */
char *pooler_log_find_error(const char *log, char *ret_text, size_t size);

#endif
