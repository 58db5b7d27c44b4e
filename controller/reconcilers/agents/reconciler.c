#include "controller/reconcilers/agents/reconciler.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"
#include "base/revoked.h"
#include "cluster/admission.h"
#include "cluster/full_disk.h"
#include "cluster/reasons.h"
#include "controller/act/action/engine.h"
#include "controller/core/status.h"
#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/agents/watch.h"

enum {
    ASK_EVERY_MS = 1000,     /* The agent believes the leader for three seconds. */
    ASK_IN_RESTORE_MS = 200, /* Each of its steps waits for an agent's report. */
    RETRY_REJECTED_MS = 10000,
};

static void hang_up(struct contact *contact)
{
    if (contact->link != NULL) {
        agent_link_close(contact->link);
    }
    json_decref(contact->progress);
    json_decref(contact->discarded);
    json_decref(contact->findings);
    json_decref(contact->settings);
    json_decref(contact->backup);
    contact->link = NULL;
    contact->progress = contact->discarded = contact->findings = contact->settings = contact->backup = NULL;
    contact->is_asking = contact->has_answered = false;
}

/* --- Asking */

static void on_answer(void *data, json_t *answer, const struct error *err)
{
    struct contact *contact = data;
    uint64_t now = uv_now(contact->watch->host->loop);
    const json_t *result = json_object_get(answer, "result");
    if (result == NULL) {
        /* An agent closes a working link when it loads new certificates, and a switchover may be next. */
        uint64_t pause_ms = contact->has_answered ? 0 : ASK_EVERY_MS;
        contact->link = answer == NULL ? NULL : contact->link;
        hang_up(contact);
        contact->is_rejected = answer != NULL || err->code == ERR_REJECTED;
        contact->due_ms = now + (contact->is_rejected ? RETRY_REJECTED_MS : pause_ms);
        (void)snprintf(contact->trouble, sizeof contact->trouble, "%s",
                       answer == NULL ? err->message
                                      : "the agent refuses this controller. Check the certificates");
        return;
    }
    news_read(contact, result, now);
    if (contact->news.full_since_ms != 0 ||
        contact->news.server == SERVER_STOPPING) { /* Ticks are rare at rest. */
        contact->watch->host->end_rest(contact->watch->host->data, contact->watch->cluster);
    }
    if (contact->news.full_since_ms != 0 && contact->news.full_ms < FULL_DISK_WAIT_MS) {
        contact->due_ms = now + FULL_DISK_LOOK_MS;
    }
    contact->is_asking = contact->is_rejected = false;
    contact->has_answered = true;
    contact->heard_ms = now;
}

static json_t *list_peers(const struct watch *watch)
{
    json_t *peers = json_array();
    for (const struct contact *contact = watch->contacts; contact < watch->contacts + NODES_MAX; contact++) {
        if (*contact->name != '\0') {
            (void)json_array_append_new(peers, json_pack("{s:s, s:s, s:s}", "name", contact->name, "address",
                                                         contact->address, "server", contact->server));
        }
    }
    return peers;
}

/* For agent/health/routing.h. */
static json_t *compose_view(const struct core *core, uint32_t node, json_t *peers)
{
    const struct record *record = &core->record;
    struct node_status own, primary;
    if (record_is_unsettled(record) || record->primary >= NODES_MAX) {
        return json_pack("{s:b, s:o*}", "settled", false, "peers", peers);
    }
    core_node_status(core, node, &own);
    core_node_status(core, record->primary, &primary);
    bool has_no_reads = record->nodes[node].spec.no_reads || record->nodes[node].drained ||
                        node == record_restarting(record) ||
                        (own.latest != NULL && own.latest->observation.missing_data[0] != '\0');
    bool has_lsn = primary.latest != NULL && primary.latest->observation.answered;
    return json_pack(
        "{s:b, s:o*, s:s, s:I, s:I, s:b, s:b, s:b, s:b, s:b, s:b, s:b}", "settled", true, "peers", peers,
        "primary", record->nodes[record->primary].spec.name, "epoch", (json_int_t)record->epoch,
        "primary_lsn", (json_int_t)(has_lsn ? primary.latest->observation.position.lsn : 0), "asynchronous",
        record->settings.acks == 0, "quorum", record->settings.method == METHOD_ANY, "synchronous",
        own.synchronous, "streaming", own.streaming, "no_reads", has_no_reads, "primary_up",
        primary.verdict == VERDICT_UP, "avoided", core_is_to_be_avoided(core, node));
}

/* For Patroni's /readiness and JSON. */
static json_t *compose_notes(const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    struct node_status own;
    core_node_status(core, node, &own);
    return json_pack("{s:b, s:I, s:I, s:o, s:I, s:s}", "paused", record->paused, "max_lag",
                     (json_int_t)record->settings.max_lag_bytes, "timeline",
                     (json_int_t)(own.latest != NULL ? own.latest->observation.position.timeline : 0),
                     "system_identifier", json_sprintf("%" PRIu64, record->system_identifier),
                     "switchover_at",
                     (json_int_t)(schedule_is_pending(&record->schedule) ? record->schedule.at_ms : 0),
                     "switchover_to", record->schedule.node);
}

/* What the agent goes by while it hears no leader. */
static bool is_startable(const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    const struct node *it = &record->nodes[node];
    return !core_is_left_to_operator(core) && !it->fenced && !it->drained && it->duty == DUTY_NONE &&
           node != record_restarting(record) &&
           !(record_is_unsettled(record) && node == record->primary && core->fence_required);
}

/* For agent/process/restarter.c. */
static void add_orders(json_t *view, const struct contact *contact, bool starts, bool is_startable)
{
    (void)json_object_set_new(view, "start", json_boolean(starts));
    (void)json_object_set_new(view, "startable", json_boolean(is_startable));
    if (contact->is_wanted) {
        (void)json_object_set_new(view, "wanted", json_true());
    }
    if (*contact->stop.answer != '\0') {
        (void)json_object_set_new(view, "stop",
                                  json_pack("{s:I, s:o}", "postmaster", (json_int_t)contact->stop.postmaster,
                                            "text", json_printable(contact->stop.answer)));
    }
}

/* So that agent/process/direct.h never turns a controller away. */
static void add_own_sessions(json_t *view, const struct watch *watch, const struct core *core)
{
    struct raftlog_member members[RAFTLOG_MEMBERS_MAX];
    unsigned n = watch->host->list_controllers(watch->host->data, members, RAFTLOG_MEMBERS_MAX);
    json_t *addresses = json_array();
    for (unsigned i = 0; i < n && i < RAFTLOG_MEMBERS_MAX; i++) {
        (void)json_array_append_new(addresses, json_string(members[i].peer));
    }
    (void)json_object_set_new(view, "controllers", addresses);
    (void)json_object_set_new(view, "role", json_string(core->record.settings.login_user));
}

static void ask(struct watch *watch, const struct core *core, uint32_t node, bool starts)
{
    struct contact *contact = &watch->contacts[node];
    uint64_t now = uv_now(watch->host->loop);
    const bool urgent[] = {record_is_unsettled(&core->record), starts, is_startable(core, node),
                           contact->is_wanted, *contact->stop.answer != '\0'};
    uint64_t view = (uint64_t)revoked_generation() << 32 | core->record.epoch;
    for (size_t i = 0; i < sizeof urgent / sizeof urgent[0]; i++) {
        view = view << 1 | urgent[i];
    }
    if (contact->is_asking && now - contact->asked_ms > SILENT_MS) {
        hang_up(contact);
        (void)snprintf(contact->trouble, sizeof contact->trouble, "its agent is connected, but silent");
    }
    /* A new primary and new orders are announced at once. */
    if (contact->is_asking ||
        (now < contact->due_ms && (contact->link == NULL || contact->told_view == view))) {
        return;
    }
    bool needs_peers = contact->link == NULL || contact->told_peers != watch->peers;
    struct error err = {0};
    const struct agent_order order = {.verb = "status",
                                      .cluster = core->cluster,
                                      .node = &core->record.nodes[node].spec,
                                      .arguments =
                                          compose_view(core, node, needs_peers ? list_peers(watch) : NULL)};
    add_orders(order.arguments, contact, starts, is_startable(core, node));
    (void)json_object_set(order.arguments, "revoked", revoked_list()); /* For agent/process/revocations.h. */
    takeover_tell(watch, core, order.arguments);
    (void)json_object_set_new(order.arguments, "notes", compose_notes(core, node));
    (void)json_object_set_new(
        order.arguments, "hosts",
        admission_list(watch->host->memo(watch->host->data, core->cluster, ADMISSION_MEMO)));
    add_own_sessions(order.arguments, watch, core);
    contact->is_wanted = false;
    contact->told_view = view;
    contact->told_peers = watch->peers;
    contact->asked_ms = now;
    const json_t *restore = watch->host->memo(watch->host->data, core->cluster, RESTORE_MEMO);
    const bool is_awaited = json_is_true(json_object_get(restore, "is_under_way")) &&
                            json_is_true(json_object_get(restore, "confirmed"));
    contact->due_ms = now + (is_awaited ? ASK_IN_RESTORE_MS : ASK_EVERY_MS);
    if (contact->link != NULL) {
        agent_link_send(contact->link, &order);
    } else if ((contact->link = agent_link_open(watch->host->loop, &order, on_answer, contact, &err)) ==
               NULL) {
        (void)snprintf(contact->trouble, sizeof contact->trouble, "%s", err.message);
    }
    contact->is_asking = contact->link != NULL;
}

static void follow_specification(struct watch *watch, const struct record *record)
{
    watch->version = record->version;
    watch->peers = 1;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node_spec *spec = &record->nodes[i].spec;
        struct contact *contact = &watch->contacts[i];
        char address[AGENT_ADDRESS_SIZE];
        if (strcmp(contact->address, agent_address(spec, address)) != 0 ||
            strcmp(contact->name, spec->name) != 0) {
            hang_up(contact);
            *contact = (struct contact){.watch = watch, .heard_ms = uv_now(watch->host->loop)};
            (void)snprintf(contact->name, sizeof contact->name, "%s", spec->name);
            (void)snprintf(contact->address, sizeof contact->address, "%s", address);
        }
        (void)snprintf(contact->server, sizeof contact->server, "%s %u", spec->host, spec->port);
        watch->peers =
            text_hash(text_hash(text_hash(watch->peers, contact->name), contact->address), contact->server);
    }
}

static nodeset find_replaying(const struct watch *watch, const struct core *core)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct contact *contact = &watch->contacts[i];
        bool moves = contact->has_answered && contact->news.has_replayed &&
                     contact->news.replay_idle_ms <= core_startup_patience_ms(core);
        nodes |= moves ? NODE_BIT(i) : 0;
    }
    return nodes;
}

static void note_astray(struct contact *contact, const struct core *core, uint32_t node)
{
    struct news *news = &contact->news;
    struct node_status status;
    core_node_status(core, node, &status);
    const struct opinion *complaint = node_complaint(core, node);
    const bool is_refused = status.verdict == VERDICT_DOWN && complaint != NULL &&
                            strcmp(complaint->reason_code, REASON_CONNECTION_REFUSED) == 0;
    const bool is_astray = contact->has_answered && (*news->vacant != '\0' ? status.verdict == VERDICT_UP
                                                                           : news->port != 0 && is_refused);
    news->astray_since_ms = !is_astray                   ? 0
                            : news->astray_since_ms != 0 ? news->astray_since_ms
                                                         : contact->heard_ms;
}

/* --- The reconciler */

static void open_agents(void *self, const struct reconciler_scope *scope)
{
    struct watch *watch = self;
    watch->host = scope->host;
    watch->cluster = scope->cluster;
}

static void forget(void *self)
{
    struct watch *watch = self;
    if (watch->is_active) {
        for (uint32_t i = 0; i < NODES_MAX; i++) {
            hang_up(&watch->contacts[i]);
        }
        handover_forget(watch);
        *watch = (struct watch){.host = watch->host, .cluster = watch->cluster};
    }
}

static void tick(void *self, const struct core *core)
{
    struct watch *watch = self;
    if (!core->leads || !core->record.adopted || !config_has_agents(watch->host->config, core->cluster)) {
        forget(watch);
        return;
    }
    watch->is_active = true;
    watch->group = watch->host->executor->options.group;
    if (watch->peers == 0 || watch->version != core->record.version) {
        follow_specification(watch, &core->record);
    }
    nodeset to_start = core_nodes_to_start(core);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (*watch->contacts[i].name != '\0') {
            note_astray(&watch->contacts[i], core, i);
            ask(watch, core, i, (to_start & NODE_BIT(i)) != 0);
        }
    }
    watch->host->set_replaying(watch->host->data, core->cluster, find_replaying(watch, core));
    struct kept_problem ignored; /* The hosts share one password, so the primary's report stands for all. */
    watch->host->set_locked_out(watch->host->data, core->cluster,
                                watch_find_lockout(watch, core, &ignored) ? NODE_BIT(core->n_slots) - 1 : 0);
    handover_tick(watch, core);
    discarded_tick(watch, core);
    takeover_tick(watch, core);
    vip_tick(watch, core, uv_now(watch->host->loop));
}

static void report_agents(void *self, const struct core *core, struct reconciler_report *report)
{
    const struct watch *watch = self;
    if (watch->is_active) {
        watch_report(watch, core, report);
        vip_report(watch, uv_now(watch->host->loop), report);
    }
    discarded_report(watch, core, report);
}

/* Only looks. The core takes the request. */
static bool note_request(void *self, const struct core *core, const struct request *request,
                         reconciler_reply_cb done, void *ctx)
{
    struct watch *watch = self;
    uint32_t node = record_find(&core->record, request->node);
    (void)done;
    (void)ctx;
    if (watch->is_active && node != NO_NODE &&
        (request->kind == REQUEST_REJOIN || request->kind == REQUEST_RECLONE)) {
        watch->contacts[node].is_wanted = true;
    }
    return false;
}

static bool bars_switchover(void *self, const struct core *core, uint32_t candidate,
                            struct kept_problem *ret_why)
{
    (void)candidate;
    return watch_find_lockout(self, core, ret_why);
}

const json_t *agents_find_settings(const void *self, uint32_t node, uint64_t *ret_asked_ms)
{
    const struct contact *contact = &((const struct watch *)self)->contacts[node];
    *ret_asked_ms = contact->settings_asked_ms;
    return !contact->has_answered ? NULL : contact->settings == NULL ? json_null() : contact->settings;
}

const json_t *agents_find_backup(const void *self, uint32_t node)
{
    const struct contact *contact = &((const struct watch *)self)->contacts[node];
    return !contact->has_answered ? NULL : contact->backup == NULL ? json_null() : contact->backup;
}

uint64_t agents_find_wal_space(const void *self, uint32_t node)
{
    return ((const struct watch *)self)->contacts[node].news.wal_free_bytes;
}

const struct reconciler agents_reconciler = {.name = "agent",
                                             .state_size = sizeof(struct watch),
                                             .open = open_agents,
                                             .tick = tick,
                                             .report = report_agents,
                                             .bars_switchover = bars_switchover,
                                             .request = note_request,
                                             .forget = forget,
                                             .close = forget};
