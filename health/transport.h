/* What the kernel knows of a connection. A busy server answers late, but its host acknowledges packets at once. So this
 * tells a network that fails from an overload. */
#ifndef HEALTH_TRANSPORT_H
#define HEALTH_TRANSPORT_H

#include <stdbool.h>
#include <stdint.h>

/* All zeroes for a new connection. */
struct transport {
    bool is_sampled;
    uint32_t n_losses;
};

/* Has the TCP socket @fd lost packets since the last call, or does a round trip take @slow_ms? */
bool transport_is_failing(struct transport *transport, int fd, uint64_t slow_ms);

/* Are both of its ends on this host? */
bool transport_is_local(int fd);

#endif
