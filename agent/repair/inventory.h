/* The databases of a server and the files of their relations, in four bytes for each relation. */
#ifndef AGENT_INVENTORY_H
#define AGENT_INVENTORY_H

#include "agent/server/primary.h"

/* base, a tablespace's directory of this version, or a database's in one of them. */
struct item {
    char *path;       /* "pg_tblspc/16384/PG_18_202506291/5" */
    uint64_t bytes;   /* Of the files directly in it. */
    bool has_version; /* The file PG_VERSION. */
    size_t n_files;
    uint32_t *files; /* The names that are numbers, sorted. */
};

struct inventory {
    size_t n;
    struct item *items; /* Sorted by path. */
};

/* Any file or directory, by its path in the data directory. */
struct entry {
    const char *path;
    uint64_t bytes;
    bool is_directory;
};
typedef void (*entry_cb)(void *data, const struct entry *entry);

/* Follows the links to the WAL and to tablespaces, and no others. Leaves out WORK_DIRECTORY, and the contents of
 * a directory that cannot be read. */
void inventory_walk(const char *directory, entry_cb on_entry, void *data);
void inventory_read(const char *directory, struct inventory *ret_inventory);

/* The primary's. With @on_entry, which may be NULL, it reports all that pg_rewind lists except WAL segments, and fails if
 * pg_rewind could not open a file. False: see primary->error. */
bool inventory_fetch(struct job *job, struct primary *primary, entry_cb on_entry, void *data,
                     struct inventory *ret_inventory);

/* NULL if there is none. */
const struct item *inventory_find(const struct inventory *inventory, const char *path);

/* @item may be NULL. */
bool inventory_has_file(const struct item *item, uint32_t file);

/* The bytes of the databases whose paths begin with @prefix. */
uint64_t inventory_measure(const struct inventory *inventory, const char *prefix);

void inventory_release(struct inventory *inventory);

#endif
