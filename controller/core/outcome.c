/* Can a new session log in and commit (R12)? The controllers report what keeps a session from each node
 * (health/detector.h). This file adds whether standbys acknowledge, and says where the cause lies. The rows that act on
 * it are in suspicion.c and synchronous.c. No proof rests on any of it. */
#include <string.h>

#include "controller/core/internal.h"
#include "controller/core/status.h"

/* --- The nodes */

static void set_member(nodeset *set, uint32_t node, bool is_member)
{
    *set = is_member ? *set | NODE_BIT(node) : *set & ~NODE_BIT(node);
}

void outcome_note_opinions(struct core *core, uint32_t node)
{
    unsigned n_obstructed = 0, n_failing = 0;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, node);
        n_obstructed += opinion != NULL && opinion->obstacle != OBSTACLE_NONE;
        n_failing += opinion != NULL && opinion->is_failing;
    }
    set_member(&core->outcome.doubted, node, n_obstructed > 0);
    set_member(&core->outcome.obstructed, node, n_obstructed > core->n_controllers / 2);
    set_member(&core->outcome.failing, node, n_failing > core->n_controllers / 2);
    if ((core->outcome.failing & NODE_BIT(node)) != 0) {
        core->outcome.failed_ms[node] = core->now_ms;
    }
}

const struct opinion *core_node_obstacle(const struct core *core, uint32_t node)
{
    const struct opinion *longest = NULL;
    for (unsigned c = 0; (core->outcome.obstructed & NODE_BIT(node)) != 0 && c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, node);
        if (opinion != NULL && opinion->obstacle != OBSTACLE_NONE &&
            (longest == NULL || opinion->obstacle_ms > longest->obstacle_ms)) {
            longest = opinion;
        }
    }
    return longest;
}

/* Does a controller reach @near, and lose packets on its way to @far? With @is_lasting, a plain cut does not count. */
static bool reaches_only(const struct core *core, uint32_t near, uint32_t far, bool is_lasting)
{
    bool does = false;
    for (unsigned c = 0; (core->outcome.doubted & NODE_BIT(far)) != 0 && c < core->n_controllers; c++) {
        const struct opinion *of_near = view_opinion(core, c, near), *of_far = view_opinion(core, c, far);
        does |= of_near != NULL && of_far != NULL && of_near->verdict == VERDICT_UP &&
                of_near->obstacle == OBSTACLE_NONE && of_far->obstacle == OBSTACLE_NETWORK &&
                (is_lasting ? of_far->is_failing
                            : of_far->obstacle_ms >= wait_silence_ms(&core->record.settings));
    }
    return does;
}

/* A leader on one of the two hosts hears no report from the other. There a third controller's word stands in. */
static bool are_parted(const struct core *core, uint32_t a, uint32_t b, bool is_lasting)
{
    const unsigned n_sides =
        (unsigned)reaches_only(core, a, b, is_lasting) + reaches_only(core, b, a, is_lasting);
    bool lacks_report = false;
    for (unsigned c = 0; n_sides == 1 && c < core->n_controllers; c++) {
        lacks_report |= view_opinion(core, c, a) == NULL;
    }
    return (n_sides == 2 || lacks_report) && view_is_up(core, a) && view_is_up(core, b);
}

bool core_are_parted(const struct core *core, uint32_t a, uint32_t b)
{
    return (core->outcome.obstructed & (NODE_BIT(a) | NODE_BIT(b))) == 0 && are_parted(core, a, b, false);
}

bool core_is_to_be_avoided(const struct core *core, uint32_t node)
{
    const uint32_t primary = record_acting_primary(&core->record);
    const struct opinion *found =
        (core->outcome.failing & NODE_BIT(node)) != 0 ? core_node_obstacle(core, node) : NULL;
    /* If all links lose packets, the primary looks sound for moments. */
    const bool is_primary_steady =
        core->outcome.obstructed_ms == 0 ||
        core->now_ms - core->outcome.obstructed_ms >= 2 * wait_network_ms(&core->record.settings);
    return found != NULL && found->obstacle == OBSTACLE_NETWORK && is_primary_steady &&
           view_is_up(core, primary) && (core->outcome.obstructed & NODE_BIT(primary)) == 0;
}

nodeset outcome_unreliable(const struct core *core)
{
    const uint32_t primary = record_acting_primary(&core->record);
    nodeset nodes = 0;
    for (uint32_t i = 0; core->outcome.doubted != 0 && i < core->n_slots; i++) {
        set_member(&nodes, i, core_is_to_be_avoided(core, i) || are_parted(core, primary, i, true));
    }
    return nodes;
}

/* --- The commits */

/* Does no standby acknowledge, although enough of them are up to commit among themselves? */
static bool is_lonely(const struct core *core)
{
    const nodeset standbys = view_standbys(core) & ~view_delayed(core);
    unsigned n_able = 0;
    for (nodeset left = standbys & ~core->outcome.failing & ~core->locked_out; left != 0; left &= left - 1) {
        n_able += view_may_acknowledge(core, (uint32_t)__builtin_ctz(left));
    }
    return (standbys & view_acknowledging(core)) == 0 && n_able > core->record.settings.acks;
}

/* The standbys get a moment to reconnect afterwards. The longest limit of an obstacle ends the wait. */
bool outcome_blames_primary(const struct core *core, uint64_t since_ms)
{
    return core->outcome.obstructed_ms != 0 &&
           core->now_ms - core->outcome.obstructed_ms < view_stale_after_ms(core) &&
           core->now_ms - since_ms < (WAIT_LOADED_FACTOR + 1) * core->record.settings.storage_hung_after_ms;
}

static void pass_time(struct downtime *outage, bool has_failed, const struct core *core, uint64_t most_ms)
{
    if (has_failed) {
        downtime_extend(outage, core->outcome.noted_ms, core->now_ms, most_ms);
    } else {
        downtime_shorten(outage, core->outcome.noted_ms, core->now_ms);
    }
}

/* An older rule stays in force until the next is proven, but commits wait by the one that the primary shows. */
static bool has_standbys(const struct core *core)
{
    const struct record *record = &core->record;
    const char *shown = core->seen[record->primary].observation.sync_names;
    char list[LIST_SIZE];
    bool has = false;
    for (const struct rule *rule = record->rules; rule < record->rules + record->n_rules; rule++) {
        const bool is_met = nodeset_count(rule_members(rule) & view_acknowledging(core)) >= rule->acks;
        if (record->n_rules > 1 && strcmp(shown, rule_format(record, rule, list, sizeof list)) == 0) {
            return is_met;
        }
        has |= is_met;
    }
    return has;
}

/* A wait counts only if it began in sight, on a primary that has answered ever since. One that was away may have been
 * restored, which the leader needs time to find out (R4). */
void outcome_note_commits(struct core *core)
{
    const struct record *record = &core->record;
    struct commit_outcome *outcome = &core->outcome;
    const bool is_settled = record->adopted && !record_is_unsettled(record);
    const bool is_heard =
        is_settled && view_is_up(core, record->primary) && view_is_heard(core, record->primary);
    const bool can_commit = is_heard && has_standbys(core);
    const struct opinion *obstacle = is_settled ? core_node_obstacle(core, record->primary) : NULL;
    if (!is_settled) {
        outcome->obstructed_ms = 0;
    } else if (obstacle != NULL) {
        const uint64_t began_ms = obstacle->at_ms - obstacle->obstacle_ms;
        outcome->served_ms = began_ms < outcome->served_ms ? began_ms : outcome->served_ms;
        outcome->obstructed_ms =
            view_verdict(core, record->primary) != VERDICT_DOWN ? core->now_ms : outcome->obstructed_ms;
    } else if (can_commit) {
        outcome->served_ms = view_answered_ms(&core->seen[record->primary]);
    }
    /* Between two answers that come close together, a standby may have flushed nothing. */
    const bool has_waited = outcome->stuck_since_ms != 0 &&
                            core->now_ms - outcome->served_ms > record->settings.probe_interval_ms;
    /* Earlier waits never use up all of degrade_after: a primary loses its standbys a moment before it is seen to fail. */
    pass_time(&outcome->stuck, has_waited, core, record->settings.degrade_after_ms / 4 * 3);
    pass_time(&outcome->lonely, outcome->is_lonely, core, wait_rearrange_ms(&record->settings));
    if (!is_heard || record->paused) {
        outcome->stuck = outcome->lonely = (struct downtime){0};
        outcome->stuck_since_ms = 0;
    } else if (can_commit) {
        outcome->stuck_since_ms = 0;
    } else if (outcome->could_commit) {
        outcome->stuck_since_ms = core->now_ms - outcome->stuck.lost_ms;
    }
    outcome->inherited_ms = can_commit ? 0 : outcome->inherited_ms;
    outcome->could_commit = can_commit && !record->paused;
    outcome->is_lonely = outcome->stuck_since_ms != 0 && is_lonely(core);
    outcome->noted_ms = core->now_ms;
}
