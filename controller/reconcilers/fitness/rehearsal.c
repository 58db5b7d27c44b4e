#include "controller/reconcilers/fitness/rehearsal.h"

#include <stdio.h>

#include "controller/act/action/action.h"
#include "controller/act/action/queue.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/freeze.h"
#include "controller/act/steps/notes.h"

enum {
    EVERY_MS = 5000,
    REST_MS = 30000, /* In a cluster that is at rest, and on a server that logs the statement. */
    CONFIRM_EVERY_MS = 1000,
    DEADLINE_MS = 3000,
    FAILURES_LEAST = 2,
};

/* It writes the stamp that it has just read in the claimed session, so the file keeps its meaning (R8). */
static void run_rehearsal(struct action *action, int step)
{
    enum { START, WRITE, WRITTEN, SEEN };
    const struct setting_value *stamp = &action->notes->settings[SETTING_STAMP];
    struct rehearsal *rehearsal = action->data;
    char literal[2 * CONNINFO_SIZE + 4];
    switch (step) {
    case START: action_call(action, run_claim, WRITE); return;
    case WRITE:
        if (stamp->is_ours) {
            (void)pg_literal_format(stamp->value, literal, sizeof literal);
            action_ask(action, action->server->session, WRITTEN, "ALTER SYSTEM SET pgregent.stamp = %s",
                       literal);
        } else {
            action_call(action, run_identify, WRITTEN); /* The file is unreadable, or was emptied. */
        }
        return;
    case WRITTEN:
        action_ask(action, action->server->session, SEEN,
                   "SELECT current_setting('log_statement') <> 'none'");
        return;
    case SEEN:
        rehearsal->is_logged = action_true(action, 0, 0);
        action_return(action);
        return;
    default: return;
    }
}

static void conclude(struct action *action, int code)
{
    struct rehearsal *rehearsal = action->data;
    /* A lost connection or leadership says nothing about the standby that the probes do not say better. */
    const bool has_failed = code == ERR_REJECTED || code == ERR_REFUSED || code == ERR_TIMEOUT;
    rehearsal->has_passed = code == ERR_OK;
    rehearsal->n_failures = has_failed ? rehearsal->n_failures + 1 : 0;
    (void)snprintf(rehearsal->failure, sizeof rehearsal->failure, "%s%.200s",
                   action->result.diverged ? "" : "its settings cannot be changed: ", action->result.text);
    measurement_end(&rehearsal->measurement, rehearsal->has_passed || rehearsal_has_failed(rehearsal));
    executor_leave(action);
}

void rehearsal_tick(struct rehearsal *rehearsal, struct executor *executor, const struct core *core,
                    uint32_t node, uint64_t quiet_ms)
{
    const struct record *record = &core->record;
    const uint64_t every_ms = !rehearsal->has_passed
                                  ? (rehearsal_has_failed(rehearsal) ? EVERY_MS : CONFIRM_EVERY_MS)
                              : rehearsal->is_logged || quiet_ms > EVERY_MS ? REST_MS
                                                                            : EVERY_MS;
    if (!measurement_is_due(&rehearsal->measurement, every_ms)) {
        return;
    }
    const struct command command = {
        .node = node, .epoch = record->epoch, .rule_number = record->rule_number, .deadline_ms = DEADLINE_MS};
    executor_enter_term(executor, core->term);
    struct action *action = action_new(executor, record, &command, run_rehearsal);
    action->is_probing = true;
    action->server = executor_server(executor, core->cluster, action->spec);
    action->is_leading = true;
    action->data = rehearsal;
    action->conclude = conclude;
    measurement_begin(&rehearsal->measurement);
    executor_enter(action);
}

bool rehearsal_has_failed(const struct rehearsal *rehearsal)
{
    return rehearsal->n_failures >= FAILURES_LEAST;
}
