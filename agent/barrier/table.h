/* A table of nftables that carries out one order:
 *
 *     table inet pgregent_barrier_N { flags owner
 *         set leases { timeout 5s; elements = { HOST, ORDER } }
 *         chain output { type filter hook output priority -500
 *             oif lo udp sport RENEWALS  FIRST_BYTE == LEASE  update @leases { LEASE } drop
 *             tcp sport PORT tcp flags psh update @leases { HOST } }
 *         chain input { type filter hook input priority 10
 *             iif lo accept
 *             ip saddr CLUSTER_HOST accept
 *             ip daddr ADDRESS tcp dport PORT  HOST != @leases  reject with tcp reset
 *             ip daddr ADDRESS tcp dport PORT tcp flags & (syn | ack) == syn  ORDER @leases  reject with tcp reset } }
 *
 * The host's lease is renewed by the barrier, and by any data that PostgreSQL or PgBouncer sends. So it runs out only when
 * none of them works, and the kernel then answers even a keepalive with a reset. A final order needs no lease.
 *
 * The kernel removes the table with the socket that owns it, and the reload of a firewall leaves it alone. The program nft
 * could not keep that socket open, and might have to be read from a disk that hangs. */
#ifndef BARRIER_TABLE_H
#define BARRIER_TABLE_H

#include "agent/barrier/sockets.h"

enum lease { LEASE_OF_HOST = 1, LEASE_OF_ORDER };

/* All zeroes: there is none. */
struct table {
    bool exists;
    int owner, renewals; /* Sockets. */
};

/* These return 0 or an errno. */
int table_create(const struct barrier_order *order, const struct listeners *server,
                 const struct listeners *pooler, struct table *ret_table);
int table_renew(const struct table *table, enum lease lease);

void table_remove(struct table *table);

#endif
