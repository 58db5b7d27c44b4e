/* What PgBouncer has to know of the primary: its access policy, its settings and its free connections. These are not
 * replicated, so they come from a standing session there. */
#ifndef AGENT_PRIMARY_VIEW_H
#define AGENT_PRIMARY_VIEW_H

#include <jansson.h>
#include <netinet/in.h>

#include "agent/asker.h"
#include "cluster/pool_settings.h"

/* A look that fails leaves the last facts. */
struct primary_view {
    bool is_fresh; /* The last look has succeeded. Otherwise @failure says why not. */
    struct error failure;
    json_t *policy; /* cluster/policy.h; NULL until it has been read. It is replaced, and never changed. */
    struct pool_settings settings;
    unsigned n_servers; /* Counts the postmasters that have been looked at. */
    long n_sessions;
    bool needs_database;            /* DROP DATABASE or the like is running. */
    long reached_limit;             /* The lowest CONNECTION LIMIT that is used up; 0: none is. */
    char address[INET6_ADDRSTRLEN]; /* Of this host, as the primary sees it. */
};

/* @is_outdated: PgBouncer's server connections date from other rules or settings. */
typedef void (*primary_view_cb)(const struct primary_view *view, bool is_outdated);

/* One at a time, like the next. */
void primary_view_look(uv_loop_t *loop, const struct agent_config *config, primary_view_cb cb);
void primary_view_hang_up(void);

/* As asker_ask(), on the server that PgBouncer leads to. */
void primary_view_ask(struct asker *asker, const struct agent_config *config, const char *sql, asker_cb cb);

#endif
