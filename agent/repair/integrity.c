#include "agent/repair/integrity.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <uv.h>

#include "agent/repair/source.h"
#include "agent/worker/local.h"
#include "base/memory.h"
#include "base/pg_blocking.h"
#include "base/pg_limits.h"

enum {
    BATCH_FILES = 20000,   /* For one query on the primary. */
    SECOND_LOOK_MS = 1000, /* The primary truncates or drops a file a moment after the standby may have. */
    FIRST_REAL_LSN =
        1000, /* An index that is being built has lower ones, on pages that are not in the WAL yet. */
};

/* All that must be equal. Data checksums need not be: each server writes its own. */
#define CONTROL_SQL                                                                                          \
    "SELECT concat_ws(' ', system_identifier, pg_control_version, catalog_version_no, max_data_alignment,"   \
    " database_block_size, blocks_per_segment, wal_block_size, bytes_per_wal_segment, max_toast_chunk_size," \
    " large_object_chunk_size), database_block_size, blocks_per_segment"                                     \
    " FROM pg_control_system(), pg_control_init()"

/* An interrupted DROP DATABASE leaves a connection limit of -2. */
#define DATABASES_SQL "SELECT oid, datname, datallowconn FROM pg_database WHERE datconnlimit <> -2"
enum { DATABASE_OID, DATABASE_NAME, DATABASE_IS_OPEN };

#define RELATIONS_SQL                                                                                        \
    "SELECT path, relname FROM pg_class, pg_relation_filepath(oid) AS path"                                  \
    " WHERE relpersistence = 'p' AND path IS NOT NULL AND (NOT relisshared OR current_database() = 'postgres')"

/* For a database that admits no session. An unlogged relation has an init fork. */
#define LISTING_SQL                                                                                          \
    "WITH names AS (SELECT pg_ls_dir('base/%1$s', true, false) AS name)"                                     \
    " SELECT 'base/%1$s/' || name, name FROM (SELECT name FROM names WHERE name ~ '^[0-9]+$'"                \
    " EXCEPT SELECT replace(name, '_init', '') FROM names WHERE name ~ '_init$') AS logged"

/* The LSN of the primary's page at that offset of a relation; no bytes beyond its end, and NULL without the file. */
#define READ_LSN_SQL(offset)                                                                                 \
    "pg_read_binary_file(path || coalesce('.' || nullif(" offset " / segment, 0), ''), " offset              \
    " %% segment, 8, true)"

/* The primary may have rewritten the first page that the node lacks, so a few later ones are read too. */
#define BEYOND_SQL                                                                                           \
    "SELECT n - 1, encode(lsn, 'hex') FROM (VALUES (%" PRIu64 "::int8, %" PRIu64                             \
    "::int8)) AS sizes (page, segment),"                                                                     \
    " unnest('{%s}'::text[], '{%s}'::int8[]) WITH ORDINALITY AS own (path, bytes, n),"                       \
    " unnest(CASE WHEN bytes = 0 OR length(" READ_LSN_SQL(                                                   \
        "bytes") ") > 0 THEN '{0,1,16,256,4096}'::int8[] END) AS step,"                                      \
                 " " READ_LSN_SQL(                                                                           \
                     "(bytes + step * page)") " AS lsn WHERE length(lsn) > 0 OR (lsn IS NOT NULL AND step = 0)"

struct file {
    char path[96], label[160];
    uint64_t bytes;
    bool is_missing; /* Although the node's catalog has it. */
};

struct check {
    struct job *job;
    struct primary *primary;
    enum integrity outcome;
    char *why;
    uint64_t page_bytes, segment_bytes;
    uint64_t replayed_lsn; /* Before any file was measured. */
    struct file *files;    /* The batch. */
    size_t n_files;
};

static void conclude(struct check *check, enum integrity outcome, const char *why)
{
    if (check->outcome == INTEGRITY_SOUND) {
        check->outcome = outcome;
        (void)text_format(check->why, PHRASE_SIZE, "%s", why);
    }
}

/* NULL also if rewind.user has no right to ask, which leaves the node to be judged by itself. */
static PGresult *ask_primary(struct check *check, const char *sql)
{
    PGresult *rows = primary_ask_rows(check->job, check->primary, "postgres", sql);
    if (rows == NULL && !source_is_denied(check->primary)) {
        conclude(check, INTEGRITY_UNKNOWN, PHRASE("could not ask the primary: %s", check->primary->error));
    }
    return rows;
}

static PGresult *ask_node(struct check *check, PGconn *connection, const char *sql)
{
    struct error err;
    job_extend(check->job);
    PGresult *rows = pg_blocking_run(connection, sql, job_is_awaited, check->job, &err);
    if (rows == NULL) {
        conclude(check, INTEGRITY_UNKNOWN, PHRASE("could not ask the server: %s", err.message));
    }
    return rows;
}

/* --- Files */

/* A page has the high half of its LSN first, and each half in the machine's order. */
static uint64_t parse_page_lsn(const char *hex)
{
    uint32_t halves[2] = {0};
    unsigned char *bytes = (unsigned char *)halves;
    for (size_t i = 0; strlen(hex) == 2 * sizeof halves && i < sizeof halves; i++) {
        bytes[i] = (unsigned char)strtoul((char[]){hex[2 * i], hex[2 * i + 1], '\0'}, NULL, 16);
    }
    return (uint64_t)halves[0] << 32 | halves[1];
}

static char *compose_comparison(const struct check *check)
{
    char *paths, *sizes, *sql;
    size_t paths_length, sizes_length, length;
    FILE *path_list = string_open(&paths, &paths_length), *size_list = string_open(&sizes, &sizes_length);
    for (size_t i = 0; i < check->n_files; i++) {
        (void)fprintf(path_list, "%s%s", i > 0 ? "," : "", check->files[i].path);
        (void)fprintf(size_list, "%s%" PRIu64, i > 0 ? "," : "", check->files[i].bytes);
    }
    (void)fclose(path_list);
    (void)fclose(size_list);
    FILE *out = string_open(&sql, &length);
    (void)fprintf(out, BEYOND_SQL, check->page_bytes, check->segment_bytes, paths, sizes);
    (void)fclose(out);
    free(paths);
    free(sizes);
    return sql;
}

static void note_lack(struct check *check, const struct file *file)
{
    conclude(check, INTEGRITY_DAMAGED,
             PHRASE("the file %s of %s is %s", file->path, file->label,
                    file->is_missing ? "missing" : "shorter than the primary's"));
}

static void compare_batch(struct check *check)
{
    char *sql = compose_comparison(check);
    PGresult *rows = ask_primary(check, sql);
    for (int row = 0; row < PQntuples(rows); row++) {
        const struct file *file = &check->files[strtoul(PQgetvalue(rows, row, 0), NULL, 10) % check->n_files];
        const uint64_t lsn = parse_page_lsn(PQgetvalue(rows, row, 1));
        if (file->is_missing || (lsn >= FIRST_REAL_LSN && lsn <= check->replayed_lsn)) {
            note_lack(check, file);
        }
    }
    for (size_t i = 0; rows == NULL && i < check->n_files; i++) {
        if (check->files[i].is_missing) {
            note_lack(check, &check->files[i]);
        }
    }
    check->n_files = 0;
    PQclear(rows);
    free(sql);
}

/* A relation ends with its first segment that is not full. False: it has no file. */
static bool measure(const struct check *check, struct file *file)
{
    struct stat status;
    const char *path = TEXT("%s/%s", check->job->data, file->path);
    if (stat(path, &status) != 0) {
        return false;
    }
    file->bytes = (uint64_t)status.st_size;
    for (unsigned n = 1;
         file->bytes == n * check->segment_bytes && stat(TEXT("%s.%u", path, n), &status) == 0; n++) {
        file->bytes += (uint64_t)status.st_size;
    }
    file->bytes -= file->bytes % check->page_bytes;
    return true;
}

/* @rows have a path and a name. Unless they are @of_catalog, the node may have dropped that relation. */
static void add_files(struct check *check, const PGresult *rows, const char *database, bool of_catalog)
{
    for (int row = 0; row < PQntuples(rows) && check->outcome == INTEGRITY_SOUND; row++) {
        struct file *file = &check->files[check->n_files++];
        *file = (struct file){0};
        (void)text_format(file->path, sizeof file->path, "%s", PQgetvalue(rows, row, 0));
        (void)text_format(file->label, sizeof file->label, "relation \"%s\" in database \"%s\"",
                          PQgetvalue(rows, row, 1), database);
        file->is_missing = !measure(check, file) && of_catalog;
        if (check->n_files == BATCH_FILES) {
            compare_batch(check);
        }
    }
}

/* --- Databases */

static bool has_version_file(const struct check *check, const char *oid)
{
    char text[16];
    const char *directory = TEXT("%s/base/%s", check->job->data, oid);
    return !path_exists(directory) || /* It is in a tablespace. */
           strtoul(file_head(TEXT("%s/PG_VERSION", directory), text, sizeof text), NULL, 10) ==
               check->job->version;
}

/* Is the database there, and not broken in the same way? */
static bool works_on_primary(struct check *check, const char *oid)
{
    PGresult *found = ask_primary(check, TEXT(DATABASES_SQL " AND oid = %s", oid));
    bool works = found == NULL;
    if (PQntuples(found) > 0) {
        PGresult *rows = primary_ask_rows(check->job, check->primary, PQgetvalue(found, 0, DATABASE_NAME),
                                          "SELECT count(*) FROM pg_class");
        works = rows != NULL || source_is_denied(check->primary) ||
                pg_mentions_lack_of_connections(check->primary->error);
        PQclear(rows);
    }
    PQclear(found);
    return works;
}

/* A rule, a missing locale or a trigger can refuse a session too, and no clone would change that. */
static void judge_failure(struct check *check, const char *oid, const char *name,
                          const struct local_failure *failure)
{
    const char *state = failure->sqlstate;
    const char *why = PHRASE("database \"%s\" cannot be used: %s", name, failure->message);
    const bool is_broken = matches_any(ARGUMENTS("XX*", "58*", "3D000", "42P01", "42704"), state) ||
                           (strcmp(state, "22023") == 0 && !has_version_file(check, oid));
    if (matches_any(ARGUMENTS("", "08*", "40*", "53*", "55P03", "57*"), state)) {
        conclude(check, INTEGRITY_UNKNOWN, why);
    } else if (is_broken && works_on_primary(check, oid)) {
        conclude(check, INTEGRITY_DAMAGED, why);
    }
}

static void check_database(struct check *check, const char *oid, const char *name, bool is_open)
{
    struct local_failure failure;
    job_extend(check->job);
    PGresult *rows = is_open ? local_visit(check->job, name, RELATIONS_SQL, &failure) : NULL;
    const bool has_catalog = rows != NULL;
    if (is_open && !has_catalog) {
        judge_failure(check, oid, name, &failure);
    }
    if (!has_catalog && check->outcome == INTEGRITY_SOUND) {
        rows = ask_primary(check, TEXT(LISTING_SQL, oid));
    }
    add_files(check, rows, name, has_catalog);
    PQclear(rows);
}

/* --- The server */

static void compare_control_data(struct check *check, PGconn *connection)
{
    PGresult *own = ask_node(check, connection, CONTROL_SQL);
    if (own == NULL) {
        return;
    }
    check->page_bytes = strtoull(PQgetvalue(own, 0, 1), NULL, 10);
    check->segment_bytes = strtoull(PQgetvalue(own, 0, 2), NULL, 10) * check->page_bytes;
    PGresult *theirs = ask_primary(check, CONTROL_SQL);
    if (theirs != NULL && strcmp(PQgetvalue(own, 0, 0), PQgetvalue(theirs, 0, 0)) != 0) {
        conclude(check, INTEGRITY_DAMAGED,
                 PHRASE("its pg_control (%s) differs from the primary's (%s)", PQgetvalue(own, 0, 0),
                        PQgetvalue(theirs, 0, 0)));
    }
    PQclear(theirs);
    PQclear(own);
}

static void look(struct check *check)
{
    struct local_failure failure;
    /* It has the shared catalogs, and the agent creates it again if it is dropped. */
    PGresult *databases = local_visit(check->job, "postgres", DATABASES_SQL, &failure);
    if (databases == NULL) {
        const bool is_broken = matches_any(ARGUMENTS("XX*", "58*"), failure.sqlstate);
        const bool is_denied = matches_any(ARGUMENTS("28*", "42501"), failure.sqlstate);
        const char *why = PHRASE("database \"postgres\" cannot be used: %s", failure.message);
        if (is_denied) {
            job_warn(check->job, PROBLEM(.code = "local_query_failed",
                                         .message = PHRASE("its files are not verified, because %s", why)));
        } else {
            conclude(check, is_broken ? INTEGRITY_DAMAGED : INTEGRITY_UNKNOWN, why);
        }
        return;
    }
    PGconn *connection = local_connect(check->job, false);
    compare_control_data(check, connection);
    PGresult *replayed = ask_node(check, connection, "SELECT pg_last_wal_replay_lsn()");
    (void)lsn_parse(replayed != NULL ? PQgetvalue(replayed, 0, 0) : "", &check->replayed_lsn);
    PQclear(replayed);
    PQfinish(connection);
    for (int i = 0; i < PQntuples(databases) && check->outcome == INTEGRITY_SOUND; i++) {
        check_database(check, PQgetvalue(databases, i, DATABASE_OID), PQgetvalue(databases, i, DATABASE_NAME),
                       *PQgetvalue(databases, i, DATABASE_IS_OPEN) == 't');
    }
    if (check->n_files > 0 && check->outcome == INTEGRITY_SOUND) {
        compare_batch(check);
    }
    PQclear(databases);
}

enum integrity integrity_check(struct job *job, struct primary *primary, char ret_why[PHRASE_SIZE])
{
    struct file *files = allocate(BATCH_FILES * sizeof *files);
    const struct check fresh = {.job = job, .primary = primary, .why = ret_why, .files = files};
    struct check check = fresh;
    *ret_why = '\0';
    look(&check);
    if (check.outcome == INTEGRITY_DAMAGED) {
        uv_sleep(SECOND_LOOK_MS);
        check = fresh;
        look(&check);
    }
    free(files);
    return check.outcome;
}
