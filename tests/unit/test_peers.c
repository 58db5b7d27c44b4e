/* Who tells others what it observes, and how old that is when it arrives, though no two clocks show the same. */
#include "controller/service/daemon/peers.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

enum { LEADER = 1, FOLLOWER };

static uint64_t now_ms, ahead_ms[] = {[LEADER] = 5000000, [FOLLOWER] = 77000};
static uint32_t running; /* Whose clock is looked at. */
static char message[4096];
static size_t message_length;
static uint32_t last_receiver;

uint64_t __wrap_clock_now_ms(void);
unsigned __wrap_raftlog_members(struct raftlog *raftlog, struct raftlog_member *ret_members, unsigned max);
int __wrap_raftlog_send(struct raftlog *raftlog, uint32_t to_id, const void *bytes, size_t length);

uint64_t __wrap_clock_now_ms(void)
{
    return now_ms + ahead_ms[running];
}

unsigned __wrap_raftlog_members(struct raftlog *raftlog, struct raftlog_member *ret_members, unsigned max)
{
    (void)raftlog, (void)max;
    ret_members[0].id = LEADER;
    ret_members[1].id = FOLLOWER;
    return 2;
}

int __wrap_raftlog_send(struct raftlog *raftlog, uint32_t to_id, const void *bytes, size_t length)
{
    (void)raftlog;
    last_receiver = to_id;
    assert_true(length <= sizeof message);
    (void)memcpy(message, bytes, length);
    message_length = length;
    return ERR_OK;
}

struct controller {
    struct membership membership;
    struct peers *peers;
    unsigned n_observed;
    uint64_t late_ms; /* Of the last observation. */
};

static void on_observed(void *data, uint32_t from_id, uint64_t late_ms, const struct observation *observation)
{
    struct controller *controller = data;
    assert_int_equal(from_id, FOLLOWER);
    assert_string_equal(observation->node, "pg1");
    controller->n_observed++;
    controller->late_ms = late_ms;
}

static void on_probed(void *data, uint32_t from_id, const struct turn *turn)
{
    assert_int_equal(from_id, LEADER);
    assert_string_equal(turn->node, "pg1");
    assert_int_equal(turn->kind, TURN_STORAGE);
    ((struct controller *)data)->late_ms = turn->age_ms;
}

static struct controller *start(uint32_t id)
{
    struct controller *controller = calloc(1, sizeof *controller);
    assert_non_null(controller);
    running = controller->membership.self_id = id;
    controller->peers = peers_new(&(struct peers_options){.membership = &controller->membership,
                                                          .data = controller,
                                                          .observed = on_observed,
                                                          .probed = on_probed});
    return controller;
}

static void end(struct controller *controller)
{
    peers_free(controller->peers);
    free(controller);
}

/* The last message, after so long. */
static void arrive(struct controller *controller, uint64_t way_ms)
{
    now_ms += way_ms;
    running = controller->membership.self_id;
    peers_take(controller->peers, LEADER + FOLLOWER - running, message, message_length);
}

static void test_observation_is_as_late_as_the_way_there_and_back_took(void **state)
{
    (void)state;
    struct controller *leader = start(LEADER), *follower = start(FOLLOWER);
    const struct observation observation = {.cluster = "main", .node = "pg1", .answered = true};

    peers_tell_observation(follower->peers, &observation,
                           false); /* It was told nothing yet, like an older release. */
    arrive(leader, 40);
    assert_int_equal(leader->n_observed, 1);
    assert_int_equal(leader->late_ms, 0);

    peers_tell_clock(leader->peers);
    arrive(follower, 40);
    now_ms += 700;
    peers_tell_observation(follower->peers, &observation, false);
    arrive(leader, 800);
    assert_int_equal(leader->late_ms, 840);

    end(leader);
    ahead_ms[LEADER] = 0; /* Its machine was started anew, and nobody has heard from it since. */
    leader = start(LEADER);
    peers_tell_observation(follower->peers, &observation, false);
    arrive(leader, 40);
    assert_int_equal(leader->n_observed, 1);
    assert_int_equal(leader->late_ms, 0);
    end(leader);
    end(follower);
}

static void test_turn_counts_from_when_the_probe_began(void **state)
{
    (void)state;
    struct controller *leader = start(LEADER), *follower = start(FOLLOWER);
    peers_tell_clock(follower->peers);
    arrive(leader, 0);
    peers_tell_turn(leader->peers, &(struct turn){"main", "pg1", TURN_STORAGE, 30});
    arrive(follower, 5000);
    assert_int_equal(follower->late_ms, 5030);
    end(leader);
    end(follower);
}

static void test_at_rest_only_a_leader_is_told_if_there_is_one(void **state)
{
    (void)state;
    struct controller *follower = start(FOLLOWER);
    const struct observation observation = {.cluster = "main", .node = "pg1"};
    follower->membership.leader_id = 7;
    peers_tell_observation(follower->peers, &observation, true);
    assert_int_equal(last_receiver, 7);
    follower->membership.leader_id = 0;
    peers_tell_observation(follower->peers, &observation, true);
    assert_int_equal(last_receiver, LEADER);
    end(follower);
}

/* A release takes a report to mean that its sender has no command under way any more. */
static void test_r8_who_leads_reports_to_nobody(void **state)
{
    (void)state;
    struct controller *controller = start(LEADER);
    const struct observation observation = {.cluster = "main", .node = "pg1", .answered = true};
    message_length = 0;
    controller->membership.is_leader = true;
    peers_tell_observation(controller->peers, &observation, false);
    assert_int_equal(message_length, 0);

    controller->membership.is_leader = false;
    peers_tell_observation(controller->peers, &observation, false);
    assert_int_not_equal(message_length, 0);
    end(controller);
}

/* A later release may add to a call, or allow longer arguments. */
static void test_call_that_cannot_be_read_in_full_is_refused(void **state)
{
    (void)state;
    static char query[sizeof((struct api_call *)0)->query + 1];
    struct controller *leader = start(LEADER);
    for (int is_long = 0; is_long <= 1; is_long++) {
        (void)memset(query, 'x', is_long ? sizeof query - 1 : 0);
        json_t *call =
            json_pack("{s:s, s:i, s:s, s:s, s:s, s:s, s:s, s:s, s:s*}", "kind", "call", "id", 7, "method",
                      "POST", "path", "/v1/clusters/main/switchover", "query", query, "role", "operator",
                      "caller", "ann", "body", "", "headers", is_long ? NULL : "dry-run");
        char *text = json_dumps(call, 0);
        (void)memset(message, 0, sizeof message);
        peers_take(leader->peers, FOLLOWER, text, strlen(text));
        assert_non_null(strstr(message, "\"id\":7,\"status\":409"));
        free(text);
        json_decref(call);
    }
    end(leader);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_observation_is_as_late_as_the_way_there_and_back_took),
        cmocka_unit_test(test_turn_counts_from_when_the_probe_began),
        cmocka_unit_test(test_at_rest_only_a_leader_is_told_if_there_is_one),
        cmocka_unit_test(test_r8_who_leads_reports_to_nobody),
        cmocka_unit_test(test_call_that_cannot_be_read_in_full_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
