#include "health/lag.h"

#include <string.h>

enum {
    /* The controllers commit on the primary this often, so the next commit is no further from the last. */
    COMMIT_GAP_MS = 2000,
};

static uint64_t excess(uint64_t value, uint64_t over)
{
    return value > over ? value - over : 0;
}

void lag_record(struct lag_history *history, const struct lag_sample *primary, uint64_t stale_after_ms)
{
    if (history->n > 0) {
        const struct lag_sample *last = &history->samples[history->n - 1];
        bool is_same_system = primary->system_identifier == last->system_identifier;
        bool continues = is_same_system && primary->position.timeline == last->position.timeline &&
                         primary->position.lsn >= last->position.lsn;
        bool is_successor = is_same_system && primary->position.timeline > last->position.timeline;
        if (!continues && !is_successor && excess(primary->at_ms, history->heard_ms) <= stale_after_ms) {
            return;
        }
        if (!continues) {
            history->n = 0;
        } else if (primary->position.lsn == last->position.lsn ||
                   excess(primary->at_ms, last->at_ms) < LAG_SPACING_MS) {
            history->heard_ms = primary->at_ms;
            return;
        }
    }
    if (history->n == LAG_SAMPLES) {
        history->n--;
        (void)memmove(history->samples, history->samples + 1, history->n * sizeof *primary);
    }
    history->samples[history->n++] = *primary;
    history->heard_ms = primary->at_ms;
}

bool lag_measure(const struct lag_history *history, const struct lag_sample *standby, uint64_t stale_after_ms,
                 uint64_t *ret_lag_ms)
{
    const struct lag_sample *oldest = history->samples, *missing = oldest, *end = oldest + history->n;
    if (history->n == 0 || excess(standby->at_ms, history->heard_ms) > stale_after_ms ||
        standby->system_identifier != oldest->system_identifier ||
        standby->position.timeline > oldest->position.timeline) {
        return false;
    }
    /* A standby on an earlier timeline lacks all of this one, whatever its LSN. */
    while (standby->position.timeline == oldest->position.timeline && missing < end &&
           missing->position.lsn <= standby->position.lsn) {
        missing++;
    }
    *ret_lag_ms = missing < end ? excess(standby->at_ms, missing->at_ms) : 0;
    if (missing != oldest || standby->clock_ms == 0) {
        return true;
    }
    /* It is further behind than the history reaches, and commit times tell how far. But a primary that nobody
     * watched may have been idle for hours before the first sample, so give the standby time to catch up. */
    uint64_t earlier_ms = excess(oldest->clock_ms, standby->clock_ms + COMMIT_GAP_MS);
    if (earlier_ms > 0 && *ret_lag_ms < COMMIT_GAP_MS) {
        return false;
    }
    *ret_lag_ms += earlier_ms;
    return true;
}
