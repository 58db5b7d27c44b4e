#include "controller/reconcilers/restart/shutdown.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "cluster/reasons.h"
#include "controller/reconcilers/restart/fitness.h"
#include "controller/reconcilers/restart/steps.h"

enum {
    PATIENCE_MS = 30000,           /* For a failover to end, and for the standbys to connect. */
    LONG_PATIENCE_MS = 30 * 60000, /* For a checkpoint, and for recovery after a start. */
    /* Once the primary commits, for the other standbys. They try again after wal_retrieve_retry_interval. */
    STRAGGLERS_MS = 10000,
    RETRY_MS = 500,
    FAILURE_SHOWN_MS = 5000, /* At least, so that the command line sees it. */
};

/* One tick. */
struct round {
    struct shutdown *shutdown;
    const struct reconciler_host *host;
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

static enum verdict verdict_of(const struct core *core, uint32_t node)
{
    struct node_status status;
    core_node_status(core, node, &status);
    return status.verdict;
}

/* --- The operator's command */

static bool is_repairing(const struct core *core)
{
    bool found = false;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct task *repair = &core->tasks[COMMAND_REJOIN][i];
        found |= repair->state == TASK_RUNNING && repair->failures == 0;
    }
    return found;
}

static bool has_hook_for(const struct reconciler_host *host, const struct core *core, enum hook_event event)
{
    bool found = false;
    for (unsigned i = 0; i < host->config->n_hooks; i++) {
        found |= hook_serves(&host->config->hooks[i], core->cluster, event);
    }
    return found;
}

/* Without a code: nothing stands against it. */
static struct problem find_objection(const struct shutdown *shutdown, const struct reconciler_host *host,
                                     const struct core *core, bool is_stop)
{
    const struct record *record = &core->record;
    if (shutdown->is_storing) {
        return PROBLEM(.code = REASON_REQUEST_RUNNING, .message = "another stop or start is being stored",
                       .hint = "Try again in a moment.");
    }
    if (!record->adopted || record->released) {
        return PROBLEM(.code = "not_adopted", .message = "the cluster is not adopted",
                       .hint = "Run \"pgregent status\".");
    }
    if (!has_hook_for(host, core, HOOK_DEMOTE) || !has_hook_for(host, core, HOOK_START)) {
        return cannot_stop_servers;
    }
    if (record_is_unsettled(record)) {
        return PROBLEM(.code = REASON_RECOVERY_RUNNING, .message = "a failover or switchover is in progress",
                       .hint = "Run \"pgregent status --wait\".");
    }
    if (record->restart.phase != RESTART_NONE) {
        return PROBLEM(.code = REASON_RESTART_RUNNING, .message = "a rolling restart is in progress",
                       .hint = "Wait for it, or cancel it.");
    }
    if (is_stop && is_repairing(core)) {
        return PROBLEM(.code = REASON_REPAIR_RUNNING, .message = "a node is being rewound or re-cloned",
                       .hint = "Run \"pgregent status --wait\".");
    }
    return PROBLEM(.code = NULL);
}

/* A pause with an end would let failovers begin while the servers are down, so the stop always sets its own. */
static void note_earlier_pause(const struct core *core, struct shutdown_state *state)
{
    const struct record *record = &core->record;
    (void)snprintf(state->earlier_reason, TEXT_SIZE, "%s", record->paused ? record->pause_reason : "");
    (void)memcpy(state->earlier_operator, record->pause_operator, OPERATOR_SIZE);
    const int64_t began_ms = record->pause_time_ms != 0 ? record->pause_time_ms : core->wall_ms;
    state->earlier_end_ms = record->pause_for_ms == 0 ? 0 : began_ms + (int64_t)record->pause_for_ms;
}

static void on_ordered(void *data, int code, struct problem answer)
{
    struct shutdown *shutdown = data;
    (void)answer;
    shutdown->is_storing = false;
    shutdown->done(shutdown->ctx, code == ERR_OK ? ERR_OK : ERR_UNKNOWN,
                   code == ERR_OK
                       ? PROBLEM(.message = "the leader has begun")
                       : PROBLEM(.code = "leader_changed", .message = "the leading controller changed",
                                 .hint = "Run the command again."));
}

static void take_order(struct shutdown *shutdown, const struct reconciler_host *host, const struct core *core,
                       const struct request *request, struct shutdown_state *state)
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
        state->left |= (node->fenced || node->drained) && verdict_of(core, i) != VERDICT_UP ? NODE_BIT(i) : 0;
    }
    state->phase = is_stop ? SHUTDOWN_STOPPING : SHUTDOWN_STARTING;
    state->serial = (state->serial > shutdown->serial ? state->serial : shutdown->serial) + 1;
    state->time_ms = core->wall_ms;
    state->failure[0] = '\0';
    (void)memcpy(state->operator_name, request->operator_name, OPERATOR_SIZE);
    shutdown->is_storing = true;
    shutdown_state_save(host, core, state, on_ordered, shutdown);
}

bool shutdown_take(struct shutdown *shutdown, const struct reconciler_host *host, const struct core *core,
                   const struct request *request, reconciler_reply_cb done, void *ctx)
{
    struct shutdown_state state;
    shutdown_state_load(host, core, &state);
    const bool is_stop = request->kind == REQUEST_STOP;
    const enum shutdown_phase running = state.failure[0] == '\0' ? state.phase : SHUTDOWN_NONE;
    if (!is_stop && request->kind != REQUEST_START) {
        bool interferes = (request->kind == REQUEST_PAUSE || request->kind == REQUEST_RESUME) &&
                          running == SHUTDOWN_STOPPING && !shutdown->is_asking;
        if (interferes) {
            done(ctx, ERR_REFUSED,
                 PROBLEM(.code = "shutdown_running", .message = "the cluster is being stopped",
                         .hint = "To go back, run \"pgregent start\"."));
        }
        return interferes;
    }
    const struct problem objection = find_objection(shutdown, host, core, is_stop);
    if (running == (is_stop ? SHUTDOWN_STOPPING : SHUTDOWN_STARTING)) {
        done(ctx, ERR_OK, PROBLEM(.message = "it is already in progress"));
    } else if (objection.code != NULL) {
        done(ctx, ERR_REFUSED, objection);
    } else {
        shutdown->done = done;
        shutdown->ctx = ctx;
        take_order(shutdown, host, core, request, &state);
    }
    return true;
}

/* --- Steps that both phases take */

static void enter_phase(struct round *round, enum shutdown_phase phase)
{
    round->state.phase = phase;
    round->shutdown->waits_for[0] = '\0';
    round->shutdown->job.state = JOB_RUNNING;
    shutdown_state_save(round->host, round->core, &round->state, job_end, &round->shutdown->job);
}

static void give_up(struct round *round, const char *why)
{
    (void)snprintf(round->state.failure, sizeof round->state.failure, "%s", why);
    log_warning("shutdown.failed",
                "cluster=%s reason_code=shutdown_failed msg=\"the cluster could not be %s: %s\"",
                round->core->cluster, round->state.phase == SHUTDOWN_STOPPING ? "stopped" : "started", why);
    round->shutdown->since_ms = round->core->now_ms;
    enter_phase(round, round->state.phase);
}

/* Says what is waited for, and gives up when that lasts. */
__attribute__((format(printf, 2, 3))) static void await(struct round *round, const char *format, ...)
{
    char why[TEXT_SIZE];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(why, sizeof why, format, args);
    va_end(args);
    (void)memcpy(round->shutdown->waits_for, why, sizeof why);
    if (round->core->now_ms - round->shutdown->since_ms > PATIENCE_MS) {
        give_up(round, why);
    }
}

static void ask_core(struct round *round, enum request_kind kind, const char *operator_name,
                     const char *reason, uint64_t duration_ms)
{
    struct request *request = job_new_request(round->core, kind, operator_name);
    (void)snprintf(request->text, sizeof request->text, "%s", reason);
    request->duration_ms = duration_ms;
    round->shutdown->is_asking = true;
    job_request(&round->shutdown->job, round->host, request);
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
    (void)snprintf(shutdown->waits_for, sizeof shutdown->waits_for, "%s %s %s",
                   is_stop ? "stopping" : "starting", is_primary ? "primary" : "standby",
                   node_name(core, shutdown->node));
    log_info("shutdown.step", "cluster=%s node=%s msg=\"%s\"", core->cluster, node_name(core, shutdown->node),
             shutdown->waits_for);
    job_run(&shutdown->job, round->host, core, step, shutdown->node, LONG_PATIENCE_MS, is_stop);
    return true;
}

static void note_result(struct round *round)
{
    struct shutdown *shutdown = round->shutdown;
    const struct core *core = round->core;
    const uint32_t node = shutdown->node;
    const bool is_stop = round->state.phase == SHUTDOWN_STOPPING, has_failed = shutdown->job.code != ERR_OK;
    if (node == NO_NODE || (has_failed && !is_stop && fitness_is_starting_up(core, node) &&
                            core->now_ms - shutdown->since_ms < LONG_PATIENCE_MS)) {
        shutdown->retry_ms = has_failed ? core->now_ms + RETRY_MS : 0;
        return;
    }
    shutdown->handled |= NODE_BIT(node);
    shutdown->since_ms = core->now_ms;
    /* A host that is off needs no stop, and a server that its host has started needs no agent. */
    const bool is_off = verdict_of(core, node) == VERDICT_DOWN && !fitness_is_starting_up(core, node);
    if (has_failed && !(is_stop ? is_off : verdict_of(core, node) == VERDICT_UP)) {
        if (shutdown->failed == 0) {
            (void)snprintf(shutdown->error, sizeof shutdown->error, "%s did not %s: %.190s",
                           node_name(core, node), is_stop ? "stop" : "start", EXPLAIN(&shutdown->job));
        }
        shutdown->failed |= NODE_BIT(node);
    }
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
    } else if (!primary_serves(core, shutdown->since_ms)) {
        await(round, "waiting for %s to answer as the primary", node_name(core, primary));
    } else if (awaited != 0) {
        await(round, "commits wait for %s, which does not stream",
              node_name(core, (uint32_t)__builtin_ctz(awaited)));
    } else if ((expected & ~find_streaming(core)) != 0 && core->now_ms - shutdown->since_ms < STRAGGLERS_MS) {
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
    if (round->state.failure[0] != '\0' && core->now_ms - round->shutdown->since_ms < FAILURE_SHOWN_MS) {
        return false;
    }
    return round->state.reason[0] != '\0' ? !core->record.paused
                                          : primary_serves(core, 0) && find_awaited(core) == 0;
}

void shutdown_tick(struct shutdown *shutdown, const struct reconciler_host *host, const struct core *core)
{
    struct round round = {.shutdown = shutdown, .host = host, .core = core};
    if (!core->leads || shutdown->job.state == JOB_RUNNING || shutdown->is_storing) {
        return;
    }
    shutdown_state_load(host, core, &round.state);
    if (round.state.phase == SHUTDOWN_NONE) {
        return;
    }
    if (shutdown->term != core->term || shutdown->serial != round.state.serial) {
        shutdown->term = core->term;
        shutdown->serial = round.state.serial;
        shutdown->handled = shutdown->failed = 0;
        shutdown->since_ms = core->now_ms;
        shutdown->retry_ms = 0;
        shutdown->waits_for[0] = '\0';
    } else if (shutdown->job.state == JOB_DONE) {
        note_result(&round);
    }
    shutdown->job.state = JOB_IDLE;
    shutdown->node = NO_NODE;
    if (core->now_ms < shutdown->retry_ms) {
        return;
    }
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
