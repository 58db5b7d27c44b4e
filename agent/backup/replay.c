/* The recovery of a scratch server. It runs without hot standby, so that no setting of the former primary stops it, and
 * its log tells how far it is. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/backup/pgbackrest.h"
#include "agent/backup/scratch.h"
#include "agent/backup/task.h"
#include "agent/postmaster.h"
#include "agent/settings.h"
#include "agent/worker/aside.h"
#include "base/json_stream.h"

struct replay {
    struct scratch *scratch;
    const struct plan *plan;
    uint64_t end;     /* Of the archive, when it was listed. */
    uint64_t reached; /* The end of the last segment that was fetched. */
    uint32_t timeline;
    bool is_promoted, has_run_out;
    char last_commit[64];
    char fatal[PHRASE_SIZE], fetch_error[PHRASE_SIZE]; /* The first of each. */
};

static void note_segment(struct job *job, struct replay *replay, const char *name)
{
    const struct catalog *catalog = &replay->plan->survey.catalog;
    const uint64_t first = replay->plan->backup->first.lsn;
    struct position start;
    if (catalog_parse_segment(catalog, name, &start) &&
        start.lsn + catalog->segment_bytes > replay->reached) {
        replay->reached = start.lsn + catalog->segment_bytes;
        task_progress(job, "replaying",
                      start.lsn < first || start.lsn >= replay->end
                          ? -1
                          : (int)((start.lsn - first) * 100 / (replay->end - first)));
    }
}

static bool on_line(struct job *job, void *data, const char *line)
{
    struct replay *replay = data;
    struct postmaster postmaster;
    if (starts_with(line, "LOG:  restored log file \"")) {
        note_segment(job, replay, text_after(line, "\""));
    } else if (starts_with(line, "LOG:  last completed transaction was at log time ")) {
        (void)text_format(replay->last_commit, sizeof replay->last_commit, "%s",
                          text_after(line, "log time "));
    } else if (starts_with(line, "LOG:  selected new timeline ID: ")) {
        replay->timeline = (uint32_t)number_after(line, "ID: ");
    } else if (starts_with(line, "LOG:  database system is ready to accept connections")) {
        replay->is_promoted =
            postmaster_read(replay->scratch->data, &postmaster) && kill(postmaster.pid, SIGINT) == 0;
    } else if (strstr(line, "ERROR: [") != NULL && *replay->fetch_error == '\0') {
        (void)store_find_error(replay->plan->survey.repository.definition, line, replay->fetch_error);
    } else if ((starts_with(line, "FATAL:") || starts_with(line, "PANIC:")) && *replay->fatal == '\0' &&
               !starts_with(line, "FATAL:  the database system is")) {
        replay->has_run_out = strstr(line, "recovery ended before configured recovery target") != NULL;
        (void)text_format(replay->fatal, sizeof replay->fatal, "%s", line);
    }
    return false;
}

static bool should_stop(struct job *job, void *data)
{
    (void)job;
    return scratch_is_short(((struct replay *)data)->scratch);
}

static void configure(struct job *job, const struct scratch *scratch, const struct plan *plan)
{
    static const char *const names[] = {[TARGET_TIME] = "recovery_target_time",
                                        [TARGET_LSN] = "recovery_target_lsn",
                                        [TARGET_NAME] = "recovery_target_name"};
    char *text = NULL;
    size_t length = 0;
    FILE *out = open_memstream(&text, &length);
    job_require(job, out != NULL, "configure", scratch->data);
    /* The files are synced once, at the end. */
    (void)fputs(SCRATCH_SETTINGS "fsync = off\nrestore_command = 'pgbackrest archive-get %f \"%p\"'\n"
                                 "recovery_target_action = promote\n",
                out);
    (void)fprintf(out, "recovery_target_timeline = '%s'\n",
                  plan->survey.timeline == plan->backup->first.timeline
                      ? "current"
                      : TEXT("%" PRIu32, plan->survey.timeline));
    if (plan->kind != TARGET_LATEST) {
        setting_write(out, names[plan->kind], plan->value);
    }
    job_require(job, fclose(out) == 0, "configure", scratch->data);
    aside_configure(job, scratch->data, text);
    free(text);
}

static _Noreturn void explain(struct job *job, const struct replay *replay, const char *output)
{
    const struct plan *plan = replay->plan;
    char name[WAL_FILE_SIZE];
    const char *so_far = *replay->last_commit == '\0'
                             ? ""
                             : PHRASE("The last commit before it is from %s.", replay->last_commit);
    if (replay->scratch->is_short) {
        scratch_refuse_for_room(job, replay->scratch);
    }
    if (strstr(replay->fatal, "symbolic link") != NULL) {
        job_refuse(
            job,
            PROBLEM(.code = "backup_damaged",
                    .message = PHRASE("a tablespace was created after the backup %s", plan->backup->label),
                    .detail = "Replaying that on this host would write into the node's own files.",
                    .hint = "Restore to a time before that, or after a later backup."));
    }
    if (plan->kind == TARGET_NAME && ((replay->has_run_out && replay->reached >= replay->end) ||
                                      strstr(replay->fatal, "before consistent recovery point") != NULL)) {
        job_refuse(
            job,
            PROBLEM(.code = "target_out_of_range",
                    .message = PHRASE("the archive has no restore point \"%s\" after the backup %s",
                                      plan->value, plan->backup->label),
                    .hint =
                        "If it is older, name an earlier backup with --backup. \"pgregent backup list\" shows them."));
    }
    if (replay->has_run_out && replay->reached >= replay->end) {
        job_refuse(job,
                   PROBLEM(.code = "target_out_of_range",
                           .message = PHRASE("the archive has no commit after %s", plan->value),
                           .detail = so_far, .hint = "To restore all that is archived, pass --to latest."));
    }
    if (replay->has_run_out || replay->is_promoted || *replay->fetch_error != '\0') {
        const uint64_t lsn = replay->reached != 0 ? replay->reached : plan->backup->first.lsn;
        job_refuse(
            job,
            PROBLEM(.code = "backup_damaged",
                    .message = PHRASE("recovery could not read the archive from %s on",
                                      catalog_name_segment(&plan->survey.catalog, lsn, name)),
                    .detail = PHRASE("%s%s%s", so_far, *replay->fetch_error != '\0' ? " pgBackRest: " : "",
                                     replay->fetch_error),
                    .hint =
                        "If the repository answers, that file is damaged. Restore to an earlier time, and "
                        "take another backup with \"pgregent backup now\"."));
    }
    job_refuse(job,
               PROBLEM(.code = "restore_failed",
                       .message = PHRASE("PostgreSQL could not recover the backup %s", plan->backup->label),
                       .detail = *replay->fatal != '\0' ? replay->fatal : last_lines(output, 2)));
}

json_t *replay_to_target(struct job *job, struct scratch *scratch, const struct plan *plan)
{
    const struct repository *repository = &plan->survey.repository;
    const char *const environment[][2] = {{"PGBACKREST_CONFIG", repository->config},
                                          {"PGBACKREST_STANZA", repository->stanza},
                                          {"PGBACKREST_PG1_PATH", scratch->data},
                                          {"PGBACKREST_ARCHIVE_ASYNC", "n"}};
    const char *spaces = TEXT("%s/pg_tblspc", scratch->data);
    struct replay replay = {.scratch = scratch, .plan = plan, .end = catalog_find_end(&plan->survey.catalog)};
    struct program program = {.arguments = ARGUMENTS(TEXT("%s/postgres", job->bin), "-D", scratch->data),
                              .starts_server = true,
                              .has_no_deadline = true,
                              .data = &replay,
                              .on_line = on_line,
                              .should_stop = should_stop};
    task_progress(job, "replaying", 0);
    configure(job, scratch, plan);
    for (size_t i = 0; i < sizeof environment / sizeof environment[0]; i++) {
        (void)setenv(environment[i][0], environment[i][1], 1);
    }
    /* The record of a CREATE TABLESPACE names the directory of the node's own tablespace. */
    job_require(job, chmod(spaces, 0500) == 0, "protect", spaces);
    const int status = program_run(job, &program);
    job_require(job, chmod(spaces, 0700) == 0, "open", spaces);
    for (size_t i = 0; i < sizeof environment / sizeof environment[0]; i++) {
        (void)unsetenv(environment[i][0]);
    }
    /* To PostgreSQL, a repository that fails looks like the end of the archive, or like an unused timeline. */
    if (status != 0 || !replay.is_promoted || (plan->kind == TARGET_LATEST && replay.reached < replay.end) ||
        (scratch->use == SCRATCH_RESTORE && replay.timeline <= survey_find_newest_timeline(&plan->survey))) {
        explain(job, &replay, program.output);
    }
    job_step(job, "scratch.replayed");
    return json_pack("{s:I, s:o*}", "timeline", (json_int_t)replay.timeline, "last_commit",
                     json_printable(replay.last_commit));
}
