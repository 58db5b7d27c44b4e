/* Detaching a standby, and attaching it again. */
#include "tests/sim/steps/steps.h"

#include <string.h>

static bool is_idle(const struct server *server)
{
    return server->replayed == postgres_whole(&server->disk, server->disk.len);
}

/* A receiver that waits for another timeline ends only after replay, which is sent nowhere, has asked it for
 * that. Returns false: it does not wait. */
static bool wake_receiver(struct server *server)
{
    uint8_t *upstream = &server->disk.file.upstream;
    if (*upstream == NOBODY && server->receiver != 0 && server->waits) {
        *upstream = NOWHERE;
    } else if (*upstream == NOWHERE && !(server->receiver != 0 && server->waits)) {
        *upstream = NOBODY;
    } else {
        return *upstream == NOWHERE;
    }
    (void)postgres_reload(server);
    return true;
}

/* R4: replay has advanced since the reload, and only WAL that came in this life of the server shows its end. In here a
 * record is replayed at once, so one advance will do. */
static bool may_read_backlog(struct run *run, const struct server *server)
{
    const struct timeline_history *history = &server->disk.history;
    run->replayed = run->replayed == 0 ? server->replayed : run->replayed;
    return run->command.may_skip && server->replayed > run->replayed && !is_idle(server) &&
           server->receiver == 0 && server->has_received &&
           postgres_timeline(server) == history->parts[history->n - 1].timeline;
}

/* R3, R4, from its second step on. What a paused replay ignores is enforced by the second lever. */
int step_freeze(struct world *world, struct run *run, struct server *server, unsigned step)
{
    switch (step) {
    case 1: return step_identify_and_stamp(world, run, server);
    case 2:
        server->disk.file.upstream = NOBODY;
        step_write_list(world, &server->disk.file, LIST_NONE); /* Should it be restarted as a primary. */
        server->disk.file.closed = server->disk.file.closed && !server->in_recovery;
        return GO_ON;
    case 3: return step_reload(world, run, server);
    default: break;
    }
    if (!server->in_recovery) {
        return command_fail(ERR_REFUSED, "it is out of recovery");
    }
    if (is_idle(server) && !server->replay_paused && wake_receiver(server)) {
        run->polls = 0;
        return LOOK_AGAIN;
    }
    if (server->receiver == 0 && is_idle(server) && !server->replay_paused) {
        /* The startup process waits for WAL. Whatever it does next, it begins with reading its configuration.
         */
        (void)postgres_reread_upstream(world, run->server);
        command_result.position = postgres_position(server);
        if (step_came_by_another_promotion(run, server)) { /* It got there while it was being detached. */
            return step_refuse_diverged(server, "its timeline began with another promotion");
        }
        return ++run->polls < 2 ? LOOK_AGAIN : GO_ON;
    }
    if (may_read_backlog(run, server) && !step_came_by_another_promotion(run, server)) {
        const unsigned end = postgres_whole(&server->disk, server->disk.len);
        command_result.position = (struct position){postgres_timeline(server), lsn_of(end)};
        command_result.unwritten_bytes = lsn_of(end) - lsn_of(server->replayed);
        world->marks.skipped_replays++;
        return GO_ON;
    }
    run->polls = 0;
    server->disk.file.impatient = true;
    (void)postgres_reload(server);
    server->replay_paused = server->replay_paused && server->receiver != 0;
    return LOOK_AGAIN;
}

/* A FOLLOW that overtakes a rewind ends the former walsenders in its place. */
static void relieve_rewind(struct world *world, const struct run *follow)
{
    for (unsigned i = 0; i < world->runs_end; i++) {
        struct run *it = &world->runs[i];
        if (it->used && it->command.kind == COMMAND_REJOIN && it->command.hook == HOOK_REJOIN &&
            it->controller == follow->controller && it->server == follow->server) {
            postgres_dismiss(&world->servers[follow->command.upstream], follow->server,
                             follow->command.epoch);
            it->admitted = true;
        }
    }
}

/* R9, R10. */
int step_follow(struct world *world, struct run *run, struct server *server)
{
    struct server *upstream = &world->servers[run->command.upstream];
    const struct record *record = run->record;
    bool needs_slot = record_needs_slots(record);
    unsigned end;
    if (run->step == 1) {
        if (!server->in_recovery) {
            return step_refuse_diverged(server, "it is out of recovery");
        }
        for (unsigned i = 0; i < SENDERS; i++) { /* All its own slots go, and who streams through them. */
            server->senders[i].pid = server->senders[i].has_slot ? 0 : server->senders[i].pid;
        }
        server->slots = server->used_slots = server->cascade_slots = 0;
        (void)memset(server->holds, 0, sizeof server->holds);
        if (postgres_receives(server, run->command.upstream) &&
            server->disk.file.upstream == run->command.upstream && server->disk.file.name.server != NOWHERE &&
            server->disk.file.name.epoch == run->command.epoch && server->disk.file.has_slot == needs_slot) {
            run->step = 7; /* Its settings are written again, no more. */
        }
        return GO_ON;
    }
    if (run->step < 6) {
        return step_freeze(world, run, server, run->step - 1);
    }
    switch (run->step) {
    case 6:
        if (!upstream->up || upstream->paused) {
            return command_fail(ERR_UNREACHABLE, "its upstream does not answer");
        }
        if (!postgres_leads_on(upstream, &server->disk, &end) || server->replayed > end) {
            bool has_lost_some =
                !record_is_unsettled(record) && postgres_timeline(upstream) != record->timeline &&
                server->disk.history.parts[server->disk.history.n - 1].timeline == record->timeline;
            return has_lost_some
                       ? command_fail(ERR_DAMAGED, "its primary lacks that: restored from a backup?")
                       : step_refuse_diverged(server, "its new primary never had that");
        }
        command_result.needs_clone = command_is_on_unknown_timeline(record, &server->disk, run->stamp);
        if (command_result.needs_clone) {
            return step_refuse_diverged(server, "it is on a timeline that began with an unknown promotion");
        }
        command_result.needs_clone = postgres_waits_for_another(upstream, server);
        if (command_result.needs_clone) {
            return step_refuse_diverged(server,
                                        "its new primary never had the last timeline that it knows of");
        }
        relieve_rewind(world, run);
        return GO_ON;
    case 7:
        if (held_keeps_out(upstream, run->server)) { /* R18 */
            const enum slot_state state = upstream->holds[run->server];
            command_result.needs_clone = state == SLOT_DIVERGED;
            return state == SLOT_AHEAD      ? command_fail(ERR_DAMAGED, "its primary has lost WAL")
                   : state == SLOT_DIVERGED ? step_refuse_diverged(server, "its primary has other WAL")
                                            : LOOK_AGAIN;
        }
        if (needs_slot) {
            postgres_admit(upstream, run->server, run->command.epoch);
        }
        return GO_ON;
    case 8:
        check_follow(world, run);
        (void)step_write_place(world, run, server);
        return step_write_following(world, run, server, run->command.epoch, needs_slot);
    case 9: return postgres_can_store(world, server) && postgres_reload(server) ? GO_ON : LOOK_AGAIN;
    default: return postgres_receives(server, run->command.upstream) ? ERR_OK : LOOK_AGAIN;
    }
}

/* R9: from the primary, where it was verified, to a standby that was verified too. Other files there would lack the slot. */
int step_cascade(struct world *world, const struct run *run, struct server *server)
{
    struct server *upstream = &world->servers[run->command.upstream];
    const struct record *record = run->record;
    struct settings_file *file = &server->disk.file;
    struct stamp stamp;
    switch (run->step) {
    case 1:
        return postgres_receives(server, record->primary) && file->upstream == record->primary &&
                       file->name.epoch == run->command.epoch
                   ? GO_ON
                   : command_fail(ERR_REFUSED, "it does not stream from the primary");
    case 2:
        if (!upstream->up || upstream->paused || upstream->deaf) {
            return command_fail(ERR_UNREACHABLE, "its upstream does not answer");
        }
        (void)stamp_parse(upstream->loaded.stamp, &stamp);
        if (!upstream->in_recovery || step_identify(upstream) != GO_ON || stamp.epoch != run->command.epoch ||
            record_find(record, stamp.node) != run->command.upstream ||
            !record_trusts_stamp(record, stamp.rule_number, record->timeline)) {
            return command_fail(ERR_REFUSED, "its upstream is not a verified standby");
        }
        upstream->cascade_slots |= (uint8_t)NODE_BIT(run->server);
        return GO_ON;
    case 3:
        file->upstream = (uint8_t)run->command.upstream;
        file->has_slot = true;
        file->name = (struct label){.server = NOWHERE, .epoch = run->command.epoch};
        (void)cascade_name_format(record, run->server, run->command.epoch, file->name.text,
                                  sizeof file->name.text);
        return GO_ON;
    case 4: return postgres_can_store(world, server) && postgres_reload(server) ? GO_ON : LOOK_AGAIN;
    default: return postgres_receives(server, run->command.upstream) ? ERR_OK : LOOK_AGAIN;
    }
}

/* In its first steps. GO_ON: it holds what the record says, and no more. */
int step_freeze_again(struct world *world, struct run *run, struct server *server)
{
    int next = step_freeze(world, run, server, run->step);
    bool is_as_frozen = lsn_of(server->replayed) == run->record->nodes[run->server].frozen.lsn;
    return next == GO_ON && run->step == FREEZE_STEPS && !is_as_frozen ? ERR_OK : next;
}

/* R5: it fetches what the most advanced standby has more, from where it was frozen. If it has fetched something since,
 * it only says how far it is. */
int step_forward(struct world *world, struct run *run, struct server *server)
{
    if (run->step <= FREEZE_STEPS) {
        return step_freeze_again(world, run, server);
    }
    const uint64_t first_rule = record_first_rule(run->record, run->command.position.timeline);
    switch (run->step - FREEZE_STEPS) {
    case 1:
        run->stamp = first_rule > run->stamp ? first_rule : run->stamp;
        return step_write_stamp(world, run, server);
    case 2: rules_check_forward(world, run); return step_write_following(world, run, server, 0, false);
    case 3: return step_reload(world, run, server);
    case 4: return lsn_of(server->replayed) < run->command.position.lsn ? LOOK_AGAIN : GO_ON;
    default: return step_freeze(world, run, server, run->step - FREEZE_STEPS - 4);
    }
}
