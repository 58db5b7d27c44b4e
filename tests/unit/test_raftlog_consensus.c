/* Single histories that libraft's core gets wrong, or that must never happen. Random
 * ones: tests/sim/raft_group.c. */
#include "raftlog/change.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "raftlog/message.h"

enum { NODES = 3, LETTERS = 1024 };

/* Three engines with a perfect network and disks that take no time, unless told otherwise. */
struct node {
    struct world *world;
    struct consensus *engine;
    struct ticket stored; /* sequence 0: nothing is waiting to be told */
    bool cut, votes_are_lost;
    bool is_mute; /* It hears the others, but they do not hear it. */
    bool ends_as_candidate; /* It is cut off as soon as its request for votes has got out. */
    unsigned sent;
    uint64_t acknowledged; /* The last entry it said was on its disk. */
};

struct letter {
    uint32_t from, to;
    struct buffer bytes;
};

struct world {
    uint64_t now_ms;
    struct node nodes[NODES];
    struct letter letters[LETTERS];
    unsigned first, last;
    uint64_t loses_lead_now_until_ms;
    struct buffer kept; /* The message that brought node 3 the beginning of the log. */
};

static uint64_t host_now(void *data)
{
    struct node *node = data;
    return node->world->now_ms;
}

static bool host_vote(void *data, const struct vote *vote)
{
    struct node *node = data;
    (void)vote;
    return !node->votes_are_lost;
}

static void host_write(void *data, const struct buffer *records, bool replace, const struct ticket *ticket)
{
    struct node *node = data;
    (void)records;
    (void)replace;
    node->stored = *ticket;
}

static void host_send(void *data, uint32_t to, const struct buffer *message)
{
    struct node *node = data;
    struct world *world = node->world;
    struct message m;
    node->sent++;
    assert_int_equal(message_read(message->bytes, message->length, &m), ERR_OK);
    if (m.type == MESSAGE_APPEND_RESULT && m.rejected == 0) {
        node->acknowledged = m.index;
    }
    if (to == 3 && m.type == MESSAGE_APPEND && m.n_records > 0 && m.index == 0 && world->kept.length == 0) {
        buffer_add(&world->kept, message->bytes, message->length);
    }
    bool is_lost = m.type == MESSAGE_LEAD_NOW && world->now_ms < world->loses_lead_now_until_ms;
    if (to <= NODES && !is_lost && !node->cut && !node->is_mute && !world->nodes[to - 1].cut) {
        struct letter *letter = &world->letters[world->last++ % LETTERS];
        assert_in_range(world->last - world->first, 1, LETTERS);
        *letter = (struct letter){.from = (uint32_t)(node - world->nodes) + 1, .to = to};
        buffer_add(&letter->bytes, message->bytes, message->length);
    }
    node->cut |= node->ends_as_candidate && m.type == MESSAGE_VOTE;
}

static void host_apply(void *data, uint64_t index, const struct history_entry *entry)
{
    (void)data;
    (void)index;
    (void)entry;
}

static void *host_snapshot(void *data, size_t *ret_length)
{
    (void)data;
    *ret_length = 1;
    return calloc(1, 1);
}

static void host_restore(void *data, uint64_t index, const void *bytes, size_t length)
{
    (void)data;
    (void)index;
    (void)bytes;
    (void)length;
}

static void host_failed(void *data, const char *why)
{
    (void)data;
    fail_msg("failed: %s", why);
}

/* Each with a term of its own, and a log of so many entries, the same as far as they go. */
static void begin(struct world *world, const uint64_t terms[NODES], const uint64_t lengths[NODES])
{
    const struct consensus_options options = {.election_timeout_ms = 500,
                                              .heartbeat_ms = 100,
                                              .seed = 1,
                                              .snapshot_entries = 30,
                                              .trailing_entries = 5};
    struct group group = {.n = NODES};
    *world = (struct world){.now_ms = 1000};
    for (unsigned i = 0; i < NODES; i++) {
        group.members[i] = (struct group_member){.member = {.id = i + 1}, .voter = true};
        (void)snprintf(group.members[i].member.name, sizeof group.members[i].member.name, "c%u", i + 1);
    }
    size_t length;
    unsigned char *bytes = group_encode(&group, &length);
    const struct history_entry first = {
        .term = 1, .type = HISTORY_MEMBERS, .length = (uint32_t)length, .bytes = bytes};
    const struct history_entry other = {.term = 8, .type = HISTORY_BARRIER};
    for (unsigned i = 0; i < NODES; i++) {
        struct node *node = &world->nodes[i];
        struct consensus_host host = {node,       host_now,      host_vote,    host_write, host_send,
                                      host_apply, host_snapshot, host_restore, host_failed};
        struct consensus_options mine = options;
        struct vote vote = {.id = i + 1, .term = terms[i]};
        struct history history = {.first = 1};
        mine.seed += i;
        for (uint64_t index = 1; index <= lengths[i]; index++) {
            assert_true(history_put(&history, index, index == 1 ? &first : &other));
        }
        node->world = world;
        consensus_new(&mine, &host, &vote, &history, &node->engine);
    }
    free(bytes);
}

static void end(struct world *world)
{
    for (; world->first < world->last; world->first++) {
        buffer_release(&world->letters[world->first % LETTERS].bytes);
    }
    for (unsigned i = 0; i < NODES; i++) {
        consensus_free(world->nodes[i].engine);
    }
    buffer_release(&world->kept);
}

/* Let so much time pass. */
static void pass(struct world *world, uint64_t ms)
{
    for (uint64_t until_ms = world->now_ms + ms; world->now_ms < until_ms;) {
        uint64_t next_ms = until_ms;
        bool busy = world->first < world->last;
        if (busy) {
            struct letter letter = world->letters[world->first++ % LETTERS];
            (void)consensus_receive(world->nodes[letter.to - 1].engine, letter.from, letter.bytes.bytes,
                                    letter.bytes.length);
            buffer_release(&letter.bytes);
        }
        for (unsigned i = 0; i < NODES; i++) {
            struct node *node = &world->nodes[i];
            struct ticket stored = node->stored;
            node->stored.sequence = 0;
            if (stored.sequence != 0) {
                busy = true;
                consensus_stored(node->engine, &stored);
            }
            consensus_tick(node->engine);
            uint64_t deadline_ms = consensus_deadline(node->engine);
            assert_true(deadline_ms > world->now_ms);
            next_ms = deadline_ms < next_ms ? deadline_ms : next_ms;
        }
        world->now_ms = busy || next_ms < world->now_ms ? world->now_ms : next_ms;
    }
}

static struct consensus_state state_of(struct world *world, unsigned id)
{
    struct consensus_state state;
    consensus_state(world->nodes[id - 1].engine, &state);
    return state;
}

static struct consensus *leader(struct world *world)
{
    struct consensus *found = NULL;
    for (unsigned i = 1; i <= NODES; i++) {
        found = state_of(world, i).leader ? world->nodes[i - 1].engine : found;
    }
    assert_non_null(found);
    return found;
}

static void submit(struct consensus *engine, unsigned n)
{
    uint64_t index, term;
    for (; n > 0; n--) {
        assert_int_equal(consensus_submit(engine, HISTORY_COMMAND, "x", 1, &index, &term), ERR_OK);
    }
}

/* The one with the best log has the lowest term: it must learn of the higher ones
 * although nobody grants it a vote. */
static void test_best_log_is_elected_whatever_its_term(void **state)
{
    struct world world;
    (void)state;
    begin(&world, (uint64_t[]){14, 11, 8}, (uint64_t[]){12, 22, 27});
    pass(&world, 20000);
    assert_true(state_of(&world, 3).leader);
    assert_true(state_of(&world, 3).term > 14);
    assert_true(state_of(&world, 1).applied > 27);
    end(&world);
}

/* In a group that was idle, and before any heartbeat is due. */
static void test_entries_share_a_message_and_followers_apply_them_at_once(void **state)
{
    static const struct raftlog_command commands[] = {{"a", 1}, {"bc", 2}, {"def", 3}};
    struct world world;
    uint64_t index, term;
    (void)state;
    begin(&world, (uint64_t[]){14, 11, 8}, (uint64_t[]){12, 22, 27});
    pass(&world, 20000);
    const uint64_t last = state_of(&world, 3).last;
    const unsigned sent = world.nodes[2].sent;
    assert_int_equal(consensus_submit_all(leader(&world), HISTORY_COMMAND, commands, 3, &index, &term),
                     ERR_OK);
    assert_int_equal(index, last + 3);
    assert_int_equal(world.nodes[2].sent - sent, NODES - 1);
    pass(&world, 1);
    for (unsigned id = 1; id <= NODES; id++) {
        assert_int_equal(state_of(&world, id).applied, index);
    }
    assert_int_equal(world.nodes[2].sent - sent, 2 * (NODES - 1));
    end(&world);
}

/* A follower that got a change of the group amid other entries must see it committed: else it could never
 * make another one as leader. */
static void test_group_change_amid_a_message_is_committed(void **state)
{
    struct world world;
    struct change change = {0};
    struct error err = {0};
    (void)state;
    begin(&world, (uint64_t[]){1, 1, 1}, (uint64_t[]){1, 1, 1});
    pass(&world, 5000);
    struct consensus *first = leader(&world);
    unsigned away = first == world.nodes[2].engine ? 2 : 3;
    world.nodes[away - 1].cut = true;
    submit(first, 2);
    struct raftlog_member member = {.id = 9, .name = "c9"};
    uint64_t index, term;
    size_t length;
    struct group group = *consensus_group(first);
    group.members[group.n++] = (struct group_member){.member = member};
    unsigned char *bytes = group_encode(&group, &length);
    assert_int_equal(consensus_submit(first, HISTORY_MEMBERS, bytes, length, &index, &term), ERR_OK);
    free(bytes);
    submit(first, 2);
    pass(&world, 1000);
    world.nodes[away - 1].cut = false;
    pass(&world, 1000);
    assert_int_equal(change_transfer(&change, leader(&world), away, &err), ERR_OK);
    pass(&world, 1000);
    assert_true(state_of(&world, away).leader);
    change = (struct change){0};
    assert_int_equal(change_remove(&change, world.nodes[away - 1].engine, 9, &err), ERR_OK);
    pass(&world, 1000);
    assert_true(change_tick(&change, world.nodes[away - 1].engine, &err));
    assert_int_equal(err.code, ERR_OK);
    end(&world);
}

/* Returns how the transfer has ended, at the moment when it does. */
static int finish_transfer(struct world *world, struct change *change, struct consensus *from)
{
    struct error err = {0};
    for (uint64_t end_ms = world->now_ms + 5000; !change_tick(change, from, &err); pass(world, 1)) {
        assert_true(world->now_ms < end_ms);
    }
    return err.code;
}

/* As after a restart, when one of the connections between the two is not back yet. */
static void test_a_transfer_waits_for_both_directions(void **state)
{
    (void)state;
    for (unsigned is_mute = 0; is_mute < 2; is_mute++) {
        struct world world;
        struct change change = {0};
        begin(&world, (uint64_t[]){1, 1, 1}, (uint64_t[]){1, 1, 1});
        pass(&world, 5000);
        struct consensus *first = leader(&world);
        unsigned next = first == world.nodes[2].engine ? 2 : 3;
        uint64_t term = state_of(&world, next).term;
        bool *fault = is_mute ? &world.nodes[next - 1].is_mute : &world.nodes[next - 1].cut;
        *fault = true;
        assert_int_equal(change_transfer(&change, first, next, NULL), ERR_OK);
        pass(&world, 150);
        *fault = false;
        assert_int_equal(finish_transfer(&world, &change, first), ERR_OK);
        assert_true(state_of(&world, next).leader);
        assert_int_equal(state_of(&world, next).term, term + 1);
        end(&world);
    }
}

/* It has never answered this leader, and confirms the log piece by piece. */
static void test_a_transfer_waits_until_the_successor_has_the_whole_log(void **state)
{
    struct world world;
    struct change change = {0};
    (void)state;
    begin(&world, (uint64_t[]){8, 8, 8}, (uint64_t[]){1, 1, 1});
    world.nodes[2].cut = true;
    pass(&world, 5000);
    struct consensus *first = leader(&world);
    submit(first, 40);
    pass(&world, 100);
    assert_int_equal(change_transfer(&change, first, 3, NULL), ERR_OK);
    world.nodes[2].cut = false;
    assert_int_equal(finish_transfer(&world, &change, first), ERR_OK);
    assert_true(state_of(&world, 3).leader);
    end(&world);
}

static void test_a_transfer_survives_a_lost_message(void **state)
{
    struct world world;
    struct change change = {0};
    (void)state;
    begin(&world, (uint64_t[]){1, 1, 1}, (uint64_t[]){1, 1, 1});
    pass(&world, 5000);
    struct consensus *first = leader(&world);
    unsigned next = first == world.nodes[2].engine ? 2 : 3;
    world.loses_lead_now_until_ms = world.now_ms + 150;
    assert_int_equal(change_transfer(&change, first, next, NULL), ERR_OK);
    assert_int_equal(finish_transfer(&world, &change, first), ERR_OK);
    assert_true(state_of(&world, next).leader);
    end(&world);
}

static void test_a_transfer_fails_if_the_successor_is_lost_in_its_election(void **state)
{
    struct world world;
    struct change change = {0};
    (void)state;
    begin(&world, (uint64_t[]){1, 1, 1}, (uint64_t[]){1, 1, 1});
    pass(&world, 5000);
    struct consensus *first = leader(&world);
    unsigned next = first == world.nodes[2].engine ? 2 : 3;
    world.nodes[next - 1].ends_as_candidate = true;
    assert_int_equal(change_transfer(&change, first, next, NULL), ERR_OK);
    assert_int_equal(finish_transfer(&world, &change, first), ERR_UNKNOWN);
    end(&world);
}

/* A controller is to be added, and nothing is ever heard from it. libraft gives it up, and goes on counting the time since it
 * wrote to it. */
static void test_a_member_that_never_answers_does_not_keep_the_leader_busy(void **state)
{
    struct world world;
    (void)state;
    begin(&world, (uint64_t[]){1, 1, 1}, (uint64_t[]){1, 1, 1});
    pass(&world, 5000);
    struct consensus *first = leader(&world);
    uint64_t index, term;
    size_t length;
    struct group group = *consensus_group(first);
    group.members[group.n++] = (struct group_member){.member = {.id = 9, .name = "c9"}};
    unsigned char *bytes = group_encode(&group, &length);
    assert_int_equal(consensus_submit(first, HISTORY_MEMBERS, bytes, length, &index, &term), ERR_OK);
    free(bytes);
    pass(&world, 1000);
    consensus_catch_up(first, 9);
    pass(&world, 60000);
    assert_int_equal(consensus_catch_up_state(first, 9), CATCH_UP_FAILED);
    assert_ptr_equal(leader(&world), first);
    end(&world);
}

static void test_a_member_without_a_vote_notices_that_the_leader_is_gone(void **state)
{
    struct world world;
    (void)state;
    begin(&world, (uint64_t[]){1, 1, 1}, (uint64_t[]){1, 1, 0});
    pass(&world, 5000);
    struct consensus *first = leader(&world);
    uint64_t index, term;
    size_t length;
    struct group group = *consensus_group(first);
    group.members[2].voter = false;
    unsigned char *bytes = group_encode(&group, &length);
    assert_int_equal(consensus_submit(first, HISTORY_MEMBERS, bytes, length, &index, &term), ERR_OK);
    free(bytes);
    pass(&world, 1000);
    consensus_catch_up(first, 3); /* Until then it hears nothing. */
    pass(&world, 1000);
    assert_int_not_equal(state_of(&world, 3).leader_id, 0);
    world.nodes[0].cut = world.nodes[1].cut = true;
    pass(&world, 2000);
    assert_int_equal(state_of(&world, 3).leader_id, 0);
    end(&world);
}

/* A message from before a snapshot, still on its way when an old connection died: nothing in it is new. */
static void test_late_entries_are_not_appended_again(void **state)
{
    struct world world;
    (void)state;
    begin(&world, (uint64_t[]){8, 8, 8}, (uint64_t[]){20, 20, 0});
    pass(&world, 5000);
    submit(leader(&world), 31);
    pass(&world, 1000);
    struct consensus_state before = state_of(&world, 3);
    assert_true(before.snapshot > 20);
    assert_true(world.kept.length > 0);
    unsigned from = leader(&world) == world.nodes[0].engine ? 1 : 2;
    assert_int_equal(consensus_receive(world.nodes[2].engine, from, world.kept.bytes, world.kept.length),
                     ERR_OK);
    pass(&world, 1000);
    assert_int_equal(state_of(&world, 3).last, before.last);
    assert_int_equal(state_of(&world, 3).applied, before.applied);
    end(&world);
}

/* Entry 2, of so old a term, from the leader of another. */
static struct ticket append(struct node *node, uint32_t from, uint64_t term, uint64_t entry_term)
{
    struct buffer bytes = {0};
    const struct history_entry entry = {.term = entry_term, .type = HISTORY_BARRIER};
    message_add(&bytes, &(struct message){.type = MESSAGE_APPEND, .term = term, .index = 1, .index_term = 1});
    logfile_add_entry(&bytes, 2, &entry);
    assert_int_equal(consensus_receive(node->engine, from, bytes.bytes, bytes.length), ERR_OK);
    buffer_release(&bytes);
    return node->stored;
}

/* Three leaders within one slow write: the first one's entry is on disk, but will be replaced there before it
 * is written again. Until then a crash would lose it. */
static void test_an_entry_about_to_be_rewritten_is_not_acknowledged(void **state)
{
    struct world world;
    (void)state;
    begin(&world, (uint64_t[]){1, 1, 1}, (uint64_t[]){1, 1, 1});
    struct node *node = &world.nodes[2];
    struct ticket first = append(node, 1, 2, 2);
    struct ticket second = append(node, 2, 3, 3);
    struct ticket third = append(node, 1, 4, 2);
    consensus_stored(node->engine, &first);
    consensus_stored(node->engine, &second);
    assert_int_equal(node->acknowledged, 0);
    consensus_stored(node->engine, &third);
    assert_int_equal(node->acknowledged, 2);
    end(&world);
}

static void test_a_vote_that_is_not_on_disk_is_never_spoken(void **state)
{
    struct world world;
    (void)state;
    begin(&world, (uint64_t[]){1, 1, 1}, (uint64_t[]){1, 1, 1});
    world.nodes[0].votes_are_lost = true;
    world.nodes[2].cut = true; /* Nobody can win without it. */
    pass(&world, 20000);
    assert_int_equal(consensus_deadline(world.nodes[0].engine), UINT64_MAX);
    assert_false(state_of(&world, 1).leader || state_of(&world, 2).leader);
    unsigned sent = world.nodes[0].sent;
    pass(&world, 20000);
    assert_int_equal(world.nodes[0].sent, sent);
    end(&world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_best_log_is_elected_whatever_its_term),
        cmocka_unit_test(test_entries_share_a_message_and_followers_apply_them_at_once),
        cmocka_unit_test(test_group_change_amid_a_message_is_committed),
        cmocka_unit_test(test_a_transfer_waits_for_both_directions),
        cmocka_unit_test(test_a_transfer_waits_until_the_successor_has_the_whole_log),
        cmocka_unit_test(test_a_transfer_survives_a_lost_message),
        cmocka_unit_test(test_a_transfer_fails_if_the_successor_is_lost_in_its_election),
        cmocka_unit_test(test_a_member_that_never_answers_does_not_keep_the_leader_busy),
        cmocka_unit_test(test_a_member_without_a_vote_notices_that_the_leader_is_gone),
        cmocka_unit_test(test_late_entries_are_not_appended_again),
        cmocka_unit_test(test_an_entry_about_to_be_rewritten_is_not_acknowledged),
        cmocka_unit_test(test_a_vote_that_is_not_on_disk_is_never_spoken),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
