/* Planned work: rolling restarts, scheduled switchovers, and stopping and starting the whole cluster. */
#include "controller/reconcilers/restart/reconciler.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/reconcilers/restart/order.h"
#include "controller/reconcilers/restart/rolling.h"
#include "controller/reconcilers/restart/schedule.h"
#include "controller/reconcilers/restart/shutdown.h"
#include "controller/reconcilers/restart/view.h"

/* Made when a cluster first has such work. It stays until the end, because a job may outlive its cluster. */
struct work {
    struct work *next;
    char cluster[NAME_SIZE];
    struct order order;
    struct rolling rolling;
    struct scheduler scheduler;
    struct shutdown shutdown;
};

struct restarter {
    const struct reconciler_host *host;
    struct work *works;
};

static struct work *find_work(const struct restarter *self, const char *cluster)
{
    struct work *work = self->works;
    while (work != NULL && strcmp(work->cluster, cluster) != 0) {
        work = work->next;
    }
    return work;
}

static struct work *need_work(struct restarter *self, const struct core *core)
{
    struct work *work = find_work(self, core->cluster);
    if (work == NULL) {
        work = allocate(sizeof *work);
        (void)memcpy(work->cluster, core->cluster, sizeof work->cluster);
        work->next = self->works;
        self->works = work;
    }
    return work;
}

static void *on_open(const struct reconciler_host *host)
{
    struct restarter *self = allocate(sizeof *self);
    self->host = host;
    return self;
}

static void on_tick(void *data, const struct core *core)
{
    struct restarter *self = data;
    const struct record *record = &core->record;
    bool has_restart = record->restart.phase != RESTART_NONE || record->restart.held[0] != '\0';
    bool has_work = has_restart || record->schedule.at_ms != 0 || shutdown_state_exists(self->host, core);
    struct work *work = core->leads && has_work ? need_work(self, core) : find_work(self, core->cluster);
    if (work == NULL) {
        return;
    }
    order_tick(&work->order, self->host, core);
    if (has_restart) {
        rolling_tick(&work->rolling, self->host, core);
    }
    scheduler_tick(&work->scheduler, self->host, core);
    shutdown_tick(&work->shutdown, self->host, core);
}

static void on_report(void *data, const struct core *core, struct reconciler_report *report)
{
    const struct restarter *self = data;
    const struct work *work = find_work(self, core->cluster);
    bool is_current = work != NULL && core->leads && work->rolling.version == core->record.restart.version;
    restart_report(core, is_current ? work->rolling.waits_for : "", report);
    struct shutdown_state state;
    shutdown_state_load(self->host, core, &state);
    is_current = work != NULL && core->leads && work->shutdown.term == core->term &&
                 work->shutdown.serial == state.serial;
    shutdown_report(&state, core, is_current ? work->shutdown.waits_for : "", report);
}

static bool on_request(void *data, const struct core *core, const struct request *request,
                       reconciler_reply_cb done, void *ctx)
{
    struct restarter *self = data;
    if (!core->leads) {
        return false;
    }
    if (request->kind != REQUEST_RESTART) {
        return shutdown_take(&need_work(self, core)->shutdown, self->host, core, request, done, ctx);
    }
    order_take(&need_work(self, core)->order, self->host, core, request, done, ctx);
    return true;
}

static void on_forget(void *data, const char *cluster)
{
    struct work *work = find_work(data, cluster);
    if (work != NULL) {
        order_abandon(&work->order, "the cluster is no longer managed");
        work->rolling.term = work->scheduler.term = work->shutdown.term = 0; /* What they remember is void. */
    }
}

static void on_close(void *data)
{
    struct restarter *self = data;
    while (self->works != NULL) {
        struct work *work = self->works;
        self->works = work->next;
        order_abandon(&work->order,
                      "this controller is shutting down; check the outcome with \"pgregent status\"");
        free(work);
    }
    free(self);
}

const struct reconciler restart_reconciler = {.open = on_open,
                                              .tick = on_tick,
                                              .report = on_report,
                                              .request = on_request,
                                              .forget = on_forget,
                                              .close = on_close};
