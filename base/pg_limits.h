/* Errors of a server whose clients have used up what they share. Any role can cause them, so they are no fault. */
#ifndef BASE_PG_LIMITS_H
#define BASE_PG_LIMITS_H

#include <stdbool.h>
#include <string.h>

#include "base/error.h"

static inline bool pg_lacks_connections(const struct error *err)
{
    return err != NULL && err->code == ERR_REJECTED && strcmp(err->sqlstate, "53300") == 0;
}

/* The same for a message that has come without its SQLSTATE, from libpq, pg_rewind or PgBouncer. Only in English. */
static inline bool pg_mentions_lack_of_connections(const char *text)
{
    return strstr(text, "too many c") != NULL || strstr(text, "connection slots") != NULL;
}

/* The lock table is full, so even a login fails. Only the English message tells that from a host without memory. */
static inline bool pg_lacks_locks(const struct error *err)
{
    return err != NULL && err->code == ERR_REJECTED && strcmp(err->sqlstate, "53200") == 0 &&
           strstr(err->message, "out of shared memory") != NULL;
}

#endif
