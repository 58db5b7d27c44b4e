#include <string.h>

#include "tests/sim/world.h"

/* What goes wrong with hosts, disks and the network, and how it is mended. */

static bool change(bool *flag, bool to)
{
    bool differs = *flag != to;
    *flag = to;
    return differs;
}

bool fault_freeze_host(struct world *world, unsigned at)
{
    world->servers[at].fenced = 0; /* Taken for dead, it may be started as the way back (R6). */
    return change(&world->servers[at].paused, true);
}

bool fault_thaw_host(struct world *world, unsigned at)
{
    return change(&world->servers[at].paused, false);
}

bool fault_spoil_disk(struct world *world, unsigned at, unsigned storage)
{
    struct server *server = &world->servers[at];
    if (server->storage != STORAGE_GOOD) {
        return false;
    }
    server->storage = (enum storage)storage;
    if (storage == STORAGE_FAILING) { /* PostgreSQL gives up when it cannot tell what is on disk. */
        (void)postgres_stop(world, at);
    }
    return true;
}

bool fault_mend_disk(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    bool was_spoilt = server->storage != STORAGE_GOOD;
    server->storage = STORAGE_GOOD;
    return was_spoilt;
}

bool fault_impair(struct world *world, unsigned at, unsigned number)
{
    struct server *server = &world->servers[at];
    bool was_sound = server->impairment == IMPAIRMENT_NONE;
    server->impairment = was_sound ? IMPAIRMENT_SLOW + number % IMPAIRMENT_NO_DATA : server->impairment;
    return was_sound;
}

bool fault_unimpair(struct world *world, unsigned at)
{
    bool was_impaired = world->servers[at].impairment != IMPAIRMENT_NONE;
    world->servers[at].impairment = IMPAIRMENT_NONE;
    return was_impaired;
}

bool fault_stop_postmaster(struct world *world, unsigned at)
{
    world->servers[at].fenced = 0; /* Likewise. */
    world->servers[at].cannot_fork &= world->servers[at].deaf;
    return world->servers[at].up && change(&world->servers[at].deaf, true);
}

bool fault_exhaust_processes(struct world *world, unsigned at)
{
    return fault_stop_postmaster(world, at) && change(&world->servers[at].cannot_fork, true);
}

/* What it was told meanwhile it does now. */
bool fault_continue_postmaster(struct world *world, unsigned at)
{
    return change(&world->servers[at].deaf, false) && postgres_reload(&world->servers[at]);
}

bool fault_take_connections(struct world *world, unsigned at)
{
    return world->servers[at].up && change(&world->servers[at].crowded, true);
}

bool fault_free_connections(struct world *world, unsigned at)
{
    return change(&world->servers[at].crowded, false);
}

bool fault_slow_replay(struct world *world, unsigned at)
{
    return change(&world->servers[at].replays_slowly, true);
}

bool fault_quicken_replay(struct world *world, unsigned at)
{
    return change(&world->servers[at].replays_slowly, false);
}

bool fault_pause_replay(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    return server->up && server->in_recovery && change(&server->replay_paused, true);
}

bool fault_resume_replay(struct world *world, unsigned at)
{
    return change(&world->servers[at].replay_paused, false);
}

bool fault_hold_promotion(struct world *world, unsigned at)
{
    return change(&world->servers[at].held, true);
}

bool fault_release_promotion(struct world *world, unsigned at)
{
    return change(&world->servers[at].held, false);
}

bool fault_break_hook(struct world *world, unsigned event)
{
    bool works = (world->broken >> event & 1) == 0;
    world->broken |= 1U << event;
    return works;
}

bool fault_mend_hook(struct world *world, unsigned event)
{
    bool works = (world->broken >> event & 1) == 0;
    world->broken &= ~(1U << event);
    return !works;
}

/* --- The network. */

bool fault_cut(struct world *world, unsigned from, unsigned to)
{
    if (from == to || network_is_cut(world, from, to)) {
        return false;
    }
    world->cut[from] |= (uint16_t)(1U << to);
    if (from < CONTROLLERS && to >= CONTROLLERS) {
        executor_lose_sight(world, from, to - CONTROLLERS);
    } else if (to < CONTROLLERS && from >= CONTROLLERS) {
        executor_lose_sight(world, to, from - CONTROLLERS);
    }
    return true;
}

bool fault_split(struct world *world, unsigned a, unsigned b)
{
    bool changed = false;
    for (unsigned other = 0; other < CONTROLLERS + world->options.servers; other++) {
        if (other != a && other != b) {
            changed |= fault_cut(world, a, other);
            changed |= fault_cut(world, other, a);
            changed |= fault_cut(world, b, other);
            changed |= fault_cut(world, other, b);
        }
    }
    return changed;
}

bool fault_isolate(struct world *world, unsigned host)
{
    return fault_split(world, host, host);
}

bool fault_spoil_link(struct world *world, unsigned a, unsigned b)
{
    if (a == b || network_is_lossy(world, a, b)) {
        return false;
    }
    world->lossy[a] |= (uint16_t)(1U << b);
    world->lossy[b] |= (uint16_t)(1U << a);
    return true;
}

bool fault_spoil_network(struct world *world, unsigned host)
{
    bool changed = false;
    for (unsigned other = 0; other < CONTROLLERS + world->options.servers; other++) {
        changed |= fault_spoil_link(world, host, other);
    }
    return changed;
}

bool fault_connect_host(struct world *world, unsigned host)
{
    bool changed = world->cut[host] != 0 || world->lossy[host] != 0;
    world->cut[host] = world->lossy[host] = 0;
    for (unsigned other = 0; other < HOSTS; other++) {
        changed |= network_is_cut(world, other, host);
        world->cut[other] &= (uint16_t) ~(1U << host);
        world->lossy[other] &= (uint16_t) ~(1U << host);
    }
    return changed;
}

bool fault_mend_host(struct world *world, unsigned host)
{
    bool changed = fault_connect_host(world, host);
    if (host < CONTROLLERS) {
        return controller_resume(world, host) || controller_start(world, host) || changed;
    }
    unsigned at = host - CONTROLLERS;
    changed |= fault_thaw_host(world, at);
    changed |= fault_mend_disk(world, at);
    changed |= fault_unimpair(world, at);
    changed |= fault_continue_postmaster(world, at);
    changed |= fault_free_connections(world, at);
    changed |= fault_resume_replay(world, at);
    changed |= fault_quicken_replay(world, at);
    changed |= fault_release_promotion(world, at);
    changed |= agent_end_stop(world, at);
    /* In the end it is up to the agents, which shows whether the core has them start enough. */
    bool is_left_down = world->servers[at].stopped || (world->is_healed && world->options.agents != 0);
    return (!is_left_down && postgres_start(world, at)) || changed;
}

void fault_lose(struct world *world, unsigned at, enum fate fate)
{
    unsigned end;
    trace(world, "--- pg%u is lost for good", at + 1);
    world->gone |= NODE_BIT(at);
    switch (fate) {
    case FATE_ISOLATED: (void)fault_isolate(world, HOST_OF(at)); break;
    case FATE_FROZEN: (void)fault_freeze_host(world, at); break;
    case FATE_HUNG:
        (void)fault_spoil_disk(world, at, STORAGE_HUNG);
        /* It only shows when there is something to write. */
        (void)postgres_mark(world, world->truth.primary, &end);
        break;
    case FATE_DEAF: (void)fault_stop_postmaster(world, at); break;
    case FATE_CRASHED:
    case FATE_NR: (void)postgres_stop(world, at); break;
    }
}
