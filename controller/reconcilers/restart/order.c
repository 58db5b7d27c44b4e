#include "controller/reconcilers/restart/order.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/json_each.h"
#include "base/units.h"
#include "cluster/reasons.h"
#include "controller/reconcilers/restart/fitness.h"
#include "controller/reconcilers/restart/impact.h"
#include "controller/reconcilers/restart/steps.h"
#include "controller/reconcilers/restart/view.h"
#include "controller/reconcilers/runner/conflicts.h"

enum { PREFLIGHT_DEADLINE_MS = 45000, CANCEL_DEADLINE_MS = 5000 };

static void refuse(struct order *order, struct problem problem)
{
    runner_reply(&order->runner, ERR_REFUSED, problem);
}

static void refuse_because(struct order *order, const struct kept_problem *cause)
{
    struct problem problem = problem_borrow(cause);
    problem.message = PHRASE("cannot restart: %s", cause->message);
    refuse(order, problem);
}

static void store(struct order *order, const struct restart *next, const char *what)
{
    struct request *request = job_new_request(&order->runner.job, REQUEST_RESTART_STEP, order->operator_name);
    request->restart = *next;
    (void)snprintf(request->text, sizeof request->text, "%s %s", order->operator_name, what);
    job_store(&order->runner.job, request);
}

/* --- The plan, as the operator sees it */

__attribute__((format(printf, 2, 3))) static void warn(json_t *warnings, const char *format, ...)
{
    char text[2 * TEXT_SIZE];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    (void)json_array_append_new(warnings, json_string(text));
}

static void warn_of_commits(json_t *warnings, const struct settings *settings, const char *name)
{
    char after[UNITS_TEXT_SIZE];
    if (settings->on_shortage == ON_SHORTAGE_BLOCK) {
        warn(warnings, "commits wait while %s is down, because no other standby can take its place", name);
    } else {
        warn(warnings,
             "commits wait while %s is down, because no other standby can take its place; after %s "
             "(durability.degrade_after) they go on without it",
             name, duration_format(settings->degrade_after_ms, after, sizeof after));
    }
}

static void warn_of_activities(json_t *warnings, const char *name, const struct restart_facts *facts)
{
    json_t *problems = json_array();
    impact_of_activities(problems, name, FATE_RESTARTED, facts->activities);
    JSON_EACH (problem, problems) {
        (void)json_array_append_new(
            warnings, json_sprintf("%s. %s", json_string_value(json_object_get(problem, "message")),
                                   json_string_value(json_object_get(problem, "detail"))));
    }
    json_decref(problems);
}

static json_t *list_warnings(const struct order *order, const struct reconciler_host *host,
                             const struct core *core, const struct plan *plan)
{
    const struct record *record = &core->record;
    json_t *warnings = json_array();
    nodeset restarted = 0;
    for (unsigned i = 0; i < plan->n_steps; i++) {
        restarted |= NODE_BIT(record_find(record, plan->steps[i].node));
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const char *name = record->nodes[i].spec.name;
        if (*name != '\0' && !record->nodes[i].leaving && !order->notes.facts[i].is_read) {
            warn(warnings,
                 "%s is left out, because it is fenced, or drained and down; its settings were not checked",
                 name);
        } else if ((plan->postponed & NODE_BIT(i)) != 0) {
            warn(
                warnings,
                "%s is delayed, and cannot start with lower limits until it has replayed the primary's restart; then "
                "run \"pgregent restart %s --node %s\"",
                name, core->cluster, name);
        } else if ((restarted & NODE_BIT(i)) != 0 && fitness_commits_need(core, i)) {
            warn_of_commits(warnings, &record->settings, name);
        } else if ((restarted & NODE_BIT(i)) != 0 && i == record->primary &&
                   !config_has_hook(host->config, core->cluster, HOOK_PAUSE)) {
            warn(warnings, "no hook pauses the clients, so they get errors while the primary %s restarts",
                 name);
        }
        if ((restarted & NODE_BIT(i)) != 0) {
            warn_of_activities(warnings, name, &order->notes.facts[i]);
        }
    }
    return warnings;
}

static json_t *list_steps(const struct order *order, const struct core *core, const struct plan *plan)
{
    json_t *steps = json_array();
    for (unsigned i = 0; i < plan->n_steps; i++) {
        const uint32_t node = record_find(&core->record, plan->steps[i].node);
        const struct restart_facts *facts = &order->notes.facts[node];
        bool is_second = false;
        for (unsigned earlier = 0; earlier < i; earlier++) {
            is_second |= strcmp(plan->steps[earlier].node, plan->steps[i].node) == 0;
        }
        json_t *pending = restart_split_names(facts->pending), *settings = json_array(),
               *holds = json_array();
        JSON_EACH (name, pending) {
            bool falls = false;
            for (enum limit limit = 0; limit < LIMIT_NR; limit++) {
                falls |= limit_falls(&facts->limits[limit]) &&
                         strcmp(json_string_value(name), limit_names[limit]) == 0;
            }
            if (falls || !is_second) {
                (void)json_array_append(falls && plan->steps[i].holds ? holds : settings, name);
            }
        }
        json_decref(pending);
        (void)json_array_append_new(steps,
                                    json_pack("{s:s, s:s, s:o, s:o}", "node", plan->steps[i].node, "role",
                                              node == core->record.primary ? "primary" : "standby",
                                              "settings", settings, "holds", holds));
    }
    return steps;
}

/* What the operator confirms: the primary, then the slot of each step. */
static void identify_plan(const struct core *core, const struct plan *plan, char *ret_text, size_t size)
{
    (void)snprintf(ret_text, size, "%s", core->record.nodes[core->record.primary].spec.name);
    for (unsigned i = 0; i < plan->n_steps; i++) {
        text_append(ret_text, size, ".%u%s", record_find(&core->record, plan->steps[i].node),
                    plan->steps[i].holds ? "h" : "");
    }
}

/* --- Beginning */

/* Returns false after refusing the order. */
static bool is_acceptable(struct order *order, const struct core *core)
{
    const struct restart *restart = &core->record.restart;
    const uint32_t node = record_find(&core->record, order->node);
    struct kept_problem why;
    if (order->node[0] != '\0' && node == NO_NODE) {
        refuse(order, PROBLEM(.code = "unknown_node", .subject = order->node,
                              .message = PHRASE("%s is not a node of this cluster", order->node),
                              .hint = PHRASE("\"pgregent status %s\" lists the nodes.", core->cluster)));
    } else if (conflicts_find(order->runner.job.host, core, INTENT_RESTART, &why) ||
               !fitness_of_cluster(core, 0, &why)) {
        refuse_because(order, &why);
    } else if (node != NO_NODE && (fitness_in_service(core) & NODE_BIT(node)) == 0) {
        refuse(order, PROBLEM(.code = "node_out_of_service", .subject = order->node,
                              .message = PHRASE("%s is out of service", order->node),
                              .hint = "Start or unfence it first."));
    } else if (restart->held[0] != '\0') {
        refuse(order, PROBLEM(.code = "restart_holds_limits", .subject = restart->held_node,
                              .message = PHRASE("the last restart has yet to restore the settings of %s",
                                                restart->held_node),
                              .hint = PHRASE("Run \"pgregent status %s\".", core->cluster)));
    }
    return order->runner.done != NULL;
}

static nodeset select_nodes(const struct order *order, const struct core *core)
{
    nodeset selected = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct restart_facts *facts = &order->notes.facts[i];
        /* A broken file may hide what is pending, so such a node is selected, and refused. */
        bool is_pending = facts->pending[0] != '\0' || facts->fault[0] != '\0';
        if (facts->is_read && (is_pending || !order->pending_only) &&
            (order->node[0] == '\0' || i == record_find(&core->record, order->node))) {
            selected |= NODE_BIT(i);
        }
    }
    return selected;
}

/* Both a restart and the primary's would resume it. NO_NODE: none, or PostgreSQL has paused it for want of a restart. */
static uint32_t find_paused_replay(const struct order *order, const struct core *core, nodeset selected)
{
    const struct restart_facts *facts = order->notes.facts;
    const uint32_t primary = core->record.primary;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node_status status;
        core_node_status(core, i, &status);
        bool is_selected = (selected & NODE_BIT(i)) != 0;
        bool is_affected = is_selected || ((selected & NODE_BIT(primary)) != 0 && !core_keeps_delay(core, i));
        if (facts[i].is_read && is_affected && status.latest != NULL &&
            status.latest->observation.replay_paused &&
            !(is_selected && plan_is_too_low(&facts[i], &facts[primary]))) {
            return i;
        }
    }
    return NO_NODE;
}

static void begin(struct order *order, const struct core *core)
{
    const struct record *record = &core->record;
    const struct plan_input input = {.record = record,
                                     .facts = order->notes.facts,
                                     .selected = select_nodes(order, core),
                                     .delayed = fitness_delayed(core)};
    const uint32_t paused = find_paused_replay(order, core, input.selected);
    struct plan plan;
    struct kept_problem why;
    char identity[TEXT_SIZE];
    if (order->notes.nodes != fitness_in_service(core)) {
        refuse(order, PROBLEM(.code = "state_changed", .message = "the nodes changed while they were checked",
                              .hint = "Run the command again."));
        return;
    }
    if (paused != NO_NODE) {
        refuse(order, PROBLEM(.code = REASON_REPLAY_PAUSED, .subject = record->nodes[paused].spec.name,
                              .message = PHRASE("cannot restart: WAL replay is paused on %s",
                                                record->nodes[paused].spec.name),
                              .hint = "Run SELECT pg_wal_replay_resume() there."));
        return;
    }
    if (!plan_make(&input, &plan, &why)) {
        refuse_because(order, &why);
        return;
    }
    for (unsigned i = 0; i < plan.n_steps; i++) {
        const char *node = plan.steps[i].node;
        if (strcmp(node, order->notes.agentless) == 0) {
            refuse(order, PROBLEM(.code = REASON_AGENT_UNREACHABLE, .subject = node,
                                  .message = PHRASE("cannot restart: the agent of %s is unreachable", node),
                                  .hint = PHRASE("%s.", report_how_to_see_agent())));
            return;
        }
    }
    identify_plan(core, &plan, identity, sizeof identity);
    if (order->confirmed[0] != '\0' && strcmp(order->confirmed, identity) != 0) {
        refuse(order, PROBLEM(.code = "state_changed", .message = "the plan has changed since it was shown",
                              .hint = "Run the command again."));
        return;
    }
    struct restart next = {.id = record->restart.id + 1,
                           .version = record->restart.version,
                           .phase = RESTART_WAITING,
                           .n_steps = plan.n_steps};
    const bool starts = plan.n_steps > 0 && !order->is_dry_run;
    order->runner.answer = json_pack("{s:s, s:o, s:s, s:o, s:o}", "message",
                                     starts              ? "the rolling restart has begun"
                                     : plan.n_steps == 0 ? "there is no node to restart"
                                                         : "nothing was changed",
                                     "id", starts ? json_integer((json_int_t)next.id) : json_null(), "plan",
                                     identity, "steps", list_steps(order, core, &plan), "warnings",
                                     list_warnings(order, order->runner.job.host, core, &plan));
    if (!starts) {
        runner_answer(&order->runner);
        return;
    }
    (void)memcpy(next.steps, plan.steps, sizeof next.steps);
    (void)memcpy(next.primary, record->nodes[record->primary].spec.name, sizeof next.primary);
    (void)memcpy(next.operator_name, order->operator_name, sizeof next.operator_name);
    store(order, &next, "began a rolling restart");
}

/* --- Cancelling */

static void cancel(struct order *order, const struct core *core)
{
    struct restart next = core->record.restart;
    const bool runs = next.phase != RESTART_NONE;
    if (!runs && (next.failure[0] == '\0' || next.is_cancelled)) {
        refuse(order, PROBLEM(.code = "nothing_to_cancel", .message = "no rolling restart is in progress"));
        return;
    }
    next.is_cancelled = true;
    json_decref(order->runner.answer);
    order->runner.answer =
        json_pack("{s:s}", "message",
                  runs ? "the rolling restart is cancelled; a node that is being restarted still comes back"
                       : "the failed rolling restart is no longer reported");
    store(order, &next, runs ? "cancelled the rolling restart" : "dismissed the failed rolling restart");
}

void order_take(struct order *order, const struct core *core, const struct request *request,
                reconciler_reply_cb done, void *ctx)
{
    if (!runner_take(&order->runner, core, "another restart is being planned", done, ctx)) {
        return;
    }
    order->is_dry_run = request->flag;
    order->pending_only = request->pending_only;
    order->cancels = request->cancels;
    (void)memcpy(order->node, request->node, sizeof order->node);
    (void)memcpy(order->operator_name, request->operator_name, sizeof order->operator_name);
    (void)memcpy(order->confirmed, request->text, sizeof order->confirmed);
    if (order->cancels) {
        cancel(order, core);
    } else if (is_acceptable(order, core)) {
        order->notes.nodes = fitness_in_service(core);
        job_run(&order->runner.job, run_preflight_restart, NO_NODE, PREFLIGHT_DEADLINE_MS, false);
    }
}

static void step(void *self, const struct core *core)
{
    struct order *order = self;
    const struct job *job = &order->runner.job;
    if (order->cancels && job->code == ERR_REFUSED && core->leads &&
        core->now_ms - order->runner.since_ms < CANCEL_DEADLINE_MS) {
        cancel(order, core); /* The restart has moved on meanwhile. */
    } else if (job->is_store) {
        runner_answer(&order->runner);
    } else if (job->code != ERR_OK) {
        refuse_because(order, &job->problem);
    } else if (is_acceptable(order, core)) {
        begin(order, core);
    }
}

const struct operation order_operation = {.step = step};
