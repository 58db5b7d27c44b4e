#include "controller/service/daemon/leadership.h"

#include <string.h>

#include "controller/core/sites.h"
#include "controller/diagnosis/phase.h"

enum {
    KEPT_MS = 60000, /* A controller that leads for so long has taken over. */
    RETURNS_MAX = 6, /* Each doubles the wait, as for one that hands back because its disk is full. */
};

/* A witness comes after the other controllers of its site. One without a site is presumably in another. */
enum distance { NEAR, NEAR_WITNESS, FAR, FAR_WITNESS, LOCKED_OUT };

static enum distance find_distance(const struct leadership_input *input, size_t member)
{
    const struct placement *placement = &input->members->placements[member];
    bool has_sites = false, is_beside = false;
    if ((input->locked_out >> member & 1) != 0) {
        return LOCKED_OUT;
    }
    for (unsigned c = 0; c < input->n_cores; c++) {
        for (uint32_t i = 0; i < NODES_MAX; i++) {
            const struct node_spec *node = &input->cores[c]->record.nodes[i].spec;
            bool has_site = node->name[0] != '\0' && node->site[0] != '\0';
            has_sites |= has_site;
            is_beside |= has_site && strcmp(node->site, placement->site) == 0;
        }
    }
    if (placement->is_witness) {
        return is_beside ? NEAR_WITNESS : FAR_WITNESS;
    }
    return is_beside || !has_sites || placement->site[0] == '\0' ? NEAR : FAR;
}

static enum distance find_own_distance(const struct leadership_input *input)
{
    const struct raftlog_member *self = members_find_id(input->members, input->raft->self_id);
    return self == NULL ? NEAR : find_distance(input, (size_t)(self - input->members->list));
}

bool leadership_is_locked_out(const struct leadership_input *input)
{
    return find_own_distance(input) == LOCKED_OUT;
}

/* The nodes that have answered the controller @id lately. */
static nodeset find_reached(const struct core *core, uint32_t id)
{
    const struct settings *settings = &core->record.settings;
    const uint64_t fresh_ms = 2 * settings->probe_interval_ms + settings->probe_timeout_ms;
    nodeset nodes = 0;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        for (uint32_t i = 0; core->controllers[c] == id && i < NODES_MAX; i++) {
            const struct opinion *opinion = &core->opinions[c][i];
            bool is_fresh = opinion->at_ms != 0 && core->now_ms - opinion->at_ms <= fresh_ms;
            nodes |= is_fresh && opinion->verdict == VERDICT_UP ? NODE_BIT(i) : 0;
        }
    }
    return nodes;
}

/* One that misses a node which this controller reaches would hand leadership back in the next recovery. */
static bool is_able(const struct leadership_input *input, uint32_t id)
{
    const struct raftlog_peer_status *peer = peer_find(input->raft, id);
    bool is = peer != NULL && peer->voter && peer_is_up(input->raft, peer);
    for (unsigned c = 0; is && c < input->n_cores; c++) {
        const struct core *core = input->cores[c];
        is = (find_reached(core, input->raft->self_id) & ~find_reached(core, id)) == 0;
    }
    return is;
}

static bool is_on_primarys_host(const struct leadership_input *input, const char *name)
{
    bool is = false;
    for (unsigned c = 0; c < input->n_cores; c++) {
        const struct record *record = &input->cores[c]->record;
        is |= record->primary < NODES_MAX && strcmp(record->nodes[record->primary].spec.name, name) == 0;
    }
    return is;
}

/* The nearest. Among equals not the one that was asked last, and then one that would outlive a primary's host. */
static uint32_t find_heir(const struct leadership *leadership, const struct leadership_input *input)
{
    const struct members *members = input->members;
    const enum distance own = find_own_distance(input);
    uint32_t best_id = 0;
    unsigned best_rank = 0;
    for (unsigned i = 0; own != NEAR && i < members->n; i++) {
        const struct raftlog_member *member = &members->list[i];
        enum distance distance = find_distance(input, i);
        unsigned rank = 4 * (unsigned)distance + (member->id == leadership->asked_id ? 2U : 0U) +
                        (is_on_primarys_host(input, member->name) ? 1U : 0U);
        if (distance < own && (best_id == 0 || rank < best_rank) && is_able(input, member->id)) {
            best_id = member->id;
            best_rank = rank;
        }
    }
    return best_id;
}

/* A fingerprint of which nodes answer. A change may be the beginning of a failover. */
static uint64_t describe_health(const struct leadership_input *input)
{
    uint64_t health = 0;
    for (unsigned c = 0; c < input->n_cores; c++) {
        health = health * 31 + find_reached(input->cores[c], input->raft->self_id);
    }
    return health;
}

static bool is_moving_servers(const struct leadership_input *input)
{
    bool is = false;
    for (unsigned c = 0; c < input->n_cores; c++) {
        const struct record *record = &input->cores[c]->record;
        is |= record_is_recovering(record) || record->restart.phase != RESTART_NONE;
    }
    return is;
}

/* Commits are waiting, and a new leader may have to count degrade_after anew. */
static bool is_about_to_degrade(const struct core *core)
{
    const struct record *record = &core->record;
    const struct rule *rule = record_newest_rule(record);
    return record->settings.on_shortage == ON_SHORTAGE_DEGRADE &&
           ((core->shortage_since_ms != 0 && rule->acks >= record->settings.acks) ||
            (core->site_shortage_since_ms != 0 && !record_is_degraded(record, rule)));
}

/* A new leader would have to repeat it. */
static bool has_work(const struct leadership_input *input)
{
    bool has = input->has_requests;
    for (unsigned c = 0; c < input->n_cores; c++) {
        const struct core *core = input->cores[c];
        has |= core->record.adopted && (is_busy(core) || is_about_to_degrade(core));
        for (uint32_t i = 0; i < NODES_MAX; i++) {
            const struct task *repair = &core->tasks[COMMAND_REJOIN][i];
            has |= repair->state == TASK_RUNNING && repair->failures == 0;
        }
    }
    return has;
}

uint32_t leadership_decide(struct leadership *leadership, const struct leadership_input *input)
{
    const uint64_t now_ms = input->now_ms, health = describe_health(input);
    const bool is_urgent = leadership_is_locked_out(input);
    const uint64_t wait_ms = (uint64_t)(is_urgent ? LEADERSHIP_LOCKED_OUT_MS : LEADERSHIP_SETTLE_MS)
                             << leadership->n_returns;
    const uint32_t heir_id = !is_urgent && is_moving_servers(input) ? 0 : find_heir(leadership, input);
    if (heir_id != leadership->heir_id || health != leadership->health ||
        input->raft->term != leadership->term) {
        leadership->heir_id = heir_id;
        leadership->health = health;
        leadership->term = input->raft->term;
        leadership->since_ms = now_ms;
    }
    if (leadership->asked_id != 0 && leadership->since_ms > leadership->asked_ms + KEPT_MS) {
        leadership->asked_id = 0;
        leadership->n_returns = 0;
    }
    if (heir_id == 0 || now_ms - leadership->since_ms < wait_ms || (!is_urgent && has_work(input))) {
        return 0;
    }
    leadership->n_returns += leadership->n_returns < RETURNS_MAX;
    leadership->asked_id = heir_id;
    leadership->asked_ms = leadership->since_ms = now_ms;
    return heir_id;
}
