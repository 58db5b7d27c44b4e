#include "controller/agents/reconciler.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "hooks/agent_call.h"

enum {
    ASK_EVERY_MS = 1000, /* The agent believes the leader for three seconds. */
    RETRY_REJECTED_MS = 10000,
    SILENT_MS = 10000, /* An agent that does not answer for so long is reported. */
};

struct contact {
    struct watch *watch;
    char name[NAME_SIZE]; /* Empty: the slot is not in use. */
    char address[AGENT_ADDRESS_SIZE];
    struct agent_link *link;
    bool is_asking, has_answered;
    uint64_t due_ms, asked_ms, heard_ms; /* uv_now(). The last begins with the contact. */
    uint64_t told_view, told_peers;      /* What it has from this link, as fingerprints. */
    char version[32];
    char trouble[sizeof((struct error *)0)->message];
    json_t *progress;
};

struct watch {
    struct watch *next;
    uv_loop_t *loop;
    char cluster[NAME_SIZE];
    uint64_t version, peers; /* The record's version, and the fingerprint of its nodes' addresses then. */
    struct contact contacts[NODES_MAX];
};

struct agents {
    const struct reconciler_host *host;
    struct watch *watches; /* Of the clusters that this controller leads. */
};

static struct watch **find_watch(struct agents *agents, const char *cluster)
{
    struct watch **at = &agents->watches;
    while (*at != NULL && strcmp((*at)->cluster, cluster) != 0) {
        at = &(*at)->next;
    }
    return at;
}

static void hang_up(struct contact *contact)
{
    if (contact->link != NULL) {
        agent_link_close(contact->link);
    }
    json_decref(contact->progress);
    contact->link = NULL;
    contact->progress = NULL;
    contact->is_asking = contact->has_answered = false;
}

/* --- Asking */

static const char *find_word(const char *text, const char *const *words)
{
    while (*words != NULL && strcmp(*words, text) != 0) {
        words++;
    }
    return *words;
}

/* Only known words and numbers reach the API. */
static json_t *read_progress(const json_t *progress)
{
    static const char *const operations[] = {"clone", "rewind", NULL};
    static const char *const phases[] = {"checkpoint", "copying",  "restoring", "rewinding",
                                         "installing", "starting", NULL};
    const char *operation = find_word(json_text_at(progress, "operation"), operations);
    const char *phase = find_word(json_text_at(progress, "phase"), phases);
    json_int_t bytes = (json_int_t)json_count_at(progress, "bytes");
    json_int_t total = (json_int_t)json_count_at(progress, "total_bytes");
    json_int_t rate = (json_int_t)json_count_at(progress, "bytes_per_second");
    if (operation == NULL || phase == NULL) {
        return NULL;
    }
    return json_pack("{s:s, s:s, s:I, s:o?, s:I, s:o?}", "operation", operation, "phase", phase, "bytes",
                     bytes, "total_bytes", total > 0 ? json_integer(total) : NULL, "bytes_per_second", rate,
                     "remaining_seconds",
                     total >= bytes && rate > 0 ? json_integer((total - bytes) / rate) : NULL);
}

static void on_answer(void *data, json_t *answer, const struct error *err)
{
    struct contact *contact = data;
    uint64_t now = uv_now(contact->watch->loop);
    const json_t *result = json_object_get(answer, "result");
    if (result == NULL) {
        contact->link = answer == NULL ? NULL : contact->link;
        hang_up(contact);
        contact->due_ms =
            now + (answer != NULL || err->code == ERR_REJECTED ? RETRY_REJECTED_MS : ASK_EVERY_MS);
        (void)snprintf(contact->trouble, sizeof contact->trouble, "%s",
                       answer == NULL ? err->message
                                      : "the agent refuses this controller. Check the certificates");
        return;
    }
    const char *version = json_text_at(result, "version");
    (void)snprintf(contact->version, sizeof contact->version, "%.*s",
                   (int)strspn(version, "0123456789abcdefghijklmnopqrstuvwxyz.+-~"), version);
    json_decref(contact->progress);
    contact->progress = read_progress(json_object_get(result, "progress"));
    contact->is_asking = false;
    contact->has_answered = true;
    contact->heard_ms = now;
}

static uint64_t fingerprint(uint64_t hash, const char *text)
{
    for (; *text != '\0'; text++) {
        hash = (hash ^ (unsigned char)*text) * UINT64_C(0x100000001b3); /* FNV-1a */
    }
    return hash;
}

static json_t *list_peers(const struct watch *watch)
{
    json_t *peers = json_array();
    for (const struct contact *contact = watch->contacts; contact < watch->contacts + NODES_MAX; contact++) {
        if (*contact->name != '\0') {
            (void)json_array_append_new(
                peers, json_pack("{s:s, s:s}", "name", contact->name, "address", contact->address));
        }
    }
    return peers;
}

/* For agent/routing.h. */
static json_t *compose_view(const struct core *core, uint32_t node, json_t *peers)
{
    const struct record *record = &core->record;
    struct node_status own, primary;
    if (record_is_unsettled(record) || record->primary >= NODES_MAX) {
        return json_pack("{s:b, s:o*}", "settled", false, "peers", peers);
    }
    core_node_status(core, node, &own);
    core_node_status(core, record->primary, &primary);
    bool has_no_reads =
        record->nodes[node].spec.no_reads || record->nodes[node].drained || node == record_restarting(record);
    bool has_lsn = primary.latest != NULL && primary.latest->observation.answered;
    return json_pack("{s:b, s:o*, s:s, s:I, s:I, s:b, s:b, s:b, s:b, s:b}", "settled", true, "peers", peers,
                     "primary", record->nodes[record->primary].spec.name, "epoch", (json_int_t)record->epoch,
                     "primary_lsn", (json_int_t)(has_lsn ? primary.latest->observation.position.lsn : 0),
                     "asynchronous", record->settings.acks == 0, "quorum",
                     record->settings.method == METHOD_ANY, "synchronous", own.synchronous, "streaming",
                     own.streaming, "no_reads", has_no_reads);
}

static void ask(struct watch *watch, const struct core *core, uint32_t node)
{
    struct contact *contact = &watch->contacts[node];
    uint64_t now = uv_now(watch->loop);
    uint64_t view = (uint64_t)core->record.epoch << 1 | record_is_unsettled(&core->record);
    if (contact->is_asking && now - contact->asked_ms > SILENT_MS) {
        hang_up(contact);
        (void)snprintf(contact->trouble, sizeof contact->trouble, "its agent is connected, but silent");
    }
    /* A new primary is announced at once. */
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
    contact->told_view = view;
    contact->told_peers = watch->peers;
    contact->asked_ms = now;
    contact->due_ms = now + ASK_EVERY_MS;
    if (contact->link != NULL) {
        agent_link_send(contact->link, &order);
    } else if ((contact->link = agent_link_open(watch->loop, &order, on_answer, contact, &err)) == NULL) {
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
            *contact = (struct contact){.watch = watch, .heard_ms = uv_now(watch->loop)};
            (void)snprintf(contact->name, sizeof contact->name, "%s", spec->name);
            (void)snprintf(contact->address, sizeof contact->address, "%s", address);
        }
        watch->peers = fingerprint(fingerprint(watch->peers, contact->name), contact->address);
    }
}

/* --- The reconciler */

static void *open_agents(const struct reconciler_host *host)
{
    struct agents *agents = allocate(sizeof *agents);
    agents->host = host;
    return agents;
}

static void forget(void *self, const char *cluster)
{
    struct watch **at = find_watch(self, cluster), *watch = *at;
    if (watch != NULL) {
        for (uint32_t i = 0; i < NODES_MAX; i++) {
            hang_up(&watch->contacts[i]);
        }
        *at = watch->next;
        free(watch);
    }
}

static void tick(void *self, const struct core *core)
{
    struct agents *agents = self;
    if (!core->leads || !core->record.adopted || !config_has_agents(agents->host->config, core->cluster)) {
        forget(self, core->cluster);
        return;
    }
    struct watch **at = find_watch(agents, core->cluster);
    if (*at == NULL) {
        *at = allocate(sizeof **at);
        (*at)->loop = agents->host->loop;
        (void)snprintf((*at)->cluster, sizeof(*at)->cluster, "%s", core->cluster);
    }
    struct watch *watch = *at;
    if (watch->peers == 0 || watch->version != core->record.version) {
        follow_specification(watch, &core->record);
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (*watch->contacts[i].name != '\0') {
            ask(watch, core, i);
        }
    }
}

static void report_progress(const struct contact *contact, struct reconciler_report *report)
{
    report_node_member(report, contact->name, "progress", json_deep_copy(contact->progress));
    report_gauge(report, "pgregent_repair_bytes", "Bytes that the running rewind or clone has copied.",
                 json_pack("{s:s}", "node", contact->name),
                 (double)json_count_at(contact->progress, "bytes"));
    report_gauge(report, "pgregent_repair_total_bytes", "Bytes that it has to copy; 0 if that is not known.",
                 json_pack("{s:s}", "node", contact->name),
                 (double)json_count_at(contact->progress, "total_bytes"));
}

static void report_agents(void *self, const struct core *core, struct reconciler_report *report)
{
    const struct watch *watch = *find_watch(self, core->cluster);
    for (uint32_t i = 0; watch != NULL && i < NODES_MAX; i++) {
        const struct contact *contact = &watch->contacts[i];
        struct node_status status;
        char message[NAME_SIZE + 64], hint[2 * NAME_SIZE + 128];
        if (*contact->name == '\0' || strcmp(contact->name, core->record.nodes[i].spec.name) != 0) {
            continue;
        }
        report_node_member(report, contact->name, "agent",
                           json_pack("{s:b, s:s?}", "reachable", contact->has_answered, "version",
                                     *contact->version != '\0' ? contact->version : NULL));
        report_gauge(report, "pgregent_agent_up", "1 if the leader reaches the node's agent.",
                     json_pack("{s:s}", "node", contact->name), contact->has_answered);
        if (contact->progress != NULL) {
            report_progress(contact, report);
        }
        /* A host that is down is reported as such. */
        core_node_status(core, i, &status);
        if (!contact->has_answered && uv_now(watch->loop) - contact->heard_ms > SILENT_MS &&
            status.verdict == VERDICT_UP) {
            (void)snprintf(message, sizeof message, "the agent of %s is unreachable", contact->name);
            (void)snprintf(
                hint, sizeof hint,
                "Run \"systemctl status pgregent-agent\" on its host. Until then %s cannot be stopped or repaired.",
                contact->name);
            report_problem(report, REPORT_WARNING, contact->name, message, contact->trouble, hint);
        }
    }
}

static void close_agents(void *self)
{
    struct agents *agents = self;
    while (agents->watches != NULL) {
        forget(agents, agents->watches->cluster);
    }
    free(agents);
}

const struct reconciler agents_reconciler = {
    .open = open_agents, .tick = tick, .report = report_agents, .forget = forget, .close = close_agents};
