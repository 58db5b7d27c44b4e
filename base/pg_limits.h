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

/* The lock table is full, so even a login fails. Only the English message tells that from a host without memory. */
static inline bool pg_lacks_locks(const struct error *err)
{
    return err != NULL && err->code == ERR_REJECTED && strcmp(err->sqlstate, "53200") == 0 &&
           strstr(err->message, "out of shared memory") != NULL;
}

#endif
