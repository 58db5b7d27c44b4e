/* The agent's standing session at the console of this host's PgBouncer. Commands run in the order of asking. */
#ifndef AGENT_CONSOLE_H
#define AGENT_CONSOLE_H

#include <jansson.h>

#include "agent/agent.h"
#include "agent/asker.h"

/* PgBouncer admits its own system user without a password, under this name. */
#define CONSOLE_LOGIN "user=pgbouncer dbname=pgbouncer"

enum { CONSOLE_TIMEOUT_MS = 2000 };

/* Before any other call. @on_loss hears of each login that fails, and of each session that ends. */
void console_start(const struct agent *agent, void (*on_loss)(const struct error *err));

/* Logs in if need be. @cb may run at once. When the session fails, every command that waits gets its error. */
void console_ask(const char *command, asker_cb cb);

/* PAUSE, RECONNECT and, with TLS before 1.24, RELOAD close a server connection that is logging in. PgBouncer takes that
 * for a failed login, and disconnects the pool's clients. This gives SHOW POOLS at a moment when none of the keys of
 * @databases (NULL: of all) has such a login, or else at @until_ms. */
void console_await_no_login(json_t *databases, uint64_t until_ms, asker_cb cb);

/* The number of the open session, from 1. 0: there is none. */
unsigned console_session(void);

/* Another session, for a command that blocks. As pg_session_open(). */
int console_open(pg_session_cb on_open, void *data, struct pg_session **ret_session);

/* The value of @key in the answer to SHOW CONFIG; "" if it has none. */
const char *console_setting(const PGresult *config, const char *key);

long console_number(const PGresult *result, int row, const char *title);

#endif
