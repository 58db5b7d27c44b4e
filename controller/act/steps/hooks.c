#include "controller/act/steps/hooks.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/mutant.h"
#include "cluster/skip_list.h"
#include "controller/act/steps/frontends.h"
#include "controller/act/steps/ledger.h"
#include "controller/core/hold.h"
#include "hooks/agent_hook.h"
#include "hooks/environment.h"
#include "hooks/prepared.h"
#include "hooks/runner.h"

/* Runs hooks for an action: all that are due for an event, at the same time.
 *
 * What happens once in an epoch is not repeated for a hook that did it, whichever controller ran it then,
 * unless a front door still leads elsewhere: then the hook only said so. */

struct hook_job {
    struct hook_job *next;
    struct action *action;
    const struct node_spec *node;
    enum hook_event event;
    char name[HOOK_NAME_SIZE]; /* In the ledger. */
    bool is_running;
    struct hook_config hook;    /* A reload may change the original. */
    struct hook_run *run;       /* Owned. */
    uint64_t prepared_limit_ms; /* The timeout of a run that was started ahead; 0 for an ordinary one. */
    struct agent_hook *agent;   /* While it runs, if it is no program. */
};

static bool happens_once(enum hook_event event)
{
    return event == HOOK_PAUSE || event == HOOK_RESUME || event == HOOK_SWITCH || event == HOOK_FENCE;
}

/* `switchover --skip-hook`. Restarting and repairing a server never delay a switchover, so they still run. */
static bool is_skipped(const struct action *action, const struct hook_config *hook, enum hook_event event)
{
    return event != HOOK_START && event != HOOK_REJOIN && event != HOOK_RECLONE &&
           skip_list_has(action->command.skip_hooks, hook->name);
}

static bool is_periodic_check(const struct action *action)
{
    return action->command.kind == COMMAND_NONE && action->command.hook == HOOK_CHECK;
}

static bool is_switchover_check(const struct action *action, enum hook_event event)
{
    return event == HOOK_CHECK && action->command.kind == COMMAND_HOOKS;
}

/* Any entry that lists `check` is asked to verify host_ops. Older configurations do not list it for the shipped hook
 * ssh-node, so one of its entries gets it all the same. Returns that entry, or NULL. */
static const struct hook_config *find_host_checker(const struct action *action)
{
    static const enum hook_event events[] = {HOOK_CHECK, HOOK_DEMOTE, HOOK_REJOIN, HOOK_RECLONE, HOOK_FENCE};
    /* A switchover depends on `demote` only. */
    size_t n_events = is_switchover_check(action, HOOK_CHECK) ? 2 : sizeof events / sizeof events[0];
    for (size_t e = 0; e < n_events; e++) {
        for (unsigned i = 0; i < action->executor->options.n_hooks; i++) {
            const struct hook_config *hook = &action->executor->options.hooks[i];
            if (hook_is_shipped(hook, "ssh-node") &&
                hook_serves(hook, action->record.settings.cluster, events[e])) {
                return hook;
            }
        }
    }
    return NULL;
}

static bool applies(const struct action *action, const struct hook_config *hook, enum hook_event event)
{
    /* Only hooks that route clients are checked periodically: the others would log in to every host. */
    if (is_periodic_check(action) && !hook_serves(hook, action->record.settings.cluster, HOOK_SWITCH)) {
        return false;
    }
    bool serves = hook_serves(hook, action->record.settings.cluster, event) ||
                  (event == HOOK_CHECK && hook == find_host_checker(action));
    return serves && hook_runs_here(hook, action->is_leading) && !is_skipped(action, hook, event);
}

bool hooks_configured(const struct action *action, enum hook_event event)
{
    for (unsigned i = 0; i < action->executor->options.n_hooks; i++) {
        if (applies(action, &action->executor->options.hooks[i], event)) {
            return true;
        }
    }
    return false;
}

bool hooks_are_agents(const struct action *action, enum hook_event event)
{
    for (unsigned i = 0; i < action->executor->options.n_hooks; i++) {
        const struct hook_config *hook = &action->executor->options.hooks[i];
        if (applies(action, hook, event) && !hook->is_agent) {
            return false;
        }
    }
    return hooks_configured(action, event);
}

/* Each controller's own run has its own line in the ledger. */
static void name_run(const struct action *action, const struct hook_config *hook, char *ret_name)
{
    bool is_own = hook->run_on == RUN_ON_EVERY;
    (void)snprintf(ret_name, HOOK_NAME_SIZE, "%s%s%s", hook->name, is_own ? "@" : "",
                   is_own ? action->executor->options.controller : "");
}

static bool door_leads_elsewhere(const struct action *action, enum hook_event event)
{
    for (unsigned i = 0; i < action->record.n_ledger && !MUTANT("r1-hooks-believed"); i++) {
        const struct hook_result *result = &action->record.ledger[i];
        if (strncmp(result->name, FRONTEND_PREFIX, strlen(FRONTEND_PREFIX)) == 0 && result->event == event &&
            result->epoch == action->command.epoch && !result->done) {
            return true;
        }
    }
    return false;
}

static bool is_due(const struct action *action, const struct hook_config *hook, enum hook_event event)
{
    char name[HOOK_NAME_SIZE];
    name_run(action, hook, name);
    const struct hook_result *last = happens_once(event) ? last_run(action, name, event) : NULL;
    return applies(action, hook, event) &&
           (last == NULL || (!last->final && (!last->done || door_leads_elsewhere(action, event))));
}

/* Doubles with each failure. */
static uint64_t retry_pause_ms(const struct action *action, const struct hook_config *hook,
                               enum hook_event event)
{
    char name[HOOK_NAME_SIZE];
    name_run(action, hook, name);
    const struct hook_result *last = last_run(action, name, event);
    if (last == NULL || last->done) {
        return 0;
    }
    uint64_t pause_ms = hook->retry_initial_ms;
    for (uint32_t i = 1; i < last->attempts && pause_ms < hook->retry_max_ms; i++) {
        pause_ms *= 2;
    }
    return pause_ms < hook->retry_max_ms ? pause_ms : hook->retry_max_ms;
}

static bool is_required(const struct action *action, const char *name)
{
    for (unsigned i = 0; i < action->executor->options.n_hooks; i++) {
        const struct hook_config *hook = &action->executor->options.hooks[i];
        char its_name[HOOK_NAME_SIZE];
        name_run(action, hook, its_name);
        if (strcmp(its_name, name) == 0) {
            return hook->required;
        }
    }
    return false;
}

/* Does this failure keep what waits for the hooks from going on? */
static bool is_obstacle(const struct action *action, const struct hook_result *result)
{
    /* One that will never succeed must not, where clients are served already. */
    bool may_refuse = result->event == HOOK_SWITCH || result->event == HOOK_RESUME ||
                      result->event == HOOK_REPLICAS || result->event == HOOK_NOTIFY;
    bool may_fail = result->event == HOOK_FENCE && !is_required(action, result->name);
    return !result->done && !may_fail && !(result->final && may_refuse);
}

struct problem hooks_problem(const struct action *action, const char *name)
{
    for (const struct hook_job *job = action->jobs; job != NULL; job = job->next) {
        if (strcmp(job->name, name) == 0) {
            return problem_borrow(&job->run->problem);
        }
    }
    return PROBLEM("", "", "", "", "");
}

void hooks_fail(struct action *action, const char *name, const char *output)
{
    struct problem problem = hooks_problem(action, name);
    if (problem.code[0] == '\0') {
        problem = PROBLEM(.code = "hook_failed", .subject = name, .message = output);
    }
    problem.message = PHRASE("%s: %s", name, problem.message);
    action_report(action, ERR_REJECTED, problem);
}

static bool fail_for(struct action *action, const struct hook_result *result)
{
    hooks_fail(action, result->name, result->output);
    return false;
}

bool hooks_succeeded(struct action *action)
{
    for (unsigned i = 0; i < action->result.n_hooks; i++) {
        if (is_obstacle(action, &action->result.hooks[i])) {
            return fail_for(action, &action->result.hooks[i]);
        }
    }
    return true;
}

/* What refused in this epoch is not run again, but has not succeeded either. */
static bool nobody_refused(struct action *action, enum hook_event event)
{
    for (unsigned i = 0; happens_once(event) && i < action->record.n_ledger; i++) {
        const struct hook_result *result = &action->record.ledger[i];
        if (result->event == event && result->epoch == action->command.epoch && result->final &&
            is_obstacle(action, result)) {
            return fail_for(action, result);
        }
    }
    return true;
}

/* --- One run */

/* The record has room for its end only. */
static void log_output(const struct hook_job *job)
{
    const char *line = job->run->output;
    while (*line != '\0') {
        size_t length = strcspn(line, "\n");
        log_warning("hook.output",
                    "cluster=%s hook=%s event=%s message=\"%.*s\" msg=\"output of the failed hook %s\"",
                    job->action->record.settings.cluster, job->name, hook_event_names[job->event],
                    (int)length, line, job->name);
        line += length + strspn(line + length, "\n");
    }
}

static int start_run(struct hook_job *job, const struct repair *repair);

/* The wait may have caused the failure, so an ordinary run follows at once, and only that is reported. A run that has
 * used up its time has met something else. */
static bool start_afresh(struct hook_job *job)
{
    const struct hook_run *run = job->run;
    if (run->exit_code == 0 || run->took_ms >= job->prepared_limit_ms / 2 || job->action->is_ended) {
        return false;
    }
    log_debug("hook.repeated", "cluster=%s hook=%s event=%s exit=%d message=\"%s\"",
              job->action->record.settings.cluster, job->name, hook_event_names[job->event], run->exit_code,
              run->output);
    return start_run(job, &(struct repair){0}) == ERR_OK;
}

static void on_run(struct hook_run *run)
{
    struct hook_job *job = run->data;
    if (start_afresh(job)) {
        return;
    }
    job->is_running = false;
    if (job->hook.is_agent && job->event != HOOK_CHECK && job->event != HOOK_FENCE) {
        job->action->deadline += run->took_ms; /* The call had its own limit, which progress extends. */
    }
    for (size_t end = strlen(run->output); end > 0 && run->output[end - 1] == '\n'; end--) {
        run->output[end - 1] = '\0'; /* Its last line is what people see. */
    }
    if (run->exit_code != 0) {
        log_output(job);
    }
    hooks_report(job->action, job->name, job->event, job->node, run->exit_code, run->took_ms, run->output);
    action_arrived(job->action, NULL);
}

const char *hooks_output(const struct action *action, const char *name)
{
    for (const struct hook_job *job = action->jobs; job != NULL; job = job->next) {
        if (strcmp(job->name, name) == 0) {
            return job->run->output;
        }
    }
    return "";
}

/* For PGREGENT_NODES. A switchover stops only the primary, so the other hosts cannot bar it. */
static unsigned list_nodes(const struct hook_job *job, const struct node_spec **ret_nodes,
                           uint64_t *ret_patience_ms)
{
    const struct record *record = &job->action->record;
    unsigned n = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (record->nodes[i].spec.name[0] != '\0' &&
            (i == record->primary || !is_switchover_check(job->action, job->event))) {
            ret_patience_ms[n] =
                (job->action->silent & NODE_BIT(i)) != 0 ? SILENT_HOST_PATIENCE_MS : UINT64_MAX;
            ret_nodes[n++] = &record->nodes[i].spec;
        }
    }
    return n;
}

/* 0 where the event is no part of a switchover's preparation or shutdown. */
static uint64_t switchover_deadline_ms(const struct hook_job *job)
{
    const struct record *record = &job->action->record;
    bool is_step = job->event == HOOK_DEMOTE || job->event == HOOK_PAUSE;
    if (is_step && record->recovery.deadline_ms != 0) {
        return record->recovery.deadline_ms;
    }
    bool is_switchover = is_step || is_switchover_check(job->action, job->event);
    return is_switchover ? record->settings.switchover_deadline_ms : 0;
}

static bool is_asynchronous(const struct record *record)
{
    bool found = false;
    for (unsigned i = 0; i < record->n_rules; i++) {
        found |= record->rules[i].acks == 0;
    }
    return found;
}

static struct hook_run *take_prepared(const struct hook_job *job, const struct hook_context *context)
{
    struct prepared_hooks *prepared = job->action->executor->options.prepared;
    bool may_be_prepared = prepared != NULL && (job->event == HOOK_PAUSE || job->event == HOOK_SWITCH);
    return may_be_prepared ? prepared_take(prepared, &job->hook, context, on_run) : NULL;
}

static int launch(struct hook_job *job, const struct hook_context *context)
{
    const struct hook_config *hook = &job->hook;
    uv_loop_t *loop = job->action->executor->options.loop;
    job->prepared_limit_ms = 0;
    if (job->run == NULL) {
        struct hook_run *prepared = take_prepared(job, context);
        job->run = prepared != NULL ? prepared : allocate(sizeof *job->run);
        job->run->data = job;
        if (prepared != NULL) {
            job->prepared_limit_ms = context->deadline_ms;
            return ERR_OK;
        }
    }
    if (hook->is_agent) {
        job->agent = agent_hook_start(job->run, loop, context, on_run);
        return job->agent != NULL ? ERR_OK : ERR_NOT_FOUND;
    }
    const char **environment = hook_environment_new(context);
    int code = hook_run_start(job->run, loop,
                              &(struct hook_input){.command = hook->command,
                                                   .environment = environment,
                                                   .stdin_text = job->action->description,
                                                   .timeout_ms = context->deadline_ms},
                              on_run);
    free(environment);
    return code;
}

static int start_run(struct hook_job *job, const struct repair *repair)
{
    const struct hook_config *hook = &job->hook;
    const struct action *action = job->action;
    uint64_t timeout_ms = action_remaining_ms(action);
    timeout_ms = hook->timeout_ms < timeout_ms ? hook->timeout_ms : timeout_ms;
    const struct record *record = &action->record;
    const struct hook_result *last = last_run(action, job->name, job->event);
    const char *configured[sizeof hook->env / sizeof hook->env[0] + 1] = {NULL};
    for (unsigned i = 0; i < hook->n_env; i++) {
        configured[i] = hook->env[i];
    }
    const struct node_spec *replicas[NODES_MAX];
    unsigned n_replicas = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((action->replicas & NODE_BIT(i)) != 0) {
            replicas[n_replicas++] = &record->nodes[i].spec;
        }
    }
    uint32_t primary = record_acting_primary(record);
    uint32_t old = record->recovery.id == 0 ? NO_NODE : record->recovery.old_primary;
    char stamp[STAMP_SIZE];
    struct timeline timelines[FIRST_RULES_MAX];
    uint32_t lossless[TIMELINES_MAX];
    const struct node_spec *nodes[NODES_MAX];
    uint64_t patience_ms[NODES_MAX];
    unsigned n_nodes = list_nodes(job, nodes, patience_ms);
    const char *checkpoint = repair->is_spread ? "spread" : "fast";
    const struct hook_context context = {
        .event = job->event,
        .news = action->command.kind == COMMAND_HOOKS ? action->command.text : NULL,
        .epoch = action->command.epoch,
        .recovery_id = record->recovery.id,
        .attempt = last == NULL ? 1 : last->attempts + 1,
        .deadline_ms = timeout_ms,
        .controller = action->executor->options.controller,
        .settings = &record->settings,
        .primary = primary < NODES_MAX ? &record->nodes[primary].spec : NULL,
        .old_primary = old < NODES_MAX && old != primary ? &record->nodes[old].spec : NULL,
        .node = job->node,
        .replicas = replicas,
        .n_replicas = n_replicas,
        .primary_conninfo = repair->conninfo,
        .primary_route = repair->route,
        .stamp = job->node == NULL ? NULL
                                   : stamp_format(action->executor->options.group, record,
                                                  record_find(record, job->node->name), action->command.epoch,
                                                  action->command.rule_number, stamp, sizeof stamp),
        .timelines = timelines,
        .n_timelines = record_list_first_rules(record, timelines),
        .checkpoint = job->event == HOOK_RECLONE ? checkpoint : NULL,
        .clone_source = repair->source,
        .is_listed =
            job->event == HOOK_RECLONE && (record_listed(record) & NODE_BIT(action->command.node)) != 0,
        .restored_epoch = job->event == HOOK_RECLONE ? record->nodes[action->command.node].restored_epoch : 0,
        .may_hold = action->command.kind == COMMAND_REJOIN && record_may_hold(record, action->command.node),
        .sets_aside = action->command.kind == COMMAND_REJOIN && record->settings.on_loss == ON_LOSS_REPAIR,
        .lossless_timelines = lossless,
        .n_lossless_timelines = record_list_lossless(record, lossless),
        .nodes = nodes,
        .n_nodes = n_nodes,
        .patience_ms = patience_ms,
        .system_identifier = record->system_identifier,
        .is_periodic = is_periodic_check(action),
        .may_reroute = action->may_reroute,
        .is_guarded = hook->guarded,
        .is_primary_stopping =
            job->event == HOOK_PAUSE && skip_list_has(action->command.skip_hooks, SKIP_OPEN_TRANSACTIONS),
        .rolls_back = job->event == HOOK_START && record_is_recovering(record),
        .switchover_deadline_ms = switchover_deadline_ms(job),
        .is_handing_over = action->command.kind == COMMAND_HALT && !record->recovery.restarts,
        .skips_checkpoint = action->command.kind == COMMAND_HALT && record->recovery.skips_checkpoint,
        .switchover_used_ms = clock_wall_ms() - record->recovery.step_time_ms[STEP_BEGUN],
        .is_asynchronous = is_asynchronous(record),
        .configured = configured,
    };
    return launch(job, &context);
}

static void start_jobs(struct action *action, enum hook_event event, const struct repair *repair, int next)
{
    const struct recovery *recovery = &action->record.recovery;
    action_go(action, next); /* Where none is due. */
    for (unsigned i = 0; i < action->executor->options.n_hooks; i++) {
        const struct hook_config *hook = &action->executor->options.hooks[i];
        if (!is_due(action, hook, event)) {
            continue;
        }
        struct hook_job *job = allocate(sizeof *job);
        job->next = action->jobs;
        action->jobs = job;
        job->action = action;
        job->event = event;
        job->hook = *hook;
        job->node = event == HOOK_FENCE && recovery->old_primary < NODES_MAX
                        ? &action->record.nodes[recovery->old_primary].spec
                        : action->spec;
        name_run(action, hook, job->name);
        int code = start_run(job, repair);
        if (code == ERR_OK) {
            job->is_running = true;
            action_expect(action, next);
        } else {
            hooks_report(action, job->name, event, job->node, -1, 0, error_text(code));
        }
    }
}

void action_hooks(struct action *action, enum hook_event event, const char *conninfo, int next)
{
    start_jobs(action, event, &(struct repair){.conninfo = conninfo}, next);
}

void hooks_repair(struct action *action, const struct repair *repair, int next)
{
    start_jobs(action, action->command.hook, repair, next);
}

void hooks_cancel(struct action *action)
{
    for (struct hook_job *job = action->jobs; job != NULL; job = job->next) {
        if (job->is_running && job->agent != NULL) {
            agent_hook_cancel(job->agent);
        } else if (job->is_running) {
            hook_run_cancel(job->run);
        }
    }
    frontends_cancel(action);
}

void hooks_free(struct action *action)
{
    while (action->jobs != NULL) {
        struct hook_job *job = action->jobs;
        action->jobs = job->next;
        free(job->run);
        free(job);
    }
    frontends_free(action);
}

/* --- COMMAND_HOOKS */

void run_hooks(struct action *action, int step)
{
    enum { START, RUN, RAN, CHECKED };
    enum hook_event event = action->command.hook;
    switch (step) {
    case START: {
        uint64_t pause_ms = UINT64_MAX;
        if (!nobody_refused(action, event)) {
            return;
        }
        for (unsigned i = 0; i < action->executor->options.n_hooks; i++) {
            const struct hook_config *hook = &action->executor->options.hooks[i];
            uint64_t its_ms = is_due(action, hook, event) ? retry_pause_ms(action, hook, event) : UINT64_MAX;
            pause_ms = its_ms < pause_ms ? its_ms : pause_ms;
        }
        if (pause_ms == 0 || pause_ms == UINT64_MAX) {
            action_go(action, RUN);
        } else {
            uint64_t most_ms = action_remaining_ms(action) / 2;
            action_wait(action, pause_ms < most_ms ? pause_ms : most_ms, RUN, "");
        }
        return;
    }
    case RUN: action_hooks(action, event, NULL, RAN); return;
    case RAN:
        if (!hooks_succeeded(action)) {
            return;
        }
        if ((event == HOOK_SWITCH || event == HOOK_RESUME) && action->is_leading) {
            action_call(action, run_frontends, CHECKED);
        } else {
            action_return(action);
        }
        return;
    case CHECKED:
        if (hooks_succeeded(action)) {
            action_return(action);
        }
        return;
    default: return;
    }
}
