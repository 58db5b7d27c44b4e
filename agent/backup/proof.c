/* The test restore: restores a backup, replays the archive, and reads all that the copy holds. */
#include <inttypes.h>
#include <libpq-fe.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "agent/backup/actions.h"
#include "agent/backup/pgbackrest.h"
#include "agent/backup/scratch.h"
#include "agent/backup/task.h"
#include "base/json_stream.h"
#include "base/pg_options.h"

enum {
    READERS_MAX = 16,
    LOOK_EVERY_MS = 100,
    STATEMENTS_PER_SESSION = 2000, /* A backend's caches grow with each relation that it opens. */
};

/* A database's own settings must not get in the way. No lock is expected, so the wait for one has a limit. */
#define SESSION_OPTIONS                                                                                        \
    PG_OWN_OPTIONS                                                                                             \
    " -c default_transaction_read_only=off -c session_preload_libraries= -c client_min_messages=error"         \
    " -c session_replication_role=replica -c client_encoding=SQL_ASCII -c enable_indexonlyscan=off -c jit=off" \
    " -c lock_timeout=10min"

/* Each of the following queries lists statements, with the name of the relation that each is about. */

#define ROLLBACKS_SQL                                                                                        \
    "SELECT format('ROLLBACK PREPARED %L', gid), gid FROM pg_prepared_xacts WHERE database = current_database()"

#define EXTENSIONS_SQL                                                                                       \
    "SELECT format('CREATE EXTENSION %I SCHEMA pg_catalog', name), name FROM pg_available_extensions"        \
    " WHERE name IN ('amcheck', 'pg_prewarm') AND installed_version IS NULL"

/* To compare a value with itself, PostgreSQL fetches it from TOAST and decompresses it. Unlike its output, that runs no
 * code of the type and works up to the largest size. From version 14 on, a table can be read in parts of 1 GB. */
#define TABLES_SQL                                                                                            \
    "SELECT format('SELECT count(*)%s FROM ONLY %s%s', comparisons, c.oid::regclass, CASE WHEN last > 0 THEN" \
    "   format(' WHERE ctid >= ''(%s,0)'' AND ctid < ''(%s,0)''', part * 131072,"                             \
    "          CASE WHEN part < last THEN (part + 1) * 131072 ELSE 4294967295 END) END), c.oid::regclass"     \
    " FROM pg_class c, LATERAL (SELECT string_agg(format(', count(record_image_eq(ROW(%1$I), ROW(%1$I)))',"   \
    "   attname), '') FROM pg_attribute WHERE attrelid = c.oid AND attlen = -1 AND NOT attisdropped"          \
    "   AND attgenerated <> 'v') a (comparisons),"                                                            \
    " LATERAL (SELECT relpages::int8 / 131072 * (current_setting('server_version_num')::int >= 140000)::int)" \
    "   l (last), generate_series(0, greatest(last, 0)) part"                                                 \
    " WHERE relkind IN ('r', 'm', 'S') AND relpersistence <> 't' AND relispopulated ORDER BY relpages DESC"

/* amcheck verifies a B-tree. Of any other index, pg_prewarm verifies each page's header, as pg_checksums may have. */
#define INDEXES_SQL                                                                                             \
    "SELECT format('SELECT %s.%s(%s::regclass)', extnamespace::regnamespace, function, c.oid), c.oid::regclass" \
    " FROM pg_index JOIN pg_class c ON c.oid = indexrelid, LATERAL (SELECT extnamespace, function"              \
    "   FROM pg_extension JOIN (VALUES ('amcheck', 'bt_index_check', c.relam = 403),"                           \
    "     ('pg_prewarm', 'pg_prewarm', current_setting('data_checksums') = 'off')) f (name, function, fits)"    \
    "   ON name = extname WHERE fits ORDER BY name LIMIT 1) e"                                                  \
    " WHERE relkind = 'i' AND relpersistence <> 't' AND indisvalid AND indisready ORDER BY relpages DESC"

struct reader {
    PGconn *connection;
    const char *relation; /* NULL: it is idle. */
    unsigned n_statements;
};

static struct {
    struct plan plan;
    struct scratch scratch;
    json_t *server;
    const char *database;
    bool is_at_indexes;
    struct reader readers[READERS_MAX];
    void (*record_failure)(struct job *job);
} proof;

void proof_remove(struct job *job)
{
    struct scratch scratch;
    if (task_hold_slot(job, SLOT_PROOF)) {
        scratch_locate(job, SCRATCH_PROOF, &scratch);
        scratch_remove(job, &scratch);
    }
}

/* --- Failures */

/* The rows do not depend on an index, so a backup with a damaged one is still offered. */
static _Noreturn void refuse(struct job *job, bool is_damage, const char *what, const char *error)
{
    const char *label = proof.plan.backup->label;
    if (scratch_is_short(&proof.scratch)) {
        scratch_refuse_for_room(job, &proof.scratch);
    }
    if (is_damage && !proof.is_at_indexes) {
        task_note_damage(json_pack("{s:s}", "backup", label));
    }
    job_refuse(
        job,
        PROBLEM(.code = is_damage ? "backup_damaged" : "restore_failed",
                .message = is_damage ? PHRASE("%s is damaged in the backup %s", what, label)
                                     : PHRASE("could not check %s in the backup %s", what, label),
                .detail = PHRASE("%.*s", (int)strcspn(error, "\n"), error),
                .hint =
                    !is_damage ? "Remove the cause on that host, and run \"pgregent backup prove\"."
                    : proof.is_at_indexes
                        ? "Check that index on the cluster's servers with amcheck, and REINDEX it."
                        : "Look for the same error on the cluster's servers: a backup copies their damage."));
}

/* A library that this host lacks has the classes of damage, too. */
static PGresult *require(struct job *job, const struct reader *reader, PGresult *result)
{
    if (PQresultStatus(result) != PGRES_TUPLES_OK && PQresultStatus(result) != PGRES_COMMAND_OK) {
        const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE),
                   *source = PQresultErrorField(result, PG_DIAG_SOURCE_FILE);
        refuse(job,
               state != NULL && (starts_with(state, "XX") || starts_with(state, "58")) &&
                   (source == NULL || strcmp(source, "dfmgr.c") != 0),
               PHRASE("%s of the database %s", reader->relation != NULL ? reader->relation : "the catalog",
                      proof.database),
               PQerrorMessage(reader->connection));
    }
    return result;
}

/* pgBackRest unlists a backup before it deletes its data. The leader repeats a task that ends without a verdict. */
static void judge_failure(struct job *job)
{
    struct survey now;
    survey_open(job, &now);
    for (size_t i = 0; i < now.catalog.n_backups; i++) {
        if (strcmp(now.catalog.backups[i].label, proof.plan.backup->label) == 0) {
            proof.record_failure(job);
        }
    }
}

/* --- Pages, while the server is down */

static bool should_stop(struct job *job, void *data)
{
    (void)job;
    return scratch_is_short(data);
}

static void verify_checksums(struct job *job)
{
    struct program program = {.arguments = ARGUMENTS(TEXT("%s/pg_checksums", job->bin), proof.scratch.data),
                              .is_apart = true,
                              .has_no_deadline = true,
                              .data = &proof.scratch,
                              .should_stop = should_stop};
    task_progress(job, "checking", -1);
    if (program_run(job, &program) != 0 && strstr(program.output, "checksums are not enabled") == NULL) {
        const char *bad = strstr(program.output, "checksum verification failed");
        refuse(job, bad != NULL, "a page", bad != NULL ? bad : last_lines(program.output, 1));
    }
}

/* --- Relations */

static PGconn *open_session(struct job *job, struct reader *reader)
{
    if (reader->connection == NULL || ++reader->n_statements % STATEMENTS_PER_SESSION == 0) {
        PQfinish(reader->connection);
        reader->connection = PQconnectdbParams(
            ARGUMENTS("host", "port", "dbname", "options"),
            ARGUMENTS(json_text_at(proof.server, "socket_dir"),
                      TEXT("%" PRIu64, json_count_at(proof.server, "port")), proof.database,
                      TEXT("%s%s%s", SESSION_OPTIONS, job->version >= 14 ? " -c idle_session_timeout=0" : "",
                           job->version >= 17 ? " -c transaction_timeout=0 -c event_triggers=off" : "")),
            0);
    }
    if (PQstatus(reader->connection) != CONNECTION_OK) {
        (void)require(job, reader, NULL);
    }
    return reader->connection;
}

static PGresult *ask(struct job *job, const char *sql)
{
    return require(job, proof.readers, PQexec(open_session(job, proof.readers), sql));
}

/* Runs the statements that @sql lists, each in a transaction of its own, so that the lock table never fills. */
static void run_all(struct job *job, const char *sql, unsigned n_readers)
{
    PGresult *list = ask(job, sql), *result;
    for (int begun = 0, ended = 0; ended < PQntuples(list);) {
        struct pollfd sockets[READERS_MAX];
        for (unsigned i = 0; i < n_readers; i++) {
            struct reader *it = &proof.readers[i];
            if (it->relation == NULL && begun < PQntuples(list)) {
                it->relation = PQgetvalue(list, begun, 1);
                if (!PQsendQuery(open_session(job, it), PQgetvalue(list, begun++, 0))) {
                    (void)require(job, it, NULL);
                }
            }
            sockets[i] = (struct pollfd){it->relation != NULL ? PQsocket(it->connection) : -1, POLLIN, 0};
        }
        (void)poll(sockets, n_readers, LOOK_EVERY_MS);
        if (scratch_is_short(&proof.scratch)) {
            scratch_refuse_for_room(job, &proof.scratch);
        }
        for (struct reader *it = proof.readers; it < proof.readers + n_readers; it++) {
            if (it->relation != NULL && (!PQconsumeInput(it->connection) || !PQisBusy(it->connection))) {
                while ((result = PQgetResult(it->connection)) != NULL) {
                    PQclear(require(job, it, result));
                }
                it->relation = NULL;
                ended++;
            }
        }
    }
    PQclear(list);
}

static void enter_database(const char *name)
{
    for (struct reader *it = proof.readers; it < proof.readers + READERS_MAX; it++) {
        PQfinish(it->connection);
        *it = (struct reader){0};
    }
    proof.database = name;
}

static void read_databases(struct job *job)
{
    const unsigned n_processes = store_count_processes(NULL);
    enter_database("postgres");
    /* Reading sets hint bits, which can write as much WAL as there is data. It must not wait for an archiver. */
    PQclear(ask(job, "ALTER SYSTEM SET archive_command = 'true'"));
    PQclear(ask(
        job, "SELECT pg_reload_conf(); UPDATE pg_database SET datallowconn = true WHERE NOT datallowconn"));
    /* An invalid database is what an interrupted DROP DATABASE has left. */
    PGresult *databases =
        ask(job, TEXT("SELECT datname, least(%u, %d, current_setting('max_connections')::int / 2)"
                      " FROM pg_database WHERE datconnlimit <> -2",
                      n_processes, READERS_MAX));
    for (int i = 0; i < PQntuples(databases); i++) {
        const unsigned n_readers = (unsigned)strtoul(PQgetvalue(databases, i, 1), NULL, 10);
        enter_database(PQgetvalue(databases, i, 0));
        run_all(job, ROLLBACKS_SQL, 1);
        run_all(job, TABLES_SQL, n_readers);
        run_all(job, EXTENSIONS_SQL, 1);
        proof.is_at_indexes = true;
        run_all(job, INDEXES_SQL, n_readers);
        proof.is_at_indexes = false;
    }
    enter_database(NULL);
    PQclear(databases);
}

void proof_take(struct job *job)
{
    task_yield();
    task_seize_slot(job, SLOT_PROOF);
    plan_restore(job, &proof.plan);
    proof.record_failure = job->on_failure;
    job->on_failure = judge_failure;
    scratch_locate(job, SCRATCH_PROOF, &proof.scratch);
    scratch_fill(job, &proof.scratch, &proof.plan);
    json_decref(replay_to_target(job, &proof.scratch, &proof.plan));
    job->on_failure = proof.record_failure;
    verify_checksums(job);
    proof.server = scratch_start(job, &proof.scratch);
    read_databases(job);
    scratch_remove(job, &proof.scratch);
    task_finish(job, json_pack("{s:s}", "backup", proof.plan.backup->label));
}
