/* What the API learns from the Raft log as it is applied: the events of GET /v1/events, and the counters of
 * /metrics. The daemon owns the feed, because the log is replayed before the API listens.
 *
 * An entry gives at most one event, whose id is the entry's index and whose text depends on the replicated state
 * alone. So every controller has the same events under the same ids. */
#ifndef API_FEED_H
#define API_FEED_H

#include <stdbool.h>
#include <stdint.h>

#include "controller/core/record.h"

struct feed;

/* What the feed must know of a record before an entry changes it. */
struct feed_mark {
    uint32_t epoch, committed_epoch;
    enum step step;
    int64_t step_time_ms;
};

struct feed *feed_new(void);
void feed_free(struct feed *feed);

struct feed_mark feed_mark(const struct record *record);

/* The next two ignore a @feed of NULL. */

/* @entry, at @index of the Raft log, has changed @record. @leads: this controller is the leader. */
void feed_add(struct feed *feed, uint64_t index, const struct entry *entry, const struct feed_mark *before,
              const struct record *record, bool leads);

/* A snapshot has replaced the state, so the events up to @index are unknown here. */
void feed_restore(struct feed *feed, uint64_t index);

#endif
