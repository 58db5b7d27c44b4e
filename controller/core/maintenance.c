#include "controller/core/internal.h"

/* Which requests a rolling restart or a scheduled switchover stands against. */

static bool bars_schedule(const struct core *core, const struct scheduled_switchover *wanted,
                          struct kept_problem *ret_why)
{
    const struct scheduled_switchover *stored = &core->record.schedule;
    if (wanted->at_ms == 0) {
        return stored->at_ms == 0 &&
               because(ret_why, .code = "nothing_to_do", .message = "no switchover is scheduled",
                       .detail = record_is_recovering(&core->record)
                                     ? "The change of primary that has begun cannot be cancelled."
                                     : NULL);
    }
    if (schedule_is_pending(stored)) {
        return because(ret_why, .code = "switchover_scheduled",
                       .message = PHRASE("%s has already scheduled a switchover", stored->operator_name),
                       .hint = PHRASE("Run \"pgregent switchover %s --cancel\" first.", core->cluster));
    }
    return wanted->at_ms <= core->wall_ms &&
           because(ret_why, .code = "time_passed",
                   .message = "that time has passed by the clock of the leading controller",
                   .hint = "Give a later time, or omit --at.");
}

bool maintenance_bars(const struct core *core, const struct request *request, struct kept_problem *ret_why)
{
    const struct record *record = &core->record;
    const struct scheduled_switchover *schedule = &request->schedule;
    bool ends_schedule =
        request->kind == REQUEST_SCHEDULE ? schedule->failure[0] != '\0' : schedule->at_ms != 0;
    if (ends_schedule &&
        (!schedule_is_pending(&record->schedule) || record->schedule.at_ms != schedule->at_ms)) {
        return because(ret_why, .code = "state_changed",
                       .message = "the scheduled switchover has been run or cancelled");
    }
    if (request->kind == REQUEST_SCHEDULE) {
        return !ends_schedule && bars_schedule(core, schedule, ret_why);
    }
    if (request->kind == REQUEST_RESTART_STEP && request->restart.version != record->restart.version) {
        return because(ret_why, .code = "state_changed",
                       .message = "the rolling restart has changed in the meantime");
    }
    if ((request->kind == REQUEST_SWITCHOVER || request->kind == REQUEST_FORGET) &&
        record->restart.phase != RESTART_NONE) {
        return because(ret_why, .code = "restart_running", .message = "a rolling restart is in progress",
                       .hint =
                           PHRASE("Wait for it, or run \"pgregent restart %s --cancel\".", core->cluster));
    }
    return false;
}
