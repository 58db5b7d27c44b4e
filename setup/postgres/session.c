/* Statements in a session that session_open() has made. */
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/pg_audit.h"
#include "base/pg_blocking.h"
#include "setup/postgres/server.h"

int session_close(struct session *session)
{
    PQfinish(session->conn);
    session->conn = NULL;
    return session->code;
}

__attribute__((format(printf, 2, 0))) static const char **query(struct session *session, const char *format,
                                                                va_list args)
{
    struct text sql;
    text_begin(&sql);
    (void)vfprintf(sql.stream, format, args);
    const char *statements = text_end(&sql);
    struct error why;
    PGresult *result =
        session->code == ERR_OK ? pg_blocking_run(session->conn, statements, NULL, NULL, &why) : NULL;
    if (session->code == ERR_OK && result == NULL) {
        session->code = error_set(session->err, why.code, "PostgreSQL, in database %s: %s",
                                  PQdb(session->conn), why.message);
    }
    const char **values = keep_memory(calloc((size_t)PQntuples(result) + 1, sizeof *values));
    for (int row = 0; row < PQntuples(result); row++) {
        values[row] = text_printf("%s", PQgetvalue(result, row, 0));
    }
    PQclear(result);
    return values;
}

const char **session_column(struct session *session, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    const char **values = query(session, format, args);
    va_end(args);
    return values;
}

const char *session_run(struct session *session, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    const char *value = *query(session, format, args);
    va_end(args);
    return value == NULL ? "" : value;
}

const char *server_ask(const struct setup *setup, const char *query)
{
    struct session session = session_open(setup, "postgres", NULL);
    const char *value = session_run(&session, "%s", query);
    (void)session_close(&session);
    return value;
}

void session_put_role(struct session *session, const char *name, const char *options, const char *verifier)
{
    const char *verb =
        session_holds(session, text_printf("to_regrole('\"%s\"') IS NULL", name)) ? "CREATE" : "ALTER";
    (void)session_run(session, PG_HIDE_STATEMENTS_SQL);
    (void)session_run(session, "%s ROLE \"%s\" LOGIN %s PASSWORD %s", verb, name, options,
                      session_literal(session, verifier));
    (void)session_run(session, PG_LOG_PASSWORD_FORMAT "RESET ALL", verb, name);
}

bool session_holds(struct session *session, const char *condition)
{
    return strcmp(session_run(session, "SELECT %s", condition), "t") == 0;
}

const char *session_setting(struct session *session, const char *name)
{
    return session_run(session, "SELECT setting FROM pg_settings WHERE name = %s",
                       session_literal(session, name));
}

long session_number(struct session *session, const char *name)
{
    return strtol(session_setting(session, name), NULL, 10);
}

const char *session_literal(struct session *session, const char *text)
{
    char *escaped = session->code == ERR_OK ? PQescapeLiteral(session->conn, text, strlen(text)) : NULL;
    if (escaped == NULL && session->code == ERR_OK) {
        session->code = error_set(session->err, ERR_INVALID, "%s", text_trim(PQerrorMessage(session->conn)));
    }
    const char *literal = text_printf("%s", escaped == NULL ? "" : escaped);
    PQfreemem(escaped);
    return literal;
}
