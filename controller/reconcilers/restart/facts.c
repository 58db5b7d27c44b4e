#include "controller/reconcilers/restart/facts.h"

#include <stdlib.h>
#include <string.h>

#include "controller/diagnosis/snapshot/reader.h"
#include "controller/reconcilers/restart/plan.h"

static void note_fault(struct restart_facts *facts, const char *text)
{
    if (facts->fault[0] == '\0') {
        (void)text_format(facts->fault, sizeof facts->fault, "%s", text);
    }
}

static void judge(const struct snapshot *snapshot, struct restart_facts *facts)
{
    for (unsigned i = 0; i < LIMIT_NR; i++) {
        const char *name = limit_names[i];
        facts->limits[i] =
            (struct limit_value){.running = snapshot_running_number(snapshot, name),
                                 .configured = snapshot_configured_number(snapshot, name),
                                 .is_in_auto_conf = line_is_from_alter_system(snapshot_line(snapshot, name)),
                                 .may_alter = snapshot_row(snapshot, name).may_alter};
    }
    char error[TEXT_SIZE];
    (void)snapshot_list_pending(snapshot, facts->pending, sizeof facts->pending);
    note_fault(facts, snapshot_find_error(snapshot, error, sizeof error));
    note_fault(facts, snapshot->hba_fault); /* A reload ignores a broken pg_hba.conf, and a start does not. */
    if (strcmp(snapshot_row(snapshot, "hot_standby").configured, "off") == 0) {
        note_fault(facts, "hot_standby would be off");
    }
    if (snapshot_configured_number(snapshot, "port") != snapshot_running_number(snapshot, "port")) {
        note_fault(facts, "its port would change, so the controllers and standbys could not reach it");
    }
    if (strcmp(snapshot_row(snapshot, "wal_level").configured, "minimal") == 0) {
        note_fault(facts, "wal_level would be minimal, which allows no standbys");
    }
    if (snapshot_configured_number(snapshot, "superuser_reserved_connections") +
            snapshot_configured_number(snapshot, "reserved_connections") >=
        facts->limits[LIMIT_CONNECTIONS].configured) {
        note_fault(facts, "max_connections would not exceed the reserved connections");
    }
    if (facts->limits[LIMIT_WAL_SENDERS].configured == 0) {
        note_fault(facts, "max_wal_senders would be 0, which allows no standbys");
    }
}

void run_read_restart_facts(struct action *action, int step)
{
    enum { START, TIMES, READ };
    struct restart_facts *facts = action->data;
    switch (step) {
    case START:
        action_ask(action, action->look, TIMES,
                   "SELECT " STARTED_US_SQL
                   ", (extract(epoch FROM pg_last_xact_replay_timestamp()) * 1000000)::bigint");
        return;
    case TIMES:
        facts->started_us = strtoull(action_text(action, 0, 0), NULL, 10);
        facts->replayed_us = strtoull(action_text(action, 0, 1), NULL, 10);
        action_call(action, run_read_snapshot, READ);
        return;
    default:
        judge(action->snapshot, facts);
        facts->is_read = true;
        action_return(action);
        return;
    }
}
