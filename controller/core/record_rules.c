#include <string.h>

#include "controller/core/apply.h"

/* The rules in force (R2): how they are added, merged and sealed. */

unsigned record_proof_size(const struct record *record, const struct rule *rule)
{
    unsigned size = rule->acks;
    for (unsigned i = 0; i < record->n_rules && rule->acks > 1; i++) {
        const struct rule *other = &record->rules[i];
        if (other->primary == rule->primary && other->epoch == rule->epoch && other->acks < 2 &&
            rule->n_names > rule->acks) {
            size = rule->n_names;
        }
    }
    return size;
}

bool record_needs_slots(const struct record *record)
{
    uint32_t most = record->settings.acks;
    for (unsigned i = 0; i < record->n_rules; i++) {
        most = record->rules[i].acks > most ? record->rules[i].acks : most;
    }
    return most > 1;
}

/* A primary that goes on in a new epoch (R6) had its last rule from before the recovery with other names. Where one
 * standby is enough, nobody acknowledges together with any of those; and who was frozen since counts against them. */
static bool stands_alone(const struct rule *past, const struct rule *rule, uint32_t settled_epoch)
{
    return past->epoch <= settled_epoch && rule->epoch > settled_epoch && past->acks <= 1 && rule->acks <= 1;
}

/* Whatever else the primary of @rule was told before becomes one rule, and that is widened by @rule. False: it
 * was told nothing yet. */
bool rules_widen_past(struct rule *rules, unsigned *n_rules, const struct rule *rule, uint32_t settled_epoch)
{
    struct rule *past = NULL;
    unsigned kept = 0;
    for (unsigned i = 0; i < *n_rules; i++) {
        bool is_past = rules[i].primary == rule->primary && !stands_alone(&rules[i], rule, settled_epoch);
        if (is_past && past != NULL) {
            rule_mix(past, &rules[i]);
            continue;
        }
        rules[kept] = rules[i];
        past = is_past ? &rules[kept] : past;
        kept++;
    }
    if (past != NULL) {
        rule_mix(past, rule);
    }
    *n_rules = kept;
    return past != NULL;
}

/* The newest rule in force stands apart, until it is proven or there is a newer one. Then its primary has one of the past,
 * which is as wide as all that it was told. */
void rules_append(struct record *record, const struct rule *rule)
{
    if (record->n_rules > 1) {
        const struct rule last = record->rules[--record->n_rules];
        bool is_empty = last.acks > 0 && last.n_names == 0; /* Nobody acknowledged anything under it. */
        if (!is_empty && !rules_widen_past(record->rules, &record->n_rules, &last, record->committed_epoch)) {
            record->rules[record->n_rules++] = last;
        }
    }
    record->rule_number = rule->number;
    record->n_rules = MUTANT("r2-old-rule-forgotten") ? 0 : record->n_rules;
    record->rules[record->n_rules++] = *rule;
}

/* From now on standbys may acknowledge under the newest rule, and together with those of the last one. */
void rules_mix_newest(struct record *record)
{
    const struct rule newest = record->rules[--record->n_rules];
    (void)rules_widen_past(record->rules, &record->n_rules, &newest, record->committed_epoch);
    record->rules[record->n_rules++] = newest;
}

/* The candidate holds every commit that was acknowledged under the rules before its own, and so does any server that
 * has reached the position at which it was chosen (R5). */
void rules_seal(struct record *record)
{
    for (struct rule *it = record->rules; it < record->rules + record->n_rules - 1; it++) {
        if ((!it->is_sealed || position_is_before(record->chosen_at, it->seal)) && !MUTANT("r5-no-seal")) {
            it->is_sealed = true;
            it->seal = record->chosen_at;
        }
    }
}

bool apply_rule(struct record *record, const struct entry *entry)
{
    if (entry->rule.number != record->rule_number + 1) {
        return false;
    }
    rules_append(record, &entry->rule);
    rules_mix_newest(record);
    /* Off its slot a standby may count more than once, until this rule or a later one is proven (R9). */
    if (entry->flag && record->rules[0].acks > 1 && !MUTANT("r9-released-counts-once")) {
        record->rules[0].acks = 1;
    }
    return true;
}

bool apply_chased(struct record *record, const struct entry *entry)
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
