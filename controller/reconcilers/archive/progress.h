/* How much of a cluster's WAL is in the archive. Pure: the reconciler does the I/O and keeps this as its memo.
 *
 * With archive_mode = on, a standby marks the segments that it receives as archived. A promoted standby therefore
 * archives only its own timeline. The files between what a former primary was last seen to archive and the start of
 * that timeline are *inherited*. Each of them is either archived after all, or becomes part of the gap. */
#ifndef ARCHIVE_PROGRESS_H
#define ARCHIVE_PROGRESS_H

#include <jansson.h>

#include "controller/core/record.h"

enum { WAL_NAME_SIZE = 25 };

/* The archive may lack some or all of the files from @first to @last. */
struct archive_gap {
    uint64_t files; /* 0: there is no gap. */
    char first[WAL_NAME_SIZE];
    char last[WAL_NAME_SIZE];
    char reason[TEXT_SIZE]; /* For the newest of them. */
    int64_t time_ms;        /* Wall clock */
};

struct archive_progress {
    uint64_t segment_bytes; /* 0: the cluster does not archive, and the next two say nothing. */
    uint64_t segment;       /* All earlier segments are archived or in the gap, */
    uint32_t timeline;      /* and so are the history files up to this timeline. */
    /* Except this file, whose command was killed and then failed. It is settled like an inherited one. Or empty. */
    char suspect[WAL_NAME_SIZE];
    struct archive_gap gap;
    bool
        is_failing; /* At the last look. What the archive has from @segment on may then be another history's. */
};

/* NULL, or a memo that cannot be read, gives a cluster that does not archive. */
void progress_read(const json_t *memo, struct archive_progress *ret_progress);
json_t *progress_write(const struct archive_progress *progress);

/* The number of the segment that @name is; false if it is no segment's name. */
bool segment_parse(const char *name, uint64_t segment_bytes, uint32_t *ret_timeline, uint64_t *ret_segment);

/* The first segment that is neither archived nor in the gap. */
uint64_t progress_first_open(const struct archive_progress *progress);

uint64_t progress_count_inherited(const struct archive_progress *progress, const struct record *record);

/* The inherited files as an array of [first, last]: names of one timeline's segments, or one history file twice.
 * The suspect file comes last. */
json_t *progress_list_inherited(const struct archive_progress *progress, const struct record *record);

/* The primary has archived its own segments before @segment, and perhaps its history file. */
void progress_note_primary(struct archive_progress *progress, const struct record *record, uint64_t segment,
                           bool has_archived_history);

/* @names lists the files that the primary of the parent timeline has marked as archived. */
void progress_note_former(struct archive_progress *progress, const struct record *record, const char *names);

/* Settle inherited files, oldest first, by the answer of the primary's agent (agent/wal/archive.h). */
void progress_note_agent(struct archive_progress *progress, const struct record *record, const json_t *answer,
                         int64_t now_ms);

/* Nothing can archive the inherited files: add them to the gap. */
void progress_give_up(struct archive_progress *progress, const struct record *record, const char *reason,
                      int64_t now_ms);

#endif
