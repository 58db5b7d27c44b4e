/* A restore of the whole cluster (R17), from the moment in which a node runs with the restored copy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "controller/core/status.h"
#include "tests/unit/core_world.h"

enum { IDENTIFIER = 7, FOREIGN_IDENTIFIER = 8, RESTORED_TIMELINE = 5 };
#define ALL_NODES (NODE_BIT(PG1) | NODE_BIT(PG2) | NODE_BIT(PG3))

static void ask_restore(struct world *w, uint32_t node, uint64_t identifier)
{
    struct request request = {.kind = REQUEST_FAILOVER,
                              .flag = true,
                              .committed_epoch = w->core.record.committed_epoch,
                              .restored_identifier = identifier,
                              .text = "restore to noon"};
    (void)snprintf(request.node, sizeof request.node, "pg%u", node + 1);
    submit(w, request);
}

static struct world *new_paused_world(void)
{
    struct world *w = new_world();
    w->core.format = 4;
    ask(w, REQUEST_PAUSE, "", false);
    return w;
}

static void record_restore(const struct world *w, uint32_t node)
{
    COMMIT(.kind = record_is_unsettled(&w->core.record) ? ENTRY_AGAIN : ENTRY_BEGIN, .node = node,
           .system_identifier = IDENTIFIER,
           .recovery = {.wanted = node, .accept_loss = true, .restores = true});
}

static void expect_restored(const struct world *w, uint32_t node)
{
    const struct record *record = &w->core.record;
    assert_int_equal(record->recovery.step, STEP_CLOSED);
    assert_true(record->recovery.restores);
    assert_false(record->recovery.rolled_back);
    assert_int_equal(record->primary, node);
    assert_int_equal(record->n_timelines, 1);
    assert_int_equal(record->timeline, RESTORED_TIMELINE);
    assert_int_equal(record->n_unrevoked, 0);
    assert_int_equal(rule_members(record_newest_rule(record)), ALL_NODES & ~NODE_BIT(node));
}

static void test_r17_any_node_can_be_restored_and_all_others_are_cloned(void **state)
{
    (void)state;
    for (uint32_t node = PG1; node <= PG3; node++) {
        struct world *w = new_paused_world();
        w->servers[PG1].alive = false;
        is_serving(w, node, RESTORED_TIMELINE, 0x1000);
        ask_restore(w, node, IDENTIFIER);
        assert_int_equal(w->reply_code, ERR_OK);
        pass(w, 15000);
        expect_restored(w, node);
        assert_int_equal(w->ran[COMMAND_REJOIN], 2);
        assert_int_equal(w->repaired, HOOK_RECLONE);
        expect_news(w, "restore started: restore to noon, requested by ann");
        expect_news(w, "restore finished");
    }
}

static void test_r17_commits_wait_for_the_standbys_that_the_restore_has_stopped(void **state)
{
    (void)state;
    struct world *w = new_paused_world();
    w->servers[PG1].alive = w->servers[PG3].alive = false;
    is_serving(w, PG2, RESTORED_TIMELINE, 0x1000);
    pass(w, 5000);
    w->stuck = COMMAND_REJOIN;
    ask_restore(w, PG2, IDENTIFIER);
    pass(w, 500);
    assert_int_equal(w->core.tasks[COMMAND_REJOIN][PG3].state, TASK_RUNNING);
    pass(w, w->core.record.settings.degrade_after_ms - 1500);
    assert_int_equal(record_newest_rule(&w->core.record)->acks, 1);
    pass(w, 4000);
    assert_int_equal(record_newest_rule(&w->core.record)->acks, 0);
}

static void test_r17_the_record_takes_the_system_identifier_of_the_backup(void **state)
{
    (void)state;
    struct world *w = new_paused_world();
    is_serving(w, PG2, RESTORED_TIMELINE, 0x1000);
    w->servers[PG2].is_foreign = true;
    pass(w, 1000);
    ask_restore(w, PG2, FOREIGN_IDENTIFIER);
    for (unsigned i = 0; i < 600; i++) {
        pass(w, TICK_MS);
        for (uint32_t node = PG1; node <= PG3; node++) { /* A clone has the identifier of its source. */
            w->servers[node].is_foreign = w->servers[node].position.timeline == RESTORED_TIMELINE;
        }
    }
    assert_int_equal(w->core.record.system_identifier, FOREIGN_IDENTIFIER);
    expect_restored(w, PG2);
}

static void test_r17_a_request_needs_the_pause_the_format_and_a_node(void **state)
{
    (void)state;
    struct world *w = new_paused_world();
    w->core.format = 3;
    ask_restore(w, PG2, IDENTIFIER);
    expect_refusal(w, "not supported by every controller");
    w->core.format = 4;
    ask_restore(w, PG4, IDENTIFIER);
    expect_refusal(w, "pg4 is not a node");
    struct request request = {.kind = REQUEST_FAILOVER, .node = "pg2", .restored_identifier = IDENTIFIER};
    submit(w, request);
    expect_refusal(w, "has to be a forced failover");
    request.flag = true;
    request.kind = REQUEST_SWITCHOVER;
    submit(w, request);
    expect_refusal(w, "has to be a forced failover");
    request.kind = REQUEST_FAILOVER;
    request.committed_epoch = w->core.record.committed_epoch + 1;
    submit(w, request);
    expect_refusal(w, "no longer paused for this restore");
    ask_restore(w, PG2, IDENTIFIER);
    assert_int_equal(w->reply_code, ERR_OK);
    ask_restore(w, PG2, IDENTIFIER);
    expect_refusal(w, "no longer paused for this restore");
}

static void test_r17_an_old_primary_that_runs_is_fenced_and_loses_its_standbys(void **state)
{
    (void)state;
    struct world *w = new_paused_world();
    is_serving(w, PG2, RESTORED_TIMELINE, 0x1000);
    w->stuck = COMMAND_INSTALL;
    ask_restore(w, PG2, IDENTIFIER);
    assert_true(record_trusts_stamp(&w->core.record, w->core.record.rules[0].number, 1)); /* For a freeze. */
    pass(w, 500);
    const struct record *record = &w->core.record;
    assert_int_equal(record->recovery.candidate, PG2);
    assert_int_equal(record->nodes[PG3].frozen_epoch, record->epoch);
    assert_string_equal(w->servers[PG1].list, RULE_FENCED);
    assert_int_equal(record->nodes[PG3].restored_epoch, record->epoch);
    assert_string_equal(record->nodes[PG3].duty_why, "the cluster was restored from a backup");
    assert_int_equal(record->nodes[PG2].restored_epoch, 0);
}

static void test_r17_a_standby_that_cannot_be_frozen_holds_nothing_up(void **state)
{
    (void)state;
    struct world *w = new_paused_world();
    is_serving(w, PG2, RESTORED_TIMELINE, 0x1000);
    w->stuck = COMMAND_FREEZE;
    ask_restore(w, PG2, IDENTIFIER);
    pass(w, 2000);
    assert_int_equal(w->core.record.recovery.candidate, NO_NODE);
    pass(w, 2000);
    assert_int_equal(w->core.record.recovery.candidate, PG2);
}

static void test_r17_a_required_fence_is_awaited_unless_the_old_primary_is_restored(void **state)
{
    (void)state;
    for (uint32_t node = PG1; node <= PG2; node++) {
        struct world *w = new_paused_world();
        w->core.fence_required = true;
        w->slow = HOOK_FENCE;
        is_serving(w, node, RESTORED_TIMELINE, 0x1000);
        ask_restore(w, node, IDENTIFIER);
        pass(w, 5000);
        assert_int_equal(w->core.record.recovery.candidate, node == PG1 ? PG1 : NO_NODE);
    }
}

static void test_r17_nothing_takes_the_place_of_the_restored_node(void **state)
{
    (void)state;
    struct world *w = new_world_of(3, 1);
    record_restore(w, PG2);
    choose(PG2);
    COMMIT(.kind = ENTRY_PROMOTING);
    again();
    is_serving(w, PG1, 1, 0x100);
    is_standby(w, PG3, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);
    expect_reason(w, "restore is blocked: pg2, which was given the restored data, does not answer");
    assert_int_equal(core_nodes_to_start(&w->core), NODE_BIT(PG2));

    ask(w, REQUEST_FAILOVER, "", true);
    expect_refusal(w, "only pg2 has the restored data");

    is_standby(w, PG2, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);
    expect_reason(w, "has become a standby");
    is_serving(w, PG2, RESTORED_TIMELINE, 0x80);
    assert_int_equal(chosen(w), PG2);
    assert_true(record_is_restoring(&w->core.record));
}

static void test_r17_the_restored_node_stays_in_the_specification(void **state)
{
    (void)state;
    struct world *w = new_world();
    w->core.format = 4;
    ask(w, REQUEST_DRAIN, "pg3", true); /* No rule names it then. */
    pass(w, 3000);
    ask(w, REQUEST_PAUSE, "", false);
    ask_restore(w, PG3, IDENTIFIER);
    struct spec spec = the_spec();
    spec.n_nodes--;
    apply(w, spec);
    expect_refusal(w, "pg3 cannot be removed");
    is_serving(w, PG3, RESTORED_TIMELINE, 0x1000);
    pass(w, 15000);
    expect_restored(w, PG3);
}

static void test_r17_only_force_to_another_node_gives_the_restore_up(void **state)
{
    (void)state;
    struct world *w = new_world_of(3, 1);
    record_restore(w, PG2);
    force(PG2, 0);
    assert_true(record_is_restoring(&w->core.record));
    force(PG3, 0);
    assert_false(w->core.record.recovery.restores);
    is_standby(w, PG3, 1, 0x100);
    assert_int_equal(chosen(w), PG3);
}

static void test_r17_after_the_promotion_only_a_copy_of_it_continues_the_restore(void **state)
{
    (void)state;
    for (uint32_t timeline = 0; timeline <= RESTORED_TIMELINE; timeline += RESTORED_TIMELINE) {
        struct world *w = new_world_of(3, 1);
        record_restore(w, PG2);
        promote(PG2, 1, RESTORED_TIMELINE, 0x80);
        force(PG3, 0);
        freeze(PG3, timeline, 0x100);
        choose(PG3);
        assert_int_equal(w->core.record.recovery.restores, timeline == RESTORED_TIMELINE);
    }
}

/* pg2 was promoted to timeline 2 in a failover that got stuck. */
static void test_r17_a_former_candidate_does_not_return_without_force(void **state)
{
    (void)state;
    struct world *w = new_failover_after_a_promotion(true);
    record_restore(w, PG3);
    force(PG1, 0);
    again();
    is_serving(w, PG2, 2, 0x200);
    is_standby(w, PG3, 1, 0x100);
    assert_int_equal(chosen(w), NO_NODE);
}

static void test_r17_the_copy_is_not_taken_for_the_timeline_that_its_node_began(void **state)
{
    (void)state;
    struct world *w = new_failover_after_a_promotion(true);
    record_restore(w, PG2);
    is_serving(w, PG2, 2, 0x200);
    assert_int_equal(chosen(w), PG2);
    assert_int_equal(w->core.record.n_timelines, 0);
}

static void test_r17_a_second_restore_replaces_the_first(void **state)
{
    (void)state;
    struct world *w = new_world_of(3, 1);
    record_restore(w, PG2);
    promote(PG2, 1, RESTORED_TIMELINE, 0x80);
    record_restore(w, PG3);
    COMMIT(.kind = ENTRY_PAUSE);
    record_restore(w, PG3); /* Also to the same node, before it is chosen. */
    assert_false(w->core.record.paused);
    assert_int_equal(quarantined(), ALL_NODES);
    assert_int_not_equal(w->core.record.nodes[PG2].promoted_epoch, 0);
    is_serving(w, PG2, RESTORED_TIMELINE, 0x200);
    assert_int_equal(chosen(w), NO_NODE);
    is_serving(w, PG3, RESTORED_TIMELINE, 0x40);
    w->stuck = COMMAND_NONE;
    pass(w, 15000);
    expect_restored(w, PG3);
}

static void test_r17_a_restore_of_the_old_primary_in_a_stuck_restart_is_no_rollback(void **state)
{
    (void)state;
    struct world *w = new_world_of(3, 1);
    COMMIT(.kind = ENTRY_BEGIN,
           .recovery = {.kind = RECOVERY_SWITCHOVER, .wanted = NO_NODE, .restarts = true});
    COMMIT(.kind = ENTRY_AGAIN, .node = PG1, .flag = true, .recovery.restarts = true);
    record_restore(w, PG1);
    is_serving(w, PG1, RESTORED_TIMELINE, 0x80);
    take_over(w);
    pass(w, 15000);
    expect_restored(w, PG1);
    expect_news(w, "restore finished: pg1 is the primary");
    assert_int_equal(w->hooks[HOOK_RESUME], 1);
}

static void test_r17_a_node_that_leaves_and_returns_still_keeps_its_old_data(void **state)
{
    (void)state;
    struct world *w = new_world_of(3, 1);
    record_restore(w, PG2);
    promote(PG2, 1, RESTORED_TIMELINE, 0x80);
    prove();
    COMMIT(.kind = ENTRY_CHASED, .rule = w->core.record.unrevoked[0]);
    COMMIT(.kind = ENTRY_CLOSED);
    specify(NODE_BIT(PG1) | NODE_BIT(PG2), 1);
    assert_int_equal(record_find(&w->core.record, "pg3"), NO_NODE);
    specify(ALL_NODES, 1);
    assert_int_equal(w->core.record.nodes[PG3].restored_epoch, w->core.record.epoch);
}

static void test_r17_an_upgrade_loses_nothing_and_leaves_the_drained_standby_alone(void **state)
{
    (void)state;
    struct world *w = new_paused_world();
    const struct record *record = &w->core.record;
    w->core.format = 5;
    ask(w, REQUEST_DRAIN, "pg3", true);
    is_serving(w, PG1, RESTORED_TIMELINE, 0x1000);
    submit(w, (struct request){.kind = REQUEST_FAILOVER,
                               .node = "pg1",
                               .flag = true,
                               .committed_epoch = record->committed_epoch,
                               .restored_identifier = IDENTIFIER,
                               .upgrades = true});
    pass(w, 2000); /* Less than a restore waits before it clones a listed standby. */
    assert_int_equal(record->recovery.step, STEP_CLOSED);
    assert_string_equal(record->recovery.loss, "");
    assert_int_equal(rule_members(record_newest_rule(record)), NODE_BIT(PG2));
    pass(w, 60000);
    assert_true(record->nodes[PG3].is_kept && record->nodes[PG3].duty == DUTY_RECLONE);
    ask(w, REQUEST_DRAIN, "pg3", false);
    pass(w, 10000);
    assert_true(!record->nodes[PG3].is_kept && record->nodes[PG3].duty == DUTY_NONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_r17_any_node_can_be_restored_and_all_others_are_cloned),
        cmocka_unit_test(test_r17_commits_wait_for_the_standbys_that_the_restore_has_stopped),
        cmocka_unit_test(test_r17_the_record_takes_the_system_identifier_of_the_backup),
        cmocka_unit_test(test_r17_a_request_needs_the_pause_the_format_and_a_node),
        cmocka_unit_test(test_r17_an_old_primary_that_runs_is_fenced_and_loses_its_standbys),
        cmocka_unit_test(test_r17_a_standby_that_cannot_be_frozen_holds_nothing_up),
        cmocka_unit_test(test_r17_a_required_fence_is_awaited_unless_the_old_primary_is_restored),
        cmocka_unit_test(test_r17_nothing_takes_the_place_of_the_restored_node),
        cmocka_unit_test(test_r17_the_restored_node_stays_in_the_specification),
        cmocka_unit_test(test_r17_only_force_to_another_node_gives_the_restore_up),
        cmocka_unit_test(test_r17_after_the_promotion_only_a_copy_of_it_continues_the_restore),
        cmocka_unit_test(test_r17_a_former_candidate_does_not_return_without_force),
        cmocka_unit_test(test_r17_the_copy_is_not_taken_for_the_timeline_that_its_node_began),
        cmocka_unit_test(test_r17_a_second_restore_replaces_the_first),
        cmocka_unit_test(test_r17_a_restore_of_the_old_primary_in_a_stuck_restart_is_no_rollback),
        cmocka_unit_test(test_r17_a_node_that_leaves_and_returns_still_keeps_its_old_data),
        cmocka_unit_test(test_r17_an_upgrade_loses_nothing_and_leaves_the_drained_standby_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
