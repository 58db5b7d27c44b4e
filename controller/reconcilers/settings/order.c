/* A proposal: every node's agent checks it, then it goes on trial. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/log.h"
#include "base/problem_json.h"
#include "cluster/agent_protocol.h"
#include "cluster/archive_settings.h"
#include "cluster/declaration.h"
#include "cluster/pool_settings.h"
#include "cluster/probe_role.h"
#include "cluster/reasons.h"
#include "controller/reconcilers/restart/configure.h"
#include "controller/reconcilers/restart/fitness.h"
#include "controller/reconcilers/runner/conflicts.h"
#include "controller/reconcilers/settings/capacity.h"
#include "controller/reconcilers/settings/reconciler.h"
#include "controller/reconcilers/settings/state.h"
#include "controller/core/status.h"

enum {
    CONTACT_PATIENCE_MS = 3000, /* A new leader has yet to hear the agents. */
    CHECK_DEADLINE_MS = 15000,
    WARNINGS_MAX = 4 * NODES_MAX,
    VERSION_MAX = 1000000000, /* Of those that an agent is believed to know. */
};

/* --- Answers */

static bool refuse(struct settings_order *order, struct problem problem)
{
    return runner_refuse(&order->runner, problem);
}

static void set_outcome(struct settings_order *order, int64_t version, const char *message)
{
    (void)json_object_set_new(order->runner.answer, "message", json_string(message));
    (void)json_object_set_new(order->runner.answer, "version",
                              version == 0 ? json_null() : json_integer(version));
}

static void warn(struct settings_order *order, const char *text)
{
    json_t *warnings = json_object_get(order->runner.answer, "warnings"), *warning = json_printable(text);
    size_t i = 0;
    while (i < json_array_size(warnings) && !json_equal(json_array_get(warnings, i), warning)) {
        i++;
    }
    if (i == json_array_size(warnings) && i < WARNINGS_MAX) {
        (void)json_array_append(warnings, warning);
    }
    json_decref(warning);
}

/* --- Preconditions. Each returns false after refusing. */

static bool wants_restart(const struct settings_order *order)
{
    return order->proposal.restarts || order->proposal.at_ms != 0;
}

static bool awaits_restart(const json_t *trial)
{
    return memo_state(trial) == VERSION_RESTART_PENDING || memo_state(trial) == VERSION_SCHEDULED;
}

static bool is_current(struct settings_order *order, const json_t *memo)
{
    return order->proposal.based_on == settings_version(memo) ||
           refuse(order, PROBLEM(.code = "settings_changed",
                                 .message = PHRASE("the settings have changed meanwhile, to version %" PRId64,
                                                   settings_version(memo)),
                                 .hint = "Run the command again."));
}

static bool is_supported(struct settings_state *state, const struct core *core)
{
    struct kept_problem why;
    if (conflicts_find(state->host, core, INTENT_CHECK_SETTINGS, &why) ||
        (declaration_has_roles(state->order.declaration) &&
         conflicts_find(state->host, core, INTENT_USE_FORMAT_5, &why))) {
        return refuse(&state->order, problem_borrow(&why));
    }
    return config_has_agents(state->host->config, core->cluster) ||
           refuse(&state->order, PROBLEM(.code = "agents_needed",
                                         .message = "declared settings need pgregent-agent on every node",
                                         .hint = "Set up the agents, or edit the servers' files by hand."));
}

static bool has_common_pools(struct settings_order *order)
{
    const char *node;
    json_t *scope;
    json_object_foreach(json_object_get(order->declaration, "nodes"), node, scope)
    {
        for (size_t i = 0; i < POOL_PARAMETERS_NR; i++) {
            if (json_object_get(json_object_get(scope, "parameters"), pool_parameters[i]) != NULL) {
                return refuse(order, PROBLEM(.code = "setting_reserved", .subject = pool_parameters[i],
                                             .message = PHRASE("parameter %s cannot be declared for one node",
                                                               pool_parameters[i]),
                                             .detail = "Every PgBouncer takes the value of the primary.",
                                             .hint = "Leave --node out, or edit that host's pgbouncer.ini."));
            }
        }
    }
    return true;
}

static bool keeps_archiving(struct settings_state *state, const struct core *core)
{
    const json_t *backups = state->host->memo(state->host->data, core->cluster, BACKUPS_MEMO);
    if (backups == NULL) {
        return true;
    }
    const char *name =
        archive_settings_find_harm(settings_declaration(settings_memo(state, core)), state->order.declaration,
                                   json_text_at(json_object_get(backups, "shown"), "archive_command"));
    return name == NULL ||
           refuse(&state->order,
                  PROBLEM(.code = "setting_reserved", .subject = name,
                          .message = PHRASE("parameter %s cannot be changed while backups are set up", name),
                          .detail = "WAL would no longer reach their repository.",
                          .hint = "Leave it out. To stop archiving, run \"pgregent backup off\"."));
}

static bool has_standby_to_try(struct settings_order *order, const struct core *core)
{
    const nodeset standbys = fitness_in_service(core) & ~NODE_BIT(core->record.primary);
    struct kept_problem why;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((standbys & NODE_BIT(i)) != 0 && fitness_of_node(core, i, &why)) {
            return true;
        }
    }
    if (standbys == 0) {
        return true;
    }
    struct problem problem = problem_borrow(&why);
    problem.message = PHRASE("no standby can try the settings: %s", why.message);
    return refuse(order, problem);
}

/* A rollback that is stuck gives way, or nothing could be corrected. */
static bool can_begin(struct settings_state *state, const struct core *core)
{
    struct settings_order *order = &state->order;
    const json_t *trial = memo_trial(settings_memo(state, core));
    const bool is_stuck =
        trial != NULL && memo_state(trial) == VERSION_ROLLING_BACK && world_is_overdue(state, core);
    const bool restarts_now = order->proposal.restarts && order->proposal.at_ms == 0 &&
                              json_is_true(json_object_get(order->runner.answer, "needs_restart"));
    const bool needs_fitness = world_is_suspended(core) || restarts_now;
    struct kept_problem why;
    if (conflicts_find(state->host, core, is_stuck ? INTENT_REPLACE_ROLLBACK : INTENT_CHANGE_SETTINGS,
                       &why) ||
        (needs_fitness && conflicts_find(state->host, core, INTENT_RESTART_NODE, &why))) {
        return refuse(order, problem_borrow(&why));
    }
    /* The synchronous set settles by itself, and the restart waits for that. */
    if (needs_fitness && !fitness_of_cluster(core, 0, &why) &&
        strcmp(why.code, "synchronous_set_changing") != 0) {
        return refuse(order, problem_borrow(&why));
    }
    return has_standby_to_try(order, core);
}

/* --- The check */

static json_t *show_value(const json_t *change, const char *key)
{
    const char *value = json_string_value(json_object_get(change, key));
    return value == NULL                                                ? json_null()
           : declaration_is_secret(json_text_at(change, "name"), value) ? json_string("(hidden)")
                                                                        : json_string(value);
}

/* @result is NULL for a node that was not checked. */
static void add_node(struct settings_order *order, const char *name, const json_t *result)
{
    const json_t *changes = json_object_get(result, "changes");
    json_t *parameters = json_array();
    for (size_t i = 0; i < json_array_size(changes) && i < (size_t)4 * DECLARATION_PARAMETERS_MAX; i++) {
        const json_t *change = json_array_get(changes, i);
        const char *parameter = json_text_at(change, "name");
        const bool needs_restart = json_is_true(json_object_get(change, "restart"));
        (void)json_array_append_new(parameters,
                                    json_pack("{s:s, s:o, s:o, s:b}", "name", parameter, "from",
                                              show_value(change, "from"), "to", show_value(change, "to"),
                                              "restart", needs_restart));
        if (needs_restart && strlen(parameter) <= DECLARATION_NAME_MAX) {
            (void)json_object_set_new(order->parameters, parameter, json_true());
        }
    }
    if (json_is_true(json_object_get(result, "restart"))) {
        (void)json_object_set_new(order->runner.answer, "needs_restart", json_true());
    }
    (void)json_array_append_new(json_object_get(order->runner.answer, "nodes"),
                                json_pack("{s:s, s:b, s:b, s:b, s:o}", "node", name, "checked",
                                          result != NULL, "hba", json_is_true(json_object_get(result, "hba")),
                                          "ident", json_is_true(json_object_get(result, "ident")),
                                          "parameters", parameters));
}

static void pass_over(struct settings_order *order, const struct core *core, struct problem why)
{
    const char *name = core->record.nodes[order->node].spec.name;
    if (order->node == core->record.primary) {
        (void)refuse(order, why);
        return;
    }
    warn(order, PHRASE("%s was not checked, and gets the settings when it can: %s", name, why.message));
    add_node(order, name, NULL);
    order->node++;
}

/* Returns false after refusing. The primary's warnings stand for all nodes. */
static bool has_capacity(struct settings_order *order, const struct core *core)
{
    const struct node *nodes = core->record.nodes;
    const json_t *changes = json_object_get(order->runner.job.result, "changes");
    unsigned n_nodes = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        n_nodes += nodes[i].spec.name[0] != '\0' && !nodes[i].leaving;
    }
    JSON_EACH (change, changes) {
        struct kept_problem why;
        enum capacity capacity = capacity_judge(change, nodes[order->node].spec.name, n_nodes, &why);
        if (capacity == CAPACITY_TOO_LOW) {
            return refuse(order, problem_borrow(&why));
        }
        if (capacity == CAPACITY_DOUBTFUL && order->node == core->record.primary) {
            warn(order, why.message);
        }
    }
    return true;
}

static void warn_of(struct settings_order *order, struct problem problem)
{
    warn(order, TEXT("%s.%s%s%s%s", problem.message, *problem.detail != '\0' ? " " : "", problem.detail,
                     *problem.hint != '\0' ? " " : "", problem.hint));
}

/* Returns false after refusing. */
static bool keeps_clients(struct settings_order *order, const char *node)
{
    const json_t *warnings = json_object_get(order->runner.job.result, "warnings");
    struct problem lockout = problem_decode(json_object_get(order->runner.job.result, "lockout"));
    if (*lockout.code != '\0' && !order->proposal.is_forced) {
        lockout.subject = node;
        lockout.hint = PHRASE("%s To make the change anyway, pass --force.", lockout.hint);
        return refuse(order, lockout);
    }
    if (*lockout.code != '\0') {
        warn(order, lockout.message);
    }
    JSON_EACH (warning, warnings) {
        warn_of(order, problem_decode(warning));
    }
    return true;
}

static void end_check(struct settings_order *order, const struct core *core)
{
    const struct job *job = &order->runner.job;
    const char *name = core->record.nodes[order->node].spec.name;
    const bool is_verdict = strcmp(job->problem.code, SETTINGS_NOT_PERMITTED) == 0 ||
                            strcmp(job->problem.code, SETTINGS_REJECTED) == 0;
    if (job->code != ERR_OK && is_verdict) {
        (void)refuse(order, problem_borrow(&job->problem));
    } else if (job->code != ERR_OK) {
        pass_over(order, core, problem_borrow(&job->problem));
    } else if (has_capacity(order, core) && keeps_clients(order, name)) {
        add_node(order, name, job->result);
        if (order->notes.has_probe) {
            (void)json_object_set_new(order->probed, name, json_true());
        } else if (json_is_true(json_object_get(job->result, "hba"))) {
            warn(order, PHRASE("%s does not admit " PROBE_ROLE
                               " from this controller, so the trial cannot tell whether "
                               "the rules lock out ordinary roles there",
                               name));
        }
        order->node++;
    }
}

static void note_versions(struct settings_order *order, const json_t *said)
{
    static const char *const keys[] = {"version", "failed"};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        const int64_t version = (int64_t)json_count_at(said, keys[i]);
        order->last = version > order->last && version < VERSION_MAX ? version : order->last;
    }
}

static void begin_check(struct settings_state *state, const struct core *core)
{
    struct settings_order *order = &state->order;
    const char *name = core->record.nodes[order->node].spec.name;
    uint64_t asked_ms;
    const json_t *said = state->host->agent_settings(state->host->data, core, order->node, &asked_ms);
    if (core->record.nodes[order->node].is_kept) {
        pass_over(order, core, PROBLEM(.message = "it is stopped on the old release"));
        return;
    }
    if (said == NULL && !core_host_is_silent(core, order->node) &&
        core->now_ms - order->runner.since_ms < CONTACT_PATIENCE_MS) {
        return;
    }
    if (said == NULL) {
        pass_over(order, core,
                  PROBLEM(.code = REASON_AGENT_UNREACHABLE, .subject = name,
                          .message = PHRASE("the agent of %s is unreachable", name),
                          .hint = PHRASE("%s.", report_how_to_see_agent())));
    } else if (json_is_null(said) || (declaration_has_roles(order->declaration) &&
                                      !json_is_true(json_object_get(said, "knows_roles")))) {
        (void)refuse(order,
                     PROBLEM(.code = REASON_AGENT_TOO_OLD, .subject = name,
                             .message = PHRASE("the agent of %s is too old for %s", name,
                                               json_is_null(said) ? "declared settings"
                                                                  : "rules for the primary or the standbys"),
                             .hint = "Upgrade pgregent on its host and restart pgregent-agent."));
    } else {
        note_versions(order, said);
        const bool only_adds =
            settings_declaration(settings_memo(state, core)) == NULL && !order->proposal.is_forced;
        configure_prepare(&order->runner.job,
                          json_pack("{s:s, s:I, s:o, s:b}", "action", "check", "version",
                                    (json_int_t)order->last + 1, "settings",
                                    declaration_for_node(order->declaration, name), "only_adds", only_adds));
        order->notes.has_probe = false;
        job_run(&order->runner.job, run_check_settings, order->node, CHECK_DEADLINE_MS, false);
    }
}

/* --- Storing */

static bool is_unchanged(const struct settings_order *order, const json_t *memo)
{
    const json_t *present = settings_declaration(memo);
    return present == NULL ? json_object_size(order->declaration) == 0
                           : json_equal(present, order->declaration);
}

/* The operator may have removed what kept a node from taking a version. */
static void wake_nodes(struct settings_state *state)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        state->nodes[i].rests_until_ms = 0;
    }
}

static void store(struct settings_state *state, const struct core *core)
{
    struct settings_order *order = &state->order;
    const json_t *memo = settings_memo(state, core);
    const bool is_new = !is_unchanged(order, memo);
    const struct new_trial trial = {.proposal = &order->proposal,
                                    .version = is_new ? order->last + 1 : settings_version(memo),
                                    .time_ms = core->wall_ms,
                                    .restart_id = core->record.restart.id,
                                    .parameters = order->parameters,
                                    .probed = order->probed};
    json_t *next =
        is_new ? memo_begin(memo, &trial) : memo_ask_restart(memo, &order->proposal, trial.restart_id);
    set_outcome(order, trial.version,
                PHRASE("version %" PRId64 " of the settings is on trial", trial.version));
    log_info("settings.proposed", "cluster=%s version=%" PRId64 " operator=\"%s\"", core->cluster,
             trial.version, order->operator_name);
    (void)FAILPOINT("settings.checked");
    wake_nodes(state);
    state->runner.since_ms = core->now_ms;
    state->surveyed_ms = 0;
    job_save(&order->runner.job, SETTINGS_MEMO, next);
}

/* Returns whether it has answered: the declaration is the present one, and no restart for it is asked for. */
static bool answer_if_unchanged(struct settings_state *state, const json_t *memo)
{
    struct settings_order *order = &state->order;
    const json_t *trial = memo_trial(memo);
    const bool is_under_way =
        trial != NULL && !awaits_restart(trial) && memo_state(trial) != VERSION_ROLLING_BACK;
    if (!is_unchanged(order, memo) || (awaits_restart(trial) && wants_restart(order))) {
        return false;
    }
    if (!order->proposal.is_dry_run) {
        wake_nodes(state);
    }
    (void)json_object_set_new(order->runner.answer, "needs_restart", json_boolean(awaits_restart(trial)));
    set_outcome(order, is_under_way && !order->proposal.is_dry_run ? memo_version(trial) : 0,
                "these settings are declared already");
    runner_answer(&order->runner);
    return true;
}

static void conclude(struct settings_state *state, const struct core *core)
{
    struct settings_order *order = &state->order;
    const json_t *memo = settings_memo(state, core);
    if (order->proposal.is_dry_run) {
        set_outcome(order, 0, "nothing was changed");
        runner_answer(&order->runner);
    } else if (state->runner.job.state != JOB_IDLE) {
        return; /* Its result may change the memo. */
    } else if (is_current(order, memo) && !answer_if_unchanged(state, memo) && keeps_archiving(state, core) &&
               can_begin(state, core)) {
        store(state, core);
    }
}

void settings_propose(void *self, const struct core *core, const struct settings_proposal *proposal,
                      reconciler_reply_cb done, void *ctx)
{
    struct settings_state *state = self;
    struct settings_order *order = &state->order;
    const json_t *memo = settings_memo(state, core);
    if (!runner_take(&order->runner, core, "other settings are being checked", done, ctx)) {
        return;
    }
    order->runner.answer = json_pack("{s:n, s:n, s:b, s:[], s:[]}", "message", "version", "needs_restart",
                                     false, "warnings", "nodes");
    order->proposal = *proposal;
    order->declaration =
        proposal->declaration == NULL ? json_object() : json_deep_copy(proposal->declaration);
    order->node = 0;
    order->last = (int64_t)json_count_at(memo, "last");
    order->parameters = json_object();
    order->probed = json_object();
    (void)snprintf(order->operator_name, sizeof order->operator_name, "%s", proposal->operator_name);
    order->proposal.declaration = order->declaration;
    order->proposal.operator_name = order->operator_name;
    order->proposal.based_on =
        proposal->based_on == BASED_ON_ANY ? settings_version(memo) : proposal->based_on;
    if (is_current(order, memo) && !answer_if_unchanged(state, memo) && is_supported(state, core) &&
        has_common_pools(order) && keeps_archiving(state, core) && !proposal->is_dry_run) {
        (void)can_begin(state, core);
    }
}

static void reset(void *self, bool is_continued)
{
    struct settings_order *order = &((struct settings_state *)self)->order;
    (void)is_continued;
    json_decref(order->declaration);
    json_decref(order->parameters);
    json_decref(order->probed);
    order->declaration = order->parameters = order->probed = NULL;
}

static void step(void *self, const struct core *core)
{
    struct settings_state *state = self;
    struct settings_order *order = &state->order;
    if (order->runner.job.is_store) {
        (void)(order->runner.job.code == ERR_OK && FAILPOINT("settings.trying"));
        runner_answer(&order->runner);
    } else if (order->runner.has_result) {
        end_check(order, core);
    } else {
        const struct node *nodes = core->record.nodes;
        while (order->node < NODES_MAX &&
               (nodes[order->node].spec.name[0] == '\0' || nodes[order->node].leaving)) {
            order->node++;
        }
        (order->node < NODES_MAX ? begin_check : conclude)(state, core);
    }
}

const struct operation proposal_order = {.reset = reset, .step = step};
