/* Standbys with much WAL to replay, and walsenders that have fallen silent. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/error.h"
#include "controller/core/status.h"
#include "tests/unit/core_world.h"

static const struct fitness behind = {
    .is_replaying = true, .replay_ms = 60000, .obstacle = "it needs about 60 s"};

static void judge(struct world *w, nodeset nodes, struct fitness fitness)
{
    feed(w, &(struct event){.kind = EVENT_FITNESS, .nodes = nodes, .fitness = &fitness});
}

/* pg2 holds the most, is preferred, and has far to go. */
static struct world *new_slow_world(void)
{
    struct world *w = new_world();
    w->counts_holders = true;
    w->stuck = COMMAND_REJOIN;
    w->core.record.nodes[PG2].spec.promote = PROMOTE_PREFER;
    w->servers[PG1].position.lsn += 0x100;
    w->servers[PG2].position.lsn += 0x100;
    w->servers[PG2].backlog_bytes = 0x80;
    judge(w, NODE_BIT(PG2), behind);
    return w;
}

static void test_failover_takes_the_rest_from_a_slow_standby_and_promotes_another(void **state)
{
    (void)state;
    struct world *w = new_slow_world();
    const struct position end = w->servers[PG2].position;
    w->servers[PG1].alive = false;
    pass(w, 3000);
    assert_int_equal(w->core.record.primary, PG3);
    assert_int_equal(w->last[COMMAND_FORWARD].upstream, PG2);
    assert_int_equal(w->core.record.recovery.switch_lsn, end.lsn);
}

static void test_slow_standby_is_not_chosen_when_a_fetch_fails(void **state)
{
    (void)state;
    struct world *w = new_slow_world();
    w->failing = COMMAND_FORWARD;
    w->servers[PG1].alive = false;
    pass(w, 5000);
    assert_int_equal(w->core.record.recovery.step, STEP_REVOKED);
    w->servers[PG2].backlog_bytes = 0;
    pass(w, 200);
    assert_int_equal(record_acting_primary(&w->core.record), PG2);
}

static void test_first_to_end_its_replay_is_promoted_also_by_the_next_leader(void **state)
{
    (void)state;
    struct world *w = new_slow_world();
    w->servers[PG3].backlog_bytes = 0x80;
    judge(w, NODE_BIT(PG3),
          (struct fitness){.is_replaying = true, .replay_ms = 9000, .obstacle = "it needs 9 s"});
    w->servers[PG1].alive = false;
    pass(w, 5000);
    expect_reason(w, "pg3 has to replay its WAL before it is promoted: it needs 9 s");
    lead(w, w->core.term + 1);
    pass(w, 120000);
    assert_int_equal(w->core.record.recovery.attempts, 1);
    assert_int_equal(w->ran[COMMAND_PROMOTE], 0);
    w->servers[PG3].backlog_bytes = 0;
    pass(w, 200);
    assert_int_equal(record_acting_primary(&w->core.record), PG3);
}

static void test_failover_waits_for_the_standby_that_an_operator_names(void **state)
{
    (void)state;
    struct world *w = new_slow_world();
    ask(w, REQUEST_FAILOVER, "pg2", false);
    assert_int_equal(w->reply_code, ERR_OK);
    w->servers[PG1].alive = false;
    pass(w, 30000);
    expect_reason(w, "pg2 has to replay its WAL");
    w->servers[PG2].backlog_bytes = 0;
    pass(w, 200);
    assert_int_equal(record_acting_primary(&w->core.record), PG2);
}

static void test_failover_waits_for_the_only_standby_that_would_work(void **state)
{
    (void)state;
    struct world *w = new_slow_world();
    judge(w, NODE_BIT(PG3), (struct fitness){.cannot_lead = true});
    w->servers[PG1].alive = false;
    pass(w, 30000);
    expect_reason(w, "pg2 has to replay its WAL");
    judge(w, NODE_BIT(PG2), (struct fitness){.cannot_freeze = true});
    pass(w, 200);
    assert_int_equal(record_acting_primary(&w->core.record), PG3);
}

static void test_silent_primary_is_kept_until_a_candidate_is_nearly_ready(void **state)
{
    (void)state;
    for (int is_held = 0; is_held <= 1; is_held++) {
        struct world *w = new_world();
        const uint32_t epoch = w->core.record.epoch;
        judge(w, NODE_BIT(PG2) | NODE_BIT(PG3), behind);
        w->servers[PG1].is_cut = true;
        w->servers[PG2].silent_ms = w->servers[PG3].silent_ms = 5000;
        pass(w, 30000);
        assert_int_equal(w->core.record.epoch, epoch);
        expect_reason(w, "pg1 is down, and the failover waits for pg2: it needs about 60 s");
        judge(w, NODE_BIT(PG3),
              (struct fitness){.is_replaying = !is_held, .replay_ms = is_held ? 9000 : 2000});
        pass(w, 200);
        assert_int_equal(w->core.record.epoch, epoch + 1);
    }
}

static void test_standby_that_stops_replying_stops_streaming(void **state)
{
    (void)state;
    for (int has_backlog = 0; has_backlog <= 1; has_backlog++) {
        struct world *w = new_world();
        w->servers[PG3].backlog_bytes = has_backlog ? 0x80 : 0;
        w->servers[PG3].replied_ms = 1;
        pass(w, 4900);
        assert_true(status_of(w, PG3).streaming);
        pass(w, 200);
        assert_int_equal(status_of(w, PG3).streaming, has_backlog); /* It has nothing to report. */
        w->servers[PG1].position.lsn += 0x100;
        pass(w, 5100);
        assert_false(status_of(w, PG3).streaming);
        assert_string_equal(core_silent_sender(&w->core, PG3)->name, w->servers[PG3].name);
        w->servers[PG3].replied_ms++;
        pass(w, 100);
        assert_true(status_of(w, PG3).streaming);
        assert_null(core_silent_sender(&w->core, PG3));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_failover_takes_the_rest_from_a_slow_standby_and_promotes_another),
        cmocka_unit_test(test_slow_standby_is_not_chosen_when_a_fetch_fails),
        cmocka_unit_test(test_first_to_end_its_replay_is_promoted_also_by_the_next_leader),
        cmocka_unit_test(test_failover_waits_for_the_standby_that_an_operator_names),
        cmocka_unit_test(test_failover_waits_for_the_only_standby_that_would_work),
        cmocka_unit_test(test_silent_primary_is_kept_until_a_candidate_is_nearly_ready),
        cmocka_unit_test(test_standby_that_stops_replying_stops_streaming),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
