/* Whether this host's PgBouncer, and its server, may admit clients. No I/O and no clock.
 *
 * A client with a list of hosts moves on when a port is closed, but not after a login or an error. So a pooler that
 * leads to the wrong server, or cannot get to the right one, has to close. The rules are in docs/reference/agent.md. Closing
 * needs fresh evidence, and so does opening: in doubt the pooler stays as it is. */
#ifndef AGENT_GUARD_H
#define AGENT_GUARD_H

#include "agent/health/routing.h"

enum guard_state {
    GUARD_UNCONFIRMED, /* Since the boot. It may not start, but is not ended. */
    GUARD_OPEN,
    GUARD_MISROUTED, /* Another server is the primary. */
    GUARD_CUT_OFF,   /* Its server cannot commit, or cannot be reached from here. */
};

enum { GUARD_REASON_SIZE = 200 };

struct guard {
    enum guard_state state;
    char reason[GUARD_REASON_SIZE]; /* Unless it is open. */
    /* Private. */
    enum guard_state doubt; /* What the evidence has said since @doubt_ms. */
    uint64_t doubt_ms;
};

struct guard_facts {
    const char *route;   /* "HOST PORT" of the write pools; "" if unknown. */
    bool is_unreachable; /* The last attempt to connect there failed. */
    bool is_hook_running;
    bool has_lost_controller; /* That of this host, which would run the hook. */
    bool holds_no_client; /* It is known not to be paused, so its clients fail while it waits for the hook. */
    uint64_t awake_ms;    /* When the agent started, or last came out of a stall. */
};

/* Does the verdict depend on a connection to the route's server? */
bool guard_needs_probe(const struct routing *routing, const char *route);

/* Is there fresh evidence that the primary is another server than the one at @route? */
bool guard_is_misrouted(const struct routing *routing, const char *route, uint64_t now_ms);

void guard_judge(struct guard *guard, const struct routing *routing, const struct guard_facts *facts,
                 uint64_t now_ms);

/* The same for the clients of the local server. It is judged like a pooler that leads to it, but waits for no hook. A
 * standby is always open: it tells clients by itself that it is read-only. */
void guard_judge_server(struct guard *guard, const struct routing *routing, uint64_t awake_ms,
                        uint64_t now_ms);

/* All zeroes at first. */
struct delay {
    bool could_commit; /* A new primary that has yet to get a standby was not cut off. */
    uint64_t since_ms;
};

/* Must new connections wait for the verdict on a primary that may just have been cut off? A driver's query timeout
 * cancels through a new connection, and PostgreSQL would then report a commit as done that no standby has. */
bool guard_judge_delay(struct delay *delay, const struct routing *routing, bool is_out_of_reach,
                       uint64_t now_ms);

/* Follows the write pools' route, to tell which server they have left. All zeroes at first. */
struct departure {
    char route[PEER_ADDRESS_SIZE], former[PEER_ADDRESS_SIZE];
    uint64_t replaced_ms; /* Since when @former is known to have a successor; 0: it is not. */
};

/* The name of the node at @departure->former while PgBouncer's connections to it have to be closed; otherwise NULL. It
 * needs no word from that host, where neither the agent nor the barrier may work. */
const char *guard_find_replaced(struct departure *departure, const struct routing *routing, const char *route,
                                uint64_t now_ms);

#endif
