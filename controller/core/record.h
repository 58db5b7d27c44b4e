/* The replicated record of one cluster, and the entries that change it.
 *
 * Every controller holds the same record: it is the sum of the committed entries. record_apply() is pure and
 * total. An entry was decided on one version of the record and is passed over on any other, so an entry of a
 * deposed leader that commits late cannot act on a state its author never saw. Rules R1–R17:
 * docs/internals/protocol.md. */
#ifndef CORE_RECORD_H
#define CORE_RECORD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/position.h"
#include "cluster/hook_event.h"
#include "cluster/observation.h"
#include "cluster/spec.h"
#include "cluster/timeline.h"
#include "controller/core/maintenance.h"
#include "controller/core/rule.h"

enum {
    CONTROLLERS_MAX = 7,       /* Five, and up to two that are being exchanged. */
    RULES_MAX = NODES_MAX + 2, /* The settled one, one of the past for each primary, and the newest. */
    TIMELINES_MAX = 32,
    FIRST_RULES_MAX = TIMELINES_MAX + 1,
    HISTORY_MAX = 16,
    LEDGER_MAX =
        6 * FRONTENDS_MAX, /* A switchover checks each frontend twice, and runs its hook four times. */
    LEDGER_MAX_FORMAT_2 = 48,
    NOTICES_MAX = 64,
    WITNESS_TEXT_SIZE = 96,
    HOOKS_MAX = 16, /* Configured on one controller. */
    HOOK_OUTPUT_SIZE = 256,
    HOOK_NAME_SIZE = 2 * NAME_SIZE, /* "pgbouncer@c1" */
};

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

/* Why a failover that keeps the promise may still have lost commits that a client saw succeed. */
#define DOUBT_MAP(X)                                                                                         \
    X(NONE, "none")                                                                                          \
    X(CANCELS, "cancelled_waits")   /* Some sessions of the old primary lacked the library. */               \
    X(RESTORED, "restored_primary") /* It had lost WAL, and its standbys were not kept out (R18). */
#define X(name, text) DOUBT_##name,
enum doubt { DOUBT_MAP(X) };
#undef X
extern const char *const doubt_names[];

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
    struct position frozen; /* Its position then; timeline 0: unknown (R10). */
    struct position floor;  /* What it has been proven to hold: less means that it was restored (R4). */
    uint32_t chosen_epoch;  /* The last one in which it was the candidate. */
    uint32_t promoted_epoch; /* A promotion was issued in this epoch and not committed since; 0: none. */
    bool may_discard;        /* An operator has asked for its duty, so it is not held. */
    uint32_t restored_epoch; /* Of the restore that its data predates, which is kept (R17); 0: none. */
    bool
        is_kept; /* It was drained at an upgrade, and is not repaired while it stays so: it has the old release. */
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
    bool rolled_back;  /* A switchover that is on its way back to the old primary, or has settled there. */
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
    uint64_t deadline_ms;       /* Of a switchover, as the operator asked for; 0: as specified. */
    char skip_hooks[TEXT_SIZE]; /* Hooks and frontends that this switchover leaves out, comma-separated. */
    /* A switchover that rolls back on purpose once the primary is halted. Cleared if it fails before that. */
    bool restarts;
    bool is_asynchronous;  /* Commits waited for no standby, and the primary was not halted first (R13). */
    bool is_unattended;    /* A reconciler has asked for it, and @operator_name is no person. */
    bool skips_checkpoint; /* The old primary is halted without one, and then needs crash recovery. */
    uint64_t
        down_ms; /* A failover: so long before it began, the old primary was last seen able to commit. 0: unknown. */
    bool restores; /* It leads to a restored backup (R17). Cleared if an operator forces old data. */
    bool upgrades; /* That backup is the primary itself, in a new major release, so nothing is lost. */
    enum doubt doubt;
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

/* Takes out how rewinds and clones of @node have ended: that says nothing about a duty which it gets afterwards (R11). */
void hook_results_drop_repairs(struct hook_result *results, unsigned *n_results, const char *node);

/* Something that people should hear of. */
struct notice {
    uint64_t version; /* Of the record since. */
    int64_t time_ms;  /* Wall clock */
    char text[TEXT_SIZE];
};

struct record {
    uint64_t version;  /* Entries that took effect. */
    uint64_t batch_id; /* Of the last one, if it was part of a batch; else 0. */
    struct settings settings;
    struct node nodes[NODES_MAX];
    bool adopted;
    uint64_t system_identifier;
    uint32_t epoch;           /* Highest given out. */
    uint32_t committed_epoch; /* Of the last settled primary. */
    uint64_t rule_number;     /* Highest given out. */
    uint32_t primary;         /* Slot of the last committed primary. */
    uint32_t timeline; /* Which it was settled on, or adopted with (R15); 0: a choice has removed it. */
    unsigned n_rules;  /* In force: some server may be applying any of them (R2). The last is the newest. */
    struct rule rules[RULES_MAX];
    unsigned n_unrevoked; /* Left behind by a forced failover: they may still acknowledge (R14). */
    struct rule unrevoked[RULES_MAX];
    unsigned n_timelines;
    struct timeline timelines[TIMELINES_MAX]; /* The one history, oldest first (R10). */
    uint64_t chosen_rule_number; /* Of the last choice: no older stamp counts beyond these timelines. */
    struct position chosen_at;   /* The known position of that candidate. */
    bool
        needs_force; /* A forced choice has removed a timeline, and no forced promotion has followed (R14). */
    struct recovery recovery; /* The one in progress, or the last. */
    /* Wall clock: since then commits wait for fewer standbys than specified, or for local ones. 0: no. */
    int64_t short_since_ms;
    bool paused;
    char pause_reason[TEXT_SIZE];
    uint64_t pause_for_ms; /* 0: until `resume`. */
    char pause_operator[OPERATOR_SIZE];
    int64_t pause_time_ms; /* Wall clock: when the pause was set. 0: unknown, the snapshot is of format 1. */
    struct restart restart;
    struct scheduled_switchover schedule;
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
    X(ADOPT, "adopt") /* node, epoch, rule as enforced, position, system_identifier, first_rule_number */    \
    X(RULE, "rule")   /* rule: joins those in force (R2 step 1); flag: standbys are to leave their slots */  \
    X(PROVEN, "proven") /* rule.number; frozen[]: what each standby has flushed. COMMITTED in a recovery. */ \
    X(BEGIN, "begin") /* recovery: kind, cause, wanted, operator, accept_loss, loss; duty: the primary's */  \
    X(AGAIN, "again") /* a new epoch of it; text; node: wanted; flag: roll-back; duty: the candidate's */    \
    X(FROZEN, "frozen")       /* node, position */                                                           \
    X(REVOKED, "revoked")     /* text: the arithmetic; flag: is_asynchronous */                              \
    X(CHOSEN, "chosen")       /* node, rule, position: known */                                              \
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
    X(FORGET, "forget")                                                                                      \
    X(RESTART, "restart")   /* restart; text: a notice */                                                    \
    X(SCHEDULE, "schedule") /* schedule, operator */
#define X(name, text) ENTRY_##name,
enum entry_kind { ENTRY_KIND_MAP(X) ENTRY_KIND_NR };
#undef X

struct entry {
    enum entry_kind kind;
    char cluster[NAME_SIZE];
    uint64_t id;      /* Of the proposal: term and command. */
    uint64_t version; /* Of the record it was decided on. */
    uint32_t part;    /* Its place in a batch, whose entries share their id, from 1; 0: it stands alone. */
    uint32_t row;     /* The decision that made it. */
    int64_t time_ms;  /* Wall clock, set by the daemon. */
    uint32_t epoch;
    uint32_t node;
    bool flag;
    enum duty duty;
    struct position position;
    uint32_t parent;            /* Timeline. */
    uint64_t system_identifier; /* Also with recovery.restores. */
    uint64_t duration_ms;
    uint64_t first_rule_number; /* Of the timeline that is adopted. */
    struct rule rule;
    char text[TEXT_SIZE];
    char operator_name[OPERATOR_SIZE];
    unsigned n_frozen;
    struct frozen frozen[NODES_MAX];
    unsigned n_hooks;
    struct hook_result hooks[8];
    struct recovery recovery; /* ENTRY_BEGIN */
    struct spec spec;         /* ENTRY_SPEC. In an ENTRY_BEGIN, settings.take_over makes it a takeover. */
    struct restart restart;
    struct scheduled_switchover schedule; /* Also in the ENTRY_BEGIN that carries it out. */
};

void record_init(struct record *record);

/* Returns false where the entry was passed over: made for another version, or not the next step. */
bool record_apply(struct record *record, const struct entry *entry);

/* Slot of a node by name, NO_NODE where there is none. */
uint32_t record_find(const struct record *record, const char *name);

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

/* Until the restored timeline is in the history, only that node can go on (R17). */
static inline bool record_is_restoring(const struct record *record)
{
    return record_is_unsettled(record) && record->recovery.restores && record->recovery.timeline == 0;
}

/* An operator names it to be the primary whatever it holds, though it is in quarantine (R14). */
static inline bool record_is_forced(const struct record *record, uint32_t node)
{
    return record_is_unsettled(record) && record->recovery.accept_loss && record->recovery.wanted == node &&
           record->nodes[node].duty == DUTY_RECLONE;
}

/* May the primary still have a stamp of @epoch from before the adoption? It keeps that until it is given a rule (R15). */
static inline bool record_is_taken_over(const struct record *record, uint32_t epoch)
{
    return record->recovery.id == 0 && epoch < record->committed_epoch;
}

/* What the acting primary is told to enforce; NULL before the adoption. */
static inline const struct rule *record_newest_rule(const struct record *record)
{
    return record->n_rules == 0 ? NULL : &record->rules[record->n_rules - 1];
}

/* How many of the rule's standbys have to hold all that is written before it takes the place of the others (R2).
 * Standbys that followed under a rule for one may have no slot yet, and would be counted twice when they come
 * back. So all of them have to be there, with their slots, before a rule for more takes the place of that
 * one. */
unsigned record_proof_size(const struct record *record, const struct rule *rule);

/* The node that does, or is to, take writes: the candidate
 * from CHOSEN on, the committed primary otherwise. */
static inline uint32_t record_acting_primary(const struct record *record)
{
    return record_is_recovering(record) && record->recovery.step >= STEP_CHOSEN ? record->recovery.candidate
                                                                                : record->primary;
}

/* Do standbys have to stream through slots, so that none of them counts twice (R9)? */
bool record_needs_slots(const struct record *record);

/* Is it specified with `sync: false` and `promote: never`, named by no rule that may be in force, and not wanted by an operator?
 * Then no recovery needs what it holds. */
bool record_is_bystander(const struct record *record, uint32_t node);

/* The standby that a rolling restart has taken out of service; NO_NODE: none. */
uint32_t record_restarting(const struct record *record);

/* The standbys that any rule in force names. They may hold the only copy of a commit beside the primary's. */
nodeset record_listed(const struct record *record);

/* Nodes frozen in an epoch later than @epoch, whose freeze counts against rules of @epoch. */
nodeset record_frozen_since(const struct record *record, uint32_t epoch);

/* --- timelines.c */

/* Known positions compare by timeline number, then by LSN, as Raft's terms and indexes do (R4). */
bool position_is_before(struct position a, struct position b);

/* NULL: the history has no timeline of that number. */
const struct timeline *record_timeline(const struct record *record, uint32_t number);

/* Does the history of @timeline contain @position? Rests on the switch points that were recorded. */
bool record_contains(const struct record *record, uint32_t timeline, struct position position);

/* Did @node begin that timeline, as the settled primary or a candidate of this recovery, and was it not frozen since? */
bool record_is_its_own(const struct record *record, uint32_t node, uint32_t timeline);

/* Does the history reach that number? Any higher one is free for the next promotion. */
bool record_knows(const struct record *record, uint32_t timeline);

/* The rule that a stamp needs on @timeline: its first rule. A number outside the history takes that of the next higher
 * timeline, or else the rule of the last choice. 0: any stamp will do. */
uint64_t record_first_rule(const struct record *record, uint32_t timeline);

/* Does a stamp with @rule_number show that its server is on the @timeline that is meant here, and not on another one of that
 * number (R10)? */
bool record_trusts_stamp(const struct record *record, uint64_t rule_number, uint32_t timeline);

/* The same for hooks, which have no record: ascending timeline numbers, each with the rule that a stamp needs from there up
 * to the next one. Returns how many: FIRST_RULES_MAX at most. */
unsigned record_list_first_rules(const struct record *record, struct timeline *ret_timelines);

/* -1, 0, 1 like strcmp(): which of two positions is further
 * along one history; 2 where neither contains the other. */
int record_compare(const struct record *record, struct position a, struct position b);

/* How far a log that ends at @position is that of the settled primary; 0: the record cannot tell. */
uint64_t record_shared_lsn(const struct record *record, struct position position);

/* Is @node, at @now, before what it once held (R4)? */
bool record_was_restored(const struct record *record, uint32_t node, struct position now);

#endif
