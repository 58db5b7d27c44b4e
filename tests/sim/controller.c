#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/world.h"

/* One controller: its core and its clock. What it sees of the servers comes from probe.c, the core's commands
 * go to executor.c and raft.c. */

enum {
    ATTEND_EVERY_MS = 2000,
    FENCE_TAKES_MS = 1000,
    STALL_MS = 500, /* A loop that stood still for so long has lost its sense of what is recent (R12). */
};

bool controller_is_alive(const struct controller *controller)
{
    return controller->up && !controller->paused;
}

static void trace_command(struct world *world, unsigned at, const struct commands *commands, unsigned i)
{
    const struct command *command = &commands->list[i];
    if (command->kind == COMMAND_PROPOSE) {
        trace(world, "   c%u row %u: propose %s %s", at + 1, command->row, entry_names[commands->entry.kind],
              commands->entry.text);
        for (unsigned k = 0; k < commands->n_further; k++) {
            const struct further_entry *further = &commands->further[k];
            trace(world, "   c%u row %u: and %s %s", at + 1, further->row, entry_names[further->kind],
                  further->text);
        }
    } else if (command->kind == COMMAND_REPLY) {
        trace(world, "   c%u reply: %s: %s", at + 1, error_name(command->code), command->text);
    } else {
        trace(world, "   c%u row %u: %s %s (epoch %u, rule %llu)", at + 1, command->row,
              command_names[command->kind],
              command->kind == COMMAND_HOOKS ? hook_event_names[command->hook]
              : command->node == NO_NODE     ? ""
                                             : world->truth.nodes[command->node].spec.name,
              command->epoch, (unsigned long long)command->rule_number);
    }
}

static void propose(struct world *world, unsigned at, uint64_t command_id, const struct commands *commands)
{
    static struct entry further;
    for (unsigned i = 0; i <= commands->n_further; i++) {
        const struct entry *entry = &commands->entry; /* Too large to be copied for nothing. */
        if (i > 0) {
            commands_entry(commands, i, &further);
            entry = &further;
            world->marks.rows[entry->row % ROWS_MAX]++;
            world->marks.batched++;
        }
        check_proposal(world, at, entry);
        rules_check_proposal(world, at, entry);
        raft_propose(world, at, command_id, entry, i == commands->n_further);
    }
}

void controller_step(struct world *world, unsigned at, const struct event *event)
{
    static struct commands commands;
    struct controller *controller = &world->controllers[at];
    if (event->kind == EVENT_APPLIED) {
        executor_keep_records(world, at);
    }
    core_step(&controller->core, event, world->now_ms, &commands);
    if (event->kind == EVENT_REQUEST) {
        for (unsigned i = 0; i < commands.n; i++) {
            world->marks.refusals[event->request->kind] += commands.list[i].code == ERR_REFUSED;
        }
    }
    world->events++;
    for (unsigned i = 0; i < commands.n; i++) {
        const struct command *command = &commands.list[i];
        world->marks.rows[command->row % ROWS_MAX]++;
        if (world->verbose) {
            trace_command(world, at, &commands, i);
        }
        if (command->kind == COMMAND_PROPOSE) {
            propose(world, at, command->id, &commands);
        } else if (command->kind == COMMAND_TRANSFER) {
            controller->successor = command->controller;
        } else if (command->kind != COMMAND_REPLY) {
            rules_check_command(world, at, command);
            executor_take(world, at, command);
        }
    }
    if (world->verbose && controller->core.leads &&
        strcmp(controller->core.reason, controller->reason) != 0) {
        (void)memcpy(controller->reason, controller->core.reason, sizeof controller->reason);
        trace(world, "   c%u: %s", at + 1, controller->reason);
    }
}

/* Who uses a standby's name is sent away (controller/act/steps/impostor.c). */
static void attend(struct world *world, unsigned at)
{
    const struct core *core = &world->controllers[at].core;
    uint32_t primary = core->record.primary;
    if (world->now_ms % ATTEND_EVERY_MS == 0 && core->leads && core->record.adopted &&
        !record_is_unsettled(&core->record) && world->servers[primary].up &&
        !world->servers[primary].paused && network_open(world, at, HOST_OF(primary))) {
        (void)postgres_expel(&world->servers[primary]);
    }
}

static void transfer(struct world *world, unsigned at)
{
    uint32_t id = world->controllers[at].successor;
    world->controllers[at].successor = 0;
    if (id != 0 && world->raft.leader == at) {
        (void)(world->options.engines != 0 ? engine_hand_over(world, id - 1) : raft_elect(world, id - 1, 0));
    }
}

/* Time passes for everybody alike. Who is paused sees a jump afterwards. */
bool controllers_tick(struct world *world)
{
    static struct event tick = {.kind = EVENT_TICK};
    world->now_ms += TICK_MS;
    tick.time_ms = (int64_t)world->now_ms;
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        if (controller_is_alive(&world->controllers[c])) {
            controller_step(world, c, &tick);
            attend(world, c);
            transfer(world, c);
            engine_tick(world, c);
        }
    }
    return true;
}

/* --- Its process. */

/* Most of one is empty. */
static void copy_record(struct record *to, const struct record *from)
{
    (void)memcpy(to, from, offsetof(struct record, history) + from->n_history * sizeof from->history[0]);
    to->n_ledger = from->n_ledger;
    (void)memcpy(to->ledger, from->ledger, from->n_ledger * sizeof from->ledger[0]);
    to->n_notices = from->n_notices;
    (void)memcpy(to->notices, from->notices, from->n_notices * sizeof from->notices[0]);
}

/* From its own disk, or from the leader's snapshot. NULL: it knows nothing yet. */
void controller_restore(struct world *world, unsigned at, const struct record *from)
{
    const struct event members = {.kind = EVENT_MEMBERS,
                                  .n_controllers = CONTROLLERS,
                                  .controllers = {1, 2, 3},
                                  .format = world->options.restores != 0 ? 4 : world->options.format};
    static struct record record; /* It may be this core's. */
    struct core *core = &world->controllers[at].core;
    if (from != NULL) {
        copy_record(&record, from);
    }
    executor_keep_records(world, at);
    core_init(core, "main");
    if (from != NULL) {
        copy_record(&core->record, &record);
    }
    controller_step(world, at,
                    &(struct event){.kind = EVENT_CONFIGURED,
                                    .fence_required = world->options.fence != 0,
                                    .hook_time_ms = {[HOOK_FENCE] = FENCE_TAKES_MS}});
    controller_step(world, at, &members);
}

bool controller_start(struct world *world, unsigned at)
{
    struct controller *controller = &world->controllers[at];
    if (controller->up) {
        return false;
    }
    controller->up = true;
    controller->starts++;
    controller->woken_ms = 0;
    probe_start(world, at);
    (void)memset(controller->hearing, 0, sizeof controller->hearing);
    (void)memset(controller->verdicts, 0, sizeof controller->verdicts);
    if (world->options.engines != 0) {
        engine_start(world, at);
    } else {
        controller_restore(world, at, controller->applied > 0 ? &controller->core.record : NULL);
    }
    return true;
}

bool controller_stop(struct world *world, unsigned at)
{
    struct controller *controller = &world->controllers[at];
    if (!controller->up) {
        return false;
    }
    controller->up = controller->paused = false;
    controller->proposal = 0;
    controller->core.leads = false;
    executor_let_go(world, at, true);
    engine_stop(world, at);
    return true;
}

bool controller_pause(struct world *world, unsigned at)
{
    struct controller *controller = &world->controllers[at];
    if (!controller_is_alive(controller)) {
        return false;
    }
    controller->paused = true;
    controller->paused_ms = world->now_ms;
    executor_let_go(world, at, false);
    return true;
}

/* It is paused, and what it has sent is held up on the way, for as long as whole recoveries take. */
bool controller_hold(struct world *world, unsigned at)
{
    if (!world->controllers[at].core.leads || !controller_pause(world, at)) {
        return false;
    }
    for (struct run *run = world->runs; run < world->runs + world->runs_end; run++) {
        run->held |= run->controller == at && run->sent;
    }
    return true;
}

bool controller_resume(struct world *world, unsigned at)
{
    struct controller *controller = &world->controllers[at];
    if (!controller->paused) {
        return false;
    }
    controller->paused = false;
    if (world->now_ms - controller->paused_ms > STALL_MS) {
        controller->woken_ms = world->now_ms;
    }
    probe_forgive(world, at);
    return true;
}
