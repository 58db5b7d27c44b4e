/* Takes a backup, and proves that it can be restored.
 *
 * To copy the files from a standby, pgBackRest also needs a process on the primary's host, which starts and ends the backup.
 * That is `pgbackrest server`, for as long as the backup runs. Both sides show the certificates of their PostgreSQL, whose
 * keys no controller has. */
#include <inttypes.h>
#include <libgen.h>
#include <string.h>

#include "agent/backup/actions.h"
#include "agent/backup/pgbackrest.h"
#include "agent/backup/scratch.h"
#include "agent/backup/task.h"
#include "agent/postmaster.h"
#include "agent/worker/local.h"
#include "base/json_stream.h"

#define TLS_FILE(job, name) TEXT("%s/" name, dirname(TEXT("%s", (job)->config->tls_cert)))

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
                  TEXT("--tls-server-ca-file=%s", TLS_FILE(job, "server-ca.crt")),
                  TEXT("--tls-server-cert-file=%s", TLS_FILE(job, "server.crt")),
                  TEXT("--tls-server-key-file=%s", TLS_FILE(job, "server.key"))),
        &program, failure);
    job_refuse(job, failure);
}

static void add_primary(struct job *job, const json_t *primary, struct names *arguments)
{
    options_add(arguments, ARGUMENTS("--backup-standby", TEXT("--pg2-host=%s", json_text_at(primary, "host")),
                                     "--pg2-host-type=tls", TEXT("--pg2-host-port=%d", BACKUP_PORT),
                                     TEXT("--pg2-host-ca-file=%s", TLS_FILE(job, "server-ca.crt")),
                                     TEXT("--pg2-host-cert-file=%s", TLS_FILE(job, "server.crt")),
                                     TEXT("--pg2-host-key-file=%s", TLS_FILE(job, "server.key")),
                                     TEXT("--pg2-path=%s", json_text_at(primary, "data_dir")),
                                     TEXT("--pg2-socket-path=%s", json_text_at(primary, "socket_dir")),
                                     TEXT("--pg2-port=%" PRIu64, json_count_at(primary, "port"))));
}

void take_backup(struct job *job)
{
    static char phase[] = "copying";
    const json_t *primary = json_object_get(job->arguments, "primary");
    struct repository repository;
    struct names arguments = {0};
    struct program program = {.has_no_deadline = true, .data = phase, .on_line = pgbackrest_on_line};
    store_open_repository(job, &repository);
    task_yield();
    task_progress(job, "starting", -1);
    options_add(&arguments, ARGUMENTS("backup",
                                      json_is_true(json_object_get(job->arguments, "full")) ? "--type=full"
                                                                                            : "--type=diff",
                                      "--log-level-console=detail"));
    /* A spread checkpoint spares the primary's disk, and takes minutes. */
    if (json_is_true(json_object_get(job->arguments, "hurries"))) {
        names_add(&arguments, "--start-fast");
    }
    if (json_is_true(json_object_get(job->arguments, "keeps_all"))) {
        names_add(&arguments, "--no-expire-auto");
    }
    if (primary != NULL) {
        /* pgBackRest refuses a standby whose last restartpoint is from before a promotion. */
        PQclear(local_try(job, "CHECKPOINT", &(struct error){0}));
        add_primary(job, primary, &arguments);
    }
    pgbackrest_run(
        job, &repository, (const char *const *)arguments.list, &program,
        PROBLEM(.code = "backup_failed", .message = "the backup failed",
                .hint = "Remove the cause, and run \"pgregent backup now\". If WAL is not archived, run "
                        "\"pgregent backup setup\" again."));
    names_release(&arguments);
    task_finish(job, json_pack("{s:o}", "catalog", survey_summarize(job)));
}

/* --- The proof */

void take_remove_proof(struct job *job)
{
    struct scratch scratch;
    scratch_locate(job, SCRATCH_PROOF, &scratch);
    scratch_remove(job, &scratch);
}

/* A dump reads every row of every database, and PostgreSQL verifies each page on the way. */
static void read_everything(struct job *job, const struct plan *plan, const json_t *server)
{
    struct program program = {.arguments = ARGUMENTS(TEXT("%s/pg_dumpall", job->bin), "--host",
                                                     json_text_at(server, "socket_dir"), "--port",
                                                     TEXT("%" PRIu64, json_count_at(server, "port")),
                                                     "--no-password", "--no-sync", "--file", "/dev/null"),
                              .is_apart = true,
                              .has_no_deadline = true};
    task_progress(job, "checking", -1);
    if (program_run(job, &program) != 0) {
        const char *error = strstr(program.output, "ERROR:") != NULL ? strstr(program.output, "ERROR:")
                                                                     : last_lines(program.output, 2);
        job_refuse(
            job,
            PROBLEM(.code = "backup_damaged",
                    .message = PHRASE("the backup %s was restored, but not all its data can be read",
                                      plan->backup->label),
                    .detail = PHRASE("pg_dumpall: %.*s", (int)strcspn(error, "\n"), error),
                    .hint =
                        "Look for the same error on the cluster's servers: a backup copies their damage."));
    }
}

void take_proof(struct job *job)
{
    struct plan plan;
    struct scratch scratch;
    task_yield();
    plan_restore(job, &plan);
    scratch_locate(job, SCRATCH_PROOF, &scratch);
    scratch_fill(job, &scratch, &plan);
    json_decref(replay_to_target(job, &scratch, &plan));
    json_t *server = scratch_start(job, &scratch);
    read_everything(job, &plan, server);
    json_decref(server);
    scratch_remove(job, &scratch);
    task_finish(job, json_pack("{s:s, s:o}", "backup", plan.backup->label, "catalog", survey_summarize(job)));
}
