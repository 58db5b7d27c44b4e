/* The databases of a restored copy. */
#include <inttypes.h>
#include <libpq-fe.h>
#include <string.h>

#include "agent/backup/scratch.h"
#include "base/json_stream.h"
#include "base/pg_blocking.h"
#include "base/pg_options.h"

/* No library, trigger or timeout of the database may decide the outcome. */
#define OPTIONS                                                                                              \
    "-c default_transaction_read_only=off -c session_preload_libraries= -c local_preload_libraries="         \
    " -c session_replication_role=replica " PG_OWN_OPTIONS

/* A subscription would take the changes that production's own is waiting for, and could drop its slot. */
#define UNSUBSCRIBE_SQL                                                                                         \
    "DO $$DECLARE name name; BEGIN FOR name IN SELECT subname FROM pg_subscription"                             \
    " WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database()) LOOP"                    \
    " EXECUTE format('ALTER SUBSCRIPTION %1$I DISABLE; ALTER SUBSCRIPTION %1$I SET (slot_name = NONE)', name);" \
    " END LOOP; END$$"

static PGresult *ask(struct job *job, const json_t *server, const char *database, const char *sql)
{
    struct error err;
    PGconn *connection = PQconnectdbParams(
        ARGUMENTS("host", "port", "dbname", "options"),
        ARGUMENTS(json_text_at(server, "socket_dir"), TEXT("%" PRIu64, json_count_at(server, "port")),
                  database, job->version >= 17 ? OPTIONS " -c event_triggers=off" : OPTIONS),
        0);
    const bool is_open = PQstatus(connection) == CONNECTION_OK;
    PGresult *result = is_open ? pg_blocking_run(connection, sql, NULL, NULL, &err) : NULL;
    if (result == NULL) {
        job_refuse(job, PROBLEM(.code = "restore_failed",
                                .message = PHRASE("the database \"%s\" cannot be used in the restored data",
                                                  database),
                                .detail = is_open ? err.message : PQerrorMessage(connection),
                                .hint = "If it was being dropped then, choose an earlier target."));
    }
    PQfinish(connection);
    return result;
}

void databases_verify(struct job *job, const struct scratch *scratch, const json_t *server, json_t *findings)
{
    json_t *dropped = json_array();
    PGresult *all = ask(job, server, "postgres",
                        "SELECT datname, datconnlimit = -2 FROM pg_database WHERE datallowconn ORDER BY 1");
    for (int i = 0; i < PQntuples(all); i++) {
        /* If PostgreSQL has found the time itself, the DROP DATABASE may have begun after it. */
        if (*PQgetvalue(all, i, 1) == 't' && strcmp(scratch->stop, "recovery_target_time") != 0) {
            (void)json_array_append_new(dropped, json_printable(PQgetvalue(all, i, 0)));
        } else {
            PQclear(ask(job, server, PQgetvalue(all, i, 0),
                        json_is_true(json_object_get(job->arguments, "staging"))
                            ? UNSUBSCRIBE_SQL
                            : "SELECT count(*) FROM pg_class"));
        }
    }
    PQclear(all);
    all = ask(job, server, "postgres", "SELECT FROM pg_prepared_xacts");
    (void)json_object_update_new(findings, json_pack("{s:o, s:i}", "dropped_databases", dropped,
                                                     "prepared_transactions", PQntuples(all)));
    PQclear(all);
}
