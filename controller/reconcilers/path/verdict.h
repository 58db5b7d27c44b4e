/* What becomes of a client that connects to one frontend, judged from a series of attempts. */
#ifndef PATH_VERDICT_H
#define PATH_VERDICT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"

#define PATH_STATE_MAP(X)                                                                                    \
    X(PENDING, "pending")       /* There is no verdict yet. */                                               \
    X(WORKING, "working")       /* A session on the primary that may write. */                               \
    X(CLOSED, "closed")         /* A closed port or a silent host: clients try their next address. */        \
    X(FULL, "full")             /* It or the primary is at its limit of connections. */                      \
    X(UNTESTABLE, "untestable") /* This controller lacks a valid dsn or a password. */                       \
    /* Clients are stuck on these: a driver does not move on after an error or a login. */                   \
    X(REFUSING, "refusing")                                                                                  \
    X(HUNG, "hung")                                                                                          \
    X(MISROUTED, "misrouted")                                                                                \
    X(READ_ONLY, "read-only")
#define X(name, text) PATH_##name,
enum path_state { PATH_STATE_MAP(X) };
#undef X
extern const char *const path_state_names[];

static inline bool path_traps_clients(enum path_state state)
{
    return state >= PATH_REFUSING;
}

/* Of one attempt. */
struct path_outcome {
    enum path_state state;
    char user[64];      /* The role that logged in; empty: libpq's default. */
    char detail[640];   /* Empty if it works. */
    int64_t overdue_ms; /* When its certificate ends, if that should have been renewed; or 0. */
};

/* Attempts in a row. */
struct path_streak {
    unsigned n;
    uint64_t since_ms; /* When the first of them began. */
};

/* All zeroes: pending. */
struct path_verdict {
    struct path_outcome outcome; /* The newest one that is confirmed. */
    enum path_state last;        /* Of the newest attempt. */
    struct path_streak failures, traps;
};

/* A success counts at once. A failure counts when several in a row have lasted for @patience_ms. */
void verdict_take(struct path_verdict *verdict, const struct path_outcome *outcome, uint64_t began_ms,
                  uint64_t now_ms, uint64_t patience_ms);

/* Does the newest attempt agree with the verdict? */
bool verdict_is_settled(const struct path_verdict *verdict);

/* Forgets the failures that are not confirmed yet, because their cause is known to be over. */
void verdict_forgive(struct path_verdict *verdict);

/* What an error of pg_session.h means for a client. @was_reached: the frontend had accepted the connection. */
enum path_state path_classify(const struct error *err, bool was_reached);

/* Has PostgreSQL refused a login for a reason that need not apply to other roles and databases? */
bool path_is_role_denied(const struct error *err);

#endif
