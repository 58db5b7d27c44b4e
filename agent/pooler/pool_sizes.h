/* Divides a server's connections among the pools of all hosts. No I/O and no clock.
 *
 * PgBouncer has no limit for the sum of its pools, and only default_pool_size changes without a reload. So the agents
 * tell each other what their pools use, and each sets the largest size at which the sum fits. */
#ifndef AGENT_POOL_SIZES_H
#define AGENT_POOL_SIZES_H

#include <stddef.h>

#include "cluster/pool_settings.h"

/* One role on one entry of one PgBouncer. */
struct pool_use {
    long clients, waiting; /* The first includes the second. */
    long held;             /* Server connections. */
    bool is_on_primary;    /* The others count as if they shared one standby. */
    bool is_remote;        /* Of another host. */
};

struct pool_plan {
    long size;
    /* A pool that is busy keeps its connections whatever its size. Those with more than this have to be renewed, so
     * that the others get their share. 0: none. */
    long drains_above;
    bool is_crowded;         /* Idle connections should close soon. */
    bool has_too_many_pools; /* Not even one connection for each would fit. */
    bool is_overfull;        /* So many have one that idle connections should close at once. */
};

/* The primary has @n_others sessions besides these pools. */
struct pool_plan pool_sizes_plan(const struct pool_use *uses, size_t n, const struct pool_settings *settings,
                                 long n_others);

#endif
