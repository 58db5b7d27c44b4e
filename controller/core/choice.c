#include <string.h>

#include "controller/core/internal.h"

/* Who may become the primary (R5), and who of those is preferred. Questions only: the rows that ask them, and act on the
 * answers, are in recovery.c. */

/* --- Who holds what was acknowledged. */

/* Who is a standby now acknowledges nothing. But a settled primary may have been made into one from a copy of
 * another node, and then what it acknowledged is with others only. */
static bool holds_its_own(const struct record *record, uint32_t node, bool is_serving)
{
    return is_serving || node != record->primary;
}

/* Can nobody acknowledge a commit under @rule any more, and is what was acknowledged on one of @frozen? */
static bool is_blocked(const struct record *record, const struct rule *rule, nodeset frozen)
{
    /* With `acks: 0` as the policy there is nothing to block: loss is accepted within max_lag (R13). */
    return (rule->acks == 0 && (record->settings.acks == 0 || MUTANT("r13-degraded-fails-over"))) ||
           rule_is_blocked(rule, frozen) ||
           ((frozen & NODE_BIT(rule->primary)) != 0 && holds_its_own(record, rule->primary, false));
}

unsigned choice_count_unblocked(const struct core *core)
{
    unsigned count = 0;
    for (unsigned i = 0; i < core->record.n_rules; i++) {
        const struct rule *rule = &core->record.rules[i];
        count += !is_blocked(&core->record, rule, record_frozen_since(&core->record, rule->epoch));
    }
    return count;
}

/* Does the record mean the same by the number of the timeline that @node shows, out of recovery? Quarantined, it may be
 * on another one (R10), unless that number was last given to itself; and so may a candidate. */
static bool is_on_record(const struct record *record, uint32_t node, const struct observation *serving)
{
    const uint32_t timeline = serving->position.timeline;
    return record->nodes[node].duty == DUTY_RECLONE ? record_is_its_own(record, node, timeline)
                                                    : !record_is_off_alone(record, node, timeline);
}

bool choice_contains(const struct record *record, uint32_t node, struct position heard,
                     const struct observation *serving)
{
    const struct node *it = &record->nodes[node];
    /* Out of recovery, it goes on from where it was frozen, on a timeline that perhaps nobody recorded. */
    bool is_frozen = it->frozen_epoch > record->committed_epoch &&
                     (serving == NULL || it->promoted_epoch != 0) &&
                     !record_was_given_since(record, it->frozen.timeline, it->frozen_epoch);
    return (is_frozen && record_compare(record, heard, it->frozen) <= 0) ||
           (serving != NULL && is_on_record(record, node, serving) &&
            record_contains(record, serving->position.timeline, heard));
}

/* Did @other never get onto the timeline that the primary of @rule writes? Then it has acknowledged nothing under that rule,
 * however much it holds: some of that its last primary alone had. */
static bool was_left_behind(const struct record *record, const struct rule *rule, uint32_t other)
{
    uint32_t first = rule->primary == record->primary ? record->timeline : 0;
    for (unsigned i = 0; i < record->n_timelines; i++) {
        const struct timeline *timeline = &record->timelines[i];
        bool is_its_own = timeline->node == rule->primary && timeline->epoch > record->committed_epoch;
        first = is_its_own && (first == 0 || timeline->number < first) ? timeline->number : first;
    }
    /* Was it chosen since, it may stand for all that an operator kept of those commits (R14); the rule has a later epoch by now if its
     * primary has gone on. That primary itself was there, and has other files by now. */
    uint32_t since = record->recovery.loss[0] != '\0' ? record->committed_epoch : rule->epoch;
    const struct node *it = &record->nodes[other];
    return other != rule->primary && it->frozen.timeline != 0 && it->frozen.timeline < first &&
           it->chosen_epoch <= since;
}

/* Where its parent compares with nothing, only who got onto @timeline itself is known to hold that. */
static struct position beginning_of(const struct record *record, const struct timeline *timeline)
{
    bool is_by_number =
        timeline->parent == 0 && !record_was_given_since(record, timeline->number, timeline->epoch + 1);
    return (struct position){is_by_number ? timeline->number : timeline->parent, timeline->switch_lsn};
}

/* Does @node hold all that @other may have acknowledged under @rule? That is no more than anybody held who was promoted since,
 * whatever @other has written or fetched after that. Nor is it more than where @other was frozen; but what it shows in quarantine,
 * or after a promotion of its own, compares with nothing (R10). */
static bool is_vouched_for(const struct record *record, const struct rule *rule, uint32_t other,
                           uint32_t node, const struct observation *serving)
{
    const struct node *it = &record->nodes[node];
    /* It was the last one itself, perhaps without a new timeline (R6). As a standby it is in quarantine if it has less than it had
     * then (R4, R10); but what it has written since is known to its own standbys only. */
    if (it->promoted_epoch > rule->epoch && it->duty == DUTY_NONE &&
        (serving != NULL || node != rule->primary)) {
        return true;
    }
    bool freeze_counts = true;
    for (unsigned i = 0; i < record->n_timelines; i++) {
        const struct timeline *later = &record->timelines[i];
        if (later->epoch <= rule->epoch || later->node == rule->primary) {
            continue;
        }
        bool is_on_it = later->node == node && serving != NULL &&
                        serving->position.timeline == later->number &&
                        record_is_its_own(record, node, later->number);
        if (is_on_it || choice_contains(record, node, beginning_of(record, later), serving)) {
            return true;
        }
        freeze_counts &= later->node != other && record->nodes[other].duty != DUTY_RECLONE;
    }
    return was_left_behind(record, rule, other) ||
           (freeze_counts && choice_contains(record, node, record->nodes[other].frozen, serving));
}

bool choice_keeps_the_price(const struct record *record, uint32_t node, const struct observation *serving)
{
    const struct position held = serving != NULL ? serving->position : record->nodes[node].frozen;
    bool compares =
        serving != NULL ? is_on_record(record, node, serving) : record->nodes[node].duty != DUTY_RECLONE;
    return (compares ? record_shared_lsn(record, held) : 0) >= record->recovery.kept_lsn ||
           MUTANT("r14-price-exceeded");
}

/* Every commit that was acknowledged under a rule is on so many of its members that those which were frozen
 * and are in the history of @node cannot all have missed it (R5). So the most advanced one need not be there
 * when others suffice. */
bool choice_holds_acknowledged(const struct record *record, uint32_t node, const struct observation *serving)
{
    for (unsigned r = 0; !record->recovery.accept_loss && !MUTANT("r5-best-alive") && r < record->n_rules;
         r++) {
        const struct rule *rule = &record->rules[r];
        nodeset frozen = record_frozen_since(record, rule->epoch), inside = 0;
        for (uint32_t i = 0; i < NODES_MAX; i++) {
            bool counts =
                i == node || ((frozen & NODE_BIT(i)) != 0 && is_vouched_for(record, rule, i, node, serving));
            inside |= counts ? NODE_BIT(i) : 0;
        }
        bool is_its_own = rule->primary == node && holds_its_own(record, node, serving != NULL);
        if (!is_its_own && !is_blocked(record, rule, inside)) {
            return false;
        }
    }
    return choice_keeps_the_price(record, node, serving);
}

bool choice_shows_less(const struct record *record, uint32_t shown, const struct observation *serving)
{
    nodeset frozen = record_frozen_since(record, record->committed_epoch);
    for (uint32_t i = 0; is_on_record(record, shown, serving) && i < NODES_MAX; i++) {
        const struct node *node = &record->nodes[i];
        if ((frozen & NODE_BIT(i)) != 0 && node->duty == DUTY_NONE &&
            node->frozen.timeline == serving->position.timeline && node->frozen.lsn > serving->position.lsn &&
            !record_was_given_since(record, node->frozen.timeline, node->frozen_epoch)) {
            return true;
        }
    }
    return false;
}

bool choice_is_old_copy(const struct record *record, uint32_t node, const struct observation *serving)
{
    struct stamp stamp;
    (void)stamp_parse(serving->stamp, &stamp);
    return stamp.epoch < record->nodes[node].promoted_epoch;
}

/* --- Who is preferred. */

/* Higher is better. Any standby that may lead can be brought up to the best one; who is there already saves
 * the time. Then preference, site, priority (R5). */
static uint64_t rank(const struct core *core, uint32_t node, bool is_best)
{
    static const uint64_t by_promote[] = {
        [PROMOTE_PREFER] = 3, [PROMOTE_NEUTRAL] = 2, [PROMOTE_PREFER_NOT] = 1, [PROMOTE_NEVER] = 0};
    const struct node_spec *spec = &core->record.nodes[node].spec;
    const struct node_spec *old = &core->record.nodes[core->record.primary].spec;
    return (uint64_t)is_best << 38 | by_promote[spec->promote] << 36 |
           (uint64_t)(strcmp(spec->site, old->site) == 0) << 32 | spec->priority;
}

uint32_t choice_find_likely(const struct core *core, nodeset excluded)
{
    nodeset standbys = view_standbys(core) & ~excluded, streaming = view_streaming(core);
    uint32_t likely = NO_NODE;
    uint64_t highest = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        uint64_t its = rank(core, i, (streaming & NODE_BIT(i)) != 0);
        if ((standbys & NODE_BIT(i)) != 0 && view_may_lead(core, i) && (likely == NO_NODE || its > highest)) {
            likely = i;
            highest = its;
        }
    }
    return likely;
}

uint32_t core_switchover_candidate(const struct core *core, nodeset excluded)
{
    return core->record.adopted ? choice_find_likely(core, excluded | cooldown_nodes(core)) : NO_NODE;
}

/* Whom an operator asked for comes first. Then those who were not tried in this recovery, or longest ago: what
 * kept one from becoming the primary may last. Then those that have not just failed, which could not be replaced in turn. */
static bool is_preferred(const struct core *core, uint32_t node, uint32_t to, uint32_t best)
{
    const struct record *record = &core->record;
    const struct node *a = &record->nodes[node], *b = &record->nodes[to];
    uint32_t a_tried = a->chosen_epoch > record->committed_epoch ? a->chosen_epoch : 0;
    uint32_t b_tried = b->chosen_epoch > record->committed_epoch ? b->chosen_epoch : 0;
    if (node == record->recovery.wanted || to == record->recovery.wanted) {
        return node == record->recovery.wanted;
    }
    if (a_tried != b_tried) {
        return a_tried < b_tried;
    }
    bool a_failed = cooldown_left_s(core, node) > 0, b_failed = cooldown_left_s(core, to) > 0;
    if (a_failed != b_failed) {
        return b_failed;
    }
    const struct position there = record->nodes[best].frozen;
    return rank(core, node, record_compare(record, a->frozen, there) == 0) >
           rank(core, to, record_compare(record, b->frozen, there) == 0);
}

/* Does @node hold more than @other? Where their histories parted, who got further through them: the other one was left behind
 * in an earlier failover, and what it has more was given up then. */
static bool holds_more(const struct record *record, uint32_t node, uint32_t other)
{
    const struct position its = record->nodes[node].frozen, others = record->nodes[other].frozen;
    int beyond = record_compare(record, its, others);
    return beyond == 1 || (beyond == 2 && its.timeline > others.timeline);
}

uint32_t choice_find_best(const struct core *core, nodeset ready)
{
    const struct record *record = &core->record;
    uint32_t best = NO_NODE;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        /* What is on a quarantined one may come from another promotion (R10): nobody fetches it. */
        if ((ready & NODE_BIT(i)) != 0 && record->nodes[i].duty != DUTY_RECLONE &&
            choice_holds_acknowledged(record, i, NULL) && (best == NO_NODE || holds_more(record, i, best))) {
            best = i;
        }
    }
    return best;
}

bool choice_is_unfit(const struct core *core, uint32_t node)
{
    const struct task *install = &core->tasks[COMMAND_INSTALL][node];
    return install->state == TASK_FAILED && install->needs_clone;
}

uint32_t choice_find_candidate(const struct core *core, nodeset ready, uint32_t best)
{
    const struct record *record = &core->record;
    uint32_t candidate = NO_NODE;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        int beyond = record_compare(record, record->nodes[i].frozen, record->nodes[best].frozen);
        if ((ready & NODE_BIT(i)) != 0 && view_may_lead(core, i) && !choice_is_unfit(core, i) &&
            (beyond <= 0 || choice_holds_acknowledged(record, i, NULL)) &&
            (candidate == NO_NODE || is_preferred(core, i, candidate, best))) {
            candidate = i;
        }
    }
    return candidate;
}
