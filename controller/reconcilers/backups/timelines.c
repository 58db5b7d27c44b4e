/* Notes each timeline of the cluster (cluster/promotion.h), and has an agent put that into the repository. */
#include <inttypes.h>
#include <string.h>

#include "cluster/promotion.h"
#include "controller/reconcilers/archive/progress.h"
#include "controller/reconcilers/backups/internal.h"

enum { PROMOTIONS_KEPT = 64, ANNOUNCE_EVERY_MS = MINUTE_MS, RETRY_MS = 10000, IDLE_MS = 100 };

/* Usually one recovery has led to it. After several, the gravest counts, from the time of the first. */
static void find_cause(const struct record *record, uint32_t since_epoch, struct promotion *promotion)
{
    for (unsigned i = 0; i <= record->n_history; i++) {
        const struct recovery *it = i < record->n_history ? &record->history[i] : &record->recovery;
        if (it->epoch <= since_epoch || it->timeline == 0 || it->rolled_back) {
            continue;
        }
        const enum promotion_kind kind = it->restores                             ? PROMOTION_RESTORE
                                         : it->accept_loss || it->is_asynchronous ? PROMOTION_LOSS
                                                                                  : PROMOTION_FAILOVER;
        if (kind > promotion->kind) {
            promotion->kind = kind;
            /* A restore may take the place of a failover that was blocked. */
            promotion->from_ms = it->restores && it->step_time_ms[STEP_BEGUN] != 0
                                     ? it->step_time_ms[STEP_BEGUN]
                                     : it->began_ms;
        }
    }
}

static json_t *note(const struct backups *backups, const struct core *core, const json_t *memo,
                    const struct promotion *last)
{
    const struct record *record = &core->record;
    const struct timeline *timeline = record_timeline(record, record->timeline);
    const struct restore_state restore = backups_restore(backups, core);
    const bool is_restored =
        json_count_at(memo, "restored") == restore.id && restore.copy.timeline == record->timeline;
    struct promotion promotion = {.timeline = record->timeline,
                                  .kind = PROMOTION_FOUND,
                                  .from_ms = core->wall_ms,
                                  .previous = last->timeline,
                                  .parent = timeline != NULL ? timeline->parent : 0,
                                  .fork = timeline != NULL ? timeline->switch_lsn : 0};
    char name[PROMOTION_NAME_SIZE];
    json_t *next = backups_revise(memo, core);
    if (last->timeline != 0 || is_restored) {
        find_cause(record, (uint32_t)(is_restored ? restore.epoch : json_count_at(memo, "timeline_epoch")),
                   &promotion);
    }
    if (is_restored) {
        promotion.previous = restore.former_timeline;
        promotion.previous_end = restore.former_end;
    }
    if (is_restored && promotion.previous == 0) { /* These hosts have taken the place of others. */
        promotion.previous = restore.plan.present;
    }
    if (last->timeline == 0) {
        (void)json_object_set_new(next, "timelines", json_array());
        (void)json_array_clear(json_object_get(json_object_get(next, "branching"), "grafts"));
    }
    if (is_restored && !restore.staging && json_flag_at(restore.plan.era, "is_past")) {
        branch_note_graft(next, restore.plan.era, record->timeline);
        schedule_want(next, "survey");
    }
    json_t *names = json_object_get(next, "timelines");
    promotion.from_ms = promotion.from_ms > last->from_ms
                            ? promotion.from_ms
                            : last->from_ms + 1; /* By another leader's clock. */
    (void)json_array_append_new(names, json_string(promotion_format(&promotion, name)));
    if (json_array_size(names) > PROMOTIONS_KEPT) {
        (void)json_array_remove(names, 0);
    }
    (void)json_object_set_new(next, "timelines_of", json_sprintf("%" PRIu64, record->system_identifier));
    json_put_number(next, "timeline_epoch", record->epoch);
    return next;
}

/* All zeroes: there is none. */
static struct promotion find_last(const struct core *core, const json_t *memo)
{
    struct promotion last;
    const json_t *names = json_object_get(memo, "timelines"),
                 *name = json_array_get(names, json_array_size(names) - 1);
    return json_text_is(memo, "timelines_of", PHRASE("%" PRIu64, core->record.system_identifier)) &&
                   json_is_string(name) && promotion_parse(json_string_value(name), &last)
               ? last
               : (struct promotion){0};
}

bool timelines_are_noted(const struct core *core, const json_t *memo)
{
    const struct timeline *timeline = record_timeline(&core->record, core->record.timeline);
    return find_last(core, memo).timeline == core->record.timeline &&
           (timeline == NULL || timeline->epoch <= json_count_at(memo, "timeline_epoch"));
}

/* Nothing is written while the repository may have another history. While archiving fails, the primary's agent looks for one. */
static void announce(struct backups *backups, const struct core *core, const json_t *memo, bool is_failing)
{
    const nodeset users = backups_find_users(backups, core, memo);
    const uint32_t primary = core->record.primary;
    const bool is_primary = (users & NODE_BIT(primary)) != 0;
    const bool waits = !is_primary && json_text_is(backups_ask_agent(backups, core, primary), "repository",
                                                   json_text_at(memo, "repository"));
    if (users != 0 && !waits) {
        backups->announced.due_ms = core->now_ms + (is_failing ? RETRY_MS : ANNOUNCE_EVERY_MS);
        backups_call(backups, &backups->timelines, is_primary ? primary : (uint32_t)__builtin_ctz(users),
                     memo, "announce", json_pack("{s:b}", "is_primary", is_primary), CALL_MS);
    }
}

static void take_answer(struct backups *backups, const struct core *core, const json_t *memo,
                        const struct promotion *last)
{
    struct job *job = &backups->timelines.job;
    struct promotion completed;
    if (job->code != ERR_OK &&
        strcmp(job->problem.code, "request_invalid") != 0) { /* That is an older agent. */
        backups->announced.due_ms = core->now_ms + RETRY_MS;
    }
    if (promotion_parse(json_text_at(job->result, "completed"), &completed) &&
        completed.timeline == last->timeline && completed.from_ms == last->from_ms) {
        json_t *next = backups_revise(memo, core), *names = json_object_get(next, "timelines");
        (void)json_array_set_new(names, json_array_size(names) - 1,
                                 json_string(json_text_at(job->result, "completed")));
        job_save(job, BACKUPS_MEMO, next);
    }
}

static void step(void *self, const struct core *core)
{
    struct backups *backups = self;
    struct runner *runner = &backups->timelines;
    const json_t *memo = backups_memo(backups, core, BACKUPS_MEMO);
    const struct restore_state restore = backups_restore(backups, core);
    const struct promotion last = find_last(core, memo);
    struct archive_progress progress;
    progress_read(backups_memo(backups, core, ARCHIVE_MEMO), &progress);
    const uint64_t hash =
        text_hash(progress.is_failing, PHRASE("%s %s %s", json_text_at(memo, "repository"), branch_of(memo),
                                              promotion_format(&last, (char[PROMOTION_NAME_SIZE]){0})));
    if (runner->has_result) {
        take_answer(backups, core, memo, &last);
    } else if (backups->has_met_gap) {
        json_t *next = backups_revise(memo, core);
        backups->has_met_gap = false;
        schedule_want(next, "survey");
        job_save(&runner->job, BACKUPS_MEMO, next);
    } else if (record_is_unsettled(&core->record) || core->record.timeline == 0 ||
               (restore.is_replacing && json_count_at(memo, "restored") != restore.id)) {
        runner_retry_after(runner, IDLE_MS);
    } else if (!timelines_are_noted(core, memo)) {
        job_save(&runner->job, BACKUPS_MEMO, note(backups, core, memo, &last));
    } else if (hash != backups->announced.hash || core->now_ms >= backups->announced.due_ms) {
        backups->announced.hash = hash;
        backups->announced.due_ms = 0;
        announce(backups, core, memo, progress.is_failing);
    }
}

/* A new epoch ends a call that waits for the old primary. */
static uint64_t find_mark(const void *self, const struct core *core)
{
    return core->record.adopted && backups_memo(self, core, BACKUPS_MEMO) != NULL ? core->record.epoch + 1
                                                                                  : 0;
}

const struct operation timelines_operation = {.mark = find_mark, .step = step};
