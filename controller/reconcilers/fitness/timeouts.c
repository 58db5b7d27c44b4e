#include "controller/reconcilers/fitness/timeouts.h"

#include <inttypes.h>
#include <string.h>

#include "base/pg_conninfo.h"
#include "controller/act/action/action.h"
#include "controller/act/action/queue.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/upstream.h"
#include "controller/core/status.h"

enum { BACKLOG_MS = 1000, DEADLINE_MS = 3000, RETRY_MS = 5000 };

/* Up to 0.4.0, `init` and the guides gave a standby's WAL sender 5 s. The change makes the standby reconnect, so it waits
 * until there is little to replay. Its address, its name and its stamp stay. */
static void run_lengthen_sender_timeout(struct action *action, int step)
{
    enum { START, SEEN, DONE };
    const struct setting_value *settings = action->notes->settings;
    struct pg_conninfo conninfo;
    char text[CONNINFO_SIZE];
    const char *options = pg_conninfo_parse(settings[SETTING_PRIMARY_CONNINFO].value, &conninfo)
                              ? pg_conninfo_get(&conninfo, "options")
                              : NULL;
    if (step == DONE || options == NULL ||
        (strcmp(options, "-c wal_sender_timeout=5s") != 0 &&
         strcmp(options, "-cwal_sender_timeout=5s") != 0) ||
        !pg_conninfo_set(&conninfo, "options", "-c wal_sender_timeout=1min") ||
        !pg_conninfo_format(&conninfo, text, sizeof text)) {
        action_return(action);
    } else if (step == START) {
        action_ask(action, action->server->session, SEEN,
                   "SELECT pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn() < 16 << 20");
    } else if (!action_true(action, 0, 0)) {
        action_fail(action, ERR_TIMEOUT, "it has WAL to replay");
    } else {
        want(action, SETTING_PRIMARY_CONNINFO, text);
        want(action, SETTING_STAMP, settings[SETTING_STAMP].value);
        action_call(action, run_write, DONE);
    }
}

/* Any other value is a freeze's, or that of a delayed standby. */
static void run_set_timeout(struct action *action, int step)
{
    enum { START, CLAIMED, WRITTEN, RELOADED, DONE };
    const struct setting_value *timeout = &action->notes->settings[SETTING_WAL_RECEIVER_TIMEOUT];
    const bool is_long = ((const struct timeouts *)action->data)->sets_long;
    switch (step) {
    case START: action_call(action, run_claim, CLAIMED); return;
    case CLAIMED:
        if (timeout->is_ours &&
            strcmp(timeout->value, is_long ? RECEIVER_TIMEOUT : BACKLOG_RECEIVER_TIMEOUT) == 0) {
            action_ask(action, action->server->session, WRITTEN,
                       "ALTER SYSTEM SET wal_receiver_timeout = '%s'",
                       is_long ? BACKLOG_RECEIVER_TIMEOUT : RECEIVER_TIMEOUT);
        } else {
            action_go(action, WRITTEN); /* An earlier attempt may have ended before its reload. */
        }
        return;
    case WRITTEN:
        action_ask(action, action->server->session, RELOADED,
                   "SELECT pg_reload_conf() WHERE current_setting('wal_receiver_timeout') = '%s'",
                   is_long ? RECEIVER_TIMEOUT : BACKLOG_RECEIVER_TIMEOUT);
        return;
    case RELOADED:
        if (is_long) {
            action_return(action);
        } else {
            action_call(action, run_lengthen_sender_timeout, DONE);
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

/* However late this runs, it ends only a WAL sender that still has had no reply. */
static void run_end_sender(struct action *action, int step)
{
    enum { START, REACHED, DONE };
    const struct sender *silent = &((const struct timeouts *)action->data)->silent;
    switch (step) {
    case START: action_open(action, action->spec, REACHED); return;
    case REACHED:
        action_ask(action, action->look, DONE,
                   "SELECT pg_terminate_backend(pid) FROM pg_stat_get_wal_senders() WHERE pid = %" PRIu32
                   " AND " SENDER_REPLIED_SQL " = %" PRIu64,
                   silent->pid, silent->replied_ms);
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

static void conclude(struct action *action, int code)
{
    struct timeouts *timeouts = action->data;
    const bool has_set = action->server != NULL && code == ERR_OK;
    timeouts->is_running = false;
    timeouts->is_set = has_set && timeouts->sets_long == timeouts->has_backlog;
    timeouts->due_ms = has_set ? 0 : uv_now(action->executor->options.loop) + RETRY_MS;
    executor_leave(action);
}

static void start(struct timeouts *timeouts, struct executor *executor, const struct core *core,
                  uint32_t node, routine run)
{
    const struct record *record = &core->record;
    const struct command command = {
        .node = node, .epoch = record->epoch, .rule_number = record->rule_number, .deadline_ms = DEADLINE_MS};
    executor_enter_term(executor, core->term);
    struct action *action = action_new(executor, record, &command, run);
    action->server = run == run_set_timeout ? executor_server(executor, core->cluster, action->spec) : NULL;
    action->is_leading = true;
    action->data = timeouts;
    action->conclude = conclude;
    timeouts->is_running = true;
    timeouts->sets_long = timeouts->has_backlog;
    executor_enter(action);
}

/* One that does not answer keeps its last state. */
static void measure(struct timeouts *timeouts, const struct seen *seen)
{
    const bool had_backlog = timeouts->has_backlog;
    replay_measure(&timeouts->meter, &seen->observation, seen->at_ms - seen->observation.answer_age_ms,
                   &timeouts->replay);
    const enum replay_state state = timeouts->replay.state;
    timeouts->has_backlog = state != REPLAY_KEEPS_UP &&
                            (had_backlog || state != REPLAY_BEHIND || timeouts->replay.ms > BACKLOG_MS);
    timeouts->is_set &= timeouts->has_backlog == had_backlog;
}

void timeouts_tick(struct timeouts *timeouts, struct executor *executor, const struct core *core,
                   uint32_t node, const struct node_status *status)
{
    const struct sender *silent = core_silent_sender(core, node);
    const bool is_standby = status->latest != NULL && status->latest->observation.in_recovery;
    if (is_standby) {
        measure(timeouts, status->latest);
    }
    timeouts->is_set &= core->leads && status->streaming;
    if (!is_standby || timeouts->is_running || uv_now(executor->options.loop) < timeouts->due_ms ||
        !core->leads || core_is_left_to_operator(core) || record_is_unsettled(&core->record)) {
        return;
    }
    if (silent != NULL && !timeouts->has_backlog) {
        timeouts->silent = *silent;
        start(timeouts, executor, core, core->record.primary, run_end_sender);
    } else if (!timeouts->is_set && status->streaming && status->verdict == VERDICT_UP &&
               status->latest->observation.locked_catalog[0] == '\0') {
        start(timeouts, executor, core, node, run_set_timeout);
    }
}
