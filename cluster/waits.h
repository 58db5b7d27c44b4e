/* The waits that decide how long an outage lasts and have no setting of their own. docs/reference/timeouts.md lists them by event. */
#ifndef CLUSTER_WAITS_H
#define CLUSTER_WAITS_H

#include "cluster/spec.h"

enum {
    /* Under bulk I/O a wait may last so many times as long. One fsync can wait for everything that the checkpoint has
     * queued, and SQL shows no progress meanwhile. */
    WAIT_LOADED_FACTOR = 12,
};

/* The longest that one silence lasts before the node is plainly down: down_after, and the login that is under way. */
static inline uint64_t wait_silence_ms(const struct settings *settings)
{
    return settings->down_after_ms + settings->probe_timeout_ms;
}

/* How long logins may be lost to the network. No single silence reaches it. */
static inline uint64_t wait_network_ms(const struct settings *settings)
{
    return 2 * wait_silence_ms(settings);
}

/* When a wait for storage is reported. */
static inline uint64_t wait_storage_notice_ms(const struct settings *settings)
{
    const uint64_t half_ms = settings->storage_hung_after_ms / 2;
    return 2 * settings->probe_timeout_ms < half_ms ? 2 * settings->probe_timeout_ms : half_ms;
}

/* How long commits lack their standbys before a step that keeps them synchronous: a failover, or standbys in the
 * primary's site. Only commits without a standby take all of degrade_after. */
static inline uint64_t wait_rearrange_ms(const struct settings *settings)
{
    const uint64_t part_ms = settings->degrade_after_ms / 6, least_ms = wait_network_ms(settings);
    const uint64_t wait_ms = part_ms > least_ms ? part_ms : least_ms;
    return wait_ms < settings->degrade_after_ms ? wait_ms : settings->degrade_after_ms;
}

/* What a primary gets for each reason to doubt that a failover would help. */
static inline uint64_t wait_doubt_ms(const struct settings *settings)
{
    return settings->cooldown_ms / 10;
}

/* For a primary whose host has not booted with the others. A failover is safe then, and only costs a rewind. */
static inline uint64_t wait_boot_ms(const struct settings *settings)
{
    return settings->cooldown_ms / 15;
}

/* Replaces wait_doubt_ms() if its host acknowledges no packet. A query does not cause that, so it will not move with the clients. */
static inline uint64_t wait_lost_host_ms(const struct settings *settings)
{
    return settings->cooldown_ms / 60;
}

#endif
