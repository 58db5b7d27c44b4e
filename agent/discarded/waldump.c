#include "agent/discarded/waldump.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"
#include "base/memory.h"
#include "base/position.h"
#include "base/timestamp.h"

enum {
    RECORD_SIZE = 1 << 20, /* A commit lists its subtransactions. */
    TRACKED_MAX = 100000,  /* Beyond that, commits are counted without their relations. */
    KEY_SIZE = 40,
    MESSAGE_OVERHEAD = 50, /* The bytes of a logical message besides its prefix and payload. */
};

/* An open transaction is an object whose keys are its relations, "tablespace/database/filenode", and these. A commit
 * counts unless it has the first and nothing else. */
#define HOUSEKEEPING "housekeeping"
#define OTHER_WORK   "other"

/* The prefixes of the write probe (health/links.c) and of markers (controller/act/steps/prove.c). */
static const char *const own_prefixes[] = {"pgregent-probe", "pgregent"};

struct wal_record {
    char manager[16], xid[12];
    uint64_t lsn, bytes;
    const char *description;
};

void waldump_init(struct waldump *dump, uint64_t fork_lsn)
{
    *dump = (struct waldump){.fork_lsn = fork_lsn,
                             .open = json_object(),
                             .prepared = json_object(),
                             .commits_of = json_object(),
                             .created = json_object(),
                             .record = allocate(RECORD_SIZE)};
}

void waldump_release(struct waldump *dump)
{
    json_decref(dump->open);
    json_decref(dump->prepared);
    json_decref(dump->commits_of);
    json_decref(dump->created);
    free(dump->record);
}

static void put(json_t *object, const char *key, json_t *value)
{
    if (json_object_size(object) < TRACKED_MAX || json_object_get(object, key) != NULL) {
        (void)json_object_set_new(object, key, value);
    } else {
        json_decref(value);
    }
}

/* --- Changes */

static void note(struct waldump *dump, const char *xid, const char *key)
{
    if (json_object_get(dump->open, xid) == NULL) {
        put(dump->open, xid, json_object());
    }
    (void)json_object_set(json_object_get(dump->open, xid), key, json_true());
}

/* What ANALYZE writes: pg_statistic, pg_statistic_ext_data and their TOAST tables. */
static bool is_statistics(const char *relation)
{
    return ends_with(relation, "/2619") || ends_with(relation, "/2840") || ends_with(relation, "/3429") ||
           ends_with(relation, "/3430");
}

static void read_heap(struct waldump *dump, const struct wal_record *record)
{
    static const char *const changes[] = {"INSERT", "MULTI_INSERT", "UPDATE", "HOT_UPDATE", "DELETE"};
    char relation[KEY_SIZE];
    if (starts_with(record->description, "INPLACE")) {
        note(dump, record->xid, HOUSEKEEPING);
    }
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        if (starts_with(record->description, changes[i]) &&
            sscanf(text_after(record->description, "blkref #0: rel "), "%32[0-9/]", relation) == 1) {
            note(dump, record->xid, is_statistics(relation) ? HOUSEKEEPING : relation);
        }
    }
}

/* PostgreSQL 13 does not print the prefix, but the record's size tells its length. */
static bool is_own_message(const struct wal_record *record)
{
    const char *prefix = text_after(record->description, ", prefix \""),
               *size = text_after(record->description, " message size ");
    bool is_own = false;
    for (size_t i = 0; i < sizeof own_prefixes / sizeof own_prefixes[0]; i++) {
        size_t length = strlen(own_prefixes[i]);
        is_own |= *prefix != '\0' ? starts_with(prefix, own_prefixes[i]) && prefix[length] == '"'
                                  : record->bytes == MESSAGE_OVERHEAD + length + 1 + strtoull(size, NULL, 10);
    }
    return is_own;
}

/* "database/filenode" at the end of a relation's key or path. */
static const char *last_two_parts(const char *path)
{
    const char *at = path + strlen(path);
    for (unsigned slashes = 0; at > path && (at[-1] != '/' || ++slashes < 2); at--) {
    }
    return at;
}

static void read_storage(struct waldump *dump, const struct wal_record *record)
{
    if (starts_with(record->description, "TRUNCATE ")) {
        note(dump, record->xid, HOUSEKEEPING); /* By VACUUM. The command creates a new file. */
    } else if (starts_with(record->description, "CREATE ") && record->lsn >= dump->fork_lsn) {
        put(dump->created, last_two_parts(record->description), json_true());
    }
}

/* --- The end of a transaction */

static void move_changes(struct waldump *dump, const char *xid, json_t *changes)
{
    (void)json_object_update(changes, json_object_get(dump->open, xid));
    (void)json_object_del(dump->open, xid);
}

static json_t *take_changes(struct waldump *dump, const char *xid, const char *description)
{
    json_t *changes = json_object();
    char subxact[12];
    move_changes(dump, xid, changes);
    for (const char *at = text_after(description, "; subxacts:"); *at == ' '; at += 1 + strlen(subxact)) {
        (void)text_format(subxact, sizeof subxact, "%.*s", (int)strspn(at + 1, "0123456789"), at + 1);
        move_changes(dump, subxact, changes);
    }
    return changes;
}

static void count_commit(struct waldump *dump, json_t *changes, const char *time)
{
    const char *relation;
    json_t *value;
    char text[40];
    int64_t time_ms;
    if (json_object_size(changes) == 1 && json_object_get(changes, HOUSEKEEPING) != NULL) {
        return;
    }
    dump->commits++;
    if (timestamp_parse(text_format(text, sizeof text, "%.*s", (int)strcspn(time, ";,"), time), &time_ms)) {
        dump->first_ms = dump->first_ms == 0 || time_ms < dump->first_ms ? time_ms : dump->first_ms;
        dump->last_ms = time_ms > dump->last_ms ? time_ms : dump->last_ms;
    }
    json_object_foreach(changes, relation, value)
    {
        if (strchr(relation, '/') != NULL) {
            put(dump->commits_of, relation,
                json_integer((json_int_t)json_count_at(dump->commits_of, relation) + 1));
        }
    }
}

/* "COMMIT TIME; subxacts: 7 8", "COMMIT_PREPARED 6: TIME", and the same with ABORT. */
static void read_transaction(struct waldump *dump, const struct wal_record *record)
{
    const char *text = record->description, *xid = record->xid, *time = text_after(text, " ");
    char prepared[12];
    bool is_commit = starts_with(text, "COMMIT"), is_beyond = record->lsn >= dump->fork_lsn;
    if (starts_with(text, "PREPARE") && is_beyond) {
        put(dump->prepared, xid, json_true());
    }
    if (!is_commit && !starts_with(text, "ABORT")) {
        return;
    }
    if (sscanf(text, "%*[A-Z]_PREPARED %10[0-9]", prepared) == 1) {
        xid = prepared;
        time = text_after(text, ": ");
        (void)json_object_del(dump->prepared, xid);
    }
    json_t *changes = take_changes(dump, xid, text);
    if (is_commit && is_beyond) {
        count_commit(dump, changes, time);
    }
    json_decref(changes);
}

/* --- Lines */

/* "rmgr: Heap  len (rec/tot):  59/  59, tx:  735, lsn: 0/03000028, prev 0/02000100, desc: INSERT …" */
static bool parse_record(const char *text, struct wal_record *ret)
{
    char bytes[12], lsn[LSN_TEXT_SIZE];
    ret->description = text_after(text, ", desc: ");
    if (sscanf(text, "rmgr: %15s len (rec/tot): %*[0-9]/ %10[0-9], tx: %10[0-9], lsn: %17[0-9A-F/]",
               ret->manager, bytes, ret->xid, lsn) != 4) {
        return false;
    }
    ret->bytes = strtoull(bytes, NULL, 10);
    return lsn_parse(lsn, &ret->lsn);
}

void waldump_flush(struct waldump *dump)
{
    struct wal_record record;
    dump->record[dump->length] = '\0';
    dump->length = 0;
    if (!parse_record(dump->record, &record)) {
        return;
    }
    dump->end_lsn = record.lsn + record.bytes;
    if (strcmp(record.manager, "Transaction") == 0) {
        read_transaction(dump, &record);
    } else if (starts_with(record.manager, "Heap")) {
        read_heap(dump, &record);
    } else if (strcmp(record.manager, "Storage") == 0) {
        read_storage(dump, &record);
    } else if (strcmp(record.manager, "LogicalMessage") == 0) {
        note(dump, record.xid, is_own_message(&record) ? HOUSEKEEPING : OTHER_WORK);
    } else if (strcmp(record.manager, "Sequence") == 0) {
        note(dump, record.xid, OTHER_WORK);
    }
}

void waldump_feed(struct waldump *dump, const char *line)
{
    if (starts_with(line, "rmgr: ")) {
        waldump_flush(dump);
    }
    size_t length = strnlen(line, RECORD_SIZE - 1 - dump->length);
    (void)memcpy(dump->record + dump->length, line, length);
    dump->length += length;
}

/* --- The result */

static json_t *describe_relation(const struct waldump *dump, const char *key)
{
    const char *database = text_after(key, "/"), *filenode = text_after(database, "/");
    return json_pack("{s:I, s:I, s:I, s:I, s:O*}", "tablespace", (json_int_t)(uint32_t)strtoul(key, NULL, 10),
                     "database", (json_int_t)(uint32_t)strtoul(database, NULL, 10), "filenode",
                     (json_int_t)(uint32_t)strtoul(filenode, NULL, 10), "commits",
                     (json_int_t)json_count_at(dump->commits_of, key), "created",
                     json_object_get(dump->created, database));
}

void waldump_describe(const struct waldump *dump, json_t *report)
{
    json_t *relations = json_array(), *commits;
    const char *key;
    json_object_foreach(dump->commits_of, key, commits)
    {
        size_t at = json_array_size(relations);
        while (at > 0 && json_count_at(json_array_get(relations, at - 1), "commits") <
                             (uint64_t)json_integer_value(commits)) {
            at--;
        }
        (void)json_array_insert_new(relations, at, describe_relation(dump, key));
        (void)json_array_remove(relations, WALDUMP_RELATIONS_MAX);
    }
    size_t more = json_object_size(dump->commits_of) - json_array_size(relations);
    (void)json_object_update_new(
        report, json_pack("{s:I, s:I, s:I, s:I, s:o, s:I}", "commits", (json_int_t)dump->commits, "prepared",
                          (json_int_t)json_object_size(dump->prepared), "first_ms",
                          (json_int_t)dump->first_ms, "last_ms", (json_int_t)dump->last_ms, "relations",
                          relations, "more_relations", (json_int_t)more));
}
