#include "raftlog/logfile.h"

#include <stdlib.h>
#include <string.h>

#define FORMAT 1 /* The first mark's term. */

static size_t padding(size_t length)
{
    return -length & 7;
}

void logfile_add(struct buffer *buffer, const struct logfile_record *record)
{
    static const unsigned char zeros[8];
    size_t start = buffer->length;
    buffer_add_u32(buffer, 0);
    buffer_add_u32(buffer, record->length);
    buffer_add_u64(buffer, record->index);
    buffer_add_u64(buffer, record->term);
    buffer_add_u64(buffer, record->type);
    buffer_add(buffer, record->bytes, record->length);
    buffer_add(buffer, zeros, padding(record->length));
    uint32_t crc = checksum(buffer->bytes + start + 4, buffer->length - start - 4);
    for (unsigned i = 0; i < 4; i++) {
        buffer->bytes[start + i] = (unsigned char)(crc >> (8 * i));
    }
}

bool logfile_next(struct reader *reader, struct logfile_record *ret_record)
{
    struct reader r = *reader;
    (void)reader_u32(&r); /* The checksum. */
    ret_record->length = reader_u32(&r);
    ret_record->index = reader_u64(&r);
    ret_record->term = reader_u64(&r);
    uint64_t type = reader_u64(&r);
    ret_record->type = (uint32_t)type;
    ret_record->bytes = reader_bytes(&r, ret_record->length);
    (void)reader_bytes(&r, padding(ret_record->length));
    if (r.failed || type == 0 || type > LOGFILE_VOTE) {
        return false;
    }
    *reader = r;
    return true;
}

bool logfile_read(struct reader *reader, struct logfile_record *ret_record)
{
    struct reader first = *reader, r = *reader;
    uint32_t crc = reader_u32(&first);
    if (!logfile_next(&r, ret_record) || crc != checksum(first.at, (size_t)(r.at - first.at))) {
        return false;
    }
    *reader = r;
    return true;
}

void logfile_add_entry(struct buffer *buffer, uint64_t index, const struct history_entry *entry)
{
    logfile_add(buffer, &(struct logfile_record){.index = index,
                                                 .term = entry->term,
                                                 .type = entry->type,
                                                 .length = entry->length,
                                                 .bytes = entry->bytes});
}

void logfile_add_mark(struct buffer *buffer, uint64_t offset)
{
    logfile_add(buffer, &(struct logfile_record){.index = offset, .term = FORMAT, .type = LOGFILE_MARK});
}

void logfile_add_snapshot(struct buffer *buffer, const struct snapshot *snapshot)
{
    struct buffer body = {0};
    buffer_add_u64(&body, snapshot->members_index);
    buffer_add_u32(&body, snapshot->members_length);
    buffer_add(&body, snapshot->members, snapshot->members_length);
    buffer_add(&body, snapshot->state, snapshot->state_length);
    logfile_add(buffer, &(struct logfile_record){.index = snapshot->index,
                                                 .term = snapshot->term,
                                                 .type = LOGFILE_SNAPSHOT,
                                                 .length = (uint32_t)body.length,
                                                 .bytes = body.bytes});
    buffer_release(&body);
}

void logfile_add_history(struct buffer *buffer, const struct history *history)
{
    if (history->snapshot.index > 0) {
        logfile_add_snapshot(buffer, &history->snapshot);
    }
    for (size_t i = 0; i < history->count; i++) {
        logfile_add_entry(buffer, history->first + i, &history->entries[i]);
    }
}

bool logfile_read_snapshot(const struct logfile_record *record, struct snapshot *ret_snapshot)
{
    struct reader r = {.at = record->bytes, .left = record->length};
    uint64_t members_index = reader_u64(&r);
    uint32_t members_length = reader_u32(&r);
    const unsigned char *members = reader_bytes(&r, members_length);
    if (record->type != LOGFILE_SNAPSHOT || r.failed || record->index == 0 || record->term == 0) {
        return false;
    }
    *ret_snapshot = (struct snapshot){.index = record->index,
                                      .term = record->term,
                                      .members_index = members_index,
                                      .members_length = members_length,
                                      .state_length = (uint32_t)r.left,
                                      .members = allocate_copy(members, members_length),
                                      .state = allocate_copy(r.at, r.left)};
    return true;
}

static bool is_mark(const unsigned char *bytes, size_t length, size_t offset)
{
    struct reader peek = {.at = bytes + offset + 8, .left = length - offset - 8};
    if (reader_u64(&peek) != offset) {
        return false;
    }
    struct reader r = {.at = bytes + offset, .left = length - offset};
    struct logfile_record record;
    return logfile_read(&r, &record) && record.type == LOGFILE_MARK;
}

/* Take one record; false where it does not continue what was read before it. */
static bool take(const struct logfile_record *record, struct history *history)
{
    if (record->type == LOGFILE_SNAPSHOT) {
        struct snapshot snapshot;
        return history->snapshot.index == 0 && history->count == 0 &&
               logfile_read_snapshot(record, &snapshot) && history_restore(history, &snapshot);
    }
    if (history->count == 0 && record->index > 0 && record->index <= history->snapshot.index) {
        history->first = record->index; /* Some entries before the snapshot are kept for slow followers. */
    }
    const struct history_entry *before = history_get(history, record->index - 1);
    if (record->type > HISTORY_MEMBERS || record->term == 0 || record->index < history->first ||
        record->index > history_last(history) + 1 || (before != NULL && before->term > record->term) ||
        (record->index == history->snapshot.index && record->term != history->snapshot.term) ||
        (record->index == 1 && record->type != HISTORY_MEMBERS)) {
        return false;
    }
    struct history_entry entry = {
        .term = record->term, .type = (enum history_type)record->type, .length = record->length};
    entry.bytes = allocate_copy(record->bytes, record->length);
    bool taken = history_put(history, record->index, &entry);
    free(entry.bytes);
    return taken;
}

int logfile_load(const void *bytes, size_t length, struct history *history, size_t *ret_end,
                 struct error *err)
{
    struct reader reader = {.at = bytes, .left = length};
    struct logfile_record record;
    if (!logfile_read(&reader, &record) || record.type != LOGFILE_MARK || record.index != 0 ||
        record.term != FORMAT) {
        return error_set(err, ERR_DAMAGED, "the file is not a Raft log that this release can read");
    }
    history->first = 1;
    size_t offset = length - reader.left;
    while (logfile_read(&reader, &record)) {
        if (record.type == LOGFILE_MARK ? record.index != offset : !take(&record, history)) {
            return error_set(err, ERR_DAMAGED, "the record at byte %zu does not follow the one before it",
                             offset);
        }
        offset = length - reader.left;
    }
    for (size_t later = offset + 8; later + LOGFILE_HEADER_SIZE <= length; later += 8) {
        if (is_mark(bytes, length, later)) {
            return error_set(err, ERR_DAMAGED, "data that had been synced is corrupt at byte %zu", offset);
        }
    }
    if (history_last(history) < history->snapshot.index) {
        return error_set(err, ERR_DAMAGED, "the file ends before its snapshot");
    }
    *ret_end = offset;
    return ERR_OK;
}

void vote_add(struct buffer *buffer, const struct vote *vote)
{
    static const unsigned char zeros[VOTE_SLOT_SIZE];
    struct buffer body = {0};
    buffer_add_u32(&body, vote->id);
    buffer_add_u32(&body, vote->vote);
    size_t start = buffer->length;
    logfile_add(buffer, &(struct logfile_record){.index = FORMAT,
                                                 .term = vote->term,
                                                 .type = LOGFILE_VOTE,
                                                 .length = (uint32_t)body.length,
                                                 .bytes = body.bytes});
    buffer_add(buffer, zeros, start + VOTE_SLOT_SIZE - buffer->length);
    buffer_release(&body);
}

int vote_load(const void *bytes, size_t length, struct vote *ret_vote, struct error *err)
{
    for (size_t slot = 0; length == 2 * VOTE_SLOT_SIZE && slot < length; slot += VOTE_SLOT_SIZE) {
        struct reader reader = {.at = (const unsigned char *)bytes + slot, .left = VOTE_SLOT_SIZE};
        struct logfile_record record;
        if (logfile_read(&reader, &record) && record.type == LOGFILE_VOTE && record.index == FORMAT) {
            struct reader body = {.at = record.bytes, .left = record.length};
            ret_vote->id = reader_u32(&body);
            ret_vote->vote = reader_u32(&body);
            ret_vote->term = record.term;
            if (!body.failed) {
                return ERR_OK;
            }
        }
    }
    return error_set(err, ERR_DAMAGED, "both copies of the vote are corrupt");
}
