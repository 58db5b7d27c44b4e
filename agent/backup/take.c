/* Takes a backup, or a survey.
 *
 * To copy the files from a standby, pgBackRest also needs a process on the primary's host, which starts and ends the backup.
 * That is `pgbackrest server`, for as long as the backup runs. Both sides show pgregent's certificates for their
 * PostgreSQL, whose keys no controller has. */
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/backup/actions.h"
#include "agent/backup/pgbackrest.h"
#include "agent/backup/survey.h"
#include "agent/backup/task.h"
#include "agent/postmaster.h"
#include "agent/worker/local.h"
#include "base/clock.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/block.h"
#include "base/certificates.h"
#include "agent/files.h"
#include "cluster/schedule_zone.h"

#define TLS_FILE(job, name) TEXT("%s/" name, dirname(TEXT("%s", (job)->config->tls_cert)))

#define BAD_PAGE_PATH(job) TEXT("%s/" BACKUP_BAD_PAGE, (job)->config->state_dir)

enum { PAGE_BYTES = 8192, PAGES_PER_FILE = 131072, RESTARTPOINT_EVERY_MS = 2000 };

/* While `pgbackrest backup` runs. */
struct taking {
    json_t *bad_page;
    PGconn *standby;          /* For restartpoints, which can take minutes. */
    uint64_t restartpoint_ms; /* When to ask for the next. 0: pgBackRest does not wait for this standby. */
};

/* --- Surveys */

/* `info` reads only its own list. To spare requests, a differential backup other than the newest needs just its
 * directory. */
static json_t *find_missing(struct job *job, const json_t *backups)
{
    struct repository repository;
    json_t *missing = json_array();
    store_open_repository(job, &repository);
    char *directories =
        pgbackrest_read(job, &repository, ARGUMENTS("repo-ls", TEXT("backup/%s", repository.stanza)));
    JSON_EACH (backup, backups) {
        const char *label = json_text_at(backup, "label");
        const bool is_listed = strstr(directories, TEXT("%s\n", label)) != NULL;
        char *files =
            is_listed && (ends_with(label, "F") || backup_index + 1 == json_array_size(backups))
                ? pgbackrest_read(job, &repository,
                                  ARGUMENTS("repo-ls", TEXT("backup/%s/%s", repository.stanza, label)))
                : NULL;
        if (!is_listed || (files != NULL && strstr(files, "backup.manifest") == NULL)) {
            (void)json_array_append_new(missing, json_string(label));
        }
        free(files);
    }
    free(directories);
    return missing;
}

/* Takes over @expiry, which is NULL unless the task has applied the retention. */
static _Noreturn void finish_with_catalog(struct job *job, json_t *expiry)
{
    json_t *catalog = survey_summarize(job);
    task_finish(job,
                json_pack("{s:o, s:o, s:o*, s:o*}", "catalog", catalog, "missing",
                          find_missing(job, json_object_get(catalog, "backups")), "expiry", expiry, "zone",
                          schedule_zone_describe(json_object_get(job->arguments, "zone"), clock_wall_ms())));
}

void take_survey(struct job *job)
{
    struct survey survey;
    if (!json_is_true(json_object_get(job->arguments, "expires"))) {
        finish_with_catalog(job, NULL);
    }
    survey_open(job, &survey);
    finish_with_catalog(job, expire_backups(job, &survey, false));
}

/* --- Bad pages */

static json_t *hash_page(const json_t *place)
{
    unsigned char bytes[PAGE_BYTES];
    uint64_t hash = 0;
    const long length =
        file_read_at(json_text_at(place, "file"), json_count_at(place, "page") % PAGES_PER_FILE * PAGE_BYTES,
                     bytes, sizeof bytes);
    for (long i = 0; i < length; i++) {
        hash = (hash ^ bytes[i]) * UINT64_C(0x100000001b3);
    }
    return length > 0 ? json_sprintf("%" PRIx64, hash) : json_null();
}

void take_recheck(struct job *job)
{
    json_t *place = json_load_file(BAD_PAGE_PATH(job), 0, NULL), *hash = hash_page(place);
    if (json_is_null(hash) || !json_equal(hash, json_object_get(place, "hash"))) {
        (void)unlink(BAD_PAGE_PATH(job));
    }
    json_decref(hash);
    json_decref(place);
}

/* "WARN: invalid page checksums found in file /…/16390 at pages 3-5", or "WARN: page misalignment in file /…: file size" */
static void note_bad_page(const char *line, json_t **place)
{
    const char *file = text_after(line, " in file "), *page = strstr(file, " at page"),
               *end = page != NULL ? page : strstr(file, ": file size");
    if (*place == NULL && strstr(line, "WARN: ") != NULL && end != NULL) {
        *place =
            json_pack("{s:o?, s:I}", "file", json_stringn(file, (size_t)(end - file)), "page",
                      (json_int_t)(page != NULL ? strtoul(page + strcspn(page, "0123456789"), NULL, 10) : 0));
        (void)json_object_set_new(*place, "hash", hash_page(*place));
    }
}

/* Without a warning in @place, pgBackRest has taken the file over from an earlier backup. */
static _Noreturn void refuse_bad_pages(struct job *job, const char *label, json_t *place)
{
    if (place != NULL) {
        job_require(job, file_replace(BAD_PAGE_PATH(job), json_dumps(place, JSON_COMPACT), true), "write",
                    BAD_PAGE_PATH(job));
    }
    place = json_load_file(BAD_PAGE_PATH(job), 0, NULL);
    job_refuse(job, PROBLEM(.code = place != NULL ? "backup_bad_page" : "backup_failed",
                            .message = PHRASE("the backup %s has a page with a wrong checksum", label),
                            .detail = place != NULL
                                          ? PHRASE("It is page %" PRIu64 " of %s.",
                                                   json_count_at(place, "page"), json_text_at(place, "file"))
                                          : "It has taken that over from an earlier backup.",
                            .hint = "Run \"pgregent backup now --full\"."));
}

/* --- Backups */

/* pgBackRest admits a peer by its name alone, which a company's CA may also have given to others. */
static const char *write_own_roots(struct job *job)
{
    static char path[PATH_MAX];
    (void)text_format(path, sizeof path, "%s/" BACKUP_DIRECTORY "/server-ca.crt", job->config->state_dir);
    char *roots = file_load(TLS_FILE(job, "server-ca.crt"));
    const struct block company = block_find(roots == NULL ? "" : roots, COMPANY_BLOCK);
    if (roots != NULL && company.begin != NULL) {
        (void)memmove(roots + (company.begin - roots), company.after, strlen(company.after) + 1);
    }
    const bool is_written = roots != NULL && file_replace(path, roots, false);
    free(roots);
    if (!is_written) {
        job_refuse(
            job, PROBLEM(.code = "backup_failed",
                         .message = PHRASE("could not copy server-ca.crt to %s: %s", path, strerror(errno))));
    }
    return path;
}

void take_serve(struct job *job)
{
    struct repository repository;
    struct postmaster postmaster;
    struct program program = {.has_no_deadline = true};
    store_open_repository(job, &repository);
    (void)postmaster_read(job->data, &postmaster);
    task_offer(job, json_pack("{s:s, s:s, s:i}", "data_dir", job->config->data_dir, "socket_dir",
                              postmaster.socket_dir, "port", (int)postmaster.port));
    const struct problem failure =
        PROBLEM(.code = "backup_failed",
                .message = PHRASE("pgbackrest server did not run on port %d", BACKUP_PORT));
    pgbackrest_run(
        job, &repository,
        ARGUMENTS("server", TEXT("--tls-server-address=%s", json_text_at(job->arguments, "host")),
                  TEXT("--tls-server-port=%d", BACKUP_PORT),
                  TEXT("--tls-server-auth=%s=%s", json_text_at(job->arguments, "client"), repository.stanza),
                  TEXT("--tls-server-ca-file=%s", write_own_roots(job)),
                  TEXT("--tls-server-cert-file=%s", TLS_FILE(job, "server.crt")),
                  TEXT("--tls-server-key-file=%s", TLS_FILE(job, "server.key"))),
        &program, failure);
    job_refuse(job, failure);
}

static void add_primary(struct job *job, const json_t *primary, struct names *arguments)
{
    options_add(arguments, ARGUMENTS("--backup-standby", TEXT("--pg2-host=%s", json_text_at(primary, "host")),
                                     "--pg2-host-type=tls", TEXT("--pg2-host-port=%d", BACKUP_PORT),
                                     TEXT("--pg2-host-ca-file=%s", write_own_roots(job)),
                                     TEXT("--pg2-host-cert-file=%s", TLS_FILE(job, "server.crt")),
                                     TEXT("--pg2-host-key-file=%s", TLS_FILE(job, "server.key")),
                                     TEXT("--pg2-path=%s", json_text_at(primary, "data_dir")),
                                     TEXT("--pg2-socket-path=%s", json_text_at(primary, "socket_dir")),
                                     TEXT("--pg2-port=%" PRIu64, json_count_at(primary, "port"))));
}

static bool on_line(struct job *job, void *data, const char *line)
{
    static char phase[] = "copying";
    struct taking *taking = data;
    note_bad_page(line, &taking->bad_page);
    if (strstr(line, "INFO: wait for replay on the standby") != NULL) {
        taking->restartpoint_ms = clock_now_ms() + RESTARTPOINT_EVERY_MS;
    } else if (strstr(line, "INFO: replay on the standby reached") != NULL) {
        taking->restartpoint_ms = 0;
    }
    return pgbackrest_on_line(job, phase, line);
}

/* pgBackRest asks for one restartpoint, when replay has passed the start of the backup's checkpoint. If replay has not
 * reached its end by then, pgBackRest waits for a timed one, which can take twice checkpoint_timeout. */
static bool repeat_restartpoint(struct job *job, void *data)
{
    struct taking *taking = data;
    (void)job;
    if (taking->restartpoint_ms != 0 && clock_now_ms() >= taking->restartpoint_ms &&
        PQconsumeInput(taking->standby) && !PQisBusy(taking->standby)) {
        for (PGresult *result; (result = PQgetResult(taking->standby)) != NULL;) {
            PQclear(result);
        }
        (void)PQsendQuery(taking->standby, "CHECKPOINT");
        taking->restartpoint_ms = clock_now_ms() + RESTARTPOINT_EVERY_MS;
    }
    return false;
}

void take_backup(struct job *job)
{
    const json_t *primary = json_object_get(job->arguments, "primary");
    const bool is_full = json_is_true(json_object_get(job->arguments, "full"));
    struct taking taking = {0};
    struct survey survey;
    struct names arguments = {0};
    struct program program = {
        .has_no_deadline = true, .data = &taking, .on_line = on_line, .should_stop = repeat_restartpoint};
    task_yield();
    survey_open(job, &survey);
    json_decref(expire_backups(job, &survey, true));
    catalog_release(&survey.catalog);
    task_progress(job, "starting", -1);
    /* A full backup resumes an unfinished one. With --delta it compares contents, so that may be another node's. */
    options_add(&arguments, ARGUMENTS("backup", "--no-expire-auto", "--log-level-console=detail",
                                      is_full ? "--type=full" : "--type=diff", is_full ? "--delta" : NULL));
    if (json_is_true(json_object_get(job->arguments, "may_overlap"))) {
        names_add(&arguments, "--no-resume");
    }
    /* A spread checkpoint spares the primary's disk, and takes minutes. */
    if (json_is_true(json_object_get(job->arguments, "hurries"))) {
        names_add(&arguments, "--start-fast");
    }
    if (primary != NULL) {
        /* pgBackRest refuses a standby whose last restartpoint is from before a promotion. */
        taking.standby = local_connect(job, false);
        PQclear(PQexec(taking.standby, "CHECKPOINT"));
        add_primary(job, primary, &arguments);
    }
    pgbackrest_run(
        job, &survey.repository, (const char *const *)arguments.list, &program,
        PROBLEM(.code = "backup_failed", .message = "the backup failed",
                .hint = "Remove the cause, and run \"pgregent backup now\". If WAL is not archived, run "
                        "\"pgregent backup setup\" again."));
    names_release(&arguments);
    PQfinish(taking.standby);
    survey_open(job, &survey);
    const size_t n = survey.catalog.n_backups;
    if (n > 0 && survey.catalog.backups[n - 1].has_bad_pages) {
        refuse_bad_pages(job, survey.catalog.backups[n - 1].label, taking.bad_page);
    }
    task_offer(job, json_pack("{s:b}", "is_taken", true)); /* Whatever fails from here on. */
    finish_with_catalog(job, expire_backups(job, &survey, false));
}
