#include <stdio.h>
#include <string.h>

#include "cluster/hook_config.h"
#include "controller/service/config/specification.h"
#include "tests/sim/world.h"

/* What operators ask the controllers for. */

/* --- The specification, of which they may change their mind. */

/* Each with the number of its values; of those that stand for servers, one bit for each. */
#define WISH_MAP(X)                                                                                          \
    X(acks, 3)                                                                                               \
    X(first, 2)                                                                                              \
    X(block, 2)                                                                                              \
    X(manual, 2)                                                                                             \
    X(patient, 2)                                                                                            \
    X(never, 1 << SERVERS_MAX)                                                                               \
    X(prefer, 1 << SERVERS_MAX) X(aside, 1 << SERVERS_MAX) X(moved, 1 << SERVERS_MAX) X(other, 2)

const char *const wish_names[WISHES] = {
#define X(name, n) #name,
    WISH_MAP(X)
#undef X
};

static enum promote promote_of(const struct options *wanted, unsigned at)
{
    return (wanted->never >> at & 1) != 0    ? PROMOTE_NEVER
           : (wanted->prefer >> at & 1) != 0 ? PROMOTE_PREFER
                                             : PROMOTE_NEUTRAL;
}

static bool is_aside(const struct options *wanted, unsigned at)
{
    return (wanted->aside >> at & 1) != 0;
}

static uint64_t cooldown_of(const struct options *wanted)
{
    return wanted->patient != 0 ? 10000 : 500;
}

/* All servers but @without. */
static void fill_spec(const struct options *wanted, unsigned without, struct spec *spec)
{
    struct settings *settings = &spec->settings;
    (void)snprintf(settings->cluster, sizeof settings->cluster, "main");
    settings->method = wanted->first != 0 ? METHOD_FIRST : METHOD_ANY;
    settings->acks = wanted->acks;
    settings->on_shortage = wanted->block != 0 ? ON_SHORTAGE_BLOCK : ON_SHORTAGE_DEGRADE;
    settings->commit_site = wanted->other != 0 ? COMMIT_SITE_OTHER : COMMIT_SITE_ANY;
    settings->failover_mode = wanted->manual != 0 ? FAILOVER_MANUAL : FAILOVER_AUTOMATIC;
    settings->on_loss = wanted->hold == HOLD_BY_POLICY ? ON_LOSS_HOLD : ON_LOSS_REPAIR;
    /* Short, so that much happens within a schedule. */
    settings->degrade_after_ms = 1500;
    settings->probe_interval_ms = 200;
    settings->probe_timeout_ms = 300;
    settings->down_after_ms = 300;
    settings->crash_restart_grace_ms = 200;
    settings->storage_hung_after_ms = 400;
    settings->postmaster_hung_after_ms = 400;
    settings->max_lag_bytes = 0x800;
    settings->cooldown_ms = cooldown_of(wanted);
    settings->promote_deadline_ms = 1000;
    settings->switchover_deadline_ms = 2000;
    settings->pause_deadline_ms = 500;
    spec->n_nodes = 0;
    for (unsigned i = 0; i < wanted->servers; i++) {
        if (i == without) {
            continue;
        }
        struct node_spec *node = &spec->nodes[spec->n_nodes++];
        (void)memset(node, 0, sizeof *node);
        (void)snprintf(node->name, sizeof node->name, "pg%u", i + 1);
        (void)snprintf(node->host, sizeof node->host, "10.0.%u.%u", 1 + (wanted->moved >> i & 1), i + 1);
        (void)snprintf(node->site, sizeof node->site, "%s",
                       site_names[wanted->sites != 0 ? site_of(wanted, HOST_OF(i)) : i % 2]);
        node->port = 5432;
        node->sync = !is_aside(wanted, i);
        node->priority = wanted->prefer >> i & 1;
        node->promote = promote_of(wanted, i);
        if (world_cascades(wanted, i) && !node->sync && node->promote == PROMOTE_NEVER && i - 1 != without) {
            (void)snprintf(node->replicate_from, sizeof node->replicate_from, "pg%u", i);
        }
    }
}

bool operator_has(const struct world *world, unsigned at)
{
    const struct node *node = &world->truth.nodes[at % NODES_MAX];
    return at < NODES_MAX && node->spec.name[0] != '\0' && !node->leaving;
}

/* Does the record say what they want by now? */
bool operator_is_heard(const struct world *world)
{
    const struct settings *is = &world->truth.settings;
    const struct options *wanted = &world->wanted;
    bool same = is->acks == wanted->acks && (is->method == METHOD_FIRST) == (wanted->first != 0) &&
                (is->on_shortage == ON_SHORTAGE_BLOCK) == (wanted->block != 0) &&
                (is->commit_site == COMMIT_SITE_OTHER) == (wanted->other != 0) &&
                (is->failover_mode == FAILOVER_MANUAL) == (wanted->manual != 0) &&
                is->cooldown_ms == cooldown_of(wanted);
    for (unsigned i = 0; same && i < wanted->servers && i < SERVERS_MAX; i++) {
        const struct node_spec *node = &world->truth.nodes[i].spec;
        same = operator_has(world, i) && node->sync != is_aside(wanted, i) &&
               node->promote == promote_of(wanted, i);
    }
    return same;
}

void operator_calm_down(struct world *world)
{
    world->wanted = world->options;
    world->wanted.manual = world->wanted.never = world->wanted.aside = 0;
}

void operator_see_addresses(struct world *world)
{
    world->wanted.moved = 0;
    for (unsigned i = 0; i < world->options.servers; i++) {
        bool is_moved = strncmp(world->truth.nodes[i].spec.host, "10.0.2.", 7) == 0;
        world->wanted.moved |= is_moved ? 1U << i : 0;
    }
}

/* --- Requests. */

/* R14: they are told first. */
static uint64_t agree_to_price(const struct world *world, unsigned leader, const struct request *request)
{
    const struct core *core = &world->controllers[leader].core;
    char loss[TEXT_SIZE];
    return core_loss_bound(core, record_find(&core->record, request->node), loss, sizeof loss);
}

static bool send(struct world *world, struct request *request)
{
    unsigned leader = 0;
    while (leader < CONTROLLERS &&
           !(world->controllers[leader].core.leads && controller_is_alive(&world->controllers[leader]))) {
        leader++;
    }
    if (leader == CONTROLLERS || (request->kind != REQUEST_APPLY &&
                                  world->controllers[leader].core.record.settings.cluster[0] == '\0')) {
        return false; /* Nobody knows a cluster of that name. */
    }
    request->id = ++world->last_request;
    (void)snprintf(request->cluster, sizeof request->cluster, "main");
    (void)snprintf(request->operator_name, sizeof request->operator_name, "sim");
    const bool has_price =
        request->kind == REQUEST_FAILOVER && request->flag && request->restored_identifier == 0;
    request->kept_lsn = has_price ? agree_to_price(world, leader, request) : 0;
    controller_step(world, leader, &(struct event){.kind = EVENT_REQUEST, .request = request});
    return true;
}

/* Whoever lets a cluster go lets go all of it, and without `--release` in peace: else there is something left to mend. */
static bool is_to_be_let_go(const struct world *world, bool release)
{
    bool is_mended = release || !record_is_recovering(&world->truth);
    for (unsigned i = 0; i < world->options.servers; i++) {
        const struct server *server = &world->servers[i];
        bool streams = server->up && postgres_receives(server, world->truth.primary) &&
                       server->name.epoch == world->truth.committed_epoch;
        is_mended =
            is_mended && operator_has(world, i) && !server->disk.old_copy &&
            (release || (world->truth.nodes[i].duty == DUTY_NONE && (i == world->truth.primary || streams)));
    }
    return is_mended;
}

bool operator_lets_go(const struct world *world)
{
    bool lets_go = false;
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        const struct request *request = &world->controllers[c].core.waiting;
        lets_go |= request->id != 0 && request->kind == REQUEST_FORGET;
    }
    /* Whoever asked may be gone. */
    return lets_go || world->truth.released || raft_is_pending(world, ENTRY_RELEASED) ||
           raft_is_pending(world, ENTRY_FORGET);
}

/* What controller/reconcilers/restart/ would send. Some of it is outdated, as after a change of leader. */
static void fill_maintenance(const struct world *world, unsigned node, struct request *request)
{
    const struct record *record = &world->truth;
    request->schedule.at_ms = 0;
    if (request->kind == REQUEST_SWITCHOVER && schedule_is_pending(&record->schedule)) {
        request->schedule = record->schedule;
    } else if (request->kind == REQUEST_SCHEDULE && node > 0) { /* For pg1 they cancel. */
        request->schedule = (struct scheduled_switchover){.at_ms = (int64_t)world->now_ms + 1000};
        (void)memcpy(request->schedule.node, request->node, NAME_SIZE);
    } else if (request->kind == REQUEST_RESTART_STEP) { /* It takes a node out of service, or ends. */
        request->restart = (struct restart){.version = record->restart.version + (node == 0), .n_steps = 1};
        request->restart.phase = record->restart.phase == RESTART_NONE ? RESTART_STOPPING : RESTART_NONE;
        (void)memcpy(request->restart.steps[0].node, request->node, NAME_SIZE);
    }
}

bool operator_ask(struct world *world, enum request_kind kind, unsigned node, bool flag)
{
    static struct request request;
    if (restore_bars(world, kind) || (kind == REQUEST_FORGET && !is_to_be_let_go(world, flag))) {
        return false;
    }
    request.kind = kind;
    (void)snprintf(request.node, sizeof request.node, node < world->options.servers ? "pg%u" : "", node + 1);
    request.duration_ms = kind == REQUEST_PAUSE ? 500 : kind == REQUEST_RESTART_PRIMARY ? 4000 : 0;
    fill_maintenance(world, node, &request);
    request.flag = flag;
    const bool is_for_stop = kind == REQUEST_SWITCHOVER && world->options.format >= 2 &&
                             world->servers[world->truth.primary % SERVERS_MAX].is_stopping;
    (void)snprintf(request.skip_hooks, sizeof request.skip_hooks, "%s",
                   is_for_stop ? SKIP_OPEN_TRANSACTIONS : "");
    request.event = kind == REQUEST_RETRY_HOOK && flag ? HOOK_SWITCH : HOOK_NONE;
    (void)snprintf(request.text, sizeof request.text, "hook");
    if (kind == REQUEST_APPLY) {
        /* A server leaves, or comes back; never two at a time, so that each has its old place in the record. */
        bool leaves = node < world->options.servers && world->truth.adopted && operator_has(world, node);
        fill_spec(&world->wanted, leaves ? node : NOBODY, &request.spec);
    }
    return send(world, &request);
}

bool operator_pause(struct world *world)
{
    static struct request request = {.kind = REQUEST_PAUSE, .text = "restore"};
    return send(world, &request);
}

bool operator_restore(struct world *world, unsigned node)
{
    static struct request request = {
        .kind = REQUEST_FAILOVER, .flag = true, .restored_identifier = SYSTEM_IDENTIFIER, .text = "restore"};
    request.committed_epoch = world->truth.committed_epoch;
    (void)snprintf(request.node, sizeof request.node, "pg%u", node + 1);
    return send(world, &request);
}

bool operator_try(struct world *world, unsigned node)
{
    return operator_ask(world, REQUEST_SWITCHOVER, node, true);
}

bool operator_specify(struct world *world, unsigned wish, unsigned value)
{
    static struct request request;
    struct options wanted = world->wanted;
    unsigned i = 0, absent = 0;
#define X(name, n) wanted.name = wish == i++ ? value % (n) : wanted.name;
    WISH_MAP(X)
#undef X
    while (absent < world->options.servers && (!world->truth.adopted || operator_has(world, absent))) {
        absent++;
    }
    request.kind = REQUEST_APPLY;
    fill_spec(&wanted, absent, &request.spec);
    struct error ignored;
    bool is_forced = (world->options.hands & 16) != 0;
    bool is_sent = (is_forced || spec_check(&request.spec, &ignored) == ERR_OK) && send(world, &request);
    world->wanted = is_sent ? wanted : world->wanted;
    return is_sent;
}
