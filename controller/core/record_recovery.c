#include <stdio.h>
#include <string.h>

#include "controller/core/apply.h"

/* What the entries of a failover or switchover do to the record, in the order of their steps. */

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

/* R17: no node counts any more, and only force chooses the next primary. The history stays until that choice, because
 * a standby whose stamp is refused cannot be frozen (R10). */
static void begin_restore(struct record *record, const struct entry *entry)
{
    struct recovery *recovery = &record->recovery;
    recovery->restores = true;
    recovery->upgrades = entry->recovery.upgrades;
    recovery->restarts = false;
    recovery->timeline = 0;
    (void)memcpy(recovery->cause, entry->recovery.cause, TEXT_SIZE);
    record->system_identifier = entry->system_identifier;
    record->paused = false;
    record->needs_force |= !MUTANT("r17-old-candidate-returns");
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node *node = &record->nodes[i];
        if (!record_has_node(record, i) || MUTANT("r17-no-quarantine")) {
            continue;
        }
        const bool is_restored = i == recovery->wanted;
        record_set_duty(record, node, DUTY_RECLONE,
                        is_restored          ? "it holds the restored data, and is not the primary yet"
                        : recovery->upgrades ? DUTY_WHY_UPGRADED
                                             : DUTY_WHY_RESTORED);
        node->may_discard = true;
        node->restored_epoch = is_restored ? 0 : record->epoch;
        node->is_kept = recovery->upgrades && node->drained && !is_restored;
        if (is_restored && !MUTANT("r17-same-timeline")) { /* Its new timeline may have that number. */
            node->promoted_epoch = 0;
        }
    }
}

/* Does the restore go on in the new epoch? Only an operator who names another node gives it up (R17). */
static bool keeps_restoring(const struct record *record, const struct entry *entry)
{
    return record_is_restoring(record) && !entry->recovery.restores &&
           (!entry->recovery.accept_loss || entry->node == record->recovery.wanted) &&
           !MUTANT("r17-restore-forgotten");
}

bool apply_begin(struct record *record, const struct entry *entry)
{
    /* A settled recovery whose hooks are still tried is superseded by the next one. */
    if (!record_has_node(record, record->primary) || record_is_unsettled(record)) {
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
        record_set_duty(record, &record->nodes[record->primary], entry->duty, entry->recovery.cause);
    }
    if (entry->schedule.at_ms != 0 && !MUTANT("r1-schedule-outlives-its-run")) {
        record->schedule = (struct scheduled_switchover){.at_ms = 0};
    }
    new_epoch(record, entry);
    if (entry->recovery.restores) {
        begin_restore(record, entry);
    }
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

bool apply_again(struct record *record, const struct entry *entry)
{
    if (!record_is_unsettled(record)) {
        return false;
    }
    empty_candidate_rule(record);
    if (keeps_restoring(record, entry)) {
        (void)snprintf(record->recovery.again, TEXT_SIZE, "%s", entry->text);
        new_epoch(record, entry);
        return true;
    }
    record->recovery.restores &= !record_is_restoring(record);
    record->recovery.wanted = entry->node;
    record->recovery.rolled_back = entry->flag;
    record->recovery.restarts &= record->recovery.attempts > 1 || entry->recovery.restarts;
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
    const uint32_t candidate = record->recovery.candidate;
    if (candidate != NO_NODE && entry->duty != DUTY_NONE) {
        record_set_duty(record, &record->nodes[candidate], entry->duty, entry->text);
        record->nodes[candidate].frozen.timeline = 0; /* It is not what was frozen. */
    }
    new_epoch(record, entry);
    if (entry->recovery.restores) {
        begin_restore(record, entry);
    }
    return true;
}

bool apply_frozen(struct record *record, const struct entry *entry)
{
    struct recovery *recovery = &record->recovery;
    if (!record_has_node(record, entry->node)) {
        return false;
    }
    struct node *node = &record->nodes[entry->node];
    node->frozen_epoch = recovery->epoch;
    node->frozen = entry->position;
    /* An operator may have named one that holds less than it did. Until its promotion that is held against it (R4, R14). */
    node->floor = entry->position.timeline != 0 ? entry->position : node->floor;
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

bool apply_revoked(struct record *record, const struct entry *entry)
{
    (void)snprintf(record->recovery.arithmetic, TEXT_SIZE, "%s", entry->text);
    record->recovery.is_asynchronous |= entry->flag;
    enter(record, STEP_REVOKED, entry);
    return true;
}

bool apply_chosen(struct record *record, const struct entry *entry)
{
    if (!record_has_node(record, entry->node) || entry->rule.number != record->rule_number + 1) {
        return false;
    }
    rules_append(record, &entry->rule);
    /* A forced choice seals at its promotion. Until then the removed timelines may hold acknowledged commits (R14). */
    record->needs_force |= record->recovery.accept_loss && record_knows(record, entry->position.timeline + 1);
    /* Once the restored timeline is recorded, a node with an unknown position may hold the old data (R17). */
    record->recovery.restores &=
        record_is_restoring(record) || entry->position.timeline != 0 || MUTANT("r17-old-data-passes");
    history_truncate(record, entry->position.timeline);
    record->chosen_at = entry->position;
    record->chosen_rule_number = entry->rule.number;
    if (!record->recovery.accept_loss || MUTANT("r14-sealed-at-choice")) {
        rules_seal(record);
    }
    record->nodes[entry->node].chosen_epoch = record->epoch;
    record->recovery.candidate = entry->node;
    record->recovery.rule_number = entry->rule.number;
    (void)snprintf(record->recovery.candidate_name, NAME_SIZE, "%s", record->nodes[entry->node].spec.name);
    enter(record, STEP_CHOSEN, entry);
    return true;
}

/* R14: what the candidate holds is all that is left of the commits under every rule of others, and a later choice has to hold
 * that much. Those that could not be blocked are chased. Until its promotion the old rules stand: should it fail before,
 * the next one is chosen as if nobody had accepted anything. */
static void accept_loss(struct record *record)
{
    const uint32_t candidate = record->recovery.candidate;
    record->needs_force = false;
    rules_seal(record);
    if (record->nodes[candidate].frozen_epoch == record->epoch) {
        record->nodes[candidate].floor = record->nodes[candidate].frozen;
    }
    for (unsigned i = 0; i < record->n_rules; i++) {
        struct rule *rule = &record->rules[i];
        if (rule->primary == candidate) {
            continue;
        }
        if (!rule_is_blocked(rule, record_frozen_since(record, rule->epoch)) &&
            !MUTANT("r14-unrevoked-forgotten") &&
            !rules_widen_past(record->unrevoked, &record->n_unrevoked, rule, 0)) {
            record->unrevoked[record->n_unrevoked++] = *rule;
        }
        rule->acks = rule->n_names = 1;
        rule->names[0] = candidate;
    }
}

bool apply_promoting(struct record *record, const struct entry *entry)
{
    uint32_t candidate = record->recovery.candidate;
    if (record->recovery.accept_loss) {
        accept_loss(record);
    }
    record_set_duty(record, &record->nodes[candidate], DUTY_NONE, "");
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node *node = &record->nodes[i];
        if (i == candidate) {
            continue;
        }
        /* Its promotion may still finish, on the timeline number that this one gets (R10). */
        if (node->promoted_epoch != 0 && !MUTANT("r10-candidate-forgiven")) {
            record_set_duty(record, node, DUTY_RECLONE, "it was promoted, and that promotion was abandoned");
        } else if (i == record->recovery.old_primary && node->duty == DUTY_NONE) {
            record_set_duty(record, node, DUTY_REJOIN, "it was the primary before");
        }
    }
    record->nodes[candidate].promoted_epoch = record->recovery.epoch;
    enter(record, STEP_PROMOTING, entry);
    return true;
}

bool apply_promoted(struct record *record, const struct entry *entry)
{
    rules_mix_newest(record);
    record->recovery.timeline = entry->position.timeline;
    record->recovery.switch_lsn = entry->position.lsn;
    /* A node that was out of recovery already may keep its timeline (R6). */
    if (entry->flag || !record_is_its_own(record, record->recovery.candidate, entry->position.timeline)) {
        /* Unless it left the last timeline where it was frozen, it is not the server that was chosen. */
        bool is_next = record_knows(record, entry->parent) && !record_knows(record, entry->parent + 1);
        if ((entry->flag || !is_next) && !MUTANT("r10-any-parent")) {
            history_truncate(record, 0);
        }
        history_append_promotion(record, entry->parent);
    }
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
                             !record_contains(record, record->recovery.timeline, node->floor);
        if (i != record->recovery.candidate && needed_repair) {
            node->floor = (struct position){0, 0};
        }
    }
    /* From here on the flag states the outcome: a rollback can end on another node, and a later attempt on the old one. */
    record->recovery.rolled_back = record->recovery.kind == RECOVERY_SWITCHOVER &&
                                   !record->recovery.restores &&
                                   record->recovery.candidate == record->recovery.old_primary;
    if (schedule_is_pending(&record->schedule) && record->recovery.candidate != record->primary) {
        (void)snprintf(record->schedule.failure, TEXT_SIZE, "%s became the primary in the meantime",
                       record->recovery.candidate_name);
    }
    record->primary = record->recovery.candidate;
    record->committed_epoch = record->recovery.epoch;
    record->timeline = record->recovery.timeline;
    record->nodes[record->primary].promoted_epoch = 0;
    enter(record, STEP_COMMITTED, entry);
}

/* The newest rule alone is in force from now on. In a recovery this is what settles the new primary. */
bool apply_proven(struct record *record, const struct entry *entry)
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
    record_free_slots(record);
    return true;
}

bool apply_closed(struct record *record, const struct entry *entry)
{
    enter(record, STEP_CLOSED, entry);
    archive(record);
    record_free_slots(record);
    return true;
}
