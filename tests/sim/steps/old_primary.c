/* Stopping the writes of a primary, and allowing them again. */
#include "tests/sim/steps/steps.h"

/* R11: first nobody new comes in, then those who are in are sent away. */
int step_fence(struct world *world, struct run *run, struct server *server)
{
    if (server->in_recovery && !run->record->nodes[run->server].fenced) {
        return ERR_REFUSED;
    }
    switch (run->step) {
    case 1: return step_identify_and_stamp(world, run, server);
    case 2:
        step_write_list(world, &server->disk.file, LIST_FENCED);
        server->disk.file.closed = server->disk.file.read_only = true;
        return GO_ON;
    case 3: return step_reload(world, run, server);
    default:
        server->n_waiters = 0;
        server->fenced = ++world->last_pid;
        return ERR_OK;
    }
}

static bool is_drained(const struct server *server)
{
    for (unsigned i = 0; i < SENDERS; i++) {
        const struct walsender *sender = &server->senders[i];
        if (sender->pid != 0 && sender->flush < server->disk.flushed &&
            (sender->priority > 0 || server->loaded.list == 0)) {
            return false;
        }
    }
    return server->n_waiters == 0;
}

int step_prepare_switchover(struct world *world, struct run *run)
{
    if (run->step == 0 && run->command.may_skip && world->options.dirty != 0 &&
        world->options.stop_hook != 0) {
        command_result.unwritten_bytes = 1 << 30;
        return ERR_OK;
    }
    return run->step == 0 ? step_checkpoint(world, run->server) : ERR_OK;
}

/* A stop without a checkpoint does not wait long for the other standbys. */
static bool has_sent_enough(const struct run *run, const struct server *server)
{
    for (unsigned i = 0; run->record->recovery.skips_checkpoint && i < SENDERS; i++) {
        const struct walsender *sender = &server->senders[i];
        if (sender->pid != 0 && sender->priority > 0 && sender->flush >= server->disk.flushed) {
            return true;
        }
    }
    return is_drained(server);
}

int step_halt(struct world *world, struct run *run, struct server *server)
{
    if (world->options.stop_hook != 0) { /* A clean stop sends all there is to whoever is attached. */
        int next = step_has_newer_orders(run, server) ? step_give_up("it was given its place meanwhile")
                                                      : step_serve_epoch(world, run, HOOK_DEMOTE, server);
        if (next == GO_ON) {
            server->n_waiters = 0;
            server->stopped = true;
            next = has_sent_enough(run, server) && !server->deaf && postgres_stop(world, run->server)
                       ? ERR_OK
                       : LOOK_AGAIN;
            world->marks.skipped_checkpoints += next == ERR_OK && run->record->recovery.skips_checkpoint;
        }
        if (next == ERR_OK) {
            server->demoted_epoch = run->command.epoch;
            server->demoted_life = server->life;
        }
        return next;
    }
    switch (run->step) {
    case 1: return step_write_stamp(world, run, server);
    case 2: server->disk.file.read_only = true; return GO_ON;
    case 3: return step_reload(world, run, server);
    default: return is_drained(server) ? ERR_OK : LOOK_AGAIN;
    }
}

int step_lift(struct world *world, struct run *run, struct server *server)
{
    if (run->step == 1 && record_is_unsettled(run->record)) {
        return ERR_OK; /* It only has to be there. */
    }
    switch (run->step) {
    case 1: return step_write_stamp(world, run, server);
    case 2:
        server->disk.file.closed = server->disk.file.read_only = false;
        /* Asked for before the fence, or started since: it may be the way back (R6). */
        server->fenced = run->number < server->fenced || server->life > server->fenced ? 0 : server->fenced;
        return GO_ON;
    case 3: return step_reload(world, run, server);
    default: return ERR_OK;
    }
}
