#include "controller/reconcilers/agents/orders.h"

#include <inttypes.h>
#include <string.h>

#include "base/text.h"
#include "controller/core/status.h"

enum { DOUBT_MS = 5000 }; /* For how long the opinion of a silent controller counts. */

bool orders_allow_start(const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    const struct node *it = &record->nodes[node];
    return !core_is_left_to_operator(core) && !it->fenced && !it->drained && it->duty == DUTY_NONE &&
           node != record_restarting(record) &&
           !(record_is_unsettled(record) && node == record->primary && core->fence_required);
}

static bool is_doubted(const struct core *core, uint32_t node)
{
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = &core->opinions[c][node];
        if (opinion->at_ms != 0 && core->now_ms - opinion->at_ms <= DOUBT_MS &&
            (opinion->verdict != VERDICT_UP || opinion->obstacle != OBSTACLE_NONE)) {
            return true;
        }
    }
    return false;
}

static void add_primary(const struct core *core, struct leader_orders *orders)
{
    const struct record *record = &core->record;
    struct node_status primary;
    core_node_status(core, record->primary, &primary);
    (void)memcpy(orders->primary, record->nodes[record->primary].spec.name, NAME_SIZE);
    orders->epoch = record->epoch;
    if (primary.latest != NULL && primary.latest->observation.answered) {
        orders->primary_lsn = primary.latest->observation.position.lsn;
    }
    orders->is_primary_up = primary.verdict == VERDICT_UP;
    orders->is_asynchronous = record->settings.acks == 0;
    orders->is_quorum = record->settings.method == METHOD_ANY;
}

void orders_compose(const struct core *core, uint32_t node, struct leader_orders *ret_orders)
{
    const struct record *record = &core->record;
    struct node_status own;
    core_node_status(core, node, &own);
    *ret_orders = (struct leader_orders){
        .is_from_leader = true,
        .is_settled = !record_is_unsettled(record) && record->primary < NODES_MAX,
        .is_doubted = is_doubted(core, node),
        .has_start = true,
        .is_startable = orders_allow_start(core, node),
        .notes = {.is_paused = record->paused,
                  .has_max_lag = true,
                  .max_lag = record->settings.max_lag_bytes,
                  .timeline = own.latest != NULL ? own.latest->observation.position.timeline : 0,
                  .switchover_ms =
                      schedule_is_pending(&record->schedule) ? (int64_t)record->schedule.at_ms : 0}};
    struct leader_notes *notes = &ret_orders->notes;
    (void)text_format(notes->system_identifier, sizeof notes->system_identifier, "%" PRIu64,
                      record->system_identifier);
    (void)memcpy(notes->switchover_to, record->schedule.node, NAME_SIZE);
    (void)memcpy(ret_orders->role, record->settings.login_user, sizeof ret_orders->role);
    if (ret_orders->is_settled) {
        add_primary(core, ret_orders);
        ret_orders->is_synchronous = own.synchronous;
        ret_orders->is_streaming = own.streaming;
        ret_orders->has_no_reads = record->nodes[node].spec.no_reads || record->nodes[node].drained ||
                                   node == record_restarting(record) ||
                                   (own.latest != NULL && own.latest->observation.missing_data[0] != '\0');
        ret_orders->is_avoided = core_is_to_be_avoided(core, node);
    }
}
