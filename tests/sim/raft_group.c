/* A whole group of Raft engines on one thread, with a made-up network, disks and clock: thousands of crashes,
 * torn writes, partitions, late and doubled messages, snapshots, transfers and changes of the group in a few
 * seconds, the same ones for the same seed.
 *
 *     raft_group [FIRST-SEED [RUNS]]
 *
 * Checked after every event: at most one leader a term; every controller applies the same entry at the same
 * index, across restarts; a log that crashed at any byte can be read again. At the end, once the faults have
 * stopped: there is a leader, and everybody in its group has applied what it has. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "raftlog/change.h"
#include "tests/sim/raft_disk.h"

enum {
    NODES = 16, /* Ids are never used twice: one for every member that ever was. */
    RUN_MS = 30000,
    CALM_MS = 8000, /* At the end, without faults. */
    ELECTION_MS = 300,
    HISTORY = 20000,
};

struct node {
    uint32_t id;
    bool up;
    struct consensus *engine;
    struct change change;
    struct raft_disk disk;
    uint64_t busy_until_ms; /* With the writes that are queued. */
    uint64_t sum, applied;  /* The state machine: a hash over everything applied. */
};

struct letter {
    uint64_t at_ms;
    uint32_t from, to;
    struct buffer bytes;
};

static struct node nodes[NODES];
static unsigned n_nodes, founders;
static struct letter letters[4096];
static unsigned n_letters;
static bool cut[NODES][NODES]; /* from, to */
static uint64_t committed[HISTORY],
    last_committed; /* What stands at each index, as first applied anywhere. */
static uint64_t now_ms, seed, random_state;
static bool calm;
static struct {
    uint64_t crashes, torn, applied, installed, changes, transfers;
} counts;

static uint64_t random_below(uint64_t n)
{
    random_state ^= random_state << 13;
    random_state ^= random_state >> 7;
    random_state ^= random_state << 17;
    return (random_state * UINT64_C(2685821657736338717) >> 33) % n;
}

#define CHECK(condition, ...)                                                                                \
    do {                                                                                                     \
        if (!(condition)) {                                                                                  \
            fprintf(stderr, "seed %" PRIu64 ", %" PRIu64 " ms: ", seed, now_ms);                             \
            fprintf(stderr, __VA_ARGS__);                                                                    \
            fprintf(stderr, "\n");                                                                           \
            abort();                                                                                         \
        }                                                                                                    \
    } while (0)

/* The host */

static uint64_t host_now(void *data)
{
    (void)data;
    return now_ms;
}

static bool host_vote(void *data, const struct vote *vote)
{
    struct node *node = data;
    node->disk.vote = *vote;
    return true;
}

static void host_write(void *data, const struct buffer *records, bool replace, const struct ticket *ticket)
{
    struct node *node = data;
    node->busy_until_ms = node->disk.writes == NULL ? now_ms : node->busy_until_ms;
    node->busy_until_ms += 1 + random_below(!calm && random_below(30) == 0 ? 300 : 12);
    raft_disk_queue(&node->disk, records, replace, ticket)->due_ms = node->busy_until_ms;
}

static void host_send(void *data, uint32_t to, const struct buffer *message)
{
    struct node *node = data;
    unsigned copies = calm ? 1 : random_below(200) == 0 ? 0 : random_below(100) == 0 ? 2 : 1;
    CHECK(to >= 1 && to <= n_nodes, "%u writes to %u, who never was", node->id, to);
    for (; copies > 0 && !cut[node->id - 1][to - 1]; copies--) {
        CHECK(n_letters < sizeof letters / sizeof *letters, "the network is full");
        struct letter *letter = &letters[n_letters++];
        *letter = (struct letter){.from = node->id, .to = to};
        letter->at_ms = now_ms + 1 + random_below(!calm && random_below(20) == 0 ? 400 : 20);
        buffer_add(&letter->bytes, message->bytes, message->length);
    }
}

static void host_apply(void *data, uint64_t index, const struct history_entry *entry)
{
    struct node *node = data;
    uint64_t sum = entry->term << 8 | entry->type;
    sum = sum * 31 + checksum(entry->bytes, entry->length);
    CHECK(index == node->applied + 1, "%u applies %" PRIu64 " after %" PRIu64, node->id, index,
          node->applied);
    CHECK(index < HISTORY, "too long a history");
    if (index > last_committed) {
        last_committed = index;
        committed[index] = sum;
    }
    CHECK(committed[index] == sum, "%u applies another entry at %" PRIu64, node->id, index);
    node->applied = index;
    node->sum = node->sum * 33 + sum;
    counts.applied++;
}

static void *host_snapshot(void *data, size_t *ret_length)
{
    struct node *node = data;
    uint64_t *state = malloc(2 * sizeof *state);
    state[0] = node->applied;
    state[1] = node->sum;
    *ret_length = 2 * sizeof *state;
    return state;
}

static void host_restore(void *data, uint64_t index, const void *bytes, size_t length)
{
    struct node *node = data;
    uint64_t state[2];
    CHECK(length == sizeof state, "a snapshot of another size");
    (void)memcpy(state, bytes, sizeof state);
    CHECK(state[0] == index && index >= node->applied, "the snapshot of %" PRIu64 " is at %" PRIu64, index,
          state[0]);
    counts.installed += node->applied > 0;
    node->applied = index;
    node->sum = state[1];
}

static void host_failed(void *data, const char *why)
{
    struct node *node = data;
    CHECK(false, "%u failed: %s", node->id, why);
}

/* Machines */

static void start(struct node *node)
{
    static const struct consensus_options options = {.election_timeout_ms = ELECTION_MS,
                                                     .heartbeat_ms = 100,
                                                     .snapshot_entries = 40,
                                                     .trailing_entries = 10};
    struct consensus_host host = {node,       host_now,      host_vote,    host_write, host_send,
                                  host_apply, host_snapshot, host_restore, host_failed};
    struct consensus_options mine = options;
    struct history history = {0};
    struct error err = {0};
    bool was_torn;
    CHECK(raft_disk_load(&node->disk, &history, &was_torn, &err) == ERR_OK, "%u cannot start: %s", node->id,
          err.message);
    counts.torn += was_torn;
    node->up = true;
    node->applied = node->sum = 0;
    node->change = (struct change){0};
    mine.seed = (unsigned)random_below(UINT32_MAX);
    consensus_new(&mine, &host, &node->disk.vote, &history, &node->engine);
}

static struct node *add_node(void)
{
    CHECK(n_nodes < NODES, "too many members");
    struct node *node = &nodes[n_nodes++];
    *node = (struct node){.id = n_nodes};
    raft_disk_init(&node->disk, node->id, founders);
    return node;
}

static void crash(struct node *node)
{
    raft_disk_cut_power(&node->disk, (uint32_t)random_below(UINT32_MAX));
    consensus_free(node->engine);
    node->engine = NULL;
    node->up = false;
    counts.crashes++;
}

static void finish_write(struct node *node)
{
    struct ticket ticket = raft_disk_sync(&node->disk);
    consensus_stored(node->engine, &ticket);
}

static void deliver(unsigned position)
{
    struct letter letter = letters[position];
    letters[position] = letters[--n_letters];
    struct node *to = &nodes[letter.to - 1];
    if (to->up && !cut[letter.from - 1][letter.to - 1]) {
        int rv = consensus_receive(to->engine, letter.from, letter.bytes.bytes, letter.bytes.length);
        CHECK(rv == ERR_OK, "%u cannot read what %u wrote", letter.to, letter.from);
    }
    buffer_release(&letter.bytes);
}

/* What people and the network do */

static struct node *leader(struct consensus_state *ret_state)
{
    struct node *best = NULL;
    uint64_t term = 0;
    for (unsigned i = 0; i < n_nodes; i++) {
        struct consensus_state state;
        if (nodes[i].up) {
            consensus_state(nodes[i].engine, &state);
            if (state.leader && state.term > term) {
                best = &nodes[i];
                term = state.term;
                *ret_state = state;
            }
        }
    }
    return best;
}

static void submit(struct node *node, unsigned n)
{
    for (; n > 0; n--) {
        uint64_t bytes[40] = {now_ms, n}, index, term;
        (void)consensus_submit(node->engine, HISTORY_COMMAND, bytes, 8 + random_below(sizeof bytes - 8),
                               &index, &term);
    }
}

static void change_group(struct node *node)
{
    const struct group *group = consensus_group(node->engine);
    if (node->change.step != CHANGE_NONE) {
        return;
    }
    if (random_below(3) == 0) {
        uint32_t to = consensus_successor(node->engine);
        counts.transfers += to != 0 && change_transfer(&node->change, node->engine, to, NULL) == ERR_OK;
    } else if (group->n > founders) {
        uint32_t id = group->members[random_below(group->n)].member.id;
        counts.changes += change_remove(&node->change, node->engine, id, NULL) == ERR_OK;
    } else if (n_nodes < NODES) {
        struct node *fresh = add_node();
        struct raftlog_member member = raft_disk_member(fresh->id);
        start(fresh);
        counts.changes += change_add(&node->change, node->engine, &member, NULL) == ERR_OK;
    }
}

static void disturb(void)
{
    struct node *node = &nodes[random_below(n_nodes)], *other = &nodes[random_below(n_nodes)];
    struct consensus_state state;
    struct node *leading = leader(&state);
    switch (random_below(18)) {
    case 0:
        if (node->up) {
            crash(node);
        }
        break;
    case 1:
    case 2:
    case 3:
        if (!node->up) {
            start(node);
        }
        break;
    case 4: cut[node->id - 1][other->id - 1] = true; break;
    case 5: cut[node->id - 1][other->id - 1] = cut[other->id - 1][node->id - 1] = true; break;
    case 6:
    case 7: (void)memset(cut, 0, sizeof cut); break;
    case 8:
        if (leading != NULL && random_below(4) == 0) {
            change_group(leading);
        }
        break;
    default:
        if (leading != NULL) {
            submit(leading, 1 + (unsigned)random_below(6));
        }
    }
}

static void begin_calm(void)
{
    calm = true;
    (void)memset(cut, 0, sizeof cut);
    for (unsigned i = 0; i < n_nodes; i++) {
        if (!nodes[i].up) {
            start(&nodes[i]);
        }
    }
}

/* The next thing that happens, whatever it is. */
static void advance(uint64_t *next_disturbance_ms)
{
    uint64_t at = *next_disturbance_ms;
    struct node *disk = NULL, *timer = NULL;
    unsigned letter = n_letters;
    for (unsigned i = 0; i < n_letters; i++) {
        if (letters[i].at_ms < at) {
            at = letters[i].at_ms;
            letter = i;
        }
    }
    for (unsigned i = 0; i < n_nodes; i++) {
        struct node *node = &nodes[i];
        if (node->up && node->disk.writes != NULL && node->disk.writes->due_ms < at) {
            at = node->disk.writes->due_ms;
            disk = node;
            timer = NULL;
        }
        if (node->up && consensus_deadline(node->engine) < at) {
            at = consensus_deadline(node->engine);
            timer = node;
            disk = NULL;
        }
    }
    now_ms = at > now_ms ? at : now_ms;
    if (timer != NULL) {
        consensus_tick(timer->engine);
    } else if (disk != NULL) {
        finish_write(disk);
    } else if (letter < n_letters) {
        deliver(letter);
    } else {
        *next_disturbance_ms = now_ms + 1 + random_below(60);
        if (!calm && now_ms > RUN_MS - CALM_MS) {
            begin_calm();
        }
        struct consensus_state state;
        struct node *leading = leader(&state);
        if (!calm) {
            disturb();
        } else if (leading != NULL) {
            submit(leading, 1);
        }
    }
}

static void check_leaders(void)
{
    static struct {
        uint64_t term;
        uint32_t id;
    } leaders[1000];
    static unsigned n_leaders;
    if (now_ms == 0) {
        n_leaders = 0;
    }
    for (unsigned i = 0; i < n_nodes; i++) {
        struct consensus_state state;
        if (nodes[i].up) {
            consensus_state(nodes[i].engine, &state);
            if (state.leader) {
                unsigned at = 0;
                while (at < n_leaders && leaders[at].term != state.term) {
                    at++;
                }
                CHECK(at < sizeof leaders / sizeof *leaders, "too many terms");
                CHECK(at == n_leaders || leaders[at].id == nodes[i].id, "%u and %u lead in term %" PRIu64,
                      leaders[at].id, nodes[i].id, state.term);
                leaders[at].term = state.term;
                leaders[at].id = nodes[i].id;
                n_leaders += at == n_leaders;
            }
        }
    }
}

static void check_end(void)
{
    struct consensus_state state;
    struct node *leading = leader(&state);
    CHECK(leading != NULL, "no leader after %d ms without faults", CALM_MS);
    const struct group *group = consensus_group(leading->engine);
    for (unsigned i = 0; i < group->n; i++) {
        struct node *node = &nodes[group->members[i].member.id - 1];
        CHECK(!group->members[i].voter || node->applied + 20 >= leading->applied,
              "%u has applied %" PRIu64 " of %" PRIu64, node->id, node->applied, leading->applied);
    }
}

static void run(void)
{
    random_state = seed * UINT64_C(0x9e3779b97f4a7c15) + 7;
    now_ms = last_committed = n_nodes = 0;
    founders = seed % 4 == 0 ? 1 : 3;
    calm = false;
    (void)memset(cut, 0, sizeof cut);
    for (unsigned i = 0; i < founders; i++) {
        start(add_node());
    }
    check_leaders();
    for (uint64_t next_disturbance_ms = 50; now_ms < RUN_MS;) {
        advance(&next_disturbance_ms);
        for (unsigned i = 0; i < n_nodes; i++) {
            struct error ignored;
            if (nodes[i].up) {
                (void)change_tick(&nodes[i].change, nodes[i].engine, &ignored);
            }
        }
        check_leaders();
    }
    check_end();
    for (; n_letters > 0; n_letters--) {
        buffer_release(&letters[n_letters - 1].bytes);
    }
    for (unsigned i = 0; i < n_nodes; i++) {
        crash(&nodes[i]);
        raft_disk_release(&nodes[i].disk);
    }
}

int main(int argc, char **argv)
{
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1;
    uint64_t runs = argc > 2 ? strtoull(argv[2], NULL, 10) : 100;
    for (seed = first; seed < first + runs; seed++) {
        run();
    }
    printf("%" PRIu64 " runs of %d s: %" PRIu64 " crashes, %" PRIu64 " torn logs, %" PRIu64
           " entries applied, %" PRIu64 " snapshots installed, %" PRIu64 " changes, %" PRIu64 " transfers\n",
           runs, RUN_MS / 1000, counts.crashes, counts.torn, counts.applied, counts.installed, counts.changes,
           counts.transfers);
    return 0;
}
