#include "controller/diagnosis/writes.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "controller/core/status.h"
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
    const bool is_stuck = ret->acks > 0 && core->outcome.stuck_since_ms != 0 &&
                          core->now_ms - core->outcome.served_ms >= core->record.settings.probe_timeout_ms;
    if (n_alive >= ret->acks && !is_stuck) {
        ret->state = WRITES_ACCEPTED;
        return;
    }
    ret->is_short_of_standbys = true;
    if (n_connected < ret->acks) {
        conclude(ret, WRITES_BLOCKED, "commits on %s wait for %u synchronous standby%s, with %u connected",
                 name, ret->acks, ret->acks == 1 ? "" : "s", n_connected);
    } else if (is_stuck) {
        conclude(ret, WRITES_BLOCKED,
                 "commits on %s wait for a synchronous standby that has stopped acknowledging", name);
    } else {
        conclude(ret, WRITES_UNKNOWN,
                 "commits on %s wait for a synchronous standby that the controllers cannot reach", name);
    }
}

/* Some commits may go on where logins only wait, or one tablespace does. */
static void judge_obstacle(const struct core *core, const char *name, const struct opinion *obstacle,
                           struct writes *ret)
{
    const uint64_t stuck_ms = core->outcome.stuck_since_ms;
    const bool is_stuck = stuck_ms != 0 && core->now_ms - stuck_ms >= core->record.settings.probe_timeout_ms;
    const bool stops_all = obstacle->obstacle == OBSTACLE_WAL || obstacle->obstacle == OBSTACLE_ERRORS ||
                           node_is_down(core, record_acting_primary(&core->record)) || is_stuck;
    ret->spares_sessions = stops_all && !is_stuck && obstacle->obstacle != OBSTACLE_WAL &&
                           obstacle->obstacle != OBSTACLE_DATA && is_heard_by_standby(core);
    conclude(ret, stops_all ? WRITES_BLOCKED : WRITES_UNKNOWN, "primary %s is stalled: %s", name,
             obstacle->message);
}

static int64_t find_stop_ms(const struct core *core, const struct opinion *obstacle)
{
    uint64_t ago_ms = core->outcome.served_ms != 0 ? core->now_ms - core->outcome.served_ms : 0;
    if (obstacle != NULL && core->now_ms - obstacle->at_ms + obstacle->obstacle_ms > ago_ms) {
        ago_ms = core->now_ms - obstacle->at_ms + obstacle->obstacle_ms;
    }
    return ago_ms != 0 ? core->wall_ms + (int64_t)(core->now_ms - core->last_tick_ms) - (int64_t)ago_ms : 0;
}

/* An old primary that is back commits again for as long as the failover cannot detach its standbys. */
static bool may_old_primary_commit(const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    if (recovery->kind != RECOVERY_FAILOVER || recovery->step != STEP_BEGUN ||
        recovery->old_primary >= NODES_MAX) {
        return false;
    }
    return node_status_of(core, recovery->old_primary).verdict == VERDICT_UP;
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
    const struct opinion *obstacle = core_node_obstacle(core, primary);
    if (seen != NULL && !seen->in_recovery && !node_is_down(core, primary)) {
        const char *pending = strstr(seen->sync_names, SYNC_NAMES_SEPARATOR);
        size_t length = pending == NULL ? strlen(seen->sync_names) : (size_t)(pending - seen->sync_names);
        (void)snprintf(ret->standby_names, sizeof ret->standby_names, "%.*s", (int)length, seen->sync_names);
        ret->acks = count_required_standbys(ret->standby_names);
        ret->has_setting = true;
    }
    if (record_is_unsettled(record)) {
        conclude(ret, may_old_primary_commit(core) ? WRITES_UNKNOWN : WRITES_BLOCKED,
                 "the %s %s %s has not finished", recovery_title(&record->recovery),
                 record->recovery.restarts ? "of" : "from", record->recovery.old_primary_name);
    } else if (obstacle != NULL && node_is_stalled(core, primary)) {
        judge_obstacle(core, name, obstacle, ret);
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
    /* In whole seconds, so that the event stream does not tell each jitter of the clocks. */
    ret->since_ms = ret->state != WRITES_ACCEPTED ? find_stop_ms(core, obstacle) / 1000 * 1000 : 0;
}
