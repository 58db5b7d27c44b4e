/* A server's TCP sockets, as the kernel and /proc show them. The server need not answer. */
#ifndef BARRIER_SOCKETS_H
#define BARRIER_SOCKETS_H

#include "agent/barrier/barrier.h"

enum { LISTENERS_MAX = 64 }; /* PostgreSQL's MAXLISTEN. */

struct listeners {
    unsigned n;
    struct listener {
        struct barrier_address address; /* All zeroes: any of its family. */
        uint16_t port;                  /* In network order. */
    } list[LISTENERS_MAX];
};

/* The client's port in the title of a backend. 0 for any other process, and for the sessions that stay: replication,
 * those on the Unix socket, and those of @own_role and of the two privileged roles from `init`. */
uint16_t sockets_parse_client(const char *title, const char *own_role);

/* These return 0 or an errno. Connections from a loopback address stay too, and those of subscriptions count as
 * clients. */
int sockets_add_listeners(pid_t owner, struct listeners *listeners);
int sockets_reset_clients(pid_t postmaster, const char *own_role);

/* Does nothing listen on @port, at any address? */
bool sockets_is_free(uint16_t port);

/* Resets the connections to the listeners of these processes whose peer has stopped acknowledging. Either may be 0. */
int sockets_reset_silent(pid_t postmaster, pid_t pooler);

#endif
