/* A table of nftables that refuses new connections to a server:
 *
 *     table inet pgregent_barrier_N { flags owner; chain input { type filter hook input priority 10;
 *         iif lo accept
 *         ip saddr HOST accept
 *         ip daddr ADDRESS tcp dport PORT tcp flags & (syn | ack) == syn reject with tcp reset } }
 *
 * An order that only delays has `drop` in place of `reject`.
 *
 * The kernel removes it with the socket that owns it, and the reload of a firewall leaves it alone. The program nft could
 * not keep that socket open, and might have to be read from a disk that hangs. */
#ifndef BARRIER_TABLE_H
#define BARRIER_TABLE_H

#include "agent/barrier/sockets.h"

/* Returns 0 or an errno, and then @ret_table is -1. */
int table_create(const struct barrier_order *order, const struct listeners *listeners, int *ret_table);

/* @table may be -1. */
void table_remove(int table);

#endif
