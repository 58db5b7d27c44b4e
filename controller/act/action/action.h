/* One command under way. The steps and the checks are written against this interface.
 *
 * What is done to a node reads as a *routine*: one function, a switch over its steps in the order they
 * happen. A step ends by naming what happens next, in exactly one of these ways, and returns:
 *
 *     action_ask()     a statement; the next step finds the answer in action->answer
 *     action_open()    a new session in action->look
 *     action_expect()  a callback of its own, such as that of a hook
 *     action_wait()    a pause, to look again
 *     action_call()    another routine, from its first step to its action_return()
 *     action_go()      at once
 *     action_return()  this routine has done its work; the command too, if it was the outermost
 *     action_fail()    so has the command, unless a caller said action_rescue()
 *
 * Any of them may find that the deadline has passed or a session is lost: the command then ends, with the
 * reason. All of a command's steps are idempotent, so whoever still wants it done gives it again. */
#ifndef ACTION_ACTION_H
#define ACTION_ACTION_H

#include "base/pg_session.h"
#include "controller/act/action/ahead.h"
#include "controller/act/action/engine.h"
#include "controller/act/action/server.h"

enum {
    /* How often a node is asked whether it is so far. Most things take 5 to 50 ms. */
    POLL_MS = 5,
    SQL_SIZE = 8192, /* The longest is what the checks ask; action_ask() sees that it fits. */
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
    bool is_probing; /* Its next statements are probes (base/pg_audit.h), except those that claim the node. */
    uint64_t ticket; /* Not 0: it runs for the leader, and may act only in the session with this ticket. */
    bool may_reroute;  /* A periodic check: its hooks may correct a frontend. */
    nodeset replicas;  /* Readable then. */
    nodeset silent;    /* Their hosts gave no answer then, so a check hardly waits for them. */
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
    struct ahead ahead;
    const PGresult *answer; /* Valid in the step after action_ask(). */
    struct error error;     /* The last failure. */
    uint32_t source;        /* Slot of the node that is read from; see action_reach(). */

    /* For any routine. */
    unsigned count;
    uint64_t since; /* uv_now() */
    struct result result;

    /* Of the layers above; the engine does not look inside. */
    struct notes *notes;           /* Owned. */
    struct hook_job *jobs;         /* Owned. */
    struct rollout *rollout;       /* NULL: it is no part of one. */
    struct inspection *inspection; /* Owned. */
    struct snapshot *snapshot;     /* Owned. */
    struct delegated *delegated;   /* Owned. Not NULL while another controller runs the command. */
    void *data;                    /* Of whoever made the action. */
};

struct action *action_new(struct executor *executor, const struct record *record,
                          const struct command *command, routine run);
void action_start(struct action *action);

/* End it early; it is concluded later, from the loop. */
void action_cancel(struct action *action, int code, const char *why);

void action_ask(struct action *action, struct pg_session *session, int next, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Announce a SELECT without side effects that will probably be asked right after the next statement, in the same
 * session and with the same text: see ahead.h. */
void action_ask_ahead(struct action *action, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* A session to @node that claims nothing: what a new connection sees, or what may take long. */
void action_open(struct action *action, const struct node_spec *node, int next);
void action_close(struct action *action);
/* To read from a node, over action_source(): the claimed session or the node's reader, or else a new session. */
void action_reach(struct action *action, uint32_t node, int next);
struct pg_session *action_source(const struct action *action);
void action_open_target(struct action *action, const struct pg_target *target, uint64_t timeout_ms, int next);
/* @until says what is waited for, should the deadline pass: "it still replays". */
void action_wait(struct action *action, uint64_t ms, int next, const char *until);
/* Ends the pause of action_wait() early, if there is one. */
void action_wake(struct action *action);
/* Goes on with the first step of @run, in place of the present routine. */
void action_become(struct action *action, routine run);
void action_call(struct action *action, routine run, int next);
void action_go(struct action *action, int next);
void action_return(struct action *action);
void action_fail(struct action *action, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same with all parts. @problem may borrow from action->error. */
void action_report(struct action *action, int code, struct problem problem);
/* The same with the failure that was rescued. */
void action_fail_again(struct action *action);
/* After a failure of what this routine starts next, it goes on at @step, with the reason in action->error. */
void action_rescue(struct action *action, int step);

/* A callback is to come; it came, with an error or NULL. Step @next runs after the last one. */
void action_expect(struct action *action, int next);
void action_arrived(struct action *action, const struct error *err);
uint64_t action_remaining_ms(const struct action *action);
/* The command has its whole time again. */
void action_extend(struct action *action);

/* The cell as text; "" where there is none. */
const char *action_text(const struct action *action, int row, int column);
bool action_true(const struct action *action, int row, int column);
uint64_t action_lsn(const struct action *action, int row, int column);

/* How this controller logs in; what claims nothing is called pgregent-probe/<controller>. */
struct pg_target action_target(const struct action *action, const struct node_spec *node, const char *name);
struct pg_target executor_target(const struct executor *executor, const struct record *record,
                                 const struct node_spec *node, const char *name);

#endif
