#include "health/turns.h"

void turns_hear(struct turns *turns, uint32_t id, uint64_t at_ms)
{
    unsigned slot = 0; /* Its own, or else the oldest. */
    for (unsigned i = 1; i < TURN_OTHERS_MAX && turns->others[slot].id != id; i++) {
        slot = turns->others[i].id == id || turns->others[i].at_ms < turns->others[slot].at_ms ? i : slot;
    }
    turns->others[slot].id = id;
    turns->others[slot].at_ms = at_ms;
}

bool turns_is_due(const struct turns *turns, uint32_t self_id, uint64_t period_ms, uint64_t own_every_ms,
                  uint64_t now_ms)
{
    const uint64_t own_ms = turns->own_ms;
    uint64_t last_ms = own_ms;
    bool is_shared = false, is_next = self_id != 0;
    for (unsigned i = 0; i < TURN_OTHERS_MAX; i++) {
        const uint64_t at_ms = turns->others[i].at_ms;
        if (turns->others[i].id != 0 && now_ms < at_ms + own_every_ms) {
            const bool is_tie = own_ms < at_ms + TURN_LEAD_MS && at_ms < own_ms + TURN_LEAD_MS;
            is_next &= is_tie ? self_id < turns->others[i].id : own_ms < at_ms;
            is_shared = true;
            last_ms = at_ms > last_ms ? at_ms : last_ms;
        }
    }
    const uint64_t lead_ms = !is_shared ? 0 : is_next ? 2 * TURN_LEAD_MS : TURN_LEAD_MS;
    return now_ms + lead_ms >= last_ms + period_ms || now_ms >= own_ms + own_every_ms;
}
