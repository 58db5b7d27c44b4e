#include "health/transport.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>

bool transport_is_failing(struct transport *transport, int fd, uint64_t slow_ms)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) {
        return false;
    }
    /* A packet that is lost on its way here shows as a later one out of order. Linux counts those since 5.4. */
    const uint32_t n_losses = info.tcpi_total_retrans + info.tcpi_rcv_ooopack;
    const bool has_lost = transport->is_sampled && n_losses != transport->n_losses;
    *transport = (struct transport){.is_sampled = true, .n_losses = n_losses};
    return has_lost || info.tcpi_retransmits > 0 || info.tcpi_rtt / 1000 >= slow_ms;
}

bool transport_is_local(int fd)
{
    struct sockaddr_in6 own = {0}, peer = {0};
    socklen_t own_size = sizeof own, peer_size = sizeof peer;
    if (getsockname(fd, (struct sockaddr *)&own, &own_size) != 0 ||
        getpeername(fd, (struct sockaddr *)&peer, &peer_size) != 0) {
        return false;
    }
    own.sin6_port = peer.sin6_port; /* IPv4 has its port in the same place. */
    return memcmp(&own, &peer, sizeof own) == 0;
}
