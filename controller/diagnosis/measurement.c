#include "controller/diagnosis/measurement.h"

#include "base/clock.h"

enum { POLL_GAP_MS = 1000 }; /* Five ticks of a controller at rest. */

bool measurement_is_due(struct measurement *it, uint64_t period_ms)
{
    const uint64_t now_ms = clock_now_ms();
    if (!measurement_is_scheduled(it) && measurement_has_expired(it)) {
        measurement_drop(it); /* No look was possible, so none is late. */
    }
    it->polled_ms = now_ms;
    const uint64_t next_ms = it->is_wanted || it->began_ms == 0 ? now_ms : it->began_ms + period_ms;
    if (it->due_ms == 0 || it->due_ms > now_ms) {
        it->due_ms = next_ms > now_ms && it->taken_ms != 0 ? next_ms : now_ms;
    }
    return !it->is_running && next_ms <= now_ms;
}

void measurement_begin(struct measurement *it)
{
    it->began_ms = clock_now_ms();
    it->due_ms = it->due_ms == 0 || it->due_ms > it->began_ms ? it->began_ms : it->due_ms;
    it->is_running = true;
    it->is_wanted = false;
}

void measurement_end(struct measurement *it, bool has_result)
{
    it->is_running = false;
    if (has_result) {
        it->taken_ms = it->began_ms;
        it->asked_ms = 0;
        it->due_ms = clock_now_ms() + MEASUREMENT_GRACE_MS; /* Until the next tick gives the period. */
    }
}

void measurement_drop(struct measurement *it)
{
    it->taken_ms = it->due_ms = 0;
}

int64_t measurement_ask(struct measurement *it, uint64_t since_ms)
{
    if (it->taken_ms != 0 && it->taken_ms >= since_ms) {
        return -1;
    }
    it->is_wanted |= it->began_ms < since_ms;
    it->asked_ms = it->asked_ms != 0 ? it->asked_ms : clock_now_ms();
    return (int64_t)(clock_now_ms() - it->asked_ms);
}

bool measurement_is_scheduled(const struct measurement *it)
{
    return it->polled_ms != 0 && clock_now_ms() - it->polled_ms < POLL_GAP_MS;
}

uint64_t measurement_expiry_ms(const struct measurement *it)
{
    return it->due_ms == 0 ? 0 : it->due_ms + (it->grace_ms != 0 ? it->grace_ms : MEASUREMENT_GRACE_MS);
}

bool measurement_has_expired(const struct measurement *it)
{
    return it->due_ms != 0 && clock_now_ms() >= measurement_expiry_ms(it);
}

bool measurement_is_current(const struct measurement *it)
{
    return it->taken_ms != 0 && !measurement_has_expired(it);
}
