/* Entries that are appended together (batch.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/unit/core_world.h"

static struct commands commands;

/* The freezes of pg2 and pg3 are running. */
static struct world *new_freezes(uint32_t format, bool is_primary_alive)
{
    struct world *w = new_world();
    feed(w, &(struct event){
                .kind = EVENT_MEMBERS, .n_controllers = 3, .controllers = {1, 2, 3}, .format = format});
    w->stuck = COMMAND_FREEZE;
    w->servers[PG1].alive = is_primary_alive;
    pass(w, TICK_MS);
    if (is_primary_alive) {
        ask(w, REQUEST_FAILOVER, "", false);
    }
    assert_int_equal(w->core.record.recovery.step, STEP_BEGUN);
    assert_int_equal(w->core.tasks[COMMAND_FREEZE][PG2].state, TASK_RUNNING);
    assert_int_equal(w->core.tasks[COMMAND_FREEZE][PG3].state, TASK_RUNNING);
    return w;
}

/* What the core commands then is not carried out. */
static void end_freeze(struct world *w, uint32_t node, int code, uint64_t lsn)
{
    const struct result result = {.position = {1, lsn}};
    const struct event done = {
        .kind = EVENT_DONE, .id = w->core.tasks[COMMAND_FREEZE][node].id, .code = code, .result = &result};
    core_step(&w->core, &done, w->now_ms, &commands);
}

static struct entry proposed(unsigned index)
{
    struct entry entry;
    commands_entry(&commands, index, &entry);
    return entry;
}

/* The proposal is the only command, and has these entries. */
#define EXPECT_PROPOSAL(...) expect_proposal((const enum entry_kind[]){__VA_ARGS__, ENTRY_NONE})
static void expect_proposal(const enum entry_kind *kinds)
{
    assert_int_equal(commands.n, 1);
    assert_int_equal(commands.list[0].kind, COMMAND_PROPOSE);
    unsigned n = 0;
    for (; kinds[n] != ENTRY_NONE; n++) {
        assert_int_equal(proposed(n).kind, kinds[n]);
    }
    assert_int_equal(1 + commands.n_further, n);
}

static void commit_proposal(struct world *w, unsigned n_entries)
{
    for (unsigned i = 0; i < n_entries; i++) {
        const struct entry entry = proposed(i);
        feed(w, &(struct event){.kind = EVENT_APPLIED, .entry = &entry});
    }
}

static void test_the_freezes_the_revocation_and_the_choice_are_one_proposal(void **state)
{
    (void)state;
    static struct record before;
    struct world *w = new_freezes(3, false);
    const unsigned installs = w->ran[COMMAND_INSTALL];
    before = w->core.record;
    end_freeze(w, PG2, ERR_OK, 0x5000);
    assert_int_equal(commands.n, 0);
    expect_reason(w, "detaching pg3 from");
    end_freeze(w, PG3, ERR_OK, 0x6000);
    EXPECT_PROPOSAL(ENTRY_FROZEN, ENTRY_FROZEN, ENTRY_REVOKED, ENTRY_CHOSEN);
    assert_memory_equal(&w->core.record, &before, sizeof before);

    commit_proposal(w, 4);
    assert_int_equal(w->core.record.recovery.step, STEP_CHOSEN);
    assert_int_equal(w->core.record.recovery.candidate, PG3);
    assert_int_equal(w->core.record.recovery.n_frozen, 2);
    assert_int_equal(w->ran[COMMAND_INSTALL], installs);
    feed(w, &(struct event){.kind = EVENT_DONE, .id = commands.list[0].id});
    assert_int_equal(w->ran[COMMAND_INSTALL], installs + 1);
}

static void test_format_2_has_one_entry_at_a_time(void **state)
{
    (void)state;
    struct world *w = new_freezes(2, false);
    end_freeze(w, PG2, ERR_OK, 0x5000);
    EXPECT_PROPOSAL(ENTRY_FROZEN);
    assert_int_equal(proposed(0).part, 0);
}

static void test_a_freeze_is_recorded_when_the_other_one_takes_long(void **state)
{
    (void)state;
    struct world *w = new_freezes(3, false);
    end_freeze(w, PG2, ERR_OK, 0x5000);
    pass(w, 3 * TICK_MS);
    assert_int_equal(w->core.record.nodes[PG2].frozen_epoch, w->core.record.epoch);
    assert_int_equal(w->core.record.recovery.step, STEP_BEGUN);
}

static void test_a_freeze_is_recorded_at_once_when_the_other_one_fails(void **state)
{
    (void)state;
    struct world *w = new_freezes(3, false);
    end_freeze(w, PG2, ERR_OK, 0x5000);
    end_freeze(w, PG3, ERR_UNREACHABLE, 0);
    EXPECT_PROPOSAL(ENTRY_FROZEN);
}

/* A healthy primary is fenced once the freezes are committed, and not before. */
static void test_a_command_ends_the_batch(void **state)
{
    (void)state;
    struct world *w = new_freezes(3, true);
    end_freeze(w, PG2, ERR_OK, 0x5000);
    end_freeze(w, PG3, ERR_OK, 0x5000);
    EXPECT_PROPOSAL(ENTRY_FROZEN, ENTRY_FROZEN);
    assert_int_equal(w->core.tasks[COMMAND_FENCE][PG1].state, TASK_IDLE);

    commit_proposal(w, 2);
    feed(w, &(struct event){.kind = EVENT_DONE, .id = commands.list[0].id});
    assert_int_equal(w->ran[COMMAND_FENCE], 1);
}

static void test_the_next_leader_goes_on_after_any_part(void **state)
{
    (void)state;
    for (unsigned n_committed = 0; n_committed <= 4; n_committed++) {
        struct world *w = new_freezes(3, false);
        end_freeze(w, PG2, ERR_OK, 0x5000);
        end_freeze(w, PG3, ERR_OK, 0x5000);
        commit_proposal(w, n_committed);
        w->stuck = COMMAND_NONE;
        take_over(w);
        pass(w, 1000);
        assert_int_equal(w->core.record.recovery.step, STEP_CLOSED);
        assert_int_equal(w->core.record.recovery.attempts, 1);
    }
}

/* The stranger leads to the version on which the second part was decided. */
static void test_no_part_takes_effect_after_a_stranger(void **state)
{
    (void)state;
    struct world *w = new_freezes(3, false);
    end_freeze(w, PG2, ERR_OK, 0x5000);
    end_freeze(w, PG3, ERR_OK, 0x5000);
    struct entry stranger = proposed(0);
    stranger.id--;
    stranger.position.lsn = 0x7000;
    assert_true(record_apply(&w->core.record, &stranger));
    for (unsigned i = 0; i < 4; i++) {
        const struct entry entry = proposed(i);
        assert_false(record_apply(&w->core.record, &entry));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_freezes_the_revocation_and_the_choice_are_one_proposal),
        cmocka_unit_test(test_format_2_has_one_entry_at_a_time),
        cmocka_unit_test(test_a_freeze_is_recorded_when_the_other_one_takes_long),
        cmocka_unit_test(test_a_freeze_is_recorded_at_once_when_the_other_one_fails),
        cmocka_unit_test(test_a_command_ends_the_batch),
        cmocka_unit_test(test_the_next_leader_goes_on_after_any_part),
        cmocka_unit_test(test_no_part_takes_effect_after_a_stranger),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
