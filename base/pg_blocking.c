#include "base/pg_blocking.h"

#include <poll.h>
#include <string.h>

#include "base/clock.h"

const char *pg_skip_address(const char *message)
{
    const char *cause = starts_with(message, "connection to server") ? strstr(message, " failed: ") : NULL;
    return cause != NULL ? cause + strlen(" failed: ") : message;
}

const char *pg_cell(const PGresult *result, int row, const char *title)
{
    int column = PQfnumber(result, title);
    return column < 0 || row >= PQntuples(result) ? "" : PQgetvalue(result, row, column);
}

bool pg_until(void *deadline_ms)
{
    return clock_now_ms() < *(const uint64_t *)deadline_ms;
}

/* After a broken connection, PQgetResult() has the error. */
static bool await_result(PGconn *connection, pg_patience_cb keeps_waiting, void *data)
{
    while (keeps_waiting != NULL && PQisBusy(connection) == 1 && PQconsumeInput(connection) == 1 &&
           PQisBusy(connection) == 1) {
        if (!keeps_waiting(data)) {
            return false;
        }
        (void)poll(&(struct pollfd){.fd = PQsocket(connection), .events = POLLIN}, 1, 1000);
    }
    return true;
}

static bool is_success(const PGresult *result)
{
    return PQresultStatus(result) == PGRES_TUPLES_OK || PQresultStatus(result) == PGRES_COMMAND_OK;
}

PGresult *pg_blocking_run(PGconn *connection, const char *sql, pg_patience_cb keeps_waiting, void *data,
                          struct error *err)
{
    PGresult *result = NULL;
    bool has_more = PQstatus(connection) == CONNECTION_OK && PQsendQuery(connection, sql) == 1;
    while (has_more) {
        if (!await_result(connection, keeps_waiting, data)) {
            PQclear(result);
            (void)error_set(err, ERR_TIMEOUT, "no answer");
            return NULL;
        }
        PGresult *next = PQgetResult(connection);
        has_more = is_success(next);
        if (next != NULL) {
            PQclear(result);
            result = next;
        }
    }
    if (is_success(result)) {
        return result;
    }
    const char *why = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    why = why != NULL ? why : pg_skip_address(PQerrorMessage(connection));
    (void)error_set(err, ERR_REJECTED, "%.*s", (int)strcspn(why, "\n"), why);
    PQclear(result);
    return NULL;
}
