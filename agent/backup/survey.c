#include "agent/backup/survey.h"

#include <stdlib.h>

#include "agent/backup/pgbackrest.h"
#include "agent/backup/task.h"
#include "agent/repository/listing.h"
#include "agent/server/node.h"
#include "base/clock.h"
#include "base/json_stream.h"

enum { ASK_AGAIN_MS = 2000 };

void survey_open(struct job *job, struct survey *ret_survey)
{
    char error[PHRASE_SIZE];
    *ret_survey = (struct survey){0};
    store_open_repository(job, &ret_survey->repository);
    char *text = pgbackrest_read(job, &ret_survey->repository, ARGUMENTS("info", "--output=json"));
    json_t *info = json_loads(text, 0, NULL);
    free(text);
    if (!catalog_read_info(info, &ret_survey->catalog)) {
        const json_t *repository = json_array_get(json_object_get(json_array_get(info, 0), "repo"), 0);
        const char *message = json_text_at(json_object_get(repository, "status"), "message");
        pgbackrest_refuse_unreadable(
            job, &ret_survey->repository,
            store_find_error(ret_survey->repository.definition, TEXT("ERROR: []: %s", message), error));
    }
    json_decref(info);
}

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

/* --- The archive */

void survey_follow(struct job *job, struct survey *survey, uint32_t timeline)
{
    char *text = timelines_read_history(job, survey, timeline);
    free(survey->history);
    survey->history = text;
    survey->timeline = timeline;
    survey->final_lsn = 0;
    catalog_read_history(&survey->catalog, timeline, text);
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

void survey_read_archive(struct job *job, struct survey *survey)
{
    if (survey->catalog.system_identifier == 0) {
        job_refuse(
            job,
            PROBLEM(.code = "repository_unusable",
                    .message = PHRASE("%s has no stanza \"%s\"", survey->repository.location,
                                      survey->repository.stanza),
                    .hint = "Check the path and --stanza, and that a shared file system is mounted. If the "
                            "repository was deleted, run \"pgregent backup setup\" again."));
    }
    char error[PHRASE_SIZE];
    const json_t *own = json_object_get(job->arguments, "own");
    if (json_text_is(own, "location", survey->repository.location) &&
        json_text_is(own, "stanza", survey->repository.stanza) &&
        strtoull(json_text_at(job->arguments, "cluster_identifier"), NULL, 10) ==
            survey->catalog.system_identifier) {
        survey->own = own;
    }
    if (job->version == 0) {
        node_set_version(job, survey->catalog.version);
    }
    survey->damaged = json_deep_copy(json_object_get(json_object_get(survey->own, "damaged"), "segments"));
    survey->top = listing_open(job, &survey->repository, &survey->catalog, error);
    if (survey->top == NULL) {
        pgbackrest_refuse_unreadable(job, &survey->repository, error);
    }
    timelines_read(job, survey);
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
