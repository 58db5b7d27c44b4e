#include "controller/daemon/clusters.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/log.h"
#include "base/memory.h"
#include "controller/core/schema.h"
#include "controller/daemon/daemon.h"
#include "controller/daemon/formats.h"

struct cluster {
    struct core core; /* First: the daemon lists and frees a cluster by its core. */
    struct story story;
};

struct story *clusters_story(struct core *core)
{
    return &((struct cluster *)core)->story;
}

static void tell_members(struct daemon *daemon, struct core *core)
{
    struct raftlog_status raft;
    raftlog_status(daemon->raftlog, &raft);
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
    daemon_feed(daemon, core, &event);
}

static void tell_configuration(struct daemon *daemon, struct core *core)
{
    struct event event = {.kind = EVENT_CONFIGURED};
    for (unsigned i = 0; i < daemon->config.n_hooks; i++) {
        const struct hook_config *hook = &daemon->config.hooks[i];
        event.fence_required |= hook->required && hook_serves(hook, core->cluster, HOOK_FENCE);
        for (unsigned e = 0; e < HOOK_EVENT_NR; e++) {
            uint64_t time_ms = hook->timeout_ms + hook->retry_max_ms, *longest_ms = &event.hook_time_ms[e];
            bool is_longer = hook_serves(hook, core->cluster, e) && time_ms > *longest_ms;
            *longest_ms = is_longer ? time_ms : *longest_ms;
        }
    }
    daemon_feed(daemon, core, &event);
}

static void tell_role(struct daemon *daemon, struct core *core)
{
    daemon_feed(daemon, core,
                &(struct event){.kind = EVENT_ROLE,
                                .leads = daemon->is_leader,
                                .term = daemon->term,
                                .controller = daemon->self_id});
}

static struct core *new_core(const char *name)
{
    struct cluster *cluster = allocate(sizeof *cluster);
    core_init(&cluster->core, name);
    return &cluster->core;
}

/* @core has the record it begins with. */
static void take_in(struct daemon *daemon, struct core *core)
{
    /* There is no limit here: what the log says has to find its place, on every controller alike. */
    daemon->clusters = realloc(daemon->clusters, (daemon->n_clusters + 1) * sizeof *daemon->clusters);
    if (daemon->clusters == NULL) {
        abort();
    }
    daemon->clusters[daemon->n_clusters++] = core;
    journal_begin(&daemon->journal, core);
    story_begin(clusters_story(core), core);
    if (daemon->raftlog != NULL) { /* Not while the log is being opened: everything is told afterwards. */
        tell_configuration(daemon, core);
        tell_members(daemon, core);
        tell_role(daemon, core);
    }
}

struct core *clusters_add(struct daemon *daemon, const char *name)
{
    struct core *core = new_core(name);
    take_in(daemon, core);
    return core;
}

unsigned clusters_count(const struct daemon *daemon)
{
    unsigned count = 0;
    for (unsigned i = 0; i < daemon->n_clusters; i++) {
        count += daemon->clusters[i]->record.version > 0;
    }
    return count;
}

static void drop_cluster(struct daemon *daemon, struct core *core)
{
    health_forget(daemon->health, core->cluster);
    if (daemon->executor != NULL) { /* Else nothing is under way: not yet, or no longer. */
        executor_forget(daemon->executor, core->cluster);
    }
    for (unsigned i = 0; i < daemon->n_clusters; i++) {
        if (daemon->clusters[i] == core) {
            daemon->clusters[i] = daemon->clusters[--daemon->n_clusters];
        }
    }
    free(core);
}

/* All that is kept of a cluster that was let go are its last epoch, for hooks refuse those that are over, and the number of
 * its last rule, which a clone that ends late still writes. Its servers no longer have them: they have lost our stamp. */
static void keep_numbers(struct daemon *daemon, const char *name, uint32_t epoch, uint64_t rule_number)
{
    struct core *core = new_core(name);
    core->record.epoch = epoch;
    core->record.rule_number = rule_number;
    take_in(daemon, core);
}

void clusters_drop_all(struct daemon *daemon)
{
    while (daemon->n_clusters > 0) {
        drop_cluster(daemon, daemon->clusters[0]);
    }
    free(daemon->clusters);
    daemon->clusters = NULL;
}

void clusters_tell_configuration(struct daemon *daemon)
{
    for (unsigned i = 0; i < daemon->n_clusters; i++) {
        tell_configuration(daemon, daemon->clusters[i]);
    }
}

void clusters_tell_members(struct daemon *daemon)
{
    for (unsigned i = 0; i < daemon->n_clusters; i++) {
        tell_members(daemon, daemon->clusters[i]);
    }
}

void clusters_tell_role(struct daemon *daemon)
{
    for (unsigned i = 0; i < daemon->n_clusters; i++) {
        tell_role(daemon, daemon->clusters[i]);
    }
}

static void watch_nodes(struct daemon *daemon, const struct core *core)
{
    struct node_spec nodes[NODES_MAX];
    unsigned n = 0;
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (core->record.nodes[i].spec.name[0] != '\0') {
            nodes[n++] = core->record.nodes[i].spec;
        }
    }
    health_watch(daemon->health, &core->record.settings, nodes, n);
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
static void halt(struct daemon *daemon, const char *event, uint64_t index, struct error *why)
{
    log_error(
        event,
        "index=%llu message=\"%s\" msg=\"the Raft log was written by a newer release of pgregent: upgrade this controller; its data_dir is intact\"",
        (unsigned long long)index, why->message);
    (void)error_wrap(why, "upgrade this controller");
    daemon->is_outdated = true;
    raftlog_halt(daemon->raftlog, why);
}

static void set_format(struct daemon *daemon, uint32_t format)
{
    daemon->format = format;
    raftlog_set_format(daemon->raftlog, format);
}

static int apply_format(struct daemon *daemon, const json_t *json, struct error *err)
{
    uint32_t format;
    int rv = formats_read_entry(json, &format, err);
    if (rv == ERR_OK && format > daemon->format) {
        log_info(
            "format.raised",
            "format=%u msg=\"all controllers support format %u, and the group now uses it; releases without it can no longer join\"",
            format, format);
        set_format(daemon, format);
        raftlog_keep(
            daemon->raftlog); /* An older release then refuses this directory as soon as it starts. */
        clusters_tell_members(daemon);
    }
    return rv;
}

void clusters_apply(void *data, uint64_t index, const void *bytes, size_t length)
{
    struct daemon *daemon = data;
    static struct entry entry; /* 20 KiB; one loop, and nothing below applies another. */
    struct error err;
    json_t *json = json_loadb(bytes, length, JSON_REJECT_DUPLICATES, NULL);
    bool is_format = formats_is_entry(json);
    int rv = is_format ? apply_format(daemon, json, &err) : formats_decode(&entry_schema, json, &entry, &err);
    json_decref(json);
    if (rv != ERR_OK) {
        halt(daemon, "entry.unreadable", index, &err);
    }
    if (rv != ERR_OK || is_format) {
        return;
    }
    struct core *core = daemon_cluster(daemon, entry.cluster);
    if (core == NULL && entry.kind == ENTRY_SPEC) {
        core = clusters_add(daemon, entry.cluster);
    }
    if (core == NULL) {
        return;
    }
    uint64_t version = core->record.version;
    daemon_feed(daemon, core, &(struct event){.kind = EVENT_APPLIED, .entry = &entry});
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
    if (moves_clients(entry.kind) && daemon->raftlog != NULL) {
        raftlog_keep(daemon->raftlog);
    }
    if (core->record.forgotten) {
        uint32_t epoch = core->record.epoch;
        uint64_t rule_number = core->record.rule_number;
        drop_cluster(daemon, core);
        keep_numbers(daemon, entry.cluster, epoch, rule_number);
    } else if (entry.kind == ENTRY_SPEC || entry.kind == ENTRY_CLOSED || entry.kind == ENTRY_PROVEN) {
        watch_nodes(daemon, core); /* These change who belongs to the cluster. */
    }
}

void *clusters_snapshot(void *data, size_t *ret_length)
{
    struct daemon *daemon = data;
    json_t *all = json_object();
    for (unsigned i = 0; i < daemon->n_clusters; i++) {
        const struct core *core = daemon->clusters[i];
        if (core->record.version > 0 || core->record.epoch > 0) {
            /* An older member may receive this snapshot, so newer members of the record are left out. */
            (void)json_object_set_new(all, core->cluster,
                                      fields_encode_as(&record_schema, &core->record, daemon->format));
        }
    }
    if (daemon->format > 1) {
        (void)json_object_set_new(all, FORMATS_SNAPSHOT_KEY, json_integer(daemon->format));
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
    struct daemon *daemon = data;
    struct error err = {0};
    uint32_t format = 0;
    json_t *all = json_loadb(bytes, length, 0, NULL);
    if (check_snapshot(all, &format, &err) != ERR_OK) {
        halt(daemon, "snapshot.unreadable", index, &err);
        json_decref(all);
        return;
    }
    clusters_drop_all(daemon);
    if (format > daemon->format) {
        set_format(daemon, format);
    }
    const char *name;
    json_t *json;
    json_object_foreach(all, name, json)
    {
        struct core *core = new_core(name);
        (void)fields_decode(&record_schema, json, &core->record, NULL);
        take_in(daemon, core);
        if (core->record.version > 0) { /* Else it was let go. */
            watch_nodes(daemon, core);
        }
    }
    json_decref(all);
}
