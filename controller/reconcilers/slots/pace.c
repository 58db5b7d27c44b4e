#include "controller/reconcilers/slots/pace.h"

/* PostgreSQL holds a failover slot's consumer back until *every* listed standby has flushed the WAL. So the list
 * names the candidates that keep up, whose copies of the slot then stay usable, and drops one that does not.
 *
 * It never names fewer than `acks` standbys of the newest rule. What a consumer has received is then on as many
 * standbys as an acknowledged commit, and no failover discards it (R5). That holds even if a standby that was dropped
 * from the list is promoted later: it first has to fetch what the others hold. A removal therefore needs no entry in
 * the Raft log, and consumers wait for a missing standby exactly as long as commits do. */

enum {
    LEAVE_AFTER_MS = 3000, /* Behind by so much, a standby leaves the list. */
    JOIN_WITHIN_MS = 2000, /* It returns when it is no further behind than this. */
};

void pace_note(struct pace *pace, const struct slot_view *primary, const struct record *record, uint32_t node,
               uint64_t now_ms)
{
    char name[SLOT_NAME_SIZE];
    const struct slot *slot = slot_view_find(primary, slot_format(record, node, name, sizeof name));
    bool is_attached = slot != NULL && slot->is_active;
    bool has_reached = is_attached && slot->lsn >= pace->goal_lsn;
    if (pace->goal_ms == 0) {
        bool is_listed = (slot_view_listed(primary, record) & NODE_BIT(node)) != 0;
        pace->keeps_up = is_attached && (is_listed || slot->lsn >= primary->lsn);
    } else if (has_reached) {
        pace->keeps_up |= now_ms - pace->goal_ms <= JOIN_WITHIN_MS;
    } else {
        pace->keeps_up &= is_attached && now_ms - pace->goal_ms < LEAVE_AFTER_MS;
    }
    if (has_reached || pace->goal_ms == 0) {
        pace->goal_lsn = primary->lsn;
        pace->goal_ms = now_ms;
    }
}

bool pace_choose_list(const struct slots_world *world, nodeset *ret_nodes)
{
    const struct record *record = world->record;
    const struct slot_view *primary = world->views[record->primary];
    const struct rule *rule = record_newest_rule(record);
    /* Until a rule without standbys is the only one, it may just mark a manual change, and commits still wait (R2). */
    if (!slot_view_holds_consumers(primary, &record->settings) || (rule->acks == 0 && record->n_rules > 1)) {
        return false;
    }
    nodeset members = rule_members(rule), nodes = members;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        nodes |= world_is_candidate(world, i) && !record->nodes[i].drained ? NODE_BIT(i) : 0;
    }
    nodes &= world->streaming & world->keeping_up;
    if (nodeset_count(nodes & members) < rule->acks) {
        nodes |= slot_view_listed(primary, record) & members;
    }
    if (nodeset_count(nodes & members) < rule->acks) {
        nodes |= slot_list_for_rule(record, rule);
    }
    *ret_nodes = nodes;
    return true;
}
