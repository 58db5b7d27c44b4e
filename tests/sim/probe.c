#include <stdio.h>
#include <string.h>

#include "cluster/unverified.h"
#include "tests/sim/world.h"

/* What health/ does: it asks each server three things, has the detector judge the answers, and tells the
 * other controllers, as far as the network lets it. The detector is the object code that ships. */

static void fill_senders(const struct world *world, const struct server *server, struct observation *seen)
{
    seen->n_senders = 0;
    for (unsigned i = 0; i < SENDERS; i++) {
        const struct walsender *sender = &server->senders[i];
        if (sender->pid == 0) {
            continue;
        }
        struct sender *row = &seen->senders[seen->n_senders++];
        (void)memcpy(row->name, sender->name.text, sizeof sender->name.text);
        row->pid = sender->pid;
        const struct server *standby = &world->servers[sender->standby % SERVERS_MAX];
        row->streaming =
            standby->receiver != sender->pid || !standby->waits; /* At the end of a timeline it does not. */
        row->sync_priority = sender->priority;
        row->flush_lsn = row->replay_lsn = sender->flush == 0 ? 0 : lsn_of(sender->flush);
        row->replied_ms = sender->replied_ms;
    }
}

/* A standby does not tell which one it replays, but which it receives, or has received last (health/probe.c). */
static uint32_t timeline_shown(const struct server *server)
{
    const struct timeline_history *history = &server->disk.history;
    return server->receiver != 0 ? server->asked : history->parts[history->n - 1].timeline;
}

static void fill_answer(const struct world *world, const struct server *server, struct observation *seen)
{
    seen->answered = true;
    seen->system_identifier = server->disk.identifier;
    seen->server_version = 150018;
    seen->in_recovery = server->in_recovery;
    seen->holds_slots = held_has_any(server);
    seen->position = (struct position){timeline_shown(server), postgres_position(server).lsn};
    seen->receive_lsn = server->in_recovery ? lsn_of(server->disk.len) : 0;
    seen->receiver_streaming = server->receiver != 0 && !server->waits;
    seen->receiver_has_slot = server->receiver != 0 && server->has_slot;
    seen->receiver_silent_ms = world->now_ms - server->heard_ms;
    (void)memcpy(seen->receiver_name, server->name.text, sizeof server->name.text);
    seen->replay_paused = server->replay_paused;
    const char *lack = (server - world->servers) % 2 == 0 ? "a tablespace is missing" : UNVERIFIED_PENDING;
    (void)strcpy(seen->missing_data,
                 server->in_recovery && server->impairment == IMPAIRMENT_NO_DATA ? lack : "");
    /* Only the setting is simulated, and it matters only with `sync: false` and `promote: never`. */
    seen->apply_delay_ms = world_cascades(&world->options, (unsigned)(server - world->servers)) ? 0 : 3600000;
    (void)memcpy(seen->sync_names, world->lists[server->loaded.list].text, LIST_TEXT);
    (void)memcpy(seen->stamp, server->loaded.stamp, sizeof server->loaded.stamp);
    fill_senders(world, server, seen);
}

static void log_in(const struct world *world, struct probe *probe, const struct server *server)
{
    static const struct error refused = {.code = ERR_NOT_LISTENING, .message = "connection refused"},
                              crowded = {.code = ERR_REJECTED, .message = "sorry, too many clients already"};
    const struct error *error = !server->up ? &refused : server->crowded ? &crowded : NULL;
    if (server->up && server->deaf && server->cannot_fork) {
        static const struct error no_process = {
            .code = ERR_REJECTED, .sqlstate = "53000", .message = "could not fork"};
        detector_answered(&probe->detector, probe->settings, QUESTION_LOGIN, &no_process, true,
                          world->now_ms);
    } else if (!server->up || !server->deaf) {
        detector_answered(&probe->detector, probe->settings, QUESTION_LOGIN, error, true, world->now_ms);
    }
    if (error == NULL && !server->deaf && probe->life == 0) {
        probe->life = server->life;
        detector_connected(&probe->detector, true);
    }
}

static void write_something(const struct world *world, struct probe *probe, const struct server *server)
{
    static const struct error full = {.code = ERR_REJECTED, .message = "no space left on device"};
    if (server->in_recovery) {
        detector_withdraw(&probe->detector, QUESTION_WRITE);
        return;
    }
    detector_asked(&probe->detector, QUESTION_WRITE, world->now_ms);
    if (server->storage == STORAGE_FULL || postgres_can_store(world, server)) {
        const struct error *error = server->storage == STORAGE_FULL ? &full : NULL;
        detector_answered(&probe->detector, probe->settings, QUESTION_WRITE, error, true, world->now_ms);
    }
}

/* A login, and a read and a write in the session that is kept. What gets no answer is waited for. */
static void question(const struct world *world, struct probe *probe, const struct server *server,
                     bool reached)
{
    struct detector *detector = &probe->detector;
    if (reached && probe->life != 0 && (!server->up || server->life != probe->life)) {
        probe->life = 0;
        detector_connected(detector, false);
    }
    detector_asked(detector, QUESTION_LOGIN, world->now_ms);
    if (probe->is_lossy) { /* A login takes too many round trips to get through. */
        static const struct error late = {.code = ERR_TIMEOUT, .message = "no answer in time"};
        detector_lost_packets(detector, world->now_ms);
        detector_answered(detector, probe->settings, QUESTION_LOGIN, &late, reached && server->up,
                          world->now_ms);
    } else if (reached) {
        log_in(world, probe, server);
    }
    if (probe->life != 0) {
        detector_asked(detector, QUESTION_READ, world->now_ms);
    }
    if (probe->life != 0 && reached) {
        detector_answered(detector, probe->settings, QUESTION_READ, NULL, true, world->now_ms);
        write_something(world, probe, server);
        fill_answer(world, server, &probe->observation);
        probe->answered_ms = world->now_ms;
        probe->epoch =
            server->name.server == NOWHERE ? UINT32_MAX : server->name.epoch; /* It hears a standby. */
    }
}

/* The newest answer counts, unless it is another cluster's. Of those given at one time the core may take any. */
static void note_hearing(struct hearing *known, const struct probe *probe)
{
    const struct observation *seen = &probe->observation;
    uint64_t at_ms = probe->answered_ms;
    uint64_t heard_ms = seen->in_recovery && seen->receiver_streaming ? at_ms - seen->receiver_silent_ms : 0;
    if (seen->answered && seen->system_identifier == SYSTEM_IDENTIFIER && at_ms >= known->at_ms) {
        known->heard_ms = known->at_ms == at_ms && known->heard_ms < heard_ms ? known->heard_ms : heard_ms;
        known->epoch = known->at_ms == at_ms && known->epoch != 0 ? known->epoch : probe->epoch;
        known->is_unnamed = (known->at_ms == at_ms && known->is_unnamed) || probe->epoch == 0;
        known->at_ms = at_ms;
    }
}

bool probe_report(struct world *world, unsigned from, unsigned to, unsigned node)
{
    struct probe *probe = &world->controllers[from].probes[node];
    struct controller *controller = &world->controllers[to];
    const struct observation *seen = &probe->observation;
    if ((probe->held >> to & 1) == 0 || !controller_is_alive(controller) || !network_open(world, from, to)) {
        return false;
    }
    probe->held &= ~(1U << to);
    bool is_another = seen->answered && seen->system_identifier != SYSTEM_IDENTIFIER;
    controller->verdicts[from][node] = is_another ? VERDICT_DOWN : seen->verdict;
    note_hearing(&controller->hearing[node], probe);
    static struct event event = {.kind = EVENT_OBSERVED}; /* Half of all events: too many to clear each. */
    event.controller = from + 1;
    event.late_ms = world->now_ms - probe->reported_ms;
    event.observation = seen;
    controller_step(world, to, &event);
    return true;
}

static void tell_fitness(struct world *world, unsigned at, unsigned node)
{
    static const struct fitness judgements[] = {
        [IMPAIRMENT_SLOW] = {.is_impaired = true, .replay_ms = 8000},
        [IMPAIRMENT_STUCK] = {.is_impaired = true, .cannot_freeze = true},
        [IMPAIRMENT_UNFIT] = {.cannot_lead = true},
        [IMPAIRMENT_NO_DATA] = {0}};
    const struct server *server = &world->servers[node];
    const struct core *core = &world->controllers[at].core;
    static struct fitness measured; /* It stays in the list, as one does while no other is sound. */
    const struct fitness *known = &core->fitness[node],
                         *now = &judgements[server->in_recovery ? server->impairment : IMPAIRMENT_NONE];
    if (server->impairment == IMPAIRMENT_NONE && (measured.replay_ms = postgres_backlog_ms(server)) > 0) {
        measured.is_replaying = !server->replay_paused;
        now = &measured;
    }
    if (node < core->n_slots &&
        (known->is_impaired != now->is_impaired || known->replay_ms != now->replay_ms ||
         known->is_replaying != now->is_replaying || known->cannot_freeze != now->cannot_freeze ||
         known->cannot_lead != now->cannot_lead)) {
        controller_step(world, at,
                        &(struct event){.kind = EVENT_FITNESS, .nodes = NODE_BIT(node), .fitness = now});
    }
}

bool probe_node(struct world *world, unsigned at, unsigned node)
{
    struct controller *controller = &world->controllers[at];
    const struct server *server = &world->servers[node];
    if (!controller_is_alive(controller)) {
        return false;
    }
    struct probe *probe = &controller->probes[node];
    struct observation *seen = &probe->observation;
    probe->settings = &controller->core.record.settings;
    postgres_hear_standbys(world, node);
    probe->is_lossy = network_is_lossy(world, at, HOST_OF(node));
    question(world, probe, server, network_open(world, at, HOST_OF(node)) && !server->paused);
    seen->verdict = detector_judge(&probe->detector, probe->settings, world->now_ms, seen);
    seen->answer_age_ms = world->now_ms - probe->answered_ms;
    probe->reported_ms = world->now_ms;
    probe->held = 0;
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        bool is_told = c == at || (world->controllers[c].up && !controller->core.leads); /* As in daemon.c. */
        probe->held |= (unsigned)is_told << c;
        (void)probe_report(world, at, c, node);
    }
    if (controller_is_alive(controller)) {
        tell_fitness(world, at, node);
    }
    return true;
}

void probe_start(struct world *world, unsigned at)
{
    for (unsigned i = 0; i < world->options.servers; i++) {
        struct probe *probe = &world->controllers[at].probes[i];
        struct observation *seen = &probe->observation;
        detector_start(&probe->detector, world->now_ms);
        probe->life = probe->held = 0;
        probe->answered_ms = 0;
        seen->answered = false;
        (void)snprintf(seen->cluster, sizeof seen->cluster, "main");
        (void)snprintf(seen->node, sizeof seen->node, "pg%u", i + 1);
    }
}

void probe_forgive(struct world *world, unsigned at)
{
    for (unsigned i = 0; i < world->options.servers; i++) {
        detector_forgive(&world->controllers[at].probes[i].detector, world->now_ms);
    }
}
