#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "controller/core/apply.h"
#include "controller/core/sites.h"

/* What each entry does to the record. Nothing here decides: an entry that does not fit the record's state was
 * made by a leader that did not know this state, and is passed over. */

void record_init(struct record *record)
{
    (void)memset(record, 0, offsetof(struct record, history));
    record->n_ledger = record->n_notices = 0;
    record->primary = NO_NODE;
}

/* Nobody has decided it on a version of the record: it fits any (R16). */
static bool is_takeover(const struct entry *entry)
{
    return entry->kind == ENTRY_BEGIN && entry->spec.settings.take_over[0] != '\0';
}

static bool apply(struct record *record, const struct entry *entry)
{
    enum step step = record->recovery.step;
    if (nodeset_count(rule_members(&entry->rule)) != entry->rule.n_names) {
        return false; /* No leader names a standby twice, and rules that are mixed have no room for that. */
    }
    switch (entry->kind) {
    case ENTRY_SPEC: apply_spec(record, &entry->spec); return true;
    case ENTRY_ADOPT: return apply_adopt(record, entry);
    case ENTRY_TIMELINE: return apply_timeline(record, entry);
    case ENTRY_RULE: return apply_rule(record, entry);
    case ENTRY_PROVEN: return apply_proven(record, entry);
    case ENTRY_BEGIN: return is_takeover(entry) ? apply_takeover(record, entry) : apply_begin(record, entry);
    case ENTRY_AGAIN: return apply_again(record, entry);
    case ENTRY_FROZEN: return (step == STEP_BEGUN || step == STEP_REVOKED) && apply_frozen(record, entry);
    case ENTRY_REVOKED: return step == STEP_BEGUN && apply_revoked(record, entry);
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
        record->pause_time_ms = entry->time_ms;
        (void)snprintf(record->pause_operator, OPERATOR_SIZE, "%s", entry->operator_name);
        (void)snprintf(record->pause_reason, TEXT_SIZE, "%s", entry->text);
        return true;
    case ENTRY_RESUME: record->paused = false; return true;
    case ENTRY_CHASED: return apply_chased(record, entry);
    case ENTRY_RELEASED: record->released = true; return true;
    case ENTRY_FORGET: record->forgotten = true; return true;
    case ENTRY_RESTART:
        record->restart = entry->restart;
        record->restart.version++;
        record->restart.time_ms = entry->time_ms;
        return true;
    case ENTRY_SCHEDULE: record->schedule = entry->schedule; return true;
    case ENTRY_NONE:
    case ENTRY_KIND_NR: break;
    }
    return false;
}

/* What is acknowledged meanwhile may be on the primary alone, or only in its site (R13). */
static void note_shortage(struct record *record, const struct entry *entry)
{
    bool is_short = record_is_degraded(record, record_newest_rule(record));
    record->short_since_ms = !is_short                     ? 0
                             : record->short_since_ms != 0 ? record->short_since_ms
                                                           : entry->time_ms;
}

/* A later part of a batch was decided on the parts before it. Any other entry could have led to the same version. */
static bool lacks_earlier_part(const struct record *record, const struct entry *entry)
{
    return entry->part > 1 && entry->id != record->batch_id && !MUTANT("r1-batch-after-a-stranger");
}

bool record_apply(struct record *record, const struct entry *entry)
{
    const struct rule *newest = record_newest_rule(record);
    const struct rule before = newest == NULL ? entry->rule : *newest;
    bool is_outdated = entry->version != record->version && !is_takeover(entry);
    if ((is_outdated && !MUTANT("r1-decided-on-the-past")) || lacks_earlier_part(record, entry) ||
        !apply(record, entry)) {
        return false;
    }
    record->version++;
    record->batch_id = entry->part > 0 ? entry->id : 0;
    notices_add(record, entry, &before);
    note_shortage(record, entry);
    return true;
}
