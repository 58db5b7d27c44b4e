#define _GNU_SOURCE /* memfd_create() */
#include "agent/backup/seek.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "agent/backup/other_release.h"
#include "agent/repository/listing.h"
#include "agent/wal/crc32c.h"
#include "agent/wal/wal.h"
#include "base/memory.h"

enum { ATTEMPTS = 2, CONTROL_BYTES = 512 };

#define TIMELESS_MOST_BYTES (UINT64_C(4) << 30)

/* --- One segment */

/* The identifier comes first, and the CRC last. Where that is depends on the version. */
void control_set_identifier(struct job *job, const char *directory, uint64_t identifier)
{
    unsigned char bytes[CONTROL_BYTES];
    const char *path = TEXT("%s/global/pg_control", directory);
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    size_t end = 2 * sizeof identifier;
    job_require(job, fd >= 0 && read(fd, bytes, sizeof bytes) == sizeof bytes, "read", path);
    while (end < sizeof bytes &&
           memcmp(bytes + end, &(uint32_t){crc32c(0, bytes, end)}, sizeof(uint32_t)) != 0) {
        end += sizeof(uint32_t);
    }
    job_require(job, end < sizeof bytes, "verify", path);
    (void)memcpy(bytes, &identifier, sizeof identifier);
    (void)memcpy(bytes + end, &(uint32_t){crc32c(0, bytes, end)}, sizeof(uint32_t));
    job_require(job,
                close_keeping_errno(fd, pwrite(fd, bytes, sizeof bytes, 0) == sizeof bytes && fsync(fd) == 0),
                "write", path);
}

/* pgBackRest finds the archive by a pg_control. A node that has lost its own, or is of another cluster, gets one from
 * pg_resetwal. */
static const char *find_control(struct job *job, const struct catalog *catalog, char ret_directory[PATH_MAX])
{
    if (*job->place != '\0' && control_read_identifier(job->place) == catalog->system_identifier) {
        return job->place;
    }
    (void)text_format(ret_directory, PATH_MAX, "%s/" BACKUP_DIRECTORY "/control-%" PRIu64,
                      job->config->state_dir, catalog->system_identifier);
    if (control_read_identifier(ret_directory) != catalog->system_identifier) {
        const char *draft = TEXT("%s.%d", ret_directory, getpid());
        const char *script =
            "mkdir -p \"$1\"; cd \"$1\"; mkdir -p global pg_wal/archive_status pg_wal/summaries;"
            " echo $2 >PG_VERSION; : >global/pg_control; \"$0\" -f --wal-segsize=1 .; rm -r pg_wal";
        const char *bin = release_find_bin(job, catalog->version, (char[PATH_MAX]){0});
        struct program make = {.arguments = ARGUMENTS("sh", "-ec", script, TEXT("%s/pg_resetwal", bin), draft,
                                                      TEXT("%u", catalog->version)),
                               .is_apart = true};
        if (program_run(job, &make) != 0) {
            (void)tree_remove(draft);
            job_refuse(job, PROBLEM(.code = "restore_failed",
                                    .message = "pg_resetwal could not make a control file",
                                    .detail = last_lines(make.output, 2)));
        }
        control_set_identifier(job, draft, catalog->system_identifier);
        (void)rename(draft, ret_directory); /* Another worker may have been faster. */
        (void)tree_remove(draft);
    }
    return ret_directory;
}

unsigned char *seek_fetch(struct job *job, struct survey *survey, uint64_t lsn)
{
    static unsigned char *segment;
    static char held[PHRASE_SIZE]; /* Which file that is. */
    const struct catalog *catalog = &survey->catalog;
    char name[WAL_FILE_SIZE], directory[PATH_MAX];
    const size_t source = catalog_find_source(catalog, catalog_name_segment(catalog, lsn, name));
    const struct repository repository = listing_aim(&survey->repository, catalog, source);
    const char *wanted = PHRASE("%s/%s/%s", repository.branch, catalog->archive_id, name);
    if (source > 0 && *catalog->sources[source - 1].archive_id == '\0') {
        return NULL;
    }
    if (strcmp(held, wanted) != 0) {
        free(segment);
        segment = allocate(catalog->segment_bytes + 1);
    }
    for (unsigned failures = 0; strcmp(held, wanted) != 0;) {
        struct program program = {.is_apart = true};
        const int fd = memfd_create("segment", 0);
        const char *path = TEXT("/proc/self/fd/%d", fd);
        job_require(job, fd >= 0, "fetch", name);
        *held = '\0';
        if (pgbackrest_try(job, &repository,
                           ARGUMENTS("archive-get",
                                     TEXT("--pg1-path=%s", find_control(job, catalog, directory)),
                                     "--no-archive-async", "--io-timeout=10", name, path),
                           &program) == 0 &&
            file_read_at(path, 0, segment, catalog->segment_bytes + 1) == (long)catalog->segment_bytes) {
            (void)memcpy(held, wanted, sizeof held);
        }
        (void)close(fd);
        if (*held == '\0' && !survey_await_return(job, survey) && ++failures == ATTEMPTS) {
            job_say(job, "could not fetch %s: %s", name, program.output);
            return NULL;
        }
    }
    return segment;
}

/* --- Several */

struct search {
    struct seek found;
    int64_t time_us;     /* 0: every record is wanted. */
    bool wants_one;      /* Only the first that has a time. */
    uint64_t end;        /* Of the last whole record. */
    uint64_t record_lsn; /* Stops there. */
    struct wal_record *ret_record;
};

static bool on_record(void *data, const struct wal_record *record)
{
    struct search *search = data;
    search->end = record->end;
    if (search->ret_record != NULL && record->lsn >= search->record_lsn) {
        *search->ret_record = *record;
        return false;
    }
    if (search->time_us != 0 && record->time_us > search->time_us) {
        search->found.next = record->lsn;
        return false;
    }
    if (search->time_us == 0 || record->time_us != 0) {
        search->found.last = record->lsn;
        search->found.last_us = record->time_us;
    }
    return !search->wants_one || search->found.last == 0;
}

/* The last segment of a timeline that a restore has ended need not be complete. */
static struct seek scan(struct job *job, struct survey *survey, uint64_t from, uint64_t to,
                        struct search search)
{
    const uint64_t bytes = survey->catalog.segment_bytes;
    struct wal_scan scan = {.segment_bytes = bytes, .on_record = on_record, .data = &search};
    enum scan_result result = SCAN_GOES_ON;
    for (uint64_t lsn = from - from % bytes; lsn < to && result == SCAN_GOES_ON && !search.found.has_given_up;
         lsn += bytes) {
        const unsigned char *segment = seek_fetch(job, survey, lsn);
        result = segment == NULL ? SCAN_BROKEN : wal_scan_feed(&scan, segment, lsn);
        search.found.damage =
            result == SCAN_BROKEN && (survey->final_lsn == 0 || search.end < survey->final_lsn) ? lsn : 0;
        search.found.has_given_up =
            result == SCAN_GOES_ON && search.time_us != 0 &&
            lsn > (search.found.last != 0 ? search.found.last : from) + TIMELESS_MOST_BYTES;
    }
    return search.found;
}

/* Damage counts as a later time, so it only matters if it lies before the target. */
struct seek seek_time(struct job *job, struct survey *survey, uint64_t from, uint64_t to, int64_t time_us)
{
    const uint64_t bytes = survey->catalog.segment_bytes;
    uint64_t low = from / bytes, high = to / bytes;
    while (high > low + 1) {
        const uint64_t middle = (low + high) / 2;
        const struct seek first = scan(job, survey, middle * bytes, high * bytes,
                                       (struct search){.time_us = time_us, .wants_one = true});
        if (first.has_given_up) {
            return first;
        }
        low = first.last != 0 ? first.last / bytes : low;
        high = first.last != 0 ? high : middle;
    }
    return scan(job, survey, low * bytes, to, (struct search){.time_us = time_us});
}

/* One record may fill many segments. */
static struct seek seek_back(struct job *job, struct survey *survey, uint64_t from, uint64_t to,
                             struct search search)
{
    struct seek found = {0};
    for (uint64_t back = survey->catalog.segment_bytes, start = to;
         found.last == 0 && found.damage == 0 && !found.has_given_up && start > from; back *= 2) {
        start = to - from > back ? to - back : from;
        found = scan(job, survey, start, to, search);
    }
    return found;
}

struct seek seek_end(struct job *job, struct survey *survey, uint64_t from, uint64_t to)
{
    return seek_back(job, survey, from, to, (struct search){0});
}

struct seek seek_last_time(struct job *job, struct survey *survey, uint64_t from, uint64_t to)
{
    return seek_back(job, survey, from, to, (struct search){.time_us = INT64_MAX});
}

uint64_t seek_damage(struct job *job, struct survey *survey, uint64_t from, uint64_t to)
{
    return scan(job, survey, from, to, (struct search){0}).damage;
}

bool seek_record(struct job *job, struct survey *survey, uint64_t lsn, struct wal_record *ret_record)
{
    ret_record->lsn = 0;
    (void)scan(job, survey, lsn, UINT64_MAX, (struct search){.record_lsn = lsn, .ret_record = ret_record});
    return ret_record->lsn == lsn;
}
