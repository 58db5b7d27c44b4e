/* The action `analyze`: gives the upgraded primary its statistics, and checks that no table lacks them.
 *
 * The leader repeats it on the primary of the moment until it succeeds, also after `finish`. So it needs no state but the
 * file NOTES_PATH, which each node has from its `check`: "id", the OIDs of the "foreign_tables" that had statistics, and
 * whether vacuumdb "has_begun" and "has_ended" here. */
#include <stdlib.h>
#include <string.h>

#include "agent/postmaster.h"
#include "agent/server/node.h"
#include "agent/upgrade/internal.h"
#include "agent/worker/local.h"
#include "base/memory.h"
#include "base/pg_options.h"

#define NOTES_PATH(job) TEXT("%s/statistics.json", (job)->config->state_dir)

/* vacuumdb leaves out partitioned and foreign tables, and so does autovacuum. A parent comes first, since its ANALYZE covers
 * the partitions. An empty table gets no statistics, but reltuples shows that it has been analyzed. */
#define TABLES_SQL                                                                                                 \
    "SELECT oid::regclass, oid FROM pg_class AS c WHERE oid >= 16384 AND relpersistence <> 't' AND relispopulated" \
    " AND (relkind IN ('r', 'm', 'p') OR relkind = 'f' AND oid = ANY ('{%s}')) AND (%s)"                           \
    " ORDER BY relispartition, relkind <> 'p', c.oid"
#define LACKS_STATISTICS_SQL                                                                                 \
    "reltuples <> 0 AND NOT EXISTS (SELECT FROM pg_statistic WHERE starelid = c.oid)"                        \
    " AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND attstattarget IS DISTINCT FROM 0)"
#define LACKS_EXTENDED_SQL                                                                                   \
    "reltuples <> 0 AND EXISTS (SELECT FROM pg_statistic_ext AS e WHERE stxrelid = c.oid"                    \
    " AND NOT EXISTS (SELECT FROM pg_statistic_ext_data WHERE stxoid = e.oid))"

static void save_notes(struct job *job, const json_t *notes)
{
    char *text = json_dumps(notes, JSON_COMPACT);
    job_require(job, file_replace(NOTES_PATH(job), text, true), "write", NOTES_PATH(job));
    free(text);
}

void statistics_prepare(struct job *job)
{
    char *list;
    size_t length;
    const char *oid;
    json_t *found = json_object(), *ignored;
    FILE *out = string_open(&list, &length);
    upgrade_ask_all(
        job, "SELECT oid FROM pg_class WHERE relkind = 'f' AND oid IN (SELECT starelid FROM pg_statistic)",
        found);
    (void)fputs("0", out);
    json_object_foreach(found, oid, ignored)
    {
        (void)fprintf(out, ",%s", oid);
    }
    (void)fclose(out);
    json_t *notes =
        json_pack("{s:O, s:s}", "id", json_object_get(job->arguments, "id"), "foreign_tables", list);
    save_notes(job, notes);
    json_decref(notes);
    json_decref(found);
    free(list);
}

static bool run_vacuumdb(struct job *job, const char *mode, const char *option)
{
    struct postmaster postmaster;
    char host[PATH_MAX];
    (void)postmaster_read(job->data, &postmaster);
    struct program program = {.arguments =
                                  ARGUMENTS("env", TEXT("PGOPTIONS=%s", PG_OWN_OPTIONS),
                                            TEXT("%s/vacuumdb", job->bin), "--all", "--quiet", "--jobs=2",
                                            "--host", postmaster_host(&postmaster, job->data, host), "--port",
                                            TEXT("%u", postmaster.port), mode, option),
                              .is_apart = true,
                              .has_no_deadline = true,
                              .should_stop = upgrade_is_abandoned};
    const int status = program_run(job, &program);
    if (status == PROGRAM_STOPPED) {
        job_try_later(
            job, PROBLEM(.code = "request_abandoned", .message = "no controller waits for the statistics"));
    }
    if (status != 0) {
        job_say(job, "vacuumdb failed: %s", last_lines(program.output, 2));
    }
    return status == 0;
}

/* The stages give rough statistics quickly, but would replace better ones. PostgreSQL 18 carries most statistics over, but
 * not the counters by which autovacuum knows what to do. */
static bool analyze_ordinary_tables(struct job *job, bool is_first)
{
    if (job->version >= 18) {
        return run_vacuumdb(job, "--analyze-in-stages", "--missing-stats-only") &&
               run_vacuumdb(job, "--analyze-only", NULL);
    }
    return run_vacuumdb(job, is_first ? "--analyze-in-stages" : "--analyze-only", NULL);
}

static PGresult *list_tables(struct job *job, const char *database, const json_t *notes,
                             const char *condition)
{
    json_t *sql = json_sprintf(TABLES_SQL, json_text_at(notes, "foreign_tables"), condition);
    PGresult *tables = upgrade_ask(job, database, json_string_value(sql));
    json_decref(sql);
    return tables;
}

/* One table that fails must not cost the others their statistics. @ret_lack gets the first that is left without. */
static void complete_database(struct job *job, const char *database, const json_t *notes, bool wants_all,
                              char ret_lack[PHRASE_SIZE])
{
    struct local_failure failure = {0}, last;
    PGresult *tables =
        list_tables(job, database, notes,
                    wants_all ? "NOT relispartition" : LACKS_STATISTICS_SQL " OR " LACKS_EXTENDED_SQL);
    for (int i = 0; i < PQntuples(tables); i++) {
        PGresult *done = local_visit(job, database, TEXT("ANALYZE %s", PQgetvalue(tables, i, 0)), &last);
        failure = done == NULL ? last : failure;
        PQclear(done);
    }
    PQclear(tables);
    tables = list_tables(job, database, notes, LACKS_STATISTICS_SQL);
    if (PQntuples(tables) > 0 && *ret_lack == '\0') {
        (void)text_format(ret_lack, PHRASE_SIZE, "the table %s in database \"%s\" has no statistics%s%s",
                          PQgetvalue(tables, 0, 0), database, *failure.message != '\0' ? ": " : "",
                          failure.message);
    }
    PQclear(tables);
}

void statistics_collect(struct job *job)
{
    char lack[PHRASE_SIZE] = "";
    bool wants_all = false;
    json_t *notes = json_load_file(NOTES_PATH(job), 0, NULL);
    if (json_count_at(notes, "id") != json_count_at(job->arguments, "id")) { /* The host has joined since. */
        json_decref(notes);
        notes = json_pack("{s:O}", "id", json_object_get(job->arguments, "id"));
    }
    node_locate(job);
    node_verify(job);
    if (!json_is_true(json_object_get(notes, "has_ended"))) {
        const bool is_first = json_text_is(job->arguments, "role", ROLE_PRIMARY) &&
                              !json_is_true(json_object_get(notes, "has_begun"));
        (void)json_object_set_new(notes, "has_begun", json_true());
        save_notes(job, notes);
        wants_all = !analyze_ordinary_tables(job, is_first); /* It stops at the first error. */
    }
    PGresult *databases = upgrade_ask(job, "postgres", OPEN_DATABASES_SQL);
    for (int i = 0; i < PQntuples(databases); i++) {
        complete_database(job, PQgetvalue(databases, i, 0), notes, wants_all, lack);
    }
    PQclear(databases);
    (void)json_object_set_new(notes, "has_ended", json_true());
    save_notes(job, notes);
    json_decref(notes);
    if (*lack != '\0') {
        job_try_later(job, PROBLEM(.code = REASON_STATISTICS_MISSING, .message = lack));
    }
    job_say(job, "collected the statistics of all databases");
}
