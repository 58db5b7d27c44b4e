/* Planned work: rolling restarts, scheduled switchovers, and stopping and starting the whole cluster. */
#include "controller/reconcilers/restart/reconciler.h"

#include "controller/reconcilers/restart/order.h"
#include "controller/reconcilers/restart/rolling.h"
#include "controller/reconcilers/restart/schedule.h"
#include "controller/reconcilers/restart/shutdown.h"
#include "controller/reconcilers/restart/view.h"

struct work {
    const struct reconciler_host *host;
    struct order order;
    struct rolling rolling;
    struct scheduler scheduler;
    struct shutdown shutdown;
};

static void on_open(void *data, const struct reconciler_scope *scope)
{
    struct work *work = data;
    work->host = scope->host;
    work->order.runner.job.notes = &work->order.notes;
    work->rolling.runner.job.notes = &work->rolling.notes;
    runner_open(&work->order.runner, scope, &order_operation, &work->order);
    runner_open(&work->rolling.runner, scope, &rolling_operation, &work->rolling);
    runner_open(&work->scheduler.runner, scope, &schedule_operation, &work->scheduler);
    runner_open(&work->shutdown.order, scope, &shutdown_order, &work->shutdown);
    runner_open(&work->shutdown.runner, scope, &shutdown_operation, &work->shutdown);
}

static void on_report(void *data, const struct core *core, struct reconciler_report *report)
{
    const struct work *work = data;
    struct shutdown_state state;
    restart_report(core, runner_waits_for(&work->rolling.runner, core), report);
    shutdown_state_load(work->host, core, &state);
    shutdown_report(&state, core, runner_waits_for(&work->shutdown.runner, core), report);
}

static bool on_request(void *data, const struct core *core, const struct request *request,
                       reconciler_reply_cb done, void *ctx)
{
    struct work *work = data;
    if (!core->leads) {
        return false;
    }
    if (request->kind != REQUEST_RESTART) {
        return shutdown_take(&work->shutdown, core, request, done, ctx);
    }
    order_take(&work->order, core, request, done, ctx);
    return true;
}

const struct reconciler restart_reconciler = {
    .state_size = sizeof(struct work), .open = on_open, .report = on_report, .request = on_request};
