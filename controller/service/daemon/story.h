/* The log of one cluster for its DBA: failovers, switchovers, repairs and lost protection, a sentence each
 * (docs/reference/logs.md). It watches what goes into the core and what comes out, and never influences a decision.
 *
 * Every controller logs the decisions as they are committed. Only the leader logs what it observes or does. */
#ifndef DAEMON_STORY_H
#define DAEMON_STORY_H

#include <stdbool.h>
#include <stdint.h>

#include "controller/core/core.h"
#include "raftlog/raftlog.h"

/* The newest command of one kind for one node. */
struct story_task {
    uint64_t id;
    bool has_failed;
    uint64_t
        warned_ms; /* When its failure was last a warning; 0: it has not failed since its last success. */
};

struct story {
    /* The cluster state before the current entry. */
    uint64_t version;
    enum step step;
    uint32_t acks;
    bool was_fallback;     /* The newest rule named a local standby against the policy. */
    bool was_asynchronous; /* The last settled primary may have acknowledged commits on its own. */
    bool is_degraded;      /* A warning said that commits wait for too few standbys, or for local ones. */

    enum hook_event repairs[NODES_MAX];  /* The rewind or clone that was logged as started. */
    enum hook_event attempts[NODES_MAX]; /* The one that was attempted last. */
    uint64_t repair_since_ms[NODES_MAX]; /* When its newest attempt started. */
    nodeset down;                        /* Nodes that were logged as down, or as replaced. */
    uint32_t waiting_row;                /* Of the core's reason for waiting; 0: none. */
    bool is_blocked;                     /* That reason keeps the cluster without a primary. */
    uint64_t waiting_due_ms;
    struct story_task tasks[COMMAND_KIND_NR][NODES_MAX + 1];
    struct story_task hooks[HOOK_EVENT_NR];
};

/* Start from the state that @core has now. */
void story_begin(struct story *story, const struct core *core);

/* After core_step() has turned @event into @commands. @wall_ms is the current time. */
void story_step(struct story *story, const struct core *core, const struct event *event,
                const struct commands *commands, int64_t wall_ms);

/* How long the controllers have been without a leader. Starts zeroed. */
struct quorum_story {
    uint64_t since_ms; /* 0: there is a leader. */
    uint64_t warned_ms;
};

/* Call regularly. Warns once there has been no leader for @patience_ms. */
void story_quorum(struct quorum_story *story, const struct raftlog_status *status, uint64_t now_ms,
                  uint64_t patience_ms);

#endif
