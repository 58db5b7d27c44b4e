#include <string.h>

#include "controller/core/status.h"
#include "tests/sim/moves.h"
#include "tests/sim/world.h"

/* R18, in worlds with the option `held`: every start of a primary holds the slots of its standbys, and its agent decides
 * with the code that ships. At the end of such a schedule, hosts return from backups. */

enum {
    RESTORED_STEPS = 240,
    LATEST_START = 160, /* In steps, of which about one in three is a tick. */
};

void held_start(const struct world *world, struct server *server)
{
    if (world->options.held != 0 && !server->disk.standby_file) {
        held_slots_start(server->holds, world->options.servers);
    }
}

bool held_has_any(const struct server *server)
{
    bool has = false;
    for (unsigned i = 0; i < SERVERS_MAX; i++) {
        has |= slot_state_is_held(server->holds[i]);
    }
    return has && !server->in_recovery;
}

bool held_keeps_out(const struct server *upstream, unsigned standby)
{
    return !upstream->disk.standby_file && slot_state_is_held(upstream->holds[standby]);
}

/* agent/process/comparison.c */
static enum comparison compare(const struct world *world, unsigned at, unsigned with)
{
    const struct server *primary = &world->servers[at], *standby = &world->servers[with];
    if (!standby->up || standby->paused || standby->deaf || !standby->in_recovery ||
        !network_open(world, HOST_OF(at), HOST_OF(with)) ||
        postgres_timeline(standby) > postgres_timeline(primary)) {
        return WAL_NOT_COMPARED;
    }
    const unsigned end = standby->replayed;
    if (postgres_timeline(standby) == postgres_timeline(primary) && end > 0 &&
        (end > primary->disk.flushed || standby->disk.wal[end - 1] != primary->disk.wal[end - 1])) {
        return WAL_DIFFERS;
    }
    return end == postgres_whole(&standby->disk, standby->disk.len) ? WAL_SAME : WAL_NOT_COMPARED;
}

bool held_compare(struct world *world, unsigned at, unsigned answering)
{
    struct server *server = &world->servers[at];
    enum comparison found[SERVERS_MAX] = {WAL_NOT_COMPARED};
    enum slot_state before[SERVERS_MAX];
    if (!held_has_any(server) || !server->up || server->paused || server->deaf) {
        return false;
    }
    for (unsigned i = 0; i < world->options.servers; i++) {
        found[i] = (answering & NODE_BIT(i)) != 0 ? compare(world, at, i) : WAL_NOT_COMPARED;
        /* The leader drops the slot of a node that has left. In PostgreSQL no stream outlives its slot. */
        const bool is_connected = world->servers[i].receiver != 0 && world->servers[i].receives_from == at;
        if (world->truth.adopted && *world->truth.nodes[i].spec.name == 0 && !is_connected) {
            server->holds[i] = SLOT_MISSING;
        }
    }
    (void)memcpy(before, server->holds, sizeof before);
    held_slots_decide(server->holds, found, world->options.servers);
    for (unsigned i = 0; i < world->options.servers; i++) {
        if (server->holds[i] != before[i]) {
            trace(world, "   pg%u: the slot of pg%u becomes %spg%u", at + 1, i + 1,
                  slot_prefixes[server->holds[i]], i + 1);
        }
    }
    return memcmp(before, server->holds, sizeof before) != 0;
}

/* --- Hosts that return from backups */

static bool can_be_restored(const struct world *world)
{
    char why[TEXT_SIZE];
    const struct record *record = &world->truth;
    bool can = record->adopted && world->gone == 0 && record->settings.acks > 0 &&
               world->options.cascade == 0 && world->violation[0] == '\0' &&
               world->servers[record->primary].disk.len < WAL_MAX / 4 &&
               core_failover_ready(&world->controllers[world->raft.leader].core, why, sizeof why);
    for (unsigned i = 0; can && i < world->options.servers; i++) {
        can = i == record->primary || postgres_receives(&world->servers[i], record->primary);
    }
    return can;
}

/* One host after the other, under load. What only some of the backups have is given up. */
static void back_up_and_restore(struct world *world, uint64_t *random)
{
    static struct files backups[SERVERS_MAX];
    const unsigned n = world->options.servers;
    for (nodeset left = NODE_BIT(n) - 1; left != 0;) {
        const unsigned at = random_below(random, n);
        if ((left & NODE_BIT(at)) != 0) {
            backups[at] = world->servers[at].disk;
            left &= ~NODE_BIT(at);
            (void)calm_load(world, random_below(random, 3), 0);
        }
    }
    for (unsigned at = 0; at < n; at++) {
        struct server *server = &world->servers[at];
        (void)postgres_stop(world, at);
        server->disk = backups[at];
        server->replayed = postgres_whole(&server->disk, server->disk.len);
        server->stopped = true;
        world->ledger.n = server->replayed < world->ledger.n ? server->replayed : world->ledger.n;
    }
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        (void)controller_stop(world, c);
    }
    world->were_hosts_restored = true;
}

/* The primary starts first, because a failover before that would be an ordinary one. Standbys and controllers come at any
 * time, or the controllers only at the end. */
void held_restore_hosts(struct world *world)
{
    uint64_t random = (world->last_pid + 1ULL) * 0x9E3779B97F4A7C15ULL;
    if (world->options.held == 0 || !can_be_restored(world)) {
        return;
    }
    trace(world, "--- all hosts return from backups");
    back_up_and_restore(world, &random);
    const unsigned primary = world->truth.primary, epoch = world->truth.epoch;
    unsigned starts[SERVERS_MAX + 1];
    for (unsigned i = 0; i <= SERVERS_MAX; i++) {
        starts[i] = i == primary ? 0 : random_below(&random, 2) * random_below(&random, LATEST_START);
    }
    for (unsigned step = 0; step < RESTORED_STEPS && world->violation[0] == '\0'; step++) {
        for (unsigned i = 0; i < world->options.servers; i++) {
            world->servers[i].stopped &= step != starts[i];
            (void)(step == starts[i] && postgres_start(world, i));
        }
        for (unsigned c = 0; c < CONTROLLERS && step == starts[SERVERS_MAX]; c++) {
            (void)controller_start(world, c);
        }
        const unsigned chance = random_below(&random, 24), at = random_below(&random, world->options.servers);
        if (chance < 8 && step >= starts[SERVERS_MAX]) {
            calm_tick_unattended(world);
        } else if (chance < 12) {
            (void)calm_load(world, 1, 0);
        } else if (chance < 16) {
            (void)held_compare(world, primary, random_below(&random, NODE_BIT(SERVERS_MAX)));
        } else if (chance < 23) {
            (void)(postgres_replay(world, at) || postgres_connect(world, at));
        } else if (step < starts[SERVERS_MAX] && world->truth.epoch == epoch &&
                   postgres_stop(world, primary)) {
            (void)postgres_start(world, primary);
            for (unsigned i = 0; i < world->options.servers; i++) { /* Some standbys boot again with it. */
                if (i != primary && random_below(&random, 2) == 0 && postgres_stop(world, i)) {
                    world->servers[i].stopped = true;
                    starts[i] = step + 1 + random_below(&random, RESTORED_STEPS - LATEST_START);
                }
            }
        }
        check_world(world);
    }
    (void)calm_expect_peace(world);
    world->marks.restored_primaries_replaced += world->truth.primary != primary;
    world->marks.restored_primaries_kept += world->truth.primary == primary;
}
