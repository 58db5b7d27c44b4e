/* The decisions against a model of servers and agents, with faults drawn from a seed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "controller/reconcilers/settings/decide.h"

enum {
    NODES = 4,
    GOOD = 1,
    TRIAL = 2,
    KEPT = 3,
    SEEDS = 20000,
    STORMY_STEPS = 60,
    STEPS = 400,
    PATIENCE = 100
};

enum flaw { FLAW_NONE, FLAW_LOCKS_OUT, FLAW_DOES_NOT_START, FLAW_NR };

struct server {
    bool is_up, is_silent;
    int64_t version, running; /* In its files, and when it started. */
    bool is_unconfirmed, has_gone_back, is_blaming, has_expired;
};

static struct model {
    uint64_t seed, random;
    struct settings_world world;
    struct server servers[NODES];
    enum flaw flaw;
    uint32_t victim;  /* The node that does not start with the version. */
    int limit_change; /* By the version. 0: it needs no restart. */
    bool has_asked;
    uint32_t only; /* Of the rolling restart. */
    unsigned idle_steps;
    nodeset refreshed; /* Only the leader knows this. */
} model;

#define REQUIRE(condition)                                                                                   \
    if (!(condition)) {                                                                                      \
        fail_msg("seed %llu: %s", (unsigned long long)model.seed, #condition);                               \
    }

static unsigned draw(unsigned below)
{
    model.random = model.random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (unsigned)(model.random >> 33) % below;
}

static int limit_of(int64_t version)
{
    return version == TRIAL ? model.limit_change : 0;
}

static void go_back(struct server *server)
{
    server->version = GOOD;
    server->is_unconfirmed = false;
    server->has_gone_back = true;
}

static void begin(uint64_t seed)
{
    model = (struct model){.seed = seed, .random = seed};
    model.flaw = draw(FLAW_NR);
    model.victim = draw(NODES);
    model.limit_change = model.flaw == FLAW_DOES_NOT_START ? 2 * (int)draw(2) - 1 : (int)draw(3) - 1;
    model.has_asked = draw(3) > 0;
    model.world = (struct settings_world){.trial = TRIAL,
                                          .state = VERSION_TRYING,
                                          .fallback = GOOD,
                                          .wish = model.has_asked ? WISH_NOW : WISH_NONE,
                                          .primary = draw(NODES),
                                          .has_restarts = true};
    for (uint32_t i = 0; i < NODES; i++) {
        model.servers[i] = (struct server){.is_up = true, .version = GOOD, .running = GOOD};
        model.world.nodes[i].is_needed = draw(3) == 0;
    }
}

static void disturb(void)
{
    const uint32_t node = draw(NODES);
    struct server *server = &model.servers[node];
    switch (draw(12)) {
    case 0: server->is_up = node == model.world.primary || !server->is_up; break;
    case 1: server->is_silent = !server->is_silent; break;
    case 2: model.world.is_suspended = !model.world.is_suspended; break;
    case 3:
        if (server->is_up && model.flaw != FLAW_LOCKS_OUT) { /* A failover. */
            model.world.primary = node;
            model.world.is_restarting = false;
        }
        break;
    case 4:
        if (server->is_unconfirmed && server->version == TRIAL) {
            go_back(server);
            server->has_expired = true;
        }
        break;
    case 5: model.refreshed = 0; break; /* A new leader. */
    default: break;
    }
}

static void heal(void)
{
    model.world.is_suspended = false;
    for (uint32_t i = 0; i < NODES; i++) {
        model.servers[i].is_up = true;
        model.servers[i].is_silent = false;
    }
}

static int pending_change(const struct server *server)
{
    return limit_of(server->version) - limit_of(server->running);
}

static void observe(void)
{
    model.world.is_overdue = model.idle_steps > PATIENCE;
    for (uint32_t i = 0; i < NODES; i++) {
        const struct server *server = &model.servers[i];
        const int change = server->is_up && model.world.is_surveyed ? pending_change(server) : 0;
        model.world.nodes[i] = (struct settings_node){.is_in_service = true,
                                                      .serves = server->is_up,
                                                      .is_needed = model.world.nodes[i].is_needed,
                                                      .is_heard = !server->is_silent,
                                                      .is_awaited = server->is_silent,
                                                      .version = server->version,
                                                      .is_unconfirmed = server->is_unconfirmed,
                                                      .has_gone_back = server->has_gone_back,
                                                      .is_blaming = server->is_blaming,
                                                      .has_expired = server->has_expired,
                                                      .needs_refresh = (model.refreshed & NODE_BIT(i)) == 0,
                                                      .needs_restart = change != 0,
                                                      .lowers = (change < 0),
                                                      .raises = (change > 0)};
    }
}

/* One node of the rolling restart, in the order of restart/plan.h. */
static void restart_next(void)
{
    const uint32_t primary = model.world.primary;
    const bool is_primary_first = pending_change(&model.servers[primary]) < 0;
    for (uint32_t n = 0; n < NODES; n++) {
        const uint32_t i = (primary + n + !is_primary_first) % NODES;
        struct server *server = &model.servers[i];
        if (!server->is_up || pending_change(server) == 0 || (model.only != NO_NODE && i != model.only)) {
            continue;
        }
        if (model.flaw == FLAW_DOES_NOT_START && i == model.victim && server->version == TRIAL) {
            go_back(server);
            server->is_blaming = true;
            model.world.shows_failure = true;
            break;
        }
        server->running = server->version;
        return;
    }
    model.world.is_restarting = false;
}

static void enter(enum version_state state)
{
    struct settings_world *world = &model.world;
    if (state == VERSION_ROLLING_BACK) {
        world->wish = world->state == VERSION_TRYING ? WISH_NONE : WISH_NOW;
        world->spreads_failure = world->is_restarting;
        world->fallback = world->state != VERSION_TRYING && draw(2) == 0 ? KEPT : GOOD;
    } else if (state == VERSION_APPLIED || state == VERSION_ROLLED_BACK) {
        world->fallback = state == VERSION_APPLIED ? TRIAL : world->fallback;
        world->trial = 0;
    }
    world->state = state;
    model.idle_steps = 0;
}

static void check_try(uint32_t node)
{
    unsigned n_proven = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        const struct server *other = &model.servers[i];
        const bool is_spare = i != model.world.primary && other->is_up && other->version != TRIAL &&
                              !model.world.nodes[i].is_needed;
        REQUIRE(other->version != TRIAL || !other->is_unconfirmed);
        REQUIRE(!is_spare || !model.world.nodes[node].is_needed || model.servers[node].has_expired);
        n_proven += other->version == TRIAL;
    }
    REQUIRE(node != model.world.primary || n_proven > 0);
}

static void carry_out(struct settings_move move)
{
    struct settings_world *world = &model.world;
    struct server *server = &model.servers[move.node == NO_NODE ? 0 : move.node];
    const struct server *primary = &model.servers[world->primary];
    const bool may_leave_trial =
        server == primary || server->is_unconfirmed || limit_of(primary->running) <= limit_of(GOOD);
    model.idle_steps = move.kind == MOVE_NONE ? 0 : model.idle_steps + 1;
    REQUIRE(!world->is_suspended || move.kind == MOVE_NONE);
    switch (move.kind) {
    case MOVE_NONE:
    case MOVE_WAIT: return;
    case MOVE_SURVEY: world->is_surveyed = true; return;
    case MOVE_TRY:
        if (move.version == world->trial) {
            check_try(move.node);
        }
        REQUIRE(move.version != KEPT || server->version != TRIAL || may_leave_trial);
        *server = (struct server){.is_up = server->is_up,
                                  .version = move.version,
                                  .running = server->running,
                                  .is_unconfirmed = true};
        break;
    case MOVE_PROVE:
        if (server->is_up && model.flaw == FLAW_LOCKS_OUT) {
            enter(VERSION_ROLLING_BACK);
        }
        server->is_unconfirmed = !server->is_up || model.flaw == FLAW_LOCKS_OUT;
        break;
    case MOVE_CONFIRM:
        REQUIRE(move.version != world->trial);
        server->is_unconfirmed = false;
        break;
    case MOVE_REVERT:
        REQUIRE(may_leave_trial && world->fallback != KEPT);
        go_back(server);
        break;
    case MOVE_REFRESH:
        REQUIRE(move.version == TRIAL && primary->version == TRIAL && !primary->is_unconfirmed);
        model.refreshed |= move.node < NODES ? NODE_BIT(move.node) : 0;
        break;
    case MOVE_RESTART:
        REQUIRE(model.has_asked);
        world->is_restarting = true;
        world->spreads_failure = world->shows_failure = false;
        model.only = move.node;
        break;
    case MOVE_CANCEL_RESTART: world->is_restarting = world->shows_failure = false; break;
    case MOVE_ENTER: enter(move.state); break;
    case MOVE_FAIL: enter(VERSION_ROLLING_BACK); break;
    }
    world->is_surveyed = false;
}

static void check_outcome(void)
{
    const enum version_state state = model.world.state;
    REQUIRE(state == VERSION_APPLIED || state == VERSION_ROLLED_BACK || state == VERSION_RESTART_PENDING);
    REQUIRE((state == VERSION_RESTART_PENDING) ==
            (!model.has_asked && model.limit_change != 0 && model.flaw != FLAW_LOCKS_OUT));
    REQUIRE(!model.world.shows_failure || model.seed % 2 == 1);
    REQUIRE(model.flaw != FLAW_NONE || state != VERSION_ROLLED_BACK);
    REQUIRE(model.flaw != FLAW_LOCKS_OUT || state == VERSION_ROLLED_BACK);
    for (uint32_t i = 0; i < NODES; i++) {
        REQUIRE(model.servers[i].version == (state == VERSION_ROLLED_BACK ? model.world.fallback : TRIAL));
        REQUIRE(!model.servers[i].is_unconfirmed);
    }
    REQUIRE(state == VERSION_RESTART_PENDING || pending_change(&model.servers[model.world.primary]) == 0 ||
            model.seed % 2 == 1); /* A failover may have promoted a node that was away. */
}

/* Even seeds have no faults. */
static void test_every_change_ends_well(void **state)
{
    unsigned outcomes[VERSION_STATE_NR] = {0};
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        begin(seed);
        for (unsigned step = 0; step < STEPS; step++) {
            (seed % 2 == 1 && step < STORMY_STEPS ? disturb : heal)();
            if (model.world.is_restarting && !model.world.is_suspended && draw(2) == 0) {
                restart_next();
            }
            observe();
            const struct settings_move move = settings_decide(&model.world);
            carry_out(move);
            if (move.kind == MOVE_NONE && step > STORMY_STEPS && !model.world.is_restarting) {
                break;
            }
        }
        check_outcome();
        outcomes[model.world.state]++;
    }
    assert_true(outcomes[VERSION_APPLIED] > 0 && outcomes[VERSION_ROLLED_BACK] > 0 &&
                outcomes[VERSION_RESTART_PENDING] > 0);
}

static void test_a_trial_without_a_working_standby_fails_in_the_end(void **state)
{
    (void)state;
    begin(0);
    for (uint32_t i = 0; i < NODES; i++) {
        model.servers[i].is_up = i == model.world.primary;
    }
    observe();
    assert_int_equal(settings_decide(&model.world).kind, MOVE_WAIT);
    model.world.is_overdue = true;
    assert_int_equal(settings_decide(&model.world).kind, MOVE_FAIL);
}

static void test_a_node_that_refuses_the_good_version_holds_up_no_other(void **state)
{
    (void)state;
    begin(0);
    model.servers[1].version = model.servers[2].version = 0;
    model.servers[2].is_up = false;
    model.world.trial = 0;
    observe();
    model.world.nodes[1].is_resting = true;
    const struct settings_move move = settings_decide(&model.world);
    assert_true(move.kind == MOVE_TRY && move.node == 2 && move.version == GOOD);
}

static void expect_move(enum move_kind kind, uint32_t node)
{
    observe();
    model.world.nodes[NODES - 1].is_heard = false; /* Its agent is down, and holds up nothing. */
    const struct settings_move move = settings_decide(&model.world);
    assert_int_equal(move.kind, kind);
    assert_int_equal(move.node, node);
    carry_out(move);
}

static void test_poolers_are_refreshed_before_the_trial_ends_also_by_a_new_leader(void **state)
{
    (void)state;
    for (int needs_restart = 0; needs_restart <= 1; needs_restart++) {
        model = (struct model){.limit_change = needs_restart,
                               .world = {.trial = TRIAL, .state = VERSION_TRYING, .fallback = GOOD}};
        for (uint32_t i = 0; i < NODES; i++) {
            model.servers[i] =
                (struct server){.is_up = true, .version = i == 0 ? GOOD : TRIAL, .running = GOOD};
        }
        expect_move(MOVE_TRY, 0);
        expect_move(MOVE_PROVE, 0);
        expect_move(MOVE_REFRESH, 0);
        expect_move(MOVE_REFRESH, 1);
        model.refreshed = 0; /* A new leader cannot know how those ended. */
        for (uint32_t i = 0; i < NODES - 1; i++) {
            expect_move(MOVE_REFRESH, i);
        }
        expect_move(MOVE_SURVEY, NO_NODE);
        expect_move(MOVE_ENTER, NO_NODE);
        assert_int_equal(model.world.state, needs_restart ? VERSION_RESTART_PENDING : VERSION_APPLIED);
        model.refreshed = 0; /* The next one renews no connections. */
        expect_move(MOVE_SURVEY, NO_NODE);
        expect_move(MOVE_NONE, NO_NODE);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_change_ends_well),
        cmocka_unit_test(test_a_trial_without_a_working_standby_fails_in_the_end),
        cmocka_unit_test(test_a_node_that_refuses_the_good_version_holds_up_no_other),
        cmocka_unit_test(test_poolers_are_refreshed_before_the_trial_ends_also_by_a_new_leader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
