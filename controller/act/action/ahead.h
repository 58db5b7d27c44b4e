/* Reads that travel with an earlier statement, to save their round trips.
 *
 * libpq's pipeline mode needs the extended protocol, which a replication connection does not speak. So the statements
 * are sent as one simple query. The server runs them in the order in which the routine would have, and their answers
 * count only until the action sends or waits for anything else. To the protocol that is a fast network and a pause. */
#ifndef ACTION_AHEAD_H
#define ACTION_AHEAD_H

#include "base/pg_session.h"

enum { AHEAD_MAX = 4 };

struct ahead {
    char *announced[AHEAD_MAX]; /* Owned; for the next statement to take along. */
    unsigned n_announced;
    char *sent[AHEAD_MAX];        /* Owned. */
    PGresult *answers[AHEAD_MAX]; /* Owned; NULL: none came. */
    unsigned n_sent;
    unsigned next;                    /* Those before it have been taken or passed over. */
    const struct pg_session *session; /* Where they were sent; NULL: the answers are outdated. */
};

void ahead_announce(struct ahead *ahead, const char *sql);

/* The answer to @sql, if it has come already. It is valid until ahead_send(). */
const PGresult *ahead_take(struct ahead *ahead, const struct pg_session *session, const char *sql);

/* As pg_session_query(), with what was announced, if @sql is a single SELECT. */
int ahead_send(struct ahead *ahead, struct pg_session *session, struct pg_query *query, const char *sql,
               uint64_t deadline_ms, pg_query_cb cb);

void ahead_outdate(struct ahead *ahead);
void ahead_release(struct ahead *ahead);

#endif
