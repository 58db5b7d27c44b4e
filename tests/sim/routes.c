#include <string.h>

#include "tests/sim/hosts.h"

/* What clients may expect of the hosts (docs/internals/architecture.md). They reach every host, whatever is cut between those. */

enum {
    /* The lease is the longest wait. An agent that has just started needs as long. */
    CLOSED_WITHIN_MS = LEASE_MS + REPORT_EVERY_MS,
    /* The controllers first have to agree that a standby admits no logins, and messages may be late. */
    ROUTE_WITHIN_MS = CLOSED_WITHIN_MS + LATEST_MS + 2 * REPORT_EVERY_MS,
};

static struct {
    uint64_t course, changed_ms;   /* Of the faults, the record and who can commit. */
    uint64_t idle_ms[SERVERS_MAX]; /* When each was last no working primary. */
} watched;

/* --- A client with libpq's rules, and target_session_attrs=read-write */

enum answer {
    ANSWER_NEXT,  /* A refusal, silence until connect_timeout, or a server that is read-only. */
    ANSWER_ERROR, /* Any error in the login. No other host is tried. */
    ANSWER_SESSION,
};

static enum answer log_in_at(const struct server *server)
{
    if (!server->up || server->paused || (server->deaf && !server->cannot_fork)) {
        return ANSWER_NEXT;
    }
    return server->deaf || server->crowded || server->loaded.closed ? ANSWER_ERROR
           : server->in_recovery || server->loaded.read_only        ? ANSWER_NEXT
                                                                    : ANSWER_SESSION;
}

static enum answer connect_directly(const struct world *world, unsigned at, unsigned *ret_server)
{
    *ret_server = at;
    return host_barrier(world, at) != BARRIER_ADMIT ? ANSWER_NEXT : log_in_at(&world->servers[at]);
}

/* PgBouncer admits a client before it has a connection to the server, and then keeps it waiting. */
static enum answer connect_pooled(const struct world *world, unsigned at, unsigned *ret_server)
{
    const struct host *host = &sim_hosts[at];
    *ret_server = host->route;
    if (host->gate != PORT_OPEN || world->servers[at].paused || host_lease_has_ended(world, at)) {
        return ANSWER_NEXT;
    }
    const bool is_cut = network_is_cut(world, HOST_OF(at), HOST_OF(host->route)) ||
                        network_is_cut(world, HOST_OF(host->route), HOST_OF(at));
    return is_cut ? ANSWER_ERROR : ANSWER_SESSION;
}

/* With every rotation of the list of @hosts. */
static void expect_route(struct world *world, unsigned primary, nodeset hosts, const char *route,
                         enum answer (*connect_at)(const struct world *, unsigned, unsigned *))
{
    const unsigned n = world->options.servers;
    for (unsigned first = 0; first < n; first++) {
        enum answer answer = ANSWER_NEXT;
        unsigned at = first, server = NOBODY;
        for (unsigned i = 0; i < n && answer == ANSWER_NEXT; i++) {
            at = (first + i) % n;
            answer = (hosts & NODE_BIT(at)) != 0 ? connect_at(world, at, &server) : ANSWER_NEXT;
        }
        if (answer != ANSWER_SESSION || server != primary) {
            check_failed(world, "A3: pg%u commits, but a %s client ends at pg%u with %s", primary + 1, route,
                         at + 1,
                         answer == ANSWER_NEXT    ? "no host left"
                         : answer == ANSWER_ERROR ? "an error"
                                                  : "another server");
        }
    }
}

/* --- The promises */

static bool is_in_charge(const struct world *world, unsigned at)
{
    return world->truth.adopted && !record_is_unsettled(&world->truth) && world->truth.primary == at;
}

/* The two limits of docs/reference/agent.md: an operator has returned to a replaced primary whose agent hangs; or the barrier
 * hangs, and nothing makes the server renew a lease that has ended. */
static bool is_left_closed(const struct world *world, unsigned at)
{
    const struct host *host = &sim_hosts[at];
    return host->agent != AGENT_RUNS &&
           ((host->decision.server.state == PORT_MISROUTED && host->table.rules.is_final) ||
            (host->agent == AGENT_STALLED_WITH_BARRIER && host_lease_has_ended(world, at) &&
             !host_is_asked(world, at)));
}

/* With `acks: 0` a primary that hears no leader cannot know that it still is one. */
static bool is_working(const struct world *world, unsigned at)
{
    return is_in_charge(world, at) && host_can_commit(world, at) && !world->servers[at].deaf &&
           !is_left_closed(world, at) &&
           (world->truth.settings.acks > 0 ||
            routing_is_fresh(sim_hosts[at].routing.controller_ms, world->now_ms));
}

/* Does its agent run, or its kernel stand in? Nobody looks after a node that was removed, or has no stamp yet. */
static bool is_guarded(const struct world *world, unsigned at)
{
    const bool is_watched =
        world->servers[at].paused ? sim_hosts[at].table.rules.has_lease : sim_hosts[at].agent == AGENT_RUNS;
    return is_watched && *world->truth.nodes[at].spec.name != '\0' &&
           world->servers[at].disk.file.stamp_epoch != 0;
}

static bool is_replaced(const struct world *world, unsigned at)
{
    const struct server *server = &world->servers[at];
    return world->truth.adopted && !record_is_unsettled(&world->truth) && world->truth.primary != at &&
           server->up && !server->in_recovery;
}

/* One that can still commit, after a forced failover or with `acks: 0`, may have no way to learn of its successor. */
static bool may_not_know(const struct world *world, unsigned at)
{
    return is_replaced(world, at) && !world->servers[at].paused &&
           (world->servers[at].given_up || host_can_commit(world, at) ||
            world->lists[world->servers[at].loaded.list].acks == 0);
}

/* Its ports stay open for readers while the leader, or else a majority, seems to have lost the primary too. */
static bool is_down_for(const struct world *world, unsigned at, unsigned primary)
{
    const struct routing *routing = &sim_hosts[at].routing;
    if (at == primary || world->servers[at].paused) {
        return false;
    }
    const bool is_claimed = peer_claims_primary(&routing->peers[primary - (primary > at)], world->now_ms);
    if (network_open(world, HOST_OF(at), HOST_OF(primary)) && (is_claimed || routing->local.is_streaming)) {
        return false;
    }
    unsigned n_heard = 1;
    for (unsigned i = 0; i < routing->n_peers; i++) {
        n_heard += routing_is_fresh(routing->peers[i].heard_ms, world->now_ms);
    }
    return routing_is_fresh(routing->leader_ms, world->now_ms)
               ? !routing->is_primary_up
               : 2 * n_heard > world->options.servers && !is_claimed;
}

static void check_closed(struct world *world, unsigned at)
{
    const struct host *host = &sim_hosts[at];
    const bool is_managed = host->routing.local.epoch != 0 && !host->routing.notes.is_paused;
    if (world->servers[at].paused && host->agent == AGENT_RUNS && is_managed && host->table.life != 0 &&
        host_barrier(world, at) != BARRIER_RESET) {
        check_failed(world, "A1: only the kernel of pg%u runs, and it keeps its clients", at + 1);
    }
    if (is_replaced(world, at) && is_working(world, world->truth.primary) && is_guarded(world, at) &&
        !may_not_know(world, at) && host_barrier(world, at) != BARRIER_RESET) {
        check_failed(world, "A1: pg%u was replaced, and keeps its clients", at + 1);
    }
}

static void check_clients(struct world *world, unsigned primary)
{
    nodeset direct = NODE_BIT(primary), pooled = 0;
    bool has_pooler = false;
    for (unsigned at = 0; at < world->options.servers; at++) {
        const struct host *host = &sim_hosts[at];
        if (is_guarded(world, at) && !may_not_know(world, at) && !is_down_for(world, at, primary)) {
            direct |= NODE_BIT(at);
            /* The old primary's agent may be the only one that this host hears of it from. */
            const bool is_misled = (may_not_know(world, host->route) || !is_guarded(world, host->route)) &&
                                   strcmp(host->routing.primary, sim_hosts[primary].config.node) != 0;
            /* Or it hears no claim to be the primary, and an operator may have promoted the server of its route. */
            const bool is_unadvised = host->route != primary && !is_guarded(world, host->route) &&
                                      routing_find_primary(&host->routing, world->now_ms) == NULL;
            pooled |= is_misled || is_unadvised ? 0 : NODE_BIT(at);
        }
        has_pooler |= at == primary && is_guarded(world, at) && host->route == primary;
    }
    world->marks.routes_checked++;
    expect_route(world, primary, direct, "direct", connect_directly);
    if (has_pooler) {
        expect_route(world, primary, pooled, "pooled", connect_pooled);
    }
}

/* A load balancer, and a client of the virtual address. */
static void check_one_address(struct world *world, unsigned primary)
{
    for (unsigned at = 0; at < world->options.servers; at++) {
        const struct host *host = &sim_hosts[at];
        if (host->agent == AGENT_RUNS && !world->servers[at].paused && !may_not_know(world, at) &&
            host->decision.checks.is_primary != (at == primary)) {
            check_failed(world, "A4: pg%u commits, but /primary %s on pg%u", primary + 1,
                         at == primary ? "fails" : "passes", at + 1);
        }
        const bool is_served = sim_hosts[primary].agent == AGENT_RUNS && sim_hosts[primary].gate == PORT_OPEN;
        if (is_served && !world->servers[at].paused && !may_not_know(world, at) &&
            ownership_holds(&host->address) != (at == primary) &&
            !network_is_lossy(world, HOST_OF(at), HOST_OF(primary)) &&
            network_open(world, HOST_OF(at), HOST_OF(primary))) {
            check_failed(world, "A5: pg%u commits, but pg%u %s the virtual address", primary + 1, at + 1,
                         at == primary ? "lacks" : "has");
        }
    }
}

void routes_init(const struct world *world)
{
    watched.course = 0;
    for (unsigned at = 0; at < SERVERS_MAX; at++) {
        watched.idle_ms[at] = world->now_ms;
    }
}

void routes_check(struct world *world)
{
    const unsigned primary = world->truth.primary % SERVERS_MAX;
    uint64_t course = (uint64_t)world->accidents * 1000003 + world->truth.version * 31 + world->raft.term + 1;
    for (unsigned at = 0; at < world->options.servers; at++) {
        const bool works = is_working(world, at);
        course = course * 1000003 + 4 * (uint64_t)world->servers[at].life + 2 * (uint64_t)works +
                 world->servers[at].up + 64 * sim_hosts[at].route;
        course = 2 * course + is_down_for(world, at, primary);
        watched.idle_ms[at] = works ? watched.idle_ms[at] : world->now_ms;
        if (world->now_ms - watched.idle_ms[at] > CLOSED_WITHIN_MS &&
            host_barrier(world, at) != BARRIER_ADMIT) {
            check_failed(world, "A2: pg%u commits, and its port is closed", at + 1);
        }
    }
    watched.changed_ms = course != watched.course ? world->now_ms : watched.changed_ms;
    watched.course = course;
    for (unsigned at = 0; at < world->options.servers; at++) {
        if (world->now_ms - watched.changed_ms > CLOSED_WITHIN_MS + sim_hosts[at].late_ms) {
            check_closed(world, at);
        }
    }
    if (world->now_ms - watched.changed_ms > ROUTE_WITHIN_MS && is_working(world, primary)) {
        if (!world->servers[primary].crowded) {
            check_clients(world, primary);
        }
        check_one_address(world, primary);
    }
}
