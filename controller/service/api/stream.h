/* GET /v1/events: what each subscriber is sent next. The listener owns the connections.
 *
 * A subscription is a cursor into the feed, and its text is made only when its socket can take it. So a subscriber
 * that does not read costs no memory and no time. */
#ifndef API_STREAM_H
#define API_STREAM_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "cluster/spec.h"

enum {
    SUBSCRIBERS_MAX = 200,
    STREAM_TICK_MS = 1000,
    STREAM_PATIENCE_TICKS =
        5, /* For a heartbeat, a socket that takes nothing, a leader, and a lagging log. */
    EVENT_ID_SIZE = 64,
    GROUP_PREFIX_SIZE = 9,
};

struct api;

struct subscription {
    /* Set by the listener. Neither may end another subscription. */
    void (*wake)(void *data); /* Call stream_write() when the socket is writable. */
    void (*drop)(void *data); /* Close the connection without writing. */
    void *data;

    struct api *api;         /* NULL: not subscribed. */
    char cluster[NAME_SIZE]; /* Empty: all. */
    char group[GROUP_PREFIX_SIZE];
    uint64_t cursor; /* It knows the Raft log up to this index. */
    bool has_missed, needs_states, needs_heartbeat, is_woken;
    unsigned stalled_ticks, ahead_ticks;
    struct subscription *next;
};

struct stream {
    struct subscription *subscriptions;
    unsigned n_subscriptions;
    uint64_t n_dropped;
    unsigned ticks, leaderless_ticks;
};

/* Connects the API to its feed, and disconnects it. */
void stream_open(struct api *api);
void stream_close(struct api *api);

/* Every STREAM_TICK_MS. */
void stream_tick(struct api *api);

/* Writes what is due, which may be nothing. false: close the connection. */
bool stream_write(struct subscription *subscription, FILE *out);

/* The connection is gone. Does nothing if it was not subscribed. */
void stream_leave(struct subscription *subscription);

#endif
