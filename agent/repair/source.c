#include "agent/repair/source.h"

#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { DEFAULT_TABLESPACE = 1663 };

enum { DATABASE_NAME, TABLESPACE_NAME, IS_ITS_DEFAULT, MAY_CONNECT };

/* No row if either was dropped. An interrupted DROP DATABASE leaves a connection limit of -2. */
#define CATALOG_SQL                                                                                             \
    "SELECT datname, spcname, dattablespace = t.oid, datallowconn AND has_database_privilege(d.oid, 'CONNECT')" \
    " FROM pg_database AS d, pg_tablespace AS t"                                                                \
    " WHERE d.oid = %lu AND t.oid = %lu AND datconnlimit <> -2"

struct comparison {
    struct job *job;
    struct primary *primary;
    const struct inventory *own, *theirs;
    char *lack; /* The first thing that @theirs lacks. */
};

bool database_directory_parse(const char *path, unsigned version, struct database_directory *ret_directory)
{
    char tablespace[11], major[4], database[11];
    int length = 0;
    if (sscanf(path, "base/%10[0-9]%n", database, &length) == 1) {
        ret_directory->tablespace = DEFAULT_TABLESPACE;
    } else if (sscanf(path, "pg_tblspc/%10[0-9]/PG_%3[0-9]_%*[0-9]/%10[0-9]%n", tablespace, major, database,
                      &length) == 3 &&
               strtoul(major, NULL, 10) == version) {
        ret_directory->tablespace = strtoul(tablespace, NULL, 10);
    } else {
        return false;
    }
    ret_directory->database = strtoul(database, NULL, 10);
    return path[length] == '\0';
}

static bool is_missing(const struct comparison *comparison, const char *path)
{
    return inventory_find(comparison->own, path) != NULL && inventory_find(comparison->theirs, path) == NULL;
}

/* A query for a relation whose file is missing in the directory @path; NULL if none is. The caller frees it. */
static char *compose_search(const struct comparison *comparison, const char *path, unsigned long tablespace)
{
    const struct item *own = inventory_find(comparison->own, path),
                      *theirs = inventory_find(comparison->theirs, path);
    char *sql = NULL;
    size_t length = 0, n = 0;
    FILE *out = open_memstream(&sql, &length);
    job_require(comparison->job, out != NULL, "compare", path);
    (void)fputs("SELECT relname, file FROM unnest('{", out);
    for (size_t i = 0; i < own->n_files; i++) {
        if (!inventory_has_file(theirs, own->files[i])) {
            (void)fprintf(out, "%s%" PRIu32, n++ > 0 ? "," : "", own->files[i]);
        }
    }
    /* A base backup leaves out unlogged tables. */
    (void)fprintf(out,
                  "}'::oid[]) AS file JOIN pg_class ON oid = pg_filenode_relation(%lu, file)"
                  " WHERE relpersistence = 'p' LIMIT 1",
                  tablespace);
    job_require(comparison->job, fclose(out) == 0, "compare", path);
    if (n == 0) {
        free(sql);
        return NULL;
    }
    return sql;
}

static void note_lack(const struct comparison *comparison, const char *what)
{
    if (*comparison->lack == '\0') {
        (void)text_format(comparison->lack, PHRASE_SIZE, "%s", what);
    }
}

void source_fail_unverified(struct job *job, const struct primary *primary)
{
    job_try_later(
        job, PROBLEM(.code = "primary_query_failed",
                     .message = TEXT(
                         "keeps its data until rewind.user can ask %s whether missing files were dropped: %s",
                         primary->name, primary->error)));
}

/* libpq gives no SQLSTATE for a failed login. */
bool source_is_denied(const struct primary *primary)
{
    return strstr(primary->error, "pg_hba.conf") != NULL || strstr(primary->error, "password") != NULL ||
           strstr(primary->error, "authentication") != NULL ||
           strstr(primary->error, "permission denied") != NULL ||
           strstr(primary->error, "does not exist") != NULL;
}

/* Only a database's own catalog knows its relations. False: it cannot be read. */
static bool verify_relations(const struct comparison *comparison, const char *path, const char *database,
                             const char *search)
{
    PGresult *found = primary_ask_rows(comparison->job, comparison->primary, database, search);
    bool is_answered = found != NULL;
    if (is_answered && PQntuples(found) > 0) {
        note_lack(comparison, TEXT("relation \"%s\" of database \"%s\" (%s/%s)", PQgetvalue(found, 0, 0),
                                   database, path, PQgetvalue(found, 0, 1)));
    }
    PQclear(found);
    return is_answered;
}

static bool verify_directory(const struct comparison *comparison, const char *path,
                             struct database_directory directory, const char *search)
{
    const struct item *theirs = inventory_find(comparison->theirs, path);
    bool is_gone =
        theirs == NULL || (inventory_find(comparison->own, path)->has_version && !theirs->has_version);
    PGresult *catalog = primary_ask_rows(comparison->job, comparison->primary, NULL,
                                         TEXT(CATALOG_SQL, directory.database, directory.tablespace));
    bool is_verified = catalog != NULL || (!is_gone && source_is_denied(comparison->primary));
    if (catalog != NULL && PQntuples(catalog) > 0) {
        const char *database = PQgetvalue(catalog, 0, DATABASE_NAME);
        if (is_missing(comparison, dirname(TEXT("%s", path)))) {
            note_lack(comparison, TEXT("tablespace \"%s\"", PQgetvalue(catalog, 0, TABLESPACE_NAME)));
        }
        if (is_gone && *PQgetvalue(catalog, 0, IS_ITS_DEFAULT) == 't') {
            note_lack(comparison, TEXT("database \"%s\" (%s)", database, path));
        }
        /* A database leaves base/ when it is moved to another tablespace. */
        bool may_skip = !is_gone || directory.tablespace == DEFAULT_TABLESPACE;
        is_verified = *comparison->lack != '\0' || verify_relations(comparison, path, database, search) ||
                      (may_skip && (*PQgetvalue(catalog, 0, MAY_CONNECT) != 't' ||
                                    source_is_denied(comparison->primary)));
    }
    PQclear(catalog);
    return is_verified;
}

bool source_find_lack(struct job *job, struct primary *primary, const struct inventory *own,
                      const struct inventory *theirs, char ret_lack[PHRASE_SIZE])
{
    const struct comparison comparison = {job, primary, own, theirs, ret_lack};
    bool is_verified = true;
    *ret_lack = '\0';
    for (size_t i = 0; is_verified && *ret_lack == '\0' && i < own->n; i++) {
        struct database_directory directory;
        const char *path = own->items[i].path;
        if (database_directory_parse(path, job->version, &directory)) {
            char *search = compose_search(&comparison, path, directory.tablespace);
            is_verified = search == NULL || verify_directory(&comparison, path, directory, search);
            free(search);
        }
    }
    return is_verified;
}

bool source_verify(struct job *job, struct primary *primary, const struct inventory *own,
                   const struct inventory *theirs)
{
    char lack[PHRASE_SIZE];
    bool is_verified = source_find_lack(job, primary, own, theirs, lack);
    if (*lack != '\0') {
        job_try_later(job,
                      PROBLEM(.code = "primary_lacks_data",
                              .message = TEXT("keeps its data, because %s lacks %s", primary->name, lack),
                              .hint = "Mount or restore it there, or drop it."));
    }
    return is_verified;
}
