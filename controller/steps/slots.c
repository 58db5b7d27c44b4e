#include "controller/steps/slots.h"

#include <stdio.h>
#include <string.h>

/* One standby counts once (R9).
 *
 * PostgreSQL counts walsenders, not standbys. One whose connection broke unnoticed goes on counting with the
 * last position it heard of, beside the next one of the same standby: together they satisfy a rule that asks
 * for two. A physical slot admits one walsender at a time. So where two or more have to acknowledge, standbys
 * stream through slots; where one does, counting twice gains nothing, and slots would only hold back WAL.
 *
 * Slots are files of the server they are on. A new primary has none until FOLLOW makes them; an old one keeps
 * its own, and with them its WAL, until FOLLOW or RELEASE drop them there. */

/* Everything here that begins with this is ours. */
#define PREFIX "pgregent_"

char *slot_format(const struct record *record, uint32_t node, char *ret_text, size_t size)
{
    (void)snprintf(ret_text, size, PREFIX "%s", record->nodes[node].spec.name);
    for (char *c = ret_text; *c != '\0'; c++) {
        *c = *c == '-' ? '_' : *c; /* Not allowed in the name of a slot. */
    }
    return ret_text;
}

char *slots_drop_format(const struct record *record, nodeset keep, char *ret_sql, size_t size)
{
    size_t used =
        (size_t)snprintf(ret_sql, size,
                         "SELECT count(pg_drop_replication_slot(slot_name)) FROM pg_replication_slots"
                         " WHERE starts_with(slot_name, '" PREFIX "') AND NOT active"
                         /* One that never was used is being given out just now. */
                         " AND restart_lsn IS NOT NULL AND slot_name <> ALL ('{");
    const char *separator = "";
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        char slot[64];
        if ((keep & NODE_BIT(i)) != 0) {
            used += (size_t)snprintf(ret_sql + used, size - used, "%s%s", separator,
                                     slot_format(record, i, slot, sizeof slot));
            separator = ",";
        }
    }
    (void)snprintf(ret_sql + used, size - used, "}')");
    return ret_sql;
}

const char slots_of_its_own_sql[] =
    "(SELECT count(CASE WHEN active THEN pg_terminate_backend(active_pid)::text"
    " ELSE pg_drop_replication_slot(slot_name)::text END) FROM pg_replication_slots"
    " WHERE starts_with(slot_name, '" PREFIX "'))";

void run_admit(struct action *action, int step)
{
    enum { START, ENDED, DONE };
    const struct command *command = &action->command;
    char slot[64], name[64];
    (void)slot_format(&action->record, command->node, slot, sizeof slot);
    switch (step) {
    case START:
        (void)standby_name_format(&action->record, command->node, command->epoch, name, sizeof name);
        action_ask(action, action_source(action), ENDED,
                   "SELECT count(pg_terminate_backend(pid)) = 0 FROM pg_stat_replication"
                   " LEFT JOIN pg_replication_slots ON active_pid = pid"
                   " WHERE application_name = '%s' OR slot_name = '%s'",
                   name, slot);
        return;
    case ENDED:
        if (!action_true(action, 0, 0)) {
            action_wait(action, POLL_MS, START, "its previous WAL sender on the primary has not exited");
            return;
        }
        /* One that held back more than it may is of no use any more. */
        action_ask(action, action_source(action), DONE,
                   "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots"
                   " WHERE slot_name = '%1$s' AND wal_status = 'lost';"
                   "SELECT pg_create_physical_replication_slot('%1$s')"
                   " WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '%1$s')",
                   slot);
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}
