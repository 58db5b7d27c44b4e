/* What this controller sees of every node of every cluster, and what it makes of it.
 *
 * Each node has a kept connection, asked every detection.interval, a fresh login now and then, and a
 * connection that tests its storage. While all is well that is cheap. As soon as anything about one node looks
 * wrong, every node of its cluster is asked at once and again and again for some seconds: the standbys' view
 * decides (R12). Nodes do not wait for each other. The verdict is one controller's; what a majority and the
 * standbys make of it is the core's business.
 *
 * A cluster is calm while no controller finds fault with any of its nodes. The controllers then take turns at the primary's
 * login and at the tests of storage (turns.h). If it is also at rest, most reads ask only for the pulse (probe.h). */
#ifndef HEALTH_HEALTH_H
#define HEALTH_HEALTH_H

#include <uv.h>

#include "cluster/observation.h"

struct health;

enum turn_kind { TURN_LOGIN, TURN_STORAGE, TURN_NR }; /* Controllers send each other these numbers. */

/* A probe that has succeeded, and that the other controllers need not repeat. */
struct turn {
    const char *cluster, *node;
    enum turn_kind kind;
    uint64_t age_ms; /* Since it began. */
};

struct health_options {
    uv_loop_t *loop;
    const char *controller; /* Its name: the sessions are called "pgregent-probe/<controller>". */
    const char *passfile;   /* Empty: libpq's own. */
    const char *sslmode;
    bool requires_binding;
    uint64_t login_every_ms; /* While all is well: a login costs both sides milliseconds. 0: 30 s. */
    /* After each answer and each change of verdict, and about once per detection.interval where nothing
     * comes; at most about 20 times a second for each node. The observation is valid during the call.
     * @is_repeat: the other controllers have this already, and it holds there until the next call. */
    void (*observed)(void *data, const struct observation *observation, bool is_repeat);
    void (*probed)(void *data, const struct turn *turn); /* For the others' health_hear_turn(). */
    void *data;
};

/* The options' texts are copied. Returns 0 or ERR_NOMEM. */
int health_new(const struct health_options *options, struct health **ret_health);

/* Watch these nodes of settings->cluster and no others. Those that were watched before, and are where they
 * were, keep their connections and history: call it whenever something might have changed. */
void health_watch(struct health *health, const struct settings *settings, const struct node_spec *nodes,
                  unsigned n_nodes);

/* Another controller's observation. Any fault in it ends the calm. If that one is the first to notice a failure and this one
 * @leads, it looks closely as well. */
void health_heed(struct health *health, const struct observation *report, bool leads);

void health_hear_turn(struct health *health, uint32_t self_id, uint32_t from_id, const struct turn *turn);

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
void health_end_rest(struct health *health, const char *cluster_name);

/* Whether all clusters are calm and have been at rest for some seconds. */
bool health_is_resting(const struct health *health);

void health_forget(struct health *health, const char *cluster);

/* @closed (may be NULL) is called when @health is gone. Its connections may close for
 * some turns of the loop more. */
void health_close(struct health *health, void (*closed)(void *data));

#endif
