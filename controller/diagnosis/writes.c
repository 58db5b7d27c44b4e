#include "controller/diagnosis/writes.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "controller/diagnosis/nodes.h"
#include "controller/diagnosis/phase.h"

/* num_sync of synchronous_standby_names: "[FIRST] 2 (a, b)", "ANY 2 (a, b)", or "a, b", which means 1. */
static unsigned count_required_standbys(const char *names)
{
    static const char spaces[] = " \t\r\n";
    const char *at = names + strspn(names, spaces);
    if (*at == '\0') {
        return 0;
    }
    at += strncasecmp(at, "any", 3) == 0 ? 3 : strncasecmp(at, "first", 5) == 0 ? 5 : 0;
    at += strspn(at, spaces);
    char *end;
    unsigned long number = strtoul(at, &end, 10);
    return isdigit((unsigned char)*at) && end[strspn(end, spaces)] == '(' ? (unsigned)number : 1;
}

/* Does a standby still hear from the primary? Then only the controllers may be cut off from it. */
static bool is_heard_by_standby(const struct core *core)
{
    for (uint32_t slot = 0; slot < NODES_MAX; slot++) {
        const struct observation *seen = node_recent_answer(core, slot);
        if (seen != NULL && seen->in_recovery && seen->receiver_streaming &&
            seen->receiver_silent_ms < core->record.settings.down_after_ms) {
            return true;
        }
    }
    return false;
}

/* The walsender of a standby whose host has vanished stays "streaming" until wal_sender_timeout. */
static bool serves_dead_standby(const struct core *core, const struct sender *sender)
{
    const struct rule *rule = record_newest_rule(&core->record);
    for (uint32_t slot = 0; rule != NULL && slot < NODES_MAX; slot++) {
        if (core->record.nodes[slot].spec.name[0] != '\0' &&
            standby_name_matches(&core->record, slot, rule->epoch, sender->name)) {
            return node_is_down(core, slot);
        }
    }
    return false;
}

__attribute__((format(printf, 3, 4))) static void conclude(struct writes *ret, enum writes_state state,
                                                           const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(ret->reason, sizeof ret->reason, format, args);
    va_end(args);
    ret->state = state;
}

static void judge_commits(const struct core *core, const char *name, const struct observation *seen,
                          struct writes *ret)
{
    unsigned n_connected = 0, n_alive = 0;
    for (unsigned i = 0; i < seen->n_senders; i++) {
        bool counts = seen->senders[i].streaming && seen->senders[i].sync_priority > 0;
        n_connected += counts;
        n_alive += counts && !serves_dead_standby(core, &seen->senders[i]);
    }
    if (n_alive >= ret->acks) {
        ret->state = WRITES_ACCEPTED;
        return;
    }
    ret->is_short_of_standbys = true;
    if (n_connected < ret->acks) {
        conclude(ret, WRITES_BLOCKED, "commits on %s wait for %u synchronous standby%s, with %u connected",
                 name, ret->acks, ret->acks == 1 ? "" : "s", n_connected);
    } else {
        conclude(ret, WRITES_UNKNOWN,
                 "commits on %s wait for a synchronous standby that the controllers cannot reach", name);
    }
}

void writes_judge(const struct core *core, struct writes *ret)
{
    const struct record *record = &core->record;
    uint32_t primary = record_acting_primary(record);
    *ret = (struct writes){0};
    if (!record->adopted || primary >= NODES_MAX) {
        conclude(ret, WRITES_UNKNOWN, "pgregent has not adopted the cluster yet");
        return;
    }
    const char *name = record->nodes[primary].spec.name;
    const struct observation *seen = node_recent_answer(core, primary);
    if (seen != NULL && !seen->in_recovery && !node_is_down(core, primary)) {
        const char *pending = strstr(seen->sync_names, SYNC_NAMES_SEPARATOR);
        size_t length = pending == NULL ? strlen(seen->sync_names) : (size_t)(pending - seen->sync_names);
        (void)snprintf(ret->standby_names, sizeof ret->standby_names, "%.*s", (int)length, seen->sync_names);
        ret->acks = count_required_standbys(ret->standby_names);
        ret->has_setting = true;
    }
    if (record_is_unsettled(record)) {
        conclude(ret, WRITES_BLOCKED, "the %s %s %s has not finished", recovery_title(&record->recovery),
                 record->recovery.restarts ? "of" : "from", record->recovery.old_primary_name);
    } else if (node_is_down(core, primary) && is_heard_by_standby(core)) {
        conclude(ret, WRITES_UNKNOWN,
                 "primary %s does not answer the controllers, but a standby still hears from it", name);
    } else if (node_is_down(core, primary)) {
        conclude(ret, WRITES_BLOCKED, "primary %s is down", name);
    } else if (seen == NULL) {
        conclude(ret, WRITES_UNKNOWN, "there is no recent answer from primary %s", name);
    } else if (seen->in_recovery) {
        conclude(ret, WRITES_BLOCKED, "%s should be the primary, but it runs as a standby", name);
    } else {
        judge_commits(core, name, seen, ret);
    }
}
