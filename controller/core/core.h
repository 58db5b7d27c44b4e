/* The decision core: what each controller knows and decides about one cluster.
 *
 * core_step() takes one event and returns the commands that follow from it. It is pure: no clock, randomness,
 * allocation or I/O; the daemon, the simulator and the replayer link this same object. Only a leader
 * commands. All the core keeps besides the replicated record is volatile: what controllers see of the nodes,
 * and which commands are under way. A new leader starts from the record and finds out the rest by asking for
 * it again, so every command is idempotent. */
#ifndef CORE_CORE_H
#define CORE_CORE_H

#include "base/problem.h"
#include "cluster/downtime.h"
#include "controller/core/record.h"

enum {
    COMMANDS_MAX = 64,
    REPLIES_MAX = 2,       /* In one step: to the request that has come, and to the one that was waiting. */
    FAILURES_KEPT_MAX = 8, /* Of more failing tasks than these, only the texts are kept. */
};

#define COMMAND_KIND_MAP(X)                                                                                  \
    X(NONE, "none")                                                                                          \
    X(PROPOSE, "propose") /* Put commands_entry() into the log. One at a time. */                            \
    X(FREEZE, "freeze")   /* node: detach it, provably, and read its position (R3, R4). */                   \
    X(FENCE, "fence")     /* node: by SQL, so that no client commits or connects (R11); `fence` hooks. */    \
    X(HALT, "halt")       /* node: stop the writes of a planned move, by `demote` hook or by SQL. */         \
    X(LIFT, "lift")       /* node: undo FENCE and HALT; starts the server where it was stopped. */           \
    X(INSTALL, "install") /* node: write rule and stamp, reload, see it in force (R2 step 2, R13). */        \
    X(PROMOTE, "promote") /* node: end its walsenders, promote, learn timeline and switch point. */          \
    X(FOLLOW, "follow")   /* node: verify it and point it at upstream under its name of this epoch (R9). */  \
    X(PROVE, "prove")     /* node: a marker, flushed by rule.acks of the rule's standbys (R7). */            \
    X(REJOIN, "rejoin")   /* node: CHECKPOINT upstream, then the `rejoin` or `reclone` hook. */              \
    X(HOOKS, "hooks")     /* hook: run what is configured for this event and not done yet in this epoch. */  \
    X(CHECKPOINT, "checkpoint") /* node: so that a clean stop, or a rewind from it, is short. */             \
    X(FORWARD, "forward")       /* node: stream from a standby up to position, then FREEZE again (R5). */    \
    X(RELEASE, "release")       /* node: let it go, with plain names, lists and settings. */                 \
    X(SURVEY, "survey")   /* A first specification: look at every node, then answer with an ADOPT entry. */  \
    X(CASCADE, "cascade") /* node: move it from the primary to the standby upstream, through a slot (R9). */ \
    X(REPLY, "reply")     /* To an operator's request: code, text. */                                        \
    X(TRANSFER, "transfer") /* controller: make that one the leader. Like a reply it has no EVENT_DONE. */
#define X(name, text) COMMAND_##name,
enum command_kind { COMMAND_KIND_MAP(X) COMMAND_KIND_NR };
#undef X

struct command {
    enum command_kind kind;
    uint64_t id;    /* Comes back in EVENT_DONE; a request's own id for COMMAND_REPLY. */
    uint32_t row;   /* The decision behind it. */
    uint32_t epoch; /* A node that has seen a higher one refuses (R8). */
    uint64_t rule_number;
    uint32_t node;
    uint32_t upstream;        /* FOLLOW, REJOIN, CASCADE */
    uint32_t controller;      /* TRANSFER: Raft id */
    struct position position; /* FORWARD: the goal. */
    struct rule rule;         /* INSTALL, PROVE, RELEASE */
    enum hook_event hook;
    bool was_empty; /* INSTALL: the list before was empty, so a CHECKPOINT must prove the change (R2). */
    /* CHECKPOINT: the cluster can do without this node while it runs crash recovery. FREEZE: it need not end its replay. */
    bool may_skip;
    uint64_t deadline_ms;       /* How long it may take. */
    int code;                   /* REPLY: enum error_code */
    char text[TEXT_SIZE];       /* REPLY; HOOKS: what happened last, in a sentence. */
    char skip_hooks[TEXT_SIZE]; /* Of the switchover that this command serves; comma-separated. */
};

/* An entry that is appended together with the one before it, reduced to the members that its kinds use. */
struct further_entry {
    enum entry_kind kind;
    uint32_t row;
    uint32_t node;
    bool flag;
    struct position position;
    struct rule rule;
    char text[TEXT_SIZE];
};

enum { FURTHER_ENTRIES_MAX = NODES_MAX + 1 }; /* The other freezes, the revocation and the choice. */

struct commands {
    unsigned n;
    struct command list[COMMANDS_MAX];
    struct entry entry; /* Of the COMMAND_PROPOSE in the list, if there is one. */
    unsigned n_further; /* Entries that follow it in the same proposal (batch.c). */
    struct further_entry further[FURTHER_ENTRIES_MAX];
    struct kept_problem replies[REPLIES_MAX]; /* Of the COMMAND_REPLYs in the list, in their order. */
};

/* An entry of the COMMAND_PROPOSE in @commands; @index goes from 0 to n_further. The command ends with the last. */
void commands_entry(const struct commands *commands, unsigned index, struct entry *ret_entry);

/* The parts of the text of @reply, which is in the list of @commands. After ERR_OK the message is all of that text, and
 * there is a code only if it ends in a warning, which is then the detail. */
struct problem commands_answer(const struct commands *commands, const struct command *reply);

#define REQUEST_KIND_MAP(X)                                                                                  \
    X(NONE, "none")                                                                                          \
    X(APPLY, "apply")           /* spec */                                                                   \
    X(FORGET, "forget")         /* flag: --release */                                                        \
    X(SWITCHOVER, "switchover") /* node (or empty), duration_ms: deadline, 0: as specified; flag: dry run */ \
    X(FAILOVER, "failover")     /* node (or empty); flag: accept data loss */                                \
    X(PAUSE, "pause")           /* text, duration_ms */                                                      \
    X(RESUME, "resume")                                                                                      \
    X(REJOIN, "rejoin")                   /* node */                                                         \
    X(RECLONE, "reclone")                 /* node */                                                         \
    X(FENCE, "fence")                     /* node */                                                         \
    X(UNFENCE, "unfence")                 /* node */                                                         \
    X(DRAIN, "drain")                     /* node; flag: false takes it back */                              \
    X(RETRY_HOOK, "retry-hook")           /* text: name; event, or HOOK_NONE: what failed last */            \
    X(RESTART_PRIMARY, "restart-primary") /* duration_ms: how long it may take to start */                   \
    X(RESTART_STEP, "restart-step")       /* restart: replaces the one with that version; text: a notice */  \
    X(SCHEDULE, "schedule")               /* schedule: a new one, its failure, or none to cancel it */       \
    /* Reconcilers take these, and the core refuses them. */                                                 \
    X(RESTART, "restart") /* node, pending_only, cancels; flag: dry run; text: the confirmed plan */         \
    X(ACKNOWLEDGE_GAP, "acknowledge-gap")                                                                    \
    X(STOP, "stop") /* the whole cluster */                                                                  \
    X(START, "start")
#define X(name, text) REQUEST_##name,
enum request_kind { REQUEST_KIND_MAP(X) REQUEST_KIND_NR };
#undef X

struct request {
    uint64_t id; /* Chosen by the daemon; unique while the request is open. */
    enum request_kind kind;
    char cluster[NAME_SIZE];
    char node[NAME_SIZE];
    char operator_name[OPERATOR_SIZE];
    char text[TEXT_SIZE];
    uint64_t duration_ms;
    bool flag;
    enum hook_event event;
    uint32_t committed_epoch; /* For a failover: of the primary to be replaced; 0: whichever there is. */
    uint64_t kept_lsn;        /* For a forced one: the price that was agreed to, as in a recovery; 0: any. */
    char skip_hooks[TEXT_SIZE]; /* For a switchover, as in a recovery. */
    struct spec spec;
    bool pending_only;
    bool cancels;
    bool is_unattended; /* For a switchover or failover, as in a recovery. Format 3. */
    /* For a forced failover: @node holds a restored backup with this system identifier (R17). Format 4. */
    uint64_t restored_identifier;
    bool upgrades; /* As in a recovery. Format 5. */
    struct restart restart;
    struct scheduled_switchover schedule; /* For a switchover: the one that is due; at_ms 0: none. */
};

#define EVENT_KIND_MAP(X)                                                                                    \
    X(NONE, "none")                                                                                          \
    X(TICK, "tick")             /* time_ms; every TICK_MS, or 4 at rest */                                   \
    X(APPLIED, "applied")       /* entry: committed, on every controller. */                                 \
    X(CONVERTED, "converted")   /* record: replaces that of a core which does not lead */                    \
    X(ROLE, "role")             /* leads, term; controller: this one */                                      \
    X(MEMBERS, "members")       /* controllers[], format: the Raft group as it is now */                     \
    X(CONFIGURED, "configured") /* fence_required, hook_time_ms: of this controller's own configuration */   \
    X(OBSERVED, "observed")     /* controller, late_ms, observation */                                       \
    X(DONE, "done") /* id, code, result: the command with this id ended. Unknown outcomes are failures. */   \
    X(REQUEST, "request")     /* request; answered by one COMMAND_REPLY, perhaps after a commit. */          \
    X(STOPPING, "stopping")   /* nodes: all that their hosts are about to stop; void after the next ROLE */  \
    X(REPLAYING, "replaying") /* nodes: all whose start has made progress lately; void likewise */           \
    X(LOCKED_OUT, "locked_out") /* nodes: all whose replication password is wrong; void likewise */          \
    X(FITNESS, "fitness")       /* nodes, fitness: holds for each of them until the next such event */
#define X(name, text) EVENT_##name,
enum event_kind { EVENT_KIND_MAP(X) EVENT_KIND_NR };
#undef X

/* What a first look at a running cluster found (R15). */
struct survey {
    uint32_t node; /* The primary's slot. */
    uint64_t system_identifier;
    uint32_t epoch;       /* Highest in any stamp of this group; 0: none. */
    uint64_t rule_number; /* Likewise. */
    uint64_t
        first_rule_number; /* The lowest with which the primary, or a standby in its epoch, got its place; 0: none. */
};

/* What a node's configuration shows of an earlier adoption. */
struct survey_node {
    struct stamp stamp;        /* Empty if it has none, and in a free slot. */
    char application_name[64]; /* In its primary_conninfo. */
};

/* Fills in the numbers of @survey, whose node is set. Returns the standbys that bar the adoption: their stamps are from before
 * the primary's time, so they may be restored backups of an abandoned timeline. */
nodeset survey_judge(const struct record *record, const struct survey_node nodes[NODES_MAX],
                     struct survey *survey);

/* May a release change a node with this stamp? It would hide a restored backup from the next adoption. */
bool release_trusts_stamp(const struct record *record, const struct stamp *stamp);

/* What a finished command tells besides its code. That is ERR_DAMAGED where FOLLOW finds that the primary has lost WAL (R4). */
struct result {
    struct position
        position;    /* FREEZE: the node's. PROMOTE: new timeline, switch point. PROVE: the marker. */
    uint32_t parent; /* PROMOTE: the timeline it left. */
    unsigned n_frozen;
    struct frozen frozen[NODES_MAX]; /* PROVE: what each standby has flushed. */
    bool diverged;                   /* FOLLOW: it needs a rewind; with ERR_REFUSED. */
    bool needs_clone;                /* And no rewind would do. */
    unsigned n_hooks;
    struct hook_result hooks[HOOKS_MAX + FRONTENDS_MAX]; /* HOOKS, REJOIN, FENCE, HALT, LIFT */
    struct survey survey;                                /* SURVEY */
    char text[TEXT_SIZE];                                /* Why it failed. */
    struct kept_problem problem;                         /* The parts of that text, if it has a code. */
    uint64_t unwritten_bytes; /* After may_skip: about so much was left to write, or to replay. */
};

/* The reason code of a @result that has failed. */
const char *result_code(const struct result *result);

enum { FREEZE_QUICK_MS = 3000 };

/* Does a standby's host give the data what it needs (controller/reconcilers/hosts)? */
struct host_fitness {
    bool is_pending;       /* It has not been compared since it was down or its server started. */
    bool is_wrong;         /* @fault means wrong answers, which are worse than errors. */
    char fault[TEXT_SIZE]; /* With the node's name. Empty: it has none, or no other node is better off. */
};

/* How well a standby could take part in a recovery (controller/fitness). It guides choices, and no proof rests on it.
 * All zero: nothing is known against the standby. */
struct fitness {
    bool is_impaired;         /* Commits should not depend on it. Outlasts the obstacle, so that the set does not flap. */
    bool cannot_freeze;       /* A freeze would fail, or not end. */
    bool cannot_lead;         /* It would not work as a primary. */
    bool is_replaying;        /* It has a backlog, and nothing holds its replay up. */
    uint64_t replay_ms;       /* How long it would need to replay all its WAL. */
    char obstacle[TEXT_SIZE]; /* What is in the way of a freeze now: "its replay is paused". */
    struct host_fitness host;
};

struct event {
    enum event_kind kind;
    int64_t time_ms; /* Wall clock. */
    uint64_t id;
    int code; /* enum error_code */
    bool leads;
    uint64_t term;
    bool fence_required;                  /* A `fence` hook with `required: true` is configured. */
    uint64_t hook_time_ms[HOOK_EVENT_NR]; /* The longest that its hooks may take, with pauses; 0: none. */
    uint32_t controller;                  /* Raft id */
    uint64_t late_ms;                     /* An observation was under way from there for so long at most. */
    unsigned n_controllers;
    uint32_t controllers[CONTROLLERS_MAX];
    uint32_t format;           /* The lowest format version that all of them support; 0 counts as 1. */
    nodeset nodes;
    const struct entry *entry; /* Borrowed for the call, like the rest. */
    const struct observation *observation;
    const struct result *result;
    const struct request *request;
    const struct record *record;
    const struct fitness *fitness;
};

enum { TICK_MS = 50 };

enum task_state { TASK_IDLE, TASK_RUNNING, TASK_FAILED, TASK_DONE };

/* The last command of a kind for a node, and how it went. */
struct task {
    enum task_state state;
    uint64_t id;
    uint64_t key; /* What it was about (epoch, rule number): another key is another task. */
    uint64_t started_ms;
    uint64_t ended_ms;
    uint32_t failures; /* In a row, for the back-off. */
    int code;
    /* Of its result, until it is in the record: */
    struct position position;
    uint32_t parent;
    uint64_t unwritten_bytes;
    bool diverged, needs_clone;
    uint8_t failure_slot; /* In core->failures, from 1; 0: none. */
    char text[TEXT_SIZE]; /* Last: task_reset() only ends it. */
};

/* The parts of a task's text. Few tasks fail at a time, so they share these. */
struct task_failure {
    uint64_t task; /* Its number: see task.c. */
    struct kept_problem problem;
};

/* Why nothing is done, or what is waited for. */
struct reason {
    size_t lead_length; /* Of the "failover is blocked: " with which the message begins; 0: it does not. */
    bool blocks_switchover;
    struct kept_problem problem; /* With the code and the subject of the cause. */
};

/* What a controller said last of a node. */
struct opinion {
    uint64_t at_ms; /* Arrival; 0: nothing yet, and the rest says nothing. */
    enum verdict verdict;
    uint64_t starting_ms; /* As in an observation. */
    uint64_t closed_since_ms; /* Since then its host has answered that no server listens; 0: it does not. */
    enum obstacle_kind obstacle; /* These three as in an observation. */
    uint64_t obstacle_ms;
    bool is_failing;
    bool has_answered;    /* To that controller, at any time since it started. */
    bool is_delayed;      /* recovery_min_apply_delay is set. */
    bool lacks_data;
    char reason_code[sizeof((struct observation *)0)->reason_code];
    char message[TEXT_SIZE];
};

/* The newest answer of a node that any controller had. */
struct seen {
    uint64_t at_ms;   /* Arrival; 0: none yet, and the rest says nothing. */
    uint64_t late_ms; /* As in the event. */
    /* What it held half a second or more before, which others may be compared with. */
    uint64_t held_ms, held_since_ms; /* That was at the latest then, and at the earliest. */
    struct position held;
    struct observation observation;
};

/* Whether a standby is over one limit for readers. */
struct lag {
    bool is_judged; /* false: the rest says nothing. */
    bool is_late;
    uint64_t turning_since_ms; /* Since then it has been on the other side; 0: it is not. */
};

/* Whether commits succeed, as of the last event (outcome.c). */
struct commit_outcome {
    uint64_t noted_ms;
    bool could_commit;       /* The primary had the standbys for a commit. */
    bool is_lonely;          /* It had none, and they could have done without it. */
    uint64_t stuck_since_ms; /* When it was seen to lose them, less what @stuck had left; 0: it was not. */
    struct downtime stuck, lonely;
    uint64_t
        inherited_ms; /* @stuck_since_ms when this leader began a failover for that, until commits resume. */
    uint64_t served_ms;     /* The last answer of a primary that could commit; 0: none was seen. */
    uint64_t obstructed_ms; /* When a primary that is not down last had an obstacle of its own. */
    nodeset doubted;        /* A controller reports an obstacle there, */
    nodeset obstructed;     /* a majority does, */
    nodeset failing;        /* and a majority reports a lasting failure. */
    uint64_t failed_ms[NODES_MAX]; /* When each was last in @failing; 0: never. */
};

struct core {
    char cluster[NAME_SIZE];
    bool leads;
    uint64_t term;
    uint32_t self; /* Raft id; known while it leads. */
    unsigned n_controllers;
    uint32_t controllers[CONTROLLERS_MAX];
    uint32_t format;        /* As in EVENT_MEMBERS: no entry may use a field of a later format. */
    uint64_t role_since_ms; /* For so long it has had its role, among these controllers. */
    /* When each of them sent its newest observation, at the earliest. A leader sends none, so it had no command under way then. */
    uint64_t reported_ms[CONTROLLERS_MAX];
    uint64_t now_ms;
    int64_t wall_ms; /* To compare with the record's; nothing else may rest on it. */
    uint64_t last_tick_ms;
    uint64_t awake_since_ms; /* Its start or last stall, after which it only watches for a while (R12). */
    uint64_t next_id;
    uint64_t proposal_id;     /* 0: none under way. */
    bool is_on_trial;         /* Within a step: the record holds entries that are not committed (batch.c). */
    bool wants_command;       /* A row has asked for a command on such a record. */
    uint64_t accepted_id;     /* Of the last entry that changed the record. */
    uint64_t counted_version; /* Of the record for which the next two hold. */
    uint32_t n_slots; /* No slot from here on has a node: most clusters have far fewer than there could be. */
    nodeset cascading;  /* The nodes that are specified with replicate_from. */
    unsigned n_results; /* Hook results on their way into the ledger. */
    struct hook_result results[HOOKS_MAX + FRONTENDS_MAX];
    struct survey survey; /* Of the last look at a cluster that is not adopted. */
    unsigned n_proven;    /* What the standbys had flushed when the newest rule was proven. */
    struct frozen proven[NODES_MAX];
    bool fence_required; /* As in EVENT_CONFIGURED: a recovery waits for the `fence` hooks. */
    uint64_t hook_time_ms[HOOK_EVENT_NR]; /* Likewise. */
    uint64_t news;                        /* Counts what is worth a person's time; 0: nothing yet. */
    char news_text[TEXT_SIZE];            /* The last of it, in a sentence. */
    uint32_t row;                         /* Of the decision being taken. */
    uint64_t step_since_ms;               /* The recovery's present step, as this controller has seen it. */
    uint64_t epoch_since_ms;              /* Likewise its epoch. */
    uint64_t rules_since_ms;              /* Likewise the newest rule in force. */
    uint64_t shortage_since_ms;           /* Too few standbys for the policy; 0: enough. */
    bool shortage_is_final;               /* Its wait is over, however recently the leader noticed it. */
    uint64_t site_shortage_since_ms;      /* Too few in other sites, where local ones may stand in; 0: no. */
    struct commit_outcome outcome;
    uint64_t outdone_since_ms;            /* Another controller reaches more nodes; 0: none does. */
    uint64_t pause_since_ms;
    nodeset attached;           /* Who streamed from the acting primary when it last answered, */
    nodeset cascaded;           /* and which of those through another standby. */
    nodeset keeping_up;         /* Who had flushed all WAL then, or more than in the answer before. */
    nodeset unheard;            /* Who had missed a reply then. */
    nodeset streaming;          /* Who streams, as far as that is known at this moment. */
    nodeset serving;            /* Those, and the ones that keep their readers between two upstreams. */
    nodeset stopping;           /* As in EVENT_STOPPING. */
    nodeset replaying;          /* As in EVENT_REPLAYING. */
    nodeset locked_out;         /* As in EVENT_LOCKED_OUT. */
    uint64_t primary_missed_ms; /* When there last was no settled primary that answered. */
    uint32_t address_changes;   /* Specifications that gave a node another host, port or site. */
    struct lag byte_lags[NODES_MAX], time_lags[NODES_MAX];
    uint64_t gone_since_ms[NODES_MAX]; /* Not streaming from the acting primary; 0: it is. */
    uint64_t flushed_lsn[NODES_MAX];   /* As the acting primary last showed it. */
    uint64_t replies[NODES_MAX];       /* Of its walsenders there: the sum of sender.replied_ms; 0: unknown. */
    uint64_t replied_ms[NODES_MAX];    /* When that answer was last seen to show a sign of life. */
    uint64_t reached_ms[NODES_MAX];    /* Its last answer to a controller that called it up. */
    uint64_t appeared_ms[NODES_MAX];   /* The first such answer that this core learned of; 0: none. */
    uint64_t hung_since_ms[NODES_MAX]; /* A majority calls it hung; 0: it does not. */
    struct request waiting;            /* Being worked on; id 0: none. */
    uint64_t waiting_entry_id;         /* Its entry, once proposed. */
    uint64_t release_entry_id;         /* The entry that goes before a release, once proposed. */
    char reason[TEXT_SIZE];            /* last_reason as one text, for people only. */
    struct reason last_reason;         /* See core_reason(). */
    struct reason next_reason;         /* The same, while the rows are gone through. */
    uint32_t reason_row;
    uint32_t waiting_row; /* Of a reason that has stood since then; 0: none. */
    uint64_t waiting_since_ms;
    bool waiting_is_told;
    unsigned next_failure; /* The slot in failures[] to use next. */
    /* Last, for they are large, and most of it is never cleared: what is no observation yet, or a task's text. */
    struct record record;
    struct task tasks[COMMAND_KIND_NR][NODES_MAX + 1]; /* Per node; the last column: about no node. */
    struct task hooks[HOOK_EVENT_NR];
    struct task_failure failures[FAILURES_KEPT_MAX];
    struct opinion opinions[CONTROLLERS_MAX][NODES_MAX]; /* Indexed like controllers[]. */
    struct seen seen[NODES_MAX];
    struct fitness fitness[NODES_MAX];
};

/* A cluster that is not specified yet. */
void core_init(struct core *core, const char *cluster);

/* One event, its consequences. @ret_commands is written from its start. */
void core_step(struct core *core, const struct event *event, uint64_t now_ms, struct commands *ret_commands);

/* Words for people, the log and JSON; each list is terminated by NULL. */
extern const char *const command_names[];
extern const char *const request_names[];
extern const char *const event_names[];
extern const char *const step_names[];
extern const char *const recovery_kind_names[];
extern const char *const duty_names[];
extern const char *const entry_names[];

/* How a rule and a stamp are written on a node (R2, R9). Also used to compare with what a node shows. */
char *rule_format(const struct record *record, const struct rule *rule, char *ret_text, size_t size);
char *stamp_format(const char *group, const struct record *record, uint32_t node, uint32_t epoch,
                   uint64_t rule_number, char *ret_text, size_t size);

/* "pg2_e7"; "pg2" for epoch 0, which is none. */
char *standby_name_format(const struct record *record, uint32_t node, uint32_t epoch, char *ret_text,
                          size_t size);
bool standby_name_matches(const struct record *record, uint32_t node, uint32_t epoch, const char *name);

/* "pg4_e7_cascade": its name while it streams from another standby. No rule lists such a name. */
char *cascade_name_format(const struct record *record, uint32_t node, uint32_t epoch, char *ret_text,
                          size_t size);

/* --- What status, explain and metrics show; pure like the rest. */

struct node_status {
    enum verdict verdict;      /* Of the majority. */
    const struct seen *latest; /* The newest answer any controller had; NULL: none. */
    bool streaming;    /* From the acting primary, or from its replicate_from, under its present name. */
    uint32_t upstream; /* Which of the two; NO_NODE: it does not stream. */
    bool late;         /* Over a limit in `reads`, after the hysteresis. */
    bool readable;     /* So near that clients may read from it. */
    bool synchronous;  /* In the newest rule. */
};
void core_node_status(const struct core *core, uint32_t node, struct node_status *ret_status);

/* Could the primary fail now without loss, if the standbys in @unusable took no part? @ret_why says why not. Otherwise it
 * has no code, and its message says which failures beside the primary's would prevent it. */
bool core_failover_readiness(const struct core *core, nodeset unusable, struct kept_problem *ret_why);
/* The same with all standbys, and as one text. */
bool core_failover_ready(const struct core *core, char *ret_why, size_t size);

/* Why the leader does nothing, or what it waits for; all parts are "" if there is no such reason. The problems that this
 * and the next two return borrow from @core. */
struct problem core_reason(const struct core *core);

/* The same, except for REASON_FAILOVER_BLOCKED and REASON_SWITCHOVER_BLOCKED: there it is what blocks, with its own code
 * and subject. */
struct problem core_obstacle(const struct core *core);

/* Why @task, one of core->tasks or core->hooks, failed last. All parts are "" if it has not. */
struct problem core_task_failure(const struct core *core, const struct task *task);

/* Does core->reason say what the leader waits for, rather than describe a lasting state such as a standby that is down? */
bool core_is_waiting(const struct core *core);

/* The standby that a plain switchover would promote, apart from @excluded; NO_NODE: none. */
uint32_t core_switchover_candidate(const struct core *core, nodeset excluded);

/* A delayed standby that no commit waits for and that is no candidate. Recoveries leave it alone, so it keeps its delay. It may
 * not stream from a new primary until it has replayed the WAL that it already holds. */
bool core_keeps_delay(const struct core *core, uint32_t node);

/* What a forced failover to @wanted would lose now (R14); NO_NODE: to the best standby. Returns how far the primary's
 * log would be kept; 0: nobody can tell. */
uint64_t core_loss_bound(const struct core *core, uint32_t wanted, char *ret_text, size_t size);

#endif
