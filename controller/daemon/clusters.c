#include "controller/daemon/clusters.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/memory.h"
#include "controller/core/schema.h"
#include "controller/daemon/formats.h"
#include "controller/daemon/story.h"

struct cluster {
    struct core core; /* First: a cluster is listed and freed by its core. */
    struct story story;
};

struct core *clusters_find(const struct clusters *clusters, const char *name)
{
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        if (strcmp(clusters->cores[i]->cluster, name) == 0) {
            return clusters->cores[i];
        }
    }
    return NULL;
}

static struct story *clusters_story(struct core *core)
{
    return &((struct cluster *)core)->story;
}

void clusters_feed(struct clusters *clusters, struct core *core, const struct event *event)
{
    /* On the stack: an answer to an operator may lead to the next request. */
    struct commands commands;
    core_step(core, event, clock_now_ms(), &commands);
    journal_add(&clusters->journal, core, event, &commands);
    if (clusters->membership->is_stopping) {
        commands.n = 0;
    }
    story_step(clusters_story(core), core, event, &commands, clock_wall_ms());
    if (clusters->membership->is_stopping) {
        return; /* The hands are gone first. The record goes on, for a snapshot may yet be taken of it. */
    }
    clusters->obey(clusters->data, core, &commands);
}

static void tell_members(struct clusters *clusters, struct core *core)
{
    struct raftlog_status raft;
    raftlog_status(clusters->membership->raftlog, &raft);
    struct event event = {.kind = EVENT_MEMBERS,
                          .n_controllers = 1,
                          .controllers = {raft.self_id},
                          .format = raft.group_format};
    for (unsigned i = 0; i < raft.n_peers && event.n_controllers < CONTROLLERS_MAX; i++) {
        /* One that was added in vain stays, and copies the log. It is no part of any majority. */
        if (raft.peers[i].voter) {
            event.controllers[event.n_controllers++] = raft.peers[i].member.id;
        }
    }
    clusters_feed(clusters, core, &event);
}

static void tell_configuration(struct clusters *clusters, struct core *core)
{
    struct event event = {.kind = EVENT_CONFIGURED};
    for (unsigned i = 0; i < clusters->config->n_hooks; i++) {
        const struct hook_config *hook = &clusters->config->hooks[i];
        event.fence_required |= hook->required && hook_serves(hook, core->cluster, HOOK_FENCE);
        for (unsigned e = 0; e < HOOK_EVENT_NR; e++) {
            uint64_t time_ms = hook->timeout_ms + hook->retry_max_ms, *longest_ms = &event.hook_time_ms[e];
            bool is_longer = hook_serves(hook, core->cluster, e) && time_ms > *longest_ms;
            *longest_ms = is_longer ? time_ms : *longest_ms;
        }
    }
    clusters_feed(clusters, core, &event);
}

static void tell_role(struct clusters *clusters, struct core *core)
{
    clusters_feed(clusters, core,
                  &(struct event){.kind = EVENT_ROLE,
                                  .leads = clusters->membership->is_leader,
                                  .term = clusters->membership->term,
                                  .controller = clusters->membership->self_id});
}

static struct core *new_core(const char *name)
{
    struct cluster *cluster = allocate(sizeof *cluster);
    core_init(&cluster->core, name);
    return &cluster->core;
}

/* @core has the record it begins with. */
static void take_in(struct clusters *clusters, struct core *core)
{
    /* There is no limit here: what the log says has to find its place, on every controller alike. */
    clusters->cores = realloc(clusters->cores, (clusters->n_cores + 1) * sizeof *clusters->cores);
    if (clusters->cores == NULL) {
        abort();
    }
    clusters->cores[clusters->n_cores++] = core;
    journal_begin(&clusters->journal, core);
    story_begin(clusters_story(core), core);
    if (clusters->membership->raftlog !=
        NULL) { /* Not while the log is being opened: everything is told afterwards. */
        tell_configuration(clusters, core);
        tell_members(clusters, core);
        tell_role(clusters, core);
    }
}

struct core *clusters_add(struct clusters *clusters, const char *name)
{
    struct core *core = new_core(name);
    take_in(clusters, core);
    return core;
}

unsigned clusters_count(const struct clusters *clusters)
{
    unsigned count = 0;
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        count += clusters->cores[i]->record.version > 0;
    }
    return count;
}

static void drop_cluster(struct clusters *clusters, struct core *core)
{
    clusters->forget(clusters->data, core->cluster);
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        if (clusters->cores[i] == core) {
            clusters->cores[i] = clusters->cores[--clusters->n_cores];
        }
    }
    free(core);
}

/* All that is kept of a cluster that was let go are its last epoch, for hooks refuse those that are over, and the number of
 * its last rule, which a clone that ends late still writes. Its servers no longer have them: they have lost our stamp. */
static void keep_numbers(struct clusters *clusters, const char *name, uint32_t epoch, uint64_t rule_number)
{
    struct core *core = new_core(name);
    core->record.epoch = epoch;
    core->record.rule_number = rule_number;
    take_in(clusters, core);
}

void clusters_drop_all(struct clusters *clusters)
{
    while (clusters->n_cores > 0) {
        drop_cluster(clusters, clusters->cores[0]);
    }
    free(clusters->cores);
    clusters->cores = NULL;
}

void clusters_tell_configuration(struct clusters *clusters)
{
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        tell_configuration(clusters, clusters->cores[i]);
    }
}

void clusters_tell_members(struct clusters *clusters)
{
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        tell_members(clusters, clusters->cores[i]);
    }
}

void clusters_tell_role(struct clusters *clusters)
{
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        tell_role(clusters, clusters->cores[i]);
    }
}

static void watch_nodes(struct clusters *clusters, const struct core *core)
{
    struct node_spec nodes[NODES_MAX];
    unsigned n = 0;
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (core->record.nodes[i].spec.name[0] != '\0') {
            nodes[n++] = core->record.nodes[i].spec;
        }
    }
    clusters->watch(clusters->data, &core->record.settings, nodes, n);
}

/* --- The log. */

static void log_entry(const struct core *core, const struct entry *entry)
{
    const struct recovery *recovery = &core->record.recovery;
    char lsn[LSN_TEXT_SIZE];
    log_debug("entry.applied", "cluster=%s kind=%s epoch=%u node=%s position=%u/%s row=%u text=\"%s\"",
              core->cluster, entry_names[entry->kind], core->record.epoch,
              entry->node < NODES_MAX ? core->record.nodes[entry->node].spec.name : "-",
              entry->position.timeline, lsn_format(entry->position.lsn, lsn, sizeof lsn), entry->row,
              entry->kind == ENTRY_BEGIN ? recovery->cause : entry->text);
}

/* Who serves clients now? The balancers ask for it again when all controllers were restarted and cannot agree
 * yet (api/balancer.c). */
static bool moves_clients(enum entry_kind kind)
{
    return kind == ENTRY_SPEC || kind == ENTRY_ADOPT || kind == ENTRY_PROVEN || kind == ENTRY_DUTY ||
           kind == ENTRY_FENCE || kind == ENTRY_FORGET;
}

/* Skipping what a newer release wrote would let this controller's state drift from that of the others. */
static void halt(struct clusters *clusters, const char *event, uint64_t index, struct error *why)
{
    log_error(
        event,
        "index=%llu message=\"%s\" msg=\"the Raft log was written by a newer release of pgregent: upgrade this controller; its data_dir is intact\"",
        (unsigned long long)index, why->message);
    (void)error_wrap(why, "upgrade this controller");
    clusters->is_outdated = true;
    raftlog_halt(clusters->membership->raftlog, why);
}

static void set_format(struct clusters *clusters, uint32_t format)
{
    clusters->format = format;
    raftlog_set_format(clusters->membership->raftlog, format);
}

static int apply_format(struct clusters *clusters, const json_t *json, struct error *err)
{
    uint32_t format;
    int rv = formats_read_entry(json, &format, err);
    if (rv == ERR_OK && format > clusters->format) {
        log_info(
            "format.raised",
            "format=%u msg=\"all controllers support format %u, and the group now uses it; releases without it can no longer join\"",
            format, format);
        set_format(clusters, format);
        raftlog_keep(clusters->membership
                         ->raftlog); /* An older release then refuses this directory as soon as it starts. */
        clusters_tell_members(clusters);
    }
    return rv;
}

void clusters_apply(void *data, uint64_t index, const void *bytes, size_t length)
{
    struct clusters *clusters = data;
    static struct entry entry; /* 20 KiB; one loop, and nothing below applies another. */
    struct error err;
    json_t *json = json_loadb(bytes, length, JSON_REJECT_DUPLICATES, NULL);
    bool is_format = formats_is_entry(json);
    int rv =
        is_format ? apply_format(clusters, json, &err) : formats_decode(&entry_schema, json, &entry, &err);
    json_decref(json);
    if (rv != ERR_OK) {
        halt(clusters, "entry.unreadable", index, &err);
    }
    if (rv != ERR_OK || is_format) {
        return;
    }
    struct core *core = clusters_find(clusters, entry.cluster);
    if (core == NULL && entry.kind == ENTRY_SPEC) {
        core = clusters_add(clusters, entry.cluster);
    }
    if (core == NULL) {
        return;
    }
    uint64_t version = core->record.version;
    clusters_feed(clusters, core, &(struct event){.kind = EVENT_APPLIED, .entry = &entry});
    if (core->record.version == version) {
        /* Decided on a state that was not: passed over, by every controller alike. But nobody decides on what has yet to be,
         * so the others had more than this one has. */
        if (entry.version > version) {
            log_error(
                "record.incomplete",
                "cluster=%s index=%llu version=%llu decided_on=%llu msg=\"this controller's cluster state is missing entries, which is a bug: remove the controller, empty its data_dir and add it again\"",
                core->cluster, (unsigned long long)index, (unsigned long long)version,
                (unsigned long long)entry.version);
        }
        return;
    }
    log_entry(core, &entry);
    if (core->leads) {
        char name[64];
        (void)snprintf(name, sizeof name, "applied.%s", entry_names[entry.kind]);
        (void)FAILPOINT(name);
    }
    if (moves_clients(entry.kind) && clusters->membership->raftlog != NULL) {
        raftlog_keep(clusters->membership->raftlog);
    }
    if (core->record.forgotten) {
        uint32_t epoch = core->record.epoch;
        uint64_t rule_number = core->record.rule_number;
        drop_cluster(clusters, core);
        keep_numbers(clusters, entry.cluster, epoch, rule_number);
    } else if (entry.kind == ENTRY_SPEC || entry.kind == ENTRY_CLOSED || entry.kind == ENTRY_PROVEN) {
        watch_nodes(clusters, core); /* These change who belongs to the cluster. */
    }
}

void *clusters_snapshot(void *data, size_t *ret_length)
{
    struct clusters *clusters = data;
    json_t *all = json_object();
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        const struct core *core = clusters->cores[i];
        if (core->record.version > 0 || core->record.epoch > 0) {
            /* An older member may receive this snapshot, so newer members of the record are left out. */
            (void)json_object_set_new(all, core->cluster,
                                      fields_encode_as(&record_schema, &core->record, clusters->format));
        }
    }
    if (clusters->format > 1) {
        (void)json_object_set_new(all, FORMATS_SNAPSHOT_KEY, json_integer(clusters->format));
    }
    char *text = json_dumps(all, JSON_COMPACT);
    json_decref(all);
    if (text == NULL) {
        abort();
    }
    *ret_length = strlen(text);
    return text;
}

/* Check the whole snapshot before it replaces anything. Takes the format's mark out of @all. */
static int check_snapshot(json_t *all, uint32_t *ret_format, struct error *err)
{
    if (!json_is_object(all)) {
        return error_set(err, ERR_INVALID, "the snapshot is not a JSON object");
    }
    const json_t *mark = json_object_get(all, FORMATS_SNAPSHOT_KEY);
    int rv = mark == NULL ? ERR_OK : formats_read_mark(mark, ret_format, err);
    (void)json_object_del(all, FORMATS_SNAPSHOT_KEY);
    struct record *record = allocate(sizeof *record);
    const char *name;
    json_t *json;
    json_object_foreach(all, name, json)
    {
        if (rv == ERR_OK && formats_decode(&record_schema, json, record, err) != ERR_OK) {
            rv = error_wrap(err, "cluster %s", name);
        }
    }
    free(record);
    return rv;
}

void clusters_restore(void *data, uint64_t index, const void *bytes, size_t length)
{
    struct clusters *clusters = data;
    struct error err = {0};
    uint32_t format = 0;
    json_t *all = json_loadb(bytes, length, 0, NULL);
    if (check_snapshot(all, &format, &err) != ERR_OK) {
        halt(clusters, "snapshot.unreadable", index, &err);
        json_decref(all);
        return;
    }
    clusters_drop_all(clusters);
    if (format > clusters->format) {
        set_format(clusters, format);
    }
    const char *name;
    json_t *json;
    json_object_foreach(all, name, json)
    {
        struct core *core = new_core(name);
        (void)fields_decode(&record_schema, json, &core->record, NULL);
        take_in(clusters, core);
        if (core->record.version > 0) { /* Else it was let go. */
            watch_nodes(clusters, core);
        }
    }
    json_decref(all);
}
