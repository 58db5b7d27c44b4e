#include "agent/pooler/eviction.h"

#include <netdb.h>
#include <stdlib.h>
#include <string.h>

#include "agent/local_pooler.h"
#include "agent/pooler/console.h"
#include "agent/pooler/pooler_sockets.h"
#include "base/clock.h"
#include "base/pg_blocking.h"
#include "cluster/probe_role.h"

enum { REMEMBERED_MS = 3600 * 1000 };

static struct {
    const struct agent *agent;
    json_t *roles, *entries;
    /* As keys: "user NAME" and "database NAME" until the next look, and from then on each of their clients. */
    json_t *marked;
    json_t *commands;
    bool is_busy;
    char role[64]; /* Of the last client. */
    uint64_t role_ms;
} eviction;

static void mark(json_t *set, const char *key)
{
    (void)json_object_set_new_nocheck(set, key, json_true());
}

void eviction_note(json_t *first_roles, json_t *roles, json_t *entries)
{
    const char *name;
    json_t *before;
    if (roles == eviction.roles && entries == eviction.entries) {
        return;
    }
    eviction.marked = eviction.marked != NULL ? eviction.marked : json_object();
    eviction.roles = eviction.roles != NULL ? eviction.roles : json_incref(first_roles);
    json_object_foreach(eviction.roles, name, before)
    {
        /* One that was barred can only have come in by a line of the operator's. */
        if (json_string_length(before) > 0 && !json_equal(before, json_object_get(roles, name)) &&
            strcmp(name, PROBE_ROLE) != 0) {
            mark(eviction.marked, PHRASE("user %s", name));
        }
    }
    json_object_foreach(eviction.entries, name, before)
    {
        const json_t *after = json_object_get(entries, name);
        if (json_is_true(json_object_get(after, "is_ours")) &&
            !json_equal(json_object_get(before, "database"), json_object_get(after, "database"))) {
            mark(eviction.marked, PHRASE("database %s", name));
        }
    }
    json_decref(eviction.roles);
    json_decref(eviction.entries);
    eviction.roles = json_incref(roles);
    eviction.entries = json_incref(entries);
}

/* A client that has left meanwhile gives an error. */
static void send_next(const PGresult *result, const struct error *err)
{
    const size_t n = json_array_size(eviction.commands);
    (void)result;
    eviction.is_busy = n > 0 && err == NULL;
    if (eviction.is_busy) {
        const char *command = PHRASE("%s", json_string_value(json_array_get(eviction.commands, n - 1)));
        (void)json_array_remove(eviction.commands, n - 1);
        console_ask(command, send_next);
    }
}

static bool is_among(int fd, const void *peers)
{
    struct sockaddr_storage peer;
    socklen_t size = sizeof peer;
    char host[NI_MAXHOST], port[NI_MAXSERV];
    return getpeername(fd, (struct sockaddr *)&peer, &size) == 0 &&
           getnameinfo((struct sockaddr *)&peer, size, host, sizeof host, port, sizeof port,
                       NI_NUMERICHOST | NI_NUMERICSERV) == 0 &&
           json_object_get(peers, PHRASE("%s %s", host, port)) != NULL;
}

static void disconnect(const json_t *peers)
{
    const int n = json_object_size(peers) == 0
                      ? (int)json_array_size(eviction.commands)
                      : pooler_sockets_abort(pooler_find_process(&eviction.agent->config), is_among, peers);
    if (n > 0) {
        log_warning("pools.evicted", "count=%d msg=\"disconnecting clients whose login is no longer valid\"",
                    n);
    } else if (n < 0) {
        log_warning("pooler.failed",
                    "reason_code=pooler_unguarded message=\"%s\" hint=\"Restart PgBouncer to end them.\" "
                    "msg=\"cannot disconnect clients whose login is no longer valid\"",
                    strerror(-n));
    }
    send_next(NULL, NULL);
}

/* Clients have an id, and KILL_CLIENT exists, from PgBouncer 1.24 on. */
static void on_clients(const PGresult *clients, const struct error *err)
{
    if (err != NULL) { /* A PgBouncer that starts later has none of them. */
        (void)json_object_clear(err->code == ERR_TIMEOUT ? NULL : eviction.marked);
        eviction.is_busy = false;
        return;
    }
    json_t *remaining = json_object(), *peers = json_object();
    (void)json_array_clear(eviction.commands);
    for (int row = 0; row < PQntuples(clients); row++) {
        const char *id = pg_cell(clients, row, "id");
        const char *peer = PHRASE("%s %s", pg_cell(clients, row, "addr"), pg_cell(clients, row, "port"));
        const char *key = PHRASE("%s %s %s", peer, id, pg_cell(clients, row, "connect_time"));
        if (json_object_get(eviction.marked, key) == NULL &&
            json_object_get(eviction.marked, PHRASE("user %s", pg_cell(clients, row, "user"))) == NULL &&
            json_object_get(eviction.marked, PHRASE("database %s", pg_cell(clients, row, "database"))) ==
                NULL) {
            continue;
        }
        (void)text_format(eviction.role, sizeof eviction.role, "%s", pg_cell(clients, row, "user"));
        eviction.role_ms = clock_now_ms();
        if (*pg_cell(clients, row, "link") != '\0') {
            mark(remaining, key);
        } else if (*id != '\0') {
            mark(remaining, key);
            (void)json_array_append_new(eviction.commands,
                                        json_sprintf("KILL_CLIENT %llu", strtoull(id, NULL, 10)));
        } else {
            mark(peers, peer);
        }
    }
    json_decref(eviction.marked);
    eviction.marked = remaining;
    disconnect(peers);
    json_decref(peers);
}

const char *eviction_last_role(void)
{
    return clock_now_ms() - eviction.role_ms < REMEMBERED_MS ? eviction.role : "";
}

void eviction_tick(const struct agent *agent)
{
    if (eviction.agent == NULL) {
        eviction.agent = agent;
        eviction.commands = json_array();
    }
    if (eviction.is_busy) {
        return;
    }
    eviction.is_busy = json_object_size(eviction.marked) > 0;
    if (eviction.is_busy) {
        console_ask("SHOW CLIENTS", on_clients);
    }
}
