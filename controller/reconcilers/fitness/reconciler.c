/* Every controller judges for itself, because the leader often fails with the primary. Only the leader may rehearse,
 * so it keeps its failures in a memo: an object with the reason for each standby's name. */
#include "controller/reconcilers/fitness/reconciler.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/memory.h"
#include "cluster/reasons.h"
#include "controller/core/sites.h"
#include "controller/core/status.h"
#include "controller/diagnosis/check/check.h"
#include "controller/reconcilers/fitness/judge.h"
#include "controller/reconcilers/fitness/rehearsal.h"
#include "controller/reconcilers/fitness/status.h"
#include "controller/reconcilers/fitness/timeouts.h"

#define MEMO "fitness"

enum {
    PREPARE_MS = 1000,
    LOGGED_LEEWAY_MS = 30000, /* An open web page must not fill a server's log. */
};

struct standby {
    char name[NAME_SIZE]; /* Empty: the slot is not judged. */
    struct replay_meter meter;
    struct replay_outlook replay;
    struct judge judge;
};

/* A switchover that waits for fresh rehearsals. */
struct waiter {
    struct waiter *next;
    uint64_t until_ms;
    void (*done)(void *ctx);
    void *ctx;
};

struct watch {
    const struct reconciler_host *host;
    const char *cluster;
    bool is_active; /* The cluster is managed. */
    bool is_saving;
    struct waiter *waiters;
    struct standby standbys[NODES_MAX];
    struct rehearsal rehearsals[NODES_MAX];
    struct timeouts timeouts[NODES_MAX];
};

/* --- Judging */

/* A standby in service that may become synchronous or the primary. One that was down starts without a past. */
static bool is_judged(const struct core *core, uint32_t node, const struct node_status *status)
{
    const struct node *it = &core->record.nodes[node];
    return it->spec.name[0] != '\0' && (it->spec.sync || it->spec.promote != PROMOTE_NEVER) && !it->drained &&
           !it->fenced && it->duty == DUTY_NONE && status->latest != NULL &&
           status->latest->observation.in_recovery && status->verdict != VERDICT_DOWN;
}

static bool is_about_unloaded_rules(const struct finding *finding)
{
    return finding != NULL && strcmp(finding->code, "hba_refuses_controller") == 0;
}

static const char *find_failure(const struct reconciler_host *host, const struct core *core, uint32_t node,
                                const struct observation *seen, char ret_text[TEXT_SIZE])
{
    if (seen->locked_catalog[0] != '\0') {
        (void)snprintf(
            ret_text, TEXT_SIZE,
            "a transaction of the primary has locked the shared catalog %s, so no session can log in",
            seen->locked_catalog);
        return ret_text;
    }
    const struct finding *finding = host->find_problem(host->data, core, node, EFFECT_NO_FREEZE);
    /* Changing the synchronous set reloads the primary, which would put the same edit in force there. */
    if (is_about_unloaded_rules(finding) && is_about_unloaded_rules(host->find_problem(
                                                host->data, core, core->record.primary, EFFECT_NO_LOGIN))) {
        finding = NULL;
    }
    const json_t *memo = host->memo(host->data, core->cluster, MEMO);
    const char *rehearsed = json_string_value(json_object_get(memo, core->record.nodes[node].spec.name));
    return finding != NULL ? finding->what : rehearsed;
}

static bool is_same(const struct fitness *a, const struct fitness *b)
{
    return a->is_impaired == b->is_impaired && a->cannot_freeze == b->cannot_freeze &&
           a->cannot_lead == b->cannot_lead && a->is_replaying == b->is_replaying &&
           a->replay_ms == b->replay_ms && strcmp(a->obstacle, b->obstacle) == 0;
}

static bool is_local(const struct record *record, uint32_t node)
{
    return (record_sync_pool(record, record->primary) & NODE_BIT(node)) == 0 &&
           !record_is_degraded(record, record_newest_rule(record));
}

static void judge_node(const struct reconciler_host *host, const struct core *core, uint32_t node,
                       const struct node_status *status, struct standby *standby, struct fitness *ret_fitness)
{
    const bool was_impaired = standby->judge.is_impaired;
    char text[TEXT_SIZE];
    const struct seen *seen = status->latest;
    replay_measure(&standby->meter, &seen->observation, seen->at_ms - seen->observation.answer_age_ms,
                   &standby->replay);
    const struct evidence evidence = {
        .replay = standby->replay,
        .failure = find_failure(host, core, node, &status->latest->observation, text),
        .cannot_lead = host->find_problem(host->data, core, node, EFFECT_NO_FAILOVER_TO) != NULL ||
                       host->agent_status(host->data, core, node)->is_full,
        .is_synchronous = status->synchronous,
        .is_local = is_local(&core->record, node)};
    judge_standby(&standby->judge, &evidence, core->now_ms, ret_fitness);
    if (core->leads && ret_fitness->is_impaired && !was_impaired) {
        log_warning("node.impaired",
                    "cluster=%s node=%s reason_code=" REASON_STANDBY_IMPAIRED
                    " msg=\"%s would delay a failover: %s\"",
                    core->cluster, standby->name, standby->name, ret_fitness->obstacle);
    } else if (core->leads && !ret_fitness->is_impaired && was_impaired) {
        log_info("node.sound", "cluster=%s node=%s msg=\"%s is no longer impaired\"", core->cluster,
                 standby->name, standby->name);
    }
}

/* --- Rehearsing */

static void on_saved(void *ctx, int code, struct problem answer)
{
    (void)code; /* After a failure the memo still differs, and is saved again. */
    (void)answer;
    ((struct watch *)ctx)->is_saving = false;
}

static void save_failures(const struct reconciler_host *host, struct watch *watch)
{
    const json_t *memo = host->memo(host->data, watch->cluster, MEMO);
    json_t *failures = json_object();
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct rehearsal *rehearsal = &watch->rehearsals[i];
        const char *name = watch->standbys[i].name;
        json_t *known = json_object_get(memo, name);
        if (known != NULL && !rehearsal->has_passed) {
            (void)json_object_set(failures, name, known);
        } else if (name[0] != '\0' && rehearsal_has_failed(rehearsal)) {
            (void)json_object_set_new(failures, name, fields_encode_text(rehearsal->failure, TEXT_SIZE));
        }
    }
    if (memo == NULL ? json_object_size(failures) > 0 : !json_equal(memo, failures)) {
        watch->is_saving = true;
        host->save_memo(host->data, watch->cluster, MEMO,
                        json_object_size(failures) > 0 ? json_incref(failures) : json_null(), on_saved,
                        watch);
    }
    json_decref(failures);
}

/* A recovery must not queue up behind a rehearsal, and under a locked catalog one could lose the claimed session. */
static bool may_rehearse(const struct core *core, uint32_t node, const struct node_status *status)
{
    return core->leads && !core_is_left_to_operator(core) && !record_is_recovering(&core->record) &&
           core->waiting.id == 0 && node != record_restarting(&core->record) &&
           (core->stopping & NODE_BIT(node)) == 0 && status->streaming && status->verdict == VERDICT_UP &&
           status->latest->observation.locked_catalog[0] == '\0';
}

/* --- Switchovers. The prerequisite checks and the core refuse those for the other reasons. */

static void prepare_switchover(void *self, const struct core *core, void (*done)(void *ctx), void *ctx)
{
    struct watch *watch = self;
    if (!watch->is_active) {
        done(ctx);
        return;
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        watch->rehearsals[i].measurement.is_wanted = true;
    }
    struct waiter *waiter = allocate(sizeof *waiter);
    *waiter = (struct waiter){
        .next = watch->waiters, .until_ms = core->now_ms + PREPARE_MS, .done = done, .ctx = ctx};
    watch->waiters = waiter;
}

static bool is_rehearsing(const struct watch *watch)
{
    bool is = false;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        is |= watch->rehearsals[i].measurement.is_running;
    }
    return is;
}

static void release_waiters(struct watch *watch, uint64_t now_ms)
{
    while (watch->waiters != NULL && (!is_rehearsing(watch) || now_ms >= watch->waiters->until_ms)) {
        struct waiter *waiter = watch->waiters;
        watch->waiters = waiter->next;
        waiter->done(waiter->ctx);
        free(waiter);
    }
}

static const char *find_obstacle(const struct watch *watch, const struct core *core, uint32_t node)
{
    const struct standby *standby = &watch->standbys[node];
    if (standby->name[0] == '\0') {
        return NULL;
    }
    if (standby->replay.state == REPLAY_STALLED || core->seen[node].observation.locked_catalog[0] != '\0') {
        return core->fitness[node].obstacle;
    }
    return watch->rehearsals[node].n_failures > 0 ? watch->rehearsals[node].failure : NULL;
}

static bool bars_switchover(void *self, const struct core *core, uint32_t candidate,
                            struct kept_problem *ret_why)
{
    const struct watch *watch = self;
    const struct rule *rule = record_newest_rule(&core->record);
    nodeset stuck = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        stuck |= find_obstacle(watch, core, i) != NULL ? NODE_BIT(i) : 0;
    }
    const bool is_rule_in_way = rule != NULL && rule->acks > 0 && !rule_is_blocked(rule, ~stuck);
    stuck &= NODE_BIT(candidate) | (is_rule_in_way ? rule_members(rule) : 0);
    if (stuck != 0) {
        const uint32_t node = (uint32_t)__builtin_ctz(stuck);
        problem_keep(ret_why,
                     PROBLEM(.code = REASON_STANDBY_IMPAIRED, .subject = watch->standbys[node].name,
                             .message = PHRASE("the switchover needs %s, but %s", watch->standbys[node].name,
                                               find_obstacle(watch, core, node)),
                             .hint = "Fix that, or drain the node."));
    }
    return stuck != 0;
}

/* --- The reconciler */

static void attend(const struct reconciler_host *host, struct watch *watch, const struct core *core,
                   uint32_t node)
{
    struct standby *standby = &watch->standbys[node];
    struct rehearsal *rehearsal = &watch->rehearsals[node];
    struct fitness fitness = {0};
    struct node_status status;
    core_node_status(core, node, &status);
    const char *name = is_judged(core, node, &status) ? core->record.nodes[node].spec.name : "";
    if (strcmp(standby->name, name) != 0) {
        *standby = (struct standby){0};
        (void)snprintf(standby->name, sizeof standby->name, "%s", name);
    }
    if (name[0] != '\0') {
        judge_node(host, core, node, &status, standby, &fitness);
    }
    if (name[0] != '\0' && may_rehearse(core, node, &status)) {
        rehearsal_tick(rehearsal, host->executor, core, node, host->quiet_ms(host->data, core->cluster));
    } else if (!rehearsal->measurement.is_running && (name[0] == '\0' || !core->leads)) {
        *rehearsal = (struct rehearsal){0};
    }
    timeouts_tick(&watch->timeouts[node], host->executor, core, node, &status);
    fitness.host = core->fitness[node].host;
    if (!is_same(&fitness, &core->fitness[node])) {
        host->set_fitness(host->data, core->cluster, node, &fitness);
    }
}

static void forget(void *self)
{
    struct watch *watch = self;
    watch->is_active = false;
    (void)memset(watch->standbys, 0, sizeof watch->standbys);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (!watch->rehearsals[i].measurement.is_running) {
            watch->rehearsals[i] = (struct rehearsal){0};
        }
        if (!watch->timeouts[i].is_running) {
            watch->timeouts[i] = (struct timeouts){0};
        }
    }
    release_waiters(watch, UINT64_MAX);
}

static void tick(void *self, const struct core *core)
{
    struct watch *watch = self;
    if (!core->record.adopted || core->record.released) {
        forget(watch);
        return;
    }
    watch->is_active = true;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (core->record.nodes[i].spec.name[0] != '\0' || watch->standbys[i].name[0] != '\0') {
            attend(watch->host, watch, core, i);
        }
    }
    if (core->leads && !watch->is_saving && !record_is_unsettled(&core->record)) {
        save_failures(watch->host, watch);
    }
    release_waiters(watch, core->now_ms);
}

static void report(void *self, const struct core *core, struct reconciler_report *ret_report)
{
    struct watch *watch = self;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct measurement *rehearsed = &watch->rehearsals[i].measurement;
        const char *name = watch->standbys[i].name;
        if (measurement_is_scheduled(rehearsed)) {
            (void)report_measurement(
                ret_report,
                (struct source){"standby", name, PHRASE("the test of standby %s", name), "failover",
                                .leeway_ms = watch->rehearsals[i].is_logged ? LOGGED_LEEWAY_MS : 0},
                rehearsed);
        }
    }
    fitness_report(core, ret_report);
}

static void open_watch(void *self, const struct reconciler_scope *scope)
{
    struct watch *watch = self;
    watch->host = scope->host;
    watch->cluster = scope->cluster;
}

static bool is_busy(const void *self)
{
    const struct watch *watch = self;
    bool is_busy = watch->is_saving || is_rehearsing(watch);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        is_busy |= watch->timeouts[i].is_running;
    }
    return is_busy;
}

const struct reconciler fitness_reconciler = {.state_size = sizeof(struct watch),
                                              .open = open_watch,
                                              .tick = tick,
                                              .report = report,
                                              .prepare_switchover = prepare_switchover,
                                              .bars_switchover = bars_switchover,
                                              .forget = forget,
                                              .is_busy = is_busy,
                                              .close = forget};
