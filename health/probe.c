#include "health/probe.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/pg_conninfo.h"
#include "base/text.h"
#include "cluster/held_slots.h"
#include "cluster/nocancel.h"
#include "cluster/own_sessions.h"
#include "cluster/pending_restart.h"
#include "cluster/storage_report.h"
#include "cluster/unverified.h"

#define IS_REWIND_SQL     TRUSTED_SESSION_WITH("application_name = 'pg_rewind'")
#define IS_BUSY_AGENT_SQL TRUSTED_SESSION_WITH("application_name LIKE '" AGENT_SESSION_NAME "%-busy'")

/* The views pg_stat_replication and pg_stat_activity look up roles and databases: a locked catalog would stop
 * them. A standby's timeline is the one that it receives, or else that of its newest segment: its control file has
 * the one before until the next restart point, and what it holds would be taken for WAL of that (R14). */
static const char question[] =
    /* Each call of this function costs as much as a tenth of the rest, and more with every session. */
    "WITH activity AS MATERIALIZED (SELECT pid, usesysid, application_name, client_addr, backend_type, wait_event,"
    "  backend_start FROM pg_stat_get_activity(NULL)) "
    "SELECT host(inet_server_addr()), (SELECT system_identifier FROM pg_control_system()),"
    " current_setting('server_version_num'),"
    " state.standby,"
    " CASE WHEN standby"
    "  THEN coalesce(nullif(receiver.received_tli, 0), (SELECT ('x' || left(max(name), 8))::bit(32)::int"
    "                FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'))"
    "  ELSE ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int END,"
    " CASE WHEN standby THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END,"
    " pg_last_wal_receive_lsn(),"
    " receiver.status = 'streaming',"
    /* Where the clock was set back meanwhile, nobody knows: as silent as after a jump ahead. */
    " abs(extract(epoch FROM clock_timestamp() - receiver.last_msg_receipt_time) * 1000)::bigint,"
    " receiver.conninfo,"
    " receiver.slot_name IS NOT NULL,"
    " CASE WHEN standby THEN pg_is_wal_replay_paused() END,"
    " current_setting('synchronous_standby_names'),"
    " pg_conf_load_time()::text,"
    " file.*,"
    " sender.*,"
    " CASE WHEN NOT standby THEN pg_current_wal_flush_lsn() END,"
    " CASE WHEN NOT standby THEN EXISTS (SELECT FROM activity"
    "   WHERE wait_event IN ('CheckpointStart', 'CheckpointDone') OR " IS_REWIND_SQL ")"
    "  OR EXISTS (SELECT FROM pg_stat_get_wal_senders() AS backup WHERE backup.state = 'backup') END,"
    " CASE WHEN standby THEN (extract(epoch FROM current_setting('recovery_min_apply_delay')::interval) * 1000)::bigint END,"
    /* Both are times of the primary's clock. */
    " (extract(epoch FROM CASE WHEN standby THEN pg_last_xact_replay_timestamp() ELSE clock_timestamp() END)"
    "  * 1000)::bigint,"
    /* Before PostgreSQL 17 the function lacks these columns. */
    " CASE WHEN standby AND current_setting('server_version_num')::int >= 170000 THEN"
    "  (SELECT count(*) FROM pg_get_replication_slots() AS slot WHERE slot_type = 'logical' AND NOT temporary"
    "   AND to_jsonb(slot) @> '{\"synced\": true, \"invalidation_reason\": null}') END,"
    " CASE WHEN pg_conf_load_time()::text <> $1 THEN"
    "  (SELECT string_agg(name, ',' ORDER BY name) FROM pg_show_all_settings()"
    "   WHERE " PENDING_RESTART_SQL ") END,"
    " CASE WHEN standby THEN (SELECT wait_event FROM activity WHERE backend_type = 'startup') END,"
    /* Reading the lock table disturbs other sessions, so it is done as rarely as reading the files. */
    " CASE WHEN standby AND pg_conf_load_time()::text <> $1 THEN (SELECT min(name) FROM pg_lock_status()"
    "  JOIN (VALUES (1260, 'pg_authid'), (1261, 'pg_auth_members'), (1262, 'pg_database'),"
    "   (2964, 'pg_db_role_setting')) AS catalog (relation, name) USING (relation)"
    "  WHERE mode = 'AccessExclusiveLock' AND granted) END,"
    " (SELECT max(application_name) FROM activity WHERE " IS_BUSY_AGENT_SQL "),"
    " CASE WHEN NOT standby THEN"
    "  EXISTS (SELECT FROM pg_get_replication_slots() WHERE slot_name ~ '" HELD_SLOT_PATTERN "') END,"
    " hashtext(pg_current_snapshot()::text) "
    "FROM (SELECT pg_is_in_recovery() AS standby) AS state"
    " CROSS JOIN pg_stat_get_wal_receiver() AS receiver"
    /* R2: any session or role may override a setting of its own; the file's last line is what was written. */
    " CROSS JOIN (SELECT count(*) > 0,"
    "   (array_agg(setting ORDER BY seqno DESC) FILTER (WHERE name = 'pgregent.stamp'))[1],"
    "   (array_agg(setting ORDER BY seqno DESC) FILTER (WHERE name = 'synchronous_standby_names'))[1],"
    "   (array_agg(setting ORDER BY seqno DESC) FILTER (WHERE name = '" UNVERIFIED_SETTING "'))[1],"
    "   NOT bool_or(applied), " NOCANCEL_LOADED_SQL " AND (" NOCANCEL_SINCE_SQL
    "    > (SELECT min(backend_start) FROM activity WHERE " IS_APPLICATION_SQL ")) IS NOT true"
    "   FROM pg_show_all_file_settings() WHERE pg_conf_load_time()::text <> $1) AS file"
    " LEFT JOIN (SELECT activity.application_name, host(activity.client_addr), pid, walsender.state = "
    "'streaming', sync_priority, "
    "flush_lsn,"
    "    replay_lsn, " SENDER_REPLIED_SQL
    "   FROM pg_stat_get_wal_senders() AS walsender JOIN activity USING (pid)"
    "   WHERE activity.application_name NOT LIKE 'pgregent%'"
    /* Others may stream, too, and more than 16. */
    "   ORDER BY sync_priority = 0, sync_priority, activity.application_name !~ '_e[0-9]+$' LIMIT 16)"
    " AS sender ON true";
static_assert(SENDERS_MAX == 16, "the LIMIT above");

/* The first column is no part of the pulse. The last makes the answer fill a packet, as a whole one does. Both are run at
 * once, since planning them later could wait for a locked catalog. */
#define PULSE_END_SQL " pg_conf_load_time()::text, repeat(' ', 1500)"
static const char pulses[] =
    "PREPARE probe_primary AS SELECT " SENDER_REPLIED_SQL
    ", pg_current_wal_insert_lsn(), pg_current_wal_flush_lsn(),"
    " pid, state, sync_priority, flush_lsn, replay_lsn," PULSE_END_SQL
    " FROM pg_stat_get_wal_senders() WHERE NOT pg_is_in_recovery();"
    " PREPARE probe_standby AS SELECT"
    " abs(date_part('epoch', clock_timestamp() - last_msg_receipt_time) * 1000)::bigint,"
    " pg_last_wal_replay_lsn(), pg_last_wal_receive_lsn(), pid, status, received_tli,"
    " CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() END," PULSE_END_SQL
    " FROM pg_stat_get_wal_receiver(); EXECUTE probe_primary; EXECUTE probe_standby";

enum column {
    ADDRESS,
    SYSTEM_IDENTIFIER,
    SERVER_VERSION,
    STANDBY,
    TIMELINE,
    LSN,
    RECEIVE_LSN,
    RECEIVER_STREAMING,
    RECEIVER_SILENT_MS,
    RECEIVER_CONNINFO,
    RECEIVER_HAS_SLOT,
    REPLAY_PAUSED,
    NAMES_IN_FORCE,
    LOADED,
    FILE_READ,
    FILE_STAMP,
    FILE_NAMES,
    FILE_UNVERIFIED,
    FILE_DAMAGED,
    FILE_IGNORES_CANCELS,
    SENDER_NAME,
    SENDER_ADDRESS,
    SENDER_PID,
    SENDER_STREAMING,
    SENDER_PRIORITY,
    SENDER_FLUSH_LSN,
    SENDER_REPLAY_LSN,
    SENDER_REPLIED_MS,
    FLUSH_LSN,
    IS_LOADED,
    APPLY_DELAY_MS,
    CLOCK_MS,
    SYNCED_SLOTS,
    PENDING_RESTART,
    REPLAY_WAIT,
    LOCKED_CATALOG,
    AGENT_NAME,
    HOLDS_SLOTS,
    SNAPSHOT,
    COLUMN_NR
};

void probe_format(const struct probe_memory *memory, uint64_t timeout_ms, char *ret_sql, size_t size)
{
    int length = 0;
    if (!memory->prepared) {
        length = snprintf(ret_sql, size,
                          "SET statement_timeout = %" PRIu64 "; SET plan_cache_mode = force_generic_plan;"
                          " DEALLOCATE ALL; PREPARE probe (text) AS %s; %s;",
                          timeout_ms, question, pulses);
    }
    assert(length >= 0 && (size_t)length < size);
    /* Now and then the query fills a packet, as the answer does. A wrong MTU lets smaller ones through. */
    enum { ETHERNET_MTU = 1500 };
    length = snprintf(ret_sql + length, size - (size_t)length, "EXECUTE probe ('%s')%*s", memory->loaded,
                      memory->prepared && *memory->loaded == '\0' ? ETHERNET_MTU : 0, "");
    assert(length >= 0 && (size_t)length < size);
}

/* An empty text where the value is NULL: so are zero, false, and no LSN. */
static const char *text(const PGresult *result, int row, enum column column)
{
    return PQgetvalue(result, row, (int)column);
}

static uint64_t number(const PGresult *result, int row, enum column column)
{
    return strtoull(text(result, row, column), NULL, 10);
}

static bool truth(const PGresult *result, int row, enum column column)
{
    return text(result, row, column)[0] == 't';
}

static uint64_t lsn(const PGresult *result, int row, enum column column)
{
    uint64_t value = 0;
    (void)lsn_parse(text(result, row, column), &value);
    return value;
}

/* Copies as many whole items of the comma-separated @list as fit. */
static void copy_list(char *ret_list, size_t size, const char *list)
{
    if ((size_t)snprintf(ret_list, size, "%s", list) >= size && list[size - 1] != ',') {
        char *comma = strrchr(ret_list, ',');
        *(comma != NULL ? comma : ret_list) = '\0';
    }
}

/* Commits obey what is in force, a restart what stands in the file. When the two differ for longer than a
 * reload takes, neither may hide behind the other: the list is then no rule anybody knows (R2). */
static void read_settings(struct probe_memory *memory, const PGresult *result, struct observation *ret)
{
    const char *in_force = text(result, 0, NAMES_IN_FORCE);
    if (truth(result, 0, FILE_READ)) {
        (void)snprintf(memory->loaded, sizeof memory->loaded, "%s", text(result, 0, LOADED));
        (void)snprintf(memory->file_names, sizeof memory->file_names, "%s", text(result, 0, FILE_NAMES));
        (void)snprintf(ret->stamp, sizeof ret->stamp, "%s", text(result, 0, FILE_STAMP));
        (void)snprintf(memory->unverified, sizeof memory->unverified, "%s", text(result, 0, FILE_UNVERIFIED));
        ret->settings_damaged = truth(result, 0, FILE_DAMAGED);
        ret->ignores_cancels = truth(result, 0, FILE_IGNORES_CANCELS);
        copy_list(ret->pending_restart, sizeof ret->pending_restart, text(result, 0, PENDING_RESTART));
        (void)snprintf(ret->locked_catalog, sizeof ret->locked_catalog, "%s",
                       text(result, 0, LOCKED_CATALOG));
    }
    /* Files with an error may have been read only in part, and neither a reload nor a restart accepts them. */
    bool disagrees = !ret->settings_damaged && strcmp(in_force, memory->file_names) != 0;
    if (disagrees && memory->disagreed) {
        (void)snprintf(ret->sync_names, sizeof ret->sync_names,
                       "%.500s" SYNC_NAMES_SEPARATOR "%.500s in the file", in_force, memory->file_names);
    } else {
        (void)snprintf(ret->sync_names, sizeof ret->sync_names, "%s", in_force);
    }
    if (disagrees || ret->locked_catalog[0] != '\0') {
        memory->loaded[0] = '\0'; /* Look again next time. */
    }
    memory->disagreed = disagrees;
}

int probe_read(struct probe_memory *memory, const PGresult *result, struct observation *ret_observation)
{
    struct observation *ret = ret_observation;
    if (PQnfields(result) != COLUMN_NR || PQntuples(result) < 1) {
        return ERR_INVALID;
    }
    memory->prepared = true;
    ret->answered = true;
    (void)snprintf(ret->address, sizeof ret->address, "%s", text(result, 0, ADDRESS));
    ret->system_identifier = number(result, 0, SYSTEM_IDENTIFIER);
    ret->server_version = (uint32_t)number(result, 0, SERVER_VERSION);
    ret->in_recovery = truth(result, 0, STANDBY);
    ret->position.timeline = (uint32_t)number(result, 0, TIMELINE);
    ret->position.lsn = lsn(result, 0, LSN);
    ret->receive_lsn = lsn(result, 0, RECEIVE_LSN);
    ret->receiver_streaming = truth(result, 0, RECEIVER_STREAMING);
    ret->receiver_silent_ms = number(result, 0, RECEIVER_SILENT_MS);
    (void)pg_conninfo_application_name(text(result, 0, RECEIVER_CONNINFO), ret->receiver_name,
                                       sizeof ret->receiver_name);
    ret->receiver_has_slot = truth(result, 0, RECEIVER_HAS_SLOT);
    ret->replay_paused = truth(result, 0, REPLAY_PAUSED);
    (void)snprintf(ret->replay_wait, sizeof ret->replay_wait, "%s", text(result, 0, REPLAY_WAIT));
    ret->apply_delay_ms = number(result, 0, APPLY_DELAY_MS);
    ret->synced_slots = (uint32_t)number(result, 0, SYNCED_SLOTS);
    ret->holds_slots = truth(result, 0, HOLDS_SLOTS);
    read_settings(memory, result, ret);
    /* A restart changes the time of the last reload too. WAL is no sign of a change: mere reads write some. */
    (void)snprintf(memory->state, sizeof memory->state, "%s %s %d%d%d %s", text(result, 0, SNAPSHOT),
                   text(result, 0, LOADED), ret->in_recovery, ret->replay_paused, ret->settings_damaged,
                   ret->pending_restart);
    memory->clock_ms = number(result, 0, CLOCK_MS);
    memory->flush_lsn = lsn(result, 0, FLUSH_LSN);
    memory->is_loaded = truth(result, 0, IS_LOADED);
    memory->is_wal_busy = strstr(text(result, 0, AGENT_NAME), REPORT_WAL_BUSY) != NULL;
    memory->is_data_busy = strstr(text(result, 0, AGENT_NAME), REPORT_DATA_BUSY) != NULL;
    memory->is_wal_uncounted = strstr(text(result, 0, AGENT_NAME), REPORT_WAL_UNCOUNTED) != NULL;
    memory->is_data_uncounted = strstr(text(result, 0, AGENT_NAME), REPORT_DATA_UNCOUNTED) != NULL;
    ret->n_senders = 0;
    for (int row = 0; row < PQntuples(result) && row < SENDERS_MAX && !PQgetisnull(result, row, SENDER_PID);
         row++) {
        struct sender *sender = &ret->senders[ret->n_senders++];
        (void)snprintf(sender->name, sizeof sender->name, "%s", text(result, row, SENDER_NAME));
        (void)snprintf(sender->address, sizeof sender->address, "%s", text(result, row, SENDER_ADDRESS));
        sender->pid = (uint32_t)number(result, row, SENDER_PID);
        sender->streaming = truth(result, row, SENDER_STREAMING);
        sender->sync_priority = (uint32_t)number(result, row, SENDER_PRIORITY);
        sender->flush_lsn = lsn(result, row, SENDER_FLUSH_LSN);
        sender->replay_lsn = lsn(result, row, SENDER_REPLAY_LSN);
        sender->replied_ms = number(result, row, SENDER_REPLIED_MS) & INT64_MAX;
    }
    return 0;
}

/* The pulse leaves out the sessions. They matter only while something is under way, or waits. */
const char *probe_pulse_sql(const struct probe_memory *memory, const struct observation *observation)
{
    if (!memory->prepared || *memory->loaded == '\0' || memory->is_loaded || memory->is_wal_busy ||
        memory->is_data_busy) {
        return NULL;
    }
    if (!observation->in_recovery) {
        return probe_has_unflushed(memory, observation) ? NULL : "EXECUTE probe_primary";
    }
    const bool has_backlog = observation->receive_lsn > observation->position.lsn;
    return has_backlog || observation->n_senders > 0 ? NULL : "EXECUTE probe_standby";
}

static void read_replies(const PGresult *pulse, struct observation *observation)
{
    enum { REPLIED_MS = 0, PID = 3 };
    for (int row = 0; row < PQntuples(pulse) && PQnfields(pulse) > PID; row++) {
        for (struct sender *it = observation->senders; it < observation->senders + observation->n_senders;
             it++) {
            if (it->pid == strtoul(PQgetvalue(pulse, row, PID), NULL, 10)) {
                it->replied_ms = strtoull(PQgetvalue(pulse, row, REPLIED_MS), NULL, 10) & INT64_MAX;
            }
        }
    }
}

bool probe_read_pulse(struct probe_memory *memory, const PGresult *result, struct observation *observation)
{
    const uint64_t before = memory->pulse;
    memory->pulse = 1;
    for (int row = 0; row < PQntuples(result); row++) {
        for (int column = 1; column < PQnfields(result) - 1; column++) {
            memory->pulse = text_hash(text_hash(memory->pulse, PQgetvalue(result, row, column)), "\t");
        }
    }
    /* Without a WAL sender a primary gives no row. */
    if (memory->pulse != before || PQntuples(result) < 1 || PQnfields(result) < 1) {
        return false;
    }
    if (observation->in_recovery) {
        observation->receiver_silent_ms = strtoull(PQgetvalue(result, 0, 0), NULL, 10);
    } else {
        read_replies(result, observation);
    }
    return true;
}

bool probe_has_unflushed(const struct probe_memory *memory, const struct observation *observation)
{
    /* At the start of a page, the insert position already lies behind its header. */
    enum { WAL_PAGE_SIZE = 8192, LONG_HEADER_SIZE = 40 };
    uint64_t header = memory->flush_lsn % WAL_PAGE_SIZE == 0 ? LONG_HEADER_SIZE : 0;
    return observation->position.lsn > memory->flush_lsn + header;
}
