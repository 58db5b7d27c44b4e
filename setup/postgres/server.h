/* The PostgreSQL server of this host. */
#ifndef SETUP_POSTGRES_SERVER_H
#define SETUP_POSTGRES_SERVER_H

#include <libpq-fe.h>

#include "setup/setup.h"

/* --- locate.c */

/* Fills in its paths, owner, unit and port. @version 0: any. ERR_REFUSED. */
int server_locate(struct setup *setup, int version, struct error *err);
/* Whether it is down, and another major release runs on its port: Debian's cluster of the same name, or an RPM's server.
 * @ret_setup is then @setup with that one's paths and unit. */
bool server_find_successor(const struct setup *setup, struct setup *ret_setup);
/* ERR_REFUSED unless its user can open the configuration files that set-up reads and changes. */
int server_check_files(const struct setup *setup, struct error *err);

/* --- server.c */

bool server_has_data(const struct setup *setup);
bool server_is_running(const struct setup *setup);
/* The postmaster's, and its file in /proc. Only while it runs. */
long server_pid(const struct setup *setup);
const char *server_process_file(const struct setup *setup, const char *name);
/* Whether its unit started it, and so can stop it. */
bool server_is_in_service(const struct setup *setup);
const char *server_program(const struct setup *setup, const char *name);
/* Runs pg_ctl as the server's user. */
#define PG_CTL(setup, err, ...)                                                                              \
    account_run(&(setup)->postgres, ARGUMENTS(server_program(setup, "pg_ctl"), __VA_ARGS__), NULL, (err))
/* As its configuration files have it now. */
int server_ask_setting(const struct setup *setup, const char *name, const char **ret_value,
                       struct error *err);

/* Has its unit started at boot. */
int server_enable(const struct setup *setup, struct error *err);
/* These return when it accepts connections, or has ended. */
int server_launch(const struct setup *setup, struct error *err);
int server_stop(const struct setup *setup, struct error *err);
int server_restart(const struct setup *setup, struct error *err);
/* A server that is down reads its files when it starts. */
int server_reread(const struct setup *setup, struct error *err);

/* A superuser's session over the Unix socket. After its first error it runs nothing more, and its values are "". */
struct session {
    PGconn *conn;
    int code;
    struct error *err;
};

struct session session_open(const struct setup *setup, const char *database, struct error *err);
/* Returns the first error. */
int session_close(struct session *session);
/* The first column of the last statement's rows, ended by NULL. */
const char **session_column(struct session *session, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* The first of them, or "". */
const char *session_run(struct session *session, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* The same in a session of its own. "" also if the server is down. */
const char *server_ask(const struct setup *setup, const char *query);
/* Creates or alters the role @name, which needs no escapes. No log gets the @verifier. */
void session_put_role(struct session *session, const char *name, const char *options, const char *verifier);
bool session_holds(struct session *session, const char *condition);
/* In its base unit. "" if the server has no such setting. */
const char *session_setting(struct session *session, const char *name);
long session_number(struct session *session, const char *name);
const char *session_literal(struct session *session, const char *text);

/* For primary_conninfo, whatever the server's own setting is. A standby with a backlog must outlast a short cut. */
#define STANDBY_OPTIONS " options='-c wal_sender_timeout=1min'"

/* How this host's server logs in to @host, and verifies it with @ca_file. Without a password. */
const char *replication_conninfo(const struct setup *setup, const char *host, int port, const char *ca_file);

/* If it is newer than those that were tested. */
void server_warn_of_release(struct setup *setup);

#endif
