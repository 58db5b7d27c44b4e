#include "agent/backup/future.h"

#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/answer.h"
#include "agent/backup/pgbackrest.h"
#include "agent/postmaster.h"
#include "agent/repository/embargo.h"
#include "agent/repository/listing.h"
#include "agent/server/server.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/memory.h"

#define DIGITS "0123456789ABCDEF"
#define IS_READY(job, ...)                                                                                   \
    path_exists(TEXT("%s/pg_wal/archive_status/%s.ready", (job)->data, PHRASE(__VA_ARGS__)))
#define SEGMENT_OF(file) PHRASE("%.*s", SEGMENT_DIGITS, (file))

enum { TIMELINE_DIGITS = 8, DIRECTORY_DIGITS = 16, SEGMENT_DIGITS = 24, CHUNK_BYTES = 1 << 20 };

static uint32_t timeline_of(const char *name)
{
    return (uint32_t)strtoul(PHRASE("%.*s", TIMELINE_DIGITS, name), NULL, 16);
}

/* --- The archive's files */

bool future_is_own(struct job *job, const char *file)
{
    unsigned char digest[EVP_MAX_MD_SIZE], *chunk = allocate(CHUNK_BYTES);
    char checksum[2 * EVP_MAX_MD_SIZE + 1] = "";
    unsigned length = 0;
    const char *path = TEXT("%s/pg_wal/%s", job->data, SEGMENT_OF(file));
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool is_hashed = context != NULL && EVP_DigestInit(context, EVP_sha1()) == 1;
    long n;
    for (uint64_t at = 0; is_hashed && (n = file_read_at(path, at, chunk, CHUNK_BYTES)) > 0;
         at += (uint64_t)n) {
        is_hashed = EVP_DigestUpdate(context, chunk, (size_t)n) == 1;
    }
    job_require(job, is_hashed && EVP_DigestFinal(context, digest, &length) == 1, "compute the checksum of",
                path);
    EVP_MD_CTX_free(context);
    free(chunk);
    for (unsigned i = 0; i < length; i++) {
        text_append(checksum, sizeof checksum, "%02x", digest[i]);
    }
    return starts_with(file + SEGMENT_DIGITS + 1, checksum);
}

static int compare_names(const void *left, const void *right)
{
    return strcmp(*(const char *const *)left, *(const char *const *)right);
}

/* The names in @listing that have so many @digits and then @next, from @from on. */
static void select_names(json_t *listing, size_t digits, char next, const char *from, struct names *ret_names)
{
    const char *name;
    json_t *file;
    *ret_names = (struct names){0};
    json_object_foreach(listing, name, file)
    {
        if (strspn(name, DIGITS) == digits && name[digits] == next && !ends_with(name, ".tmp") &&
            strncmp(name, from, digits) >= 0) {
            names_add(ret_names, name);
        }
    }
    if (ret_names->n > 0) {
        qsort((void *)ret_names->list, ret_names->n, sizeof *ret_names->list, compare_names);
    }
}

static bool ends_timeline(const struct names *names, size_t i)
{
    return i + 1 == names->n || timeline_of(names->list[i + 1]) != timeline_of(names->list[i]);
}

json_t *future_list(struct job *job, const struct survey *survey, const char *from, uint32_t last_timeline,
                    bool is_glance, struct names *ret_files)
{
    char error[PHRASE_SIZE];
    struct names directories;
    json_t *all = json_object();
    select_names(survey->top, DIRECTORY_DIGITS, '\0', from, &directories);
    for (size_t i = 0; i < directories.n && timeline_of(directories.list[i]) <= last_timeline; i++) {
        if (is_glance && i > 0 && !ends_timeline(&directories, i)) {
            continue;
        }
        json_t *listing =
            listing_list(job, &survey->repository, survey->catalog.archive_id, directories.list[i], error);
        if (json_object_update_new(all, listing) != 0) {
            pgbackrest_refuse_unreadable(job, &survey->repository, error);
        }
    }
    names_release(&directories);
    select_names(all, SEGMENT_DIGITS, '-', from, ret_files);
    return all;
}

/* --- The comparison */

/* Without an embargo the archiver goes on, and a segment that it has finished since the listing may be gone. */
static bool is_other(struct job *job, const char *file)
{
    char start[SEGMENT_NAME_SIZE];
    return !future_is_own(job, file) &&
           (embargo_is_on(job->config) || strcmp(file, embargo_find_start(job->data, start)) > 0);
}

/* Histories that have parted never meet again, so the last segment of a timeline stands for all. The first that waits here is
 * compared too, because pgBackRest pushes later ones while it refuses that. */
static void compare_segments(struct job *job, const struct survey *survey, const char *from,
                             uint32_t timeline, struct future *future)
{
    struct names files;
    json_decref(future_list(job, survey, from, timeline, true, &files));
    for (size_t i = 0; i < files.n && future->finding == NULL; i++) {
        const char *file = files.list[i];
        const bool is_first = strncmp(file, files.list[0], SEGMENT_DIGITS) == 0;
        if ((ends_timeline(&files, i) || (is_first && IS_READY(job, "%s", SEGMENT_OF(file)))) &&
            is_other(job, file)) {
            future->finding = FINDING_OTHER_WAL;
            (void)text_format(future->detail, PHRASE_SIZE,
                              "The repository has a %s that this server has not written.", SEGMENT_OF(file));
        }
    }
    names_release(&files);
}

struct future future_find(struct job *job, const struct survey *survey, const char *from)
{
    struct future future = {0};
    char start[SEGMENT_NAME_SIZE];
    const uint64_t identifier = control_read_identifier(job->data);
    const uint32_t timeline = timeline_of(embargo_find_start(job->data, start)),
                   newest = timelines_find_newest_own(survey, UINT32_MAX);
    from = *from != '\0' ? from : start;
    if (survey->catalog.system_identifier !=
        identifier) { /* pgBackRest itself keeps any other cluster out. */
        if (survey_find_release(survey, identifier, UINT32_MAX) != 0) {
            future.finding = FINDING_OTHER_WAL;
            (void)text_format(future.detail, PHRASE_SIZE, "The repository has gone on to PostgreSQL %u.",
                              survey->catalog.version);
        }
        return future;
    }
    compare_segments(job, survey, from, timeline, &future);
    if (future.finding != NULL) {
        return future;
    }
    if (timeline > timeline_of(from) && json_object_get(survey->top, HISTORY_FILE(timeline)) != NULL &&
        IS_READY(job, "%s", HISTORY_FILE(timeline))) {
        future.finding = FINDING_OTHER_WAL;
        (void)text_format(future.detail, PHRASE_SIZE, "The repository has another timeline %" PRIu32 ".",
                          timeline);
    } else if (newest > timeline) {
        future.finding = FINDING_LATER_TIMELINE;
        (void)text_format(future.detail, PHRASE_SIZE,
                          "The repository has timeline %" PRIu32 ", and this server is on timeline %" PRIu32
                          ".",
                          newest, timeline);
    }
    return future;
}

static void publish(struct job *job, const struct future *future)
{
    json_t *note = embargo_read_note(job->config);
    embargo_publish(job->config,
                    json_pack("{s:s, s:s, s:I}", "finding", future->finding, "detail", future->detail,
                              "since_ms", (json_int_t)json_count_at(note, "since_ms")));
    json_decref(note);
}

/* --- During an embargo */

static json_t *checked_note;

/* Takes the lock. False: the server has started again, or another worker has changed the repository or ended the embargo. */
static bool is_current(struct job *job)
{
    char id[REPOSITORY_ID_SIZE];
    embargo_lock(job->config);
    json_t *note = embargo_read_note(job->config);
    const bool is_same = json_equal(note, checked_note);
    json_decref(note);
    return is_same && embargo_is_on(job->config) &&
           json_text_is(job->arguments, "repository",
                        file_head(TEXT("%s/" BACKUP_ID_IN_USE, job->config->state_dir), id, sizeof id));
}

static void publish_failure(struct job *job)
{
    if (is_current(job)) {
        embargo_publish(
            job->config,
            json_pack("{s:o}", "problem", answer_encode_problem(job->node, problem_borrow(&job->problem))));
    }
}

/* After `backup off` the repository may be gone. */
static bool archives_elsewhere(struct job *job)
{
    struct program program;
    const char *command = server_show(job, "archive_command", &program);
    return command != NULL && !repository_owns_command(job->config->state_dir, command);
}

void future_check(struct job *job)
{
    struct survey survey;
    struct future future = {0};
    if (strcmp(job->place, job->data) != 0) { /* A repair is replacing the WAL. */
        return;
    }
    checked_note = embargo_read_note(job->config);
    job->on_failure = publish_failure;
    if (!archives_elsewhere(job)) {
        survey_open(job, &survey);
        survey_read_top(job, &survey);
        future = future_find(job, &survey, json_text_at(checked_note, "from"));
    }
    if (!is_current(job)) {
        return;
    }
    if (future.finding != NULL) {
        publish(job, &future);
    } else {
        embargo_end(job);
    }
}

/* --- Without one */

/* A server that an operator has promoted leaves no promotion, so this is another cluster. */
static bool has_unknown_promotion(const struct survey *survey, uint32_t timeline)
{
    uint32_t known = timeline;
    struct promotion promotion;
    JSON_EACH (name, json_object_get(survey->own, "timelines")) {
        if (json_is_string(name) && promotion_parse(json_string_value(name), &promotion)) {
            known = promotion.timeline > known ? promotion.timeline : known;
        }
    }
    for (size_t i = 0; i < survey->n_promotions; i++) {
        if (survey->promotions[i].timeline > known) {
            return true;
        }
    }
    return false;
}

/* The repository's history is this server's until the last archived segment ended, which is when its status file was made.
 * If the server has started since, that may have been from older files. */
static int64_t find_parting_ms(const struct job *job, const char *from)
{
    struct postmaster postmaster;
    struct names names;
    struct stat status = {0};
    const char *directory = TEXT("%s/pg_wal/archive_status", job->data), *last = NULL;
    (void)postmaster_read(job->data, &postmaster);
    (void)directory_list(directory, &names);
    for (size_t i = 0; i < names.n && strcmp(names.list[i], from) < 0; i++) {
        last = strcmp(names.list[i] + strspn(names.list[i], DIGITS), ".done") == 0 ? names.list[i] : last;
    }
    if (last != NULL) {
        (void)stat(TEXT("%s/%s", directory, last), &status);
    }
    names_release(&names);
    const int64_t ended_ms = (int64_t)status.st_mtim.tv_sec * 1000 + status.st_mtim.tv_nsec / 1000000,
                  started_ms = (int64_t)postmaster.started_s * 1000;
    return ended_ms > started_ms ? ended_ms : started_ms;
}

bool future_watch(struct job *job, const struct survey *survey)
{
    char from[SEGMENT_NAME_SIZE];
    const bool has_rival = has_unknown_promotion(survey, timeline_of(embargo_find_start(job->data, from)));
    const bool is_failing = json_flag_at(json_object_get(job->arguments, "own"), "is_failing");
    const struct future future =
        has_rival || is_failing ? future_find(job, survey, from) : (struct future){0};
    const bool is_found =
        future.finding != NULL && (has_rival || strcmp(future.finding, FINDING_OTHER_WAL) == 0);
    embargo_lock(job->config);
    if (is_found && !embargo_is_on(job->config)) {
        embargo_begin(job, from, find_parting_ms(job, from));
        publish(job, &future);
    } else if (!embargo_is_on(job->config)) {
        embargo_end(job); /* A start outside the unit has not renewed the note. */
    }
    embargo_unlock();
    return is_found;
}
