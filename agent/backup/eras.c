#include "agent/backup/eras.h"

#include <stdlib.h>
#include <string.h>

#include "agent/backup/pgbackrest.h"
#include "agent/repository/embargo.h"
#include "agent/repository/listing.h"
#include "base/clock.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/memory.h"

#define TIME(ms) clock_format(ms, (char[CLOCK_TEXT_SIZE]){0}, CLOCK_TEXT_SIZE)

enum { SILENCE_MS = 120000 }; /* A cluster writes its sign of life every minute. */

static const json_t *list_backups(const struct branch *branch)
{
    return json_object_get(json_array_get(branch->info, 0), "backup");
}

static struct branch *find_by_name(const struct eras *eras, const char *name)
{
    for (struct branch *it = eras->branches; it < eras->branches + eras->n; it++) {
        if (strcmp(it->repository.branch, name) == 0) {
            return it;
        }
    }
    return NULL;
}

/* --- Reading */

/* Returns whether that release has any WAL. */
static bool read_top(struct job *job, struct branch *branch, uint32_t id)
{
    char error[PHRASE_SIZE], name[BRANCH_NAME_SIZE];
    struct catalog catalog;
    const char *file_name;
    json_t *file, *top = NULL;
    (void)catalog_read_release(branch->info, id, &catalog);
    if (catalog.system_identifier != 0 &&
        (top = listing_open(job, &branch->repository, &catalog, error)) == NULL) {
        pgbackrest_refuse_unreadable(job, &branch->repository, error);
    }
    json_object_foreach(top, file_name, file)
    {
        const int64_t time_ms = (int64_t)(json_count_at(file, "time") & UINT32_MAX) * 1000;
        branch->last_ms = time_ms > branch->last_ms ? time_ms : branch->last_ms;
        if (*branch_name(file_name, name) != '\0' && strcmp(name, branch->repository.branch) == 0) {
            embargo_enter_branch(&branch->repository, file_name);
        }
    }
    const bool has_wal = catalog.n_directories > 0;
    json_decref(top);
    catalog_release(&catalog);
    return has_wal;
}

/* Returns whether a cluster has used it. One may have died while it made the branch. */
static bool read_branch(struct job *job, struct branch *branch, bool is_alone)
{
    struct catalog newest;
    bool has_wal = is_alone;
    branch->info = survey_read_info(job, &branch->repository);
    branch->has_backups = json_array_size(list_backups(branch)) > 0;
    (void)catalog_read_info(branch->info, &newest);
    if (!is_alone && newest.id != 0) {
        has_wal = read_top(job, branch, newest.id) || newest.id > 1;
    }
    if (*branch->repository.branch != '\0' && *branch->repository.origin == '\0' && newest.id > 1) {
        (void)read_top(job, branch, 1);
    }
    catalog_release(&newest);
    return (origin_parse(branch->repository.origin, &branch->origin) || *branch->repository.branch == '\0') &&
           has_wal;
}

static int compare(const void *left, const void *right)
{
    const struct branch *a = left, *b = right;
    return (a->origin.from_ms > b->origin.from_ms) - (a->origin.from_ms < b->origin.from_ms);
}

/* The leader knows the cluster's branch. Without its memo, this host may. False: the cluster archives elsewhere. */
static bool enter_own_branch(const struct job *job, struct repository *repository)
{
    const json_t *own = json_object_get(job->arguments, "own");
    if (!json_text_is(own, "location", repository->location) ||
        !json_text_is(own, "stanza", repository->stanza)) {
        return *repository->branch != '\0';
    }
    if (json_object_get(own, "branch") != NULL) {
        embargo_enter_branch(repository, json_text_at(own, "branch"));
    }
    return true;
}

static void set_home(struct eras *eras, struct branch *home)
{
    eras->home = home;
    for (struct branch *it = home; it != NULL && !it->is_ancestor;
         it = find_by_name(eras, it->origin.source)) {
        it->is_ancestor = true;
    }
}

void eras_read(struct job *job, struct eras *ret_eras)
{
    struct repository own;
    struct names names = {0};
    char *rest = NULL;
    store_open_repository(job, &own);
    const bool is_own = enter_own_branch(job, &own);
    struct repository first = own;
    embargo_enter_branch(&first, "");
    char *listing = pgbackrest_read(job, &first, ARGUMENTS("repo-ls", TEXT("branch/%s", first.stanza)));
    names_add(&names, "");
    for (const char *name = strtok_r(listing, "\n", &rest); name != NULL;
         name = strtok_r(NULL, "\n", &rest)) {
        if (branch_is_name(name)) {
            names_add(&names, name);
        }
    }
    free(listing);
    if (!names_have(&names, own.branch)) {
        names_add(&names, own.branch);
    }
    *ret_eras = (struct eras){.branches = allocate(names.n * sizeof(struct branch))};
    for (size_t i = 0; i < names.n; i++) {
        struct branch *it = &ret_eras->branches[ret_eras->n];
        const bool is_it = is_own && strcmp(names.list[i], own.branch) == 0;
        *it = (struct branch){.repository = is_it ? own : first};
        (void)text_format(it->repository.branch, BRANCH_NAME_SIZE, "%s", names.list[i]);
        ret_eras->n += read_branch(job, it, names.n == 1) || is_it || i == 0;
    }
    names_release(&names);
    qsort(ret_eras->branches, ret_eras->n, sizeof(struct branch), compare);
    if (is_own) {
        ret_eras->own = find_by_name(ret_eras, own.branch);
        set_home(ret_eras, ret_eras->own);
    }
}

/* --- The branch of a time */

static bool covers(const struct branch *branch, int64_t time_ms)
{
    return time_ms == INT64_MAX || time_ms <= branch->last_ms + SILENCE_MS;
}

/* A branch follows the one that was no longer written to when it began. Otherwise two clusters have run side by side. */
struct branch *eras_find_branch(const struct eras *eras, int64_t time_ms, struct branch **ret_rival)
{
    struct branch *found = eras->branches;
    *ret_rival = NULL;
    for (struct branch *it = found + 1; it < eras->branches + eras->n && it->origin.from_ms <= time_ms;
         it++) {
        const bool follows = found != eras->own && found->last_ms <= it->origin.from_ms;
        if (follows || (eras->own != NULL && it->is_ancestor)) {
            found = it;
        } else if (eras->own == NULL && it->has_backups && covers(it, time_ms)) {
            *ret_rival = found->has_backups && covers(found, time_ms) ? found : *ret_rival;
            found = it;
        }
    }
    return found;
}

/* --- Opening one */

static void describe_sequel(const struct eras *eras, const struct branch *branch, struct survey *survey)
{
    struct catalog next = {0};
    for (const struct branch *it = eras->branches + eras->n - 1; it > branch; it--) {
        survey->until_ms = it->is_ancestor ? it->origin.from_ms : survey->until_ms;
    }
    if (survey->catalog.id < survey->catalog.newest_id) {
        (void)catalog_read_release(branch->info, survey->catalog.id + 1, &next);
        (void)text_format(
            survey->sequel, PHRASE_SIZE, "The cluster then changed to PostgreSQL %u, %s.", next.version,
            next.n_backups > 0 ? PHRASE("whose first backup ended at %s", TIME(next.backups[0].finished_ms))
                               : "of which there is no backup");
    } else if (survey->until_ms != 0) {
        (void)text_format(survey->sequel, PHRASE_SIZE,
                          "The cluster then returned to an earlier state, and began another history at %s.",
                          TIME(survey->until_ms));
    }
    catalog_release(&next);
}

void eras_open(const struct eras *eras, const struct branch *branch, uint32_t id, struct survey *ret_survey)
{
    struct catalog *catalog = &ret_survey->catalog;
    survey_open_release(&branch->repository, branch->info, id, ret_survey);
    ret_survey->is_past = branch != eras->home || catalog->id != catalog->newest_id;
    for (const struct branch *it = eras->branches; it < eras->branches + eras->n && branch != eras->own;
         it++) {
        struct position mixed;
        if (strcmp(it->origin.source, branch->repository.branch) == 0 &&
            it->origin.source_id == catalog->id && catalog_parse_segment(catalog, it->origin.mixed, &mixed) &&
            mixed.timeline != 0 && (catalog->mixed.timeline == 0 || mixed.lsn < catalog->mixed.lsn)) {
            catalog->mixed = mixed;
        }
    }
    if (ret_survey->is_past) {
        describe_sequel(eras, branch, ret_survey);
    }
}

/* --- The era of a restore */

/* 0: it has no such backup. */
static uint32_t find_release_of(const struct branch *branch, const char *label)
{
    JSON_EACH (backup, list_backups(branch)) {
        if (json_text_is(backup, "label", label)) {
            return (uint32_t)json_count_at(json_object_get(backup, "database"), "id");
        }
    }
    return 0;
}

static struct branch *find_owner(const struct eras *eras, const char *label)
{
    struct branch *found = NULL;
    for (struct branch *it = eras->branches; it < eras->branches + eras->n; it++) {
        if (find_release_of(it, label) != 0 && (found == NULL || !found->is_ancestor)) {
            found = it;
        }
    }
    return found;
}

static bool descends(const struct eras *eras, const struct branch *branch, const struct branch *ancestor)
{
    for (size_t i = 0; i < eras->n && branch != NULL && branch != ancestor; i++) {
        branch = find_by_name(eras, branch->origin.source);
    }
    return branch == ancestor;
}

/* The last one with a backup from before that time. The first of a branch has those of its source. */
static uint32_t find_release_at(const struct branch *branch, int64_t time_ms)
{
    uint32_t oldest = 0, found = branch->origin.from_ms != 0;
    JSON_EACH (backup, list_backups(branch)) {
        const uint32_t id = (uint32_t)json_count_at(json_object_get(backup, "database"), "id");
        const int64_t stop_s =
            (int64_t)(json_count_at(json_object_get(backup, "timestamp"), "stop") & UINT32_MAX);
        oldest = oldest != 0 ? oldest : id;
        found = stop_s <= time_ms / 1000 ? id : found;
    }
    return found != 0 ? found : oldest;
}

static const char *describe(const struct branch *branch, char ret_text[PHRASE_SIZE])
{
    const json_t *backups = list_backups(branch);
    return text_format(ret_text, PHRASE_SIZE, "the backup %s, and was last written to at %s",
                       json_text_at(json_array_get(backups, json_array_size(backups) - 1), "label"),
                       TIME(branch->last_ms));
}

static _Noreturn void refuse_choice(struct job *job, const struct branch *first, const struct branch *second)
{
    char one[PHRASE_SIZE], other[PHRASE_SIZE];
    job_refuse(job, PROBLEM(.code = "repository_foreign",
                            .message = PHRASE("two copies of the cluster have archived to %s side by side",
                                              first->repository.location),
                            .detail = PHRASE("One history has %s. The other began at %s, has %s.",
                                             describe(first, one), TIME(second->origin.from_ms),
                                             describe(second, other)),
                            .hint = "Name a backup of the history that you want with --backup."));
}

static struct branch *choose_branch(struct job *job, struct eras *eras, int64_t time_ms, uint32_t *ret_id)
{
    const char *label = json_text_at(job->arguments, "backup");
    struct branch *rival, *rival_now, *owner = find_owner(eras, label);
    struct branch *last = eras_find_branch(eras, INT64_MAX, &rival_now);
    struct branch *found = eras_find_branch(eras, time_ms != 0 ? time_ms : INT64_MAX, &rival);
    if (owner != NULL && (time_ms == 0 || rival != NULL || !descends(eras, found, owner))) {
        found = owner;
    } else if (rival != NULL) {
        refuse_choice(job, rival, found);
    }
    if (eras->own == NULL) {
        set_home(eras, rival_now == NULL ? last : found);
    }
    *ret_id = time_ms != 0 ? find_release_at(found, time_ms) : 0;
    *ret_id = found == owner ? find_release_of(owner, label) : *ret_id;
    return found;
}

void eras_choose(struct job *job, struct eras *eras, int64_t time_ms, struct survey *ret_survey)
{
    const json_t *era = json_object_get(job->arguments, "era");
    uint32_t id = (uint32_t)json_count_at(era, "id");
    char name[BRANCH_NAME_SIZE];
    const struct branch *found =
        id != 0 ? find_by_name(eras, json_text_at(era, "branch")) : choose_branch(job, eras, time_ms, &id);
    if (eras->home == NULL) {
        set_home(eras, find_by_name(eras, branch_name(json_text_at(era, "home"), name)));
    }
    if (found == NULL || eras->home == NULL) {
        job_refuse(job, PROBLEM(.code = "no_backup", .message = "the branch of the repository is gone",
                                .hint = "Run \"pgregent backup list\"."));
    }
    eras_open(eras, found, id, ret_survey);
}

json_t *eras_encode(const struct eras *eras, const struct survey *survey)
{
    return json_pack("{s:s, s:I, s:s, s:b}", "branch", survey->repository.branch, "id",
                     (json_int_t)survey->catalog.id, "home", eras->home->repository.origin, "is_past",
                     survey->is_past);
}
