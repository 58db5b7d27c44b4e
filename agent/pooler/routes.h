/* Reads and reroutes the file of database entries, as the pgbouncer hook does, and reads the end of PgBouncer's log. */
#ifndef AGENT_ROUTES_H
#define AGENT_ROUTES_H

#include <jansson.h>

#include "agent/routing/evidence.h"

struct route {
    char database[64];
    char server[PEER_ADDRESS_SIZE]; /* "HOST PORT" */
};

/* The entry @wanted of @text. If that is "", the first one that is no read pool, and `*` only if there is no other:
 * the hook gives all write pools one route. False, and @ret_route is empty, if there is none. */
bool routes_find(const char *text, const char *wanted, struct route *ret_route);

/* Whether an entry of @text has @server, "HOST PORT", alone or in a list of hosts. */
bool routes_lead_to(const char *text, const char *server);

/* The same for one @route: "HOST,HOST PORT". */
bool route_includes(const char *route, const char *server);

struct route_plan {
    char write_route[PEER_ADDRESS_SIZE], read_route[NODES_MAX * PEER_ADDRESS_SIZE];
    json_t *writers, *readers; /* The entries, as keys. */
    char *text;                /* The file with those routes. */
};

/* By the hook's @variables. False unless all entries have the form in which the hook and the agent write them, and none
 * is `*`. Release the plan in either case. */
bool route_plan_make(const char *text, const json_t *variables, struct route_plan *ret_plan);
void route_plan_release(struct route_plan *plan);

/* The last FATAL message in @log with the ERROR before it, up to any password; "" if there is none. A line without a
 * level counts as both: the journal keeps the level apart, and was asked only for errors. */
char *pooler_log_find_error(const char *log, char *ret_text, size_t size);

#endif
