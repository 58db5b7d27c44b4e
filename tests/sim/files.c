#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/world.h"

/* Data directories: how hooks put them right, and what people do to them by hand. */

/* Everything but the configuration, as pg_basebackup copies it from a server that goes on. */
static void copy_data(struct files *to, const struct server *from)
{
    (void)memcpy(to, &from->disk, offsetof(struct files, file));
    to->len = to->flushed = postgres_whole(&from->disk, from->disk.flushed);
    to->standby_file = true;
    to->unchecked = to->old_copy = false;
}

static void put_in_place(struct world *world, unsigned at, const struct files *files, size_t size)
{
    struct server *server = &world->servers[at];
    (void)postgres_stop(world, at);
    (void)memcpy(&server->disk, files, size);
    server->replaced = ++world->last_pid;
    server->replayed = server->disk.len;
    server->slots = server->used_slots = server->cascade_slots = 0;
    (void)memset(server->holds, 0, sizeof server->holds);
    server->fenced = 0;
}

void files_swap(struct world *world, unsigned at, const struct files *files)
{
    put_in_place(world, at, files, sizeof *files);
}

/* --- Hooks. */

void files_clone(struct world *world, unsigned at, unsigned from)
{
    copy_data(&world->servers[at].clone, &world->servers[from]);
}

void files_replace(struct world *world, unsigned at)
{
    put_in_place(world, at, &world->servers[at].clone, offsetof(struct files, file));
}

/* Was it a primary that has not all of what it sent, up to @end? Then it is an old copy that went on alone. No two pieces
 * are the same, as no two pages are. */
static bool has_other_wal(const struct files *disk, const struct files *source, unsigned end)
{
    return !disk->standby_file && end > 0 && (disk->len < end || disk->wal[end - 1] != source->wal[end - 1]);
}

/* Where two logs part, by their histories (pg_rewind.c, findCommonAncestorTimeline()). */
static unsigned find_fork(const struct files *a, const struct files *b)
{
    unsigned i = 1;
    while (i < a->history.n && i < b->history.n &&
           memcmp(&a->history.parts[i], &b->history.parts[i], sizeof(struct part)) == 0) {
        i++;
    }
    unsigned a_end = i < a->history.n ? a->history.parts[i].begin : a->len;
    unsigned b_end = i < b->history.n ? b->history.parts[i].begin : b->len;
    return postgres_whole(a, a_end < b_end ? a_end : b_end);
}

/* What the hook makes of them. Histories are compared by their numbers: on the timeline of @source there seems nothing to do,
 * which is right for a standby that did not go further. */
enum repair { REPAIR_NONE, REPAIR_REWIND, REPAIR_CLONE };

static enum repair find_repair(const struct files *files, const struct server *source)
{
    unsigned end;
    if (!postgres_leads_on(source, files, &end)) {
        const unsigned fork = find_fork(files, &source->disk);
        const bool shares_wal = fork == 0 || files->wal[fork - 1] == source->disk.wal[fork - 1];
        return shares_wal ? REPAIR_REWIND : REPAIR_CLONE;
    }
    bool is_hopeless = end == UINT32_MAX ? !files->standby_file || files->len > source->disk.len
                                         : has_other_wal(files, &source->disk, end);
    return is_hopeless ? REPAIR_CLONE : postgres_whole(files, files->len) > end ? REPAIR_REWIND : REPAIR_NONE;
}

bool files_stay_diverged(const struct files *files, const struct server *source)
{
    enum repair repair = find_repair(files, source);
    unsigned kept =
        repair == REPAIR_NONE ? postgres_whole(files, files->len) : find_fork(files, &source->disk);
    return repair != REPAIR_CLONE && memcmp(files->wal, source->disk.wal, kept * sizeof(piece)) != 0;
}

int files_rewind(struct world *world, unsigned at, unsigned from)
{
    struct server *server = &world->servers[at];
    const struct server *source = &world->servers[from];
    enum repair repair = find_repair(&server->disk, source);
    if (repair == REPAIR_CLONE) {
        return ERR_REFUSED;
    }
    if (repair == REPAIR_REWIND) {
        if (source->disk.checkpoint_timeline != postgres_timeline(source)) {
            return ERR_REJECTED; /* It would find nothing to do. */
        }
        files_clone(world, at, from); /* Of what follows the fork. */
        (void)memcpy(server->clone.wal, server->disk.wal,
                     find_fork(&server->disk, &source->disk) * sizeof(piece));
        files_replace(world, at);
    }
    server->disk.standby_file = true;
    server->disk.unchecked = server->disk.old_copy = false;
    return ERR_OK;
}

/* --- People. Who replaces the files of a server that commits rest on has thrown away a copy of them (R2). */

/* Nobody can put back the primary's files, or undo a freeze, without losing commits (R2). Where a hook is at work,
 * people keep their hands off. */
static bool may_lose(const struct world *world, unsigned at)
{
    return world->truth.adopted && !record_is_recovering(&world->truth) && at != world->truth.primary &&
           world->restore.phase == RESTORE_NONE && world->truth.nodes[at].duty != DUTY_RECLONE &&
           !world->servers[at].paused && !command_is_on_host(world, at, NULL);
}

/* Nobody puts back what was taken from a server that needed a clone (docs/operations.md). */
bool files_back_up(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if (server->paused || server->backup.len == server->disk.len ||
        world->truth.nodes[at].duty == DUTY_RECLONE) {
        return false;
    }
    server->backup = server->disk;
    server->backup.len = server->backup.flushed = postgres_whole(&server->disk, server->disk.flushed);
    return true;
}

bool files_have_diverged(const struct files *files, const struct files *from)
{
    unsigned len = postgres_whole(files, files->len);
    return len > from->len || memcmp(files->wal, from->wal, len * sizeof files->wal[0]) != 0;
}

/* Outside the promise (docs/internals/protocol.md): they have diverged from the primary, its history files do not show that, and they
 * have no place in their stamp. Only the record tells them from good files. */
static bool need_the_record(const struct world *world, const struct files *files)
{
    const struct server *primary = &world->servers[world->truth.primary % SERVERS_MAX];
    unsigned end;
    if (!world->truth.adopted || files->file.stamp_rule != 0 || !files_have_diverged(files, &primary->disk)) {
        return false;
    }
    return (postgres_leads_on(primary, files, &end) && postgres_whole(files, files->len) <= end) ||
           files_stay_diverged(files, primary);
}

void files_discard_backups(struct world *world)
{
    for (struct server *server = world->servers; server < world->servers + world->options.servers; server++) {
        server->suspect.identifier =
            need_the_record(world, &server->suspect) ? 0 : server->suspect.identifier;
        server->backup.len = need_the_record(world, &server->backup) ? 0 : server->backup.len;
    }
}

/* From before it was frozen, its settings would lead it back to a former primary, which nobody has repaired yet. */
static bool undoes_freeze(const struct world *world, const struct files *backup)
{
    return backup->file.upstream < SERVERS_MAX && world->truth.nodes[backup->file.upstream].duty != DUTY_NONE;
}

static bool is_being_copied(const struct world *world, unsigned at)
{
    bool is_source = false;
    for (const struct run *run = world->runs; run < world->runs + world->runs_end; run++) {
        is_source |= run->used && run->command.kind == COMMAND_REJOIN && run->command.upstream == at;
    }
    return is_source;
}

/* An old copy of a primary is put back only where the controllers can find it out (docs/internals/verification.md). */
bool files_restore(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if ((world->options.hands & 1) == 0 || !may_lose(world, at) || server->backup.len == 0 ||
        undoes_freeze(world, &server->backup) ||
        (operator_lets_go(world) && need_the_record(world, &server->backup)) ||
        (!server->backup.standby_file && (operator_lets_go(world) || is_being_copied(world, at)))) {
        return false;
    }
    put_in_place(world, at, &server->backup, sizeof server->backup);
    server->disk.old_copy = !server->disk.standby_file;
    server->disk.put_back = true;
    /* Outside the promise (docs/internals/protocol.md), until it is the primary again. */
    server->given_up = server->disk.old_copy && at != record_acting_primary(&world->truth);
    if (world->lists[server->disk.file.list].acks == 0) { /* As if they had emptied it. */
        server->disk.file.list = LIST_BY_HAND;
    }
    client_lose(world, at);
    return true;
}

/* Not from a server that needs a clone itself, or an old copy of a primary: nobody could tell what came from there
 * (docs/operations.md). */
bool files_rebuild(struct world *world, unsigned at, unsigned from)
{
    const struct server *source = &world->servers[from];
    if ((world->options.hands & 2) == 0 || !may_lose(world, at) || at == from || source->disk.old_copy ||
        world->truth.nodes[from].duty == DUTY_RECLONE || !source->up || source->paused || source->deaf ||
        !network_open(world, HOST_OF(at), HOST_OF(from))) {
        return false;
    }
    files_clone_by_hand(world, at, from);
    return true;
}

void files_clone_by_hand(struct world *world, unsigned at, unsigned from)
{
    struct server *server = &world->servers[at];
    const struct server *source = &world->servers[from];
    copy_data(&server->clone, source);
    server->clone.file = source->disk.file;
    server->clone.file.upstream = (uint8_t)from;
    server->clone.file.name = (struct label){.server = (uint8_t)at, .text = "walreceiver"};
    server->clone.file.has_slot = false;
    put_in_place(world, at, &server->clone, sizeof server->clone);
    client_lose(world, at);
}

/* initdb: whoever sets up the host takes it for a new one. */
bool files_create(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    unsigned needed = may_lose(world, at) ? 4 : 8;
    if ((world->options.hands & needed) == 0 || server->paused) {
        return false;
    }
    (void)postgres_stop(world, at);
    files_init(server, at, SYSTEM_IDENTIFIER + ++world->last_pid, ++world->last_piece);
    client_lose(world, at);
    return true;
}

void files_init(struct server *server, unsigned at, uint64_t identifier, piece first)
{
    struct files *disk = &server->disk;
    disk->identifier = identifier;
    server->was_foreign |= identifier != SYSTEM_IDENTIFIER;
    disk->wal[0] = (piece)(RECORD_END | first);
    disk->len = disk->flushed = server->replayed = 1;
    disk->history = (struct timeline_history){.n = 1, .parts = {{1, 0}}};
    disk->newest_timeline = disk->checkpoint_timeline = 1;
    disk->standby_file = disk->old_copy = false;
    disk->file = (struct settings_file){
        .list = LIST_EMPTY, .upstream = NOBODY, .name = {.server = (uint8_t)at}, .stamp = "none"};
    (void)snprintf(disk->file.name.text, sizeof disk->file.name.text, "pg%u", at + 1);
    server->slots = server->used_slots = server->cascade_slots = 0;
    (void)memset(server->holds, 0, sizeof server->holds);
    server->fenced = 0;
}
