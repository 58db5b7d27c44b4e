/* What an upgraded controller does when it is elected at format 1. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "controller/service/daemon/upgrade.h"

enum { ELECTION_MS = 500, PATIENCE_MS = 2 * ELECTION_MS };

static struct upgrade upgrade;
static struct raftlog_status raft;
static struct upgrade_input input;

/* Controller 1 is elected. @peers has a letter for 2, 3, ...: N new, O old, n and o the same but down, ? never seen. */
static void elect(const char *peers)
{
    raft = (struct raftlog_status){.term = raft.term + 1, .release.format = 2, .group_format = 1};
    for (const char *it = peers; *it != '\0'; it++, raft.n_peers++) {
        bool is_up = *it == 'N' || *it == 'O';
        raft.peers[raft.n_peers] =
            (struct raftlog_peer_status){.member.id = raft.n_peers + 2,
                                         .voter = true,
                                         .connected = is_up,
                                         .last_contact_ms = is_up ? 0 : UINT64_MAX,
                                         .release.format = *it == '?'                  ? 0
                                                           : strchr("Nn", *it) != NULL ? 2
                                                                                       : 1};
    }
}

static void expect(uint64_t later_ms, uint32_t heir_id, uint32_t format)
{
    input.now_ms += later_ms;
    struct upgrade_step step = upgrade_decide(&upgrade, &input);
    assert_int_equal(step.heir_id, heir_id);
    assert_int_equal(step.format, format);
}

static int start(void **state)
{
    (void)state;
    upgrade = (struct upgrade){0};
    input = (struct upgrade_input){
        .raft = &raft, .now_ms = 1000, .election_timeout_ms = ELECTION_MS, .has_clusters = true};
    return 0;
}

static void test_upgraded_group_raises_at_once(void **state)
{
    (void)state;
    elect("NN");
    expect(0, 0, 2);
    elect("");
    expect(0, 0, 2);
}

static void test_old_controller_gets_leadership_back_every_time(void **state)
{
    (void)state;
    for (int i = 0; i < 10; i++) {
        upgrade_note_leader(&upgrade, 3);
        elect("NO");
        expect(10, 0, 0);
        expect(PATIENCE_MS, 3, 0);
    }
}

static void test_old_leader_that_stops_is_not_asked_back(void **state)
{
    (void)state;
    upgrade_note_leader(&upgrade, 2);
    elect("OO");
    expect(0, 3, 0);

    upgrade_note_leader(&upgrade, 3);
    elect("NO");
    expect(10, 0, 0);
    raft.peers[1].connected = false;
    expect(PATIENCE_MS, 0, 2);
}

static void test_majority_raises_after_waiting_for_the_old_controller(void **state)
{
    (void)state;
    elect("N?");
    expect(0, 0, 0);
    expect(PATIENCE_MS - 1, 0, 0);
    expect(1, 0, 2);

    elect("NO"); /* Its host has vanished, and the connection has not timed out yet. */
    raft.peers[1].last_contact_ms = ELECTION_MS;
    expect(0, 0, 0);
    expect(PATIENCE_MS, 0, 2);
}

static void test_old_controller_that_does_not_take_over_is_left_behind(void **state)
{
    (void)state;
    for (int i = 0; i < 4; i++) {
        elect("NO"); /* Each attempt may cost a term. */
        expect(ELECTION_MS, 3, 0);
    }
    expect(PATIENCE_MS, 0, 2);
}

static void test_old_controller_that_gives_up_a_recovery_is_left_behind(void **state)
{
    (void)state;
    input.is_recovering = true;
    elect("NO");
    expect(0, 3, 0);
    upgrade_note_leader(&upgrade, 3);
    elect("NO");
    expect(3000, 0, 0);
    expect(PATIENCE_MS, 0, 2);
}

/* The old controllers would stop at the format entry, and the rest would have no quorum. */
static void test_minority_never_raises(void **state)
{
    (void)state;
    input.is_recovering = true;
    elect("NOOn");
    for (uint32_t i = 0; i < 20; i++) {
        expect(ELECTION_MS, 3 + i % 2, 0);
    }
    elect("No");
    raft.peers[0].voter = false;
    expect(0, 0, 0);
    expect(100 * PATIENCE_MS, 0, 0);
}

static void test_new_group_does_not_wait_for_an_absent_member(void **state)
{
    (void)state;
    input.has_clusters = false;
    elect("N?");
    expect(0, 0, 2);
    elect("No");
    expect(0, 0, 0);
}

#define TEST(function) cmocka_unit_test_setup(function, start)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_upgraded_group_raises_at_once),
        TEST(test_old_controller_gets_leadership_back_every_time),
        TEST(test_old_leader_that_stops_is_not_asked_back),
        TEST(test_majority_raises_after_waiting_for_the_old_controller),
        TEST(test_old_controller_that_does_not_take_over_is_left_behind),
        TEST(test_old_controller_that_gives_up_a_recovery_is_left_behind),
        TEST(test_minority_never_raises),
        TEST(test_new_group_does_not_wait_for_an_absent_member),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
