/* Where a PostgreSQL server is, how to log in, and what it means when that fails: for base/pg_session.h. */
#ifndef BASE_PG_TARGET_H
#define BASE_PG_TARGET_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/error.h"

/* Copied by pg_session_open(). NULL, empty or 0: libpq's default. Passwords come from the passfile only. */
struct pg_target {
    const char *host; /* Name, address, or directory of a Unix socket. Names: base/resolve.h. */
    uint32_t port;
    const char *user;
    const char *dbname;
    const char *passfile;
    const char *sslmode; /* "prefer": without TLS only where the server says that it has none. */
    const char *application_name;
    /* Only SCRAM over TLS. Before libpq 16, nothing else keeps a server from asking for the clear password. */
    bool requires_binding;
    bool allows_for_distance; /* At a distant server, the login's round trips are added to its time limit. */
    bool replication; /* A walsender that also takes SQL: of max_wal_senders, not max_connections. */
    bool loads_no_library; /* For a superuser: neither a fence nor a missing library keeps it out. */
    const char *dsn;  /* For front doors; what it says precedes the rest. */
};

/* As libpq wants it, to be freed with PQconninfoFree(). Returns 0, ERR_NOMEM, or ERR_INVALID: the dsn is
 * none, or has a password in it. */
int pg_target_parse(const struct pg_target *target, PQconninfoOption **ret_options);

/* NULL where it is not set. */
const char *pg_target_option(const PQconninfoOption *options, const char *keyword);

/* Begin to connect, to this @address of the host (NULL: it needs none). PQconnectPoll() goes on. */
PGconn *pg_target_dial(const PQconninfoOption *options, const char *address);

/* What the server said when it refused a login, from libpq's message. False: it said nothing. */
bool pg_target_refusal(const char *message, struct error *ret_err);

/* The first line of @text. */
void pg_error_set(struct error *err, int code, const char *sqlstate, const char *text);

/* Write @text as an SQL literal with its quotes, whatever standard_conforming_strings is. False: no room. */
bool pg_literal_format(const char *text, char *ret_text, size_t size);

#endif
