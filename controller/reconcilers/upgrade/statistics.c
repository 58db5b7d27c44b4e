/* After an upgrade, has the primary collect its statistics until its agent has found that no table lacks them. A failover
 * or a new leader only makes that go on elsewhere. */
#include "controller/core/status.h"
#include "controller/reconcilers/upgrade/internal.h"

#define STATISTICS_MEMO "upgrade_statistics" /* The "id" of the last upgrade that has them. */

enum { CALL_MS = 7 * 24 * 3600 * 1000, FIRST_RETRY_MS = 5000, LATER_RETRY_MS = 60000, QUICK_RETRIES = 3 };

bool statistics_are_due(const struct upgrade *upgrade, const struct core *core,
                        const struct upgrade_state *state)
{
    const json_t *memo = upgrade->host->memo(upgrade->host->data, core->cluster, STATISTICS_MEMO);
    return state->needs_statistics && !state->has_reverted && json_count_at(memo, "id") != state->id &&
           (state->step == UPGRADE_UPGRADED || state->step == UPGRADE_FINISHED);
}

static uint64_t find_mark(const void *self, const struct core *core)
{
    const struct upgrade_state state = upgrade_read(self, core);
    return statistics_are_due(self, core, &state) ? state.id : 0;
}

static void reset(void *self, bool is_continued)
{
    (void)is_continued;
    calls_release(&((struct upgrade *)self)->statistics_calls);
}

/* The host of a replaced primary may never answer. */
static void watch(void *self, const struct core *core)
{
    struct calls *calls = &((struct upgrade *)self)->statistics_calls;
    if (calls->asked != NODE_BIT(core->record.primary)) {
        calls_cancel(calls);
    }
}

static void step(void *self, const struct core *core)
{
    struct upgrade *upgrade = self;
    struct runner *runner = &upgrade->statistics;
    const struct upgrade_state state = upgrade_read(upgrade, core);
    if (runner->has_result && runner->job.code == ERR_OK) {
        job_save(&runner->job, STATISTICS_MEMO, json_pack("{s:I}", "id", (json_int_t)state.id));
    } else if (runner->has_result) {
        runner->failures++;
        runner_say(runner, "%s", runner->failures > 1 ? DESCRIBE(&runner->job.problem) : "");
        runner_retry_after(runner, runner->failures <= QUICK_RETRIES ? FIRST_RETRY_MS : LATER_RETRY_MS);
    } else if (!record_is_unsettled(&core->record) && !core->record.paused) {
        calls_start(&upgrade->statistics_calls, &runner->job, &state, NODE_BIT(core->record.primary),
                    "analyze", NULL, CALL_MS, true);
    }
}

const struct operation statistics_operation = {
    .mark = find_mark, .reset = reset, .watch = watch, .step = step};

void statistics_report(const struct upgrade *upgrade, const struct core *core,
                       struct reconciler_report *report)
{
    const char *cause = runner_waits_for(&upgrade->statistics, core);
    if (*cause != '\0') {
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = REASON_STATISTICS_MISSING,
                    .message = "statistics are missing since the upgrade, so queries can be slow",
                    .detail = cause, .hint = "Remove the cause. The primary tries again every minute."));
    }
}
