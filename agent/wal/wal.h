/* pg_control, backup_label and the WAL of a server that does not run. */
#ifndef AGENT_WAL_H
#define AGENT_WAL_H

#include "agent/worker/job.h"
#include "base/position.h"

/* PostgreSQL's DBState. */
enum control_state {
    CONTROL_UNKNOWN,
    CONTROL_SHUT_DOWN,
    CONTROL_SHUT_DOWN_IN_RECOVERY,
    CONTROL_SHUTTING_DOWN,
    CONTROL_IN_CRASH_RECOVERY,
    CONTROL_IN_ARCHIVE_RECOVERY,
    CONTROL_IN_PRODUCTION,
};

/* These two need none of PostgreSQL's programs, and return 0 if the file is missing. */
enum control_state control_read_state(const char *directory);
uint64_t control_read_identifier(const char *directory);

enum { SEGMENT_NAME_SIZE = 25 };
enum { CONTROL_STATE_OFFSET = 16 }; /* The same in ControlFileData of all supported versions. */

struct wal {
    const char *directory; /* A data directory. Borrowed. */
    uint64_t segment_bytes, page_bytes;
    bool has_checksums;
    struct position consistent_at; /* The minimum recovery point, where a base backup of a standby ends. */
    uint64_t checkpoint_lsn, redo_lsn; /* Of the last checkpoint or restartpoint. */
};

/* Asks pg_controldata. False: it cannot read pg_control. */
bool wal_open(struct job *job, const char *directory, struct wal *ret_wal);

/* The name of the segment that holds @at. */
char *wal_segment_name(const struct wal *wal, struct position at, char ret_name[SEGMENT_NAME_SIZE]);

/* The last segment of the highest timeline in pg_wal; "" if there is none. */
char *wal_newest_segment(const struct wal *wal, char ret_name[SEGMENT_NAME_SIZE]);

/* The highest timeline of any segment in pg_wal; of those that hold @lsn. 0: there is none. */
uint32_t wal_newest_timeline(const struct wal *wal);
uint32_t wal_newest_timeline_at(const struct wal *wal, uint64_t lsn);

/* Reads from the segment that holds @at. False: it is missing or too short. */
bool wal_read(const struct wal *wal, struct position at, void *ret_bytes, size_t size);

/* Was the page that begins at @at written? A recycled segment holds old bytes, but each page tells its address. */
bool wal_has_page(const struct wal *wal, struct position at);

/* The same for a segment, whose file must also have its full size. pg_rewind leaves a part of one that the primary removes
 * while it is being copied. */
bool wal_has_segment(const struct wal *wal, struct position start);

/* The end of the last whole record, of those from @from on. 0: there is none, or the end is in doubt. */
uint64_t wal_find_end(struct job *job, const struct wal *wal, struct position from);

/* Where recovery begins for the checkpoint whose record is at @at. 0: it cannot be read. */
uint64_t wal_find_redo(struct job *job, const struct wal *wal, struct position at);

/* Does a whole record begin at @at? */
bool wal_has_record(struct job *job, const struct wal *wal, struct position at);

/* Does a base backup of a standby hold the WAL up to @end? Both must be on one history. */
bool wal_reaches(struct job *job, const struct wal *wal, struct position end);

/* Removes the state files that PostgreSQL 17 and 18 would mishandle in a recovery from backup_label. False: that
 * would need the checkpoint record, which cannot be read. */
bool wal_remove_future_prepared(struct job *job, const struct wal *wal);

struct backup_label {
    struct position start;
    uint64_t checkpoint_lsn;
    bool is_exclusive;
};

bool backup_label_parse(const char *text, struct backup_label *ret_label);
bool backup_label_read(const char *directory, struct backup_label *ret_label);

/* Before PostgreSQL 15, an exclusive backup puts its label into the directory of the primary itself. After a crash, that
 * looks exactly like the backup. */
bool backup_label_is_of_primary(const char *directory);

/* Where @timeline ends according to the text of a history file; 0 if it is not there. */
uint64_t history_find_end(const char *history, uint32_t timeline);

/* Has a server with that @history, which is at @now, been at @position? */
bool history_contains(const char *history, struct position now, struct position position);

#endif
