#include "controller/diagnosis/check/readiness.h"

#include <stdio.h>
#include <string.h>

#include "controller/core/status.h"
#include "controller/diagnosis/check/check.h"
#include "raftlog/raftlog.h"

/* The place for one more warning. When there are too many, the last one says so. */
static char *next_warning(struct readiness *readiness, const char *cluster)
{
    if (readiness->n_warnings < READINESS_WARNINGS_MAX) {
        return readiness->warnings[readiness->n_warnings++];
    }
    (void)snprintf(readiness->warnings[READINESS_WARNINGS_MAX - 1], READINESS_TEXT_SIZE,
                   "there are more problems. Run \"pgregent check %s\" to see them all.", cluster);
    return NULL;
}

static void warn(struct readiness *readiness, const char *cluster, const char *text)
{
    char *warning = next_warning(readiness, cluster);
    if (warning != NULL) {
        (void)snprintf(warning, READINESS_TEXT_SIZE, "%s", text);
    }
}

/* The first obstacle becomes the reason, and later ones become warnings. */
static void report(struct readiness *readiness, const char *cluster, bool blocks, const char *text)
{
    if (blocks && readiness->is_ready) {
        readiness->is_ready = false;
        (void)snprintf(readiness->reason, sizeof readiness->reason, "%s", text);
    } else {
        warn(readiness, cluster, text);
    }
}

/* --- Controllers */

/* Is @address, "host:port" or "[host]:port", on the primary's host? */
static bool is_beside_primary(const struct core *core, const char *address)
{
    const char *host = core->record.nodes[core->record.primary].spec.host, *port = strrchr(address, ':');
    size_t bracket = address[0] == '[', length = strlen(host);
    return port == address + length + 2 * bracket && strncmp(address + bracket, host, length) == 0;
}

static void judge_quorum(const struct readiness_input *input, struct readiness *readiness)
{
    const struct raftlog_status *raft = input->raft;
    const struct core *core = input->core;
    bool has_primary = core->record.primary < NODES_MAX;
    unsigned n_voters = 1, n_connected = 1;
    unsigned n_elsewhere = has_primary && !is_beside_primary(core, input->own_peer_address);
    for (unsigned i = 0; i < raft->n_peers; i++) {
        const struct raftlog_peer_status *peer = &raft->peers[i];
        n_voters += peer->voter;
        n_connected += peer->voter && peer->connected;
        n_elsewhere +=
            peer->voter && peer->connected && has_primary && !is_beside_primary(core, peer->member.peer);
    }
    unsigned majority = n_voters / 2 + 1;
    if (raft->leader_id == 0 || n_connected < majority) {
        readiness->is_ready = false;
        (void)snprintf(readiness->reason, sizeof readiness->reason,
                       "the controllers have no %s: %u of %u are connected, and %u are needed. Run \"pgregent"
                       " controller list\", and start those that are down.",
                       n_connected < majority ? "quorum" : "leader", n_connected, n_voters, majority);
    } else if (has_primary && n_elsewhere < majority) {
        char text[TEXT_SIZE];
        (void)snprintf(
            text, sizeof text,
            "the controllers would lose their quorum with the host of primary %s, and could not fail"
            " over then. Run %u controllers on other hosts.",
            core->record.nodes[core->record.primary].spec.name, majority);
        warn(readiness, core->cluster, text);
    }
}

/* --- Nodes */

static nodeset node_of(const struct core *core, const struct finding *finding)
{
    uint32_t node = record_find(&core->record, finding->node);
    return node == NO_NODE ? 0 : NODE_BIT(node) & recheck_nodes(core);
}

static void judge_nodes(const struct readiness_input *input, struct readiness *readiness)
{
    const struct core *core = input->core;
    const struct rule *rule = record_newest_rule(&core->record);
    nodeset primary = NODE_BIT(core->record.primary), unusable = 0;
    for (unsigned i = 0; i < input->nodes.n; i++) {
        const struct finding *finding = &input->nodes.list[i];
        unusable |= (finding->effects & EFFECT_NO_FREEZE) != 0 ? node_of(core, finding) & ~primary : 0;
    }
    char text[READINESS_TEXT_SIZE];
    bool are_needed = unusable != 0 && !core_failover_ready_without(core, unusable, text, sizeof text);
    if (readiness->is_ready && unusable != 0 && !are_needed) {
        (void)memcpy(readiness->reason, text, sizeof text);
    }
    /* A synchronous candidate may have the only copy of a commit, and an unfit one may be unable to pass it on. */
    nodeset candidates = core_candidates(core), spare = 0, listed = rule == NULL ? 0 : rule_members(rule);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        spare |= core->fitness[i].is_impaired && (listed & NODE_BIT(i)) == 0 ? NODE_BIT(i) : 0;
    }
    candidates = (candidates & ~spare) != 0 ? candidates & ~spare : candidates;
    nodeset holders = core->record.settings.acks == 0 ? 0 : primary | candidates | listed;
    for (unsigned i = 0; i < input->nodes.n; i++) {
        const struct finding *finding = &input->nodes.list[i];
        nodeset node = node_of(core, finding);
        bool blocks = ((finding->effects & EFFECT_NO_FAILOVER_TO) != 0 && (node & candidates) != 0) ||
                      ((finding->effects & EFFECT_NO_FREEZE) != 0 && (node & unusable) != 0 && are_needed) ||
                      ((finding->effects & EFFECT_NOT_DURABLE) != 0 && (node & holders) != 0);
        bool is_current = node != 0 || finding->node[0] == '\0';
        if (is_current && (finding->effects != 0 || finding->level == FINDING_ERROR)) {
            report(readiness, core->cluster, blocks,
                   finding_format(finding, core->cluster, text, sizeof text));
        }
    }
}

static void judge_freezes(const struct core *core, struct readiness *readiness)
{
    uint32_t node = readiness->is_ready ? core_slowest_needed(core) : NO_NODE;
    if (node == NO_NODE) {
        return;
    }
    const struct fitness *fitness = &core->fitness[node];
    const char *name = core->record.nodes[node].spec.name;
    size_t used = strlen(readiness->reason);
    if (fitness->cannot_freeze) {
        readiness->is_ready = false;
        (void)snprintf(readiness->reason, sizeof readiness->reason,
                       "a failover needs %s, but %s. Fix that, or start another standby.", name,
                       fitness->obstacle);
    } else if (fitness->replay_ms > FREEZE_QUICK_MS) {
        (void)snprintf(readiness->reason + used, sizeof readiness->reason - used,
                       "; a failover would wait for %s: %s", name, fitness->obstacle);
    }
}

/* The controllers restore the list within moments, unless they cannot change the primary's settings. */
static void judge_synchronous_list(const struct core *core, struct readiness *readiness)
{
    const struct record *record = &core->record;
    struct node_status status;
    core_node_status(core, record->primary, &status);
    if (readiness->is_ready && record->settings.acks > 0 && status.verdict == VERDICT_UP &&
        status.latest != NULL && !status.latest->observation.in_recovery &&
        status.latest->observation.sync_names[0] == '\0') {
        char text[TEXT_SIZE];
        (void)snprintf(
            text, sizeof text,
            "%s: synchronous_standby_names is empty, so a failover could lose acknowledged commits."
            " Run \"pgregent explain %s\".",
            record->nodes[record->primary].spec.name, core->cluster);
        report(readiness, core->cluster, true, text);
    }
}

static void count_standbys_left(const struct core *core, struct readiness *readiness)
{
    const struct settings *settings = &core->record.settings;
    nodeset synchronous = 0, candidates = core_candidates(core);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node_status status;
        core_node_status(core, i, &status);
        const struct node *node = &core->record.nodes[i];
        bool may_follow = !node->drained && !node->fenced && !core->fitness[i].cannot_freeze;
        synchronous |= status.streaming && node->spec.sync && may_follow ? NODE_BIT(i) : 0;
    }
    unsigned left = nodeset_count(synchronous) - ((synchronous & candidates) != 0);
    if (readiness->is_ready && left < settings->acks) {
        char text[TEXT_SIZE];
        (void)snprintf(
            text, sizeof text,
            "a failover now would leave too few synchronous standbys (%u of %u), so commits would %s"
            " until another standby streams. Start or add a standby.",
            left, settings->acks, settings->on_shortage == ON_SHORTAGE_BLOCK ? "block" : "be less protected");
        warn(readiness, core->cluster, text);
    }
}

static void judge_hooks(const struct readiness_input *input, struct readiness *readiness)
{
    for (unsigned i = 0; i < input->hooks.n; i++) {
        const struct finding *finding = &input->hooks.list[i];
        char text[READINESS_TEXT_SIZE];
        bool has_failed = finding->level == FINDING_ERROR;
        (void)snprintf(text, sizeof text, "%s%s", has_failed ? HOOK_FAILURE_PREFIX : "", finding->what);
        report(readiness, input->core->cluster, has_failed, text);
    }
}

void readiness_judge(const struct readiness_input *input, struct readiness *ret_readiness)
{
    const struct core *core = input->core;
    ret_readiness->n_warnings = 0;
    ret_readiness->is_ready = core_failover_ready(core, ret_readiness->reason, sizeof ret_readiness->reason);
    judge_quorum(input, ret_readiness);
    if (!core->record.adopted || record_is_unsettled(&core->record)) {
        return;
    }
    if (input->is_checked) {
        judge_nodes(input, ret_readiness);
    } else if (ret_readiness->is_ready) {
        report(ret_readiness, core->cluster, true,
               "the prerequisites are being checked; ask again in a moment");
    }
    judge_freezes(core, ret_readiness);
    judge_hooks(input, ret_readiness);
    for (unsigned i = 0; i < input->n_peer_problems; i++) {
        report(ret_readiness, core->cluster, input->peer_problems[i]->blocks, input->peer_problems[i]->text);
    }
    judge_synchronous_list(core, ret_readiness);
    count_standbys_left(core, ret_readiness);
}
