#include "agent/backup/plan.h"

#include <inttypes.h>
#include <string.h>

#include "agent/worker/node.h"
#include "base/clock.h"
#include "base/json_stream.h"

#define TIME(ms) clock_format(ms, (char[CLOCK_TEXT_SIZE]){0}, CLOCK_TEXT_SIZE)

/* --- The backup */

static bool precedes_target(const struct plan *plan, const struct backup *backup)
{
    return plan->kind == TARGET_TIME ? backup->finished_ms <= plan->time_ms
                                     : plan->kind != TARGET_LSN || backup->end.lsn <= plan->lsn;
}

/* The newest before the target. A name does not tell where it is, so it gets the newest of all. */
static void choose_backup(struct job *job, struct plan *plan)
{
    const struct catalog *catalog = &plan->survey.catalog;
    const char *label = json_text_at(job->arguments, "backup");
    const struct backup *oldest = NULL;
    for (const struct backup *it = catalog->backups; it < catalog->backups + catalog->n_backups; it++) {
        if (!catalog_is_in_history(catalog, it) || (*label != '\0' && strcmp(label, it->label) != 0)) {
            continue;
        }
        oldest = oldest != NULL ? oldest : it;
        plan->backup = precedes_target(plan, it) ? it : plan->backup;
    }
    if (oldest == NULL) {
        job_refuse(job, PROBLEM(.code = "no_backup",
                                .message = PHRASE("%s has no backup%s%s in the history of timeline %" PRIu32,
                                                  plan->survey.repository.location, *label != '\0' ? " " : "",
                                                  label, plan->survey.timeline),
                                .hint = "Run \"pgregent backup list\"."));
    }
    if (plan->backup == NULL) {
        job_refuse(job, PROBLEM(.code = "target_out_of_range",
                                .message = PHRASE("%s is before the end of the %sbackup %s", plan->value,
                                                  *label != '\0' ? "" : "oldest ", oldest->label),
                                .hint = PHRASE("The earliest time is %s.", TIME(oldest->finished_ms))));
    }
}

static void require_wal(struct job *job, struct plan *plan)
{
    const struct catalog *catalog = &plan->survey.catalog;
    const uint64_t missing = catalog_find_missing(catalog, plan->backup->first.lsn);
    const bool is_gap = missing < catalog_find_end(catalog) || missing < plan->backup->end.lsn;
    const int64_t marked_ms = is_gap ? 0 : (int64_t)json_count_at(job->arguments, "marked_ms");
    const int64_t until_ms = plan->until_ms = survey_find_time(job, &plan->survey, missing);
    char name[WAL_FILE_SIZE];
    const bool reaches = plan->kind == TARGET_TIME
                             ? plan->time_ms < until_ms + 1000 || plan->time_ms < marked_ms
                         : plan->kind == TARGET_LSN ? plan->lsn < missing
                                                    : plan->kind == TARGET_NAME || !is_gap;
    if (reaches && missing >= plan->backup->end.lsn) {
        return;
    }
    if (is_gap) {
        job_refuse(
            job,
            PROBLEM(.code = "backup_gap",
                    .message = PHRASE("the archive lacks %s, which lies between the backup %s and the target",
                                      catalog_name_segment(catalog, missing, name), plan->backup->label),
                    .hint = missing < plan->backup->end.lsn
                                ? "Name an earlier backup with --backup, and a time before this one."
                                : PHRASE("Restore to a time before %s, or after a later backup.",
                                         TIME(until_ms))));
    }
    job_refuse(job, PROBLEM(.code = "target_out_of_range",
                            .message = PHRASE("%s is after the end of the archive, at %s", plan->value,
                                              TIME(until_ms)),
                            .hint = "To restore all that is archived, pass --to latest."));
}

void plan_restore(struct job *job, struct plan *ret_plan)
{
    struct survey *survey = &ret_plan->survey;
    *ret_plan = (struct plan){0};
    plan_read_target(job, ret_plan);
    survey_open(job, survey);
    survey_read_archive(job, survey);
    if (job->version != 0 && job->version != survey->catalog.version) {
        job_refuse(job, PROBLEM(.code = "repository_foreign",
                                .message = PHRASE(
                                    "the backups in %s are of PostgreSQL %u, and this node has %u",
                                    survey->repository.location, survey->catalog.version, job->version),
                                .hint = "Restore them on hosts with that version."));
    }
    node_set_version(job, survey->catalog.version);
    const uint32_t wanted = (uint32_t)json_count_at(job->arguments, "timeline");
    survey_follow(job, survey,
                  wanted != 0                     ? wanted
                  : ret_plan->kind == TARGET_TIME ? survey_find_timeline_at(job, survey, ret_plan->time_ms)
                                                  : survey->timeline);
    choose_backup(job, ret_plan);
    require_wal(job, ret_plan);
}

json_t *plan_encode(const struct plan *plan)
{
    return json_pack("{s:o, s:s, s:I, s:I, s:I, s:o}", "to",
                     json_sprintf("%s%s", plan->kind == TARGET_NAME ? NAME_PREFIX : "", plan->value),
                     "backup", plan->backup->label, "timeline", (json_int_t)plan->survey.timeline,
                     "size_bytes", (json_int_t)plan->backup->size_bytes, "until_ms",
                     (json_int_t)plan->until_ms, "system_identifier",
                     json_sprintf("%" PRIu64, plan->survey.catalog.system_identifier));
}
