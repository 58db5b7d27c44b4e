#include "agent/discarded/relations.h"

#include <inttypes.h>
#include <libpq-fe.h>

#include "agent/postmaster.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/pg_blocking.h"

enum { ALL_MS = 15000 }; /* Names are not worth a longer delay of the repair. */

/* The first option gets a superuser past the fence. */
static PGconn *connect_to(const struct job *job, const struct postmaster *postmaster, const char *database)
{
    char host[PATH_MAX];
    return PQconnectdbParams(
        (const char *[]){"host", "port", "dbname", "options", "application_name", "client_encoding",
                         "connect_timeout", NULL},
        (const char *[]){postmaster_host(postmaster, job->data, host), TEXT("%u", postmaster->port), database,
                         "-c session_preload_libraries= -c search_path=pg_catalog -c role=none",
                         "pgregent-agent", "UTF8", "10", NULL},
        0);
}

/* The only value as a string; NULL if there is none by @until_ms. */
static json_t *ask(PGconn *connection, const char *sql, uint64_t until_ms)
{
    PGresult *result = pg_blocking_run(connection, sql, pg_until, &until_ms, NULL);
    json_t *value = PQntuples(result) == 1 && PQgetisnull(result, 0, 0) == 0
                        ? json_string(PQgetvalue(result, 0, 0))
                        : NULL;
    PQclear(result);
    return value;
}

static bool is_wanted(const json_t *relation, bool is_repaired)
{
    return json_object_get(relation, "name") == NULL &&
           !(is_repaired && json_is_true(json_object_get(relation, "created")));
}

bool relations_name(const struct job *job, json_t *relations, bool is_repaired)
{
    struct postmaster postmaster;
    const uint64_t until_ms = clock_now_ms() + ALL_MS;
    bool has_added = false;
    if (json_array_size(relations) == 0 || !postmaster_read(job->data, &postmaster)) {
        return false;
    }
    PGconn *catalog = connect_to(job, &postmaster, "postgres");
    for (size_t i = 0; i < json_array_size(relations) && clock_now_ms() < until_ms; i++) {
        json_t *relation = json_array_get(relations, i);
        if (!is_wanted(relation, is_repaired)) {
            continue;
        }
        json_t *database = ask(
            catalog,
            TEXT("SELECT datname FROM pg_database WHERE oid = %" PRIu64, json_count_at(relation, "database")),
            until_ms);
        PGconn *own = database == NULL ? NULL : connect_to(job, &postmaster, json_string_value(database));
        bool is_shared = json_count_at(relation, "database") == 0;
        json_t *name = ask(is_shared ? catalog : own,
                           TEXT("SELECT pg_filenode_relation(%" PRIu64 ", %" PRIu64 ")",
                                json_count_at(relation, "tablespace"), json_count_at(relation, "filenode")),
                           until_ms);
        PQfinish(own);
        has_added |= database != NULL || name != NULL;
        (void)json_object_update_new(relation,
                                     json_pack("{s:o*, s:o*}", "database_name", database, "name", name));
    }
    PQfinish(catalog);
    return has_added;
}

void relations_recall(json_t *relations, const json_t *earlier)
{
    for (size_t i = 0; i < json_array_size(relations); i++) {
        for (size_t j = 0; j < json_array_size(earlier); j++) {
            json_t *relation = json_array_get(relations, i), *known = json_array_get(earlier, j);
            if (json_count_at(relation, "database") == json_count_at(known, "database") &&
                json_count_at(relation, "filenode") == json_count_at(known, "filenode")) {
                (void)json_object_update_missing(relation, known);
            }
        }
    }
}
