#include "agent/worker/inventory.h"

#include <assert.h>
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
    " FROM files WHERE size IS NOT NULL"

#define HOLDS_DATABASES "path ~ '^(base(/[0-9]+)?|pg_tblspc(/[0-9]+(/PG_[0-9_]+(/[0-9]+)?)?)?)$'"

/* As in pg_rewind's filemap.c. */
#define IS_FETCHED                                                                                           \
    "path !~ '/pgsql_tmp|^pg_(stat_tmp|replslot|dynshmem|notify|serial|snapshots|subtrans)/"                 \
    "|^(postmaster[.](pid|opts)|backup_(label|manifest)|tablespace_map)$'"

static void add(struct inventory *inventory, const char *path, uint64_t bytes, bool is_directory)
{
    if (inventory->n == inventory->capacity) {
        inventory->capacity = 2 * inventory->capacity + 1024;
        struct item *items = realloc(inventory->items, inventory->capacity * sizeof *items);
        assert(items != NULL);
        inventory->items = items;
    }
    inventory->items[inventory->n++] =
        (struct item){allocate_copy(path, strlen(path) + 1), bytes, is_directory};
}

static int compare_items(const void *a, const void *b)
{
    return strcmp(((const struct item *)a)->path, ((const struct item *)b)->path);
}

static void sort(struct inventory *inventory)
{
    if (inventory->n > 0) {
        qsort(inventory->items, inventory->n, sizeof *inventory->items, compare_items);
    }
}

/* @parent is empty, or ends with a slash. */
static void add_tree(struct inventory *inventory, const char *directory, const char *parent)
{
    struct names names;
    (void)directory_list(TEXT("%s/%s", directory, parent), &names);
    for (size_t i = 0; i < names.n; i++) {
        struct stat status;
        const char *path = TEXT("%s%s", parent, names.list[i]);
        bool follows = strcmp(path, "pg_wal") == 0 || strcmp(parent, "pg_tblspc/") == 0;
        const char *full = TEXT("%s/%s", directory, path);
        if (strcmp(path, WORK_DIRECTORY) == 0 ||
            (follows ? stat(full, &status) : lstat(full, &status)) != 0) {
            continue;
        }
        add(inventory, path, (uint64_t)status.st_size, S_ISDIR(status.st_mode));
        if (S_ISDIR(status.st_mode)) {
            add_tree(inventory, directory, TEXT("%s/", path));
        }
    }
    names_release(&names);
}

void inventory_read(const char *directory, struct inventory *ret_inventory)
{
    *ret_inventory = (struct inventory){0};
    if (*directory != '\0') {
        add_tree(ret_inventory, directory, "");
        sort(ret_inventory);
    }
}

bool inventory_fetch(struct job *job, struct primary *primary, enum inventory_scope scope,
                     struct inventory *ret_inventory)
{
    PGresult *rows = primary_ask_rows(job, primary, NULL,
                                      scope == INVENTORY_REWIND ? TEXT(FILES_SQL, "true", IS_FETCHED)
                                                                : TEXT(FILES_SQL, HOLDS_DATABASES, "false"));
    *ret_inventory = (struct inventory){0};
    if (rows == NULL) {
        return false;
    }
    for (int i = 0; i < PQntuples(rows); i++) {
        add(ret_inventory, PQgetvalue(rows, i, 0), strtoull(PQgetvalue(rows, i, 1), NULL, 10),
            *PQgetvalue(rows, i, 2) == 't');
    }
    PQclear(rows);
    sort(ret_inventory);
    return true;
}

size_t inventory_seek(const struct inventory *inventory, const char *path)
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
    size_t at = inventory_seek(inventory, path);
    return at < inventory->n && strcmp(inventory->items[at].path, path) == 0 ? &inventory->items[at] : NULL;
}

void inventory_release(struct inventory *inventory)
{
    for (size_t i = 0; i < inventory->n; i++) {
        free(inventory->items[i].path);
    }
    free(inventory->items);
    *inventory = (struct inventory){0};
}
