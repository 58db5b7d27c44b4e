/* What a deletion of a server's files must spare on this host: the files of every other server, and mounted disks.
 * The agent (agent/deletion/deletion.h) and the set-up commands both ask here before they delete a data directory. */
#ifndef CLUSTER_LIVE_DATA_H
#define CLUSTER_LIVE_DATA_H

#include <limits.h>

#include "base/names.h"
#include "base/problem.h"
#include "base/text.h"

/* No path in it leads through a link. */
struct live_data {
    char owner[PATH_MAX]; /* The data directory of the server whose files are to go. */
    struct names trees;   /* Everything in these is live. */
    struct names wal;     /* These may hold other things beside the WAL. */
};

/* Finds the servers that run, and Debian's clusters. That in @owner counts only if it runs. @owner may be "". */
void live_data_open(struct live_data *ret_live, const char *owner);
void live_data_release(struct live_data *live);

/* Does nothing for the owner, and for a directory that has no server. */
void live_data_add_server(struct live_data *live, const char *data);
void live_data_add_tree(struct live_data *live, const char *path);

/* Why @target must stay, as a sentence about it. NULL: it may be deleted. */
const char *live_data_find_conflict(const struct live_data *live, const char *target,
                                    char ret_why[PHRASE_SIZE]);

#define LIVE_DATA_PROBLEM(target, why)                                                                       \
    PROBLEM(.code = "deletion_refused", .message = PHRASE("%s is not deleted, because %s", (target), (why)), \
            .hint = "Move that elsewhere, or stop the server that uses it.")

/* Does PostgreSQL create an entry of this @name in pg_wal? */
bool live_data_is_wal_name(const char *name);

#endif
