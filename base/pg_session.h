/* One connection to a PostgreSQL server, driven by the loop: it never blocks, and has one statement at a time
 * on the wire.
 *
 *     pg_session_open(loop, &target, 1000, on_open, me, &session);
 *     on_open:   pg_session_query(session, &me->query, "SELECT 1", 1000, on_answer);
 *     on_answer: PQgetvalue(query->result, 0, 0) … pg_session_close(session);
 *
 * Every session that was opened is closed once by its owner, also after it failed; every callback may do so.
 * Callbacks come from the loop, never from inside these functions. */
#ifndef BASE_PG_SESSION_H
#define BASE_PG_SESSION_H

#include <libpq-fe.h>
#include <openssl/types.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/error.h"
#include "base/pg_target.h"

struct pg_session;
typedef void (*pg_session_cb)(struct pg_session *session, void *data, const struct error *err);

/* Connect and log in within @deadline_ms (0: no limit). Returns 0, and @on_open runs exactly once, with NULL
 * when the session is ready; or ERR_NOMEM or ERR_INVALID, and it never runs. Errors it gets:
 *
 *   ERR_NOT_LISTENING  the host is there, the server is not: connection refused
 *   ERR_CLOSED         something accepted the connection and closed it without a word
 *   ERR_UNREACHABLE    no route, no such name, network error
 *   ERR_TIMEOUT        silence; see pg_session_heard()
 *   ERR_REJECTED       the server answered: sqlstate says why ("57P03" starting up, "53300" no slot left, …);
 *                      without one it is TLS, the passfile, or no PostgreSQL
 *   ERR_CANCELED       pg_session_close() came first */
int pg_session_open(uv_loop_t *loop, const struct pg_target *target, uint64_t deadline_ms,
                    pg_session_cb on_open, void *data, struct pg_session **ret_session);

/* Have @on_end called when an open session ends by itself, idle or not, after its queries' callbacks. */
void pg_session_on_end(struct pg_session *session, pg_session_cb on_end, void *data);

/* Embedded by the caller, who keeps it until the callback. */
struct pg_query {
    void *data;    /* For the caller; never read here. */
    bool is_probe; /* Set by the caller: it changes nothing, and stays out of the log. Never through a pooler. */

    /* Valid inside the callback. */
    PGresult *result;  /* Of the last statement; NULL where none came. Freed when the callback returns. */
    char warning[256]; /* The last WARNING with it, as "01000: text"; empty: none. A commit whose wait for
                        * standbys was cancelled says so here, and succeeds. */

    /* Private. */
    struct pg_query *next;
    char *sql;
    uint64_t deadline_ms;
    PGresult **others;
    unsigned n_others; /* Still to come. */
    bool (*take_copy)(struct pg_query *query, const unsigned char *message, size_t length);
    void (*cb)(struct pg_query *query, const struct error *err);
};
typedef void (*pg_query_cb)(struct pg_query *query, const struct error *err);

/* Queue @sql (copied; several statements are one transaction). @deadline_ms counts from when it is sent, 0 is
 * no limit; when it passes the session ends, and the statement may go on at the server. Returns 0 and calls
 * back exactly once, with NULL for success; or ERR_NOMEM, or ERR_CLOSED when the session is not open. Errors:
 *
 *   ERR_REJECTED       with sqlstate; the session lives on
 *   ERR_TIMEOUT, ERR_CLOSED, ERR_UNREACHABLE   the session ended: the outcome is unknown
 *   ERR_INVALID        it was a COPY, which this client does not speak; the session ended
 *   ERR_CANCELED       the session ended before this was sent, or its owner closed it
 * A physical START_REPLICATION only clears the xmin of its slot, if it has one, and ends. */
int pg_session_query(struct pg_session *session, struct pg_query *query, const char *sql,
                     uint64_t deadline_ms, pg_query_cb cb);

/* For a query of 1 + @n statements that was just queued: only the first one's result or error goes to the callback.
 * The results of the others go to @ret_results, for the caller to free; an error leaves the rest untouched. */
void pg_query_keep_others(struct pg_query *query, PGresult **ret_results, unsigned n);

/* For a START_REPLICATION that was just queued: it first passes each message to @take, until that returns false. */
void pg_query_take_copy(struct pg_query *query,
                        bool (*take)(struct pg_query *query, const unsigned char *message, size_t length));

/* What is pending is called back with ERR_CANCELED, later; @on_end is not called any more. Never waits, and
 * cancels nothing at the server. The session is gone for the caller and frees itself. */
void pg_session_close(struct pg_session *session);

int pg_session_backend_pid(const struct pg_session *session);

/* -1: it has none, or none any more. */
int pg_session_socket(const struct pg_session *session);

/* Such as 150018. */
int pg_session_server_version(const struct pg_session *session);

/* NULL without TLS. */
const SSL *pg_session_tls(const struct pg_session *session);

/* Where it got to, as text: the name of a host may lead elsewhere by now. Empty for a Unix socket. */
const char *pg_session_address(const struct pg_session *session);

/* Of the last attempt to log in. If the server refuses one, the session tries the spares of the passfile. */
const char *pg_session_password(const struct pg_session *session);

/* Whether the host accepted the connection. Also known after the session has failed. */
bool pg_session_reached(const struct pg_session *session);

/* Whether the server, not only its kernel, has said anything on this connection. A login that hangs after a
 * first answer waits for a lock; one without hangs at a stopped server. With sslmode "disable" there is no
 * such answer, and the two look alike. */
bool pg_session_heard(const struct pg_session *session);

#endif
