/* A library for PostgreSQL's session_preload_libraries. It keeps a cancel request from ending a commit's wait for a
 * standby, after which PostgreSQL would report success. The request takes effect after the commit instead.
 *
 * One file serves all supported releases, so it uses none of their headers, and only what is the same in all of them.
 * In any other release it does nothing. */
#include <dlfcn.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "cluster/nocancel.h"

/* --- The server's side */

enum xact_event { XACT_EVENT_PRE_COMMIT = 5, XACT_EVENT_PRE_PREPARE = 7 };
#define WAIT_CLASS_LOCK 0x03U

/* PostgreSQL 13 has one argument less. Each fits a register, and is only passed on. */
typedef void (*utility_hook)(void *, void *, void *, void *, void *, void *, void *, void *);

/* Weak, so that a release without one of them still loads the library. */
#define SERVER extern __attribute__((weak, visibility("default")))
SERVER char pkglib_path[];
SERVER uint32_t *my_wait_event_info; /* From PostgreSQL 14 on. */
SERVER volatile sig_atomic_t InterruptPending;
SERVER utility_hook ProcessUtility_hook;
SERVER void standard_ProcessUtility(void *, void *, void *, void *, void *, void *, void *, void *);
SERVER void ProcessInterrupts(void);
SERVER void RegisterXactCallback(void (*callback)(enum xact_event, void *), void *argument);
SERVER uint32_t GetTopTransactionIdIfAny(void);
SERVER int CreateCommandTag(void *statement);
SERVER const char *GetCommandTagName(int tag);

#define EXPORTED __attribute__((visibility("default")))
EXPORTED const void *Pg_magic_func(void);
EXPORTED void _PG_init(void); // NOLINT(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

/* --- The magic block */

static union {
    struct {
        int length, version; /* 1800 */
    } head;
    const char *words[32];
} magic;

/* The server compares it with its own, so it is copied from a library that came with the server. */
const void *Pg_magic_func(void)
{
    static const char *const donors[] = {"utf8_and_iso8859_1", "plpgsql"};
    for (size_t i = 0; magic.head.length == 0 && i < sizeof donors / sizeof donors[0]; i++) {
        char path[2048];
        const int *(*read_magic)(void) = NULL;
        (void)snprintf(path, sizeof path, "%.1024s/%s.so", pkglib_path, donors[i]);
        void *donor = dlopen(path, RTLD_LAZY | RTLD_LOCAL);
        *(void **)&read_magic = donor != NULL ? dlsym(donor, "Pg_magic_func") : NULL;
        const int *block = read_magic != NULL ? read_magic() : NULL;
        if (block != NULL && (size_t)*block <= sizeof magic) {
            (void)memcpy(&magic, block, (size_t)*block);
        }
    }
    if (magic.head.version / 100 ==
        18) { /* It ends with a name and a version, for pg_get_loaded_modules(). */
        const char **end = magic.words + (size_t)magic.head.length / sizeof *magic.words;
        end[-2] = NOCANCEL_NAME;
        end[-1] = PGREGENT_VERSION;
    }
    return &magic;
}

/* --- Commits */

static void (*cancel)(int); /* The server's handler. */
static utility_hook next_hook;
static volatile sig_atomic_t is_committing, is_deferred;

/* A commit may still wait for a lock. The server acts on a request before that wait ends, and rolls back. */
static void on_cancel(int signal_number)
{
    if (is_committing && (&my_wait_event_info == NULL || *my_wait_event_info >> 24 != WAIT_CLASS_LOCK)) {
        is_deferred = true;
    } else {
        cancel(signal_number);
    }
}

/* A request that is already pending must roll back now, or it would end the wait. */
static void begin_commit(void)
{
    is_committing = true;
    if (InterruptPending) {
        ProcessInterrupts();
    }
}

/* If nothing follows the commit, the server drops the request. A procedure that would go on is cancelled. */
static void end_commit(void)
{
    is_committing = false;
    if (is_deferred) {
        is_deferred = false;
        cancel(SIGINT);
    }
}

/* Every other event is the end of a transaction. One without an ID waits for no standby. */
static void on_transaction(enum xact_event event, void *argument)
{
    (void)argument;
    if (event != XACT_EVENT_PRE_COMMIT && event != XACT_EVENT_PRE_PREPARE) {
        end_commit();
    } else if (GetTopTransactionIdIfAny() != 0) {
        begin_commit();
    }
}

/* These two wait within the statement, before their own transaction ends. */
static void on_utility(void *statement, void *b, void *c, void *d, void *e, void *f, void *g, void *h)
{
    const char *tag = GetCommandTagName(CreateCommandTag(statement));
    if (strcmp(tag, "COMMIT PREPARED") == 0 || strcmp(tag, "ROLLBACK PREPARED") == 0) {
        begin_commit();
    }
    next_hook(statement, b, c, d, e, f, g, h);
}

void _PG_init(void) // NOLINT(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)
{
    struct sigaction action;
    const int major = magic.head.version / 100;
    if (major < NOCANCEL_MAJOR_FIRST || major > NOCANCEL_MAJOR_LAST ||
        sigaction(SIGINT, NULL, &action) != 0 || action.sa_handler == SIG_IGN ||
        action.sa_handler == SIG_DFL) {
        return;
    }
    cancel = action.sa_handler;
    action.sa_handler = on_cancel;
    (void)sigaction(SIGINT, &action, NULL);
    RegisterXactCallback(on_transaction, NULL);
    next_hook = ProcessUtility_hook != NULL ? ProcessUtility_hook : standard_ProcessUtility;
    ProcessUtility_hook = on_utility;
}
