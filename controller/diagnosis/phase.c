#include "controller/diagnosis/phase.h"

#include "controller/core/sites.h"

const char *phase_of(const struct core *core, bool is_ready)
{
    const struct record *record = &core->record;
    if (record_is_recovering(record)) {
        return recovery_kind_names[record->recovery.kind];
    }
    if (record->paused) {
        return "paused";
    }
    if (record_is_degraded(record, record_newest_rule(record))) {
        return "degraded";
    }
    return is_ready ? "steady" : "not-ready";
}

bool is_busy(const struct core *core)
{
    const struct record *record = &core->record;
    bool busy =
        !record->adopted || record_is_recovering(record) || record->n_rules > 1 || core->proposal_id != 0;
    for (unsigned kind = 0; kind < COMMAND_KIND_NR; kind++) {
        for (uint32_t slot = 0; kind != COMMAND_REJOIN && slot < NODES_MAX; slot++) {
            busy |= core->tasks[kind][slot].state == TASK_RUNNING && core->tasks[kind][slot].failures == 0;
        }
    }
    return busy;
}

const char *recovery_title(const struct recovery *recovery)
{
    return recovery->restarts   ? "restart"
           : recovery->restores ? (recovery->upgrades ? "upgrade" : "restore")
                                : recovery_kind_names[recovery->kind];
}

int64_t pause_end_ms(const struct core *core)
{
    uint64_t for_ms = core->record.pause_for_ms, past_ms = core->last_tick_ms - core->pause_since_ms;
    return for_ms == 0 ? 0 : core->wall_ms + (int64_t)(for_ms - past_ms);
}
