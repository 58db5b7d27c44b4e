#include "controller/reconcilers/return/reconciler.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "controller/diagnosis/sites.h"
#include "controller/reconcilers/return/status.h"
#include "controller/reconcilers/runner/conflicts.h"
#include "controller/reconcilers/runner/runner.h"

enum {
    DOUBT_MS = 5000, /* A doubt that passes sooner does not restart the wait. */
    /* After a refusal, which no client notices. The pause doubles. */
    RETRY_LEAST_MS = 5000,
    RETRY_MOST_MS = 5 * 60 * 1000,
};

struct returner {
    const struct reconciler_host *host;
    struct runner runner;
    struct return_progress progress;
    bool is_due;
    bool is_dry_run; /* The last request, */
    uint32_t target; /* and its node. */
};

static const json_t *find_memo(const struct returner *self, const struct core *core)
{
    return self->host->memo(self->host->data, core->cluster, RETURN_MEMO);
}

/* --- The site's health */

static bool has_reported(const struct core *core, uint32_t id)
{
    const struct settings *settings = &core->record.settings;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        if (core->controllers[c] == id && id != core->self) {
            return core->now_ms - core->reported_ms[c] <=
                   2 * settings->probe_interval_ms + settings->probe_timeout_ms;
        }
    }
    return true;
}

static enum return_health judge_health(const struct returner *self, const struct core *core,
                                       struct kept_problem *ret_why)
{
    const struct record *record = &core->record;
    struct raftlog_member members[RAFTLOG_MEMBERS_MAX];
    const unsigned n = self->host->list_controllers(self->host->data, members, RAFTLOG_MEMBERS_MAX);
    const char *silent = "";
    for (unsigned i = 0; i < n && i < RAFTLOG_MEMBERS_MAX; i++) {
        struct placement placement;
        self->host->placement(self->host->data, &members[i], &placement);
        if (strcmp(site_of_controller(record, &members[i], &placement), record->settings.preferred_site) ==
                0 &&
            !has_reported(core, members[i].id)) {
            silent = members[i].name;
        }
    }
    return return_judge_health(core, silent, ret_why);
}

/* Returns whether nothing stands against the switchover at this moment. */
static bool count_time(struct returner *self, const struct core *core, const struct return_past *past)
{
    struct return_progress *progress = &self->progress;
    const enum return_health health =
        conflicts_find(self->host, core, INTENT_AWAIT_RETURN, &progress->obstacle)
            ? HEALTH_BAD
            : judge_health(self, core, &progress->obstacle);
    if (health == HEALTH_GOOD) {
        progress->obstacle = (struct kept_problem){0};
        progress->healthy_ms = core->now_ms;
        progress->healthy_since_ms =
            progress->healthy_since_ms != 0 ? progress->healthy_since_ms : core->now_ms;
    } else if (health == HEALTH_BAD || core->now_ms - progress->healthy_ms >= DOUBT_MS) {
        *progress = (struct return_progress){.obstacle = progress->obstacle};
    }
    return health == HEALTH_GOOD &&
           core->now_ms - progress->healthy_since_ms >= return_past_wait_ms(past, &core->record.settings) &&
           !conflicts_find(self->host, core, INTENT_RETURN, &progress->obstacle) &&
           !return_must_wait(core, &progress->obstacle);
}

/* --- The switchover */

static void ask(struct returner *self, const struct core *core, uint32_t target, bool is_dry_run)
{
    struct request *request = job_new_request(&self->runner.job, REQUEST_SWITCHOVER, RETURN_OPERATOR);
    request->flag = is_dry_run;
    request->is_unattended = true;
    request->committed_epoch = core->record.committed_epoch;
    (void)snprintf(request->node, sizeof request->node, "%s", core->record.nodes[target].spec.name);
    self->is_dry_run = is_dry_run;
    self->target = target;
    job_request(&self->runner.job, request);
}

static void postpone(struct returner *self, const struct core *core, const struct kept_problem *why)
{
    struct return_progress *progress = &self->progress;
    if (progress->healthy_since_ms == 0) { /* The wait begins again anyway. */
        return;
    }
    if (strcmp(progress->refusal.code, why->code) != 0) {
        log_info("return.postponed",
                 "cluster=%s node=%s reason_code=%s msg=\"the return to site %s is postponed: %s\"",
                 core->cluster, core->record.nodes[self->target].spec.name,
                 *why->code == '\0' ? "-" : why->code, core->record.settings.preferred_site, why->message);
    }
    const uint64_t pause_ms = progress->pause_ms == 0 ? RETRY_LEAST_MS : 2 * progress->pause_ms;
    progress->pause_ms = pause_ms < RETRY_MOST_MS ? pause_ms : RETRY_MOST_MS;
    progress->retry_ms = core->now_ms + progress->pause_ms;
    progress->refusal = *why;
    (void)memcpy(progress->refused_node, core->record.nodes[self->target].spec.name, NAME_SIZE);
    /* The site's standbys take turns. */
    const nodeset target = NODE_BIT(self->target);
    progress->refused = (progress->refused & target) != 0 ? target : progress->refused | target;
}

/* The cluster may have changed since the question. */
static void take_answer(struct returner *self, const struct core *core)
{
    struct job *job = &self->runner.job;
    if (job->code != ERR_OK || return_would_harm(&core->record, job->result, &job->problem)) {
        postpone(self, core, &job->problem);
    } else if (self->is_due && self->is_dry_run &&
               self->target == return_choose(core, self->progress.refused)) {
        ask(self, core, self->target, false);
    }
}

/* --- The operation */

/* The wait is not stored, so a new leader begins it again. So does every failover and switchover. */
static uint64_t find_mark(const void *self, const struct core *core)
{
    const bool has_work = *core->record.settings.preferred_site != '\0' || find_memo(self, core) != NULL;
    return core->record.adopted && has_work ? (uint64_t)core->record.epoch + 1 : 0;
}

static void reset(void *data, bool is_continued)
{
    (void)is_continued;
    ((struct returner *)data)->progress = (struct return_progress){0};
}

/* Returns false if the memo has to be replaced or removed. */
static bool read_past(const struct returner *self, const struct core *core, struct return_past *ret_past)
{
    return_past_read(find_memo(self, core), &core->record, ret_past);
    return *core->record.settings.preferred_site != '\0' &&
           return_past_is_stored(ret_past, find_memo(self, core));
}

static void watch(void *data, const struct core *core)
{
    struct returner *self = data;
    struct return_past past;
    struct kept_problem why;
    const bool is_pending = read_past(self, core, &past) && return_judge(core, &past, &why) == RETURN_PENDING;
    if (!is_pending) {
        reset(self, true);
    }
    self->is_due = is_pending && count_time(self, core, &past);
}

static void step(void *data, const struct core *core)
{
    struct returner *self = data;
    struct return_past past;
    if (self->runner.has_result) {
        take_answer(self, core);
    } else if (!read_past(self, core, &past)) {
        job_save(&self->runner.job, RETURN_MEMO,
                 *core->record.settings.preferred_site == '\0' ? json_null() : return_past_encode(&past));
    } else if (self->is_due && core->now_ms >= self->progress.retry_ms) {
        ask(self, core, return_choose(core, self->progress.refused), true);
    }
}

static void on_open(void *data, const struct reconciler_scope *scope)
{
    static const struct operation operation = {
        .mark = find_mark, .reset = reset, .watch = watch, .step = step};
    struct returner *self = data;
    self->host = scope->host;
    runner_open(&self->runner, scope, &operation, self);
}

static void on_report(void *data, const struct core *core, struct reconciler_report *report)
{
    const struct returner *self = data;
    if (core->leads && core->record.adopted && *core->record.settings.preferred_site != '\0') {
        struct return_past past;
        return_past_read(find_memo(self, core), &core->record, &past);
        return_report(core, &past, &self->progress, report);
    }
}

const struct reconciler return_reconciler = {
    .state_size = sizeof(struct returner), .open = on_open, .report = on_report};
