/* Whom a set of rules would lock out. The roles and databases are those of @policy (cluster/policy.h). */
#ifndef CLUSTER_LOCKOUT_H
#define CLUSTER_LOCKOUT_H

#include <jansson.h>
#include <libpq-fe.h>
#include <stdbool.h>

#include "base/pg_blocking.h"
#include "base/problem.h"
#include "base/text.h"

/* The server sees a pooled client at PgBouncer's @address. Is there a role that @rules admit from elsewhere, but not
 * from there? What was already so under @before, which may be NULL, does not count. */
bool lockout_finds_pooler(const json_t *policy, const json_t *before, const json_t *rules,
                          const char *address, struct kept_problem *ret_why);

/* Logins are an object with a description of each as its key. @address is "" for the Unix socket. */
void lockout_add_login(json_t *logins, const char *role, const char *database, const char *address,
                       bool has_tls);
/* New logins, of the clients that a PgBouncer has. Those of read pools are added to @readers instead, unless that is NULL. */
json_t *lockout_read_clients(PGconn *console, json_t *readers, pg_patience_cb keeps_waiting, void *data);

struct lockouts {
    unsigned n;
    char list[PHRASE_SIZE / 2]; /* The first few. */
};

/* Adds the @logins that pass under @before and not under @after. Those that a `reject` names by role or by host go into
 * @named instead, which may be the same. */
void lockout_find_clients(const json_t *policy, const json_t *before, const json_t *after, json_t *logins,
                          struct lockouts *others, struct lockouts *named);

#endif
