#include "controller/reconcilers/return/reconciler.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/memory.h"
#include "controller/diagnosis/sites.h"
#include "controller/reconcilers/return/status.h"

enum {
    DOUBT_MS = 5000, /* A doubt that passes sooner does not restart the wait. */
    /* After a refusal, which no client notices. The pause doubles. */
    RETRY_LEAST_MS = 5000,
    RETRY_MOST_MS = 5 * 60 * 1000,
};

enum call_state { CALL_IDLE, CALL_RUNNING, CALL_ANSWERED };

struct returner {
    const struct reconciler_host *host;
    bool is_saving;
    /* The wait is not stored, so a new leader begins it again. So does every failover and switchover. */
    uint64_t term;
    uint32_t epoch;
    struct return_progress progress;
    /* One request at a time. A tick takes its answer, and so acts on the present cluster state. */
    enum call_state call;
    bool is_dry_run;
    uint32_t target;
    int code;
    struct kept_problem answer;
    json_t *forecast; /* The answer of a dry run that has passed. Owned. */
};

/* --- The memo */

static const json_t *find_memo(const struct returner *self, const struct core *core)
{
    return self->host->memo(self->host->data, core->cluster, RETURN_MEMO);
}

static void on_saved(void *ctx, int code, struct problem answer)
{
    (void)code; /* The next tick compares the memo again. */
    (void)answer;
    ((struct returner *)ctx)->is_saving = false;
}

/* @past: NULL removes it. */
static void save(struct returner *self, const struct core *core, const struct return_past *past)
{
    if (!self->is_saving) {
        self->is_saving = true;
        self->host->save_memo(self->host->data, core->cluster, RETURN_MEMO,
                              past == NULL ? json_null() : return_past_encode(past), on_saved, self);
    }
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
static bool watch(struct returner *self, const struct core *core, const struct return_past *past)
{
    struct return_progress *progress = &self->progress;
    const enum return_health health = judge_health(self, core, &progress->obstacle);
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
           !return_must_wait(core, &progress->obstacle);
}

/* --- The switchover */

static void on_answer(void *ctx, int code, struct problem answer)
{
    struct returner *self = ctx;
    self->call = CALL_ANSWERED;
    self->code = code;
    self->forecast = code == ERR_OK && self->is_dry_run ? json_loads(answer.message, 0, NULL) : NULL;
    problem_keep(&self->answer, answer);
}

static void ask(struct returner *self, const struct core *core, uint32_t target, bool is_dry_run)
{
    struct request *request = allocate(sizeof *request);
    request->kind = REQUEST_SWITCHOVER;
    request->flag = is_dry_run;
    request->is_unattended = true;
    request->committed_epoch = core->record.committed_epoch;
    (void)snprintf(request->cluster, sizeof request->cluster, "%s", core->cluster);
    (void)snprintf(request->node, sizeof request->node, "%s", core->record.nodes[target].spec.name);
    (void)snprintf(request->operator_name, sizeof request->operator_name, "%s", RETURN_OPERATOR);
    self->call = CALL_RUNNING;
    self->is_dry_run = is_dry_run;
    self->target = target;
    self->host->request(self->host->data, request, on_answer, self);
    free(request);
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
static void take_answer(struct returner *self, const struct core *core, bool is_due)
{
    json_t *forecast = self->forecast;
    self->forecast = NULL;
    self->call = CALL_IDLE;
    if (self->code != ERR_OK || return_would_harm(&core->record, forecast, &self->answer)) {
        postpone(self, core, &self->answer);
    } else if (is_due && self->is_dry_run && self->target == return_choose(core, self->progress.refused)) {
        ask(self, core, self->target, false);
    }
    json_decref(forecast);
}

/* Returns whether the switchover is due. */
static bool attend(struct returner *self, const struct core *core)
{
    const json_t *memo = find_memo(self, core);
    if (*core->record.settings.preferred_site == '\0') {
        self->progress = (struct return_progress){0};
        if (memo != NULL) {
            save(self, core, NULL);
        }
        return false;
    }
    struct return_past past;
    struct kept_problem why;
    return_past_read(memo, &core->record, &past);
    const bool is_stored = return_past_is_stored(&past, memo);
    if (return_judge(core, &past, &why) != RETURN_PENDING || !is_stored || self->term != core->term ||
        self->epoch != core->record.epoch) {
        self->progress = (struct return_progress){0};
        self->term = core->term;
        self->epoch = core->record.epoch;
        if (!is_stored) {
            save(self, core, &past);
        }
        return false;
    }
    return watch(self, core, &past);
}

static void on_tick(void *data, const struct core *core)
{
    struct returner *self = data;
    const bool is_due = core->leads && core->record.adopted && attend(self, core);
    if (self->call == CALL_ANSWERED) {
        take_answer(self, core, is_due);
    } else if (self->call == CALL_IDLE && is_due && core->now_ms >= self->progress.retry_ms) {
        ask(self, core, return_choose(core, self->progress.refused), true);
    }
}

static void on_open(void *self, const struct reconciler_scope *scope)
{
    ((struct returner *)self)->host = scope->host;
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

static bool is_busy(const void *data)
{
    const struct returner *self = data;
    return self->is_saving || self->call == CALL_RUNNING;
}

static void on_close(void *self)
{
    json_decref(((struct returner *)self)->forecast);
}

const struct reconciler return_reconciler = {.state_size = sizeof(struct returner),
                                             .open = on_open,
                                             .tick = on_tick,
                                             .report = on_report,
                                             .is_busy = is_busy,
                                             .close = on_close};
