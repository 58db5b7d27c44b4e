#include "controller/core/convert.h"

#include "controller/core/apply.h"

/* Format 1 kept abandoned timelines, so only the settled one is known to have a single meaning. */

/* Can a candidate of the open recovery have begun another timeline with the settled number, or have received a stamp on one? */
static bool is_settled_number_ambiguous(const struct record *record, bool were_stamps_voided)
{
    const struct recovery *recovery = &record->recovery;
    const struct node *candidate = recovery->step >= STEP_CHOSEN ? &record->nodes[recovery->candidate] : NULL;
    bool lacks_timeline = candidate != NULL && candidate->frozen_epoch > record->committed_epoch &&
                          candidate->frozen.timeline < record->timeline;
    bool is_primary_doubted = record->nodes[record->primary].duty == DUTY_RECLONE;
    return (were_stamps_voided || is_primary_doubted || recovery->loss[0] != '\0' || lacks_timeline) &&
           !MUTANT("r10-conversion-keeps-settled");
}

/* Keeps only the freezes on timeline @kept; 0: none. */
static void forget_freezes(struct record *record, uint32_t kept)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node *node = &record->nodes[i];
        if (node->frozen_epoch > record->committed_epoch && node->frozen.timeline != kept &&
            !MUTANT("r10-conversion-keeps-freezes")) {
            node->frozen.timeline = 0;
            if (i != record->recovery.candidate) {
                record_set_duty(record, node, DUTY_RECLONE,
                                "its timeline was not settled when the controllers were upgraded");
            }
        }
    }
}

/* The switch point of a forgotten timeline is unknown. So a node that had left timeline @kept counts as restored if it
 * shows that one again (R4). */
static void forget_floors(struct record *record, uint32_t kept)
{
    for (struct node *node = record->nodes; node < record->nodes + NODES_MAX; node++) {
        if (node->floor.timeline > kept) {
            node->floor = (struct position){kept, kept == 0 ? 0 : UINT64_MAX};
        }
    }
}

void record_convert(struct record *record, uint64_t settled_rule_number, uint64_t trusted_rule_number)
{
    const struct recovery *recovery = &record->recovery;
    const bool is_unsettled = record_is_unsettled(record);
    const bool has_chosen = is_unsettled && recovery->rule_number != 0;
    record->version++;
    record->n_timelines = 0;
    record->chosen_rule_number = has_chosen ? recovery->rule_number : settled_rule_number;
    if (has_chosen && is_settled_number_ambiguous(record, trusted_rule_number > settled_rule_number)) {
        record->timeline = 0;
    }
    if (record->timeline != 0) {
        history_append_settled(record, record->timeline, settled_rule_number);
    }
    if (is_unsettled) {
        forget_freezes(record, record->timeline);
    }
    if (has_chosen) {
        forget_floors(record, record->timeline);
    }
    if (recovery->step == STEP_PROMOTED && !record_knows(record, recovery->timeline)) {
        /* Only the next number is certain to descend directly from the settled timeline. */
        history_append_promotion(record, recovery->timeline == record->timeline + 1 ? record->timeline : 0);
    }
}
