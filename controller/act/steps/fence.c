#include <stdio.h>
#include <string.h>

#include "base/mutant.h"
#include "cluster/own_sessions.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/commands.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/freeze.h"
#include "controller/act/steps/hooks.h"
#include "controller/act/steps/notes.h"

/* An old primary that nobody may use any more, and one that is to be moved.
 *
 * FENCE (R11): its commits hang already, for its standbys are gone. Then it must not show rows that were
 * never acknowledged: no commit can be confirmed, new transactions are read-only, new sessions fail to start
 * where we may see to that, and the open ones are ended, in this order. Replication connections still get in from
 * PostgreSQL 15 on, which is how LIFT does. All of it survives restarts.
 *
 * HALT: where hooks can stop the server, and start it again should the move be rolled back, it is stopped
 * and needs no rewind. Elsewhere its writes are stopped, and the standbys get what there is. */

void run_fence(struct action *action, int step)
{
    const struct record *record = &action->record;
    enum { START, TELL_APART, IDENTIFY, WRITE, OPEN, ASK, HARDEN, END_SESSIONS, SEEN, DONE };
    switch (step) {
    case START: action_call(action, run_claim, TELL_APART); return;
    case TELL_APART:
        if (has_stamp_of_another(action) &&
            record_find(record, action->notes->stamp.node) == record_acting_primary(record)) {
            action_call(action, run_tell_apart, IDENTIFY);
        } else {
            action_go(action, IDENTIFY);
        }
        return;
    case IDENTIFY: action_call(action, run_identify, WRITE); return;
    case WRITE:
        if (action->notes->is_standby && !record->nodes[action->command.node].fenced) {
            /* A hook that has yet to end made it one. Its readers see nothing that was not acknowledged. */
            action_fail(action, ERR_REFUSED, "it is a standby by now");
            return;
        }
        want(action, SETTING_SYNCHRONOUS_STANDBY_NAMES, MUTANT("r11-fence-without-list") ? "" : RULE_FENCED);
        want(action, SETTING_DEFAULT_TRANSACTION_READ_ONLY, "on");
        action_call(action, run_configure, OPEN);
        return;
    case OPEN: action_open(action, action->spec, ASK); return;
    case ASK:
        /* Our own role has to be exempt, or the probes would take the node for dead. */
        action_ask(action, action->look, HARDEN,
                   "SELECT source = 'user' FROM pg_settings WHERE name = 'session_preload_libraries'");
        return;
    case HARDEN:
        if (action_true(action, 0, 0)) {
            action_rescue(action, END_SESSIONS); /* The right to do this is the operator's choice. */
            want(action, SETTING_SESSION_PRELOAD_LIBRARIES, fence_library);
            action_call(action, run_configure, END_SESSIONS);
        } else {
            action_go(action, END_SESSIONS);
        }
        return;
    case END_SESSIONS:
        /* Those from before the fence. Superusers' are not ours to end. */
        action_ask(action, action->server->session, SEEN,
                   "SELECT count(pg_terminate_backend(pid)) = 0 FROM pg_stat_activity"
                   " WHERE backend_type = 'client backend' AND backend_start < to_timestamp(%s)"
                   " AND usesysid NOT IN (" SUPERUSERS_SQL ") AND NOT " OWN_SESSION_SQL,
                   action->notes->reloaded);
        return;
    case SEEN:
        if (!action_true(action, 0, 0)) {
            action_wait(action, POLL_MS, END_SESSIONS, "terminated client sessions have not exited");
        } else if (MUTANT("r11-fence-until-restart")) {
            action_ask(action, action->server->session, DONE, "ALTER SYSTEM RESET synchronous_standby_names");
        } else {
            action_return(action);
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

/* Nobody writes, and every standby that counts has all that was committed. Where the list is empty these are all that have a
 * name of ours: pg_receivewal and others report less than they have, and always lag behind. */
static const char drained_sql[] =
    "SELECT NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'client backend' AND backend_xid "
    "IS NOT NULL)"
    " AND NOT EXISTS (SELECT FROM pg_stat_replication WHERE flush_lsn < pg_current_wal_flush_lsn()"
    " AND (sync_priority > 0 OR (current_setting('synchronous_standby_names') = ''"
    " AND application_name ~ '_e[0-9]+$')))";

/* A subscription goes on in a server that is read-only. Unless it waits for standbys its publisher forgets what only this
 * server has got, and the new primary never gets it. */
static const char would_lose_sql[] = "SELECT EXISTS (SELECT FROM pg_subscription WHERE subenabled"
                                     " AND lower(subsynccommit) NOT IN ('on', 'remote_apply'))";

/* 57P03 includes "shutting down": a `demote` that was cut off leaves that, and `start` ends the shutdown. */
static bool needs_start(const struct error *err)
{
    return err->code == ERR_NOT_LISTENING ||
           (err->code == ERR_REJECTED && strcmp(err->sqlstate, "57P03") == 0);
}

/* A shutdown also ends a session that it has just admitted, or drops the login. */
static bool may_be_stopping(const struct error *err)
{
    return err->code == ERR_NOT_LISTENING || err->code == ERR_UNREACHABLE || err->code == ERR_CLOSED ||
           (err->code == ERR_REJECTED && (*err->sqlstate == '\0' || starts_with(err->sqlstate, "57P")));
}

void run_halt(struct action *action, int step)
{
    enum { START, UNCLAIMED, CONFIRMED, STOP, STOPPED, IS_UP, IS_DOWN, ASK, ASKED, WRITE, LOOK, SEEN };
    switch (step) {
    case START: {
        bool can_stop = hooks_configured(action, HOOK_DEMOTE) && hooks_configured(action, HOOK_START);
        action_rescue(action, UNCLAIMED);
        action_call(action, run_claim, can_stop ? STOP : ASK);
        return;
    }
    case UNCLAIMED:
        if (may_be_stopping(&action->error) && hooks_are_agents(action, HOOK_DEMOTE)) {
            /* The other half of the deadline is for a rollback, which waits for this call. */
            action_ask_agent(action, "confirm_demote", "delivered",
                             action->record.settings.switchover_deadline_ms / 2, CONFIRMED);
        } else {
            action_go(action, CONFIRMED);
        }
        return;
    case CONFIRMED:
        if (action->notes->agent.says_yes) {
            action_return(action);
        } else if (needs_start(&action->error)) { /* Nothing shows that its standbys got all its WAL. */
            action_fail(action, action->error.code,
                        "it was down already, after a crash or a stop by the previous leader");
        } else {
            action_fail_again(action);
        }
        return;
    case STOP:
        if (!hooks_are_agents(action, HOOK_DEMOTE)) {
            server_release(action->server); /* A hook's smart shutdown would wait for it. */
        }
        action_hooks(action, HOOK_DEMOTE, NULL, STOPPED);
        return;
    case STOPPED:
        if (!hooks_succeeded(action)) {
            return;
        }
        if (hooks_are_agents(action, HOOK_DEMOTE) && action->server->session == NULL) {
            action_return(action); /* The stop has ended the claimed session, so it was of this server. */
        } else {
            action_rescue(action, IS_DOWN);
            action_open(action, action->spec, IS_UP);
        }
        return;
    case IS_UP:
        action_report(
            action, ERR_REFUSED,
            PROBLEM(.code = "demote_failed",
                    .message = PHRASE("the `demote` hook reported success, but %s still accepts connections",
                                      action->spec->name),
                    .hint = "Check its host_ops."));
        return;
    case IS_DOWN:
        /* An agent answers once the standbys have all WAL. Until the postmaster exits, it rejects or drops logins. */
        if (action->error.code == ERR_NOT_LISTENING || hooks_are_agents(action, HOOK_DEMOTE)) {
            action_return(action);
        } else {
            action_fail_again(action);
        }
        return;
    case ASK: action_ask(action, action->server->session, ASKED, "%s", would_lose_sql); return;
    case ASKED:
        if (action_true(action, 0, 0)) {
            action_report(
                action, ERR_REFUSED,
                PROBLEM(.code = "subscription_asynchronous",
                        .message = PHRASE(
                            "a subscription on %s would keep applying changes that the new primary never "
                            "receives",
                            action->spec->name),
                        .hint = "Run ALTER SUBSCRIPTION ... SET (synchronous_commit = on)."));
        } else {
            action_go(action, WRITE);
        }
        return;
    case WRITE:
        want(action, SETTING_DEFAULT_TRANSACTION_READ_ONLY, "on");
        action_call(action, run_configure, LOOK);
        return;
    case LOOK: action_ask(action, action->server->session, SEEN, "%s", drained_sql); return;
    case SEEN:
        if (action_true(action, 0, 0)) {
            action_return(action);
        } else {
            action_wait(action, POLL_MS, LOOK, "transactions are still open, or a standby lags behind");
        }
        return;
    default: return;
    }
}

/* The list stays: the next rule, or the next upstream, brings its own. Before it is chosen it only has to be there: the
 * fence goes last (R6, R11). */
void run_lift(struct action *action, int step)
{
    enum { START, WRITE, IS_DOWN, STARTED, DONE };
    switch (step) {
    case START:
        if (record_is_unsettled(&action->record)) {
            server_release(action->server); /* Our walsender outlives the start of a shutdown. */
        }
        action_rescue(action, IS_DOWN);
        action_call(action, run_claim, WRITE);
        return;
    case IS_DOWN:
        if (needs_start(&action->error) && hooks_configured(action, HOOK_START) &&
            action->result.n_hooks == 0) {
            action_hooks(action, HOOK_START, NULL, STARTED);
        } else {
            action_fail_again(action);
        }
        return;
    case STARTED:
        if (hooks_succeeded(action)) {
            action_call(action, run_claim, WRITE);
        }
        return;
    case WRITE:
        if (record_is_unsettled(&action->record)) {
            action_return(action);
        } else {
            want_unfenced(action);
            action_call(action, run_configure, DONE);
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}
