/* While one node makes the copy for a restore, each other node makes its own, so that it can stream as soon as the
 * restored primary runs (agent/repair/prepared.h). A node whose copy fails or is late is cloned instead. */

#include "controller/core/status.h"
#include "controller/reconcilers/backups/internal.h"

enum { ATTEMPTS_MAX = 6, GRACE_MS = MINUTE_MS, SURRENDER_MS = 5 * MINUTE_MS, IDLE_MS = 100 };

nodeset followers_find(const struct core *core, const struct restore_state *restore)
{
    nodeset nodes = 0;
    for (unsigned i = 0; i < restore->n_followers; i++) {
        const uint32_t node = record_find(&core->record, restore->followers[i]);
        nodes |= node != NO_NODE ? NODE_BIT(node) : 0;
    }
    return nodes;
}

static const json_t *find_task(const struct backups *backups, const struct core *core,
                               const struct restore_state *restore, uint32_t node)
{
    return backups_find_task(backups, core, node, SLOT_COPY, restore->id);
}

bool followers_is_prepared(const json_t *task)
{
    return json_text_is(task, "state", "done") &&
           json_flag_at(json_object_get(task, "result"), "is_prepared");
}

uint32_t followers_find_awaited(const struct backups *backups, const struct core *core,
                                const struct restore_state *restore)
{
    const int64_t ready_ms = restore->ready_ms;
    if (core->wall_ms > ready_ms + (ready_ms - restore->time_ms) + GRACE_MS) {
        return NO_NODE;
    }
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const json_t *task = find_task(backups, core, restore, i);
        /* A new leader has heard no agent yet, and a restarted agent goes on with its copy. */
        if ((followers_find(core, restore) & NODE_BIT(i)) != 0 && !core_host_is_silent(core, i) &&
            !followers_is_prepared(task) && !json_text_is(task, "state", "failed") &&
            backups->copies[i].attempts < ATTEMPTS_MAX) {
            return i;
        }
    }
    return NO_NODE;
}

void followers_start_copy(struct backups *backups, struct runner *runner, const struct restore_state *restore,
                          uint32_t node, json_t *more)
{
    json_t *arguments = json_pack(
        "{s:s, s:I, s:b, s:b, s:b, s:s, s:s, s:I, s:I, s:I}", "kind", "copy", "id", (json_int_t)restore->id,
        "beside", restore->beside, "in_place", restore->in_place, "staging", restore->staging, "to",
        restore->plan.to, "backup", restore->plan.backup, "timeline", (json_int_t)restore->plan.timeline,
        "end_lsn", (json_int_t)restore->plan.end_lsn, "marked_ms", (json_int_t)restore->marked_ms);
    (void)json_object_set(arguments, "era", restore->plan.era);
    (void)json_object_update_new(arguments, more);
    const bool surrenders = restore->in_place && backups->copies[node].surrendered != restore->id;
    (void)json_object_set_new(arguments, "surrenders", json_boolean(surrenders));
    backups_call(backups, runner, node, backups_memo(backups, runner->job.core, RESTORE_MEMO),
                 surrenders ? AGENT_RESTORE : "start", arguments, surrenders ? SURRENDER_MS : CALL_MS);
}

bool followers_note_surrender(struct backups *backups, const struct runner *runner,
                              const struct restore_state *restore, uint32_t node)
{
    const bool has_surrendered =
        runner->job.code == ERR_OK && json_flag_at(runner->job.arguments, "surrenders");
    if (has_surrendered) {
        backups->copies[node].surrendered = restore->id;
    }
    return has_surrendered;
}

static void step(void *self, const struct core *core)
{
    struct backups *backups = self;
    struct runner *runner = &backups->followers;
    const struct restore_state state = backups_restore(backups, core), *restore = &state;
    json_t *fork = restore->step == RESTORING_READY ? restore->copy.fork : NULL;
    if (runner->has_result && !followers_note_surrender(backups, runner, restore, runner->stage)) {
        backups->copies[runner->stage].due_ms = core->now_ms + HEARD_WITHIN_MS;
        backups->copies[runner->stage].attempts++;
    }
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const json_t *task = find_task(backups, core, restore, i);
        const bool is_idle =
            task == NULL || json_text_is(task, "state", "interrupted") ||
            (json_text_is(task, "state", "done") && fork != NULL && !followers_is_prepared(task));
        if ((followers_find(core, restore) & NODE_BIT(i)) != 0 &&
            backups_ask_agent(backups, core, i) != NULL && is_idle &&
            core->now_ms >= backups->copies[i].due_ms && backups->copies[i].attempts < ATTEMPTS_MAX) {
            runner->stage = i;
            followers_start_copy(backups, runner, restore, i,
                                 json_pack("{s:b, s:O*}", "follows", true, "fork", fork));
            return;
        }
    }
    runner_retry_after(runner, IDLE_MS);
}

static void reset(void *self, bool is_continued)
{
    struct backups *backups = self;
    (void)is_continued;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        backups->copies[i].attempts = 0;
        backups->copies[i].due_ms = 0;
    }
}

static uint64_t find_mark(const void *self, const struct core *core)
{
    const struct restore_state restore = backups_restore(self, core);
    return restore.step == RESTORING_COPYING || restore.step == RESTORING_READY ? restore.serial : 0;
}

const struct operation followers_operation = {.mark = find_mark, .reset = reset, .step = step};
