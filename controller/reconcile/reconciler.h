/* A reconciler keeps something around a cluster in order, such as replication slots or the WAL archive.
 *
 * It reads the core and never changes the cluster state except by an operator's request, so a failover neither waits
 * for it nor depends on it. It keeps nothing that must survive its controller: a new leader starts from what the
 * servers say. To change a server, it runs an action that begins with run_claim() (R8). */
#ifndef RECONCILE_RECONCILER_H
#define RECONCILE_RECONCILER_H

#include <uv.h>

#include "controller/config/config.h"
#include "controller/core/core.h"
#include "controller/reconcile/report.h"

struct executor;

/* @code: enum error_code; @text: the answer, or why not. Borrowed for the call. */
typedef void (*reconciler_reply_cb)(void *ctx, int code, const char *text);

/* What the daemon offers. It outlives the reconciler. */
struct reconciler_host {
    uv_loop_t *loop;
    const struct config *config;
    struct executor *executor;
    void *data;
    /* Make a request as an operator would. @done is called once, perhaps before this returns. */
    void (*request)(void *data, const struct request *request, reconciler_reply_cb done, void *ctx);
};

/* Every function is optional. @self is what open() returned. */
struct reconciler {
    void *(*open)(const struct reconciler_host *host);
    /* For each cluster, every TICK_MS, on every controller. Only act if core->leads. */
    void (*tick)(void *self, const struct core *core);
    /* Add to the cluster's status and metrics. */
    void (*report)(void *self, const struct core *core, struct reconciler_report *report);
    /* Would a switchover to @candidate lose something? @ret_why then says what, with a HINT. */
    bool (*bars_switchover)(void *self, const struct core *core, uint32_t candidate, char *ret_why,
                            size_t size);
    /* The cluster is no longer managed. Its actions have been cancelled, and may conclude later. */
    void (*forget)(void *self, const char *cluster);
    /* All actions have concluded and no tick follows. Free @self. */
    void (*close)(void *self);
};

#endif
