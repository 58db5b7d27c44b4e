#include "controller/core/hold.h"

#include <string.h>

#include "cluster/agent_protocol.h"

/* A recovery with several attempts may have begun several timelines, and records only the last. */
const struct recovery *record_find_origin(const struct record *record, uint32_t timeline)
{
    const struct recovery *origin = NULL;
    uint32_t previous = 0;
    for (unsigned i = 0; i < record->n_history + record_is_recovering(record); i++) {
        const struct recovery *it = i < record->n_history ? &record->history[i] : &record->recovery;
        bool is_earlier_attempt =
            previous < timeline && timeline < it->timeline && it->timeline - timeline < it->attempts;
        if (it->candidate != it->old_primary && (it->timeline == timeline || is_earlier_attempt)) {
            origin = it;
        }
        previous = it->timeline;
    }
    return timeline == 0 ? NULL : origin;
}

bool record_began_without_loss(const struct record *record, uint32_t timeline)
{
    const struct recovery *origin = record_find_origin(record, timeline);
    return origin != NULL && !origin->accept_loss && origin->loss[0] == '\0' && !origin->is_asynchronous &&
           origin->doubt != DOUBT_RESTORED;
}

/* With `acks: 0`, the operator has accepted what an automatic failover loses. A copy after each would fill the disks. */
bool record_may_discard_before(const struct record *record, uint32_t timeline)
{
    const struct recovery *origin = record_find_origin(record, timeline);
    const bool is_accepted = record->settings.on_loss == ON_LOSS_REPAIR && origin != NULL &&
                             origin->is_asynchronous && !origin->accept_loss;
    return is_accepted || record_began_without_loss(record, timeline);
}

unsigned record_list_lossless(const struct record *record, uint32_t ret_timelines[TIMELINES_MAX])
{
    const uint32_t newest = record->recovery.timeline;
    unsigned n = 0;
    for (uint32_t age = 0; age < TIMELINES_MAX && age < newest; age++) {
        if (record_may_discard_before(record, newest - age)) {
            ret_timelines[n++] = newest - age;
        }
    }
    return n;
}

bool record_may_hold(const struct record *record, uint32_t node)
{
    return !record->nodes[node].may_discard;
}

const struct hook_result *record_find_hold(const struct record *record, uint32_t node)
{
    if (!record_may_hold(record, node) || record->nodes[node].duty == DUTY_NONE) {
        return NULL;
    }
    for (unsigned i = 0; i < record->n_ledger; i++) {
        const struct hook_result *result = &record->ledger[i];
        const bool holds = result->exit_code == AGENT_HELD_FOR_ROOM ||
                           (result->exit_code == AGENT_HELD && record->settings.on_loss == ON_LOSS_HOLD);
        if (holds && result->final && result->epoch == record->epoch &&
            strcmp(result->node, record->nodes[node].spec.name) == 0) {
            return result;
        }
    }
    return NULL;
}
