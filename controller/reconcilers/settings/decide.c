#include "controller/reconcilers/settings/decide.h"

#include <stddef.h>

#define AWAITED "has an agent that has yet to report"

typedef bool (*node_test)(const struct settings_world *world, const struct settings_node *node);

static uint32_t find(const struct settings_world *world, node_test test)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (test(world, &world->nodes[i])) {
            return i;
        }
    }
    return NO_NODE;
}

static struct settings_move just(enum move_kind kind, uint32_t node)
{
    return (struct settings_move){.kind = kind, .node = node};
}

static struct settings_move wait_for(uint32_t node, const char *why)
{
    return (struct settings_move){.kind = MOVE_WAIT, .node = node, .why = why};
}

static struct settings_move call(const struct settings_world *world, enum move_kind kind, uint32_t node,
                                 int64_t version)
{
    return world->nodes[node].is_resting
               ? wait_for(node, NULL)
               : (struct settings_move){.kind = kind, .node = node, .version = version};
}

static struct settings_move enter(const struct settings_world *world, enum version_state state)
{
    return (struct settings_move){
        .kind = state == world->state ? MOVE_NONE : MOVE_ENTER, .node = NO_NODE, .state = state};
}

/* --- Kinds of nodes */

static bool is_standby(const struct settings_world *world, const struct settings_node *node)
{
    return node->is_in_service && node != &world->nodes[world->primary];
}

static bool has_trial(const struct settings_world *world, const struct settings_node *node)
{
    return node->is_heard && node->version == world->trial;
}

static bool is_unproven(const struct settings_world *world, const struct settings_node *node)
{
    return has_trial(world, node) && node->is_unconfirmed;
}

static bool is_tried_standby(const struct settings_world *world, const struct settings_node *node)
{
    return is_standby(world, node) && has_trial(world, node);
}

static bool is_untried_standby(const struct settings_world *world, const struct settings_node *node)
{
    return is_standby(world, node) && node->is_heard && node->serves && !node->is_refusing &&
           node->version != world->trial;
}

static bool is_spare(const struct settings_world *world, const struct settings_node *node)
{
    return is_untried_standby(world, node) && !node->is_needed;
}

/* The version may be why the controllers could not confirm it. No other node tries it until that is known. */
static bool is_suspect(const struct settings_world *world, const struct settings_node *node)
{
    return world->state == VERSION_TRYING && node->is_heard && node->is_in_service && node->has_expired &&
           !node->is_repaired;
}

static bool is_blaming(const struct settings_world *world, const struct settings_node *node)
{
    (void)world;
    return node->is_heard && node->is_blaming;
}

static bool is_awaited(const struct settings_world *world, const struct settings_node *node)
{
    (void)world;
    return node->is_awaited;
}

static bool needs_restart(const struct settings_world *world, const struct settings_node *node)
{
    (void)world;
    return node->needs_restart;
}

/* A delayed standby may need the higher limit for hours. */
static bool will_release(const struct settings_world *world, const struct settings_node *node)
{
    (void)world;
    return node->is_heard && node->can_release && !node->is_delayed;
}

static bool is_too_low(const struct settings_world *world, const struct settings_node *node)
{
    (void)world;
    return node->is_too_low && !node->is_resting;
}

/* --- The version that has had its trial */

static struct settings_move catch_up_node(const struct settings_world *world, uint32_t i)
{
    const struct settings_node *node = &world->nodes[i];
    if (node->version == world->fallback && node->is_unconfirmed) {
        return call(world, MOVE_CONFIRM, i, world->fallback);
    }
    /* Unlike a try, that restores the values of ALTER SYSTEM. */
    if (node->version > world->fallback && !node->has_gone_back) {
        return call(world, MOVE_REVERT, i, node->version);
    }
    bool lacks = node->version != world->fallback;
    return lacks && world->fallback != 0 ? call(world, MOVE_TRY, i, world->fallback)
                                         : just(MOVE_NONE, NO_NODE);
}

/* No node holds up another. A trial that goes forward keeps those that have its version, or can try it. */
static struct settings_move catch_up(const struct settings_world *world)
{
    const bool goes_forward = world->trial != 0 && world->state != VERSION_ROLLING_BACK;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct settings_node *node = &world->nodes[i];
        bool is_left_out = goes_forward && (node->serves || node->version == world->trial);
        struct settings_move move = catch_up_node(world, i);
        if (node->is_heard && !node->is_resting && !is_left_out && move.kind != MOVE_NONE) {
            return move;
        }
    }
    return just(MOVE_NONE, NO_NODE);
}

static struct settings_move keep(const struct settings_world *world)
{
    const struct settings_move move = catch_up(world);
    const uint32_t low = find(world, is_too_low);
    if (move.kind != MOVE_NONE) {
        return move;
    }
    if (!world->is_surveyed) {
        return just(MOVE_SURVEY, NO_NODE);
    }
    return just(low == NO_NODE ? MOVE_NONE : MOVE_RESTART, low);
}

/* --- Forward */

/* One node at a time, and the primary last. MOVE_NONE: all that serve have the version. */
static struct settings_move spread(const struct settings_world *world)
{
    const struct settings_node *primary = &world->nodes[world->primary];
    uint32_t node;
    if ((node = find(world, is_unproven)) != NO_NODE) {
        return call(world, MOVE_PROVE, node, world->trial);
    }
    if ((node = find(world, is_awaited)) != NO_NODE) {
        return wait_for(node, AWAITED);
    }
    if ((node = find(world, is_suspect)) != NO_NODE && !world->nodes[node].serves) {
        return wait_for(node, "has not worked since it tried the version");
    }
    node = node != NO_NODE && node != world->primary ? node : find(world, is_spare);
    node = node != NO_NODE ? node : find(world, is_untried_standby);
    if (node != NO_NODE) {
        return call(world, MOVE_TRY, node, world->trial);
    }
    if (!primary->is_heard) {
        return wait_for(world->primary, "has an agent that does not answer");
    }
    if (primary->version == world->trial) {
        return just(MOVE_NONE, NO_NODE);
    }
    if (find(world, is_tried_standby) == NO_NODE && (node = find(world, is_standby)) != NO_NODE) {
        return wait_for(node, "cannot try the version, and neither can another standby");
    }
    return call(world, MOVE_TRY, world->primary, world->trial);
}

static bool needs_refresh(const struct settings_world *world, const struct settings_node *node)
{
    return world->state == VERSION_TRYING && node->is_heard && node->needs_refresh;
}

static struct settings_move conclude(const struct settings_world *world)
{
    const uint32_t holding = find(world, will_release), low = find(world, is_too_low);
    const uint32_t stale = find(world, needs_refresh);
    if (stale != NO_NODE) {
        return (struct settings_move){.kind = MOVE_REFRESH, .node = stale, .version = world->trial};
    }
    if (!world->is_surveyed) {
        return just(MOVE_SURVEY, NO_NODE);
    }
    if (holding != NO_NODE) {
        return wait_for(holding, "has not replayed the primary's lower limits");
    }
    if (low != NO_NODE && (world->state == VERSION_RESTART_PENDING || world->state == VERSION_SCHEDULED)) {
        return just(MOVE_RESTART, low); /* A node that had started with the version was promoted. */
    }
    if (find(world, needs_restart) == NO_NODE) {
        return enter(world, VERSION_APPLIED);
    }
    if (world->wish == WISH_LATER) {
        return enter(world, VERSION_SCHEDULED);
    }
    if (world->wish == WISH_NONE || (world->state == VERSION_RESTARTING && !world->has_restarts)) {
        return enter(world, VERSION_RESTART_PENDING);
    }
    return world->state == VERSION_RESTARTING ? just(MOVE_RESTART, NO_NODE)
                                              : enter(world, VERSION_RESTARTING);
}

static struct settings_move go_forward(const struct settings_world *world)
{
    const uint32_t blaming = find(world, is_blaming);
    if (blaming != NO_NODE) {
        return just(MOVE_FAIL, blaming);
    }
    if (world->is_restarting) {
        return just(MOVE_NONE, NO_NODE);
    }
    if (world->is_overdue && world->state == VERSION_TRYING) {
        return just(MOVE_FAIL, NO_NODE);
    }
    if (world->is_overdue && world->state == VERSION_RESTARTING) {
        return enter(world, VERSION_RESTART_PENDING);
    }
    struct settings_move move = catch_up(world);
    move = move.kind != MOVE_NONE ? move : spread(world);
    return move.kind != MOVE_NONE ? move : conclude(world);
}

/* --- Back */

static bool can_revert(const struct settings_world *world, const struct settings_node *node)
{
    return has_trial(world, node) && !(world->is_overdue && node->is_resting);
}

/* An agent takes back one version only, and knows nothing of a way back that is newer than the trial. */
static struct settings_move take_back(const struct settings_world *world, uint32_t node)
{
    return (world->nodes[node].has_gone_back && world->fallback != 0) || world->fallback > world->trial
               ? call(world, MOVE_TRY, node, world->fallback)
               : call(world, MOVE_REVERT, node, world->trial);
}

static bool is_first_to_revert(const struct settings_world *world, const struct settings_node *node)
{
    return can_revert(world, node) && node->is_unconfirmed;
}

/* Its agent would return to the failed version. */
static bool is_back_unconfirmed(const struct settings_world *world, const struct settings_node *node)
{
    return node->is_heard && node->version == world->fallback && node->is_unconfirmed && !node->is_resting;
}

/* The primary goes first, and drops a limit that it has raised before any standby's files do. If it also has to raise
 * another, the standbys need their files first, and the rolling restart holds their limits. */
static struct settings_move go_back(const struct settings_world *world)
{
    const struct settings_node *primary = &world->nodes[world->primary];
    const bool may_restart = world->wish == WISH_NOW && world->has_restarts;
    uint32_t node;
    if (world->is_restarting) {
        return just(world->spreads_failure ? MOVE_CANCEL_RESTART : MOVE_NONE, NO_NODE);
    }
    if ((node = find(world, is_back_unconfirmed)) != NO_NODE) {
        return call(world, MOVE_CONFIRM, node, world->fallback);
    }
    if ((node = find(world, is_first_to_revert)) != NO_NODE) {
        return take_back(world, node);
    }
    if (primary->is_awaited) {
        return wait_for(world->primary, AWAITED);
    }
    if (has_trial(world, primary)) {
        return take_back(world, world->primary);
    }
    if (!world->is_surveyed) {
        return just(MOVE_SURVEY, NO_NODE);
    }
    if (world->wish == WISH_NOW && primary->needs_restart && primary->lowers && !primary->raises) {
        return may_restart
                   ? just(MOVE_RESTART, world->primary)
                   : wait_for(world->primary, "has to restart before the standbys can lower their limits");
    }
    if ((node = find(world, can_revert)) != NO_NODE) {
        return take_back(world, node);
    }
    if (world->is_overdue) { /* The rest is done without a trial, and `status` shows what is pending. */
        return enter(world, VERSION_ROLLED_BACK);
    }
    const struct settings_move move = catch_up(world);
    if (move.kind != MOVE_NONE) {
        return move;
    }
    if ((node = find(world, is_awaited)) != NO_NODE) {
        return wait_for(node, AWAITED);
    }
    if ((node = find(world, will_release)) != NO_NODE) {
        return wait_for(node, "has not replayed the primary's lower limits");
    }
    if (may_restart && find(world, needs_restart) != NO_NODE) {
        return just(MOVE_RESTART, NO_NODE);
    }
    /* Its advice to fix the cause and restart again no longer holds. */
    return world->shows_failure ? just(MOVE_CANCEL_RESTART, NO_NODE) : enter(world, VERSION_ROLLED_BACK);
}

struct settings_move settings_decide(const struct settings_world *world)
{
    if (world->is_suspended || (world->trial == 0 && world->is_restarting)) {
        return just(MOVE_NONE, NO_NODE);
    }
    if (world->trial == 0) {
        return keep(world);
    }
    return world->state == VERSION_ROLLING_BACK ? go_back(world) : go_forward(world);
}
