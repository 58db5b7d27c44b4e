#include "agent/repair/unrecovered.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "agent/wal/crc32c.h"

/* In ControlFileData of PostgreSQL 14 to 18. */
enum { CHECKPOINT_OFFSET = 32, REDO_OFFSET = 40, TIMELINE_OFFSET = 48, MIN_RECOVERY_POINT_OFFSET = 136 };
enum { LAST_KNOWN_VERSION = 18 };

/* The checksum follows the data, whose length depends on the version. False: the original has no valid one. */
static bool seal(struct unrecovered *control)
{
    uint32_t original = 0, changed = 0;
    for (size_t at = 0; at + sizeof original <= CONTROL_FILE_BYTES; at++) {
        if (at > MIN_RECOVERY_POINT_OFFSET && at % sizeof original == 0 &&
            memcmp(control->original + at, &original, sizeof original) == 0) {
            (void)memcpy(control->changed + at, &changed, sizeof changed);
            return true;
        }
        original = crc32c(original, control->original + at, 1);
        changed = crc32c(changed, control->changed + at, 1);
    }
    return false;
}

static bool holds(const struct unrecovered *control, size_t offset, uint64_t lsn)
{
    return memcmp(control->original + offset, &lsn, sizeof lsn) == 0;
}

bool unrecovered_knows(const struct job *job)
{
    return job->version >= 14 && job->version <= LAST_KNOWN_VERSION;
}

/* A standby has a minimum recovery point or a backup_label, and its pages may be ahead of its WAL. A promoted server keeps
 * the former until its first checkpoint, and so the timeline of its last restartpoint, which pg_rewind before 16 would take
 * for the server's. */
bool unrecovered_prepare(struct job *job, const struct wal *wal, struct position fork,
                         struct unrecovered *ret_control)
{
    const enum control_state state = control_read_state(wal->directory);
    if (!unrecovered_knows(job) || state == CONTROL_SHUT_DOWN || state == CONTROL_IN_ARCHIVE_RECOVERY ||
        path_exists(TEXT("%s/backup_label", wal->directory)) || wal->checkpoint_lsn >= fork.lsn ||
        wal_newest_timeline(wal) != fork.timeline ||
        file_read_at(TEXT("%s/global/pg_control", wal->directory), 0, ret_control->original,
                     CONTROL_FILE_BYTES) != CONTROL_FILE_BYTES ||
        !holds(ret_control, CHECKPOINT_OFFSET, wal->checkpoint_lsn) ||
        !holds(ret_control, REDO_OFFSET, wal->redo_lsn) ||
        !holds(ret_control, MIN_RECOVERY_POINT_OFFSET, wal->consistent_at.lsn) ||
        (wal->consistent_at.lsn != 0 && state != CONTROL_IN_PRODUCTION)) {
        return false;
    }
    const uint64_t end = wal_find_end(job, wal, fork);
    (void)memcpy(ret_control->changed, ret_control->original, CONTROL_FILE_BYTES);
    (void)memcpy(ret_control->changed + CONTROL_STATE_OFFSET, &(uint32_t){CONTROL_SHUT_DOWN_IN_RECOVERY},
                 sizeof(uint32_t));
    (void)memcpy(ret_control->changed + TIMELINE_OFFSET, &fork.timeline, sizeof fork.timeline);
    (void)memcpy(ret_control->changed + MIN_RECOVERY_POINT_OFFSET, &end, sizeof end);
    return end != 0 && seal(ret_control);
}

void unrecovered_write(struct job *job, const char *directory,
                       const unsigned char control[CONTROL_FILE_BYTES])
{
    const char *path = TEXT("%s/global/pg_control", directory);
    const int fd = open(path, O_WRONLY | O_CLOEXEC);
    const bool is_written =
        fd >= 0 && write(fd, control, CONTROL_FILE_BYTES) == CONTROL_FILE_BYTES && fsync(fd) == 0;
    job_require(job, close_keeping_errno(fd, is_written), "write", path);
}

void unrecovered_relabel(struct job *job, const struct wal *wal, const struct unrecovered *control)
{
    char name[SEGMENT_NAME_SIZE], redo[LSN_TEXT_SIZE], checkpoint[LSN_TEXT_SIZE], old[1024];
    const char *path = TEXT("%s/backup_label", wal->directory);
    struct position start = {.lsn = wal->redo_lsn};
    (void)memcpy(&start.timeline, control->original + TIMELINE_OFFSET, sizeof start.timeline);
    const char *rest = strstr(file_head(path, old, sizeof old), "BACKUP METHOD: ");
    job_require(
        job,
        rest != NULL &&
            file_replace(path,
                         TEXT("START WAL LOCATION: %s (file %s)\nCHECKPOINT LOCATION: %s\n%s",
                              lsn_format(start.lsn, redo, sizeof redo), wal_segment_name(wal, start, name),
                              lsn_format(wal->checkpoint_lsn, checkpoint, sizeof checkpoint), rest),
                         true),
        "write", path);
}
