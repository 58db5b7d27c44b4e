/* The nodes that actions change, each with its claimed session. */
#ifndef ACTION_SERVER_H
#define ACTION_SERVER_H

#include "base/pg_session.h"
#include "base/resolve.h"
#include "cluster/spec.h"
#include "controller/act/action/errand.h"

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
    bool is_spare; /* The session is open and idle, and has to claim the node before it acts. */
    bool
        is_contested; /* A delegate's claim may still arrive, and end one session that has not claimed yet. */
    uint64_t claims;  /* Counts this controller's attempts, each of which ends the sessions of delegates. */
    struct errand errand; /* It outlasts a command, and ends with the claim. */
    bool errand_is_checkpoint;
    /* At a delegate: */
    uint64_t ticket;   /* Names the session in offers and grants; 0: it is not offered. */
    uint64_t serial;   /* Of the last grant for it. */
    uint64_t asked_ms; /* uv_now() when the leader last asked for it. */
    /* A session that claims nothing, opened for the next action_reach(). */
    struct pg_session *reader;
    bool is_reader_open;
    uint32_t reader_epoch; /* The last one in which there was one. */

    uint64_t attended_ms; /* uv_now() of the last executor_attend() that did something there. */
    uint64_t kept_ms;     /* uv_now() when a rollout last gave it a new primary_conninfo; 0: never. */
    uint64_t held_since_ms, held_ms; /* When FOLLOW first and last found its slot held (R18). */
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

/* NULL if no action has used the node. */
struct server *executor_find_server(const struct executor *executor, const char *cluster, const char *node);

void server_release(struct server *server);

/* Another controller is going to claim the node. The session stays open, in case that one never does. */
void server_yield(struct server *server);

/* A reader that cannot log in is dropped silently: action_reach() then logs in itself, and reports why that fails. */
void server_open_reader(struct server *server, uv_loop_t *loop, const struct pg_target *target);
void server_close_reader(struct server *server);

#endif
