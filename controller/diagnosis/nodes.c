#include "controller/diagnosis/nodes.h"

#include <string.h>

#include "base/error.h"
#include "cluster/archive_reader.h"
#include "cluster/reasons.h"
#include "cluster/stamp.h"
#include "controller/core/hold.h"
#include "controller/core/sites.h"
#include "controller/core/status.h"

enum { RETRY_PROVES_MS = 10000 };

struct node_status node_status_of(const struct core *core, uint32_t slot)
{
    struct node_status status;
    core_node_status(core, slot, &status);
    return status;
}

const char *node_role(const struct core *core, uint32_t slot, const struct node_status *status)
{
    const struct node *node = &core->record.nodes[slot];
    if (node->fenced) {
        return "fenced";
    }
    if (node->duty == DUTY_RECLONE) {
        return "quarantined";
    }
    if (status->verdict == VERDICT_DOWN || status->verdict == VERDICT_HUNG) {
        return "down";
    }
    if (status->latest == NULL) {
        return "unknown";
    }
    if (status->latest->observation.in_recovery) {
        return "standby";
    }
    /* A former primary that is back by itself is fenced until it has been rewound (R11). */
    return slot == record_acting_primary(&core->record) ? "primary"
           : node->duty == DUTY_REJOIN                  ? "fenced"
                                                        : "unknown";
}

bool node_lag(const struct core *core, const struct node_status *status, uint64_t *ret_bytes)
{
    uint32_t primary = record_acting_primary(&core->record);
    struct node_status of_primary = {0};
    if (primary != NO_NODE) {
        core_node_status(core, primary, &of_primary);
    }
    if (of_primary.latest == NULL || status->latest == NULL) {
        return false;
    }
    uint64_t last = of_primary.latest->observation.position.lsn,
             own = status->latest->observation.position.lsn;
    *ret_bytes = last > own ? last - own : 0;
    return true;
}

const struct observation *node_recent_answer(const struct core *core, uint32_t slot)
{
    const struct settings *settings = &core->record.settings;
    struct node_status status = {0};
    if (slot < NODES_MAX) {
        core_node_status(core, slot, &status);
    }
    if (status.latest == NULL) {
        return NULL;
    }
    uint64_t age_ms = core->now_ms - status.latest->at_ms + status.latest->observation.answer_age_ms;
    return age_ms <= 2 * settings->probe_interval_ms + settings->probe_timeout_ms
               ? &status.latest->observation
               : NULL;
}

bool node_is_down(const struct core *core, uint32_t slot)
{
    struct node_status status;
    core_node_status(core, slot, &status);
    return status.verdict == VERDICT_DOWN || status.verdict == VERDICT_HUNG;
}

bool node_is_stalled(const struct core *core, uint32_t slot)
{
    const struct opinion *found = core_node_obstacle(core, slot);
    return found != NULL && (found->verdict != VERDICT_DOWN || found->is_failing) &&
           !node_is_silent(core, slot);
}

const struct opinion *node_complaint(const struct core *core, uint32_t slot)
{
    const struct opinion *newest = NULL;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = &core->opinions[c][slot];
        if (opinion->at_ms != 0 && opinion->verdict != VERDICT_UP && *opinion->message != '\0' &&
            (newest == NULL || opinion->at_ms > newest->at_ms)) {
            newest = opinion;
        }
    }
    return newest;
}

bool node_is_silent(const struct core *core, uint32_t slot)
{
    /* A controller of an earlier release gives no code, and the last opinion of one that is gone may be old. */
    const struct opinion *newest = NULL;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = &core->opinions[c][slot];
        if (opinion->at_ms != 0 && *opinion->reason_code != '\0' &&
            (newest == NULL || opinion->at_ms > newest->at_ms)) {
            newest = opinion;
        }
    }
    /* Without a majority there is no verdict. */
    return newest != NULL && newest->verdict == VERDICT_DOWN &&
           strcmp(newest->reason_code, REASON_NO_ANSWER) == 0 &&
           (node_is_down(core, slot) || node_recent_answer(core, slot) == NULL);
}

const char *nodes_find_taken_over(const struct core *core, const char *group, const json_t *memo)
{
    const char *name = json_string_value(json_object_get(memo, group));
    for (uint32_t slot = 0; name == NULL && slot < NODES_MAX; slot++) {
        struct node_status status;
        struct stamp stamp;
        core_node_status(core, slot, &status);
        if (status.latest != NULL && stamp_parse(status.latest->observation.stamp, &stamp) &&
            group_succeeds(stamp.group, group)) {
            name = core->record.nodes[slot].spec.name;
        }
    }
    return name;
}

unsigned nodes_count_able(const struct core *core)
{
    const nodeset pool = record_sync_pool(&core->record, record_acting_primary(&core->record));
    unsigned n = 0;
    for (uint32_t slot = 0; slot < NODES_MAX; slot++) {
        const struct node *node = &core->record.nodes[slot];
        if (*node->spec.name != '\0' && node->spec.sync && !node->drained && !node->fenced &&
            !node->leaving && (pool & NODE_BIT(slot)) != 0) {
            n += node_status_of(core, slot).streaming;
        }
    }
    return n;
}

bool node_reads_archive(const struct core *core, uint32_t slot)
{
    const struct task *follow = &core->tasks[COMMAND_FOLLOW][slot];
    return follow->failures > 0 && strcmp(core_task_failure(core, follow).code, REASON_CATCHING_UP) == 0;
}

/* From the archive, or with the WAL that came with its repair. */
static bool is_catching_up(const struct core *core, uint32_t slot)
{
    struct node_status status;
    core_node_status(core, slot, &status);
    const struct task *follow = &core->tasks[COMMAND_FOLLOW][slot];
    const bool replays =
        core->record.nodes[slot].duty_why[0] != '\0' && status.latest != NULL &&
        status.latest->observation.in_recovery &&
        (follow->failures == 0 ||
         (follow->code == ERR_TIMEOUT &&
          strcmp(core_task_failure(core, follow).code, REASON_ARCHIVE_UNREADABLE) != 0 &&
          strcmp(status.latest->observation.replay_wait, "RecoveryRetrieveRetryInterval") != 0));
    return !status.streaming && status.verdict == VERDICT_UP && !core->record.nodes[slot].fenced &&
           (node_reads_archive(core, slot) || replays);
}

enum repair node_repair(const struct core *core, uint32_t slot, const char **ret_failure)
{
    const struct record *record = &core->record;
    const struct node *node = &record->nodes[slot];
    const struct task *task = &core->tasks[COMMAND_REJOIN][slot];
    *ret_failure = "";
    if (node->duty == DUTY_NONE) {
        return is_catching_up(core, slot) ? REPAIR_RUNNING : REPAIR_NONE;
    }
    if (core_has_given_up_cloning(core, slot)) {
        *ret_failure = node->duty_why;
        return REPAIR_FAILED;
    }
    if (record_find_hold(record, slot) != NULL || node->is_kept) {
        return REPAIR_WAITING;
    }
    /* A rewind that fails for good is followed by a re-clone, so only a re-clone can end the attempts. */
    for (unsigned i = 0; node->duty == DUTY_RECLONE && i < record->n_ledger; i++) {
        const struct hook_result *hook = &record->ledger[i];
        if (hook->event == HOOK_RECLONE && hook->final && !hook->done && hook->epoch == record->epoch &&
            strcmp(hook->node, node->spec.name) == 0) {
            *ret_failure = hook->output;
            return REPAIR_FAILED;
        }
    }
    /* Attempts go on, but cannot reach a host that is down. */
    if (node_is_silent(core, slot)) {
        return REPAIR_WAITING;
    }
    /* A retry counts as running once it has lasted longer than the failures that come at once. */
    bool is_running =
        task->state == TASK_RUNNING && (task->failures == 0 || core_repair_has_got_further(core, slot) ||
                                        core->now_ms - task->started_ms > RETRY_PROVES_MS);
    if (!is_running && task->failures > 0) {
        *ret_failure = task->text;
        return REPAIR_RETRYING;
    }
    return is_running ? REPAIR_RUNNING : REPAIR_WAITING;
}
