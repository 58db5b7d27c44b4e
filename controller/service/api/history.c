/* What has happened to a cluster: recoveries, runs of hooks, and what else people should hear of. */
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "controller/service/api/internal.h"

static json_t *show_evidence(const struct api *api, const struct recovery *recovery)
{
    json_t *evidence = json_array();
    for (unsigned i = 0; i < recovery->n_witnesses; i++) {
        const struct witness *witness = &recovery->witnesses[i];
        (void)json_array_append_new(evidence, json_pack("{s:o, s:s, s:o}", "controller",
                                                        member_name(&api->source, witness->controller),
                                                        "health", verdict_names[witness->verdict], "message",
                                                        SHOW_TEXT(witness->message)));
    }
    return evidence;
}

static json_t *show_steps(const struct recovery *recovery)
{
    json_t *steps = json_array();
    for (int step = STEP_BEGUN; step < STEP_NR; step++) {
        int64_t time_ms = recovery->step_time_ms[step];
        if (time_ms != 0) {
            (void)json_array_append_new(steps, json_pack("{s:s, s:o, s:I}", "step", step_names[step], "time",
                                                         report_time(time_ms), "after_ms",
                                                         (json_int_t)(time_ms - recovery->began_ms)));
        }
    }
    return steps;
}

static json_t *show_positions(const struct recovery *recovery)
{
    json_t *positions = json_array();
    for (unsigned i = 0; i < recovery->n_frozen; i++) {
        const struct frozen *frozen = &recovery->frozen[i];
        (void)json_array_append_new(positions,
                                    json_pack("{s:s, s:i, s:i, s:o}", "node", frozen->node, "epoch",
                                              (int)frozen->epoch, "timeline", (int)frozen->position.timeline,
                                              "lsn", show_lsn(frozen->position.lsn)));
    }
    return positions;
}

static json_t *show_hook(const struct api_source *source, const struct record *record,
                         const struct hook_result *hook)
{
    return json_pack("{s:s, s:s, s:i, s:o, s:s, s:i, s:I, s:I, s:o, s:o, s:b}", "name", hook->name, "event",
                     hook_event_names[hook->event], "epoch", (int)hook->epoch, "node", SHOW_TEXT(hook->node),
                     "state", hook_state(source, record, hook), "attempts", (int)hook->attempts, "exit_code",
                     (json_int_t)hook->exit_code, "took_ms", (json_int_t)hook->took_ms, "time",
                     report_time(hook->time_ms), "output", SHOW_TEXT(hook->output), "unconfirmed",
                     hook_is_unconfirmed(hook));
}

static json_t *show_ledger(const struct api_source *source, const struct record *record, uint32_t first_epoch,
                           uint32_t last_epoch)
{
    json_t *hooks = json_array();
    for (unsigned i = 0; i < record->n_ledger; i++) {
        if (record->ledger[i].epoch >= first_epoch && record->ledger[i].epoch <= last_epoch) {
            (void)json_array_append_new(hooks, show_hook(source, record, &record->ledger[i]));
        }
    }
    return hooks;
}

/* Why the hooks that send clients to the new primary are not done, once all of them have been tried; NULL
 * before. A pooler or a controller that is gone for good keeps them from ever being done. */
static const struct task *find_failing_hooks(const struct core *core)
{
    static const enum hook_event events[] = {HOOK_SWITCH, HOOK_RESUME};
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
        const struct task *task = &core->hooks[events[i]];
        if (task->key == core->record.recovery.epoch && task->failures > 0) {
            return task;
        }
    }
    return NULL;
}

/* An upper bound. A switchover may stop writes as soon as it begins. */
static json_t *show_writes_stopped(const struct recovery *recovery)
{
    const int64_t ended_ms = recovery->step_time_ms[STEP_COMMITTED];
    const bool is_known = recovery->kind != RECOVERY_FAILOVER || recovery->down_ms != 0;
    return ended_ms >= recovery->began_ms && ended_ms != 0 && is_known
               ? json_integer(ended_ms - recovery->began_ms + (int64_t)recovery->down_ms)
               : json_null();
}

/* It ends once the old primary's agent has found no commit beyond the fork. */
static json_t *show_doubt(const struct recovery *recovery, const json_t *discarded)
{
    bool is_open = recovery->doubt != DOUBT_NONE && recovery->candidate != recovery->old_primary;
    JSON_EACH (report, discarded) {
        is_open &= !json_text_is(report, "node", recovery->old_primary_name) ||
                   json_count_at(report, "commits") + json_count_at(report, "prepared") > 0 ||
                   *json_text_at(report, "incomplete") != '\0';
    }
    return is_open ? json_string(doubt_names[recovery->doubt]) : json_null();
}

static json_t *show_recovery(const struct api *api, const struct core *core, const struct recovery *recovery)
{
    const struct record *record = &core->record;
    bool is_open = recovery == &record->recovery, is_upgrade = recovery->restores && recovery->upgrades;
    uint32_t first_epoch = recovery->epoch + 1 - recovery->attempts;
    const struct task *failing =
        is_open && recovery->step == STEP_COMMITTED ? find_failing_hooks(core) : NULL;
    json_t *discarded = show_discarded(&api->source, core, recovery->id);
    return json_pack(
        "{s:I, s:s, s:s, s:b, s:o, s:i, s:i, s:o, s:o, s:o, s:o, s:b, s:o, s:b, s:b, s:b, s:b, s:b, s:b, "
        "s:o, s:o, s:I, s:i, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}",
        "id", (json_int_t)recovery->id, "kind", recovery_kind_names[recovery->kind], "step",
        step_names[recovery->step], "over", !is_open || failing != NULL, "unfinished",
        failing == NULL ? json_null() : SHOW_TEXT(failing->text), "epoch", (int)recovery->epoch, "attempts",
        (int)recovery->attempts, "cause", SHOW_TEXT(recovery->cause), "evidence",
        show_evidence(api, recovery), "again", SHOW_TEXT(recovery->again), "operator",
        SHOW_TEXT(recovery->operator_name), "accept_loss", recovery->accept_loss && !is_upgrade, "loss",
        SHOW_TEXT(recovery->loss), "rolled_back", recovery->rolled_back && !recovery->restarts, "restart",
        recovery->restarts, "restore", recovery->restores && !is_upgrade, "upgrade", is_upgrade,
        "skips_checkpoint", recovery->skips_checkpoint, "asynchronous",
        recovery->is_asynchronous && recovery->candidate != recovery->old_primary, "old_primary",
        SHOW_TEXT(recovery->old_primary_name), "new_primary", SHOW_TEXT(recovery->candidate_name), "rule",
        (json_int_t)recovery->rule_number, "timeline", (int)recovery->timeline, "switch_lsn",
        show_lsn(recovery->switch_lsn), "arithmetic", SHOW_TEXT(recovery->arithmetic), "positions",
        show_positions(recovery), "steps", show_steps(recovery), "skip_hooks",
        SHOW_TEXT(recovery->skip_hooks), "hooks",
        show_ledger(&api->source, record, first_epoch, recovery->epoch), "discarded", discarded,
        "writes_stopped_ms", show_writes_stopped(recovery), "doubt", show_doubt(recovery, discarded));
}

/* The i-th recovery on record, the newest last; NULL behind it. Those in the history are over, be it because
 * the next one took their place. */
static const struct recovery *recovery_at(const struct record *record, unsigned i)
{
    return i < record->n_history                                    ? &record->history[i]
           : i == record->n_history && record_is_recovering(record) ? &record->recovery
                                                                    : NULL;
}

void view_history(struct exchange *exchange)
{
    const struct core *core = exchange_cluster(exchange);
    json_t *list = json_array();
    const struct recovery *recovery;
    for (unsigned i = 0; (recovery = recovery_at(&core->record, i)) != NULL; i++) {
        if (strcmp(exchange->item, PHRASE("%llu", (unsigned long long)recovery->id)) == 0) {
            json_decref(list);
            answer_json(exchange, 200, show_recovery(exchange->api, core, recovery));
            return;
        }
        (void)json_array_append_new(list, show_recovery(exchange->api, core, recovery));
    }
    if (*exchange->item == '\0') {
        answer_json(exchange, 200, list);
        return;
    }
    json_decref(list);
    answer_error(exchange, ERR_NOT_FOUND, NULL,
                 "Run \"pgregent history CLUSTER\" to list the failovers and switchovers.",
                 "there is no recovery %s", exchange->item);
}

void view_hooks(struct exchange *exchange)
{
    const struct core *core = exchange_cluster(exchange);
    answer_json(exchange, 200, show_ledger(&exchange->api->source, &core->record, 0, UINT32_MAX));
}

void view_events(struct exchange *exchange)
{
    const struct core *core = exchange_cluster(exchange);
    json_t *events = json_array();
    for (unsigned i = 0; i < core->record.n_notices; i++) {
        const struct notice *notice = &core->record.notices[i];
        (void)json_array_append_new(events,
                                    json_pack("{s:I, s:o, s:o}", "version", (json_int_t)notice->version,
                                              "time", report_time(notice->time_ms), "what",
                                              fields_encode_text(notice->text, sizeof notice->text)));
    }
    answer_json(exchange, 200, events);
}
