/* Has a postmaster fork a process, and waits for that one's first byte, without TLS or a login.
 *
 * The request is for GSSAPI encryption. PostgreSQL 12 and later answer it whatever their configuration, and log no
 * error when the client then leaves, as they would after a request for TLS. */
#ifndef BASE_PG_KNOCK_H
#define BASE_PG_KNOCK_H

#include "base/pg_session.h"

typedef void (*pg_knock_cb)(void *data, const struct error *err);

/* Knocks at the address to which @session is connected. Returns 0, and @cb runs once, from the loop, within
 * @deadline_ms: with NULL, ERR_TIMEOUT, ERR_UNREACHABLE, or ERR_REJECTED for an answer that PostgreSQL would not give.
 * Or returns ERR_INVALID, if @session has no TCP connection. */
int pg_knock(uv_loop_t *loop, const struct pg_session *session, uint64_t deadline_ms, pg_knock_cb cb,
             void *data);

#endif
