/* The files and directories of a server, by their paths in its data directory. */
#ifndef AGENT_INVENTORY_H
#define AGENT_INVENTORY_H

#include "agent/worker/primary.h"

struct item {
    char *path; /* "pg_tblspc/16384/PG_18_202506291/5/16385" */
    uint64_t bytes;
    bool is_directory;
};

struct inventory {
    size_t n, capacity;
    struct item *items; /* Sorted by path. */
};

/* Follows the links to the WAL and to tablespaces, and no others. Leaves out WORK_DIRECTORY, and the contents of
 * a directory that cannot be read. */
void inventory_read(const char *directory, struct inventory *ret_inventory);

enum inventory_scope {
    INVENTORY_DATABASES,
    INVENTORY_REWIND, /* All that pg_rewind lists. Fails if a file that it may fetch cannot be opened. */
};

/* The primary's. False: see primary->error. */
bool inventory_fetch(struct job *job, struct primary *primary, enum inventory_scope scope,
                     struct inventory *ret_inventory);

/* The index of the first item that is not before @path. Those that begin with @path follow from there. */
size_t inventory_seek(const struct inventory *inventory, const char *path);

/* NULL if there is none. */
const struct item *inventory_find(const struct inventory *inventory, const char *path);

void inventory_release(struct inventory *inventory);

#endif
