/* Writes the record of the timelines (cluster/promotion.h) into the repository. */
#include <stdlib.h>
#include <string.h>

#include "agent/backup/future.h"
#include "agent/backup/wal_scan.h"
#include "agent/repository/embargo.h"
#include "agent/wal/wal.h"
#include "base/json_each.h"
#include "base/memory.h"

enum { EMBARGO_MS = 5000 };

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

/* Puts those of the @names into the archive that it lacks. */
static void put_new(struct job *job, const struct survey *survey, const json_t *names)
{
    JSON_EACH (item, names) {
        const char *name = json_is_string(item) ? json_string_value(item) : "";
        if ((promotion_parse(name, &(struct promotion){0}) || origin_parse(name, &(struct origin){0})) &&
            json_object_get(survey->top, name) == NULL) {
            survey_put(job, &survey->repository, name, NULL);
        }
    }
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
    if (!embargo_await(job, EMBARGO_MS)) {
        job_try_later(
            job, PROBLEM(.code = "agent_busy", .message = "the repository is being compared with the WAL"));
    }
    survey_open(job, &survey);
    survey_read_top(job, &survey);
    const bool is_primary = json_is_true(json_object_get(job->arguments, "is_primary"));
    if ((is_primary && future_watch(job, &survey)) || survey.own == NULL) {
        return;
    }
    put_new(job, &survey, json_object_get(survey.own, "grafts"));
    put_new(job, &survey, names);
    /* For pgBackRest's own restores. */
    const char *history = TEXT("%s/pg_wal/%s", job->data, HISTORY_FILE(promotion.timeline));
    if (json_object_get(survey.top, HISTORY_FILE(promotion.timeline)) == NULL && path_exists(history) &&
        is_primary) {
        survey_push(job, &survey.repository, history);
    }
    const uint32_t newest = timelines_find_newest_own(&survey, UINT32_MAX);
    if (newest > promotion.timeline && timelines_find(&survey, newest) == NULL) {
        survey_put(job, &survey.repository, timelines_name_foreign(newest, name), NULL);
    }
    survey_put(job, &survey.repository, SIGN_OF_LIFE, NULL);
}
