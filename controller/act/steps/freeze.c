#include "controller/act/steps/freeze.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mutant.h"
#include "cluster/reasons.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/conninfo.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/unblock.h"

/* A standby that is frozen acknowledges nothing any more, and its position is final (R3, R4).
 *
 * Happy path, 15 to 30 ms: stamp, empty primary_conninfo, reload; when they are in
 * force, two looks that both find no WAL receiver and the startup process at the end of its WAL.
 *
 * It is the startup process that ends the receiver. While replay is paused, delayed or held up by a query it
 * does not read its settings, and the standby goes on acknowledging. The receiver itself does read them: told
 * to report nothing and to give up after a millisecond of silence it ends within 120 ms. Then replay is set
 * free.
 *
 * Replay of a backlog may take minutes. If the command allows it, the position is then read from the WAL (backlog.c).
 *
 * A receiver that has come to the end of a timeline waits until replay asks for the next one. If that finds no
 * primary_conninfo by then, it leaves the receiver alone, and when it is sent to another primary later, asks
 * this receiver, which goes on over the connection it has (seen in 15.18; WaitForWALToBecomeAvailable() in
 * xlogrecovery.c, RequestXLogStreaming()). So replay is sent to nobody first: it asks the receiver, and from
 * then on ends it like any other.
 *
 * A standby with a login of its own keeps that in a primary_conninfo that leads nowhere (conninfo.c). It then
 * starts a receiver now and again, which fails at once; a look that sees one is repeated. */

enum {
    /* A receiver that was being started when the reload came shows itself within this time. */
    SAMPLES_APART_MS = 10,
    /* Startup that works through much WAL reads its settings with each segment, about 100 ms apart. */
    PATIENCE_MS = 200,
    MOST_PATIENCE_MS = 3200,
    LONG_POLL_MS = 50, /* Each look reads all sessions. */
};

/* What the WAL receiver does: "": there is none. "asked": it waits, though replay has asked it since the settings were
 * read. That shows in its conninfo, though not in 18.6: there we go by the time within which replay asks again. */
static const char look_sql[] =
    "SELECT pg_is_in_recovery(), pg_last_wal_%s_lsn(), wait_event,"
    " CASE WHEN EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver') THEN coalesce("
    "(SELECT CASE WHEN status <> 'waiting' THEN 'attached' WHEN strpos(conninfo, '" HOST_NOBODY "') > 0"
    " OR clock_timestamp() > pg_conf_load_time() + '100ms' + current_setting('wal_retrieve_retry_interval')::interval"
    " THEN 'asked' ELSE 'waiting' END FROM pg_stat_wal_receiver), 'attached') END,"
    " wait_event IN ('RecoveryPause', 'RecoveryApplyDelay'), pg_last_wal_receive_lsn()"
    " FROM (SELECT) AS one LEFT JOIN pg_stat_activity ON backend_type = 'startup'";

/* The timeline it has received, if only a record of it. What IDENTIFY_SYSTEM tells is replayed: after a start
 * that is an older one for a while. */
static const char identify_sql[] = "SELECT system_identifier, pg_is_in_recovery(), (SELECT ('x' || "
                                   "left(max(name), 8))::bit(32)::int FROM pg_ls_waldir()"
                                   " WHERE name ~ '^[0-9A-F]{24}$') FROM pg_control_system()";

/* Two promotions may have made the same timeline number, and nothing in the files tells them apart (R10).
 * What does is the stamp: who got onto that timeline with us carries the number of its first rule, or a later
 * one. Who carries none came in some other way. */
static bool came_by_another_promotion(const struct action *action, uint32_t timeline)
{
    const struct record *record = &action->record;
    return !record_trusts_stamp(record, action->notes->stamp.rule_number, timeline) &&
           !record_is_forced(record, action->command.node) && !MUTANT("r10-same-number-same-timeline");
}

static void refuse_other_promotion(struct action *action)
{
    action->result.diverged = true;
    if (!action->notes->settings[SETTING_STAMP].is_ours) {
        action_report(action, ERR_REFUSED,
                      PROBLEM(.code = "stamp_invalid",
                              .message = PHRASE(
                                  "its postgresql.auto.conf has no pgregent.stamp, so its timeline %" PRIu32
                                  " may come from another promotion",
                                  action->result.position.timeline),
                              .hint = "Restore that file, or re-clone the node."));
        return;
    }
    action_report(
        action, ERR_REFUSED,
        PROBLEM(.code = "standby_diverged",
                .message = PHRASE("its timeline %" PRIu32 " comes from another promotion than the primary's",
                                  action->result.position.timeline)));
}

/* PostgreSQL skips a postgresql.auto.conf that it cannot read, so the node seems to have no stamp. This fails then, and
 * changes nothing if none of our settings is in that file. */
static const char read_auto_conf_sql[] = "ALTER SYSTEM RESET wal_receiver_status_interval";

static bool settings_have_auto_conf(const struct action *action)
{
    bool has = false;
    for (unsigned i = 0; i < SETTING_NR; i++) {
        has |= action->notes->settings[i].is_ours;
    }
    return has;
}

void run_identify(struct action *action, int step)
{
    enum { START, SEEN, READABLE };
    enum { IDENTIFIER, IN_RECOVERY, TIMELINE }; /* Columns of identify_sql. */
    switch (step) {
    case START: action_ask(action, action->server->session, SEEN, "%s", identify_sql); return;
    case SEEN:
        action->result.position.timeline = (uint32_t)strtoul(action_text(action, 0, TIMELINE), NULL, 10);
        action->notes->is_standby = action_true(action, 0, IN_RECOVERY);
        if (strtoull(action_text(action, 0, IDENTIFIER), NULL, 10) != action->record.system_identifier) {
            action_report(action, ERR_REFUSED,
                          PROBLEM(.code = REASON_WRONG_SERVER,
                                  .message = PHRASE("its system identifier %s is not this cluster's",
                                                    action_text(action, 0, IDENTIFIER)),
                                  .hint = "Check its address."));
        } else if (!action->notes->is_standby) {
            action_return(action);
        } else if (!settings_have_auto_conf(action)) {
            action_ask(action, action->server->session, READABLE, "%s", read_auto_conf_sql);
        } else {
            action_go(action, READABLE);
        }
        return;
    case READABLE:
        if (came_by_another_promotion(action, action->result.position.timeline)) {
            refuse_other_promotion(action);
        } else {
            action_return(action);
        }
        return;
    default: return;
    }
}

static const char *position_kind(void)
{
    return MUTANT("r4-received-counts") ? "receive" : "replay";
}

void freeze_ask_ahead(struct action *action)
{
    action_ask_ahead(action, "%s", identify_sql);
    if (action->record.nodes[action->command.node].frozen_epoch == action->command.epoch) {
        action_ask_ahead(action, look_sql, position_kind());
    }
}

void want_unfrozen(struct action *action)
{
    want_back(action, SETTING_WAL_RECEIVER_STATUS_INTERVAL, "0");
    want_back(action, SETTING_RECOVERY_MIN_APPLY_DELAY, "0");
    want_back(action, SETTING_MAX_STANDBY_STREAMING_DELAY, "0");
}

void run_unfreeze_archive(struct action *action, int step)
{
    enum { START, DONE };
    switch (step) {
    case START:
        want_back(action, SETTING_RESTORE_COMMAND, "");
        if (action->notes->settings[SETTING_RESTORE_COMMAND].is_wanted) {
            action_rescue(action, DONE); /* Not allowed: then it was not us who emptied it. */
            action_call(action, run_write, DONE);
        } else {
            action_return(action);
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

/* How the WAL receiver can be ended, if it waits. Returns false: it is gone, or ends by itself. Or it is spent: replay was
 * sent to nobody, asked it, and it came to the same end again, for the standby holds more than whoever it is
 * connected to. */
static bool wake_receiver(struct action *action, const char *receiver, bool is_idle, int next)
{
    bool was_asked = strcmp(receiver, "asked") == 0, waits = was_asked || strcmp(receiver, "waiting") == 0;
    if (!conninfo_is_parked(action->notes->settings[SETTING_PRIMARY_CONNINFO].value, PARK_ASKING)) {
        if (!is_idle || !waits || action->notes->is_spent || MUTANT("r3-waiting-is-detached")) {
            return false;
        }
        want_parked(action, PARK_ASKING);
    } else if (waits && (!was_asked || !is_idle || ++action->count < 2)) {
        action_wait(action, SAMPLES_APART_MS, next, "its WAL receiver waits for another timeline");
        return true;
    } else {
        action->notes->is_spent = waits;
        want_detached(action);
    }
    action->count = 0;
    action_call(action, run_configure, next);
    return true;
}

/* At the end of its WAL, replay rereads an incomplete record after every reload, and sleeps only if that took less than
 * wal_retrieve_retry_interval. A large record needs a longer interval, and time between the reloads. */
static void want_hurry(struct action *action, bool is_replaying)
{
    uint64_t *patience_ms = &action->notes->patience_ms;
    want(action, SETTING_WAL_RECEIVER_STATUS_INTERVAL, "0");
    want(action, SETTING_WAL_RECEIVER_TIMEOUT, "1ms");
    want(action, SETTING_RECOVERY_MIN_APPLY_DELAY, "0");
    want(action, SETTING_MAX_STANDBY_STREAMING_DELAY, "0");
    if (is_replaying && *patience_ms > PATIENCE_MS) {
        want(action, SETTING_WAL_RETRIEVE_RETRY_INTERVAL, "5s");
    }
    if (is_replaying && *patience_ms < MOST_PATIENCE_MS) {
        *patience_ms *= 2;
    }
}

static bool is_hurried(const struct action *action)
{
    return strcmp(action->notes->settings[SETTING_WAL_RECEIVER_TIMEOUT].value, "1ms") == 0;
}

static bool is_conflict(const char *wait_event)
{
    return strcmp(wait_event, "relation") == 0 || strcmp(wait_event, "BufferPin") == 0 ||
           strcmp(wait_event, "BufferCleanup") == 0 || strstr(wait_event, "RecoveryConflict") != NULL;
}

void run_freeze(struct action *action, int step)
{
    enum { START, CLAIMED, DELAY, IDENTIFY, DETACH, LOOK, SEEN, SET_FREE, READ, IDENTIFIED };
    struct pg_session *session = action->server->session;
    enum { IN_RECOVERY, REPLAY_LSN, STARTUP, RECEIVER, IS_PARKED, RECEIVE_LSN }; /* Columns of look_sql. */
    uint64_t now = uv_now(action->executor->options.loop);
    switch (step) {
    case START:
        freeze_ask_ahead(action);
        action_call(action, run_claim, CLAIMED);
        return;
    case CLAIMED:
        if (action->command.kind == COMMAND_FREEZE &&
            record_is_bystander(&action->record, action->command.node)) {
            action_ask(action, session, DELAY, "SELECT current_setting('recovery_min_apply_delay') <> '0'");
        } else {
            action_go(action, IDENTIFY);
        }
        return;
    case DELAY:
        if (action_true(action, 0, 0)) {
            action_fail(action, ERR_REFUSED, "it is a delayed standby, and a freeze would end its delay");
        } else {
            action_go(action, IDENTIFY);
        }
        return;
    case IDENTIFY: action_call(action, run_identify, DETACH); return;
    case DETACH:
        action->since = now;
        action->notes->patience_ms = PATIENCE_MS;
        if (action->record.nodes[action->command.node].frozen_epoch == action->command.epoch &&
            conninfo_is_parked(action->notes->settings[SETTING_PRIMARY_CONNINFO].value, PARK_DETACHED)) {
            action->count = 1; /* Proven before, and not touched since: one look will do. */
            action_go(action, LOOK);
            return;
        }
        action->count = 0;
        want_detached(action);
        want(action, SETTING_RESTORE_COMMAND, ""); /* Replay would go on from an archive. */
        /* Should somebody start it as a primary: its old list must not serve again. */
        want(action, SETTING_SYNCHRONOUS_STANDBY_NAMES, RULE_NOBODY_YET);
        /* Others may have to fetch what it holds. Before PostgreSQL 15 a fence keeps them out. */
        if (action->notes->is_standby) {
            want_logins(action);
        }
        action_call(action, run_configure, LOOK);
        return;
    case LOOK: action_ask(action, session, SEEN, look_sql, position_kind()); return;
    case SEEN: {
        const char *receiver = action_text(action, 0, RECEIVER);
        bool is_attached = strcmp(receiver, "attached") == 0;
        bool is_parked = action_true(action, 0, IS_PARKED);
        bool is_idle = strcmp(action_text(action, 0, STARTUP), "RecoveryRetrieveRetryInterval") == 0;
        bool is_long = action->command.may_skip && !is_idle &&
                       backlog_is_long(&action->notes->backlog, action_lsn(action, 0, REPLAY_LSN),
                                       action_lsn(action, 0, RECEIVE_LSN), now);
        if (!action_true(action, 0, IN_RECOVERY)) {
            action_fail(action, ERR_REFUSED, "it is running as a primary");
        } else if (is_long && receiver[0] == '\0') {
            action->count = 0;
            action_call(action, run_read_backlog, READ);
        } else if (wake_receiver(action, receiver, is_idle, LOOK)) {
            return;
        } else if ((!is_attached && is_idle) || MUTANT("r3-told-is-frozen")) {
            action->notes->is_spent = action->notes->is_spent && receiver[0] != '\0';
            action->result.position.lsn = action_lsn(action, 0, REPLAY_LSN);
            if (++action->count < 2) {
                action_wait(action, SAMPLES_APART_MS, LOOK, "its final WAL position is not confirmed yet");
            } else {
                action_ask(action, session, IDENTIFIED, "IDENTIFY_SYSTEM");
            }
        } else if (!is_idle && replay_needs_agent(action, action_lsn(action, 0, REPLAY_LSN))) {
            action->count = 0;
            action_call(action, run_escalate, LOOK);
        } else if (is_parked || now - action->since >= action->notes->patience_ms ||
                   (is_long && !is_hurried(action))) {
            want_hurry(action, !is_parked && !is_attached);
            action->since = now;
            action->count = 0;
            action_call(action, run_configure, SET_FREE);
        } else if (action->notes->patience_ms > PATIENCE_MS && is_conflict(action_text(action, 0, STARTUP))) {
            /* Detached replay obeys max_standby_archive_delay, and readers that were ended may come back. */
            action->count = 0;
            action_wait(action, SAMPLES_APART_MS, SET_FREE, "queries block its WAL replay");
        } else {
            action->count = 0;
            action_wait(action, action->notes->patience_ms < MOST_PATIENCE_MS ? POLL_MS : LONG_POLL_MS, LOOK,
                        is_attached ? "its WAL receiver is still running" : "it is still replaying WAL");
        }
        return;
    }
    case SET_FREE: action_call(action, run_set_free, LOOK); return;
    case READ:
        if (action->result.unwritten_bytes == 0) {
            action_go(action, LOOK);
        } else {
            action_return(action);
        }
        return;
    case IDENTIFIED:
        action->result.position.timeline = (uint32_t)strtoul(action_text(action, 0, 1), NULL, 10);
        if (came_by_another_promotion(action, action->result.position.timeline)) {
            refuse_other_promotion(action); /* It got there while it was being detached. */
        } else {
            action_return(action);
        }
        return;
    default: return;
    }
}

bool is_as_frozen(const struct action *action)
{
    return action->result.position.lsn == action->record.nodes[action->command.node].frozen.lsn;
}
