#include <stdio.h>
#include <string.h>

#include "controller/core/hold.h"
#include "controller/core/internal.h"
#include "controller/core/status.h"
#include "tests/sim/world.h"

/* Time without faults, in which everybody gets on with what there is to do: how a schedule starts, and how it
 * ends, so that L1 – L3 can be asked for. */

enum {
    HELP_EVERY = 200, /* ticks */
    WATCH = 60,       /* ticks in which nothing may happen any more */
    PASSES = 64,
};

static bool work_of_server(struct world *world, unsigned at, bool lags)
{
    if (!world->servers[at].up || world->servers[at].paused) {
        return false;
    }
    bool busy = postgres_reread_flag(world, at);
    busy |= held_compare(world, at, ~0U);
    if (world->servers[at].in_recovery) {
        busy |= postgres_lose_upstream(world, at);
        busy |= postgres_reread_upstream(world, at);
        busy |= postgres_replay(world, at);
        busy |= postgres_connect(world, at);
        busy |= !lags && postgres_stream(world, at, WAL_MAX);
    }
    for (unsigned i = 0; i < SENDERS; i++) {
        const struct walsender *sender = &world->servers[at].senders[i];
        if (sender->pid != 0) {
            unsigned standby = sender->standby == NOBODY ? sender->name.server : sender->standby;
            busy |= postgres_lose_standby(world, at, standby);
            busy |= postgres_reread_list(world, at, standby);
            busy |= postgres_reply(world, at, standby);
        }
    }
    return busy;
}

static bool work_of_controllers(struct world *world)
{
    bool busy = raft_work(world);
    unsigned progress = world->progress;
    for (unsigned i = 0; i < world->runs_end; i++) {
        unsigned by, target;
        enum command_kind kind;
        if (world->runs[i].used && executor_find(world, i, &by, &kind, &target)) {
            (void)executor_run(world, by, kind, target);
            (void)(!world->runs[i].held && executor_arrive(world, by, kind, target));
        }
    }
    return busy || world->progress != progress;
}

/* Operators see to it that the cluster is specified as it was meant to be, and take back what they asked for. */
static void tidy_up(struct world *world)
{
    if (!operator_is_heard(world)) {
        operator_see_addresses(world);
        (void)operator_ask(world, REQUEST_APPLY, NOBODY, false);
    }
    if (world->truth.restart.phase != RESTART_NONE) {
        (void)operator_ask(world, REQUEST_RESTART_STEP, NOBODY, false);
    }
    for (unsigned i = 0; i < world->options.servers; i++) {
        if (world->truth.nodes[i].drained) {
            (void)operator_ask(world, REQUEST_DRAIN, i, false);
        }
        if (world->truth.nodes[i].fenced) {
            (void)operator_ask(world, REQUEST_UNFENCE, i, false);
        }
        if (record_find_hold(&world->truth, i) != NULL) {
            (void)operator_ask(world, REQUEST_REJOIN, i, false);
        }
        /* A hook has stopped it, and then it was taken out of the specification for a while. */
        if (world->servers[i].stopped && !world->servers[i].up && world->truth.nodes[i].duty == DUTY_NONE &&
            operator_has(world, i) && !record_is_recovering(&world->truth)) {
            (void)operator_ask(world, REQUEST_REJOIN, i, false);
        }
        /* Or the cluster was let go before that hook came to its end: adoption waits until somebody starts the server. */
        bool is_left_down = world->servers[i].stopped || (world->is_healed && !world->servers[i].up);
        if (is_left_down && !world->truth.adopted && !world_is_gone(world, i) &&
            !command_is_on_host(world, i, NULL)) {
            world->servers[i].stopped = false;
            (void)postgres_start(world, i);
        }
    }
}

/* What controllers do by the clock. */
static void look_around(struct world *world, bool probes)
{
    raft_replace_leader(world);
    (void)(probes && restore_go_on(world));
    for (unsigned i = 0; probes && i < CONTROLLERS * world->options.servers; i++) {
        (void)probe_node(world, i % CONTROLLERS, i / CONTROLLERS);
        (void)agent_talk(world, i % CONTROLLERS, i / CONTROLLERS);
    }
}

/* Everybody takes one step, but no WAL gets to those in @lagging. False: nobody had anything to do. */
static bool take_turns(struct world *world, nodeset lagging)
{
    bool busy = work_of_controllers(world);
    for (unsigned s = 0; s < world->options.servers; s++) {
        busy |= work_of_server(world, s, (lagging & NODE_BIT(s)) != 0);
    }
    check_world(world);
    return busy && world->violation[0] == '\0';
}

void calm_tick(struct world *world, unsigned tick)
{
    (void)controllers_tick(world);
    if (tick % LOOK_EVERY == 0) {
        tidy_up(world);
    }
    for (unsigned s = 0; world->is_healed && tick % LOOK_EVERY == 0 && s < world->options.servers; s++) {
        postgres_ping(world, s);
    }
    look_around(world, tick % LOOK_EVERY == 0);
    for (unsigned pass = 0; pass < PASSES && take_turns(world, 0); pass++) {
    }
}

void calm_tick_unattended(struct world *world)
{
    (void)controllers_tick(world);
    const bool looks = world->now_ms / TICK_MS % LOOK_EVERY == 0;
    for (unsigned s = 0; looks && s < world->options.servers; s++) {
        postgres_ping(world, s);
    }
    look_around(world, looks);
    for (unsigned pass = 0; pass < PASSES && take_turns(world, 0); pass++) {
    }
}

/* Until the next probes. */
static void pass_time(struct world *world)
{
    for (unsigned tick = 0; tick < LOOK_EVERY; tick++) {
        (void)controllers_tick(world);
        (void)(world->options.engines != 0 && engine_work(world)); /* Their heartbeats. */
    }
    look_around(world, true);
}

bool calm_go_on(struct world *world, unsigned turns)
{
    if (!take_turns(world, 0)) {
        pass_time(world);
    }
    for (unsigned turn = 1; turn < turns * turns && take_turns(world, 0); turn++) {
    }
    return true;
}

bool calm_load(struct world *world, unsigned turns, unsigned lagging)
{
    for (unsigned turn = 0; turn < 2 * turns && world->violation[0] == '\0'; turn++) {
        for (unsigned s = 0; s < world->options.servers; s++) {
            (void)client_commit(world, s, 1);
        }
        (void)take_turns(world, lagging);
    }
    return true;
}

bool calm_reach(struct world *world, unsigned kind, unsigned patience)
{
    const struct raft *raft = &world->raft;
    unsigned read = raft->committed, waits = 0;
    for (unsigned turn = 0; turn < PASSES && world->violation[0] == '\0'; turn++) {
        if (!take_turns(world, 0)) {
            if (waits++ == patience * patience) {
                break;
            }
            pass_time(world);
        }
        for (; read < raft->committed; read++) {
            if (raft->log[read]->entry.kind == kind) {
                return true;
            }
        }
    }
    return true;
}

/* --- L1, L2: what has to be so after a while. */

bool calm_has_cluster(const struct world *world)
{
    bool has_server = false, has_primary = world->truth.adopted;
    for (unsigned i = 0; i < world->options.servers; i++) {
        const struct server *server = &world->servers[i];
        bool is_left = !world_is_gone(world, i) && server->disk.identifier == SYSTEM_IDENTIFIER;
        has_server |= is_left;
        has_primary |= is_left && server->up && !server->in_recovery;
    }
    return has_server && has_primary;
}

/* It acknowledged alone, as degrading allows, and what it held then is nowhere else (R13). Or the policy was acks: 0 for a
 * while, and a candidate of then, which was given up, had such a rule. */
static bool is_last_copy_gone(const struct world *world)
{
    bool is_gone_with_it = false;
    for (unsigned i = 0; i < world->truth.n_rules; i++) {
        const struct rule *rule = &world->truth.rules[i];
        is_gone_with_it |= rule->acks == 0 && (world_is_gone(world, rule->primary) || world->was_free);
    }
    return is_gone_with_it;
}

/* The candidate is gone right after another server was made a copy of it, and nobody could record that any more: so the
 * copy may be of another promotion (R10), and it takes an operator to name it (R14). */
static bool is_copy_unrecorded(const struct world *world)
{
    const struct record *record = &world->truth;
    bool is_unrecorded = false;
    for (unsigned t = 0; t < record->n_timelines; t++) {
        const struct timeline *timeline = &record->timelines[t];
        bool is_candidates =
            timeline->epoch > record->committed_epoch && world_is_gone(world, timeline->node);
        for (unsigned i = 0; is_candidates && i < world->options.servers; i++) {
            is_unrecorded |= i != timeline->node && record->nodes[i].duty == DUTY_RECLONE &&
                             postgres_timeline(&world->servers[i]) == timeline->number;
        }
    }
    return is_unrecorded;
}

/* Likewise, a standby has followed the candidate onto a timeline that nobody could record any more. */
static bool is_promotion_unrecorded(const struct world *world)
{
    bool is_unrecorded = false;
    for (unsigned i = 0; world->gone != 0 && i < world->options.servers; i++) {
        uint32_t timeline = postgres_timeline(&world->servers[i]);
        is_unrecorded |= !world_is_gone(world, i) && timeline > world->truth.timeline &&
                         record_timeline(&world->truth, timeline) == NULL;
    }
    return is_unrecorded;
}

/* Or it is one of several that were promoted. Then nobody may be able to tell whom a standby had followed, or the list of one
 * names another one, which cannot be frozen any more; or that other one is a standby by now, and in quarantine (R10). */
static bool is_lineage_unknown(const struct world *world)
{
    const struct record *record = &world->truth;
    nodeset promoted = 0;
    bool is_unknown = false;
    for (unsigned i = 0; i < world->options.servers; i++) {
        const struct server *server = &world->servers[i];
        promoted |= record->nodes[i].promoted_epoch != 0 ? NODE_BIT(i) : 0;
        is_unknown |= !world_is_gone(world, i) && server->in_recovery &&
                      ((server->was_demoted && record->nodes[i].promoted_epoch != 0) ||
                       command_is_on_another_timeline(record, &server->disk, server->disk.file.stamp_rule));
    }
    for (unsigned i = 0; i < record->n_rules; i++) {
        const struct rule *rule = &record->rules[i];
        is_unknown |= (promoted & NODE_BIT(rule->primary)) != 0 && (rule_members(rule) & promoted) != 0;
    }
    for (unsigned i = 0; i < record->n_timelines; i++) { /* Also who has been cloned since. */
        const struct timeline *timeline = &record->timelines[i];
        promoted |= timeline->epoch > record->committed_epoch ? NODE_BIT(timeline->node) : 0;
    }
    return is_unknown && nodeset_count(promoted) > 1 && (promoted & world->gone) != 0;
}

/* Or somebody had made a standby of it, and it went on all the same, for which all others are in quarantine (R10). */
static bool is_lost_after_demotion(const struct world *world)
{
    bool is_lost = false;
    for (unsigned i = 0; i < world->options.servers; i++) {
        is_lost |= world_is_gone(world, i) && world->servers[i].was_demoted &&
                   world->truth.nodes[i].promoted_epoch != 0;
    }
    return is_lost && world->truth.nodes[world->truth.primary].duty == DUTY_RECLONE;
}

/* A required fence has stopped the old primary, or keeps its agent from starting it, and nobody else can go on. */
static bool is_old_primary_fenced_off(const struct world *world)
{
    uint32_t old_primary = world->truth.recovery.old_primary;
    return world->options.fence != 0 && record_is_unsettled(&world->truth) && old_primary < SERVERS_MAX &&
           (world->servers[old_primary].stopped ||
            (world->options.agents != 0 && !world->servers[old_primary].up &&
             !world_is_gone(world, old_primary)));
}

/* An old copy runs as a primary while the real one is down. The controllers take that for an operator's decision (R15). */
static uint32_t find_old_copy_in_charge(const struct world *world)
{
    const uint32_t node = view_usurper(&world->controllers[world->raft.leader % CONTROLLERS].core);
    return node < SERVERS_MAX && world->servers[node].disk.old_copy ? node : NO_NODE;
}

/* Somebody created a server anew, of which no hook makes a standby. Or made a standby of one that may hold what no other
 * does: of the primary, when commits waited for nobody (R13), of one that went on alone, or of a candidate, which a late command
 * has promoted once more (R10). */
static bool is_changed_by_hand(const struct world *world)
{
    bool is_changed = false;
    for (unsigned i = 0; i < world->options.servers; i++) {
        const struct files *disk = &world->servers[i].disk;
        const struct node *node = &world->truth.nodes[i];
        bool is_unknown = (node->frozen.timeline == 0 && node->duty == DUTY_RECLONE) ||
                          record_timeline(&world->truth, postgres_timeline(&world->servers[i])) == NULL;
        /* The repair that refused foreign data is not repeated by itself when a restore has replaced them. */
        is_changed |= world->servers[i].was_foreign && node->duty == DUTY_RECLONE;
        bool is_disowned = world->servers[i].was_demoted && node->promoted_epoch != 0 && is_unknown;
        is_changed |= !world_is_gone(world, i) &&
                      (is_disowned || disk->identifier != SYSTEM_IDENTIFIER || disk->unchecked ||
                       (i == world->truth.primary && disk->standby_file));
    }
    return is_changed;
}

/* Somebody has put the primary on a new timeline, and it was given up or lost, or a standby was, before that was adopted (R15). */
static bool is_timeline_off_record(const struct world *world)
{
    return world->timeline_by_hand > world->truth.timeline &&
           (record_is_unsettled(&world->truth) || world->gone != 0);
}

/* Faults have spoilt its clones. Without any, the first one has to lead to streaming. */
static bool is_cloning_given_up(const struct world *world)
{
    for (unsigned i = 0; i < world->options.servers; i++) {
        if ((world->cloned_before_healing & NODE_BIT(i)) != 0 &&
            core_has_given_up_cloning(&world->controllers[world->raft.leader % CONTROLLERS].core, i)) {
            return true;
        }
    }
    return false;
}

/* Somebody did what controllers must not answer for: changed servers, forced a failover, wanted no acknowledgements,
 * upgraded them between a freeze and the settling of a candidate, or let a cluster go and left an old stamp in it.
 * That a server is gone for good is no such thing (L2). */
static bool needs_people(const struct world *world)
{
    return check_is_forced(world) || is_changed_by_hand(world) || is_last_copy_gone(world) ||
           is_copy_unrecorded(world) || is_promotion_unrecorded(world) || is_lineage_unknown(world) ||
           is_lost_after_demotion(world) || is_old_primary_fenced_off(world) ||
           is_timeline_off_record(world) || is_cloning_given_up(world) || world->was_converted_unsettled ||
           (!world->truth.adopted && world->distrusted != 0) || find_old_copy_in_charge(world) != NO_NODE;
}

static bool is_serving(const struct server *server)
{
    return server->up && !server->in_recovery && server->disk.identifier == SYSTEM_IDENTIFIER;
}

/* No hook touches a server that is not of this cluster, or that bars its adoption. */
static void clone_by_hand(struct world *world, unsigned at, unsigned from)
{
    struct server *server = &world->servers[at];
    if (server->disk.identifier != SYSTEM_IDENTIFIER || (world->distrusted & NODE_BIT(at)) != 0) {
        files_clone_by_hand(world, at, from);
        server->stopped = false;
        (void)postgres_start(world, at);
    }
}

/* What docs/operations.md tells them to do then. */
static void help(struct world *world, unsigned *tries)
{
    const struct record *record = &world->truth;
    uint32_t primary = 0;
    if (is_old_primary_fenced_off(world)) {
        world->servers[record->recovery.old_primary].stopped = false;
        (void)postgres_start(world, record->recovery.old_primary);
        return; /* The controllers have to see it first. */
    }
    const uint32_t old_copy = find_old_copy_in_charge(world);
    if (old_copy != NO_NODE && world->servers[old_copy].up && !world->servers[record->primary].up) {
        world->servers[old_copy].stopped = true;
        (void)postgres_stop(world, old_copy);
        return;
    }
    const uint32_t restored = record_is_restoring(record) ? record->recovery.wanted : NO_NODE;
    if (restored != NO_NODE && world->servers[restored].disk.standby_file &&
        !world_is_gone(world, restored) && restore_begin(world, restored, 4)) {
        return; /* No other node need have data to return to. */
    }
    while (!record->adopted && primary < world->options.servers - 1 &&
           !is_serving(&world->servers[primary])) {
        primary++;
    }
    primary = record->adopted ? record_acting_primary(record) : primary;
    bool serves = is_serving(&world->servers[primary]) && !world_is_gone(world, primary);
    for (unsigned i = 0; i < world->options.servers && serves; i++) {
        if (i != primary && !world_is_gone(world, i) &&
            (!postgres_receives(&world->servers[i], primary) || record->nodes[i].duty != DUTY_NONE ||
             (world->distrusted & NODE_BIT(i)) != 0)) {
            clone_by_hand(world, i, primary);
            (void)(record->adopted && !record_is_unsettled(record) &&
                   operator_ask(world, REQUEST_RECLONE, i, false));
        }
    }
    bool has_started = false;
    for (unsigned i = 0; i < world->options.servers && !serves;
         i++) { /* One that a hook has stopped may be all there is. */
        if (!world_is_gone(world, i) && !command_is_on_host(world, i, NULL)) {
            world->servers[i].stopped = false;
            has_started |= postgres_start(world, i);
        }
    }
    if (record->adopted && (!serves || record_is_unsettled(record))) {
        (void)operator_ask(world, REQUEST_FAILOVER, *tries / 2 % (world->options.servers + 1), true);
        /* The controllers have not seen a server that was just started, so that node gets a second try. */
        *tries += has_started ? 1 : 2 - *tries % 2;
    }
}

/* What is still wrong with a standby; NULL: nothing. */
static const char *unrest_of_standby(const struct world *world, unsigned at)
{
    const struct record *record = &world->truth;
    const struct node *node = &record->nodes[at];
    const struct rule *rule = record_newest_rule(record);
    const struct server *server = &world->servers[at];
    uint32_t named = record_find(record, node->spec.replicate_from);
    bool cascades = named != NO_NODE && named != record->primary && !world_is_gone(world, named) &&
                    !core_keeps_delay(&world->controllers[world->raft.leader].core, named);
    if (!server->up || !postgres_receives(server, cascades ? named : record->primary) ||
        server->disk.len != world->servers[record->primary].disk.flushed ||
        (!cascades && postgres_find_sender(&world->servers[record->primary], at, record->committed_epoch,
                                           false) == NULL)) {
        return "a standby does not stream";
    }
    if (node->duty != DUTY_NONE || node->promoted_epoch != 0) {
        return "a standby waits for its repair";
    }
    /* A local one stands in beside a remote one only as far as it is needed. */
    const nodeset local = site_shunned(world, record->primary);
    bool is_wanted = (local & NODE_BIT(at)) == 0 || (rule_members(rule) & ~local) == 0;
    if (node->spec.sync && is_wanted && rule->method == METHOD_ANY && rule->acks > 0 &&
        (rule_members(rule) & NODE_BIT(at)) == 0) {
        return "a standby is not in the list";
    }
    if (server->loaded.impatient || (server->slots & server->used_slots) != 0) {
        return "a standby keeps what a freeze or its time as a primary has left";
    }
    if (check_is_by_hand(server)) {
        return NULL;
    }
    if (world->lists[server->loaded.list].acks == 0) {
        return "a standby has an empty list"; /* R13 */
    }
    return server->loaded.closed || server->loaded.read_only ? "a standby is still fenced" : NULL;
}

/* Lost logins are forgotten gradually, so a fault can cause a failover shortly after its end. */
static bool is_primary_doubted(const struct world *world, const struct core *leader)
{
    unsigned doubters = 0;
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        const struct controller *it = &world->controllers[c];
        /* The last report of a controller that has ended counts until it is stale. */
        const struct opinion *last = view_opinion(leader, c, world->truth.primary);
        doubters += controller_is_alive(it) ? detector_has_doubts(&it->probes[world->truth.primary].detector,
                                                                  &it->core.record.settings, world->now_ms)
                                            : last != NULL && last->obstacle != OBSTACLE_NONE;
    }
    return doubters > CONTROLLERS / 2;
}

/* What is still wrong; NULL: nothing. */
static const char *unrest(const struct world *world)
{
    const struct record *record = &world->truth;
    if (!calm_has_cluster(world)) {
        return NULL;
    }
    const struct core *leader = &world->controllers[world->raft.leader % CONTROLLERS].core;
    if (!leader->leads || leader->proposal_id != 0) {
        return "nothing gets into the log";
    }
    if (!record->adopted || record_is_recovering(record)) {
        return "a recovery is open";
    }
    if (view_is_dead(leader, record->primary) || is_primary_doubted(world, leader)) {
        return "the controllers have not seen the primary recover";
    }
    if (world->restore.phase != RESTORE_NONE) {
        return "a restore is open";
    }
    if (record->restart.phase != RESTART_NONE) {
        return "a rolling restart is open";
    }
    const nodeset local = site_shunned(world, record->primary);
    unsigned possible = 0, remote = 0;
    nodeset with_slot = 0;
    for (unsigned i = 0; i < world->options.servers; i++) {
        const struct server *server = &world->servers[i];
        bool is_there = !world_is_gone(world, i) || /* Whose postmaster hangs goes on acknowledging. */
                        (server->deaf && postgres_receives(server, record->primary) &&
                         server->name.epoch == record->committed_epoch && record->nodes[i].duty == DUTY_NONE);
        bool counts = i != record->primary && is_there && record->nodes[i].spec.sync;
        possible += counts;
        remote += counts && (local & NODE_BIT(i)) == 0;
        with_slot |= counts && (server->has_slot || !world_is_gone(world, i)) ? NODE_BIT(i) : 0;
    }
    const struct rule *rule = &record->rules[record->n_rules - 1];
    const struct server *primary = &world->servers[record->primary];
    bool degrades = record->settings.on_shortage == ON_SHORTAGE_DEGRADE && possible < record->settings.acks;
    /* Nobody can give that one a slot. Commits wait for it, but the rules before stay on record (R9). */
    bool is_provable =
        rule->acks < 2 || nodeset_count(with_slot & (rule_members(rule) | ~local)) >= rule->acks;
    const unsigned n_local = nodeset_count(rule_members(rule) & local);
    const unsigned n_needed = remote < rule->acks ? rule->acks - remote : 0;
    if (local != 0 && (n_local < n_needed || (n_local > n_needed && remote > 0))) {
        return "the list has other local standbys than it needs";
    }
    if ((record->n_rules != 1 && is_provable) ||
        rule->acks != (degrades ? possible : record->settings.acks) ||
        (rule->acks > 0 && rule->method != record->settings.method)) {
        return "the list is not what the policy wants";
    }
    if (world_is_gone(world, record->primary) || !primary->up || primary->in_recovery ||
        primary->loaded.read_only || primary->loaded.closed) {
        return "the primary takes no writes";
    }
    for (unsigned i = 0; i < world->options.servers; i++) {
        const char *why =
            i == record->primary || world_is_gone(world, i) ? NULL : unrest_of_standby(world, i);
        if (why != NULL) {
            return why;
        }
    }
    if (world->gone == 0 && (record->n_unrevoked > 0 || core_is_waiting(leader) || leader->waiting.id != 0)) {
        return "the leader waits for something";
    }
    if (world->pooler.server != record->primary || world->pooler.paused) {
        return "I8: the pooler does not lead to the primary";
    }
    if (record->recovery.id != 0 && world->pooler.epoch != record->committed_epoch) {
        return "I8: the pooler was not told of the last epoch";
    }
    if (world->served[HOOK_REPLICAS] != record->epoch) {
        return "I8: nobody was told in the last epoch who can be read from";
    }
    return primary->n_waiters > 0 ? "commits wait" : NULL;
}

/* All faults heal; with `gone`, one controller and one standby stay away. Where somebody has hidden what a
 * server was, or what it holds, it may take all of them to find out. */
void calm_heal(struct world *world)
{
    (void)memset(world->cut, 0, sizeof world->cut);
    (void)memset(world->lossy, 0, sizeof world->lossy);
    world->broken = 0;
    world->is_healed = true;
    for (unsigned i = 0; i < world->runs_end; i++) {
        world->runs[i].held = false;
    }
    operator_calm_down(world);
    const unsigned standby = world->truth.primary == 0 ? 1 : 0;
    unsigned lost = NOBODY;
    if (world->options.gone == GONE_STANDBY && world_can_lose(world, 1) && world->truth.adopted &&
        !world->was_deceived && !is_changed_by_hand(world) && !operator_lets_go(world) &&
        world->restore.phase == RESTORE_NONE) {
        lost = world->raft.leader == 0 ? 1 : 0;
        (void)controller_stop(world, lost);
        world->gone = NODE_BIT(standby);
    }
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        (void)controller_resume(world, c);
        (void)(c != lost && controller_start(world, c));
    }
    for (unsigned i = 0; i < world->options.servers; i++) {
        world->cloned_before_healing |=
            starts_with(world->truth.nodes[i].duty_why, "after ") ? NODE_BIT(i) : 0;
        (void)fault_mend_host(world, HOST_OF(i));
        (void)postgres_expel(&world->servers[i]);
        (void)postgres_reload(&world->servers[i]);
    }
    /* A candidate that lingers might yet be settled, and then it would be the primary that is lost. */
    if (world->gone != 0) {
        fault_lose(world, standby, record_is_unsettled(&world->truth) ? FATE_CRASHED : world->options.fate);
    }
}

static const char *wait_for_peace(struct world *world, bool helped)
{
    const char *why = "";
    unsigned tries = 0;
    for (unsigned tick = 0; why != NULL && tick < CALM_LIMIT && world->violation[0] == '\0'; tick++) {
        if (helped && tick % HELP_EVERY == 0) {
            help(world, &tries);
        }
        calm_tick(world, tick);
        why = unrest(world);
    }
    return why;
}

static void complain(struct world *world, unsigned promise, const char *why)
{
    const char *reason =
        world->raft.leader == NOBODY ? "" : world->controllers[world->raft.leader].core.reason;
    check_failed(world, "L%u: %s for %u s: %.120s", promise, why, CALM_LIMIT * TICK_MS / 1000, reason);
}

/* Go on until all is well, or complain. */
void calm_settle(struct world *world)
{
    const char *why = wait_for_peace(world, false);
    if (why != NULL && needs_people(world)) {
        why = wait_for_peace(world, true);
    }
    if (why != NULL) {
        complain(world, world->options.gone != GONE_NOBODY ? 2 : 1, why);
    }
}

bool calm_expect_peace(struct world *world)
{
    const char *why = wait_for_peace(world, false);
    if (why != NULL) {
        complain(world, 4, why);
    }
    return why == NULL;
}

/* L3: then nothing happens any more. */
void calm_watch(struct world *world)
{
    uint32_t epoch = world->truth.epoch;
    for (unsigned tick = 0; tick < WATCH && calm_has_cluster(world) && world->violation[0] == '\0'; tick++) {
        calm_tick(world, tick);
        (void)(world->truth.adopted && client_commit(world, world->truth.primary, 1));
    }
    if (world->truth.epoch != epoch && world->truth.recovery.operator_name[0] == '\0') {
        check_failed(world, "L3: a recovery without a fault: %.150s", world->truth.recovery.cause);
    }
}

/* For its hooks a cluster that was let go and specified again is the same one: its epochs have to go on. */
void calm_begin_anew(struct world *world)
{
    if (operator_ask(world, REQUEST_FORGET, NOBODY, true)) {
        calm_settle(world);
        (void)operator_ask(world, REQUEST_SWITCHOVER, NOBODY, false);
        calm_settle(world);
    }
}
