/* What can be restored from the repository that a survey has read. */
#include <string.h>

#include "agent/backup/eras.h"
#include "agent/backup/other_release.h"
#include "agent/backup/seek.h"
#include "base/clock.h"
#include "base/json_each.h"
#include "base/json_stream.h"

enum {
    BACKUPS_LISTED = 100, /* The list goes into the Raft log. */
    ERAS_LISTED = 10,
    BACKUPS_OF_ERA_LISTED = 8,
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
        const struct promotion *promotion = timelines_find_followed(survey, fork->timeline);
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
    if (release_is_installed(job, catalog->version)) { /* No segment can be fetched without. */
        survey_verify(job, survey, oldest);
    }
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

/* What the backups of a survey offer. */
struct offer {
    json_t *backups;                      /* Without those of other branches. */
    const struct backup *oldest, *newest; /* That are usable. */
    char gap[WAL_FILE_SIZE];
};

static json_t *encode_backup(const struct catalog *catalog, const struct backup *it, bool is_usable)
{
    return json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:b, s:b, s:s}", "label", it->label, "type",
                     it->type, "started_ms", (json_int_t)it->started_ms, "finished_ms",
                     (json_int_t)it->finished_ms, "size_bytes", (json_int_t)it->size_bytes, "stored_bytes",
                     (json_int_t)it->stored_bytes, "timeline", (json_int_t)it->end.timeline, "usable",
                     is_usable, "has_bad_pages", it->has_bad_pages, "first_segment",
                     catalog_name_segment(catalog, it->first.lsn, (char[WAL_FILE_SIZE]){0}));
}

static struct offer judge_backups(struct job *job, struct survey *survey, size_t n_listed)
{
    const struct catalog *catalog = &survey->catalog;
    struct offer offer = {.backups = json_array()};
    survey_read_archive(job, survey);
    list_for_summary(job, survey);
    for (size_t i = 0; i < catalog->n_backups; i++) {
        const struct backup *it = &catalog->backups[i];
        const bool reaches = catalog_is_usable(catalog, it),
                   is_usable = reaches && survey_find_flaw(survey, it) == NULL;
        /* The retention ends the WAL that leads from another branch's backups to this one's. */
        const bool counts = it->source == 0 || catalog->backups[catalog->n_backups - 1].source != 0;
        if (!reaches && counts && catalog_is_in_history(catalog, it)) {
            (void)catalog_name_segment(catalog, catalog_find_missing(catalog, it->first.lsn), offer.gap);
        }
        offer.oldest = offer.oldest == NULL && is_usable ? it : offer.oldest;
        offer.newest = is_usable ? it : offer.newest;
        if (it->source == 0 && i + n_listed >= catalog->n_backups) {
            (void)json_array_append_new(offer.backups,
                                        encode_backup(catalog, it, is_usable && !survey->is_past));
        }
    }
    return offer;
}

/* The times before the start of a branch belong to the era before it. 0: no backup is usable. */
static int64_t find_from(const struct survey *survey, const struct offer *offer)
{
    const int64_t begin_ms = branch_begin_ms(survey->repository.origin);
    if (offer->oldest == NULL) {
        return 0;
    }
    return offer->oldest->finished_ms > begin_ms ? offer->oldest->finished_ms : begin_ms;
}

/* A time needs a later one in the WAL, and a past era gets no more commits. */
static int64_t find_last_time(struct job *job, struct survey *survey, const struct offer *offer)
{
    const uint64_t end = catalog_find_end(&survey->catalog);
    int64_t until_ms = survey_find_time(job, survey, end);
    if (release_is_installed(job, survey->catalog.version)) {
        until_ms = seek_last_time(job, survey, offer->oldest->end.lsn - 1, end).last_us / 1000 - 1;
    }
    return survey->until_ms != 0 && survey->until_ms <= until_ms ? survey->until_ms - 1 : until_ms;
}

static void add_era(struct job *job, struct survey *survey, json_t *list)
{
    const struct repository *repository = &survey->repository;
    const struct offer offer = judge_backups(job, survey, BACKUPS_OF_ERA_LISTED);
    const int64_t from_ms = find_from(survey, &offer),
                  until_ms = from_ms != 0 ? find_last_time(job, survey, &offer) : 0;
    if (until_ms < from_ms || from_ms == 0) {
        json_decref(offer.backups);
        return;
    }
    const char *location =
        branch_locate(repository->location, repository->stanza, repository->branch, (char[PATH_MAX]){0});
    (void)json_array_insert_new(list, 0,
                                json_pack("{s:I, s:I, s:i, s:s, s:o}", "from_ms", (json_int_t)from_ms,
                                          "until_ms", (json_int_t)until_ms, "version",
                                          (int)survey->catalog.version, "location", location, "backups",
                                          offer.backups));
}

/* Oldest first, and without those of a cluster that has run beside this one. */
static json_t *list_earlier(struct job *job, const struct eras *eras)
{
    json_t *list = json_array();
    for (size_t i = (size_t)(eras->home - eras->branches) + 1; i-- > 0;) {
        const struct branch *branch = &eras->branches[i];
        struct branch *rival;
        struct survey survey;
        if (eras_find_branch(eras, branch->origin.from_ms, &rival) != branch) {
            continue;
        }
        eras_open(eras, branch, 0, &survey);
        const uint32_t newest = survey.catalog.newest_id;
        catalog_release(&survey.catalog);
        for (uint32_t id = newest; id > 0 && json_array_size(list) < ERAS_LISTED; id--) {
            eras_open(eras, branch, id, &survey);
            if (survey.is_past && survey.catalog.system_identifier != 0 &&
                (survey.catalog.n_backups > 0 || branch->origin.from_ms != 0)) {
                add_era(job, &survey, list);
            }
            catalog_release(&survey.catalog);
        }
    }
    return list;
}

json_t *survey_summarize(struct job *job)
{
    struct eras eras;
    struct survey survey;
    eras_read(job, &eras);
    eras_choose(job, &eras, 0, &survey);
    const struct offer offer = judge_backups(job, &survey, BACKUPS_LISTED);
    const struct catalog *catalog = &survey.catalog;
    const uint64_t end = catalog_find_end(catalog);
    const int64_t from_ms = find_from(&survey, &offer),
                  newest_ms = offer.newest != NULL ? offer.newest->finished_ms : 0;
    const int64_t until_ms = survey_find_time(job, &survey, end);
    const uint32_t newest = survey.own != NULL ? timelines_find_newest(&survey, UINT32_MAX) : 0;
    json_t *summary =
        json_pack("{s:o, s:I, s:I, s:o*, s:I, s:I, s:o}", "backups", offer.backups, "from_ms",
                  (json_int_t)from_ms, "until_ms", (json_int_t)(until_ms > newest_ms ? until_ms : newest_ms),
                  "gap", json_printable(offer.gap), "newest_timeline", (json_int_t)newest, "end_lsn",
                  (json_int_t)end, "damaged", list_damage(&survey));
    (void)json_object_set_new(summary, "confirmed_ms",
                              json_integer(survey_find_time(job, &survey, catalog->known_end)));
    catalog_release(&survey.catalog);
    (void)json_object_set_new(summary, "earlier", list_earlier(job, &eras));
    return summary;
}
