/* The daemon: one loop, and on it everything a controller consists of.
 *
 *     health ──observations──► core ──commands──► executor ──► PostgreSQL, hooks
 *        │                     ▲  │                  │
 *        └──► other controllers┘  └─entries─► raftlog┘ results
 *
 * This file only carries things from one room to the next; who decides is the core.
 *
 * Only daemon.c and main.c know struct daemon. Every other part is given the parts below it that it needs, and
 * reports upwards through callbacks:
 *
 *     api_source > precheck > machine, requests, proposals, everywhere, preflight, monitor, reconcilers > clusters, peers */
#ifndef DAEMON_DAEMON_H
#define DAEMON_DAEMON_H

#include "controller/act/executor/delegate.h"
#include "controller/act/executor/delegation.h"
#include "controller/service/daemon/api_source.h"
#include "controller/service/daemon/clusters.h"
#include "controller/service/daemon/leadership.h"
#include "controller/service/daemon/proposals.h"
#include "controller/service/daemon/story.h"
#include "controller/service/daemon/upgrade.h"
#include "health/health.h"
#include "hooks/prepared.h"

/* The exit status for a problem that a restart cannot fix. */
enum { EXIT_REFUSED = 2 };

struct everywhere;

struct daemon {
    uv_loop_t *loop;
    const char *config_path;
    struct config config;
    char *takeover_entry; /* For --recover (takeover.h); may be NULL. */
    struct membership membership;
    struct clusters clusters;
    struct proposals proposals;
    struct requests requests;
    struct executor *executor;
    struct delegation delegation;
    struct delegate delegate;
    struct prepared_hooks prepared;
    struct health *health;
    struct api *api;
    struct peers *peers;
    struct everywhere *everywhere;
    struct monitor *monitor;
    struct reconcilers *reconcilers;
    struct placements placements;
    struct preflights preflights;
    struct api_parts api_parts;
    uv_timer_t tick;
    uint64_t woken_ms;     /* When something last happened that ticks may have to follow up. */
    char group[NAME_SIZE]; /* Id of the Raft group. */
    struct quorum_story quorum_story;
    struct raftlog_change farewell;
    uint32_t successor_id; /* Whom a core wants to lead; 0: nobody. */
    struct raftlog_change transfer;
    int exit_code;
    struct upgrade upgrade;
    struct leadership leadership;
    uint64_t leadership_due_ms;
    struct raftlog_change yield; /* To an old or a nearer controller; its data is set meanwhile. */
    struct raftlog_submit raise; /* The format entry; its data is set while it is being committed. */
    struct error open_error;     /* Why the Raft log stopped before the daemon had started. */
};

/* Connect the parts that the Raft log needs while it opens. @daemon is zeroed but for its first members. */
void daemon_init(struct daemon *daemon, uv_loop_t *loop);

/* The step of daemon_start() that connects the parts which need the executor. Tests call it without a log. */
int daemon_open_parts(struct daemon *daemon);

/* After daemon_init(). */
int daemon_start(struct daemon *daemon, bool bootstrap, bool recover, struct error *err);

/* Hands leadership over, ends hooks, closes everything, and stops the loop. */
void daemon_stop(struct daemon *daemon, int exit_code);

/* Read configuration and certificates again; on an error the running ones stay. */
void daemon_reload(struct daemon *daemon);

#endif
