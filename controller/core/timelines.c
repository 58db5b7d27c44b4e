#include "controller/core/internal.h"

/* Questions about the one timeline history in the record (R10), declared in record.h. Its timelines are in ascending
 * order. record_history.c changes it. */

bool position_is_before(struct position a, struct position b)
{
    return a.timeline != b.timeline && !MUTANT("r5-greatest-number") ? a.timeline < b.timeline
                                                                     : a.lsn < b.lsn;
}

const struct timeline *record_timeline(const struct record *record, uint32_t number)
{
    for (const struct timeline *it = record->timelines; it < record->timelines + record->n_timelines; it++) {
        if (it->number == number) {
            return it;
        }
    }
    return NULL;
}

bool record_is_its_own(const struct record *record, uint32_t node, uint32_t timeline)
{
    const struct timeline *it = record_timeline(record, timeline);
    return it != NULL && (it->node == node || MUTANT("r10-any-server")) &&
           (record->nodes[node].frozen_epoch <= it->epoch || MUTANT("r10-own-after-freeze")) &&
           (it->epoch > record->committed_epoch || timeline == record->timeline);
}

bool record_knows(const struct record *record, uint32_t timeline)
{
    return record->n_timelines > 0 && timeline <= record->timelines[record->n_timelines - 1].number;
}

uint64_t record_first_rule(const struct record *record, uint32_t timeline)
{
    for (const struct timeline *it = record->timelines; it < record->timelines + record->n_timelines; it++) {
        if (it->number >= timeline) {
            return it->rule_number;
        }
    }
    return MUTANT("r10-any-stamp-beyond") ? 0 : record->chosen_rule_number;
}

bool record_trusts_stamp(const struct record *record, uint64_t rule_number, uint32_t timeline)
{
    const struct timeline *oldest = record->timelines;
    if (rule_number == 0 && record->n_timelines > 0 && oldest->is_adopted && timeline <= oldest->number) {
        return true; /* Nothing is known against a node that was never given a place (R15). */
    }
    return rule_number >= record_first_rule(record, timeline) || MUTANT("r10-any-stamp");
}

unsigned record_list_first_rules(const struct record *record, struct timeline *ret_timelines)
{
    unsigned n = 0;
    for (unsigned i = 0; i <= record->n_timelines; i++) {
        uint32_t from = i == 0 ? 1 : record->timelines[i - 1].number + 1;
        uint64_t rule_number = record_first_rule(record, from);
        if (n == 0 || rule_number > ret_timelines[n - 1].rule_number) {
            ret_timelines[n++] = (struct timeline){.number = from, .rule_number = rule_number};
        }
    }
    return n;
}

bool record_contains(const struct record *record, uint32_t timeline, struct position position)
{
    uint64_t limit = UINT64_MAX;
    for (unsigned i = record->n_timelines; timeline != position.timeline && i > 0; i--) {
        const struct timeline *t = &record->timelines[i - 1];
        if (t->number == timeline) {
            limit = t->switch_lsn < limit ? t->switch_lsn : limit;
            timeline = t->parent;
        }
    }
    return timeline == position.timeline && timeline != 0 && position.lsn <= limit;
}

int record_compare(const struct record *record, struct position a, struct position b)
{
    if (record_contains(record, a.timeline, b)) {
        return a.lsn > b.lsn ? 1 : a.lsn == b.lsn ? 0 : -1;
    }
    if (record_contains(record, b.timeline, a)) {
        return b.lsn > a.lsn ? -1 : 0;
    }
    return 2;
}

uint64_t record_shared_lsn(const struct record *record, struct position position)
{
    uint64_t shared = record_contains(record, record->timeline, position) ? position.lsn : 0;
    for (unsigned i = 0; i < record->n_timelines; i++) {
        const struct position fork = {record->timelines[i].parent, record->timelines[i].switch_lsn};
        bool is_in_both = record_contains(record, record->timeline, fork) &&
                          record_contains(record, position.timeline, fork);
        shared = is_in_both && fork.lsn > shared ? fork.lsn : shared;
    }
    return shared < position.lsn ? shared : position.lsn;
}

bool record_was_restored(const struct record *record, uint32_t node, struct position now)
{
    return position_is_before(now, record->nodes[node].floor) && !MUTANT("r4-restored-unnoticed");
}
