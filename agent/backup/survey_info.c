/* The start of a survey: the releases and backups that pgBackRest's `info` lists. */
#include <stdlib.h>

#include "agent/backup/pgbackrest.h"
#include "agent/backup/survey.h"
#include "base/json_each.h"
#include "base/json_stream.h"

json_t *survey_read_info(struct job *job, const struct repository *repository)
{
    char error[PHRASE_SIZE];
    struct catalog catalog;
    char *text = pgbackrest_read(job, repository, ARGUMENTS("info", "--output=json"));
    json_t *info = json_loads(text, 0, NULL);
    free(text);
    if (!catalog_read_info(info, &catalog)) {
        const json_t *first = json_array_get(json_object_get(json_array_get(info, 0), "repo"), 0);
        const char *message = json_text_at(json_object_get(first, "status"), "message");
        pgbackrest_refuse_unreadable(
            job, repository, store_find_error(repository->definition, TEXT("ERROR: []: %s", message), error));
    }
    catalog_release(&catalog);
    return info;
}

void survey_open_release(const struct repository *repository, json_t *info, uint32_t id,
                         struct survey *ret_survey)
{
    *ret_survey = (struct survey){.repository = *repository, .info = info};
    (void)catalog_read_release(info, id, &ret_survey->catalog);
}

void survey_open(struct job *job, struct survey *ret_survey)
{
    struct repository repository;
    store_open_repository(job, &repository);
    survey_open_release(&repository, survey_read_info(job, &repository), 0, ret_survey);
}

uint32_t survey_find_release(const struct survey *survey, uint64_t identifier, uint32_t limit)
{
    uint32_t found = 0;
    JSON_EACH (release, json_object_get(json_array_get(survey->info, 0), "db")) {
        const uint32_t id = (uint32_t)json_count_at(release, "id");
        found = json_count_at(release, "system-id") == identifier && id < limit && id > found ? id : found;
    }
    return found;
}
