#include <string.h>

#include "controller/core/apply.h"
#include "controller/core/sites.h"

/* A takeover (R16). The record may be of any age, and the former group may still be at work. So the record is first
 * widened to all that this group can have done, and the failover that then begins is like any other. */

/* The former group goes on counting. Its stamps must never reach a first rule of ours (R10), or an epoch (R8). */
enum { EPOCH_LEAP = 1000000, RULE_LEAP = 1000000000 };

static bool may_be_primary(const struct record *record, uint32_t node)
{
    bool may = node == record->primary ||
               (record_has_node(record, node) && record->nodes[node].spec.promote != PROMOTE_NEVER);
    for (unsigned i = 0; i < record->n_rules; i++) {
        may |= record->rules[i].primary == node;
    }
    return may;
}

/* As wide as all rules that the policy permits for @primary, and as those that are in force. */
static struct rule compose_widest(struct record *record, uint32_t primary)
{
    const struct settings *settings = &record->settings;
    const bool is_bound = settings->acks > 0 && settings->commit_site == COMMIT_SITE_OTHER &&
                          settings->on_shortage == ON_SHORTAGE_BLOCK;
    const nodeset pool = is_bound ? record_sync_pool(record, primary) : 0;
    struct rule rule = {
        .number = ++record->rule_number, .epoch = record->epoch, .primary = primary, .acks = is_bound};
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((pool & NODE_BIT(i)) != 0 && record->nodes[i].spec.sync) {
            rule.names[rule.n_names++] = i;
        }
    }
    for (unsigned i = 0; i < record->n_rules; i++) {
        if (record->rules[i].primary == primary && !MUTANT("r16-rules-dropped")) {
            rule_mix(&rule, &record->rules[i]);
        }
    }
    return rule;
}

/* They have the present epoch, so no earlier freeze counts against them. The newest is the settled primary's. */
static void widen_rules(struct record *record)
{
    struct rule rules[NODES_MAX] = {0};
    unsigned n_rules = 0;
    for (uint32_t i = 1; i <= NODES_MAX; i++) {
        uint32_t node = (record->primary + i) % NODES_MAX;
        if (may_be_primary(record, node) && (node == record->primary || !MUTANT("r16-one-primary"))) {
            rules[n_rules++] = compose_widest(record, node);
        }
    }
    (void)memcpy(record->rules, rules, n_rules * sizeof rules[0]);
    record->n_rules = n_rules;
}

bool apply_takeover(struct record *record, const struct entry *entry)
{
    const char *former = entry->spec.settings.take_over;
    if (!record_has_node(record, record->primary) || record->released ||
        strcmp(record->settings.take_over, former) == 0) {
        return false;
    }
    (void)memcpy(record->settings.take_over, former, NAME_SIZE);
    record->epoch += EPOCH_LEAP;
    record->rule_number += MUTANT("r16-no-leap") ? 0 : RULE_LEAP;
    record->chosen_rule_number = record->rule_number;
    if (record_is_unsettled(
            record)) { /* Its timelines may have been abandoned since, and their numbers reused. */
        record->recovery.step = STEP_NONE;
        record->recovery.candidate = NO_NODE;
        history_truncate(record, record->timeline + MUTANT("r16-timeline-kept"));
    }
    widen_rules(record);
    record->settings.on_shortage = ON_SHORTAGE_DEGRADE; /* The standbys that it would wait for are lost. */
    record->paused = false;
    (void)apply_begin(record, entry);
    record->recovery.wanted = entry->recovery.rolled_back ? record->primary : NO_NODE;
    return true;
}
