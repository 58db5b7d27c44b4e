#include <stdio.h>
#include <string.h>

#include "controller/core/internal.h"

/* What has happened, in sentences for people: kept in the record for `events`, and told to the `notify` hooks. */

static const char *name_of(const struct record *record, uint32_t node)
{
    return node < NODES_MAX ? record->nodes[node].spec.name : "nobody";
}

static void describe_rule(const struct record *record, const struct entry *entry, char *ret_text)
{
    const char *primary = name_of(record, entry->rule.primary);
    uint32_t acks = entry->rule.acks, wanted = record->settings.acks;
    if (entry->text[0] != '\0') {
        (void)snprintf(ret_text, TEXT_SIZE, "commits on %s may be asynchronous: %.180s", primary,
                       entry->text);
    } else if (acks == 0) {
        (void)snprintf(
            ret_text, TEXT_SIZE, "commits on %s are now asynchronous%s", primary,
            wanted > 0
                ? " because no synchronous standby streams; automatic failover is off until one returns"
                : "");
    } else if (record_is_fallback(record, &entry->rule)) {
        (void)snprintf(ret_text, TEXT_SIZE,
                       "commits on %s now wait for %u standby%s and rely on its own site, because too few "
                       "standbys in other sites are streaming",
                       primary, acks, acks == 1 ? "" : "s");
    } else {
        (void)snprintf(ret_text, TEXT_SIZE, "commits on %s now wait for %u standby%s%s%s", primary, acks,
                       acks == 1 ? "" : "s", settings_elsewhere(&record->settings),
                       acks < wanted ? ", fewer than durability.acks, because no more are streaming" : "");
    }
}

static void describe_pause(const struct entry *entry, char *ret_text)
{
    char end[32] = "until resumed";
    if (entry->duration_ms != 0) {
        (void)snprintf(end, sizeof end, "for %llu s", (unsigned long long)(entry->duration_ms + 999) / 1000);
    }
    (void)snprintf(ret_text, TEXT_SIZE, "paused by %s %s: %.145s", entry->operator_name, end, entry->text);
}

static void describe_schedule(const struct entry *entry, char *ret_text)
{
    const struct scheduled_switchover *schedule = &entry->schedule;
    if (schedule->failure[0] != '\0') {
        (void)snprintf(ret_text, TEXT_SIZE, "the scheduled switchover was not run: %.210s",
                       schedule->failure);
    } else if (schedule->at_ms == 0) {
        (void)snprintf(ret_text, TEXT_SIZE, "the scheduled switchover was cancelled by %s",
                       entry->operator_name);
    } else {
        uint64_t wait_ms =
            schedule->at_ms > entry->time_ms ? (uint64_t)schedule->at_ms - (uint64_t)entry->time_ms : 0;
        (void)snprintf(ret_text, TEXT_SIZE, "%s scheduled a switchover%s%s to start in %llu s",
                       entry->operator_name, schedule->node[0] == '\0' ? "" : " to ", schedule->node,
                       (unsigned long long)(wait_ms + 999) / 1000);
    }
}

/* False: nothing that people should hear of. @before: the newest rule until then. */
static bool describe(const struct record *record, const struct entry *entry, const struct rule *before,
                     char *ret_text)
{
    const struct recovery *recovery = &record->recovery;
    const char *node = name_of(record, entry->node), *kind = recovery->restarts ? "restart"
                                                             : recovery->restores
                                                                 ? (recovery->upgrades ? "upgrade" : "restore")
                                                                 : recovery_kind_names[recovery->kind];
    switch (entry->kind) {
    case ENTRY_SPEC:
        (void)snprintf(ret_text, TEXT_SIZE, "specification applied by %s", entry->operator_name);
        return true;
    case ENTRY_ADOPT:
        (void)snprintf(ret_text, TEXT_SIZE, "now managed: %s is the primary", node);
        return true;
    case ENTRY_TIMELINE:
        (void)snprintf(ret_text, TEXT_SIZE,
                       "%s moved to timeline %u outside pgregent, and its standbys have followed",
                       name_of(record, record->primary), record->timeline);
        return true;
    case ENTRY_RULE:
        describe_rule(record, entry, ret_text);
        return entry->rule.acks != before->acks ||
               record_is_fallback(record, &entry->rule) != record_is_fallback(record, before);
    case ENTRY_BEGIN:
        (void)snprintf(ret_text, TEXT_SIZE, "%s started: %.200s", kind, recovery->cause);
        return true;
    case ENTRY_AGAIN:
        (void)snprintf(ret_text, TEXT_SIZE, "%s %s: %.200s", kind,
                       entry->flag ? "is trying to roll back" : "starts another attempt", entry->text);
        return !entry->recovery.restarts;
    case ENTRY_CLOSED:
        (void)snprintf(ret_text, TEXT_SIZE, "%s %s: %s is the primary", kind,
                       recovery->rolled_back && !recovery->restarts ? "rolled back" : "finished",
                       name_of(record, record->primary));
        return true;
    case ENTRY_DUTY:
        (void)snprintf(ret_text, TEXT_SIZE,
                       entry->duty != DUTY_NONE ? "%s has to be %s%s%.180s"
                       : entry->text[0] != '\0' ? "%s runs as a standby again, and is catching up"
                                                : "%s is repaired",
                       node, entry->duty == DUTY_RECLONE ? "re-cloned" : "rewound", colon_before(entry->text),
                       entry->text);
        return true;
    case ENTRY_DRAIN:
        (void)snprintf(ret_text, TEXT_SIZE, "%s is %s by %s", node,
                       entry->flag ? "drained" : "returned to service", entry->operator_name);
        return true;
    case ENTRY_FENCE:
        (void)snprintf(ret_text, TEXT_SIZE, "%s is %s by %s", node, entry->flag ? "fenced" : "unfenced",
                       entry->operator_name);
        return true;
    case ENTRY_PAUSE: describe_pause(entry, ret_text); return true;
    case ENTRY_RESUME:
        (void)snprintf(ret_text, TEXT_SIZE, "resumed%s%s",
                       entry->operator_name[0] == '\0' ? ": the pause has expired" : " by ",
                       entry->operator_name);
        return true;
    case ENTRY_FORGET: (void)snprintf(ret_text, TEXT_SIZE, "no longer managed"); return true;
    case ENTRY_RESTART: (void)snprintf(ret_text, TEXT_SIZE, "%s", entry->text); return entry->text[0] != '\0';
    case ENTRY_SCHEDULE: describe_schedule(entry, ret_text); return true;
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

void notices_add(struct record *record, const struct entry *entry, const struct rule *before)
{
    struct notice notice = {.version = record->version, .time_ms = entry->time_ms};
    if (!describe(record, entry, before, notice.text)) {
        return;
    }
    if (record->n_notices == NOTICES_MAX) {
        record->n_notices--;
        (void)memmove(record->notices, record->notices + 1, record->n_notices * sizeof notice);
    }
    record->notices[record->n_notices++] = notice;
}
