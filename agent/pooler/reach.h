/* Whether a TCP port accepts connections. The kernel does so also for a process that hangs, so an attempt waits
 * until that closes its side. PostgreSQL logs nothing about one that is closed without a word. */
#ifndef AGENT_REACH_H
#define AGENT_REACH_H

#include "agent/routing/evidence.h"
#include "base/resolve.h"

enum { HUNG_ATTEMPTS = 3 }; /* A busy server may miss one. */

/* All zeroes, with @loop set, is ready. */
struct reach {
    uv_loop_t *loop;
    bool has_failed;       /* The last attempt, or HUNG_ATTEMPTS that only the kernel accepted. */
    unsigned n_silent;     /* The last attempts in a row that were not even refused. */
    unsigned n_unanswered; /* The same, with those that only the kernel accepted. */
    struct sockaddr_in6 silent_address; /* Of the last of those. It can be a sockaddr_in. */
    char server[PEER_ADDRESS_SIZE];     /* Which all that is about. */

    /* Private. */
    enum { REACH_IDLE, REACH_RESOLVING, REACH_CONNECTING, REACH_AWAITING, REACH_CLOSING } state;
    uint64_t begun_ms;
    unsigned n_failures; /* A name may have several addresses. They take turns. */
    struct resolve resolve;
    struct sockaddr_in6 address;
    uv_tcp_t socket;
    uv_connect_t connect;
};

/* Call it several times a second. It tries @server, "HOST PORT", once a second; "" stops that. */
void reach_tick(struct reach *reach, const char *server);

#endif
