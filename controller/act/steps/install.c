#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mutant.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/commands.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/freeze.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/slots.h"

/* The rule is in force on its primary, or on the candidate that is to be promoted (R2 step 2, R13).
 *
 * Two things a session cannot show. Whether commits wait at all is a flag that the checkpointer sets when
 * it reads the new list; when the old one was empty, checkpointer.c proves that it did. And every walsender
 * judges acknowledgements by its own copy of the list. Who is in it shows in sync_priority; how many have to
 * acknowledge does not, so where that grows those in a list are ended, and come back with the new one. */

/* May a walsender still be content with fewer? One that waits for nobody shows no priority either. */
static bool demands_more(const struct action *action)
{
    const struct rule *rule = &action->command.rule;
    for (unsigned i = 0; i < action->record.n_rules; i++) {
        const struct rule *other = &action->record.rules[i];
        if (other->primary == rule->primary && other->acks < rule->acks && rule->acks > 1) {
            return true;
        }
    }
    return false;
}

/* 0: not in the list. */
static int expected_priority(const struct action *action, const char *application_name)
{
    const struct rule *rule = &action->command.rule;
    for (unsigned i = 0; i < rule->n_names && rule->acks > 0; i++) {
        char name[64];
        (void)standby_name_format(&action->record, rule->names[i], rule->epoch, name, sizeof name);
        if (strcmp(name, application_name) == 0) {
            return rule->method == METHOD_FIRST ? (int)i + 1 : 1;
        }
    }
    return 0;
}

static bool walsenders_agree(const struct action *action)
{
    for (int row = 0; row < PQntuples(action->answer); row++) {
        int priority = atoi(action_text(action, row, 1));
        bool was_ended = action_true(action, row, 2);
        if (was_ended || priority != expected_priority(action, action_text(action, row, 0))) {
            return false;
        }
    }
    return true;
}

/* Whoever is in a rule that may still be obeyed. And who is away for a while, and needs its WAL when it is back:
 * max_slot_wal_keep_size or controller/slots limits that. */
static nodeset slot_owners(const struct action *action)
{
    const struct record *record = &action->record;
    nodeset owners = rule_members(&action->command.rule);
    for (unsigned i = 0; i < record->n_rules; i++) {
        owners |= rule_members(&record->rules[i]);
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node *node = &record->nodes[i];
        bool has_slot = record->settings.slots_mode != SLOTS_OFF || record_needs_slots(record) ||
                        record_is_bystander(record, i); /* See delayed.c. */
        owners |= has_slot && node->spec.name[0] != '\0' && !node->leaving ? NODE_BIT(i) : 0;
    }
    return owners;
}

enum { EXAMINE_SQL_SIZE = 1024 };

static char *examine_format(const struct action *action, char *ret_sql, size_t size)
{
    const struct position held = action->record.nodes[action->command.node].frozen;
    char end[LSN_TEXT_SIZE];
    (void)snprintf(
        ret_sql, size,
        "SELECT pg_is_in_recovery(),"
        " pg_is_in_recovery() AND pg_last_wal_receive_lsn() < '%1$s' AND EXISTS (SELECT FROM pg_ls_waldir(),"
        " pg_size_bytes(current_setting('wal_segment_size')) AS bytes,"
        " div(('%1$s'::pg_lsn - '0/1')::numeric, bytes) AS number WHERE name ~ '^[0-9A-F]{24}$'"
        " AND ('x' || left(name, 8))::bit(32)::int > %2$" PRIu32
        " AND ('x' || substr(name, 9, 8))::bit(32)::int8 * (4294967296 / bytes)"
        " + ('x' || substr(name, 17))::bit(32)::int8 = number)",
        lsn_format(held.lsn, end, sizeof end), held.timeline);
    return ret_sql;
}

/* A leader may have had it fetch WAL from another standby, and given that up. Then it holds more than it was chosen for,
 * or is about to. It holds less where a deposed leader's clone has taken the place of its files, which no freeze prevents (R11).
 * Who accepts a loss has not accepted that one (R14).
 *
 * Or it followed a candidate that died within a moment, and got the first part of a segment of that one's timeline,
 * which ends before where its own WAL does. At the end of a promotion PostgreSQL reads its last record again, in
 * the segment of the latest timeline, and panics; it would not start again either (seen in 15.18 and 18.6). As
 * it is it lives, and can give others what it holds. */
static void run_examine_candidate(struct action *action, int step)
{
    enum { START, SEEN, FROZEN };
    char sql[EXAMINE_SQL_SIZE];
    switch (step) {
    case START:
        action_ask(action, action->server->session, SEEN, "%s", examine_format(action, sql, sizeof sql));
        return;
    case SEEN:
        if (action_true(action, 0, 1)) {
            action->result.needs_clone = true;
            action_report(
                action, ERR_REFUSED,
                PROBLEM(.code = "not_promotable",
                        .message =
                            "it would crash if promoted, because it has an incomplete WAL segment from "
                            "the previous candidate",
                        .hint = "Start the nodes that are down."));
        } else if (action_true(action, 0, 0)) {
            action_call(action, run_freeze, FROZEN);
        } else {
            action_return(action);
        }
        return;
    case FROZEN:
        if (is_as_frozen(action)) {
            action_return(action);
        } else {
            action->result.diverged = true;
            action_fail(action, ERR_REFUSED, "its WAL position has changed since it was chosen");
        }
        return;
    default: return;
    }
}

void run_install(struct action *action, int step)
{
    enum { START, CLAIMED, TOLD, HOLD, WRITE, LOOK, SEEN };
    bool is_candidate = action->record.nodes[action->command.node].frozen_epoch == action->command.epoch;
    bool was_primary = !is_candidate && action->record.recovery.step == STEP_CHOSEN;
    bool is_fenced =
        strcmp(action->notes->settings[SETTING_SYNCHRONOUS_STANDBY_NAMES].value, RULE_FENCED) == 0;
    char list[LIST_SIZE], drop[SQL_SIZE / 2];
    switch (step) {
    case START:
        if (is_candidate) {
            char sql[EXAMINE_SQL_SIZE];
            action_ask_ahead(action, "%s", examine_format(action, sql, sizeof sql));
            freeze_ask_ahead(action);
        }
        action_call(action, run_claim, CLAIMED);
        return;
    case CLAIMED:
        if (is_candidate) {
            action_call(action, run_examine_candidate, HOLD);
        } else if (was_primary) {
            action_ask(action, action->server->session, TOLD, "SELECT pg_is_in_recovery()");
        } else {
            action_go(action, HOLD);
        }
        return;
    case TOLD: /* A rewind that began for an earlier primary may have ended since it was chosen (R6). */
        if (action_true(action, 0, 0)) {
            action->result.diverged = true;
            action_fail(action, ERR_REFUSED, "it has become a standby since it was chosen");
        } else {
            action_go(action, HOLD);
        }
        return;
    case HOLD: action_call(action, run_hold_consumers, WRITE); return;
    case WRITE:
        action_place(action);
        want(action, SETTING_SYNCHRONOUS_STANDBY_NAMES,
             rule_format(&action->record, &action->command.rule, list, sizeof list));
        if (is_candidate) {
            /* Subscriptions obey these, too. A freeze may have left 1 ms, and one that gives up may be disabled for it. */
            want_reset(action, SETTING_WAL_RECEIVER_TIMEOUT);
            want_reset(action, SETTING_WAL_RETRIEVE_RETRY_INTERVAL);
            want_unfrozen(action); /* Its replay has ended. */
        }
        if (was_primary) {
            /* Clients may write when all is settled. But its standbys have to get in now, which the fence prevents before
             * PostgreSQL 15, and so do the hooks that rewind or clone them. */
            want_logins(action);
        } else if (is_candidate || is_fenced) { /* Or adopted as a lost group of controllers left it (R15). */
            want_unfenced(action);
        }
        action_call(action, run_configure, LOOK);
        return;
    case LOOK:
        /* This session has read the files after the postmaster, so a walsender that is younger has the new list. */
        action_ask(
            action, action->server->session, SEEN,
            "%s; SELECT application_name, sync_priority,"
            " CASE WHEN %s AND sync_priority > 0 AND backend_start < pg_conf_load_time()"
            " THEN pg_terminate_backend(pid) END"
            " FROM pg_stat_replication WHERE NOT pg_is_in_recovery() AND state IN ('streaming', 'catchup')",
            slots_drop_format(&action->record, slot_owners(action), drop, sizeof drop),
            demands_more(action) && !MUTANT("r2-walsenders-kept") ? "true" : "false");
        return;
    case SEEN:
        if (walsenders_agree(action)) {
            action_return(action);
        } else {
            action_wait(action, POLL_MS, LOOK, "a WAL sender has not loaded the new synchronous_standby_names");
        }
        return;
    default: return;
    }
}
