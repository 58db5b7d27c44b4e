#include <string.h>

#include "controller/core/recovery.h"

/* Who may become the primary (R5), and who of those is preferred. Questions only: the rows that ask them, and act on the
 * answers, are in selection.c. */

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

/* Is @node, out of recovery, the server that writes the recorded timeline which it shows (R10)? */
static bool is_on_record(const struct record *record, uint32_t node, const struct observation *serving)
{
    const struct node *it = &record->nodes[node];
    return record_is_its_own(record, node, serving->position.timeline) &&
           (it->promoted_epoch > record->committed_epoch || it->duty != DUTY_RECLONE);
}

struct position choice_known_position(const struct record *record, uint32_t node,
                                      const struct observation *serving)
{
    const struct node *it = &record->nodes[node];
    if (serving != NULL && is_on_record(record, node, serving)) {
        return (struct position){serving->position.timeline, UINT64_MAX};
    }
    /* A candidate went on from its last freeze. A forced choice does not check that, so it must not rely on it. */
    bool freeze_counts =
        serving == NULL || (it->promoted_epoch > record->committed_epoch && !record->recovery.accept_loss);
    return freeze_counts && it->frozen_epoch > record->committed_epoch ? it->frozen : (struct position){0, 0};
}

/* Does a server at @known hold all that the frozen standby @other may have acknowledged under @rule? */
static bool is_vouched_for(const struct record *record, const struct rule *rule, uint32_t other,
                           struct position known)
{
    const struct position heard = record->nodes[other].frozen;
    return (rule->is_sealed && !position_is_before(known, rule->seal)) ||
           ((heard.timeline != 0 || MUTANT("r5-unknown-vouches")) && !position_is_before(known, heard));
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
    const struct position known = choice_known_position(record, node, serving);
    /* Otherwise it may have written anything since, or be another server, and does not vouch for itself. */
    const bool is_whole = serving == NULL || is_on_record(record, node, serving);
    if (!record->recovery.accept_loss &&
        (known.timeline == 0 || (record->needs_force && !MUTANT("r14-truncation-forgotten")))) {
        return false;
    }
    for (unsigned r = 0; !record->recovery.accept_loss && !MUTANT("r5-best-alive") && r < record->n_rules;
         r++) {
        const struct rule *rule = &record->rules[r];
        nodeset frozen = record_frozen_since(record, rule->epoch), inside = 0;
        for (uint32_t i = 0; i < NODES_MAX; i++) {
            bool counts = (i == node && is_whole) ||
                          ((frozen & NODE_BIT(i)) != 0 && is_vouched_for(record, rule, i, known));
            inside |= counts ? NODE_BIT(i) : 0;
        }
        bool is_its_own = rule->primary == node && is_whole && holds_its_own(record, node, serving != NULL);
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
            node->frozen.timeline == serving->position.timeline && node->frozen.lsn > serving->position.lsn) {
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

nodeset choice_local_nodes(const struct record *record)
{
    return record->settings.commit_site == COMMIT_SITE_OTHER ? ~record_sync_pool(record, record->primary) : 0;
}

bool choice_is_close_behind(const struct record *record, uint32_t node, uint32_t best)
{
    const struct position held = record->nodes[node].frozen, there = record->nodes[best].frozen;
    return (choice_local_nodes(record) & NODE_BIT(node)) != 0 && record_compare(record, held, there) == -1 &&
           there.lsn - held.lsn <= record->settings.max_lag_bytes;
}

/* The logical failover slots that would survive its promotion. */
static uint32_t count_ready_slots(const struct core *core, uint32_t node)
{
    const struct seen *seen = view_latest(core, node);
    return seen != NULL && core->record.settings.slots_mode != SLOTS_OFF ? seen->observation.synced_slots : 0;
}

/* The nodes that would have too few of @followers in other sites, if commits are to wait for those. */
static nodeset find_misplaced(const struct core *core, nodeset followers)
{
    nodeset misplaced = 0;
    for (uint32_t i = 0; core->record.settings.commit_site == COMMIT_SITE_OTHER && i < core->n_slots; i++) {
        misplaced |= view_has_enough(core, i, followers) ? 0 : NODE_BIT(i);
    }
    return misplaced;
}

static uint32_t find_likely(const struct core *core, nodeset excluded)
{
    nodeset standbys = view_standbys(core) & ~excluded, streaming = view_streaming(core);
    uint32_t likely = NO_NODE;
    uint64_t highest = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        bool streams = (streaming & NODE_BIT(i)) != 0;
        uint64_t its = (uint64_t)(streams ? count_ready_slots(core, i) : 0) << 40 | rank(core, i, streams);
        if ((standbys & NODE_BIT(i)) != 0 && view_may_lead(core, i) && (likely == NO_NODE || its > highest)) {
            likely = i;
            highest = its;
        }
    }
    return likely;
}

uint32_t choice_find_successor(const struct core *core, nodeset excluded, nodeset followers)
{
    const nodeset unfit = fitness_unfit(core), misplaced = find_misplaced(core, followers);
    const nodeset failed = cooldown_nodes(core);
    nodeset wrong = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        wrong |= core->fitness[i].host.is_wrong ? NODE_BIT(i) : 0;
    }
    const nodeset avoided[] = {
        unfit | misplaced | failed, unfit | misplaced, unfit | failed, unfit, wrong | misplaced, wrong, misplaced, 0};
    uint32_t found = NO_NODE;
    for (size_t i = 0; found == NO_NODE && i < sizeof avoided / sizeof avoided[0]; i++) {
        found = find_likely(core, excluded | avoided[i]);
    }
    return found;
}

uint32_t core_switchover_candidate(const struct core *core, nodeset excluded)
{
    if (!core->record.adopted) {
        return NO_NODE;
    }
    const nodeset followers = (view_standbys(core) | NODE_BIT(core->record.primary)) & ~core->stopping;
    return choice_find_successor(core, excluded | core->stopping, followers);
}

/* Failover slots count only on a standby that could be promoted as it is, or that is to fetch the rest anyway. So no
 * failover waits for their sake. */
static uint32_t count_safe_slots(const struct core *core, uint32_t node, uint32_t best)
{
    uint32_t count = count_ready_slots(core, node);
    return count > 0 && (best == NO_NODE || choice_holds_acknowledged(&core->record, node, NULL) ||
                         choice_is_close_behind(&core->record, node, best) || MUTANT("r5-slots-first"))
               ? count
               : 0;
}

static bool counts_as_best(const struct record *record, uint32_t node, uint32_t best)
{
    return best == NO_NODE ||
           record_compare(record, record->nodes[node].frozen, record->nodes[best].frozen) == 0 ||
           choice_is_close_behind(record, node, best);
}

/* Whom an operator asked for comes first. Then those who were not tried in this recovery, or longest ago: what
 * kept one from becoming the primary may last. Then those that stay up, are fit, have standbys in other sites, and have
 * not just failed. A switchover whose target begins to stop takes another standby. With @best NO_NODE, positions do not count. */
static bool is_preferred(const struct core *core, uint32_t node, uint32_t to, uint32_t best)
{
    const struct record *record = &core->record;
    const struct node *a = &record->nodes[node], *b = &record->nodes[to];
    uint32_t a_tried = a->chosen_epoch > record->committed_epoch ? a->chosen_epoch : 0;
    uint32_t b_tried = b->chosen_epoch > record->committed_epoch ? b->chosen_epoch : 0;
    bool a_stops = (core->stopping & NODE_BIT(node)) != 0, b_stops = (core->stopping & NODE_BIT(to)) != 0;
    if (a_stops != b_stops && recovery_is_planned(core)) {
        return b_stops;
    }
    if (node == record->recovery.wanted || to == record->recovery.wanted) {
        return node == record->recovery.wanted;
    }
    if (a_tried != b_tried) {
        return a_tried < b_tried;
    }
    if (a_stops != b_stops) {
        return b_stops;
    }
    if (core->fitness[node].host.is_wrong != core->fitness[to].host.is_wrong) {
        return core->fitness[to].host.is_wrong;
    }
    const nodeset unfit = fitness_unfit(core) & (NODE_BIT(node) | NODE_BIT(to));
    if (nodeset_count(unfit) == 1) {
        return unfit == NODE_BIT(to);
    }
    const nodeset followers =
        (view_standbys(core) | (recovery_is_planned(core) ? NODE_BIT(record->primary) : 0)) & ~core->stopping;
    const nodeset misplaced = find_misplaced(core, followers) & (NODE_BIT(node) | NODE_BIT(to));
    if (nodeset_count(misplaced) == 1) {
        return misplaced == NODE_BIT(to);
    }
    bool a_failed = cooldown_left_s(core, node) > 0, b_failed = cooldown_left_s(core, to) > 0;
    if (a_failed != b_failed) {
        return b_failed;
    }
    uint32_t a_slots = count_safe_slots(core, node, best), b_slots = count_safe_slots(core, to, best);
    if (a_slots != b_slots) {
        return a_slots > b_slots;
    }
    return rank(core, node, counts_as_best(record, node, best)) >
           rank(core, to, counts_as_best(record, to, best));
}

bool choice_outranks(const struct core *core, uint32_t node, uint32_t other)
{
    return is_preferred(core, node, other, NO_NODE);
}

uint32_t choice_find_best(const struct core *core, nodeset ready)
{
    const struct record *record = &core->record;
    uint32_t best = NO_NODE;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        /* What is on a quarantined one may come from another promotion (R10): nobody fetches it. */
        if ((ready & NODE_BIT(i)) != 0 && record->nodes[i].duty != DUTY_RECLONE &&
            choice_holds_acknowledged(record, i, NULL) &&
            (best == NO_NODE || position_is_before(record->nodes[best].frozen, record->nodes[i].frozen))) {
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
