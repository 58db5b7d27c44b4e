/* Writes the record of the timelines (cluster/promotion.h) into the repository. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/backup/pgbackrest.h"
#include "agent/backup/survey.h"
#include "agent/backup/wal_scan.h"
#include "agent/wal/wal.h"
#include "base/json_each.h"
#include "base/memory.h"

/* Only the node that has begun the timeline is sure to have the cluster's version of it. */
static void complete(struct job *job, struct promotion *promotion)
{
    struct wal wal;
    if (promotion->fingerprint != 0 || !json_is_true(json_object_get(job->arguments, "is_primary"))) {
        return;
    }
    char *history = file_load(TEXT("%s/pg_wal/%s", job->data, HISTORY_FILE(promotion->timeline)));
    const struct position parent = history_find_parent(history != NULL ? history : "");
    free(history);
    if (parent.timeline == 0 || parent.timeline >= promotion->timeline || !wal_open(job, job->data, &wal)) {
        return;
    }
    const struct position start = {promotion->timeline, parent.lsn - parent.lsn % wal.segment_bytes};
    unsigned char *segment = allocate(wal.segment_bytes);
    promotion->parent = parent.timeline;
    promotion->fork = parent.lsn;
    if (wal_read(&wal, start, segment, wal.segment_bytes) && wal_has_page(&wal, start)) {
        promotion->fingerprint = wal_scan_fingerprint(segment, wal.segment_bytes, parent.lsn);
    }
    free(segment);
}

static void push(struct job *job, const struct survey *survey, const char *path)
{
    pgbackrest_run(
        job, &survey->repository, ARGUMENTS("archive-push", "--no-archive-async", "--io-timeout=10", path),
        NULL, PROBLEM(.code = "repository_unusable", .message = "could not write to the backup repository"));
}

static void put(struct job *job, const struct survey *survey, const char *name)
{
    const char *path = TEXT("%s/" BACKUP_DIRECTORY "/%s", job->config->state_dir, name);
    job_require(job, file_replace(path, "Written by pgregent, which reads only the name and time.\n", false),
                "write", path);
    push(job, survey, path);
    (void)unlink(path);
}

void timelines_announce(struct job *job)
{
    struct survey survey;
    struct promotion promotion;
    char name[PROMOTION_NAME_SIZE];
    json_t *names = json_deep_copy(json_object_get(json_object_get(job->arguments, "own"), "timelines"));
    const size_t last = json_array_size(names) - 1;
    if (!json_is_string(json_array_get(names, last)) ||
        !promotion_parse(json_string_value(json_array_get(names, last)), &promotion)) {
        job_refuse(job, PROBLEM(.code = "request_invalid", .message = "the request names no timeline"));
    }
    complete(job, &promotion);
    /* The leader stores it first, since the repository may be away until that WAL is gone. */
    if (strcmp(promotion_format(&promotion, name), json_string_value(json_array_get(names, last))) != 0) {
        job->result = json_pack("{s:s}", "completed", name);
        return;
    }
    survey_open(job, &survey);
    survey_read_archive(job, &survey);
    JSON_EACH (item, survey.own != NULL ? names : NULL) {
        if (json_is_string(item) && promotion_parse(json_string_value(item), &(struct promotion){0}) &&
            json_object_get(survey.top, json_string_value(item)) == NULL) {
            put(job, &survey, json_string_value(item));
        }
    }
    if (survey.own == NULL) {
        return;
    }
    /* For pgBackRest's own restores. */
    const char *history = TEXT("%s/pg_wal/%s", job->data, HISTORY_FILE(promotion.timeline));
    if (json_object_get(survey.top, HISTORY_FILE(promotion.timeline)) == NULL && path_exists(history) &&
        json_is_true(json_object_get(job->arguments, "is_primary"))) {
        push(job, &survey, history);
    }
    const uint32_t newest = timelines_find_newest_own(&survey, UINT32_MAX);
    if (newest > promotion.timeline && timelines_find(&survey, newest) == NULL) {
        put(job, &survey, timelines_name_foreign(newest, name));
    }
    put(job, &survey, SIGN_OF_LIFE);
}
