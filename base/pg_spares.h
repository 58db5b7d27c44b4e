/* Chooses the password for each attempt of a login. While passwords are rotated, a server may have any of those that
 * the passfile keeps (base/passfile.h). For base/pg_session.c, and only on the loop's thread. */
#ifndef BASE_PG_SPARES_H
#define BASE_PG_SPARES_H

#include <libpq-fe.h>

#include "base/passfile.h"

/* Of one login; begins as zeroes. */
struct pg_spares {
    unsigned n_tried;
    char first[PASSWORD_SIZE], last[PASSWORD_SIZE]; /* The passwords of those attempts. */
};

/* Sets the password in @options if that server has last accepted a spare, which saves it a failed login. */
void pg_spares_begin(PQconninfoOption *options);

/* After each attempt; @err is NULL if it has succeeded. True: try again, with the password that is now in @options. */
bool pg_spares_conclude(struct pg_spares *spares, PQconninfoOption *options, const PGconn *conn,
                        const struct error *err);

#endif
