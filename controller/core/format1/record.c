/* Frozen copy from release 0.1.0: do not change (format1.h). */
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "controller/core/format1/record.h"

/* What each entry does to the record. Nothing here decides: an entry that does not fit the record's state was
 * made by a leader that did not know this state, and is passed over. */

void format1_record_init(struct record *record)
{
    (void)memset(record, 0, offsetof(struct record, history));
    record->n_ledger = record->n_notices = 0;
    record->primary = NO_NODE;
}

static uint32_t record_find(const struct record *record, const char *name)
{
    for (uint32_t i = 0; name[0] != '\0' && i < NODES_MAX; i++) {
        if (strcmp(record->nodes[i].spec.name, name) == 0) {
            return i;
        }
    }
    return NO_NODE;
}

static nodeset record_frozen_since(const struct record *record, uint32_t epoch)
{
    nodeset frozen = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (record->nodes[i].frozen_epoch > epoch) {
            frozen |= NODE_BIT(i);
        }
    }
    return frozen;
}

static bool is_node(const struct record *record, uint32_t node)
{
    return node < NODES_MAX && record->nodes[node].spec.name[0] != '\0';
}

/* A node that left the specification keeps its slot as long as a rule, the primary or a recovery names it. */
static void free_slots(struct record *record)
{
    nodeset named = record->primary == NO_NODE ? 0 : NODE_BIT(record->primary);
    for (unsigned i = 0; i < record->n_rules; i++) {
        named |= format1_rule_members(&record->rules[i]);
    }
    for (unsigned i = 0; i < record->n_unrevoked; i++) {
        named |= format1_rule_members(&record->unrevoked[i]) | NODE_BIT(record->unrevoked[i].primary);
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node *node = &record->nodes[i];
        if (node->leaving && (named & NODE_BIT(i)) == 0 && !record_is_recovering(record)) {
            struct node left = {.duty = node->duty,
                                .duty_epoch = node->duty_epoch,
                                .void_rule_number = node->void_rule_number};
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

static void take_spec(struct record *record, const struct spec *spec)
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
    free_slots(record);
}

static void add_timeline(struct record *record, const struct timeline *timeline)
{
    if (record->n_timelines == TIMELINES_MAX) {
        record->n_timelines--;
        (void)memmove(record->timelines, record->timelines + 1, record->n_timelines * sizeof *timeline);
    }
    record->timelines[record->n_timelines++] = *timeline;
}

/* The primary is on @number, and nobody saw where that began (R15). */
static void take_timeline(struct record *record, uint32_t number)
{
    record->timeline = number;
    add_timeline(record, &(struct timeline){.number = number,
                                            .rule_number = record->recovery.rule_number,
                                            .node = record->primary,
                                            .epoch = record->committed_epoch});
}

static bool apply_adopt(struct record *record, const struct entry *entry)
{
    if (record->adopted || !is_node(record, entry->node) || entry->epoch <= record->epoch) {
        return false;
    }
    record->adopted = true;
    record->epoch = record->committed_epoch = entry->epoch;
    record->system_identifier = entry->system_identifier;
    record->primary = entry->node;
    take_timeline(record, entry->position.timeline);
    record->rule_number = entry->rule.number;
    record->n_rules = 1;
    record->rules[0] = entry->rule;
    return true;
}

/* Lost candidates may have had this number, or one of those before it, and only the stamp tells who is on theirs (R10). */
static bool apply_timeline(struct record *record, const struct entry *entry)
{
    if (!record->adopted || record_is_unsettled(record) || entry->position.timeline <= record->timeline) {
        return false;
    }
    take_timeline(record, entry->position.timeline);
    record->least_rule_number = record->recovery.rule_number;
    /* All whom a rule names have followed. Who shows an older timeline from now on was restored, not left behind (R4, R5). */
    for (const struct rule *rule = record->rules; rule < record->rules + record->n_rules; rule++) {
        for (unsigned i = 0; i < rule->n_names; i++) {
            record->nodes[rule->names[i]].floor.timeline = record->timeline;
        }
    }
    return true;
}

/* A primary that goes on in a new epoch (R6) had its last rule from before the recovery with other names. Where one
 * standby is enough, nobody acknowledges together with any of those; and who was frozen since counts against them. */
static bool stands_alone(const struct rule *past, const struct rule *rule, uint32_t settled_epoch)
{
    return past->epoch <= settled_epoch && rule->epoch > settled_epoch && past->acks <= 1 && rule->acks <= 1;
}

/* Whatever else the primary of @rule was told before becomes one rule, and that is widened by @rule. False: it
 * was told nothing yet. */
static bool widen_past(struct rule *rules, unsigned *n_rules, const struct rule *rule, uint32_t settled_epoch)
{
    struct rule *past = NULL;
    unsigned kept = 0;
    for (unsigned i = 0; i < *n_rules; i++) {
        bool is_past = rules[i].primary == rule->primary && !stands_alone(&rules[i], rule, settled_epoch);
        if (is_past && past != NULL) {
            format1_rule_mix(past, &rules[i]);
            continue;
        }
        rules[kept] = rules[i];
        past = is_past ? &rules[kept] : past;
        kept++;
    }
    if (past != NULL) {
        format1_rule_mix(past, rule);
    }
    *n_rules = kept;
    return past != NULL;
}

/* The newest rule in force stands apart, until it is proven or there is a newer one. Then its primary has one of the past,
 * which is as wide as all that it was told. */
static void append_rule(struct record *record, const struct rule *rule)
{
    if (record->n_rules > 1) {
        const struct rule last = record->rules[--record->n_rules];
        bool is_empty = last.acks > 0 && last.n_names == 0; /* Nobody acknowledged anything under it. */
        if (!is_empty && !widen_past(record->rules, &record->n_rules, &last, record->committed_epoch)) {
            record->rules[record->n_rules++] = last;
        }
    }
    record->rule_number = rule->number;
    record->rules[record->n_rules++] = *rule;
}

/* From now on standbys may acknowledge under the newest rule, and together with those of the last one. */
static void mix_newest(struct record *record)
{
    const struct rule newest = record->rules[--record->n_rules];
    (void)widen_past(record->rules, &record->n_rules, &newest, record->committed_epoch);
    record->rules[record->n_rules++] = newest;
}

static bool apply_rule(struct record *record, const struct entry *entry)
{
    if (entry->rule.number != record->rule_number + 1) {
        return false;
    }
    append_rule(record, &entry->rule);
    mix_newest(record);
    /* Off its slot a standby may count more than once, until this rule or a later one is proven (R9). */
    if (entry->flag && record->rules[0].acks > 1) {
        record->rules[0].acks = 1;
    }
    return true;
}

static void archive(struct record *record)
{
    if (record->recovery.id == 0) {
        return;
    }
    if (record->n_history == HISTORY_MAX) {
        record->n_history--;
        (void)memmove(record->history, record->history + 1, record->n_history * sizeof record->history[0]);
    }
    record->history[record->n_history++] = record->recovery;
}

static void enter(struct record *record, enum step step, const struct entry *entry)
{
    record->recovery.step = step;
    record->recovery.step_time_ms[step] = entry->time_ms;
}

static void hook_results_drop_repairs(struct hook_result *results, unsigned *n_results, const char *node)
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

static void set_duty(struct record *record, struct node *node, enum duty duty, const char *why)
{
    node->duty = duty;
    node->duty_epoch = record->epoch;
    (void)snprintf(node->duty_why, TEXT_SIZE, "%s", why);
    if (duty != DUTY_NONE) {
        hook_results_drop_repairs(record->ledger, &record->n_ledger, node->spec.name);
    }
}

/* The new epoch's number for stamps comes with it, so that a freeze outranks every stamp before it. */
static void new_epoch(struct record *record, const struct entry *entry)
{
    record->recovery.epoch = ++record->epoch;
    record->recovery.attempts++;
    record->rule_number++;
    record->recovery.candidate = NO_NODE;
    (void)memset(record->recovery.step_time_ms, 0, sizeof record->recovery.step_time_ms);
    enter(record, STEP_BEGUN, entry);
}

static bool apply_begin(struct record *record, const struct entry *entry)
{
    /* A settled recovery whose hooks are still tried is superseded by the next one. */
    if (!is_node(record, record->primary) || record_is_unsettled(record)) {
        return false;
    }
    uint64_t id = record->recovery.id + 1;
    if (record->recovery.step == STEP_COMMITTED) {
        archive(record);
    }
    record->recovery = entry->recovery;
    record->recovery.id = id;
    record->recovery.attempts = 0;
    record->recovery.began_ms = entry->time_ms;
    record->recovery.old_primary = record->primary;
    (void)memcpy(record->recovery.old_primary_name, record->nodes[record->primary].spec.name, NAME_SIZE);
    if (entry->duty != DUTY_NONE) {
        set_duty(record, &record->nodes[record->primary], entry->duty, entry->recovery.cause);
    }
    new_epoch(record, entry);
    return true;
}

/* Standbys get names of its epoch after the promotion was recorded (R9). Where it was not, nobody acknowledges anything
 * under the rule of the candidate. */
static void empty_candidate_rule(struct record *record)
{
    enum step step = record->recovery.step;
    if ((step == STEP_CHOSEN || step == STEP_PROMOTING) && record->rules[record->n_rules - 1].acks > 0) {
        record->rules[record->n_rules - 1].n_names = 0;
    }
}

/* Is @candidate the primary of an earlier epoch, which an operator names for want of another? */
static bool is_former(const struct record *record, uint32_t candidate)
{
    const struct node *its = &record->nodes[candidate];
    return its->frozen_epoch != record->recovery.epoch && its->promoted_epoch == 0 &&
           candidate != record->recovery.old_primary;
}

static bool apply_again(struct record *record, const struct entry *entry)
{
    if (!record_is_unsettled(record)) {
        return false;
    }
    empty_candidate_rule(record);
    /* No freeze has held its timeline against its stamp, and the one that came with its rule would count on any: in a backup
     * of it, too (R10). */
    const uint32_t candidate = record->recovery.candidate;
    if (candidate != NO_NODE && (is_former(record, candidate) || record_is_forced(record, candidate))) {
        record->nodes[candidate].void_rule_number = record->recovery.rule_number;
    }
    record->recovery.wanted = entry->node;
    record->recovery.rolled_back = entry->flag;
    /* The price was stated for what could be lost then, not for what is acknowledged since (R14). */
    if (record->recovery.accept_loss || entry->recovery.accept_loss) {
        record->recovery.kept_lsn = entry->recovery.kept_lsn;
    }
    record->recovery.accept_loss = entry->recovery.accept_loss;
    if (entry->recovery.accept_loss) {
        (void)snprintf(record->recovery.loss, TEXT_SIZE, "%s", entry->recovery.loss);
        (void)snprintf(record->recovery.operator_name, OPERATOR_SIZE, "%s", entry->recovery.operator_name);
    }
    (void)snprintf(record->recovery.again, TEXT_SIZE, "%s", entry->text);
    if (candidate != NO_NODE && entry->duty != DUTY_NONE) {
        set_duty(record, &record->nodes[candidate], entry->duty, entry->text);
        record->nodes[candidate].frozen_epoch = 0; /* It is not what was frozen. */
    } else if (candidate != NO_NODE &&
               (is_former(record, candidate) || record->nodes[candidate].duty == DUTY_RECLONE)) {
        /* Whatever timeline it is on, it has a new stamp there. So a clone from before does not do. */
        set_duty(record, &record->nodes[candidate], DUTY_RECLONE,
                 "was chosen with a history of its own, and did not go on (R10)");
    }
    new_epoch(record, entry);
    return true;
}

static bool apply_frozen(struct record *record, const struct entry *entry)
{
    struct recovery *recovery = &record->recovery;
    if (!is_node(record, entry->node)) {
        return false;
    }
    struct node *node = &record->nodes[entry->node];
    node->frozen_epoch = recovery->epoch;
    node->frozen = entry->position;
    /* An operator may have named one that holds less than it did. Until its promotion that is held against it (R4, R14). */
    node->floor = entry->position.timeline != 0 ? entry->position : node->floor;
    for (struct timeline *it = record->timelines; it < record->timelines + record->n_timelines; it++) {
        it->disowned |= it->node == entry->node && it->number > entry->position.timeline;
    }
    /* For `history`: one line a node, the last of its freezes. */
    unsigned i = 0;
    while (i < recovery->n_frozen && strcmp(recovery->frozen[i].node, node->spec.name) != 0) {
        i++;
    }
    if (i < NODES_MAX) {
        recovery->n_frozen = i == recovery->n_frozen ? i + 1 : recovery->n_frozen;
        recovery->frozen[i] = (struct frozen){.epoch = recovery->epoch, .position = entry->position};
        (void)memcpy(recovery->frozen[i].node, node->spec.name, NAME_SIZE);
    }
    return true;
}

static bool apply_chosen(struct record *record, const struct entry *entry)
{
    if (!is_node(record, entry->node) || entry->rule.number != record->rule_number + 1) {
        return false;
    }
    append_rule(record, &entry->rule);
    record->nodes[entry->node].chosen_epoch = record->epoch;
    record->recovery.candidate = entry->node;
    record->recovery.rule_number = entry->rule.number;
    (void)snprintf(record->recovery.candidate_name, NAME_SIZE, "%s", record->nodes[entry->node].spec.name);
    enter(record, STEP_CHOSEN, entry);
    return true;
}

/* Were several candidates promoted and never settled? Then a timeline's number does not tell which of them made it (R10). */
static bool are_numbers_void(const struct record *record)
{
    unsigned promotions = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        promotions += record->nodes[i].promoted_epoch != 0;
    }
    return promotions > 1;
}

/* Nor does the stamp of a server that was out of reach, or had been told to follow one candidate, and fetched WAL from
 * another one; or of a backup that somebody restores. From now on all that lead to a timeline of this
 * recovery are too old; and all others, where one of its candidates had a history of its own, with older numbers. */
static void void_stamps(struct record *record)
{
    if (record->least_rule_number > record->rules[0].number) {
        record->least_rule_number = record->recovery.rule_number;
    }
    for (unsigned i = 0; i < record->n_timelines; i++) {
        struct timeline *timeline = &record->timelines[i];
        timeline->rule_number =
            timeline->epoch > record->committed_epoch ? record->recovery.rule_number : timeline->rule_number;
    }
}

/* Frozen on a timeline that the candidate is not on: that of a promotion which is given up now. The candidate
 * may get the same number (R10); the old primary too, should somebody restart it as a standby before it is settled. */
static bool is_left_behind(const struct record *record, const struct node *node, const struct node *candidate)
{
    if (node->frozen_epoch <= record->committed_epoch) {
        return false;
    }
    bool goes_back =
        candidate == &record->nodes[record->primary] && candidate->frozen_epoch != record->recovery.epoch;
    return (are_numbers_void(record) && node->frozen.timeline != record->timeline) ||
           (goes_back && node->frozen.timeline > record->timeline) ||
           (candidate->frozen_epoch == record->recovery.epoch &&
            !format1_record_contains(record, candidate->frozen.timeline, node->frozen));
}

/* The candidate is on a history of its own: what numbers say of the others means nothing (R10). Nor of a server that is not
 * specified now, or a backup, on whichever timeline: that history may have some that nobody recorded. */
static void quarantine_others(struct record *record, const char *why)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (i != record->recovery.candidate && is_node(record, i)) {
            set_duty(record, &record->nodes[i], DUTY_RECLONE, why);
        }
    }
    record->least_rule_number = record->recovery.rule_number;
}

/* Did another candidate begin a timeline later that got the number of one of @candidate's own? Then the stamp of a server
 * does not tell which of the two it is on. */
static bool is_number_taken(const struct record *record, uint32_t candidate)
{
    bool is_taken = false;
    for (unsigned i = 0; i < record->n_timelines; i++) {
        const struct timeline *timeline = &record->timelines[i];
        is_taken |= timeline->node == candidate && timeline->epoch > record->committed_epoch &&
                    !format1_record_is_its_own(record, candidate, timeline->number);
    }
    return is_taken;
}

/* Why the history of @candidate is one of its own, so that what numbers say of the others means nothing (R10);
 * NULL: they may follow it. */
static const char *why_apart(const struct record *record, uint32_t candidate)
{
    const struct node *its = &record->nodes[candidate];
    bool was_frozen_now = its->frozen_epoch == record->recovery.epoch;
    /* In quarantine since an earlier recovery, or changed by somebody (apply_again()), or on a timeline that compares with no
     * other. It goes on since nobody else can, or is forced to: the others may be on a timeline of the same number. */
    bool was_given_up = its->duty == DUTY_RECLONE && (its->promoted_epoch <= record->committed_epoch ||
                                                      its->frozen_epoch == 0 || its->frozen.timeline == 0);
    if (was_given_up || is_former(record, candidate)) {
        return "the primary is one that had been given up (R10)";
    }
    /* It lacks a whole timeline, on which nothing was acknowledged, or an operator forces it, and gets that number. */
    bool lacks_timeline = was_frozen_now && its->frozen.timeline < record->timeline;
    if (lacks_timeline || is_number_taken(record, candidate)) {
        return "two primaries had a timeline of the same number (R10)";
    }
    return NULL;
}

/* R14: what the candidate holds is all that is left of the commits under every rule of others, and a later choice has to hold
 * that much. Those that could not be blocked are chased. Until its promotion the old rules stand: should it fail before,
 * the next one is chosen as if nobody had accepted anything. */
static void accept_loss(struct record *record)
{
    const uint32_t candidate = record->recovery.candidate;
    record->nodes[candidate].floor = record->nodes[candidate].frozen;
    for (unsigned i = 0; i < record->n_rules; i++) {
        struct rule *rule = &record->rules[i];
        if (rule->primary == candidate) {
            continue;
        }
        if (!format1_rule_is_blocked(rule, record_frozen_since(record, rule->epoch)) &&
            !widen_past(record->unrevoked, &record->n_unrevoked, rule, 0)) {
            record->unrevoked[record->n_unrevoked++] = *rule;
        }
        rule->acks = rule->n_names = 1;
        rule->names[0] = candidate;
    }
}

static bool apply_promoting(struct record *record, const struct entry *entry)
{
    uint32_t candidate = record->recovery.candidate;
    const char *apart = why_apart(record, candidate);
    if (record->recovery.accept_loss) {
        accept_loss(record);
    }
    if (are_numbers_void(record)) {
        void_stamps(record);
    }
    set_duty(record, &record->nodes[candidate], DUTY_NONE, "");
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node *node = &record->nodes[i];
        if (i == candidate) {
            continue;
        }
        if (is_left_behind(record, node, &record->nodes[candidate])) {
            set_duty(record, node, DUTY_RECLONE, "followed a primary that was never settled (R10)");
        } else if (node->promoted_epoch != 0) {
            set_duty(record, node, DUTY_RECLONE,
                     "promoted earlier in this recovery, but never settled (R10)");
        } else if (i == record->recovery.old_primary && node->duty == DUTY_NONE) {
            set_duty(record, node, DUTY_REJOIN, "was the primary before");
        }
    }
    if (apart != NULL) {
        quarantine_others(record, apart);
    }
    record->nodes[candidate].promoted_epoch = record->recovery.epoch;
    enter(record, STEP_PROMOTING, entry);
    return true;
}

/* The numbers of timelines outside the history of the new primary are free for the next promotion, which may never be recorded:
 * its own, too, should somebody restart it as a standby. Who is still on one of them has to be told by its stamp (R10). */
static void free_numbers(struct record *record)
{
    for (unsigned i = 0; i < record->n_timelines; i++) {
        struct timeline *timeline = &record->timelines[i];
        if (!format1_record_contains(record, record->recovery.timeline,
                                     (struct position){timeline->number, 0})) {
            timeline->rule_number = record->recovery.rule_number;
        }
    }
}

/* Did a promotion that is on record lead @candidate onto timeline @parent? An old primary that goes on was not frozen, so
 * nobody saw where it stood: restarted as a standby, it may have made the number of a lost candidate's timeline once more. */
static bool is_parent_recorded(const struct record *record, uint32_t candidate, uint32_t parent)
{
    return (parent <= record->timeline ||
            format1_record_was_given_since(record, parent, record->committed_epoch + 1)) &&
           !format1_record_was_given_anew(record, candidate, parent);
}

static bool apply_promoted(struct record *record, const struct entry *entry)
{
    mix_newest(record);
    record->recovery.timeline = entry->position.timeline;
    record->recovery.switch_lsn = entry->position.lsn;
    /* Who was out of recovery already (R6) keeps its timeline. Where that number may have been given to another promotion too, before
     * or since, it begins anew. */
    uint32_t candidate = record->recovery.candidate;
    bool was_standby = record->nodes[candidate].frozen_epoch == record->recovery.epoch;
    bool is_new = was_standby || !format1_record_is_its_own(record, candidate, entry->position.timeline);
    if (entry->flag) {
        quarantine_others(record, "somebody had changed the primary before it was promoted (R10)");
    } else if (is_new && !is_parent_recorded(record, candidate, entry->parent)) {
        /* Who is on that number, and out of reach now, may have come by another one. */
        quarantine_others(record, "the primary's history has a promotion that nobody recorded (R10)");
    }
    /* In a history of its own the parent's number may mean another timeline than it does here. That may have been found in an
     * earlier epoch of this recovery, and whoever was cloned since has the same history. */
    uint32_t parent = record->least_rule_number > record->committed_rule_number ? 0 : entry->parent;
    if (is_new) {
        add_timeline(record, &(struct timeline){.number = entry->position.timeline,
                                                .parent = parent,
                                                .switch_lsn = entry->position.lsn,
                                                .rule_number = record->recovery.rule_number,
                                                .node = candidate,
                                                .epoch = record->recovery.epoch});
    }
    free_numbers(record);
    enter(record, STEP_PROMOTED, entry);
    return true;
}

/* Timelines outside the history of the settled primary are given up for good. It is not held against a repaired standby
 * that it had got onto one (R4): all that was acknowledged is with those who flushed the marker. */
static void settle(struct record *record, const struct entry *entry)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node *node = &record->nodes[i];
        bool needed_repair = node->duty != DUTY_NONE || node->duty_epoch > record->committed_epoch ||
                             !format1_record_contains(record, record->recovery.timeline, node->floor);
        if (i != record->recovery.candidate && needed_repair) {
            node->floor = (struct position){0, 0};
        }
    }
    record->primary = record->recovery.candidate;
    record->committed_epoch = record->recovery.epoch;
    record->committed_rule_number = record->recovery.rule_number;
    record->timeline = record->recovery.timeline;
    record->nodes[record->primary].promoted_epoch = 0;
    enter(record, STEP_COMMITTED, entry);
}

/* The newest rule alone is in force from now on. In a recovery this is what settles the new primary. */
static bool apply_proven(struct record *record, const struct entry *entry)
{
    if (record->n_rules == 0 || record->rules[record->n_rules - 1].number != entry->rule.number) {
        return false;
    }
    record->rules[0] = record->rules[record->n_rules - 1];
    record->n_rules = 1;
    if (record->recovery.step == STEP_PROMOTED) {
        settle(record, entry);
    }
    for (unsigned i = 0; i < entry->n_frozen; i++) {
        uint32_t slot = record_find(record, entry->frozen[i].node);
        if (slot != NO_NODE) {
            record->nodes[slot].floor = entry->frozen[i].position;
        }
    }
    free_slots(record);
    return true;
}

static bool apply_closed(struct record *record, const struct entry *entry)
{
    enter(record, STEP_CLOSED, entry);
    archive(record);
    free_slots(record);
    return true;
}

static bool apply_hooks(struct record *record, const struct entry *entry)
{
    for (unsigned i = 0; i < entry->n_hooks; i++) {
        const struct hook_result *result = &entry->hooks[i];
        unsigned at = 0;
        while (at < record->n_ledger &&
               (strcmp(record->ledger[at].name, result->name) != 0 ||
                record->ledger[at].event != result->event || record->ledger[at].epoch != result->epoch ||
                strcmp(record->ledger[at].node, result->node) != 0)) {
            at++;
        }
        if (at == LEDGER_MAX) { /* Full: the oldest goes. */
            at--;
            (void)memmove(record->ledger, record->ledger + 1, at * sizeof record->ledger[0]);
            record->n_ledger = at;
        }
        uint32_t attempts = at == record->n_ledger ? 0 : record->ledger[at].attempts;
        record->n_ledger = at == record->n_ledger ? at + 1 : record->n_ledger;
        record->ledger[at] = *result;
        record->ledger[at].attempts = attempts + 1;
    }
    return true;
}

static bool apply_chased(struct record *record, const struct entry *entry)
{
    for (unsigned i = 0; i < record->n_unrevoked; i++) {
        if (record->unrevoked[i].number == entry->rule.number) {
            record->n_unrevoked--;
            (void)memmove(record->unrevoked + i, record->unrevoked + i + 1,
                          (record->n_unrevoked - i) * sizeof record->unrevoked[0]);
            return true;
        }
    }
    return false;
}

static bool apply_to_node(struct record *record, const struct entry *entry)
{
    if (!is_node(record, entry->node)) {
        return false;
    }
    struct node *node = &record->nodes[entry->node];
    if (entry->kind == ENTRY_DUTY) {
        set_duty(record, node, entry->duty, entry->text);
        node->promoted_epoch = entry->duty == DUTY_NONE ? 0 : node->promoted_epoch; /* Cloned anew. */
        record->rule_number =
            entry->rule.number > record->rule_number ? entry->rule.number : record->rule_number;
    } else if (entry->kind == ENTRY_DRAIN) {
        node->drained = entry->flag;
    } else {
        node->fenced = entry->flag;
    }
    return true;
}

static bool apply(struct record *record, const struct entry *entry)
{
    enum step step = record->recovery.step;
    if (format1_nodeset_count(format1_rule_members(&entry->rule)) != entry->rule.n_names) {
        return false; /* No leader names a standby twice, and rules that are mixed have no room for that. */
    }
    switch (entry->kind) {
    case ENTRY_SPEC: take_spec(record, &entry->spec); return true;
    case ENTRY_ADOPT: return apply_adopt(record, entry);
    case ENTRY_TIMELINE: return apply_timeline(record, entry);
    case ENTRY_RULE: return apply_rule(record, entry);
    case ENTRY_PROVEN: return apply_proven(record, entry);
    case ENTRY_BEGIN: return apply_begin(record, entry);
    case ENTRY_AGAIN: return apply_again(record, entry);
    case ENTRY_FROZEN: return (step == STEP_BEGUN || step == STEP_REVOKED) && apply_frozen(record, entry);
    case ENTRY_REVOKED:
        if (step != STEP_BEGUN) {
            return false;
        }
        (void)snprintf(record->recovery.arithmetic, TEXT_SIZE, "%s", entry->text);
        enter(record, STEP_REVOKED, entry);
        return true;
    case ENTRY_CHOSEN: return (step == STEP_BEGUN || step == STEP_REVOKED) && apply_chosen(record, entry);
    case ENTRY_PROMOTING: return step == STEP_CHOSEN && apply_promoting(record, entry);
    case ENTRY_PROMOTED: return step == STEP_PROMOTING && apply_promoted(record, entry);
    case ENTRY_CLOSED: return step == STEP_COMMITTED && apply_closed(record, entry);
    case ENTRY_DUTY:
    case ENTRY_DRAIN:
    case ENTRY_FENCE: return apply_to_node(record, entry);
    case ENTRY_HOOKS: return apply_hooks(record, entry);
    case ENTRY_PAUSE:
        record->paused = true;
        record->pause_for_ms = entry->duration_ms;
        (void)snprintf(record->pause_reason, TEXT_SIZE, "%s", entry->text);
        return true;
    case ENTRY_RESUME: record->paused = false; return true;
    case ENTRY_CHASED: return apply_chased(record, entry);
    case ENTRY_RELEASED: record->released = true; return true;
    case ENTRY_FORGET: record->forgotten = true; return true;
    case ENTRY_NONE:
    case ENTRY_KIND_NR: break;
    }
    return false;
}

/* What is acknowledged meanwhile may be on the primary alone (R13). */
static void note_shortage(struct record *record, const struct entry *entry)
{
    const struct rule *newest = record_newest_rule(record);
    bool is_short = newest != NULL && newest->acks < record->settings.acks;
    record->short_since_ms = !is_short                     ? 0
                             : record->short_since_ms != 0 ? record->short_since_ms
                                                           : entry->time_ms;
}

bool format1_record_apply(struct record *record, const struct entry *entry)
{
    const struct rule *newest = record_newest_rule(record);
    uint32_t acks = newest == NULL ? entry->rule.acks : newest->acks;
    if (entry->version != record->version || !apply(record, entry)) {
        return false;
    }
    record->version++;
    format1_notices_add(record, entry, acks);
    note_shortage(record, entry);
    return true;
}
