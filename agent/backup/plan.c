#include "agent/backup/plan.h"

#include <inttypes.h>
#include <string.h>

#include "agent/backup/other_release.h"
#include "agent/backup/seek.h"
#include "agent/backup/task.h"
#include "agent/repository/listing.h"
#include "base/clock.h"
#include "base/json_stream.h"

#define TIME(ms) clock_format(ms, (char[CLOCK_TEXT_SIZE]){0}, CLOCK_TEXT_SIZE)
#define LSN(lsn) lsn_format(lsn, (char[LSN_TEXT_SIZE]){0}, LSN_TEXT_SIZE)

#define SUGGEST(plan, lsn) plan_suggest(plan, lsn, (char[PHRASE_SIZE]){0})

#define GLANCE_BYTES (UINT64_C(64) << 30)

enum { COPY_PATIENCE_MS = 3600000, PROOF_PATIENCE_MS = 600000 };

/* --- The backup */

static bool precedes_target(const struct plan *plan, const struct backup *backup)
{
    return plan->kind == TARGET_TIME ? backup->finished_ms <= plan->time_ms
                                     : plan->kind != TARGET_LSN || backup->end.lsn <= plan->lsn;
}

/* The newest before the target. A name does not tell where it is, so it gets the newest of all. Returns an LSN that the
 * target does not lie beyond. */
static uint64_t choose_backup(struct job *job, struct plan *plan)
{
    const struct catalog *catalog = &plan->survey.catalog;
    const char *label = json_text_at(job->arguments, "backup");
    const char *earlier =
        plan->kind != TARGET_TIME && (catalog->id > 1 || plan->eras.n > 1)
            ? "Only a time or --backup leads to the backups of an earlier release or history."
            : NULL;
    const struct backup *oldest = NULL, *flawed = NULL;
    uint64_t bound = plan->kind == TARGET_LSN ? plan->lsn : UINT64_MAX;
    for (const struct backup *it = catalog->backups; it < catalog->backups + catalog->n_backups; it++) {
        if (!catalog_is_in_history(catalog, it)) {
            continue;
        }
        bound = plan->kind == TARGET_TIME && it->started_ms > plan->time_ms && it->end.lsn < bound
                    ? it->end.lsn
                    : bound;
        if (*label != '\0' && strcmp(label, it->label) != 0) {
            continue;
        }
        oldest = oldest != NULL ? oldest : it;
        if (precedes_target(plan, it)) {
            *(*label == '\0' && survey_find_flaw(&plan->survey, it) != NULL ? &flawed : &plan->backup) = it;
        }
    }
    if (oldest == NULL) {
        job_refuse(job, PROBLEM(.code = "no_backup",
                                .message = PHRASE("%s has no backup%s%s in the history of timeline %" PRIu32,
                                                  plan->survey.repository.location, *label != '\0' ? " " : "",
                                                  label, plan->survey.timeline),
                                .detail = earlier, .hint = "Run \"pgregent backup list\"."));
    }
    if (plan->backup == NULL && flawed != NULL) {
        job_refuse(job, PROBLEM(.code = "backup_damaged",
                                .message = PHRASE("the backup %s %s, and no sound one precedes the target",
                                                  flawed->label, survey_find_flaw(&plan->survey, flawed)),
                                .hint = PHRASE("To use it all the same, pass --backup %s.", flawed->label)));
    }
    if (plan->backup == NULL) {
        job_refuse(job, PROBLEM(.code = "target_out_of_range",
                                .message = PHRASE("%s is before the end of the %sbackup %s", plan->value,
                                                  *label != '\0' ? "" : "oldest ", oldest->label),
                                .detail = earlier,
                                .hint = PHRASE("The earliest time is %s.", TIME(oldest->finished_ms))));
    }
    return bound;
}

struct repository plan_locate_backup(const struct plan *plan)
{
    return listing_aim(&plan->survey.repository, &plan->survey.catalog, plan->backup->source);
}

/* --- Its WAL */

/* For a target that is no time, a backup chooses the era in which it was taken. */
const char *plan_suggest(const struct plan *plan, uint64_t lsn, char ret_hint[PHRASE_SIZE])
{
    const bool needs_backup = plan->survey.is_past || (plan->eras.own == NULL && plan->eras.n > 1);
    if (plan->survey.is_past && plan->backup->source != 0) {
        return text_format(ret_hint, PHRASE_SIZE, "Choose an earlier time.");
    }
    (void)text_format(ret_hint, PHRASE_SIZE, "To restore all %s, pass --to %s",
                      lsn != 0 ? "before it" : "that is archived", lsn != 0 ? LSN(lsn) : "latest");
    if (lsn == 0 || plan->survey.timeline != plan->survey.present) {
        text_append(ret_hint, PHRASE_SIZE, " --timeline %" PRIu32, plan->survey.timeline);
    }
    if (needs_backup && plan->backup->source == 0) {
        text_append(ret_hint, PHRASE_SIZE, " --backup %s", plan->backup->label);
    }
    text_append(ret_hint, PHRASE_SIZE, ".");
    return ret_hint;
}

void plan_note_damage(const struct plan *plan, const char *kind, const char *name)
{
    if (!plan->survey.is_past) {
        task_note_damage(json_pack("{s:s}", kind, name));
    }
}

static _Noreturn void refuse_late(struct job *job, const struct plan *plan)
{
    job_refuse(job, PROBLEM(.code = "target_out_of_range",
                            .message = PHRASE("%s is after the end of the archive, at %s", plan->value,
                                              TIME(plan->until_ms)),
                            .detail = plan->survey.sequel, .hint = SUGGEST(plan, 0)));
}

/* Only a copy that stays beside the cluster can be of another release. A staging cluster does not archive there. */
static void require_release(struct job *job, struct plan *plan)
{
    struct survey *survey = &plan->survey;
    const struct catalog *catalog = &survey->catalog;
    if (survey->is_past && plan->kind == TARGET_TIME && survey->final_lsn == 0) { /* No program would help. */
        plan->until_ms = survey_find_time(job, survey, catalog_find_end(catalog));
        if (plan->until_ms != 0 && plan->time_ms >= plan->until_ms + 1000) {
            refuse_late(job, plan);
        }
    }
    if (json_flag_at(job->arguments, "beside")) {
        release_require(job, survey);
    } else if (!json_flag_at(job->arguments, "staging") &&
               catalog->system_identifier != plan->home.catalog.system_identifier) {
        job_refuse(
            job, PROBLEM(.code = "repository_foreign",
                         .message = PHRASE("the cluster had PostgreSQL %u then, and has since changed to %u",
                                           catalog->version, plan->home.catalog.version),
                         .detail = "A restore of the whole cluster cannot undo a major upgrade.",
                         .hint = "Pass --beside, and copy what you need with pg_dump."));
    } else if (job->version != catalog->version || release_is_other(job)) {
        job_refuse(job,
                   PROBLEM(.code = "repository_foreign",
                           .message = PHRASE("the backups in %s are of PostgreSQL %u, and this node has %s",
                                             survey->repository.location, catalog->version,
                                             release_is_other(job) ? "another" : PHRASE("%u", job->version)),
                           .hint = "Restore them on hosts with that version, or pass --beside."));
    }
}

static void list_wal(struct job *job, struct plan *plan, uint64_t bound)
{
    struct survey *survey = &plan->survey;
    struct catalog *catalog = &survey->catalog;
    const struct promotion *promotion = timelines_find(survey, survey->timeline);
    const uint64_t first = plan->backup->first.lsn, end = catalog_find_end(catalog);
    bound = bound < end ? bound : end;
    if (json_text_is(job->arguments, "action", "plan") && bound > first + 2 * GLANCE_BYTES) {
        catalog_want(catalog, bound - GLANCE_BYTES, bound);
        bound = first + GLANCE_BYTES;
    }
    survey_list(job, survey, first, bound);
    require_release(job, plan);
    survey_verify(job, survey, first);
    if (promotion != NULL && promotion->kind == PROMOTION_RESTORE && promotion->fork > catalog->known_end) {
        catalog->known_end =
            promotion->fork; /* What is archived before that is an earlier state than the restored one. */
    }
}

void plan_refuse_gap(struct job *job, const struct plan *plan)
{
    char name[WAL_FILE_SIZE];
    const struct survey *survey = &plan->survey;
    const bool was_never_archived = survey->final_lsn != 0 && catalog_find_end(&survey->catalog) <=
                                                                  plan->end + survey->catalog.segment_bytes;
    plan_note_damage(plan, "segment", catalog_name_segment(&survey->catalog, plan->end, name));
    job_refuse(
        job,
        PROBLEM(.code = "backup_gap",
                .message = PHRASE("the archive lacks %s, which lies between the backup %s and the target",
                                  name, plan->backup->label),
                .detail =
                    was_never_archived
                        ? "The old primary may not have archived it. Its agent keeps trying, as long as the data from before the restore is kept."
                        : "That file is missing or damaged, or another server has archived it.",
                .hint = plan->end < plan->backup->end.lsn
                            ? "Name an earlier backup with --backup, and a time before this one."
                            : PHRASE("%s That is up to about %s. Or choose a time after a later backup.",
                                     SUGGEST(plan, plan->end), TIME(plan->until_ms))));
}

/* The times of files only refuse a target early. plan_find_stop() goes by the WAL. */
static void require_wal(struct job *job, struct plan *plan)
{
    const struct catalog *catalog = &plan->survey.catalog;
    const uint64_t planned = plan->kind == TARGET_LATEST ? json_count_at(job->arguments, "end_lsn") : 0,
                   wanted = planned != 0 ? planned : catalog_find_end(catalog),
                   missing = catalog_find_missing(catalog, plan->backup->first.lsn);
    const bool is_gap = missing < wanted || missing < plan->backup->end.lsn;
    int64_t marked_ms =
        is_gap || plan->survey.is_past ? 0 : (int64_t)json_count_at(job->arguments, "marked_ms");
    marked_ms = !is_gap && plan->survey.final_lsn != 0 ? INT64_MAX : marked_ms;
    plan->end = missing < wanted ? missing : wanted;
    plan->until_ms = survey_find_time(job, &plan->survey, plan->end);
    const bool reaches = plan->kind == TARGET_TIME
                             ? plan->time_ms < plan->until_ms + 1000 || plan->time_ms < marked_ms
                         : plan->kind == TARGET_LSN ? plan->lsn <= plan->end
                                                    : plan->kind == TARGET_NAME || !is_gap;
    if (reaches && missing >= plan->backup->end.lsn) {
        return;
    }
    if (is_gap) {
        plan_refuse_gap(job, plan);
    }
    refuse_late(job, plan);
}

/* --- The era */

static void open_era(struct job *job, struct plan *plan)
{
    eras_read(job, &plan->eras);
    eras_choose(job, &plan->eras, plan->time_ms, &plan->survey);
    survey_read_archive(job, &plan->survey);
    if (plan->survey.is_past) {
        eras_open(&plan->eras, plan->eras.home, 0, &plan->home);
        survey_read_top(job, &plan->home);
    } else {
        plan->home = plan->survey;
    }
    const int64_t parted_ms = (int64_t)json_count_at(plan->survey.own, "parted_ms");
    if (parted_ms != 0 && plan->time_ms >= parted_ms) {
        job_refuse(job,
                   PROBLEM(.code = "target_out_of_range",
                           .message = PHRASE("the primary has archived nothing since %s", TIME(parted_ms)),
                           .detail = "What the repository has from then on is of another history.",
                           .hint = "Run \"pgregent status\"."));
    }
}

void plan_restore(struct job *job, struct plan *ret_plan)
{
    struct survey *survey = &ret_plan->survey;
    *ret_plan = (struct plan){0};
    plan_read_target(job, ret_plan);
    open_era(job, ret_plan);
    survey->patience_ms = json_text_is(job->arguments, "kind", "copy")    ? COPY_PATIENCE_MS
                          : json_text_is(job->arguments, "kind", "proof") ? PROOF_PATIENCE_MS
                                                                          : 0;
    uint32_t timeline = (uint32_t)json_count_at(job->arguments, "timeline");
    timeline = timeline != 0 ? timeline : timelines_choose(job, survey, ret_plan->time_ms);
    if (timeline != survey->timeline) {
        survey_follow(job, survey, timeline);
    }
    list_wal(job, ret_plan, choose_backup(job, ret_plan));
    require_wal(job, ret_plan);
}

/* --- Where recovery stops */

void plan_refuse_damage(struct job *job, const struct plan *plan, uint64_t lsn, const char *detail)
{
    char name[WAL_FILE_SIZE];
    plan_note_damage(plan, "segment", catalog_name_segment(&plan->survey.catalog, lsn, name));
    job_refuse(job, PROBLEM(.code = "backup_damaged",
                            .message = PHRASE("the archive's file %s is damaged", name), .detail = detail,
                            .hint = PHRASE("%s Take another backup with \"pgregent backup now\".",
                                           SUGGEST(plan, lsn))));
}

/* The value has the microseconds. */
static int64_t count_microseconds(const struct plan *plan)
{
    const char *fraction = strchr(plan->value, '.');
    const size_t digits = fraction != NULL ? strspn(fraction + 1, "0123456789") : 0;
    int64_t time_us = plan->time_ms * 1000;
    for (size_t i = 3, weight = 100; i < digits && weight > 0; i++, weight /= 10) {
        time_us += (int64_t)weight * (fraction[i + 1] - '0');
    }
    return time_us;
}

/* Only a later time in the WAL shows that no commit before the target is missing, unless the timeline has ended. */
static void require_time(struct job *job, const struct plan *plan, const struct seek *found)
{
    const struct survey *survey = &plan->survey;
    const char *before = found->last == 0
                             ? NULL
                             : PHRASE("The last commit that it has is from %s.", TIME(found->last_us / 1000));
    if (found->next == 0 && plan->end < catalog_find_end(&survey->catalog)) {
        plan_refuse_gap(job, plan);
    }
    if (found->next == 0 && survey->final_lsn == 0) {
        job_refuse(job, PROBLEM(.code = "target_out_of_range",
                                .message = PHRASE("the archive has no commit after %s", plan->value),
                                .detail = PHRASE("%s%s%s", before != NULL ? before : "",
                                                 before != NULL && *survey->sequel != '\0' ? " " : "",
                                                 survey->sequel),
                                .hint = SUGGEST(plan, 0)));
    }
    if (found->next != 0 && found->next < plan->backup->end.lsn) {
        job_refuse(job,
                   PROBLEM(.code = "target_out_of_range",
                           .message = PHRASE("%s is before the end of the backup %s, by the primary's clock",
                                             plan->value, plan->backup->label),
                           .hint = "Name an earlier backup with --backup."));
    }
    for (size_t i = 0; i < survey->catalog.n_forks; i++) {
        const struct promotion *it = timelines_find_followed(survey, survey->catalog.forks[i].timeline);
        if (it != NULL && it->kind == PROMOTION_LOSS && it->from_ms > plan->time_ms &&
            found->next >= it->fork) {
            job_refuse(
                job,
                PROBLEM(.code = "backup_gap",
                        .message = PHRASE("the failover at %s may have lost commits from before %s",
                                          TIME(it->from_ms), plan->value),
                        .detail = before,
                        .hint =
                            survey->is_past
                                ? SUGGEST(plan, it->fork)
                                : PHRASE("To restore all that it has kept, pass --to %s --timeline %" PRIu32
                                         ".",
                                         LSN(it->fork), survey->timeline)));
        }
    }
}

/* PostgreSQL would replay a time up to the next commit, and DROP DATABASE deletes its files before that. Without a target
 * it would take damage for the end of the WAL. So both become the LSN of a record, which it has to reach. */
char *plan_find_stop(struct job *job, struct plan *plan, char ret_setting[PHRASE_SIZE])
{
    const uint64_t from = plan->backup->end.lsn - 1;
    const bool is_end = plan->kind == TARGET_LATEST || (plan->kind == TARGET_LSN && plan->lsn == plan->end);
    const struct seek found = is_end ? seek_end(job, &plan->survey, from, plan->end)
                              : plan->kind == TARGET_TIME
                                  ? seek_time(job, &plan->survey, from, plan->end, count_microseconds(plan))
                                  : (struct seek){.last = plan->lsn};
    if (found.damage != 0) {
        plan_refuse_damage(job, plan, found.damage, NULL);
    }
    if (plan->kind == TARGET_NAME || found.has_given_up) {
        return text_format(ret_setting, PHRASE_SIZE, "recovery_target_%s",
                           plan->kind == TARGET_NAME ? "name" : "time");
    }
    if (plan->kind == TARGET_TIME) {
        require_time(job, plan, &found);
    }
    return found.last <= from
               ? text_format(ret_setting, PHRASE_SIZE, "recovery_target=immediate")
               : text_format(ret_setting, PHRASE_SIZE, "recovery_target_lsn=%s", LSN(found.last));
}

json_t *plan_encode(const struct plan *plan)
{
    const struct survey *survey = &plan->survey;
    const int64_t alive_ms =
        (int64_t)json_count_at(json_object_get(plan->home.top, SIGN_OF_LIFE), "time") * 1000;
    return json_pack("{s:o, s:o, s:s, s:I, s:I, s:I, s:I, s:I, s:o}", "era", eras_encode(&plan->eras, survey),
                     "to", json_sprintf("%s%s", plan->kind == TARGET_NAME ? NAME_PREFIX : "", plan->value),
                     "backup", plan->backup->label, "timeline", (json_int_t)survey->timeline, "present",
                     (json_int_t)plan->home.present, "end_lsn", (json_int_t)plan->end, "size_bytes",
                     (json_int_t)plan->backup->size_bytes, "until_ms",
                     (json_int_t)(alive_ms > plan->until_ms ? alive_ms : plan->until_ms), "system_identifier",
                     json_sprintf("%" PRIu64, plan->home.catalog.system_identifier));
}
