/* Takes a primary to a new branch of its repository, and a standby to its primary's (cluster/branch.h).
 *
 * The branch's name follows from the embargo, so a request that is repeated completes the same one. Nothing is written to the
 * branch that is left: another cluster may be using it. */
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/backup/future.h"
#include "agent/backup/pgbackrest.h"
#include "agent/postmaster.h"
#include "agent/repository/embargo.h"
#include "agent/repository/listing.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "cluster/held_slots.h"

enum { SEGMENT_DIGITS = 24, CLOCK_SKEW_S = 600 };

/* --- The origin */

static bool has_known_promotion(struct job *job, const struct survey *survey, uint32_t id)
{
    char error[PHRASE_SIZE];
    struct catalog catalog;
    bool has = false;
    (void)catalog_read_release(survey->info, id, &catalog);
    json_t *top = listing_open(job, &survey->repository, &catalog, error);
    if (top == NULL) {
        pgbackrest_refuse_unreadable(job, &survey->repository, error);
    }
    JSON_EACH (name, json_object_get(json_object_get(job->arguments, "own"), "timelines")) {
        has |= json_is_string(name) && json_object_get(top, json_string_value(name)) != NULL;
    }
    json_decref(top);
    catalog_release(&catalog);
    return has;
}

/* After an upgrade and a return from it, the stanza has two releases with the cluster's identifier. */
static uint32_t find_source_id(struct job *job, const struct survey *survey)
{
    const uint64_t identifier = control_read_identifier(job->data);
    uint32_t id = survey_find_release(survey, identifier, UINT32_MAX);
    for (uint32_t earlier; (earlier = survey_find_release(survey, identifier, id)) != 0; id = earlier) {
        if (has_known_promotion(job, survey, id)) {
            break;
        }
    }
    return id;
}

/* A server without an embargo has pushed later segments while the archive refused the first. Only a file that was archived
 * after the server's own was written can be one of those. */
static void find_mixed(struct job *job, const struct survey *survey, struct origin *origin)
{
    struct names files;
    struct stat own;
    bool has_parted = false;
    const uint32_t timeline = (uint32_t)strtoul(PHRASE("%.8s", origin->fork), NULL, 16);
    json_t *listing = future_list(job, survey, origin->fork, timeline, false, &files);
    for (size_t i = 0; i < files.n; i++) {
        const char *file = files.list[i], *segment = PHRASE("%.*s", SEGMENT_DIGITS, file);
        const int64_t archived_s = (int64_t)json_count_at(json_object_get(listing, file), "time");
        if (!path_exists(TEXT("%s/pg_wal/archive_status/%s.ready", job->data, segment)) ||
            stat(TEXT("%s/pg_wal/%s", job->data, segment), &own) != 0) {
            continue;
        }
        const bool is_own = archived_s + CLOCK_SKEW_S >= own.st_mtime && future_is_own(job, file);
        if (is_own && has_parted) {
            (void)memcpy(origin->mixed, segment, SEGMENT_DIGITS);
            break;
        }
        has_parted |= !is_own;
        job_extend(job);
    }
    names_release(&files);
    json_decref(listing);
}

static void take_over_past(struct job *job, const struct survey *survey, const json_t *note,
                           struct origin *origin)
{
    const char *from = json_text_at(note, "from");
    origin->from_ms = (int64_t)json_count_at(note, "since_ms");
    origin->source_id = find_source_id(job, survey);
    (void)memcpy(origin->source, survey->repository.branch, sizeof origin->source);
    if (strlen(from) == SEGMENT_DIGITS) {
        (void)memcpy(origin->fork, from, SEGMENT_DIGITS);
    }
    if (strlen(from) == SEGMENT_DIGITS && origin->source_id == survey->catalog.id) {
        find_mixed(job, survey, origin);
    }
}

/* A node that was promoted before it had followed into the cluster's branch may have either history. So it takes over none. */
static void begin_anew(struct job *job, const char *known, struct origin *origin)
{
    struct postmaster postmaster;
    (void)postmaster_read(job->data, &postmaster);
    origin->from_ms = (int64_t)postmaster.started_s * 1000;
    (void)branch_name(known, origin->source);
}

/* --- The branch */

/* The leader is about to replace such a primary by that standby, whose history is the repository's (R18). */
static bool has_standby_ahead(const struct job *job)
{
    glob_t found = {0};
    const bool has =
        glob(TEXT("%s/pg_replslot/%s*", job->data, slot_prefixes[SLOT_AHEAD]), 0, NULL, &found) == 0;
    globfree(&found);
    return has;
}

static void create(struct job *job, const struct repository *repository)
{
    struct names names;
    char location[PATH_MAX];
    pgbackrest_run(job, repository, ARGUMENTS("stanza-create", "--io-timeout=10"), NULL,
                   PROBLEM(.code = "repository_unusable",
                           .message = PHRASE("could not create %s",
                                             branch_locate(repository->location, repository->stanza,
                                                           repository->branch, location)),
                           .hint = "Check that the keys may write there."));
    (void)directory_list(TEXT("%s/pg_wal", job->data), &names);
    for (size_t i = 0; i < names.n; i++) {
        if (ends_with(names.list[i], ".history")) {
            survey_push(job, repository, TEXT("%s/pg_wal/%s", job->data, names.list[i]));
            job_extend(job);
        }
    }
    names_release(&names);
    survey_put(job, repository, repository->origin, NULL);
}

void branching_leave(struct job *job)
{
    struct survey survey;
    struct future future = {0};
    struct origin origin = {.fork = NO_SEGMENT, .mixed = NO_SEGMENT};
    char text[ORIGIN_SIZE], location[PATH_MAX];
    const char *known = json_text_at(json_object_get(job->arguments, "own"), "branch");
    json_t *note = embargo_read_note(job->config);
    if (path_exists(TEXT("%s/standby.signal", job->data)) || has_standby_ahead(job)) {
        return;
    }
    survey_open(job, &survey);
    if (embargo_is_on(job->config)) {
        survey_read_top(job, &survey);
        future = future_find(job, &survey, json_text_at(note, "from"));
    }
    if (future.finding != NULL) {
        take_over_past(job, &survey, note, &origin);
    } else if (!embargo_is_on(job->config) &&
               branch_begin_ms(survey.repository.origin) < branch_begin_ms(known)) {
        begin_anew(job, known, &origin);
    } else {
        return;
    }
    for (const char *const *former = ARGUMENTS(known, survey.repository.origin); *former != NULL; former++) {
        origin.from_ms =
            origin.from_ms > branch_begin_ms(*former) ? origin.from_ms : branch_begin_ms(*former) + 1;
    }
    origin.nonce = (uint32_t)text_hash((uint64_t)origin.from_ms, PHRASE("%s %s", job->node, origin.fork));
    struct repository branch = survey.repository;
    embargo_enter_branch(&branch, origin_format(&origin, text));
    create(job, &branch);
    job_step(job, "branch.created");
    embargo_lock(job->config);
    if (json_equal(note, embargo_read_note(job->config))) { /* Otherwise the server has started again. */
        store_use_repository(job, &branch);
        job_step(job, "branch.used");
        embargo_end(job);
        job_say(job, "archiving goes on in %s. %s",
                branch_locate(branch.location, branch.stanza, branch.branch, location), future.detail);
    }
}

void branching_follow(struct job *job)
{
    struct repository repository;
    store_open_repository(job, &repository);
    embargo_lock(job->config);
    store_use_repository(job, &repository);
    embargo_end(job);
}
