/* The daemon: one loop, and on it everything a controller consists of.
 *
 *     health ──observations──► core ──commands──► executor ──► PostgreSQL, hooks
 *        │                     ▲  │                  │
 *        └──► other controllers┘  └─entries─► raftlog┘ results
 *
 * This file only carries things from one room to the next; who decides is the core. */
#ifndef DAEMON_DAEMON_H
#define DAEMON_DAEMON_H

#include "controller/api/api.h"
#include "controller/config/config.h"
#include "controller/core/core.h"
#include "controller/executor/executor.h"
#include "controller/daemon/journal.h"
#include "controller/daemon/story.h"
#include "health/health.h"
#include "raftlog/raftlog.h"

/* Of one group of controllers. Each takes its part of one loop, and of every snapshot of the log. */
enum { CLUSTERS_MAX = 32 };

/* The exit status for a problem that a restart cannot fix. */
enum { EXIT_REFUSED = 2 };

struct everywhere;
struct monitor;
struct peers;
struct preflight;

struct daemon {
    uv_loop_t *loop;
    const char *config_path;
    struct config config;
    struct raftlog *raftlog;
    struct executor *executor;
    struct health *health;
    struct api *api;
    struct peers *peers;
    struct everywhere *everywhere;
    struct monitor *monitor;
    bool is_leader;
    uint64_t term;
    uint32_t self_id, leader_id; /* In the Raft group. */
    unsigned n_clusters;
    struct core **clusters; /* Owned. */
    uint64_t next_request_id;
    struct waiter *waiters;       /* Owned: requests that were not answered yet. */
    struct preflight *preflights; /* Owned. */
    uv_timer_t tick;
    char group[NAME_SIZE]; /* Id of the Raft group. */
    struct journal journal;
    struct quorum_story quorum_story;
    bool is_stopping;
    struct raftlog_change farewell;
    uint32_t successor_id; /* Whom a core wants to lead; 0: nobody. */
    struct raftlog_change transfer;
    int exit_code;
    uint32_t format;             /* Of the group, as applied here (controller/daemon/formats.h); 0 counts as 1. */
    struct raftlog_submit raise; /* The format entry; its data is set while it is being committed. */
    uint64_t withheld_ms;        /* When an entry was last logged as too new for the group. */
    bool is_outdated;            /* The Raft log has something that this release cannot read. */
    struct error open_error;     /* Why the Raft log stopped before the daemon had started. */
};

/* @daemon is zeroed but for loop, config_path and config. */
int daemon_start(struct daemon *daemon, bool bootstrap, bool recover, struct error *err);

/* Hands leadership over, ends hooks, closes everything, and stops the loop. */
void daemon_stop(struct daemon *daemon, int exit_code);

/* Read configuration and certificates again; on an error the running ones stay. */
void daemon_reload(struct daemon *daemon);

/* Ask the core of a cluster for something; @done is called once, with an enum error_code and the answer. */
typedef void (*daemon_reply_cb)(void *ctx, int code, const char *text);
void daemon_request(struct daemon *daemon, const struct request *request, daemon_reply_cb done, void *ctx);

/* NULL where there is no such cluster. */
struct core *daemon_cluster(const struct daemon *daemon, const char *name);

/* Let a core know of something, and do what it commands. */
void daemon_feed(struct daemon *daemon, struct core *core, const struct event *event);

/* How the API sees all this (controller/daemon/api_source.c). */
struct api_source api_source_of(struct daemon *daemon);

#endif
