/* The timeline that a restore to some time follows. */
#include <stdlib.h>
#include <string.h>

#include "agent/backup/survey.h"
#include "base/json_stream.h"

static bool has_wal_beyond_fork(struct job *job, struct survey *survey, const struct promotion *promotion)
{
    survey_follow(job, survey, promotion->previous);
    return survey_find_time(job, survey, promotion->fork + 1) != 0;
}

/* For a timeline from before the record began. A copy of the repository makes the time of its history file later. That
 * leads to the previous timeline, and the restore then fails, because that one has no commit after the target. */
static struct promotion infer(struct job *job, struct survey *survey, uint32_t timeline)
{
    const struct catalog *catalog = &survey->catalog;
    char *text =
        json_object_get(survey->top, HISTORY_FILE(timeline)) == NULL
            ? strdup("")
            : timelines_read_history(
                  job,
                  &(struct survey){.repository = survey->repository, .catalog = *catalog, .top = survey->top},
                  timeline);
    const struct position parent = history_find_parent(text);
    struct promotion promotion = {
        .timeline = timeline,
        .from_ms =
            (int64_t)json_count_at(json_object_get(survey->top, HISTORY_FILE(timeline)), "time") * 1000,
        .previous = timeline > 1 ? timelines_find_newest_own(survey, timeline - 1) : 0,
        .fork = parent.lsn};
    promotion.from_ms = promotion.from_ms == 0 ? INT64_MAX : promotion.from_ms;
    for (const struct backup *it = catalog->backups; it < catalog->backups + catalog->n_backups; it++) {
        promotion.from_ms = it->first.timeline >= timeline && it->started_ms < promotion.from_ms
                                ? it->started_ms
                                : promotion.from_ms;
    }
    /* PostgreSQL gives a restore to the end of the archive the same reason as a failover. */
    const bool is_failover =
        parent.timeline == promotion.previous && strrchr(text, '\t') != NULL &&
        starts_with(strrchr(text, '\t'), "\tno recovery target") &&
        (parent.lsn % catalog->segment_bytes != 0 || !has_wal_beyond_fork(job, survey, &promotion));
    promotion.kind = is_failover ? PROMOTION_FAILOVER : PROMOTION_RESTORE;
    free(text);
    return promotion;
}

static _Noreturn void refuse_choice(struct job *job, const char *message, uint32_t one, uint32_t other)
{
    job_refuse(job, PROBLEM(.code = "archive_timeline_foreign", .message = message,
                            .hint = PHRASE("Pass --timeline %" PRIu32 " or --timeline %" PRIu32
                                           ", and check the data in the copy.",
                                           one, other)));
}

/* Goes back from the present. The last WAL of a failed primary is only in the next timeline's first segment, so a failover
 * does not change the choice. */
uint32_t timelines_choose(struct job *job, struct survey *survey, int64_t time_ms)
{
    uint32_t chosen = survey->present;
    const uint32_t newest = timelines_find_newest_own(survey, UINT32_MAX);
    if (survey->own == NULL && !survey->is_past && survey->n_promotions > 0 && newest > chosen &&
        timelines_find(survey, newest) == NULL) {
        refuse_choice(job,
                      PHRASE("the repository has timeline %" PRIu32
                             ", but no record that the cluster went there from timeline %" PRIu32,
                             newest, chosen),
                      chosen, newest);
    }
    for (uint32_t timeline = chosen; time_ms != 0 && timeline > 1;) {
        const struct promotion *recorded = timelines_find(survey, timeline);
        if (recorded != NULL && time_ms >= recorded->from_ms) {
            break;
        }
        const struct promotion promotion =
            recorded != NULL && recorded->kind != PROMOTION_FOUND ? *recorded : infer(job, survey, timeline);
        if (time_ms >= promotion.from_ms || promotion.previous == 0) {
            break;
        }
        if (promotion.previous >= timeline) {
            refuse_choice(job, PHRASE("the cluster has had two timelines with the number %" PRIu32, timeline),
                          promotion.parent, timeline);
        }
        if (promotion.kind == PROMOTION_RESTORE ||
            (promotion.kind == PROMOTION_LOSS && has_wal_beyond_fork(job, survey, &promotion))) {
            chosen = promotion.previous;
        }
        timeline = promotion.previous;
    }
    return chosen;
}
