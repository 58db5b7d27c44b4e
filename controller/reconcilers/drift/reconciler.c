/* Schedules the looks. Only the leader makes them, since the others pass `status` on to it. A result holds for one
 * primary and one state of the declared settings. */
#include "controller/reconcilers/drift/reconciler.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"
#include "base/clock.h"
#include "base/memory.h"
#include "controller/diagnosis/check/check.h"
#include "controller/reconcilers/drift/adoption.h"
#include "controller/reconcilers/drift/compare.h"
#include "controller/reconcilers/drift/look.h"
#include "controller/reconcilers/drift/status.h"
#include "controller/reconcilers/settings/proposal.h"

enum {
    EVERY_MS = 15000,
    REST_MS = 180000,    /* Only an edit that is not reloaded goes unseen by the probes. */
    LEAST_GAP_MS = 1000, /* Between two periodic looks, over all clusters. */
    SETTLE_MS = 2000,    /* After a promotion, the clients log in first. */
};

struct waiter {
    struct waiter *next;
    drift_cb done;
    void *ctx;
};

struct watch {
    const struct reconciler_host *host;
    const char *cluster;
    uint64_t *started_ms; /* Of the last periodic look at any cluster. */
    struct measurement measurement;
    uint64_t settled_ms; /* No periodic look begins before this. */
    uint32_t epoch;
    json_t *memo;  /* Of the settings. The reference keeps a later one from having its address. */
    json_t *drift; /* NULL: not known. */
    bool is_outdated;
    /* A look that has begun may have missed a change, so whoever asks meanwhile waits for the next. */
    struct waiter *served, *waiting;
};

static void answer(struct waiter **list, const json_t *drift)
{
    struct waiter *waiter = *list;
    *list = NULL;
    while (waiter != NULL) {
        struct waiter *next = waiter->next;
        waiter->done(waiter->ctx, drift);
        free(waiter);
        waiter = next;
    }
}

static void drop_result(struct watch *watch)
{
    json_decref(watch->drift);
    watch->drift = NULL;
    watch->is_outdated = watch->measurement.is_wanted = true;
    measurement_drop(&watch->measurement);
}

static bool can_look(const struct core *core)
{
    return core->leads && core->record.adopted && !core->record.released &&
           !record_is_unsettled(&core->record);
}

static void follow_cluster(struct watch *watch, const struct core *core)
{
    const uint64_t now = uv_now(watch->host->loop);
    const json_t *memo = watch->host->memo(watch->host->data, watch->cluster, SETTINGS_MEMO);
    if (can_look(core) && watch->epoch == core->record.epoch && memo == watch->memo) {
        return;
    }
    drop_result(watch);
    json_decref(watch->memo);
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): jansson has no reference to a constant. */
    watch->memo = json_incref((json_t *)(uintptr_t)memo);
    watch->epoch = core->record.epoch;
    watch->settled_ms = now + SETTLE_MS;
}

/* The nodes differ on purpose while a version goes from one to the next. */
static bool is_change_spreading(const struct watch *watch)
{
    json_t *history = settings_history(watch->memo);
    const char *state = json_text_at(json_array_get(history, json_array_size(history) - 1), "state");
    const bool is = strcmp(state, "trying") == 0 || strcmp(state, "restarting") == 0 ||
                    strcmp(state, "rolling_back") == 0;
    json_decref(history);
    return is;
}

static void on_looked(void *ctx, struct cluster_snapshot *cluster)
{
    struct watch *watch = ctx;
    cluster->declaration = settings_declaration(watch->memo);
    json_t *drift = drift_compare(cluster);
    if (!watch->is_outdated) {
        json_decref(watch->drift);
        watch->drift = json_copy(drift);
    }
    if (watch->served != NULL) {
        (void)json_object_set_new(drift, "version", json_integer(settings_version(watch->memo)));
        (void)json_object_set_new(drift, "adoption",
                                  watch->is_outdated || is_change_spreading(watch)
                                      ? json_null()
                                      : drift_adopt(cluster, json_object_get(drift, "differences")));
    }
    answer(&watch->served, watch->epoch == cluster->record->epoch ? drift : NULL);
    json_decref(drift);
    measurement_end(&watch->measurement, !watch->is_outdated);
}

static void look(struct watch *watch, const struct core *core)
{
    measurement_begin(&watch->measurement);
    watch->is_outdated = false;
    watch->served = watch->waiting;
    watch->waiting = NULL;
    drift_look(watch->host->executor, core, json_object_size(settings_declaration(watch->memo)) > 0,
               on_looked, watch);
}

static bool rests(const struct watch *watch)
{
    return watch->drift != NULL && json_array_size(json_object_get(watch->drift, "not_compared")) == 0 &&
           clock_now_ms() - watch->measurement.began_ms <
               watch->host->quiet_ms(watch->host->data, watch->cluster);
}

/* Without the primary a failover may be about to begin. */
static bool must_wait(const struct watch *watch, const struct core *core)
{
    return (recheck_nodes(core) & NODE_BIT(core->record.primary)) == 0 || is_change_spreading(watch) ||
           watch->host->is_other_recovering(watch->host->data, core);
}

static void tick(void *self, const struct core *core)
{
    struct watch *watch = self;
    const uint64_t now = uv_now(watch->host->loop);
    follow_cluster(watch, core);
    if (!can_look(core)) {
        answer(&watch->waiting, NULL);
    } else if (!watch->measurement.is_running && watch->waiting != NULL) {
        look(watch, core);
    } else if (now >= watch->settled_ms &&
               measurement_is_due(&watch->measurement, rests(watch) ? REST_MS : EVERY_MS) &&
               (watch->measurement.asked_ms != 0 || now >= *watch->started_ms + LEAST_GAP_MS)) {
        if (must_wait(watch, core)) {
            watch->settled_ms = now + SETTLE_MS;
        } else {
            *watch->started_ms = now;
            look(watch, core);
        }
    }
}

void drift_ask(void *self, const struct core *core, drift_cb done, void *ctx)
{
    struct watch *watch = self;
    watch->waiting = allocate_copy(&(struct waiter){watch->waiting, done, ctx}, sizeof(struct waiter));
    tick(watch, core);
}

static void report(void *self, const struct core *core, struct reconciler_report *ret_report)
{
    struct watch *watch = self;
    follow_cluster(watch, core); /* It may have changed since the last tick. */
    if (!can_look(core)) {
        return;
    }
    if (ret_report->since_ms != 0 && !record_is_recovering(&core->record)) {
        watch->settled_ms = 0;
        tick(watch, core);
    }
    const struct source source = {"drift", NULL, "the comparison of the nodes' settings",
                                  .is_explained = must_wait(watch, core)};
    if (report_measurement(ret_report, source, &watch->measurement)) {
        drift_report(watch->drift, watch->cluster, ret_report);
    }
}

static void open_watch(void *self, const struct reconciler_scope *scope)
{
    *(struct watch *)self =
        (struct watch){.host = scope->host, .cluster = scope->cluster, .started_ms = scope->shared};
}

static void forget(void *self)
{
    struct watch *watch = self;
    watch->epoch = 0;
    drop_result(watch);
    answer(&watch->waiting, NULL);
}

static bool is_busy(const void *self)
{
    return ((const struct watch *)self)->measurement.is_running;
}

static void close_watch(void *self)
{
    forget(self);
    json_decref(((struct watch *)self)->memo);
}

const struct reconciler drift_reconciler = {.state_size = sizeof(struct watch),
                                            .shared_size = sizeof(uint64_t),
                                            .open = open_watch,
                                            .tick = tick,
                                            .report = report,
                                            .forget = forget,
                                            .is_busy = is_busy,
                                            .close = close_watch};
