#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "agent/backup/wal_scan.h"
#include "agent/repository/catalog.h"
#include "agent/repository/store.h"
#include "base/json_stream.h"
#include "base/text.h"
#include "cluster/repository.h"
#include "cluster/repository_file.h"
#include "cluster/repository_options.h"
#include "cluster/promotion.h"
#include "tests/fuzz/fuzz.h"

/* Ends *@rest at @separator, and returns what was before it. */
static char *take(char **rest, const char *separator)
{
    char *part = *rest, *end = part + strcspn(part, separator);
    *rest = end + (*end != '\0');
    *end = '\0';
    return part;
}

/* In a configuration file, no option of a definition may turn into another, or into a section. */
static void check_lines(const json_t *definition)
{
    const char *name;
    json_t *value;
    json_object_foreach(json_object_get(definition, "options"), name, value)
    {
        assert(*name != '\0' && strpbrk(name, "[]#= \r\n") == NULL && strstr(name, "cmd") == NULL);
        assert(json_string_length(value) > 0 && strpbrk(json_string_value(value), "\r\n") == NULL);
    }
    json_object_foreach(json_object_get(definition, "more"), name, value)
    {
        assert(*name != '\0' && strpbrk(name, "[]#= \r\n") == NULL && json_string_length(value) > 0);
    }
}

void fuzz_repository(const uint8_t *bytes, size_t length)
{
    char *text = strndup((const char *)bytes, length), *file = text;
    const char *location = take(&file, "\n"), *stanza = take(&file, "\n");
    char id[REPOSITORY_ID_SIZE], command[PHRASE_SIZE];
    json_t *options = json_object(), *definition = NULL;
    struct error err;
    struct repository_remarks remarks = {.left_out = json_array()};
    if (repository_read_options(file, stanza, options, &remarks, &err) == ERR_OK) {
        definition =
            repository_define(*location != '\0' ? location : NULL, stanza, json_incref(options), &err);
    }
    if (definition != NULL) {
        const char *secret = json_text_at(options, "repo1-s3-key-secret");
        check_lines(definition);
        (void)repository_find_odd_passphrase(options);
        json_t *all = repository_list_options(definition), *unsafe = json_array();
        options_keep_safe(all, unsafe);
        assert(json_array_size(unsafe) == 0);
        json_decref(unsafe);
        json_decref(all);
        assert(repository_is_id(repository_id(definition, id)));
        assert(repository_owns_command("/state", repository_archive_command("/state", stanza, command)));
        repository_hide_secrets(definition, file);
        assert(strlen(secret) < 4 || strchr(secret, '*') != NULL || strstr(file, secret) == NULL);
    }
    json_decref(definition);
    json_decref(options);
    json_decref(remarks.left_out);
    free(text);
}

void fuzz_pgbackrest(const uint8_t *bytes, size_t length)
{
    char *output = strndup((const char *)bytes, length), text[PHRASE_SIZE];
    json_t *definition = json_pack("{s:{s:s}}", "options", "repo1-cipher-pass", "hunter2");
    assert(strstr(store_find_error(definition, output, text), "hunter2") == NULL &&
           strchr(text, '\n') == NULL);
    assert(strstr(store_find_warnings(definition, output, text), "hunter2") == NULL);
    json_decref(definition);
    free(output);
}

static void check_backup(const struct catalog *catalog, const struct backup *backup)
{
    char name[WAL_FILE_SIZE];
    struct position start;
    const uint64_t missing = catalog_find_missing(catalog, backup->first.lsn),
                   end = catalog_find_end(catalog);
    assert(missing == backup->first.lsn || (missing > backup->first.lsn && missing <= end));
    assert(!catalog_is_usable(catalog, backup) || (missing >= end && missing >= backup->end.lsn));
    (void)catalog_name_segment(catalog, backup->first.lsn, name);
    const bool is_segment = catalog_parse_segment(catalog, name, &start);
    assert(is_segment && start.lsn == backup->first.lsn);
}

/* A name in the archive becomes part of a path and of a shell command. */
static void check_origin(const char *name)
{
    struct origin origin;
    char text[ORIGIN_SIZE], branch[BRANCH_NAME_SIZE];
    assert(branch_is_name(branch_name(name, branch)));
    if (origin_parse(name, &origin)) {
        assert(strcmp(origin_format(&origin, text), name) == 0);
        assert(strpbrk(name, "/. \"$\n") == NULL);
    }
}

void fuzz_catalog(const uint8_t *bytes, size_t length)
{
    char *text = strndup((const char *)bytes, length), *history = text;
    json_t *info = json_loads(take(&history, "|"), 0, NULL);
    char *paths = take(&history, "|");
    json_t *top = json_object(), *files = json_object();
    const uint32_t timeline = (uint32_t)strtoul(take(&history, "|"), NULL, 10);
    struct catalog catalog;
    struct promotion promotion;
    (void)history_find_parent(history);
    while (*paths != '\0') {
        char *file = take(&paths, "\n"), name[PROMOTION_NAME_SIZE];
        const char *directory = take(&file, "/");
        assert(!promotion_parse(directory, &promotion) ||
               strcmp(promotion_format(&promotion, name), directory) == 0);
        check_origin(directory);
        (void)json_object_set_new_nocheck(top, directory, json_object());
        (void)json_object_set_new_nocheck(files, file, json_object());
    }
    if (catalog_read_info(info, &catalog)) {
        catalog_read_directories(&catalog, top);
        catalog_add_segments(&catalog, files);
        catalog_read_history(&catalog, timeline, history);
        for (size_t i = 0; i < catalog.n_directories; i++) {
            catalog.directories[i].state = i % 3 == 2 ? DIRECTORY_SEEN : DIRECTORY_LISTED;
        }
        assert(catalog_find_end(&catalog) % catalog.segment_bytes == 0);
        for (size_t i = 0; i < catalog.n_backups; i++) {
            check_backup(&catalog, &catalog.backups[i]);
        }
    }
    catalog_release(&catalog);
    json_decref(top);
    json_decref(files);
    json_decref(info);
    free(text);
}

static bool check_record(void *data, const struct wal_record *record)
{
    char location[WAL_HEAD_BYTES];
    unsigned char changed[WAL_HEAD_BYTES];
    assert(record->lsn >= *(uint64_t *)data && record->end >= record->lsn + record->length);
    *(uint64_t *)data = record->end;
    assert(wal_record_unplace(record, location, changed) == 0 || strlen(location) < record->length);
    return true;
}

/* The input is the start of a segment of two pages. */
void fuzz_wal_scan(const uint8_t *bytes, size_t length)
{
    unsigned char segment[16384] = {0};
    uint64_t start, end = 0;
    struct wal_scan scan = {.segment_bytes = sizeof segment, .on_record = check_record, .data = &end};
    (void)memcpy(segment, bytes, length < sizeof segment ? length : sizeof segment);
    (void)memcpy(&start, segment + 8, sizeof start);
    (void)wal_scan_feed(&scan, segment, (uint32_t)start / sizeof segment * sizeof segment);
    assert(wal_scan_fingerprint(segment, sizeof segment, start) != 0);
}
