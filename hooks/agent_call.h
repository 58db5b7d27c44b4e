/* Calls a node's agent from a controller: one verb, a JSON request, a JSON answer.
 *
 *     job->call.data = job;
 *     agent_call_start(&job->call, loop,
 *                      &(struct agent_order){.verb = "start", .cluster = core->cluster, .node = spec,
 *                                            .epoch = record->epoch, .stamp = stamp, .timeout_ms = 60000},
 *                      on_started);
 *
 * Ask config_has_agents() first. The verbs and their arguments are listed in agent/process/verbs.c, which also says how
 * to add one. */
#ifndef HOOKS_AGENT_CALL_H
#define HOOKS_AGENT_CALL_H

#include "base/json_stream.h"
#include "base/problem.h"
#include "cluster/agent_protocol.h"
#include "cluster/spec.h"

enum { AGENT_OUTPUT_SIZE = 4096, AGENT_ADDRESS_SIZE = HOST_SIZE + 8 };

/* The controller's certificate, for all later calls of this process. An error leaves the previous one in use. */
int agent_call_load_certificates(const char *ca, const char *certificate, const char *key, struct error *err);

/* "host:port" of @node's agent. */
char *agent_address(const struct node_spec *node, char ret_address[AGENT_ADDRESS_SIZE]);

/* Borrowed until the function that takes it returns, except for @arguments. */
struct agent_order {
    const char *verb;
    const char *cluster;
    const struct node_spec *node;
    /* A verb that changes the node is refused if the agent has served a later epoch, or if the node's stamp is
     * later than @stamp. Make it with stamp_format(), from the record's epoch and rule number. */
    uint32_t epoch;
    const char *stamp;
    uint64_t system_identifier; /* 0: not compared. */
    json_t *arguments;          /* An object or NULL. The call takes over the reference. */
    uint64_t timeout_ms;
};

struct agent_call;
typedef void (*agent_call_cb)(struct agent_call *call);

/* Embedded by the caller, who keeps it until the callback. */
struct agent_call {
    void *data; /* For the caller; never read here. */

    /* Valid from the callback on. */
    int error;            /* ERR_OK: the agent answered. ERR_REJECTED: a certificate was refused. Otherwise
                           * ERR_UNREACHABLE, ERR_TIMEOUT or ERR_CANCELED, and the verb may have run. */
    enum agent_code code; /* AGENT_TRY_LATER unless the agent answered. */
    char output[AGENT_OUTPUT_SIZE]; /* Printable ASCII. After a failure, the last line says why. */
    json_t *result;                 /* The verb's answer, or NULL. Released when the callback returns. */
    struct kept_problem problem;    /* As the agent sent it, in printable ASCII. No code: it sent none. */

    /* Private. */
    struct agent_link *link;
    uv_timer_t deadline;
    bool is_ending;
    agent_call_cb cb;
};

/* @cb runs exactly once, from the loop, and may free or reuse @call. */
void agent_call_start(struct agent_call *call, uv_loop_t *loop, const struct agent_order *order,
                      agent_call_cb cb);

/* Closes the connection; the callback still runs. The agent finishes a step that it cannot leave half done. */
void agent_call_cancel(struct agent_call *call);

/* --- A connection that stays open for many requests, one at a time. */

struct agent_link;

/* Either @answer is borrowed for the call, or it is NULL and the link has ended for the reason @err. It is freed
 * then, and must not be closed. */
typedef void (*agent_link_cb)(void *data, json_t *answer, const struct error *err);

/* Connects and sends @order. NULL: that is impossible for the reason @err, and @cb never runs. */
struct agent_link *agent_link_open(uv_loop_t *loop, const struct agent_order *order, agent_link_cb cb,
                                   void *data, struct error *err);

/* After the answer to the previous request. */
void agent_link_send(struct agent_link *link, const struct agent_order *order);

/* No callback follows. The link frees itself from the loop. */
void agent_link_close(struct agent_link *link);

#endif
