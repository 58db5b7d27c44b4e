/* A session that is opened when a statement needs it. It takes one at a time. */
#ifndef AGENT_ASKER_H
#define AGENT_ASKER_H

#include "agent/config.h"
#include "base/pg_session.h"

#define ASKER_SESSION_NAME "pgregent_pools" /* A fence leaves sessions with this prefix alone. */

/* @result is NULL after an error, and is freed when the callback returns. */
typedef void (*asker_cb)(const PGresult *result, const struct error *err);

/* Set the first three. */
struct asker {
    uv_loop_t *loop;
    uint64_t timeout_ms;
    const char *greeting;  /* Runs first in each session; may be NULL. */
    bool loads_no_library; /* Optional, for asker_ask_local(): see struct pg_target. */
    bool is_probe;         /* Optional, for the next statements: see struct pg_query. */

    struct pg_session *session;
    struct pg_query query;
    char server[HOST_SIZE + 8]; /* Of the session, for primary_view_ask(). */
    const char *sql;
    asker_cb cb;
};

/* @target counts only if no session is open. @sql must live until @cb has run, which may be at once. An error ends the
 * session. */
void asker_ask(struct asker *asker, const struct pg_target *target, const char *sql, asker_cb cb);

/* The same, but only in the session that has just answered. */
void asker_ask_more(struct asker *asker, const char *sql, asker_cb cb);

/* As asker_ask(), on this node's server. @database NULL: with the login of the health checks. */
void asker_ask_local(struct asker *asker, const struct agent_config *config, const char *database,
                     const char *sql, asker_cb cb);

/* Not while a statement is under way. */
void asker_hang_up(struct asker *asker);

#endif
