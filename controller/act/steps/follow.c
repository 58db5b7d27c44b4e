#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mutant.h"
#include "base/pg_conninfo.h"
#include "controller/act/steps/catch_up.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/commands.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/delayed.h"
#include "controller/act/steps/freeze.h"
#include "controller/act/steps/lineage.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/slots.h"
#include "controller/act/steps/upstream.h"

/* A standby gets its name of this epoch, and with it the right to acknowledge, after it was verified (R9).
 *
 * One that diverged would report its own larger position, and the primary would acknowledge commits that
 * nobody holds. So it is frozen first, which makes its position final, and the upstream's own history has to
 * contain that position. What follows already is left alone. */

/* A primary sends what it has on disk, so none of its standbys can hold more, unless it has lost some of that:
 * it was restored from a backup, or its disk lied. PostgreSQL lets the standby in all the same, as long as both
 * end in one segment, and counts what it reports as an acknowledgement. No rewind or clone mends that, for the
 * standby may be the last one to hold what was acknowledged: it is the primary that has to go (R4). A restore from an archive
 * ends with a new timeline, so that the standby would seem to have diverged. */
static bool has_lost_some(const struct action *action)
{
    const struct record *record = &action->record;
    const struct position held = action->result.position;
    if (held.timeline == action->notes->timeline) {
        return action->notes->end < held.lsn;
    }
    return !record_is_unsettled(record) && held.timeline == record->timeline &&
           !record_contains(record, action->notes->timeline, held);
}

static void refuse_without_a_clone(struct action *action, const char *what)
{
    action->result.diverged = action->result.needs_clone = true;
    action_report(
        action, ERR_REFUSED,
        PROBLEM(.code = "needs_clone",
                .message = PHRASE("%s %s", action->record.nodes[action->command.upstream].spec.name, what)));
}

/* The answer is the standby's history of its new primary's timeline. Did that begin elsewhere? */
static bool has_another_history(const struct action *action)
{
    const struct record *record = &action->record;
    const struct timeline *last =
        record->n_timelines > 0 ? &record->timelines[record->n_timelines - 1] : NULL;
    struct timeline its;
    return last == NULL || history_parse(action_text(action, 0, 1), action->notes->timeline, &its, 1) == 0 ||
           its.parent != last->parent || its.switch_lsn != last->switch_lsn;
}

/* The answer is the standby's history of an earlier timeline than its new primary's. Does it wait for that one? Not if it was past
 * its beginning already. */
static bool waits_for_a_lost_one(const struct action *action)
{
    const struct position held = action->result.position;
    struct timeline its;
    return history_parse(action_text(action, 0, 1), 0, &its, 1) > 0 &&
           (held.timeline != its.parent || held.lsn <= its.switch_lsn);
}

/* Its primary has removed the WAL that it needs next. Without an agent, it may use its own restore_command only on the
 * primary's timeline: see run_open_archive(). */
static void run_find_archive(struct action *action, int step)
{
    enum { START, OFFERED };
    const struct archive_offer *it = &action->notes->archive;
    if (step == START) {
        action_call(action, run_ask_for_archive, OFFERED);
    } else if (it->lacks_wal) {
        refuse_without_a_clone(action, "has removed WAL that this standby needs, and the archive lacks it");
    } else if (it->command[0] == '\0' && !it->has_own_command) {
        refuse_without_a_clone(action, "has already removed WAL that this standby needs");
    } else {
        action_return(action);
    }
}

/* It may ask for ever. Either for WAL that was removed: it was away for long, or its new primary is a clone itself.
 * Or because it followed a candidate that was
 * lost, and has nothing of that one's WAL, but its history file, which pg_rewind does not see. PostgreSQL sticks to the
 * latest timeline that it knows, or those that descend from it (xlogrecovery.c, rescanLatestTimeLine()), and fetches no file that it has
 * (walreceiver.c, WalRcvFetchTimeLineHistoryFiles()), though the next candidate gave the same number (R10). */
static void run_examine_supply(struct action *action, int step)
{
    enum { START, SEEN, COMPARE, PASSED_OVER, ASK, ASKED, DONE };
    bool is_there = action->result.position.timeline == action->notes->timeline;
    uint32_t newest;
    switch (step) {
    case START:
        action_ask(
            action, action->server->session, SEEN,
            "SELECT count(*) > 0, (SELECT ('x' || left(max(name), 8))::bit(32)::int FROM pg_ls_waldir()"
            " WHERE name ~ '^[0-9A-F]{8}[.]history$')"
            " FROM pg_file_settings WHERE name = 'restore_command' AND setting <> ''");
        return;
    case SEEN:
        newest = (uint32_t)strtoul(action_text(action, 0, 1), NULL, 10);
        action->notes->archive.has_own_command = is_there && action_true(action, 0, 0);
        if (newest > action->notes->timeline) {
            refuse_without_a_clone(action, "does not have the timeline that this standby waits for");
        } else if (newest == action->notes->timeline && !is_there) {
            action_ask(action, action->server->session, COMPARE, "TIMELINE_HISTORY %" PRIu32, newest);
        } else if (newest > action->result.position.timeline &&
                   !record_contains(&action->record, action->notes->timeline, (struct position){newest, 0})) {
            action_ask(action, action->server->session, PASSED_OVER, "TIMELINE_HISTORY %" PRIu32, newest);
        } else {
            action_go(action, ASK);
        }
        return;
    case COMPARE:
        if (has_another_history(action)) {
            refuse_without_a_clone(action, "has another timeline history than this standby");
        } else {
            action_go(action, ASK);
        }
        return;
    case PASSED_OVER:
        if (waits_for_a_lost_one(action)) {
            refuse_without_a_clone(action, "does not have the timeline that this standby waits for");
        } else {
            action_go(action, ASK);
        }
        return;
    case ASK:
        admit_ask_ahead(action);
        ask_for_gap(action, action->result.position.lsn, ASKED);
        return;
    case ASKED:
        if (action_true(action, 0, 0)) {
            action_call(action, run_find_archive, DONE);
        } else {
            action_return(action);
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

/* A primary that was cut off may have reached the archive, and what it wrote alone is there, in the segment in which the
 * next timeline begins. At the end of its own one a standby looks there before it asks its new primary, and replays that
 * (seen in 15.18; XLogFileReadAnyTLI()). So it gets its archive back when it has got further. */
static void run_open_archive(struct action *action, int step)
{
    enum { START, SEEN, DONE };
    const struct setting_value *it = &action->notes->settings[SETTING_RESTORE_COMMAND];
    switch (step) {
    case START:
        if (action->notes->archive.command[0] != '\0') {
            action_call(action, run_catch_up, DONE);
        } else if (it->is_ours && (it->value[0] == '\0' || is_archive_reader(it->value))) {
            action_ask(action, action->server->session, SEEN, "IDENTIFY_SYSTEM"); /* What it has replayed. */
        } else {
            action_return(action);
        }
        return;
    case SEEN:
        if (strtoul(action_text(action, 0, 1), NULL, 10) == action->notes->timeline) {
            action_call(action, run_restore_own_command, DONE);
        } else {
            action_wait(action, POLL_MS, START,
                        "it has not reached the primary's timeline; see its PostgreSQL log");
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

static bool has_name(const struct action *action, const char *name)
{
    char own[64];
    (void)pg_conninfo_application_name(action->notes->settings[SETTING_PRIMARY_CONNINFO].value, own,
                                       sizeof own);
    return strcmp(own, name) == 0;
}

/* Releases up to 0.2.0 could give a verified standby its name and this epoch, but leave the old rule in its stamp. A freeze
 * would refuse it (R10), so it must not get one merely because its connection string is of that release. */
static bool lacks_only_its_rule(const struct action *action, const char *name)
{
    const struct stamp *stamp = &action->notes->stamp;
    return has_name(action, name) && stamp->epoch == action->command.epoch &&
           !record_trusts_stamp(&action->record, stamp->rule_number, action->record.timeline);
}

/* A rollout makes a standby reconnect, and the core may answer that with a FOLLOW from before the new specification. It
 * would put the old login back. If more is wrong with the standby, the core repeats the command. */
static bool was_just_rolled_out(const struct action *action, const char *name)
{
    enum { ROLLOUT_END_MS = 10000 };
    uint64_t kept_ms = action->server->kept_ms;
    return kept_ms != 0 && uv_now(action->executor->options.loop) - kept_ms < ROLLOUT_END_MS &&
           has_name(action, name);
}

void run_follow(struct action *action, int step)
{
    enum {
        START,
        CLAIMED,
        VET,
        LOOK,
        SEEN,
        ASK,
        ASK_FOR_GAP,
        CONFIRMED,
        GAP,
        GAP_LEARNT,
        FROZEN,
        EXAMINED,
        REACHED,
        LEARNT,
        LOST,
        JUDGED,
        SUPPLIED,
        POINT,
        POINTED,
        WAIT,
        WAITED,
        DONE
    };
    bool needs_slot = record_needs_slots(&action->record) && !MUTANT("r9-no-slots");
    const struct command *command = &action->command;
    struct record *record = &action->record;
    const char *slot_in_use = action->notes->settings[SETTING_PRIMARY_SLOT_NAME].value;
    char name[64], slot[SLOT_NAME_SIZE], conninfo[CONNINFO_SIZE], is_streaming[STREAMING_SQL_SIZE];
    (void)standby_name_format(record, command->node, command->epoch, name, sizeof name);
    (void)streaming_format(record, command->upstream, is_streaming, sizeof is_streaming);
    (void)slot_format(record, command->node, slot, sizeof slot);
    switch (step) {
    case START: action_call(action, run_claim, CLAIMED); return;
    case CLAIMED:
        if (has_stamp_of_another(action)) {
            action_call(action, run_tell_apart, VET);
        } else {
            action_go(action, VET);
        }
        return;
    case VET: action_call(action, run_examine_login, LOOK); return;
    case LOOK:
        freeze_ask_ahead(action);
        action_ask(action, action->server->session, SEEN,
                   "SELECT pg_is_in_recovery(), %s, CASE WHEN pg_is_in_recovery() THEN %s = 0 END,"
                   " pg_last_wal_replay_lsn(), current_setting('recovery_min_apply_delay') <> '0',"
                   " current_setting('sync_replication_slots', true)::bool",
                   is_streaming, cascade_slots_sql);
        return;
    case SEEN: {
        action->notes->syncs_slots = action_true(action, 0, 5);
        (void)upstream_format(action, command->upstream, name, conninfo, sizeof conninfo);
        bool is_set_up = strcmp(action->notes->settings[SETTING_PRIMARY_CONNINFO].value, conninfo) == 0 &&
                         (strcmp(slot_in_use, slot) == 0 || (!needs_slot && !slot_is_ours(slot_in_use)));
        action->result.position.lsn = action_lsn(action, 0, 3);
        if (!action_true(action, 0, 0)) {
            refuse_diverged(action, "it is running as a primary");
        } else if (!action_true(action, 0, 2)) {
            action_wait(action, POLL_MS, LOOK, "other standbys still stream from it");
        } else if (record_is_bystander(record, command->node) && action_true(action, 0, 4)) {
            action_call(action, run_follow_delayed, DONE);
        } else if ((is_set_up || lacks_only_its_rule(action, name)) && action_true(action, 0, 1)) {
            action_reach(action, command->upstream, ASK);
        } else if (action_true(action, 0, 1) && was_just_rolled_out(action, name)) {
            action_return(action);
        } else if (is_set_up && action->notes->settings[SETTING_RESTORE_COMMAND].value[0] != '\0') {
            action_reach(action, command->upstream, ASK_FOR_GAP);
        } else {
            action_call(action, run_freeze, FROZEN);
        }
        return;
    }
    case ASK: /* It may have got to another server, which that address led to, and would stay there. */
        action_ask(action, action_source(action), CONFIRMED,
                   "SELECT EXISTS (SELECT FROM pg_stat_replication WHERE application_name = '%s')", name);
        return;
    case ASK_FOR_GAP: /* Then it catches up from its archive, which a freeze would take from it. */
        ask_for_gap(action, action->result.position.lsn, GAP);
        return;
    case CONFIRMED:
    case GAP:
        if (action_true(action, 0, 0)) {
            (void)snprintf(action->notes->slot, sizeof action->notes->slot, "%.63s", slot_in_use);
            action_call(action, run_lineage, step == GAP ? GAP_LEARNT : POINT);
        } else {
            action_call(action, run_freeze, FROZEN);
        }
        return;
    case GAP_LEARNT:
        action->notes->archive.has_own_command =
            !is_archive_reader(action->notes->settings[SETTING_RESTORE_COMMAND].value);
        action_call(action, run_find_archive, POINT);
        return;
    case FROZEN:
        /* Whoever got its place since this primary was chosen is a copy of it. */
        action->notes->is_known = record_knows(record, action->result.position.timeline) ||
                                  action->notes->stamp.rule_number >= record->recovery.rule_number;
        action_call(action, run_examine_end, EXAMINED);
        return;
    case EXAMINED: action_reach(action, command->upstream, REACHED); return;
    case REACHED: action_call(action, run_lineage, LEARNT); return;
    case LEARNT:
        if (action->notes->is_known && has_lost_some(action)) {
            action_call(action, run_await_comparison, LOST);
        } else if (!record_contains(record, action->notes->timeline, action->result.position) &&
                   !MUTANT("r9-history-unread")) {
            char lsn[LSN_TEXT_SIZE], why[TEXT_SIZE];
            (void)snprintf(
                why, sizeof why, "it has diverged: the primary lacks its WAL up to %s on timeline %" PRIu32,
                lsn_format(action->result.position.lsn, lsn, sizeof lsn), action->result.position.timeline);
            refuse_diverged(action, why);
        } else if (!action->notes->is_known) {
            action->result.needs_clone = true;
            refuse_diverged(action, "it is on a timeline from a promotion that pgregent did not make");
        } else if (action->notes->is_spent) {
            refuse_diverged(action, "its WAL receiver is stuck on a connection to a former primary");
        } else {
            action_call(action, run_judge_end, JUDGED);
        }
        return;
    case LOST: refuse_loser(action); return;
    case JUDGED: action_call(action, run_examine_supply, SUPPLIED); return;
    case SUPPLIED: action_call(action, run_admit, POINT); return;
    case POINT:
        action_place(action);
        want_following(action, command->upstream, name, action->notes->slot);
        action_call(action, run_write, POINTED);
        return;
    case POINTED:
        action->notes->has_pointed = true;
        action_call(action, run_open_archive, WAIT);
        return;
    case WAIT: action_ask(action, action->server->session, WAITED, "SELECT %s", is_streaming); return;
    case WAITED:
        if (!action_true(action, 0, 0)) {
            action_wait(action, POLL_MS, WAIT, "it does not stream from the primary; see its PostgreSQL log");
        } else if (action->notes->settings[SETTING_SYNCHRONOUS_STANDBY_NAMES].value[0] == ' ') {
            /* The checkpoint after its first list: a failover shall not wait for that. */
            action_call(action, run_configure, DONE);
        } else {
            action_return(action);
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}
