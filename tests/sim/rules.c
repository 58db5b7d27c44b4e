#include <string.h>

#include "tests/sim/world.h"

/* What single rules forbid. Some guard against a chain of accidents, at whose end an invariant breaks once in a
 * million schedules. The act that the rule forbids comes much earlier. */

/* Whoever acts on an old record is stopped by others: Raft, and the servers' stamps. */
static bool is_informed(const struct world *world, unsigned by)
{
    const struct core *core = &world->controllers[by].core;
    return world->raft.leader == by && world->raft.term == core->term &&
           world->truth.version == core->record.version;
}

/* One of them may have more than the other, but nothing else. */
static bool has_diverged(const struct server *a, const struct server *b)
{
    unsigned a_len = postgres_whole(&a->disk, a->disk.len), b_len = postgres_whole(&b->disk, b->disk.len);
    return memcmp(a->disk.wal, b->disk.wal, (a_len < b_len ? a_len : b_len) * sizeof a->disk.wal[0]) != 0;
}

/* May a commit on @primary rest on what @at acknowledges? Under a rule that waits for nobody none is promised. */
static bool counts(const struct world *world, unsigned primary, unsigned at)
{
    const struct list *list = &world->lists[world->servers[primary].loaded.list];
    bool is_named = false;
    for (unsigned i = 0; i < list->n; i++) {
        is_named |= list->names[i].server == at;
    }
    for (unsigned i = 0; i < world->truth.n_rules; i++) {
        is_named &= world->truth.rules[i].acks > 0;
    }
    return is_named;
}

void rules_check_command(struct world *world, unsigned by, const struct command *command)
{
    if (command->kind == COMMAND_FREEZE && !world_cascades(&world->options, command->node) &&
        record_is_bystander(&world->controllers[by].core.record, command->node)) {
        check_failed(world, "R3: pg%u is delayed and no rule needs it, but it is to be frozen",
                     command->node + 1);
    }
    if (command->node >= world->options.servers || command->upstream >= world->options.servers ||
        !is_informed(world, by)) {
        return;
    }
    if (command->kind == COMMAND_REJOIN && counts(world, command->upstream, command->node)) {
        check_failed(world, "R11: pg%u is to be mended while commits on pg%u may wait for it",
                     command->node + 1, command->upstream + 1);
    }
    if (command->kind == COMMAND_CASCADE && counts(world, world->truth.primary, command->node)) {
        check_failed(world, "R9: pg%u is to leave the primary while commits may wait for it",
                     command->node + 1);
    }
    const struct node *node = &world->truth.nodes[command->node];
    if (command->kind == COMMAND_FOLLOW && node->promoted_epoch != 0 && node->duty != DUTY_RECLONE) {
        check_failed(world, "R10: pg%u was promoted and never settled, and is to follow pg%u",
                     command->node + 1, command->upstream + 1);
    }
}

void rules_check_forward(struct world *world, const struct run *run)
{
    const struct server *server = &world->servers[run->server],
                        *upstream = &world->servers[run->command.upstream];
    /* A promotion that was given up may have come to its end since; and after another one the source may have been rewound.
     * From one that was created anew PostgreSQL takes nothing. */
    if (!run->orphan && world->truth.recovery.step < STEP_PROMOTED && is_informed(world, run->controller) &&
        server->in_recovery && upstream->in_recovery &&
        server->disk.identifier == upstream->disk.identifier && has_diverged(upstream, server)) {
        check_failed(world, "R5: pg%u is to fetch the rest from pg%u, which has diverged from it",
                     run->server + 1, run->command.upstream + 1);
    }
}

void rules_check_clone(struct world *world, unsigned at)
{
    const struct record *record = &world->truth;
    const struct rule *rule = record_newest_rule(record);
    const struct files *disk = &world->servers[at].disk;
    if (rule != NULL && (rule_members(rule) & NODE_BIT(at)) != 0 && record->nodes[at].duty == DUTY_NONE &&
        disk->file.name.epoch == rule->epoch && !disk->put_back) {
        check_failed(world,
                     "R11: pg%u may have acknowledged commits, and a copy takes the place of its files",
                     at + 1);
    }
}

void rules_check_stamp(struct world *world, const struct run *run)
{
    if (run->term < world->servers[run->server].release_term) {
        check_failed(world, "R8: c%u is deposed, and changes pg%u after that was released",
                     run->controller + 1, run->server + 1);
    }
}

/* Is the newest rule what @server would enforce, unless people have changed that? Or a deposed leader, which installs the same
 * rule once more and begins with a freeze: commits wait then, until the list is put right. */
static bool has_its_list(const struct world *world, const struct record *record, const struct server *server)
{
    char text[LIST_TEXT];
    rule_format(record, record_newest_rule(record), text, sizeof text);
    bool is_frozen_again =
        server->loaded.list == LIST_NONE && server->loaded.stamp_rule == record_newest_rule(record)->number;
    return strcmp(world->lists[server->loaded.list].text, text) == 0 || is_frozen_again ||
           check_is_by_hand(server) || server->disk.identifier != SYSTEM_IDENTIFIER ||
           world->n_lists == LISTS_MAX;
}

/* Did its promotion begin where it was frozen, or where an operator has accepted since? */
static bool is_what_was_frozen(const struct record *record, const struct node *node, struct position began)
{
    const struct timeline *known = record_timeline(record, began.timeline);
    const bool was_accepted = known != NULL && known->node == record->recovery.candidate &&
                              known->epoch >= node->frozen_epoch && known->switch_lsn == began.lsn;
    return record->recovery.accept_loss || was_accepted || node->frozen_epoch <= record->committed_epoch ||
           began.timeline == node->frozen.timeline || began.lsn == node->frozen.lsn;
}

/* Has its history a timeline that nobody recorded, on which a stamp of the settled primary's time would do? Another promotion may
 * have made the same number, and whoever is on that one would pass. */
static bool lets_strangers_in(const struct record *record, const struct server *server)
{
    const struct timeline_history *history = &server->disk.history;
    bool lets_in = false;
    for (const struct part *part = history->parts; part < history->parts + history->n - 1; part++) {
        lets_in |= record->timeline != 0 && part->timeline > record->timeline &&
                   record_timeline(record, part->timeline) == NULL &&
                   record_first_rule(record, part->timeline) <= record->rules[0].number;
    }
    return lets_in && !server->in_recovery;
}

void rules_check_proposal(struct world *world, unsigned by, const struct entry *entry)
{
    const struct controller *controller = &world->controllers[by];
    const struct record *record = &controller->core.record;
    const struct settings *settings = &record->settings;
    const struct position *floor = &record->nodes[entry->node % NODES_MAX].floor;
    uint32_t candidate = record->recovery.candidate;
    if (!is_informed(world, by)) {
        return;
    }
    if (entry->kind == ENTRY_BEGIN && entry->recovery.operator_name[0] == '\0' &&
        world->now_ms < controller->woken_ms + settings->down_after_ms) {
        check_failed(world, "R12: c%u stood still, and replaces the primary at once", by + 1);
    }
    if (entry->kind == ENTRY_BEGIN && entry->recovery.kind == RECOVERY_SWITCHOVER &&
        !entry->recovery.restarts && entry->recovery.wanted != NO_NODE &&
        (controller->core.stopping & NODE_BIT(entry->recovery.wanted)) != 0) {
        check_failed(world, "R5: a switchover to pg%u, which is about to stop", entry->recovery.wanted + 1);
    }
    if (entry->kind == ENTRY_FROZEN && entry->position.timeline != 0 &&
        entry->position.timeline == floor->timeline && entry->position.lsn < floor->lsn) {
        check_failed(world, "R4: pg%u counts, and holds less than it has acknowledged", entry->node + 1);
    }
    if (entry->kind == ENTRY_PROMOTING && !has_its_list(world, record, &world->servers[candidate])) {
        check_failed(world, "R13: pg%u is to be promoted before it has its list", candidate + 1);
    }
    if (entry->kind == ENTRY_CHOSEN && !record->recovery.accept_loss &&
        record->nodes[entry->node].duty == DUTY_RECLONE &&
        record->nodes[entry->node].duty_epoch == record->nodes[entry->node].promoted_epoch) {
        check_failed(world, "R10: pg%u was rejected at its promotion, and is chosen again", entry->node + 1);
    }
    if (entry->kind == ENTRY_PROMOTED &&
        !is_what_was_frozen(record, &record->nodes[candidate], entry->position)) {
        check_failed(world, "R10: pg%u was promoted, and is not what was frozen", candidate + 1);
    }
    if (entry->kind == ENTRY_PROVEN && record->recovery.step == STEP_PROMOTED &&
        lets_strangers_in(record, &world->servers[candidate])) {
        check_failed(
            world,
            "R10: pg%u is to be settled after a promotion that nobody recorded, and old stamps still count",
            candidate + 1);
    }
    if (entry->row == 100 && entry->recovery.accept_loss &&
        entry->recovery.kept_lsn < controller->core.waiting.kept_lsn) {
        check_failed(world, "R14: c%u forces a failover at a higher price than was agreed to", by + 1);
    }
    /* Row 100 does what an operator asks for, also twice. Row 632 clears duty_why. */
    if (entry->kind == ENTRY_DUTY && entry->row != 100 && entry->duty == record->nodes[entry->node].duty &&
        (entry->row != 632 || strcmp(entry->text, record->nodes[entry->node].duty_why) == 0)) {
        check_failed(world, "R1: c%u records what is on record, and will do so again: the duty of pg%u",
                     by + 1, entry->node + 1);
    }
    /* Row 510 only writes down what somebody else has done. */
    if (entry->kind == ENTRY_RULE && entry->row != 510 && settings->on_shortage == ON_SHORTAGE_BLOCK &&
        entry->rule.acks < settings->acks) {
        check_failed(world, "R13: c%u gives up acknowledgements, which the policy forbids", by + 1);
    }
}
