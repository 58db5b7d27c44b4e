#include "controller/reconcilers/slots/round.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/pg_conninfo.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/notes.h"

/* A round waits in line with the commands for its node, and changes it only through the claimed session (R8). It may end
 * after any statement: the next round starts from what the server says. A consumer or FOLLOW may get to a slot between
 * the look and the change, so each statement checks its premise again. */

static const struct slot_change *present_change(const struct action *action)
{
    const struct slots_round *round = action->data;
    return &round->plan.changes[round->n_begun - 1];
}

/* Only for a standby that FOLLOW has attached in this epoch, so this gives no right to acknowledge (R9) and undoes no
 * freeze (R3). */
static void attach(struct action *action, const char *slot, int next)
{
    const struct record *record = &action->record;
    const struct setting_value *settings = action->notes->settings;
    char name[64], conninfo[CONNINFO_SIZE];
    (void)pg_conninfo_application_name(settings[SETTING_PRIMARY_CONNINFO].value, name, sizeof name);
    if (!standby_name_matches(record, action->command.node, record_newest_rule(record)->epoch, name)) {
        action_return(action);
        return;
    }
    want(action, SETTING_STAMP, settings[SETTING_STAMP].value);
    want(action, SETTING_PRIMARY_SLOT_NAME, slot);
    if (action->notes->syncs_slots &&
        conninfo_add_dbname(record, settings[SETTING_PRIMARY_CONNINFO].value, conninfo, sizeof conninfo)) {
        want(action, SETTING_PRIMARY_CONNINFO, conninfo);
    }
    action_call(action, run_write, next);
}

static void start_change(struct action *action, int reload, int done)
{
    const struct slot_change *change = present_change(action);
    struct pg_session *session = action->server->session;
    char text[SLOT_LIST_SIZE];
    switch (change->kind) {
    case CHANGE_CREATE:
    case CHANGE_RESERVE:
        action_ask(action, session, done,
                   "SELECT pg_create_physical_replication_slot('%1$s', %2$s)"
                   " WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '%1$s')",
                   change->name, change->kind == CHANGE_RESERVE ? "true" : "false");
        return;
    case CHANGE_DROP:
        action_ask(action, session, done,
                   "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots"
                   " WHERE slot_name = '%s' AND NOT active"
                   " AND (wal_status = 'lost' OR coalesce(restart_lsn, '0/0') = '%s')",
                   change->name, lsn_format(change->lsn, text, sizeof text));
        return;
    case CHANGE_ADVANCE:
        action_ask(
            action, session, done,
            "SELECT pg_replication_slot_advance(slot_name, '%2$s') FROM pg_replication_slots"
            " WHERE slot_name = '%1$s' AND slot_type = 'physical' AND NOT active AND restart_lsn < '%2$s'",
            change->name, lsn_format(change->lsn, text, sizeof text));
        return;
    case CHANGE_FREE_ROWS: /* SQL can only drop the slot. */
        action_ask(action, action->look, done, "START_REPLICATION SLOT \"%s\" PHYSICAL %s", change->name,
                   lsn_format(change->lsn, text, sizeof text));
        return;
    case CHANGE_LIST:
        action_ask(action, session, reload, "ALTER SYSTEM SET synchronized_standby_slots = '%s'",
                   slot_list_format(&action->record, change->nodes, text, sizeof text));
        return;
    case CHANGE_ATTACH: attach(action, change->name, done); return;
    case CHANGE_LOG_SNAPSHOT: action_ask(action, session, done, "SELECT pg_log_standby_snapshot()"); return;
    default: return;
    }
}

static void log_change(const struct action *action)
{
    const struct slot_change *change = present_change(action);
    const char *cluster = action->record.settings.cluster, *node = action->spec->name;
    char list[SLOT_LIST_SIZE];
    if (change->kind == CHANGE_FREE_ROWS || (change->limit != NULL && PQntuples(action->answer) > 0)) {
        log_warning(
            "slot.released",
            "cluster=%s node=%s slot=%s limit=%s msg=\"the unused slot %s on %s passed %s, and no longer"
            " retains %s\"",
            cluster, node, change->name, change->limit, change->name, node, change->limit,
            change->kind == CHANGE_FREE_ROWS ? "rows" : "WAL or rows");
    } else if (change->kind == CHANGE_LIST && action->command.node == action->record.primary) {
        (void)slot_list_format(&action->record, change->nodes, list, sizeof list);
        log_info("slot.consumers",
                 "cluster=%s node=%s slots=%s msg=\"logical consumers on %s now wait for %s\"", cluster, node,
                 list, node, list[0] != '\0' ? list : "no standby");
    }
}

static void run_change(struct action *action, int step)
{
    enum { START, CHANGE, RELOAD, DONE };
    action->is_probing = present_change(action)->kind == CHANGE_ADVANCE; /* That follows every write. */
    switch (step) {
    case START:
        if (present_change(action)->kind == CHANGE_FREE_ROWS) { /* The claimed session must not stream. */
            action_open(action, action->spec, CHANGE);
        } else {
            action_go(action, CHANGE);
        }
        return;
    case CHANGE: start_change(action, RELOAD, DONE); return;
    case RELOAD: action_ask(action, action->server->session, DONE, "SELECT pg_reload_conf()"); return;
    case DONE:
        log_change(action);
        action_return(action);
        return;
    default: return;
    }
}

static void note_refusal(struct action *action)
{
    struct slots_round *round = action->data;
    const struct slot_change *change = present_change(action);
    /* object_in_use, duplicate_object, undefined_object: the slot has changed since the look. */
    bool is_race = strcmp(action->error.sqlstate, "55006") == 0 ||
                   strcmp(action->error.sqlstate, "42710") == 0 ||
                   strcmp(action->error.sqlstate, "42704") == 0;
    if (!is_race && round->failure[0] == '\0') {
        (void)snprintf(round->failure, sizeof round->failure, "%s%s%.180s", change->name,
                       change->name[0] != '\0' ? ": " : "", action->error.message);
    }
}

void run_slots_round(struct action *action, int step)
{
    enum { START, LOOK, SEEN, CLAIMED, CHANGE, REFUSED, SEEN_AGAIN };
    struct slots_round *round = action->data;
    struct slot_view view;
    switch (step) {
    case START: /* A claim reads all configuration files, which a look can do without. */
        if (action->server->is_claimed) {
            action_go(action, LOOK);
        } else {
            action_call(action, run_claim, LOOK);
        }
        return;
    case LOOK: slot_view_ask(action, action->server->session, SEEN); return;
    case SEEN:
        slot_view_read(action, &view);
        action->notes->syncs_slots = view.syncs_slots;
        round->on_view(action, &view, &round->plan);
        if (round->plan.n == 0) {
            action_return(action);
        } else {
            action_call(action, run_claim, CLAIMED);
        }
        return;
    case CLAIMED: /* An unverified copy of another node, or another server at this address. */
        if (strcmp(action->notes->stamp.node, action->spec->name) != 0) {
            action_return(action);
        } else {
            round->is_changing = true;
            action_go(action, CHANGE);
        }
        return;
    case CHANGE:
        if (round->n_begun == round->plan.n) {
            slot_view_ask(action, action->server->session, SEEN_AGAIN);
            return;
        }
        round->n_begun++;
        action_rescue(action, REFUSED);
        action_call(action, run_change, CHANGE);
        return;
    case REFUSED:
        if (action->error.code == ERR_REJECTED) {
            note_refusal(action);
            action_go(action, CHANGE);
        } else {
            action_fail(action, action->error.code, "%s", action->error.message);
        }
        return;
    case SEEN_AGAIN:
        slot_view_read(action, &view);
        round->is_changing = false;
        round->on_view(action, &view, NULL);
        action_return(action);
        return;
    default: return;
    }
}
