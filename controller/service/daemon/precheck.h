/* Checks the nodes before a switchover, or its dry run, reaches the core. Failovers never pass through here. */
#ifndef DAEMON_PRECHECK_H
#define DAEMON_PRECHECK_H

#include "controller/act/executor/executor.h"
#include "controller/service/daemon/reconcilers.h"
#include "controller/service/daemon/requests.h"

struct precheck_options {
    const struct membership *membership;
    const struct clusters *clusters;
    struct requests *requests;
    struct executor *executor;
    struct reconcilers *reconcilers;
};

/* Like requests_ask(). Refuses an unfit candidate; if the request names none, prefers a fit one that is
 * not being backed up. A dry run that passes is answered with a JSON object (docs/reference/api.md). */
void precheck_switchover(const struct precheck_options *options, const struct request *request,
                         requests_reply_cb done, void *ctx);

#endif
