/* Could a cluster be taken care of? `pgregent check` and `apply` ask the leader. Each other controller looks for
 * itself, too: a server may let one of them in and not the next, and each has a passfile and hooks of its own. */
#ifndef DAEMON_PREFLIGHT_H
#define DAEMON_PREFLIGHT_H

#include <jansson.h>
#include <stdint.h>

#include "controller/act/executor/executor.h"
#include "controller/service/daemon/clusters.h"
#include "controller/service/daemon/peers.h"

struct preflights {
    /* Set by the owner, who leaves the rest zero. */
    uv_loop_t *loop;
    const struct membership *membership;
    const struct clusters *clusters;
    struct peers *peers;
    struct executor *executor;

    uint64_t next_id;
    struct preflight *running; /* Owned. */
};

/* Like executor_check(), from all controllers. */
void preflight_start(struct preflights *preflights, const struct spec *spec, executor_check_cb cb,
                     void *data);

/* The daemon stops: who still waits for the others gets what there is. */
void preflight_stop(struct preflights *preflights);

/* Messages of the others: "check" from the leader, "checked" to it. */
void preflight_take(struct preflights *preflights, uint32_t from_id, const char *kind, const json_t *json);

#endif
