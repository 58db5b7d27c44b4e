#define _GNU_SOURCE /* RTLD_NEXT, asprintf() */
#include "agent/worker/rewind_filter.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <libpq-fe.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define LISTING "WITH RECURSIVE files (path, filename, size, isdir)"

#define NARROWED_SQL                                                                                           \
    "SELECT listed.* FROM (%s) AS listed (path) WHERE path NOT LIKE 'pg\\_wal/%%' OR coalesce((SELECT %s FROM" \
    " (SELECT substring(path, '^pg_wal/(?:archive_status/)?[0-9A-F]{8}([0-9A-F]{16})') COLLATE \"C\")"         \
    " AS named (segment)), true)"

enum { TIMELINE_DIGITS = 8, NAME_DIGITS = 24 };

static bool is_filtering;

/* libpq is not linked, so that pg_rewind keeps the one that it was built for. */
PGresult *PQexec(PGconn *connection, const char *query)
{
    PGresult *(*run)(PGconn *, const char *) = dlsym(RTLD_NEXT, "PQexec");
    ExecStatusType (*get_status)(const PGresult *) = dlsym(RTLD_NEXT, "PQresultStatus");
    const char *condition = getenv(FILTER_COPIES);
    char *narrowed;
    if (condition != NULL && strncmp(query, LISTING, strlen(LISTING)) == 0 &&
        asprintf(&narrowed, NARROWED_SQL, query, condition) > 0) {
        PGresult *result = run(connection, narrowed);
        free(narrowed);
        is_filtering = get_status(result) == PGRES_TUPLES_OK;
        if (is_filtering) {
            return result;
        }
    }
    return run(connection, query);
}

static bool is_kept(const char *path)
{
    const char *slash = strrchr(path, '/'), *end = getenv(FILTER_KEEPS);
    const size_t length = strlen("/pg_wal");
    return slash != NULL && end != NULL && (size_t)(slash - path) >= length &&
           strncmp(slash - length, "/pg_wal", length) == 0 && strlen(slash + 1) == NAME_DIGITS &&
           strspn(slash + 1, "0123456789ABCDEF") == NAME_DIGITS &&
           strcmp(slash + 1 + TIMELINE_DIGITS, end) < 0;
}

int unlink(const char *name)
{
    return is_filtering && is_kept(name) ? 0 : unlinkat(AT_FDCWD, name, 0);
}
