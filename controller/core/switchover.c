#include <stdio.h>

#include "cluster/hook_config.h"
#include "cluster/skip_list.h"
#include "cluster/switchover.h"
#include "controller/core/recovery.h"
#include "controller/core/status.h"

/* Rows 310 – 314: a planned move stops the writes first, and can be rolled back until the promotion. */

/* The primary's host stops it in any case, so a rollback would only lead to a failover. */
static bool is_for_stop(const struct core *core)
{
    return skip_list_has(core->record.recovery.skip_hooks, SKIP_OPEN_TRANSACTIONS);
}

/* Such a shutdown ends with an immediate one. A rollback would wait for crash recovery, and not fit its share of the time. */
static bool is_shutdown_slow(const struct core *core, uint64_t deadline_ms)
{
    const uint32_t old = core->record.recovery.old_primary;
    const struct task *halt = &core->tasks[COMMAND_HALT][old];
    return halt->state == TASK_DONE
               ? halt->ended_ms >= core->epoch_since_ms + switchover_cut_ms(deadline_ms)
               : view_verdict(core, old) == VERDICT_DOWN && !core_host_is_silent(core, old);
}

static uint64_t time_to_promote_ms(const struct core *core)
{
    const struct settings *settings = &core->record.settings;
    uint64_t asked_ms = core->record.recovery.deadline_ms;
    uint64_t deadline_ms = asked_ms != 0 ? asked_ms : settings->switchover_deadline_ms;
    if (is_for_stop(core)) {
        return settings->pause_deadline_ms + deadline_ms;
    }
    return is_shutdown_slow(core, deadline_ms) ? deadline_ms : switchover_time_to_promote_ms(deadline_ms);
}

/* No rule depends on the pause: clients that are not held lose their connections. */
static bool is_pause_over(const struct core *core)
{
    const struct task *pause = &core->hooks[HOOK_PAUSE];
    return pause->key == core->record.recovery.epoch &&
           (pause->state == TASK_DONE || (pause->state == TASK_FAILED && is_for_stop(core)));
}

static bool roll_back_when_late(struct core *core, struct commands *out)
{
    if (!recovery_is_planned(core) || core->now_ms - core->epoch_since_ms < time_to_promote_ms(core)) {
        return false;
    }
    /* A restart has no way back but through its shutdown, which ends by itself unless it makes progress. */
    if (core->record.recovery.restarts && is_pause_over(core)) {
        return false;
    }
    char why[TEXT_SIZE];
    (void)snprintf(why, sizeof why, "the switchover deadline passed: %.200s", core_obstacle(core).message);
    return recovery_again(core, out, true, why);
}

static bool pause_frontends(struct core *core, struct commands *out)
{
    if (!recovery_is_planned(core) || is_pause_over(core)) {
        return false;
    }
    const struct recovery *recovery = recovery_of(core);
    const struct task *task = task_hooks(core, out, HOOK_PAUSE, recovery->epoch);
    if (task->state == TASK_FAILED) {
        char why[TEXT_SIZE];
        (void)snprintf(why, sizeof why, "a pause hook failed: %.200s", task->text);
        return recovery_again(core, out, true, why);
    }
    return wait_because(core, .code = "awaiting_hooks", .subject = view_name(core, recovery->old_primary),
                        .message = "waiting for the pause hooks to queue the clients");
}

static bool halt_old_primary(struct core *core, struct commands *out)
{
    const struct recovery *recovery = recovery_of(core);
    if (!recovery_is_planned(core) || !is_pause_over(core)) {
        return false;
    }
    struct command *command;
    const struct task *task =
        task_run(core, out, COMMAND_HALT, recovery->old_primary, recovery->epoch, &command);
    if (task->state == TASK_FAILED) {
        char why[TEXT_SIZE];
        (void)snprintf(why, sizeof why, "%s could not be stopped: %.180s",
                       view_name(core, recovery->old_primary), task->text);
        return recovery_again(core, out, true, why);
    }
    if (task->state == TASK_DONE && recovery->restarts) {
        (void)recovery_again(core, out, true, "the primary was stopped for a restart");
        out->entry.recovery.restarts = true;
        return true;
    }
    return task->state != TASK_DONE &&
           wait_because(core, .code = "recovery_running", .subject = view_name(core, recovery->old_primary),
                        .message = PHRASE("waiting for the old primary %s to stop accepting writes",
                                          view_name(core, recovery->old_primary)));
}

const struct row switchover_rows[] = {
    {310, WHEN_BEGUN | WHEN_REVOKED | WHEN_CHOSEN, roll_back_when_late,
     "roll back a switchover that misses its deadline"},
    {312, WHEN_BEGUN, pause_frontends, "hold the clients during a switchover"},
    {314, WHEN_BEGUN, halt_old_primary, "stop writes on the old primary during a switchover"},
    {0, 0, NULL, NULL},
};
