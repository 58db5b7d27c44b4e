#include <string.h>

#include "tests/sim/world.h"

/* A model of PostgreSQL's replication: as much of it as a failover can trip over.
 *
 *     write ─► wal ─stream─► standby's wal ─replay─► its pages
 *      │                        │
 *      └─ waits ◄─release─ reply┘
 *
 * What is one atomic act in here is one in PostgreSQL too; everything that another process does later (a
 * walsender that reads its configuration, a checkpointer that is busy, a report in a socket's buffer) is a
 * move of its own. */

static bool is_alive(const struct server *server)
{
    return server->up && !server->paused;
}

unsigned postgres_whole(const struct files *files, unsigned len)
{
    while (len > 0 && (files->wal[len - 1] & RECORD_END) == 0) {
        len--;
    }
    return len;
}

static unsigned part_at(const struct timeline_history *history, unsigned len)
{
    unsigned i = history->n - 1;
    while (i > 0 && history->parts[i].begin >= len) {
        i--;
    }
    return i;
}

static const struct part *current_part(const struct server *server)
{
    const struct timeline_history *history = &server->disk.history;
    return &history->parts[server->in_recovery ? part_at(history, server->replayed) : history->n - 1];
}

uint32_t postgres_timeline(const struct server *server)
{
    return current_part(server)->timeline;
}

struct position postgres_position(const struct server *server)
{
    return (struct position){postgres_timeline(server),
                             lsn_of(server->in_recovery ? server->replayed : server->disk.len)};
}

static void write_wal(struct world *world, struct server *server, unsigned pieces)
{
    for (unsigned i = 0; i < pieces; i++) {
        server->disk.wal[server->disk.len++] = (piece)(world->last_piece + 1);
    }
    server->disk.wal[server->disk.len - 1] |= RECORD_END;
    server->replayed = server->disk.len;
    world->last_piece++;
}

static void append(struct world *world, struct server *server, unsigned pieces)
{
    write_wal(world, server, pieces);
    server->disk.flushed = server->disk.len;
}

/* What was received, or is left after a part was taken back. */
static void set_end(struct server *server, unsigned len)
{
    server->disk.len = server->disk.flushed = len;
}

/* --- Commits and those who wait for them. */

static void acknowledge(struct world *world, unsigned at, unsigned upto)
{
    struct server *server = &world->servers[at];
    unsigned kept = 0;
    for (unsigned i = 0; i < server->n_waiters; i++) {
        const struct waiter *waiter = &server->waiters[i];
        if (waiter->end > upto) {
            server->waiters[kept++] = *waiter;
        } else {
            client_told(world, at, waiter->end);
        }
    }
    server->n_waiters = kept;
}

/* How far the commits of @server are safe, as the walsender @by works it out from what all of them reported.
 */
static unsigned synced(const struct world *world, const struct server *server, const struct walsender *by)
{
    const struct list *list = &world->lists[by->list];
    unsigned flush[SENDERS] = {0}, priority[SENDERS] = {0}, n = 0;
    for (unsigned i = 0; i < SENDERS; i++) {
        const struct walsender *sender = &server->senders[i];
        if (sender->pid == 0 || sender->priority == 0 || sender->flush == 0) {
            continue;
        }
        /* FIRST: by priority. ANY: the furthest first, so that the last one counted has flushed least. */
        unsigned at = n++;
        while (at > 0 && (list->method == METHOD_FIRST ? priority[at - 1] > sender->priority
                                                       : flush[at - 1] < sender->flush)) {
            flush[at] = flush[at - 1];
            priority[at] = priority[at - 1];
            at--;
        }
        flush[at] = sender->flush;
        priority[at] = sender->priority;
    }
    if (list->acks == 0 || n < list->acks) {
        return 0;
    }
    unsigned least = flush[0];
    for (unsigned i = 1; i < list->acks; i++) {
        least = flush[i] < least ? flush[i] : least;
    }
    return least;
}

static unsigned priority_of(const struct list *list, struct label name)
{
    /* A release lists names without an epoch, as "pg2". "walreceiver" has none either, and is in no list. */
    bool is_ours = name.epoch != 0 || strncmp(name.text, "pg", 2) == 0;
    for (unsigned i = 0; is_ours && i < list->n; i++) {
        if (list->names[i].server == name.server && list->names[i].epoch == name.epoch) {
            return list->method == METHOD_FIRST ? i + 1 : 1;
        }
    }
    return 0;
}

bool postgres_can_store(const struct world *world, const struct server *server)
{
    return server->storage == STORAGE_GOOD ||
           (server->storage == STORAGE_SLOW && world->now_ms % (4 * (uint64_t)TICK_MS) == 0);
}

static bool can_write(const struct world *world, const struct server *server, unsigned pieces)
{
    return is_alive(server) && !server->in_recovery && postgres_can_store(world, server) &&
           server->disk.len + pieces <= WAL_MAX - 64;
}

bool postgres_commit(struct world *world, unsigned at, unsigned pieces)
{
    struct server *server = &world->servers[at];
    if (!can_write(world, server, pieces) || server->n_waiters == WAITERS) {
        return false;
    }
    append(world, server, pieces);
    if (world->lists[server->list].acks > 0 && server->disk.len > server->released) {
        server->waiters[server->n_waiters++] = (struct waiter){.end = server->disk.len};
    } else {
        client_told(world, at, server->disk.len);
    }
    return true;
}

bool postgres_scribble(struct world *world, unsigned at, unsigned pieces)
{
    struct server *server = &world->servers[at];
    if (server->disk.len > WAL_MAX / 2 ||
        !can_write(world, server, pieces)) { /* Room for what has to be written. */
        return false;
    }
    write_wal(world, server, pieces);
    return true;
}

/* It is told that the transaction is committed, with a warning that no standby may have it. */
bool postgres_cancel(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if (!is_alive(server) || server->n_waiters == 0) {
        return false;
    }
    server->n_waiters--;
    (void)memmove(server->waiters, server->waiters + 1, server->n_waiters * sizeof server->waiters[0]);
    return true;
}

bool postgres_mark(struct world *world, unsigned at, unsigned *ret_end)
{
    struct server *server = &world->servers[at];
    if (!can_write(world, server, 1)) {
        return false;
    }
    append(world, server, 1);
    *ret_end = server->disk.len;
    return true;
}

/* --- Replication. */

static struct walsender *find_sender(struct server *server, uint32_t pid)
{
    for (unsigned i = 0; i < SENDERS; i++) {
        if (server->senders[i].pid == pid) {
            return &server->senders[i];
        }
    }
    return NULL;
}

const struct walsender *postgres_find_sender(const struct server *server, uint32_t standby, uint32_t epoch,
                                             bool has_slot)
{
    for (unsigned i = 0; i < SENDERS; i++) {
        const struct walsender *sender = &server->senders[i];
        if (sender->pid != 0 && sender->name.server == standby && sender->name.epoch == epoch &&
            (sender->has_slot || !has_slot)) {
            return sender;
        }
    }
    return NULL;
}

void postgres_dismiss(struct server *server, unsigned standby, uint32_t epoch)
{
    for (unsigned i = 0; i < SENDERS; i++) {
        struct walsender *sender = &server->senders[i];
        bool has_name = sender->name.server == standby && sender->name.epoch == epoch;
        sender->pid = has_name ? 0 : sender->pid;
    }
}

void postgres_admit(struct server *server, unsigned standby, uint32_t epoch)
{
    postgres_dismiss(server, standby, epoch);
    for (unsigned i = 0; i < SENDERS; i++) {
        struct walsender *sender = &server->senders[i];
        sender->pid = sender->standby == standby && sender->has_slot ? 0 : sender->pid;
    }
    server->slots |= (uint8_t)(1U << standby);
}

/* Without a slot it may have two walsenders for a while, and PostgreSQL counts both (R9). */
static bool may_attach(const struct server *upstream, unsigned at, bool cascades)
{
    const struct walsender *sender = upstream->senders;
    while (sender < upstream->senders + SENDERS &&
           (sender->pid == 0 || sender->standby != at || !sender->has_slot)) {
        sender++;
    }
    return ((cascades ? upstream->cascade_slots : upstream->slots) >> at & 1) != 0 &&
           sender == upstream->senders + SENDERS;
}

bool postgres_leads_on(const struct server *upstream, const struct files *standby, unsigned *ret_end)
{
    const struct timeline_history *history = &upstream->disk.history;
    uint32_t timeline = standby->history.parts[part_at(&standby->history, standby->len)].timeline;
    for (unsigned i = 0; i < history->n; i++) {
        if (history->parts[i].timeline == timeline) {
            *ret_end = i + 1 < history->n ? history->parts[i + 1].begin : UINT32_MAX;
            return true;
        }
    }
    return false;
}

bool postgres_waits_for_another(const struct server *upstream, const struct server *standby)
{
    const struct part *newest = current_part(upstream);
    const struct timeline_history *history = &standby->disk.history;
    uint32_t known = standby->disk.newest_timeline;
    bool is_there = history->parts[part_at(history, standby->disk.len)].timeline == newest->timeline;
    bool is_passed_over = known > history->parts[history->n - 1].timeline &&
                          standby->replayed <= standby->disk.newest_begin &&
                          newest->begin > standby->disk.newest_begin;
    for (unsigned i = 0; i < upstream->disk.history.n; i++) {
        is_passed_over &= upstream->disk.history.parts[i].timeline != known;
    }
    return newest->timeline < known || is_passed_over ||
           (newest->timeline == known && newest->begin != standby->disk.newest_begin && !is_there);
}

/* What an old copy of a primary sends rarely fits. Where it does, nobody would notice. But people may have made it the
 * primary, and from its promotion on others are copies of it. Nor would anybody notice where they have pointed a copy of a
 * standby at that one, and then put a backup from a lost timeline in its place. */
static bool leads_astray(const struct world *world, const struct server *server)
{
    const struct files *source = &world->servers[server->upstream].disk;
    bool is_copied =
        record_acting_primary(&world->truth) == server->upstream &&
        (world->truth.recovery.step != STEP_CHOSEN || world->truth.primary == server->upstream) &&
        server->replayed <= source->len &&
        memcmp(server->disk.wal, source->wal, server->replayed * sizeof source->wal[0]) == 0;
    bool is_swapped = strcmp(server->name.text, "walreceiver") == 0 && !server->disk.unchecked &&
                      source->standby_file && source->file.stamp_rule < server->disk.file.stamp_rule &&
                      command_is_on_another_timeline(&world->truth, source, source->file.stamp_rule);
    return (source->old_copy && !is_copied) || is_swapped;
}

/* The startup process starts a walreceiver when it has read all that is there. One that is past the fork is
 * let in too, and reports its own position, before it finds out. */
bool postgres_connect(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if (!is_alive(server) || !server->in_recovery || server->promoting || server->replay_paused ||
        server->storage == STORAGE_HUNG || server->deaf || server->upstream >= SERVERS_MAX ||
        server->receiver != 0 || server->loaded.impatient ||
        server->replayed != postgres_whole(&server->disk, server->disk.len)) {
        return false;
    }
    struct server *upstream = &world->servers[server->upstream];
    struct walsender *sender = find_sender(upstream, 0);
    const bool cascades = server->name.server == NOWHERE;
    unsigned end;
    if (!is_alive(upstream) || upstream->deaf || upstream->loaded.closed || /* Before PostgreSQL 15. */
        !network_open(world, HOST_OF(at), HOST_OF(server->upstream)) || sender == NULL ||
        (server->has_slot && !may_attach(upstream, at, cascades)) || held_keeps_out(upstream, at) ||
        upstream->disk.identifier != server->disk.identifier ||
        !postgres_leads_on(upstream, &server->disk, &end) || leads_astray(world, server)) {
        return false;
    }
    if (postgres_waits_for_another(upstream, server)) {
        return false;
    }
    if (world->were_hosts_restored && !upstream->in_recovery &&
        postgres_timeline(upstream) == postgres_timeline(server) &&
        files_have_diverged(&server->disk, &upstream->disk)) {
        check_failed(world, "R18: pg%u streams from pg%u, which has other WAL", at + 1, server->upstream + 1);
    }
    upstream->holds[at] = upstream->in_recovery ? SLOT_MISSING : SLOT_OPEN;
    set_end(server, server->replayed);
    if (current_part(upstream)->timeline > server->disk.newest_timeline) {
        server->disk.newest_timeline = current_part(upstream)->timeline;
        server->disk.newest_begin = current_part(upstream)->begin;
    }
    *sender = (struct walsender){.pid = ++world->last_pid,
                                 .standby = (uint8_t)at,
                                 .has_slot = server->has_slot,
                                 .name = server->name,
                                 .list = upstream->loaded.list,
                                 .priority = priority_of(&world->lists[upstream->loaded.list], server->name),
                                 .reply = server->replayed,
                                 .replied_ms = world->now_ms};
    server->receiver = sender->pid;
    server->has_received = true;
    server->receives_from = server->upstream;
    server->asked = server->disk.history.parts[part_at(&server->disk.history, server->disk.len)].timeline;
    server->waits = false;
    server->heard_ms = world->now_ms;
    upstream->used_slots = (uint8_t)(upstream->used_slots | (server->has_slot && !cascades ? 1U << at : 0));
    return true;
}

bool postgres_receives(const struct server *server, unsigned upstream)
{
    return server->receiver != 0 && !server->waits && server->receives_from == upstream;
}

/* Where the timeline that the receiver was asked for ends, and which one comes next; 0: none yet. */
static unsigned end_of_asked(const struct server *server, const struct server *upstream, uint32_t *ret_next)
{
    const struct timeline_history *history = &upstream->disk.history;
    for (unsigned i = 0; i + 1 < history->n; i++) {
        if (history->parts[i].timeline == server->asked) {
            *ret_next = history->parts[i + 1].timeline;
            return history->parts[i + 1].begin;
        }
    }
    *ret_next = 0;
    return UINT32_MAX;
}

/* Replay has come as far as the receiver, and asks it for the next timeline: over the connection that there is,
 * wherever its settings lead by now. Without any it leaves the receiver alone. */
static bool ask_for_next(struct world *world, struct server *server)
{
    const struct server *upstream = &world->servers[server->receives_from];
    uint32_t next;
    if (server->receiver == 0 || !server->waits || server->upstream == NOBODY) {
        return false;
    }
    (void)end_of_asked(server, upstream, &next);
    server->asked = next;
    server->waits = false;
    server->receiver = next == 0 ? 0 : server->receiver;
    return true;
}

/* Of timelines it knows already it keeps its own history, right or wrong (R10). */
static void learn_history(struct server *server, const struct timeline_history *upstream)
{
    struct timeline_history *own = &server->disk.history;
    for (unsigned i = 0; i < upstream->n && own->n < PARTS_MAX; i++) {
        const struct part *part = &upstream->parts[i];
        if (part->timeline > own->parts[own->n - 1].timeline && part->begin < server->disk.len) {
            own->parts[own->n++] = *part;
        }
    }
}

bool postgres_stream(struct world *world, unsigned at, unsigned pieces)
{
    struct server *server = &world->servers[at];
    if (!is_alive(server) || server->receiver == 0 || server->waits || !postgres_can_store(world, server)) {
        return false;
    }
    struct server *upstream = &world->servers[server->receives_from];
    struct walsender *sender = find_sender(upstream, server->receiver);
    unsigned end;
    if (!is_alive(upstream) || sender == NULL ||
        network_is_cut(world, HOST_OF(server->receives_from), HOST_OF(at)) ||
        !postgres_leads_on(upstream, &server->disk, &end)) {
        return false;
    }
    /* Past the end there may be the first pieces of a record that was never finished; more than that is a
     * fork. */
    unsigned from =
        server->disk.len <= end ? server->disk.len : postgres_whole(&server->disk, server->disk.len);
    if (from > end) {
        return false;
    }
    uint32_t next;
    unsigned asked_end = end_of_asked(server, upstream, &next);
    unsigned available = asked_end < upstream->disk.flushed ? asked_end : upstream->disk.flushed;
    if (from >= asked_end) {
        server->waits = true;
        return true;
    }
    if (from >= available) {
        /* It reports from time to time all the same, which matters when somebody waits. */
        bool matters = upstream->n_waiters > 0 && sender->reply == 0;
        sender->reply = matters ? server->disk.len : sender->reply;
        return matters;
    }
    unsigned missing = available - from;
    unsigned count = pieces < missing ? pieces : missing;
    (void)memcpy(server->disk.wal + from, upstream->disk.wal + from, count * sizeof server->disk.wal[0]);
    set_end(server, from + count);
    learn_history(server, &upstream->disk.history);
    server->heard_ms = world->now_ms;
    sender->reply = server->disk.len;
    return true;
}

static void take_report(struct world *world, unsigned at, struct walsender *sender, unsigned flush)
{
    struct server *server = &world->servers[at];
    sender->flush = flush;
    sender->reply = 0;
    if (!server->in_recovery && sender->priority > 0) {
        unsigned upto = synced(world, server, sender);
        server->released = upto > server->released ? upto : server->released;
        acknowledge(world, at, server->released);
    }
}

/* A standby's report arrives. It may have been on its way while the standby was detached. */
bool postgres_reply(struct world *world, unsigned at, unsigned standby)
{
    struct server *server = &world->servers[at];
    struct walsender *sender = server->senders;
    while (sender < server->senders + SENDERS &&
           (sender->pid == 0 || sender->standby != standby || sender->reply == 0)) {
        sender++;
    }
    if (!is_alive(server) || sender == server->senders + SENDERS ||
        network_is_cut(world, HOST_OF(standby), HOST_OF(at))) {
        return false;
    }
    take_report(world, at, sender, sender->reply);
    return true;
}

static struct walsender *find_impostor(struct server *server)
{
    struct walsender *sender = server->senders;
    while (sender < server->senders + SENDERS && (sender->pid == 0 || sender->standby != NOBODY)) {
        sender++;
    }
    return sender < server->senders + SENDERS ? sender : NULL;
}

bool postgres_pose(struct world *world, unsigned at, unsigned standby)
{
    struct server *server = &world->servers[at];
    const struct list *list = &world->lists[server->loaded.list];
    const struct label *name = list->names;
    struct walsender *sender = find_impostor(server);
    while (name < list->names + list->n && name->server != standby) {
        name++;
    }
    if (!is_alive(server) || server->in_recovery || server->deaf || name == list->names + list->n) {
        return false;
    }
    if (sender == NULL && (sender = find_sender(server, 0)) != NULL) {
        *sender = (struct walsender){.pid = ++world->last_pid, .standby = NOBODY};
    }
    if (sender != NULL) {
        sender->name = *name;
        sender->list = server->loaded.list;
        sender->priority = priority_of(list, *name);
        take_report(world, at, sender, server->disk.flushed);
        world->was_deceived = true;
    }
    return sender != NULL;
}

bool postgres_expel(struct server *server)
{
    struct walsender *sender = find_impostor(server);
    if (sender != NULL) {
        sender->pid = 0;
    }
    return sender != NULL;
}

bool postgres_is_deceived(const struct world *world, const struct server *server)
{
    bool is_deceived = false;
    for (unsigned i = 0; i < SENDERS; i++) {
        const struct walsender *sender = &server->senders[i];
        is_deceived |=
            sender->pid != 0 && (sender->standby == NOBODY || world->servers[sender->standby].disk.unchecked);
    }
    return is_deceived;
}

static bool is_linked(const struct world *world, const struct server *server, unsigned at)
{
    const struct server *upstream = &world->servers[server->receives_from];
    if (!upstream->up || !network_open(world, HOST_OF(at), HOST_OF(server->receives_from)) ||
        upstream->paused) {
        return false;
    }
    for (unsigned i = 0; i < SENDERS; i++) {
        if (upstream->senders[i].pid == server->receiver) {
            unsigned end;
            return postgres_leads_on(upstream, &server->disk, &end) &&
                   postgres_whole(&server->disk, server->disk.len) <= end;
        }
    }
    return false;
}

void postgres_ping(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if (is_alive(server) && server->receiver != 0 && !server->waits && is_linked(world, server, at)) {
        server->heard_ms = world->now_ms;
    }
}

uint64_t postgres_backlog_ms(const struct server *server)
{
    uint64_t ms = 0;
    for (unsigned i = server->replayed; server->replays_slowly && server->in_recovery && i < server->disk.len; i++) {
        ms += (server->disk.wal[i] & RECORD_END) != 0 ? SLOW_REPLAY_MS : 0;
    }
    return ms;
}

/* A receiver that hangs in a write answers no ping. */
static bool reaches_standby(const struct world *world, unsigned at, unsigned which)
{
    const struct server *standby = &world->servers[which];
    bool is_stuck = standby->storage == STORAGE_HUNG && standby->disk.len < world->servers[at].disk.flushed;
    return standby->up && !standby->paused && !is_stuck && network_open(world, HOST_OF(at), HOST_OF(which));
}

void postgres_hear_standbys(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    for (struct walsender *it = server->senders; is_alive(server) && it < server->senders + SENDERS; it++) {
        if (it->pid != 0 && (it->standby == NOBODY || (reaches_standby(world, at, it->standby) &&
                                                       world->servers[it->standby].receiver == it->pid))) {
            it->replied_ms = world->now_ms;
        }
    }
}

/* Does a silence leave its stream alone? */
static bool is_patient(const struct world *world, const struct server *standby, uint64_t since_ms)
{
    return postgres_backlog_ms(standby) > 0 && world->now_ms < since_ms + STREAM_TIMEOUT_MS;
}

/* One end of a connection finds out that the other is gone. */
bool postgres_lose_upstream(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if (!is_alive(server) || server->receiver == 0 || server->waits ||
        (is_linked(world, server, at) && !server->loaded.impatient)) {
        return false;
    }
    if (!server->loaded.impatient && is_patient(world, server, server->heard_ms) &&
        (world->servers[server->receives_from].paused ||
         !network_open(world, HOST_OF(at), HOST_OF(server->receives_from)))) {
        return false;
    }
    server->receiver = 0;
    return true;
}

bool postgres_lose_standby(struct world *world, unsigned at, unsigned which)
{
    struct server *server = &world->servers[at];
    const struct server *standby = &world->servers[which];
    bool reached = reaches_standby(world, at, which);
    for (unsigned i = 0; is_alive(server) && i < SENDERS; i++) {
        struct walsender *sender = &server->senders[i];
        if (sender->pid != 0 && sender->standby == which &&
            (reached ? standby->receiver != sender->pid : !is_patient(world, standby, sender->replied_ms))) {
            sender->pid = 0;
            return true;
        }
    }
    return false;
}

bool postgres_replay(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if (!is_alive(server) || !server->in_recovery || server->storage == STORAGE_HUNG ||
        (server->replay_paused && !server->promoting)) {
        return false;
    }
    unsigned whole = postgres_whole(&server->disk, server->disk.len);
    if (server->replayed < whole && server->replays_slowly && !server->promoting) {
        if (world->now_ms < server->replayed_ms + SLOW_REPLAY_MS) {
            return false;
        }
        (void)postgres_reread_upstream(world, at); /* Before each record. */
        while ((server->disk.wal[server->replayed++] & RECORD_END) == 0) {
        }
        server->replayed_ms = world->now_ms;
        return true;
    }
    if (server->replayed < whole) {
        server->replayed = whole;
        return true;
    }
    if (!server->promoting && ask_for_next(world, server)) {
        return true;
    }
    if (!server->promoting || server->held || server->deaf || !postgres_can_store(world, server) ||
        server->disk.len > WAL_MAX - 64) {
        return false;
    }
    /* The end of the local log is the switch point. It takes the next number that it knows to be free. */
    struct timeline_history *history = &server->disk.history;
    history->n = part_at(history, server->replayed) + 1;
    uint32_t newest = history->parts[history->n - 1].timeline;
    newest = newest > server->disk.newest_timeline ? newest : server->disk.newest_timeline;
    server->disk.newest_timeline = newest + 1;
    server->disk.newest_begin = server->replayed;
    history->parts[history->n++] = (struct part){newest + 1, server->replayed};
    set_end(server, server->replayed);
    append(world, server, 1); /* The end-of-recovery record. */
    server->in_recovery = server->promoting = server->disk.standby_file = server->replay_paused = false;
    server->receiver = 0;
    return true;
}

/* --- Configuration. */

bool postgres_reload(struct server *server)
{
    if (!server->deaf) {
        server->loaded = server->disk.file;
    }
    return !server->deaf;
}

/* Each process reads the configuration when it gets to it. A startup process whose replay is paused does not,
 * and the standby goes on acknowledging (R3). */
bool postgres_reread_upstream(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    const struct settings_file *loaded = &server->loaded;
    if (!is_alive(server) || !server->in_recovery || server->replay_paused ||
        (server->upstream == loaded->upstream && server->name.epoch == loaded->name.epoch &&
         server->has_slot == loaded->has_slot)) {
        return false;
    }
    server->upstream = loaded->upstream;
    server->name = loaded->name;
    server->has_slot = loaded->has_slot;
    server->receiver = server->waits ? server->receiver : 0;
    return true;
}

/* The checkpointer decides whether commits wait at all. */
bool postgres_reread_flag(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if (!is_alive(server) || server->list == server->loaded.list) {
        return false;
    }
    server->list = server->loaded.list;
    if (world->lists[server->list].acks == 0) {
        acknowledge(world, at, UINT32_MAX); /* An emptied list lets everybody go, as if all were well. */
    }
    return true;
}

bool postgres_checkpoint(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if (!is_alive(server) || !postgres_can_store(world, server)) {
        return false;
    }
    bool matters = postgres_reread_flag(world, at) || server->disk.flushed != server->disk.len ||
                   server->disk.checkpoint_timeline != postgres_timeline(server);
    server->disk.flushed = server->disk.len;
    server->disk.checkpoint_timeline = postgres_timeline(server);
    return matters;
}

bool postgres_reread_list(struct world *world, unsigned at, unsigned standby)
{
    struct server *server = &world->servers[at];
    for (unsigned i = 0; is_alive(server) && i < SENDERS; i++) {
        struct walsender *sender = &server->senders[i];
        bool is_it =
            sender->standby == standby || (sender->standby == NOBODY && sender->name.server == standby);
        if (sender->pid != 0 && is_it && sender->list != server->loaded.list) {
            sender->list = server->loaded.list;
            sender->priority = priority_of(&world->lists[sender->list], sender->name);
            return true;
        }
    }
    return false;
}

/* --- Processes. */

bool postgres_can_start(const struct server *server)
{
    return !server->up && !server->paused && server->storage != STORAGE_FULL &&
           server->storage != STORAGE_FAILING;
}

bool postgres_start(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if (!postgres_can_start(server) || world_is_gone(world, at)) {
        return false;
    }
    held_start(world, server);
    server->life = ++world->last_pid;
    server->up = true;
    server->in_recovery = server->disk.standby_file;
    server->promoting = server->replay_paused = server->deaf = server->crowded = server->has_received = false;
    (void)postgres_reload(server);
    server->list = server->disk.file.list;
    server->upstream = server->disk.file.upstream;
    server->name = server->disk.file.name;
    server->has_slot = server->disk.file.has_slot;
    server->disk.flushed = server->disk.len; /* SyncDataDirectory() in StartupXLOG() */
    if (server->in_recovery) { /* It begins at its last restart point, and shows an older position until it is
                                  done. */
        server->replayed = postgres_whole(&server->disk, server->replayed & ~7U);
    } else { /* Crash recovery ends with a checkpoint: another record that nobody else has. */
        set_end(server, postgres_whole(&server->disk, server->disk.len));
        if (server->disk.len < WAL_MAX - 64) {
            append(world, server, 1);
        }
        server->disk.checkpoint_timeline = postgres_timeline(server);
    }
    return true;
}

/* Commits that waited are there after a restart, but nobody was told so. */
bool postgres_stop(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if (!server->up) {
        return false;
    }
    server->up = false;
    server->given_up = server->given_up && server->disk.old_copy;
    server->receiver = server->session = 0;
    server->released = server->n_waiters = 0;
    (void)memset(server->senders, 0, sizeof server->senders);
    return true;
}

/* What was written and never flushed is gone, and something else takes its place. */
bool postgres_cut_power(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if (!postgres_stop(world, at) && server->disk.len == server->disk.flushed) {
        return false;
    }
    server->paused = false;
    set_end(server, server->disk.flushed);
    server->replayed = server->disk.len < server->replayed ? server->disk.len : server->replayed;
    return true;
}
