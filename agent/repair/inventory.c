#include "agent/repair/inventory.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/memory.h"

/* Takes a condition for the directories to enter, and one for the files to open. */
#define FILES_SQL                                                                                            \
    "WITH RECURSIVE files (path, size, isdir) AS ("                                                          \
    " SELECT name, size, isdir FROM pg_ls_dir('.', true, false) AS name, pg_stat_file(name, true)"           \
    " UNION ALL SELECT path || '/' || name, this.size, this.isdir"                                           \
    " FROM files, pg_ls_dir(path, true, false) AS name, pg_stat_file(path || '/' || name, true) AS this"     \
    " WHERE files.isdir AND %s)"                                                                             \
    " SELECT path, size, isdir, CASE WHEN NOT isdir AND %s THEN pg_read_binary_file(path, 0, 0, true) END"   \
    " FROM files WHERE size IS NOT NULL AND path !~ '^pg_wal/(archive_status/)?[0-9A-F]{24}'"

#define HOLDS_DATABASES "path ~ '^(base(/[0-9]+)?|pg_tblspc(/[0-9]+(/PG_[0-9_]+(/[0-9]+)?)?)?)$'"

/* As in pg_rewind's filemap.c. The primary itself opens the files of its relations. */
#define IS_FETCHED                                                                                           \
    "path !~ '/pgsql_tmp|^pg_(stat_tmp|replslot|dynshmem|notify|serial|snapshots|subtrans)/"                 \
    "|^(base|pg_tblspc)/.*/[0-9][^/]*$|^(postmaster[.](pid|opts)|backup_(label|manifest)|tablespace_map)$'"

#define DIGITS "0123456789"

/* @array has room for the next power of two. */
static void *grow(void *array, size_t n, size_t size)
{
    array = (n & (n - 1)) == 0 ? realloc(array, (n == 0 ? 1 : 2 * n) * size) : array;
    assert(array != NULL);
    return array;
}

/* The index of the first item that is not before @path. */
static size_t seek(const struct inventory *inventory, const char *path)
{
    size_t low = 0, high = inventory->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (strcmp(inventory->items[middle].path, path) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

const struct item *inventory_find(const struct inventory *inventory, const char *path)
{
    size_t at = seek(inventory, path);
    return at < inventory->n && strcmp(inventory->items[at].path, path) == 0 ? &inventory->items[at] : NULL;
}

static void add(void *data, const struct entry *entry)
{
    struct inventory *inventory = data;
    const char *name = entry->is_directory ? "" : strrchr(entry->path, '/');
    if (name == NULL || !(starts_with(entry->path, "base") || starts_with(entry->path, "pg_tblspc/"))) {
        return;
    }
    const char *path = TEXT("%.*s", (int)(strlen(entry->path) - strlen(name)), entry->path);
    const size_t at = seek(inventory, path);
    if (inventory_find(inventory, path) == NULL) {
        inventory->items = grow(inventory->items, inventory->n, sizeof *inventory->items);
        (void)memmove(inventory->items + at + 1, inventory->items + at,
                      (inventory->n++ - at) * sizeof *inventory->items);
        inventory->items[at] = (struct item){.path = allocate_copy(path, strlen(path) + 1)};
    }
    struct item *item = &inventory->items[at];
    name += *name == '/';
    item->bytes += entry->is_directory || strstr(path, "/pgsql_tmp") != NULL ? 0 : entry->bytes;
    item->has_version |= strcmp(name, "PG_VERSION") == 0;
    if (*name != '\0' && name[strspn(name, DIGITS)] == '\0' && strtoull(name, NULL, 10) <= UINT32_MAX) {
        item->files = grow(item->files, item->n_files, sizeof *item->files);
        item->files[item->n_files++] = (uint32_t)strtoul(name, NULL, 10);
    }
}

static int compare_files(const void *a, const void *b)
{
    return (*(const uint32_t *)a > *(const uint32_t *)b) - (*(const uint32_t *)a < *(const uint32_t *)b);
}

static void sort(struct inventory *inventory)
{
    for (size_t i = 0; i < inventory->n; i++) {
        if (inventory->items[i].n_files > 0) {
            qsort(inventory->items[i].files, inventory->items[i].n_files, sizeof(uint32_t), compare_files);
        }
    }
}

bool inventory_has_file(const struct item *item, uint32_t file)
{
    return item != NULL && item->n_files > 0 &&
           bsearch(&file, item->files, item->n_files, sizeof file, compare_files) != NULL;
}

/* @parent is empty, or ends with a slash. */
static void walk(const char *directory, const char *parent, entry_cb on_entry, void *data)
{
    DIR *stream = opendir(TEXT("%s/%s", directory, parent));
    for (const char *name; (name = directory_next(stream)) != NULL;) {
        struct stat status;
        const char *path = TEXT("%s%s", parent, name);
        bool follows = strcmp(path, "pg_wal") == 0 || strcmp(parent, "pg_tblspc/") == 0;
        if (strcmp(path, WORK_DIRECTORY) == 0 ||
            fstatat(dirfd(stream), name, &status, follows ? 0 : AT_SYMLINK_NOFOLLOW) != 0) {
            continue;
        }
        on_entry(data, &(struct entry){path, (uint64_t)status.st_size, S_ISDIR(status.st_mode)});
        if (S_ISDIR(status.st_mode)) {
            walk(directory, TEXT("%s/", path), on_entry, data);
        }
    }
}

void inventory_walk(const char *directory, entry_cb on_entry, void *data)
{
    if (*directory != '\0') {
        walk(directory, "", on_entry, data);
    }
}

void inventory_read(const char *directory, struct inventory *ret_inventory)
{
    *ret_inventory = (struct inventory){0};
    inventory_walk(directory, add, ret_inventory);
    sort(ret_inventory);
}

struct listing {
    struct inventory *inventory;
    entry_cb on_entry;
    void *data;
};

static void on_row(void *data, const PGresult *rows, int row)
{
    const struct listing *listing = data;
    const struct entry entry = {PQgetvalue(rows, row, 0), strtoull(PQgetvalue(rows, row, 1), NULL, 10),
                                *PQgetvalue(rows, row, 2) == 't'};
    add(listing->inventory, &entry);
    if (listing->on_entry != NULL) {
        listing->on_entry(listing->data, &entry);
    }
}

bool inventory_fetch(struct job *job, struct primary *primary, entry_cb on_entry, void *data,
                     struct inventory *ret_inventory)
{
    *ret_inventory = (struct inventory){0};
    const bool is_listed = primary_ask_each(job, primary,
                                            on_entry != NULL ? TEXT(FILES_SQL, "true", IS_FETCHED)
                                                             : TEXT(FILES_SQL, HOLDS_DATABASES, "false"),
                                            on_row, &(struct listing){ret_inventory, on_entry, data});
    sort(ret_inventory);
    if (!is_listed) {
        inventory_release(ret_inventory);
    }
    return is_listed;
}

uint64_t inventory_measure(const struct inventory *inventory, const char *prefix)
{
    uint64_t bytes = 0;
    for (size_t i = seek(inventory, prefix);
         i < inventory->n && starts_with(inventory->items[i].path, prefix); i++) {
        bytes += inventory->items[i].bytes;
    }
    return bytes;
}

void inventory_release(struct inventory *inventory)
{
    for (size_t i = 0; i < inventory->n; i++) {
        free(inventory->items[i].path);
        free(inventory->items[i].files);
    }
    free(inventory->items);
    *inventory = (struct inventory){0};
}
