/* A round of statements that tests a server's data directory and tablespaces, and what their answers mean. No I/O.
 *
 * A round first creates and removes a file in the data directory, then lists the databases in each tablespace. It
 * writes no WAL, forces nothing to disk, and needs no privilege beyond pg_monitor. Each place has a statement of its
 * own, so that one that hangs or fails can be named. */
#ifndef HEALTH_STORAGE_H
#define HEALTH_STORAGE_H

#include <libpq-fe.h>

#include "base/error.h"
#include "cluster/spec.h"

enum { STORAGE_SQL_SIZE = 2048, PLACE_SIZE = 80 };

/* All zeroes is ready for storage_begin(). */
struct storage_round {
    char place[PLACE_SIZE]; /* What is being tested, or was last: 'tablespace "cold"'. */
    char fault[TEXT_SIZE];  /* As observation.missing_data. It ends the round. */
    uint64_t stalled_ms;    /* For so long the agent has waited for @place. So does that. */
    unsigned n_directories; /* That the server had to open. */
    bool is_prepared;       /* The session has the statement. Clear it for a new session. */

    /* Private. */
    uint32_t tablespace; /* 0: the write. */
    uint64_t next_write_ms;
};

enum storage_outcome {
    STORAGE_CONTINUES,
    STORAGE_JUDGED,
    STORAGE_UNKNOWN, /* An error that says nothing about the storage, such as a lock timeout. */
};

void storage_begin(struct storage_round *round, uint64_t now_ms);

void storage_format(const struct storage_round *round, char *ret_sql, size_t size);

/* Takes the answer to that statement: @result, or else @err. */
enum storage_outcome storage_read(struct storage_round *round, const PGresult *result,
                                  const struct error *err, uint64_t now_ms);

/* Whether a login or statement failed because the server is broken, rather than for its credentials, a privilege, a
 * limit or a lock. It holds for every language. */
bool error_means_broken(const struct error *err);

/* Whether a login failed for a reason that a failover is not to cure. Any other error counts against the server. */
bool error_is_excused(const struct error *err);

#endif
