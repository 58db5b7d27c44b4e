#include "controller/core/internal.h"

/* What the record knows of timelines: which history has which position (R4, R5), and when a number or a stamp may mean something else
 * on a server than it does here (R10). Questions only, declared in record.h: entries change the answers in record.c. */

uint32_t record_last_promoted(const struct record *record)
{
    uint32_t last = NO_NODE, epoch = record->committed_epoch;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (record->nodes[i].promoted_epoch > epoch) {
            last = i;
            epoch = record->nodes[i].promoted_epoch;
        }
    }
    return last;
}

bool record_is_its_own(const struct record *record, uint32_t node, uint32_t timeline)
{
    const struct timeline *last = NULL;
    for (unsigned i = 0; i < record->n_timelines; i++) {
        last = record->timelines[i].number == timeline ? &record->timelines[i] : last;
    }
    return last != NULL && last->node == node && !last->disowned &&
           (last->epoch > record->committed_epoch || node == record->primary);
}

bool record_knows(const struct record *record, uint32_t timeline)
{
    bool has_promoted = record_is_unsettled(record) && record->recovery.timeline != 0;
    uint32_t last = has_promoted ? record->recovery.timeline : record->timeline;
    /* A candidate that lacked whole timelines may have got a lower number than the settled primary's. */
    return (timeline <= record->timeline && timeline <= last) ||
           record_contains(record, last, (struct position){timeline, 0});
}

bool record_was_given_anew(const struct record *record, uint32_t node, uint32_t timeline)
{
    uint32_t frozen_epoch = record->nodes[node].frozen_epoch;
    uint32_t since = frozen_epoch > record->committed_epoch ? frozen_epoch : record->committed_epoch + 1;
    return record_was_given_since(record, timeline, since) && !record_is_its_own(record, node, timeline);
}

/* Where @node was frozen in this recovery, or else stood when that began. 0: it was to go on since, and nobody saw where (R6, R14), or
 * somebody has changed it after its freeze. */
static uint32_t find_last_timeline(const struct record *record, uint32_t node)
{
    const struct node *it = &record->nodes[node];
    if (it->frozen_epoch > record->committed_epoch) {
        return it->frozen.timeline;
    }
    return it->promoted_epoch > record->committed_epoch ? 0 : record->timeline;
}

bool record_is_off_alone(const struct record *record, uint32_t node, uint32_t timeline)
{
    bool has_stayed =
        timeline == find_last_timeline(record, node) && !record_was_given_anew(record, node, timeline);
    return record->nodes[node].promoted_epoch != 0 && !has_stayed &&
           !record_is_its_own(record, node, timeline);
}

uint64_t record_first_rule(const struct record *record, uint32_t timeline)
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

/* Up to this number some node's stamps are void; 0: nobody's are. */
static uint64_t find_last_void(const struct record *record)
{
    uint64_t last = 0;
    for (const struct node *it = record->nodes; it < record->nodes + NODES_MAX; it++) {
        last = it->void_rule_number > last ? it->void_rule_number : last;
    }
    return last;
}

bool record_trusts_stamp(const struct record *record, uint32_t owner, uint64_t rule_number, uint32_t timeline)
{
    /* Who is in quarantine may be a copy of anybody: a fence, or a freeze by force, has put its name into that stamp. */
    uint64_t void_number = owner == NO_NODE ? 0
                           : record->nodes[owner].duty == DUTY_RECLONE
                               ? find_last_void(record)
                               : record->nodes[owner].void_rule_number;
    return rule_number >= record_first_rule(record, timeline) &&
           (void_number == 0 || rule_number > void_number);
}

unsigned record_list_first_rules(const struct record *record, struct timeline *ret_timelines)
{
    /* A copy has the stamp of another node, and a hook does not know whose stamps are void: rather one clone too many. */
    uint64_t least = record->least_rule_number, void_number = find_last_void(record);
    least = void_number != 0 && void_number >= least ? void_number + 1 : least;
    unsigned n = 0;
    if (least != 0) { /* For those from before the first one on record. */
        ret_timelines[n++] = (struct timeline){.number = 1, .rule_number = least};
    }
    for (const struct timeline *it = record->timelines; it < record->timelines + record->n_timelines; it++) {
        ret_timelines[n++] = (struct timeline){
            .number = it->number, .rule_number = it->rule_number > least ? it->rule_number : least};
    }
    /* A lost candidate may have begun it, and people once more on the primary. */
    if (record->recovery.rule_number > least && !record_knows(record, record->timeline + 1)) {
        ret_timelines[n++] =
            (struct timeline){.number = record->timeline + 1, .rule_number = record->recovery.rule_number};
    }
    return n;
}

bool record_was_given_since(const struct record *record, uint32_t timeline, uint32_t epoch)
{
    bool was_given = false;
    for (unsigned i = 0; i < record->n_timelines; i++) {
        was_given |= record->timelines[i].number == timeline && record->timelines[i].epoch >= epoch;
    }
    return was_given;
}

bool record_contains(const struct record *record, uint32_t timeline, struct position position)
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
           (child == NULL || !record_was_given_since(record, timeline, child->epoch + 1));
}

int record_compare(const struct record *record, struct position a, struct position b)
{
    if (record_contains(record, a.timeline, b) || MUTANT("r5-greatest-number")) {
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

/* Was @node the last one to be promoted, and is on an earlier @timeline than that led to? No hook has cloned it then. */
static bool is_before_its_promotion(const struct record *record, uint32_t node, uint32_t timeline)
{
    const struct node *it = &record->nodes[node];
    bool is_before = false;
    for (const struct timeline *its = record->timelines; its < record->timelines + record->n_timelines;
         its++) {
        is_before |= its->node == node && its->epoch >= it->frozen_epoch && its->number > timeline;
    }
    return is_before && node == record_last_promoted(record);
}

bool record_was_restored(const struct record *record, uint32_t node, struct position now)
{
    const struct node *it = &record->nodes[node];
    bool is_before = record_contains(record, it->floor.timeline, (struct position){now.timeline, 0}) &&
                     record_compare(record, it->floor, now) > 0;
    /* Of a timeline that people began, only the number tells that it came later (R15). */
    bool is_missing =
        record_contains(record, record->timeline, it->floor) || now.timeline < it->floor.timeline;
    /* It may have been rewound to follow a candidate of this recovery. */
    bool is_beside = it->promoted_epoch == 0 &&
                     !record_was_given_since(record, now.timeline, record->committed_epoch + 1) &&
                     is_missing && record_compare(record, it->floor, now) == 2;
    return it->floor.timeline != 0 &&
           (is_before || is_beside || is_before_its_promotion(record, node, now.timeline)) &&
           !MUTANT("r4-restored-unnoticed");
}
