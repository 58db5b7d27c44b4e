#include "controller/diagnosis/check/readiness.h"

#include <stdio.h>
#include <string.h>

#include "base/units.h"
#include "cluster/reasons.h"
#include "controller/core/sites.h"
#include "controller/core/status.h"
#include "controller/diagnosis/check/check.h"
#include "raftlog/raftlog.h"

const char *const readiness_state_names[] = {"ready", "limited", "blocked"};

/* When there are too many, the last one says so. */
static void warn(struct readiness *readiness, const char *cluster, const char *node, struct problem problem)
{
    bool is_full = readiness->n_warnings == READINESS_WARNINGS_MAX;
    readiness->n_warnings += !is_full;
    struct readiness_warning *warning = &readiness->warnings[readiness->n_warnings - 1];
    (void)snprintf(warning->node, sizeof warning->node, "%s", is_full ? "" : node);
    problem_keep(&warning->problem,
                 is_full ? PROBLEM(.code = "more_problems", .message = "there are more problems",
                                   .hint = PHRASE("Run \"pgregent check %s\" to see them all.", cluster))
                         : problem);
}

void readiness_set_obstacle(struct readiness *readiness, enum readiness_state state, struct problem problem)
{
    bool has_hint = problem.hint != NULL && problem.hint[0] != '\0';
    readiness->is_ready = false;
    readiness->state = state;
    (void)snprintf(readiness->reason, sizeof readiness->reason, "%s%s%s", problem.message,
                   has_hint ? ". " : "", has_hint ? problem.hint : "");
    problem_keep(&readiness->obstacle, problem);
}

/* The first obstacle becomes the reason, and later ones become warnings. So what blocks is judged first. */
static void report(struct readiness *readiness, const char *cluster, enum readiness_state state,
                   const char *node, struct problem problem)
{
    if (state != READINESS_READY && readiness->is_ready) {
        readiness_set_obstacle(readiness, state, problem);
    } else {
        warn(readiness, cluster, node, problem);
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

/* Returns true if there is a quorum that would be lost with the primary's host. That is the first warning then. */
static bool judge_quorum(const struct readiness_input *input, struct readiness *readiness)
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
        readiness_set_obstacle(
            readiness, READINESS_BLOCKED,
            PROBLEM(.code = n_connected < majority ? REASON_NO_QUORUM : REASON_NO_LEADER,
                    .message =
                        PHRASE("the controllers have no %s: %u of %u are connected, and %u are needed",
                               n_connected < majority ? "quorum" : "leader", n_connected, n_voters, majority),
                    .hint = "Run \"pgregent controller list\", and start those that are down."));
        return false;
    }
    if (!has_primary || n_elsewhere >= majority) {
        return false;
    }
    const char *primary = core->record.nodes[core->record.primary].spec.name;
    warn(
        readiness, core->cluster, "",
        PROBLEM(.code = REASON_QUORUM_BESIDE_PRIMARY, .subject = primary,
                .message =
                    PHRASE("if the whole host of primary %s fails, too few controllers are left to fail over",
                           primary),
                .detail =
                    "One of the controllers that are needed for a majority runs on that host. If only PostgreSQL fails there, pgregent can still fail over.",
                .hint = n_connected < n_voters
                            ? "Run \"pgregent controller list\", and start those that are down."
                            : PHRASE("Run %u controllers on other hosts.", majority > 1 ? majority : 2)));
    return true;
}

/* --- Nodes */

nodeset recheck_nodes(const struct core *core)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node *node = &core->record.nodes[i];
        struct node_status status;
        if (node->spec.name[0] == '\0' || node->leaving) {
            continue;
        }
        core_node_status(core, i, &status);
        bool is_in_service =
            i == core->record.primary || (!node->drained && !node->fenced && node->duty == DUTY_NONE);
        nodes |= is_in_service && status.verdict == VERDICT_UP ? NODE_BIT(i) : 0;
    }
    return nodes;
}

static nodeset node_of(const struct core *core, const struct finding *finding)
{
    uint32_t node = record_find(&core->record, finding->node);
    return node == NO_NODE ? 0 : NODE_BIT(node) & recheck_nodes(core);
}

static void add_finding(struct readiness *readiness, const char *cluster, enum readiness_state state,
                        const struct finding *finding)
{
    struct kept_problem problem;
    bool was_ready = readiness->is_ready;
    finding_to_problem(finding, cluster, &problem);
    report(readiness, cluster, state, finding->node, problem_borrow(&problem));
    if (was_ready && !readiness->is_ready) {
        (void)finding_format(finding, cluster, readiness->reason, sizeof readiness->reason);
    }
}

/* Could a failover do without the standbys that cannot be frozen? Returns the finding that it has reported, or NULL. */
static const struct finding *judge_unusable(const struct readiness_input *input, struct readiness *readiness)
{
    const struct core *core = input->core;
    const struct finding *first = NULL;
    nodeset primary = NODE_BIT(core->record.primary), unusable = 0;
    for (unsigned i = 0; i < input->nodes.n; i++) {
        const struct finding *finding = &input->nodes.list[i];
        unusable |= (finding->effects & EFFECT_NO_FREEZE) != 0 ? node_of(core, finding) & ~primary : 0;
        first = first == NULL && unusable != 0 ? finding : first;
    }
    struct kept_problem why;
    if (!readiness->is_ready || first == NULL) {
        return NULL;
    }
    if (core_failover_readiness(core, unusable, &why)) {
        (void)snprintf(readiness->reason, sizeof readiness->reason, "%s", why.message);
        return NULL;
    }
    add_finding(readiness, core->cluster, READINESS_BLOCKED, first);
    return first;
}

/* Does `status` show this fault anyway, from the probes or as the obstacle of an impaired standby? A refused login is
 * the cause of more than that. */
static bool is_shown_elsewhere(const struct core *core, const struct finding *finding)
{
    const uint32_t node = record_find(&core->record, finding->node);
    if (node == NO_NODE) {
        return false;
    }
    struct node_status status;
    core_node_status(core, node, &status);
    const struct observation *seen = status.latest == NULL ? NULL : &status.latest->observation;
    return (seen != NULL && seen->replay_paused && strcmp(finding->code, REASON_REPLAY_PAUSED) == 0) ||
           (seen != NULL && seen->settings_damaged && strcmp(finding->code, REASON_SETTINGS_DAMAGED) == 0) ||
           ((finding->effects & EFFECT_NO_FREEZE) != 0 && core->fitness[node].is_impaired &&
            core->record.nodes[node].spec.sync && strcmp(finding->code, REASON_LOGIN_REFUSED) != 0);
}

/* One sound candidate is enough, because a failover prefers it. */
static void judge_hosts(const struct core *core, struct readiness *readiness)
{
    uint32_t node = NO_NODE;
    for (nodeset left = core_candidates(core); left != 0; left &= left - 1) {
        node = (uint32_t)__builtin_ctz(left);
        if (!core_doubts_host(core, node)) {
            return;
        }
    }
    if (node != NO_NODE && readiness->is_ready) {
        const char *name = core->record.nodes[node].spec.name;
        const struct host_fitness *host = &core->fitness[node].host;
        readiness_set_obstacle(
            readiness, READINESS_LIMITED,
            PROBLEM(.code = host->is_pending ? "check_pending" : "host_unfit", .subject = name,
                    .message = host->is_pending ? PHRASE("the host of %s has yet to be compared", name)
                                                : PHRASE("no candidate has a sound host: %s", host->fault)));
    }
}

static void judge_nodes(const struct readiness_input *input, const struct finding *reported,
                        struct readiness *readiness)
{
    const struct core *core = input->core;
    const struct rule *rule = record_newest_rule(&core->record);
    const nodeset primary = NODE_BIT(core->record.primary);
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
        bool limits = ((finding->effects & EFFECT_NO_FAILOVER_TO) != 0 && (node & candidates) != 0) ||
                      ((finding->effects & EFFECT_NOT_DURABLE) != 0 && (node & holders) != 0);
        bool is_current = node != 0 || finding->node[0] == '\0';
        bool is_news =
            finding != reported && ((limits && readiness->is_ready) || !is_shown_elsewhere(core, finding));
        if (is_news && is_current && (finding->effects != 0 || finding->level == FINDING_ERROR)) {
            add_finding(readiness, core->cluster, limits ? READINESS_LIMITED : READINESS_READY, finding);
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
    if (fitness->cannot_freeze) {
        readiness_set_obstacle(
            readiness, READINESS_BLOCKED,
            PROBLEM(.code = REASON_STANDBY_IMPAIRED, .subject = name,
                    .message = PHRASE("a failover needs %s, but %s", name, fitness->obstacle),
                    .hint = "Fix that, or start another standby."));
    } else if (fitness->replay_ms > FREEZE_QUICK_MS) {
        text_append(readiness->reason, sizeof readiness->reason, "; a failover would wait for %s: %s", name,
                    fitness->obstacle);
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
        const char *name = record->nodes[record->primary].spec.name;
        readiness_set_obstacle(
            readiness, READINESS_LIMITED,
            PROBLEM(.code = "weak_durability", .subject = name,
                    .message = PHRASE(
                        "%s: synchronous_standby_names is empty, so a failover could lose acknowledged commits",
                        name),
                    .hint = PHRASE("Run \"pgregent explain %s\".", core->cluster)));
    }
}

/* The most of @standbys that any of @candidates has in other sites. A failover prefers one that has enough. */
static unsigned count_remote(const struct record *record, nodeset candidates, nodeset standbys)
{
    unsigned most = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const unsigned count = nodeset_count(standbys & record_sync_pool(record, i));
        most = (candidates & NODE_BIT(i)) != 0 && count > most ? count : most;
    }
    return most;
}

/* How many of @standbys a new primary would have. */
static unsigned count_left(const struct core *core, nodeset standbys)
{
    const nodeset candidates = core_candidates(core);
    return core->record.settings.commit_site == COMMIT_SITE_OTHER
               ? count_remote(&core->record, candidates, standbys)
               : nodeset_count(standbys) - ((standbys & candidates) != 0);
}

static void count_standbys_left(const struct core *core, struct readiness *readiness)
{
    const struct settings *settings = &core->record.settings;
    nodeset specified = 0, synchronous = 0;
    bool has_kept = false;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node_status status;
        core_node_status(core, i, &status);
        const struct node *node = &core->record.nodes[i];
        bool may_follow = !node->drained && !node->fenced && !core->fitness[i].cannot_freeze;
        specified |=
            *node->spec.name != '\0' && node->spec.sync && i != core->record.primary ? NODE_BIT(i) : 0;
        synchronous |= status.streaming && node->spec.sync && may_follow ? NODE_BIT(i) : 0;
        has_kept |= node->is_kept;
    }
    const unsigned left = count_left(core, synchronous);
    struct node_status primary;
    core_node_status(core, core->record.primary, &primary); /* Only it can say who streams. */
    if (!readiness->is_ready || left >= settings->acks || primary.verdict != VERDICT_UP) {
        return;
    }
    const char *outcome = settings->on_shortage == ON_SHORTAGE_BLOCK ? "block" : "be less protected";
    if (left >= count_left(core, specified)) { /* The cluster was built that way, as a pair is. */
        text_append(readiness->reason, sizeof readiness->reason, "; commits would then %s until %s is back",
                    outcome, core->record.nodes[core->record.primary].spec.name);
        return;
    }
    warn(
        readiness, core->cluster, "",
        PROBLEM(.code = REASON_NO_SPARE_STANDBY,
                .message = PHRASE(
                    "a failover now would leave too few synchronous standbys%s (%u of %u), so commits would %s"
                    " until another standby streams",
                    settings_elsewhere(settings), left, settings->acks, outcome),
                .hint = has_kept ? "The kept standby returns when you finish the upgrade."
                                 : "Bring back the missing standby, or add one."));
}

static void judge_cooldown(const struct core *core, struct readiness *readiness)
{
    const uint64_t delay_ms = readiness->is_ready ? core_failover_delay_ms(core) : 0;
    char delay[UNITS_TEXT_SIZE];
    if (delay_ms > 0) {
        text_append(readiness->reason, sizeof readiness->reason,
                    "; after the recent failures it may first wait up to %s (failover.cooldown)",
                    duration_format(delay_ms, delay, sizeof delay));
    }
}

/* A hook's line has its own advice, and `check` would only repeat it. */
void readiness_explain_hook(const struct finding *finding, struct kept_problem *ret_problem)
{
    const char *prefix = finding->level == FINDING_ERROR ? "a failover might not move the clients: " : "";
    problem_keep(ret_problem,
                 PROBLEM(finding->code, finding->subject, .message = PHRASE("%s%s", prefix, finding->what)));
}

static void judge_hooks(const struct readiness_input *input, struct readiness *readiness)
{
    for (unsigned i = 0; i < input->hooks.n; i++) {
        const struct finding *finding = &input->hooks.list[i];
        struct kept_problem problem;
        readiness_explain_hook(finding, &problem);
        report(readiness, input->core->cluster,
               finding->level == FINDING_ERROR ? READINESS_LIMITED : READINESS_READY, "",
               problem_borrow(&problem));
    }
}

static void date_warnings(struct readiness *readiness, unsigned first, uint64_t measured_ms)
{
    for (unsigned i = first; i < readiness->n_warnings; i++) {
        readiness->warnings[i].measured_ms = measured_ms;
    }
}

static void judge_steady_cluster(const struct readiness_input *input, struct readiness *readiness)
{
    const struct core *core = input->core;
    const struct finding *reported = input->is_checked ? judge_unusable(input, readiness) : NULL;
    judge_freezes(core, readiness);
    unsigned first = readiness->n_warnings;
    if (input->is_checked) {
        judge_nodes(input, reported, readiness);
    } else if (readiness->is_ready) {
        readiness_set_obstacle(
            readiness, READINESS_LIMITED,
            PROBLEM(.code = "check_pending",
                    .message = "the prerequisites are being checked; ask again in a moment"));
    }
    date_warnings(readiness, first, input->nodes.measured_ms);
    first = readiness->n_warnings;
    judge_hosts(core, readiness);
    judge_hooks(input, readiness);
    date_warnings(readiness, first, input->hooks.measured_ms);
    for (unsigned i = 0; i < input->n_peer_problems; i++) {
        const struct peer_problem *peer = input->peer_problems[i];
        report(readiness, core->cluster, peer->blocks ? READINESS_LIMITED : READINESS_READY, peer->node,
               problem_borrow(&peer->problem));
    }
    judge_synchronous_list(core, readiness);
    count_standbys_left(core, readiness);
    judge_cooldown(core, readiness);
}

void readiness_ask_core(const struct core *core, struct readiness *ret_readiness)
{
    struct kept_problem why;
    *ret_readiness = (struct readiness){.is_ready = core_failover_readiness(core, 0, &why)};
    (void)problem_join(problem_borrow(&why), ret_readiness->reason, sizeof ret_readiness->reason);
    if (!ret_readiness->is_ready) {
        ret_readiness->state = READINESS_BLOCKED;
        ret_readiness->obstacle = why;
    }
}

void readiness_judge(const struct readiness_input *input, struct readiness *ret_readiness)
{
    const struct core *core = input->core;
    readiness_ask_core(core, ret_readiness);
    bool needs_host = judge_quorum(input, ret_readiness);
    if (core->record.adopted && !record_is_unsettled(&core->record)) {
        judge_steady_cluster(input, ret_readiness);
    }
    if (needs_host && ret_readiness->is_ready) {
        ret_readiness->state = READINESS_LIMITED;
        ret_readiness->obstacle = ret_readiness->warnings[0].problem;
        text_append(ret_readiness->reason, sizeof ret_readiness->reason,
                    "; but not if the whole host of %s fails", ret_readiness->obstacle.subject);
    }
}
