#include "controller/act/steps/slots.h"

#include <stdio.h>
#include <string.h>

#include "base/mutant.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/upstream.h"

/* One standby counts once (R9).
 *
 * PostgreSQL counts walsenders, not standbys. One whose connection broke unnoticed goes on counting with the
 * last position it heard of, beside the next one of the same standby: together they satisfy a rule that asks
 * for two. A physical slot admits one walsender at a time. So where two or more have to acknowledge, standbys
 * must stream through slots. Elsewhere a slot only retains WAL, and a standby that cannot get one does without. */

/* For the walsender of a frozen standby to exit. A slot that stays in use longer has another user. */
enum { FORMER_SLOT_PATIENCE_MS = 2000 };
enum { AGENT_PATIENCE_MS = 30000, HELD_POLL_MS = 25 };

char *slots_drop_format(const struct record *record, nodeset keep, char *ret_sql, size_t size)
{
    char list[SLOT_LIST_SIZE];
    (void)snprintf(ret_sql, size,
                   "SELECT count(pg_drop_replication_slot(slot_name)) FROM pg_replication_slots"
                   " WHERE starts_with(slot_name, '" STANDBY_SLOT_PREFIX "') AND NOT active"
                   " AND NOT starts_with(slot_name, '" JOIN_SLOT_PREFIX
                   "') AND slot_name !~ '" HELD_SLOT_PATTERN "'"
                   /* One that never was used is being given out just now. */
                   " AND restart_lsn IS NOT NULL AND slot_name <> ALL ('{%s}')",
                   slot_list_format(record, keep, list, sizeof list));
    return ret_sql;
}

#define REMOVE_SQL(pattern)                                                                                  \
    "(SELECT count(CASE WHEN active THEN pg_terminate_backend(active_pid)::text"                             \
    " ELSE pg_drop_replication_slot(slot_name)::text END) FROM pg_replication_slots"                         \
    " WHERE slot_name ~ '^(" pattern ")')"
const char slots_of_its_own_sql[] = REMOVE_SQL(STANDBY_SLOT_PREFIX "|" CASCADE_SLOT_PREFIX);
const char cascade_slots_sql[] = REMOVE_SQL(CASCADE_SLOT_PREFIX);

/* --- A slot that is held (R18) */

void refuse_loser(struct action *action)
{
    const struct record *record = &action->record;
    const char *upstream = record->nodes[action->command.upstream].spec.name;
    char held[LSN_TEXT_SIZE];
    action_report(
        action, ERR_DAMAGED,
        PROBLEM(.code = "primary_lost_wal",
                .message = PHRASE("it has WAL up to %s that the primary %s lacks",
                                  lsn_format(action->result.position.lsn, held, sizeof held), upstream),
                .hint = PHRASE("Was %s restored from a backup? Run `pgregent failover` to keep that WAL, or "
                               "`pgregent node reclone` to discard it.",
                               upstream)));
}

/* False: the standby need not wait for the primary's agent. If that agent does not work, the standby is verified by its
 * position alone in the end. A primary that is to be replaced gets no standby. */
static bool defers_to_agent(struct action *action, const struct slot_view *view, int again)
{
    char name[SLOT_NAME_SIZE];
    struct server *server = action->server;
    const uint64_t now = uv_now(action->executor->options.loop);
    const enum slot_state state = slot_state_of(
        slot_view_find(view, slot_format(&action->record, action->command.node, name, sizeof name)));
    bool is_replaced = false;
    for (unsigned i = 0; i < view->n_slots; i++) {
        is_replaced |= slot_state_of(&view->slots[i]) == SLOT_AHEAD;
    }
    if (is_replaced || !slot_state_is_held(state) || now - server->held_ms > AGENT_PATIENCE_MS / 2) {
        server->held_since_ms = now;
    }
    server->held_ms = now;
    if (state == SLOT_AHEAD) {
        refuse_loser(action);
    } else if (state == SLOT_DIVERGED) {
        action->result.needs_clone = true;
        refuse_diverged(action, "it has WAL that the primary lacks since it was started from older files");
    } else if (slot_state_is_held(state) && now - server->held_since_ms < AGENT_PATIENCE_MS) {
        action_wait(action, HELD_POLL_MS, again,
                    is_replaced ? "another standby has WAL that the primary lacks"
                                : "the primary's agent has yet to compare its WAL; see that agent's log");
    } else {
        return false;
    }
    return true;
}

void run_await_comparison(struct action *action, int step)
{
    enum { START, SEEN };
    struct slot_view view;
    if (step == START) {
        slot_view_ask(action, action_source(action), SEEN);
        return;
    }
    slot_view_read(action, &view);
    if (!defers_to_agent(action, &view, START)) {
        action_return(action);
    }
    slot_view_release(&view);
}

/* --- A standby's slot */

static bool is_required(const struct action *action)
{
    return record_needs_slots(&action->record) && !MUTANT("r9-no-slots");
}

/* The slot through which the standby streamed before it was adopted; NULL: none. */
static const struct slot *find_former(const struct action *action, const struct slot_view *view)
{
    const struct slot *slot = slot_view_find(view, action->notes->settings[SETTING_PRIMARY_SLOT_NAME].value);
    return slot != NULL && slot->kind == SLOT_PHYSICAL && !slot->is_temporary && !slot_is_ours(slot->name)
               ? slot
               : NULL;
}

/* Sets notes->slot. Returns the statements that make that slot usable; "": it is. */
static char *choose_slot(struct action *action, const struct slot_view *view, char *ret_sql, size_t size)
{
    const struct settings *settings = &action->record.settings;
    char *name = slot_format(&action->record, action->command.node, action->notes->slot, SLOT_NAME_SIZE);
    const struct slot *ours = slot_view_find(view, name), *former = find_former(action, view);
    bool is_wanted = former != NULL ? settings->slots_mode != SLOTS_OFF && (ours != NULL || view->n_free > 0)
                                    : slot_view_serves_slots(view, settings) &&
                                          (ours != NULL || slot_view_has_spare(view, 0));
    ret_sql[0] = '\0';
    if (slot_state_is_held(slot_state_of(ours))) {
        return text_format(ret_sql, size, HELD_SLOT_RENAME_SQL, name + strlen(STANDBY_SLOT_PREFIX), name);
    }
    if (!is_required(action) &&
        (!is_wanted || slot_is_ambiguous(&action->record, action->command.node) || MUTANT("r9-no-slots"))) {
        (void)snprintf(name, SLOT_NAME_SIZE, "%s", former != NULL && !former->is_invalid ? former->name : "");
        return ret_sql;
    }
    /* The copy retains the same WAL and rows. The former slot goes before the standby forgets its name, or a leader
     * that died in between would leave it to fill the disk. */
    bool inherits =
        former != NULL && former->lsn != 0 && (ours == NULL || ours->lsn == 0 || ours->lsn > former->lsn);
    bool is_replaced = ours != NULL && (inherits || ours->is_invalid);
    if (is_replaced) {
        text_append(ret_sql, size, "SELECT pg_drop_replication_slot('%s');", name);
    }
    if (inherits) {
        text_append(ret_sql, size, "SELECT pg_copy_physical_replication_slot('%s', '%s');", former->name,
                    name);
    } else if (ours == NULL || is_replaced) {
        text_append(ret_sql, size,
                    "SELECT pg_create_physical_replication_slot('%1$s')"
                    " WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '%1$s');",
                    name);
    }
    if (former != NULL && !former->is_active) {
        text_append(ret_sql, size, "SELECT pg_drop_replication_slot('%s');", former->name);
    }
    return ret_sql;
}

/* The answer is the source's slot view. */
static void provide(struct action *action, int again, int next)
{
    struct slot_view view;
    char sql[2048];
    slot_view_read(action, &view);
    const struct slot *former = find_former(action, &view);
    if (defers_to_agent(action, &view, again)) {
        /* It has gone on. */
    } else if (former != NULL && former->is_active &&
               uv_now(action->executor->options.loop) - action->since < FORMER_SLOT_PATIENCE_MS) {
        action_wait(action, POLL_MS, again, "its previous slot on the primary is still in use");
    } else if (choose_slot(action, &view, sql, sizeof sql)[0] != '\0') {
        action_ask(action, action_source(action), next, "%s", sql);
    } else {
        action_return(action);
    }
    slot_view_release(&view);
}

/* A rewind starts the node before its hook ends, so FOLLOW may overtake it. NULL: none is running. */
static struct action *find_rewind(const struct action *follow)
{
    struct action *it = follow->executor->actions;
    while (it != NULL && (it->command.kind != COMMAND_REJOIN || it->command.hook != HOOK_REJOIN ||
                          strcmp(it->record.settings.cluster, follow->record.settings.cluster) != 0 ||
                          strcmp(it->spec->name, follow->spec->name) != 0)) {
        it = it->next;
    }
    return it;
}

enum { SENDERS_SQL_SIZE = 512 };

/* Counts @what over the node's former walsenders on the source, and says whether there are none. */
static char *senders_format(const struct action *action, const char *what, char ret_sql[SENDERS_SQL_SIZE])
{
    const struct command *command = &action->command;
    char slot[SLOT_NAME_SIZE], name[64];
    return text_format(ret_sql, SENDERS_SQL_SIZE,
                       "SELECT count(%s) = 0 FROM pg_stat_replication"
                       " LEFT JOIN pg_replication_slots ON active_pid = pid"
                       " WHERE (%s AND application_name = '%s') OR slot_name = '%s'",
                       what, is_required(action) || find_rewind(action) != NULL ? "true" : "false",
                       standby_name_format(&action->record, command->node, command->epoch, name, sizeof name),
                       slot_format(&action->record, command->node, slot, sizeof slot));
}

void admit_ask_ahead(struct action *action)
{
    char sql[SENDERS_SQL_SIZE];
    action_ask_ahead(action, "%s", senders_format(action, "*", sql));
    slot_view_ask_ahead(action, action_source(action));
}

static void run_provide(struct action *action, int step)
{
    enum { START, COUNTED, ENDED, LOOK, SEEN, DONE };
    struct action *rewind = find_rewind(action);
    char sql[SENDERS_SQL_SIZE];
    switch (step) {
    case START:
        admit_ask_ahead(action);
        action_ask(action, action_source(action), COUNTED, "%s", senders_format(action, "*", sql));
        return;
    case COUNTED:
        if (action_true(action, 0, 0)) {
            if (rewind != NULL) {
                rewind->notes->was_admitted = true;
            }
            action->since = uv_now(action->executor->options.loop);
            action_go(action, LOOK);
        } else {
            action_ask(action, action_source(action), ENDED, "%s",
                       senders_format(action, "pg_terminate_backend(pid)", sql));
        }
        return;
    case ENDED:
        action_wait(action, POLL_MS, START, "its previous WAL sender on the primary has not exited");
        return;
    case LOOK: slot_view_ask(action, action_source(action), SEEN); return;
    case SEEN: provide(action, LOOK, DONE); return;
    case DONE: action_return(action); return;
    default: return;
    }
}

void run_admit(struct action *action, int step)
{
    enum { START, FAILED, DONE };
    switch (step) {
    case START:
        action_rescue(action, FAILED);
        action_call(action, run_provide, DONE);
        return;
    case FAILED:
        if (is_required(action) || action->error.code != ERR_REJECTED) {
            action_fail_again(action);
            return;
        }
        action->notes->slot[0] = '\0';
        action_return(action);
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

void run_reserve_wal(struct action *action, int step)
{
    enum { START, DONE };
    const struct record *record = &action->record;
    char name[SLOT_NAME_SIZE];
    if (step == START && record->settings.slots_mode != SLOTS_OFF &&
        !slot_is_ambiguous(record, action->command.node)) {
        action_rescue(action, DONE); /* The repair may well succeed without. */
        (void)slot_format(record, action->command.node, name, sizeof name);
        action_ask(action, action->look, DONE, "%s %s",
                   TEXT(HELD_SLOT_RENAME_SQL, name + strlen(STANDBY_SLOT_PREFIX), name),
                   TEXT(SLOT_RESERVE_SQL, name));
    } else {
        action_return(action);
    }
}

/* --- synchronized_standby_slots
 *
 * A logical consumer must not receive WAL that a failover could discard. A failover keeps whatever rule.acks standbys
 * of a rule in force have flushed (R5). So the list always names that many, and it changes to the new rule's standbys
 * before the marker lets the old rule go (R2). On a candidate that is before the promotion. */

/* The answer is the node's slot view. */
static void hold_consumers(struct action *action, int next)
{
    const struct rule *rule = &action->command.rule;
    struct slot_view view;
    slot_view_read(action, &view);
    nodeset listed = slot_view_listed(&view, &action->record);
    bool is_enough = !view.in_recovery && action->record.recovery.step != STEP_CHOSEN &&
                     nodeset_count(listed & rule_members(rule)) >= rule->acks;
    (void)slot_list_format(&action->record, is_enough ? listed : slot_list_for_rule(&action->record, rule),
                           action->notes->slot_list, sizeof action->notes->slot_list);
    if (slot_view_holds_consumers(&view, &action->record.settings)) {
        /* Some minor releases refuse a list that names a missing slot. */
        action_ask(action, action->server->session, next,
                   "SELECT count(pg_create_physical_replication_slot(name))"
                   " FROM (SELECT name FROM unnest('{%s}'::name[]) AS name"
                   " WHERE name NOT IN (SELECT regexp_replace(slot_name, '" HELD_SLOT_PATTERN
                   "', '" STANDBY_SLOT_PREFIX "') FROM pg_replication_slots) LIMIT %u) AS missing",
                   action->notes->slot_list, view.n_free);
    } else {
        action_return(action);
    }
    slot_view_release(&view);
}

void run_hold_consumers(struct action *action, int step)
{
    enum { START, SEEN, WRITE, FAILED, DONE };
    struct pg_session *session = action->server->session;
    switch (step) {
    case START:
        if (action->command.rule.acks == 0 || session == NULL ||
            pg_session_server_version(session) < 170000) {
            action_return(action);
            return;
        }
        action_rescue(action, FAILED);
        slot_view_ask(action, session, SEEN);
        return;
    case SEEN:
        action_rescue(action, FAILED);
        hold_consumers(action, WRITE);
        return;
    case WRITE: /* Even if the value in force will do: the file may have another, from a leader that died. */
        action_rescue(action, FAILED);
        action_ask(action, session, DONE, "ALTER SYSTEM SET synchronized_standby_slots = '%s'",
                   action->notes->slot_list);
        return;
    case FAILED: /* A refusal must not block a failover. controller/slots tries again, and reports it. */
        if (action->error.code != ERR_REJECTED) {
            action_fail_again(action);
            return;
        }
        action_return(action);
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

void run_forget_slots(struct action *action, int step)
{
    enum { START, SEEN, DONE };
    const char *in_use = action->notes->settings[SETTING_PRIMARY_SLOT_NAME].value;
    switch (step) {
    case START:
        action_ask(
            action, action->server->session, SEEN,
            "SELECT bool_or(name = 'primary_slot_name' AND setting <> '' AND NOT is_auto),"
            " bool_or(name = 'synchronized_standby_slots' AND is_auto"
            " AND strpos(setting, '" STANDBY_SLOT_PREFIX "') > 0)"
            " FROM (SELECT *, sourcefile LIKE '%%postgresql.auto.conf' AS is_auto FROM pg_file_settings) AS f");
        return;
    case SEEN:
        if (in_use[0] != '\0' && !slot_is_ours(in_use)) {
            /* It has kept a slot of its own. */
        } else if (action_true(action, 0, 0)) {
            want(action, SETTING_PRIMARY_SLOT_NAME, ""); /* The slot in postgresql.conf became ours. */
        } else {
            want_reset(action, SETTING_PRIMARY_SLOT_NAME);
        }
        if (action_true(action, 0, 1)) {
            action_rescue(action, DONE); /* Not allowed: then an operator wrote it. */
            action_ask(action, action->server->session, DONE,
                       "ALTER SYSTEM SET synchronized_standby_slots = ''");
        } else {
            action_return(action);
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}
