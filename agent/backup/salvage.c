/* The last WAL of a timeline that a restore ends. The undo of that restore needs all of it. */
#include <stdlib.h>

#include "agent/backup/actions.h"
#include "agent/backup/pgbackrest.h"
#include "agent/data/aside.h"
#include "agent/repository/listing.h"
#include "agent/wal/wal.h"
#include "agent/worker/local.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "cluster/promotion.h"

static uint64_t find_end(struct job *job, const struct wal *wal)
{
    return wal_find_end(
        job, wal, (struct position){wal_newest_timeline_at(wal, wal->checkpoint_lsn), wal->checkpoint_lsn});
}

/* A clean shutdown completes the last segment, and then writes only its checkpoint. */
void salvage_find_end(struct job *job)
{
    enum { SEGMENT_HEADER_BYTES = 40 };
    struct wal wal;
    if (!local_is_running(job) && wal_open(job, job->data, &wal)) {
        const uint64_t end =
            control_read_state(job->data) == CONTROL_SHUT_DOWN ? wal.checkpoint_lsn : find_end(job, &wal);
        job->result = json_pack(
            "{s:I}", "lsn",
            (json_int_t)(end % wal.segment_bytes == SEGMENT_HEADER_BYTES ? end - SEGMENT_HEADER_BYTES : end));
    }
}

static void push(struct job *job, const struct repository *repository, const char *directory,
                 const char *name)
{
    enum {
        OTHER_VERSION = 45
    }; /* Another node has archived it. The rest of an unfinished segment differs. */
    struct program program = {.is_apart = true};
    const char *done = TEXT("%s/pg_wal/archive_status/%s.done", directory, name);
    const int status =
        pgbackrest_try(job, repository,
                       ARGUMENTS("archive-push", TEXT("--pg1-path=%s", directory), "--no-archive-async",
                                 "--io-timeout=10", PAST_EMBARGO(job), TEXT("%s/pg_wal/%s", directory, name)),
                       &program);
    if (status != 0 && status != OTHER_VERSION) {
        job_try_later(job,
                      PROBLEM(.code = "repository_unusable", .message = PHRASE("could not archive %s", name),
                              .detail = PHRASE("pgBackRest: %s", program.output)));
    }
    job_require(job, file_replace(done, "", false), "write", done);
    job_say(job, "archived %s from %s", name, directory);
}

static bool is_unarchived(const struct wal *wal, struct position start)
{
    char name[SEGMENT_NAME_SIZE];
    return wal_has_segment(wal, start) &&
           !path_exists(
               TEXT("%s/pg_wal/archive_status/%s.done", wal->directory, wal_segment_name(wal, start, name)));
}

/* A node that lacks the end of the timeline would archive a part of a segment as the whole. */
static void salvage(struct job *job, const struct repository *repository, const struct wal *wal,
                    struct position end)
{
    char name[SEGMENT_NAME_SIZE];
    const uint64_t bytes = wal->segment_bytes;
    struct position at = {end.timeline, (end.lsn + bytes - 1) / bytes * bytes};
    while (at.lsn > 0 && is_unarchived(wal, (struct position){at.timeline, at.lsn - bytes})) {
        at.lsn -= bytes;
    }
    for (const bool has_end = at.lsn < end.lsn && find_end(job, wal) >= end.lsn; has_end && at.lsn < end.lsn;
         at.lsn += bytes) {
        push(job, repository, wal->directory, wal_segment_name(wal, at, name));
    }
}

void salvage_kept(struct job *job)
{
    struct repository repository;
    struct wal wal;
    struct promotion promotion;
    const uint64_t identifier = strtoull(json_text_at(job->arguments, "cluster_identifier"), NULL, 10);
    json_t *kept = aside_list_kept(job->config);
    store_open_repository(job, &repository);
    JSON_EACH (path, kept) {
        if (control_read_identifier(json_string_value(path)) != identifier ||
            !wal_open(job, json_string_value(path), &wal)) {
            continue;
        }
        JSON_EACH (name, json_object_get(json_object_get(job->arguments, "own"), "timelines")) {
            if (json_is_string(name) && promotion_parse(json_string_value(name), &promotion) &&
                promotion.previous == wal_newest_timeline(&wal)) {
                salvage(job, &repository, &wal,
                        (struct position){promotion.previous, promotion.previous_end});
            }
        }
    }
    json_decref(kept);
}
