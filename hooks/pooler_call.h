/* Offers a run of the pgbouncer hook to the agent on this host (cluster/pooler_protocol.h). */
#ifndef HOOKS_POOLER_CALL_H
#define HOOKS_POOLER_CALL_H

#include "hooks/runner.h"

struct pooler_call;

/* Either @rest is what the script has to do instead, or it is NULL, and the run has ended with @code and @output. All
 * are borrowed for the call. */
typedef void (*pooler_call_cb)(struct hook_run *run, const struct hook_input *rest, int code,
                               const char *output);

/* @cb runs exactly once, from the loop, and the call is valid until then. NULL: it is another hook, or no agent
 * listens. */
struct pooler_call *pooler_call_start(struct hook_run *run, uv_loop_t *loop, const struct hook_input *input,
                                      pooler_call_cb cb);

void pooler_call_cancel(struct pooler_call *call);

#endif
