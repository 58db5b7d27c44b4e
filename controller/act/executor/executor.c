#include "controller/act/executor/executor.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mutant.h"
#include "controller/act/action/action.h"
#include "controller/act/action/queue.h"
#include "controller/act/executor/delegation.h"
#include "controller/act/executor/grant.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/clone_source.h"
#include "controller/act/steps/commands.h"
#include "controller/act/steps/freeze.h"
#include "controller/act/steps/hooks.h"
#include "controller/act/steps/impostor.h"
#include "controller/act/steps/notes.h"
#include "controller/diagnosis/check/survey.h"
#include "controller/diagnosis/snapshot/reader.h"
#include "controller/core/status.h"

/* Which routine carries out which command, and what may run at the same time.
 *
 * Commands that change a node wait in line for it: its settings and its claimed session are one. Hooks wait
 * for an earlier run for the same event, so that a pooler hears of the epochs in order. A newer epoch ends
 * both, but no clone that is half done. Only who is to be the primary keeps its files: it waits until nobody
 * is there any more who would replace them. */

/* Copies under a standby's name come back at once and are ended so often. A server that refuses us is not
 * troubled more; and a login to a healthy one is over in less. */
enum { ATTEND_EVERY_MS = 2000 };

enum line { NO_LINE, LINE_OF_NODE, LINE_OF_EVENT };

static const struct operation {
    routine run;
    enum line line;
    bool is_superseded; /* By a newer epoch. */
    bool has_hooks;
} operations[COMMAND_KIND_NR] = {
    /* executor_attend(): whoever comes next needs the session that it opens. */
    [COMMAND_NONE] = {NULL, LINE_OF_NODE, false, false},
    [COMMAND_FREEZE] = {run_freeze, LINE_OF_NODE, true, false},
    [COMMAND_FENCE] = {run_fence, LINE_OF_NODE, true, false},
    [COMMAND_HALT] = {run_halt, LINE_OF_NODE, true, true},
    [COMMAND_LIFT] = {run_lift, LINE_OF_NODE, true, true},
    [COMMAND_INSTALL] = {run_install, LINE_OF_NODE, true, false},
    [COMMAND_PROMOTE] = {run_promote, LINE_OF_NODE, true, false},
    [COMMAND_FOLLOW] = {run_follow, LINE_OF_NODE, true, false},
    [COMMAND_FORWARD] = {run_forward, LINE_OF_NODE, true, false},
    [COMMAND_CASCADE] = {run_cascade, LINE_OF_NODE, true, false},
    [COMMAND_RELEASE] = {run_release, LINE_OF_NODE, true, false},
    [COMMAND_PROVE] = {run_prove, NO_LINE, true, false},
    [COMMAND_HOOKS] = {run_hooks, LINE_OF_EVENT, true, true},
    [COMMAND_CHECKPOINT] = {run_checkpoint, NO_LINE, false, false},
    [COMMAND_REJOIN] = {run_rejoin, NO_LINE, false,
                        true}, /* What is half copied would have to begin again. */
    [COMMAND_SURVEY] = {run_survey, NO_LINE, false, false},
};

/* Whichever statement of a command meets a full lock table, the remedy is the same. */
static void run_on_node(struct action *action, int step)
{
    enum { START, FAILED, DONE };
    switch (step) {
    case START:
        action_rescue(action, FAILED);
        action_call(action, operations[action->command.kind].run, DONE);
        return;
    case FAILED: action_become(action, run_free_lock_table); return;
    default: action_return(action); return;
    }
}

static enum line line_of(const struct action *action)
{
    enum line line = operations[action->command.kind].line;
    return line == LINE_OF_NODE && action->server == NULL ? NO_LINE : line; /* The check only reads. */
}

static bool is_same_cluster(const struct action *a, const struct action *b)
{
    return strcmp(a->record.settings.cluster, b->record.settings.cluster) == 0;
}

static bool shares_line(const struct action *a, const struct action *b)
{
    return line_of(a) != NO_LINE && line_of(a) == line_of(b) && is_same_cluster(a, b) &&
           (line_of(a) == LINE_OF_NODE ? a->server == b->server : a->command.hook == b->command.hook);
}

/* Would @rejoin take away the files of the node that @by makes the primary? */
static bool must_end(const struct action *rejoin, const struct action *by)
{
    return rejoin->command.kind == COMMAND_REJOIN &&
           (by->command.kind == COMMAND_INSTALL || by->command.kind == COMMAND_PROMOTE) &&
           is_same_cluster(rejoin, by) && strcmp(rejoin->spec->name, by->spec->name) == 0;
}

static bool must_wait(const struct action *before, const struct action *action)
{
    return shares_line(before, action) || must_end(before, action);
}

static void release(struct action *action)
{
    hooks_free(action);
    check_free(action);
    reader_free(action);
    free(action->notes->backlog.tail.bytes);
}

static void stop(struct action *action)
{
    hooks_cancel(action);
    delegation_cancel(action);
}

static const struct action_policy policy = {
    .notes_size = sizeof(struct notes),
    .must_wait = must_wait,
    .stop = stop,
    .release = release,
};

static void conclude_command(struct action *action, int code)
{
    if (reach_failpoint(action, ".done")) {
        code = ERR_UNKNOWN;
    }
    const struct executor_options *options = &action->executor->options;
    options->done(options->data, action->record.settings.cluster, action->command.id, code, &action->result);
    executor_leave(action);
}

/* --- The interface */

int executor_new(const struct executor_options *options, struct executor **ret_executor)
{
    struct executor *executor = calloc(1, sizeof *executor);
    if (executor == NULL) {
        return ERR_NOMEM;
    }
    executor->options = *options;
    executor->policy = &policy;
    (void)snprintf(executor->probe_name, sizeof executor->probe_name, "pgregent-probe/%s",
                   options->controller);
    (void)uv_timer_init(options->loop, &executor->handle);
    executor->handle.data = executor;
    *ret_executor = executor;
    return ERR_OK;
}

static void supersede(const struct action *by)
{
    for (struct action *action = by->executor->actions; action != NULL; action = action->next) {
        bool is_repeated =
            by->server != NULL && by->server == action->server && by->command.kind == action->command.kind;
        bool is_superseded = operations[action->command.kind].is_superseded && is_same_cluster(action, by) &&
                             (is_repeated || action->command.epoch < by->command.epoch) &&
                             !(MUTANT("r1-older-hooks-go-on") && action->command.kind == COMMAND_HOOKS);
        if (action->rollout != NULL && is_same_cluster(action, by) && action->command.epoch < by->command.epoch) {
            action_cancel(action, ERR_CANCELED, "a failover or switchover began; apply it again afterwards");
        } else if (is_superseded || must_end(action, by)) {
            action_cancel(action, ERR_CANCELED, "superseded by a newer command");
        }
    }
}

nodeset executor_find_replicas(const struct core *core)
{
    nodeset replicas = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node_status status;
        core_node_status(core, i, &status);
        replicas |= status.readable ? NODE_BIT(i) : 0;
    }
    return replicas;
}

static nodeset find_silent(const struct core *core)
{
    nodeset silent = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        silent |= core_host_is_silent(core, i) ? NODE_BIT(i) : 0;
    }
    return silent;
}

static bool is_in_use(const struct executor *executor, const struct server *server)
{
    const struct action *action = executor->actions;
    while (action != NULL && (action->server != server || action->rollout == NULL)) {
        action = action->next;
    }
    return action != NULL;
}

/* Nodes that have left the specification are not ours any more. One that is about to join may be in a trial. */
static void let_go(struct executor *executor, const struct core *core)
{
    for (struct server *server = executor->servers; server != NULL; server = server->next) {
        if (strcmp(server->cluster, core->cluster) == 0 &&
            record_find(&core->record, server->name) == NO_NODE && !is_in_use(executor, server)) {
            server_release(server);
        }
    }
}

static void conclude_attendance(struct action *action, int code)
{
    /* Whoever needs the session tries again, and says what is wrong. But that a server obeys more than this
     * record knows should not wait for the next failover. */
    if (code == ERR_DEPOSED) {
        log_warning("command.failed",
                    "cluster=%s node=%s error=%s reason_code=%s message=\"%s\" msg=\"cannot manage %s: %s\"",
                    action->record.settings.cluster, action->spec->name, error_name(code),
                    result_code(&action->result), action->result.text, action->spec->name,
                    action->result.text);
    }
    executor_leave(action);
}

/* Or it would go on to further checkpoints, and hold the archiver. */
static void end_unwanted_checkpoint(const struct executor *executor, const struct core *core)
{
    for (struct action *action = executor->actions; action != NULL; action = action->next) {
        if (action->command.kind == COMMAND_CHECKPOINT && action->notes->checkpoint.errand.is_busy &&
            strcmp(action->record.settings.cluster, core->cluster) == 0 &&
            (core->waiting.id == 0 ||
             core->tasks[COMMAND_CHECKPOINT][action->command.node].id != action->command.id)) {
            action_cancel(action, ERR_CANCELED, "its request has ended");
        }
    }
}

void executor_attend(struct executor *executor, const struct core *core)
{
    const struct record *record = &core->record;
    end_unwanted_checkpoint(executor, core);
    if (!core->leads || !record->adopted || record_is_unsettled(record)) {
        return; /* A server that is being stopped is not to be held. */
    }
    executor_enter_term(executor, core->term);
    let_go(executor, core);
    uint64_t now = uv_now(executor->options.loop);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (record->nodes[i].spec.name[0] == '\0') {
            continue;
        }
        struct server *server = executor_server(executor, record->settings.cluster, &record->nodes[i].spec);
        if (now - server->attended_ms < ATTEND_EVERY_MS) {
            continue;
        }
        server->attended_ms = now;
        impostor_learn_address(executor, server, &record->nodes[i].spec);
        struct node_status status;
        core_node_status(core, i, &status);
        uint32_t impostor = i == record->primary ? impostor_expose(executor, core) : 0;
        if (status.verdict != VERDICT_UP || (server->session != NULL && !server->is_spare && impostor == 0)) {
            continue;
        }
        const struct command command = {.node = i,
                                        .epoch = record->epoch,
                                        .rule_number = record->rule_number,
                                        .deadline_ms = ATTEND_EVERY_MS};
        struct action *action = action_new(executor, record, &command, impostor == 0 ? run_claim : run_expel);
        action->server = server;
        action->count = impostor;
        action->is_leading = true;
        action->conclude = conclude_attendance;
        executor_enter(action);
    }
}

void executor_run(struct executor *executor, const struct core *core, const struct command *command)
{
    const bool has_hooks = operations[command->kind].has_hooks;
    executor_run_with(executor, core, command, has_hooks ? executor_find_replicas(core) : 0);
}

void executor_run_with(struct executor *executor, const struct core *core, const struct command *command,
                       nodeset replicas)
{
    const struct operation *operation = &operations[command->kind];
    assert(operation->run != NULL && (core->leads || command->kind == COMMAND_HOOKS));
    if (core->leads) {
        executor_enter_term(executor, core->term);
    }
    const bool may_delegate = executor->delegation != NULL && grant_allows(&core->record, command);
    struct action *action = action_new(executor, &core->record, command,
                                       may_delegate ? run_delegated : executor_routine(command->kind));
    action->conclude = conclude_command;
    action->is_leading = core->leads;
    if (operation->line == LINE_OF_NODE) {
        action->server = executor_server(executor, core->record.settings.cluster, action->spec);
    }
    if (operation->has_hooks) {
        action->replicas = replicas;
        action->silent = find_silent(core);
        action->description = executor->options.describe == NULL
                                  ? NULL
                                  : executor->options.describe(executor->options.data, core);
    }
    if (command->kind == COMMAND_REJOIN && command->hook == HOOK_RECLONE) {
        uint32_t source = clone_source_choose(core, command->node);
        action->notes->clone_source = source == NO_NODE ? NULL : &action->record.nodes[source].spec;
    }
    supersede(action);
    executor_enter(action);
}

routine executor_routine(enum command_kind kind)
{
    return operations[kind].line == LINE_OF_NODE ? run_on_node : operations[kind].run;
}

void executor_set_hooks(struct executor *executor, const struct hook_config *hooks, unsigned n_hooks)
{
    executor->options.hooks = hooks;
    executor->options.n_hooks = n_hooks;
}
