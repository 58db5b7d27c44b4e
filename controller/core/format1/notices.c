/* Frozen copy from release 0.1.0: do not change (format1.h). */
#include <stdio.h>
#include <string.h>

#include "controller/core/format1/record.h"

/* What has happened, in sentences for people: kept in the record for `events`, and told to the `notify` hooks. */

static const char *name_of(const struct record *record, uint32_t node)
{
    return node < NODES_MAX ? record->nodes[node].spec.name : "nobody";
}

/* False: nothing that people should hear of. @acks: how many standbys commits waited for before. */
static bool describe(const struct record *record, const struct entry *entry, uint32_t acks, char *ret_text)
{
    const struct recovery *recovery = &record->recovery;
    const char *node = name_of(record, entry->node), *kind = format1_recovery_kind_names[recovery->kind];
    switch (entry->kind) {
    case ENTRY_SPEC:
        (void)snprintf(ret_text, TEXT_SIZE, "specified by %s", entry->operator_name);
        return true;
    case ENTRY_ADOPT:
        (void)snprintf(ret_text, TEXT_SIZE, "now managed: %s is the primary", node);
        return true;
    case ENTRY_TIMELINE:
        (void)snprintf(ret_text, TEXT_SIZE,
                       "somebody has put %s on timeline %u, and its standbys have followed",
                       name_of(record, record->primary), record->timeline);
        return true;
    case ENTRY_RULE:
        (void)snprintf(ret_text, TEXT_SIZE, "standbys that each commit waits for: %u%s%.180s",
                       entry->rule.acks, entry->text[0] == '\0' ? "" : "; ", entry->text);
        return entry->rule.acks != acks;
    case ENTRY_BEGIN: (void)snprintf(ret_text, TEXT_SIZE, "%s: %.200s", kind, recovery->cause); return true;
    case ENTRY_AGAIN:
        (void)snprintf(ret_text, TEXT_SIZE, "%s, once more: %.200s", kind, entry->text);
        return true;
    case ENTRY_CLOSED:
        (void)snprintf(ret_text, TEXT_SIZE, "%s is the primary", name_of(record, record->primary));
        return true;
    case ENTRY_DUTY:
        (void)snprintf(ret_text, TEXT_SIZE,
                       entry->duty == DUTY_NONE ? "%s is repaired" : "%s needs a %s: %.180s", node,
                       format1_duty_names[entry->duty], entry->text);
        return true;
    case ENTRY_DRAIN:
        (void)snprintf(ret_text, TEXT_SIZE, "%s is %s by %s", node, entry->flag ? "drained" : "taken back",
                       entry->operator_name);
        return true;
    case ENTRY_FENCE:
        (void)snprintf(ret_text, TEXT_SIZE, "%s is %s by %s", node, entry->flag ? "fenced" : "unfenced",
                       entry->operator_name);
        return true;
    case ENTRY_PAUSE: (void)snprintf(ret_text, TEXT_SIZE, "paused: %.240s", entry->text); return true;
    case ENTRY_RESUME: (void)snprintf(ret_text, TEXT_SIZE, "resumed"); return true;
    case ENTRY_FORGET: (void)snprintf(ret_text, TEXT_SIZE, "no longer managed"); return true;
    case ENTRY_NONE:
    case ENTRY_RELEASED:
    case ENTRY_PROVEN:
    case ENTRY_FROZEN:
    case ENTRY_REVOKED:
    case ENTRY_CHOSEN:
    case ENTRY_PROMOTING:
    case ENTRY_PROMOTED:
    case ENTRY_HOOKS:
    case ENTRY_CHASED:
    case ENTRY_KIND_NR: break;
    }
    return false;
}

void format1_notices_add(struct record *record, const struct entry *entry, uint32_t acks)
{
    struct notice notice = {.version = record->version, .time_ms = entry->time_ms};
    if (!describe(record, entry, acks, notice.text)) {
        return;
    }
    if (record->n_notices == NOTICES_MAX) {
        record->n_notices--;
        (void)memmove(record->notices, record->notices + 1, record->n_notices * sizeof notice);
    }
    record->notices[record->n_notices++] = notice;
}
