#include "agent/repository/catalog.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "base/text.h"

#define DIRECTORY_BYTES (UINT64_C(1) << 32)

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
    *ret_backup = (struct backup){.started_ms = read_time(json, "start"),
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

bool catalog_read_release(const json_t *info, uint32_t id, struct catalog *ret_catalog)
{
    const json_t *stanza = json_array_get(info, 0), *backups = json_object_get(stanza, "backup");
    *ret_catalog = (struct catalog){0};
    if (!json_is_array(info) || json_count_at(json_object_get(stanza, "status"), "code") > INFO_UNEVEN) {
        return false;
    }
    JSON_EACH (database, json_object_get(stanza, "db")) { /* Each major upgrade adds one. */
        const uint32_t its = (uint32_t)json_count_at(database, "id");
        if (id != 0 ? its == id : its > ret_catalog->newest_id) {
            ret_catalog->id = its;
            ret_catalog->system_identifier = json_count_at(database, "system-id");
            ret_catalog->version = (unsigned)strtoul(json_text_at(database, "version"), NULL, 10);
        }
        ret_catalog->newest_id = its > ret_catalog->newest_id ? its : ret_catalog->newest_id;
    }
    (void)text_format(ret_catalog->archive_id, sizeof ret_catalog->archive_id, "%u-%" PRIu32,
                      ret_catalog->version, ret_catalog->id);
    ret_catalog->segment_bytes = find_segment_bytes(find_telling_backup(backups));
    ret_catalog->backups = allocate((json_array_size(backups) + 1) * sizeof(struct backup));
    JSON_EACH (backup, backups) {
        ret_catalog->n_backups +=
            json_count_at(json_object_get(backup, "database"), "id") == ret_catalog->id &&
            read_backup(ret_catalog, backup, &ret_catalog->backups[ret_catalog->n_backups]);
    }
    return true;
}

bool catalog_read_info(const json_t *info, struct catalog *ret_catalog)
{
    return catalog_read_release(info, 0, ret_catalog);
}

/* --- Other branches */

static char *name_segment(const struct catalog *catalog, struct position at, char ret_name[WAL_FILE_SIZE])
{
    return text_format(ret_name, WAL_FILE_SIZE, "%08" PRIX32 "%08" PRIX32 "%08" PRIX32, at.timeline,
                       (uint32_t)(at.lsn >> 32), (uint32_t)((at.lsn & UINT32_MAX) / catalog->segment_bytes));
}

size_t catalog_find_source(const struct catalog *catalog, const char *name)
{
    size_t source = 0;
    while (source < catalog->n_sources && strcmp(name, catalog->sources[source].before) < 0) {
        source++;
    }
    return source;
}

bool catalog_source_has_directory(const struct catalog *catalog, size_t source, const char *name)
{
    return catalog_find_source(catalog, PHRASE("%sFFFFFFFF", name)) <= source &&
           source <= catalog_find_source(catalog, PHRASE("%s00000000", name));
}

static bool is_in_own_source(const struct catalog *catalog, const struct backup *backup)
{
    const struct position last = {backup->end.timeline, backup->end.lsn - 1};
    return catalog_find_source(catalog, name_segment(catalog, last, (char[WAL_FILE_SIZE]){0})) ==
           backup->source;
}

void catalog_add_source(struct catalog *catalog, const struct origin *origin, const struct catalog *other)
{
    const char *limit =
        catalog->n_sources > 0 ? catalog->sources[catalog->n_sources - 1].before : origin->fork;
    struct source *source = &catalog->sources[catalog->n_sources++];
    (void)text_format(source->before, WAL_FILE_SIZE, "%s",
                      strcmp(origin->fork, limit) < 0 ? origin->fork : limit);
    (void)text_format(source->branch, BRANCH_NAME_SIZE, "%s", origin->source);
    (void)text_format(source->archive_id, ARCHIVE_ID_SIZE, "%s", other != NULL ? other->archive_id : "");
    if (other == NULL) {
        return;
    }
    if (catalog->n_backups == 0) { /* Only a backup tells it. */
        catalog->segment_bytes = other->segment_bytes;
    }
    struct backup *all = allocate((other->n_backups + catalog->n_backups + 1) * sizeof *all);
    size_t n = 0;
    for (size_t i = 0; i < other->n_backups; i++) {
        all[n] = other->backups[i];
        all[n].source = catalog->n_sources;
        n += is_in_own_source(catalog, &all[n]);
    }
    for (size_t i = 0; i < catalog->n_backups; i++) {
        all[n++] = catalog->backups[i];
    }
    free(catalog->backups);
    catalog->backups = all;
    catalog->n_backups = n;
}

void catalog_drop_sources(struct catalog *catalog)
{
    size_t n = 0;
    for (size_t i = 0; i < catalog->n_backups; i++) {
        catalog->backups[n] = catalog->backups[i];
        n += catalog->backups[n].source == 0;
    }
    catalog->n_backups = n;
    catalog->n_sources = 0;
}

static bool is_mixed(const struct catalog *catalog, struct position at)
{
    return catalog->mixed.timeline != 0 && at.timeline == catalog->mixed.timeline &&
           at.lsn >= catalog->mixed.lsn;
}

/* --- The archive */

static int compare(const void *left, const void *right)
{
    const struct position *a = left, *b = right;
    return a->lsn != b->lsn ? (a->lsn > b->lsn) - (a->lsn < b->lsn)
                            : (a->timeline > b->timeline) - (a->timeline < b->timeline);
}

void catalog_read_directories(struct catalog *catalog, json_t *listing)
{
    const char *name;
    json_t *file;
    free(catalog->directories);
    catalog->directories = allocate((json_object_size(listing) + 1) * sizeof(struct directory));
    catalog->n_directories = catalog->n_segments = 0;
    json_object_foreach(listing, name, file)
    {
        struct directory *it = &catalog->directories[catalog->n_directories];
        const char *first = PHRASE("%s00000000", name);
        if (strlen(name) == 16 && catalog_parse_segment(catalog, first, &it->start) &&
            !is_mixed(catalog, it->start)) {
            /* One that two archives share cannot count as complete. */
            const bool is_shared = catalog_find_source(catalog, first) !=
                                   catalog_find_source(catalog, PHRASE("%sFFFFFFFF", name));
            it->state = is_shared ? DIRECTORY_WANTED : DIRECTORY_SEEN;
            catalog->n_directories++;
        }
    }
    qsort(catalog->directories, catalog->n_directories, sizeof(struct directory), compare);
}

void catalog_add_segments(struct catalog *catalog, json_t *listing)
{
    const char *name;
    json_t *file;
    struct segment *all = allocate((catalog->n_segments + json_object_size(listing) + 1) * sizeof *all);
    for (size_t i = 0; i < catalog->n_segments; i++) {
        all[i] = catalog->segments[i];
    }
    json_object_foreach(listing, name, file)
    {
        all[catalog->n_segments].archived_ms = (int64_t)(json_count_at(file, "time") & UINT32_MAX) * 1000;
        catalog->n_segments +=
            !ends_with(name, ".tmp") && /* pgBackRest renames a file when it is complete. */
            catalog_parse_segment(catalog, name, &all[catalog->n_segments].start) &&
            !is_mixed(catalog, all[catalog->n_segments].start);
    }
    free(catalog->segments);
    catalog->segments = all;
    qsort(all, catalog->n_segments, sizeof *all, compare);
}

/* Each line has a former timeline, the LSN at which it ends, and a reason. */
static bool read_line(const char **text, struct position *ret_end)
{
    char *rest, lsn[LSN_TEXT_SIZE];
    const char *line = PHRASE("%.*s", (int)strcspn(*text, "\n"), *text);
    *text += strcspn(*text, "\n");
    *text += strspn(*text, "\n");
    ret_end->timeline = (uint32_t)strtoul(line, &rest, 10);
    return ret_end->timeline != 0 && sscanf(rest, "%19s", lsn) == 1 && lsn_parse(lsn, &ret_end->lsn);
}

/* A restore names the timeline that it was to follow as its parent, even if it has stopped before that one began. */
void catalog_read_history(struct catalog *catalog, uint32_t timeline, const char *text)
{
    uint64_t begin = 0;
    free(catalog->forks);
    catalog->forks = allocate((count_lines(text) + 1) * sizeof(struct position));
    catalog->n_forks = catalog->known_end = 0;
    for (struct position end; *text != '\0';) {
        if (read_line(&text, &end)) {
            catalog->forks[catalog->n_forks++] = (struct position){end.timeline, begin};
            begin = end.lsn;
        }
        while (catalog->n_forks > 0 && catalog->forks[catalog->n_forks - 1].lsn > begin) {
            catalog->n_forks--;
        }
    }
    catalog->forks[catalog->n_forks++] = (struct position){timeline, begin};
}

struct position history_find_parent(const char *text)
{
    struct position last = {0};
    for (struct position end; *text != '\0';) {
        last = read_line(&text, &end) ? end : last;
    }
    return last;
}

void catalog_release(struct catalog *catalog)
{
    free(catalog->backups);
    free(catalog->directories);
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
    return name_segment(catalog, find_segment(catalog, lsn), ret_name);
}

static uint64_t round_up(const struct catalog *catalog, uint64_t lsn)
{
    return lsn + (catalog->segment_bytes - lsn % catalog->segment_bytes) % catalog->segment_bytes;
}

/* Where the history leaves the files of @directory, if they have any of its WAL from @lsn on. Otherwise 0. */
static uint64_t find_exit(const struct catalog *catalog, const struct directory *directory, uint64_t lsn)
{
    const uint64_t bytes = catalog->segment_bytes;
    uint64_t exit = directory->start.lsn + DIRECTORY_BYTES;
    for (const struct position *fork = catalog->forks + catalog->n_forks; fork-- > catalog->forks;) {
        const uint64_t begin = fork->lsn - fork->lsn % bytes;
        if (fork->timeline == directory->start.timeline) {
            return exit > begin && exit > directory->start.lsn && exit > lsn ? exit : 0;
        }
        exit = begin < exit ? begin : exit;
    }
    return 0;
}

void catalog_want(struct catalog *catalog, uint64_t from, uint64_t to)
{
    for (struct directory *it = catalog->directories; it < catalog->directories + catalog->n_directories;
         it++) {
        if (it->state == DIRECTORY_SEEN && it->start.lsn <= to && find_exit(catalog, it, from) != 0) {
            it->state = DIRECTORY_WANTED;
        }
    }
}

static struct segment *look_up(const struct catalog *catalog, uint64_t lsn)
{
    const struct position start = find_segment(catalog, lsn);
    return catalog->n_segments == 0
               ? NULL
               : bsearch(&start, catalog->segments, catalog->n_segments, sizeof(struct segment), compare);
}

const struct segment *catalog_find_segment(const struct catalog *catalog, uint64_t lsn)
{
    return look_up(catalog, lsn);
}

/* The archive may have several files of one segment. */
void catalog_shun(struct catalog *catalog, uint64_t lsn)
{
    for (struct segment *it; (it = look_up(catalog, lsn)) != NULL;) {
        (void)memmove(it, it + 1, (size_t)(catalog->segments + --catalog->n_segments - it) * sizeof *it);
    }
    catalog->known_end = lsn >= catalog->known_end ? lsn + 1 : catalog->known_end;
}

bool catalog_is_in_history(const struct catalog *catalog, const struct backup *backup)
{
    if (!is_in_own_source(catalog, backup) ||
        is_mixed(catalog, (struct position){backup->end.timeline, backup->end.lsn - 1})) {
        return false;
    }
    for (size_t i = 0; i < catalog->n_forks; i++) {
        if (catalog->forks[i].timeline == backup->end.timeline) {
            return i + 1 == catalog->n_forks || backup->end.lsn <= catalog->forks[i + 1].lsn;
        }
    }
    return false;
}

uint64_t catalog_find_end(const struct catalog *catalog)
{
    uint64_t end = round_up(catalog, catalog->known_end);
    for (size_t i = catalog->n_segments; i > 0 && catalog->segments[i - 1].start.lsn >= end; i--) {
        const struct position *start = &catalog->segments[i - 1].start;
        if (find_segment(catalog, start->lsn).timeline == start->timeline) {
            end = start->lsn + catalog->segment_bytes;
        }
    }
    for (const struct directory *it = catalog->directories;
         it < catalog->directories + catalog->n_directories; it++) {
        const uint64_t exit = it->state != DIRECTORY_LISTED ? find_exit(catalog, it, end) : 0;
        end = exit != 0 ? exit : end;
    }
    return end;
}

uint64_t catalog_find_missing(const struct catalog *catalog, uint64_t lsn)
{
    for (lsn -= lsn % catalog->segment_bytes;;) {
        const struct position start = {find_segment(catalog, lsn).timeline, lsn - lsn % DIRECTORY_BYTES};
        const struct directory *directory =
            catalog->n_directories == 0
                ? NULL
                : bsearch(&start, catalog->directories, catalog->n_directories, sizeof *directory, compare);
        const uint64_t next = directory != NULL && directory->state != DIRECTORY_LISTED
                                  ? find_exit(catalog, directory, lsn)
                              : look_up(catalog, lsn) != NULL ? lsn + catalog->segment_bytes
                                                              : 0;
        if (next == 0) {
            return lsn;
        }
        lsn = next;
    }
}

bool catalog_is_usable(const struct catalog *catalog, const struct backup *backup)
{
    const uint64_t missing = catalog_find_missing(catalog, backup->first.lsn);
    return catalog_is_in_history(catalog, backup) && missing >= backup->end.lsn &&
           missing >= catalog_find_end(catalog);
}
