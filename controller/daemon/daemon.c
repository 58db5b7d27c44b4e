#include "controller/daemon/daemon.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/certificate_check.h"
#include "base/clock.h"
#include "controller/daemon/monitor.h"
#include "controller/daemon/clusters.h"
#include "controller/core/schema.h"
#include "controller/daemon/everywhere.h"
#include "controller/daemon/formats.h"
#include "controller/daemon/peers.h"
#include "controller/daemon/preflight.h"

/* An operator's request until the core has answered it. */
struct waiter {
    uint64_t id;
    daemon_reply_cb done;
    void *ctx;
    struct waiter *next;
};

enum {
    PROPOSE_AGAIN_MS = 20,
    WITHHELD_LOG_MS = 60000,
    QUORUM_ELECTIONS = 6, /* Election timeouts without a leader before that is a warning. */
};

/* An entry on its way through the log. */
struct proposal {
    struct raftlog_submit submit;
    struct daemon *daemon;
    char cluster[NAME_SIZE];
    uint64_t command_id;
    int err; /* For one that could not even be submitted. */
    uv_timer_t later;
};

struct core *daemon_cluster(const struct daemon *daemon, const char *name)
{
    for (unsigned i = 0; i < daemon->n_clusters; i++) {
        if (strcmp(daemon->clusters[i]->cluster, name) == 0) {
            return daemon->clusters[i];
        }
    }
    return NULL;
}

/* --- From the core: commands. */

static void on_proposed(struct raftlog_submit *submit, int err)
{
    struct proposal *proposal = submit->data;
    struct core *core = daemon_cluster(proposal->daemon, proposal->cluster);
    if (core != NULL) {
        daemon_feed(proposal->daemon, core,
                    &(struct event){.kind = EVENT_DONE, .id = proposal->command_id, .code = err});
    }
    free(proposal);
}

static void on_later_closed(uv_handle_t *handle)
{
    struct proposal *proposal = handle->data;
    on_proposed(&proposal->submit, proposal->err);
}

static void on_later(uv_timer_t *timer)
{
    uv_close((uv_handle_t *)timer, on_later_closed);
}

/* The last line of defence for older followers: whatever the core decides, no entry exceeds the group's format. */
static bool fits_format(struct daemon *daemon, const struct entry *entry)
{
    const char *name;
    unsigned needed = fields_format(&entry_schema, entry, &name);
    if (needed == 1 || needed <= daemon->format) {
        return true;
    }
    if (daemon->withheld_ms == 0 || clock_now_ms() - daemon->withheld_ms >= WITHHELD_LOG_MS) {
        daemon->withheld_ms = clock_now_ms();
        log_error("entry.withheld",
                  "cluster=%s kind=%s msg=\"cannot record a decision: %s needs format %u, which not all "
                  "controllers support; finish upgrading them\"",
                  entry->cluster, entry_names[entry->kind], name, needed);
    }
    return false;
}

static void propose(struct daemon *daemon, const struct core *core, const struct command *command,
                    struct entry *entry)
{
    struct proposal *proposal = calloc(1, sizeof *proposal);
    entry->time_ms = clock_wall_ms();
    char *text = fields_to_text(&entry_schema, entry);
    if (proposal == NULL || text == NULL) {
        abort(); /* Out of memory: another controller goes on. */
    }
    proposal->daemon = daemon;
    proposal->command_id = command->id;
    proposal->submit.data = proposal;
    (void)snprintf(proposal->cluster, sizeof proposal->cluster, "%s", core->cluster);
    log_debug("entry.proposed", "cluster=%s kind=%s epoch=%u row=%u", core->cluster, entry_names[entry->kind],
              core->record.epoch, entry->row);
    proposal->err = fits_format(daemon, entry)
                        ? raftlog_submit(daemon->raftlog, &proposal->submit, text, strlen(text), on_proposed)
                        : ERR_REFUSED;
    free(text);
    if (proposal->err != ERR_OK) {
        /* The core must not be called while it is being obeyed; and while leadership is handed over it would
         * propose the same again at once, a thousand times a second. */
        (void)uv_timer_init(daemon->loop, &proposal->later);
        proposal->later.data = proposal;
        (void)uv_timer_start(&proposal->later, on_later, PROPOSE_AGAIN_MS, 0);
    }
}

static void reply(struct daemon *daemon, const struct command *command)
{
    for (struct waiter **w = &daemon->waiters; *w != NULL; w = &(*w)->next) {
        if ((*w)->id == command->id) {
            struct waiter *waiter = *w;
            *w = waiter->next;
            waiter->done(waiter->ctx, command->code, command->text);
            free(waiter);
            return;
        }
    }
}

void daemon_feed(struct daemon *daemon, struct core *core, const struct event *event)
{
    /* On the stack: an answer to an operator may lead to the next request. */
    struct commands commands;
    core_step(core, event, clock_now_ms(), &commands);
    journal_add(&daemon->journal, core, event, &commands);
    if (daemon->is_stopping) {
        commands.n = 0;
    }
    story_step(clusters_story(core), core, event, &commands, clock_wall_ms());
    if (daemon->is_stopping) {
        return; /* The hands are gone first. The record goes on, for a snapshot may yet be taken of it. */
    }
    for (unsigned i = 0; i < commands.n; i++) {
        const struct command *command = &commands.list[i];
        if (command->kind == COMMAND_REPLY) {
            reply(daemon, command);
        } else if (command->kind == COMMAND_PROPOSE) {
            propose(daemon, core, command, &commands.entry);
        } else if (command->kind == COMMAND_TRANSFER) {
            daemon->successor_id = command->controller; /* Not now: the core would be told of it at once. */
        } else {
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
    }
}

static void on_command_done(void *data, const char *cluster, uint64_t id, int code,
                            const struct result *result)
{
    struct daemon *daemon = data;
    struct core *core = daemon_cluster(daemon, cluster);
    if (code != ERR_OK && code != ERR_CANCELED &&
        !daemon->is_leader) { /* The leader's story has the others. */
        log_warning(
            "command.failed",
            "cluster=%s id=%llu error=%s message=\"%s\" msg=\"a hook or command failed on this controller\"",
            cluster, (unsigned long long)id, error_name(code), result->text);
    }
    if (!everywhere_done(daemon->everywhere, cluster, id, code, result) && core != NULL) {
        daemon_feed(daemon, core,
                    &(struct event){.kind = EVENT_DONE, .id = id, .code = code, .result = result});
    }
}

/* --- From the log. */

static void on_raised(struct raftlog_submit *raise, int err)
{
    (void)err; /* The next tick tries again. */
    raise->data = NULL;
}

/* Move the group to the highest format that all members support. */
static void raise_format(struct daemon *daemon)
{
    if (!daemon->is_leader || daemon->format == FORMAT_NEWEST || daemon->raise.data != NULL) {
        return;
    }
    struct raftlog_status status;
    raftlog_status(daemon->raftlog, &status);
    uint32_t format = formats_agreed(&status);
    if (format > status.group_format) {
        char *text = formats_entry(format);
        daemon->raise.data = daemon;
        if (raftlog_submit(daemon->raftlog, &daemon->raise, text, strlen(text), on_raised) != ERR_OK) {
            daemon->raise.data = NULL;
        }
        free(text);
    }
}

static const char *member_name(const struct daemon *daemon, uint32_t id, struct raftlog_member *members)
{
    unsigned n = raftlog_members(daemon->raftlog, members, RAFTLOG_MEMBERS_MAX);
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
    bool is_other = leader_id != 0 && leader_id != daemon->self_id;
    const char *sentence = is_leader        ? "this controller is now the leader"
                           : is_other       ? "the leader is now controller "
                           : leader_id == 0 ? "there is no leader; waiting for an election"
                                            : "this controller was elected and is catching up";
    log_info("raft.role", "leads=%s term=%llu leader=%u msg=\"%s%s\"", is_leader ? "yes" : "no",
             (unsigned long long)term, leader_id, sentence,
             is_other ? member_name(daemon, leader_id, members) : "");
}

static void on_role(void *data, bool is_leader, uint64_t term, uint32_t leader_id)
{
    struct daemon *daemon = data;
    if (daemon->everywhere == NULL) {
        return; /* A group of one has its leader before everything is open: daemon_start() tells of it. */
    }
    log_role(daemon, is_leader, term, leader_id);
    bool was_leader = daemon->is_leader;
    bool is_new = is_leader != was_leader || (is_leader && term != daemon->term);
    daemon->is_leader = is_leader;
    daemon->term = term;
    daemon->leader_id = leader_id;
    peers_note_leader(daemon->peers);
    if (was_leader && is_new && !daemon->is_stopping) {
        executor_deposed(daemon->executor);
    }
    if (is_new) {
        clusters_tell_role(daemon);
    }
}

static void on_members(void *data)
{
    struct daemon *daemon = data;
    if (daemon->raftlog != NULL) {
        clusters_tell_members(daemon);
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
    if (!daemon->is_outdated) {
        log_error("raft.disk_failed",
                  "message=\"%s\" msg=\"this controller is stopping because it cannot use its data_dir\"",
                  err->message);
    }
    if (daemon->everywhere == NULL) { /* There is nothing to stop yet. */
        daemon->open_error = *err;
    } else {
        daemon_stop(daemon, daemon->is_outdated ? EXIT_REFUSED : 1);
    }
}

/* --- From the probes. */

static void on_observed(void *data, const struct observation *observation)
{
    struct daemon *daemon = data;
    struct core *core = daemon_cluster(daemon, observation->cluster);
    if (core != NULL && daemon->raftlog != NULL) {
        daemon_feed(daemon, core,
                    &(struct event){
                        .kind = EVENT_OBSERVED, .controller = daemon->self_id, .observation = observation});
        peers_tell_observation(daemon->peers, observation);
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
    if (id != 0 && daemon->is_leader) {
        struct raftlog_member members[RAFTLOG_MEMBERS_MAX];
        log_info("raft.transfer",
                 "to=%u msg=\"handing leadership to controller %s, which reaches more nodes\"", id,
                 member_name(daemon, id, members));
        int err = raftlog_transfer(daemon->raftlog, &daemon->transfer, id, on_transferred);
        on_transferred(&daemon->transfer, err);
    }
}

static void watch_quorum(struct daemon *daemon)
{
    if (daemon->leader_id == 0 || daemon->quorum_story.since_ms != 0) {
        struct raftlog_status status;
        raftlog_status(daemon->raftlog, &status);
        story_quorum(&daemon->quorum_story, &status, clock_now_ms(),
                     QUORUM_ELECTIONS * daemon->config.election_timeout_ms);
    }
}

static void on_tick(uv_timer_t *timer)
{
    struct daemon *daemon = timer->data;
    for (unsigned i = 0; i < daemon->n_clusters; i++) {
        daemon_feed(daemon, daemon->clusters[i],
                    &(struct event){.kind = EVENT_TICK, .time_ms = clock_wall_ms()});
        executor_attend(daemon->executor, daemon->clusters[i]);
    }
    peers_tell_clock(daemon->peers);
    raise_format(daemon);
    watch_quorum(daemon);
    transfer(daemon);
    monitor_tick(daemon->monitor);
}

/* --- From operators. */

/* ERR_REFUSED if @request uses something that an older member could not store. */
static int check_format(const struct daemon *daemon, const struct request *request, struct error *err)
{
    const char *name;
    unsigned needed = fields_format(&request_schema, request, &name);
    if (needed == 1 || needed <= daemon->format || !daemon->is_leader) {
        return ERR_OK;
    }
    struct raftlog_status status;
    raftlog_status(daemon->raftlog, &status);
    formats_explain(&status, name, needed, err);
    return ERR_REFUSED;
}

void daemon_request(struct daemon *daemon, const struct request *request, daemon_reply_cb done, void *ctx)
{
    if (daemon->is_stopping) {
        done(ctx, ERR_UNKNOWN, "this controller is shutting down; try again");
        return;
    }
    struct error err;
    if (check_format(daemon, request, &err) != ERR_OK) {
        done(ctx, err.code, err.message);
        return;
    }
    struct core *core = daemon_cluster(daemon, request->cluster);
    bool is_new = request->kind == REQUEST_APPLY && (core == NULL || core->record.version == 0);
    if (is_new && clusters_count(daemon) >= CLUSTERS_MAX) {
        (void)error_set(&err, ERR_REFUSED,
                        "these controllers have reached the limit of %d clusters; use another group for %s",
                        CLUSTERS_MAX, request->cluster);
        done(ctx, err.code, err.message);
        return;
    }
    if (core == NULL && request->kind == REQUEST_APPLY && daemon->is_leader) {
        core = clusters_add(daemon, request->cluster);
    }
    struct waiter *waiter = core == NULL ? NULL : malloc(sizeof *waiter);
    if (waiter == NULL) {
        (void)error_set(&err, ERR_NOT_FOUND,
                        "there is no such cluster: %s; \"pgregent status\" lists the managed clusters",
                        request->cluster);
        done(ctx, err.code, err.message);
        return;
    }
    struct request numbered = *request;
    numbered.id = ++daemon->next_request_id;
    *waiter = (struct waiter){.id = numbered.id, .done = done, .ctx = ctx, .next = daemon->waiters};
    daemon->waiters = waiter;
    daemon_feed(daemon, core, &(struct event){.kind = EVENT_REQUEST, .request = &numbered});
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
                                                .apply = clusters_apply,
                                                .snapshot = clusters_snapshot,
                                                .restore = clusters_restore,
                                                .role = on_role,
                                                .message = on_message,
                                                .members = on_members,
                                                .failed = on_log_failed};
    int rv = raftlog_open(daemon->loop, &options, &callbacks, &daemon->raftlog, err);
    if (rv == ERR_OK && daemon->open_error.code != ERR_OK) {
        *err = daemon->open_error;
        return err->code;
    }
    return rv;
}

static int open_parts(struct daemon *daemon, bool bootstrap, bool recover, struct error *err)
{
    const struct config *config = &daemon->config;
    const struct health_options health = {.loop = daemon->loop,
                                          .controller = config->name,
                                          .passfile = config->postgres_passfile,
                                          .sslmode = config->postgres_sslmode,
                                          .observed = on_observed,
                                          .data = daemon};
    int rv = health_new(&health, &daemon->health);
    if (rv != ERR_OK) {
        return error_set(err, rv, "%s", error_text(rv));
    }
    rv = open_log(daemon, bootstrap, recover, err);
    if (rv != ERR_OK) {
        return rv;
    }
    struct raftlog_status status;
    raftlog_status(daemon->raftlog, &status);
    (void)snprintf(daemon->group, sizeof daemon->group, "%s", status.group);
    daemon->self_id = status.self_id;
    const struct executor_options executor = {.loop = daemon->loop,
                                              .controller = config->name,
                                              .group = daemon->group,
                                              .passfile = config->postgres_passfile,
                                              .sslmode = config->postgres_sslmode,
                                              .hooks = config->hooks,
                                              .n_hooks = config->n_hooks,
                                              .data = daemon,
                                              .describe = describe_cluster,
                                              .done = on_command_done};
    rv = executor_new(&executor, &daemon->executor);
    if (rv != ERR_OK) {
        return error_set(err, rv, "%s", error_text(rv));
    }
    daemon->peers = peers_new(daemon);
    daemon->monitor = monitor_new(daemon);
    daemon->everywhere = everywhere_new(daemon);
    if (daemon->peers == NULL || daemon->everywhere == NULL) {
        return error_set(err, ERR_NOMEM, "%s", error_text(ERR_NOMEM));
    }
    const struct api_source source = api_source_of(daemon);
    const struct api_options api = {.listen = config->api_listen,
                                    .ca = config->tls_ca,
                                    .certificate = config->tls_cert,
                                    .key = config->tls_key};
    return api_new(daemon->loop, &api, &source, &daemon->api, err);
}

int daemon_start(struct daemon *daemon, bool bootstrap, bool recover, struct error *err)
{
    int rv = open_parts(daemon, bootstrap, recover, err);
    if (rv != ERR_OK) {
        return rv;
    }
    /* What came from the disk was read before there was a group to know. */
    clusters_tell_configuration(daemon);
    clusters_tell_members(daemon);
    struct raftlog_status status;
    raftlog_status(daemon->raftlog, &status);
    if (status.is_leader && !recover) { /* Which ends before it does anything. */
        on_role(daemon, true, status.term, status.leader_id);
    }
    (void)uv_timer_init(daemon->loop, &daemon->tick);
    daemon->tick.data = daemon;
    return uv_timer_start(&daemon->tick, on_tick, TICK_MS, TICK_MS);
}

static void on_api_closed(void *data)
{
    struct daemon *daemon = data;
    daemon->api = NULL;
    uv_stop(daemon->loop);
}

static void on_log_closed(void *data)
{
    struct daemon *daemon = data;
    monitor_free(daemon->monitor);
    daemon->monitor = NULL;
    clusters_drop_all(daemon);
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
    raftlog_close(daemon->raftlog, on_log_closed);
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
    if (daemon->is_stopping) {
        return;
    }
    log_info("daemon.stopping", "name=%s msg=\"shutting down\"", daemon->config.name);
    daemon->is_stopping = true;
    daemon->exit_code = exit_code;
    uv_close((uv_handle_t *)&daemon->tick, NULL);
    preflight_stop(daemon);
    while (daemon->waiters != NULL) {
        reply(daemon,
              &(struct command){
                  .id = daemon->waiters->id,
                  .code = ERR_UNKNOWN,
                  .text = "this controller is shutting down; check the outcome with \"pgregent status\""});
    }
    daemon->farewell.data = daemon;
    if (raftlog_transfer(daemon->raftlog, &daemon->farewell, 0, on_handed_over) != ERR_OK) {
        executor_close(daemon->executor, on_executor_closed);
    }
}

void daemon_reload(struct daemon *daemon)
{
    struct error err;
    static struct config config;
    if (daemon->is_stopping) {
        return;
    }
    if (config_load(daemon->config_path, &config, &err) != ERR_OK ||
        certificate_check(&(struct certificate_use){.name = daemon->config.name,
                                                    .ca = config.tls_ca,
                                                    .certificate = config.tls_cert,
                                                    .key = config.tls_key},
                          NULL, &err) != ERR_OK ||
        raftlog_reload_certificates(daemon->raftlog, config.tls_ca, config.tls_cert, config.tls_key, &err) !=
            ERR_OK ||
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
    clusters_tell_configuration(daemon);
    log_info("config.reloaded", "file=%s msg=\"reloaded the configuration and certificates\"",
             daemon->config_path);
}
