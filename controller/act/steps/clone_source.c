#include "controller/act/steps/clone_source.h"

#include <string.h>

/* It was verified in this epoch (R9), has all the data, keeps up, and is not about to stop. */
static bool is_fit(const struct core *core, uint32_t node, const struct node_status *status)
{
    const struct node *it = &core->record.nodes[node];
    if (!status->streaming || status->late || status->verdict != VERDICT_UP || status->latest == NULL) {
        return false;
    }
    const struct observation *seen = &status->latest->observation;
    return it->duty == DUTY_NONE && !it->fenced && !it->drained && !it->leaving &&
           seen->missing_data[0] == '\0' && seen->apply_delay_ms == 0 && !seen->replay_paused &&
           !core->fitness[node].is_impaired && (core->stopping & NODE_BIT(node)) == 0 &&
           node != record_restarting(&core->record);
}

uint32_t clone_source_choose(const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    const char *site = record->nodes[node].spec.site;
    const uint32_t primary = record_acting_primary(record);
    uint32_t chosen = NO_NODE;
    if (*site == '\0' || primary == NO_NODE || strcmp(record->nodes[primary].spec.site, site) == 0) {
        return NO_NODE;
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node_status status;
        core_node_status(core, i, &status);
        if (i == node || strcmp(record->nodes[i].spec.site, site) != 0 || !is_fit(core, i, &status)) {
            continue;
        }
        if (!status.synchronous) { /* No commit waits for its disk. */
            return i;
        }
        chosen = chosen == NO_NODE ? i : chosen;
    }
    return chosen;
}
