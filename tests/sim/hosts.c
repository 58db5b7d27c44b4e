#include "tests/sim/hosts.h"

#include <stddef.h>
#include <string.h>

#include "agent/routing/memory.h"
#include "controller/reconcilers/agents/orders.h"

/* Messages keep their order, but a cut in one direction loses only those that go that way, and a lossy link every other. */

struct host sim_hosts[SERVERS_MAX];
static uint64_t quorum_ms[CONTROLLERS];

static const struct node_address node_addresses[SERVERS_MAX] = {{"pg1", "a:1", "a 5432"},
                                                                {"pg2", "b:1", "b 5432"},
                                                                {"pg3", "c:1", "c 5432"},
                                                                {"pg4", "d:1", "d 5432"},
                                                                {"pg5", "e:1", "e 5432"}};

static bool is_sound_link(const struct world *world, unsigned a, unsigned b)
{
    return a == b || (!network_is_lossy(world, a, b) && network_open(world, a, b));
}

bool host_can_commit(const struct world *world, unsigned at)
{
    const struct server *server = &world->servers[at];
    unsigned n = 0;
    for (const struct walsender *it = server->senders; it < server->senders + SENDERS; it++) {
        const struct server *standby = &world->servers[it->standby % SERVERS_MAX];
        n += it->pid != 0 && it->priority > 0 && standby->up && !standby->paused &&
             standby->receiver == it->pid && standby->storage == STORAGE_GOOD &&
             is_sound_link(world, HOST_OF(at), HOST_OF(it->standby));
    }
    return server->up && !server->paused && !server->in_recovery && !server->loaded.closed &&
           !server->loaded.read_only && server->storage == STORAGE_GOOD &&
           n >= world->lists[server->loaded.list].acks;
}

/* --- The kernel */

bool host_lease_has_ended(const struct world *world, unsigned at)
{
    const struct kernel_table *table = &sim_hosts[at].table;
    return table->rules.has_lease && world->now_ms - table->renewed_ms >= LEASE_MS;
}

enum barrier_action host_barrier(const struct world *world, unsigned at)
{
    const struct kernel_table *table = &sim_hosts[at].table;
    return host_lease_has_ended(world, at)                                         ? BARRIER_RESET
           : table->rules.is_final || world->now_ms - table->ordered_ms < LEASE_MS ? table->rules.action
                                                                                   : BARRIER_ADMIT;
}

bool host_is_asked(const struct world *world, unsigned at)
{
    bool is_asked = false;
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        is_asked |= controller_is_alive(&world->controllers[c]) && network_open(world, c, HOST_OF(at));
    }
    for (unsigned i = 0; i < world->options.servers; i++) {
        is_asked |= postgres_receives(&world->servers[i], at);
    }
    return is_asked;
}

static void run_barrier(const struct world *world, unsigned at)
{
    struct host *host = &sim_hosts[at];
    const bool runs = host->agent != AGENT_STALLED_WITH_BARRIER;
    if (runs && host->table.life != (world->servers[at].up ? world->servers[at].life : 0)) {
        host->table = (struct kernel_table){0};
    }
    if (runs ||
        (world->servers[at].up && (host_is_asked(world, at) || host_barrier(world, at) != BARRIER_RESET))) {
        host->table.renewed_ms = world->now_ms;
    }
}

/* --- Messages */

/* NULL: it is lost. */
static struct message *post(const struct world *world, unsigned from, unsigned to)
{
    struct host *host = &sim_hosts[to];
    if (network_is_cut(world, from, HOST_OF(to)) || host->agent == AGENT_STOPPED || host->n == MESSAGES_MAX ||
        (network_is_lossy(world, from, HOST_OF(to)) &&
         (world->now_ms / REPORT_EVERY_MS + from + to) % 2 == 0)) {
        return NULL;
    }
    struct message *message = &host->messages[(host->first + host->n++) % MESSAGES_MAX];
    message->from = from;
    message->due_ms = world->now_ms + host->late_ms;
    return message;
}

/* The model of Raft lets a leader go on without a quorum. A real one steps down, but may be heard until then. */
static bool is_heard_as_leader(const struct world *world, unsigned by)
{
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        if (c != by && controller_is_alive(&world->controllers[c]) && network_open(world, by, c)) {
            quorum_ms[by] = world->now_ms;
        }
    }
    return controller_is_alive(&world->controllers[by]) && world->controllers[by].core.leads &&
           world->now_ms - quorum_ms[by] <= QUORUM_CHECK_MS;
}

static void send_orders(const struct world *world, unsigned by, unsigned to)
{
    const struct core *core = &world->controllers[by].core;
    const uint64_t view = 2 * (uint64_t)core->record.epoch + record_is_unsettled(&core->record);
    if (!is_heard_as_leader(world, by) || !core->record.adopted ||
        (sim_hosts[to].told[by] == view && world->now_ms % STATUS_EVERY_MS >= DECIDE_EVERY_MS)) {
        return;
    }
    sim_hosts[to].told[by] = view;
    struct message *message = post(world, by, to);
    if (message != NULL) {
        orders_compose(core, to, &message->orders);
    }
}

static void tell_peers(const struct world *world, unsigned at)
{
    for (unsigned to = 0; to < world->options.servers; to++) {
        struct message *message = to != at ? post(world, HOST_OF(at), to) : NULL;
        if (message != NULL) {
            routing_describe(&sim_hosts[at].routing, &message->report, world->now_ms);
            message->report.vip = sim_hosts[at].decision.vip_standing;
        }
    }
}

static void take_messages(const struct world *world, struct host *host)
{
    for (; host->n > 0 && host->messages[host->first].due_ms <= world->now_ms; host->n--) {
        const struct message *message = &host->messages[host->first];
        host->first = (host->first + 1) % MESSAGES_MAX;
        if (routing_is_deaf(&host->routing, world->now_ms)) {
            continue;
        }
        if (message->from < CONTROLLERS) {
            routing_hear_leader(&host->routing, &message->orders, world->now_ms);
        } else {
            routing_hear_peer(&host->routing, node_addresses[message->from - CONTROLLERS].name,
                              &message->report, world->now_ms);
        }
    }
}

/* --- The agent */

/* agent/health/sampler.c. The agent is a superuser, so a full server still admits it. */
static void take_sample(struct world *world, unsigned at)
{
    const struct server *server = &world->servers[at];
    struct host *host = &sim_hosts[at];
    struct sample *sample = &host->routing.local;
    host->session = server->up && (!server->deaf || host->session == server->life) ? server->life : 0;
    (void)memset(sample, 0, offsetof(struct sample, standbys));
    sample->epoch = server->disk.file.stamp_epoch;
    if (host->session == 0) {
        sample->is_failing = server->up;
        return;
    }
    postgres_hear_standbys(world, at);
    sample->is_running = true;
    sample->is_failing = host->decision.wants_login && server->deaf;
    sample->epoch = server->loaded.stamp_epoch;
    sample->is_standby = server->in_recovery;
    sample->is_fenced = server->loaded.list == LIST_FENCED;
    sample->is_unlisted = server->loaded.list == LIST_NONE;
    sample->is_streaming = server->receiver != 0 && !server->waits;
    sample->is_full = sample->is_nearly_full = server->in_recovery && server->crowded;
    sample->acks = world->lists[server->loaded.list].acks;
    sample->lsn = postgres_position(server).lsn;
    for (const struct walsender *it = server->senders; it < server->senders + SENDERS; it++) {
        if (it->pid != 0) {
            const bool is_heard = world->now_ms - it->replied_ms < EVIDENCE_MS;
            (void)memcpy(sample->standbys[sample->n_standbys].name, it->name.text, sizeof it->name.text);
            sample->standbys[sample->n_standbys++].sync = it->priority > 0 ? SYNC_QUORUM : SYNC_ASYNC;
            sample->n_heard += is_heard;
            sample->n_heard_sync += is_heard && it->priority > 0;
        }
    }
}

static struct host_facts look(const struct world *world, unsigned at)
{
    const struct host *host = &sim_hosts[at];
    const char *route = node_addresses[host->route].server;
    return (struct host_facts){
        .has_standby_signal = world->servers[at].disk.standby_file,
        .pooler = {.is_guarded = true,
                   .is_listening = host->gate == PORT_OPEN,
                   .route = route,
                   .file_route = route,
                   .is_unreachable = !world->servers[host->route].up ||
                                     host->n_unanswered * DECIDE_EVERY_MS >= HUNG_MS ||
                                     !network_open(world, HOST_OF(at), HOST_OF(host->route)),
                   .holds_no_client = !world->pooler.paused},
        .vip = {.is_configured = true,
                .leads_to_pooler = true,
                .is_possible = true,
                .holds = ownership_holds(&host->address)}};
}

/* agent/process/ports.c and schedule.c */
static void run_agent(struct world *world, unsigned at)
{
    struct host *host = &sim_hosts[at];
    struct decision *decision = &host->decision;
    const struct vip_standing standing = decision->vip_standing;
    const bool was_primary = decision->checks.is_primary,
               is_due = world->now_ms - host->routing.ticked_ms >= REPORT_EVERY_MS;
    take_messages(world, host);
    if (is_due) {
        routing_tick(&host->routing, world->now_ms);
    }
    if (is_due || decision->wants_sample) {
        take_sample(world, at);
    }
    host->n_unanswered = world->servers[host->route].paused ? host->n_unanswered + 1 : 0;
    const struct host_facts facts = look(world, at);
    decide(decision, &host->routing, &facts, world->now_ms);
    if (decision->pooler.state != host->gate || decision->barrier.action != host->table.rules.action) {
        trace(world, "   %.2f pg%u: barrier %d (%s), PgBouncer %d (%s)", (double)world->now_ms / 1000, at + 1,
              decision->barrier.action, decision->server.reason, decision->pooler.state,
              decision->pooler.reason);
    }
    host->gate = decision->pooler.state;
    host->table = (struct kernel_table){
        decision->barrier, world->servers[at].up ? world->servers[at].life : 0, world->now_ms, world->now_ms};
    decision->vip.sent_ms = world->now_ms;
    ownership_hear(&host->address, &decision->vip);
    if (is_due || was_primary != decision->checks.is_primary ||
        memcmp(&standing, &decision->vip_standing, sizeof standing) != 0) {
        tell_peers(world, at);
    }
}

/* --- The host's other programs */

/* One of the controllers runs the hook for this PgBouncer, if it has kept up with the log. */
static void run_hook(const struct world *world, unsigned at)
{
    const struct controller *controller = &world->controllers[at % CONTROLLERS];
    if (controller_is_alive(controller) && network_open(world, at % CONTROLLERS, HOST_OF(at)) &&
        controller->core.record.committed_epoch >= world->pooler.epoch) {
        sim_hosts[at].route = world->pooler.server;
    }
}

static void hold_address(const struct world *world, unsigned at)
{
    struct ownership *address = &sim_hosts[at].address;
    for (unsigned i = 0; i < world->options.servers && address->state != OWNERSHIP_FREE; i++) {
        if (i != at && ownership_holds(&sim_hosts[i].address) && !world->servers[i].paused &&
            network_open(world, HOST_OF(at), HOST_OF(i))) {
            address->rival_ms = world->now_ms;
        }
    }
    ownership_step(address, &(struct ownership_facts){.is_possible = true, .jitter_ms = 100 * at},
                   world->now_ms);
}

static void run_hosts(struct world *world)
{
    for (unsigned at = 0; at < world->options.servers; at++) {
        for (unsigned by = 0; by < CONTROLLERS; by++) {
            send_orders(world, by, at);
        }
        if (world->servers[at].paused) { /* Only its kernel runs. */
            continue;
        }
        run_barrier(world, at);
        run_hook(world, at);
        if (sim_hosts[at].agent == AGENT_RUNS) {
            run_agent(world, at);
        }
        hold_address(world, at);
    }
    routes_check(world);
}

/* --- Moves */

bool hosts_wait(struct world *world, unsigned turns)
{
    const uint64_t end_ms = world->now_ms + 800 * (uint64_t)turns * turns;
    while (world->now_ms < end_ms && world->violation[0] == '\0') {
        calm_tick_unattended(world);
        if (world->now_ms % DECIDE_EVERY_MS == 0) {
            run_hosts(world);
        }
    }
    return true;
}

/* With what it had saved. The gate is in memory, and stays. */
static void start_agent(const struct world *world, struct host *host)
{
    struct cluster_memory memory;
    routing_save(&host->routing, &memory);
    host->routing = (struct routing){
        .config = &host->config, .awake_ms = world->now_ms, .ticked_ms = world->now_ms - REPORT_EVERY_MS};
    routing_load(&host->routing, &memory);
    host->decision = (struct decision){.pooler.state = host->gate};
    host->table = (struct kernel_table){0};
    host->session = host->n = 0;
    host->agent = AGENT_RUNS;
}

void hosts_init(struct world *world)
{
    for (unsigned at = 0; at < world->options.servers; at++) {
        struct host *host = &sim_hosts[at];
        (void)memset(host, 0, offsetof(struct host, messages));
        (void)memcpy(host->config.node, node_addresses[at].name, NAME_SIZE);
        host->routing.config = &host->config;
        routing_set_nodes(&host->routing, node_addresses, world->options.servers);
        start_agent(world, host);
    }
    (void)memset(quorum_ms, 0, sizeof quorum_ms);
    routes_init(world);
    (void)hosts_wait(world, 1);
}

bool host_stop_agent(struct world *world, unsigned at)
{
    struct host *host = &sim_hosts[at];
    if (host->agent == AGENT_STOPPED || world->servers[at].paused) {
        return false;
    }
    host->agent = AGENT_STOPPED;
    host->table = (struct kernel_table){0};
    return true;
}

bool host_stall_agent(struct world *world, unsigned at, unsigned how)
{
    (void)world;
    const bool runs = sim_hosts[at].agent == AGENT_RUNS;
    sim_hosts[at].agent = !runs          ? sim_hosts[at].agent
                          : how % 2 == 0 ? AGENT_STALLED_WITH_BARRIER
                                         : AGENT_STALLED;
    return runs;
}

bool host_mend_agent(struct world *world, unsigned at)
{
    struct host *host = &sim_hosts[at];
    const bool was_well = host->agent == AGENT_RUNS && host->late_ms == 0;
    if (host->agent == AGENT_STOPPED) {
        start_agent(world, host);
    }
    host->agent = AGENT_RUNS;
    host->late_ms = 0;
    return !was_well;
}

bool host_upgrade_agent(struct world *world, unsigned at)
{
    return host_stop_agent(world, at) && host_mend_agent(world, at);
}

bool host_reboot(struct world *world, unsigned at)
{
    (void)fault_thaw_host(world, at);
    (void)postgres_cut_power(world, at);
    (void)(world->options.agents == 0 && !world->servers[at].stopped && postgres_start(world, at));
    sim_hosts[at].gate = PORT_UNCONFIRMED;
    sim_hosts[at].address = (struct ownership){0};
    start_agent(world, &sim_hosts[at]);
    return true;
}

bool host_delay_messages(struct world *world, unsigned at, unsigned turns)
{
    (void)world;
    sim_hosts[at].late_ms = LATE_MS * (uint64_t)turns;
    return true;
}
