/* What this controller sees of every node of every cluster, and what it makes of it.
 *
 * Each node has a kept connection, asked every detection.interval, a fresh login now and then, and a
 * connection that tests its storage. While all is well that is cheap. As soon as anything about one node looks
 * wrong, every node of its cluster is asked at once and again and again for some seconds: the standbys' view
 * decides (R12). Nodes do not wait for each other. The verdict is one controller's; what a majority and the
 * standbys make of it is the core's business. */
#ifndef HEALTH_HEALTH_H
#define HEALTH_HEALTH_H

#include <uv.h>

#include "cluster/observation.h"

struct health;

struct health_options {
    uv_loop_t *loop;
    const char *controller; /* Its name: the sessions are called "pgregent-probe/<controller>". */
    const char *passfile;   /* Empty: libpq's own. */
    const char *sslmode;
    bool requires_binding;
    uint64_t login_every_ms; /* While all is well: a login costs both sides milliseconds. 0: 30 s. */
    /* After each answer and each change of verdict, and about once per detection.interval where nothing
     * comes; at most about 20 times a second for each node. The observation is valid during the call. */
    void (*observed)(void *data, const struct observation *observation);
    void *data;
};

/* The options' texts are copied. Returns 0 or ERR_NOMEM. */
int health_new(const struct health_options *options, struct health **ret_health);

/* Watch these nodes of settings->cluster and no others. Those that were watched before, and are where they
 * were, keep their connections and history: call it whenever something might have changed. */
void health_watch(struct health *health, const struct settings *settings, const struct node_spec *nodes,
                  unsigned n_nodes);

/* Another controller's observation. If that one is the first to notice a failure, this one looks closely as well. */
void health_heed(struct health *health, const struct observation *report);

/* A switchover is about to stop this node; "": none. When its connection ends, it is suspect, and is spared logins for a
 * third of down_after at most. */
void health_expect_stop(struct health *health, const char *cluster_name, const char *node_name);

/* While another controller leads, an alert makes this one read from the nodes less often than that one. */
void health_set_follower(struct health *health, bool is_follower);

/* For how long the cluster has been at rest: no node has committed a write, reloaded, restarted, failed a login or changed
 * its verdict, and this controller has kept its role. Most of what a periodic look has found within that time still
 * holds, since it takes one of those to change the settings or the catalogs. */
uint64_t health_quiet_ms(const struct health *health, const char *cluster_name);
/* Ends the rest, for a change that the probes cannot see. */
void health_stir(struct health *health, const char *cluster_name);

void health_forget(struct health *health, const char *cluster);

/* @closed (may be NULL) is called when @health is gone. Its connections may close for
 * some turns of the loop more. */
void health_close(struct health *health, void (*closed)(void *data));

#endif
