/* The clusters of the log: a core for each, which is told everything that concerns it. */
#ifndef DAEMON_CLUSTERS_H
#define DAEMON_CLUSTERS_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include "controller/core/core.h"
#include "controller/service/api/feed.h"
#include "controller/service/config/config.h"
#include "controller/service/daemon/journal.h"
#include "controller/service/daemon/membership.h"

/* Of one group of controllers. Each takes its part of one loop, and of every snapshot of the log. */
enum { CLUSTERS_MAX = 32 };

struct format1;

struct clusters {
    /* Set by the owner, who leaves the rest zero. */
    const struct membership *membership;
    const struct config *config;
    struct journal journal;
    struct feed *feed; /* Events and counters for the API; may be NULL. */
    void *data;
    /* @core has taken in an event; @commands may be empty. Not called while the controller stops. */
    void (*obey)(void *data, const struct core *core, struct commands *commands);
    /* These are the nodes of the cluster from now on. */
    void (*watch)(void *data, const struct settings *settings, const struct node_spec *nodes,
                  unsigned n_nodes);
    /* The cluster's core is about to be freed. */
    void (*forget)(void *data, const char *cluster);

    unsigned n_cores;
    struct core **cores; /* Owned. */
    json_t *memos;       /* Owned; by cluster, then by name (memos.h). May be NULL. */
    uint32_t format;     /* Of the group, as applied here (formats.h); 0 counts as 1. */
    bool is_outdated;    /* The Raft log has something that this release cannot read. */

    uint64_t unkept_since_ms; /* Since then a snapshot is owed (machine_keep()); 0: none is. */
};

/* NULL where there is no such cluster. */
struct core *clusters_find(const struct clusters *clusters, const char *name);

/* Let a core know of something, and do what it commands. */
void clusters_feed(struct clusters *clusters, struct core *core, const struct event *event);

/* How many the log knows, but for those that were let go. */
unsigned clusters_count(const struct clusters *clusters);

/* Whether clients are waiting for a recovery of any cluster but @except, which may be NULL. Work that can wait then
 * should. A recovery that is blocked counts only for its first seconds. */
bool clusters_are_recovering(const struct clusters *clusters, const struct core *except);

/* A change of a cluster copies whole records, which are mostly unused room. This gives those pages back to the kernel. */
void clusters_trim(struct clusters *clusters);

/* One that the log does not know yet. */
struct core *clusters_add(struct clusters *clusters, const char *name);

/* The two halves of clusters_add(). In between, the caller gives @core the record it begins with. */
struct core *clusters_new_core(const char *name);
void clusters_take_in(struct clusters *clusters, struct core *core);

void clusters_drop(struct clusters *clusters, struct core *core);
void clusters_drop_all(struct clusters *clusters);

/* The cluster's replicated state while the group is at format 1. The core's record is then only a view of it. */
struct format1 *clusters_format1(struct core *core);

/* Probe the nodes that the record has now. */
void clusters_watch_nodes(struct clusters *clusters, const struct core *core);

/* All of them, of what has changed. */
void clusters_tell_configuration(struct clusters *clusters);
void clusters_tell_members(struct clusters *clusters);
void clusters_tell_role(struct clusters *clusters);

#endif
