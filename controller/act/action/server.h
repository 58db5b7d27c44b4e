/* The nodes that actions change, each with its claimed session. */
#ifndef ACTION_SERVER_H
#define ACTION_SERVER_H

#include "base/pg_session.h"
#include "base/resolve.h"
#include "cluster/spec.h"

struct executor;

/* The claimed session to a node (R8). One command at a time uses it. */
struct server {
    struct server *next;
    char cluster[NAME_SIZE];
    char name[NAME_SIZE];
    char host[HOST_SIZE];
    uint32_t port;
    struct pg_session *session; /* On the way there until @is_claimed. */
    bool is_claimed;
    uint64_t attended_ms; /* uv_now() of the last executor_attend() that did something there. */
    uint64_t kept_ms;     /* uv_now() when a rollout last gave it a new primary_conninfo; 0: never. */
    /* Where nodes.replication_host leads, as far as this controller can tell. */
    struct addresses replicates_from;
    struct resolve resolve;
    bool is_resolving;
};

/* The claimed session to a node; NULL: there is none now. To read over it, which disturbs nobody, no claim is
 * needed. */
struct pg_session *executor_session(const struct executor *executor, const char *cluster, const char *node);

/* The node's place in line and its session, made on first use. */
struct server *executor_server(struct executor *executor, const char *cluster, const struct node_spec *spec);

void server_release(struct server *server);

#endif
