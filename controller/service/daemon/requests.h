/* Takes operators' requests to the cores, and brings the answers back. */
#ifndef DAEMON_REQUESTS_H
#define DAEMON_REQUESTS_H

#include "controller/service/daemon/clusters.h"

struct requests {
    /* Set by the owner, who leaves the rest zero. */
    const struct membership *membership;
    struct clusters *clusters;

    uint64_t next_request_id;
    struct waiter *waiters; /* Owned: requests that were not answered yet. */
};

/* Ask the core of a cluster for something; @done is called once, with an enum error_code and the answer. */
typedef void (*requests_reply_cb)(void *ctx, int code, struct problem answer);
void requests_ask(struct requests *requests, const struct request *request, requests_reply_cb done,
                  void *ctx);

/* Carry out a COMMAND_REPLY. */
void requests_reply(struct requests *requests, uint64_t id, int code, struct problem answer);

/* The controller is shutting down: answer all open requests. */
void requests_stop(struct requests *requests);

#endif
