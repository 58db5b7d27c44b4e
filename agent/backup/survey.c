#include "agent/backup/survey.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "agent/backup/pgbackrest.h"
#include "base/json_stream.h"

enum { BACKUPS_LISTED = 100 }; /* The list goes into the Raft log. */

#define ARCHIVE_PATH(survey, rest)                                                                           \
    TEXT("archive/%s/%s%s", (survey)->repository.stanza, (survey)->catalog.archive_id, (rest))

static json_t *read_json(struct job *job, const struct survey *survey, const char *const *arguments)
{
    char *text = pgbackrest_read(job, &survey->repository, arguments);
    json_t *json = json_loads(text, 0, NULL);
    free(text);
    return json;
}

void survey_open(struct job *job, struct survey *ret_survey)
{
    char error[PHRASE_SIZE];
    *ret_survey = (struct survey){0};
    store_open_repository(job, &ret_survey->repository);
    json_t *info = read_json(job, ret_survey, ARGUMENTS("info", "--output=json"));
    if (!catalog_read_info(info, &ret_survey->catalog)) {
        const json_t *repository = json_array_get(json_object_get(json_array_get(info, 0), "repo"), 0);
        const char *message = json_text_at(json_object_get(repository, "status"), "message");
        (void)store_find_error(ret_survey->repository.definition, TEXT("ERROR: []: %s", message), error);
        job_refuse(job, PROBLEM(.code = "repository_unusable",
                                .message = PHRASE("cannot read the backup repository %s",
                                                  ret_survey->repository.location),
                                .detail = PHRASE("pgBackRest: %s", error),
                                .hint = pgbackrest_hint(error, REPOSITORY_HINT)));
    }
    json_decref(info);
}

static char *read_history(struct job *job, const struct survey *survey, uint32_t timeline)
{
    const char *name = TEXT("%08" PRIX32 ".history", timeline);
    return json_object_get(survey->histories, name) == NULL
               ? strdup("")
               : pgbackrest_read(job, &survey->repository,
                                 ARGUMENTS("repo-get", ARCHIVE_PATH(survey, TEXT("/%s", name))));
}

void survey_follow(struct job *job, struct survey *survey, uint32_t timeline)
{
    if (timeline != survey->timeline) {
        char *text = read_history(job, survey, timeline);
        catalog_read_history(&survey->catalog, timeline, text);
        survey->timeline = timeline;
        free(text);
    }
}

/* An archive that began on a later timeline may lack its history file. */
static uint32_t find_timeline_up_to(const struct survey *survey, uint32_t limit)
{
    const char *name;
    json_t *file;
    uint32_t found = 1;
    json_object_foreach(survey->histories, name, file)
    {
        const uint32_t timeline = (uint32_t)strtoul(name, NULL, 16);
        found = timeline > found && timeline <= limit ? timeline : found;
    }
    for (size_t i = 0; i < survey->catalog.n_backups; i++) {
        const uint32_t timeline = survey->catalog.backups[i].end.timeline;
        found = timeline > found && timeline <= limit ? timeline : found;
    }
    return found;
}

uint32_t survey_find_newest_timeline(const struct survey *survey)
{
    return find_timeline_up_to(survey, UINT32_MAX);
}

/* 0 if the stanza is another cluster's. */
static uint32_t find_own_timeline(const struct job *job, const struct survey *survey)
{
    const bool is_ours = strtoull(json_text_at(job->arguments, "cluster_identifier"), NULL, 10) ==
                         survey->catalog.system_identifier;
    return is_ours ? (uint32_t)json_count_at(job->arguments, "cluster_timeline") : 0;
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
    char *listing = pgbackrest_read(job, &survey->repository,
                                    ARGUMENTS("repo-ls", ARCHIVE_PATH(survey, ""), "--recurse"));
    catalog_read_segments(&survey->catalog, listing);
    free(listing);
    survey->histories = read_json(
        job, survey, ARGUMENTS("repo-ls", ARCHIVE_PATH(survey, ""), "--output=json", "--filter=[.]history$"));
    /* A later one comes from a server that is not in the cluster. */
    const uint32_t own = find_own_timeline(job, survey);
    survey_follow(job, survey, find_timeline_up_to(survey, own != 0 ? own : UINT32_MAX));
}

uint32_t survey_find_timeline_at(struct job *job, const struct survey *survey, int64_t time_ms)
{
    uint32_t found = survey->timeline;
    for (uint32_t timeline = found; timeline > 1; timeline = find_timeline_up_to(survey, timeline - 1)) {
        const json_t *file = json_object_get(survey->histories, TEXT("%08" PRIX32 ".history", timeline));
        if (time_ms / 1000 >= (int64_t)json_count_at(file, "time")) {
            break;
        }
        char *text = read_history(job, survey, timeline);
        found = history_is_of_restore(text) ? find_timeline_up_to(survey, timeline - 1) : found;
        free(text);
    }
    return found;
}

int64_t survey_find_time(struct job *job, const struct survey *survey, uint64_t lsn)
{
    char name[WAL_FILE_SIZE];
    const char *key;
    json_t *file;
    uint64_t seconds = 0;
    if (lsn == 0) {
        return 0;
    }
    (void)catalog_name_segment(&survey->catalog, lsn - 1, name);
    json_t *files = read_json(job, survey,
                              ARGUMENTS("repo-ls", ARCHIVE_PATH(survey, TEXT("/%.16s", name)),
                                        "--output=json", TEXT("--filter=^%s-", name)));
    json_object_foreach(files, key, file)
    {
        seconds = starts_with(key, name) ? json_count_at(file, "time") : seconds;
    }
    json_decref(files);
    return (int64_t)seconds * 1000;
}

json_t *survey_summarize(struct job *job)
{
    struct survey survey;
    char gap[WAL_FILE_SIZE] = "";
    int64_t from_ms = 0, newest_ms = 0;
    survey_open(job, &survey);
    survey_read_archive(job, &survey);
    const struct catalog *catalog = &survey.catalog;
    const uint64_t end = catalog_find_end(catalog);
    json_t *backups = json_array();
    for (size_t i = 0; i < catalog->n_backups; i++) {
        const struct backup *it = &catalog->backups[i];
        const bool is_usable = catalog_is_usable(catalog, it) && !it->has_bad_pages;
        if (!catalog_is_usable(catalog, it) && catalog_is_in_history(catalog, it)) {
            (void)catalog_name_segment(catalog, catalog_find_missing(catalog, it->first.lsn), gap);
        }
        from_ms = from_ms == 0 && is_usable ? it->finished_ms : from_ms;
        newest_ms = is_usable ? it->finished_ms : newest_ms;
        if (i + BACKUPS_LISTED >= catalog->n_backups) {
            (void)json_array_append_new(
                backups, json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:b, s:b, s:s}", "label", it->label,
                                   "type", it->type, "started_ms", (json_int_t)it->started_ms, "finished_ms",
                                   (json_int_t)it->finished_ms, "size_bytes", (json_int_t)it->size_bytes,
                                   "stored_bytes", (json_int_t)it->stored_bytes, "timeline",
                                   (json_int_t)it->end.timeline, "usable", is_usable, "has_bad_pages",
                                   it->has_bad_pages, "first_segment",
                                   catalog_name_segment(catalog, it->first.lsn, (char[WAL_FILE_SIZE]){0})));
        }
    }
    const int64_t until_ms = survey_find_time(job, &survey, end);
    const uint32_t newest = find_own_timeline(job, &survey) != 0 ? survey_find_newest_timeline(&survey) : 0;
    json_t *summary =
        json_pack("{s:o, s:I, s:I, s:o*, s:I}", "backups", backups, "from_ms", (json_int_t)from_ms,
                  "until_ms", (json_int_t)(until_ms > newest_ms ? until_ms : newest_ms), "gap",
                  json_printable(gap), "newest_timeline", (json_int_t)newest);
    catalog_release(&survey.catalog);
    return summary;
}
