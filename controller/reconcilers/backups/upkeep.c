/* Brings the agents in line with the memos: each uses the cluster's repository, also one that joins or returns later, and
 * none keeps a task that is no longer stored. That ends what a cancelled restore or a deposed leader has started. */
#include <string.h>

#include "base/names.h"
#include "controller/reconcilers/backups/internal.h"

enum { RETRY_MS = 10000, RECHECK_MS = 30000, CLEAR_MS = 30 * MINUTE_MS, IDLE_MS = 500 };

static bool is_stored(const struct backups *backups, const struct core *core, const char *slot, uint64_t id)
{
    const json_t *restore = backups_memo(backups, core, RESTORE_MEMO);
    for (size_t i = 0; i < LANE_NR; i++) {
        if (strcmp(slot, SLOT_COPY) != 0 &&
            json_count_at(json_object_get(backups_memo(backups, core, BACKUPS_MEMO), lane_names[i].key),
                          "id") == id) {
            return true;
        }
    }
    return strcmp(slot, SLOT_COPY) == 0 && json_count_at(restore, "id") == id &&
           !json_text_is(restore, "state", "finished") && !json_text_is(restore, "state", "failed");
}

/* Returns whether it has started a job. */
static bool look_after(struct backups *backups, const struct core *core, uint32_t node)
{
    const json_t *said = backups_ask_agent(backups, core, node),
                 *memo = backups_memo(backups, core, BACKUPS_MEMO);
    for (const char *const *slot = ARGUMENTS(ALL_SLOTS); *slot != NULL; slot++) {
        const uint64_t id = json_count_at(json_object_get(json_object_get(said, "tasks"), *slot), "id");
        if (id != 0 && !is_stored(backups, core, *slot, id)) {
            backups->upkeep.stage = 0;
            backups_call(backups, &backups->upkeep, node, NULL, "clear",
                         json_pack("{s:s, s:I}", "slot", *slot, "id", (json_int_t)id), CLEAR_MS);
            return true;
        }
    }
    if (json_object_get(said, "bad_page") != NULL && core->now_ms >= backups->nodes[node].recheck_ms) {
        backups->nodes[node].recheck_ms = core->now_ms + RECHECK_MS;
        backups->upkeep.stage = 0;
        backups_call(backups, &backups->upkeep, node, NULL, "recheck", NULL, CALL_MS);
        return true;
    }
    /* A restore from another repository gives that to its node first. */
    if (said == NULL || memo == NULL ||
        (json_text_is(said, "repository", json_text_at(memo, "repository")) &&
         !json_flag_at(said, "is_outdated")) ||
        json_flag_at(backups_memo(backups, core, RESTORE_MEMO), "is_replacing")) {
        backups->nodes[node].problem.message[0] = '\0';
        return false;
    }
    backups->upkeep.stage = 1;
    backups_call(backups, &backups->upkeep, node, memo, "use", NULL, CALL_MS);
    return true;
}

static void step(void *self, const struct core *core)
{
    struct backups *backups = self;
    struct runner *runner = &backups->upkeep;
    if (runner->has_result) {
        backups->nodes[backups->upkept].due_ms =
            core->now_ms + (runner->job.code == ERR_OK ? HEARD_WITHIN_MS : RETRY_MS);
        if (runner->stage == 1) {
            backups->nodes[backups->upkept].problem = runner->job.problem;
        }
    }
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if (core->now_ms >= backups->nodes[i].due_ms && look_after(backups, core, i)) {
            backups->upkept = i;
            return;
        }
    }
    runner_retry_after(runner, IDLE_MS);
}

static uint64_t find_mark(const void *self, const struct core *core)
{
    (void)self;
    return core->record.adopted && core->format >= 4;
}

const struct operation upkeep_operation = {.mark = find_mark, .step = step};
