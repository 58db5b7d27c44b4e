#include "controller/reconcilers/restart/shutdown.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "controller/act/steps/notes.h"
#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/restart/fitness.h"
#include "controller/reconcilers/restart/steps.h"
#include "controller/reconcilers/runner/conflicts.h"
#include "controller/core/status.h"

enum {
    PATIENCE_MS = 30000, /* For a failover to end, and for the standbys to connect. */
    /* Once the primary commits, for the other standbys. They try again after wal_retrieve_retry_interval. */
    STRAGGLERS_MS = 10000,
    RETRY_MS = 500,
    FAILURE_SHOWN_MS = 5000, /* At least, so that the command line sees it. */
};

/* One tick. */
struct round {
    struct shutdown *shutdown;
    struct runner *runner;
    const struct core *core;
    struct shutdown_state state;
};

static const char *node_name(const struct core *core, uint32_t node)
{
    return core->record.nodes[node].spec.name;
}

static nodeset find_nodes(const struct core *core)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        nodes |= *node_name(core, i) != '\0' && !core->record.nodes[i].leaving ? NODE_BIT(i) : 0;
    }
    return nodes;
}

/* --- The operator's command */

/* A pause with an end would let failovers begin while the servers are down, so the stop always sets its own. */
static void note_earlier_pause(const struct core *core, struct shutdown_state *state)
{
    const struct record *record = &core->record;
    (void)snprintf(state->earlier_reason, TEXT_SIZE, "%s", record->paused ? record->pause_reason : "");
    (void)memcpy(state->earlier_operator, record->pause_operator, OPERATOR_SIZE);
    const int64_t began_ms = record->pause_time_ms != 0 ? record->pause_time_ms : core->wall_ms;
    state->earlier_end_ms = record->pause_for_ms == 0 ? 0 : began_ms + (int64_t)record->pause_for_ms;
}

static void answer_order(void *self, const struct core *core)
{
    struct runner *order = &((struct shutdown *)self)->order;
    (void)core;
    runner_reply(order, order->job.code == ERR_OK ? ERR_OK : ERR_UNKNOWN,
                 order->job.code == ERR_OK
                     ? PROBLEM(.message = "the leader has begun")
                     : PROBLEM(.code = "leader_changed", .message = "the leading controller changed",
                               .hint = "Run the command again."));
}

const struct operation shutdown_order = {.step = answer_order};

static void take_order(struct shutdown *shutdown, const struct core *core, const struct request *request,
                       struct shutdown_state *state)
{
    const bool is_stop = request->kind == REQUEST_STOP;
    if (is_stop) {
        (void)snprintf(state->reason, sizeof state->reason, "stopped until \"pgregent start %s\"",
                       core->cluster);
    }
    if (is_stop && !shutdown_owns_pause(state, &core->record)) {
        note_earlier_pause(core, state);
    }
    for (uint32_t i = 0; state->phase == SHUTDOWN_NONE && i < NODES_MAX; i++) {
        const struct node *node = &core->record.nodes[i];
        state->left |= (node->fenced || node->drained) && node_status_of(core, i).verdict != VERDICT_UP
                           ? NODE_BIT(i)
                           : 0;
    }
    state->phase = is_stop ? SHUTDOWN_STOPPING : SHUTDOWN_STARTING;
    state->serial = (state->serial > shutdown->runner.mark ? state->serial : shutdown->runner.mark) + 1;
    state->time_ms = core->wall_ms;
    state->failure[0] = '\0';
    (void)memcpy(state->operator_name, request->operator_name, OPERATOR_SIZE);
    shutdown_state_save(&shutdown->order.job, state);
}

bool shutdown_take(struct shutdown *shutdown, const struct core *core, const struct request *request,
                   reconciler_reply_cb done, void *ctx)
{
    const struct reconciler_host *host = shutdown->order.job.host;
    const bool is_stop = request->kind == REQUEST_STOP;
    struct shutdown_state state;
    struct kept_problem why;
    if (!is_stop && request->kind != REQUEST_START) {
        bool interferes = (request->kind == REQUEST_PAUSE || request->kind == REQUEST_RESUME) &&
                          !shutdown->is_asking && conflicts_find(host, core, INTENT_PAUSE, &why);
        if (interferes) {
            done(ctx, ERR_REFUSED, problem_borrow(&why));
        }
        return interferes;
    }
    shutdown_state_load(host, core, &state);
    if (state.phase == (is_stop ? SHUTDOWN_STOPPING : SHUTDOWN_STARTING) && state.failure[0] == '\0') {
        done(ctx, ERR_OK, PROBLEM(.message = "it is already in progress"));
    } else if (conflicts_find(host, core, is_stop ? INTENT_STOP : INTENT_START, &why)) {
        done(ctx, ERR_REFUSED, problem_borrow(&why));
    } else if (!config_has_hook(host->config, core->cluster, HOOK_DEMOTE) ||
               !config_has_hook(host->config, core->cluster, HOOK_START)) {
        done(ctx, ERR_REFUSED, cannot_stop_servers);
    } else if (runner_take(&shutdown->order, core, "another stop or start is being stored", done, ctx)) {
        take_order(shutdown, core, request, &state);
    }
    return true;
}

/* --- Steps that both phases take */

static void enter_phase(struct round *round, enum shutdown_phase phase)
{
    round->state.phase = phase;
    round->runner->waits_for[0] = '\0';
    shutdown_state_save(&round->runner->job, &round->state);
}

static void give_up(struct round *round, const char *why)
{
    (void)snprintf(round->state.failure, sizeof round->state.failure, "%s", why);
    log_warning("shutdown.failed",
                "cluster=%s reason_code=shutdown_failed msg=\"the cluster could not be %s: %s\"",
                round->core->cluster, round->state.phase == SHUTDOWN_STOPPING ? "stopped" : "started", why);
    enter_phase(round, round->state.phase);
}

/* Says what is waited for, and gives up when that lasts. */
static void await(struct round *round, const char *why)
{
    if (runner_await(round->runner, PATIENCE_MS, why)) {
        give_up(round, why);
    }
}

static void ask_core(struct round *round, enum request_kind kind, const char *operator_name,
                     const char *reason, uint64_t duration_ms)
{
    struct request *request = job_new_request(&round->runner->job, kind, operator_name);
    (void)snprintf(request->text, sizeof request->text, "%s", reason);
    request->duration_ms = duration_ms;
    round->shutdown->is_asking = true;
    job_request(&round->runner->job, request);
    round->shutdown->is_asking = false;
}

/* Runs @step on the next of @nodes, the primary first. False: all have been handled. */
static bool handle_next(struct round *round, nodeset nodes, routine step)
{
    struct shutdown *shutdown = round->shutdown;
    const struct core *core = round->core;
    const nodeset rest = nodes & ~shutdown->handled;
    const bool is_stop = round->state.phase == SHUTDOWN_STOPPING;
    if (rest == 0) {
        return false;
    }
    const bool is_primary = (rest & NODE_BIT(core->record.primary)) != 0;
    shutdown->node = is_primary ? core->record.primary : (uint32_t)__builtin_ctz(rest);
    runner_say(round->runner, "%s %s %s", is_stop ? "stopping" : "starting",
               is_primary ? "primary" : "standby", node_name(core, shutdown->node));
    log_info("shutdown.step", "cluster=%s node=%s msg=\"%s\"", core->cluster, node_name(core, shutdown->node),
             round->runner->waits_for);
    shutdown->was_silent = core_host_is_silent(core, shutdown->node);
    job_run(&round->runner->job, step, shutdown->node, steps_deadline_ms(core), is_stop);
    return true;
}

/* Returns false if the same has to be tried again after a pause. */
static bool note_result(struct round *round)
{
    struct shutdown *shutdown = round->shutdown;
    const struct core *core = round->core;
    const uint32_t node = shutdown->node;
    const bool is_stop = round->state.phase == SHUTDOWN_STOPPING,
               has_failed = round->runner->job.code != ERR_OK;
    if (node == NO_NODE || (is_stop && round->runner->job.code == ERR_CANCELED) ||
        (has_failed && !is_stop && fitness_is_starting_up(core, node) &&
         core->now_ms - round->runner->since_ms < steps_patience_ms(round->runner->job.host, core))) {
        runner_retry_after(round->runner, has_failed ? RETRY_MS : 0);
        return !has_failed;
    }
    shutdown->handled |= NODE_BIT(node);
    round->runner->since_ms = core->now_ms;
    /* A host that is off needs no stop, and a server that its host has started needs no agent. */
    const bool is_off =
        node_status_of(core, node).verdict == VERDICT_DOWN && !fitness_is_starting_up(core, node);
    if (has_failed && !(is_stop ? is_off : node_status_of(core, node).verdict == VERDICT_UP)) {
        if (shutdown->failed == 0) {
            (void)snprintf(shutdown->error, sizeof shutdown->error, "%s did not %s: %.190s",
                           node_name(core, node), is_stop ? "stop" : "start", EXPLAIN(&round->runner->job));
        }
        shutdown->failed |= NODE_BIT(node);
    }
    return true;
}

/* --- Stopping */

static void tick_stopping(struct round *round)
{
    const struct shutdown *shutdown = round->shutdown;
    const struct shutdown_state *state = &round->state;
    const struct record *record = &round->core->record;
    const bool is_paused = shutdown_owns_pause(state, record);
    /* A primary that still runs needs its standbys, or its commits would hang. */
    const bool may_go_on = (shutdown->failed & NODE_BIT(record->primary)) == 0;
    if (record_is_unsettled(record) &&
        is_paused) { /* It began just before the pause, and has to end first. */
        ask_core(round, REQUEST_RESUME, state->operator_name, "", 0);
    } else if (record_is_unsettled(record)) {
        await(round, "a failover or switchover is in progress");
    } else if (!is_paused) {
        ask_core(round, REQUEST_PAUSE, state->operator_name, state->reason, 0);
    } else if (may_go_on && handle_next(round, find_nodes(round->core), run_stop_node)) {
        return;
    } else if (shutdown->failed != 0) {
        give_up(round, shutdown->error);
    } else {
        enter_phase(round, SHUTDOWN_STOPPED);
    }
}

/* --- Starting */

/* A node that needs repair may be a former primary. Its repair starts it. */
static nodeset find_startable(const struct round *round)
{
    nodeset nodes = find_nodes(round->core) & ~round->state.left;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        nodes &= round->core->record.nodes[i].duty != DUTY_NONE ? ~NODE_BIT(i) : nodes;
    }
    return nodes;
}

/* By an answer from after @since_ms. */
static bool primary_serves(const struct core *core, uint64_t since_ms)
{
    struct node_status status;
    core_node_status(core, core->record.primary, &status);
    return status.verdict == VERDICT_UP && status.latest != NULL && !status.latest->observation.in_recovery &&
           status.latest->at_ms > since_ms + status.latest->observation.answer_age_ms;
}

static nodeset find_streaming(const struct core *core)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node_status status;
        core_node_status(core, i, &status);
        nodes |= status.streaming && status.verdict == VERDICT_UP ? NODE_BIT(i) : 0;
    }
    return nodes;
}

/* The synchronous standbys that commits wait for in vain; 0: enough of them stream. */
static nodeset find_awaited(const struct core *core)
{
    const struct rule *rule = record_newest_rule(&core->record);
    const nodeset streaming = find_streaming(core);
    return nodeset_count(rule_members(rule) & streaming) >= rule->acks ? 0 : rule_members(rule) & ~streaming;
}

static void end_pause(struct round *round)
{
    const struct shutdown_state *state = &round->state;
    const int64_t left_ms = state->earlier_end_ms == 0 ? 0 : state->earlier_end_ms - round->core->wall_ms;
    if (state->earlier_reason[0] != '\0' && (state->earlier_end_ms == 0 || left_ms > 0)) {
        ask_core(round, REQUEST_PAUSE, state->earlier_operator, state->earlier_reason, (uint64_t)left_ms);
    } else {
        ask_core(round, REQUEST_RESUME, state->operator_name, "", 0);
    }
}

static void tick_starting(struct round *round)
{
    const struct shutdown *shutdown = round->shutdown;
    const struct core *core = round->core;
    const uint32_t primary = core->record.primary;
    if (record_is_unsettled(&core->record)) {
        await(round, "a failover or switchover is in progress");
        return;
    }
    if (handle_next(round, find_startable(round), run_start_node)) {
        return;
    }
    const nodeset awaited = find_awaited(core);
    const nodeset expected =
        shutdown->handled & ~shutdown->failed & ~NODE_BIT(primary) & ~fitness_delayed(core);
    if ((shutdown->failed & NODE_BIT(primary)) != 0 || (awaited != 0 && (awaited & ~shutdown->failed) == 0)) {
        give_up(round, shutdown->error);
    } else if (!primary_serves(core, round->runner->since_ms)) {
        await(round, PHRASE("waiting for %s to answer as the primary", node_name(core, primary)));
    } else if (awaited != 0) {
        await(round, PHRASE("commits wait for %s, which does not stream",
                            node_name(core, (uint32_t)__builtin_ctz(awaited))));
    } else if ((expected & ~find_streaming(core)) != 0 &&
               core->now_ms - round->runner->since_ms < STRAGGLERS_MS) {
        await(round, "the other standbys are connecting");
    } else if (shutdown_owns_pause(&round->state, &core->record)) {
        end_pause(round);
    } else {
        enter_phase(round, SHUTDOWN_NONE);
    }
}

/* --- The tick */

/* Has an operator resumed the cluster instead of starting it? A start without a stop is shown until writes work. */
static bool is_obsolete(const struct round *round)
{
    const struct core *core = round->core;
    if (round->state.failure[0] != '\0' && core->now_ms - round->runner->since_ms < FAILURE_SHOWN_MS) {
        return false;
    }
    return round->state.reason[0] != '\0' ? !core->record.paused
                                          : primary_serves(core, 0) && find_awaited(core) == 0;
}

static uint64_t find_mark(const void *self, const struct core *core)
{
    struct shutdown_state state;
    shutdown_state_load(((const struct shutdown *)self)->runner.job.host, core, &state);
    return state.serial;
}

static void reset(void *self, bool is_continued)
{
    struct shutdown *shutdown = self;
    (void)is_continued;
    shutdown->handled = shutdown->failed = 0;
}

/* A session on a host that is lost meanwhile would wait until the deadline. The stop begins again without one. */
static void watch(void *self, const struct core *core)
{
    struct shutdown *shutdown = self;
    struct shutdown_state state;
    if (shutdown->runner.job.action == NULL || shutdown->node == NO_NODE) {
        return;
    }
    shutdown_state_load(shutdown->runner.job.host, core, &state);
    if (state.phase == SHUTDOWN_STOPPING && !shutdown->was_silent &&
        core_host_is_silent(core, shutdown->node)) {
        job_cancel(&shutdown->runner.job, "its host does not answer");
    } else if (state.phase == SHUTDOWN_STARTING &&
               shutdown->runner.job.action->notes->checkpoint.errand.is_busy) {
        job_cancel(&shutdown->runner.job, "the stop was called off");
    } else if ((core->replaying & NODE_BIT(shutdown->node)) != 0) {
        shutdown->runner.since_ms = core->now_ms;
    }
}

static void take_round(void *self, const struct core *core)
{
    struct shutdown *shutdown = self;
    struct round round = {.shutdown = shutdown, .runner = &shutdown->runner, .core = core};
    shutdown_state_load(round.runner->job.host, core, &round.state);
    if (round.runner->has_result && !note_result(&round)) {
        return;
    }
    shutdown->node = NO_NODE;
    if (round.state.phase == SHUTDOWN_STOPPED || round.state.failure[0] != '\0') {
        if (is_obsolete(&round)) {
            enter_phase(&round, SHUTDOWN_NONE);
        }
    } else if (round.state.phase == SHUTDOWN_STOPPING) {
        tick_stopping(&round);
    } else {
        tick_starting(&round);
    }
}

const struct operation shutdown_operation = {
    .mark = find_mark, .reset = reset, .watch = watch, .step = take_round};
