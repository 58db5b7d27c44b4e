#include <string.h>

#include "controller/core/apply.h"

/* How the one timeline history changes (R10): a promotion appends to it, and a choice truncates it. Questions about it
 * are in timelines.c. */

static void add_timeline(struct record *record, const struct timeline *timeline)
{
    if (record->n_timelines == TIMELINES_MAX) {
        record->n_timelines--;
        (void)memmove(record->timelines, record->timelines + 1, record->n_timelines * sizeof *timeline);
    }
    record->timelines[record->n_timelines++] = *timeline;
}

void history_append_settled(struct record *record, uint32_t number, uint64_t rule_number)
{
    record->timeline = number;
    add_timeline(record, &(struct timeline){.number = number,
                                            .rule_number = rule_number,
                                            .node = record->primary,
                                            .epoch = record->committed_epoch});
}

void history_append_promotion(struct record *record, uint32_t parent)
{
    const struct recovery *recovery = &record->recovery;
    add_timeline(record, &(struct timeline){.number = recovery->timeline,
                                            .parent = record_knows(record, parent) ? parent : 0,
                                            .switch_lsn = recovery->switch_lsn,
                                            .rule_number = recovery->rule_number,
                                            .node = recovery->candidate,
                                            .epoch = recovery->epoch});
    record->nodes[recovery->candidate].floor = (struct position){recovery->timeline, recovery->switch_lsn};
}

/* Returns the nodes that were on it. */
static nodeset remove_last_timeline(struct record *record)
{
    const struct timeline *last = &record->timelines[--record->n_timelines];
    nodeset stranded = NODE_BIT(last->node);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node *node = &record->nodes[i];
        if (node->frozen.timeline >= last->number) {
            stranded |= node->frozen_epoch > record->committed_epoch ? NODE_BIT(i) : 0;
            node->frozen.timeline = MUTANT("r10-freezes-kept") ? node->frozen.timeline : 0;
        }
        if (node->floor.timeline >= last->number && !MUTANT("r10-floors-kept")) {
            node->floor = (struct position){last->parent, last->switch_lsn};
        }
    }
    record->timeline = record->timeline >= last->number ? 0 : record->timeline;
    return stranded;
}

void history_truncate(struct record *record, uint32_t last)
{
    const char *why = last != 0 ? "it is on a timeline that was abandoned"
                      : record->recovery.restores
                          ? (record->recovery.upgrades ? DUTY_WHY_UPGRADED : DUTY_WHY_RESTORED)
                          : "a node with an unknown timeline history was chosen as the primary";
    nodeset stranded = last == 0 ? ~(nodeset)0 : 0;
    while (record_knows(record, last + 1) && !MUTANT("r10-not-truncated")) {
        stranded |= remove_last_timeline(record);
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((stranded & NODE_BIT(i)) != 0 && record_has_node(record, i) && i != record->recovery.candidate) {
            record_set_duty(record, &record->nodes[i], DUTY_RECLONE, why);
        }
    }
}

bool apply_adopt(struct record *record, const struct entry *entry)
{
    if (record->adopted || !record_has_node(record, entry->node) || entry->epoch <= record->epoch) {
        return false;
    }
    record->adopted = true;
    record->epoch = record->committed_epoch = entry->epoch;
    record->system_identifier = entry->system_identifier;
    record->primary = entry->node;
    record->chosen_rule_number = MUTANT("r15-old-stamps-count") ? 0 : entry->first_rule_number;
    history_append_settled(record, entry->position.timeline, record->chosen_rule_number);
    record->timelines[record->n_timelines - 1].is_adopted = true;
    record->rule_number = entry->rule.number;
    record->n_rules = 1;
    record->rules[0] = entry->rule;
    return true;
}

/* Lost candidates may have had this number, or one of those before it, and only the stamp tells who is on theirs (R10). */
bool apply_timeline(struct record *record, const struct entry *entry)
{
    if (!record->adopted || record_is_unsettled(record) || entry->position.timeline <= record->timeline) {
        return false;
    }
    history_append_settled(record, entry->position.timeline, record->chosen_rule_number);
    /* All whom a rule names have followed. Who shows an older timeline from now on was restored, not left behind (R4, R5). */
    for (const struct rule *rule = record->rules; rule < record->rules + record->n_rules; rule++) {
        for (unsigned i = 0; i < rule->n_names; i++) {
            record->nodes[rule->names[i]].floor.timeline = record->timeline;
        }
    }
    return true;
}
