/* Brings the agents in line with the memos: each uses the cluster's repository, also one that joins or returns later, and
 * none keeps a task that is no longer stored. That ends what a cancelled restore or a deposed leader has started. */
#include <inttypes.h>
#include <string.h>

#include "base/json_each.h"
#include "base/names.h"
#include "controller/reconcilers/backups/internal.h"
#include "controller/reconcilers/upgrade_state.h"

enum { RETRY_MS = 10000, RECHECK_MS = 30000, CLEAR_MS = 30 * MINUTE_MS, IDLE_MS = 500 };
enum { CLEAR, USE, SALVAGE, UPGRADE };

/* A node that makes a copy starts from the files of its last one. A follower keeps its copy until it is re-cloned. */
static bool keeps_copy(const struct backups *backups, const struct core *core, uint32_t node,
                       const json_t *task)
{
    const struct restore_state restore = backups_restore(backups, core);
    const bool is_follower = (followers_find(core, &restore) & NODE_BIT(node)) != 0,
               is_same = restore.id == json_count_at(task, "id");
    if (restore.step == RESTORING_COPYING || restore.step == RESTORING_READY) {
        return is_follower || strcmp(restore.node, backups_node_name(core, node)) == 0;
    }
    if (restore.step == RESTORING_FINISHED) {
        return is_same && followers_is_prepared(task) && core->record.nodes[node].restored_epoch != 0;
    }
    return is_same && restore.step != RESTORING_FAILED &&
           (!is_follower || followers_is_prepared(task) || restore.step == RESTORING_STOPPING);
}

static bool is_stored(const struct backups *backups, const struct core *core, uint32_t node, const char *slot,
                      const json_t *task)
{
    const json_t *memo = backups_memo(backups, core, BACKUPS_MEMO);
    bool is_of_lane = false;
    for (size_t i = 0; i < LANE_NR; i++) {
        is_of_lane |=
            json_count_at(json_object_get(memo, lane_names[i].key), "id") == json_count_at(task, "id");
    }
    return strcmp(slot, SLOT_COPY) == 0 ? keeps_copy(backups, core, node, task) : is_of_lane;
}

/* The data from before a restore may have WAL that the archive lacks. After a restore in place, its room is needed. */
static bool look_after_kept(struct backups *backups, const struct core *core, uint32_t node,
                            const json_t *said)
{
    const json_t *memo = backups_memo(backups, core, BACKUPS_MEMO);
    const struct restore_state restore = backups_restore(backups, core);
    const uint64_t epoch = restore.epoch + 1;
    uint64_t hash = 0;
    bool is_in_the_way = false;
    JSON_EACH (path, json_object_get(said, "kept")) {
        const char *text = json_is_string(path) ? json_string_value(path) : "";
        hash = text_hash(hash, text);
        is_in_the_way |= restore.in_place && restore.step == RESTORING_FINISHED &&
                         ends_with(text, PHRASE("-%" PRIu64, epoch));
    }
    if (restore.is_replacing || !agent_is_current(said)) {
        return false;
    }
    if (hash != 0 && hash != backups->nodes[node].salvaged && memo != NULL &&
        timelines_are_noted(core, memo)) {
        backups->upkeep.stage = SALVAGE;
        backups->nodes[node].salvaged = hash;
        backups_call(backups, &backups->upkeep, node, memo, "salvage", NULL, CALL_MS);
        return true;
    }
    if (is_in_the_way) {
        backups->upkeep.stage = CLEAR;
        backups_call(backups, &backups->upkeep, node, NULL, "release",
                     json_pack("{s:I}", "only", (json_int_t)epoch), CALL_MS);
    }
    return is_in_the_way;
}

/* Returns whether it has started a job. */
static bool look_after(struct backups *backups, const struct core *core, uint32_t node)
{
    const json_t *said = backups_ask_agent(backups, core, node),
                 *memo = backups_memo(backups, core, BACKUPS_MEMO);
    for (const char *const *slot = ARGUMENTS(ALL_SLOTS); *slot != NULL; slot++) {
        const json_t *task = json_object_get(json_object_get(said, "tasks"), *slot);
        const uint64_t id = json_count_at(task, "id");
        if (id != 0 && !is_stored(backups, core, node, *slot, task)) {
            backups->upkeep.stage = CLEAR;
            backups_call(backups, &backups->upkeep, node, NULL, "clear",
                         json_pack("{s:s, s:I}", "slot", *slot, "id", (json_int_t)id), CLEAR_MS);
            return true;
        }
    }
    if (json_object_get(said, "bad_page") != NULL && core->now_ms >= backups->nodes[node].recheck_ms) {
        backups->nodes[node].recheck_ms = core->now_ms + RECHECK_MS;
        backups->upkeep.stage = CLEAR;
        backups_call(backups, &backups->upkeep, node, NULL, "recheck", NULL, CALL_MS);
        return true;
    }
    /* A restore from another repository gives that to its node first. */
    if (said == NULL || memo == NULL ||
        (json_text_is(said, "repository", json_text_at(memo, "repository")) &&
         !json_flag_at(said, "is_outdated")) ||
        backups_restore(backups, core).is_replacing) {
        backups->nodes[node].problem.message[0] = '\0';
        return look_after_kept(backups, core, node, said);
    }
    backups->upkeep.stage = USE;
    backups_call(backups, &backups->upkeep, node, memo, "use", NULL, CALL_MS);
    return true;
}

/* After a change of release, archiving fails until the stanza knows it, and only a new full backup can be restored. Returns
 * whether it is at work. */
static bool follow_release(struct backups *backups, const struct core *core)
{
    struct runner *runner = &backups->upkeep;
    const json_t *memo = backups_memo(backups, core, BACKUPS_MEMO);
    const struct upgrade_state upgrade = upgrade_state_read(backups_memo(backups, core, UPGRADE_MEMO));
    const uint64_t change = upgrade.has_backups ? upgrade_name_change(&upgrade) : 0;
    if (memo == NULL || change == 0 || json_count_at(memo, "release_change") == change ||
        record_is_unsettled(&core->record)) {
        return false;
    }
    if (!runner->has_result || runner->stage != UPGRADE) {
        runner->stage = UPGRADE;
        backups->upkept = core->record.primary;
        backups_call(backups, runner, backups->upkept, memo, "create", json_pack("{s:b}", "upgrades", true),
                     CALL_MS);
    } else if (runner->job.code != ERR_OK) {
        backups->nodes[backups->upkept].problem = runner->job.problem;
        runner_retry_after(runner, RETRY_MS);
    } else {
        json_t *next = backups_revise(memo, core);
        for (const char *const *key = ARGUMENTS("catalog", "task", "proof_task", "proven", "damaged");
             *key != NULL; key++) {
            (void)json_object_del(next, *key);
        }
        json_put_number(next, "release_change", change);
        json_put_number(next, "set_up_ms", (uint64_t)core->wall_ms);
        schedule_want(next, "survey");
        schedule_want(next, "backup");
        schedule_want(next, "full");
        job_save(&runner->job, BACKUPS_MEMO, next);
    }
    return true;
}

static void step(void *self, const struct core *core)
{
    struct backups *backups = self;
    struct runner *runner = &backups->upkeep;
    if (runner->has_result) {
        backups->nodes[backups->upkept].due_ms =
            core->now_ms + (runner->job.code == ERR_OK ? HEARD_WITHIN_MS : RETRY_MS);
        if (runner->stage == USE) {
            backups->nodes[backups->upkept].problem = runner->job.problem;
        } else if (runner->stage == SALVAGE && runner->job.code != ERR_OK) {
            backups->nodes[backups->upkept].salvaged = 0;
        }
    }
    if (follow_release(backups, core)) {
        return;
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
