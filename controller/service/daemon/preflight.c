#include "controller/service/daemon/preflight.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_each.h"
#include "base/memory.h"
#include "cluster/reasons.h"
#include "controller/core/schema.h"
#include "controller/diagnosis/nodes.h"
#include "controller/diagnosis/quorum.h"

/* First this controller looks, then all others at the same time. Mostly they see the same, and say nothing
 * new. */

enum {
    OTHERS_DEADLINE_MS = 15000, /* A silent server takes 5 s; hooks have a say, too. */
    LOOK_EVERY_MS = 500,
    OTHERS_FINDINGS_MAX = 200,
};

struct preflight {
    struct preflight *next;
    struct preflights *preflights;
    uint64_t id;
    json_t *spec;
    unsigned n_asked;
    struct raftlog_member asked[RAFTLOG_MEMBERS_MAX]; /* Who has yet to answer. */
    unsigned n_findings, n_allocated;
    struct finding *findings; /* Owned. */
    executor_check_cb cb;
    void *data;
    uint64_t deadline_ms; /* uv_now() */
    uv_timer_t timer;     /* Runs while others are asked. */
};

/* The specification may give a node another address. */
static bool is_known_as_silent(const struct core *core, const struct node_spec *node)
{
    const uint32_t slot = core != NULL ? record_find(&core->record, node->name) : NO_NODE;
    return slot != NO_NODE && strcmp(core->record.nodes[slot].spec.host, node->host) == 0 &&
           core->record.nodes[slot].spec.port == node->port && node_is_silent(core, slot);
}

static void check_here(const struct preflights *preflights, const struct spec *spec, bool is_leading,
                       executor_check_cb cb, void *data)
{
    const struct core *core = clusters_find(preflights->clusters, spec->settings.cluster);
    nodeset silent = 0;
    for (unsigned i = 0; i < spec->n_nodes; i++) {
        silent |= is_known_as_silent(core, &spec->nodes[i]) ? NODE_BIT(i) : 0;
    }
    executor_check_managed(preflights->executor, spec, core, silent, is_leading, cb, data);
}

/* --- At the leader. */

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

static void finish(struct preflight *it)
{
    struct preflight **at = &it->preflights->running;
    while (*at != it) {
        at = &(*at)->next;
    }
    *at = it->next;
    it->cb(it->data, it->findings, it->n_findings);
    free(it->findings);
    json_decref(it->spec);
    uv_close((uv_handle_t *)&it->timer, on_closed);
}

/* What another controller found, unless it is known. */
static void add_theirs(struct preflight *it, const char *controller, const struct finding *theirs)
{
    bool is_known = it->n_findings == it->n_allocated;
    for (unsigned i = 0; i < it->n_findings; i++) {
        is_known |= strcmp(it->findings[i].node, theirs->node) == 0 &&
                    strcmp(it->findings[i].what, theirs->what) == 0;
    }
    if (!is_known) {
        struct finding *finding = &it->findings[it->n_findings++];
        *finding = *theirs;
        (void)snprintf(finding->what, sizeof finding->what, "from controller %s: %.195s", controller,
                       theirs->what);
    }
}

static void add_silent(struct preflight *it, const char *controller)
{
    struct finding finding = {.level = FINDING_WARNING,
                              .mend = "Start pgregentd on that host, and run the check again.",
                              .code = "controller_silent"};
    (void)snprintf(finding.subject, sizeof finding.subject, "%s", controller);
    (void)snprintf(finding.what, sizeof finding.what, "controller %s does not answer", controller);
    if (it->n_findings < it->n_allocated) {
        it->findings[it->n_findings++] = finding;
    }
}

/* From the probes: a query of the check's own would hang with the disk. No error, so that `apply` can remove the node. */
static void add_missing_data(struct preflight *it)
{
    const char *cluster =
        json_string_value(json_object_get(json_object_get(it->spec, "settings"), "cluster"));
    const struct core *core = cluster != NULL ? clusters_find(it->preflights->clusters, cluster) : NULL;
    for (uint32_t i = 0; core != NULL && i < NODES_MAX; i++) {
        struct node_status status;
        core_node_status(core, i, &status);
        if (status.latest != NULL && status.latest->observation.missing_data[0] != '\0') {
            struct finding *finding = &it->findings[it->n_findings++];
            *finding = (struct finding){
                .level = FINDING_WARNING,
                .mend =
                    "Check its mounts and disks. If data is lost there, run \"pgregent node reclone NODE\".",
                .code = REASON_DATA_MISSING};
            (void)memcpy(finding->subject, core->record.nodes[i].spec.name, sizeof finding->node);
            (void)memcpy(finding->node, core->record.nodes[i].spec.name, sizeof finding->node);
            (void)memcpy(finding->what, status.latest->observation.missing_data, sizeof finding->what);
        }
    }
}

/* The connection to a host that has lost its power stays open for a while. */
static bool may_get_answer(const struct preflight *it)
{
    struct raftlog_status status;
    raftlog_status(it->preflights->membership->raftlog, &status);
    for (unsigned i = 0; i < it->n_asked; i++) {
        for (const struct raftlog_peer_status *peer = status.peers; peer < status.peers + status.n_peers;
             peer++) {
            if (peer->member.id == it->asked[i].id && peer_is_up(&status, peer)) {
                return true;
            }
        }
    }
    return false;
}

static void on_timer(uv_timer_t *timer)
{
    struct preflight *it = timer->data;
    if (uv_now(timer->loop) < it->deadline_ms && may_get_answer(it)) {
        return;
    }
    for (unsigned i = 0; i < it->n_asked; i++) {
        add_silent(it, it->asked[i].name);
    }
    finish(it);
}

static void on_own(void *data, const struct finding *findings, unsigned n_findings)
{
    struct preflight *it = data;
    struct raftlog_status status = {0};
    if (!it->preflights->membership->is_stopping) {
        raftlog_status(it->preflights->membership->raftlog, &status);
    }
    it->n_findings = n_findings;
    it->n_allocated = n_findings + NODES_MAX + OTHERS_FINDINGS_MAX;
    it->findings = allocate(it->n_allocated * sizeof *findings);
    (void)memcpy(it->findings, findings, n_findings * sizeof *findings);
    if (!it->preflights->membership->is_stopping) {
        add_missing_data(it);
    }
    for (unsigned i = 0; i < status.n_peers; i++) {
        const struct raftlog_member *member = &status.peers[i].member;
        if (peers_send(it->preflights->peers, member->id,
                       json_pack("{s:s, s:I, s:O}", "kind", "check", "id", (json_int_t)it->id, "spec",
                                 it->spec)) == ERR_OK) {
            it->asked[it->n_asked++] = *member;
        } else {
            add_silent(it, member->name);
        }
    }
    if (it->n_asked == 0) {
        finish(it);
    } else {
        it->deadline_ms = uv_now(it->preflights->loop) + OTHERS_DEADLINE_MS;
        (void)uv_timer_start(&it->timer, on_timer, LOOK_EVERY_MS, LOOK_EVERY_MS);
    }
}

static void take_answer(struct preflight *it, uint32_t from_id, const json_t *findings)
{
    unsigned from = 0;
    while (from < it->n_asked && it->asked[from].id != from_id) {
        from++;
    }
    if (from == it->n_asked) {
        return;
    }
    JSON_EACH (json, findings) {
        struct finding finding = {0};
        struct error err;
        if (fields_decode(&finding_schema, json, &finding, &err) == ERR_OK) {
            add_theirs(it, it->asked[from].name, &finding);
        }
    }
    it->asked[from] = it->asked[--it->n_asked];
    if (it->n_asked == 0) {
        finish(it);
    }
}

void preflight_start(struct preflights *preflights, const struct spec *spec, executor_check_cb cb, void *data)
{
    struct preflight *it = allocate(sizeof *it);
    *it = (struct preflight){.next = preflights->running,
                             .preflights = preflights,
                             .id = ++preflights->next_id,
                             .spec = fields_encode(&spec_schema, spec),
                             .cb = cb,
                             .data = data};
    /* No check needs them, and a controller of format 2 would not answer a request with more than four. */
    (void)json_object_del(json_object_get(it->spec, "settings"), "frontends");
    preflights->running = it;
    (void)uv_timer_init(preflights->loop, &it->timer);
    it->timer.data = it;
    check_here(preflights, spec, true, on_own, it);
}

void preflight_stop(struct preflights *preflights)
{
    for (struct preflight *it = preflights->running, *next; it != NULL; it = next) {
        next = it->next;
        if (uv_is_active((uv_handle_t *)&it->timer)) { /* Else its own check ends soon. */
            finish(it);
        }
    }
}

/* --- At the others. */

struct visit {
    struct preflights *preflights;
    uint32_t leader_id;
    json_int_t id;
};

static void on_asked(void *data, const struct finding *findings, unsigned n_findings)
{
    struct visit *visit = data;
    json_t *problems = json_array();
    for (unsigned i = 0; i < n_findings; i++) {
        if (findings[i].level != FINDING_OK) {
            (void)json_array_append_new(problems, fields_encode(&finding_schema, &findings[i]));
        }
    }
    (void)peers_send(visit->preflights->peers, visit->leader_id,
                     json_pack("{s:s, s:I, s:o}", "kind", "checked", "id", visit->id, "findings", problems));
    free(visit);
}

/* --- Both. */

void preflight_take(struct preflights *preflights, uint32_t from_id, const char *kind, const json_t *json)
{
    json_int_t id = json_integer_value(json_object_get(json, "id"));
    struct spec spec;
    struct error err;
    if (strcmp(kind, "checked") == 0) {
        for (struct preflight *it = preflights->running; it != NULL; it = it->next) {
            if (it->id == (uint64_t)id) {
                take_answer(it, from_id, json_object_get(json, "findings"));
                return;
            }
        }
    } else if (!preflights->membership->is_stopping &&
               fields_decode(&spec_schema, json_object_get(json, "spec"), &spec, &err) == ERR_OK) {
        struct visit *visit = allocate(sizeof *visit);
        *visit = (struct visit){.preflights = preflights, .leader_id = from_id, .id = id};
        check_here(preflights, &spec, false, on_asked, visit);
    }
}
