#include "controller/reconcilers/restart/rolling.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/json_stream.h"
#include "base/log.h"
#include "cluster/progress.h"
#include "controller/core/status.h"
#include "controller/diagnosis/check/check.h"
#include "controller/reconcilers/restart/configure.h"
#include "controller/reconcilers/restart/fitness.h"
#include "controller/reconcilers/restart/logins.h"
#include "controller/reconcilers/restart/steps.h"
#include "controller/reconcilers/runner/conflicts.h"

enum {
    PATIENCE_MS = 60000, /* For the cluster to become fit, and for readers to finish. */
    SQL_TIMEOUT_MS = 15000,
    RETRY_MS = 500,
    START_RETRY_MS = 3000, /* Time for systemd to bring back an agent. */
    START_ATTEMPTS = 3,
};

/* One tick. */
struct turn {
    struct rolling *rolling;
    struct runner *runner;
    const struct reconciler_host *host;
    const struct core *core;
    const struct restart *restart;
    const struct restart_step *step;
    uint32_t node; /* Of the step. */
    struct job *job;
    bool has_result; /* The job has just ended. */
};

/* --- Changing record.restart */

static void store(const struct turn *turn, const struct restart *next, const char *notice)
{
    struct request *request = job_new_request(turn->job, REQUEST_RESTART_STEP, next->operator_name);
    request->restart = *next;
    (void)snprintf(request->text, sizeof request->text, "%s", notice);
    job_store(turn->job, request);
}

static void enter(const struct turn *turn, enum restart_phase phase)
{
    struct restart next = *turn->restart;
    next.phase = phase;
    store(turn, &next, "");
}

/* Ends the restart. No server may be down because of it, unless the message says so. */
__attribute__((format(printf, 2, 3))) static void fail(const struct turn *turn, const char *format, ...)
{
    struct restart next = *turn->restart;
    va_list args;
    va_start(args, format);
    (void)vsnprintf(next.failure, sizeof next.failure, format, args);
    va_end(args);
    next.phase = RESTART_NONE;
    next.is_cancelled = false; /* That would dismiss the failure. */
    log_warning("restart.failed",
                "cluster=%s node=%s reason_code=restart_failed msg=\"the rolling restart stopped: %s\"",
                turn->core->cluster, turn->step->node, next.failure);
    store(turn, &next, PHRASE("the rolling restart stopped: %.220s", next.failure));
}

/* Says what is waited for, or fails after @patience_ms. */
static void wait_for(const struct turn *turn, uint64_t patience_ms, const char *why)
{
    if (runner_await(turn->runner, patience_ms, why)) {
        fail(turn, "%s", why);
    }
}

static void run(const struct turn *turn, routine step, uint64_t deadline_ms, bool claims, const char *what)
{
    runner_say(turn->runner, "%s", what);
    job_run(turn->job, step, turn->node, deadline_ms, claims);
}

static bool is_fit(const struct turn *turn, nodeset ignored, struct kept_problem *ret_why)
{
    return !conflicts_find(turn->host, turn->core, INTENT_RESTART_NODE, ret_why) &&
           fitness_of_cluster(turn->core, ignored, ret_why);
}

/* Why no further server may be stopped; NULL: the restart goes on. */
static const char *find_interruption(const struct record *record)
{
    if (record_is_unsettled(record) || record_find(record, record->restart.primary) != record->primary) {
        return "a failover began";
    }
    return record->paused ? "the cluster was paused" : NULL;
}

/* For the phases in which every server runs. Returns whether it has ended the restart. */
static bool end_if_interrupted(const struct turn *turn)
{
    const char *interruption = find_interruption(&turn->core->record);
    if (turn->restart->is_cancelled) {
        enter(turn, RESTART_NONE);
    } else if (interruption != NULL) {
        fail(turn, "%s", interruption);
    }
    return turn->restart->is_cancelled || interruption != NULL;
}

static bool is_primary_step(const struct turn *turn)
{
    return strcmp(turn->step->node, turn->restart->primary) == 0;
}

/* --- The trial of a node's files */

/* Where the primary has to restart first, a standby still tries the files before it. */
static uint32_t find_tried_node(const struct turn *turn)
{
    const struct restart *restart = turn->restart;
    bool has_stand_in = restart->phase == RESTART_WAITING && is_primary_step(turn) && restart->n_done == 0 &&
                        restart->n_steps > 1;
    uint32_t node = has_stand_in ? record_find(&turn->core->record, restart->steps[1].node) : NO_NODE;
    return node == NO_NODE ? turn->node : node;
}

static const json_t *find_agent_settings(const struct turn *turn, uint64_t *ret_asked_ms)
{
    return turn->host->agent_settings(turn->host->data, turn->core, turn->node, ret_asked_ms);
}

/* Stored first: a leader that found the old files back would go on with the next node. */
static void condemn_files(const struct turn *turn)
{
    struct restart next = *turn->restart;
    (void)text_format(next.failure, sizeof next.failure, "%.200s", turn->job->problem.message);
    store(turn, &next, "");
}

static void tick_restoring(const struct turn *turn)
{
    const char *failure = turn->restart->failure;
    const uint32_t node = find_tried_node(turn);
    if (turn->has_result && turn->job->code == ERR_OK) {
        fail(turn, "%s. Its last good files are back", failure);
    } else if (!config_has_agents(turn->host->config, turn->core->cluster) ||
               (turn->has_result && ++turn->runner->failures >= START_ATTEMPTS) ||
               (turn->has_result && turn->job->code == ERR_REFUSED)) {
        fail(turn, "%s. Correct its files and reload it", failure);
    } else if (turn->has_result) {
        runner_retry_after(turn->runner, START_RETRY_MS);
    } else {
        configure_prepare(turn->job,
                          json_pack("{s:s, s:o}", "action", "restore", "reason", json_printable(failure)));
        job_run(turn->job, run_agent_call, node, PATIENCE_MS, false);
    }
}

/* Returns false unless the node runs with the files that it was restarted for. The restart has then ended or waits. */
static bool has_kept_files(const struct turn *turn)
{
    uint64_t asked_ms;
    const json_t *settings = find_agent_settings(turn, &asked_ms),
                 *edits = json_object_get(settings, "edits");
    const bool is_restored = json_text_is(edits, "state", "restored");
    if (json_is_object(settings) && asked_ms < turn->rolling->returned_ms) {
        wait_for(turn, PATIENCE_MS, "its agent has not said how the start went");
        return false;
    }
    if (is_restored || configure_blames(settings, turn->rolling->guarded_version)) {
        json_t *reason = json_printable(json_text_at(is_restored ? edits : settings, "reason"));
        const char *kept =
            is_restored ? json_string_value(json_array_get(json_object_get(edits, "kept"), 0)) : NULL;
        const char *name = kept == NULL ? NULL : strrchr(kept, '/');
        fail(turn, "%s has its last good files back%s: %s", turn->step->node,
             name == NULL ? "" : PHRASE(", and your edit in %.40s", name + 1),
             reason == NULL ? "its PostgreSQL log has the cause" : json_string_value(reason));
        json_decref(reason);
        return false;
    }
    return true;
}

/* --- WAITING: for a fit cluster, and a last look at the files */

/* Clients stay held until standbys follow the restarted primary, so the controllers must be able to manage them. */
static void on_rechecked(void *data, const struct finding *findings, unsigned n_findings)
{
    struct kept_problem why = {0};
    for (unsigned i = 0; i < n_findings; i++) {
        if ((findings[i].effects & EFFECT_NO_FREEZE) != 0) {
            problem_keep(&why, PROBLEM(findings[i].code, findings[i].subject,
                                       .message = PHRASE("%s: %s", findings[i].node, findings[i].what)));
        }
    }
    job_end(data, why.message[0] == '\0' ? ERR_OK : ERR_REFUSED, problem_borrow(&why));
}

static void begin_step(const struct turn *turn)
{
    const struct restart_facts *facts = &turn->rolling->notes.facts[turn->node];
    struct restart next = *turn->restart;
    char notice[TEXT_SIZE];
    next.phase = is_primary_step(turn) ? RESTART_STOPPING : RESTART_LEAVING;
    next.started_us = facts->started_us;
    next.recovery_id = turn->core->record.recovery.id;
    if (turn->step->holds) {
        (void)snprintf(next.held_node, sizeof next.held_node, "%s", turn->step->node);
        plan_format_held(facts, next.held, sizeof next.held);
    }
    (void)snprintf(notice, sizeof notice, "restarting %s (step %" PRIu32 " of %u)%s", turn->step->node,
                   next.n_done + 1, next.n_steps,
                   fitness_commits_need(turn->core, turn->node) ? "; commits wait for it while it is down"
                                                                : "");
    log_info("restart.step", "cluster=%s node=%s msg=\"%s\"", turn->core->cluster, turn->step->node, notice);
    turn->rolling->error[0] = '\0';
    store(turn, &next, notice);
}

enum { FIT, SURVEYED, TRIED, PREPARED, GUARDED }; /* The stages. */

/* Taking a standby out of the synchronous set reloads the primary, whose files may have the same edit. So a standby
 * reloads first. For the primary itself this only finds out whether the probe role gets in. */
static void try_files(const struct turn *turn)
{
    const uint32_t node = find_tried_node(turn);
    const bool is_standby = node != turn->core->record.primary;
    turn->runner->stage = TRIED;
    turn->rolling->notes.needs_probe = false;
    job_run(turn->job, is_standby ? run_try_files : run_prove_logins, node, SQL_TIMEOUT_MS, is_standby);
}

static void prepare(const struct turn *turn)
{
    turn->runner->stage = PREPARED;
    turn->rolling->notes.needs_probe = turn->rolling->notes.has_probe;
    if (is_primary_step(turn)) {
        job_begin(turn->job);
        executor_recheck(turn->host->executor, turn->core, NULL, on_rechecked, turn->job);
    } else {
        run(turn, run_prepare_standby, steps_deadline_ms(turn->core), false,
            "it catches up and writes a restartpoint");
    }
}

/* Lets the agent restore the files by itself, should the server not start with them. */
static void guard(const struct turn *turn)
{
    uint64_t asked_ms;
    const json_t *settings = find_agent_settings(turn, &asked_ms);
    turn->rolling->guarded_version = (int64_t)json_count_at(settings, "version");
    if (json_is_null(settings) || !config_has_agents(turn->host->config, turn->core->cluster)) {
        begin_step(turn);
        return;
    }
    turn->runner->stage = GUARDED;
    configure_prepare(turn->job, json_pack("{s:s}", "action", "guard"));
    job_run(turn->job, run_agent_call, turn->node, CONFIGURE_DEADLINE_MS, false);
}

static void tick_waiting(const struct turn *turn)
{
    struct runner *runner = turn->runner;
    const struct plan_input input = {.record = &turn->core->record, .facts = turn->rolling->notes.facts};
    struct kept_problem why;
    const bool was_refused = turn->has_result && runner->stage == TRIED && logins_were_refused(turn->job);
    if (was_refused && find_tried_node(turn) != turn->core->record.primary) {
        condemn_files(turn);
        return;
    }
    if (end_if_interrupted(turn)) {
        return;
    }
    if (!is_fit(turn, 0, &why)) {
        runner->since_ms = runner->stage >= PREPARED ? turn->core->now_ms : runner->since_ms;
        runner->stage = FIT;
        wait_for(turn, PATIENCE_MS, DESCRIBE(&why));
    } else if (!turn->has_result) {
        runner->stage = SURVEYED;
        turn->rolling->notes.nodes = fitness_in_service(turn->core);
        run(turn, run_survey_restart, SQL_TIMEOUT_MS, false, "reading the configuration files");
    } else if (was_refused || (runner->stage == TRIED && turn->job->code == ERR_OK)) {
        /* A primary that refuses logins has not read the files yet, and they may be the cure. */
        prepare(turn);
    } else if (turn->job->code != ERR_OK && runner->stage == GUARDED && ++runner->failures < START_ATTEMPTS) {
        runner->since_ms = turn->core->now_ms;
        runner_retry_after(turn->runner, START_RETRY_MS);
    } else if (turn->job->code != ERR_OK && runner->stage < PREPARED) {
        runner_retry_after(turn->runner, RETRY_MS);
        wait_for(turn, PATIENCE_MS, DESCRIBE(&turn->job->problem));
    } else if (turn->job->code != ERR_OK) {
        fail(turn, "%s was not restarted: %s", turn->step->node, DESCRIBE(&turn->job->problem));
    } else if (!plan_allows(&input, turn->step, &why)) {
        fail(turn, "%s", DESCRIBE(&why));
    } else if (runner->stage == SURVEYED) {
        try_files(turn);
    } else if (runner->stage == PREPARED) {
        guard(turn);
    } else {
        begin_step(turn);
    }
}

/* --- A standby. From LEAVING to STARTING the core keeps it out of the synchronous set and the read pools. */

/* The controller on a host that is off never answers, and its pooler has no readers. */
static bool has_lost_host(const struct core *core)
{
    const nodeset in_service = fitness_in_service(core);
    bool has = false;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        has |= core->record.nodes[i].spec.name[0] != '\0' && (in_service & NODE_BIT(i)) == 0 &&
               core_host_is_silent(core, i);
    }
    return has;
}

static bool are_readers_moved(const struct core *core, uint32_t node)
{
    const struct task *hooks = &core->hooks[HOOK_REPLICAS];
    if (hooks->state != TASK_RUNNING && hooks->state != TASK_FAILED) {
        return true;
    }
    return (hooks->key & NODE_BIT(node)) == 0 && hooks->failures > 0 && hooks->code == ERR_TIMEOUT &&
           has_lost_host(core);
}

static void tick_leaving(const struct turn *turn)
{
    const struct core *core = turn->core;
    const bool is_needed = fitness_commits_need(core, turn->node);
    struct node_status status;
    struct kept_problem why;
    core_node_status(core, turn->node, &status);
    if (end_if_interrupted(turn)) {
        return;
    }
    /* Its absence counts towards durability.degrade_after from now on. */
    const uint64_t spare_ms = core->record.settings.degrade_after_ms / 3;
    const uint64_t patience_ms = is_needed && spare_ms < PATIENCE_MS ? spare_ms : PATIENCE_MS;
    if (!is_fit(turn, NODE_BIT(turn->node), &why)) {
        wait_for(turn, patience_ms, DESCRIBE(&why));
    } else if (status.synchronous && !is_needed) {
        wait_for(turn, patience_ms, "it is still in synchronous_standby_names");
    } else if (status.readable || !are_readers_moved(core, turn->node)) {
        wait_for(turn, patience_ms, "the replicas hooks have not taken it out of the read pools");
    } else if (!turn->has_result) {
        turn->rolling->notes.patience_ms = patience_ms;
        run(turn, run_await_readers, patience_ms + SQL_TIMEOUT_MS, false,
            "its readers finish their transactions");
    } else if (turn->job->code != ERR_OK) {
        fail(turn, "%s was not restarted: %s", turn->step->node, DESCRIBE(&turn->job->problem));
    } else {
        enter(turn, RESTART_STOPPING);
    }
}

static void note_error(const struct turn *turn)
{
    (void)snprintf(turn->rolling->error, sizeof turn->rolling->error, "%.255s", EXPLAIN(turn->job));
}

/* After any doubt the standby is started: an earlier leader may have stopped it. */
static void tick_stopping_standby(const struct turn *turn)
{
    if (turn->has_result) {
        note_error(turn);
        enter(turn, turn->job->code == ERR_OK ? RESTART_RETURNING : RESTART_STARTING);
    } else if (turn->restart->is_cancelled || find_interruption(&turn->core->record) != NULL) {
        enter(turn, RESTART_STARTING);
    } else {
        run(turn, run_restart_standby, steps_deadline_ms(turn->core), true,
            "the server is stopping and starting");
    }
}

static void tick_starting(const struct turn *turn)
{
    struct node_status status;
    core_node_status(turn->core, turn->node, &status);
    if (!turn->has_result) {
        run(turn, run_start_node, steps_deadline_ms(turn->core), false, "it starts");
    } else if (turn->job->code == ERR_OK) {
        enter(turn, RESTART_RETURNING);
    } else if (fitness_is_starting_up(turn->core, turn->node)) {
        runner_retry_after(turn->runner, START_RETRY_MS);
        wait_for(turn, steps_patience_ms(turn->host, turn->core),
                 "it replays WAL before it accepts connections");
    } else if (++turn->runner->failures < START_ATTEMPTS) {
        runner_retry_after(turn->runner, START_RETRY_MS);
    } else if (status.verdict == VERDICT_UP) { /* What could not start it could not stop it either. */
        note_error(turn);
        enter(turn, RESTART_RETURNING);
    } else {
        fail(turn, "%s is down and did not start: %s", turn->step->node, EXPLAIN(turn->job));
    }
}

/* --- The primary */

static void tick_stopping_primary(const struct turn *turn)
{
    const struct record *record = &turn->core->record;
    if (record->recovery.id != turn->restart->recovery_id) {
        enter(turn, RESTART_RETURNING);
    } else if (end_if_interrupted(turn)) {
        return;
    } else if (turn->has_result && !job_may_repeat(turn->job)) {
        fail(turn, "%s was not restarted: %s", turn->step->node, DESCRIBE(&turn->job->problem));
    } else if (turn->has_result) {
        runner_retry_after(turn->runner, RETRY_MS);
    } else {
        struct kept_problem why;
        if (!is_fit(turn, 0, &why)) {
            wait_for(turn, PATIENCE_MS, DESCRIBE(&why));
            return;
        }
        struct request *request =
            job_new_request(turn->job, REQUEST_RESTART_PRIMARY, turn->restart->operator_name);
        request->committed_epoch = record->committed_epoch;
        request->duration_ms = PROGRESS_STALL_MS;
        runner_say(turn->runner, "it writes a checkpoint");
        job_request(turn->job, request);
    }
}

/* --- RETURNING */

enum { UNVERIFIED, CATCHING_UP, CAUGHT_UP }; /* The stages. */

static void complete_step(const struct turn *turn)
{
    struct restart next = *turn->restart;
    bool is_last = ++next.n_done == next.n_steps;
    next.phase = is_last || next.is_cancelled ? RESTART_NONE : RESTART_WAITING;
    next.is_cancelled &= !is_last;
    store(turn, &next, is_last ? "the rolling restart is complete" : "");
}

static void judge_postmaster(const struct turn *turn)
{
    const char *cause = is_primary_step(turn) ? turn->core->record.recovery.again : turn->rolling->error;
    if (turn->job->code == ERR_OK) {
        turn->runner->stage = CATCHING_UP;
    } else if (logins_were_refused(turn->job)) {
        condemn_files(turn);
    } else if (turn->job->code != ERR_REFUSED) {
        runner_retry_after(turn->runner, RETRY_MS);
        wait_for(turn, PATIENCE_MS, DESCRIBE(&turn->job->problem));
    } else if (!end_if_interrupted(turn)) {
        fail(turn, "%s was not restarted: %s", turn->step->node,
             *cause != '\0' ? cause : DESCRIBE(&turn->job->problem));
    }
}

static void await_fitness(const struct turn *turn)
{
    const struct core *core = turn->core;
    struct kept_problem why;
    if (!fitness_of_node(core, turn->node, &why)) {
        wait_for(turn, PROGRESS_STALL_MS, DESCRIBE(&why));
    } else if (turn->runner->stage == CATCHING_UP) {
        turn->runner->stage = CAUGHT_UP;
        turn->runner->since_ms = core->now_ms;
    } else if (!is_fit(turn, 0, &why)) {
        wait_for(turn, PATIENCE_MS, DESCRIBE(&why));
    } else {
        complete_step(turn);
    }
}

static void tick_returning(const struct turn *turn)
{
    const struct core *core = turn->core;
    const struct record *record = &core->record;
    if (is_primary_step(turn) && record_is_unsettled(record)) {
        turn->runner->since_ms = core->now_ms; /* The core has its own deadlines. */
        turn->rolling->returned_ms = uv_now(turn->host->loop);
        wait_for(turn, PATIENCE_MS, "the server is stopping and starting");
    } else if (is_primary_step(turn) && record->primary != turn->node) {
        fail(turn, "%s did not come back, so %s is the primary now. The PostgreSQL log of %s has the cause",
             turn->step->node, record->nodes[record->primary].spec.name, turn->step->node);
    } else if (turn->runner->stage == UNVERIFIED && turn->has_result) {
        judge_postmaster(turn);
    } else if (turn->runner->stage == UNVERIFIED) {
        run(turn, run_verify_restart, SQL_TIMEOUT_MS, false, "");
    } else if (!has_kept_files(turn)) {
        return;
    } else if (turn->restart->is_cancelled || find_interruption(record) != NULL) {
        complete_step(turn); /* The next step, if any, says why it ends. */
    } else {
        await_fitness(turn);
    }
}

/* Also after the restart has ended, as soon as the node answers again. */
static void release_limits(const struct turn *turn)
{
    const struct core *core = turn->core;
    const uint32_t node = record_find(&core->record, turn->restart->held_node);
    struct node_status status = {0};
    if (node == NO_NODE || (turn->has_result && turn->job->code == ERR_OK)) {
        struct restart next = *turn->restart;
        next.held[0] = next.held_node[0] = '\0';
        store(turn, &next, "");
        return;
    }
    core_node_status(core, node, &status);
    if (!turn->has_result && status.verdict == VERDICT_UP && !core->record.paused &&
        !record_is_unsettled(&core->record)) {
        job_run(turn->job, run_release_limits, node, SQL_TIMEOUT_MS, true);
        return;
    }
    runner_retry_after(turn->runner, turn->has_result ? START_RETRY_MS : 0);
    if (turn->restart->phase != RESTART_NONE && !end_if_interrupted(turn)) {
        wait_for(turn, PATIENCE_MS,
                 turn->has_result ? DESCRIBE(&turn->job->problem) : "it does not answer after its start");
    }
}

static void tick_phase(const struct turn *turn)
{
    const struct restart *restart = turn->restart;
    if (restart->held[0] != '\0' && (restart->phase == RESTART_NONE || restart->phase == RESTART_RETURNING)) {
        release_limits(turn);
        return;
    }
    if (restart->phase != RESTART_NONE && turn->node == NO_NODE) {
        fail(turn, "%s was removed from the specification", turn->step->node);
        return;
    }
    if (restart->phase != RESTART_NONE && restart->failure[0] != '\0') {
        tick_restoring(turn);
        return;
    }
    switch (restart->phase) {
    case RESTART_WAITING: tick_waiting(turn); return;
    case RESTART_LEAVING: tick_leaving(turn); return;
    case RESTART_STOPPING:
        (is_primary_step(turn) ? tick_stopping_primary : tick_stopping_standby)(turn);
        return;
    case RESTART_STARTING: tick_starting(turn); return;
    case RESTART_RETURNING: tick_returning(turn); return;
    case RESTART_NONE:
    case RESTART_PHASE_NR: return;
    }
}

static uint64_t find_mark(const void *self, const struct core *core)
{
    const struct restart *restart = &core->record.restart;
    (void)self;
    return restart->phase != RESTART_NONE || restart->held[0] != '\0' ? restart->version : 0;
}

static void reset(void *self, bool is_continued)
{
    struct rolling *rolling = self;
    rolling->returned_ms = uv_now(rolling->runner.job.host->loop);
    if (!is_continued) { /* Another leader may have gone on to the next node. */
        rolling->guarded_version = 0;
        rolling->notes.needs_probe = false;
    }
}

/* Of a standby that is starting, or replays its backlog before it streams again. */
static void note_progress(struct rolling *rolling, const struct core *core, uint32_t node)
{
    struct node_status status;
    core_node_status(core, node, &status);
    const struct observation *seen = status.latest == NULL ? NULL : &status.latest->observation;
    const uint64_t position = seen == NULL || !seen->in_recovery ? 0 : seen->position.lsn + seen->receive_lsn;
    if (status.verdict == VERDICT_UP ? !status.streaming && position != rolling->position
                                     : (core->replaying & NODE_BIT(node)) != 0) {
        rolling->runner.since_ms = core->now_ms;
    }
    rolling->position = position;
}

/* A new primary may need the standby that is leaving. */
static void watch(void *self, const struct core *core)
{
    const struct restart *restart = &core->record.restart;
    if (restart->phase == RESTART_STARTING || restart->phase == RESTART_RETURNING) {
        const uint32_t node = record_find(&core->record, restart->steps[restart->n_done].node);
        if (node != NO_NODE) {
            note_progress(self, core, node);
        }
    }
    bool is_preparing = (restart->phase == RESTART_WAITING || restart->phase == RESTART_LEAVING) &&
                        restart->failure[0] == '\0';
    if (is_preparing && (restart->is_cancelled || find_interruption(&core->record) != NULL)) {
        job_cancel(&((struct rolling *)self)->runner.job, "the rolling restart was interrupted");
    }
}

static void take_turn(void *self, const struct core *core)
{
    struct rolling *rolling = self;
    const struct restart *restart = &core->record.restart;
    const struct restart_step *step =
        &restart->steps[restart->n_done < restart->n_steps ? restart->n_done : 0];
    tick_phase(&(struct turn){.rolling = rolling,
                              .runner = &rolling->runner,
                              .host = rolling->runner.job.host,
                              .core = core,
                              .restart = restart,
                              .step = step,
                              .node = record_find(&core->record, step->node),
                              .job = &rolling->runner.job,
                              .has_result = rolling->runner.has_result});
}

const struct operation rolling_operation = {
    .mark = find_mark, .reset = reset, .watch = watch, .step = take_turn};
