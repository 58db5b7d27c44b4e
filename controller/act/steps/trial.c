#include "controller/act/steps/trial.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/pg_conninfo.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/conninfo.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/upstream.h"

/* Only a standby's own WAL receiver can tell whether a primary_conninfo works: the files, routes and
 * pg_hba.conf lines that it depends on are those of its host.
 *
 * A trial keeps the standby's name, slot and stamp, and is made only on a standby that streams. So it gives
 * no node the right to acknowledge (R9) and undoes no freeze (R3).
 *
 * It must not depend on this controller to end. As soon as the startup process has read the new value, the
 * old one is written back without a reload. The statement that waits for the outcome reloads by itself if the
 * standby does not connect, and it runs on when its client is gone. */

enum {
    RESTART_MS = 3000, /* For the startup process to end the old receiver. */
    CONNECT_MS = 4000, /* Less than the core's grace for a synchronous standby that is gone. */
    CONFIRM_MS = 2000,
    RETURN_MS = 12000, /* Covers a retry at PostgreSQL's default wal_retrieve_retry_interval. */
    LOOK_EVERY_MS = 20,
};

static uint64_t now_ms(const struct action *action)
{
    return uv_now(action->executor->options.loop);
}

static const char *upstream_name(const struct action *action)
{
    return action->record.nodes[action->command.upstream].spec.name;
}

static const struct settings *settings_before(const struct action *action)
{
    return action->rollout->is_managed ? &action->rollout->before : NULL;
}

static void write_conninfo(struct action *action, const char *conninfo, int next)
{
    char literal[2 * CONNINFO_SIZE + 4];
    (void)pg_literal_format(conninfo, literal, sizeof literal);
    action_ask(action, action->server->session, next, "ALTER SYSTEM SET primary_conninfo = %s", literal);
}

static void write_previous(struct action *action, int next)
{
    if (action->notes->settings[SETTING_PRIMARY_CONNINFO].is_ours) {
        write_conninfo(action, action->rollout->previous, next);
    } else {
        action_ask(action, action->server->session, next, "ALTER SYSTEM RESET primary_conninfo");
    }
}

/* Reloads, and waits until another receiver than action->count streams. rollout->has_connected tells. */
static void run_reconnect(struct action *action, int step)
{
    enum { START, LOOK, SEEN };
    switch (step) {
    case START:
        action->since = now_ms(action);
        action_ask(action, action->server->session, LOOK, "SELECT pg_reload_conf()");
        return;
    case LOOK:
        action_ask(
            action, action->server->session, SEEN,
            "SELECT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming' AND pid <> %u)",
            action->count);
        return;
    case SEEN:
        action->rollout->has_connected = action_true(action, 0, 0);
        if (action->rollout->has_connected || now_ms(action) - action->since >= RETURN_MS) {
            action_return(action);
        } else {
            action_wait(action, LOOK_EVERY_MS, LOOK, "it does not stream; see its PostgreSQL log");
        }
        return;
    default: return;
    }
}

/* Claims the standby, and fills in the rollout's name, previous and wanted; action->count is its receiver.
 * rollout->wanted is empty if it cannot make a trial. */
static void run_examine(struct action *action, int step)
{
    enum { START, CLAIMED, REPAIRED, VET, LOOK, SEEN };
    struct rollout *it = action->rollout;
    const char *own = action->notes->settings[SETTING_PRIMARY_CONNINFO].value;
    switch (step) {
    case START: action_call(action, run_claim, CLAIMED); return;
    case CLAIMED:
        it->wanted[0] = '\0';
        if (strcmp(conninfo_without_trial(own, it->previous, sizeof it->previous), own) != 0) {
            write_previous(action, REPAIRED); /* An earlier leader died in a trial. */
        } else {
            action_go(action, VET);
        }
        return;
    case REPAIRED: action_call(action, run_reconnect, VET); return;
    case VET: action_call(action, run_examine_login, LOOK); return;
    case LOOK: /* While replay is delayed or paused the receiver is not restarted. */
        action_ask(
            action, action->server->session, SEEN,
            "SELECT pid, conninfo FROM pg_stat_wal_receiver WHERE status = 'streaming'"
            " AND current_setting('recovery_min_apply_delay') = '0' AND NOT pg_is_wal_replay_paused()");
        return;
    case SEEN:
        action->count = (unsigned)strtoul(action_text(action, 0, 0), NULL, 10);
        (void)pg_conninfo_application_name(action_text(action, 0, 1), it->name, sizeof it->name);
        if (action->count != 0 && !conninfo_is_parked(it->previous, PARK_DETACHED) &&
            !conninfo_is_parked(it->previous, PARK_ASKING) &&
            !conninfo_compose(&action->record, login_replaces(action, settings_before(action)), it->previous,
                              action->command.upstream, it->name, it->wanted, sizeof it->wanted)) {
            action_fail(action, ERR_REFUSED, "its new primary_conninfo would be longer than %d bytes",
                        CONNINFO_SIZE - 1);
        } else {
            action_return(action);
        }
        return;
    default: return;
    }
}

static void fail_to_stream(struct action *action, const char *what)
{
    const struct rollout *it = action->rollout;
    char changes[256];
    action_fail(action, ERR_REFUSED, "it %s %s with %s", what, upstream_name(action),
                conninfo_changes(it->previous, it->wanted, changes, sizeof changes));
}

/* Whether the receiver that has connected is served by the upstream, and not by some other server. */
static void run_confirm(struct action *action, int step)
{
    enum { START, LOOK, SEEN };
    char name[2 * sizeof action->rollout->name + 4];
    switch (step) {
    case START:
        action->since = now_ms(action);
        action_go(action, LOOK);
        return;
    case LOOK:
        (void)pg_literal_format(action->rollout->name, name, sizeof name);
        action_ask(action, action->look, SEEN,
                   "SELECT EXISTS (SELECT FROM pg_stat_replication WHERE application_name = %s"
                   " AND state IN ('streaming', 'catchup') AND extract(epoch FROM backend_start) > %s)",
                   name, action->notes->reloaded);
        return;
    case SEEN:
        if (action_true(action, 0, 0)) {
            action_return(action);
        } else if (now_ms(action) - action->since >= CONFIRM_MS) {
            fail_to_stream(action, "connected to a server, but did not stream from");
        } else {
            action_wait(action, LOOK_EVERY_MS, LOOK, "its upstream does not show it");
        }
        return;
    default: return;
    }
}

/* The trial proper. Its caller restores the previous value however this ends. */
static void run_attempt(struct action *action, int step)
{
    enum { START, RELOAD, LOOK, SEEN, AWAIT, AWAITED, CHECKED, DONE };
    struct pg_session *session = action->server->session;
    switch (step) {
    case START: write_conninfo(action, action->rollout->trial, RELOAD); return;
    case RELOAD:
        action->since = now_ms(action);
        action_ask(action, session, LOOK, "SELECT pg_reload_conf()");
        return;
    case LOOK:
        action_ask(action, session, SEEN, "SELECT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE pid = %u)",
                   action->count);
        return;
    case SEEN:
        if (!action_true(action, 0, 0)) {
            write_previous(action, AWAIT);
        } else if (now_ms(action) - action->since >= RESTART_MS) {
            action->count = 0; /* The old receiver may stay. */
            action_fail(action, ERR_REFUSED, "its replay is blocked, so it could not try the new settings");
        } else {
            action_wait(action, POLL_MS, LOOK, "its WAL receiver does not restart");
        }
        return;
    case AWAIT:
        action_ask(action, session, AWAITED,
                   "SELECT coalesce((SELECT (pg_stat_get_wal_receiver()).pid FROM generate_series(1, %d)"
                   " WHERE CASE WHEN pg_sleep(%d / 1000.0)::text = ''"
                   " THEN (pg_stat_get_wal_receiver()).status = 'streaming' END LIMIT 1),"
                   " pg_reload_conf()::int * 0)",
                   CONNECT_MS / LOOK_EVERY_MS, LOOK_EVERY_MS);
        return;
    case AWAITED:
        action->count = (unsigned)strtoul(action_text(action, 0, 0), NULL, 10);
        if (action->count == 0) {
            fail_to_stream(action, "could not connect to");
        } else {
            action_ask(action, session, CHECKED, "SHOW primary_conninfo");
        }
        return;
    case CHECKED:
        if (strcmp(action_text(action, 0, 0), action->rollout->trial) != 0) {
            action->count = 0;
            action_fail(action, ERR_REFUSED, "its configuration was reloaded during the test; try again");
        } else {
            action_call(action, run_confirm, DONE);
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

/* Goes back to the previous value, and fails with rollout->failure if there is one. */
static void run_restore(struct action *action, int step)
{
    enum { START, RELOAD, DONE };
    const struct rollout *it = action->rollout;
    switch (step) {
    case START: write_previous(action, RELOAD); return;
    case RELOAD: action_call(action, run_reconnect, DONE); return;
    case DONE:
        if (!it->has_connected) {
            action_report(
                action, ERR_REFUSED,
                PROBLEM(.code = "replication_trial_failed",
                        .message = PHRASE(
                            "%.300s%sits previous primary_conninfo is back, but it does not stream yet",
                            it->failure.message, it->failure.code != ERR_OK ? "; " : ""),
                        .hint = "See its PostgreSQL log."));
        } else if (it->failure.code != ERR_OK) {
            action_report(
                action, ERR_REFUSED,
                PROBLEM(.code = "replication_trial_failed", .message = it->failure.message,
                        .detail =
                            "It streams with its previous settings again, and its PostgreSQL log has the "
                            "details.",
                        .hint = "Check `replication` and `nodes.replication_host` in the specification."));
        } else {
            action_return(action);
        }
        return;
    default: return;
    }
}

/* Notes what the rollout learns from a standby that can make a trial. Returns whether one is needed. */
static bool note_standby(struct action *action)
{
    struct rollout *it = action->rollout;
    char changes[8];
    if (it->wanted[0] == '\0') {
        return false;
    }
    it->streaming |= NODE_BIT(action->command.node);
    if (it->sample[0] == '\0') {
        (void)memcpy(it->sample, it->wanted, sizeof it->sample);
    }
    return conninfo_changes(it->previous, it->wanted, changes, sizeof changes)[0] != '\0';
}

/* A standby that streams through a slot needs one on a server that it only visits, too. */
static void ask_for_visitors_slot(struct action *action, bool is_wanted, int next)
{
    char slot[2 * CONNINFO_SIZE + 4];
    const char *name = action->notes->settings[SETTING_PRIMARY_SLOT_NAME].value;
    (void)pg_literal_format(name, slot, sizeof slot);
    if (name[0] == '\0' || action->command.upstream == action->rollout->primary) {
        action_go(action, next);
    } else if (is_wanted) { /* A temporary one would stay in use by this session. */
        action_ask(action, action->look, next,
                   "SELECT pg_create_physical_replication_slot(%1$s)"
                   " WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = %1$s)",
                   slot);
    } else {
        action_ask(action, action->look, next, "DROP_REPLICATION_SLOT %s WAIT", name);
    }
}

void run_trial(struct action *action, int step)
{
    enum { START, EXAMINED, ADMIT, CLOCK, ATTEMPT, FAILED, RESTORE, NOT_RESTORED, RESTORED, DONE };
    struct rollout *it = action->rollout;
    switch (step) {
    case START: action_call(action, run_examine, EXAMINED); return;
    case EXAMINED:
        if (!note_standby(action)) {
            action_return(action);
        } else if (!conninfo_trial(it->previous, it->wanted, it->trial, sizeof it->trial)) {
            action_fail(action, ERR_REFUSED,
                        "its primary_conninfo is too long to try a change; shorten it, or change it by hand");
        } else {
            action_open(action, &action->record.nodes[action->command.upstream].spec, ADMIT);
        }
        return;
    case ADMIT: ask_for_visitors_slot(action, true, CLOCK); return;
    case CLOCK:
        action_ask(action, action->look, ATTEMPT, "SELECT extract(epoch FROM clock_timestamp())");
        return;
    case ATTEMPT:
        (void)snprintf(action->notes->reloaded, sizeof action->notes->reloaded, "%s",
                       action_text(action, 0, 0));
        it->failure = (struct error){0};
        action_rescue(action, FAILED);
        action_call(action, run_attempt, RESTORE);
        return;
    case FAILED:
        it->failure = action->error;
        action_go(action, RESTORE);
        return;
    case RESTORE:
        action_rescue(action, NOT_RESTORED);
        action_call(action, run_restore, RESTORED);
        return;
    case NOT_RESTORED:
        it->failure = action->error;
        action_go(action, RESTORED);
        return;
    case RESTORED:
        action_rescue(action, DONE); /* The next FOLLOW of that node drops the slot, too. */
        ask_for_visitors_slot(action, false, DONE);
        return;
    case DONE:
        if (it->failure.code != ERR_OK) {
            action_report(action, it->failure.code, error_problem(&it->failure));
            return;
        }
        it->proven |= action->command.upstream == it->primary ? NODE_BIT(action->command.node) : 0;
        action_return(action);
        return;
    default: return;
    }
}

void run_keep(struct action *action, int step)
{
    enum { START, EXAMINED, RELOAD, SEEN, DONE };
    struct rollout *it = action->rollout;
    switch (step) {
    case START: action_call(action, run_examine, EXAMINED); return;
    case EXAMINED:
        if (it->wanted[0] == '\0') {
            action_fail(action, ERR_REFUSED, "it stopped streaming after the test; try again");
        } else if (strcmp(it->wanted, it->previous) == 0) {
            action_return(action);
        } else {
            write_conninfo(action, it->wanted, RELOAD);
        }
        return;
    case RELOAD: action_call(action, run_reconnect, SEEN); return;
    case SEEN:
        if (it->has_connected) {
            action->server->kept_ms = now_ms(action);
            action_return(action);
        } else {
            action->count = 0;
            (void)error_set(&it->failure, ERR_REFUSED, "it did not stream with settings that it had tried");
            action_call(action, run_restore, DONE);
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

void run_prepare_primary(struct action *action, int step)
{
    enum { START, CLAIMED, LOOK, SEEN, DONE };
    struct rollout *it = action->rollout;
    const char *own = action->notes->settings[SETTING_PRIMARY_CONNINFO].value;
    char login[CONNINFO_SIZE];
    switch (step) {
    case START: action_call(action, run_claim, CLAIMED); return;
    case CLAIMED: action_call(action, run_examine_login, LOOK); return;
    case LOOK: action_ask(action, action->server->session, SEEN, "SELECT pg_is_in_recovery()"); return;
    case SEEN:
        /* Under management an empty value means that the specification has the whole login. */
        (void)conninfo_inherit(own, it->is_managed ? "" : it->sample, login, sizeof login);
        (void)conninfo_park(&action->record, login_replaces(action, settings_before(action)), login,
                            PARK_DETACHED, it->wanted, sizeof it->wanted);
        if (action_true(action, 0, 0) || strcmp(it->wanted, own) == 0 ||
            (it->wanted[0] == '\0' && !it->is_managed && !conninfo_has_own_login(&action->record, own))) {
            action_return(action);
        } else {
            write_conninfo(action, it->wanted, DONE);
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}
