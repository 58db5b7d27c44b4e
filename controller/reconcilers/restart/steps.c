#include "controller/reconcilers/restart/steps.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/memory.h"
#include "cluster/own_sessions.h"
#include "cluster/progress.h"
#include "cluster/reasons.h"
#include "controller/act/action/queue.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/hooks.h"
#include "controller/act/steps/notes.h"
#include "controller/reconcilers/restart/job.h"
#include "controller/reconcilers/restart/logins.h"

enum {
    SURVEY_TIMEOUT_MS = 10000,
    LOOK_AGAIN_MS = 100,
    SHUTDOWN_DEADLINE_MS = 120000, /* For hook scripts. An agent goes by progress. */
    /* Poolers close their idle connections when they learn that a standby has left. Other clients stay. */
    ROUTING_GRACE_MS = 2000,
};

#define LOADED_US_SQL "(extract(epoch FROM pg_conf_load_time()) * 1000000)::bigint"

const struct problem cannot_stop_servers = {
    .code = "hook_missing",
    .message = "pgregent cannot stop and start the servers",
    .hint = "Set up pgregent-agent, or a hook for the events demote and start."};

uint64_t steps_deadline_ms(const struct core *core)
{
    return PROGRESS_STALL_MS + core->hook_time_ms[HOOK_DEMOTE] + core->hook_time_ms[HOOK_START];
}

uint64_t steps_patience_ms(const struct reconciler_host *host, const struct core *core)
{
    return config_has_agents(host->config, core->cluster) ? PROGRESS_STALL_MS : PROGRESS_UNWATCHED_MS;
}

/* --- All nodes */

static void run_read_node(struct action *action, int step)
{
    enum { START, OPENED, READ, ACTIVITIES, DONE };
    switch (step) {
    case START: action_open(action, action->spec, OPENED); return;
    case OPENED: action_call(action, run_read_restart_facts, READ); return;
    case READ:
        action_rescue(action, DONE); /* They only give warnings. */
        activities_ask(action, ACTIVITIES);
        return;
    case ACTIVITIES:
        activities_read(action, ((struct restart_facts *)action->data)->activities);
        action_return(action);
        return;
    default: action_return(action); return;
    }
}

/* An action of its own for each node, so that they are read at the same time. */
struct reading {
    struct restart_facts facts; /* First: action->data points to both. */
    struct action *owner;
};

static void conclude_reading(struct action *action, int code)
{
    struct reading *reading = action->data;
    struct action *owner = reading->owner;
    if (code != ERR_OK) {
        (void)snprintf(reading->facts.fault, sizeof reading->facts.fault, "%.255s", action->error.message);
    }
    ((struct restart_notes *)job_notes(owner))->facts[action->command.node] = reading->facts;
    free(reading);
    executor_leave(action);
    action_arrived(owner, NULL);
}

static void start_reading(struct action *owner, uint32_t node)
{
    const struct command command = {.node = node, .deadline_ms = SURVEY_TIMEOUT_MS};
    struct action *action = action_new(owner->executor, &owner->record, &command, run_read_node);
    struct reading *reading = allocate(sizeof *reading);
    reading->owner = owner;
    action->data = reading;
    action->conclude = conclude_reading;
    executor_enter(action);
}

void run_survey_restart(struct action *action, int step)
{
    enum { START, READ };
    struct restart_notes *notes = job_notes(action);
    if (step == START) {
        (void)memset(notes->facts, 0, sizeof notes->facts);
        action_go(action, READ);
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((notes->nodes & NODE_BIT(i)) != 0 && step == START) {
            action_expect(action, READ);
            start_reading(action, i);
        } else if ((notes->nodes & NODE_BIT(i)) != 0 && !notes->facts[i].is_read) {
            action_report(
                action, ERR_REFUSED,
                PROBLEM(.code = "settings_unreadable", .subject = action->record.nodes[i].spec.name,
                        .message = PHRASE("the settings of %s could not be read: %s",
                                          action->record.nodes[i].spec.name, notes->facts[i].fault),
                        .hint = PHRASE("Run \"pgregent check %s\".", action->record.settings.cluster)));
            return;
        }
    }
    if (step == READ) {
        action_return(action);
    }
}

/* An agent's check tries the configuration files. One of an earlier release does not say what kind of warning it has, so
 * each may be that one. Returns false after failing @action. */
static bool would_all_start(struct action *action)
{
    struct restart_notes *notes = job_notes(action);
    notes->agentless[0] = '\0';
    for (unsigned i = 0; i < action->result.n_hooks; i++) {
        struct problem problem = hooks_problem(action, action->result.hooks[i].name);
        if (strcmp(problem.code, REASON_SERVER_WOULD_NOT_START) == 0) {
            problem.hint = problem.hint[0] != '\0' ? problem.hint : "Correct its configuration files.";
        } else if (strcmp(problem.code, REASON_AGENT_TOO_OLD) == 0) {
            problem.detail = "Its agent is too old to say whether that would keep the server from starting.";
            problem.hint = "Fix that, or upgrade pgregent on its host and restart pgregent-agent.";
        } else {
            if (strcmp(problem.code, REASON_AGENT_UNREACHABLE) ==
                0) { /* The plan may do without that node. */
                (void)text_format(notes->agentless, sizeof notes->agentless, "%s", problem.subject);
            }
            continue;
        }
        action_report(action, ERR_REFUSED, problem);
        return false;
    }
    return true;
}

void run_preflight_restart(struct action *action, int step)
{
    enum { START, CHECKED, SURVEYED };
    switch (step) {
    case START:
        if (hooks_configured(action, HOOK_DEMOTE) && hooks_configured(action, HOOK_START)) {
            action_hooks(action, HOOK_CHECK, NULL, CHECKED);
        } else {
            action_report(action, ERR_REFUSED, cannot_stop_servers);
        }
        return;
    case CHECKED:
        if (would_all_start(action) && hooks_succeeded(action)) {
            action_call(action, run_survey_restart, SURVEYED);
        }
        return;
    default: action_return(action); return;
    }
}

/* --- Before a standby stops */

/* Once this session has the signal, the postmaster has it too, and admits nobody before it has read the files. */
void run_try_files(struct action *action, int step)
{
    enum { START, BEFORE, RELOAD, RELOADED, LOOK, SEEN, DONE };
    struct restart_notes *notes = job_notes(action);
    switch (step) {
    case START: action_call(action, run_claim, BEFORE); return;
    case BEFORE:
        notes->needs_probe = false;
        action_rescue(action, RELOAD); /* The edit may be the cure. */
        action_call(action, run_prove_logins, RELOAD);
        return;
    case RELOAD:
        notes->needs_probe = notes->has_probe;
        action_ask(action, action->server->session, RELOADED, "SELECT " LOADED_US_SQL ", pg_reload_conf()");
        return;
    case RELOADED:
        action->since = strtoull(action_text(action, 0, 0), NULL, 10);
        action_go(action, LOOK);
        return;
    case LOOK:
        action_ask(action, action->server->session, SEEN, "SELECT " LOADED_US_SQL " <> %" PRIu64,
                   action->since);
        return;
    case SEEN:
        if (action_true(action, 0, 0)) {
            (void)FAILPOINT("restart.reloaded");
            action_call(action, run_prove_logins, DONE);
        } else {
            action_wait(action, POLL_MS, LOOK, "it has not reloaded its files");
        }
        return;
    default: action_return(action); return;
    }
}

/* A standby starts with the limits in its control file, and replays from its last restartpoint. Both must be past the
 * WAL record with which the primary announced its lower limits. A restartpoint also keeps the shutdown short. */
void run_prepare_standby(struct action *action, int step)
{
    enum { START, ASK_PRIMARY, OPEN, LOOK, SEEN, RESTARTPOINT, DONE };
    const struct restart_notes *notes = job_notes(action);
    const struct restart_facts *own = &notes->facts[action->command.node],
                               *primary = &notes->facts[action->record.primary];
    const struct restart *restart = &action->record.restart;
    char lsn[LSN_TEXT_SIZE];
    switch (step) {
    case START:
        /* One that is too low has stopped at that very record. */
        if (plan_lowers(own) && !restart->steps[restart->n_done].holds && !plan_is_too_low(own, primary)) {
            action_open(action, &action->record.nodes[action->record.primary].spec, ASK_PRIMARY);
        } else {
            action_open(action, action->spec, RESTARTPOINT);
        }
        return;
    case ASK_PRIMARY: action_ask(action, action->look, OPEN, "SELECT pg_current_wal_flush_lsn()"); return;
    case OPEN:
        action->notes->marker = action_lsn(action, 0, 0);
        action_open(action, action->spec, LOOK);
        return;
    case LOOK:
        action_ask(action, action->look, SEEN,
                   "SELECT pg_last_wal_replay_lsn() >= '%s'"
                   " OR extract(epoch FROM pg_last_xact_replay_timestamp()) * 1000000 > %" PRIu64 ","
                   " pg_last_wal_replay_lsn()",
                   lsn_format(action->notes->marker, lsn, sizeof lsn), primary->started_us);
        return;
    case SEEN:
        if (action_true(action, 0, 0)) {
            action_go(action, RESTARTPOINT);
            return;
        }
        if (action_lsn(action, 0, 1) != action->result.position.lsn) {
            action->result.position.lsn = action_lsn(action, 0, 1);
            action_extend(action);
        }
        action_wait(action, LOOK_AGAIN_MS, LOOK, "it has not replayed the primary's lower limits");
        return;
    case RESTARTPOINT: action_call(action, run_write_checkpoint, DONE); return;
    default: action_return(action); return;
    }
}

/* Clients that connect directly would never stop coming, so only the transactions of the first moments count. */
void run_await_readers(struct action *action, int step)
{
    enum { START, LOOK, SEEN };
    const struct restart_notes *notes = job_notes(action);
    const uint64_t now_ms = uv_now(action->executor->options.loop), waited_ms = now_ms - action->since;
    switch (step) {
    case START:
        action->since = now_ms;
        action_open(action, action->spec, LOOK);
        return;
    case LOOK:
        action_ask(action, action->look, SEEN,
                   "SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend'"
                   " AND NOT " OWN_SESSION_SQL
                   " AND (%s OR xact_start < clock_timestamp() - interval '%" PRIu64 " ms') LIMIT 1",
                   waited_ms < ROUTING_GRACE_MS ? "true" : "false",
                   waited_ms < ROUTING_GRACE_MS ? 0 : waited_ms - ROUTING_GRACE_MS);
        return;
    default:
        if (PQntuples(action->answer) == 0) {
            action_return(action);
        } else if (waited_ms < ROUTING_GRACE_MS + notes->patience_ms) {
            action_wait(action, LOOK_AGAIN_MS, LOOK, "a transaction is still open");
        } else {
            action_fail(action, ERR_REFUSED,
                        "a transaction is still open there (pid %s). End it, or let it finish",
                        action_text(action, 0, 0));
        }
        return;
    }
}

/* --- Stopping and starting it */

/* The next limit of restart.held, from action->count on; false: there is none. */
static bool next_held(struct action *action, enum limit *ret_limit, long *ret_value)
{
    while (action->count < LIMIT_NR) {
        *ret_limit = action->count++;
        if (plan_find_held(action->record.restart.held, *ret_limit, ret_value)) {
            return true;
        }
    }
    return false;
}

static bool is_same_postmaster(const struct action *action)
{
    return strtoull(action_text(action, 0, 0), NULL, 10) == action->record.restart.started_us;
}

void run_start_node(struct action *action, int step)
{
    enum { START, STARTED };
    if (step == START) {
        action->result.n_hooks = 0;
        action_hooks(action, HOOK_START, NULL, STARTED);
    } else if (hooks_succeeded(action)) {
        action_return(action);
    }
}

void run_restart_standby(struct action *action, int step)
{
    enum { START, IDENTIFY, IDENTIFIED, HOLD, WRITE, STOPPED, STARTED };
    enum limit limit;
    long value;
    switch (step) {
    case START: action_call(action, run_claim, IDENTIFY); return;
    case IDENTIFY:
        action_ask(action, action->server->session, IDENTIFIED,
                   "SELECT " STARTED_US_SQL ", pg_is_in_recovery()");
        return;
    case IDENTIFIED:
        if (!action_true(action, 0, 1)) {
            action_fail(action, ERR_REFUSED, "it is not a standby");
        } else if (is_same_postmaster(action)) {
            action->count = 0;
            action_go(action, HOLD);
        } else {
            action_return(action); /* An earlier leader has done it. */
        }
        return;
    case HOLD:
        if (next_held(action, &limit, &value)) {
            action_ask(action, action->server->session, WRITE, "SELECT current_setting('%s')::int",
                       limit_names[limit]);
        } else {
            (void)FAILPOINT("restart.held");
            server_release(action->server); /* A clean stop waits for sessions. */
            action_hooks(action, HOOK_DEMOTE, NULL, STOPPED);
        }
        return;
    case WRITE:
        action_ask(action, action->server->session, HOLD, "ALTER SYSTEM SET %s = %ld",
                   limit_names[action->count - 1], strtol(action_text(action, 0, 0), NULL, 10));
        return;
    case STOPPED:
        (void)FAILPOINT("restart.stopped");
        if (hooks_succeeded(action)) {
            action_call(action, run_start_node, STARTED);
        }
        return;
    default: action_return(action); return;
    }
}

/* --- Stopping any node */

/* A server that cannot be asked is stopped all the same. The checkpoint keeps the shutdown short. */
void run_stop_node(struct action *action, int step)
{
    enum { START, OPEN, CHECKPOINT, UNCLAIMED, STOP, STOPPED, IS_UP, IS_DOWN };
    enum { LOGIN_MS = 10000 };
    switch (step) {
    case START:
        if ((action->silent & NODE_BIT(action->command.node)) != 0) {
            action_go(action, STOP); /* A login would wait until the deadline. Its agent may answer. */
            return;
        }
        action_rescue(action, UNCLAIMED);
        action_call(action, run_claim, OPEN);
        return;
    case OPEN:
        action_rescue(action, STOP);
        action_open(action, action->spec, CHECKPOINT);
        return;
    case CHECKPOINT:
        action_rescue(action, STOP);
        action_call(action, run_write_checkpoint, STOP);
        return;
    case UNCLAIMED:
        if (action->error.code == ERR_DEPOSED || action->error.code == ERR_REFUSED) {
            action_fail_again(action);
        } else {
            action_go(action, STOP);
        }
        return;
    case STOP:
        server_release(action->server); /* A clean stop waits for sessions. */
        action_close(action);
        action_extend(action);
        /* Hooks take their time limit from here. No client is held, so a switchover's would be too short. */
        action->record.recovery.deadline_ms = SHUTDOWN_DEADLINE_MS;
        action_hooks(action, HOOK_DEMOTE, NULL, STOPPED);
        return;
    case STOPPED:
        if (hooks_succeeded(action)) {
            const struct pg_target target = action_target(action, action->spec, action->executor->probe_name);
            action_rescue(action, IS_DOWN);
            action_open_target(action, &target, LOGIN_MS, IS_UP);
        }
        return;
    case IS_UP:
        action_fail(action, ERR_REFUSED,
                    "the demote hook reported success, but it still accepts connections");
        return;
    default: action_return(action); return;
    }
}

/* --- Afterwards */

void run_release_limits(struct action *action, int step)
{
    enum { START, WRITE, RELOADED };
    enum limit limit;
    long value;
    switch (step) {
    case START: action_call(action, run_claim, WRITE); return;
    case WRITE:
        if (!next_held(action, &limit, &value)) {
            action_ask(action, action->server->session, RELOADED, "SELECT pg_reload_conf()");
        } else if (value < 0) {
            action_ask(action, action->server->session, WRITE, "ALTER SYSTEM RESET %s", limit_names[limit]);
        } else {
            action_ask(action, action->server->session, WRITE, "ALTER SYSTEM SET %s = %ld",
                       limit_names[limit], value);
        }
        return;
    default: action_return(action); return;
    }
}

void run_verify_restart(struct action *action, int step)
{
    enum { START, OPENED, SEEN };
    switch (step) {
    case START: action_call(action, run_prove_logins, OPENED); return;
    case OPENED: action_ask(action, action->look, SEEN, "SELECT " STARTED_US_SQL); return;
    default:
        if (is_same_postmaster(action)) {
            action_fail(action, ERR_REFUSED, "its postmaster did not stop");
        } else {
            action_return(action);
        }
        return;
    }
}
