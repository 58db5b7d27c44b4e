/* The counters and histograms of /metrics.
 *
 * A controller counts only what is committed while it leads. So a replayed log counts nothing, and the sum over the
 * controllers counts nothing twice. */
#ifndef API_COUNTERS_H
#define API_COUNTERS_H

#include <stdio.h>

#include "controller/core/core.h"
#include "controller/service/api/feed.h"

struct api_source;

struct counters {
    struct cluster_counters *clusters; /* Owned list. */
};

void counters_release(struct counters *counters);
void counters_forget(struct counters *counters, const char *cluster);

/* As for feed_add(). */
void counters_add(struct counters *counters, const struct entry *entry, const struct feed_mark *before,
                  const struct record *record);

/* Series start at zero before anything is counted, because rate() misses the first sample of a series. */
void counters_write(struct counters *counters, const struct api_source *source, FILE *out,
                    const struct core *const *cores, unsigned n);

#endif
