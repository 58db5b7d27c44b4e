/* How a node that is being repaired logs in to the primary, and what it asks there. */
#ifndef AGENT_PRIMARY_H
#define AGENT_PRIMARY_H

#include <libpq-fe.h>

#include "agent/wal/wal.h"
#include "agent/worker/job.h"
#include "base/pg_conninfo.h"
#include "base/position.h"

enum { CONNINFO_TEXT_SIZE = 2048 };

struct primary {
    const char *name;
    const json_t *node;                /* As the request describes it. */
    char conninfo[CONNINFO_TEXT_SIZE]; /* The node's next primary_conninfo. */
    struct pg_conninfo replication;    /* The same, parsed. */
    struct pg_conninfo database;       /* As rewind.user; empty until primary_database() is called. */
    struct position position;          /* From primary_identify(). */
    uint64_t system_identifier;
    char error[256]; /* Why the last question failed. */
};

/* Passwords and certificates never leave the host. The controller sends only the route, and the other options
 * are those that the node has now. Refuses if the node is the primary. */
void primary_choose_login(struct job *job, struct primary *ret_primary);

/* The login with which the node streams now, perhaps from another standby. @replication is empty if it is detached. */
void primary_use_upstream(const struct job *job, struct primary *ret_primary);

/* The same login for the standby that the request describes as @node. primary_ask() works with it. */
void primary_lend_login(const struct primary *primary, const json_t *node, struct primary *ret_standby);

/* Sets @position. Refuses a primary of another cluster. */
void primary_identify(struct job *job, struct primary *primary);

const struct pg_conninfo *primary_database(struct job *job, struct primary *primary);

/* One column of the first row, as rewind.user; "" if there is no row. NULL: see @error. The caller frees it. */
char *primary_ask(struct job *job, struct primary *primary, const char *sql);

/* The same with all rows, in @database unless that is NULL. It may take as long as a controller waits. The caller
 * clears them. */
PGresult *primary_ask_rows(struct job *job, struct primary *primary, const char *database, const char *sql);

/* The same for more rows than memory should hold. False: see @error. */
typedef void (*primary_row_cb)(void *data, const PGresult *rows, int row);
bool primary_ask_each(struct job *job, struct primary *primary, const char *sql, primary_row_cb on_row,
                      void *data);

/* Does its host's kernel answer? That tells a server that hangs from a cut in the network. */
bool primary_is_reachable(const struct primary *primary);

/* Fails the job with "WHAT NAME: ERROR", after a question that got no answer. @hint may be NULL. */
__attribute__((noreturn)) void primary_fail(struct job *job, const struct primary *primary, const char *what,
                                            const char *hint);

/* Reads from the primary's pg_wal, within one segment. Returns how many bytes it has there, or -1: see @error. */
long primary_read_wal(struct job *job, struct primary *primary, const struct wal *wal, uint64_t lsn,
                      unsigned char *ret_bytes, size_t length);

/* The primary's history file, "" on timeline 1. The caller frees it. */
char *primary_history(struct job *job, struct primary *primary);

/* Two promotions can make the same timeline number (R10). Is a server on @timeline whose stamp has @rule_number
 * on another one than the cluster's? */
bool primary_has_other_timeline(const struct job *job, uint32_t timeline, uint64_t rule_number);

/* @login for the command line of a program that copies for hours, so it outlasts stalls and cuts. The password is left out,
 * and returned or NULL. @name may be NULL. */
const char *login_format(const struct pg_conninfo *login, const char *name,
                         char ret_text[CONNINFO_TEXT_SIZE]);

#endif
