#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "controller/core/internal.h"

/* Commands under way. The rows say again and again what should be so; this turns it into one command at a
 * time for each kind and node, tried again with a growing pause. Nothing here is recorded: a new leader
 * starts everything anew. */

enum {
    RETRY_FIRST_MS = 50,
    RETRY_MOST_MS = 5000, /* A host that is gone for good is asked no more often than this. */
    COMMAND_DEADLINE_MS = 10000,
};

/* A command's id tells whose it is: task number id % TASKS. Hooks come last. */
enum { COMMAND_TASKS = COMMAND_KIND_NR * (NODES_MAX + 1), TASKS = COMMAND_TASKS + HOOK_EVENT_NR };

static struct task *task_at(struct core *core, uint64_t number)
{
    return number >= COMMAND_TASKS ? &core->hooks[number - COMMAND_TASKS]
                                   : &core->tasks[number / (NODES_MAX + 1)][number % (NODES_MAX + 1)];
}

void task_reset(struct task *task)
{
    (void)memset(task, 0, offsetof(struct task, text) + 1);
}

void task_reset_all(struct core *core)
{
    for (unsigned kind = 0; kind < COMMAND_KIND_NR; kind++) {
        for (unsigned node = 0; node <= NODES_MAX; node++) {
            task_reset(&core->tasks[kind][node]);
        }
    }
    for (unsigned event = 0; event < HOOK_EVENT_NR; event++) {
        task_reset(&core->hooks[event]);
    }
    core->proposal_id = 0;
    core->n_results = 0;
}

static uint64_t pause_ms(const struct task *task)
{
    uint64_t pause = RETRY_FIRST_MS;
    for (uint32_t i = 1; i < task->failures && pause < RETRY_MOST_MS; i++) {
        pause *= 2;
    }
    return pause < RETRY_MOST_MS ? pause : RETRY_MOST_MS;
}

static struct command *add_command(struct core *core, struct commands *out, enum command_kind kind,
                                   unsigned task)
{
    assert(out->n < COMMANDS_MAX);
    struct command *command = &out->list[out->n++];
    (void)memset(command, 0, sizeof *command);
    command->kind = kind;
    command->id = ++core->next_id * TASKS + task;
    command->row = core->row;
    command->epoch = core->record.epoch;
    command->rule_number = core->record.rule_number;
    command->node = command->upstream = NO_NODE;
    command->deadline_ms = COMMAND_DEADLINE_MS + (kind == COMMAND_HALT   ? core->hook_time_ms[HOOK_DEMOTE]
                                                  : kind == COMMAND_LIFT ? core->hook_time_ms[HOOK_START]
                                                                         : 0);
    return command;
}

/* Before a switchover is recorded, only the request knows them. */
static const char *skipped_hooks(const struct core *core)
{
    if (core->row == ROW_REQUEST) {
        return core->waiting.skip_hooks;
    }
    return record_is_recovering(&core->record) ? core->record.recovery.skip_hooks : "";
}

/* The command to start now, or NULL: it runs, ended well, or has to pause. */
static struct command *start(struct core *core, struct commands *out, unsigned number, enum command_kind kind,
                             uint64_t key)
{
    struct task *task = task_at(core, number);
    /* What ran for an earlier epoch or rule is of no use any more, and its late answer is passed over. Only
     * hooks end in order: two runs for one event would race at the frontend. */
    if (task->key != key && (kind != COMMAND_HOOKS || task->state != TASK_RUNNING)) {
        task_reset(task);
    }
    /* One that ran out of time has waited already, and its work may end at any moment. Its caller must see the failure. */
    const uint64_t paused_ms = core->now_ms - (task->code == ERR_TIMEOUT ? task->started_ms : task->ended_ms);
    bool due = task->state == TASK_IDLE || (task->state == TASK_FAILED && paused_ms >= pause_ms(task) &&
                                            core->now_ms - task->ended_ms >= RETRY_FIRST_MS);
    if (!due || out->n == COMMANDS_MAX) {
        return NULL;
    }
    if (core->is_on_trial) {
        core->wants_command = true;
        return NULL;
    }
    struct command *command = add_command(core, out, kind, number);
    (void)memccpy(command->skip_hooks, skipped_hooks(core), '\0', sizeof command->skip_hooks);
    task->state = TASK_RUNNING;
    task->id = command->id;
    task->key = key;
    task->started_ms = core->now_ms;
    return command;
}

const struct task *task_run(struct core *core, struct commands *out, enum command_kind kind, uint32_t node,
                            uint64_t key, struct command **ret_command)
{
    unsigned number = kind * (NODES_MAX + 1) + (node < NODES_MAX ? node : NODES_MAX);
    *ret_command = start(core, out, number, kind, key);
    if (*ret_command != NULL) {
        (*ret_command)->node = node;
    }
    return task_at(core, number);
}

const struct task *task_hooks(struct core *core, struct commands *out, enum hook_event event, uint64_t key)
{
    const struct settings *settings = &core->record.settings;
    uint64_t time_ms = core->hook_time_ms[event];
    time_ms = time_ms > settings->switchover_deadline_ms ? time_ms : settings->switchover_deadline_ms;
    struct command *command = start(core, out, COMMAND_TASKS + event, COMMAND_HOOKS, key);
    if (command != NULL) {
        command->hook = event;
        (void)memcpy(command->text, core->news_text, sizeof command->text);
        command->deadline_ms = event == HOOK_PAUSE ? settings->pause_deadline_ms : time_ms;
    }
    return &core->hooks[event];
}

const char *result_code(const struct result *result)
{
    return result->problem.code[0] != '\0' ? result->problem.code : REASON_STEP_FAILED;
}

/* A task that keeps failing keeps its slot. */
static void keep_failure(struct core *core, struct task *task, const struct kept_problem *problem)
{
    const uint64_t number = task->id % TASKS;
    if (problem->code[0] == '\0') {
        task->failure_slot = 0;
        return;
    }
    if (task->failure_slot == 0 || core->failures[task->failure_slot - 1].task != number) {
        task->failure_slot = (uint8_t)(core->next_failure++ % FAILURES_KEPT_MAX + 1);
    }
    core->failures[task->failure_slot - 1] = (struct task_failure){.task = number, .problem = *problem};
}

struct problem core_task_failure(const struct core *core, const struct task *task)
{
    const uint64_t number = task->id % TASKS;
    const uint32_t node = number < COMMAND_TASKS ? (uint32_t)(number % (NODES_MAX + 1)) : NODES_MAX;
    struct problem failure = PROBLEM("", "", task->text, "", "");
    if (task->text[0] == '\0') {
        return failure;
    }
    if (task->failure_slot != 0 && core->failures[task->failure_slot - 1].task == number) {
        failure = problem_borrow(&core->failures[task->failure_slot - 1].problem);
    } else {
        failure.code = REASON_STEP_FAILED;
    }
    if (failure.subject[0] == '\0' && node < NODES_MAX) {
        failure.subject = view_name(core, node);
    }
    return failure;
}

void task_done(struct core *core, const struct event *event)
{
    if (event->id == core->proposal_id) {
        core->proposal_id = 0;
        return;
    }
    struct task *task = task_at(core, event->id % TASKS);
    if (task->id != event->id || task->state != TASK_RUNNING) {
        return; /* Of an earlier leadership, or given up since. */
    }
    task->ended_ms = core->now_ms;
    task->code = event->code;
    task->state = event->code == ERR_OK ? TASK_DONE : TASK_FAILED;
    task->failures = event->code == ERR_OK ? 0 : task->failures + 1;
    const struct result *result = event->result;
    if (result == NULL) {
        return;
    }
    (void)memcpy(task->text, result->text, sizeof task->text);
    keep_failure(core, task, &result->problem);
    task->position = result->position;
    task->parent = result->parent;
    task->unwritten_bytes = result->unwritten_bytes;
    task->diverged = result->diverged;
    task->needs_clone = result->needs_clone;
    for (unsigned i = 0;
         i < result->n_hooks && core->n_results < sizeof core->results / sizeof core->results[0]; i++) {
        core->results[core->n_results++] = result->hooks[i];
    }
    if (task == &core->tasks[COMMAND_SURVEY][NODES_MAX]) {
        core->survey = result->survey;
    }
    if (task >= core->tasks[COMMAND_PROVE] && task <= core->tasks[COMMAND_PROVE] + NODES_MAX) {
        core->n_proven = result->n_frozen;
        (void)memcpy(core->proven, result->frozen, sizeof core->proven);
    }
}

bool task_propose(struct core *core, struct commands *out, enum entry_kind kind, struct entry **ret_entry)
{
    assert(core->proposal_id == 0);
    struct command *command = add_command(core, out, COMMAND_PROPOSE, 0);
    core->proposal_id = command->id;
    struct entry *entry = &out->entry;
    (void)memset(entry, 0, sizeof *entry);
    entry->kind = kind;
    entry->id = core->term << 32 | core->next_id;
    entry->version = core->record.version;
    entry->row = core->row;
    entry->node = NO_NODE;
    (void)snprintf(entry->cluster, sizeof entry->cluster, "%s", core->cluster);
    *ret_entry = entry;
    return true;
}

void task_withdraw_proposal(struct core *core, struct commands *out)
{
    assert(out->n > 0 && out->list[out->n - 1].id == core->proposal_id);
    out->n--;
    out->n_further = 0;
    core->proposal_id = 0;
}

void task_transfer(struct core *core, struct commands *out, uint32_t controller)
{
    add_command(core, out, COMMAND_TRANSFER, 0)->controller = controller;
}

static unsigned count_replies_before(const struct commands *commands, const struct command *reply)
{
    unsigned n = 0;
    for (const struct command *command = commands->list; command < reply; command++) {
        n += command->kind == COMMAND_REPLY;
    }
    assert(n < REPLIES_MAX);
    return n;
}

void task_reply(struct commands *out, uint64_t request_id, int code, struct problem answer)
{
    assert(out->n < COMMANDS_MAX);
    struct command *command = &out->list[out->n++];
    (void)memset(command, 0, sizeof *command);
    command->kind = COMMAND_REPLY;
    command->id = request_id;
    command->code = code;
    (void)problem_join(code == ERR_OK ? PROBLEM(.message = answer.message) : answer, command->text,
                       sizeof command->text);
    (void)reason_keep(&out->replies[count_replies_before(out, command)], answer);
}

struct problem commands_answer(const struct commands *commands, const struct command *reply)
{
    return problem_borrow(&commands->replies[count_replies_before(commands, reply)]);
}
