/* A restore of the whole cluster (R17), as the leader's reconciler and an agent carry it out, and what must hold after
 * it. The copy keeps the system identifier.
 *
 *     copy beside a server ─► pause ─► stop the primary, swap the files ─► request ─► the core's affair
 *                               └──────────────┴─► cancel: re-clone that server, resume */
#include "tests/sim/world.h"

bool restore_begin(struct world *world, unsigned at, unsigned quarters)
{
    struct restore *restore = &world->restore;
    const struct files *source = &world->servers[record_acting_primary(&world->truth) % SERVERS_MAX].disk;
    if (restore->phase != RESTORE_NONE || !world->truth.adopted || operator_lets_go(world) ||
        source->identifier != SYSTEM_IDENTIFIER || source->history.n >= PARTS_MAX / 2) {
        return false;
    }
    struct files *copy = &restore->copy;
    *copy = *source;
    copy->len = postgres_whole(copy, 1 + (copy->flushed - 1) * quarters / 4);
    while (copy->history.n > 1 && copy->history.parts[copy->history.n - 1].begin >= copy->len) {
        copy->history.n--;
    }
    copy->standby_file = copy->unchecked = copy->old_copy = copy->put_back = false;
    copy->era = ++world->last_pid;
    restore->server = (uint8_t)at;
    restore->phase = RESTORE_PAUSING;
    (void)operator_pause(world);
    return true;
}

bool restore_bars(const struct world *world, enum request_kind kind)
{
    const bool would_undo =
        kind == REQUEST_PAUSE || kind == REQUEST_RESUME || kind == REQUEST_FORGET || kind == REQUEST_APPLY;
    return would_undo && world->restore.phase != RESTORE_NONE;
}

bool restore_is_unrecorded(const struct world *world, unsigned at)
{
    return world->restore.phase >= RESTORE_SWAPPED && world->servers[at].disk.era == world->restore.copy.era;
}

/* Their timeline is not on record, and their stamp is current. Nothing tells it from a timeline of the same number that an
 * operator gives the primary, which is outside the promise (docs/internals/protocol.md). */
bool restore_has_left_files(const struct world *world)
{
    bool is_found = false;
    for (const struct server *it = world->servers; it < world->servers + world->options.servers; it++) {
        is_found |= it->disk.era > world->era || it->backup.era > world->era || it->suspect.era > world->era;
    }
    return is_found;
}

/* The same holds for a candidate's timeline of that number, once an operator has given the restore up. */
static bool is_namesake(const struct world *world, const struct files *files)
{
    const struct record *record = &world->truth;
    const struct files *primary = &world->servers[record_acting_primary(record) % SERVERS_MAX].disk;
    const uint32_t timeline = files->history.parts[(files->history.n - 1) % PARTS_MAX].timeline;
    return files->era > primary->era && record_timeline(record, timeline) != NULL &&
           files->file.stamp_rule >= record_first_rule(record, timeline);
}

void restore_discard_namesakes(struct world *world)
{
    for (struct server *it = world->servers; it < world->servers + world->options.servers; it++) {
        if (is_namesake(world, &it->suspect)) {
            it->suspect.identifier = 0;
        }
        if (is_namesake(world, &it->backup)) {
            it->backup.len = 0;
        }
    }
}

/* Is the cluster paused, and is nothing under way that operators have asked for before? */
static bool stays_paused(const struct world *world)
{
    bool stays = world->truth.paused && world->truth.pause_for_ms == 0 &&
                 !raft_is_pending(world, ENTRY_RESUME) && !raft_is_pending(world, ENTRY_SPEC);
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        const struct request *waiting = &world->controllers[c].core.waiting;
        stays &= waiting->id == 0 || !restore_bars(world, waiting->kind) ||
                 (waiting->kind == REQUEST_PAUSE && waiting->duration_ms == 0);
    }
    return stays;
}

static bool is_reached(const struct world *world, unsigned at)
{
    const unsigned leader = world->raft.leader;
    return leader != NOBODY && controller_is_alive(&world->controllers[leader]) &&
           !world->servers[at].paused && !world_is_gone(world, at) &&
           network_open(world, leader, HOST_OF(at));
}

/* Its number is above those of the copy and of the primary as that is now. A lost candidate may have the same. */
static void promote_copy(struct world *world, const struct files *primary)
{
    struct files *copy = &world->restore.copy;
    uint32_t known = copy->history.parts[copy->history.n - 1].timeline;
    known = copy->newest_timeline > known ? copy->newest_timeline : known;
    known = primary->newest_timeline > known ? primary->newest_timeline : known;
    copy->checkpoint_timeline = copy->newest_timeline = known + 1;
    copy->newest_begin = copy->len;
    copy->history.parts[copy->history.n++] = (struct part){known + 1, copy->len};
    copy->wal[copy->len++] = (piece)(RECORD_END | ++world->last_piece);
    copy->flushed = copy->len;
}

static bool swap_files(struct world *world)
{
    struct restore *restore = &world->restore;
    const struct record *record = &world->truth;
    const unsigned at = restore->server, primary = record_acting_primary(record);
    if (!is_reached(world, at) || world->servers[at].storage != STORAGE_GOOD ||
        command_is_on_host(world, at, NULL)) {
        return false;
    }
    if (is_reached(world, primary)) {
        (void)postgres_stop(world, primary);
    }
    promote_copy(world, &world->servers[primary].disk);
    struct settings_file *file = &restore->copy.file;
    *file = (struct settings_file){.list = LIST_FENCED,
                                   .read_only = true,
                                   .upstream = NOBODY,
                                   .name = {.server = (uint8_t)at},
                                   .stamp_epoch = record->epoch,
                                   .stamp_rule = record->rule_number};
    (void)stamp_format("sim", record, at, record->epoch, record->rule_number, file->stamp,
                       sizeof file->stamp);
    files_swap(world, at, &restore->copy);
    world->servers[at].stopped = false;
    (void)postgres_start(world, at);
    world->lacks_copy = true;
    restore->epoch = record->epoch;
    restore->phase = RESTORE_SWAPPED;
    return true;
}

static bool is_waiting(const struct world *world, enum request_kind kind)
{
    bool is_found = false;
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        const struct request *waiting = &world->controllers[c].core.waiting;
        is_found |= waiting->id != 0 && waiting->kind == kind;
    }
    return is_found;
}

static bool resume(struct world *world)
{
    struct restore *restore = &world->restore;
    const bool has_copy = world->servers[restore->server].disk.era == restore->copy.era;
    if (has_copy && world->truth.nodes[restore->server].duty != DUTY_RECLONE) {
        return operator_ask(world, REQUEST_RECLONE, restore->server, false);
    }
    if (world->truth.paused || raft_is_pending(world, ENTRY_PAUSE) || is_waiting(world, REQUEST_PAUSE)) {
        (void)(!world->servers[world->truth.primary].stopped && postgres_start(world, world->truth.primary));
        restore->phase = RESTORE_NONE; /* It bars only operators. */
        (void)operator_ask(world, REQUEST_RESUME, NOBODY, false);
        restore->phase = RESTORE_CANCELLED;
        return true;
    }
    restore->phase = RESTORE_NONE;
    return true;
}

bool restore_go_on(struct world *world)
{
    struct restore *restore = &world->restore;
    switch (restore->phase) {
    case RESTORE_PAUSING:
        if (!operator_has(world, restore->server)) {
            return restore_cancel(world);
        }
        return stays_paused(world) ? swap_files(world) : operator_pause(world);
    case RESTORE_SWAPPED: return operator_restore(world, restore->server);
    case RESTORE_CANCELLED: return resume(world);
    case RESTORE_NONE: break;
    }
    return false;
}

/* After the swap only with a settled primary that has kept its files, and only before the request. */
bool restore_cancel(struct world *world)
{
    struct restore *restore = &world->restore;
    const bool may = restore->phase == RESTORE_SWAPPED && !record_is_unsettled(&world->truth) &&
                     restore->server != world->truth.primary && !raft_is_pending(world, ENTRY_BEGIN) &&
                     !is_waiting(world, REQUEST_FAILOVER);
    if (!may && restore->phase != RESTORE_PAUSING) {
        return false;
    }
    restore->phase = RESTORE_CANCELLED;
    return true;
}

void restore_check_entry(struct world *world, const struct entry *entry)
{
    const struct recovery *recovery = &world->truth.recovery;
    if ((entry->kind == ENTRY_BEGIN || entry->kind == ENTRY_AGAIN) && entry->recovery.restores) {
        if (world->restore.phase != RESTORE_SWAPPED || world->restore.epoch + 1 != world->truth.epoch) {
            check_failed(world, "R17: a restore is recorded that was not prepared in the epoch before");
        }
        world->era = world->restore.copy.era;
        world->era_epoch = world->truth.epoch;
        world->restore.phase = RESTORE_NONE;
        world->lacks_copy = false;
    }
    if (entry->kind != ENTRY_PROMOTING || world->era_epoch == 0) {
        return;
    }
    const uint32_t era = world->servers[recovery->candidate].disk.era;
    if (recovery->accept_loss && !recovery->restores) {
        world->era = era; /* An operator may return to the old data. */
    } else if (era != world->era) {
        check_failed(world, "R17: pg%u has the data from before a restore, and is promoted",
                     recovery->candidate + 1);
    }
}

void restore_check_follow(struct world *world, const struct run *run)
{
    if (world->era_epoch != 0 && run->command.epoch >= world->era_epoch &&
        !restore_is_unrecorded(world, run->command.upstream) &&
        world->servers[run->server].disk.era != world->servers[run->command.upstream].disk.era) {
        check_failed(world, "R17: pg%u has the data from before a restore, and is given a name",
                     run->server + 1);
    }
}
