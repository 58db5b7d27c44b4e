#include "health/storage.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/own_sessions.h"
#include "cluster/storage_report.h"

/* On a full disk, each write that fails leaves an empty file until the server restarts. */
enum { FAILED_WRITE_REST_MS = 60000 };

/* A locked catalog must not look like a disk that hangs. */
#define WITHOUT_LOCK_WAITS "SET LOCAL lock_timeout = 1000; "

/* The file is in pg_snapshots, and goes with the transaction. A standby can write it too. */
#define WRITE_SQL WITHOUT_LOCK_WAITS "SELECT pg_export_snapshot()"

#define IS_REPORT_SQL TRUSTED_SESSION_WITH("starts_with(application_name, '" AGENT_SESSION_NAME "/')")

/* Only a tablespace without databases is measured: its size is NULL if the PG_x directory is gone, as in an empty mount
 * point. A datconnlimit of -2 marks a database that is being dropped. */
#define TABLESPACE_SQL                                                                                       \
    "WITH space AS (SELECT oid FROM pg_tablespace WHERE oid = $1),"                                          \
    " present AS (SELECT pg_tablespace_databases(oid) FROM space),"                                          \
    " agent AS (SELECT min(application_name) AS report FROM pg_stat_get_activity(NULL)"                      \
    "  WHERE " IS_REPORT_SQL ")"                                                                             \
    " SELECT pg_tablespace_location(space.oid), (SELECT count(*) FROM present),"                             \
    "  CASE WHEN space.oid IS NOT NULL AND NOT EXISTS (TABLE present)"                                       \
    "   THEN pg_tablespace_size(space.oid) IS NULL END,"                                                     \
    "  (SELECT min(datname::text) FROM pg_database AS d"                                                     \
    "   WHERE dattablespace = space.oid AND datallowconn AND datconnlimit <> -2"                             \
    "   AND (d.oid NOT IN (TABLE present) OR (dattablespace = $2"                                            \
    "    AND starts_with(report, '" AGENT_SESSION_NAME "/" REPORT_DATABASE "/' || d.oid || '/')))),"         \
    "  report, following.*"                                                                                  \
    " FROM agent LEFT JOIN space ON true LEFT JOIN (SELECT oid, spcname FROM pg_tablespace"                  \
    "  WHERE oid > $1 AND spcname <> 'pg_global' ORDER BY oid LIMIT 1) AS following ON true"

/* Planning it takes longer than running it. */
#define PREPARE_SQL "DEALLOCATE ALL; PREPARE tablespace_test (oid, oid) AS " TABLESPACE_SQL "; "
#define EXECUTE_SQL                                                                                          \
    "SET LOCAL plan_cache_mode = force_generic_plan; EXECUTE tablespace_test ('%" PRIu32 "', '%d')"

enum column { LOCATION, DIRECTORIES, IS_MISSING, LOST_DATABASE, REPORT, NEXT_OID, NEXT_NAME, COLUMN_NR };

void storage_begin(struct storage_round *round, uint64_t now_ms)
{
    *round = (struct storage_round){.place = "the data directory",
                                    .tablespace = now_ms < round->next_write_ms ? DEFAULT_TABLESPACE_OID : 0,
                                    .next_write_ms = round->next_write_ms,
                                    .is_prepared = round->is_prepared};
}

void storage_format(const struct storage_round *round, char *ret_sql, size_t size)
{
    int length = round->tablespace == 0 ? snprintf(ret_sql, size, WRITE_SQL)
                                        : snprintf(ret_sql, size, WITHOUT_LOCK_WAITS "%s" EXECUTE_SQL,
                                                   round->is_prepared ? "" : PREPARE_SQL, round->tablespace,
                                                   DEFAULT_TABLESPACE_OID);
    assert(length >= 0 && (size_t)length < size);
}

static enum storage_outcome read_write(struct storage_round *round, const struct error *err, uint64_t now_ms)
{
    /* Clients can do without pg_snapshots, which some backup programs leave out. */
    if (err != NULL && error_means_broken(err) && strcmp(err->sqlstate, "58P01") != 0) {
        (void)snprintf(round->fault, sizeof round->fault, "%s cannot be written: %.150s", round->place,
                       err->message);
        return STORAGE_JUDGED;
    }
    if (err != NULL && strcmp(err->sqlstate, "55P03") != 0 && strcmp(err->sqlstate, "40001") != 0) {
        round->next_write_ms = now_ms + FAILED_WRITE_REST_MS;
    }
    round->tablespace = DEFAULT_TABLESPACE_OID;
    return STORAGE_CONTINUES;
}

/* Whether @report is of @kind and about the present tablespace. */
static bool is_reported(const struct storage_round *round, const char *report, const char *kind,
                        uint32_t *ret_number)
{
    char prefix[64];
    size_t length = (size_t)snprintf(prefix, sizeof prefix, AGENT_SESSION_NAME "/%s/%" PRIu32 "/", kind,
                                     round->tablespace);
    if (strncmp(report, prefix, length) != 0) {
        return false;
    }
    *ret_number = (uint32_t)strtoul(report + length, NULL, 10);
    return true;
}

static void find_fault(struct storage_round *round, const PGresult *result)
{
    const char *location = PQgetvalue(result, 0, LOCATION), *report = PQgetvalue(result, 0, REPORT);
    const char *at = *location != '\0' ? " at " : "";
    uint32_t number;
    if (*PQgetvalue(result, 0, IS_MISSING) == 't') {
        (void)snprintf(round->fault, sizeof round->fault, "%s is empty or missing%s%.140s", round->place, at,
                       location);
    } else if (!PQgetisnull(result, 0, LOST_DATABASE)) {
        (void)snprintf(round->fault, sizeof round->fault,
                       "the files of database \"%.63s\" are missing from %s",
                       PQgetvalue(result, 0, LOST_DATABASE), round->place);
    } else if (is_reported(round, report, REPORT_RECREATED, &number)) {
        (void)snprintf(round->fault, sizeof round->fault,
                       "%s was missing%s%.100s while WAL was replayed into it", round->place, at, location);
    } else if (is_reported(round, report, REPORT_FAILING, &number)) {
        (void)snprintf(round->fault, sizeof round->fault, "%s fails%s%.100s: %.50s", round->place, at,
                       location, strerror((int)number));
    } else if (is_reported(round, report, REPORT_STALLED, &number)) {
        round->stalled_ms = (uint64_t)number * 1000;
    }
}

enum storage_outcome storage_read(struct storage_round *round, const PGresult *result,
                                  const struct error *err, uint64_t now_ms)
{
    if (err != NULL && err->code != ERR_REJECTED) {
        return STORAGE_UNKNOWN;
    }
    if (round->tablespace == 0) {
        return read_write(round, err, now_ms);
    }
    round->is_prepared = err == NULL;
    if (error_means_broken(err)) {
        (void)snprintf(round->fault, sizeof round->fault, "%s cannot be read: %.150s", round->place,
                       err->message);
        return STORAGE_JUDGED;
    }
    if (err != NULL || PQntuples(result) != 1 || PQnfields(result) != COLUMN_NR) {
        return STORAGE_UNKNOWN;
    }
    round->n_directories += (unsigned)strtoul(PQgetvalue(result, 0, DIRECTORIES), NULL, 10);
    find_fault(round, result);
    uint32_t next = (uint32_t)strtoul(PQgetvalue(result, 0, NEXT_OID), NULL, 10);
    if (round->fault[0] != '\0' || round->stalled_ms != 0 || next <= round->tablespace) {
        return STORAGE_JUDGED;
    }
    round->tablespace = next;
    (void)snprintf(round->place, sizeof round->place, "tablespace \"%.63s\"",
                   PQgetvalue(result, 0, NEXT_NAME));
    return STORAGE_CONTINUES;
}
