#include "agent/worker/catalog.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "base/text.h"

enum { DEFAULT_SEGMENT_BYTES = 16 << 20, SECONDS_MAX = INT32_MAX };
enum {
    INFO_OK,
    INFO_NO_PATH,
    INFO_NO_BACKUP,
    INFO_NO_DATA,
    INFO_UNEVEN
}; /* pgBackRest's status of a stanza */

static size_t count_lines(const char *text)
{
    size_t n = 1;
    for (; (text = strchr(text, '\n')) != NULL; text++) {
        n++;
    }
    return n;
}

static uint64_t read_hex(const char *digits)
{
    char part[9] = "";
    (void)memcpy(part, digits, 8);
    return strtoull(part, NULL, 16);
}

bool catalog_parse_segment(const struct catalog *catalog, const char *name, struct position *ret_start)
{
    if (strspn(name, "0123456789ABCDEF") != WAL_FILE_SIZE - 1 || name[WAL_FILE_SIZE - 1] == '.') {
        return false;
    }
    const uint64_t offset = read_hex(name + 16) * catalog->segment_bytes;
    *ret_start = (struct position){(uint32_t)read_hex(name), read_hex(name + 8) << 32 | offset};
    return offset <= UINT32_MAX && read_hex(name + 8) < UINT32_MAX;
}

/* --- pgbackrest info */

/* Only the name of a segment beside an LSN in it tells the size. Before 2.38 there are no LSNs. */
static uint64_t find_segment_bytes(const json_t *backup)
{
    struct catalog trial = {0};
    struct position start;
    uint64_t lsn = 0;
    const char *name = json_text_at(json_object_get(backup, "archive"), "stop");
    (void)lsn_parse(json_text_at(json_object_get(backup, "lsn"), "stop"), &lsn);
    for (unsigned i = 0; lsn != 0 && i < 11; i++) { /* The default first. */
        trial.segment_bytes = UINT64_C(1) << (20 + (i + 4) % 11);
        if (catalog_parse_segment(&trial, name, &start) && lsn - 1 - start.lsn < trial.segment_bytes) {
            return trial.segment_bytes;
        }
    }
    return DEFAULT_SEGMENT_BYTES;
}

/* The first segment of each 4 GB has the same name at every size. */
static const json_t *find_telling_backup(const json_t *backups)
{
    size_t i = json_array_size(backups);
    while (i > 1 &&
           ends_with(json_text_at(json_object_get(json_array_get(backups, i - 1), "archive"), "stop"),
                     "00000000")) {
        i--;
    }
    return json_array_get(backups, i - 1);
}

static int64_t read_time(const json_t *backup, const char *name)
{
    const uint64_t seconds = json_count_at(json_object_get(backup, "timestamp"), name);
    return seconds > UINT64_C(100) * SECONDS_MAX ? 0 : (int64_t)seconds * 1000;
}

static bool read_backup(const struct catalog *catalog, const json_t *json, struct backup *ret_backup)
{
    const json_t *archive = json_object_get(json, "archive"), *info = json_object_get(json, "info");
    const char *label = json_text_at(json, "label");
    *ret_backup =
        (struct backup){.started_ms = read_time(json, "start"),
                        .finished_ms = read_time(json, "stop") + 1000, /* It is rounded down. */
                        .size_bytes = json_count_at(info, "size"),
                        .stored_bytes = json_count_at(json_object_get(info, "repository"), "delta"),
                        .has_bad_pages = json_is_true(json_object_get(json, "error"))};
    (void)text_format(ret_backup->label, LABEL_SIZE, "%s", label);
    (void)text_format(ret_backup->type, sizeof ret_backup->type, "%s",
                      ends_with(label, "F")   ? "full"
                      : ends_with(label, "D") ? "diff"
                                              : "incr");
    if (*label == '\0' || label[strspn(label, "0123456789-_FDI")] != '\0' ||
        !catalog_parse_segment(catalog, json_text_at(archive, "start"), &ret_backup->first) ||
        !catalog_parse_segment(catalog, json_text_at(archive, "stop"), &ret_backup->end)) {
        return false;
    }
    ret_backup->end.lsn += catalog->segment_bytes;
    (void)lsn_parse(json_text_at(json_object_get(json, "lsn"), "stop"), &ret_backup->end.lsn);
    return true;
}

bool catalog_read_info(const json_t *info, struct catalog *ret_catalog)
{
    const json_t *stanza = json_array_get(info, 0), *backups = json_object_get(stanza, "backup");
    uint64_t id = 0;
    *ret_catalog = (struct catalog){0};
    if (!json_is_array(info) || json_count_at(json_object_get(stanza, "status"), "code") > INFO_UNEVEN) {
        return false;
    }
    JSON_EACH (database, json_object_get(stanza, "db")) { /* Each major upgrade adds one. */
        if (json_count_at(database, "id") > id) {
            id = json_count_at(database, "id");
            ret_catalog->system_identifier = json_count_at(database, "system-id");
            ret_catalog->version = (unsigned)strtoul(json_text_at(database, "version"), NULL, 10);
        }
    }
    (void)text_format(ret_catalog->archive_id, sizeof ret_catalog->archive_id, "%u-%" PRIu64,
                      ret_catalog->version, id);
    ret_catalog->segment_bytes = find_segment_bytes(find_telling_backup(backups));
    ret_catalog->backups = allocate((json_array_size(backups) + 1) * sizeof(struct backup));
    JSON_EACH (backup, backups) {
        ret_catalog->n_backups +=
            json_count_at(json_object_get(backup, "database"), "id") == id &&
            read_backup(ret_catalog, backup, &ret_catalog->backups[ret_catalog->n_backups]);
    }
    return true;
}

/* --- The archive */

static int compare(const void *left, const void *right)
{
    const struct position *a = left, *b = right;
    return a->lsn != b->lsn ? (a->lsn > b->lsn) - (a->lsn < b->lsn)
                            : (a->timeline > b->timeline) - (a->timeline < b->timeline);
}

void catalog_read_segments(struct catalog *catalog, const char *listing)
{
    free(catalog->segments);
    catalog->segments = allocate(count_lines(listing) * sizeof(struct position));
    catalog->n_segments = 0;
    for (const char *line = listing; *line != '\0'; line += strspn(line, "\n")) {
        const size_t length = strcspn(line, "\n");
        const char *slash = memchr(line, '/', length);
        /* pgBackRest renames a file when it is complete. */
        const bool is_partial =
            length > strlen(".tmp") && starts_with(line + length - strlen(".tmp"), ".tmp");
        catalog->n_segments +=
            slash != NULL && !is_partial &&
            catalog_parse_segment(catalog, slash + 1, &catalog->segments[catalog->n_segments]);
        line += length;
    }
    qsort(catalog->segments, catalog->n_segments, sizeof(struct position), compare);
}

/* Each line has a former timeline, the LSN at which it ends, and a reason. */
void catalog_read_history(struct catalog *catalog, uint32_t timeline, const char *text)
{
    uint64_t begin = 0;
    free(catalog->forks);
    catalog->forks = allocate((count_lines(text) + 1) * sizeof(struct position));
    catalog->n_forks = 0;
    for (const char *line = text; *line != '\0'; line += strspn(line, "\n")) {
        char *rest, lsn[LSN_TEXT_SIZE];
        const char *copy = PHRASE("%.*s", (int)strcspn(line, "\n"), line);
        const uint32_t number = (uint32_t)strtoul(copy, &rest, 10);
        uint64_t end;
        if (number != 0 && sscanf(rest, "%19s", lsn) == 1 && lsn_parse(lsn, &end)) {
            catalog->forks[catalog->n_forks++] = (struct position){number, begin};
            begin = end;
        }
        line += strcspn(line, "\n");
    }
    catalog->forks[catalog->n_forks++] = (struct position){timeline, begin};
}

bool history_is_of_restore(const char *text)
{
    const char *reason = strrchr(text, '\t');
    return reason != NULL && !starts_with(reason + 1, "no recovery target");
}

void catalog_release(struct catalog *catalog)
{
    free(catalog->backups);
    free(catalog->segments);
    free(catalog->forks);
    *catalog = (struct catalog){0};
}

/* --- Along one history */

/* The segment in which a timeline begins has that timeline's name. */
static struct position find_segment(const struct catalog *catalog, uint64_t lsn)
{
    struct position segment = {0, lsn - lsn % catalog->segment_bytes};
    for (size_t i = 0; i < catalog->n_forks; i++) {
        const struct position *fork = &catalog->forks[i];
        segment.timeline =
            fork->lsn - fork->lsn % catalog->segment_bytes <= segment.lsn ? fork->timeline : segment.timeline;
    }
    return segment;
}

char *catalog_name_segment(const struct catalog *catalog, uint64_t lsn, char ret_name[WAL_FILE_SIZE])
{
    return text_format(ret_name, WAL_FILE_SIZE, "%08" PRIX32 "%08" PRIX32 "%08" PRIX32,
                       find_segment(catalog, lsn).timeline, (uint32_t)(lsn >> 32),
                       (uint32_t)((lsn & UINT32_MAX) / catalog->segment_bytes));
}

bool catalog_is_in_history(const struct catalog *catalog, const struct backup *backup)
{
    for (size_t i = 0; i < catalog->n_forks; i++) {
        if (catalog->forks[i].timeline == backup->end.timeline) {
            return i + 1 == catalog->n_forks || backup->end.lsn <= catalog->forks[i + 1].lsn;
        }
    }
    return false;
}

uint64_t catalog_find_end(const struct catalog *catalog)
{
    for (size_t i = catalog->n_segments; i > 0; i--) {
        const struct position *segment = &catalog->segments[i - 1];
        if (find_segment(catalog, segment->lsn).timeline == segment->timeline) {
            return segment->lsn + catalog->segment_bytes;
        }
    }
    return 0;
}

uint64_t catalog_find_missing(const struct catalog *catalog, uint64_t lsn)
{
    struct position segment = find_segment(catalog, lsn);
    while (catalog->n_segments > 0 &&
           bsearch(&segment, catalog->segments, catalog->n_segments, sizeof segment, compare) != NULL) {
        segment = find_segment(catalog, segment.lsn + catalog->segment_bytes);
    }
    return segment.lsn;
}

bool catalog_is_usable(const struct catalog *catalog, const struct backup *backup)
{
    const uint64_t missing = catalog_find_missing(catalog, backup->first.lsn);
    return catalog_is_in_history(catalog, backup) && missing >= backup->end.lsn &&
           missing >= catalog_find_end(catalog);
}
