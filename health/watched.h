/* What the health monitor keeps about the clusters and nodes that it watches. Private to this directory. */
#ifndef HEALTH_WATCHED_H
#define HEALTH_WATCHED_H

#include "base/pg_session.h"
#include "health/detector.h"
#include "health/health.h"
#include "health/lag.h"
#include "health/probe.h"
#include "health/transport.h"
#include "health/turns.h"

enum { CALM_TICK_MS = 100 };

struct link {
    struct watched *node; /* NULL: dropped; frees itself when what is owed has been called back. */
    struct pg_session *session;
    struct pg_query query;
    struct probe_memory memory;
    struct transport transport;
    uint64_t asked_ms;
    uint64_t asked_clock_ms; /* The loop's time stands still during a turn, however long that takes. */
    bool waiting;            /* For a callback. */
    bool wants_pulse;        /* The read under way asks only for that. */
    uint64_t whole_ms;       /* When a read last asked for everything. */
    bool is_sender;          /* It takes a WAL sender, because clients had all connections. */
    pg_session_cb on_open;
    struct error refusal; /* Of the ordinary login, if it is a sender. */
};

struct watched {
    struct watched *next;
    struct cluster *cluster;
    bool dropped; /* Swept by the next tick: its callers may still be looking at it. */
    char host[HOST_SIZE];
    uint32_t port;
    bool may_lead;
    bool is_local; /* On this controller's host. */
    struct link *kept, *fresh, *writer;
    struct detector detector;
    struct turns logins, writes; /* The latter also stand for the test of the data. */
    uint64_t flushing_ms;        /* When it last had flushed all its WAL, or more than before. */
    struct storage_round round;
    uint64_t test_rest_ms, next_test_ms;
    bool worried;
    bool is_stop_expected;
    uint64_t stopped_ms;  /* When such a stop ended the kept connection; 0: a login was answered since. */
    uint64_t reported_ms; /* When another controller last found fault with it; 0: none has. */
    uint64_t full_ms;     /* When it last had no connection left. */
    char state[PROBE_STATE_SIZE]; /* Of the last answer, on whichever connection. */
    char unverified[TEXT_SIZE];   /* Likewise: the mark of new files. */
    uint64_t reread_ms;           /* When its files were last read again. */
    uint64_t told_ms;
    bool was_repeat; /* What was told then. */
    uint64_t answered_clock_ms;
    struct observation observation;
};

struct cluster {
    struct cluster *next;
    struct health *health;
    bool dropped;
    struct settings settings;
    uint64_t alert_until_ms;
    uint64_t changed_ms; /* See health_quiet_ms(). */
    uint64_t moved_ms;   /* When the pulse of a node last changed. */
    uint64_t doubted_ms; /* When this or another controller last found any fault with a node. */
    struct lag_history history;
    struct watched *nodes;
};

struct health {
    uv_loop_t *loop;
    uv_timer_t timer;
    uv_timer_cb on_tick;
    uint64_t due_clock_ms; /* The next tick. */
    char application_name[64];
    char passfile[PATH_SIZE_MAX];
    char sslmode[16];
    bool requires_binding;
    uint64_t login_every_ms;
    bool is_follower;
    uint32_t self_id;
    unsigned n_alerts; /* Clusters that had one at the last tick. */
    void (*observed)(void *data, const struct observation *observation, bool is_repeat);
    void (*probed)(void *data, const struct turn *turn);
    void (*closed)(void *data);
    void *data;
    struct cluster *clusters;
};

static inline uint64_t loop_ms(const struct watched *node)
{
    return uv_now(node->cluster->health->loop);
}

#endif
