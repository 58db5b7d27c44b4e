/* What can be restored from the repository that a survey has read. */
#include <string.h>

#include "agent/backup/seek.h"
#include "agent/backup/survey.h"
#include "base/clock.h"
#include "base/json_each.h"
#include "base/json_stream.h"

enum {
    BACKUPS_LISTED = 100, /* The list goes into the Raft log. */
    RELISTED = 256, /* Of the directories that an earlier survey has seen. Each hour has the next ones. */
    HOUR_MS = 3600000,
};

/* --- What cannot be used */

/* The primary archives several segments at once. One that it has not reported yet may be on its way, so the archive ends
 * there. */
static void drop_early_arrivals(struct survey *survey)
{
    struct catalog *catalog = &survey->catalog;
    uint64_t reported = catalog->known_end;
    if (!json_is_true(json_object_get(survey->own, "is_archiving")) || survey->timeline != survey->present) {
        return;
    }
    for (const struct backup *it = catalog->backups; it < catalog->backups + catalog->n_backups; it++) {
        reported = catalog_is_in_history(catalog, it) && it->end.lsn > reported ? it->end.lsn : reported;
    }
    const uint64_t end = catalog_find_missing(catalog, reported + catalog->segment_bytes - 1);
    while (catalog->n_segments > 0 && catalog->segments[catalog->n_segments - 1].start.lsn >= end) {
        catalog->n_segments--;
    }
}

void survey_verify(struct job *job, struct survey *survey, uint64_t from)
{
    struct catalog *catalog = &survey->catalog;
    char name[WAL_FILE_SIZE];
    struct position start;
    survey_list(job, survey, UINT64_MAX, 0);
    drop_early_arrivals(survey);
    for (const struct position *fork = catalog->forks; fork < catalog->forks + catalog->n_forks; fork++) {
        const struct promotion *promotion = timelines_find(survey, fork->timeline);
        if (fork->lsn < from || promotion == NULL || promotion->fingerprint == 0 ||
            survey_find_time(job, survey, fork->lsn + 1) == 0) {
            continue;
        }
        const unsigned char *segment = seek_fetch(job, survey, fork->lsn);
        if (segment == NULL ||
            wal_scan_fingerprint(segment, catalog->segment_bytes, fork->lsn) != promotion->fingerprint) {
            job_say(job, "%s in the archive is damaged, or another server has archived it",
                    catalog_name_segment(catalog, fork->lsn, name));
            catalog_shun(catalog, fork->lsn);
        }
    }
    for (size_t i = json_array_size(survey->damaged); i-- > 0;) {
        const char *file = TEXT("%s", json_string_value(json_array_get(survey->damaged, i)));
        if (!catalog_parse_segment(catalog, file, &start) || start.lsn < from ||
            strcmp(catalog_name_segment(catalog, start.lsn, name), file) != 0) {
            continue;
        }
        const uint64_t before =
            start.lsn - (survey_find_time(job, survey, start.lsn) != 0 ? catalog->segment_bytes : 0);
        if (survey_find_time(job, survey, start.lsn + 1) != 0 &&
            seek_damage(job, survey, before, start.lsn + catalog->segment_bytes) == 0) {
            (void)json_array_remove(survey->damaged, i);
        } else {
            catalog_shun(catalog, start.lsn);
        }
    }
}

const char *survey_find_flaw(const struct survey *survey, const struct backup *backup)
{
    JSON_EACH (label, json_object_get(json_object_get(survey->own, "damaged"), "backups")) {
        if (json_is_string(label) &&
            starts_with(backup->label, json_string_value(label))) { /* Or its full one. */
            return "could not be restored";
        }
    }
    return backup->has_bad_pages ? "has pages with a wrong checksum" : NULL;
}

/* --- The summary */

/* What is new, what was missing, and a part of the rest. */
static void list_for_summary(struct job *job, struct survey *survey)
{
    struct catalog *catalog = &survey->catalog;
    struct position gap;
    const size_t parts = catalog->n_directories / RELISTED + 1,
                 part = (size_t)(clock_wall_ms() / HOUR_MS) % parts;
    uint64_t oldest = UINT64_MAX, since = json_count_at(survey->own, "surveyed_lsn");
    for (const struct backup *it = catalog->backups; it < catalog->backups + catalog->n_backups; it++) {
        if (catalog_is_in_history(catalog, it)) {
            oldest = it->first.lsn < oldest ? it->first.lsn : oldest;
            since = json_count_at(survey->own, "surveyed_lsn") == 0 ? it->first.lsn : since;
        }
    }
    for (size_t i = part; i < catalog->n_directories; i += parts) {
        const uint64_t lsn = catalog->directories[i].start.lsn;
        catalog_want(catalog, lsn > oldest ? lsn : oldest, lsn);
    }
    if (catalog_parse_segment(catalog, json_text_at(survey->own, "gap"), &gap)) {
        catalog_want(catalog, gap.lsn, gap.lsn);
    }
    survey_list(job, survey, since > oldest ? since : oldest, UINT64_MAX);
    survey_verify(job, survey, oldest);
}

/* What has expired is forgotten. */
static json_t *list_damage(const struct survey *survey)
{
    const struct catalog *catalog = &survey->catalog;
    json_t *backups = json_array(), *segments = json_array();
    JSON_EACH (label, json_object_get(json_object_get(survey->own, "damaged"), "backups")) {
        for (size_t i = 0; i < catalog->n_backups; i++) {
            if (strcmp(catalog->backups[i].label, TEXT("%s", json_string_value(label))) == 0) {
                (void)json_array_append(backups, label);
            }
        }
    }
    JSON_EACH (name, survey->damaged) {
        if (json_object_get(survey->top, TEXT("%.16s", json_string_value(name))) != NULL) {
            (void)json_array_append(segments, name);
        }
    }
    return json_pack("{s:o, s:o}", "backups", backups, "segments", segments);
}

json_t *survey_summarize(struct job *job)
{
    struct survey survey;
    char gap[WAL_FILE_SIZE] = "";
    int64_t from_ms = 0, newest_ms = 0;
    survey_open(job, &survey);
    survey_read_archive(job, &survey);
    list_for_summary(job, &survey);
    const struct catalog *catalog = &survey.catalog;
    const uint64_t end = catalog_find_end(catalog);
    json_t *backups = json_array();
    for (size_t i = 0; i < catalog->n_backups; i++) {
        const struct backup *it = &catalog->backups[i];
        const bool reaches = catalog_is_usable(catalog, it),
                   is_usable = reaches && survey_find_flaw(&survey, it) == NULL;
        if (!reaches && catalog_is_in_history(catalog, it)) {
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
    const uint32_t newest = survey.own != NULL ? timelines_find_newest(&survey, UINT32_MAX) : 0;
    json_t *summary = json_pack(
        "{s:o, s:I, s:I, s:o*, s:I, s:I, s:o}", "backups", backups, "from_ms", (json_int_t)from_ms,
        "until_ms", (json_int_t)(until_ms > newest_ms ? until_ms : newest_ms), "gap", json_printable(gap),
        "newest_timeline", (json_int_t)newest, "end_lsn", (json_int_t)end, "damaged", list_damage(&survey));
    (void)json_object_set_new(summary, "confirmed_ms",
                              json_integer(survey_find_time(job, &survey, catalog->known_end)));
    catalog_release(&survey.catalog);
    return summary;
}
