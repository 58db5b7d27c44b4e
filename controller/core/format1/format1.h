/* The state machine of format 1, as release 0.1.0 had it. It applies that release's entries and reads and
 * writes its snapshots, so that its data directories open in every later release. It decides nothing.
 *
 * Controllers of both releases must compute the same state from the same entries. The other files here are
 * therefore copies that never change, not even to fix a bug or a message. They share no type with the core:
 * everything enters and leaves as JSON. */
#ifndef FORMAT1_FORMAT1_H
#define FORMAT1_FORMAT1_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"
#include "base/fields.h"

extern const struct schema format1_entry_schema;
extern const struct schema format1_record_schema;

/* The state of one cluster. */
struct format1;

/* A cluster that is not specified yet. Release it with free(). */
struct format1 *format1_new(void);

/* Replace the state by the cluster's member of a snapshot. */
int format1_restore(struct format1 *state, const json_t *record, struct error *err);

/* The cluster's member of a snapshot; a new reference. */
json_t *format1_snapshot(const struct format1 *state);

/* @entry must fit format1_entry_schema. Returns false if it was passed over. */
bool format1_apply(struct format1 *state, const json_t *entry);

/* Make a new state that of a cluster which was forgotten with these numbers. */
void format1_keep_numbers(struct format1 *state, uint32_t epoch, uint64_t rule_number);

/* What format 2 takes over from a cluster's state. */
struct format1_export {
    json_t *record; /* The members that format 2 still has, without timelines; a new reference. */
    uint64_t settled_rule_number; /* The first rule of the settled primary. */
    uint64_t trusted_rule_number; /* From this rule on, every stamp counted on the settled timeline. */
};
struct format1_export format1_export(const struct format1 *state);

#endif
