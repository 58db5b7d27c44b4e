#include "controller/reconcilers/agents/reconciler.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/json_stream.h"
#include "base/revoked.h"
#include "cluster/admission.h"
#include "cluster/full_disk.h"
#include "cluster/host_facts.h"
#include "cluster/reasons.h"
#include "controller/act/action/engine.h"
#include "controller/core/status.h"
#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/agents/orders.h"
#include "controller/reconcilers/agents/watch.h"
#include "controller/reconcilers/restore_state.h"

enum {
    ASK_IN_RESTORE_MS = 200, /* Each of its steps waits for an agent's report. */
    ASK_IN_SURVEY_MS = 100,  /* Readers or a command wait for it. */
    RETRY_REJECTED_MS = 10000,
};

static void hang_up(struct contact *contact)
{
    if (contact->link != NULL) {
        agent_link_close(contact->link);
    }
    fields_release(&agent_status_schema, &contact->status);
    contact->measurement = (struct measurement){0};
    contact->link = NULL;
    contact->is_asking = contact->has_answered = contact->status.is_full = contact->status.has_host = false;
}

/* --- Asking */

static void on_answer(void *data, json_t *answer, const struct error *err)
{
    struct contact *contact = data;
    uint64_t now = uv_now(contact->watch->host->loop);
    const json_t *result = json_object_get(answer, "result");
    if (result == NULL) {
        /* An agent closes a working link when it loads new certificates, and a switchover may be next. */
        uint64_t pause_ms = contact->has_answered ? 0 : STATUS_EVERY_MS;
        contact->link = answer == NULL ? NULL : contact->link;
        hang_up(contact);
        contact->is_rejected = answer != NULL || err->code == ERR_REJECTED;
        contact->due_ms = now + (contact->is_rejected ? RETRY_REJECTED_MS : pause_ms);
        (void)snprintf(contact->trouble, sizeof contact->trouble, "%s",
                       answer == NULL ? err->message
                                      : "the agent refuses this controller. Check the certificates");
        return;
    }
    contact_read_status(contact, result, now);
    if (contact->since.full_ms != 0 ||
        contact->status.server.state == SERVER_STOPPING) { /* Ticks are rare at rest. */
        contact->watch->host->end_rest(contact->watch->host->data, contact->watch->cluster);
    }
    if (contact->since.full_ms != 0 && contact->status.disk.full_ms < FULL_DISK_WAIT_MS) {
        contact->due_ms = now + FULL_DISK_LOOK_MS;
    }
    if (contact->status.has_host && contact->status.port != 0 &&
        (contact->status.host.digest == 0 || contact->status.host.survey != contact->told_host.survey)) {
        contact->due_ms = now + ASK_IN_SURVEY_MS;
    }
    contact->is_asking = contact->is_rejected = false;
    contact->has_answered = true;
    measurement_end(&contact->measurement, true);
    contact->heard_ms = now;
}

static void list_nodes(const struct watch *watch, struct leader_orders *orders)
{
    orders->has_nodes = true;
    for (const struct contact *contact = watch->contacts; contact < watch->contacts + NODES_MAX; contact++) {
        if (*contact->name != '\0') {
            struct node_address *node = &orders->nodes[orders->n_nodes++];
            (void)memcpy(node->name, contact->name, sizeof node->name);
            (void)memcpy(node->address, contact->address, sizeof node->address);
            (void)memcpy(node->server, contact->server, sizeof node->server);
        }
    }
}

static void list_controllers(const struct watch *watch, struct leader_orders *orders)
{
    static_assert(RAFTLOG_MEMBERS_MAX <= CONTROLLERS_LISTED_MAX, "all are listed");
    struct raftlog_member members[RAFTLOG_MEMBERS_MAX];
    unsigned n = watch->host->list_controllers(watch->host->data, members, RAFTLOG_MEMBERS_MAX);
    for (unsigned i = 0; i < n && i < RAFTLOG_MEMBERS_MAX; i++) {
        (void)text_format(orders->controllers[orders->n_controllers++], PEER_ADDRESS_SIZE, "%s",
                          members[i].peer);
    }
}

static json_t *encode_orders(const struct watch *watch, const struct core *core, uint32_t node, bool starts)
{
    const struct contact *contact = &watch->contacts[node];
    struct leader_orders orders;
    orders_compose(core, node, &orders);
    if (contact->link == NULL || contact->told_peers != watch->peers) {
        list_nodes(watch, &orders);
    }
    list_controllers(watch, &orders);
    takeover_tell(watch, core, &orders);
    orders.host = contact->told_host;
    orders.starts = starts;
    orders.is_wanted = contact->is_wanted;
    if (*contact->stop.answer != '\0') {
        orders.stop.postmaster = contact->stop.postmaster;
        (void)text_format(orders.stop.text, sizeof orders.stop.text, "%s", contact->stop.answer);
    }
    orders.revoked = revoked_list();
    orders.hosts = admission_list(watch->host->memo(watch->host->data, core->cluster, ADMISSION_MEMO));
    json_t *json = fields_encode(&leader_orders_schema, &orders);
    json_decref(orders.hosts);
    return json;
}

static struct host_orders compose_host_orders(const struct watch *watch, const struct core *core,
                                              uint32_t node)
{
    const json_t *memo = watch->host->memo(watch->host->data, core->cluster, HOSTS_MEMO);
    const json_t *entry = json_object_get(json_object_get(memo, "nodes"), watch->contacts[node].name);
    return (struct host_orders){json_count_at(memo, "survey"), json_count_at(entry, "digest"),
                                *core->fitness[node].host.fault != '\0'};
}

static void ask(struct watch *watch, const struct core *core, uint32_t node, bool starts)
{
    struct contact *contact = &watch->contacts[node];
    uint64_t now = uv_now(watch->host->loop);
    const struct host_orders host = compose_host_orders(watch, core, node);
    const bool urgent[] = {record_is_unsettled(&core->record),
                           starts,
                           orders_allow_start(core, node),
                           contact->is_wanted,
                           *contact->stop.answer != '\0',
                           host.is_unfit,
                           host.survey % 2 != 0};
    uint64_t view = (uint64_t)revoked_generation() << 32 | core->record.epoch;
    for (size_t i = 0; i < sizeof urgent / sizeof urgent[0]; i++) {
        view = view << 1 | urgent[i];
    }
    (void)measurement_is_due(&contact->measurement,
                             STATUS_EVERY_MS); /* It is asked more often than callers need. */
    if (contact->is_asking && now - contact->asked_ms > SILENT_MS) {
        hang_up(contact);
        (void)snprintf(contact->trouble, sizeof contact->trouble, "its agent is connected, but silent");
    }
    /* A new primary and new orders are announced at once. */
    if (contact->is_asking ||
        (now < contact->due_ms && (contact->link == NULL || contact->told_view == view))) {
        return;
    }
    contact->told_host = host;
    struct error err = {0};
    const struct agent_order order = {.verb = "status",
                                      .cluster = core->cluster,
                                      .node = &core->record.nodes[node].spec,
                                      .arguments = encode_orders(watch, core, node, starts)};
    contact->is_wanted = false;
    contact->told_view = view;
    contact->told_peers = watch->peers;
    contact->asked_ms = now;
    measurement_begin(&contact->measurement);
    const struct restore_state restore =
        restore_state_read(watch->host->memo(watch->host->data, core->cluster, RESTORE_MEMO));
    contact->due_ms = now + (restore.is_under_way && restore.confirmed ? ASK_IN_RESTORE_MS : STATUS_EVERY_MS);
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
        bool moves = contact->has_answered && contact->status.has_startup &&
                     contact->status.startup.idle_ms <= core_startup_patience_ms(core);
        nodes |= moves ? NODE_BIT(i) : 0;
    }
    return nodes;
}

static void note_astray(struct contact *contact, const struct core *core, uint32_t node)
{
    struct node_status status;
    core_node_status(core, node, &status);
    const struct opinion *complaint = node_complaint(core, node);
    const bool is_refused = status.verdict == VERDICT_DOWN && complaint != NULL &&
                            strcmp(complaint->reason_code, REASON_CONNECTION_REFUSED) == 0;
    /* A server whose files were deleted has lost its postmaster.pid too, and has not moved. */
    const bool has_data = status.latest != NULL && *status.latest->observation.missing_data == '\0';
    const bool is_astray =
        contact->has_answered && (*contact->status.vacant != '\0' ? status.verdict == VERDICT_UP && has_data
                                                                  : contact->status.port != 0 && is_refused);
    contact->since.astray_ms = !is_astray                      ? 0
                               : contact->since.astray_ms != 0 ? contact->since.astray_ms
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
    struct watch *watch = self;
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
    *ret_asked_ms = contact->status_asked_ms;
    return !contact->has_answered             ? NULL
           : contact->status.settings == NULL ? json_null()
                                              : contact->status.settings;
}

const json_t *agents_find_backup(const void *self, uint32_t node)
{
    const struct contact *contact = &((const struct watch *)self)->contacts[node];
    return !contact->has_answered           ? NULL
           : contact->status.backup == NULL ? json_null()
                                            : contact->status.backup;
}

const struct agent_status *agents_find_status(const void *self, uint32_t node)
{
    return &((const struct watch *)self)->contacts[node].status;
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
