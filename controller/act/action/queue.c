#include "controller/act/action/queue.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/failpoint.h"
#include "controller/act/action/action.h"

bool reach_failpoint(const struct action *action, const char *suffix)
{
    char name[48];
    (void)snprintf(name, sizeof name, "%s%s%s", action->ticket != 0 ? "delegate." : "",
                   command_names[action->command.kind], suffix);
    return FAILPOINT(name);
}

/* Start whoever has nobody before him. */
static void start_next(struct executor *executor)
{
    for (struct action *action = executor->actions; action != NULL; action = action->next) {
        struct action *before = executor->actions;
        while (before != action && !executor->policy->must_wait(before, action)) {
            before = before->next;
        }
        if (before != action || action->is_started || action->is_ended) {
            continue;
        }
        if (reach_failpoint(action, "")) {
            action_cancel(action, ERR_UNKNOWN, "failpoint");
        } else {
            action_start(action);
        }
    }
}

static void on_close(uv_handle_t *handle)
{
    struct executor *executor = handle->data;
    void (*closed)(void *data) = executor->closed;
    void *data = executor->options.data;
    while (executor->servers != NULL) {
        struct server *server = executor->servers;
        executor->servers = server->next;
        server_release(server);
        if (server->is_resolving) {
            resolve_cancel(&server->resolve);
        }
        free(server);
    }
    free(executor);
    closed(data);
}

static void close_if_idle(struct executor *executor)
{
    if (executor->closed != NULL && executor->actions == NULL) {
        uv_close((uv_handle_t *)&executor->handle, on_close);
    }
}

void executor_enter(struct action *action)
{
    struct action **link = &action->executor->actions;
    while (*link != NULL) {
        link = &(*link)->next;
    }
    *link = action;
    start_next(action->executor);
}

void executor_leave(struct action *action)
{
    struct action **link = &action->executor->actions;
    while (*link != action) {
        link = &(*link)->next;
    }
    *link = action->next;
    start_next(action->executor);
    close_if_idle(action->executor);
}

void executor_enter_term(struct executor *executor, uint64_t term)
{
    if (executor->term != term) {
        executor_deposed(executor);
        executor->term = term;
    }
}

void executor_deposed(struct executor *executor)
{
    for (struct action *action = executor->actions; action != NULL; action = action->next) {
        if (action->is_leading) { /* Looking at nodes, and a follower's own hooks, need no office. */
            action_cancel(action, ERR_DEPOSED, "this controller is no longer the leader");
        }
    }
    for (struct server *server = executor->servers; server != NULL; server = server->next) {
        server_release(server);
        server_close_reader(server);
    }
}

void executor_forget(struct executor *executor, const char *cluster)
{
    for (struct action *action = executor->actions; action != NULL; action = action->next) {
        if (strcmp(action->record.settings.cluster, cluster) == 0) {
            action_cancel(action, ERR_CANCELED, "the cluster is no longer managed");
        }
    }
    for (struct server *server = executor->servers; server != NULL; server = server->next) {
        if (strcmp(server->cluster, cluster) == 0) {
            server_release(server);
            server_close_reader(server);
        }
    }
}

void executor_close(struct executor *executor, void (*closed)(void *data))
{
    executor->closed = closed;
    for (struct action *action = executor->actions; action != NULL; action = action->next) {
        action_cancel(action, ERR_CANCELED, "this controller is shutting down");
    }
    executor_deposed(executor);
    close_if_idle(executor);
}
