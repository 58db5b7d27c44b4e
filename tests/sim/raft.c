#include <stddef.h>
#include <string.h>

#include "controller/core/convert.h"
#include "tests/sim/world.h"

/* The network, and Raft as its users see it: one log, whose end may be lost with its leader. In a world with `engines` the code
 * that ships decides what is committed and who leads (engine.c). Elsewhere moves do, which is faster, and changes leaders at will.
 *
 *     propose ─► log ─commit─► truth ─apply─► each core, when it gets there
 *                 └─ cut off by an election ─► "outcome unknown" */

bool network_is_cut(const struct world *world, unsigned from, unsigned to)
{
    return (world->cut[from] >> to & 1U) != 0;
}

bool network_is_lossy(const struct world *world, unsigned a, unsigned b)
{
    return (world->lossy[a] >> b & 1U) != 0;
}

bool network_open(const struct world *world, unsigned a, unsigned b)
{
    return !network_is_cut(world, a, b) && !network_is_cut(world, b, a) &&
           !(network_is_lossy(world, a, b) && (world->now_ms / (LOOK_EVERY * TICK_MS) + a + b) % 2 == 0);
}

static bool can_talk(const struct world *world, unsigned a, unsigned b)
{
    return a == b || (controller_is_alive(&world->controllers[a]) &&
                      controller_is_alive(&world->controllers[b]) && network_open(world, a, b));
}

/* Entries are large and mostly empty: copy what their kind uses. */
static void copy_entry(struct entry *to, const struct entry *from)
{
    (void)memcpy(to, from, offsetof(struct entry, hooks) + from->n_hooks * sizeof from->hooks[0]);
    if (from->kind == ENTRY_BEGIN || from->kind == ENTRY_AGAIN) {
        to->recovery = from->recovery;
    } else if (from->kind == ENTRY_SPEC) {
        to->spec = from->spec;
    } else if (from->kind == ENTRY_RESTART) {
        to->restart = from->restart;
    }
    to->schedule = from->schedule;
}

/* To a leader that is none any more this is no different from success, until raft_tell(). */
void raft_propose(struct world *world, unsigned by, uint64_t command_id, const struct entry *entry,
                  bool is_last)
{
    struct raft *raft = &world->raft;
    struct controller *controller = &world->controllers[by];
    controller->proposal = command_id;
    controller->is_refused = false;
    if (raft->n_proposed == LOG_MAX) {
        return;
    }
    struct log_entry *next = &raft->proposed[raft->n_proposed++];
    next->command_id = command_id;
    next->is_last = is_last;
    next->proposer = (uint8_t)by;
    next->starts = controller->starts;
    copy_entry(&next->entry, entry);
    next->entry.time_ms = (int64_t)world->now_ms;
    if (world->options.engines != 0) {
        engine_submit(world, by, raft->n_proposed - 1);
    } else if (raft->leader == by && raft->term == controller->core.term) {
        raft->log[raft->n++] = next;
    }
}

bool raft_is_pending(const struct world *world, enum entry_kind kind)
{
    const struct raft *raft = &world->raft;
    bool is_pending = false;
    for (unsigned i = 0; i < raft->n_proposed; i++) {
        is_pending |=
            raft->proposed[i].entry.kind == kind && raft->proposed[i].entry.version == world->truth.version;
    }
    return is_pending;
}

/* Nobody keeps a record of a cluster that was let go, until it is specified anew. */
static bool concerns(const struct record *record, const struct entry *entry)
{
    return record->settings.cluster[0] != '\0' || entry->kind == ENTRY_SPEC;
}

/* As keep_numbers() in controller/service/daemon/machine.c. */
static void let_go(struct record *record)
{
    uint32_t epoch = record->epoch;
    uint64_t rule_number = record->rule_number;
    record_init(record);
    record->epoch = epoch;
    record->rule_number = rule_number;
}

/* The last controller is upgraded, at any moment, and the record is converted. The rules of format 1 are not simulated:
 * this shows that what a conversion keeps is enough for safety. An entry of no kind stands for the daemon's. */
bool raft_convert(struct world *world)
{
    struct raft *raft = &world->raft;
    if (world->was_converted || world->options.restores != 0 || !world->truth.adopted ||
        raft->leader == NOBODY || raft->n > raft->committed || raft->n_proposed == LOG_MAX) {
        return false;
    }
    struct log_entry *next = &raft->proposed[raft->n_proposed++];
    *next = (struct log_entry){.proposer = raft->leader,
                               .entry = {.kind = ENTRY_NONE,
                                         .version = world->truth.version,
                                         .node = NO_NODE,
                                         .rule.number = world->settled_rule_number}};
    raft->log[raft->n++] = next;
    world->was_converted = true;
    return true;
}

static bool is_conversion(const struct record *record, const struct entry *entry)
{
    return entry->kind == ENTRY_NONE && entry->version == record->version && record->adopted;
}

/* A freeze or a choice, which may rest on a stamp that is not trusted after a conversion. */
static bool has_evidence(const struct record *record)
{
    bool has = record->recovery.rule_number != 0;
    for (unsigned i = 0; i < NODES_MAX; i++) {
        has |= record->nodes[i].frozen_epoch > record->committed_epoch;
    }
    return has;
}

static bool apply_entry(struct record *record, const struct entry *entry)
{
    if (!is_conversion(record, entry)) {
        return concerns(record, entry) && record_apply(record, entry);
    }
    /* Format 1 has no seals, and raises the rule that stamps need where a choice now removes the settled timeline. */
    uint64_t trusted = record->timeline == 0 ? record->chosen_rule_number : entry->rule.number;
    for (unsigned i = 0; i < record->n_rules; i++) {
        record->rules[i].is_sealed = false;
    }
    record->chosen_at = (struct position){0, 0};
    record->needs_force = false;
    record_convert(record, entry->rule.number, trusted);
    return true;
}

static void step_down(struct world *world, unsigned at)
{
    struct controller *controller = &world->controllers[at];
    if (controller->proposal != 0) {
        raft_end_proposal(world, at, ERR_UNKNOWN);
    }
    controller->proposal = 0;
    executor_let_go(world, at, true);
    controller_step(world, at, &(struct event){.kind = EVENT_ROLE, .leads = false, .term = world->raft.term});
}

/* A core does not lead while the record is converted. */
static void convert_controller(struct world *world, unsigned at, const struct entry *entry)
{
    static struct record record;
    const struct core *core = &world->controllers[at].core;
    if (core->leads) {
        step_down(world, at);
    }
    record = core->record;
    (void)apply_entry(&record, entry);
    executor_keep_records(world, at);
    controller_step(world, at, &(struct event){.kind = EVENT_CONVERTED, .record = &record});
}

static void commit_next(struct world *world)
{
    struct raft *raft = &world->raft;
    const struct entry *entry = &raft->log[raft->committed++]->entry;
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        if (can_talk(world, raft->leader, c)) {
            raft->stored[c] = raft->committed;
        }
    }
    uint64_t version = world->truth.version;
    bool took_effect = apply_entry(&world->truth, entry);
    if (took_effect && entry->kind == ENTRY_NONE) {
        world->was_converted_unsettled = record_is_unsettled(&world->truth) && has_evidence(&world->truth);
    }
    if (took_effect && entry->version != version) {
        check_failed(world, "R1: what was decided on version %llu of the record takes effect on %llu",
                     (unsigned long long)entry->version, (unsigned long long)version);
    }
    if (took_effect && entry->part > 1 && entry->id != raft->effective_id) {
        check_failed(world, "R1: part %u of a batch takes effect after another entry", entry->part);
    }
    raft->effective_id = took_effect ? entry->id : raft->effective_id;
    trace(world, "   log %u: %s %s from c%u, row %u%s", raft->committed, entry_names[entry->kind],
          entry->node < NODES_MAX ? world->truth.nodes[entry->node].spec.name : "-",
          raft->log[raft->committed - 1]->proposer + 1, entry->row, took_effect ? "" : ": passed over");
    if (took_effect) {
        check_entry(world, entry);
    }
    if (world->truth.forgotten) {
        files_discard_backups(world);
        let_go(&world->truth);
    }
}

void raft_commit_proposed(struct world *world, unsigned number)
{
    world->raft.log[world->raft.n++] = &world->raft.proposed[number];
    commit_next(world);
}

bool raft_commit(struct world *world)
{
    const struct raft *raft = &world->raft;
    bool majority = false;
    for (unsigned c = 0; raft->leader != NOBODY && c < CONTROLLERS; c++) {
        majority |= c != raft->leader && can_talk(world, raft->leader, c);
    }
    if (!majority || raft->committed == raft->n) {
        return false;
    }
    commit_next(world);
    return true;
}

void raft_end_proposal(struct world *world, unsigned at, int code)
{
    uint64_t id = world->controllers[at].proposal;
    world->controllers[at].proposal = 0;
    controller_step(world, at, &(struct event){.kind = EVENT_DONE, .id = id, .code = code});
}

bool raft_deliver_entry(struct world *world, unsigned at)
{
    const struct raft *raft = &world->raft;
    struct controller *controller = &world->controllers[at];
    bool is_deposed = controller->core.leads && (raft->leader != at || raft->term != controller->core.term);
    if (!controller_is_alive(controller) || raft->leader == NOBODY ||
        controller->applied == raft->committed || is_deposed || !can_talk(world, raft->leader, at)) {
        return false;
    }
    world->raft.stored[at] = raft->committed;
    raft_apply_next(world, at);
    return true;
}

void raft_apply_next(struct world *world, unsigned at)
{
    struct controller *controller = &world->controllers[at];
    const struct log_entry *next = world->raft.log[controller->applied++];
    if (is_conversion(&controller->core.record, &next->entry)) {
        convert_controller(world, at, &next->entry);
    } else if (concerns(&controller->core.record, &next->entry)) {
        controller_step(
            world, at, &(struct event){.kind = EVENT_APPLIED, .id = next->command_id, .entry = &next->entry});
    }
    for (unsigned i = 0; i < SERVERS_MAX; i++) {
        if (controller->core.seen[i].at_ms == 0) { /* It left the specification. */
            controller->hearing[i] = (struct hearing){0};
        }
    }
    if (controller->core.record.forgotten) { /* Nor does anybody hear of the end of a proposal. */
        controller->proposal = 0;
        executor_let_go(world, at, true);
        let_go(&controller->core.record);
        controller_restore(world, at, &controller->core.record);
    } else if (next->proposer == at && next->starts == controller->starts &&
               next->command_id == controller->proposal && next->is_last) {
        raft_end_proposal(world, at, ERR_OK);
    }
}

void raft_restore(struct world *world, unsigned at, unsigned applied)
{
    static struct record record;
    record_init(&record);
    for (unsigned i = 0; i < applied; i++) {
        const struct entry *entry = &world->raft.log[i]->entry;
        if (apply_entry(&record, entry) && record.forgotten) {
            let_go(&record);
        }
    }
    world->controllers[at].applied = applied;
    controller_restore(world, at, applied > 0 ? &record : NULL);
}

/* @to wins the votes of a majority. Of what its predecessor had not committed it holds the first @kept
 * entries. */
bool raft_elect(struct world *world, unsigned to, unsigned kept)
{
    struct raft *raft = &world->raft;
    bool majority = false;
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        majority |= c != to && can_talk(world, to, c) && raft->stored[to] >= raft->stored[c];
    }
    if (!majority || !controller_is_alive(&world->controllers[to])) {
        return false;
    }
    kept %= raft->n - raft->committed + 1;
    if (raft->leader != NOBODY && raft->leader != to && network_is_cut(world, raft->leader, to)) {
        kept = 0;
    }
    if (raft->committed + kept < raft->n) {
        raft->late = raft->log[raft->committed + kept];
    }
    raft->leader = (uint8_t)to;
    raft->term++;
    raft->n = raft->committed + kept;
    while (raft->committed < raft->n) { /* With the entry that opens its term. */
        commit_next(world);
    }
    return true;
}

void raft_replace_leader(struct world *world)
{
    bool is_lost =
        world->raft.leader == NOBODY || !controller_is_alive(&world->controllers[world->raft.leader]);
    if (is_lost && world->options.engines == 0) {
        for (unsigned c = 0; c < CONTROLLERS && !raft_elect(world, c, 0); c++) {
        }
    }
}

/* Raft does not do this. But the record claims to pass over what was decided on another one. */
bool raft_commit_late(struct world *world)
{
    struct raft *raft = &world->raft;
    if (raft->late == NULL || raft->leader == NOBODY || raft->n > raft->committed) {
        return false;
    }
    raft->log[raft->n++] = raft->late;
    raft->late = NULL;
    commit_next(world);
    return true;
}

/* Who has fallen far behind gets the leader's whole record. */
bool raft_install(struct world *world, unsigned at)
{
    const struct raft *raft = &world->raft;
    struct controller *controller = &world->controllers[at];
    if (!controller_is_alive(controller) || raft->leader == NOBODY || raft->leader == at ||
        controller->core.leads || controller->applied == raft->committed ||
        !can_talk(world, raft->leader, at)) {
        return false;
    }
    controller->applied = world->raft.stored[at] = raft->committed;
    controller_restore(world, at, &world->truth);
    return true;
}

/* A controller learns whether it leads. */
bool raft_tell(struct world *world, unsigned at)
{
    const struct raft *raft = &world->raft;
    struct controller *controller = &world->controllers[at];
    bool leads = raft->leader == at;
    if (!controller_is_alive(controller)) {
        return false;
    }
    if (controller->core.leads && (!leads || controller->core.term != raft->term)) {
        step_down(world, at);
        return true;
    }
    if (leads && !controller->core.leads && controller->applied == raft->committed) {
        controller_step(
            world, at,
            &(struct event){.kind = EVENT_ROLE, .leads = true, .term = raft->term, .controller = at + 1});
        return true;
    }
    return false;
}

bool raft_work(struct world *world)
{
    if (world->options.engines != 0) {
        return engine_work(world);
    }
    bool busy = raft_commit(world);
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        busy |= raft_tell(world, c);
        busy |= raft_deliver_entry(world, c);
    }
    return busy;
}
