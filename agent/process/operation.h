/* The agent's side of a worker process (job.h). */
#ifndef AGENT_OPERATION_H
#define AGENT_OPERATION_H

#include <jansson.h>
#include <uv.h>

#include "agent/config.h"

struct operation;

/* @answer is borrowed for the call. The operation is gone afterwards, unless that only reports progress, as a
 * request can ask it to (cluster/progress.h). */
typedef void (*operation_cb)(void *data, const json_t *answer);

/* @cb, which may be NULL, runs once from the loop. NULL: no worker was started, for the reason @err. */
struct operation *operation_start(uv_loop_t *loop, const struct agent_config *config, const json_t *request,
                                  operation_cb cb, void *data, struct error *err);

/* No callback follows. The worker learns that no controller waits, and decides by itself whether to go on. */
void operation_abandon(struct operation *operation);

#endif
