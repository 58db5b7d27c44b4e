#include <stdio.h>

#include "controller/core/internal.h"

/* Which requests a rolling restart or a scheduled switchover stands against. */

static bool bars_schedule(const struct core *core, const struct scheduled_switchover *wanted, char *ret_why,
                          size_t size)
{
    const struct scheduled_switchover *stored = &core->record.schedule;
    if (wanted->at_ms == 0) {
        (void)snprintf(ret_why, size, "no switchover is scheduled");
        return stored->at_ms == 0;
    }
    if (schedule_is_pending(stored)) {
        (void)snprintf(ret_why, size,
                       "%s has already scheduled a switchover. HINT: Run \"pgregent switchover %s --cancel\" "
                       "first.",
                       stored->operator_name, core->cluster);
        return true;
    }
    (void)snprintf(ret_why, size,
                   "that time has passed by the clock of the leading controller. HINT: Give a later time, or "
                   "omit --at.");
    return wanted->at_ms <= core->wall_ms;
}

bool maintenance_bars(const struct core *core, const struct request *request, char *ret_why, size_t size)
{
    const struct record *record = &core->record;
    const struct scheduled_switchover *schedule = &request->schedule;
    bool ends_schedule =
        request->kind == REQUEST_SCHEDULE ? schedule->failure[0] != '\0' : schedule->at_ms != 0;
    if (ends_schedule &&
        (!schedule_is_pending(&record->schedule) || record->schedule.at_ms != schedule->at_ms)) {
        (void)snprintf(ret_why, size, "the scheduled switchover has been run or cancelled");
        return true;
    }
    if (request->kind == REQUEST_SCHEDULE) {
        return !ends_schedule && bars_schedule(core, schedule, ret_why, size);
    }
    if (request->kind == REQUEST_RESTART_STEP && request->restart.version != record->restart.version) {
        (void)snprintf(ret_why, size, "the rolling restart has changed in the meantime");
        return true;
    }
    if ((request->kind == REQUEST_SWITCHOVER || request->kind == REQUEST_FORGET) &&
        record->restart.phase != RESTART_NONE) {
        (void)snprintf(ret_why, size,
                       "a rolling restart is in progress. HINT: Wait for it, or run \"pgregent restart %s "
                       "--cancel\".",
                       core->cluster);
        return true;
    }
    return false;
}
