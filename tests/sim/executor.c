#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/commands.h"

/* What controller/executor does with the core's commands, statement by statement.
 *
 *     taken ─► in line ─► statement after statement ─► ended, reported
 *                  └─ replaced, deposed, too late ─► reported, and its last statement may still arrive
 *
 * Any time may pass between two statements. One that was sent is executed even when its controller is paused,
 * cut off or dead by then, unless its session was ended: by the claim of another controller, or by a restart
 * of the server. Nothing else protects a server from a deposed leader, here as there (R8).
 *
 * A command that a delegate runs in time looks like the leader's own. One that the leader takes back runs twice. */

/* --- Which commands wait for each other, and which give way to a newer one. */

static bool is_repeated(const struct run *run, const struct command *by)
{
    return run->command.kind == by->kind && run->command.node == by->node && by->kind != COMMAND_HOOKS &&
           command_is_in_line(run);
}

static bool is_outdated(const struct run *run, const struct command *by)
{
    bool lasts = run->command.kind == COMMAND_REJOIN || run->command.kind == COMMAND_CHECKPOINT ||
                 run->command.kind == COMMAND_SURVEY;
    return !lasts && run->command.epoch < by->epoch;
}

/* Would @run take away the files of the node that @by makes the primary? */
static bool must_end(const struct run *run, const struct command *by)
{
    return run->command.kind == COMMAND_REJOIN && run->command.node == by->node &&
           (by->kind == COMMAND_INSTALL || by->kind == COMMAND_PROMOTE);
}

static bool is_first_in_line(const struct world *world, const struct run *run)
{
    for (unsigned i = 0; command_is_in_line(run) && i < world->runs_end; i++) {
        const struct run *other = &world->runs[i];
        bool shares = run->command.kind == COMMAND_HOOKS
                          ? other->command.kind == COMMAND_HOOKS && other->command.hook == run->command.hook
                          : other->command.kind != COMMAND_HOOKS && other->server == run->server;
        if (other->used && !other->orphan && other->controller == run->controller &&
            other->number < run->number && command_is_in_line(other) && shares) {
            return false;
        }
    }
    return true;
}

/* --- The life of a command. */

static void trace_run(struct world *world, const struct run *run, const char *what)
{
    trace(world, "   c%u: %s %s %s", run->controller + 1, command_names[run->command.kind],
          run->command.kind == COMMAND_HOOKS ? hook_event_names[run->command.hook]
          : run->server == NOBODY            ? ""
                                             : world->truth.nodes[run->server].spec.name,
          what);
}

static int advance(struct world *world, struct run *run)
{
    int next = command_step(world, run);
    if (next == GO_ON) {
        if (world->verbose) {
            char step[64];
            (void)snprintf(step, sizeof step, "step %u (epoch %u)%s", run->step, run->command.epoch,
                           run->orphan ? ", late" : "");
            trace_run(world, run, step);
        }
        run->step++;
    }
    return next;
}

/* It ends early. A statement of its may be under way; its session is given up, so that the next claim ends
 * it. */
static void cancel(struct world *world, struct run *run, int code)
{
    if (run->code == ERR_OK) {
        run->code = code;
        run->sent = is_first_in_line(world, run);
        if (run->sent && run->session != 0) {
            world->controllers[run->controller].sessions[run->server] = 0;
        }
    }
}

/* Where there is none left, a statement that is still under way gets lost. */
static struct run *find_place(struct world *world)
{
    struct run *place = NULL;
    while (world->runs_end > 0 && !world->runs[world->runs_end - 1].used) {
        world->runs_end--;
    }
    for (unsigned i = 0; i < world->runs_end; i++) {
        struct run *run = &world->runs[i];
        if (!run->used) {
            return run;
        }
        place = run->orphan && (place == NULL || run->number < place->number) ? run : place;
    }
    assert(world->runs_end < RUNS_MAX || place != NULL);
    return world->runs_end < RUNS_MAX ? &world->runs[world->runs_end++] : place;
}

static void supersede(struct world *world, unsigned by, const struct command *command)
{
    for (unsigned i = 0; i < world->runs_end; i++) {
        struct run *run = &world->runs[i];
        if (!run->used || run->orphan || run->controller != by) {
            continue;
        }
        if (is_repeated(run, command)) { /* Its core would pass over the answer. */
            cancel(world, run, ERR_CANCELED);
            run->used = run->orphan = run->sent;
        } else if (is_outdated(run, command) || must_end(run, command)) {
            cancel(world, run, ERR_CANCELED);
        }
    }
}

void executor_take(struct world *world, unsigned by, const struct command *command)
{
    supersede(world, by, command);
    struct run *run = find_place(world);
    const struct core *core = &world->controllers[by].core;
    *run = (struct run){.used = true,
                        .number = ++world->last_pid,
                        .controller = (uint8_t)by,
                        .server = command->node == NO_NODE ? NOBODY : (uint8_t)command->node,
                        .term = core->term,
                        .began_ms = world->now_ms,
                        .command = *command,
                        .record = &core->record};
    if (command->kind == COMMAND_HOOKS) { /* They are told who the primary is. */
        run->server = (uint8_t)record_acting_primary(&core->record);
    }
}

/* The executor copies the record for every command. Here that waits until it makes a difference, for it takes time. */
void executor_keep_records(struct world *world, unsigned by)
{
    for (unsigned i = 0; i < world->runs_end; i++) {
        struct run *run = &world->runs[i];
        if (run->used && run->record == &world->controllers[by].core.record) {
            run->record = memcpy(&world->run_records[i], run->record, offsetof(struct record, n_history));
        }
    }
}

static void finish(struct world *world, struct run *run, int code)
{
    trace_run(world, run, code == ERR_OK ? "is done" : command_result.text);
    if (code == ERR_OK && run->command.kind == COMMAND_FREEZE) {
        trace(world, "   pg%u: frozen at %u/%llX", run->server + 1, command_result.position.timeline,
              (unsigned long long)command_result.position.lsn);
    }
    world->marks.failures[run->command.kind] += code != ERR_OK;
    run->orphan = run->sent;
    run->used = run->sent;
    controller_step(
        world, run->controller,
        &(struct event){.kind = EVENT_DONE, .id = run->command.id, .code = code, .result = &command_result});
}

static unsigned target_of(const struct run *run)
{
    return run->command.kind == COMMAND_HOOKS ? run->command.hook : run->server;
}

/* Those in line take turns by age; the others are under way side by side. */
static bool is_its_turn(const struct run *run, const struct run *other)
{
    return command_is_in_line(run) || run->turn == other->turn ? run->number < other->number
                                                               : run->turn < other->turn;
}

static struct run *find_run(struct world *world, unsigned by, enum command_kind kind, unsigned target,
                            bool sent)
{
    struct run *found = NULL;
    for (unsigned i = 0; i < world->runs_end; i++) {
        struct run *run = &world->runs[i];
        if (run->used && run->controller == by && run->command.kind == kind && target_of(run) == target &&
            (sent ? run->sent : !run->orphan) && (found == NULL || is_its_turn(run, found))) {
            found = run;
        }
    }
    return found;
}

bool executor_find(const struct world *world, unsigned from, unsigned *ret_by, enum command_kind *ret_kind,
                   unsigned *ret_target)
{
    for (unsigned i = 0; i < world->runs_end; i++) {
        const struct run *run = &world->runs[(from + i) % world->runs_end];
        if (run->used) {
            *ret_by = run->controller;
            *ret_kind = run->command.kind;
            *ret_target = target_of(run);
            return true;
        }
    }
    return false;
}

bool executor_arrive(struct world *world, unsigned by, enum command_kind kind, unsigned target)
{
    struct run *run = find_run(world, by, kind, target, true);
    struct server *server = run == NULL || run->server == NOBODY ? NULL : &world->servers[run->server];
    if (run == NULL || (server != NULL && server->paused)) {
        return false;
    }
    run->turn = ++world->turns;
    run->sent = run->held = false;
    bool demotes = run->command.kind == COMMAND_HALT && world->options.stop_hook != 0 && run->step > 0;
    bool on_host = demotes || run->command.kind == COMMAND_REJOIN || run->command.kind == COMMAND_HOOKS ||
                   server == NULL;
    if (on_host || (server->up && server->storage != STORAGE_HUNG &&
                    (run->session == 0 || run->session == server->session))) {
        /* A script on a node's host goes on to its end, whoever started it, and waits for another one there. */
        int next = advance(world, run);
        bool goes_on = run->is_late
                           ? next == GO_ON || world->now_ms - run->began_ms < run->command.deadline_ms
                           : run->command.kind == COMMAND_REJOIN && run->step <= SCRIPT_ENDS;
        run->sent = goes_on && (next == GO_ON || next == LOOK_AGAIN);
    }
    run->used = run->sent || !run->orphan;
    return true;
}

static bool may_be_delegated(const struct run *run)
{
    const enum command_kind kind = run->command.kind;
    return record_is_unsettled(run->record) &&
           (kind == COMMAND_FREEZE || kind == COMMAND_FORWARD || kind == COMMAND_INSTALL ||
            kind == COMMAND_PROMOTE || kind == COMMAND_FOLLOW);
}

/* The command was at a delegate, which has fallen silent. The leader begins it anew, and has to claim the server. */
bool executor_take_back(struct world *world, unsigned by, enum command_kind kind, unsigned target)
{
    struct run *late = find_run(world, by, kind, target, false);
    if (late == NULL || late->code != ERR_OK || !may_be_delegated(late) || !is_first_in_line(world, late) ||
        !controller_is_alive(&world->controllers[by]) || !world->servers[late->server].up) {
        return false;
    }
    struct run *again = find_place(world);
    *again = (struct run){.used = true,
                          .number = late->number, /* It keeps its place in line. */
                          .controller = late->controller,
                          .server = late->server,
                          .term = late->term,
                          .began_ms = late->began_ms,
                          .command = late->command,
                          .record = memcpy(&world->run_records[again - world->runs], late->record,
                                           offsetof(struct record, n_history))};
    if (late->session == 0) { /* It was open before the grant. */
        late->session = world->servers[late->server].session = ++world->last_pid;
    }
    late->orphan = late->sent = late->held = late->is_late = true;
    world->controllers[by].sessions[late->server] = 0;
    return true;
}

bool executor_run(struct world *world, unsigned by, enum command_kind kind, unsigned target)
{
    struct run *run = find_run(world, by, kind, target, false);
    if (run == NULL || !controller_is_alive(&world->controllers[by])) {
        return false;
    }
    command_begin(run);
    if (run->code == ERR_OK && world->now_ms - run->began_ms >= run->command.deadline_ms) {
        cancel(world, run, ERR_TIMEOUT);
    }
    if (run->code != ERR_OK) {
        finish(world, run, command_fail(run->code, error_text(run->code)));
        return true;
    }
    struct server *server =
        run->server == NOBODY || run->command.kind == COMMAND_HOOKS ? NULL : &world->servers[run->server];
    if (server != NULL && (server->paused || !network_open(world, by, HOST_OF(run->server)))) {
        return false;
    }
    if (!is_first_in_line(world, run) || (server != NULL && server->up && server->storage == STORAGE_HUNG)) {
        return false;
    }
    run->turn = ++world->turns;
    run->sent = run->held = false;
    bool is_cut_off = server != NULL && server->up && run->session != 0 && run->session != server->session;
    int next = is_cut_off ? command_fail(ERR_CLOSED, "the session was ended") : advance(world, run);
    world->progress += next != LOOK_AGAIN;
    if (next >= 0) {
        finish(world, run, next);
    }
    return true;
}

/* The controller is paused, or, for good, dead or deposed: what it has sent is still under way. */
void executor_let_go(struct world *world, unsigned by, bool for_good)
{
    for (unsigned i = 0; i < world->runs_end; i++) {
        struct run *run = &world->runs[i];
        if (run->used && run->controller == by && !run->orphan) {
            run->sent |= run->code == ERR_OK && is_first_in_line(world, run);
            run->orphan = for_good;
            run->used = run->sent || !for_good;
        }
    }
    if (for_good) {
        (void)memset(world->controllers[by].sessions, 0, sizeof world->controllers[by].sessions);
    }
}

/* A connection is cut; likewise. */
void executor_lose_sight(struct world *world, unsigned by, unsigned at)
{
    world->servers[at].fenced = 0; /* As with a host that is paused. */
    for (unsigned i = 0; i < world->runs_end; i++) {
        struct run *run = &world->runs[i];
        if (run->used && run->controller == by && run->server == at && !run->orphan) {
            run->sent |= run->code == ERR_OK && is_first_in_line(world, run);
        }
    }
}
