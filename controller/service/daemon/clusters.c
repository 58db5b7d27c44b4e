#include "controller/service/daemon/clusters.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "controller/core/format1/format1.h"
#include "controller/service/daemon/heap.h"
#include "controller/service/daemon/story.h"

enum { URGENT_RECOVERY_MS = 15000 };

struct cluster {
    struct core core; /* First: a cluster is listed and freed by its core. */
    struct story story;
    struct format1 *format1;  /* Owned; NULL until it is asked for. */
    uint64_t trimmed_version; /* Of the record. */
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

struct format1 *clusters_format1(struct core *core)
{
    struct cluster *cluster = (struct cluster *)core;
    if (cluster->format1 == NULL) {
        cluster->format1 = format1_new();
    }
    return cluster->format1;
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

struct core *clusters_new_core(const char *name)
{
    struct cluster *cluster = allocate(sizeof *cluster);
    core_init(&cluster->core, name);
    heap_release_zeroes(cluster, sizeof *cluster);
    return &cluster->core;
}

void clusters_take_in(struct clusters *clusters, struct core *core)
{
    /* There is no limit here: what the log says has to find its place, on every controller alike. */
    clusters->cores = realloc(clusters->cores, (clusters->n_cores + 1) * sizeof *clusters->cores);
    if (clusters->cores == NULL) {
        abort();
    }
    clusters->cores[clusters->n_cores++] = core;
    journal_begin(&clusters->journal, core);
    story_begin(clusters_story(core), core);
    /* Not while the log is being opened: everything is told afterwards. */
    if (clusters->membership->raftlog != NULL) {
        tell_configuration(clusters, core);
        tell_members(clusters, core);
        tell_role(clusters, core);
    }
}

struct core *clusters_add(struct clusters *clusters, const char *name)
{
    struct core *core = clusters_new_core(name);
    clusters_take_in(clusters, core);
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

bool clusters_are_recovering(const struct clusters *clusters, const struct core *except)
{
    uint64_t now_ms = clock_now_ms();
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        const struct core *core = clusters->cores[i];
        if (core != except && record_is_recovering(&core->record) &&
            now_ms < core->epoch_since_ms + URGENT_RECOVERY_MS) {
            return true;
        }
    }
    return false;
}

void clusters_trim(struct clusters *clusters)
{
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        struct cluster *cluster = (struct cluster *)clusters->cores[i];
        if (cluster->trimmed_version != cluster->core.record.version) {
            cluster->trimmed_version = cluster->core.record.version;
            heap_release_zeroes(cluster, sizeof *cluster);
        }
    }
}

void clusters_drop(struct clusters *clusters, struct core *core)
{
    clusters->forget(clusters->data, core->cluster);
    (void)json_object_del(clusters->memos, core->cluster);
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        if (clusters->cores[i] == core) {
            clusters->cores[i] = clusters->cores[--clusters->n_cores];
        }
    }
    free(((struct cluster *)core)->format1);
    free(core);
}

void clusters_drop_all(struct clusters *clusters)
{
    while (clusters->n_cores > 0) {
        clusters_drop(clusters, clusters->cores[0]);
    }
    free(clusters->cores);
    clusters->cores = NULL;
    json_decref(clusters->memos);
    clusters->memos = NULL;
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

void clusters_watch_nodes(struct clusters *clusters, const struct core *core)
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
