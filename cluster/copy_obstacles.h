/* What in a data directory would stop pg_rewind or pg_basebackup, with this node as their source or as their target. */
#ifndef CLUSTER_COPY_OBSTACLES_H
#define CLUSTER_COPY_OBSTACLES_H

#include <limits.h>
#include <stdint.h>

#include "base/names.h"
#include "base/problem.h"

enum obstacle_kind {
    OBSTACLE_UNREADABLE,
    OBSTACLE_UNWRITABLE,
    OBSTACLE_SPECIAL,     /* A socket, a pipe or a device. */
    OBSTACLE_LINK,        /* Other than pg_wal and those of tablespaces. */
    OBSTACLE_BROKEN_LINK, /* One of those. */
    OBSTACLE_LONG_NAME,
    OBSTACLE_KINDS_NR
};

struct obstacle_search {
    const char *data;
    /* The top-level names that a repair leaves where they are, so that they need only be readable. */
    const struct names *kept;
    /* A path for which this returns true is passed over. May be NULL. */
    bool (*ignores)(const char *path);
    uint64_t end_ms; /* clock_now_ms(). From then on it looks only at directories and links. */

    struct {
        unsigned n;
        char first[PATH_MAX];
    } found[OBSTACLE_KINDS_NR];
    uint64_t allocated_bytes; /* Of the data and the tablespaces, without the WAL. */
    bool is_partial;
};

/* As the effective user. Covers the WAL and the tablespaces, wherever they are. */
void obstacles_find(struct obstacle_search *search);

/* False: there is none of that kind. */
bool obstacles_describe(const struct obstacle_search *search, enum obstacle_kind kind,
                        struct kept_problem *ret_problem);

#endif
