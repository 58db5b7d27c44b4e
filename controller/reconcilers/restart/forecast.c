/* One action for each node, one for the primary's databases and one for the hooks, all at the same time. */
#include "controller/reconcilers/restart/forecast.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "controller/act/action/action.h"
#include "controller/act/action/queue.h"
#include "controller/act/steps/hooks.h"
#include "controller/reconcilers/restart/impact.h"
#include "controller/reconcilers/runner/job.h"

enum {
    BACKUPS_DEADLINE_MS = 3000, /* Less than the checks, which run beside it, wait for a node. */
    DEADLINE_MS = 5000,
    HOOKS_DEADLINE_MS = 15000,
    DATABASE_TIMEOUT_MS = 1000, /* One whose catalog is locked must leave time for the others. */
    DATABASES_MAX = 100,
    TABLES_NAMED = 10,
};

struct node_survey {
    struct restart_facts facts; /* First: action->data points to both. */
    struct forecast *forecast;
    struct slot_view slots;  /* Version 0: not read. */
    char failure[TEXT_SIZE]; /* Why not everything was read. */
};

struct database_survey {
    unsigned n_databases, n_listed, n_tried, n_read;
    char names[DATABASES_MAX][64];
    char failure[TEXT_SIZE]; /* The first. */
};

struct forecast {
    unsigned pending;
    struct record record;
    uint32_t target; /* NO_NODE: only backups are looked for. */
    struct node_survey nodes[NODES_MAX];
    struct database_survey databases;
    json_t *of_hooks, *of_tables; /* Apart, so that the order of the problems does not depend on timing. */
    json_t *problems;
    void (*done)(void *ctx);
    void (*backups_done)(void *ctx, nodeset backed_up);
    void *ctx;
};

static const char *name_of(const struct forecast *forecast, uint32_t node)
{
    return forecast->record.nodes[node].spec.name;
}

/* An ordinary session: the checks that decide about the switchover need the spare WAL senders. */
static void open_session(struct action *action, const char *database, uint64_t timeout_ms, int next)
{
    struct pg_target target = action_target(action, action->spec, action->executor->probe_name);
    target.replication = false;
    target.dbname = database != NULL ? database : target.dbname;
    action_open_target(action, &target, timeout_ms, next);
}

/* --- The end */

static void list_node(struct forecast *forecast, uint32_t node)
{
    const struct node_survey *survey = &forecast->nodes[node];
    const char *name = name_of(forecast, node);
    const enum fate fate = node == forecast->record.primary ? FATE_DEMOTED
                           : node == forecast->target       ? FATE_PROMOTED
                                                            : FATE_FROZEN;
    impact_of_settings(forecast->problems, name, fate, &survey->facts);
    impact_of_activities(forecast->problems, name, fate, survey->facts.activities);
    if (survey->failure[0] != '\0') {
        impact_unknown(forecast->problems, name,
                       PHRASE("everything that the switchover would affect on %s", name), survey->failure);
    }
}

static void list_problems(struct forecast *forecast)
{
    const uint32_t primary = forecast->record.primary, target = forecast->target;
    (void)json_array_extend(forecast->problems, forecast->of_hooks);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        list_node(forecast, i);
    }
    if (forecast->nodes[target].slots.version != 0) {
        impact_of_slots(forecast->problems, name_of(forecast, primary), &forecast->nodes[primary].slots,
                        name_of(forecast, target), &forecast->nodes[target].slots);
    }
    (void)json_array_extend(forecast->problems, forecast->of_tables);
}

static void end_part(struct forecast *forecast)
{
    if (--forecast->pending > 0) {
        return;
    }
    if (forecast->target != NO_NODE) {
        list_problems(forecast);
        forecast->done(forecast->ctx);
    } else {
        nodeset backed_up = 0;
        for (uint32_t i = 0; i < NODES_MAX; i++) {
            backed_up |= activities_include_backup(forecast->nodes[i].facts.activities) ? NODE_BIT(i) : 0;
        }
        forecast->backups_done(forecast->ctx, backed_up);
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        slot_view_release(&forecast->nodes[i].slots);
    }
    json_decref(forecast->of_hooks);
    json_decref(forecast->of_tables);
    free(forecast);
}

static struct action *new_part(struct forecast *forecast, struct executor *executor,
                               const struct command *command, routine run,
                               void (*conclude)(struct action *action, int code))
{
    struct action *action = action_new(executor, &forecast->record, command, run);
    action->data = forecast;
    action->conclude = conclude;
    forecast->pending++;
    return action;
}

/* --- Nodes */

static void run_node(struct action *action, int step)
{
    enum { START, OPENED, ACTIVITIES, SLOTS, DONE };
    struct node_survey *survey = action->data;
    const uint32_t node = action->command.node, target = survey->forecast->target;
    switch (step) {
    case START: open_session(action, NULL, UINT64_MAX, OPENED); return;
    case OPENED: activities_ask(action, ACTIVITIES); return;
    case ACTIVITIES:
        activities_read(action, survey->facts.activities);
        if (node == target || node == action->record.primary) {
            slot_view_ask(action, action->look, SLOTS);
        } else {
            action_return(action);
        }
        return;
    case SLOTS:
        slot_view_read(action, &survey->slots);
        action_call(action, run_read_restart_facts, DONE);
        return;
    default: action_return(action); return;
    }
}

static void conclude_node(struct action *action, int code)
{
    struct node_survey *survey = action->data;
    if (code != ERR_OK) {
        (void)snprintf(survey->failure, sizeof survey->failure, "%s", action->result.text);
    }
    end_part(survey->forecast);
    executor_leave(action);
}

static void ask_node(struct forecast *forecast, struct executor *executor, uint32_t node,
                     uint64_t deadline_ms)
{
    const struct command command = {.node = node, .deadline_ms = deadline_ms};
    struct action *action = new_part(forecast, executor, &command, run_node, conclude_node);
    forecast->nodes[node].forecast = forecast;
    action->data = &forecast->nodes[node];
    executor_enter(action);
}

/* --- Unlogged tables */

/* A session in a template would make CREATE DATABASE fail. Those that the role may enter come first. */
static const char databases_sql[] =
    "SET statement_timeout = %d; SELECT datname, count(*) OVER () FROM pg_database"
    " WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2"
    " ORDER BY has_database_privilege(oid, 'CONNECT') DESC, datname LIMIT %d";

/* It locks no table, and so does not ask which of them have rows. */
static const char tables_sql[] =
    "SET statement_timeout = %d; SELECT count(*),"
    " concat(array_to_string((array_agg(oid::regclass::text ORDER BY relpages DESC, relname))[:%d], ', '),"
    " CASE WHEN count(*) > %d THEN ' and more' END) FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r'";

static void note_failure(struct database_survey *survey, const char *why)
{
    if (survey->failure[0] == '\0') {
        (void)snprintf(survey->failure, sizeof survey->failure, "%.*s", TEXT_SIZE - 1, why);
    }
}

static void run_read_database(struct action *action, int step)
{
    enum { START, OPENED, READ };
    struct forecast *forecast = action->data;
    struct database_survey *survey = &forecast->databases;
    const char *name = survey->names[survey->n_tried - 1];
    switch (step) {
    case START: open_session(action, name, DATABASE_TIMEOUT_MS, OPENED); return;
    case OPENED:
        action_ask(action, action->look, READ, tables_sql, DATABASE_TIMEOUT_MS, TABLES_NAMED, TABLES_NAMED);
        return;
    default:
        impact_of_unlogged(forecast->of_tables, action->spec->name, name,
                           (unsigned)strtoul(action_text(action, 0, 0), NULL, 10), action_text(action, 0, 1));
        survey->n_read++;
        action_return(action);
        return;
    }
}

static void run_databases(struct action *action, int step)
{
    enum { START, OPENED, LISTED, NEXT, FAILED };
    struct database_survey *survey = &((struct forecast *)action->data)->databases;
    switch (step) {
    case START: open_session(action, NULL, UINT64_MAX, OPENED); return;
    case OPENED: action_ask(action, action->look, LISTED, databases_sql, DEADLINE_MS, DATABASES_MAX); return;
    case LISTED:
        survey->n_databases = (unsigned)strtoul(action_text(action, 0, 1), NULL, 10);
        for (int row = 0; row < PQntuples(action->answer) && row < DATABASES_MAX; row++) {
            (void)snprintf(survey->names[survey->n_listed++], sizeof survey->names[0], "%s",
                           action_text(action, row, 0));
        }
        action_go(action, NEXT);
        return;
    case FAILED:
        note_failure(survey, PHRASE("Database \"%s\": %.200s", survey->names[survey->n_tried - 1],
                                    action->error.message));
        action_go(action, NEXT);
        return;
    default:
        if (survey->n_tried == survey->n_listed || action_remaining_ms(action) == 0) {
            action_return(action);
            return;
        }
        survey->n_tried++;
        action_rescue(action, FAILED);
        action_call(action, run_read_database, NEXT);
        return;
    }
}

static void conclude_databases(struct action *action, int code)
{
    struct forecast *forecast = action->data;
    struct database_survey *survey = &forecast->databases;
    if (code != ERR_OK) {
        impact_unknown(forecast->of_tables, action->spec->name, "unlogged tables", action->result.text);
    } else if (survey->n_read < survey->n_databases) {
        note_failure(survey, "There are too many for a dry run.");
        impact_unknown(forecast->of_tables, action->spec->name,
                       PHRASE("unlogged tables in %u of %u databases", survey->n_databases - survey->n_read,
                              survey->n_databases),
                       survey->failure);
    }
    end_part(forecast);
    executor_leave(action);
}

/* --- Hooks. The core has run them, too, but gets only the last lines of their output. */

static void run_check_hooks(struct action *action, int step)
{
    enum { START, RAN };
    struct forecast *forecast = action->data;
    if (step == START) {
        action_hooks(action, HOOK_CHECK, NULL, RAN);
        return;
    }
    for (unsigned i = 0; i < action->result.n_hooks; i++) {
        const char *hook = action->result.hooks[i].name;
        impact_of_hook(forecast->of_hooks, name_of(forecast, forecast->record.primary), hook,
                       hooks_output(action, hook));
    }
    if (hooks_succeeded(action)) {
        action_return(action);
    }
}

static void conclude_hooks(struct action *action, int code)
{
    struct forecast *forecast = action->data;
    if (code != ERR_OK) {
        impact_unknown(forecast->of_hooks, NULL, "warnings of the check hooks", action->result.text);
    }
    end_part(forecast);
    executor_leave(action);
}

static void ask_hooks(struct forecast *forecast, struct executor *executor, const struct core *core,
                      const char *skip_hooks)
{
    struct command command = {.kind = COMMAND_HOOKS,
                              .hook = HOOK_CHECK,
                              .node = NO_NODE,
                              .epoch = core->record.epoch,
                              .deadline_ms = HOOKS_DEADLINE_MS};
    (void)snprintf(command.skip_hooks, sizeof command.skip_hooks, "%s", skip_hooks);
    struct action *action = new_part(forecast, executor, &command, run_check_hooks, conclude_hooks);
    job_equip(action, core);
    executor_enter(action);
}

/* --- The interface */

static struct forecast *new_forecast(const struct core *core, uint32_t target, void *ctx)
{
    struct forecast *forecast = allocate(sizeof *forecast);
    forecast->pending = 1;
    forecast->record = core->record;
    forecast->target = target;
    forecast->of_hooks = json_array();
    forecast->of_tables = json_array();
    forecast->ctx = ctx;
    return forecast;
}

void forecast_backups(struct executor *executor, const struct core *core, nodeset nodes,
                      void (*done)(void *ctx, nodeset backed_up), void *ctx)
{
    struct forecast *forecast = new_forecast(core, NO_NODE, ctx);
    forecast->backups_done = done;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((nodes & NODE_BIT(i)) != 0) {
            ask_node(forecast, executor, i, BACKUPS_DEADLINE_MS);
        }
    }
    end_part(forecast);
}

/* A switchover leaves a delayed standby as it is. */
static bool is_affected(const struct core *core, uint32_t node)
{
    struct node_status status;
    core_node_status(core, node, &status);
    return status.verdict == VERDICT_UP && !core->record.nodes[node].fenced && !core_keeps_delay(core, node);
}

void forecast_switchover(struct executor *executor, const struct core *core, uint32_t target,
                         const char *skip_hooks, json_t *problems, void (*done)(void *ctx), void *ctx)
{
    struct forecast *forecast = new_forecast(core, target, ctx);
    const struct command on_primary = {.node = core->record.primary, .deadline_ms = DEADLINE_MS};
    forecast->problems = problems;
    forecast->done = done;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (i == target || i == core->record.primary ||
            (name_of(forecast, i)[0] != '\0' && is_affected(core, i))) {
            ask_node(forecast, executor, i, DEADLINE_MS);
        }
    }
    executor_enter(new_part(forecast, executor, &on_primary, run_databases, conclude_databases));
    ask_hooks(forecast, executor, core, skip_hooks);
    end_part(forecast);
}
