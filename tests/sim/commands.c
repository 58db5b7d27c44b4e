/* Hands each step of a command to its function in steps/. */
#include "tests/sim/commands.h"

#include <stdio.h>

#include "tests/sim/steps/steps.h"

struct result command_result;

int command_fail(int code, const char *why)
{
    (void)snprintf(command_result.text, sizeof command_result.text, "%s", why);
    return code;
}

bool command_is_in_line(const struct run *run)
{
    switch (run->command.kind) {
    case COMMAND_FREEZE:
    case COMMAND_FENCE:
    case COMMAND_HALT:
    case COMMAND_LIFT:
    case COMMAND_INSTALL:
    case COMMAND_PROMOTE:
    case COMMAND_FOLLOW:
    case COMMAND_FORWARD:
    case COMMAND_CASCADE:
    case COMMAND_RELEASE:
    case COMMAND_HOOKS: return true;
    case COMMAND_NONE:
    case COMMAND_PROPOSE:
    case COMMAND_PROVE:
    case COMMAND_REJOIN:
    case COMMAND_CHECKPOINT:
    case COMMAND_SURVEY:
    case COMMAND_REPLY:
    case COMMAND_TRANSFER:
    case COMMAND_KIND_NR: break;
    }
    return false;
}

/* The server is down: some commands have means for that. */
static int act_on_dead(struct world *world, struct run *run, struct server *server)
{
    if (run->command.kind == COMMAND_HALT && world->options.agents != 0 &&
        !world_is_gone(world, run->server) && server->demoted_epoch == run->command.epoch &&
        server->demoted_life == server->life) {
        world->marks.confirmed_demotes++;
        return ERR_OK;
    }
    if (run->command.kind == COMMAND_LIFT && world->options.stop_hook != 0) {
        int next = step_serve_epoch(world, run, HOOK_START, server);
        if (next == GO_ON) {
            server->stopped = false;
            run->step = 0;
            return postgres_start(world, run->server) ? LOOK_AGAIN
                                                      : command_fail(ERR_REJECTED, "it does not start");
        }
        return next;
    }
    return command_fail(ERR_UNREACHABLE, "connection refused");
}

int command_step(struct world *world, struct run *run)
{
    struct server *server = run->server == NOBODY ? NULL : &world->servers[run->server];
    bool claims = command_is_in_line(run) && run->command.kind != COMMAND_HOOKS;
    if (server != NULL && server->stopped && !server->deaf && run->command.kind != COMMAND_HALT) {
        (void)postgres_stop(world, run->server); /* A shutdown goes on when nobody waits for it any more. */
    }
    if (server != NULL && !server->up && run->command.kind != COMMAND_HOOKS &&
        run->command.kind != COMMAND_REJOIN) {
        return act_on_dead(world, run, server);
    }
    if (claims && run->step == 0) {
        return step_claim(world, run, server);
    }
    /* Each begins with what it writes into files. */
    if (server != NULL && server->storage == STORAGE_FULL && run->step <= 2 &&
        (claims || run->command.kind == COMMAND_REJOIN)) {
        return command_fail(ERR_REJECTED, "no space left on device");
    }
    switch (run->command.kind) {
    case COMMAND_FREEZE: {
        int next = step_freeze(world, run, server, run->step);
        return next == GO_ON && run->step == FREEZE_STEPS ? ERR_OK : next;
    }
    case COMMAND_FORWARD: {
        int next = step_forward(world, run, server);
        return next == GO_ON && run->step == 2 * FREEZE_STEPS + 4 ? ERR_OK : next;
    }
    case COMMAND_FENCE: return step_fence(world, run, server);
    case COMMAND_HALT: return step_halt(world, run, server);
    case COMMAND_LIFT: return step_lift(world, run, server);
    case COMMAND_INSTALL: return step_install(world, run, server);
    case COMMAND_PROMOTE: return step_promote(run, server);
    case COMMAND_FOLLOW: return step_follow(world, run, server);
    case COMMAND_CASCADE: return step_cascade(world, run, server);
    case COMMAND_PROVE: return step_prove(world, run, server);
    case COMMAND_REJOIN: return step_rejoin(world, run, server);
    case COMMAND_HOOKS: return step_hooks(world, run);
    case COMMAND_SURVEY: return step_survey(world, run);
    case COMMAND_CHECKPOINT: return step_prepare_switchover(world, run);
    case COMMAND_RELEASE: return step_release(world, run, server);
    case COMMAND_PROPOSE:
    case COMMAND_REPLY:
    case COMMAND_TRANSFER:
    case COMMAND_NONE:
    case COMMAND_KIND_NR: break;
    }
    return ERR_INVALID;
}

void command_begin(const struct run *run)
{
    command_result.text[0] = '\0';
    command_result.n_frozen = 0;
    command_result.diverged = command_result.needs_clone = false;
    command_result.position = (struct position){0, 0};
    command_result.parent = 0;
    command_result.unwritten_bytes = 0;
    command_result.n_hooks = run->command.kind == COMMAND_HOOKS || run->command.kind == COMMAND_REJOIN;
    command_result.hooks[0] = (struct hook_result){
        .event = run->command.hook, .epoch = run->command.epoch, .name = "hook", .exit_code = 1};
    if (command_result.n_hooks > 0 && run->command.node != NO_NODE) {
        (void)snprintf(command_result.hooks[0].node, NAME_SIZE, "pg%u", run->command.node + 1);
    }
}
