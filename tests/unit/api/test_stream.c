/* What a subscriber is sent, without a socket. The test makes the ticks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "controller/service/api/feed_internal.h"
#include "tests/unit/api/feeding.h"

struct subscriber {
    struct subscription subscription;
    int status;
    bool is_woken, is_dropped, is_closed;
    char text[16384];    /* Of the last write. */
    char summary[65536]; /* "101:notice 101:state " */
};

static void on_wake(void *data)
{
    ((struct subscriber *)data)->is_woken = true;
}

static void on_drop(void *data)
{
    ((struct subscriber *)data)->is_dropped = true;
}

static void on_answer(void *ctx, int status, const char *body)
{
    (void)body;
    ((struct subscriber *)ctx)->status = status;
}

/* Each test has one subscriber at a time, which outlives the world. */
static struct subscriber *subscribe(struct world *world, const char *query)
{
    static struct subscriber it;
    stream_leave(&it.subscription);
    it = (struct subscriber){.subscription = {.wake = on_wake, .drop = on_drop, .data = &it},
                             .is_woken = true};
    struct api_call call = {.method = "GET",
                            .path = "/v1/events",
                            .role = "viewer",
                            .body = "",
                            .subscription = &it.subscription};
    (void)snprintf(call.query, sizeof call.query, "%s", query);
    api_handle(world->api, &call, on_answer, &it);
    return &it;
}

/* Reads for as long as it is woken. */
static const char *take(struct subscriber *it)
{
    size_t used = 0;
    *it->summary = '\0';
    while (it->is_woken) {
        FILE *out = fmemopen(it->text, sizeof it->text, "w");
        *it->text = '\0';
        it->is_woken = false;
        it->is_closed = !stream_write(&it->subscription, out);
        assert_int_equal(fclose(out), 0);
        for (const char *at = strstr(it->text, "id: "); at != NULL; at = strstr(at + 1, "id: ")) {
            char index[24], type[16] = "heartbeat";
            assert_true(sscanf(at, "id: 8bbf-%23s\nevent: %15s", index, type) >= 1);
            used += (size_t)snprintf(it->summary + used, sizeof it->summary - used, "%s:%s ", index, type);
        }
    }
    return it->summary;
}

static void tick(struct world *world, struct subscriber *reader, unsigned n)
{
    while (n-- > 0) {
        stream_tick(world->api);
        if (reader != NULL) {
            (void)take(reader);
        }
    }
}

static void test_each_event_names_cluster_epoch_and_primary(void **state)
{
    struct world *world = *state;
    struct subscriber *it = subscribe(world, "");
    assert_string_equal(take(it), "100:state ");
    assert_non_null(strstr(it->text, "\"cluster\":\"main\",\"epoch\":7,\"primary\":\"pg1\""));
    feed_step(world, STEP_BEGUN, 1000);
    feed_hook(world, &(struct hook_result){.name = "fence"});
    feed_step(world, STEP_PROMOTED, 1100);
    assert_string_equal(take(it), "101:recovery 103:recovery ");
    feed_step(world, STEP_COMMITTED, 1200);
    (void)take(it);
    assert_string_equal(
        it->text, "id: 8bbf-104\nevent: primary\ndata: {\"id\":\"8bbf-104\",\"type\":\"primary\","
                  "\"time\":\"1970-01-01T00:00:01.200Z\",\"cluster\":\"main\",\"epoch\":8,"
                  "\"primary\":\"pg2\",\"host\":\"10.0.1.2\",\"port\":5432,"
                  "\"recovery\":{\"id\":1,\"kind\":\"failover\",\"step\":\"committed\",\"restart\":false},"
                  "\"what\":\"failover: pg2 is the primary and accepts commits\"}\n\n");
    world->core.record.forgotten = true;
    feed_notice(world, "no longer managed");
    assert_string_equal(take(it), "105:forgotten ");
}

static void test_text_cannot_forge_an_event(void **state)
{
    struct world *world = *state;
    struct subscriber *it = subscribe(world, "");
    (void)take(it);
    feed_notice(world, "a\r\n\nevent: primary\xff");
    assert_string_equal(take(it), "101:notice ");
    assert_null(strstr(it->text, "\nevent: primary"));
}

static void test_a_subscriber_resumes_after_its_id(void **state)
{
    struct world *world = *state;
    for (unsigned i = 0; i < 3; i++) {
        feed_notice(world, "paused");
    }
    assert_string_equal(take(subscribe(world, "after=8bbf-101")), "102:notice 103:notice 103:state ");
    assert_string_equal(take(subscribe(world, "after=8bbf-103")), "103:state ");
    assert_string_equal(take(subscribe(world, "after=8bbf-101\ncluster=other")), "");
}

static void test_a_subscriber_is_told_what_it_missed(void **state)
{
    struct world *world = *state;
    assert_string_equal(take(subscribe(world, "after=1234-100")), "100:missed 100:state ");
    for (unsigned i = 0; i < FEED_EVENTS_MAX + 1; i++) {
        feed_notice(world, "paused");
    }
    assert_string_equal(take(subscribe(world, "after=8bbf-100")), "1125:missed 1125:state ");
    struct subscriber *it = subscribe(world, "after=8bbf-101");
    assert_memory_equal(take(it), "102:notice 103:notice ", strlen("102:notice 103:notice "));
    assert_null(strstr(it->summary, "missed"));
    assert_non_null(strstr(it->summary, "1125:notice 1125:state "));
    feed_restore(world->feed, world->raft.applied_index = 2000);
    assert_string_equal(take(it), "2000:missed 2000:state ");
}

static void test_a_lagging_controller_gives_no_older_state(void **state)
{
    struct world *world = *state;
    struct subscriber *it = subscribe(world, "after=8bbf-102");
    feed_notice(world, "heard elsewhere");
    assert_string_equal(take(it), "");
    feed_notice(world, "heard elsewhere");
    feed_notice(world, "new");
    assert_string_equal(take(it), "103:notice 103:state ");

    it = subscribe(world, "after=8bbf-500");
    tick(world, it, STREAM_PATIENCE_TICKS);
    assert_string_equal(it->summary, "500:heartbeat ");
    tick(world, it, 1);
    assert_string_equal(it->summary, "103:missed 103:state ");
}

static void test_heartbeats_move_the_id_past_entries_without_events(void **state)
{
    struct world *world = *state;
    struct subscriber *it = subscribe(world, "cluster=main");
    (void)take(it);
    world->raft.applied_index = 120;
    tick(world, it, STREAM_PATIENCE_TICKS);
    assert_string_equal(it->text, ": heartbeat\nid: 8bbf-120\n\n");
}

static void test_a_subscriber_that_does_not_read_is_dropped(void **state)
{
    struct world *world = *state;
    struct subscriber *it = subscribe(world, "");
    tick(world, it, 3 * STREAM_PATIENCE_TICKS);
    feed_notice(world, "paused");
    tick(world, NULL, STREAM_PATIENCE_TICKS);
    assert_false(it->is_dropped);
    tick(world, NULL, 1);
    assert_true(it->is_dropped);
}

static void test_a_stream_outlasts_an_election_but_not_an_isolation(void **state)
{
    struct world *world = *state;
    struct subscriber *it = subscribe(world, "");
    world->raft.leader_id = 0;
    tick(world, it, STREAM_PATIENCE_TICKS);
    assert_false(it->is_closed);
    tick(world, it, 1);
    assert_true(it->is_closed);
    assert_int_equal(subscribe(world, "")->status, 503);
}

static void test_bad_subscriptions_are_refused(void **state)
{
    struct world *world = *state;
    static const char *const bad[] = {"after=100", "after=8bbf-", "after=8bbf-1x",
                                      "after=8bbf-99999999999999999999"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_int_equal(subscribe(world, bad[i])->status, 400);
    }
    assert_int_equal(subscribe(world, "cluster=other")->status, 404);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, feeding_open, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_each_event_names_cluster_epoch_and_primary),
        TEST(test_text_cannot_forge_an_event),
        TEST(test_a_subscriber_resumes_after_its_id),
        TEST(test_a_subscriber_is_told_what_it_missed),
        TEST(test_a_lagging_controller_gives_no_older_state),
        TEST(test_heartbeats_move_the_id_past_entries_without_events),
        TEST(test_a_subscriber_that_does_not_read_is_dropped),
        TEST(test_a_stream_outlasts_an_election_but_not_an_isolation),
        TEST(test_bad_subscriptions_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
