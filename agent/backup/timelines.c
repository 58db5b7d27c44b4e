/* Which timeline was the cluster's at which time (cluster/promotion.h). */
#include <stdlib.h>
#include <string.h>

#include "agent/backup/pgbackrest.h"
#include "agent/backup/survey.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/memory.h"

static int compare(const void *left, const void *right)
{
    const struct promotion *a = left, *b = right;
    return (a->from_ms > b->from_ms) - (a->from_ms < b->from_ms);
}

/* An agent completes what the leader has noted, so a promotion may have two names. */
static void add(struct survey *survey, const char *name)
{
    struct promotion new, *it = survey->promotions;
    if (name == NULL || !promotion_parse(name, &new) || new.kind == PROMOTION_FOREIGN) {
        return;
    }
    while (it < survey->promotions + survey->n_promotions &&
           (it->timeline != new.timeline || it->from_ms != new.from_ms)) {
        it++;
    }
    survey->n_promotions += it == survey->promotions + survey->n_promotions;
    if (it->parent <= new.parent && it->fingerprint <= new.fingerprint) {
        *it = new;
    }
}

const char *timelines_name_foreign(uint32_t timeline, char ret_name[PROMOTION_NAME_SIZE])
{
    return promotion_format(&(struct promotion){.timeline = timeline, .kind = PROMOTION_FOREIGN}, ret_name);
}

static bool is_foreign(const struct survey *survey, uint32_t timeline)
{
    return timelines_find(survey, timeline) == NULL &&
           json_object_get(survey->top, timelines_name_foreign(timeline, (char[PROMOTION_NAME_SIZE]){0})) !=
               NULL;
}

const struct promotion *timelines_find(const struct survey *survey, uint32_t timeline)
{
    const struct promotion *found = NULL;
    for (const struct promotion *it = survey->promotions; it < survey->promotions + survey->n_promotions;
         it++) {
        found = it->timeline == timeline && (found == NULL || it->kind != PROMOTION_FOUND) ? it : found;
    }
    return found;
}

const struct promotion *timelines_find_followed(const struct survey *survey, uint32_t timeline)
{
    return timeline >= survey->graft ? timelines_find(survey, timeline) : NULL;
}

uint32_t timelines_find_newest(const struct survey *survey, uint32_t limit)
{
    const char *name;
    json_t *file;
    uint32_t found = 1;
    json_object_foreach(survey->top, name, file)
    {
        const uint32_t timeline = (uint32_t)strtoul(TEXT("%.8s", name), NULL, 16);
        found = timeline > found && timeline <= limit ? timeline : found;
    }
    for (const struct promotion *it = survey->promotions; it < survey->promotions + survey->n_promotions;
         it++) {
        found = it->timeline > found && it->timeline <= limit ? it->timeline : found;
    }
    return found;
}

uint32_t timelines_find_newest_own(const struct survey *survey, uint32_t limit)
{
    uint32_t found = timelines_find_newest(survey, limit);
    while (found > 1 && is_foreign(survey, found)) {
        found = timelines_find_newest(survey, found - 1);
    }
    return found;
}

void timelines_read(const struct job *job, struct survey *survey)
{
    const char *name;
    json_t *file, *known = json_object_get(survey->own, "timelines");
    const uint32_t own = strtoull(json_text_at(job->arguments, "cluster_identifier"), NULL, 10) ==
                                     survey->catalog.system_identifier &&
                                 !survey->is_past && !json_is_true(json_object_get(job->arguments, "staging"))
                             ? (uint32_t)json_count_at(job->arguments, "cluster_timeline")
                             : 0;
    survey->promotions =
        allocate((json_object_size(survey->top) + json_array_size(known) + 1) * sizeof(struct promotion));
    json_object_foreach(survey->top, name, file)
    {
        add(survey, name);
    }
    JSON_EACH (item, known) {
        add(survey, json_string_value(item));
    }
    qsort(survey->promotions, survey->n_promotions, sizeof(struct promotion), compare);
    survey->present = own != 0 && survey->own != NULL ? own
                      : own == 0 && survey->n_promotions > 0
                          ? survey->promotions[survey->n_promotions - 1].timeline
                          : timelines_find_newest_own(survey, own != 0 ? own : UINT32_MAX);
}

/* The file may be lost, be damaged, or be that of another server. So it is only read if there is no promotion,
 * or if the promotions before it are those of another history. */
char *timelines_read_history(struct job *job, const struct survey *survey, uint32_t timeline)
{
    enum { LINE_SIZE = 80 };
    size_t n = 0;
    const struct promotion **line = allocate((survey->n_promotions + 1) * sizeof(struct promotion *));
    for (; (line[n] = timelines_find(survey, timeline)) != NULL && line[n]->parent != 0 &&
           !origins_begin_timeline(survey, timeline);
         n++) {
        timeline = line[n]->parent;
    }
    char *start = json_object_get(survey->top, HISTORY_FILE(timeline)) == NULL
                      ? strdup("")
                      : pgbackrest_read(
                            job, &survey->repository,
                            ARGUMENTS("repo-get", TEXT("archive/%s/%s/%s", survey->repository.stanza,
                                                       survey->catalog.archive_id, HISTORY_FILE(timeline))));
    const size_t size = strlen(start) + n * LINE_SIZE + 1;
    char *text = text_format(allocate(size), size, "%s", start), lsn[LSN_TEXT_SIZE];
    while (n-- > 0) {
        text_append(
            text, size, "%" PRIu32 "\t%s\t%s\n", line[n]->parent, lsn_format(line[n]->fork, lsn, sizeof lsn),
            line[n]->kind == PROMOTION_RESTORE ? "restored by pgregent" : "no recovery target specified");
    }
    free(start);
    free((void *)line);
    return text;
}
