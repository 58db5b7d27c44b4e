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
    ((struct work *)data)->host = scope->host;
}

static void on_tick(void *data, const struct core *core)
{
    struct work *work = data;
    const struct record *record = &core->record;
    order_tick(&work->order, work->host, core);
    if (record->restart.phase != RESTART_NONE || record->restart.held[0] != '\0') {
        rolling_tick(&work->rolling, work->host, core);
    }
    scheduler_tick(&work->scheduler, work->host, core);
    shutdown_tick(&work->shutdown, work->host, core);
}

static void on_report(void *data, const struct core *core, struct reconciler_report *report)
{
    const struct work *work = data;
    bool is_current = core->leads && work->rolling.version == core->record.restart.version;
    restart_report(core, is_current ? work->rolling.waits_for : "", report);
    struct shutdown_state state;
    shutdown_state_load(work->host, core, &state);
    is_current = core->leads && work->shutdown.term == core->term && work->shutdown.serial == state.serial;
    shutdown_report(&state, core, is_current ? work->shutdown.waits_for : "", report);
}

static bool on_request(void *data, const struct core *core, const struct request *request,
                       reconciler_reply_cb done, void *ctx)
{
    struct work *work = data;
    if (!core->leads) {
        return false;
    }
    if (request->kind != REQUEST_RESTART) {
        return shutdown_take(&work->shutdown, work->host, core, request, done, ctx);
    }
    order_take(&work->order, work->host, core, request, done, ctx);
    return true;
}

static void on_forget(void *data)
{
    order_abandon(&((struct work *)data)->order,
                  PROBLEM(.code = "state_changed", .message = "the cluster is no longer managed"));
}

static bool is_busy(const void *data)
{
    const struct work *work = data;
    return work->order.job.state == JOB_RUNNING || work->rolling.job.state == JOB_RUNNING ||
           work->scheduler.job.state == JOB_RUNNING || work->shutdown.job.state == JOB_RUNNING ||
           work->shutdown.is_storing;
}

static void on_close(void *data)
{
    job_release(&((struct work *)data)->rolling.job);
    order_abandon(&((struct work *)data)->order,
                  PROBLEM(.code = "controller_stopping", .message = "this controller is shutting down",
                          .hint = "Check the outcome with \"pgregent status\"."));
}

const struct reconciler restart_reconciler = {.state_size = sizeof(struct work),
                                              .open = on_open,
                                              .tick = on_tick,
                                              .report = on_report,
                                              .request = on_request,
                                              .forget = on_forget,
                                              .is_busy = is_busy,
                                              .close = on_close};
