/* What follows from a standby that is impaired or lacks data: for the synchronous set (R2), the choice of a candidate
 * (R5), and what people are told. Questions only. */
#include <string.h>

#include "controller/core/internal.h"
#include "controller/core/status.h"

void fitness_note(struct core *core, nodeset nodes, const struct fitness *fitness)
{
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if ((nodes & NODE_BIT(i)) != 0) {
            core->fitness[i] = *fitness;
        }
    }
}

bool core_lacks_data(const struct core *core, uint32_t node)
{
    const struct seen *seen = view_latest(core, node);
    if (seen == NULL || seen->observation.missing_data[0] == '\0' || !seen->observation.in_recovery) {
        return false;
    }
    /* What every node lacks is lost already, and must not cost the cluster its failover. */
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct seen *other =
            i == core->record.primary || view_is_up(core, i) ? view_latest(core, i) : NULL;
        if (other == NULL ? i == core->record.primary
                          : strcmp(other->observation.missing_data, seen->observation.missing_data) != 0) {
            return true;
        }
    }
    return false;
}

bool core_doubts_host(const struct core *core, uint32_t node)
{
    return core->fitness[node].host.is_pending || core->fitness[node].host.fault[0] != '\0';
}

uint64_t fitness_freeze_ms(const struct core *core, uint32_t node)
{
    return core->fitness[node].cannot_freeze ? UINT64_MAX : core->fitness[node].replay_ms;
}

nodeset fitness_impaired(const struct core *core)
{
    nodeset impaired = core->outcome.failing;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        impaired |= core->fitness[i].is_impaired || core_lacks_data(core, i) ? NODE_BIT(i) : 0;
    }
    return impaired;
}

unsigned fitness_rank_faults(const struct core *core, uint32_t node)
{
    const struct fitness *fitness = &core->fitness[node];
    return fitness->host.is_wrong ? 2 : fitness->cannot_lead || fitness->host.fault[0] != '\0';
}

nodeset fitness_unfit(const struct core *core)
{
    nodeset unfit = fitness_impaired(core);
    for (uint32_t i = 0; i < core->n_slots; i++) {
        unfit |= core->fitness[i].cannot_lead || core_doubts_host(core, i) ? NODE_BIT(i) : 0;
    }
    return unfit;
}

uint32_t fitness_quickest_candidate(const struct core *core)
{
    uint32_t quickest = NO_NODE;
    for (nodeset left = core_candidates(core); left != 0; left &= left - 1) {
        const uint32_t i = (uint32_t)__builtin_ctz(left);
        if (quickest == NO_NODE || fitness_freeze_ms(core, i) < fitness_freeze_ms(core, quickest)) {
            quickest = i;
        }
    }
    return quickest;
}

static bool are_enough(const struct core *core, nodeset standbys)
{
    return nodeset_count(standbys & core->streaming & view_standbys(core)) >= core->record.settings.acks;
}

nodeset fitness_drop_impaired(const struct core *core, nodeset eligible)
{
    /* On a network that loses packets, a standby looks sound for moments. The list must not follow each of them. */
    nodeset impaired = eligible & fitness_impaired(core);
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const uint64_t failed_ms = core->outcome.failed_ms[i];
        if (failed_ms != 0 && core->now_ms - failed_ms < wait_network_ms(&core->record.settings)) {
            impaired |= eligible & NODE_BIT(i);
        }
    }
    if (impaired == 0 || are_enough(core, eligible & ~impaired)) {
        return eligible & ~impaired;
    }
    /* Slow standbys stay together, because which is the slowest changes all the time. */
    nodeset stuck = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        stuck |= core->fitness[i].cannot_freeze ? NODE_BIT(i) & impaired : 0;
    }
    return are_enough(core, eligible & ~stuck) ? eligible & ~stuck : eligible;
}

uint32_t core_slowest_needed(const struct core *core)
{
    nodeset left = view_standbys(core) & ~NODE_BIT(core->record.primary);
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if ((left & NODE_BIT(i)) != 0 && core->fitness[i].cannot_freeze) {
            left &= ~NODE_BIT(i);
            if (move_is_barred(core, left, NULL)) {
                return i;
            }
        }
    }
    const uint32_t quickest = fitness_quickest_candidate(core);
    return quickest != NO_NODE && core->fitness[quickest].replay_ms > 0 ? quickest : NO_NODE;
}

bool fitness_bars_switchover(const struct core *core, uint32_t target, uint64_t asked_ms,
                             struct kept_problem *ret_why)
{
    /* The other half is for stopping the primary, and for a rollback. */
    const uint64_t limit_ms = (asked_ms != 0 ? asked_ms : core->record.settings.switchover_deadline_ms) / 2;
    return core->fitness[target].replay_ms > limit_ms &&
           because(ret_why, .code = REASON_STANDBY_IMPAIRED, .subject = view_name(core, target),
                   .message = PHRASE("the switchover needs %s, but %.130s", view_name(core, target),
                                     core->fitness[target].obstacle),
                   .hint = "Wait, or raise --deadline.");
}
