/* Keeps the WAL archive complete across promotions (progress.h): schedules the looks, and saves what they find. */
#include "controller/reconcilers/archive/reconciler.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/memory.h"
#include "cluster/reasons.h"
#include "controller/act/action/queue.h"
#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/archive/watch.h"

enum {
    LOOK_EVERY_MS = 1000, /* What a failed primary archived since the last look is archived again. */
    LOOK_WHEN_OFF_MS = 15000,
};

static void open_archive(void *self, const struct reconciler_scope *scope)
{
    struct watch *watch = self;
    watch->host = scope->host;
    (void)snprintf(watch->cluster, sizeof watch->cluster, "%s", scope->cluster);
}

static void forget(void *self)
{
    ((struct watch *)self)->cluster[0] = '\0';
}

static bool is_busy(const void *self)
{
    return ((const struct watch *)self)->is_busy;
}

static const json_t *get_memo(const struct watch *watch)
{
    return watch->host->memo(watch->host->data, watch->cluster, ARCHIVE_MEMO);
}

static void finish(struct watch *watch)
{
    void (*looked)(void *ctx) = watch->looked;
    watch->is_busy = false;
    watch->looked = NULL;
    if (looked != NULL) {
        looked(watch->looked_ctx);
    }
}

static void on_saved(void *ctx, int code, struct problem answer)
{
    (void)code; /* The next look finds the same again. */
    (void)answer;
    finish(ctx);
}

static void on_looked(struct action *action, int code)
{
    struct watch *watch = action->data;
    const struct archive_gap *gap = &watch->progress.gap;
    executor_leave(action);
    watch->is_off =
        code == ERR_OK && watch->archiver.mode == ARCHIVE_OFF && watch->progress.segment_bytes == 0;
    measurement_end(&watch->measurement, code == ERR_OK && watch->epoch == action->record.committed_epoch);
    const json_t *memo = get_memo(watch);
    json_t *next = progress_write(&watch->progress);
    if (code != ERR_OK || watch->cluster[0] == '\0' || json_equal(next, memo == NULL ? json_null() : memo)) {
        json_decref(next);
        finish(watch);
        return;
    }
    struct archive_progress before;
    progress_read(memo, &before);
    if (gap->files > before.gap.files) {
        log_warning(
            "archive.gap",
            "cluster=%s first=%s last=%s reason_code=archive_gap msg=\"the WAL archive may lack files: %s\"",
            watch->cluster, gap->first, gap->last, gap->reason);
    }
    watch->host->save_memo(watch->host->data, watch->cluster, ARCHIVE_MEMO, next, on_saved, watch);
}

static bool can_look(const struct core *core)
{
    if (!core->leads || !core->record.adopted || record_is_unsettled(&core->record)) {
        return false;
    }
    return node_status_of(core, core->record.primary).verdict == VERDICT_UP;
}

static void look(struct watch *watch, const struct core *core)
{
    watch->is_busy = true;
    measurement_begin(&watch->measurement);
    archive_look(watch, core, on_looked);
}

static void tick(void *self, const struct core *core)
{
    struct watch *watch = self;
    uint64_t now = uv_now(watch->host->loop);
    if (watch->epoch != core->record.committed_epoch) {
        watch->epoch = core->record.committed_epoch;
        watch->epoch_since_ms = now;
        watch->measurement.is_wanted = true;
    }
    if (watch->examined[0] != '\0' && !can_look(core)) {
        watch->examined[0] = '\0'; /* A shutdown may kill its command. */
    }
    if (!can_look(core)) {
        measurement_drop(&watch->measurement);
    } else if (measurement_is_due(&watch->measurement, watch->is_off ? LOOK_WHEN_OFF_MS : LOOK_EVERY_MS) &&
               !watch->is_busy) {
        look(watch, core);
    }
}

static const struct archiver *current_archiver(const struct watch *watch, const struct core *core)
{
    return measurement_is_current(&watch->measurement) &&
                   watch->archiver.epoch == core->record.committed_epoch
               ? &watch->archiver
               : NULL;
}

static void report(void *self, const struct core *core, struct reconciler_report *ret_report)
{
    struct watch *watch = self;
    struct archive_progress progress;
    progress_read(core->record.adopted ? get_memo(watch) : NULL, &progress);
    if (core->leads) {
        (void)report_measurement(ret_report,
                                 (struct source){.name = "archive", .what = "the check of WAL archiving"},
                                 &watch->measurement);
    }
    archive_report(core, &progress, current_archiver(watch, core), core->leads ? watch->trouble : "",
                   ret_report);
}

static void prepare_switchover(void *self, const struct core *core, void (*done)(void *ctx), void *ctx)
{
    struct watch *watch = self;
    if (watch->looked != NULL || !can_look(core)) {
        done(ctx);
        return;
    }
    watch->looked = done;
    watch->looked_ctx = ctx;
    if (!watch->is_busy) {
        look(watch, core);
    }
}

static bool bars_switchover(void *self, const struct core *core, uint32_t candidate,
                            struct kept_problem *ret_why)
{
    const struct watch *watch = self;
    const struct archiver *archiver = current_archiver(watch, core);
    (void)candidate;
    return archiver != NULL &&
           archive_bars_switchover(core, archiver, config_has_agents(watch->host->config, core->cluster),
                                   ret_why);
}

struct acknowledgement {
    struct watch *watch;
    struct archive_gap gap; /* As it was when the operator asked. */
    reconciler_reply_cb done;
    void *ctx;
};

static void on_acknowledged(void *ctx, int code, struct problem answer)
{
    struct acknowledgement *it = ctx;
    char text[TEXT_SIZE];
    (void)snprintf(text, sizeof text, "the gap from %s to %s is no longer reported", it->gap.first,
                   it->gap.last);
    it->done(it->ctx, code, code == ERR_OK ? PROBLEM(.message = text) : answer);
    finish(it->watch);
    free(it);
}

/* Runs between two looks, each of which saves the gap that it has read. */
static void acknowledge(void *ctx)
{
    struct acknowledgement *it = ctx;
    struct watch *watch = it->watch;
    struct archive_progress progress;
    progress_read(get_memo(watch), &progress);
    watch->is_busy = true;
    if (progress.gap.files != it->gap.files) {
        on_acknowledged(it, ERR_REFUSED,
                        PROBLEM(.code = "state_changed", .message = "the gap has just changed",
                                .hint = "Run \"pgregent status\"."));
        return;
    }
    progress.gap = (struct archive_gap){0};
    watch->host->save_memo(watch->host->data, watch->cluster, ARCHIVE_MEMO, progress_write(&progress),
                           on_acknowledged, it);
}

static bool take_request(void *self, const struct core *core, const struct request *request,
                         reconciler_reply_cb done, void *ctx)
{
    (void)core;
    if (request->kind != REQUEST_ACKNOWLEDGE_GAP) {
        return false;
    }
    struct watch *watch = self;
    struct archive_progress progress;
    progress_read(get_memo(watch), &progress);
    if (progress.gap.files == 0) {
        done(ctx, ERR_OK, PROBLEM(.message = "no gap in the WAL archive is reported"));
    } else if (watch->looked != NULL) {
        done(ctx, ERR_REFUSED,
             PROBLEM(.code = REASON_REQUEST_RUNNING, .message = "another request is being processed",
                     .hint = "Run the command again."));
    } else {
        struct acknowledgement *it = allocate(sizeof *it);
        *it = (struct acknowledgement){.watch = watch, .gap = progress.gap, .done = done, .ctx = ctx};
        watch->looked = acknowledge;
        watch->looked_ctx = it;
        if (!watch->is_busy) {
            finish(watch);
        }
    }
    return true;
}

const struct reconciler archive_reconciler = {.name = "archive",
                                              .state_size = sizeof(struct watch),
                                              .open = open_archive,
                                              .tick = tick,
                                              .report = report,
                                              .prepare_switchover = prepare_switchover,
                                              .bars_switchover = bars_switchover,
                                              .request = take_request,
                                              .forget = forget,
                                              .is_busy = is_busy};
