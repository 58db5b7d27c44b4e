/* What runs beside each server in a world with `routes`: the agent's decision and the holder of the virtual address, which are
 * the code that ships, and models of the barrier and of PgBouncer. For hosts.c and routes.c. */
#ifndef SIM_HOSTS_H
#define SIM_HOSTS_H

#include "agent/routing/decision.h"
#include "tests/sim/world.h"
#include "vip/ownership.h"

enum { MESSAGES_MAX = 32, HUNG_MS = 3000, QUORUM_CHECK_MS = 1000, LATE_MS = 700, LATEST_MS = 4 * LATE_MS };

enum agent_state { AGENT_RUNS, AGENT_STOPPED, AGENT_STALLED, AGENT_STALLED_WITH_BARRIER };

struct message {
    uint64_t due_ms;
    unsigned from; /* A host. */
    union {
        struct leader_orders orders;
        struct peer_report report;
    };
};

/* agent/barrier/table.h */
struct kernel_table {
    struct barrier_rules rules; /* All zeroes: there is none. */
    uint32_t life;              /* Of the postmaster. */
    uint64_t ordered_ms, renewed_ms;
};

struct host {
    enum agent_state agent;
    uint64_t late_ms; /* Its messages arrive so late. */
    uint32_t session; /* The postmaster with which its agent has one. */
    struct routing routing;
    struct decision decision;
    struct kernel_table table;
    enum port_state gate;
    unsigned route;        /* Of PgBouncer. */
    unsigned n_unanswered; /* Decisions for which only the kernel there has run. */
    struct ownership address;
    uint64_t told[CONTROLLERS]; /* What each has last announced. */
    unsigned first, n;
    struct agent_config config;
    struct message messages[MESSAGES_MAX];
};

extern struct host sim_hosts[SERVERS_MAX];

/* Would a commit there be acknowledged now, without luck? */
bool host_can_commit(const struct world *world, unsigned at);
/* Does a controller or a standby make its server send data? */
bool host_is_asked(const struct world *world, unsigned at);
/* What the kernel does at PostgreSQL's port. */
enum barrier_action host_barrier(const struct world *world, unsigned at);
bool host_lease_has_ended(const struct world *world, unsigned at);

/* routes.c */
void routes_init(const struct world *world);
void routes_check(struct world *world);

#endif
