#include <string.h>

#include "tests/sim/world.h"

/* Raft as it ships, below the cores of a world with `engines`: raftlog/consensus.c on libraft's raft_step(), and the bytes of
 * its log file. This file does for it what raftlog/raftlog.c does in the daemon.
 *
 *     core ─propose─► engine ─┬─► disk ─sync─► engine                  a cut of the power tears the write
 *                             └─► link ─deliver─► another engine       a cut holds the letters, until it heals or they are dropped
 *
 * What the first engine applies is committed (raft.c), and every other one has to apply the same. An entry travels as its number
 * among those proposed, and a snapshot is the number of entries in it: that their JSON says it all is for test_schema. */

enum {
    ELECTION_TIMEOUT_MS = 500, /* As in the daemon. */
    HEARTBEAT_MS = 100,
    SNAPSHOT_ENTRIES = 16, /* Few, so that a schedule has several snapshots, and followers that need one. */
    TRAILING_ENTRIES = 4,
    ENTRY_WORDS = 12, /* Long enough for one in seven to lie in two sectors. */
};

static unsigned place_of(const struct engine *engine)
{
    return (unsigned)(engine - engine->world->engines);
}

/* --- What an engine asks of its host. */

static uint64_t host_now(void *data)
{
    const struct engine *engine = data;
    return engine->world->now_ms;
}

static bool host_vote(void *data, const struct vote *vote)
{
    struct engine *engine = data;
    engine->disk.vote = *vote;
    return true;
}

static void host_write(void *data, const struct buffer *records, bool replace, const struct ticket *ticket)
{
    struct engine *engine = data;
    (void)raft_disk_queue(&engine->disk, records, replace, ticket);
}

static void host_send(void *data, uint32_t to, const struct buffer *message)
{
    struct engine *engine = data;
    struct link *link = &engine->links[to - 1];
    if (engine->world->controllers[to - 1].up && link->n < LETTERS_MAX) {
        struct buffer *letter = &link->letters[(link->first + link->n++) % LETTERS_MAX];
        letter->length = 0;
        buffer_add(letter, message->bytes, message->length);
    }
}

static void host_apply(void *data, uint64_t index, const struct history_entry *entry)
{
    struct engine *engine = data;
    struct world *world = engine->world;
    unsigned at = place_of(engine), applied = world->controllers[at].applied;
    uint32_t number;
    if (entry->type != HISTORY_COMMAND) {
        return;
    }
    (void)memcpy(&number, entry->bytes, sizeof number);
    if (applied == world->raft.committed) {
        raft_commit_proposed(world, number);
    } else if (world->raft.log[applied] != &world->raft.proposed[number]) {
        check_failed(world, "R1: c%u applies another entry at index %llu than the one that was committed",
                     at + 1, (unsigned long long)index);
    }
    raft_apply_next(world, at);
}

static void *host_snapshot(void *data, size_t *ret_length)
{
    const struct engine *engine = data;
    const unsigned *applied = &engine->world->controllers[place_of(engine)].applied;
    *ret_length = sizeof *applied;
    return allocate_copy(applied, sizeof *applied);
}

static void host_restore(void *data, uint64_t index, const void *bytes, size_t length)
{
    const struct engine *engine = data;
    unsigned applied;
    (void)index;
    (void)length;
    (void)memcpy(&applied, bytes, sizeof applied);
    raft_restore(engine->world, place_of(engine), applied);
}

static void host_failed(void *data, const char *why)
{
    const struct engine *engine = data;
    check_failed(engine->world, "R1: the log of c%u cannot be continued: %s", place_of(engine) + 1, why);
}

/* After whatever has entered the engine its core hears whether it leads. Always true, for `return`. */
static bool tell_role(struct world *world, unsigned at)
{
    struct raft *raft = &world->raft;
    const struct core *core = &world->controllers[at].core;
    struct consensus_state now;
    consensus_state(world->engines[at].consensus, &now);
    if (now.leader && now.term == raft->term && raft->leader != at) {
        check_failed(world, "R1: c%u and c%u lead in one term", at + 1, raft->leader + 1);
    }
    if (now.leader && now.term > raft->term) {
        raft->leader = (uint8_t)at;
        raft->term = now.term;
    }
    if (core->leads && !now.leader) {
        executor_let_go(world, at, true);
    }
    if (core->leads != now.leader) {
        trace(world, "   c%u %s in term %llu", at + 1, now.leader ? "leads" : "follows",
              (unsigned long long)now.term);
        controller_step(
            world, at,
            &(struct event){.kind = EVENT_ROLE, .leads = now.leader, .term = now.term, .controller = at + 1});
    }
    if (!now.leader && world->controllers[at].proposal != 0) {
        raft_end_proposal(world, at, ERR_UNKNOWN);
    }
    return true;
}

/* --- Its controller's life. */

static bool is_running(const struct world *world, unsigned at)
{
    return world->engines[at].consensus != NULL && !world->controllers[at].paused;
}

void engine_init(struct world *world, unsigned at)
{
    struct engine *engine = &world->engines[at];
    engine_stop(world, at);
    raft_disk_release(&engine->disk);
    engine->world = world;
    if (world->options.engines != 0) {
        raft_disk_init(&engine->disk, at + 1, CONTROLLERS);
    }
}

void engine_start(struct world *world, unsigned at)
{
    struct engine *engine = &world->engines[at];
    const struct consensus_host host = {engine,     host_now,      host_vote,    host_write, host_send,
                                        host_apply, host_snapshot, host_restore, host_failed};
    const struct consensus_options options = {.election_timeout_ms = ELECTION_TIMEOUT_MS,
                                              .heartbeat_ms = HEARTBEAT_MS,
                                              .seed = (world->controllers[at].starts * CONTROLLERS + at) *
                                                      2654435761U,
                                              .snapshot_entries = SNAPSHOT_ENTRIES,
                                              .trailing_entries = TRAILING_ENTRIES};
    struct history history = {0};
    struct error err = {0};
    bool was_torn;
    raft_restore(world, at, 0);
    if (raft_disk_load(&engine->disk, &history, &was_torn, &err) != ERR_OK) {
        host_failed(engine, err.message);
        history_release(&history);
        return;
    }
    world->marks.torn_logs += was_torn;
    consensus_new(&options, &host, &engine->disk.vote, &history, &engine->consensus);
}

void engine_stop(struct world *world, unsigned at)
{
    struct engine *engine = &world->engines[at];
    if (engine->consensus != NULL) {
        consensus_free(engine->consensus);
        engine->consensus = NULL;
    }
    raft_disk_cut_power(&engine->disk, 0);
    for (unsigned from = 0; from < CONTROLLERS; from++) {
        (void)engine_drop(world, from, at);
    }
}

void engine_submit(struct world *world, unsigned at, uint32_t number)
{
    uint32_t words[ENTRY_WORDS];
    uint64_t index, term;
    (void)memset(words, 0xff, sizeof words); /* What does not arrive reads as zero. */
    words[0] = number;
    if (consensus_submit(world->engines[at].consensus, HISTORY_COMMAND, words, sizeof words, &index, &term) !=
        ERR_OK) {
        world->controllers[at].is_refused = true;
    }
}

void engine_tick(struct world *world, unsigned at)
{
    if (!is_running(world, at)) {
        return;
    }
    if (world->controllers[at].proposal != 0 && world->controllers[at].is_refused) {
        raft_end_proposal(world, at, ERR_NOT_LEADER);
    }
    consensus_tick(world->engines[at].consensus);
    (void)tell_role(world, at);
}

/* --- Moves. */

bool engine_deliver(struct world *world, unsigned from, unsigned to, unsigned letters)
{
    struct link *link = &world->engines[from].links[to];
    if (link->n == 0 || !is_running(world, to) || network_is_cut(world, from, to)) {
        return false;
    }
    for (; letters > 0 && link->n > 0; letters--, link->n--) {
        const struct buffer *letter = &link->letters[link->first++ % LETTERS_MAX];
        if (consensus_receive(world->engines[to].consensus, from + 1, letter->bytes, letter->length) !=
            ERR_OK) {
            check_failed(world, "R1: c%u cannot read what c%u wrote", to + 1, from + 1);
        }
        (void)tell_role(world, to);
    }
    return true;
}

bool engine_drop(struct world *world, unsigned from, unsigned to)
{
    struct link *link = &world->engines[from].links[to];
    bool had_letters = link->n > 0;
    link->n = 0;
    return had_letters;
}

bool engine_sync(struct world *world, unsigned at)
{
    struct engine *engine = &world->engines[at];
    if (!is_running(world, at) || engine->disk.writes == NULL) {
        return false;
    }
    struct ticket ticket = raft_disk_sync(&engine->disk);
    consensus_stored(engine->consensus, &ticket);
    return tell_role(world, at);
}

bool engine_tear(struct world *world, unsigned at, unsigned sectors)
{
    if (world->engines[at].disk.writes == NULL) {
        return false;
    }
    raft_disk_cut_power(&world->engines[at].disk, sectors);
    return controller_stop(world, at);
}

bool engine_hand_over(struct world *world, unsigned to)
{
    unsigned from = world->raft.leader;
    return from != NOBODY && from != to && is_running(world, from) &&
           consensus_transfer(world->engines[from].consensus, to + 1) == ERR_OK && tell_role(world, from);
}

bool engine_work(struct world *world)
{
    bool busy = false;
    for (unsigned at = 0; at < CONTROLLERS; at++) {
        for (unsigned from = 0; from < CONTROLLERS; from++) {
            busy |= engine_deliver(world, from, at, LETTERS_MAX);
        }
        busy |= engine_sync(world, at);
    }
    return busy;
}
