/* An outage that a rare success does not end. Time without service adds to it, and time with service takes as much away.
 * So it grows for as long as a service fails more than half of the time. */
#ifndef CLUSTER_DOWNTIME_H
#define CLUSTER_DOWNTIME_H

#include <stdint.h>

/* All zeroes: there is none. */
struct downtime {
    uint64_t since_ms; /* When it began. */
    uint64_t lost_ms;
};

/* The service failed from @from_ms until @now_ms. @most_ms bounds the time that it later needs to prove itself. */
static inline void downtime_extend(struct downtime *outage, uint64_t from_ms, uint64_t now_ms,
                                   uint64_t most_ms)
{
    const uint64_t lost_ms = outage->lost_ms + now_ms - from_ms;
    outage->since_ms = outage->since_ms != 0 ? outage->since_ms : from_ms;
    outage->lost_ms = lost_ms < most_ms ? lost_ms : most_ms;
}

/* It worked for that time. */
static inline void downtime_shorten(struct downtime *outage, uint64_t from_ms, uint64_t now_ms)
{
    if (now_ms - from_ms < outage->lost_ms) {
        outage->lost_ms -= now_ms - from_ms;
    } else {
        *outage = (struct downtime){0};
    }
}

#endif
