/* What hooks do, apart from repairs. */
#include "tests/sim/steps/steps.h"

/* A hook that need not be tried again. */
int step_give_up(const char *why)
{
    command_result.hooks[0].final = true;
    return command_fail(ERR_REJECTED, why);
}

int step_serve_epoch(const struct world *world, const struct run *run, enum hook_event event,
                     struct server *server)
{
    if (world_is_gone(world, run->server)) {
        return command_fail(ERR_REJECTED, "its host does not answer");
    }
    if ((world->broken >> event & 1) != 0) {
        return command_fail(ERR_REJECTED, "the hook fails");
    }
    if (run->command.epoch < server->host_epoch) {
        return step_give_up("the host has served a newer epoch");
    }
    server->host_epoch = run->command.epoch;
    return GO_ON;
}

/* What `ssh-node fence` does to the old primary, if it gets there. A server that runs as a standby is spared. */
static void cut_off(struct world *world, const struct run *run, unsigned at)
{
    struct server *server = &world->servers[at];
    bool is_standby = server->up && server->in_recovery;
    if (world_is_gone(world, at) || server->paused || run->command.epoch < server->host_epoch ||
        step_has_newer_orders(run, server)) {
        return;
    }
    server->host_epoch = run->command.epoch;
    if (!is_standby) {
        server->disk.file.list = LIST_FENCED;
        server->disk.file.read_only = true;
        server->stopped |= server->up; /* Nobody else starts it then. */
        (void)postgres_stop(world, at);
    }
}

int step_hooks(struct world *world, struct run *run)
{
    if (run->command.hook == HOOK_FENCE && world->options.stop_hook != 0) {
        cut_off(world, run, run->server);
    }
    struct hook_result *hook = &command_result.hooks[0];
    hook->done = client_hook(world, run->command.hook, run->command.epoch, run->server, &hook->final);
    bool may_fail = run->command.hook == HOOK_SWITCH || run->command.hook == HOOK_RESUME;
    uint32_t *served = &world->served[run->command.hook];
    *served = hook->done && run->command.epoch > *served ? run->command.epoch : *served;
    return hook->done || (hook->final && may_fail) ? ERR_OK
                                                   : command_fail(ERR_REJECTED, "the pooler's hook failed");
}
