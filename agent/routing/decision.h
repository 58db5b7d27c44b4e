/* Which of this host's ports admit clients. No I/O and no clock, so the simulator runs it as it ships.
 *
 * The rule: a port that cannot serve a client sends it on. A client tries its next host after a refused connection, but
 * not after an error, and not while an open connection is silent. So a port closes if it cannot serve and another host
 * may do better. Closing needs fresh evidence, and so does opening: in doubt a port stays as it is.
 *
 * A wrong order misroutes clients but loses no commit, because an old primary cannot acknowledge one. */
#ifndef ROUTING_DECISION_H
#define ROUTING_DECISION_H

#include "agent/routing/evidence.h"
#include "vip/message.h"

/* --- What the host's own programs show */

struct pooler_facts {
    bool is_guarded; /* Otherwise the rest is zero, and it is taken to work. */
    bool is_listening;
    const char *route;      /* "HOST PORT" of the write pools; "" if unknown. */
    const char *file_route; /* The same by its file, which it may not have loaded yet. */
    bool is_unreachable;    /* The last attempt to connect to @route failed. */
    bool is_hook_running;
    bool has_lost_controller; /* That of this host, which would run the hook. */
    bool holds_no_client; /* It is known not to be paused, so its clients fail while it waits for the hook. */
};

struct vip_facts {
    bool is_configured, leads_to_pooler;
    bool is_possible, holds, is_pooler_stopped; /* By pgregent-vip. */
};

struct host_facts {
    bool has_standby_signal; /* The sample may be from before a restart, or have failed. */
    struct pooler_facts pooler;
    struct vip_facts vip;
};

/* --- The orders */

enum port_state {
    PORT_UNCONFIRMED, /* Since the boot. PgBouncer may not start, but nothing is closed. */
    PORT_OPEN,
    PORT_MISROUTED, /* Another server is the primary. */
    PORT_CUT_OFF,   /* Its server cannot commit, or cannot be reached from here. */
    PORT_UNFIT,     /* A standby that admits no further client. */
};

enum { PORT_REASON_SIZE = 200 };

struct port {
    enum port_state state;
    char reason[PORT_REASON_SIZE]; /* Unless it is open. */
    /* Private. */
    enum port_state doubt; /* What the evidence has said since @doubt_ms. */
    uint64_t doubt_ms;
};

static inline bool port_is_closed(const struct port *port)
{
    return port->state > PORT_OPEN;
}

/* What the kernel does with the clients of PostgreSQL. */
enum barrier_action {
    BARRIER_ADMIT,
    BARRIER_REFUSE, /* New connections are refused. */
    BARRIER_RESET,  /* That, and the open ones are reset. */
};

struct barrier_rules {
    enum barrier_action action;
    bool
        is_final; /* It holds until the postmaster ends. Any other lapses LEASE_MS after it was last given. */
    bool has_lease; /* Both ports reset their clients once no program of the host has run for LEASE_MS. */
};

/* Which health checks pass, before the limits and tags of a request. */
struct balancer_checks {
    bool is_primary, is_replica, is_ready_standby;
};

/* All zeroes at the start. The caller may set the state of @pooler then. */
struct decision {
    struct port server, pooler;
    struct barrier_rules barrier;
    struct balancer_checks checks;
    struct vip_request vip;
    struct vip_standing vip_standing;
    const char *replaced; /* The node at @former_route, while PgBouncer's connections to it must be closed. */
    char former_route[PEER_ADDRESS_SIZE];
    bool wants_sample; /* Sooner than REPORT_EVERY_MS. */
    bool wants_login;  /* A new session is to be tried every LOGIN_EVERY_MS. */

    /* Private. */
    char route[PEER_ADDRESS_SIZE];
    uint64_t replaced_ms; /* Since when @former_route is known to have a successor. */
    struct vip_times {    /* When each was last true. */
        uint64_t served_ms, useful_ms, unclaimed_ms, unopposed_ms, occupied_ms;
    } vip_times;
};

/* Call it every DECIDE_EVERY_MS, and as often as you like in between. */
void decide(struct decision *decision, const struct routing *routing, const struct host_facts *facts,
            uint64_t now_ms);

/* Does the decision depend on pooler_facts.is_unreachable? */
bool decision_needs_probe(const struct routing *routing, const char *route);

/* virtual_address.c: the last step of decide(). */
void decide_vip(struct decision *decision, const struct routing *routing, const struct host_facts *host,
                uint64_t now_ms);

#endif
