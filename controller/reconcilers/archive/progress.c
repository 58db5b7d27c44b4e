#include "controller/reconcilers/archive/progress.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SEGMENT_NAME_LENGTH = 24, SEGMENT_BYTES_MIN = 1 << 20, SEGMENT_BYTES_MAX = 1 << 30 };

#define KILLED "archive_command was killed at a shutdown, and then failed for the same file"

static uint64_t segments_per_id(uint64_t segment_bytes)
{
    return (UINT64_C(1) << 32) / segment_bytes;
}

static void read_suspect(const json_t *object, char ret_name[WAL_NAME_SIZE])
{
    const char *name = json_string_value(json_object_get(object, "suspect"));
    bool is_valid = name != NULL && strlen(name) < WAL_NAME_SIZE &&
                    name[strspn(name, "0123456789ABCDEF.history")] == '\0';
    (void)snprintf(ret_name, WAL_NAME_SIZE, "%s", is_valid ? name : "");
}

void progress_read(const json_t *memo, struct archive_progress *ret_progress)
{
    json_int_t bytes = json_integer_value(json_object_get(memo, "segment_bytes"));
    *ret_progress = (struct archive_progress){0};
    if (bytes >= SEGMENT_BYTES_MIN && bytes <= SEGMENT_BYTES_MAX) {
        ret_progress->segment_bytes = (uint64_t)bytes;
        ret_progress->segment = (uint64_t)json_integer_value(json_object_get(memo, "segment"));
        ret_progress->timeline = (uint32_t)json_integer_value(json_object_get(memo, "timeline"));
        ret_progress->is_failing = json_is_true(json_object_get(memo, "failing"));
        read_suspect(memo, ret_progress->suspect);
    }
    const char *first, *last, *reason;
    json_int_t files, time_ms;
    if (json_unpack(json_object_get(memo, "gap"), "{s:I, s:s, s:s, s:s, s:I}", "files", &files, "first",
                    &first, "last", &last, "reason", &reason, "time_ms", &time_ms) == 0) {
        struct archive_gap *gap = &ret_progress->gap;
        gap->files = (uint64_t)files;
        gap->time_ms = time_ms;
        (void)snprintf(gap->first, sizeof gap->first, "%s", first);
        (void)snprintf(gap->last, sizeof gap->last, "%s", last);
        (void)snprintf(gap->reason, sizeof gap->reason, "%s", reason);
    }
}

json_t *progress_write(const struct archive_progress *progress)
{
    const struct archive_gap *gap = &progress->gap;
    if (progress->segment_bytes == 0 && gap->files == 0) {
        return json_null();
    }
    return json_pack("{s:o*, s:I, s:I, s:I, s:s*, s:o}", "failing", progress->is_failing ? json_true() : NULL,
                     "segment_bytes", (json_int_t)progress->segment_bytes, "segment",
                     (json_int_t)progress->segment, "timeline", (json_int_t)progress->timeline, "suspect",
                     progress->suspect[0] != '\0' ? progress->suspect : NULL, "gap",
                     gap->files == 0 ? json_null()
                                     : json_pack("{s:I, s:s, s:s, s:s, s:I}", "files", (json_int_t)gap->files,
                                                 "first", gap->first, "last", gap->last, "reason",
                                                 gap->reason, "time_ms", (json_int_t)gap->time_ms));
}

static uint32_t read_hex(const char *digits)
{
    char part[9] = "";
    (void)memcpy(part, digits, 8);
    return (uint32_t)strtoul(part, NULL, 16);
}

bool segment_parse(const char *name, uint64_t segment_bytes, uint32_t *ret_timeline, uint64_t *ret_segment)
{
    if (strspn(name, "0123456789ABCDEF") != SEGMENT_NAME_LENGTH || name[SEGMENT_NAME_LENGTH] != '\0') {
        return false;
    }
    *ret_timeline = read_hex(name);
    *ret_segment = read_hex(name + 8) * segments_per_id(segment_bytes) + read_hex(name + 16);
    return true;
}

uint64_t progress_first_open(const struct archive_progress *progress)
{
    uint32_t timeline;
    uint64_t segment;
    bool is_segment = segment_parse(progress->suspect, progress->segment_bytes, &timeline, &segment);
    return is_segment && segment < progress->segment ? segment : progress->segment;
}

/* The segment in which @timeline begins has that timeline's name, and starts with its parent's WAL. */
static uint64_t first_segment(const struct archive_progress *progress, const struct timeline *timeline)
{
    return timeline == NULL ? 0 : timeline->switch_lsn / progress->segment_bytes;
}

static uint64_t first_own_segment(const struct archive_progress *progress, const struct record *record)
{
    return first_segment(progress, record_timeline(record, record->timeline));
}

/* The timeline under whose name recovery looks for @segment. @ret_end: the first segment of a later one. */
static uint32_t find_timeline(const struct archive_progress *progress, const struct record *record,
                              uint64_t segment, uint64_t *ret_end)
{
    uint32_t number = record->timeline;
    *ret_end = UINT64_MAX;
    for (const struct timeline *timeline = record_timeline(record, number);
         first_segment(progress, timeline) > segment && timeline->parent != 0 && timeline->parent < number;
         timeline = record_timeline(record, number)) {
        *ret_end = first_segment(progress, timeline);
        number = timeline->parent;
    }
    return number;
}

static char *name_segment(const struct archive_progress *progress, const struct record *record,
                          uint64_t segment, char *ret_name)
{
    uint64_t end, per_id = segments_per_id(progress->segment_bytes);
    (void)snprintf(ret_name, WAL_NAME_SIZE, "%08X%08X%08X", find_timeline(progress, record, segment, &end),
                   (uint32_t)(segment / per_id), (uint32_t)(segment % per_id));
    return ret_name;
}

static char *name_history(uint32_t timeline, char *ret_name)
{
    (void)snprintf(ret_name, WAL_NAME_SIZE, "%08X.history", timeline);
    return ret_name;
}

/* The next former timeline after @after whose history file recovery needs to find the later ones; 0: none. */
static uint32_t next_history(const struct record *record, uint32_t after)
{
    for (unsigned i = 0; i < record->n_timelines; i++) {
        const struct timeline *timeline = &record->timelines[i];
        if (timeline->number > after && timeline->number < record->timeline && timeline->parent != 0) {
            return timeline->number;
        }
    }
    return 0;
}

static uint64_t count_segments(const struct archive_progress *progress, const struct record *record)
{
    uint64_t end = first_own_segment(progress, record);
    return end > progress->segment ? end - progress->segment : 0;
}

uint64_t progress_count_inherited(const struct archive_progress *progress, const struct record *record)
{
    if (progress->segment_bytes == 0) {
        return 0;
    }
    uint64_t n = count_segments(progress, record);
    for (uint32_t timeline = progress->timeline; (timeline = next_history(record, timeline)) != 0;) {
        n++;
    }
    return n;
}

json_t *progress_list_inherited(const struct archive_progress *progress, const struct record *record)
{
    json_t *ranges = json_array();
    char first[WAL_NAME_SIZE], last[WAL_NAME_SIZE];
    for (uint32_t timeline = progress->timeline; (timeline = next_history(record, timeline)) != 0;) {
        (void)name_history(timeline, first);
        (void)json_array_append_new(ranges, json_pack("[s, s]", first, first));
    }
    uint64_t own = first_own_segment(progress, record);
    for (uint64_t segment = progress->segment, end; segment < own; segment = end) {
        (void)find_timeline(progress, record, segment, &end);
        end = end < own ? end : own;
        (void)json_array_append_new(ranges,
                                    json_pack("[s, s]", name_segment(progress, record, segment, first),
                                              name_segment(progress, record, end - 1, last)));
    }
    if (progress->suspect[0] != '\0') {
        (void)json_array_append_new(ranges, json_pack("[s, s]", progress->suspect, progress->suspect));
    }
    return ranges;
}

void progress_note_primary(struct archive_progress *progress, const struct record *record, uint64_t segment,
                           bool has_archived_history)
{
    /* Not the greater of the two: after a restore or a forced failover, WAL has less than was archived before. */
    uint64_t own = first_own_segment(progress, record);
    progress->segment = segment > own ? segment : own;
    progress->timeline = has_archived_history ? record->timeline : record->timeline - 1;
}

void progress_note_former(struct archive_progress *progress, const struct record *record, const char *names)
{
    /* What it marked on earlier timelines, it had only received. */
    const struct timeline *current = record_timeline(record, record->timeline);
    uint32_t parent = current == NULL ? 0 : current->parent;
    char name[WAL_NAME_SIZE];
    uint64_t end;
    if (parent != 0 && next_history(record, progress->timeline) == parent &&
        strstr(names, name_history(parent, name)) != NULL) {
        progress->timeline = parent;
    }
    while (count_segments(progress, record) > 0 &&
           find_timeline(progress, record, progress->segment, &end) == parent &&
           strstr(names, name_segment(progress, record, progress->segment, name)) != NULL) {
        progress->segment++;
    }
}

static void widen_gap(struct archive_gap *gap, const char *first, const char *last, uint64_t files,
                      const char *reason, int64_t now_ms)
{
    /* The suspect file may be an inherited one too. */
    bool is_known = gap->files > 0 && files == 1 && strcmp(last, gap->last) == 0;
    if (gap->files == 0 || strcmp(first, gap->first) < 0) {
        (void)snprintf(gap->first, sizeof gap->first, "%s", first);
    }
    if (gap->files == 0 || strcmp(last, gap->last) > 0) {
        (void)snprintf(gap->last, sizeof gap->last, "%s", last);
    }
    gap->files += is_known ? 0 : files;
    gap->time_ms = now_ms;
    (void)snprintf(gap->reason, sizeof gap->reason, "%s", reason);
}

/* Returns false if the file @name is not settled yet. */
static bool settle(struct archive_progress *progress, const json_t *answer, const char *name, int64_t now_ms)
{
    const char *state = json_string_value(json_object_get(json_object_get(answer, "files"), name));
    const char *listed_to = json_string_value(json_object_get(answer, "listed_to"));
    const char *reason = NULL;
    if (state == NULL) {
        if (!json_is_object(json_object_get(answer, "files")) ||
            (listed_to != NULL && strcmp(name, listed_to) > 0)) {
            return false;
        }
        reason = strcmp(name, progress->suspect) == 0 ? KILLED : "the new primary had already recycled them";
    } else if (strcmp(state, "refused") == 0) {
        reason =
            strcmp(name, progress->suspect) == 0
                ? KILLED
                : "the archive accepts other files but refused these twice, perhaps because it already has them";
    } else if (strcmp(state, "archived") != 0) {
        return false;
    }
    if (reason != NULL) {
        widen_gap(&progress->gap, name, name, 1, reason, now_ms);
    }
    return true;
}

/* The agent names a new one only when the archiver has got past the previous one, which may not be settled yet. */
static void note_suspect(struct archive_progress *progress, const json_t *answer, int64_t now_ms)
{
    char next[WAL_NAME_SIZE];
    read_suspect(answer, next);
    if (progress->suspect[0] != '\0' && !settle(progress, answer, progress->suspect, now_ms)) {
        if (next[0] == '\0') {
            return;
        }
        widen_gap(&progress->gap, progress->suspect, progress->suspect, 1, KILLED, now_ms);
    }
    (void)memcpy(progress->suspect, next, sizeof next);
}

void progress_note_agent(struct archive_progress *progress, const struct record *record, const json_t *answer,
                         int64_t now_ms)
{
    char name[WAL_NAME_SIZE];
    uint32_t timeline;
    note_suspect(progress, answer, now_ms);
    while ((timeline = next_history(record, progress->timeline)) != 0 &&
           settle(progress, answer, name_history(timeline, name), now_ms)) {
        progress->timeline = timeline;
    }
    while (count_segments(progress, record) > 0 &&
           settle(progress, answer, name_segment(progress, record, progress->segment, name), now_ms)) {
        progress->segment++;
    }
}

void progress_give_up(struct archive_progress *progress, const struct record *record, const char *reason,
                      int64_t now_ms)
{
    char first[WAL_NAME_SIZE], last[WAL_NAME_SIZE];
    for (uint32_t timeline; (timeline = next_history(record, progress->timeline)) != 0;) {
        (void)name_history(timeline, first);
        widen_gap(&progress->gap, first, first, 1, reason, now_ms);
        progress->timeline = timeline;
    }
    if (progress->suspect[0] != '\0') {
        widen_gap(&progress->gap, progress->suspect, progress->suspect, 1, KILLED, now_ms);
        progress->suspect[0] = '\0';
    }
    uint64_t n = count_segments(progress, record);
    if (n > 0) {
        widen_gap(&progress->gap, name_segment(progress, record, progress->segment, first),
                  name_segment(progress, record, progress->segment + n - 1, last), n, reason, now_ms);
        progress->segment += n;
    }
}
