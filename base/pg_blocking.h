/* Statements for a process that may block. One with a loop uses base/pg_session.h. */
#ifndef BASE_PG_BLOCKING_H
#define BASE_PG_BLOCKING_H

#include <libpq-fe.h>
#include <stdbool.h>

#include "base/error.h"

/* Asked at least every second while the server has not answered. */
typedef bool (*pg_patience_cb)(void *data);
/* One that waits until clock_now_ms() reaches the uint64_t at @deadline_ms. */
bool pg_until(void *deadline_ms);

/* The result of the last statement in @sql, which the caller clears. NULL if the connection or a statement has failed,
 * or if @keeps_waiting has said no; @connection is of no further use then. Without @keeps_waiting there is no limit.
 * The error is one line, and does not quote the statement, which may hold a password. */
PGresult *pg_blocking_run(PGconn *connection, const char *sql, pg_patience_cb keeps_waiting, void *data,
                          struct error *err);

/* By the title of its column; "" if there is none. */
const char *pg_cell(const PGresult *result, int row, const char *title);

/* An error of libpq without the address at its start, which would leave no room in a status line for the cause. */
const char *pg_skip_address(const char *message);

#endif
