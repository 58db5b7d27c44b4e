#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "controller/act/steps/claim.h"
#include "controller/act/steps/commands.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/slot_view.h"
#include "controller/act/steps/upstream.h"

/* COMMAND_CASCADE: a standby that FOLLOW has verified at the primary moves to another verified standby.
 *
 * It streams there through a slot that only this command creates. A clone, rewind or restore of the upstream removes
 * that slot, and so does its next FOLLOW. The standby therefore never takes WAL from files that were not verified
 * (R9, R10). Its name counts for no rule, and its stamp stays as it is. */

static bool follows_primary(const struct action *action)
{
    const struct record *record = &action->record;
    char name[64], conninfo[CONNINFO_SIZE];
    (void)standby_name_format(record, action->command.node, action->command.epoch, name, sizeof name);
    return strcmp(action->notes->settings[SETTING_PRIMARY_CONNINFO].value,
                  upstream_format(action, record->primary, name, conninfo, sizeof conninfo)) == 0;
}

/* The answer is the upstream's. */
static bool is_verified(const struct action *action)
{
    const struct record *record = &action->record;
    struct stamp stamp;
    return action_true(action, 0, 0) &&
           strtoull(action_text(action, 0, 1), NULL, 10) == record->system_identifier &&
           stamp_parse(action_text(action, 0, 2), &stamp) && !is_foreign(action, &stamp) &&
           !is_of_another_cluster(action, &stamp) && stamp.epoch == action->command.epoch &&
           strcmp(stamp.node, record->nodes[action->command.upstream].spec.name) == 0 &&
           record_trusts_stamp(record, stamp.rule_number, record->timeline);
}

void run_cascade(struct action *action, int step)
{
    enum { START, LOOK, SEEN, VERIFY, VERIFIED, POINT, WAIT, WAITED };
    const struct command *command = &action->command;
    const struct record *record = &action->record;
    const struct node_spec *upstream = &record->nodes[command->upstream].spec;
    char name[64], slot[SLOT_NAME_SIZE], is_streaming[STREAMING_SQL_SIZE];
    (void)cascade_slot_format(record, command->node, slot, sizeof slot);
    switch (step) {
    case START: action_call(action, run_claim, LOOK); return;
    case LOOK:
        action_ask(action, action->server->session, SEEN, "SELECT pg_is_in_recovery() AND %s",
                   streaming_format(record, record->primary, is_streaming, sizeof is_streaming));
        return;
    case SEEN:
        if (action_true(action, 0, 0) && follows_primary(action)) {
            action_open(action, upstream,
                        VERIFY); /* One session, so that the slot is made on what was verified. */
        } else {
            action_fail(action, ERR_REFUSED, "it does not stream from the primary yet");
        }
        return;
    case VERIFY:
        action_ask(action, action->look, VERIFIED,
                   "SELECT pg_is_in_recovery(), system_identifier, (SELECT setting FROM pg_file_settings"
                   " WHERE name = 'pgregent.stamp' ORDER BY seqno DESC LIMIT 1) FROM pg_control_system()");
        return;
    case VERIFIED:
        if (!is_verified(action)) {
            action_fail(action, ERR_REFUSED, "%s is not a verified standby of epoch %" PRIu32, upstream->name,
                        command->epoch);
            return;
        }
        action_ask(action, action->look, POINT,
                   "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots"
                   " WHERE slot_name = '%1$s' AND wal_status = 'lost';"
                   "SELECT pg_create_physical_replication_slot('%1$s', true)"
                   " WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '%1$s')",
                   slot);
        return;
    case POINT:
        want(action, SETTING_STAMP, action->notes->settings[SETTING_STAMP].value);
        want(action, SETTING_PRIMARY_SLOT_NAME, slot);
        want_upstream(action, command->upstream,
                      cascade_name_format(record, command->node, command->epoch, name, sizeof name));
        action_call(action, run_write, WAIT);
        return;
    case WAIT:
        action_ask(action, action->server->session, WAITED, "SELECT %s",
                   streaming_format(record, command->upstream, is_streaming, sizeof is_streaming));
        return;
    case WAITED:
        if (action_true(action, 0, 0)) {
            action_return(action);
        } else {
            action_wait(action, POLL_MS, WAIT,
                        "it does not stream from its upstream; see its PostgreSQL log");
        }
        return;
    default: return;
    }
}
