/* When this host takes the address and lets go of it. No I/O and no clock.
 *
 * A connection cannot move to another host, so a client that is half logged in would get a reset. Before the address
 * leaves, or a program behind it stops, its port is therefore closed: the host ignores new connections, whose clients
 * repeat their SYN after a second. The logins under way finish meanwhile. */
#ifndef VIP_OWNERSHIP_H
#define VIP_OWNERSHIP_H

#include "vip/message.h"

enum {
    VIP_ORDER_MS = 3000, /* An order is good for so long, which outlasts a restart of the agent. */
    VIP_DRAIN_MS = 800,  /* Ends before the first repeated SYN. */
    VIP_PAUSE_MS = 2000, /* By then the agent has seen that the program is down. */
    VIP_PROBE_MS = 250,  /* Without an answer for so long, the address is vacant. */
    VIP_RIVAL_MS = 8000, /* A former holder has let go by then, also one that is cut off. */
    VIP_STALL_MS = 1500, /* Without an order for so long, a failover may have been missed. */
    VIP_DOUBT_MS = 5000, /* By then the agent has learnt of it. */
};

enum ownership_state { OWNERSHIP_FREE, OWNERSHIP_PROBING, OWNERSHIP_HELD, OWNERSHIP_LEAVING };

/* All zeroes is a host without the address. */
struct ownership {
    enum ownership_state state;
    uint64_t since_ms;
    struct vip_request request;       /* The last order. */
    uint64_t paused_ms[VIP_PORTS_NR]; /* 0: not paused. */
    uint64_t closed_ms[VIP_PORTS_NR]; /* Since when; 0: it is open. */
    uint64_t rival_ms;                /* When another machine last used the address. */
    uint64_t pooler_stopped_ms;       /* When PgBouncer's unit last announced a stop. */
    uint64_t stalled_ms;              /* When the orders were last interrupted, as by a frozen host. */
};

struct ownership_facts {
    bool is_possible; /* This host can hold the address. */
    bool is_ending;   /* So is the process. */
    bool is_missing;  /* The kernel has just been found without the address. */
    bool has_connections[VIP_PORTS_NR];
    unsigned jitter_ms; /* Keeps two hosts that probe from taking the address together again and again. */
};

void ownership_hear(struct ownership *ownership, const struct vip_request *request);
void ownership_step(struct ownership *ownership, const struct ownership_facts *facts, uint64_t now_ms);

bool ownership_holds(const struct ownership *ownership);
/* Is it too early to announce the address, because another host may have it? */
bool ownership_is_probing(const struct ownership *ownership, uint64_t now_ms);
bool ownership_is_drained(const struct ownership *ownership, const struct ownership_facts *facts,
                          enum vip_port port, uint64_t now_ms);
bool ownership_is_pooler_stopped(const struct ownership *ownership, uint64_t now_ms);
/* Does another machine use the address although any former holder must have let go? */
bool ownership_is_contested(const struct ownership *ownership, uint64_t now_ms);

#endif
