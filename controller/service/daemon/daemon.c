#include "controller/service/daemon/daemon.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/certificate_check.h"
#include "base/clock.h"
#include "base/watchdog.h"
#include "controller/act/steps/preparation.h"
#include "controller/reconcilers/runner/conflicts.h"
#include "controller/service/daemon/everywhere.h"
#include "controller/service/daemon/formats.h"
#include "controller/service/daemon/descriptors.h"
#include "controller/service/daemon/heap.h"
#include "controller/service/daemon/machine.h"
#include "hooks/agent_call.h"

enum {
    QUORUM_ELECTIONS = 6, /* Election timeouts without a leader before that is a warning. */
    LEADERSHIP_EVERY_MS = 250,
    /* The tick while all clusters rest. The core takes ten of TICK_MS without one for a stall. */
    REST_TICK_MS = 4 * TICK_MS,
    AWAKE_MS = 3000,
};

static void wake(struct daemon *daemon)
{
    daemon->woken_ms = uv_now(daemon->loop);
    if (uv_timer_get_repeat(&daemon->tick) == REST_TICK_MS && !daemon->membership.is_stopping) {
        uv_timer_set_repeat(&daemon->tick, TICK_MS);
        (void)uv_timer_again(&daemon->tick);
    }
}

/* --- From the core: commands. */

static void on_commands(void *data, const struct core *core, struct commands *commands)
{
    struct daemon *daemon = data;
    for (unsigned i = 0; i < commands->n; i++) {
        const struct command *command = &commands->list[i];
        wake(daemon);
        if (command->kind == COMMAND_REPLY) {
            requests_reply(&daemon->requests, command->id, command->code, commands_answer(commands, command));
        } else if (command->kind == COMMAND_PROPOSE) {
            proposals_submit(&daemon->proposals, core, command, commands);
        } else if (command->kind == COMMAND_TRANSFER) {
            daemon->successor_id = command->controller; /* Not now: the core would be told of it at once. */
        } else if (!everywhere_delay(daemon->everywhere, core, command)) {
            log_debug("command", "cluster=%s kind=%s node=%s hook=%s epoch=%u row=%u", core->cluster,
                      command_names[command->kind],
                      command->node < NODES_MAX ? core->record.nodes[command->node].spec.name : "-",
                      hook_event_names[command->hook], command->epoch, command->row);
            everywhere_ask(daemon->everywhere, core, command);
            executor_run(daemon->executor, core, command);
        }
    }
    if (daemon->everywhere != NULL) { /* Not while the log is being opened. */
        everywhere_go_on(daemon->everywhere, core);
        delegate_prepare_source(daemon->executor, core);
        preparation_tick(daemon->executor, core);
    }
}

static void on_watch(void *data, const struct settings *settings, const struct node_spec *nodes,
                     unsigned n_nodes)
{
    struct daemon *daemon = data;
    health_watch(daemon->health, settings, nodes, n_nodes);
}

static void on_forget(void *data, const char *cluster)
{
    struct daemon *daemon = data;
    health_forget(daemon->health, cluster);
    delegation_forget(&daemon->delegation, cluster);
    prepared_drop(&daemon->prepared, cluster, 0);
    if (daemon->executor != NULL) { /* Else nothing is under way: not yet, or no longer. */
        executor_forget(daemon->executor, cluster);
    }
    if (daemon->reconcilers != NULL) {
        reconcilers_forget(daemon->reconcilers, cluster);
    }
}

static void on_command_done(void *data, const char *cluster, uint64_t id, int code,
                            const struct result *result)
{
    struct daemon *daemon = data;
    struct core *core = clusters_find(&daemon->clusters, cluster);
    if (code != ERR_OK && code != ERR_CANCELED &&
        !daemon->membership.is_leader) { /* The leader's story has the others. */
        log_warning(
            "command.failed",
            "cluster=%s id=%llu error=%s reason_code=%s message=\"%s\" msg=\"a hook or command failed on this controller\"",
            cluster, (unsigned long long)id, error_name(code), result_code(result), result->text);
    }
    if (!everywhere_done(daemon->everywhere, cluster, id, code, result) && core != NULL) {
        clusters_feed(&daemon->clusters, core,
                      &(struct event){.kind = EVENT_DONE, .id = id, .code = code, .result = result});
    }
}

/* --- From the log. */

static void on_apply(void *data, uint64_t index, const void *bytes, size_t length)
{
    struct daemon *daemon = data;
    wake(daemon);
    machine_apply(&daemon->clusters, index, bytes, length);
    for (unsigned i = 0; i < daemon->clusters.n_cores; i++) {
        const struct core *core = daemon->clusters.cores[i];
        const struct recovery *recovery = &core->record.recovery;
        const bool halts =
            recovery->kind == RECOVERY_SWITCHOVER && recovery->attempts == 1 && recovery->step == STEP_BEGUN;
        health_expect_stop(daemon->health, core->cluster, halts ? recovery->old_primary_name : "");
    }
}

static void *on_snapshot(void *data, size_t *ret_length)
{
    struct daemon *daemon = data;
    return machine_snapshot(&daemon->clusters, ret_length);
}

static void on_restore(void *data, uint64_t index, const void *bytes, size_t length)
{
    struct daemon *daemon = data;
    machine_restore(&daemon->clusters, index, bytes, length);
}

static const char *member_name(const struct daemon *daemon, uint32_t id, struct raftlog_member *members)
{
    unsigned n = raftlog_members(daemon->membership.raftlog, members, RAFTLOG_MEMBERS_MAX);
    for (unsigned i = 0; i < n; i++) {
        if (members[i].id == id) {
            return members[i].name;
        }
    }
    return "unknown";
}

static void log_role(const struct daemon *daemon, bool is_leader, uint64_t term, uint32_t leader_id)
{
    struct raftlog_member members[RAFTLOG_MEMBERS_MAX];
    bool is_other = leader_id != 0 && leader_id != daemon->membership.self_id;
    const char *sentence = is_leader        ? "this controller is now the leader"
                           : is_other       ? "the leader is now controller "
                           : leader_id == 0 ? "there is no leader; waiting for an election"
                                            : "this controller was elected and is catching up";
    log_info("raft.role", "leads=%s term=%llu leader=%u msg=\"%s%s\"", is_leader ? "yes" : "no",
             (unsigned long long)term, leader_id, sentence,
             is_other ? member_name(daemon, leader_id, members) : "");
}

static void take_role(struct daemon *daemon, bool is_elected, uint64_t term, uint32_t leader_id)
{
    bool is_leader = is_elected && daemon->clusters.format >= FORMAT_OF_CORE;
    log_role(daemon, is_leader, term, leader_id);
    wake(daemon);
    bool was_leader = daemon->membership.is_leader;
    bool is_new = is_leader != was_leader || (is_leader && term != daemon->membership.term);
    daemon->membership.is_leader = is_leader;
    daemon->membership.term = term;
    daemon->membership.leader_id = leader_id;
    peers_note_leader(daemon->peers);
    if (!daemon->membership.is_stopping) {
        delegate_note_leader(&daemon->delegate, is_elected ? 0 : leader_id, term);
    }
    health_set_follower(daemon->health, leader_id != 0 && leader_id != daemon->membership.self_id);
    if (was_leader && is_new && !daemon->membership.is_stopping) {
        executor_deposed(daemon->executor);
    }
    if (is_new) {
        clusters_tell_role(&daemon->clusters);
    }
}

static void on_raised(struct raftlog_submit *raise, int err)
{
    struct daemon *daemon = raise->data;
    raise->data = NULL;
    if (err == ERR_OK && !daemon->membership.is_stopping) { /* Else the next tick tries again. */
        struct raftlog_status status;
        raftlog_status(daemon->membership.raftlog, &status);
        take_role(daemon, status.is_leader, status.term, status.leader_id);
    }
}

static void raise_format(struct daemon *daemon, const struct raftlog_status *status, uint32_t format)
{
    for (unsigned i = 0; i < status->n_peers; i++) {
        const struct raftlog_peer_status *peer = &status->peers[i];
        if (peer->release.format < format && (peer->release.format != 0 || daemon->clusters.n_cores > 0)) {
            log_warning(
                "format.left_behind",
                "controller=%s msg=\"raising the format without controller %s, which cannot lead; it can rejoin once it runs pgregent %s or later\"",
                peer->member.name, peer->member.name, PGREGENT_VERSION);
        }
    }
    char *text = formats_entry(format);
    daemon->raise.data = daemon;
    if (raftlog_submit(daemon->membership.raftlog, &daemon->raise, text, strlen(text), on_raised) != ERR_OK) {
        daemon->raise.data = NULL;
    }
    free(text);
}

static void on_yielded(struct raftlog_change *yield, int err)
{
    (void)err; /* If this controller is still elected, the next tick goes on. */
    yield->data = NULL;
}

static void yield_to(struct daemon *daemon, uint32_t id, const char *why)
{
    struct raftlog_member members[RAFTLOG_MEMBERS_MAX];
    log_info("raft.transfer", "to=%u msg=\"handing leadership to controller %s: %s\"", id,
             member_name(daemon, id, members), why);
    daemon->yield.data = daemon;
    if (raftlog_transfer(daemon->membership.raftlog, &daemon->yield, id, on_yielded) != ERR_OK) {
        daemon->yield.data = NULL;
    }
}

/* Move the group to this release's format, or leave it to a controller that can lead in the present one. */
static void advance_upgrade(struct daemon *daemon)
{
    const struct clusters *clusters = &daemon->clusters;
    if (clusters->format == FORMAT_NEWEST || daemon->membership.is_stopping || daemon->raise.data != NULL ||
        daemon->yield.data != NULL) {
        return;
    }
    struct raftlog_status status;
    raftlog_status(daemon->membership.raftlog, &status);
    if (!status.is_leader) {
        return;
    }
    struct upgrade_input input = {.raft = &status,
                                  .now_ms = clock_now_ms(),
                                  .election_timeout_ms = daemon->config.election_timeout_ms,
                                  .has_clusters = clusters->n_cores > 0};
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        input.is_recovering |= record_is_recovering(&clusters->cores[i]->record);
    }
    struct upgrade_step step = upgrade_decide(&daemon->upgrade, &input);
    if (step.format != 0) {
        raise_format(daemon, &status, step.format);
    } else if (step.heir_id != 0) {
        yield_to(daemon, step.heir_id, "the old release leads until the upgrade is complete");
    }
}

static void on_role(void *data, bool is_elected, uint64_t term, uint32_t leader_id)
{
    struct daemon *daemon = data;
    if (daemon->everywhere == NULL) {
        return; /* A group of one has its leader before everything is open: daemon_start() tells of it. */
    }
    if (leader_id != 0 && leader_id != daemon->membership.self_id) {
        upgrade_note_leader(&daemon->upgrade, leader_id);
    }
    take_role(daemon, is_elected, term, leader_id);
    advance_upgrade(daemon);
}

static void on_members(void *data)
{
    struct daemon *daemon = data;
    if (daemon->membership.raftlog != NULL) {
        clusters_tell_members(&daemon->clusters);
    }
}

static void on_message(void *data, uint32_t from_id, const void *bytes, size_t length)
{
    struct daemon *daemon = data;
    peers_take(daemon->peers, from_id, bytes, length);
}

static void on_log_failed(void *data, const struct error *err)
{
    struct daemon *daemon = data;
    if (!daemon->clusters.is_outdated) {
        log_error("raft.disk_failed",
                  "message=\"%s\" msg=\"this controller is stopping because it cannot use its data_dir\"",
                  err->message);
    }
    if (daemon->everywhere == NULL) { /* There is nothing to stop yet. */
        daemon->open_error = *err;
    } else {
        daemon_stop(daemon, daemon->clusters.is_outdated ? EXIT_REFUSED : 1);
    }
}

/* --- From other controllers. */

static void on_reported(void *data, uint32_t from_id, uint64_t late_ms, const struct observation *observation)
{
    struct daemon *daemon = data;
    struct core *core = clusters_find(&daemon->clusters, observation->cluster);
    health_heed(daemon->health, observation, daemon->membership.is_leader);
    if (core != NULL) {
        delegation_observe(&daemon->delegation, core, from_id, observation);
        clusters_feed(&daemon->clusters, core,
                      &(struct event){.kind = EVENT_OBSERVED,
                                      .controller = from_id,
                                      .late_ms = late_ms,
                                      .observation = observation});
    }
}

static void on_turn_heard(void *data, uint32_t from_id, const struct turn *turn)
{
    struct daemon *daemon = data;
    health_hear_turn(daemon->health, daemon->membership.self_id, from_id, turn);
}

static void on_called(void *data, const struct api_call *call, api_answer_cb done, void *ctx)
{
    struct daemon *daemon = data;
    api_handle(daemon->api, call, done, ctx);
}

static void take_delegation_message(struct daemon *daemon, uint32_t from_id, const json_t *json)
{
    struct grant_message message;
    struct error err;
    if (daemon->membership.is_stopping) {
        return;
    }
    if (grant_decode(json, &message, &err) != ERR_OK) {
        log_debug("peer.unreadable", "from=%u message=\"%s\"", from_id, err.message);
        return;
    }
    const struct core *core = clusters_find(&daemon->clusters, message.header.cluster);
    if (core != NULL && core->leads) {
        delegation_take(&daemon->delegation, from_id, &message);
    } else if (core != NULL) {
        delegate_take(&daemon->delegate, core, from_id, &message);
    }
    grant_release(&message);
}

static void on_other_message(void *data, uint32_t from_id, const char *kind, const json_t *json)
{
    struct daemon *daemon = data;
    if (strncmp(kind, "hooks", 5) == 0) {
        everywhere_take(daemon->everywhere, from_id, kind, json);
    } else if (strcmp(kind, "check-report") == 0) {
        monitor_take(daemon->monitor, from_id, json);
    } else if (strncmp(kind, "check", 5) == 0) {
        preflight_take(&daemon->preflights, from_id, kind, json);
    } else if (strcmp(kind, RECONCILER_MESSAGE) == 0) {
        reconciler_host_hear(&daemon->api_parts, from_id, json);
    } else if (strcmp(kind, PLACEMENT_MESSAGE) == 0) {
        placements_take(&daemon->placements, from_id, json, clock_now_ms());
    } else if (strcmp(kind, GRANT_MESSAGE) == 0) {
        take_delegation_message(daemon, from_id, json);
    }
}

/* --- From the probes. */

static void on_observed(void *data, const struct observation *observation, bool is_repeat)
{
    struct daemon *daemon = data;
    const bool is_at_rest = health_is_resting(daemon->health);
    if (!is_at_rest) {
        wake(daemon);
    }
    struct core *core = clusters_find(&daemon->clusters, observation->cluster);
    if (core != NULL && daemon->membership.raftlog != NULL) {
        delegation_observe(&daemon->delegation, core, DISTANCE_OWN, observation);
        clusters_feed(&daemon->clusters, core,
                      &(struct event){.kind = EVENT_OBSERVED,
                                      .controller = daemon->membership.self_id,
                                      .observation = observation});
        if (!is_repeat) {
            peers_tell_observation(daemon->peers, observation, is_at_rest);
        }
    }
}

static void on_probed(void *data, const struct turn *turn)
{
    struct daemon *daemon = data;
    if (daemon->membership.raftlog != NULL) {
        peers_tell_turn(daemon->peers, turn);
    }
}

static void on_transferred(struct raftlog_change *transfer, int err)
{
    if (err != ERR_OK) {
        log_warning(
            "raft.transfer_failed",
            "message=\"%s\" msg=\"could not hand leadership to a controller that reaches more nodes; check this controller's network\"",
            transfer->error.message);
    }
}

/* Where it fails the core asks again. */
static void transfer(struct daemon *daemon)
{
    uint32_t id = daemon->successor_id;
    daemon->successor_id = 0;
    if (id != 0 && daemon->membership.is_leader) {
        struct raftlog_member members[RAFTLOG_MEMBERS_MAX];
        log_info("raft.transfer",
                 "to=%u msg=\"handing leadership to controller %s, which reaches more nodes\"", id,
                 member_name(daemon, id, members));
        int err = raftlog_transfer(daemon->membership.raftlog, &daemon->transfer, id, on_transferred);
        on_transferred(&daemon->transfer, err);
    }
}

static void place_leadership(struct daemon *daemon)
{
    struct raftlog_status status;
    struct members members;
    unsigned locked_out = 0;
    uint64_t now_ms = clock_now_ms();
    if (!daemon->membership.is_leader || daemon->yield.data != NULL || now_ms < daemon->leadership_due_ms) {
        return;
    }
    daemon->leadership_due_ms = now_ms + LEADERSHIP_EVERY_MS;
    raftlog_status(daemon->membership.raftlog, &status);
    members.n = raftlog_members(daemon->membership.raftlog, members.list, RAFTLOG_MEMBERS_MAX);
    for (unsigned i = 0; i < members.n; i++) {
        placements_find(&daemon->placements, &members.list[i], &members.placements[i]);
        locked_out |= monitor_is_locked_out(daemon->monitor, members.list[i].id) ? 1U << i : 0;
    }
    const struct reconciler_host host = reconciler_host_of(&daemon->api_parts, daemon->loop);
    bool has_requests = daemon->requests.waiters != NULL || daemon->preflights.running != NULL;
    for (unsigned i = 0; i < daemon->clusters.n_cores; i++) {
        struct kept_problem why; /* A new leader would undo the upgrade. */
        has_requests |= conflicts_find(&host, daemon->clusters.cores[i], INTENT_DISTURB_UPGRADE, &why);
    }
    const struct leadership_input input = {.raft = &status,
                                           .members = &members,
                                           .cores = (const struct core *const *)daemon->clusters.cores,
                                           .n_cores = daemon->clusters.n_cores,
                                           .locked_out = locked_out,
                                           .has_requests = has_requests,
                                           .now_ms = now_ms};
    uint32_t heir_id = leadership_decide(&daemon->leadership, &input);
    if (heir_id != 0) {
        yield_to(daemon, heir_id,
                 leadership_is_locked_out(&input) ? "a server refuses this controller's login"
                                                  : "it is nearer to the servers");
    }
}

static void watch_quorum(struct daemon *daemon)
{
    if (daemon->membership.leader_id == 0 || daemon->quorum_story.since_ms != 0) {
        struct raftlog_status status;
        raftlog_status(daemon->membership.raftlog, &status);
        story_quorum(&daemon->quorum_story, &status, clock_now_ms(),
                     QUORUM_ELECTIONS * daemon->config.election_timeout_ms);
    }
}

static void on_tick(uv_timer_t *timer)
{
    struct daemon *daemon = timer->data;
    watchdog_feed();
    if (descriptors_are_exhausted(clock_now_ms())) {
        log_error(
            "descriptors.exhausted",
            "name=%s msg=\"this controller is stopping because it has reached its limit of open files\"",
            daemon->config.name);
        daemon_stop(daemon, 1);
        return;
    }
    for (unsigned i = 0; i < daemon->clusters.n_cores; i++) {
        clusters_feed(&daemon->clusters, daemon->clusters.cores[i],
                      &(struct event){.kind = EVENT_TICK, .time_ms = clock_wall_ms()});
        executor_attend(daemon->executor, daemon->clusters.cores[i]);
        delegation_tick(&daemon->delegation, daemon->clusters.cores[i]);
        reconcilers_tick(daemon->reconcilers, daemon->clusters.cores[i]);
    }
    delegate_tick(&daemon->delegate);
    machine_keep(&daemon->clusters);
    peers_tell_clock(daemon->peers);
    placements_tick(&daemon->placements, clock_now_ms());
    advance_upgrade(daemon);
    watch_quorum(daemon);
    transfer(daemon);
    place_leadership(daemon);
    monitor_tick(daemon->monitor);
    if (!clusters_are_recovering(&daemon->clusters, NULL) && heap_trim(clock_now_ms())) {
        clusters_trim(&daemon->clusters);
    }
    if (daemon->membership.leader_id == 0 || !health_is_resting(daemon->health)) {
        wake(daemon);
    } else if (uv_now(daemon->loop) - daemon->woken_ms >= AWAKE_MS) {
        uv_timer_set_repeat(timer, REST_TICK_MS);
    }
}

/* --- Life. */

static char *describe_cluster(void *data, const struct core *core)
{
    struct daemon *daemon = data;
    return api_describe(daemon->api, core);
}

static int open_log(struct daemon *daemon, bool bootstrap, bool recover, struct error *err)
{
    const struct config *config = &daemon->config;
    struct raftlog_options options = {.directory = config->data_dir,
                                      .release = {.version = PGREGENT_VERSION, .format = FORMAT_NEWEST},
                                      .members = config->controllers,
                                      .n_members = config->n_controllers,
                                      .bootstrap = bootstrap,
                                      .recover = recover,
                                      .first_command = daemon->takeover_entry,
                                      .election_timeout_ms = config->election_timeout_ms,
                                      .heartbeat_ms = config->heartbeat_ms,
                                      .listen = config->peer_listen,
                                      .ca = config->tls_ca,
                                      .certificate = config->tls_cert,
                                      .key = config->tls_key};
    for (unsigned i = 0; i < config->n_controllers; i++) {
        if (strcmp(config->controllers[i].name, config->name) == 0) {
            options.self = config->controllers[i];
        }
    }
    const struct raftlog_callbacks callbacks = {.data = daemon,
                                                .apply = on_apply,
                                                .snapshot = on_snapshot,
                                                .restore = on_restore,
                                                .role = on_role,
                                                .message = on_message,
                                                .members = on_members,
                                                .failed = on_log_failed};
    int rv = raftlog_open(daemon->loop, &options, &callbacks, &daemon->membership.raftlog, err);
    if (rv == ERR_OK && daemon->open_error.code != ERR_OK) {
        *err = daemon->open_error;
        return err->code;
    }
    return rv;
}

void daemon_init(struct daemon *daemon, uv_loop_t *loop)
{
    const struct membership *membership = &daemon->membership;
    struct clusters *clusters = &daemon->clusters;
    daemon->loop = loop;
    *clusters = (struct clusters){.membership = membership,
                                  .config = &daemon->config,
                                  .data = daemon,
                                  .obey = on_commands,
                                  .watch = on_watch,
                                  .forget = on_forget};
    daemon->proposals = (struct proposals){.loop = loop, .membership = membership, .clusters = clusters};
    daemon->requests = (struct requests){.membership = membership, .clusters = clusters};
}

static int send_to_peer(void *peers, uint32_t to_id, json_t *json)
{
    return peers_send(peers, to_id, json);
}

int daemon_open_parts(struct daemon *daemon)
{
    const struct membership *membership = &daemon->membership;
    const struct config *config = &daemon->config;
    struct clusters *clusters = &daemon->clusters;
    struct executor *executor = daemon->executor;
    struct peers *peers = peers_new(&(struct peers_options){.loop = daemon->loop,
                                                            .membership = membership,
                                                            .data = daemon,
                                                            .observed = on_reported,
                                                            .probed = on_turn_heard,
                                                            .called = on_called,
                                                            .other = on_other_message});
    if (peers == NULL) {
        return ERR_NOMEM;
    }
    daemon->peers = peers;
    const struct grant_link link = {.send = send_to_peer, .data = peers};
    daemon->delegate = (struct delegate){.executor = executor, .link = link};
    delegation_start(&daemon->delegation, executor, link);
    daemon->placements =
        (struct placements){.membership = membership, .config = config, .clusters = clusters, .peers = peers};
    daemon->preflights = (struct preflights){.loop = daemon->loop,
                                             .membership = membership,
                                             .clusters = clusters,
                                             .peers = peers,
                                             .executor = executor};
    daemon->monitor = monitor_new(&(struct monitor_options){.membership = membership,
                                                            .config = config,
                                                            .clusters = clusters,
                                                            .peers = peers,
                                                            .health = daemon->health,
                                                            .executor = executor});
    daemon->everywhere = everywhere_new(&(struct everywhere_options){.loop = daemon->loop,
                                                                     .membership = membership,
                                                                     .config = config,
                                                                     .clusters = clusters,
                                                                     .peers = peers,
                                                                     .placements = &daemon->placements,
                                                                     .executor = executor});
    daemon->api_parts = (struct api_parts){.membership = membership,
                                           .config = config,
                                           .clusters = clusters,
                                           .requests = &daemon->requests,
                                           .executor = executor,
                                           .peers = peers,
                                           .placements = &daemon->placements,
                                           .preflights = &daemon->preflights,
                                           .health = daemon->health,
                                           .monitor = daemon->monitor};
    const struct reconciler_host host = reconciler_host_of(&daemon->api_parts, daemon->loop);
    daemon->reconcilers = reconcilers_new(&host);
    daemon->api_parts.reconcilers = daemon->reconcilers;
    return ERR_OK;
}

static int open_all(struct daemon *daemon, bool bootstrap, bool recover, struct error *err)
{
    const struct config *config = &daemon->config;
    bool requires_binding = strcmp(config->postgres_channel_binding, "require") == 0;
    const struct health_options health = {.loop = daemon->loop,
                                          .controller = config->name,
                                          .passfile = config->postgres_passfile,
                                          .sslmode = config->postgres_sslmode,
                                          .requires_binding = requires_binding,
                                          .observed = on_observed,
                                          .probed = on_probed,
                                          .data = daemon};
    int rv = health_new(&health, &daemon->health);
    if (rv != ERR_OK) {
        return error_set(err, rv, "%s", error_text(rv));
    }
    daemon->clusters.feed = feed_new();
    rv = open_log(daemon, bootstrap, recover, err);
    if (rv == ERR_OK) {
        rv = agent_call_load_certificates(config->tls_ca, config->tls_cert, config->tls_key, err);
    }
    if (rv != ERR_OK) {
        return rv;
    }
    struct raftlog_status status;
    raftlog_status(daemon->membership.raftlog, &status);
    (void)snprintf(daemon->group, sizeof daemon->group, "%s", status.group);
    daemon->membership.self_id = status.self_id;
    const struct executor_options executor = {.loop = daemon->loop,
                                              .controller = config->name,
                                              .group = daemon->group,
                                              .passfile = config->postgres_passfile,
                                              .sslmode = config->postgres_sslmode,
                                              .requires_binding = requires_binding,
                                              .hooks = config->hooks,
                                              .n_hooks = config->n_hooks,
                                              .prepared = &daemon->prepared,
                                              .data = daemon,
                                              .describe = describe_cluster,
                                              .done = on_command_done};
    rv = executor_new(&executor, &daemon->executor);
    if (rv != ERR_OK) {
        return error_set(err, rv, "%s", error_text(rv));
    }
    rv = daemon_open_parts(daemon);
    if (rv != ERR_OK) {
        return error_set(err, rv, "%s", error_text(rv));
    }
    const struct api_source source = api_source_of(&daemon->api_parts);
    const struct api_options api = {.listen = config->api_listen,
                                    .ca = config->tls_ca,
                                    .certificate = config->tls_cert,
                                    .key = config->tls_key};
    return api_new(daemon->loop, &api, &source, &daemon->api, err);
}

int daemon_start(struct daemon *daemon, bool bootstrap, bool recover, struct error *err)
{
    int rv = open_all(daemon, bootstrap, recover, err);
    if (rv != ERR_OK) {
        return rv;
    }
    /* What came from the disk was read before there was a group to know. */
    clusters_tell_configuration(&daemon->clusters);
    clusters_tell_members(&daemon->clusters);
    struct raftlog_status status;
    raftlog_status(daemon->membership.raftlog, &status);
    if (status.is_leader && !recover) { /* Which ends before it does anything. */
        on_role(daemon, true, status.term, status.leader_id);
    }
    (void)uv_timer_init(daemon->loop, &daemon->tick);
    daemon->tick.data = daemon;
    return uv_timer_start(&daemon->tick, on_tick, TICK_MS, TICK_MS);
}

static void on_api_closed(void *api_parts)
{
    struct daemon *daemon = (void *)((char *)api_parts - offsetof(struct daemon, api_parts));
    daemon->api = NULL;
    feed_free(daemon->clusters.feed);
    daemon->clusters.feed = NULL;
    uv_stop(daemon->loop);
}

static void on_log_closed(void *data)
{
    struct daemon *daemon = data;
    monitor_free(daemon->monitor);
    daemon->monitor = NULL;
    reconcilers_free(daemon->reconcilers);
    daemon->reconcilers = NULL;
    clusters_drop_all(&daemon->clusters);
    health_close(daemon->health, NULL);
    everywhere_free(daemon->everywhere);
    peers_free(daemon->peers);
    /* Last: libwebsockets 4.1 closes a descriptor of its own twice, and nobody may
     * have got its number in between. */
    api_close(daemon->api, on_api_closed);
}

static void on_executor_closed(void *data)
{
    struct daemon *daemon = data;
    daemon->executor = NULL;
    raftlog_close(daemon->membership.raftlog, on_log_closed);
}

static void on_handed_over(struct raftlog_change *farewell, int err)
{
    struct daemon *daemon = farewell->data;
    (void)err; /* Somebody leads before long in any case. */
    executor_close(daemon->executor, on_executor_closed);
}

/* Nothing is decided here any more: another one has to lead before hooks are ended, which may take
 * seconds. Then from the inside to the outside: nothing is done any more, the group is left, and
 * whoever still asks is told so. */
void daemon_stop(struct daemon *daemon, int exit_code)
{
    if (daemon->membership.is_stopping) {
        return;
    }
    log_info("daemon.stopping", "name=%s msg=\"shutting down\"", daemon->config.name);
    daemon->membership.is_stopping = true;
    daemon->exit_code = exit_code;
    uv_close((uv_handle_t *)&daemon->tick, NULL);
    prepared_drop(&daemon->prepared, NULL, 0);
    preflight_stop(&daemon->preflights);
    requests_stop(&daemon->requests);
    daemon->farewell.data = daemon;
    if (raftlog_transfer(daemon->membership.raftlog, &daemon->farewell, 0, on_handed_over) != ERR_OK) {
        executor_close(daemon->executor, on_executor_closed);
    }
}

void daemon_reload(struct daemon *daemon)
{
    struct error err;
    static struct config config;
    if (daemon->membership.is_stopping) {
        return;
    }
    if (config_load(daemon->config_path, &config, &err) != ERR_OK ||
        certificate_check(&(struct certificate_use){.name = daemon->config.name,
                                                    .ca = config.tls_ca,
                                                    .certificate = config.tls_cert,
                                                    .key = config.tls_key},
                          NULL, &err) != ERR_OK ||
        raftlog_reload_certificates(daemon->membership.raftlog, config.tls_ca, config.tls_cert,
                                    config.tls_key, &err) != ERR_OK ||
        agent_call_load_certificates(config.tls_ca, config.tls_cert, config.tls_key, &err) != ERR_OK ||
        api_reload_certificates(daemon->api, config.tls_ca, config.tls_cert, config.tls_key, &err) !=
            ERR_OK) {
        log_error(
            "config.refused",
            "message=\"%s\" msg=\"the configuration was not reloaded; the previous one stays in force\"",
            err.message);
        return;
    }
    daemon->config = config;
    log_configure(config.log_level, config.log_format == LOG_FORMAT_JSON);
    executor_set_hooks(daemon->executor, daemon->config.hooks, daemon->config.n_hooks);
    clusters_tell_configuration(&daemon->clusters);
    log_info("config.reloaded", "file=%s msg=\"reloaded the configuration and certificates\"",
             daemon->config_path);
}
