/* Keeps clients away from a server that cannot serve them, as the agent orders (process/direct.c).
 *
 * The server itself cannot do that. Its disk may be full, and a backend that waits for a hung disk takes no signal.
 * Terminating a backend that waits for a standby would also show its commit to other sessions. So the kernel refuses new
 * connections and resets the open ones, and PostgreSQL only sees clients that have gone.
 *
 * That takes CAP_NET_ADMIN. The barrier is a process of its own so that the agent, and the servers that it starts, need
 * no capability. It touches only sockets that it finds in /proc/PID/fd, and those that they have accepted, which limits
 * it to processes of its own user, and unprivileged ports on which nothing listens, which that user could take anyway.
 *
 * An order lasts until its connection, the postmaster or the barrier ends. Nothing is stored, so nothing can be left
 * behind. The kernel itself keeps the time of an order that lapses, and of the host's lease (table.h). */
#ifndef BARRIER_BARRIER_H
#define BARRIER_BARRIER_H

#include <stdint.h>
#include <sys/types.h>

#include "agent/routing/decision.h"

#define BARRIER_DIRECTORY "/run/pgregent-barrier"
#define BARRIER_SOCKET    BARRIER_DIRECTORY "/socket"
/* Its last failure, as a sentence. systemd removes the directory when the barrier ends. */
#define BARRIER_FAILURE BARRIER_DIRECTORY "/failure"

enum { BARRIER_HOSTS_MAX = 128 };

struct barrier_address {
    uint8_t is_ipv6;
    uint8_t bytes[16]; /* IPv4 has four, and then zeroes. */
};

/* One packet, which replaces the connection's earlier order. Under every order, the clients of both processes whose hosts
 * are silent are reset: the transaction of a dead client keeps its locks, and makes every switchover roll back. */
struct barrier_order {
    struct barrier_rules rules;
    pid_t postmaster, pooler; /* 0: none. */
    /* Of a server that is about to start. Such an order outlives its connection, until an order for that server replaces
     * it, or until something has listened there for LEASE_MS. */
    uint16_t coming_port;
    char role[64]; /* The controllers'. */
    /* The cluster's own hosts, which may still connect. */
    unsigned n_hosts;
    struct barrier_address hosts[BARRIER_HOSTS_MAX];
};

struct barrier_answer {
    int error; /* 0 or an errno. */
    bool is_closed;
};

/* Returns only if it cannot start, with an exit code. */
int barrier_main(void);

#endif
