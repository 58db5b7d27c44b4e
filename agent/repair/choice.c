#include "agent/repair/choice.h"

/* Replay runs in one process and reads pages at random, as pg_rewind does. */
enum { REPLAY_COST = 2, CLONE_SAVES_GB = 4, REWIND_WASTES_GB = 16 };

uint64_t choice_cost_restore(const struct estimate *estimate)
{
    return estimate->data_bytes / estimate->processes + REPLAY_COST * estimate->backup_wal_bytes;
}

bool choice_prefers_restore(const struct estimate *estimate)
{
    return choice_cost_restore(estimate) <= estimate->data_bytes + ((uint64_t)CLONE_SAVES_GB << 30);
}

bool choice_prefers_rewind(const struct estimate *estimate, uint64_t cost)
{
    const uint64_t changed =
        estimate->changed_bytes < estimate->data_bytes ? estimate->changed_bytes : estimate->data_bytes;
    return REPLAY_COST * (changed + estimate->fork_wal_bytes) <=
           2 * cost + ((uint64_t)REWIND_WASTES_GB << 30);
}
