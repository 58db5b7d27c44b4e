/* What a copy of the primary needs, on that host and on this one. */
#include <fcntl.h>
#include <locale.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/container.h"
#include "base/json_stream.h"
#include "cluster/reasons.h"
#include "setup/postgres/server.h"
#include "setup/survey/prerequisites.h"

#define MAY_LIST_SQL                                                                                         \
    "has_function_privilege('pg_ls_dir(text, boolean, boolean)', 'EXECUTE')"                                 \
    " AND has_function_privilege('pg_stat_file(text, boolean)', 'EXECUTE')"                                  \
    " AND has_function_privilege('pg_read_binary_file(text, bigint, bigint, boolean)', 'EXECUTE')"

/* Opens what pg_basebackup would, and adds up what goes into the data directory. SQL cannot tell a link, which that
 * program skips, so this leaves out the logs. Only a regular file has a size, and a pipe would block. */
#define OPEN_FILES_SQL                                                                                       \
    "WITH RECURSIVE files (path, size, isdir) AS ("                                                          \
    " SELECT name, size, isdir FROM pg_ls_dir('.', true, false) AS name, pg_stat_file(name, true)"           \
    " WHERE name !~ '^(pg_wal|pg_tblspc|log|pg_log|pgsql_tmp.*)$'"                                           \
    " UNION ALL SELECT path || '/' || name, this.size, this.isdir"                                           \
    " FROM files, pg_ls_dir(path, true, false) AS name, pg_stat_file(path || '/' || name, true) AS this"     \
    " WHERE files.isdir AND name !~ '^pgsql_tmp')"                                                           \
    " SELECT sum(size + length(CASE WHEN NOT isdir AND size > 0 THEN pg_read_binary_file(path, 0, 0, true)"  \
    " END))::bigint >> 20 FROM files"

/* The cluster's value: a declared one counts first. */
static const char *find_setting(const struct setup *setup, const char *name)
{
    return json_text_at(json_object_get(setup->bundle.declared, name) != NULL ? setup->bundle.declared
                                                                              : setup->bundle.settings,
                        name);
}

static int check_locale(const char *name, struct error *err)
{
    locale_t locale = newlocale(LC_ALL_MASK, *name == '\0' ? "C" : name, NULL);
    if (locale != NULL) {
        freelocale(locale);
        return ERR_OK;
    }
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = REASON_SERVER_WOULD_NOT_START,
                .message = text_printf("the cluster uses the locale %.100s, which this host lacks", name),
                .hint = "Generate it with \"dpkg-reconfigure locales\", or install its glibc-langpack."));
}

static int check_settings(const struct setup *setup, struct error *err)
{
    int rv = ERR_OK;
    for (char **name = text_split("shared_preload_libraries,session_preload_libraries", ',');
         rv == ERR_OK && *name != NULL; name++) {
        rv = prerequisites_check_libraries(setup, *name, find_setting(setup, *name),
                                           find_setting(setup, "dynamic_library_path"), err);
    }
    for (char **name = text_split("lc_messages,lc_monetary,lc_numeric,lc_time", ',');
         rv == ERR_OK && *name != NULL; name++) {
        rv = check_locale(find_setting(setup, *name), err);
    }
    return rv;
}

static const char *find_existing(const char *path)
{
    while (!path_exists(path) && strcmp(path, "/") != 0) {
        path = path_parent(path);
    }
    return path;
}

static int check_tablespace(const struct setup *setup, const char *path, struct error *err)
{
    act_as(&setup->postgres);
    char **entries = list_directory(path);
    const bool is_usable = faccessat(AT_FDCWD, find_existing(path), W_OK | X_OK, AT_EACCESS) == 0;
    act_as(&root_account);
    if (is_usable && (entries == NULL || *entries == NULL)) {
        return ERR_OK;
    }
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "data_layout_unsupported",
                .message = text_printf("the primary has a tablespace in %.200s, and here that is %s", path,
                                       is_usable ? "not empty" : "no directory that PostgreSQL can write to"),
                .hint = is_usable
                            ? text_printf("Move %.100s out of it, and whatever else is there.", *entries)
                            : text_printf("Create it, empty, for %s.", setup->postgres.name)));
}

static void warn_of_space(struct setup *setup, long needed_mb)
{
    struct statvfs disk;
    if (statvfs(find_existing(setup->host.data_dir), &disk) == 0 &&
        (long)(disk.f_bavail * disk.f_frsize >> 20) < needed_mb) {
        plan_warn(setup,
                  PROBLEM(.code = "no_disk_space",
                          .message = text_printf(
                              "The primary has %ld MB, but the disk of %s has only %ld MB free.", needed_mb,
                              setup->host.data_dir, (long)(disk.f_bavail * disk.f_frsize >> 20)),
                          .detail = "The copy fails, unless the file system compresses it."));
    }
}

static int check_source(struct setup *setup, struct session *session, struct error *err)
{
    if (!session_holds(session, MAY_LIST_SQL)) {
        return ERR_OK;
    }
    PGresult *result = PQexec(session->conn, OPEN_FILES_SQL);
    const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    int rv = ERR_OK;
    if (PQresultStatus(result) == PGRES_TUPLES_OK) {
        warn_of_space(setup, strtol(PQgetvalue(result, 0, 0), NULL, 10));
    } else if (state != NULL && strcmp(state, "42501") == 0) {
        rv = error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "file_access_failed",
                    .message = text_printf("the primary cannot be copied: %.300s",
                                           PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY)),
                    .hint = text_printf("In the data directory on %s, change its owner or remove it.",
                                        setup->primary_host)));
    }
    PQclear(result);
    return rv;
}

int prerequisites_check_copy(struct setup *setup, const char *login, struct error *err)
{
    if (setup->host.fate == DATA_KEPT || container_is_here()) {
        return ERR_OK;
    }
    /* A host that has yet to be admitted cannot ask, and gets empty answers. */
    struct session session = {.conn = PQconnectdb(login)};
    int rv = check_settings(setup, err);
    for (const char **name =
             session_column(&session, "SELECT DISTINCT unnest(ARRAY[datcollate, datctype]::text[])"
                                      " FROM pg_database WHERE datallowconn");
         rv == ERR_OK && *name != NULL; name++) {
        rv = check_locale(*name, err);
    }
    for (const char **path = session_column(&session, "SELECT pg_tablespace_location(oid) FROM pg_tablespace"
                                                      " WHERE pg_tablespace_location(oid) LIKE '/%%'");
         rv == ERR_OK && *path != NULL; path++) {
        rv = check_tablespace(setup, *path, err);
    }
    rv = rv == ERR_OK ? check_source(setup, &session, err) : rv;
    (void)session_close(&session);
    return rv;
}
