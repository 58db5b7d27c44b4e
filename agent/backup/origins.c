/* Adds the other branches that have the earlier part of a history to a survey's catalog (cluster/branch.h). */
#include <stdlib.h>
#include <string.h>

#include "agent/backup/pgbackrest.h"
#include "agent/backup/survey.h"
#include "agent/repository/listing.h"
#include "base/json_each.h"

static uint32_t timeline_of(const struct origin *origin)
{
    return (uint32_t)strtoul(PHRASE("%.8s", origin->fork), NULL, 16);
}

/* In a source, a timeline from the fork on is not the history's, whatever its number. */
static bool is_grafted(const struct catalog *catalog, const struct origin *graft)
{
    bool is_in_history = false;
    for (size_t i = 0; i < catalog->n_forks; i++) {
        is_in_history |= catalog->forks[i].timeline == timeline_of(graft);
    }
    return is_in_history && catalog_find_source(catalog, graft->fork) == catalog->n_sources;
}

/* The last graft of the history, or else the start of the branch. */
static void consider(const struct catalog *catalog, const char *name, struct origin *best)
{
    struct origin origin;
    if (name == NULL || !origin_parse(name, &origin)) {
        return;
    }
    const bool has_graft = *best->fork != '\0' && best->from_ms == 0;
    if (origin.from_ms != 0
            ? !has_graft
            : is_grafted(catalog, &origin) && (!has_graft || strcmp(origin.fork, best->fork) > 0)) {
        *best = origin;
    }
}

/* @more are those that the leader knows. False: there is none, or it takes over nothing. */
static bool find_origin(const struct catalog *catalog, json_t *top, const json_t *more,
                        struct origin *ret_origin)
{
    const char *name;
    json_t *file;
    *ret_origin = (struct origin){0};
    json_object_foreach(top, name, file)
    {
        consider(catalog, name, ret_origin);
    }
    JSON_EACH (item, more) {
        consider(catalog, json_string_value(item), ret_origin);
    }
    return strcmp(ret_origin->fork, NO_SEGMENT) > 0;
}

/* Returns the listing of its archive, or NULL if it is gone. A branch that is opened as a repository of its own would take
 * itself for the first one. */
static json_t *add_source(struct job *job, struct survey *survey, const struct origin *origin,
                          uint32_t own_id)
{
    char error[PHRASE_SIZE];
    struct catalog *catalog = &survey->catalog;
    struct repository repository = listing_aim(&survey->repository, catalog, catalog->n_sources);
    struct survey other;
    const bool is_self = strcmp(repository.branch, origin->source) == 0 && origin->source_id >= own_id;
    (void)memcpy(repository.branch, origin->source, sizeof repository.branch);
    json_t *info = survey_read_info(job, &repository), *top = NULL;
    survey_open_release(&repository, info, origin->source_id, &other);
    if (!is_self && other.catalog.system_identifier == catalog->system_identifier) {
        top = listing_list(job, &repository, other.catalog.archive_id, "", error);
        if (top == NULL) {
            pgbackrest_refuse_unreadable(job, &repository, error);
        }
    }
    catalog_add_source(catalog, origin, top != NULL ? &other.catalog : NULL);
    catalog_release(&other.catalog);
    json_decref(info);
    return top;
}

static void add_directories(const struct catalog *catalog, size_t source, json_t *top, json_t *all)
{
    const char *name;
    json_t *file;
    json_object_foreach(top, name, file)
    {
        if (catalog_source_has_directory(catalog, source, name)) {
            (void)json_object_set(all, name, file);
        }
    }
}

void origins_follow(struct job *job, struct survey *survey)
{
    struct catalog *catalog = &survey->catalog;
    struct origin origin;
    json_t *tops[SOURCES_MAX + 1] = {json_incref(survey->top)};
    const json_t *more = json_object_get(survey->own, "grafts");
    const bool had_sources = catalog->n_sources > 0;
    catalog_drop_sources(catalog);
    survey->graft = 0;
    for (uint32_t id = catalog->id;
         catalog->n_sources < SOURCES_MAX && find_origin(catalog, tops[catalog->n_sources], more, &origin);
         id = origin.source_id) {
        json_t *top = add_source(job, survey, &origin, id);
        tops[catalog->n_sources] = top;
        survey->graft = survey->graft == 0 && origin.from_ms == 0 ? timeline_of(&origin) : survey->graft;
        more = NULL;
    }
    json_t *all = json_object();
    for (size_t source = 0; source <= catalog->n_sources; source++) {
        add_directories(catalog, source, tops[source], all);
        json_decref(tops[source]);
    }
    if (had_sources || catalog->n_sources > 0) {
        catalog_read_directories(catalog, all);
    }
    json_decref(all);
}

bool origins_begin_timeline(const struct survey *survey, uint32_t timeline)
{
    const char *name;
    json_t *file;
    struct origin origin;
    bool is_graft = false;
    json_object_foreach(survey->top, name, file)
    {
        is_graft |= origin_parse(name, &origin) && origin.from_ms == 0 && timeline_of(&origin) == timeline;
    }
    JSON_EACH (item, json_object_get(survey->own, "grafts")) {
        is_graft |= json_is_string(item) && origin_parse(json_string_value(item), &origin) &&
                    timeline_of(&origin) == timeline;
    }
    return is_graft;
}
