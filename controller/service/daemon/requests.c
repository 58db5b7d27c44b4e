#include "controller/service/daemon/requests.h"

#include <stdlib.h>

#include "controller/core/schema.h"
#include "controller/service/daemon/formats.h"

/* An operator's request until the core has answered it. */
struct waiter {
    uint64_t id;
    requests_reply_cb done;
    void *ctx;
    struct waiter *next;
};

void requests_reply(struct requests *requests, uint64_t id, int code, struct problem answer)
{
    for (struct waiter **w = &requests->waiters; *w != NULL; w = &(*w)->next) {
        if ((*w)->id == id) {
            struct waiter *waiter = *w;
            *w = waiter->next;
            waiter->done(waiter->ctx, code, answer);
            free(waiter);
            return;
        }
    }
}

/* ERR_REFUSED if @request uses something that an older member could not store. */
static int check_format(const struct requests *requests, const struct request *request, struct error *err)
{
    const char *name;
    unsigned needed = fields_format(&request_schema, request, &name);
    if (needed == 1 || needed <= requests->clusters->format || !requests->membership->is_leader) {
        return ERR_OK;
    }
    struct raftlog_status status;
    raftlog_status(requests->membership->raftlog, &status);
    formats_explain(&status, name, needed, err);
    return ERR_REFUSED;
}

void requests_ask(struct requests *requests, const struct request *request, requests_reply_cb done, void *ctx)
{
    if (requests->membership->is_stopping) {
        done(ctx, ERR_UNKNOWN,
             PROBLEM(.code = "controller_stopping", .message = "this controller is shutting down",
                     .hint = "Try again."));
        return;
    }
    struct error err;
    if (check_format(requests, request, &err) != ERR_OK) {
        done(ctx, err.code, error_problem(&err));
        return;
    }
    struct core *core = clusters_find(requests->clusters, request->cluster);
    bool is_new = request->kind == REQUEST_APPLY && (core == NULL || core->record.version == 0);
    if (is_new && clusters_count(requests->clusters) >= CLUSTERS_MAX) {
        done(ctx, ERR_REFUSED,
             PROBLEM(.code = "limit_reached",
                     .message =
                         PHRASE("these controllers have reached the limit of %d clusters", CLUSTERS_MAX),
                     .hint = PHRASE("Use another group for %s.", request->cluster)));
        return;
    }
    if (core == NULL && request->kind == REQUEST_APPLY && requests->membership->is_leader) {
        core = clusters_add(requests->clusters, request->cluster);
    }
    struct waiter *waiter = core == NULL ? NULL : malloc(sizeof *waiter);
    if (waiter == NULL) {
        done(ctx, ERR_NOT_FOUND,
             PROBLEM(.code = "unknown_cluster",
                     .message = PHRASE("there is no such cluster: %s", request->cluster),
                     .hint = "\"pgregent status\" lists the managed clusters."));
        return;
    }
    struct request numbered = *request;
    numbered.id = ++requests->next_request_id;
    *waiter = (struct waiter){.id = numbered.id, .done = done, .ctx = ctx, .next = requests->waiters};
    requests->waiters = waiter;
    clusters_feed(requests->clusters, core, &(struct event){.kind = EVENT_REQUEST, .request = &numbered});
}

void requests_stop(struct requests *requests)
{
    while (requests->waiters != NULL) {
        requests_reply(requests, requests->waiters->id, ERR_UNKNOWN,
                       PROBLEM(.code = "controller_stopping", .message = "this controller is shutting down",
                               .hint = "Check the outcome with \"pgregent status\"."));
    }
}
