/* Rewinding and cloning. */
#include "cluster/agent_protocol.h"
#include "controller/core/hold.h"
#include "tests/sim/steps/steps.h"

/* Looks at a copy under way, before it takes the place of the server's files. */
enum { COPY_TAKES = 8 };

/* One run at a time works on a host: ssh-node has a lock there. */
bool command_is_on_host(const struct world *world, unsigned at, const struct run *run)
{
    for (unsigned i = 0; i < world->runs_end; i++) {
        const struct run *other = &world->runs[i];
        if (other != run && other->used && other->command.kind == COMMAND_REJOIN && other->server == at &&
            other->step > 1) {
            return true;
        }
    }
    return false;
}

/* As is_own_timeline() of the shipped one. */
bool command_is_refused_by_hook(const struct record *record, const struct files *files)
{
    struct timeline told[FIRST_RULES_MAX], nearest = {.number = 0};
    const uint32_t timeline = files->history.parts[files->history.n - 1].timeline;
    for (unsigned i = 0, n = record_list_first_rules(record, told); i < n; i++) {
        nearest = told[i].number <= timeline && told[i].number >= nearest.number ? told[i] : nearest;
    }
    return files->file.stamp_rule < nearest.rule_number;
}

/* pg_rewind, where the server cannot just follow. What the hook finds on the host decides whether it can do
 * it. */
static int rewind_files(struct world *world, struct run *run, struct server *server)
{
    bool was_standby = server->up && server->in_recovery;
    bool is_untouched = command_is_refused_by_hook(run->record, &server->disk);
    server->stopped = true;
    (void)postgres_stop(world, run->server);
    int code = is_untouched ? ERR_REFUSED : files_rewind(world, run->server, run->command.upstream);
    if (code == ERR_OK) {
        return GO_ON;
    }
    if (was_standby && (is_untouched || code == ERR_REJECTED)) {
        /* Whoever asked may be deposed, and nobody else knows that it was stopped. */
        server->stopped = false;
        (void)postgres_start(world, run->server);
    }
    return code == ERR_REFUSED
               ? step_give_up("it needs a clone")
               : command_fail(ERR_REJECTED, "the new primary has not completed a checkpoint yet");
}

/* Whoever sent it may be deposed, and the server may be the primary by now. A clone takes long, and may be wanted in later
 * epochs, too: it looks at its end whether the server was given its place meanwhile. */
static int check_target(const struct run *run, const struct server *server)
{
    const struct settings_file *file = &server->disk.file;
    bool clones = run->command.hook == HOOK_RECLONE;
    return server->disk.identifier != SYSTEM_IDENTIFIER    ? step_give_up("it belongs to another cluster")
           : !clones && step_has_newer_orders(run, server) ? step_give_up("it has newer orders already")
           : clones && run->step == 3 && file->stamp_rule > run->command.rule_number
               ? step_give_up("it was given its place meanwhile")
               : GO_ON;
}

/* As agent/discarded/discard.c: the server stays, fenced, if it has commits that may have been acknowledged. */
static bool is_held(struct world *world, const struct run *run, struct server *server)
{
    const struct server *upstream = &world->servers[run->command.upstream];
    /* With room, the agent sets the data aside and asks for a clone, which any rewind may do. */
    const bool is_by_policy = run->record->settings.on_loss == ON_LOSS_HOLD;
    if ((!is_by_policy && world->options.hold != HOLD_FOR_ROOM) ||
        !record_may_hold(run->record, run->command.node) ||
        !files_have_diverged(&server->disk, &upstream->disk) ||
        record_may_discard_before(run->record, postgres_timeline(upstream))) {
        return false;
    }
    if (!server->up) {
        step_write_list(world, &server->disk.file, LIST_FENCED);
        server->disk.file.read_only = true;
        server->stopped = false;
        (void)postgres_start(world, run->server);
    }
    command_result.hooks[0].exit_code = is_by_policy ? AGENT_HELD : AGENT_HELD_FOR_ROOM;
    return true;
}

/* R11. The hook works on the host. */
int step_rejoin(struct world *world, struct run *run, struct server *server)
{
    struct server *upstream = &world->servers[run->command.upstream];
    bool clones = run->command.hook == HOOK_RECLONE;
    switch (run->step) {
    case 0:
        if (!upstream->up || upstream->paused) {
            return command_fail(ERR_UNREACHABLE, "its upstream does not answer");
        }
        if (upstream->in_recovery) {
            return command_fail(ERR_REJECTED, "recovery is in progress");
        }
        if (upstream->loaded.stamp_epoch != 0 && upstream->loaded.stamp_epoch != run->command.epoch &&
            !record_is_taken_over(run->record, upstream->loaded.stamp_epoch)) {
            return command_fail(ERR_REFUSED, "its upstream is not the primary of this epoch");
        }
        if (held_keeps_out(upstream, run->server)) {
            upstream->holds[run->server] = SLOT_OPEN;
        }
        return step_checkpoint(world, run->command.upstream);
    case 1:
        return command_is_on_host(world, run->server, run)
                   ? LOOK_AGAIN
                   : step_serve_epoch(world, run, run->command.hook, server);
    case 2:
        if (!upstream->up || upstream->paused) {
            return command_fail(ERR_REJECTED, "the new primary does not answer");
        }
        if (upstream->disk.identifier != server->disk.identifier) {
            return step_give_up("they belong to different clusters");
        }
        if (check_target(run, server) != GO_ON) {
            return ERR_REJECTED;
        }
        if (is_held(world, run, server)) {
            return step_give_up("it is held");
        }
        if (!clones) {
            return rewind_files(world, run, server);
        }
        files_clone(world, run->server, run->command.upstream);
        return GO_ON;
    case 3:
        if (clones && ++run->polls < COPY_TAKES) {
            return LOOK_AGAIN;
        }
        if (check_target(run, server) != GO_ON) {
            return ERR_REJECTED;
        }
        if (clones) {
            world->cloned |= NODE_BIT(run->server);
            rules_check_clone(world, run->server);
            files_replace(world, run->server);
        }
        (void)step_write_following(world, run, server, 0, false);
        return step_write_place(world, run, server);
    case 4:
        server->stopped = false;
        (void)postgres_start(world, run->server);
        return GO_ON;
    default:
        if (step_is_forgotten(world, run)) {
            return step_give_up("the cluster has been forgotten");
        }
        if (!run->admitted && (!upstream->up || upstream->paused || upstream->deaf)) {
            return LOOK_AGAIN;
        }
        if (!run->admitted) { /* Its former walsender may not have noticed yet. */
            postgres_dismiss(upstream, run->server, record_newest_rule(run->record)->epoch);
        }
        command_result.hooks[0].done = true;
        return ERR_OK;
    }
}
