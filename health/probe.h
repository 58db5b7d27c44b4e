/* The one SELECT that asks a node for everything an observation holds, and its answer.
 *
 * It touches no table, so that no lock keeps it waiting, and is prepared once for each
 * connection, with one plan. The files with the settings are read only when they may have
 * changed, or were not read for a while.
 *
 * A cluster at rest is mostly asked for its pulse, at a third of the cost: the few values of which one changes with
 * nearly any change of the observation. While they stay the same, the last whole answer holds. */
#ifndef HEALTH_PROBE_H
#define HEALTH_PROBE_H

#include <libpq-fe.h>

#include "base/error.h"
#include "cluster/observation.h"

enum { PROBE_SQL_SIZE = 7168, PROBE_STATE_SIZE = 64 + TEXT_SIZE };

/* What is remembered from one answer of a connection to the next. Zeroed with the connection. */
struct probe_memory {
    bool prepared;
    char loaded[40]; /* When the server last read its files, in its words. Clear it, and they are looked at
                        again. */
    char state[PROBE_STATE_SIZE]; /* Another one after each transaction that writes, and each reload. */
    char file_names[LIST_SIZE];   /* synchronous_standby_names there. */
    char unverified[TEXT_SIZE];   /* The mark of new files there (cluster/unverified.h). */
    bool disagreed;               /* With what is in force, last time. */
    uint64_t flush_lsn;           /* Of a primary. */
    uint64_t clock_ms;            /* A primary's time; a standby's last replayed commit, or 0. Since 1970. */
    bool is_loaded; /* A forced checkpoint, a base backup or pg_rewind is running on a primary. */
    bool is_wal_busy, is_data_busy; /* By its agent (cluster/storage_report.h). */
    bool is_wal_uncounted, is_data_uncounted;
    uint64_t pulse; /* A hash of the last one. */
};

/* @timeout_ms: the server gives up by itself then. */
void probe_format(const struct probe_memory *memory, uint64_t timeout_ms, char *ret_sql, size_t size);

/* Fill what the server says of itself into @ret_observation. Returns 0, or ERR_INVALID when it is no answer
 * to the question: whoever listens there is no PostgreSQL we know. */
int probe_read(struct probe_memory *memory, const PGresult *result, struct observation *ret_observation);

/* The statement for the pulse of the node that last answered @observation. NULL: it has to be asked for everything. */
const char *probe_pulse_sql(const struct probe_memory *memory, const struct observation *observation);

/* Whether the pulse is as last time. Then @observation has been brought up to date. */
bool probe_read_pulse(struct probe_memory *memory, const PGresult *result, struct observation *observation);

/* Whether a primary had WAL in its buffers that was not on disk, by the answer that probe_read() has just read. */
bool probe_has_unflushed(const struct probe_memory *memory, const struct observation *observation);

#endif
