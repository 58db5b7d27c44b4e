/* A reconciler keeps something around a cluster in order, such as replication slots or the WAL archive.
 *
 * It reads the core and never changes the cluster state except by an operator's request, so a failover neither waits
 * for it nor depends on it. A new leader starts from what the servers say, and from the reconciler's memo.
 * To change a server, it runs an action that begins with run_claim() (R8). */
#ifndef RECONCILE_RECONCILER_H
#define RECONCILE_RECONCILER_H

#include <uv.h>

#include "base/problem.h"
#include "cluster/agent_messages.h"
#include "controller/core/core.h"
#include "controller/reconcilers/report.h"
#include "controller/service/config/config.h"

struct executor;
struct finding;
struct placement;
struct runner;

/* @code: enum error_code. @answer says why not; with ERR_OK its message is the answer. Borrowed for the call. */
typedef void (*reconciler_reply_cb)(void *ctx, int code, struct problem answer);

/* What the daemon offers. It outlives the reconciler. */
struct reconciler_host {
    uv_loop_t *loop;
    const struct config *config;
    struct executor *executor;
    void *data;
    /* Make a request as an operator would. @done is called once, perhaps before this returns. */
    void (*request)(void *data, const struct request *request, reconciler_reply_cb done, void *ctx);
    /* A JSON value that all controllers keep for a cluster until it is forgotten. NULL if there is none. Valid until
     * the caller returns to the loop. Its form is stored data: later releases must be able to read it. */
    const json_t *(*memo)(void *data, const char *cluster, const char *name);
    /* Only at the leader. Takes over the reference to @value; null removes the memo. @done is called once, perhaps
     * before this returns, and before close(). After an error the value may still be committed. @done may be NULL
     * if a later tick compares the memo again. */
    void (*save_memo)(void *data, const char *cluster, const char *name, json_t *value,
                      reconciler_reply_cb done, void *ctx);
    /* These nodes, and no others, are about to be stopped by their hosts. The core forgets it when leadership changes.
     * Free when nothing has changed, so it may be called in every tick. */
    void (*set_stopping)(void *data, const char *cluster, nodeset nodes);
    /* Likewise for the nodes whose start has made progress lately. */
    void (*set_replaying)(void *data, const char *cluster, nodeset nodes);
    /* Likewise for EVENT_LOCKED_OUT. */
    void (*set_locked_out)(void *data, const char *cluster, nodeset nodes);
    void (*set_fitness)(void *data, const char *cluster, uint32_t node, const struct fitness *fitness);
    /* What this controller's last periodic check found about @node with one of @effects (check/check.h), or NULL. Valid
     * until the caller returns to the loop. */
    const struct finding *(*find_problem)(void *data, const struct core *core, uint32_t node,
                                          unsigned effects);
    /* At the leader: the member "settings" of the last status of @node's agent (cluster/agent_protocol.h), and the
     * uv_now() at which that was asked for. JSON null: the agent is too old. NULL: it does not answer. Valid until the
     * caller returns to the loop. */
    const json_t *(*agent_settings)(void *data, const struct core *core, uint32_t node,
                                    uint64_t *ret_asked_ms);
    /* The same for the member "backup" (cluster/repository.h). */
    const json_t *(*agent_backup)(void *data, const struct core *core, uint32_t node);
    /* The whole of that status. All zeroes: the agent has not answered this leader. */
    const struct agent_status *(*agent_status)(void *data, const struct core *core, uint32_t node);
    /* Does this controller know a leader, which then answers `status` for it? */
    bool (*has_leader)(void *data);
    /* Has the failover or switchover of another cluster than @core's just begun? Periodic work then waits. */
    bool (*is_other_recovering)(void *data, const struct core *core);
    /* For how long the cluster has been at rest, and how to end that (health/health.h). */
    uint64_t (*quiet_ms)(void *data, const char *cluster);
    void (*end_rest)(void *data, const char *cluster);
    /* The members of the group, this one included. Fills at most @max. */
    unsigned (*list_controllers)(void *data, struct raftlog_member *ret_members, unsigned max);
    /* The site of one of them, and whether it is a witness (diagnosis/quorum.h). */
    void (*placement)(void *data, const struct raftlog_member *member, struct placement *ret_placement);
    /* Outside the log: from the leader to all followers, or from a follower to the leader. It may get lost. Takes over
     * the reference to @message, an object whose member names the reconciler. */
    void (*tell_controllers)(void *data, const char *cluster, json_t *message);
};

/* For open(). All of it outlives the state. */
struct reconciler_scope {
    const struct reconciler_host *host;
    const char *cluster;
    void *shared;
    struct runner **runners; /* For runner_open(). */
};

/* The daemon keeps each reconciler's state for each cluster, and passes it as @self. Every function is optional. */
struct reconciler {
    const char *name; /* `switchover --skip-hook NAME` overrides bars_switchover(). May be NULL. */
    size_t state_size;
    size_t shared_size; /* Of what all clusters have in common. Both begin as zeroes. */
    void (*open)(void *self, const struct reconciler_scope *scope);
    /* For each cluster, every TICK_MS or four at rest, on every controller. Only act if core->leads. */
    void (*tick)(void *self, const struct core *core);
    /* What any reconciler of the member @controller has sent with tell_controllers(). */
    void (*hear)(void *self, const struct core *core, const char *controller, const json_t *message);
    /* Add to the cluster's status and metrics. What comes from a periodic look goes by report_measurement(). */
    void (*report)(void *self, const struct core *core, struct reconciler_report *report);
    /* A switchover was requested: catch up before bars_switchover() is asked. Call @done once, perhaps before returning,
     * and within a few seconds. */
    void (*prepare_switchover)(void *self, const struct core *core, void (*done)(void *ctx), void *ctx);
    /* Would a switchover to @candidate lose something? @ret_why then says what. */
    bool (*bars_switchover)(void *self, const struct core *core, uint32_t candidate,
                            struct kept_problem *ret_why);
    /* Take an operator's request, and call @done once. Returns false if it is not for this reconciler. */
    bool (*request)(void *self, const struct core *core, const struct request *request,
                    reconciler_reply_cb done, void *ctx);
    /* The cluster is no longer managed. Its actions have been cancelled, and may conclude later. If it returns, it
     * gets a new state. */
    void (*forget)(void *self);
    /* Does a callback that is yet to come refer to @self? A forgotten state is kept until none does. */
    bool (*is_busy)(const void *self);
    /* @self is about to be freed: it was forgotten, or the daemon ends and all actions have concluded. */
    void (*close)(void *self);
};

#endif
