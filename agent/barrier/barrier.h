/* Keeps clients away from a primary that cannot serve them, for as long as the agent asks (process/direct.c).
 *
 * The server itself cannot do that. Its disk may be full, and a backend that waits for a hung disk takes no signal.
 * Terminating a backend that waits for a standby would also show its commit to other sessions. So the kernel refuses new
 * connections and resets the open ones, and PostgreSQL only sees clients that have gone.
 *
 * That takes CAP_NET_ADMIN. The barrier is a process of its own so that the agent, and the servers that it starts, need
 * no capability. It touches only sockets that it finds in /proc/PID/fd, and those that they have accepted, which limits
 * it to processes of its own user.
 *
 * An order lasts until its connection, the postmaster or the barrier ends. Nothing is stored, so nothing can be left
 * behind. */
#ifndef BARRIER_BARRIER_H
#define BARRIER_BARRIER_H

#include <stdint.h>
#include <sys/types.h>

#define BARRIER_SOCKET "/run/pgregent-barrier/socket"
/* Its last failure, as a sentence. systemd removes the directory when the barrier ends. */
#define BARRIER_FAILURE "/run/pgregent-barrier/failure"

enum { BARRIER_HOSTS_MAX = 128 };

struct barrier_address {
    uint8_t is_ipv6;
    uint8_t bytes[16]; /* IPv4 has four, and then zeroes. */
};

/* One packet, which replaces the connection's earlier order. The answer is an int: 0 or an errno. */
struct barrier_order {
    pid_t postmaster;
    /* New connections get no answer, so that the client's kernel tries again, and open ones stay. */
    uint8_t only_delays;
    /* The clients of both processes whose hosts are silent are reset, once. This ends the connection without an answer. */
    uint8_t only_silent;
    pid_t pooler;  /* Its new connections are treated like the server's. 0: none. */
    char role[64]; /* The controllers'. */
    /* The cluster's own hosts, which may still connect. */
    unsigned n_hosts;
    struct barrier_address hosts[BARRIER_HOSTS_MAX];
};

/* Returns only if it cannot start, with an exit code. */
int barrier_main(void);

#endif
