#define _GNU_SOURCE /* RTLD_NEXT, asprintf() */
#include "agent/repair/rewind_filter.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <libpq-fe.h>
#include <stdarg.h>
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
enum { READ_AHEAD_BYTES = 128 << 10 }; /* Linux may ignore the rest of a larger request. */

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

static bool is_segment(const char *path)
{
    const char *slash = strrchr(path, '/');
    const size_t length = strlen("/pg_wal");
    return slash != NULL && (size_t)(slash - path) >= length &&
           strncmp(slash - length, "/pg_wal", length) == 0 && strlen(slash + 1) == NAME_DIGITS &&
           strspn(slash + 1, "0123456789ABCDEF") == NAME_DIGITS;
}

static bool is_kept(const char *path)
{
    const char *end = getenv(FILTER_KEEPS);
    return end != NULL && is_segment(path) && strcmp(strrchr(path, '/') + 1 + TIMELINE_DIGITS, end) < 0;
}

int unlink(const char *name)
{
    return is_filtering && is_kept(name) ? 0 : unlinkat(AT_FDCWD, name, 0);
}

/* Our headers would rename a function called open() to open64(), which pg_rewind does not call. */
int open_with_read_ahead(const char *path, int flags, ...) __asm__("open");

int open_with_read_ahead(const char *path, int flags, ...)
{
    va_list more;
    va_start(more, flags);
    const mode_t mode = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(more, mode_t) : 0;
    va_end(more);
    const int fd = openat(AT_FDCWD, path, flags, mode);
    if (fd >= 0 && (flags & O_ACCMODE) == O_RDONLY && is_segment(path)) {
        for (off_t end = lseek(fd, 0, SEEK_END); end >= READ_AHEAD_BYTES; end -= READ_AHEAD_BYTES) {
            (void)posix_fadvise(fd, end - READ_AHEAD_BYTES, READ_AHEAD_BYTES, POSIX_FADV_WILLNEED);
        }
        (void)lseek(fd, 0, SEEK_SET);
    }
    return fd;
}
