/* A password file of libpq that also keeps the other passwords which a server may have for one user. libpq reads only
 * the lines that are no comments, and takes the first that matches:
 *
 *     10.0.0.13:5432:*:alice:OLD:exception      a server that lags; libpq ignores the sixth field
 *     *:*:*:alice:NEW                           the password in force
 *     # pgregent generation 1767000000000       since when
 *     # pgregent spare 1767000000000 - NEW      generation, companion, password
 *     # pgregent spare 0 - OLD
 *
 * Spares are only added, and the generation only grows, so copies that get the same changes in any order end up equal.
 * Any other line is the operator's, and stays. */
#ifndef BASE_PASSFILE_H
#define BASE_PASSFILE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"

#define PASSFILE_EXCEPTION ":exception"

enum { PASSWORD_SIZE = 128, SPARES_MAX = 8, PASSFILE_SIZE = 16384 };

struct spare {
    int64_t generation;
    char password[PASSWORD_SIZE];
    char companion[PASSWORD_SIZE]; /* Another role's password of that generation, or empty. */
};

struct passfile {
    char user[64];
    char password[PASSWORD_SIZE]; /* Of the user's first line that is no exception. Empty: there is none. */
    bool has_more_lines;          /* Of that user. */
    int64_t generation;           /* 0: the password is not from a rotation. */
    unsigned n_spares;
    struct spare spares[SPARES_MAX]; /* The newest first. One more drops the oldest. */
};

struct passfile_exception {
    const char *host, *port, *password;
};

enum fit { FIT_UNKNOWN, FIT_YES, FIT_NO };

void passfile_parse(const char *text, const char *user, struct passfile *ret_passfile);

/* @text with the content of @passfile, and with these exceptions instead of its own. The caller frees it. */
char *passfile_format(const char *text, const struct passfile *passfile,
                      const struct passfile_exception *exceptions, unsigned n_exceptions);

/* The password in force becomes a spare too. @companion may be empty. Ignores what a file could not hold. */
void passfile_add(struct passfile *passfile, int64_t generation, const char *password, const char *companion);

/* Puts the spare of @generation in force, if there is one and it is newer. */
void passfile_activate(struct passfile *passfile, int64_t generation);

/* Adds the spares of @other, and activates its generation. */
void passfile_merge(struct passfile *passfile, const struct passfile *other);

const struct spare *passfile_find(const struct passfile *passfile, int64_t generation); /* Or NULL. */
int64_t passfile_newest(const struct passfile *passfile);                               /* 0: no spare. */

/* Would a server with @verifier accept the password in force? */
enum fit passfile_fit(const struct passfile *passfile, const char *verifier);

/* These two block, and call path_keep_private(). After an error @ret_passfile has no password. ERR_NOT_FOUND, ERR_IO. */
int passfile_load(const char *path, const char *user, struct passfile *ret_passfile, struct error *err);
/* Overwrites the file in place, since its directory is root's, and syncs it. Leaves it alone if nothing changes. */
int passfile_store(const char *path, const struct passfile *passfile,
                   const struct passfile_exception *exceptions, unsigned n_exceptions, struct error *err);

#endif
