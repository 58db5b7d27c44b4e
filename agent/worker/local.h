/* What a worker asks of the node's own running server. */
#ifndef AGENT_LOCAL_H
#define AGENT_LOCAL_H

#include <libpq-fe.h>

#include "agent/worker/job.h"

/* Does a postmaster run, even one that accepts no connections? */
bool local_is_running(const struct job *job);

/* A session of the caller's own, as a superuser. Never NULL, but it may have failed. */
PGconn *local_connect(const struct job *job, bool is_walsender);
PGconn *local_connect_to(const struct job *job, const char *database);

struct local_failure {
    char sqlstate[6]; /* "": the server did not answer. */
    char message[PHRASE_SIZE];
};

/* Runs @sql in a session of its own, until the job's deadline. NULL: see @ret_failure. */
PGresult *local_visit(struct job *job, const char *database, const char *sql,
                      struct local_failure *ret_failure);

/* As a superuser, in a session that stays open, so that it outlasts a rule that locks it out. NULL: see @err. */
PGresult *local_try(struct job *job, const char *sql, struct error *err);
/* The same, but fails the job. */
PGresult *local_ask(struct job *job, const char *sql);
/* @text as a literal for those statements. The caller frees it with PQfreemem(). */
char *local_quote(struct job *job, const char *text);

/* New sessions have the files' settings afterwards. Does nothing to a server that is down. */
void local_reload(struct job *job);

/* Sets each member of @changes in postgresql.auto.conf, or removes it if it is null. The controllers' own values stay. */
void local_alter(struct job *job, json_t *changes);

/* The names of the logins that work now: "agent", "controller", "standby" and "client". The last three come over
 * TCP and send no password: being asked for one counts. */
json_t *local_list_logins(struct job *job);

/* True, with the server's words, if one of @logins keeps failing while the server runs. A fence does not count. */
bool local_locks_out(struct job *job, const json_t *logins, char ret_reason[PHRASE_SIZE]);

#endif
