#include "controller/core/recovery.h"

#include <stdio.h>

#include "controller/core/status.h"

/* Failover and switchover, row by row, in the order of the protocol's table (docs/internals/protocol.md):
 *
 *     BEGUN ─► REVOKED ─► CHOSEN ─► PROMOTING ─► PROMOTED ─► COMMITTED ─► CLOSED
 *       ▲                    │          │            │
 *       └─── a new epoch ────┴──────────┴────────────┘  the candidate died, or a roll-back
 *
 * From PROMOTED on the rows that serve the settled cluster are at work too: that its standbys follow the new
 * primary (followers.c), and that its first rule is proven, which settles it (synchronous.c).
 *
 * This file has what all steps share. Their rows are in switchover.c, revocation.c, selection.c and promotion.c. */

enum {
    /* For so long another controller has to reach more nodes: a node that comes back is seen by one of them first. */
    TRANSFER_AFTER_MS = 2000,
    NOTICED_MS = 1500, /* The probes have seen a server that was started. */
};

/* A switchover is a planned move in its first epoch. What
 * follows after its candidate died is a failover like any. */
bool recovery_is_planned(const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    return recovery->kind == RECOVERY_SWITCHOVER && recovery->attempts == 1;
}

/* Is the old primary on its way up? LIFT ends by itself unless the start, or the shutdown before it, makes progress. */
static bool is_coming_back(const struct core *core, uint32_t old)
{
    const struct task *lift = &core->tasks[COMMAND_LIFT][old];
    return !core_host_is_silent(core, old) &&
           ((core->replaying & NODE_BIT(old)) != 0 || (lift->state == TASK_RUNNING && lift->failures == 0) ||
            (lift->state == TASK_DONE && core->now_ms - lift->ended_ms < NOTICED_MS));
}

/* A planned move that failed leads back to the old primary, for as long as that was promised. */
bool recovery_is_going_back(const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    uint64_t limit_ms = core->record.settings.switchover_deadline_ms;
    if (recovery->restarts && recovery->deadline_ms > limit_ms && !MUTANT("r6-slow-restart-fails-over")) {
        limit_ms = recovery->deadline_ms;
    }
    /* Unless it is gone, and nobody can start it. */
    uint32_t old = recovery->old_primary;
    const bool is_in_time = recovery->rolled_back &&
                            !(view_is_dead(core, old) && core->tasks[COMMAND_LIFT][old].failures > 0) &&
                            core->now_ms - core->epoch_since_ms < limit_ms;
    /* No deadline replaces a primary that was only to be restarted, or whose standbys may lack commits. */
    const bool is_awaited =
        (recovery->restarts && !MUTANT("r6-slow-restart-fails-over")) || core->record.settings.acks == 0;
    return is_in_time ||
           (recovery->rolled_back && is_awaited && !recovery->accept_loss && is_coming_back(core, old));
}

bool recovery_can_leave_primary(const struct core *core)
{
    const struct record *record = &core->record;
    return record->adopted && (core->outcome.obstructed & NODE_BIT(record->primary)) != 0 &&
           !move_is_barred(core, view_standbys(core) & ~core->outcome.obstructed, NULL);
}

bool recovery_again(struct core *core, struct commands *out, bool roll_back, const char *why)
{
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_AGAIN, &entry);
    entry->flag = roll_back || core->record.recovery.rolled_back;
    entry->node = roll_back ? core->record.recovery.old_primary : NO_NODE;
    (void)snprintf(entry->text, sizeof entry->text, "%s", why);
    return true;
}

bool recovery_quarantine(struct core *core, struct commands *out, uint32_t node, const char *why)
{
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_DUTY, &entry);
    entry->node = node;
    entry->duty = DUTY_RECLONE;
    (void)snprintf(entry->text, sizeof entry->text, "%s", why);
    return true;
}

bool recovery_take_position(struct core *core, struct commands *out, uint32_t node, struct position position)
{
    const struct record *record = &core->record;
    const bool is_quarantined = record->nodes[node].duty == DUTY_RECLONE;
    if (record_was_restored(record, node, position) && !record_is_forced(record, node)) {
        return !is_quarantined &&
               recovery_quarantine(
                   core, out, node,
                   "it lacks WAL that it has acknowledged; it may have been restored from a backup");
    }
    if (!is_quarantined && record_timeline(record, position.timeline) == NULL && !MUTANT("r10-any-number")) {
        return recovery_quarantine(core, out, node,
                                   "it is on a timeline that is not in the cluster's history");
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_FROZEN, &entry);
    entry->node = node;
    entry->position = position;
    /* A clone may have replaced the files of a quarantined node at any time, so its position is unknown (R10). */
    entry->position.timeline = is_quarantined && !MUTANT("r10-quarantined-known") ? 0 : position.timeline;
    return true;
}

/* --- 305: only the leader acts, and the way to a node may be cut for it alone. */

/* The nodes that the leader has to reach now. A planned move goes back instead, for its clients are held. With a settled
 * primary, commits may be waiting for a new synchronous set there. A leader on the host of a failing primary hands on
 * before the failover. */
static nodeset find_needed(const struct core *core)
{
    const struct record *record = &core->record;
    if (record_is_unsettled(record) && recovery_is_planned(core)) {
        return 0;
    }
    if (record_is_unsettled(record) && record->recovery.step >= STEP_CHOSEN) {
        return ~core->outcome.failing | NODE_BIT(record->recovery.candidate);
    }
    if (recovery_can_leave_primary(core) &&
        (record_is_unsettled(record) || (view_verdict(core, record->primary) != VERDICT_DOWN &&
                                         !failover_is_barred(core, view_standbys(core), NULL)))) {
        return ~NODE_BIT(record->primary);
    }
    if (record_is_unsettled(record)) {
        return ~(nodeset)0;
    }
    const bool is_short = core->outcome.stuck_since_ms != 0 || core->shortage_since_ms != 0 ||
                          core->site_shortage_since_ms != 0;
    return is_short || record->n_rules > 1 ? NODE_BIT(record->primary) : 0;
}

/* Where leadership stays, it is tried again. */
static bool make_way(struct core *core, struct commands *out)
{
    const nodeset needed = find_needed(core);
    uint32_t better = needed == 0 ? 0 : view_better_placed(core, needed);
    bool is_new = core->outdone_since_ms < core->epoch_since_ms;
    core->outdone_since_ms = better == 0 ? 0 : is_new ? core->now_ms : core->outdone_since_ms;
    if (better != 0 && core->now_ms - core->outdone_since_ms >= TRANSFER_AFTER_MS) {
        core->outdone_since_ms = 0;
        task_transfer(core, out, better);
    }
    return false;
}

const struct row recovery_rows[] = {
    {305, WHEN_BEGUN | WHEN_REVOKED | WHEN_CHOSEN | WHEN_PROMOTING | WHEN_PROMOTED | WHEN_SERVING, make_way,
     "hand leadership to a controller that reaches more nodes"},
    {0, 0, NULL, NULL},
};
