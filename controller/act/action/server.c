#include "controller/act/action/server.h"

#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "controller/act/action/engine.h"

void server_release(struct server *server)
{
    if (server->session != NULL) {
        pg_session_close(server->session);
        server->session = NULL;
    }
    server->is_claimed = false;
}

static struct server *find_server(const struct executor *executor, const char *cluster, const char *node)
{
    struct server *server = executor->servers;
    while (server != NULL && (strcmp(server->cluster, cluster) != 0 || strcmp(server->name, node) != 0)) {
        server = server->next;
    }
    return server;
}

struct pg_session *executor_session(const struct executor *executor, const char *cluster, const char *node)
{
    const struct server *server = find_server(executor, cluster, node);
    return server != NULL && server->is_claimed ? server->session : NULL;
}

struct server *executor_server(struct executor *executor, const char *cluster, const struct node_spec *spec)
{
    struct server *server = find_server(executor, cluster, spec->name);
    if (server == NULL) {
        server = allocate(sizeof *server);
        (void)snprintf(server->cluster, sizeof server->cluster, "%s", cluster);
        (void)snprintf(server->name, sizeof server->name, "%s", spec->name);
        server->next = executor->servers;
        executor->servers = server;
    }
    if (strcmp(server->host, spec->host) != 0 || server->port != spec->port) { /* It moved. */
        server_release(server);
        (void)snprintf(server->host, sizeof server->host, "%s", spec->host);
        server->port = spec->port;
    }
    return server;
}
