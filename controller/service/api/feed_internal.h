/* The feed as the API reads it. */
#ifndef API_FEED_INTERNAL_H
#define API_FEED_INTERNAL_H

#include "controller/service/api/counters.h"
#include "controller/service/api/feed.h"

enum { FEED_EVENTS_MAX = 1024 }; /* A failover has about ten. */

struct feed_event {
    uint64_t index;
    const char *type;
    char cluster[NAME_SIZE];
    char *data; /* Owned: a JSON object without the id. */
};

struct feed {
    uint64_t floor; /* Every event with a higher index is in the ring. */
    unsigned first, n;
    struct feed_event ring[FEED_EVENTS_MAX];
    struct counters counters;
    /* Called after each change; may be NULL. @cluster NULL: it concerns all. */
    void (*changed)(void *data, const char *cluster);
    void *data;
};

/* The oldest event after @index, or NULL. */
const struct feed_event *feed_next(const struct feed *feed, uint64_t index);

/* An event's data, for free(). @record NULL: it is about no cluster. NULL: out of memory. */
char *feed_describe(const char *type, const struct record *record, int64_t time_ms, const char *what);

#endif
