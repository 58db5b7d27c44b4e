/* Frozen copy from release 0.1.0: do not change (format1.h). */
#include "controller/core/format1/record.h"

bool format1_record_is_its_own(const struct record *record, uint32_t node, uint32_t timeline)
{
    const struct timeline *last = NULL;
    for (unsigned i = 0; i < record->n_timelines; i++) {
        last = record->timelines[i].number == timeline ? &record->timelines[i] : last;
    }
    return last != NULL && last->node == node && !last->disowned &&
           (last->epoch > record->committed_epoch || node == record->primary);
}

bool format1_record_was_given_anew(const struct record *record, uint32_t node, uint32_t timeline)
{
    uint32_t frozen_epoch = record->nodes[node].frozen_epoch;
    uint32_t since = frozen_epoch > record->committed_epoch ? frozen_epoch : record->committed_epoch + 1;
    return format1_record_was_given_since(record, timeline, since) &&
           !format1_record_is_its_own(record, node, timeline);
}

uint64_t format1_record_first_rule(const struct record *record, uint32_t timeline)
{
    struct timeline nearest = {.number = 0};
    for (const struct timeline *it = record->timelines; it < record->timelines + record->n_timelines; it++) {
        nearest = it->number <= timeline && it->number >= nearest.number ? *it : nearest;
    }
    /* Lost candidates of earlier recoveries may have had any number beyond the settled one, on record or not. */
    uint64_t least = timeline > record->timeline ? record->committed_rule_number : 0;
    least = record->least_rule_number > least ? record->least_rule_number : least;
    return nearest.rule_number > least ? nearest.rule_number : least;
}

bool format1_record_was_given_since(const struct record *record, uint32_t timeline, uint32_t epoch)
{
    bool was_given = false;
    for (unsigned i = 0; i < record->n_timelines; i++) {
        was_given |= record->timelines[i].number == timeline && record->timelines[i].epoch >= epoch;
    }
    return was_given;
}

bool format1_record_contains(const struct record *record, uint32_t timeline, struct position position)
{
    uint64_t limit = UINT64_MAX;
    const struct timeline *child = NULL;
    /* Newest first: of two promotions to one number (R10) the later is the one that counts. */
    for (unsigned i = record->n_timelines; timeline != position.timeline && i > 0; i--) {
        const struct timeline *t = &record->timelines[i - 1];
        if (t->number == timeline) {
            limit = t->switch_lsn < limit ? t->switch_lsn : limit;
            timeline = t->parent;
            child = t;
        }
    }
    /* So it is for @position, while this history may lead through the earlier one. */
    return timeline == position.timeline && timeline != 0 && position.lsn <= limit &&
           (child == NULL || !format1_record_was_given_since(record, timeline, child->epoch + 1));
}

/* Up to this number some node's stamps are void; 0: nobody's are. */
uint64_t format1_find_last_void(const struct record *record)
{
    uint64_t last = 0;
    for (const struct node *it = record->nodes; it < record->nodes + NODES_MAX; it++) {
        last = it->void_rule_number > last ? it->void_rule_number : last;
    }
    return last;
}
