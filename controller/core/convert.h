/* Turns a record that was built by the rules of format 1 into one with a single timeline history (R10). */
#ifndef CORE_CONVERT_H
#define CORE_CONVERT_H

#include "controller/core/record.h"

/* @record has the fields that both formats share; its timelines are ignored. @settled_rule_number: the rule with which
 * the settled primary was chosen, 0 if it was adopted. @trusted_rule_number: the lowest rule that a stamp of any node
 * needed on the settled timeline.
 *
 * No stamp or position is trusted afterwards that was not trusted before. The version grows, so that entries which were
 * decided earlier are passed over. */
void record_convert(struct record *record, uint64_t settled_rule_number, uint64_t trusted_rule_number);

#endif
