/* The replication slots of one server, and the settings that they depend on. */
#ifndef STEPS_SLOT_VIEW_H
#define STEPS_SLOT_VIEW_H

#include "cluster/held_slots.h"
#include "controller/act/action/action.h"

enum {
    SLOT_NAME_SIZE = 64,
    SLOT_LIST_SIZE = NODES_MAX * SLOT_NAME_SIZE,
};

enum slot_kind {
    SLOT_PHYSICAL,
    SLOT_LOGICAL,
    SLOT_FAILOVER, /* Logical, and PostgreSQL 17 or later copies it to standbys. */
};

struct slot {
    char name[SLOT_NAME_SIZE]; /* [a-z0-9_]+, so it needs no escaping. */
    enum slot_kind kind;
    bool is_active;
    bool is_temporary;
    bool is_clone;          /* Through it, a clone streams the WAL of its copy. */
    bool is_invalid;        /* PostgreSQL has given it up. */
    bool is_synced;         /* On a standby, only slot synchronization can change or drop it. */
    bool has_xmin;          /* It delays VACUUM. */
    uint64_t lsn;           /* restart_lsn; 0: it retains no WAL. */
    uint64_t confirmed_lsn; /* Of a logical slot. */
    uint32_t decoder;       /* A hash of its database and plugin; 0 for a physical slot. */
    uint64_t idle_since_ms; /* Since then it has been seen inactive and unmoved. */
};

struct slot_view {
    bool in_recovery;
    uint32_t version; /* 150018 */
    uint64_t segment_bytes;
    unsigned n_free;     /* What max_replication_slots leaves. */
    bool is_bounded;     /* max_slot_wal_keep_size is set. */
    uint64_t kept_bytes; /* What pg_wal may hold without any slot. */
    uint64_t lsn;        /* Flushed on a primary, replayed on a standby. */
    uint64_t redo_lsn;   /* Of the last checkpoint. */
    char primary_slot_name[SLOT_NAME_SIZE];
    bool is_delayed;   /* recovery_min_apply_delay is set. */
    bool has_feedback; /* hot_standby_feedback */
    bool is_logical;   /* wal_level */
    /* PostgreSQL 17 and later: */
    bool syncs_slots;          /* sync_replication_slots */
    bool has_dbname;           /* In primary_conninfo, as slot synchronization needs it. */
    bool has_worker;           /* The slot synchronization worker runs. */
    bool may_set_list;         /* The controllers' role may change synchronized_standby_slots. */
    bool may_log_snapshot;     /* It may call pg_log_standby_snapshot(). */
    char list[SLOT_LIST_SIZE]; /* synchronized_standby_slots */
    unsigned n_slots;
    struct slot *slots; /* Owned; ordered by name. */
};

/* Ask the server behind @session. Step @next passes action->answer to slot_view_read(). */
void slot_view_ask(struct action *action, struct pg_session *session, int next);
void slot_view_ask_ahead(struct action *action, const struct pg_session *session);
void slot_view_read(const struct action *action, struct slot_view *ret_view);
void slot_view_release(struct slot_view *view);

/* Sets idle_since_ms in @view, which was taken at @now_ms. @before may be empty. */
void slot_view_note_idle(struct slot_view *view, const struct slot_view *before, uint64_t now_ms);

/* NULL: there is none of that name. On a primary, the slot of a standby may be held under another (R18). */
const struct slot *slot_view_find(const struct slot_view *view, const char *name);

/* "pgregent_pg2" */
char *slot_format(const struct record *record, uint32_t node, char *ret_text, size_t size);
/* "pgregentcascade_pg4" */
char *cascade_slot_format(const struct record *record, uint32_t node, char *ret_text, size_t size);
/* Do its name and that of another node differ only in - and _? Then neither gets an optional slot. */
bool slot_is_ambiguous(const struct record *record, uint32_t node);
/* Of a slot that was found as that of a standby; it may be NULL. */
enum slot_state slot_state_of(const struct slot *slot);
bool slot_name_is_valid(const char *name);
bool slot_is_ours(const char *name);

/* Does it belong to a consumer outside pgregent, which expects to find it on the next primary? */
bool slot_is_outside(const struct slot *slot, const struct settings *settings);

/* Does the primary, or candidate, have failover slots or expect some? */
bool slot_view_has_cdc(const struct slot_view *view);
/* Does pgregent maintain its synchronized_standby_slots? */
bool slot_view_holds_consumers(const struct slot_view *view, const struct settings *settings);
/* Should its standbys stream through slots, even if the synchronous set does not need that (R9)? */
bool slot_view_serves_slots(const struct slot_view *view, const struct settings *settings);
/* May it get a slot that a standby could do without? */
bool slot_view_has_spare(const struct slot_view *view, unsigned n_promised);

/* The nodes whose slots its synchronized_standby_slots names. */
nodeset slot_view_listed(const struct slot_view *view, const struct record *record);
/* A list that lets no WAL pass before @rule acknowledges it: its standbys. A rule with too few names acknowledges
 * nothing, so the list then has every node that may become synchronous. */
nodeset slot_list_for_rule(const struct record *record, const struct rule *rule);
/* "pgregent_pg2,pgregent_pg3" */
char *slot_list_format(const struct record *record, nodeset nodes, char *ret_text, size_t size);

#endif
