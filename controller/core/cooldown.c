#include <inttypes.h>
#include <string.h>

#include "controller/core/internal.h"
#include "controller/core/status.h"

/* Patience with a primary whose replacement may not help (R12). It derives from failover.cooldown and from the recorded
 * history, so every leader has the same, and `cooldown: 0` turns it off. A primary that may still be booting gets it too.
 * It delays a failover for a bounded time and never bars one; safety does not rest on it. */

enum {
    /* Two failures can be independent. A third suggests a cause that moves with the primary, such as a query. */
    AUTOMATIC_FAILOVERS_MAX = 2,
    /* Enough for an agent to notice a crash and start the postmaster. If nothing has, nothing will. */
    START_IN_PLACE_MS = 2000,
};

/* The history, oldest first, then the present recovery unless it is already archived. NULL after the last. */
static const struct recovery *recovery_at(const struct record *record, unsigned index)
{
    if (index < record->n_history) {
        return &record->history[index];
    }
    bool is_archived =
        record->n_history > 0 && record->history[record->n_history - 1].id == record->recovery.id;
    return index == record->n_history && record->recovery.id != 0 && !is_archived ? &record->recovery : NULL;
}

/* How much longer @past counts; 0: no longer. */
static uint64_t time_left_ms(const struct core *core, const struct recovery *past)
{
    /* Huge when the clock was set back since. */
    uint64_t ago_ms = (uint64_t)(core->wall_ms - past->step_time_ms[STEP_BEGUN]);
    return ago_ms < core->record.settings.cooldown_ms ? core->record.settings.cooldown_ms - ago_ms : 0;
}

uint64_t cooldown_left_s(const struct core *core, uint32_t node)
{
    uint64_t left_ms = 0;
    const struct recovery *past;
    for (unsigned i = 0; (past = recovery_at(&core->record, i)) != NULL; i++) {
        uint64_t its_ms = past->kind == RECOVERY_FAILOVER && !past->restores ? time_left_ms(core, past) : 0;
        if (its_ms > left_ms && strcmp(past->old_primary_name, view_name(core, node)) == 0) {
            left_ms = its_ms;
        }
    }
    return (left_ms + 999) / 1000;
}

nodeset cooldown_nodes(const struct core *core)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        nodes |= cooldown_left_s(core, i) > 0 ? NODE_BIT(i) : 0;
    }
    return nodes;
}

/* Seconds until fewer than AUTOMATIC_FAILOVERS_MAX are within the cooldown. One that kept its primary is no link of a chain. */
static uint64_t chain_left_s(const struct core *core)
{
    unsigned count = 0;
    for (unsigned i = core->record.n_history + 1; i > 0; i--) {
        const struct recovery *past = recovery_at(&core->record, i - 1);
        bool counts = past != NULL && past->kind == RECOVERY_FAILOVER && past->operator_name[0] == '\0' &&
                      past->candidate != past->old_primary;
        if (counts && ++count == AUTOMATIC_FAILOVERS_MAX) {
            return (time_left_ms(core, past) + 999) / 1000;
        }
    }
    return 0;
}

/* A shutdown looks like a hang to the detector, but waiting does not cure it. */
static bool refuses_connections(const struct core *core, uint32_t node)
{
    bool refuses = false;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, node);
        refuses |= opinion != NULL && opinion->starting_ms != 0;
    }
    return refuses;
}

/* A checkpoint, rewind or clone that this leader started loads the primary's storage. */
static bool is_loaded_by_us(const struct core *core, uint32_t primary)
{
    bool is_loaded = core->tasks[COMMAND_CHECKPOINT][primary].state == TASK_RUNNING;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        is_loaded |= core->tasks[COMMAND_REJOIN][i].state == TASK_RUNNING;
    }
    return is_loaded;
}

static bool successor_would_be_alone(const struct core *core, uint32_t primary)
{
    nodeset standbys = view_standbys(core) & ~NODE_BIT(primary);
    unsigned usable = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        usable += (standbys & NODE_BIT(i)) != 0 && (view_may_acknowledge(core, i) || view_may_lead(core, i));
    }
    return usable < 2;
}

static bool is_beyond_network(const struct core *core, uint32_t node)
{
    const struct opinion *found = core_node_obstacle(core, node);
    return found != NULL && found->obstacle == OBSTACLE_NETWORK;
}

uint64_t cooldown_patience_s(const struct core *core, uint32_t primary, const char **ret_why)
{
    if (view_verdict(core, primary) != VERDICT_HUNG || refuses_connections(core, primary) ||
        is_beyond_network(core, primary)) {
        return 0;
    }
    const struct record *record = &core->record;
    /* An overload makes logins wait. What makes them fail may still move with the clients. */
    const bool may_be_busy = (core->outcome.failing & NODE_BIT(primary)) == 0;
    const struct {
        bool holds;
        const char *why;
    } doubts[] = {
        {may_be_busy && successor_would_be_alone(core, primary), "its successor would have no standby"},
        {may_be_busy ? record->recovery.id != 0 && time_left_ms(core, &record->recovery) > 0
                     : cooldown_extra_ms(core) > 0,
         "a failover or switchover has just taken place"},
        {may_be_busy && is_loaded_by_us(core, primary),
         "a checkpoint, rewind or clone by pgregent is loading it"},
    };
    uint64_t patience_ms = 0, hung_ms = core->now_ms - core->hung_since_ms[primary];
    for (size_t i = 0; i < sizeof doubts / sizeof doubts[0]; i++) {
        if (doubts[i].holds) {
            patience_ms += wait_doubt_ms(&record->settings);
            *ret_why = doubts[i].why;
        }
    }
    return hung_ms < patience_ms ? (patience_ms - hung_ms + 999) / 1000 : 0;
}

uint64_t cooldown_extra_ms(const struct core *core)
{
    bool is_doubtful = cooldown_left_s(core, core->record.primary) > 0 || chain_left_s(core) > 0;
    return is_doubtful ? wait_doubt_ms(&core->record.settings) : 0;
}

/* Since when its host has refused connections; 0: no controller says that it does. */
static uint64_t find_closed_since_ms(const struct core *core, uint32_t node)
{
    uint64_t since_ms = 0;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, node);
        since_ms =
            opinion != NULL && opinion->closed_since_ms > since_ms ? opinion->closed_since_ms : since_ms;
    }
    return since_ms;
}

/* A controller that calls it up does not count: one of them is the first to notice that it has started. */
static bool was_seen_to_fail(const struct core *core, uint32_t node)
{
    bool was_seen = false;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, node);
        was_seen |= opinion != NULL && opinion->has_answered &&
                    (opinion->verdict == VERDICT_DOWN || opinion->verdict == VERDICT_HUNG);
    }
    return was_seen;
}

/* From the last server that came up, because controllers on hosts of their own may start long before any. */
static uint64_t find_boot_end_ms(const struct core *core)
{
    uint64_t last_ms = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        last_ms = core->appeared_ms[i] > last_ms ? core->appeared_ms[i] : last_ms;
    }
    return last_ms + wait_boot_ms(&core->record.settings);
}

bool cooldown_awaits_boot(const struct core *core)
{
    const uint32_t primary = core->record.primary;
    return view_verdict(core, primary) == VERDICT_DOWN && !was_seen_to_fail(core, primary) &&
           core->now_ms < find_boot_end_ms(core);
}

bool cooldown_delays_failover(const struct core *core, struct kept_problem *ret_why)
{
    const uint32_t primary = core->record.primary;
    if (view_verdict(core, primary) != VERDICT_DOWN || (core->stopping & NODE_BIT(primary)) != 0) {
        return false;
    }
    /* From its last answer, so that no series of failed starts prolongs the wait. */
    const uint64_t extra_ms = cooldown_extra_ms(core);
    uint64_t end_ms = core->reached_ms[primary] + (extra_ms > 0 && is_beyond_network(core, primary)
                                                       ? wait_lost_host_ms(&core->record.settings)
                                                       : extra_ms);
    const char *doubt = cooldown_left_s(core, primary) > 0
                            ? "it already failed within failover.cooldown"
                            : "two failovers happened within failover.cooldown";
    if (cooldown_awaits_boot(core)) {
        end_ms = find_boot_end_ms(core);
        doubt = "its host may still be booting";
    }
    const uint64_t closed_ms = find_closed_since_ms(core, primary);
    const char *state = "does not answer";
    if (refuses_connections(core, primary)) {
        state = "is starting up";
    } else if (closed_ms != 0) {
        state = "is down and may be started in place";
        end_ms = closed_ms + START_IN_PLACE_MS < end_ms ? closed_ms + START_IN_PLACE_MS : end_ms;
    }
    if (core->now_ms >= end_ms) {
        return false;
    }
    return because(ret_why, .code = "failover_delayed", .subject = view_name(core, primary),
                   .message =
                       PHRASE("%s %s; failover waits another %" PRIu64 " s because %s",
                              view_name(core, primary), state, (end_ms - core->now_ms + 999) / 1000, doubt),
                   .hint = PHRASE("To fail over now, run \"pgregent failover %s\".", core->cluster));
}
