#include <stdio.h>
#include <string.h>

#include "controller/core/apply.h"

/* The nodes in the record: their slots, their duties, and the results of their hooks. */

uint32_t record_find(const struct record *record, const char *name)
{
    for (uint32_t i = 0; name[0] != '\0' && i < NODES_MAX; i++) {
        if (strcmp(record->nodes[i].spec.name, name) == 0) {
            return i;
        }
    }
    return NO_NODE;
}

bool record_is_bystander(const struct record *record, uint32_t node)
{
    const struct node *it = &record->nodes[node];
    if (it->spec.sync || it->spec.promote != PROMOTE_NEVER) {
        return false;
    }
    nodeset named = 0;
    for (unsigned i = 0; i < record->n_rules; i++) {
        named |= rule_members(&record->rules[i]) | NODE_BIT(record->rules[i].primary);
    }
    for (unsigned i = 0; i < record->n_unrevoked; i++) {
        named |= rule_members(&record->unrevoked[i]) | NODE_BIT(record->unrevoked[i].primary);
    }
    bool is_wanted = record_is_unsettled(record) && record->recovery.wanted == node;
    return (named & NODE_BIT(node)) == 0 && !is_wanted && it->promoted_epoch == 0;
}

uint32_t record_restarting(const struct record *record)
{
    const struct restart *restart = &record->restart;
    if (restart->phase < RESTART_LEAVING || restart->phase > RESTART_STARTING ||
        restart->n_done >= restart->n_steps) {
        return NO_NODE;
    }
    uint32_t node = record_find(record, restart->steps[restart->n_done].node);
    return node == record_acting_primary(record) ? NO_NODE : node;
}

nodeset record_listed(const struct record *record)
{
    nodeset listed = 0;
    for (unsigned i = 0; i < record->n_rules; i++) {
        listed |= rule_members(&record->rules[i]);
    }
    return listed;
}

nodeset record_frozen_since(const struct record *record, uint32_t epoch)
{
    nodeset frozen = 0;
    epoch =
        MUTANT("r7-old-freeze-counts") && epoch > record->committed_epoch ? record->committed_epoch : epoch;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (record->nodes[i].frozen_epoch > epoch) {
            frozen |= NODE_BIT(i);
        }
    }
    return frozen;
}

bool record_has_node(const struct record *record, uint32_t node)
{
    return node < NODES_MAX && record->nodes[node].spec.name[0] != '\0';
}

/* A node that left the specification keeps its slot as long as a rule, the primary or a recovery names it. */
void record_free_slots(struct record *record)
{
    nodeset named = record->primary == NO_NODE ? 0 : NODE_BIT(record->primary);
    for (unsigned i = 0; i < record->n_rules; i++) {
        named |= rule_members(&record->rules[i]);
    }
    for (unsigned i = 0; i < record->n_unrevoked; i++) {
        named |= rule_members(&record->unrevoked[i]) | NODE_BIT(record->unrevoked[i].primary);
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node *node = &record->nodes[i];
        if (node->leaving && (named & NODE_BIT(i)) == 0 && !record_is_recovering(record)) {
            struct node left = {
                .duty = node->duty, .duty_epoch = node->duty_epoch, .restored_epoch = node->restored_epoch};
            (void)memcpy(left.former, node->spec.name, NAME_SIZE);
            (void)memcpy(left.duty_why, node->duty_why, TEXT_SIZE);
            *node = left;
        }
    }
}

/* For a node that is new to the specification. One that comes back gets its own again, where nobody had it since: who
 * was quarantined looks like any other now (R10). NO_NODE: there is none. */
static uint32_t take_slot(struct record *record, const char *name)
{
    uint32_t slot = NO_NODE;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node *it = &record->nodes[i];
        if (it->spec.name[0] == '\0' && strcmp(it->former, name) == 0) {
            return i;
        }
        bool is_better = slot == NO_NODE || (record->nodes[slot].former[0] != '\0' && it->former[0] == '\0');
        slot = it->spec.name[0] == '\0' && is_better ? i : slot;
    }
    if (slot != NO_NODE) {
        record->nodes[slot] = (struct node){.duty = DUTY_NONE};
    }
    return slot;
}

void apply_spec(struct record *record, const struct spec *spec)
{
    record->forgotten = false;
    record->settings = spec->settings;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        record->nodes[i].leaving = record->nodes[i].spec.name[0] != '\0';
    }
    for (unsigned i = 0; i < spec->n_nodes; i++) {
        uint32_t slot = record_find(record, spec->nodes[i].name);
        slot = slot == NO_NODE ? take_slot(record, spec->nodes[i].name) : slot;
        if (slot != NO_NODE) { /* A leader proposes none that finds no slot. */
            record->nodes[slot].spec = spec->nodes[i];
            record->nodes[slot].leaving = false;
        }
    }
    record_free_slots(record);
}

void hook_results_drop_repairs(struct hook_result *results, unsigned *n_results, const char *node)
{
    unsigned kept = 0;
    for (unsigned i = 0; i < *n_results; i++) {
        bool is_repair = results[i].event == HOOK_REJOIN || results[i].event == HOOK_RECLONE;
        if (!is_repair || strcmp(results[i].node, node) != 0) {
            results[kept++] = results[i];
        }
    }
    *n_results = kept;
}

void record_set_duty(struct record *record, struct node *node, enum duty duty, const char *why)
{
    node->duty = duty;
    node->duty_epoch = record->epoch;
    node->may_discard &= duty != DUTY_NONE;
    node->is_kept &= duty != DUTY_NONE;
    node->restored_epoch = duty != DUTY_NONE ? node->restored_epoch : 0;
    (void)snprintf(node->duty_why, TEXT_SIZE, "%s", why);
    if (duty != DUTY_NONE) {
        hook_results_drop_repairs(record->ledger, &record->n_ledger, node->spec.name);
    }
}

bool apply_to_node(struct record *record, const struct entry *entry)
{
    if (!record_has_node(record, entry->node)) {
        return false;
    }
    struct node *node = &record->nodes[entry->node];
    if (entry->kind == ENTRY_DUTY) {
        node->may_discard |=
            entry->flag || (record->settings.on_loss == ON_LOSS_HOLD && entry->operator_name[0] != '\0');
        record_set_duty(record, node, entry->duty, entry->text);
        node->promoted_epoch = entry->duty == DUTY_NONE ? 0 : node->promoted_epoch; /* Cloned anew. */
        record->rule_number =
            entry->rule.number > record->rule_number ? entry->rule.number : record->rule_number;
    } else if (entry->kind == ENTRY_DRAIN) {
        node->drained = entry->flag;
        node->is_kept &= entry->flag;
    } else {
        node->fenced = entry->flag;
    }
    return true;
}

/* Controllers of format 2 must drop the same results. Only a later format has more frontends. */
static unsigned ledger_room(const struct record *record)
{
    return record->settings.n_frontends > FRONTENDS_MAX_FORMAT_2 ? LEDGER_MAX : LEDGER_MAX_FORMAT_2;
}

bool apply_hooks(struct record *record, const struct entry *entry)
{
    const unsigned room = ledger_room(record);
    for (unsigned i = 0; i < entry->n_hooks; i++) {
        const struct hook_result *result = &entry->hooks[i];
        unsigned at = 0;
        while (at < record->n_ledger &&
               (strcmp(record->ledger[at].name, result->name) != 0 ||
                record->ledger[at].event != result->event || record->ledger[at].epoch != result->epoch ||
                strcmp(record->ledger[at].node, result->node) != 0)) {
            at++;
        }
        if (at == record->n_ledger && at >= room) { /* Full: the oldest go. */
            at = room - 1;
            (void)memmove(record->ledger, record->ledger + (record->n_ledger - at),
                          at * sizeof record->ledger[0]);
            record->n_ledger = at;
        }
        uint32_t attempts = at == record->n_ledger ? 0 : record->ledger[at].attempts;
        record->n_ledger = at == record->n_ledger ? at + 1 : record->n_ledger;
        record->ledger[at] = *result;
        record->ledger[at].attempts = attempts + 1;
    }
    return true;
}
