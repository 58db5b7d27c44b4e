/* Replay lag in time: for how long the primary has had WAL that a standby has not replayed.
 *
 * PostgreSQL's own figures do not serve. now() - pg_last_xact_replay_timestamp() grows while the primary is idle,
 * and compares two clocks. pg_stat_replication.replay_lag stands still while replay is paused. So each controller
 * remembers where the primary's WAL ended when. The result is too low by up to the time between two samples. */
#ifndef HEALTH_LAG_H
#define HEALTH_LAG_H

#include <stdbool.h>
#include <stdint.h>

#include "base/position.h"

enum {
    LAG_SAMPLES = 128,
    LAG_SPACING_MS = 400, /* Faster probes must not shorten the history. */
};

/* One answer of a server. */
struct lag_sample {
    uint64_t system_identifier;
    struct position position; /* Flushed by a primary, replayed by a standby. */
    uint64_t clock_ms;        /* A primary's time; the time of a standby's last replayed commit, or 0. */
    uint64_t at_ms;           /* The controller's monotonic time. */
};

/* All zero when empty. */
struct lag_history {
    unsigned n;
    struct lag_sample samples[LAG_SAMPLES]; /* Oldest first, with rising LSNs. */
    uint64_t heard_ms;                      /* The primary's last answer. */
};

/* Of two primaries, the one on the later timeline counts until it has been silent for @stale_after_ms. */
void lag_record(struct lag_history *history, const struct lag_sample *primary, uint64_t stale_after_ms);

/* False: no primary that @standby could follow has answered within @stale_after_ms. */
bool lag_measure(const struct lag_history *history, const struct lag_sample *standby, uint64_t stale_after_ms,
                 uint64_t *ret_lag_ms);

#endif
