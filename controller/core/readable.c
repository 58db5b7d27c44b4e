#include "controller/core/internal.h"
#include "controller/core/status.h"

/* Which standbys get readers (docs/reference/replication.md). Every controller works this out for itself, but the frontends get the leader's list. No failover depends on it. */

enum {
    /* Enough for a healthy standby to be pointed at its next upstream and be seen there. */
    REATTACH_MS = 5000,
};

/* A standby with readers changes sides only after reads.hysteresis, and returns only below half of the limit. */
static void judge(const struct core *core, uint32_t node, struct lag *lag, uint64_t behind, uint64_t limit)
{
    bool is_new = !lag->is_judged || (core->serving & NODE_BIT(node)) == 0;
    bool is_late = behind > (lag->is_late && !is_new ? limit / 2 : limit);
    uint64_t since_ms = lag->turning_since_ms != 0 ? lag->turning_since_ms : core->now_ms;
    if (is_new || is_late == lag->is_late ||
        core->now_ms - since_ms >= settings_reads_hysteresis_ms(&core->record.settings)) {
        *lag = (struct lag){.is_judged = true, .is_late = is_late};
    } else {
        lag->turning_since_ms = since_ms;
    }
}

void readable_note_replay(struct core *core, uint32_t node, uint64_t replay_lsn)
{
    uint64_t end = core->seen[record_acting_primary(&core->record)].observation.position.lsn;
    judge(core, node, &core->byte_lags[node], end > replay_lsn ? end - replay_lsn : 0,
          settings_reads_max_lag_bytes(&core->record.settings));
}

void readable_note_answer(struct core *core, uint32_t node)
{
    const struct observation *seen = &core->seen[node].observation;
    if (seen->replay_lag_known) {
        judge(core, node, &core->time_lags[node], seen->replay_lag_ms,
              settings_reads_max_lag_ms(&core->record.settings));
    }
}

/* Only the primary can say who streams. While it cannot, and for a moment afterwards, readers stay where they are. */
void readable_note_streaming(struct core *core)
{
    const struct record *record = &core->record;
    if (!record->adopted || record_is_unsettled(record) || !view_is_heard(core, record->primary)) {
        core->primary_missed_ms = core->now_ms;
    }
    bool is_primary_known = core->now_ms - core->primary_missed_ms >= REATTACH_MS;
    for (nodeset gone = core->serving & ~core->streaming; is_primary_known && gone != 0; gone &= gone - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(gone);
        if ((core->cascading & NODE_BIT(i)) == 0 || core->now_ms - core->gone_since_ms[i] >= REATTACH_MS) {
            core->serving &= ~NODE_BIT(i);
        }
    }
    core->serving |= core->streaming;
}

static bool takes_readers(const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    const struct node *it = &record->nodes[node];
    bool is_promoted = node == record_acting_primary(record) && record->recovery.step != STEP_CHOSEN;
    if (it->spec.no_reads || it->drained || it->fenced || it->duty != DUTY_NONE || is_promoted ||
        node == record_restarting(record) ||
        ((core->stopping | core->outcome.failing) & NODE_BIT(node)) != 0 || core->time_lags[node].is_late ||
        core_lacks_data(core, node) || core_doubts_host(core, node)) {
        return false;
    }
    if (!view_is_streaming(core, node)) {
        return view_is_standby(core, node);
    }
    enum verdict verdict = view_verdict(core, node);
    return verdict != VERDICT_DOWN && verdict != VERDICT_HUNG;
}

nodeset readable_standbys(const struct core *core)
{
    nodeset readable = 0, near = 0;
    for (nodeset left = view_streaming(core) | core->serving; left != 0; left &= left - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(left);
        readable |= takes_readers(core, i) ? NODE_BIT(i) : 0;
        near |= core->byte_lags[i].is_late ? 0 : NODE_BIT(i);
    }
    /* A burst of WAL puts all standbys over the limit in bytes at once, and must not send their readers to the primary. */
    return (readable & near) != 0 ? readable & near : readable;
}
