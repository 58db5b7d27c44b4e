/* Each state of a cluster against every intent. The memos are written by the code that owns them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "controller/reconcilers/backups/internal.h"
#include "controller/reconcilers/restart/shutdown_state.h"
#include "controller/reconcilers/runner/conflicts.h"
#include "controller/reconcilers/settings/memo.h"
#include "controller/reconcilers/upgrade/internal.h"

#define OF(name) (1U << INTENT_##name)
#define SETTINGS (OF(CHANGE_SETTINGS) | OF(REPLACE_ROLLBACK))
#define FORMAT_4 (OF(SET_UP_BACKUPS) | OF(RESTORE_BESIDE) | OF(RESTORE))
#define RELEASES (OF(UPGRADE) | OF(REVERT))

static struct core core;
static json_t *memos;

static const json_t *get_memo(void *data, const char *cluster, const char *name)
{
    (void)data;
    (void)cluster;
    return json_object_get(memos, name);
}

static void save_memo(void *data, const char *cluster, const char *name, json_t *value,
                      reconciler_reply_cb done, void *ctx)
{
    (void)data;
    (void)cluster;
    assert_int_equal(json_object_set_new(memos, name, value), 0);
    done(ctx, ERR_OK, PROBLEM(.message = ""));
}

static const struct reconciler_host host = {.memo = get_memo, .save_memo = save_memo};

/* These intents, and no others, are barred with @code. */
static void expect(const char *code, unsigned intents)
{
    unsigned barred = 0;
    for (enum intent intent = 0; intent < INTENT_NR; intent++) {
        struct kept_problem why;
        if (conflicts_find(&host, &core, intent, &why) && (code == NULL || strcmp(why.code, code) == 0)) {
            barred |= 1U << intent;
        }
    }
    assert_int_equal(barred, intents);
}

static void expect_only(const char *code, unsigned intents)
{
    expect(code, intents);
    expect(NULL, intents);
}

static int set_up(void **state)
{
    (void)state;
    core_init(&core, "main");
    core.leads = core.record.adopted = true;
    core.format = 5;
    memos = json_object();
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    json_decref(memos);
    return 0;
}

static void test_an_unfinished_upgrade(void **state)
{
    const unsigned after_3 = FORMAT_4 | OF(USE_FORMAT_5) | OF(UPGRADE);
    (void)state;
    expect(NULL, 0);
    core.format = 4;
    expect_only("upgrade_incomplete", OF(USE_FORMAT_5) | OF(UPGRADE));
    core.format = 3;
    expect_only("upgrade_incomplete", after_3);
    core.format = 2;
    expect_only("upgrade_incomplete", after_3 | OF(CHECK_SETTINGS) | OF(ROTATE_PASSWORDS));
    core.format = 1;
    expect_only("upgrade_incomplete", after_3 | OF(CHECK_SETTINGS) | OF(ROTATE_PASSWORDS) | OF(RESTART));
}

static void test_a_cluster_that_is_not_managed(void **state)
{
    const unsigned barred = OF(RESTART) | OF(RESTART_NODE) | OF(STOP) | OF(START) | OF(CHECK_SETTINGS) |
                            SETTINGS | FORMAT_4 | OF(UPGRADE);
    (void)state;
    core.record.released = true;
    expect_only("not_adopted", barred);
    core.record.released = core.record.adopted = false;
    expect_only("not_adopted", barred);
}

static void test_a_paused_cluster_can_be_stopped_and_started(void **state)
{
    (void)state;
    core.record.paused = true;
    expect_only("cluster_paused", OF(RESTART) | OF(RESTART_NODE) | SETTINGS | OF(AWAIT_RETURN) |
                                      OF(SET_UP_BACKUPS) | OF(UPGRADE));
}

static void test_a_failover_bars_less_once_it_has_committed(void **state)
{
    const unsigned until_closed = OF(RESTART) | OF(RESTART_NODE) | OF(AWAIT_RETURN) | OF(UPGRADE);
    (void)state;
    core.record.recovery.step = STEP_BEGUN;
    expect_only("recovery_running",
                until_closed | OF(STOP) | OF(START) | SETTINGS | OF(SET_UP_BACKUPS) | OF(BACKUP));
    core.record.recovery.step = STEP_COMMITTED;
    expect_only("recovery_running", until_closed);
    core.record.recovery.step = STEP_CLOSED;
    expect(NULL, 0);
}

static void test_a_rolling_restart(void **state)
{
    (void)state;
    core.record.restart.phase = RESTART_STOPPING;
    expect_only("restart_running",
                OF(RESTART) | OF(STOP) | OF(START) | SETTINGS | OF(AWAIT_RETURN) | OF(RESTORE) | RELEASES);
    core.record.recovery.step = STEP_BEGUN; /* That of the primary. */
    expect("restart_running", OF(RESTART) | SETTINGS | OF(AWAIT_RETURN) | OF(RESTORE) | RELEASES);
    expect("recovery_running", OF(RESTART_NODE) | OF(STOP) | OF(START) | OF(SET_UP_BACKUPS) | OF(BACKUP));
}

static void test_a_stop_keeps_its_pause_until_it_ends_or_fails(void **state)
{
    struct job job = {.host = &host, .core = &core};
    (void)state;
    for (enum shutdown_phase phase = 0; phase < SHUTDOWN_PHASE_NR; phase++) {
        shutdown_state_save(&job, &(struct shutdown_state){.phase = phase, .serial = 1});
        expect_only("shutdown_running",
                    phase == SHUTDOWN_STOPPING ? OF(PAUSE) | OF(BACKUP) | OF(RESTORE) | RELEASES : 0);
    }
    shutdown_state_save(&job,
                        &(struct shutdown_state){.phase = SHUTDOWN_STOPPING, .failure = "db1 did not stop"});
    expect(NULL, 0);
}

static void test_settings_on_trial_unless_they_wait_for_a_restart(void **state)
{
    json_t *declaration = json_object(), *none = json_object();
    const struct settings_proposal proposal = {.declaration = declaration, .operator_name = "ann"};
    json_t *trying = memo_begin(
        NULL, &(struct new_trial){.proposal = &proposal, .version = 1, .parameters = none, .probed = none});
    (void)state;
    for (enum version_state next = VERSION_TRYING; next <= VERSION_APPLIED; next++) {
        json_t *memo = next == VERSION_TRYING
                           ? json_incref(trying)
                           : memo_enter(trying, &(struct transition){.state = next, .reason = "why"});
        const bool is_at_work =
            next == VERSION_TRYING || next == VERSION_RESTARTING || next == VERSION_ROLLING_BACK;
        assert_int_equal(json_object_set_new(memos, SETTINGS_MEMO, memo), 0);
        expect_only("request_running", is_at_work ? OF(CHANGE_SETTINGS) | OF(RESTORE) | RELEASES : 0);
    }
    json_decref(trying);
    json_decref(declaration);
    json_decref(none);
}

static void expect_of_restore(enum restore_step step, bool is_beside, unsigned intents)
{
    struct job job = {.host = &host, .core = &core};
    restore_save(&job, (struct restore_state){.step = step, .beside = is_beside}, step);
    expect_only("restore_running", intents);
}

/* Whether another restore may take its place is for restore_order.c to say. */
static void test_a_restore_bars_more_once_it_replaces_the_data(void **state)
{
    const unsigned from_start = OF(RESTART) | OF(ROTATE_PASSWORDS) | OF(AWAIT_RETURN) | OF(SWITCHOVER) |
                                OF(SET_UP_BACKUPS) | OF(BACKUP) | OF(UPGRADE);
    const unsigned replacing = from_start | OF(STOP) | OF(START) | OF(CHANGE_SETTINGS);
    (void)state;
    expect_of_restore(RESTORING_COPYING, false, from_start);
    expect_of_restore(RESTORING_READY, false, from_start);
    expect_of_restore(RESTORING_STOPPING, false, replacing);
    expect_of_restore(RESTORING_INSTALLING, false, replacing);
    expect_of_restore(RESTORING_PROMOTING, false, replacing);
    expect_of_restore(RESTORING_UNDOING, false, replacing);
    expect_of_restore(RESTORING_FINISHED, false, 0);
    expect_of_restore(RESTORING_FAILED, false, 0);
}

static void test_a_copy_beside_the_cluster_bars_nothing(void **state)
{
    (void)state;
    expect_of_restore(RESTORING_COPYING, true, 0);
    expect_of_restore(RESTORING_READY, true, 0);
}

static void test_a_major_upgrade_bars_less_once_it_has_run(void **state)
{
    const unsigned two_releases = OF(ROTATE_PASSWORDS) | OF(RESTORE) | OF(UPGRADE) | OF(FORGET);
    const unsigned running = two_releases | OF(RESTART) | OF(STOP) | OF(START) | OF(CHANGE_SETTINGS) |
                             OF(AWAIT_RETURN) | OF(SET_UP_BACKUPS) | OF(DISTURB_UPGRADE);
    struct job job = {.host = &host, .core = &core};
    (void)state;
    for (enum upgrade_step step = UPGRADE_CHECKING; step <= UPGRADE_FAILED; step++) {
        upgrade_save(&job, (struct upgrade_state){.step = step}, step);
        if (step < UPGRADE_UPGRADED) {
            expect_only("major_upgrade_running", running | (step >= UPGRADE_CONVERTING ? OF(BACKUP) : 0));
        } else {
            expect_only("major_upgrade_unfinished", step <= UPGRADE_REVERTED ? two_releases : 0);
        }
    }
}

static void test_a_scheduled_switchover(void **state)
{
    (void)state;
    core.record.schedule.at_ms = 1;
    expect_only("switchover_scheduled", OF(RETURN));
    core.record.schedule.failure[0] = 'x';
    expect(NULL, 0);
}

static void test_a_repair_that_keeps_failing_does_not_bar_a_stop(void **state)
{
    struct task *repair = &core.tasks[COMMAND_REJOIN][1];
    (void)state;
    core.record.nodes[1].duty = DUTY_REJOIN;
    repair->state = TASK_RUNNING;
    expect_only("repair_running", OF(STOP) | OF(RETURN));
    repair->failures = 1;
    expect(NULL, 0);
    core.now_ms += 60000; /* This attempt gets somewhere. */
    expect_only("repair_running", OF(RETURN));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_an_unfinished_upgrade),
        TEST(test_a_cluster_that_is_not_managed),
        TEST(test_a_paused_cluster_can_be_stopped_and_started),
        TEST(test_a_failover_bars_less_once_it_has_committed),
        TEST(test_a_rolling_restart),
        TEST(test_a_stop_keeps_its_pause_until_it_ends_or_fails),
        TEST(test_settings_on_trial_unless_they_wait_for_a_restart),
        TEST(test_a_restore_bars_more_once_it_replaces_the_data),
        TEST(test_a_copy_beside_the_cluster_bars_nothing),
        TEST(test_a_major_upgrade_bars_less_once_it_has_run),
        TEST(test_a_scheduled_switchover),
        TEST(test_a_repair_that_keeps_failing_does_not_bar_a_stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
