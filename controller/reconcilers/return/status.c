#include "controller/reconcilers/return/status.h"

#include "base/clock.h"
#include "base/units.h"
#include "cluster/reasons.h"

/* Wall clock: the next attempt; 0: something else has to happen first. */
static int64_t find_due_ms(const struct core *core, const struct return_past *past,
                           const struct return_progress *progress)
{
    if (progress->healthy_since_ms == 0 || *progress->obstacle.message != '\0') {
        return 0;
    }
    uint64_t due_ms = progress->healthy_since_ms + return_past_wait_ms(past, &core->record.settings);
    due_ms = progress->retry_ms > due_ms ? progress->retry_ms : due_ms;
    return core->wall_ms + (due_ms > core->now_ms ? (int64_t)(due_ms - core->now_ms) : 0);
}

static void report_pending(const struct core *core, const struct return_past *past,
                           const struct return_progress *progress, struct reconciler_report *report)
{
    const int64_t due_ms = find_due_ms(core, past, progress);
    char wait[UNITS_TEXT_SIZE];
    (void)duration_format(return_past_wait_ms(past, &core->record.settings), wait, sizeof wait);
    const char *due = UTC(due_ms);
    const char *detail =
        past->n_setbacks == 0
            ? PHRASE("The site has to be healthy for %s first (switchover.return_after).", wait)
            : PHRASE("The site has to be healthy for %s first, because attempt %u of %d %s", wait,
                     past->n_setbacks, RETURN_SETBACKS_MAX, past->setback);
    const struct kept_problem *obstacle = &progress->obstacle, *refusal = &progress->refusal;
    if (due_ms == 0) {
        problem_list_add(report->problems, REPORT_NOTICE, NULL,
                         PROBLEM(.code = REASON_RETURN_PENDING, .subject = past->site,
                                 .message = PHRASE("the return to site %s waits%s%s", past->site,
                                                   *obstacle->message == '\0' ? "" : ": ", obstacle->message),
                                 .detail = progress->healthy_since_ms == 0 ? detail : NULL,
                                 .hint = obstacle->hint));
    } else if (*refusal->message != '\0') {
        /* Its own hint is for an operator's switchover, and may name options. */
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "return_postponed", .subject = past->site,
                    .message = TEXT("the return to site %s is postponed: %s", past->site, refusal->message),
                    .detail = TEXT("%s%sNo client was disturbed. The next attempt is at %s.", refusal->detail,
                                   *refusal->detail == '\0' ? "" : " ", due),
                    .hint = PHRASE("For advice, run \"pgregent switchover %s --to %s --dry-run\".",
                                   core->cluster, progress->refused_node)));
    } else {
        problem_list_add(report->problems, REPORT_NOTICE, NULL,
                         PROBLEM(.code = REASON_RETURN_PENDING, .subject = past->site,
                                 .message = PHRASE("the primary returns to site %s at %s", past->site, due),
                                 .detail = detail,
                                 .hint = "To keep it where it is, remove switchover.preferred_site."));
    }
}

void return_report(const struct core *core, const struct return_past *past,
                   const struct return_progress *progress, struct reconciler_report *report)
{
    static const struct {
        const char *name, *title;
        enum report_level level;
        const char *code;
    } states[] = {
        [RETURN_DONE] = {.name = "done"},
        [RETURN_PENDING] = {.name = "pending"},
        [RETURN_SUSPENDED] = {"suspended", "is suspended", REPORT_NOTICE, .code = "return_suspended"},
        [RETURN_ABANDONED] = {"abandoned", "was given up", REPORT_WARNING, .code = "return_abandoned"},
        [RETURN_IMPOSSIBLE] = {"impossible", "is impossible", REPORT_WARNING, .code = "return_impossible"},
    };
    struct kept_problem why;
    const enum return_state state = return_judge(core, past, &why);
    const int64_t due_ms = state == RETURN_PENDING ? find_due_ms(core, past, progress) : 0;
    char due[CLOCK_TEXT_SIZE];
    report_member(report, "preferred_site",
                  json_pack("{s:s, s:s, s:s?}", "name", past->site, "return", states[state].name, "due",
                            due_ms == 0 ? NULL : clock_format(due_ms, due, sizeof due)));
    /* During a recovery it is open where the primary will be. */
    if (state == RETURN_DONE || record_is_unsettled(&core->record)) {
        return;
    }
    if (state == RETURN_PENDING) {
        report_pending(core, past, progress, report);
        return;
    }
    problem_list_add(
        report->problems, states[state].level, NULL,
        PROBLEM(.code = states[state].code, .subject = past->site,
                .message = TEXT("the return to site %s %s: %s", past->site, states[state].title, why.message),
                .detail = why.detail, .hint = why.hint));
}
