/* The cluster state and the entries of format 1. Private to this directory: the names are those of the core.
 * Frozen copy from release 0.1.0: do not change (format1.h). */
#ifndef FORMAT1_RECORD_H
#define FORMAT1_RECORD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/position.h"

enum {
    NODES_MAX = 16, /* Slots of a record; a nodeset has one bit for each. */
    NAME_SIZE = 41, /* [a-z0-9_-]{1,40}: with "_e<epoch>" it stays below the 63 bytes of application_name. */
    HOST_SIZE = 128,
    PATH_SIZE_MAX = 192,
    FRONTENDS_MAX = 4,
};

enum promote { PROMOTE_NEUTRAL, PROMOTE_PREFER, PROMOTE_PREFER_NOT, PROMOTE_NEVER };
enum method { METHOD_ANY, METHOD_FIRST };
enum on_shortage { ON_SHORTAGE_DEGRADE, ON_SHORTAGE_BLOCK };
enum failover_mode { FAILOVER_AUTOMATIC, FAILOVER_MANUAL };

struct node_spec {
    char name[NAME_SIZE];
    char host[HOST_SIZE]; /* Name or address. */
    uint32_t port;
    uint32_t priority; /* Order for method `first`, and between equal candidates; higher is better. */
    enum promote promote;
    bool sync; /* May be in synchronous_standby_names. */
    char site[NAME_SIZE];
    /* For hooks that act on the host (ssh-node); empty where there are none. */
    char data_dir[PATH_SIZE_MAX];
    char bin_dir[PATH_SIZE_MAX];
    char service[64];
    char ssh[HOST_SIZE];
};

struct frontend_spec {
    char name[NAME_SIZE];
    char dsn[256]; /* Checked after `switch`: it must lead to the recorded primary. */
};

struct settings {
    char cluster[NAME_SIZE];
    char take_over[NAME_SIZE]; /* Controller group whose stamps may be replaced (`apply --take-over`, R8). */
    char forced[256];          /* Why it would have been refused without `apply --force`. */
    char login_user[64];
    char login_dbname[64];
    char replication_user[64];
    char replication_sslmode[16];
    char replication_passfile[PATH_SIZE_MAX];
    char rewind_user[64];
    char rewind_passfile[PATH_SIZE_MAX];
    enum method method;
    uint32_t acks;
    enum on_shortage on_shortage;
    uint64_t degrade_after_ms;
    uint64_t probe_interval_ms;
    uint64_t probe_timeout_ms;
    uint64_t down_after_ms;
    uint64_t crash_restart_grace_ms;
    uint64_t storage_hung_after_ms;
    uint64_t postmaster_hung_after_ms;
    enum failover_mode failover_mode;
    uint64_t max_lag_bytes;
    uint64_t cooldown_ms;
    uint64_t promote_deadline_ms;
    uint64_t switchover_deadline_ms;
    uint64_t pause_deadline_ms;
    unsigned n_frontends;
    struct frontend_spec frontends[FRONTENDS_MAX];
};

struct spec {
    struct settings settings;
    unsigned n_nodes;
    struct node_spec nodes[NODES_MAX];
};

/* Bit i stands for the node in slot i of the record. */
typedef uint32_t nodeset;
#define NODE_BIT(slot) ((nodeset)1 << (slot))
#define NO_NODE        UINT32_MAX

struct rule {
    uint64_t number;  /* Grows with every rule of the cluster, never reused. 0: no rule. */
    uint32_t epoch;   /* The standbys' names in the list carry it (R9). */
    uint32_t primary; /* Slot. */
    enum method method;
    uint32_t acks;    /* 0: an empty list, commits wait for nobody. */
    unsigned n_names; /* In order of priority, which counts for METHOD_FIRST. */
    uint32_t names[NODES_MAX];
};

enum {
    CONTROLLERS_MAX = 7,       /* Five, and up to two that are being exchanged. */
    RULES_MAX = NODES_MAX + 2, /* The settled one, one of the past for each primary, and the newest. */
    TIMELINES_MAX = 32,
    HISTORY_MAX = 16,
    LEDGER_MAX = 48,
    NOTICES_MAX = 64,
    WITNESS_TEXT_SIZE = 96,
    HOOK_OUTPUT_SIZE = 256,
    HOOK_NAME_SIZE = 2 * NAME_SIZE, /* "pgbouncer@c1" */
    TEXT_SIZE = 256,
    OPERATOR_SIZE = 64,
};

/* Events that hooks hear of; the words are those of PGREGENT_EVENT. */
#define HOOK_EVENT_MAP(X)                                                                                    \
    X(NONE, "none")                                                                                          \
    X(CHECK, "check")                                                                                        \
    X(VETO, "veto")                                                                                          \
    X(FENCE, "fence")                                                                                        \
    X(PAUSE, "pause")                                                                                        \
    X(RESUME, "resume")                                                                                      \
    X(SWITCH, "switch")                                                                                      \
    X(REPLICAS, "replicas")                                                                                  \
    X(DEMOTE, "demote")                                                                                      \
    X(START, "start")                                                                                        \
    X(REJOIN, "rejoin")                                                                                      \
    X(RECLONE, "reclone")                                                                                    \
    X(NOTIFY, "notify")
#define X(name, text) HOOK_##name,
enum hook_event { HOOK_EVENT_MAP(X) HOOK_EVENT_NR };
#undef X

/* One controller's judgement of one node (health/detector.h). */
#define VERDICT_MAP(X)                                                                                       \
    X(UNKNOWN, "unknown")                                                                                    \
    X(UP, "up")                                                                                              \
    X(SUSPECT, "suspect") /* Something failed, not long or clear enough yet. */                              \
    X(DOWN, "down")       /* Over a fresh and a kept connection (R12). */                                    \
    X(HUNG, "hung")       /* Storage or postmaster hang: down whatever standbys hear. */
#define X(name, text) VERDICT_##name,
enum verdict { VERDICT_MAP(X) VERDICT_NR };
#undef X

/* The steps of a recovery; each but the first is an entry, committed before its first action (R1). */
#define STEP_MAP(X)                                                                                          \
    X(NONE, "none")                                                                                          \
    X(BEGUN, "begun")                                                                                        \
    X(REVOKED, "revoked")                                                                                    \
    X(CHOSEN, "chosen")                                                                                      \
    X(PROMOTING, "promoting")                                                                                \
    X(PROMOTED, "promoted")                                                                                  \
    X(COMMITTED, "committed")                                                                                \
    X(CLOSED, "closed")
#define X(name, text) STEP_##name,
enum step { STEP_MAP(X) STEP_NR };
#undef X

#define RECOVERY_KIND_MAP(X)                                                                                 \
    X(FAILOVER, "failover")                                                                                  \
    X(SWITCHOVER, "switchover")
#define X(name, text) RECOVERY_##name,
enum recovery_kind { RECOVERY_KIND_MAP(X) RECOVERY_KIND_NR };
#undef X

/* What has to be done to a node before it may follow again; the later ones mend more. */
#define DUTY_MAP(X)                                                                                          \
    X(NONE, "none")                                                                                          \
    X(REJOIN, "rejoin")   /* Was a primary, or diverged: rewind (R11). */                                    \
    X(RECLONE, "reclone") /* Quarantined: its timeline number may mean something else elsewhere (R10). */
#define X(name, text) DUTY_##name,
enum duty { DUTY_MAP(X) DUTY_NR };
#undef X

/* One slot. A slot keeps its number as long as the record names it anywhere. */
struct node {
    struct node_spec spec;  /* An empty name: the slot is free. */
    char former[NAME_SIZE]; /* Who had it until it was free: should that one come back, its duty stands. */
    bool leaving;           /* No longer specified; freed when no rule in force names it. */
    bool drained;           /* By an operator: neither synchronous nor a candidate. */
    bool fenced;            /* By an operator. */
    enum duty duty;
    char duty_why[TEXT_SIZE];
    uint32_t duty_epoch;    /* In which it got that: what hooks did for a primary of before does not count. */
    uint32_t frozen_epoch;  /* Of its last freeze, which counts against rules of earlier epochs (R7). */
    struct position frozen; /* Its position then; timeline 0: on one that compares with no other. */
    struct position floor;  /* What it has been proven to hold: less means that it was restored (R4). */
    uint32_t chosen_epoch;  /* The last one in which it was the candidate. */
    uint32_t promoted_epoch;   /* A promotion was issued in this epoch and not committed since; 0: none. */
    uint64_t void_rule_number; /* Up to this one no stamp in its name counts (R10); 0: all may. */
};

struct frozen {
    char node[NAME_SIZE];
    uint32_t epoch;
    struct position position;
};

/* What a controller said of the old primary when a recovery began. */
struct witness {
    uint32_t controller; /* Raft id */
    enum verdict verdict;
    char message[WITNESS_TEXT_SIZE];
};

/* One failover or switchover, with all its re-choices. */
struct recovery {
    uint64_t id; /* 0: there never was one. */
    enum recovery_kind kind;
    enum step step;
    uint32_t epoch;
    uint32_t attempts;     /* Epochs it has taken: more than one after a re-choice or a roll-back. */
    char cause[TEXT_SIZE]; /* "pg1 is down: connection refused (3 of 3 controllers)" */
    char again[TEXT_SIZE]; /* Why it took another epoch, the last time; "": it did not. */
    char operator_name[OPERATOR_SIZE];
    bool accept_loss;     /* R14 */
    char loss[TEXT_SIZE]; /* The price as it was stated. */
    uint64_t kept_lsn; /* By that price the settled primary's log is kept so far; 0: nothing was promised. */
    bool rolled_back;  /* A switchover that is on its way back to the old primary. */
    uint32_t old_primary; /* Slot, NO_NODE: none. */
    uint32_t wanted;      /* Slot the operator asked for, NO_NODE: the best. */
    uint32_t candidate;   /* Slot, valid from CHOSEN on. */
    uint64_t rule_number; /* The candidate's first rule. */
    uint32_t timeline;    /* From PROMOTED on. */
    uint64_t switch_lsn;  /* Where the new timeline left the old one. */
    char arithmetic[TEXT_SIZE];
    unsigned n_witnesses;
    struct witness witnesses[CONTROLLERS_MAX];
    int64_t began_ms;              /* Wall clock, for people: of the first epoch. */
    int64_t step_time_ms[STEP_NR]; /* Likewise, of the last one. */
    unsigned n_frozen;
    struct frozen frozen[NODES_MAX];
    char old_primary_name[NAME_SIZE];
    char candidate_name[NAME_SIZE];
    uint64_t deadline_ms; /* Of a switchover, as the operator asked for; 0: as specified. */
};

struct timeline {
    uint32_t number;
    uint32_t parent;      /* 0: one that compares with no other (R10). */
    uint64_t switch_lsn;  /* Last position of the parent that both share. */
    uint64_t rule_number; /* Of its first rule: a node on this timeline with an older stamp is on another one
                             (R10). */
    uint32_t node;        /* Who was promoted to it: a slot. */
    uint32_t epoch;       /* In which its promotion was recorded. */
    /* That node was frozen below it since: it has other files, and may make the number once more. */
    bool disowned;
};

struct hook_result {
    char name[HOOK_NAME_SIZE]; /* Of the hook, "@controller" added where each controller runs its own. */
    enum hook_event event;
    uint32_t epoch;
    char node[NAME_SIZE]; /* Empty unless the event is about one node. */
    bool done;            /* false: it failed; tried again unless it said not to. */
    bool final;           /* Exit code of 2 or more: not tried again. */
    uint32_t attempts;
    int64_t exit_code; /* -1: killed at its deadline, or could not be started. */
    uint64_t took_ms;
    int64_t time_ms;
    char output[HOOK_OUTPUT_SIZE];
};

/* Something that people should hear of. */
struct notice {
    uint64_t version; /* Of the record since. */
    int64_t time_ms;  /* Wall clock */
    char text[TEXT_SIZE];
};

struct record {
    uint64_t version; /* Entries that took effect. */
    struct settings settings;
    struct node nodes[NODES_MAX];
    bool adopted;
    uint64_t system_identifier;
    uint32_t epoch;           /* Highest given out. */
    uint32_t committed_epoch; /* Of the last settled primary. */
    uint64_t rule_number;     /* Highest given out. */
    uint32_t primary;         /* Slot of the last committed primary. */
    uint32_t timeline;        /* Which it was settled on, or adopted with (R15). */
    unsigned n_rules; /* In force: some server may be applying any of them (R2). The last is the newest. */
    struct rule rules[RULES_MAX];
    unsigned n_unrevoked; /* Left behind by a forced failover: they may still acknowledge (R14). */
    struct rule unrevoked[RULES_MAX];
    unsigned n_timelines;
    struct timeline timelines[TIMELINES_MAX]; /* Oldest first. */
    uint64_t least_rule_number;               /* A stamp with a lower one counts on no timeline (R10). */
    uint64_t committed_rule_number; /* The settled primary's first: likewise, beyond its timeline. */
    struct recovery recovery;       /* The one in progress, or the last. */
    /* Wall clock: since then commits wait for fewer standbys than specified. 0: no. */
    int64_t short_since_ms;
    bool paused;
    char pause_reason[TEXT_SIZE];
    uint64_t pause_for_ms; /* 0: until `resume`. Counted anew by each leader. */
    bool released;  /* Lists and names are those of plain PostgreSQL, for good. The stamps are to go. */
    bool forgotten; /* No longer ours: whoever keeps this record drops it. */
    /* Last, for they are large, and never cleared: what lies behind each count says nothing. */
    unsigned n_history;
    struct recovery history[HISTORY_MAX]; /* Closed ones, oldest first. */
    unsigned n_ledger;
    struct hook_result ledger[LEDGER_MAX]; /* Newest result of each hook, event, epoch and node. */
    unsigned n_notices;
    struct notice notices[NOTICES_MAX]; /* Oldest first. */
};

#define ENTRY_KIND_MAP(X)                                                                                    \
    X(NONE, "none")                                                                                          \
    X(SPEC, "spec")   /* spec */                                                                             \
    X(ADOPT, "adopt") /* node, epoch, rule as enforced, position.timeline, system_identifier */              \
    X(RULE, "rule")   /* rule: joins those in force (R2 step 1); flag: standbys are to leave their slots */  \
    X(PROVEN, "proven") /* rule.number; frozen[]: what each standby has flushed. COMMITTED in a recovery. */ \
    X(BEGIN, "begin") /* recovery: kind, cause, wanted, operator, accept_loss, loss; duty: the primary's */  \
    X(AGAIN, "again") /* a new epoch of it; text; node: wanted; flag: roll-back; duty: the candidate's */    \
    X(FROZEN, "frozen")       /* node, position */                                                           \
    X(REVOKED, "revoked")     /* text: the arithmetic */                                                     \
    X(CHOSEN, "chosen")       /* node, rule */                                                               \
    X(PROMOTING, "promoting") /* node */                                                                     \
    X(PROMOTED, "promoted")   /* position: new timeline and switch point; parent; flag: not as frozen */     \
    X(CLOSED, "closed")                                                                                      \
    X(DUTY, "duty")   /* node, duty, text; rule.number: for the stamps from now on, where a repair ended */  \
    X(DRAIN, "drain") /* node, flag */                                                                       \
    X(FENCE, "fence") /* node, flag */                                                                       \
    X(HOOKS, "hooks") /* hooks[] */                                                                          \
    X(PAUSE, "pause") /* text, duration_ms, operator */                                                      \
    X(RESUME, "resume")                                                                                      \
    X(CHASED, "chased")     /* rule.number: an unrevoked rule is blocked now */                              \
    X(TIMELINE, "timeline") /* position.timeline: people have put the settled primary on it (R15) */         \
    X(RELEASED, "released")                                                                                  \
    X(FORGET, "forget")
#define X(name, text) ENTRY_##name,
enum entry_kind { ENTRY_KIND_MAP(X) ENTRY_KIND_NR };
#undef X

struct entry {
    enum entry_kind kind;
    char cluster[NAME_SIZE];
    uint64_t id;      /* Of the proposal: term and command. */
    uint64_t version; /* Of the record it was decided on. */
    uint32_t row;     /* The decision that made it. */
    int64_t time_ms;  /* Wall clock, set by the daemon. */
    uint32_t epoch;
    uint32_t node;
    bool flag;
    enum duty duty;
    struct position position;
    uint32_t parent; /* Timeline. */
    uint64_t system_identifier;
    uint64_t duration_ms;
    struct rule rule;
    char text[TEXT_SIZE];
    char operator_name[OPERATOR_SIZE];
    unsigned n_frozen;
    struct frozen frozen[NODES_MAX];
    unsigned n_hooks;
    struct hook_result hooks[8];
    struct recovery recovery; /* ENTRY_BEGIN */
    struct spec spec;         /* ENTRY_SPEC */
};

/* From BEGUN until CLOSED. */
static inline bool record_is_recovering(const struct record *record)
{
    return record->recovery.step != STEP_NONE && record->recovery.step != STEP_CLOSED;
}

/* From BEGUN until COMMITTED: nobody is the primary yet. */
static inline bool record_is_unsettled(const struct record *record)
{
    return record_is_recovering(record) && record->recovery.step < STEP_COMMITTED;
}

/* An operator names it to be the primary whatever it holds, though it is in quarantine (R14). */
static inline bool record_is_forced(const struct record *record, uint32_t node)
{
    return record_is_unsettled(record) && record->recovery.accept_loss && record->recovery.wanted == node &&
           record->nodes[node].duty == DUTY_RECLONE;
}

/* What the acting primary is told to enforce; NULL before the adoption. */
static inline const struct rule *record_newest_rule(const struct record *record)
{
    return record->n_rules == 0 ? NULL : &record->rules[record->n_rules - 1];
}

/* record.c */
void format1_record_init(struct record *record);
bool format1_record_apply(struct record *record, const struct entry *entry);

/* notices.c */
void format1_notices_add(struct record *record, const struct entry *entry, uint32_t acks);

/* rule.c */
unsigned format1_nodeset_count(nodeset set);
nodeset format1_rule_members(const struct rule *rule);
bool format1_rule_is_blocked(const struct rule *rule, nodeset frozen);
void format1_rule_mix(struct rule *past, const struct rule *next);

/* timelines.c */
bool format1_record_is_its_own(const struct record *record, uint32_t node, uint32_t timeline);
bool format1_record_was_given_anew(const struct record *record, uint32_t node, uint32_t timeline);
uint64_t format1_record_first_rule(const struct record *record, uint32_t timeline);
bool format1_record_was_given_since(const struct record *record, uint32_t timeline, uint32_t epoch);
bool format1_record_contains(const struct record *record, uint32_t timeline, struct position position);
uint64_t format1_find_last_void(const struct record *record);

/* schema.c */
extern const char *const format1_recovery_kind_names[];
extern const char *const format1_duty_names[];

#endif
