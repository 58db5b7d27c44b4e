/* The record of a CREATE TABLESPACE names the directory of the node's own tablespace. So pg_tblspc is read-only during
 * replay, which stops there. The record is then replayed without its location, and finds a link to another one. */
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/backup/other_release.h"
#include "agent/backup/scratch.h"
#include "agent/backup/seek.h"
#include "agent/data/places.h"
#include "agent/repository/listing.h"
#include "agent/wal/wal.h"
#include "base/json_stream.h"
#include "base/memory.h"

#define DETOUR(scratch, ...) TEXT("%s/" DETOUR_DIRECTORY "/%s", (scratch)->home, TEXT(__VA_ARGS__))
#define ORIGINAL_PREFIX      "record-"

/* The first @segment of a timeline also holds the end of the @earlier one. If it cannot be fetched, PostgreSQL must not go
 * on with the abandoned WAL. And PostgreSQL reads a prepared transaction again under the name of its own timeline. */
static void stand_in(struct job *job, const struct scratch *scratch, const char *segment, const char *earlier)
{
    const char *barred = DETOUR(scratch, "%s" DETOUR_BARRED, earlier),
               *link = TEXT("%s/pg_wal/%s", scratch->data, earlier);
    job_require(job, file_replace(barred, "", false), "write", barred);
    job_require(job, symlink(segment, link) == 0 || errno == EEXIST, "create", link);
}

/* A checkpoint has marked them for the archiver, and pgBackRest archives nothing while a marked file is missing. */
static void remove_stand_ins(struct job *job, const struct scratch *scratch)
{
    struct names names;
    struct stat status;
    const char *directory = TEXT("%s/pg_wal", scratch->data);
    (void)directory_list(directory, &names);
    for (size_t i = 0; i < names.n; i++) {
        const char *path = TEXT("%s/%s", directory, names.list[i]),
                   *mark = TEXT("%s/archive_status/%s.ready", directory, names.list[i]);
        if (lstat(path, &status) == 0 && S_ISLNK(status.st_mode)) {
            job_require(job,
                        tree_remove(mark) && path_sync(TEXT("%s/archive_status", directory)) &&
                            unlink(path) == 0 && path_sync(directory),
                        "remove", path);
        }
    }
    names_release(&names);
}

void detour_histories(struct job *job, const struct scratch *scratch, const struct plan *plan)
{
    const struct survey *survey = &plan->survey;
    const uint32_t there = timelines_find_newest(survey, UINT32_MAX),
                   at_home = timelines_find_newest(&plan->home, UINT32_MAX),
                   archived = there > at_home ? there : at_home,
                   own = plan->home.own != NULL || json_is_true(json_object_get(job->arguments, "staging"))
                             ? (uint32_t)json_count_at(job->arguments, "cluster_timeline")
                             : 0;
    job_require(job, mkdir(SCRATCH_FILE(scratch, DETOUR_DIRECTORY), 0700) == 0 || errno == EEXIST, "write to",
                scratch->home);
    for (uint32_t timeline = survey->timeline; timeline <= archived || timeline <= own; timeline++) {
        const char *path = DETOUR(scratch, "%08" PRIX32 ".history", timeline);
        job_require(job, file_replace(path, timeline == survey->timeline ? survey->history : "", false),
                    "write", path);
    }
    for (size_t i = 1; i < survey->catalog.n_forks; i++) {
        char name[WAL_FILE_SIZE];
        const struct position fork = survey->catalog.forks[i];
        if (timelines_find_followed(survey, fork.timeline) !=
            NULL) { /* The restored server keeps these files. */
            char *text = timelines_read_history(job, survey, fork.timeline);
            job_require(job,
                        file_replace(DETOUR(scratch, "%08" PRIX32 ".history", fork.timeline), text, false),
                        "write to", scratch->home);
            free(text);
        }
        (void)catalog_name_segment(&survey->catalog, fork.lsn, name);
        for (uint32_t timeline = plan->backup->first.timeline; timeline < fork.timeline; timeline++) {
            stand_in(job, scratch, name, TEXT("%08" PRIX32 "%s", timeline, name + 8));
        }
    }
}

char *detour_sources(struct job *job, const struct scratch *scratch, const struct plan *plan,
                     char ret_script[PATH_MAX])
{
    char name[WAL_FILE_SIZE], path[PATH_MAX];
    const struct catalog *catalog = &plan->survey.catalog;
    (void)text_format(ret_script, PATH_MAX, "source=0;");
    for (size_t i = 0; i <= catalog->n_sources; i++) {
        const struct repository repository = listing_aim(&plan->survey.repository, catalog, i);
        const bool is_gone = i > 0 && *catalog->sources[i - 1].archive_id == '\0';
        const char *file = DETOUR(scratch, DETOUR_SOURCE "%zu", i);
        job_require(
            job,
            is_gone ? unlink(file) == 0 || errno == ENOENT
                    : file_replace(file, branch_path(repository.definition, repository.branch, path), false),
            "write", file);
        if (i > 0) {
            text_append(ret_script, PATH_MAX, " [ %%f \"<\" %s ] && source=%zu;",
                        catalog->sources[i - 1].before, i);
        }
    }
    if (catalog->mixed.timeline != 0) {
        (void)wal_segment_name(&(struct wal){.segment_bytes = catalog->segment_bytes}, catalog->mixed, name);
        job_require(job, file_replace(DETOUR(scratch, "%s" DETOUR_BARRED, name), "", false), "write to",
                    scratch->home);
    }
    return ret_script;
}

/* The attempt that has failed has made PostgreSQL's directory there, unless the node has it. */
static void clean_location(struct job *job, const char *link, const char *location, int64_t began_ms)
{
    struct names names;
    struct stat status;
    const bool is_nodes = path_is_same(location, TEXT("%s/%s", job->place, link)) && !release_is_other(job);
    (void)directory_list(location, &names);
    for (size_t i = 0; i < names.n && !is_nodes; i++) {
        const char *path = TEXT("%s/%s", location, names.list[i]);
        if (starts_with(names.list[i], TEXT("PG_%u_", job->version)) && stat(path, &status) == 0 &&
            status.st_mtime >= began_ms / 1000) {
            (void)rmdir(path);
        }
    }
    names_release(&names);
}

bool detour_tablespace(struct job *job, struct scratch *scratch, struct plan *plan, uint64_t lsn,
                       int64_t began_ms)
{
    struct wal_record record;
    char location[WAL_HEAD_BYTES], place[PATH_MAX], name[WAL_FILE_SIZE];
    unsigned char changed[WAL_HEAD_BYTES];
    const struct catalog *catalog = &plan->survey.catalog;
    const uint64_t bytes = catalog->segment_bytes;
    const char *original = DETOUR(scratch, ORIGINAL_PREFIX "%016" PRIX64, lsn);
    const uint32_t oid = !path_exists(original) && seek_record(job, &plan->survey, lsn, &record)
                             ? wal_record_unplace(&record, location, changed)
                             : 0;
    if (oid == 0 || *location != '/') {
        return false;
    }
    const char *link = TEXT("pg_tblspc/%" PRIu32, oid), *path = TEXT("%s/%s", scratch->data, link);
    clean_location(job, link, location, began_ms);
    /* A later record may drop it, so a location that is gone is no reason to give up. */
    (void)scratch_place_tablespace(job, scratch, oid,
                                   path_exists(location) || scratch->use != SCRATCH_RESTORE
                                       ? location
                                       : dirname(TEXT("%s", scratch->home)),
                                   place);
    job_require(job,
                (symlink(place, path) == 0 || errno == EEXIST) &&
                    (mkdir(place, 0700) == 0 || errno == EEXIST) && path_sync(dirname(TEXT("%s", path))) &&
                    path_sync(dirname(TEXT("%s", place))),
                "create", place);
    for (uint64_t start = lsn - lsn % bytes; start < record.end; start += bytes) {
        const char *file = DETOUR(scratch, "%s", catalog_name_segment(catalog, start, name));
        unsigned char *segment = allocate(bytes);
        if (file_read_at(file, 0, segment, bytes) != (long)bytes) {
            const unsigned char *fetched = seek_fetch(job, &plan->survey, start);
            job_require(job, fetched != NULL && memcpy(segment, fetched, bytes) != NULL, "fetch", name);
        }
        wal_scan_overwrite(segment, start, bytes, lsn, changed, record.length);
        job_require(job, file_replace_bytes(file, segment, bytes), "write", file);
        free(segment);
    }
    job_require(job, file_replace_bytes(original, record.head, record.length), "write", original);
    return true;
}

/* The new timeline begins with a copy of a segment, which goes into the archive. */
static void put_back(struct job *job, const struct scratch *scratch, const char *original, struct position at,
                     uint64_t bytes)
{
    unsigned char record[WAL_HEAD_BYTES], *segment = allocate(bytes);
    char name[SEGMENT_NAME_SIZE];
    const long length = file_read_at(original, 0, record, sizeof record);
    const uint64_t first = at.lsn - at.lsn % bytes;
    job_require(job, length > 0, "read", original);
    for (uint64_t start = first; start <= first + bytes; start += bytes) {
        const char *path = TEXT("%s/pg_wal/%s", scratch->data,
                                wal_segment_name(&(struct wal){.segment_bytes = bytes},
                                                 (struct position){at.timeline, start}, name));
        if (file_read_at(path, 0, segment, bytes) == (long)bytes) {
            wal_scan_overwrite(segment, start, bytes, at.lsn, record, (size_t)length);
            job_require(job, file_replace_bytes(path, segment, bytes), "write", path);
        }
    }
    free(segment);
}

void detour_end(struct job *job, const struct scratch *scratch, uint64_t segment_bytes, uint32_t timeline)
{
    struct names names;
    char place[PATH_MAX];
    remove_stand_ins(job, scratch);
    (void)directory_list(SCRATCH_FILE(scratch, DETOUR_DIRECTORY), &names);
    for (size_t i = 0; i < names.n; i++) {
        if (starts_with(names.list[i], ORIGINAL_PREFIX) && strchr(names.list[i], '.') == NULL) {
            put_back(job, scratch, DETOUR(scratch, "%s", names.list[i]),
                     (struct position){timeline, strtoull(names.list[i] + strlen(ORIGINAL_PREFIX), NULL, 16)},
                     segment_bytes);
        }
    }
    names_release(&names);
    /* DROP TABLESPACE has emptied the directory, and could not remove the link. */
    places_list_links(scratch->data, &names);
    for (size_t i = 0; i < names.n; i++) {
        struct names entries = {0};
        const char *link = TEXT("%s/%s", scratch->data, names.list[i]);
        bool is_used =
            !link_read(scratch->data, names.list[i], place) || strcmp(names.list[i], "pg_wal") == 0;
        (void)directory_list(link, &entries);
        for (size_t e = 0; e < entries.n; e++) {
            is_used |= starts_with(entries.list[e], TEXT("PG_%u_", job->version));
        }
        if (!is_used) {
            places_clear_link(job, scratch->data, names.list[i]);
            job_require(job, unlink(link) == 0, "remove", link);
        }
        names_release(&entries);
    }
    names_release(&names);
}
