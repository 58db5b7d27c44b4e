/* The parts of record_apply(), shared by the files that change the record. An apply_ function returns false, and
 * changes nothing, if its entry does not fit. */
#ifndef CORE_APPLY_H
#define CORE_APPLY_H

#include "controller/core/internal.h"

#define DUTY_WHY_RESTORED "the cluster was restored from a backup"
#define DUTY_WHY_UPGRADED "the cluster was upgraded to another release"

/* --- record_nodes.c */

bool record_has_node(const struct record *record, uint32_t node);
void record_free_slots(struct record *record);
void record_set_duty(struct record *record, struct node *node, enum duty duty, const char *why);
void apply_spec(struct record *record, const struct spec *spec);
bool apply_to_node(struct record *record, const struct entry *entry);
bool apply_hooks(struct record *record, const struct entry *entry);

/* --- record_rules.c */

bool rules_widen_past(struct rule *rules, unsigned *n_rules, const struct rule *rule, uint32_t settled_epoch);
void rules_append(struct record *record, const struct rule *rule);
void rules_mix_newest(struct record *record);
void rules_seal(struct record *record);
bool apply_rule(struct record *record, const struct entry *entry);
bool apply_chased(struct record *record, const struct entry *entry);

/* --- record_history.c */

/* Removes the timelines after @last, and quarantines the nodes that are on them, except the candidate. */
void history_truncate(struct record *record, uint32_t last);
/* The candidate has begun the timeline in record->recovery, which leaves @parent. */
void history_append_promotion(struct record *record, uint32_t parent);
/* The settled primary is on timeline @number, and nobody saw where that began. */
void history_append_settled(struct record *record, uint32_t number, uint64_t rule_number);
bool apply_adopt(struct record *record, const struct entry *entry);
bool apply_timeline(struct record *record, const struct entry *entry);

/* --- record_recovery.c */

bool apply_begin(struct record *record, const struct entry *entry);
bool apply_again(struct record *record, const struct entry *entry);
bool apply_frozen(struct record *record, const struct entry *entry);
bool apply_revoked(struct record *record, const struct entry *entry);
bool apply_chosen(struct record *record, const struct entry *entry);
bool apply_promoting(struct record *record, const struct entry *entry);
bool apply_promoted(struct record *record, const struct entry *entry);
bool apply_proven(struct record *record, const struct entry *entry);
bool apply_closed(struct record *record, const struct entry *entry);

/* --- record_takeover.c */

bool apply_takeover(struct record *record, const struct entry *entry);

#endif
