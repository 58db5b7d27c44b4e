#include "controller/act/steps/delayed.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/pg_conninfo.h"
#include "controller/act/steps/catch_up.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/freeze.h"
#include "controller/act/steps/lineage.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/slots.h"
#include "controller/act/steps/upstream.h"

/* FOLLOW for a standby with recovery_min_apply_delay that is neither synchronous nor a candidate.
 *
 * A freeze would replay all that the standby holds, and a repair would replace its files. Both destroy what
 * the delay is for. No commit waits for this standby, so it is verified by what it has received, and a
 * divergence is left to the operator.
 *
 * It is the startup process that starts a WAL receiver, and only when it runs out of WAL. A new
 * primary_conninfo therefore takes effect up to one delay later. A slot keeps the WAL until then. */

#define USABLE " AND slot_type = 'physical' AND wal_status IS DISTINCT FROM 'lost'"

enum { NAME, CONNINFO, AT_UPSTREAM, RECEIVED, REPLAYED, IS_IDLE }; /* Columns of ask_state(). */

static const char *upstream_name(const struct action *action)
{
    return action->record.nodes[action->command.upstream].spec.name;
}

static void ask_state(struct action *action, int next)
{
    char is_streaming[STREAMING_SQL_SIZE];
    action_ask(
        action, action->server->session, next,
        "SELECT (SELECT conninfo FROM pg_stat_wal_receiver WHERE status = 'streaming'),"
        " current_setting('primary_conninfo'), %s,"
        " greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()), pg_last_wal_replay_lsn(),"
        " EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup'"
        " AND wait_event = 'RecoveryRetrieveRetryInterval')",
        streaming_format(&action->record, action->command.upstream, is_streaming, sizeof is_streaming));
}

/* Finds out whether it streams from its upstream. If not, it receives nothing any more when this returns, and
 * result.position is the end of what it holds. */
static void run_locate(struct action *action, int step)
{
    enum { START, SEEN, ASKED, DETACHED, WAIT };
    struct delayed *it = &action->notes->delayed;
    char name[64], literal[2 * sizeof name + 4];
    switch (step) {
    case START: ask_state(action, SEEN); return;
    case SEEN:
        it->is_loaded = strcmp(action_text(action, 0, CONNINFO),
                               action->notes->settings[SETTING_PRIMARY_CONNINFO].value) == 0;
        it->is_attached = action_true(action, 0, AT_UPSTREAM);
        it->is_idle = action_true(action, 0, IS_IDLE);
        /* Once replay is idle, what was received beyond it is an incomplete record (R4). */
        action->result.position.lsn = action_lsn(action, 0, it->is_idle ? REPLAYED : RECEIVED);
        if (it->is_attached || action_text(action, 0, NAME)[0] == '\0') {
            action_return(action);
            return;
        }
        /* It may know its upstream by another address. */
        (void)pg_conninfo_application_name(action_text(action, 0, NAME), name, sizeof name);
        (void)pg_literal_format(name, literal, sizeof literal);
        action_ask(action, action_source(action), ASKED,
                   "SELECT EXISTS (SELECT FROM pg_stat_replication WHERE application_name = %s)", literal);
        return;
    case ASKED:
        it->is_attached = action_true(action, 0, 0);
        if (it->is_attached) {
            action_return(action);
            return;
        }
        want_detached(action);
        want(action, SETTING_WAL_RECEIVER_TIMEOUT, "1ms"); /* The receiver ends by itself: see freeze.c. */
        action_call(action, run_write, DETACHED);
        return;
    case DETACHED:
        action_ask(action, action->server->session, WAIT,
                   "SELECT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')");
        return;
    case WAIT:
        if (action_true(action, 0, 0)) {
            action_wait(action, POLL_MS, DETACHED, "it still receives WAL from a former primary");
        } else {
            action_go(action, START);
        }
        return;
    default: return;
    }
}

/* Fails with result.diverged if what the standby holds does not lead to its upstream. */
static void run_verify(struct action *action, int step)
{
    enum { START, IDENTIFIED, REACHED, LEARNT, LOCATED, EXAMINED, JUDGED, ASKED, OFFERED };
    const struct record *record = &action->record;
    const struct position *held = &action->result.position;
    const struct setting_value *archive = &action->notes->settings[SETTING_RESTORE_COMMAND];
    struct archive_offer *offer = &action->notes->archive;
    struct delayed *it = &action->notes->delayed;
    char lsn[LSN_TEXT_SIZE];
    switch (step) {
    case START: action_call(action, run_identify, IDENTIFIED); return;
    case IDENTIFIED:
        action->notes->is_known = record_knows(record, held->timeline) ||
                                  action->notes->stamp.rule_number >= record->recovery.rule_number;
        action_reach(action, action->command.upstream, REACHED);
        return;
    case REACHED: action_call(action, run_locate, LEARNT); return;
    case LEARNT: action_call(action, run_lineage, LOCATED); return;
    case LOCATED:
        if (it->is_attached) {
            action_return(action);
        } else if (!action->notes->is_known || !record_contains(record, action->notes->timeline, *held) ||
                   (held->timeline == action->notes->timeline && held->lsn > action->notes->end)) {
            action->result.diverged = true;
            action_fail(action, ERR_REFUSED, "it has diverged from %s (WAL up to %s on timeline %" PRIu32 ")",
                        upstream_name(action), lsn_format(held->lsn, lsn, sizeof lsn), held->timeline);
        } else if (it->is_idle) {
            action_call(action, run_examine_end, EXAMINED);
        } else {
            action_go(action, JUDGED);
        }
        return;
    case EXAMINED: action_call(action, run_judge_end, JUDGED); return;
    case JUDGED: ask_for_gap(action, held->lsn, ASKED); return;
    case ASKED:
        it->needs_archive = action_true(action, 0, 0);
        offer->has_own_command = archive->is_set && !is_archive_reader(archive->value);
        if (it->needs_archive) {
            action_call(action, run_ask_for_archive, OFFERED);
        } else {
            action_return(action);
        }
        return;
    case OFFERED:
        if (offer->lacks_wal || (offer->command[0] == '\0' && !offer->has_own_command)) {
            action_report(
                action, ERR_REFUSED,
                PROBLEM(.code = "needs_clone",
                        .message = PHRASE("%s has removed WAL that this delayed standby needs",
                                          upstream_name(action)),
                        .hint = PHRASE("Set a restore_command on it, or run `pgregent node reclone %s %s`.",
                                       record->settings.cluster, action->spec->name)));
        } else {
            action_return(action);
        }
        return;
    default: return;
    }
}

/* Asks which slot it is to use; none is an empty answer. One of its own stays, since its WAL receiver may not let go of
 * that for a whole delay. Without max_slot_wal_keep_size the slot of a standby that is gone could fill the disk. */
static void ask_for_slot(struct action *action, const char *slot, int next)
{
    const char *in_use = action->notes->settings[SETTING_PRIMARY_SLOT_NAME].value;
    char own[2 * CONNINFO_SIZE + 4];
    (void)pg_literal_format(slot_is_ours(in_use) ? "" : in_use, own, sizeof own);
    action_ask(
        action, action_source(action), next,
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots"
        " WHERE slot_name = '%1$s' AND wal_status = 'lost';"
        "SELECT pg_create_physical_replication_slot('%1$s', true)"
        " WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name IN ('%1$s', %2$s)" USABLE ")"
        " AND current_setting('max_slot_wal_keep_size') <> '-1'"
        " AND (SELECT count(*) FROM pg_replication_slots) < current_setting('max_replication_slots')::int;"
        "SELECT slot_name FROM pg_replication_slots WHERE slot_name IN ('%1$s', %2$s)" USABLE
        " ORDER BY slot_name = '%1$s'",
        slot, own);
}

/* As in run_open_archive(): a former primary may have archived WAL that the new one never had (R9). */
static bool must_avoid_archive(const struct action *action)
{
    return action->notes->settings[SETTING_RESTORE_COMMAND].is_set && !action->notes->delayed.needs_archive &&
           action->result.position.timeline != action->notes->timeline;
}

static void want_following_late(struct action *action, const char *slot)
{
    const struct command *command = &action->command;
    char name[64], stamp[STAMP_SIZE];
    action_place(action);
    want(action, SETTING_STAMP, action_stamp(action, stamp, sizeof stamp));
    want_following(action, command->upstream,
                   standby_name_format(&action->record, command->node, command->epoch, name, sizeof name),
                   slot);
    /* A short timeout would turn each hiccup of the network into a whole delay without a receiver. */
    want_back(action, SETTING_WAL_RECEIVER_TIMEOUT, "1ms");
    if (must_avoid_archive(action) && action->notes->settings[SETTING_RESTORE_COMMAND].value[0] != '\0') {
        want(action, SETTING_RESTORE_COMMAND, "");
    }
}

static void report_divergence(struct action *action)
{
    action_report(action, ERR_REFUSED,
                  PROBLEM(.code = "standby_diverged", .message = PHRASE("%.100s", action->notes->delayed.why),
                          .hint = PHRASE("It keeps its delay and its data; when you no longer need them, run "
                                         "`pgregent node reclone %s %s`.",
                                         action->record.settings.cluster, action->spec->name)));
}

void run_follow_delayed(struct action *action, int step)
{
    enum { START, VERIFIED, POINT, POINTED, WAIT, WAITED, FAILED, DETACHED };
    struct delayed *it = &action->notes->delayed;
    char slot[64], is_streaming[STREAMING_SQL_SIZE];
    (void)slot_format(&action->record, action->command.node, slot, sizeof slot);
    switch (step) {
    case START:
        action_rescue(action, FAILED);
        action_call(action, run_verify, VERIFIED);
        return;
    case VERIFIED: ask_for_slot(action, slot, POINT); return;
    case POINT:
        want_following_late(action, action_text(action, 0, 0));
        if (it->is_loaded && !settings_need_writing(action)) {
            action_go(action, POINTED); /* This command is repeated until the standby streams. */
        } else {
            action_call(action, run_write, POINTED);
        }
        return;
    case POINTED:
        if (action->notes->archive.command[0] != '\0') {
            action_call(action, run_catch_up, WAIT);
        } else if (must_avoid_archive(action)) { /* The core repeats a command that timed out. */
            action_fail(
                action, ERR_TIMEOUT,
                "it is a delayed standby and connects to %s once it has replayed the WAL that it has; "
                "its restore_command is off until then",
                upstream_name(action));
        } else {
            action_call(action, run_restore_own_command, WAIT);
        }
        return;
    case WAIT:
        action_ask(
            action, action->server->session, WAITED,
            "SELECT %s OR EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup'"
            " AND wait_event IN ('RecoveryApplyDelay', 'RecoveryPause'))",
            streaming_format(&action->record, action->command.upstream, is_streaming, sizeof is_streaming));
        return;
    case WAITED:
        if (it->is_attached || action_true(action, 0, 0)) {
            action_return(action);
        } else {
            action_wait(action, POLL_MS, WAIT, "it does not stream from the primary; see its PostgreSQL log");
        }
        return;
    case FAILED:
        if (!action->result.diverged) {
            action_fail_again(action);
            return;
        }
        action->result.diverged = action->result.needs_clone = false; /* The core would have it repaired. */
        (void)snprintf(it->why, sizeof it->why, "%.120s", action->error.message);
        want_detached(action);
        if (settings_need_writing(action)) {
            action_call(action, run_write, DETACHED);
        } else {
            report_divergence(action);
        }
        return;
    case DETACHED: report_divergence(action); return;
    default: return;
    }
}
