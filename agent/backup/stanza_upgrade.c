/* pgBackRest only writes to the newest release of a stanza. So whatever a restore of the former one needs has to be there
 * before `stanza-upgrade`. */
#include <libpq-fe.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/backup/other_release.h"
#include "agent/wal/wal.h"
#include "agent/worker/local.h"
#include "agent/worker/program.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "base/pg_blocking.h"

#define NEEDS_SQL                                                                                            \
    "SELECT 'extension ' || extname FROM pg_extension UNION SELECT 'library ' || probin FROM pg_proc"        \
    " WHERE oid >= 16384 AND starts_with(probin, '$libdir/')"

/* pg_upgrade has refused to go on unless the new release had all that the old one used. */
static void record_needs(struct job *job, const struct survey *survey)
{
    struct error err;
    struct names needs = {0};
    char *text;
    size_t length;
    FILE *out = string_open(&text, &length);
    PGresult *databases =
        local_ask(job, "SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2");
    for (int i = 0; i < PQntuples(databases); i++) {
        PGconn *connection = local_connect_to(job, PQgetvalue(databases, i, 0));
        uint64_t deadline_ms = job->deadline_ms;
        PGresult *rows = PQstatus(connection) == CONNECTION_OK
                             ? pg_blocking_run(connection, NEEDS_SQL, pg_until, &deadline_ms, &err)
                             : NULL;
        for (int row = 0; row < PQntuples(rows); row++) {
            const char *need = PQgetvalue(rows, row, 0);
            if (!names_have(&needs, need) && strchr(need, '\n') == NULL) {
                names_add(&needs, need);
                (void)fprintf(out, "%s\n", need);
            }
        }
        PQclear(rows);
        PQfinish(connection);
        job_extend(job);
    }
    PQclear(databases);
    names_release(&needs);
    (void)fclose(out);
    survey_put(job, &survey->repository, NEEDS_FILE, text);
    free(text);
}

/* A shutdown gives up on an archive that fails. The marks let a request that is repeated go on. */
static void archive_rest(struct job *job, const struct survey *survey, const char *data)
{
    struct names marks;
    struct program program;
    const char *directory = TEXT("%s/pg_wal/archive_status", data);
    (void)directory_list(directory, &marks);
    for (size_t i = 0; i < marks.n; i++) {
        if (!ends_with(marks.list[i], ".ready")) {
            continue;
        }
        const char *name = TEXT("%.*s", (int)(strlen(marks.list[i]) - strlen(".ready")), marks.list[i]);
        if (survey_try_to_push(job, &survey->repository, TEXT("%s/pg_wal/%s", data, name), &program) != 0) {
            /* Unless the repository is away, the new release must not wait for it. */
            (void)survey_await_return(job, survey);
            job_say(job, "could not archive %s of PostgreSQL %u: %s", name, survey->catalog.version,
                    program.output);
            break;
        }
        (void)rename(TEXT("%s/%s.ready", directory, name), TEXT("%s/%s.done", directory, name));
        job_say(job, "archived %s from %s", name, data);
        job_extend(job);
    }
    names_release(&marks);
}

void stanza_end_release(struct job *job)
{
    struct survey survey;
    survey_open(job, &survey);
    if (survey.catalog.system_identifier == 0 ||
        survey.catalog.system_identifier == control_read_identifier(job->data)) {
        return;
    }
    json_t *upgrade = json_load_file(TEXT("%s/upgrade.json", job->config->state_dir), 0, NULL);
    const char *old = json_text_at(json_object_get(upgrade, "old"), "data_dir");
    if (strtoull(json_text_at(upgrade, "old_identifier"), NULL, 10) == survey.catalog.system_identifier) {
        archive_rest(job, &survey, old);
    }
    json_decref(upgrade);
    record_needs(job, &survey);
}
