#include "controller/core/recovery.h"
#include "controller/core/status.h"

/* Which servers their agents may start after a crash. Only availability depends on this: the protocol is safe whichever
 * server starts when. */

enum {
    /* A failover that has no candidate after this long may be waiting for a former primary. */
    BLOCKED_AFTER_MS = 2000,
};

/* Has an operator taken it out of service, or does another step stop and start it? */
static bool is_left_alone(const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    return !view_exists(core, node) || record->nodes[node].fenced || record->nodes[node].drained ||
           (core->stopping & NODE_BIT(node)) != 0 || node == record_restarting(record) ||
           core->tasks[COMMAND_LIFT][node].state == TASK_RUNNING ||
           core->tasks[COMMAND_REJOIN][node].state == TASK_RUNNING;
}

static bool is_blocked_recovery(const struct core *core)
{
    return core->record.recovery.step < STEP_CHOSEN && !recovery_is_planned(core) &&
           !recovery_is_going_back(core) && core->now_ms - core->epoch_since_ms >= BLOCKED_AFTER_MS;
}

/* R6. A required fence must stay in force, and any other would stop the server again while it runs. */
static bool may_old_primary_return(const struct core *core)
{
    return core->record.nodes[core->record.primary].duty != DUTY_RECLONE && !core->fence_required &&
           core->hooks[HOOK_FENCE].state != TASK_RUNNING;
}

static bool is_to_be_started(const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    const struct node *it = &record->nodes[node];
    if (!record_is_unsettled(record)) {
        return node == record->primary ? suspicion_keeps_primary(core) : it->duty == DUTY_NONE;
    }
    if (record_is_restoring(record)) {
        return node == record->recovery.wanted;
    }
    if (it->promoted_epoch > record->committed_epoch) {
        return is_blocked_recovery(core) && (node != record->primary || may_old_primary_return(core));
    }
    if (node == record->primary) {
        return is_blocked_recovery(core) && may_old_primary_return(core);
    }
    /* Its rewind cannot begin before the recovery ends, and the recovery may need its freeze. */
    const bool is_awaited =
        it->duty == DUTY_REJOIN && (record_listed(record) & NODE_BIT(node)) != 0 && is_blocked_recovery(core);
    return node != record_acting_primary(record) && (it->duty == DUTY_NONE || is_awaited);
}

nodeset core_nodes_to_start(const struct core *core)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; core_is_acting(core) && i < core->n_slots; i++) {
        nodes |= !is_left_alone(core, i) && is_to_be_started(core, i) ? NODE_BIT(i) : 0;
    }
    return nodes;
}
