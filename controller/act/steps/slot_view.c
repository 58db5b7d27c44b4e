#include "controller/act/steps/slot_view.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/act/steps/conninfo.h"

/* A clone needs one for pg_basebackup, and so may a backup at the same time. */
enum { SPARE_SLOTS = 2 };

enum column {
    IN_RECOVERY,
    VERSION,
    SEGMENT_BYTES,
    MAX_SLOTS,
    IS_BOUNDED,
    LSN,
    REDO_LSN,
    PRIMARY_SLOT_NAME,
    IS_DELAYED,
    HAS_FEEDBACK,
    IS_LOGICAL,
    NAME,
    IS_PHYSICAL,
    IS_ACTIVE,
    IS_TEMPORARY,
    IS_INVALID,
    HAS_XMIN,
    RESTART_LSN,
    CONFIRMED_LSN,
    DECODER,
    IS_CLONE,
    KEPT_BYTES,
    /* PostgreSQL 17 and later. */
    IS_FAILOVER,
    IS_SYNCED,
    SYNCS_SLOTS,
    CONNINFO,
    HAS_WORKER,
    MAY_SET_LIST,
    MAY_LOG_SNAPSHOT,
    LIST,
};

static char *format_question(const struct pg_session *session, char ret_sql[SQL_SIZE])
{
    static const char since_17[] =
        ", failover, synced, current_setting('sync_replication_slots')::bool,"
        " (SELECT setting FROM pg_settings WHERE name = 'primary_conninfo' AND pg_is_in_recovery()"
        " AND current_setting('sync_replication_slots')::bool),"
        " EXISTS (SELECT FROM pg_stat_get_activity(NULL) WHERE backend_type = 'slotsync worker'),"
        " has_parameter_privilege('synchronized_standby_slots', 'ALTER SYSTEM'),"
        " has_function_privilege('pg_log_standby_snapshot()', 'EXECUTE'),"
        " current_setting('synchronized_standby_slots')";
    (void)snprintf(
        ret_sql, SQL_SIZE,
        "SELECT pg_is_in_recovery(), current_setting('server_version_num'),"
        " pg_size_bytes(current_setting('wal_segment_size')), current_setting('max_replication_slots'),"
        " current_setting('max_slot_wal_keep_size') <> '-1',"
        " CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END,"
        " redo_lsn, current_setting('primary_slot_name'), current_setting('recovery_min_apply_delay') <> '0',"
        " current_setting('hot_standby_feedback')::bool,"
        " current_setting('wal_level') = 'logical', slot_name, slot_type = 'physical', active, temporary,"
        " wal_status = 'lost', coalesce(xmin, catalog_xmin) IS NOT NULL, restart_lsn, confirmed_flush_lsn,"
        " datoid::text || ' ' || plugin::text,"
        " temporary AND (SELECT application_name = 'pgregent_clone' FROM pg_stat_get_activity(active_pid) LIMIT 1),"
        " greatest(pg_size_bytes(current_setting('max_wal_size')), pg_size_bytes(current_setting('wal_keep_size')))%s"
        " FROM pg_control_checkpoint() LEFT JOIN pg_get_replication_slots() ON true ORDER BY slot_name",
        session != NULL && pg_session_server_version(session) >= 170000 ? since_17 : "");
    return ret_sql;
}

void slot_view_ask(struct action *action, struct pg_session *session, int next)
{
    char sql[SQL_SIZE];
    action_ask(action, session, next, "%s", format_question(session, sql));
}

void slot_view_ask_ahead(struct action *action, const struct pg_session *session)
{
    char sql[SQL_SIZE];
    action_ask_ahead(action, "%s", format_question(session, sql));
}

static uint64_t number(const struct action *action, enum column column)
{
    return strtoull(action_text(action, 0, (int)column), NULL, 10);
}

bool slot_name_is_valid(const char *name)
{
    size_t length = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_");
    return length > 0 && length < SLOT_NAME_SIZE && name[length] == '\0';
}

/* FNV-1a. It is stored in the Raft log, so it must not change. */
static uint32_t hash_decoder(const char *text)
{
    uint32_t hash = *text != '\0' ? UINT32_C(0x811c9dc5) : 0;
    for (; *text != '\0'; text++) {
        hash = (hash ^ (unsigned char)*text) * UINT32_C(0x01000193);
    }
    return hash;
}

static void read_slot(const struct action *action, int row, struct slot *ret_slot)
{
    *ret_slot = (struct slot){
        .kind = action_true(action, row, IS_PHYSICAL)   ? SLOT_PHYSICAL
                : action_true(action, row, IS_FAILOVER) ? SLOT_FAILOVER
                                                        : SLOT_LOGICAL,
        .is_active = action_true(action, row, IS_ACTIVE),
        .is_temporary = action_true(action, row, IS_TEMPORARY),
        .is_clone = action_true(action, row, IS_CLONE),
        .is_invalid = action_true(action, row, IS_INVALID),
        .is_synced = action_true(action, row, IS_SYNCED),
        .has_xmin = action_true(action, row, HAS_XMIN),
        .lsn = action_true(action, row, IS_INVALID) ? 0 : action_lsn(action, row, RESTART_LSN),
        .confirmed_lsn = action_lsn(action, row, CONFIRMED_LSN),
        .decoder = hash_decoder(action_text(action, row, DECODER)),
    };
    (void)snprintf(ret_slot->name, sizeof ret_slot->name, "%s", action_text(action, row, NAME));
}

void slot_view_read(const struct action *action, struct slot_view *ret_view)
{
    int n_rows = PQntuples(action->answer);
    uint64_t segment_bytes = number(action, SEGMENT_BYTES), max_slots = number(action, MAX_SLOTS);
    *ret_view = (struct slot_view){
        .in_recovery = action_true(action, 0, IN_RECOVERY),
        .version = (uint32_t)number(action, VERSION),
        .segment_bytes = segment_bytes != 0 ? segment_bytes : 1,
        .is_bounded = action_true(action, 0, IS_BOUNDED),
        .kept_bytes = number(action, KEPT_BYTES),
        .lsn = action_lsn(action, 0, LSN),
        .redo_lsn = action_lsn(action, 0, REDO_LSN),
        .is_delayed = action_true(action, 0, IS_DELAYED),
        .has_feedback = action_true(action, 0, HAS_FEEDBACK),
        .is_logical = action_true(action, 0, IS_LOGICAL),
        .syncs_slots = action_true(action, 0, SYNCS_SLOTS),
        .has_dbname = conninfo_has_dbname(action_text(action, 0, CONNINFO)),
        .has_worker = action_true(action, 0, HAS_WORKER),
        .may_set_list = action_true(action, 0, MAY_SET_LIST),
        .may_log_snapshot = action_true(action, 0, MAY_LOG_SNAPSHOT),
        .slots = allocate(((size_t)n_rows + 1) * sizeof(struct slot)),
    };
    (void)snprintf(ret_view->primary_slot_name, sizeof ret_view->primary_slot_name, "%s",
                   action_text(action, 0, PRIMARY_SLOT_NAME));
    (void)snprintf(ret_view->list, sizeof ret_view->list, "%s", action_text(action, 0, LIST));
    for (int row = 0; row < n_rows; row++) {
        if (slot_name_is_valid(action_text(action, row, NAME))) {
            read_slot(action, row, &ret_view->slots[ret_view->n_slots++]);
        }
    }
    ret_view->n_free = max_slots > ret_view->n_slots ? (unsigned)(max_slots - ret_view->n_slots) : 0;
}

void slot_view_release(struct slot_view *view)
{
    free(view->slots);
    view->slots = NULL;
    view->n_slots = 0;
}

void slot_view_note_idle(struct slot_view *view, const struct slot_view *before, uint64_t now_ms)
{
    for (unsigned i = 0; i < view->n_slots; i++) {
        struct slot *slot = &view->slots[i];
        const struct slot *was = slot_view_find(before, slot->name);
        bool stays_idle = was != NULL && !was->is_active && !slot->is_active && was->lsn == slot->lsn &&
                          was->confirmed_lsn == slot->confirmed_lsn && was->decoder == slot->decoder;
        slot->idle_since_ms = stays_idle ? was->idle_since_ms : now_ms;
    }
}

const struct slot *slot_view_find(const struct slot_view *view, const char *name)
{
    const struct slot *held = NULL;
    const char *node, *owner;
    const bool may_be_held = !view->in_recovery && slot_state_parse(name, &node) == SLOT_OPEN;
    for (const struct slot *slot = view->slots; slot != NULL && slot < view->slots + view->n_slots; slot++) {
        if (strcmp(slot->name, name) == 0) {
            return slot;
        }
        if (may_be_held && slot_state_is_held(slot_state_parse(slot->name, &owner)) &&
            strcmp(owner, node) == 0) {
            held = slot_state_of(slot) > slot_state_of(held) ? slot : held;
        }
    }
    return held;
}

enum slot_state slot_state_of(const struct slot *slot)
{
    const char *node;
    return slot != NULL ? slot_state_parse(slot->name, &node) : SLOT_MISSING;
}

/* --- Names */

static char *name_format(const char *prefix, const char *node, char *ret_text, size_t size)
{
    (void)snprintf(ret_text, size, "%s%s", prefix, node);
    for (char *c = strchr(ret_text, '-'); c != NULL; c = strchr(c, '-')) {
        *c = '_'; /* Not allowed in the name of a slot. */
    }
    return ret_text;
}

char *slot_format(const struct record *record, uint32_t node, char *ret_text, size_t size)
{
    return name_format(STANDBY_SLOT_PREFIX, record->nodes[node].spec.name, ret_text, size);
}

char *cascade_slot_format(const struct record *record, uint32_t node, char *ret_text, size_t size)
{
    return name_format(CASCADE_SLOT_PREFIX, record->nodes[node].spec.name, ret_text, size);
}

bool slot_is_ambiguous(const struct record *record, uint32_t node)
{
    char own[SLOT_NAME_SIZE], other[SLOT_NAME_SIZE];
    bool is_shared = false;
    (void)slot_format(record, node, own, sizeof own);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        is_shared |= i != node && strcmp(slot_format(record, i, other, sizeof other), own) == 0;
    }
    return is_shared;
}

bool slot_is_ours(const char *name)
{
    return strncmp(name, STANDBY_SLOT_PREFIX, strlen(STANDBY_SLOT_PREFIX)) == 0 ||
           strncmp(name, CASCADE_SLOT_PREFIX, strlen(CASCADE_SLOT_PREFIX)) == 0;
}

bool slot_is_outside(const struct slot *slot, const struct settings *settings)
{
    bool is_ignored = settings->slots_mode == SLOTS_OFF || slot->is_temporary || slot_is_ours(slot->name);
    for (unsigned i = 0; i < settings->n_ignored_slots; i++) {
        is_ignored |= fnmatch(settings->ignored_slots[i], slot->name, 0) == 0;
    }
    return !is_ignored;
}

/* --- What pgregent does on this server */

bool slot_view_has_cdc(const struct slot_view *view)
{
    bool has_cdc = view->syncs_slots;
    for (unsigned i = 0; i < view->n_slots; i++) {
        has_cdc |= view->slots[i].kind == SLOT_FAILOVER;
    }
    return has_cdc;
}

bool slot_view_holds_consumers(const struct slot_view *view, const struct settings *settings)
{
    return settings->slots_mode != SLOTS_OFF && view->may_set_list &&
           (slot_view_has_cdc(view) || view->list[0] != '\0');
}

/* A cluster without max_slot_wal_keep_size gets no slots that it did not ask for: they could fill a disk while the
 * controllers are down. One that has used slots keeps them, since every candidate has copies. */
bool slot_view_serves_slots(const struct slot_view *view, const struct settings *settings)
{
    bool is_wanted = view->is_bounded || view->syncs_slots || slot_view_holds_consumers(view, settings);
    for (unsigned i = 0; i < view->n_slots; i++) {
        is_wanted |= slot_is_ours(view->slots[i].name);
    }
    return is_wanted && settings->slots_mode != SLOTS_OFF;
}

/* Slot synchronization cannot do without the standbys' slots on the primary. */
bool slot_view_has_spare(const struct slot_view *view, unsigned n_promised)
{
    return view->n_free > n_promised + (view->syncs_slots && !view->in_recovery ? 0 : SPARE_SLOTS);
}

/* --- synchronized_standby_slots */

nodeset slot_view_listed(const struct slot_view *view, const struct record *record)
{
    static const char separators[] = ", \t\"";
    nodeset listed = 0;
    for (const char *word = view->list; *word != '\0'; word += strspn(word, separators)) {
        size_t length = strcspn(word, separators);
        for (uint32_t i = 0; i < NODES_MAX; i++) {
            char name[SLOT_NAME_SIZE];
            if (record->nodes[i].spec.name[0] != '\0' &&
                strlen(slot_format(record, i, name, sizeof name)) == length &&
                strncmp(word, name, length) == 0) {
                listed |= NODE_BIT(i);
            }
        }
        word += length;
    }
    return listed;
}

nodeset slot_list_for_rule(const struct record *record, const struct rule *rule)
{
    nodeset nodes = rule_members(rule);
    for (uint32_t i = 0; rule->n_names < rule->acks && i < NODES_MAX; i++) {
        const struct node_spec *spec = &record->nodes[i].spec;
        nodes |= spec->name[0] != '\0' && spec->sync && i != rule->primary ? NODE_BIT(i) : 0;
    }
    return nodes;
}

char *slot_list_format(const struct record *record, nodeset nodes, char *ret_text, size_t size)
{
    ret_text[0] = '\0';
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        char name[SLOT_NAME_SIZE];
        if ((nodes & NODE_BIT(i)) != 0) {
            text_join(ret_text, size, ",", slot_format(record, i, name, sizeof name));
        }
    }
    return ret_text;
}
