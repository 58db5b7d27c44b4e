#include "controller/act/action/server.h"

#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "controller/act/action/engine.h"

enum { READER_LOGIN_MS = 2000 };

void server_release(struct server *server)
{
    if (server->session != NULL) {
        pg_session_close(server->session);
        server->session = NULL;
    }
    server->is_claimed = server->is_spare = false;
    server->ticket = server->serial = 0;
    errand_close(&server->errand);
}

void server_yield(struct server *server)
{
    server->is_contested = true;
    server->is_spare |= server->is_claimed;
    server->is_claimed = false;
    errand_close(&server->errand);
}

static void on_reader_open(struct pg_session *session, void *data, const struct error *err)
{
    struct server *server = data;
    (void)session;
    if (err == NULL) {
        server->is_reader_open = true;
    } else if (err->code != ERR_CANCELED) { /* Otherwise it is closed already, and @server may be freed. */
        server_close_reader(server);
    }
}

void server_open_reader(struct server *server, uv_loop_t *loop, const struct pg_target *target)
{
    server_close_reader(server);
    (void)pg_session_open(loop, target, READER_LOGIN_MS, on_reader_open, server, &server->reader);
}

void server_close_reader(struct server *server)
{
    if (server->reader != NULL) {
        pg_session_close(server->reader);
        server->reader = NULL;
    }
    server->is_reader_open = false;
}

struct server *executor_find_server(const struct executor *executor, const char *cluster, const char *node)
{
    struct server *server = executor->servers;
    while (server != NULL && (strcmp(server->cluster, cluster) != 0 || strcmp(server->name, node) != 0)) {
        server = server->next;
    }
    return server;
}

struct pg_session *executor_session(const struct executor *executor, const char *cluster, const char *node)
{
    const struct server *server = executor_find_server(executor, cluster, node);
    return server != NULL && server->is_claimed ? server->session : NULL;
}

struct server *executor_server(struct executor *executor, const char *cluster, const struct node_spec *spec)
{
    struct server *server = executor_find_server(executor, cluster, spec->name);
    if (server == NULL) {
        server = allocate(sizeof *server);
        (void)snprintf(server->cluster, sizeof server->cluster, "%s", cluster);
        (void)snprintf(server->name, sizeof server->name, "%s", spec->name);
        server->next = executor->servers;
        executor->servers = server;
    }
    if (strcmp(server->host, spec->host) != 0 || server->port != spec->port) { /* It moved. */
        server_release(server);
        server_close_reader(server);
        (void)snprintf(server->host, sizeof server->host, "%s", spec->host);
        server->port = spec->port;
    }
    return server;
}
