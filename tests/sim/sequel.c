#include <string.h>

#include "controller/core/internal.h"
#include "controller/core/status.h"
#include "tests/sim/world.h"

/* What follows on the faults of a schedule: the primary is moved, or lost for good. One that comes back would hide a failover that
 * cannot end (L2), and what a recovery has left in the record, or with the leader, only shows in the next one (L4). */

enum {
    PROMISE_WITHIN = 200, /* ticks; where `status` promises no failover by then, nobody is lost. */
    SITE_AWAY = 80,       /* ticks; for an election and a failover. */
    MOVE_MS = 1000, /* From the beginning of a recovery to the promotion, where nothing is in its way. */
    BACKLOG_RECORDS = 50,
    CUT_TICKS = 3000 / TICK_MS,
};

/* A standby that a failover could do without, as `status` has it: "yes, unless the primary fails together with pg2 or pg3", or
 * "with pg2+pg3". NOBODY: there is none. A repaired standby is none until the leader has seen it stream, because only then
 * does the leader decide whether to put it into the list. */
static unsigned find_spare(const struct world *world)
{
    char why[TEXT_SIZE];
    bool is_ready = core_failover_ready(&world->controllers[world->raft.leader].core, why, sizeof why);
    for (unsigned n = 0; is_ready && world_can_lose(world, 2) && n < world->options.servers; n++) {
        unsigned i = (n + world->truth.epoch) % world->options.servers;
        if (i != world->truth.primary && world->truth.nodes[i].duty_why[0] == '\0' &&
            (strchr(why, '+') != NULL || strstr(why, world->truth.nodes[i].spec.name) == NULL)) {
            return i;
        }
    }
    return NOBODY;
}

/* A spare whose postmaster hangs would go on streaming, and might get into the list at the last moment. */
static void lose_primary(struct world *world, enum sequel how)
{
    unsigned spare = how == SEQUEL_SITE && world->options.fate != FATE_DEAF ? find_spare(world) : NOBODY;
    fault_lose(world, world->truth.primary, world->options.fate);
    if (spare != NOBODY) {
        fault_lose(world, spare, world->options.fate);
    }
    (void)(how == SEQUEL_SITE && controller_stop(world, world->raft.leader));
    for (unsigned i = 0; how == SEQUEL_BLIND && i < world->options.servers; i++) {
        (void)fault_cut(world, world->raft.leader, HOST_OF(i));
    }
}

/* Does the leader say so, knowing all there is to know, and with no request under way? Of a list that was emptied by hand a new
 * leader knows only after its next probe (R2). A primary whose postmaster or storage hangs still answers for a while, and
 * degrade_after may pass meanwhile (R13). */
static bool is_failover_promised(const struct world *world)
{
    const struct core *leader = &world->controllers[world->raft.leader % CONTROLLERS].core;
    char why[TEXT_SIZE];
    bool may_degrade = (leader->outcome.stuck_since_ms != 0 || leader->shortage_since_ms != 0 ||
                        leader->site_shortage_since_ms != 0) &&
                       world->options.block == 0 &&
                       (world->options.fate == FATE_DEAF || world->options.fate == FATE_HUNG);
    return !may_degrade && leader->leads && leader->record.version == world->truth.version &&
           leader->proposal_id == 0 && leader->waiting.id == 0 && operator_is_heard(world) &&
           world->restore.phase == RESTORE_NONE &&
           !check_is_by_hand(&world->servers[world->truth.primary % SERVERS_MAX]) &&
           core_failover_ready(leader, why, sizeof why);
}

void sequel_take_at_word(struct world *world)
{
    if (world->options.gone != GONE_PRIMARY || !world_can_lose(world, 1) || world->was_deceived) {
        return;
    }
    for (unsigned tick = 0; tick < PROMISE_WITHIN && world->violation[0] == '\0'; tick++) {
        calm_tick(world, tick);
        bool is_probed = tick >= 2 * LOOK_EVERY; /* Since the last fault. */
        if (is_probed && is_failover_promised(world)) {
            lose_primary(world, SEQUEL_LOSS);
            return;
        }
    }
}

static void outlast_return(struct world *world)
{
    world->gone = 0;
    for (unsigned host = 0; host < HOST_OF(world->options.servers); host++) {
        (void)fault_mend_host(world, host);
    }
    (void)calm_expect_peace(world);
}

/* Without any help the cluster gets well, and once more after whoever was lost has come back. */
static void outlast_loss(struct world *world)
{
    if (calm_expect_peace(world)) {
        outlast_return(world);
    }
}

/* Standbys that their agents have only just started may not have been probed yet. */
static void wait_for_probes(struct world *world)
{
    for (unsigned tick = 0; world->options.agents != 0 && tick <= LOOK_EVERY; tick++) {
        calm_tick(world, tick);
    }
}

/* The standbys of which one has to replace the primary, although they are a little behind (R5); 0: any may. */
static nodeset let_local_standbys_lag(struct world *world)
{
    const uint32_t primary = world->truth.primary;
    const nodeset local = site_shunned(world, primary) & ~NODE_BIT(primary);
    if (local == 0 || world->options.prefer != 0 || world->options.acks == 0 ||
        (cooldown_nodes(&world->controllers[world->raft.leader].core) & local) != 0) {
        return 0;
    }
    (void)calm_load(world, 2, local);
    return local;
}

static void build_backlog(struct world *world, nodeset standbys)
{
    for (unsigned i = 0; i < world->options.servers; i++) {
        world->servers[i].replays_slowly = (standbys & NODE_BIT(i)) != 0;
    }
    (void)calm_load(world, BACKLOG_RECORDS / 2, 0);
    (void)calm_load(world, 1, ~standbys); /* They hold the most. */
    for (unsigned tick = 0; tick <= LOOK_EVERY; tick++) {
        calm_tick(world, tick);
    }
}

static void end_backlog(struct world *world)
{
    for (unsigned i = 0; i < world->options.servers; i++) {
        (void)fault_quicken_replay(world, i);
    }
}

/* Its next FOLLOW makes it reconnect, with or without a cut: `acks` has changed, or a deposed leader has written its
 * settings and not reloaded them. */
static bool has_reconnect_pending(const struct world *world, const struct server *server)
{
    const struct settings_file *file = &server->disk.file;
    return file->has_slot != record_needs_slots(&world->truth) || file->has_slot != server->has_slot ||
           file->upstream != server->upstream || file->name.epoch != server->name.epoch;
}

/* L6: all standbys have a backlog, and a short cut of the primary costs none of them its stream. */
static void outlast_cut(struct world *world)
{
    const uint32_t epoch = world->truth.epoch, primary = world->truth.primary;
    uint32_t receivers[SERVERS_MAX];
    nodeset outdated = 0;
    build_backlog(world, ~NODE_BIT(primary));
    for (unsigned i = 0; i < world->options.servers; i++) {
        receivers[i] = world->servers[i].receiver;
        outdated |= has_reconnect_pending(world, &world->servers[i]) ? NODE_BIT(i) : 0;
    }
    if ((core_candidates(&world->controllers[world->raft.leader].core) & ~outdated) != 0) {
        trace(world, "--- pg%u is cut off for a moment", primary + 1);
        (void)fault_isolate(world, HOST_OF(primary));
    }
    for (unsigned tick = 0; tick < 2 * CUT_TICKS; tick++) {
        (void)(tick == CUT_TICKS && fault_connect_host(world, HOST_OF(primary)));
        calm_tick(world, tick);
    }
    for (unsigned i = 0; i < world->options.servers; i++) {
        if (world->truth.epoch != epoch ||
            (receivers[i] != world->servers[i].receiver && (outdated & NODE_BIT(i)) == 0)) {
            check_failed(world, "L6: a short cut costs a failover, or pg%u its stream", i + 1);
        }
    }
    end_backlog(world);
    (void)calm_expect_peace(world);
}

/* L6: a standby that the leader would not promote gets a backlog. The move may take no longer for that. Returns the
 * one that it would promote. */
static unsigned let_a_standby_fall_behind(struct world *world)
{
    const struct core *leader = &world->controllers[world->raft.leader].core;
    const uint32_t successor = core_switchover_candidate(leader, 0);
    const nodeset others = core_candidates(leader) & ~NODE_BIT(successor % NODES_MAX);
    if (successor != NO_NODE && others != 0) {
        build_backlog(world, others & -others);
    }
    return successor != NO_NODE ? successor : NOBODY;
}

/* One move of a cluster that is well. */
static void move_on(struct world *world, enum sequel how)
{
    const struct record *record = &world->truth;
    const uint32_t epoch = record->epoch, primary = record->primary;
    /* Somebody made a standby of it as it was being settled, and a deposed leader has promoted it once more (R10). */
    const bool is_off_record = world->servers[primary].was_demoted &&
                               postgres_timeline(&world->servers[primary]) != record->timeline;
    const bool has_backlog = world->options.backlog != 0 && world->options.sites == 0 && how != SEQUEL_BLIND &&
                             how != SEQUEL_SITE && world->servers[primary].disk.len + 3 * BACKLOG_RECORDS < WAL_MAX / 2;
    unsigned target = NOBODY;
    if (has_backlog) {
        outlast_cut(world);
        target = let_a_standby_fall_behind(world);
    }
    const nodeset heirs = how == SEQUEL_LOSS ? let_local_standbys_lag(world) : 0;
    nodeset repaired = 0; /* Before this move. The entry that says so may come after it. */
    for (unsigned i = 0; i < world->options.servers; i++) {
        repaired |= record->nodes[i].duty_why[0] != '\0' ? NODE_BIT(i) : 0;
    }
    world->cloned = 0;
    if (how == SEQUEL_SWITCHOVER || !world_can_lose(world, 1)) {
        wait_for_probes(world);
        trace(world, "--- pg%u is to hand over", primary + 1);
        (void)operator_ask(world, REQUEST_SWITCHOVER, target, false);
    } else {
        lose_primary(world, how);
    }
    for (unsigned tick = 0; record->epoch == epoch && tick < CALM_LIMIT; tick++) {
        calm_tick(world, tick);
    }
    const nodeset lost = world->gone | NODE_BIT(primary);
    outlast_loss(world);
    end_backlog(world);
    if (record->primary == primary || record->epoch != epoch + 1) {
        check_failed(world, "L4: the next epoch brings no new primary: %.150s", record->recovery.again);
    }
    if (heirs != 0 && (heirs & NODE_BIT(record->primary)) == 0) {
        check_failed(world, "L4: the primary leaves its site for nothing");
    }
    if (how != SEQUEL_BLIND &&
        record->recovery.step_time_ms[STEP_PROMOTED] - record->recovery.began_ms > MOVE_MS) {
        check_failed(world, "L4: a promotion is late");
    }
    /* A standby that was away may get onto the new timeline through the old primary, and then its stamp is too old (R10). */
    for (unsigned i = 0; i < world->options.servers && !is_off_record; i++) {
        bool was_there = ((lost | repaired) & NODE_BIT(i)) == 0 && i != record->primary;
        if (i == primary ? (world->cloned & NODE_BIT(i)) != 0
                         : was_there && record->nodes[i].duty_epoch > epoch) {
            check_failed(world, "L4: a good server is cloned, or a standby rewound, for nothing: pg%u",
                         i + 1);
        }
    }
}

/* Commits go on without any standby, where the policy allows that (R13). */
static void go_on_alone(struct world *world)
{
    const uint32_t primary = world->truth.primary, life = world->servers[primary].life;
    for (unsigned i = 0; i < world->options.servers && world->options.block == 0; i++) {
        if (i != primary) {
            fault_lose(world, i, world->options.fate);
        }
    }
    outlast_loss(world);
    if (world->truth.primary != primary || world->servers[primary].life != life) {
        check_failed(world, "L4: the primary is replaced or restarted, which has no fault");
    }
}

/* Its clients go on committing, where they can. */
static void pass_under_load(struct world *world, unsigned ticks)
{
    for (unsigned tick = 0; tick < ticks && world->violation[0] == '\0'; tick++) {
        calm_tick(world, tick);
        (void)(tick % LOOK_EVERY == 0 && calm_load(world, 1, 0));
    }
}

/* L5: a site is lost or cut off, what was foreseen happens, and it returns. */
static void go_on_without(struct world *world, unsigned site)
{
    const struct record *record = &world->truth;
    const nodeset lost = site_servers(&world->options, site);
    struct loss_outlook outlook;
    pass_under_load(world, 2 * LOOK_EVERY);
    const uint32_t epoch = record->epoch, primary = record->primary;
    const bool loses_primary = (lost & NODE_BIT(primary)) != 0;
    core_foresee_loss(&world->controllers[world->raft.leader].core, lost, &outlook);
    if (outlook.primary == NO_NODE && world->options.other != 0 && world->options.acks > 0) {
        check_failed(world, "L5: the loss of a site would not fail over: %.150s", outlook.why.message);
    }
    (void)calm_load(world, 1, ~lost); /* The others lack its last WAL. */
    trace(world, "--- the site %s is lost", site_names[site]);
    world->gone = lost;
    (void)(world->options.fate == FATE_ISOLATED ? site_cut_off(world, site) : site_lose(world, site));
    for (unsigned c = 0; world->options.engines == 0 && world->raft.leader == site && c < CONTROLLERS; c++) {
        (void)raft_elect(world, c, 0);
    }
    pass_under_load(world, SITE_AWAY);
    const bool is_replaced = record->epoch > epoch && record->recovery.step >= STEP_PROMOTED;
    if (outlook.primary != NO_NODE && (is_replaced != loses_primary || record->epoch > epoch + 1)) {
        check_failed(world, "L5: the loss of a site %s",
                     is_replaced ? "costs a needless failover" : "does not fail over");
    }
    if (outlook.commits != COMMITS_STOP && calm_expect_peace(world) &&
        (record->short_since_ms != 0) != (outlook.commits == COMMITS_DEGRADED)) {
        check_failed(world, "L5: after the loss of a site, commits are not as protected as was foreseen");
    }
    outlast_return(world);
}

static void lose_sites(struct world *world)
{
    for (unsigned i = 0; i < 2 && world->violation[0] == '\0'; i++) {
        const unsigned home = site_of(&world->options, HOST_OF(world->truth.primary));
        go_on_without(world, i == 0 ? home : (home + 1 + world->truth.epoch % 2) % SITES);
    }
}

void sequel_play(struct world *world)
{
    enum sequel how = (enum sequel)world->options.sequel;
    for (unsigned i = 0; i < 2 && how != SEQUEL_NONE && world->gone == 0 && calm_has_cluster(world) &&
                         world->violation[0] == '\0';
         i++) {
        if (how == SEQUEL_ALONE) {
            go_on_alone(world);
        } else if (how == SEQUEL_SITE && world->options.sites != 0) {
            lose_sites(world);
        } else {
            move_on(world, how);
        }
        how = how == SEQUEL_SWITCHOVER ? SEQUEL_LOSS : SEQUEL_SWITCHOVER;
    }
}
