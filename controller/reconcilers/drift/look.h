/* Reads the configuration of a cluster's nodes, all at the same time. It changes nothing. */
#ifndef DRIFT_LOOK_H
#define DRIFT_LOOK_H

#include "controller/core/core.h"
#include "controller/reconcilers/drift/parameters.h"

struct executor;

/* @cluster is borrowed for the call, and has no declaration yet. */
typedef void (*drift_look_cb)(void *ctx, struct cluster_snapshot *cluster);

/* Reads the primary and the candidates, and with @reads_all the other standbys too. @done is called once, within three
 * seconds, perhaps before this returns. */
void drift_look(struct executor *executor, const struct core *core, bool reads_all, drift_look_cb done,
                void *ctx);

#endif
