#include "agent/backup/survey.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/backup/other_release.h"
#include "agent/backup/pgbackrest.h"
#include "agent/backup/task.h"
#include "agent/repository/listing.h"
#include "base/clock.h"
#include "base/json_stream.h"

enum { ASK_AGAIN_MS = 2000 };

bool survey_await_return(struct job *job, const struct survey *survey)
{
    char error[PHRASE_SIZE], *text;
    const uint64_t began_ms = clock_now_ms();
    bool was_away = false;
    const char *path = TEXT("archive/%s", survey->repository.stanza);
    /* A file system that is not mounted looks empty. */
    while ((text = pgbackrest_try_to_read(job, &survey->repository, ARGUMENTS("repo-ls", path), error)) ==
               NULL ||
           *text == '\0') {
        if (clock_now_ms() - began_ms >= survey->patience_ms) {
            pgbackrest_refuse_unreadable(job, &survey->repository,
                                         text == NULL ? error : "the stanza is gone");
        }
        free(text);
        was_away = true;
        task_progress(job, "waiting", -1);
        job_wait(job, ASK_AGAIN_MS, "the repository did not answer");
    }
    free(text);
    return was_away;
}

/* --- Writing */

/* Without pg1-path, pgBackRest does not ask whether the node's server is of the stanza's release. */
int survey_try_to_push(struct job *job, const struct repository *repository, const char *path,
                       struct program *ret_program)
{
    *ret_program = (struct program){.is_apart = true};
    return pgbackrest_try(job, repository,
                          ARGUMENTS("archive-push", "--no-archive-async", "--io-timeout=10",
                                    "--reset-pg1-path", PAST_EMBARGO(job), path),
                          ret_program);
}

void survey_push(struct job *job, const struct repository *repository, const char *path)
{
    struct program program;
    if (survey_try_to_push(job, repository, path, &program) != 0) {
        job_refuse(job, PROBLEM(.code = "repository_unusable",
                                .message = "could not write to the backup repository",
                                .detail = PHRASE("pgBackRest: %s", program.output),
                                .hint = pgbackrest_hint(program.output, NULL)));
    }
}

void survey_put(struct job *job, const struct repository *repository, const char *name, const char *text)
{
    const char *path = TEXT("%s/" BACKUP_DIRECTORY "/%s", job->config->state_dir, name);
    text = text != NULL ? text : "Written by pgregent, which reads only the name and time.\n";
    job_require(job, file_replace(path, text, false), "write", path);
    survey_push(job, repository, path);
    (void)unlink(path);
}

/* --- The archive */

void survey_follow(struct job *job, struct survey *survey, uint32_t timeline)
{
    char *text = timelines_read_history(job, survey, timeline);
    free(survey->history);
    survey->history = text;
    survey->timeline = timeline;
    survey->final_lsn = 0;
    catalog_read_history(&survey->catalog, timeline, text);
    origins_follow(job, survey);
    for (const struct promotion *it = survey->promotions; it < survey->promotions + survey->n_promotions;
         it++) {
        survey->final_lsn = it->previous == timeline ? it->previous_end : survey->final_lsn;
    }
    const uint64_t archived = json_count_at(survey->own, "archived_lsn"),
                   marked = survey->own != NULL ? json_count_at(job->arguments, "marked_lsn") : 0;
    survey->catalog.known_end = timeline != survey->present ? survey->final_lsn
                                : archived > marked         ? archived
                                                            : marked;
}

static bool is_own(const struct job *job, const struct survey *survey, const json_t *own)
{
    char name[BRANCH_NAME_SIZE];
    const struct repository *repository = &survey->repository;
    return !survey->is_past && json_text_is(own, "location", repository->location) &&
           json_text_is(own, "stanza", repository->stanza) &&
           (json_object_get(own, "branch") == NULL ||
            strcmp(branch_name(json_text_at(own, "branch"), name), repository->branch) == 0) &&
           strtoull(json_text_at(job->arguments, "cluster_identifier"), NULL, 10) ==
               survey->catalog.system_identifier;
}

void survey_read_top(struct job *job, struct survey *survey)
{
    char error[PHRASE_SIZE], location[PATH_MAX];
    const struct repository *repository = &survey->repository;
    if (survey->catalog.system_identifier == 0) {
        (void)branch_locate(repository->location, repository->stanza, repository->branch, location);
        job_refuse(
            job,
            PROBLEM(.code = "repository_unusable",
                    .message = PHRASE("%s has no stanza \"%s\"", location, repository->stanza),
                    .hint = "Check the path and --stanza, and that a shared file system is mounted. If the "
                            "repository was deleted, run \"pgregent backup setup\" again."));
    }
    const json_t *own = json_object_get(job->arguments, "own");
    survey->own = is_own(job, survey, own) ? own : NULL;
    if (job->version == 0) {
        release_aim(job, survey->catalog.version);
    }
    survey->damaged = json_deep_copy(json_object_get(json_object_get(survey->own, "damaged"), "segments"));
    survey->top = listing_open(job, repository, &survey->catalog, error);
    if (survey->top == NULL) {
        pgbackrest_refuse_unreadable(job, repository, error);
    }
    timelines_read(job, survey);
}

void survey_read_archive(struct job *job, struct survey *survey)
{
    survey_read_top(job, survey);
    survey_follow(job, survey, survey->present);
}

void survey_list(struct job *job, struct survey *survey, uint64_t from, uint64_t to)
{
    char error[PHRASE_SIZE];
    catalog_want(&survey->catalog, from, to);
    while (!listing_read(job, &survey->repository, &survey->catalog, error)) {
        if (survey->patience_ms == 0 || !survey_await_return(job, survey)) {
            pgbackrest_refuse_unreadable(job, &survey->repository, error);
        }
    }
}

int64_t survey_find_time(struct job *job, struct survey *survey, uint64_t lsn)
{
    survey_list(job, survey, lsn - 1, lsn - 1);
    const struct segment *segment = lsn == 0 ? NULL : catalog_find_segment(&survey->catalog, lsn - 1);
    return segment != NULL ? segment->archived_ms : 0;
}
