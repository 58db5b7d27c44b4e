/* One command under way. Shared by the files of this room only.
 *
 * What is done to a node reads as a *routine*: one function, a switch over its steps in the order they
 * happen. A step ends by naming what happens next, in exactly one of these ways, and returns:
 *
 *     action_ask()     a statement; the next step finds the answer in action->answer
 *     action_open()    a new session in action->look
 *     action_hooks()   hooks
 *     action_wait()    a pause, to look again
 *     action_call()    another routine, from its first step to its action_return()
 *     action_go()      at once
 *     action_return()  this routine has done its work; the command too, if it was the outermost
 *     action_fail()    so has the command, unless a caller said action_rescue()
 *
 * Any of them may find that the deadline has passed or a session is lost: the command then ends, with the
 * reason. All of a command's steps are idempotent, so whoever still wants it done gives it again. */
#ifndef EXECUTOR_ACTION_H
#define EXECUTOR_ACTION_H

#include <stdio.h>

#include "base/pg_session.h"
#include "base/resolve.h"
#include "controller/executor/executor.h"

enum {
    /* How often a node is asked whether it is so far. Most things take 5 to 50 ms. */
    POLL_MS = 5,
    SQL_SIZE = 8192,      /* The longest is what check.c asks; action_ask() sees that it fits. */
    CONNINFO_SIZE = 1024, /* Host, passfile and the like; an operator's own may be cut for people to read. */
};

/* Settings that we change, in postgresql.auto.conf. What an operator wants of them is safe in
 * postgresql.conf. */
#define NEEDED_SETTING_MAP(X)                                                                                \
    X(STAMP, "pgregent.stamp")                                                                               \
    X(PRIMARY_CONNINFO, "primary_conninfo")                                                                  \
    X(PRIMARY_SLOT_NAME, "primary_slot_name")                                                                \
    X(SYNCHRONOUS_STANDBY_NAMES, "synchronous_standby_names")                                                \
    X(WAL_RECEIVER_TIMEOUT, "wal_receiver_timeout")                                                          \
    X(WAL_RECEIVER_STATUS_INTERVAL, "wal_receiver_status_interval")                                          \
    X(WAL_RETRIEVE_RETRY_INTERVAL, "wal_retrieve_retry_interval")                                            \
    X(RECOVERY_MIN_APPLY_DELAY, "recovery_min_apply_delay")                                                  \
    X(MAX_STANDBY_STREAMING_DELAY, "max_standby_streaming_delay")                                            \
    X(DEFAULT_TRANSACTION_READ_ONLY, "default_transaction_read_only")
/* Each of these lets who may set it run code as the server, so we do without where the operator wants it so.
 */
#define SETTING_MAP(X)                                                                                       \
    NEEDED_SETTING_MAP(X)                                                                                    \
    X(RESTORE_COMMAND, "restore_command")                                                                    \
    X(SESSION_PRELOAD_LIBRARIES, "session_preload_libraries")
#define X(name, text) SETTING_##name,
enum setting { SETTING_MAP(X) SETTING_NR };
#undef X
extern const char *const setting_names[];

/* See conninfo_park(). */
enum parking { PARK_DETACHED, PARK_ASKING };

struct setting_value {
    bool is_set;                /* Somewhere in the files. */
    bool is_ours;               /* In postgresql.auto.conf. */
    bool is_wanted;             /* By the routine; written by run_configure(). */
    char value[CONNINFO_SIZE];  /* What the files say. */
    char wanted[CONNINFO_SIZE]; /* Valid when @is_wanted and not @is_reset. */
    bool is_reset;              /* Wanted: what postgresql.conf says. */
};

/* The claimed session to a node (R8). One command at a time uses it. */
struct server {
    struct server *next;
    char cluster[NAME_SIZE];
    char name[NAME_SIZE];
    char host[HOST_SIZE];
    uint32_t port;
    struct pg_session *session; /* On the way there until @is_claimed. */
    bool is_claimed;
    uint64_t attended_ms; /* uv_now() of the last executor_attend() that did something there. */
    /* Where nodes.replication_host leads, as far as this controller can tell; see impostor.c. */
    struct addresses replicates_from;
    struct resolve resolve;
    bool is_resolving;
};

/* What delayed.c has found out about its standby. */
struct delayed {
    bool is_attached;   /* It streams from its upstream. */
    bool is_idle;       /* It has replayed all that it holds. */
    bool is_loaded;     /* The primary_conninfo in its files is in force. */
    bool needs_archive; /* Its upstream has removed the WAL that it needs next. */
    char why[128];      /* How it diverged. */
};

struct action;
typedef void (*routine)(struct action *action, int step);

struct frame {
    routine run;
    int step;
    int rescue; /* Step to go on with after a failure further in; 0: none. */
};

struct action {
    struct action *next; /* In order of arrival. */
    struct executor *executor;
    struct command command;
    struct record record;         /* As it was when the command was given. */
    const struct node_spec *spec; /* The node it is about; NULL: none. */
    struct server *server;        /* NULL: it changes nothing on a node. */
    bool is_leading;
    nodeset replicas;  /* Readable then. */
    char *description; /* Owned; what hooks read. */
    /* Reports the end, and leaves. The action is freed after it. */
    void (*conclude)(struct action *action, int code);

    /* action.c */
    struct frame stack[7];
    unsigned depth;
    bool is_started;
    bool is_ready;     /* The next step may run at once. */
    bool is_ended;     /* Only waits for what is pending. */
    unsigned pending;  /* Callbacks still to come. */
    uint64_t deadline; /* uv_now() */
    char until[96];    /* What action_wait() waited for last. */
    uv_timer_t timer;
    struct pg_session *look;  /* A session of its own, which claims nothing. */
    struct pg_session *asked; /* Where the query is; NULL: nowhere. */
    struct pg_query query;
    const PGresult *answer; /* Valid in the step after action_ask(). */
    struct error error;     /* The last failure. */
    struct hook_job *jobs;  /* hooks.c; owned */

    /* What the routines find out and pass on. */
    struct setting_value settings[SETTING_NR];
    struct stamp stamp;  /* As found. See action_place(). */
    bool is_standby;     /* For run_identify(). */
    bool is_known;       /* The timeline that it was frozen on. */
    bool is_spent;       /* Its WAL receiver waits, and only a restart ends it. */
    bool is_list_read;   /* By the checkpointer: see configure.c. */
    uint64_t started_us; /* When the node's postmaster was started, by its own clock. */
    char reloaded[32];   /* The node's clock when it was last told to reload, in seconds. */
    unsigned count;
    uint64_t since; /* uv_now() */
    uint64_t marker;
    uint32_t source;   /* Slot of the node that is read from; see action_reach(). */
    uint32_t timeline; /* The source's; its ancestors are in record.timelines then. */
    uint64_t end;      /* Of what the source had on disk when it was asked for its timelines. */
    struct result result;
    bool has_superuser_login; /* See run_examine_login(). */
    struct delayed delayed;
    struct rollout *rollout; /* trial.h; NULL: it is no part of one. */

    struct inspection *inspection; /* check.c; owned */
};

struct executor {
    struct executor_options options;
    char probe_name[64]; /* application_name of what claims nothing. */
    struct server *servers;
    struct action *actions;
    uint64_t term;
    uv_timer_t handle; /* Never started: its close callback comes from the loop. */
    void (*closed)(void *data);
};

/* The claimed session to a node; NULL: there is none now. To read over it, which disturbs nobody, no claim is
 * needed. */
struct pg_session *executor_session(const struct executor *executor, const char *cluster, const char *node);

/* The node's place in line and its session, made on first use. */
struct server *executor_server(struct executor *executor, const char *cluster, const struct node_spec *spec);
/* Ends what was begun in another term. */
void executor_enter_term(struct executor *executor, uint64_t term);

/* Put it in line. */
void executor_enter(struct action *action);
void executor_leave(struct action *action);

/* --- action.c */

struct action *action_new(struct executor *executor, const struct record *record,
                          const struct command *command, routine run);
void action_start(struct action *action);

/* End it early; it is concluded later, from the loop. */
void action_cancel(struct action *action, int code, const char *why);

void action_ask(struct action *action, struct pg_session *session, int next, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* A session to @node that claims nothing: what a new connection sees, or what may take long. */
void action_open(struct action *action, const struct node_spec *node, int next);
/* To read from a node, over action_source(): the claimed session, where there is one, or else a new one. */
void action_reach(struct action *action, uint32_t node, int next);
struct pg_session *action_source(const struct action *action);
void action_open_target(struct action *action, const struct pg_target *target, uint64_t timeout_ms, int next);
/* @until says what is waited for, should the deadline pass: "it still replays". */
void action_wait(struct action *action, uint64_t ms, int next, const char *until);
void action_call(struct action *action, routine run, int next);
void action_go(struct action *action, int next);
void action_return(struct action *action);
void action_fail(struct action *action, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* After a failure of what this routine starts next, it goes on at @step, with the reason in action->error. */
void action_rescue(struct action *action, int step);

/* A callback is to come; it came, with an error or NULL. Step @next runs after the last one. */
void action_expect(struct action *action, int next);
void action_arrived(struct action *action, const struct error *err);
uint64_t action_remaining_ms(const struct action *action);

/* What this command writes as pgregent.stamp on its node: the present epoch, and the rule by which the node
 * got its place. Only that tells apart two promotions to one timeline number (R10), so whoever merely
 * detaches or fences a node leaves it as it is. */
char *action_stamp(const struct action *action, char *ret_text, size_t size);

/* The node is verified and gets its place by the command's own rule. */
void action_place(struct action *action);

/* The cell as text; "" where there is none. */
const char *action_text(const struct action *action, int row, int column);
bool action_true(const struct action *action, int row, int column);
uint64_t action_lsn(const struct action *action, int row, int column);

/* How this controller logs in; what claims nothing is called pgregent-probe/<controller>. */
struct pg_target action_target(const struct action *action, const struct node_spec *node, const char *name);

/* --- claim.c */

/* Left by another group of controllers, and no operator has said that this one is to take over. */
bool is_foreign(const struct action *action, const struct stamp *stamp);
bool is_of_another_cluster(const struct action *action, const struct stamp *stamp);
void server_release(struct server *server);

/* Copy what the files say, as settings_sql asks for it; later lines win. @ret_settings has SETTING_NR elements.
 * False: a reload would change nothing. */
extern const char settings_sql[];
bool settings_read(const struct action *action, struct setting_value *ret_settings);

/* Get the claimed session ready, read the node's settings and see that its stamp allows the command (R8).
 * Whatever changes a node begins with it. */
void run_claim(struct action *action, int step);

/* Does the node, which is claimed, have the stamp of another one? Then it is a copy of that, or its address leads
 * there. */
bool has_stamp_of_another(const struct action *action);
/* Which of the two it is: the other one has to answer at its own address, as another server. */
void run_tell_apart(struct action *action, int step);

/* --- freeze.c */

/* Is it a copy of this cluster, on a timeline of ours? To be asked before a stamp is written on a standby,
 * because the old one is the evidence (R10). result.position.timeline is what it has received. */
void run_identify(struct action *action, int step);

/* --- configure.c */

void want(struct action *action, enum setting setting, const char *value);
/* What postgresql.conf says. */
void want_reset(struct action *action, enum setting setting);
/* The same, where we wrote @ours over it. An operator's own value stays. */
void want_back(struct action *action, enum setting setting, const char *ours);

/* A primary_conninfo that leads to no server and keeps the node's login. */
void want_parked(struct action *action, enum parking parking);
void want_detached(struct action *action);

/* Whether the files lack something that is wanted. */
bool settings_need_writing(const struct action *action);

/* For people: what run_write() would change besides the stamp, a line for each setting. */
void settings_show_changes(const struct action *action, FILE *out);

/* Write what is wanted, and the stamp, and ask for a reload. */
void run_write(struct action *action, int step);
/* The same, and see it in force in a new session, which stays in action->look. */
void run_configure(struct action *action, int step);

/* --- lineage.c */

/* The ancestors of timeline @newest as its history file tells them, oldest first. Returns how many; of more
 * than @max the newest. */
unsigned history_parse(const char *text, uint32_t newest, struct timeline *ret_timelines, unsigned max);

/* Ask the source for its timelines. */
void run_lineage(struct action *action, int step);

/* --- follow.c */

/* Does the node's own login name a superuser? The controllers could not end its walsenders (R9). */
void run_examine_login(struct action *action, int step);
/* For conninfo_compose(): @before, or settings that make the specification's role replace such a login. */
const struct settings *login_replaces(const struct action *action, const struct settings *before);

/* An SQL expression: does the node get WAL from @upstream? */
enum { STREAMING_SQL_SIZE = 512 };
char *streaming_format(const struct record *record, uint32_t upstream, char *ret_sql, size_t size);
/* Asks the source whether it has removed the WAL that follows @lsn. */
void ask_for_gap(struct action *action, uint64_t lsn, int next);
/* Fails, with result.diverged, if a standby that has replayed all it holds would skip WAL. */
void run_examine_end(struct action *action, int step);

/* Point the node at @upstream under @name, with its own login. */
void want_upstream(struct action *action, uint32_t upstream, const char *name);

/* What a standby needs to follow @upstream under @name, through @slot ("": none). */
void want_following(struct action *action, uint32_t upstream, const char *name, const char *slot);

/* --- delayed.c */

/* FOLLOW for a claimed bystander that delays its replay. */
void run_follow_delayed(struct action *action, int step);

/* --- conninfo.c */

/* Socket directories in which a standby finds no primary. */
#define HOST_DETACHED   "/pgregent_detached"
#define HOST_NOBODY     "/pgregent_nobody"
#define CONNINFO_NOBODY "host=" HOST_NOBODY

/* Below, @own is a node's present primary_conninfo, and @before is NULL or the settings that record->settings
 * are about to replace. */

/* How that node reaches @upstream under @name ("": libpq's choice). False: it does not fit. */
bool conninfo_compose(const struct record *record, const struct settings *before, const char *own,
                      uint32_t upstream, const char *name, char *ret_text, size_t size);
/* The same from the specification alone; it has no secrets. */
char *conninfo_format(const struct record *record, uint32_t upstream, const char *name, char *ret_text,
                      size_t size);
/* What a hook appends to a node's own primary_conninfo to point it at @upstream; it has no secrets. */
char *conninfo_route(const struct record *record, uint32_t upstream, const char *name, char *ret_text,
                     size_t size);

/* Two values that lead to no server and keep the node's login. A change from one to the other restarts the WAL
 * receiver. Where the specification has the whole login they are "" and CONNINFO_NOBODY. */
char *conninfo_park(const struct record *record, const struct settings *before, const char *own,
                    enum parking parking, char *ret_text, size_t size);
bool conninfo_is_parked(const char *conninfo, enum parking parking);

/* Whether the node's login has options that the specification could not restore. */
bool conninfo_has_own_login(const struct record *record, const char *own);
/* The role that the node will log in as; "": libpq or a service file decides. */
char *conninfo_user(const struct record *record, const char *own, char *ret_user, size_t size);
bool conninfo_has_password(const char *conninfo);
/* For a primary, whose @own may be empty or have a password that has changed since it was a standby: what a
 * standby's @working value adds to it. */
char *conninfo_inherit(const char *own, const char *working, char *ret_text, size_t size);

/* A value that works like @new, and that every function here reads as @old. False: it does not fit. */
bool conninfo_trial(const char *old, const char *new, char *ret_text, size_t size);
char *conninfo_without_trial(const char *conninfo, char *ret_text, size_t size);
/* For people: the options in which @new differs from @old, names aside; "": none. */
char *conninfo_changes(const char *old, const char *new, char *ret_text, size_t size);
/* For people: a value that we composed, with *** for secrets. */
char *conninfo_hide(const char *conninfo, char *ret_text, size_t size);
/* For people: without passwords, and cut where it does not fit. */
char *conninfo_show(const char *conninfo, char *ret_text, size_t size);
/* Which options of @old are missing in @new: "password, sslcert"; "": none that says anything. */
char *conninfo_lost(const char *old, const char *new, char *ret_text, size_t size);

/* --- slots.c */

/* "pgregent_pg2" */
char *slot_format(const struct record *record, uint32_t node, char *ret_text, size_t size);

/* Drops the slots of all nodes but @keep that nobody uses. */
char *slots_drop_format(const struct record *record, nodeset keep, char *ret_sql, size_t size);

/* Drops all of a standby's own slots, which nobody should stream from. The expression is 0 when none is left.
 */
extern const char slots_of_its_own_sql[];

/* Have a slot on the source for the node, which is frozen: a walsender of its that is there is a former one.
 */
void run_admit(struct action *action, int step);

/* --- impostor.c */

/* Process id of a walsender that counts as a standby of the steady cluster and is none; 0: there is none. */
uint32_t impostor_find(struct executor *executor, const struct core *core);

/* Brings server->replicates_from up to date, at once or later. */
void impostor_learn_address(struct executor *executor, struct server *server, const struct node_spec *node);

/* End the walsender whose process id is action->count. */
void run_expel(struct action *action, int step);

/* --- The commands, each in the file of its theme. */

void run_freeze(struct action *action, int step);
/* After run_freeze(): does it hold what the record says, and no more? */
bool is_as_frozen(const struct action *action);
void want_unfrozen(struct action *action);
/* The rest of it: restore_command, which the role may lack the right to. */
void run_unfreeze_archive(struct action *action, int step);
void run_install(struct action *action, int step);
void run_promote(struct action *action, int step);
void run_follow(struct action *action, int step);
void run_forward(struct action *action, int step);
void run_release(struct action *action, int step);
void run_prove(struct action *action, int step);
void run_checkpoint(struct action *action, int step);
void run_fence(struct action *action, int step);
void want_unfenced(struct action *action);
/* Let clients log in; they may still only read. */
void want_logins(struct action *action);
void run_halt(struct action *action, int step);
void run_lift(struct action *action, int step);
void run_rejoin(struct action *action, int step);
void run_hooks(struct action *action, int step);
void run_frontends(struct action *action, int step);
void run_check(struct action *action, int step);
void run_survey(struct action *action, int step);

void check_free(struct action *action);

/* --- hooks.c */

#define FRONTEND_PREFIX "frontend:" /* Of the names in the ledger that are front doors, not hooks. */

/* Run what is configured for @event and still due, all at once; the outcomes are in action->result then.
 * @conninfo: for who rejoins, else NULL. */
void action_hooks(struct action *action, enum hook_event event, const char *conninfo, int next);
bool hooks_configured(const struct action *action, enum hook_event event);
/* False: one did not, and the action has failed for it. */
bool hooks_succeeded(struct action *action);
void hooks_report(struct action *action, const char *name, enum hook_event event,
                  const struct node_spec *node, int exit_code, uint64_t took_ms, const char *output);
void hooks_cancel(struct action *action);
void hooks_free(struct action *action);

#endif
