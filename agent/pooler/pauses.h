/* Holds PgBouncer's clients. PAUSE blocks its session until the transactions have ended, so several sessions share the
 * databases. Every pause has an undo record (undo.h), and the keeper resumes the clients unless the agent has.
 *
 * A failover needs the pause too. Once a login to the server has failed, PgBouncer disconnects every client
 * whose pool has no server connection. No setting turns that off, but it spares a paused database. */
#ifndef AGENT_PAUSES_H
#define AGENT_PAUSES_H

#include <jansson.h>
#include <sys/types.h>

#include "agent/agent.h"

/* A failed login is repeated this soon after a switch. It lasts until the next RELOAD. */
#define RETRY_SOON "SET server_login_retry = '0.1'"

struct pause {
    json_t *writers;      /* As keys. */
    json_t *busy;         /* Those that have a connection; NULL: unknown, and nothing waits for logins. */
    uint64_t limit_ms;    /* Then the clients go on. So they do when one of the next three has news. */
    pid_t controller;     /* It dies. */
    uint32_t moved_epoch; /* The script has moved the clients. */
    const char *host;     /* This server accepts connections again; NULL: none is watched. */
    uint32_t port;
    uint64_t patience_ms; /* For logins. */
};

enum pause_state { PAUSE_NONE, PAUSE_BEGUN, PAUSE_COMPLETE };

/* Takes the place of any earlier pause. @on_change runs from the loop, when it is complete or has ended. False: nothing
 * would end it, so it has not begun. */
bool pauses_begin(const struct agent *agent, const struct pause *pause, void (*on_change)(void));

enum pause_state pauses_state(void);

/* Several times a second. */
void pauses_tick(void);

/* Sends no further PAUSE, and has the keeper resume @writers (NULL: those of the pause) after @grace_ms, in which the
 * caller may do so and cancel the record. Returns a new array of them, with the busy ones last. */
json_t *pauses_end(json_t *writers, uint64_t grace_ms);

/* Logs in as pg_isready would. False: @cb never runs. */
enum probe { PROBE_ACCEPTS, PROBE_REFUSES, PROBE_SILENT, PROBE_UNREACHABLE };
typedef void (*probe_cb)(void *data, enum probe outcome);
bool probe_primary(uv_loop_t *loop, const char *host, uint32_t port, probe_cb cb, void *data);

#endif
